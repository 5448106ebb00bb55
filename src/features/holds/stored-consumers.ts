import { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import { nameOfPosition } from "../../common/position-of-partition.ts";
import { sleep } from "../../common/scope.ts";
import { logsOfTopic, topicOf } from "../../common/topics.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Consumer } from "../../replica/truncation/unprocessed.ts";
import { findLog } from "../../statemachine/catalogue.ts";
import { type NamedPosition, isGroup, isObserver } from "../../statemachine/positions.ts";
import { type Hold, type HoldControl, queueLogsOf } from "../../statemachine/holds.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import { type Queue, stateOf } from "../../statemachine/queues.ts";
import { deletionsDroppedTo } from "../../storage/compaction/manifest.ts";
import type { FeatureContext } from "../context.ts";
import { plainName, QueueTexts } from "../encryption/stored-texts.ts";
import type { PartitionConsumer, SiblingLog } from "./consumers.ts";
import { isDeleted } from "./known-logs.ts";
import type { SourceLogs } from "./source-logs.ts";

/** A log counts as unavailable if this node cannot catch up with it within this time. */
const CATCH_UP_MS = 1000;
/**
 * Before a queue or group begins to read a log, that log's leader must confirm that it has stopped
 * retention. This is the longest wait for the confirmation, which normally takes two heartbeats.
 */
const CONFIRMATION_MS = 5000;
const POLL_MS = 10;

/**
 * The offset at which a consumer is about to read in the log `source`. If `source` is undefined,
 * the consumer reads the log that stores it.
 */
interface Position {
  readonly source: LogId | undefined;
  readonly offset: number;
  /** True for a new queue, which its source must know of whatever its settings are. */
  readonly isOfQueue?: boolean;
}

export type WantedHold = Omit<Hold, "index">;

/**
 * Lists the queues and groups that this log stores, so that the logs they read can keep their
 * unprocessed records. It also takes *holds*, which stop retention at an offset while a consumer is
 * being created or moved back (docs/internals/log-maintenance.md#unprocessed-records).
 */
export class StoredConsumers implements SiblingLog {
  readonly state: LogState;
  readonly sources: SourceLogs;
  readonly #context: FeatureContext;
  readonly #replica: Replica;
  readonly #lastIndexAtStart: number;
  /** The requests to stop retention (*holds*) that calls in progress still need. */
  readonly #wanted = new Set<WantedHold>();
  #announced: readonly Hold[] = [];

  constructor(context: FeatureContext, replica: Replica, sources: SourceLogs) {
    this.state = context.state;
    this.#context = context;
    this.#replica = replica;
    this.sources = sources;
    this.#lastIndexAtStart = context.log.tail.last.index;
  }

  get isReplayed(): boolean {
    return this.state.appliedIndex >= this.#lastIndexAtStart;
  }

  get isCurrent(): boolean {
    const { core, leader } = this.#context;
    // A new log on a full disk gets no settings, and so stays shut until retention has made room.
    if (leader.role === "leader") return this.#replica.proposals.open || core.status().ready;
    return leader.leaderId !== undefined && this.#replica.messages.lag.keepsUp;
  }

  get isLedElsewhere(): boolean {
    const { leaderId, role } = this.#context.leader;
    return role !== "leader" && leaderId !== undefined;
  }

  holdTaken(): void {
    this.#replica.truncation.checkSoon();
  }

  catchUp(limitMs = CATCH_UP_MS): Promise<void> {
    return new Promise((resolve, reject) => {
      const cancel = this.#context.scheduler.after(limitMs, () =>
        reject(new LogError("UNAVAILABLE", "this node has not caught up with a log")),
      );
      void this.#replica.reader.gate.pass().then(resolve, reject).finally(cancel);
    });
  }

  consumersOf(source: LogId, start: number): readonly Consumer[] {
    const context = this.#context;
    const { logRef: log, state } = context;
    const found: Consumer[] = [];

    for (const queue of state.queues.all()) {
      const { definition } = queue;
      if ((definition.source ?? log.id) !== source) continue;
      const name = () => new QueueTexts(context, definition.hash).decrypt(definition.name);
      found.push({ kind: "queue", log, ...oldestJob(queue, start), name });
    }

    for (const position of state.positions.all()) {
      if (!isGroup(position) || (position.source ?? log.id) !== source) continue;
      const kind = position.kind === "group" ? "group" : "Kafka group";
      // A group is stopped when its source log has lost records that the group had already read. An
      // operator may resume the group at any offset, so all records are kept.
      const offset = position.stopped === true ? start : position.next;
      const name = () => plainName(context, position);
      found.push({ kind, log, offset, name, observes: isObserver(position) });
    }

    for (const position of this.#kafkaGroupsMissingIn(source)) {
      const name = () => plainName(context, position);
      found.push({ kind: "Kafka group", log, offset: start, name, lacksPosition: true });
    }

    // A hold on this log itself needs no entry, because only this leader decides on retention.
    const holds = [...state.holds.taken, ...(source === log.id ? this.#wanted : [])];
    for (const { offset } of holds.filter((one) => one.source === source)) {
      found.push({ kind: "hold", log, offset, name: () => undefined });
    }

    return found;
  }

  consumersOfTopic(partitions: ReadonlyMap<LogId, number>): readonly PartitionConsumer[] {
    const context = this.#context;
    const { logRef: log, state } = context;
    const found: PartitionConsumer[] = [];

    const add = (
      { hash, source }: Pick<NamedPosition, "hash" | "source">,
      consumer: Omit<PartitionConsumer, "key" | "log" | "partition">,
    ): void => {
      const partition = partitions.get(source ?? log.id);
      if (partition === undefined) return;
      // The positions of a consumer with a source differ in their names, and so in their hashes.
      const stored = source === undefined ? undefined : consumer.name();
      const name = stored && nameOfPosition(stored, partition);
      const key = `${consumer.kind} ${topicOf(log.name)} ${name ?? hash}`;
      found.push({ ...consumer, key, log, partition, name: () => name ?? consumer.name() });
    };

    for (const { definition, settings } of state.queues.all()) {
      add(definition, {
        kind: "queue",
        name: () => new QueueTexts(context, definition.hash).decrypt(definition.name),
        isEncrypted: typeof definition.name !== "string",
        wholeTopic: settings.wholeTopic,
        observes: false,
      });
    }

    for (const position of state.positions.all()) {
      if (position.kind !== "group") continue;
      add(position, {
        kind: "group",
        name: () => plainName(context, position),
        isEncrypted: position.encrypted,
        wholeTopic: position.wholeTopic,
        observes: isObserver(position),
      });
    }

    return found;
  }

  tombstonesGoneTo(offset: number): number {
    const { compacted, state } = this.#context;
    const { manifest } = compacted;
    if (manifest === undefined) return compacted.upTo.nextOffset;

    // From the start, a group gets no value that a tombstone below `cleanTo` deletes. So it does
    // not matter if another node, or a compaction that is running, has dropped more of those.
    const cleanTo = offset <= state.logStartOffset ? manifest.cleanTo : 0;
    return Math.max(cleanTo, deletionsDroppedTo(manifest));
  }

  /**
   * Finds the Kafka groups that have a committed offset in another partition of `source`'s topic,
   * but none in `source` itself. Returns one position for each such group.
   */
  #kafkaGroupsMissingIn(source: LogId): Iterable<NamedPosition> {
    const topic = new Set<LogId | undefined>(this.#partitionsOfTopic(source));
    if (topic.size <= 1) return [];
    const ofTopic = this.state.positions
      .all()
      .filter((position) => position.kind === "kafkaGroup" && topic.has(position.source));
    const groups = new Map(ofTopic.map((position) => [position.hash, position]));
    for (const position of ofTopic) if (position.source === source) groups.delete(position.hash);
    return groups.values();
  }

  /**
   * Returns all partitions of the topic to which `source` belongs. The result is empty unless this
   * is the default log, because only that log stores the list of logs.
   */
  #partitionsOfTopic(source: LogId): readonly LogId[] {
    const { logs } = this.state.catalogue;
    const name = findLog(logs, source)?.name;
    return name === undefined ? [] : logsOfTopic(logs, name).map(({ id }) => id);
  }

  /**
   * Stops retention at `positions`, and then runs `change`, which sets a Kafka group's positions.
   * If the group has no position in a topic yet, this change makes it a consumer of all the topic's
   * partitions. Retention is then stopped in all of them, including any that are added while this
   * call waits for retention to stop.
   * @param own returns the positions that the group has now
   */
  whileTopicsHeld<T>(
    positions: readonly WantedHold[],
    own: () => readonly NamedPosition[],
    change: (starts: readonly number[]) => Promise<T>,
  ): Promise<T> {
    const held = new Set(positions.map(({ source }) => source));
    const holdRest = (starts: readonly number[]): Promise<T> => {
      const read = new Set(own().map(({ source }) => source));
      const rest = [
        ...new Set(positions.flatMap(({ source }) => this.#partitionsToHold(source, read))),
      ]
        .filter((source) => !held.has(source))
        .map((source) => ({ source, offset: 0 }));
      if (rest.length === 0) return change(starts);
      for (const { source } of rest) held.add(source);
      return this.whileHeld(rest, () => holdRest(starts));
    };

    return this.whileHeld(positions, holdRest);
  }

  /**
   * Returns the extra logs in which retention must be stopped for a Kafka group: all partitions of
   * `source`'s topic, if the group has no position in that topic yet. Without
   * `retention.keep.unprocessed` it returns none, so that an unavailable partition cannot delay the
   * group's offset commit.
   */
  #partitionsToHold(source: LogId, read: ReadonlySet<LogId | undefined>): readonly LogId[] {
    if (!this.#keepsUnprocessed(source)) return [];
    const topic = this.#partitionsOfTopic(source);
    return topic.some((id) => read.has(id)) ? [] : topic;
  }

  /**
   * Stops retention from deleting the records at these positions, and meanwhile runs `change`. That
   * function creates a consumer or moves one back, and must propose its entry at once. It receives
   * the log start offset of each position's log, or 0 if that log needs no hold.
   */
  async whileHeld<T>(
    positions: readonly Position[],
    change: (starts: readonly number[]) => Promise<T>,
  ): Promise<T> {
    const { leader, logRef } = this.#context;
    const holds = positions.map(({ source = logRef.id, ...rest }) => ({ ...rest, source }));
    const needsNone = ({ isOfQueue = false, source }: WantedHold & Position): boolean =>
      source === logRef.id && !isOfQueue && !this.#keepsUnprocessed(source);
    if (holds.every(needsNone)) return change(holds.map(() => 0));

    if (!this.#replica.proposals.open) throw leader.refusal();
    const { term } = leader;

    for (const hold of holds) this.#wanted.add(hold);
    try {
      const starts = await Promise.all(holds.map((hold) => this.#take(hold)));
      // If the term has changed, another leader may have let retention continue meanwhile.
      if (leader.term !== term) throw unconfirmed();
      return await change(starts);
    } finally {
      for (const hold of holds) this.#wanted.delete(hold);
    }
  }

  /** Whether this node's copy of a log has `retention.keep.unprocessed`. */
  #keepsUnprocessed(source: LogId): boolean {
    return this.#context.neighbour(source)?.state.settings?.retentionKeepUnprocessed === true;
  }

  /**
   * Returns the entries that cancel this log's requests to stop retention (*holds*). A request is
   * cancelled once no call in progress on this node needs it.
   */
  endedHolds(): readonly HoldControl[] {
    return this.state.holds.taken
      .filter(({ source }) => this.#offsetsWanted(source).length === 0)
      .map(({ source }) => ({ control: "endHold", source }));
  }

  /**
   * Called after entries were applied. An entry may ask a log to stop its retention (a *hold*).
   * This method then notifies that log's replica on this node. If that replica is the leader, it
   * can confirm the hold at once.
   */
  announceHolds(): void {
    const { taken } = this.state.holds;
    if (taken === this.#announced) return;
    this.#announced = taken;
    for (const { source } of taken) this.#context.neighbour(source)?.holdTaken();
  }

  #offsetsWanted(source: LogId): readonly number[] {
    return [...this.#wanted].filter((hold) => hold.source === source).map(({ offset }) => offset);
  }

  /**
   * Waits until this node's replica of the log `source` is up to date. A stale replica may not show
   * yet that `retention.keep.unprocessed` is set.
   */
  async #learnSettings(source: LogId): Promise<void> {
    const { neighbour, unexpected } = this.#context;
    this.sources.need(source);
    const log = neighbour(source);
    const settings = await log?.catchUp(CONFIRMATION_MS).then(() => log.state.settings, unexpected);
    if (settings !== undefined || isDeleted(this.#context, source)) return;

    // The source's leader would not have failed. If it has none, no other node would do better.
    if (log?.isLedElsewhere === true) this.sources.missed(source);
    throw unconfirmed();
  }

  /** Returns this log's start offset, once what retention has already proposed is applied. */
  async #settledStart(): Promise<number> {
    const { proposals, truncation } = this.#replica;
    if (truncation.isProposing) await proposals.appendMaintenance(["noop"]);
    return this.state.logStartOffset;
  }

  /**
   * Asks retention to keep the records of the log `hold.source` from `hold.offset` on, by
   * committing an entry in this log. Waits until the source log's leader confirms the request, and
   * returns the source log's start offset. Returns 0 if the source log needs no hold.
   */
  async #take(hold: WantedHold & Position): Promise<number> {
    const { clock, logRef, neighbour, scheduler, stopped } = this.#context;
    const { isOfQueue = false, source } = hold;
    const isOwn = source === logRef.id;
    const listIn = (state: LogState) =>
      state.holds.consumerLogs ?? (isOfQueue && !isOwn ? queueLogsOf(state) : undefined);

    if (isOwn && isOfQueue && listIn(this.state) === undefined) return this.#settledStart();
    if (!isOwn) await this.#learnSettings(source);
    const copy = neighbour(source);
    if (copy === undefined || listIn(copy.state) === undefined) return 0;

    const offset = Math.min(hold.offset, ...this.#offsetsWanted(source));
    const { index } = await this.#replica.proposals.appendMaintenance([
      { control: "hold", source, offset },
    ]);

    const untilMs = clock.nowMs() + CONFIRMATION_MS;
    while (this.#replica.proposals.open && clock.nowMs() < untilMs) {
      const state = neighbour(source)?.state;
      if (state === undefined) break;
      const list = listIn(state);
      if (list === undefined) return 0;
      if (list.logs.some((log) => log.id === logRef.id && log.index >= index)) {
        return state.logStartOffset;
      }
      await sleep(scheduler, POLL_MS, stopped);
    }

    throw unconfirmed();
  }
}

/**
 * Whether retention must be stopped before a group is set to `offset`. That is so if the group is
 * new or moves back, because retention keeps only the records from a group's current position on.
 */
export function needsHold(group: NamedPosition | undefined, offset: number): boolean {
  return group === undefined || offset < group.next;
}

/** Describes the oldest job at or after `start` that is not closed. */
function oldestJob({ jobs, next }: Queue, start: number): Pick<Consumer, "isParked" | "offset"> {
  const [oldest] = jobs.values(start);
  if (oldest === undefined) return { offset: next };
  return { offset: oldest.offset, isParked: stateOf(oldest) === "parked" };
}

function unconfirmed(): LogError {
  return new LogError("UNAVAILABLE", "the source has not confirmed that it keeps the records", {
    hint: "try again; `balsa check` shows whether that log has a leader that can read this one",
  });
}
