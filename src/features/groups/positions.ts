import type { Offset } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { LogError } from "../../common/errors.ts";
import { KAFKA_PRODUCER_IDLE_MS, MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import { nameTaken, otherSource } from "../../common/log-errors.ts";
import { nameInCommand } from "../../common/log-hints.ts";
import { DEFAULT_LOG } from "../../common/log-id.ts";
import type { Pace } from "../../common/pace.ts";
import { partitionOf } from "../../common/partition-name.ts";
import { laterProgress, type TopicProgress } from "../../common/producer-routing.ts";
import type { GroupActivity, GroupMemberInfo } from "../../common/scene/scene.ts";
import { commitBeyondEnd } from "../../replica/appends/admission.ts";
import type { ProposalQueue } from "../../replica/appends/proposals.ts";
import { requireVersion } from "../../replica/cluster-versions.ts";
import type { Feature } from "../../replica/feature.ts";
import type { ReadGate } from "../../replica/reads/read-gate.ts";
import {
  allowsObserver,
  type NamedPosition,
  type PositionKind,
  type PositionTable,
  groupHolder,
  hasExpired,
  isGroup,
  MAX_NAMES,
  type OpenedPosition,
  passedField,
  type SourceId,
  tombstonesField,
  wholeTopicField,
} from "../../statemachine/positions.ts";
import type { StoredText } from "../../statemachine/kafka-generations.ts";
import { backlogOf, liveCount, type ReadRange } from "../../wire/answers/group-position.ts";
import { stalledMsOf } from "../../wire/answers/stalls.ts";
import type { FeatureContext } from "../context.ts";
import { plainName, plainText, storedName, storedText } from "../encryption/stored-texts.ts";
import { needsHold, type StoredConsumers } from "../holds/stored-consumers.ts";
import { Attendance, UNATTENDED_AFTER_MS } from "./attendance.ts";
import { PositionChanges } from "./position-changes.ts";
import { checkKept, checkName, hashOf, nextOpening } from "./position-names.ts";
import type {
  PositionOpened,
  PositionOpening,
  PositionsApi,
  PositionStatus,
  GroupMember,
  GroupPlace,
  GroupSeek,
  ReaderOf,
  StampedPosition,
} from "./positions-api.ts";
import { GroupCoordinator } from "./group-coordinator.ts";
import { checkFilter } from "./group-filter.ts";
import { KafkaGroups } from "./kafka-groups.ts";
import { LagTimestamps } from "./lag-timestamps.ts";
import { openRequestName } from "./request-names.ts";
import { UncommittedGroups } from "./uncommitted-groups.ts";

interface Presence {
  readonly members: readonly GroupMemberInfo[];
  /** Whether a member is alive. */
  readonly isPresent: boolean;
  /** How long this leader has seen the group with a member, or 0 if it has none. */
  readonly attendedMs: number;
}

/**
 * Changes named producers and consumer groups. Every change is an entry of the
 * log, so all later leaders know it.
 */
export class NamedPositions implements Feature, PositionsApi {
  readonly kafkaGroups: KafkaGroups;
  readonly #context: FeatureContext;
  readonly #proposals: ProposalQueue;
  readonly #changes: PositionChanges;
  readonly #gate: ReadGate;
  readonly #consumers: StoredConsumers;
  readonly #groups = new Map<string, GroupCoordinator>();
  readonly #attendance = new Attendance();
  readonly #unread: LagTimestamps;
  readonly #uncommitted: UncommittedGroups;
  /** A cache of decrypted names. Lists and metrics would otherwise decrypt thousands each time. */
  readonly #plainNames = new WeakMap<NamedPosition, string | undefined>();
  #ledSinceMs = 0;
  /** The first epoch that this node has assigned since it became the leader. */
  #firstOwnEpoch = Number.POSITIVE_INFINITY;

  /** @param gate confirms that this node still leads */
  constructor(
    context: FeatureContext,
    proposals: ProposalQueue,
    gate: ReadGate,
    consumers: StoredConsumers,
  ) {
    this.#context = context;
    this.#proposals = proposals;
    this.#changes = new PositionChanges(context, proposals);
    this.#gate = gate;
    this.#consumers = consumers;
    this.#unread = new LagTimestamps(context);
    this.#uncommitted = new UncommittedGroups(context);
    this.kafkaGroups = new KafkaGroups(context, proposals, consumers);
  }

  async open(
    kind: PositionKind,
    name: string,
    opening: PositionOpening = {},
  ): Promise<PositionOpened> {
    checkName(kind, name);
    const hash = hashOf(kind, name);
    const isCounted = [opening.first, opening.next].every((at = 0) => at <= MAX_RECEIVED_NUMBER);
    if (!isCounted) throw new LogError("INVALID_ARGUMENT", "the position is too large");

    const { first = 0, firstMayRise = false, next, source } = opening;
    const position = this.#changes.stamped.find(kind, hash);
    const offset = next ?? position?.next ?? first;
    const held = kind === "group" && needsHold(position, offset) ? [{ source, offset }] : [];

    return this.#consumers.whileHeld(held, ([start = 0]) => {
      if (next !== undefined) checkKept(name, next, start);
      // Fail if another member has created the group while this call was waiting. If this older
      // call went on, it would fence that member.
      else if (this.#changes.stamped.find(kind, hash) !== position) {
        throw new LogError("UNAVAILABLE", `the group ${name} was created meanwhile`, {
          hint: "join again",
        });
      }

      return this.#open(kind, name, {
        ...opening,
        first: firstMayRise ? Math.max(first, start) : first,
      });
    });
  }

  openRequest(name: string, holder: number, partitions?: number): Promise<PositionOpened> {
    return openRequestName(this.#context, this.#changes, name, holder, partitions);
  }

  async #open(kind: PositionKind, name: string, opening: PositionOpening): Promise<PositionOpened> {
    const hash = hashOf(kind, name);
    let opened: OpenedPosition | undefined;
    const { offset, term } = await this.#changes.propose((positions) => {
      const known = positions.find(kind, hash);
      const { first = 0, observes = false, resumes = false, source } = opening;
      const holder = opening.holder ?? (source === undefined ? 0 : groupHolder(known, observes));
      checkSource(name, known, source);
      if (known?.stopped === true && opening.next === undefined) throw stopped(name, known.next);
      if (resumes && known !== undefined && known.holder !== holder) throw nameTaken(name);
      if (known?.progress !== undefined && opening.forTopic !== true) throw ofWholeTopic(name);

      const forgets = known === undefined ? this.#makeRoom(positions, kind) : [];
      const { epoch, id } = nextOpening(positions.lastEpoch, known);
      const text = storedName(this.#context, name, hash);
      const next = opening.next ?? known?.next ?? first;
      const filter = this.#filterToStore(name, known, opening);
      const begins = kind === "group" && (known === undefined || opening.next !== undefined);
      const gone = begins ? this.#tombstonesGone(source, next) : tombstonesField(known ?? {});
      const scope = this.#scopeToStore(known, opening);
      opened = { kind, id, epoch, hash, holder, ...text, next, source, filter, ...gone, ...scope };
      if (!begins) opened = { ...opened, ...passedField(known ?? {}) };
      if (known?.progress !== undefined) opened = { ...opened, progress: known.progress };
      return [{ control: "open", opened, forgets }];
    });

    const { id, epoch, next: continues, progress, tombstonesGoneTo = 0 } = opened as OpenedPosition;
    this.#firstOwnEpoch = Math.min(this.#firstOwnEpoch, epoch);
    const gone = kind === "group" && this.#notesTombstones && { tombstonesGoneTo };
    return {
      id,
      epoch,
      next: continues,
      term,
      barrier: offset,
      ...gone,
      ...passedField(opened as OpenedPosition),
      ...(progress && { progress }),
    };
  }

  async storeProgress(name: string, holder: number, given?: TopicProgress): Promise<boolean> {
    let isHeld = false;
    await this.#changes.propose((positions) => {
      const feature = "a named producer on a topic with several partitions";
      requireVersion(this.#context, SINCE_VERSION.topicProducers, feature);
      const known = positions.find("producer", hashOf("producer", name));
      if (known?.holder !== holder) return [];

      isHeld = true;
      if (given === undefined) return [];
      const { epoch, id, next } = known;
      const mayBeInOrder = this.#context.state.clusterVersion >= SINCE_VERSION.producersInOrder;
      const inOrder = mayBeInOrder && given.inOrder;
      const progress = laterProgress(known.progress, { ...given, inOrder });
      return [{ control: "position", id, epoch, next, progress }];
    });
    return isHeld;
  }

  #scopeToStore(
    known: NamedPosition | undefined,
    opening: PositionOpening,
  ): Pick<NamedPosition, "wholeTopic"> {
    if (this.#context.state.clusterVersion < SINCE_VERSION.wholeTopics) return {};
    // A seek to an offset must name one partition, whatever the members read.
    return wholeTopicField(opening.next === undefined ? opening : (known ?? opening));
  }

  get #notesTombstones(): boolean {
    return this.#context.state.clusterVersion >= SINCE_VERSION.keptTombstones;
  }

  /** Says which tombstones a group cannot miss if it begins at `next`, because they are gone. */
  #tombstonesGone(
    source: SourceId | undefined,
    next: number,
  ): Pick<NamedPosition, "tombstonesGoneTo"> {
    const { logRef, neighbour } = this.#context;
    const log = this.#notesTombstones ? neighbour(source ?? logRef.id) : undefined;
    return tombstonesField({ tombstonesGoneTo: log?.tombstonesGoneTo(next) });
  }

  /** Returns the filter that a group has after an opening. Throws if the opening gives another. */
  #filterToStore(
    name: string,
    known: NamedPosition | undefined,
    { filter, newFilter = false }: PositionOpening,
  ): StoredText | undefined {
    if (newFilter || this.#context.state.clusterVersion < SINCE_VERSION.groupFilters) {
      return undefined;
    }

    const stored = this.#filterOf(known);
    checkFilter(name, known?.next ?? 0, stored, filter);
    const text = filter ?? stored;
    return text === undefined ? undefined : storedText(this.#context, text, hashOf("group", name));
  }

  #filterOf(group: NamedPosition | undefined): string | undefined {
    return group?.filter && plainText(this.#context, group.filter, group.hash);
  }

  async move(
    id: number,
    epoch: number,
    next: Offset,
    mayGoBack = false,
    passedFrom?: number,
  ): Promise<void> {
    const group = this.#changes.stamped.get(id);
    if (!mayGoBack || group?.epoch !== epoch || !needsHold(group, next)) {
      return this.#move(id, epoch, next, mayGoBack, passedFrom);
    }
    const position = { source: group.source, offset: next };
    return this.#consumers.whileHeld([position], () => this.#move(id, epoch, next, true));
  }

  async #move(
    id: number,
    epoch: number,
    next: Offset,
    mayGoBack: boolean,
    passedFrom?: number,
  ): Promise<void> {
    const { log } = this.#context;
    // If the group reads another log, the end of this log does not limit its position.
    const isBounded = !mayGoBack && this.#context.state.positions.get(id)?.source === undefined;
    // A leader that was replaced without noticing it may lack records that the member has read.
    if (isBounded && next > log.tail.nextOffset) await this.#gate.pass();

    await this.#changes.propose((positions) => {
      const name = positions.get(id);
      if (name?.epoch !== epoch) throw replaced();
      // A seek may have put the group beyond the end.
      if (isBounded && next > Math.max(name.next, log.tail.nextOffset)) {
        throw commitBeyondEnd(next, log.tail.nextOffset);
      }

      // A commit may arrive late, after appends of the group have already moved its position
      // further.
      const moved = mayGoBack || next > name.next ? { next, passedFrom } : name;
      const isStored = this.#context.state.clusterVersion >= SINCE_VERSION.passedOffsets;
      const passed = isStored && passedField(moved);
      const gone = mayGoBack && this.#tombstonesGone(name.source, next);
      return [{ control: "position", id, epoch, next: moved.next, ...passed, ...gone }];
    });
  }

  async forget(kind: PositionKind, name: string): Promise<void> {
    await this.#changes.propose((positions) => {
      const known = positions.find(kind, hashOf(kind, name));
      if (known === undefined) throw unknownName(kind, name);
      return [{ control: "forget", id: known.id }];
    });
    if (kind === "group") this.#endGroup(name, `the group ${name} was deleted`);
  }

  join(name: string, member: GroupMember): GroupPlace {
    if (!this.#proposals.open) throw this.#context.leader.refusal();
    checkName("group", name);

    const known = this.#context.state.positions.find("group", hashOf("group", name));
    const present = this.#groups.get(name);
    checkSource(name, known ?? present?.firstMember, member.source);
    if (known?.stopped === true) throw stopped(name, known.next);
    const filter = this.#filterOf(known) ?? present?.filter;
    checkFilter(name, known?.next ?? member.first, filter, member.filter);
    const { epoch = 0 } = known ?? {};
    if (member.epoch !== 0 && member.epoch !== epoch) throw replaced();

    const inheritedMs = epoch < this.#firstOwnEpoch ? this.#ledSinceMs : undefined;
    const group = present ?? new GroupCoordinator(this.#context, this, name, inheritedMs);
    this.#groups.set(name, group);

    const { clock } = this.#context;
    this.#attendance.joined(name, clock.nowMs());
    const place = group.join(member);
    const leave = (isBroken?: boolean): void => {
      place.leave(isBroken);
      if (this.#groups.get(name) !== group) return;
      if (!group.hasConnected) this.#attendance.left(name, clock.nowMs());
      if (group.empty) this.#groups.delete(name);
    };
    return { ...place, leave };
  }

  async seek(group: string, next: Offset, source?: SourceId, options?: GroupSeek): Promise<void> {
    await this.open("group", group, { ...options, next, source });
    this.#endGroup(group, `the position of the group ${group} was set to ${next}`);
  }

  /** Called at every change of role, term or leader. */
  leaderChanged(led: boolean): void {
    if (this.#context.leader.role === "leader") {
      if (led) return;
      this.#ledSinceMs = this.#context.clock.nowMs();
      this.#firstOwnEpoch = Number.POSITIVE_INFINITY;
      return;
    }
    for (const group of this.#groups.values()) group.end(this.#context.leader.refusal());
    this.#groups.clear();
    this.#attendance.clear();
  }

  all(): readonly PositionStatus[] {
    const lasting = this.#context.state.positions.all().filter(({ kind }) => kind !== "request");
    return lasting.map((name) => this.#statusOf(name));
  }

  assumed(): readonly NamedPosition[] {
    if (!this.#proposals.open) return [];
    return this.#uncommitted.all().flatMap(({ attendedMs, named }) => {
      const lagMs = this.#lagMsOf(named.id, named.next) ?? 0;
      return stalledMsOf(lagMs, attendedMs) === undefined ? [] : [named];
    });
  }

  find(kind: PositionKind, name: string): PositionStatus | undefined {
    const found = this.#context.state.positions.find(kind, hashOf(kind, name));
    return found && this.#statusOf(found);
  }

  async exists(kind: PositionKind, name: string): Promise<boolean> {
    const hash = hashOf(kind, name);
    const isKnown = () =>
      this.#context.state.positions.withHash(hash).length > 0 ||
      this.assumed().some((one) => one.hash === hash);
    // An empty change waits for the changes before it, and confirms the leadership.
    if (!isKnown()) await this.#changes.propose(() => []);
    return isKnown();
  }

  stamped(id: number): StampedPosition | undefined {
    const named = this.#proposals.open ? this.#changes.stamped.get(id) : undefined;
    return named && { kind: named.kind, source: named.source, observes: allowsObserver(named) };
  }

  isFull(kind: PositionKind): boolean {
    return (
      this.#context.state.positions.all().filter((one) => one.kind === kind).length >= MAX_NAMES
    );
  }

  async measureLags(readerOf: ReaderOf, pace: Pace): Promise<void> {
    if (!this.#proposals.open) return;
    await this.#uncommitted.refresh(this.kafkaGroups.subscriptions, readerOf, pace);
    const assumed = this.#uncommitted.all().map(({ named }) => named);
    await this.#unread.refresh(readerOf, pace, assumed);
  }

  activityOf(id: number, range: ReadRange): GroupActivity | undefined {
    const assumed = this.#uncommitted.get(id);
    const group = assumed?.named ?? this.#context.state.positions.get(id);
    if (!this.#proposals.open || group === undefined || !isGroup(group)) return undefined;

    const presence = this.#membersOf(group);
    const { attendedMs } = assumed ?? presence;
    const { members } = presence;
    // `stopped` is set if the log has lost records that the group had read, as in a restore from a
    // backup. The group's position is then invalid, so no lag can be computed.
    if (group.stopped === true) return { members, unattended: false };

    const { lag, lost } = backlogOf(group.next, range);
    if (lag === 0) return { members, lagMs: 0, unattended: false };

    const nowMs = this.#context.clock.wallMs();
    const lagMs = this.#lagMsOf(id, group.next + lost);
    // A recent offset commit also counts as activity, because a Kafka consumer can read without
    // joining the group.
    const idleMs = Math.min(nowMs - group.usedMs, lagMs ?? Number.POSITIVE_INFINITY);
    const unattended =
      !presence.isPresent && assumed === undefined && idleMs >= UNATTENDED_AFTER_MS;

    const unmovedMs = nowMs - this.#context.state.positions.movedMs(group);
    const stalledMs = unattended ? undefined : stalledMsOf(unmovedMs, lagMs ?? 0, attendedMs);
    return { members, lagMs, unattended, ...(stalledMs !== undefined && { stalledMs }) };
  }

  /** Returns the age of the record at `offset`, which the group `id` reads next, if it is known. */
  #lagMsOf(id: number, offset: number): number | undefined {
    const timestamp = this.#unread.timestampOf(id, offset);
    if (timestamp === undefined) return undefined;
    return Math.max(0, Math.round(this.#context.clock.wallMs() - timestamp));
  }

  /**
   * Returns the members of a consumer group. A Kafka group has one `NamedPosition` for each
   * partition. For such a position, only the members that subscribe to the partition's topic are
   * listed.
   */
  #membersOf(group: NamedPosition): Presence {
    const nowMs = this.#context.clock.nowMs();
    const groupName = this.#nameOf(group) ?? "";
    if (group.kind === "group") {
      const members = this.#groups.get(groupName)?.members() ?? [];
      const attendedMs = nowMs - (this.#attendance.sinceMs(groupName, nowMs) ?? nowMs);
      return { members, isPresent: liveCount(members) > 0, attendedMs };
    }

    const { subscriptions } = this.kafkaGroups;
    const all = this.kafkaGroups.membersOf(groupName);
    const [lastTopic] = subscriptions?.topicsOf(groupName) ?? [];
    if (all.length === 0 && lastTopic === undefined) {
      return { members: [], isPresent: false, attendedMs: 0 };
    }

    const { logs } = this.#context.state.catalogue;
    const { topic } = partitionOf((logs.find(({ id }) => id === group.source) ?? DEFAULT_LOG).name);
    const subscribed = all.filter(({ topics }) => topics.includes(topic));
    const members = subscribed.map(({ name }): GroupMemberInfo => ({ name, state: "subscribed" }));
    const attendedMs = nowMs - (subscriptions?.attendanceOf(groupName, topic)?.sinceMs ?? nowMs);
    // A group with members counts as present even if none of them subscribes to this topic.
    return { members, isPresent: all.length > 0, attendedMs };
  }

  #endGroup(name: string, why: string): void {
    const hint = "join again";
    this.#groups.get(name)?.end(new LogError("PRODUCER_FENCED", why, { hint }));
    this.#groups.delete(name);
    this.#attendance.left(name, this.#context.clock.nowMs());
  }

  #statusOf(named: NamedPosition): PositionStatus {
    const {
      encrypted: _encrypted,
      filter: _filter,
      hash: _hash,
      holder: _holder,
      ...status
    } = named;
    return { ...status, name: this.#nameOf(named) };
  }

  #nameOf(named: NamedPosition): string | undefined {
    if (!named.encrypted || this.#uncommitted.get(named.id) !== undefined) return named.name;
    const name = this.#plainNames.get(named) ?? plainName(this.#context, named);
    this.#plainNames.set(named, name);
    return name;
  }

  /**
   * Returns the ids to delete so that a new name fits. It returns none while there is room, and
   * never a group once groups do not expire.
   * @throws LogError if the table is full
   */
  #makeRoom(positions: PositionTable, kind: PositionKind): readonly number[] {
    const others = positions.all().filter((name) => name.kind === kind);
    const { log, time } = this.#context;
    if (others.length < MAX_NAMES) return [];

    const oldest = others.reduce((one, other) => (other.usedMs < one.usedMs ? other : one));
    if (kind === "kafkaProducer") {
      return [replacedKafkaProducer(oldest, time.nowMs(log.tail.timestamp))];
    }
    if (kind !== "group" && hasExpired(oldest, log.tail.timestamp)) return [oldest.id];

    // Waiting does not help, so the error is one that clients do not retry.
    throw new LogError("INVALID_ARGUMENT", `the log knows ${MAX_NAMES} ${kind}s already`, {
      hint:
        `find an unused one with \`balsa ${kind} list\`; ` +
        `\`balsa ${kind} delete NAME\` deletes it with its position` +
        (kind === "producer"
          ? "; over HTTP, give a single request an Idempotency-Key instead"
          : ""),
    });
  }
}

/**
 * Returns the id of the Kafka producer that a new one replaces in a full table. Each start of a
 * program makes a new one, so they make room much sooner than names.
 * @throws LogError BACKPRESSURE if even the oldest one may still repeat a batch
 */
export function replacedKafkaProducer(
  oldest: Pick<NamedPosition, "id" | "usedMs">,
  nowMs: number,
): number {
  if (oldest.usedMs + KAFKA_PRODUCER_IDLE_MS < nowMs) return oldest.id;
  throw new LogError("BACKPRESSURE", `the log has ${MAX_NAMES} active Kafka producers already`, {
    hint: "keep one producer for the life of a program",
  });
}

/**
 * Refuses to give a group another source, because its position would be read as an offset of
 * another log.
 */
function checkSource(
  name: string,
  known: Pick<NamedPosition, "source"> | undefined,
  source: SourceId | undefined,
): void {
  if (known !== undefined && known.source !== source) throw otherSource(name);
}

function stopped(name: string, next: number): LogError {
  const message = `the group ${name} is stopped: its source lost records before offset ${next}`;
  return new LogError("OFFSET_BEYOND_END", message, {
    hint:
      "a restore or a rescue did that: say where it continues, with " +
      `\`balsa group seek ${nameInCommand(name)} --to OFFSET\``,
  });
}

function unknownName(kind: PositionKind, name: string): LogError {
  return new LogError("INVALID_ARGUMENT", `the log knows no ${kind} "${name}"`, {
    hint: `\`balsa ${kind} list\` shows the ${kind}s`,
  });
}

function ofWholeTopic(name: string): LogError {
  return new LogError("INVALID_ARGUMENT", `"${name}" appends to all partitions of this topic`, {
    hint: "use the topic's name without a partition, with a current client; or take another name",
  });
}

function replaced(): LogError {
  return new LogError("PRODUCER_FENCED", "another member has taken over the group", {
    hint: "its records may be processed there already: join the group again",
  });
}
