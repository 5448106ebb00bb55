import { LogError } from "../../common/errors.ts";
import { MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import { partitionOf } from "../../common/partition-name.ts";
import type { ProposalQueue } from "../../replica/appends/proposals.ts";
import { lackOfSpace } from "../../replica/appends/proposed-entries.ts";
import { findLog, hasDeleted } from "../../statemachine/catalogue.ts";
import {
  type NamedPosition,
  type PositionControl,
  type PositionTable,
  generationsOf,
  hasExpired,
} from "../../statemachine/positions.ts";
import { endOfGeneration, type StoredText } from "../../statemachine/kafka-generations.ts";
import type { FeatureContext } from "../context.ts";
import {
  plainName,
  plainText,
  storedName,
  storedText,
  unreadableText,
} from "../encryption/stored-texts.ts";
import { needsHold, type StoredConsumers, type WantedHold } from "../holds/stored-consumers.ts";
import { PositionChanges } from "./position-changes.ts";
import { checkKept, checkName, firstEpochOf, hashOf, nextOpening } from "./position-names.ts";
import type {
  CommitOptions,
  CommitRefusal,
  KafkaGroupsApi,
  KafkaMember,
  KafkaMemberships,
  KafkaPosition,
  KafkaSubscriptions,
  Roster,
} from "./kafka-groups-api.ts";
import { PositionQuota } from "./position-quota.ts";
import { rosterChanges, storedRosters } from "./stored-members.ts";

const KIND = "kafkaGroup";

/** A position that is in use but does not move is written this often, or it would expire. */
const RENEWAL_MS = 86_400_000;
/**
 * The size limit for all metadata that Kafka groups commit with their offsets. It is needed because
 * every checkpoint of the log contains that metadata.
 */
const MAX_KAFKA_METADATA_BYTES = 8 << 20;
/** Unused positions expire from this share of a limit on, long before a new group is refused. */
const CROWDED_SHARE = 1 / 2;
/**
 * `expire` examines this many committed offsets for each Raft proposal, to keep proposals small.
 */
const EXPIRY_BATCH = 256;

/**
 * Keeps the positions of Kafka's groups. A group has one position for each log that it reads. These
 * share the hash of the group's name, and each names its log as the source, even the default log.
 *
 * Every ten minutes, the coordinator deletes the positions in deleted logs. A position that has not
 * been written for eight days expires only if its record is deleted or if room is short, because
 * most clients would continue at the end of the log and skip records.
 *
 * Some clients commit only positions that have moved. So while a group has members or fetches its
 * positions, the coordinator writes these positions again once a day. Nothing expires in a
 * coordinator's first day, so that consumers can come back after a restore or a long downtime. A
 * stopped position never expires.
 */
export class KafkaGroups implements KafkaGroupsApi {
  readonly #context: FeatureContext;
  readonly #proposals: ProposalQueue;
  readonly #changes: PositionChanges;
  readonly #consumers: StoredConsumers;
  /** The hashes of the groups whose positions were read since the last expiry. */
  readonly #read = new Set<string>();
  #coordinator: KafkaMemberships | undefined;

  constructor(context: FeatureContext, proposals: ProposalQueue, consumers: StoredConsumers) {
    this.#context = context;
    this.#proposals = proposals;
    this.#changes = new PositionChanges(context, proposals);
    this.#consumers = consumers;
  }

  async positions(group: string): Promise<readonly KafkaPosition[]> {
    for (const { hash } of positionsOf(this.#context.state.positions, group)) this.#read.add(hash);
    await this.#changes.propose(() => []);
    return positionsOf(this.#context.state.positions, group).map((stored) => {
      const metadata = this.#metadataOf(stored);
      if (metadata === undefined) return { ...kafkaPositionOf(stored), lacksKey: true };
      return { ...kafkaPositionOf(stored), ...(metadata !== "" && { metadata }) };
    });
  }

  addedPartitions(group: string): ReadonlySet<LogId> {
    const { catalogue, positions } = this.#context.state;
    const firstEpochs = new Map<string, number>();
    for (const position of positionsOf(positions, group)) {
      const log = findLog(catalogue.logs, kafkaPositionOf(position).source);
      if (log === undefined) continue;
      const { topic } = partitionOf(log.name);
      firstEpochs.set(topic, Math.min(firstEpochOf(position), firstEpochs.get(topic) ?? Infinity));
    }

    const added = catalogue.logs.filter(
      ({ addedAtEpoch, name }) =>
        addedAtEpoch !== undefined &&
        addedAtEpoch >= (firstEpochs.get(partitionOf(name).topic) ?? Infinity),
    );
    return new Set(added.map(({ id }) => id));
  }

  async all(): Promise<ReadonlyMap<string, readonly KafkaPosition[]>> {
    await this.#changes.propose(() => []);

    const { positions: table } = this.#context.state;
    const groups = new Map<string, KafkaPosition[]>();
    // A group has one committed offset for each partition, and each stores the group's name,
    // possibly encrypted. The name is read from the offset that was added last, because that one is
    // the most likely to use the current encryption key.
    for (const [hash, newest] of new Map(positionsOf(table).map((one) => [one.hash, one]))) {
      const name = plainName(this.#context, newest) ?? `${hash} ${unreadableText(newest.name)}`;
      groups.set(name, table.withHash(hash).map(kafkaPositionOf));
    }
    return groups;
  }

  async commit(
    group: string,
    offsets: ReadonlyMap<LogId, number | undefined>,
    { confirm, metadata }: CommitOptions = {},
  ): Promise<ReadonlyMap<LogId, CommitRefusal>> {
    checkName(KIND, group);

    const coordinator = this.#coordinator;
    const commit = async (some: typeof offsets): Promise<ReadonlyMap<LogId, CommitRefusal>> => {
      const refusals = new Map<LogId, CommitRefusal>();
      await this.#changes.propose((table) => [
        ...this.#rosterChanges(table, group, coordinator),
        ...this.#commitChanges(table, group, some, metadata, refusals),
      ]);
      return refusals;
    };

    const held = this.#positionsToHold(group, offsets);
    if (held.length === 0) return commit(offsets);

    // `held` has the offsets that are new or move backward. Before such an offset is committed, its
    // topic must stop deleting the records from that offset on. The other offsets are committed
    // first, so that an unavailable topic cannot block them.
    const others = new Map(offsets);
    for (const { source } of held) others.delete(source);
    const refusals = others.size > 0 ? await commit(others) : [];

    const later = await this.#whileHeld(group, held, () => {
      confirm?.();
      return commit(new Map(held.map(({ offset, source }) => [source, offset])));
    });
    return new Map([...refusals, ...later]);
  }

  #whileHeld<T>(
    group: string,
    held: readonly WantedHold[],
    change: (starts: readonly number[]) => Promise<T>,
  ): Promise<T> {
    const own = () => positionsOf(this.#changes.stamped, group);
    return this.#consumers.whileTopicsHeld(held, own, change);
  }

  /**
   * Returns the offsets that need a *hold*: before such an offset is committed, its log must stop
   * deleting the records from there on. An offset needs a hold if it moves the group backward, or
   * if the group has not committed in that log before.
   */
  #positionsToHold(
    group: string,
    offsets: ReadonlyMap<LogId, number | undefined>,
  ): readonly WantedHold[] {
    const own = positionsOf(this.#changes.stamped, group);
    return [...offsets].flatMap(([source, offset]) => {
      const known = own.find((one) => one.source === source);
      return offset !== undefined && needsHold(known, offset) ? [{ source, offset }] : [];
    });
  }

  /**
   * Returns the log entries that store a group's committed offsets. Each offset that cannot be
   * stored is added to `refusals`.
   */
  #commitChanges(
    table: PositionTable,
    group: string,
    offsets: ReadonlyMap<LogId, number | undefined>,
    texts: CommitOptions["metadata"],
    refusals: Map<LogId, CommitRefusal>,
  ): readonly PositionControl[] {
    const hash = hashOf(KIND, group);
    const own = new Map(table.withHash(hash).map((one) => [one.source, one]));
    const fits = this.#roomIn(table, group);

    const changes: PositionControl[] = [];
    let { lastEpoch } = table;
    let { metadataBytes } = table.kafkaUsage;
    for (const [source, next] of offsets) {
      const known = own.get(source);
      const text = next === undefined ? undefined : texts?.get(source);
      const metadata = this.#storedMetadata(hash, known, text);
      const growth = (metadata?.text.length ?? 0) - (known?.metadata?.text.length ?? 0);

      if (known?.stopped === true) refusals.set(source, "stopped");
      else if (metadataBytes + growth > MAX_KAFKA_METADATA_BYTES) {
        refusals.set(source, "metadataFull");
      } else if (known !== undefined) changes.push(...this.#move(known, next, metadata));
      else if (next === undefined) continue;
      else if (!fits(source)) refusals.set(source, "full");
      else changes.push(this.#open(group, { source, next, metadata }, lastEpoch++));
      if (!refusals.has(source)) metadataBytes += growth;
    }

    return changes;
  }

  /**
   * Returns the metadata to store. If the text is unchanged, it returns the stored object, so that
   * `#move` can see that nothing has changed.
   */
  #storedMetadata(
    hash: string,
    known: NamedPosition | undefined,
    text = "",
  ): StoredText | undefined {
    if (text === "") return undefined;
    if (known !== undefined && this.#metadataOf(known) === text) return known.metadata;
    return storedText(this.#context, text, hash);
  }

  /** Returns undefined if this node lacks the key. */
  #metadataOf({ hash, metadata }: NamedPosition): string | undefined {
    return metadata === undefined ? "" : plainText(this.#context, metadata, hash);
  }

  roomFor(group: string): (source: LogId) => boolean {
    return this.#roomIn(this.#context.state.positions, group);
  }

  #roomIn(table: PositionTable, group: string): (source: LogId) => boolean {
    const isNew = positionsOf(table, group).length === 0;
    let room: PositionQuota | undefined;
    return (source) =>
      (room ??= new PositionQuota(this.#context.state, table)).take(group, source, isNew);
  }

  async storeMembers(group: string): Promise<void> {
    const coordinator = this.#coordinator;
    await this.#changes.propose((table) => this.#rosterChanges(table, group, coordinator));
  }

  rosters(): readonly Roster[] {
    return storedRosters(this.#context, this.#changes.stamped);
  }

  /**
   * Returns the entry that stores the group's current members, if they have changed.
   * @param coordinator the group coordinator that was running when the request arrived. It may have
   *   stopped since then.
   */
  #rosterChanges(
    table: PositionTable,
    group: string,
    coordinator: KafkaMemberships | undefined,
  ): readonly PositionControl[] {
    if (coordinator === undefined) return [];
    const hasSpace = lackOfSpace(this.#context, "allowance") === undefined;
    const roster = coordinator.rosterOf(group);
    return rosterChanges(this.#context, table, hashOf(KIND, group), roster, hasSpace);
  }

  /**
   * Returns the entry that deletes a Kafka group's member list from the log. If this node runs the
   * group coordinator, the members are removed from the coordinator too.
   */
  #membersRemoval(table: PositionTable, group: string): readonly PositionControl[] {
    // The group coordinator may have restarted and loaded the member list from the log while this
    // request was waiting. So the list in its memory is cleared too.
    this.#coordinator?.reset(group);
    return rosterChanges(this.#context, table, hashOf(KIND, group), undefined);
  }

  async seek(group: string, source: LogId, next: number): Promise<void> {
    checkName(KIND, group);
    if (next > MAX_RECEIVED_NUMBER) {
      throw new LogError("INVALID_ARGUMENT", "the position is too large");
    }

    const knownIn = (table: PositionTable) =>
      positionsOf(table, group).find((one) => one.source === source);
    const checkRoom = (table: PositionTable): void => {
      if (knownIn(table) === undefined && !this.#roomIn(table, group)(source)) throw full();
    };
    // A seek that is refused must not disturb the members.
    if (this.#proposals.open) checkRoom(this.#context.state.positions);

    const held = this.#positionsToHold(group, new Map([[source, next]]));
    await this.#whileHeld(group, held, ([start = 0]) => {
      checkKept(group, next, start);
      this.#coordinator?.reset(group);
      return this.#changes.propose((table) => {
        checkRoom(table);
        const known = knownIn(table);
        const opening = this.#open(group, { source, next }, table.lastEpoch, known);
        return [...this.#membersRemoval(table, group), opening];
      });
    });
  }

  async forget(group: string): Promise<void> {
    if (positionsOf(this.#context.state.positions, group).length > 0) {
      this.#coordinator?.reset(group);
    }
    await this.#changes.propose((table) => {
      const own = positionsOf(table, group);
      if (own.length === 0) throw unknownGroup(group);
      const deletions = own.flatMap((known) => this.#move(known, undefined));
      return [...this.#membersRemoval(table, group), ...deletions];
    });
  }

  async expire(active: readonly string[], byAge = true): Promise<void> {
    const attended = new Set(active.map((group) => hashOf(KIND, group)));
    const used = new Set([...this.#read, ...attended]);
    this.#read.clear();

    const stampedPositions = this.#changes.stamped;
    // The log may still store a member list for a group that has no members, for example after a
    // failed write. Such lists are deleted.
    const leftOver = generationsOf(stampedPositions).filter(({ hash }) => !attended.has(hash));
    // The positions that were unused for longest come first, because they may make enough room.
    const ids = positionsOf(stampedPositions)
      .toSorted((one, other) => one.usedMs - other.usedMs)
      .map(({ id }) => id);

    do {
      await this.#changes.propose((table) => {
        const ended = leftOver.filter((one) => table.generations.get(one.hash) === one);
        const part = ids.splice(0, EXPIRY_BATCH).flatMap((id) => table.get(id) ?? []);
        const isCrowded = this.#isCrowded(table);
        return [
          ...ended.map(endOfGeneration),
          ...part.flatMap((one) => this.#renewOrExpire(one, used, { byAge, isCrowded })),
        ];
      });
    } while (ids.length > 0);
  }

  #isCrowded(table: PositionTable): boolean {
    const { useRatio } = new PositionQuota(this.#context.state, table);
    const metadataShare = table.kafkaUsage.metadataBytes / MAX_KAFKA_METADATA_BYTES;
    return Math.max(useRatio, metadataShare) >= CROWDED_SHARE;
  }

  /**
   * Returns the log entry, if one is needed, that renews or deletes a group's committed offset. An
   * offset in use is renewed so that it does not expire. An offset is deleted if it has expired or
   * its topic is deleted.
   */
  #renewOrExpire(
    known: NamedPosition,
    used: ReadonlySet<string>,
    { byAge, isCrowded }: { readonly byAge: boolean; readonly isCrowded: boolean },
  ): readonly PositionControl[] {
    const { log, neighbour, state, time } = this.#context;
    const { source } = kafkaPositionOf(known);
    if (source !== DEFAULT_LOG.id && hasDeleted(state.catalogue, source)) {
      return this.#move(known, undefined);
    }

    if (used.has(known.hash) || this.#read.has(known.hash)) {
      return this.#move(known, known.next, known.metadata);
    }
    if (this.#mayHoldRecords(source)) return [];

    const isOvertaken = known.next < (neighbour(source)?.state.logStartOffset ?? 0);
    if (!isOvertaken && !isCrowded) return [];

    // Nothing expires by a time that no majority confirms.
    const nowMs = time.confirmedMs(log.tail.timestamp) ?? 0;
    // `stopped` is set if the log has lost records that the group had read. The offset of a stopped
    // group never expires. If it did, the group would restart at its client's default offset, and
    // nobody would notice the loss.
    if (!byAge || known.stopped === true) return [];
    // The group may have been used for up to `RENEWAL_MS` after its position was last written.
    const isOld = hasExpired(known, nowMs - RENEWAL_MS);
    return isOld ? this.#move(known, undefined) : [];
  }

  attach(coordinator: KafkaMemberships | undefined): void {
    this.#coordinator = coordinator;
  }

  get subscriptions(): KafkaSubscriptions | undefined {
    return this.#coordinator?.subscriptions;
  }

  membersOf(group: string): readonly KafkaMember[] {
    return this.#coordinator?.membersOf(group) ?? [];
  }

  /**
   * Whether the log `source` has the setting `retention.keep.unprocessed`, or this node cannot
   * tell. The committed offsets in such a log must not expire, because they protect unread records.
   */
  #mayHoldRecords(source: LogId): boolean {
    const { neighbour, whyUnreadable } = this.#context;
    const keeps = neighbour(source)?.state.settings?.retentionKeepUnprocessed === true;
    return keeps || whyUnreadable(source) !== undefined;
  }

  /** Returns the entry that moves or deletes a position, or none if nothing needs to be written. */
  #move(known: NamedPosition, next: number | undefined, metadata?: StoredText): PositionControl[] {
    const { epoch, id, usedMs } = known;
    if (next === undefined) return [{ control: "forget", id }];
    const isSame = next === known.next && metadata === known.metadata;
    const isFresh = isSame && this.#nowMs() < usedMs + RENEWAL_MS;
    return isFresh ? [] : [{ control: "position", id, epoch, next, metadata }];
  }

  #open(
    group: string,
    position: Pick<NamedPosition, "metadata" | "next" | "source">,
    lastEpoch: number,
    known?: NamedPosition,
  ): PositionControl {
    const hash = hashOf(KIND, group);
    const named = { ...nextOpening(lastEpoch, known), ...storedName(this.#context, group, hash) };
    const opened = { kind: KIND, hash, holder: 0, ...position, ...named } as const;
    return { control: "open", opened, forgets: [] };
  }

  #nowMs(): number {
    return this.#context.time.nowMs(this.#context.log.tail.timestamp);
  }
}

/** Returns the positions of one Kafka group, or of all. */
function positionsOf(table: PositionTable, group?: string): readonly NamedPosition[] {
  if (group !== undefined) return table.withHash(hashOf(KIND, group));
  return table.all().filter(({ kind }) => kind === KIND);
}

function kafkaPositionOf({ next, source = DEFAULT_LOG.id, stopped }: NamedPosition): KafkaPosition {
  return { source, next, stopped: stopped === true };
}

function full(): LogError {
  return new LogError("INVALID_ARGUMENT", "Kafka groups have no room for another position", {
    hint:
      "find an unused group with `balsa group list --log default`; " +
      "`balsa group delete NAME --kafka --log default` deletes its positions in all topics",
  });
}

function unknownGroup(group: string): LogError {
  return new LogError("INVALID_ARGUMENT", `the cluster knows no Kafka group "${group}"`, {
    hint: "`balsa group list --log default` shows the groups",
  });
}
