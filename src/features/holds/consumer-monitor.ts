import { type LogIndex, Offset } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import { reaches } from "../../replica/truncation/retention.ts";
import type { Consumer, Unprocessed } from "../../replica/truncation/unprocessed.ts";
import type { SnapshotControl } from "../../statemachine/control.ts";
import {
  type ConsumerLog,
  type ConsumerLogs,
  type HoldControl,
  queueLogsOf,
} from "../../statemachine/holds.ts";
import { compacts } from "../../statemachine/settings.ts";
import type { FeatureContext } from "../context.ts";
import { allLogIds, isDeleted } from "./known-logs.ts";
import type { TopicConsumers } from "./topic-consumers.ts";

/**
 * How often the leader updates the list of the logs that store this log's consumers (the queues and
 * groups that read it). It does so at once when a consumer is being created or moved back.
 */
const REVIEW_EVERY_MS = 10_000;
/**
 * After a node starts, retention treats all records as unprocessed until the node has replayed the
 * other logs, because they may store queues or groups that read this log. Without
 * `retention.keep.unprocessed`, the node waits at most this long for that replay.
 */
const REPLAY_MS = 30_000;
/**
 * A queue that is created just before its source reaches cluster version 14 takes no hold. So an
 * incomplete list of queue logs is completed only after this time, when all copies show that queue.
 */
const SETTLE_MS = 5000;

/**
 * Finds the consumers of this log: the queues and groups that read it. A consumer's state may be
 * stored in any log, so this class looks at all replicas on this node. A replica that lags may not
 * show a consumer yet. So before a consumer is created or moved to an earlier offset, this log
 * records an index of the log that stores the consumer. The replica of that log must have applied
 * that index before it is trusted (docs/internals/log-maintenance.md#unprocessed-records).
 */
export class ConsumerMonitor {
  readonly #context: FeatureContext;
  readonly #topic: TopicConsumers;
  readonly #startedMs: number;
  /**
   * The result of `#searchLogs`. `logs` says up to which index this node had applied each log.
   * `after` is the value of `state.holds.consumerLogs` when the search began. The result is ignored
   * if that value has changed since.
   */
  #search: { readonly after: ConsumerLogs; readonly logs: readonly ConsumerLog[] } | undefined;
  #isSearching = false;
  #reviewAtMs = 0;
  /** The time at which this node first found the list of queue logs incomplete. */
  #incompleteSinceMs: number | undefined;

  constructor(context: FeatureContext, topic: TopicConsumers) {
    this.#context = context;
    this.#topic = topic;
    this.#startedMs = context.clock.nowMs();
  }

  /** Returns the oldest record that a consumer still needs, or undefined if none is needed. */
  unprocessed(): Unprocessed | undefined {
    const { holds, logStartOffset: start } = this.#context.state;
    const { complete = this.#areOthersReplayed(), logs = [] } = holds.consumerLogs ?? {};
    if (!complete || this.#mayMissGroups() || logs.some((log) => this.#isBehind(log))) {
      return { offset: start, by: "unknown" };
    }

    const consumers = this.#consumers(logs);
    if (consumers.every(({ kind }) => kind === "hold")) {
      return holds.consumerLogs && { offset: start, by: "no consumer" };
    }
    if (
      holds.consumerLogs &&
      consumers.every(({ kind, observes }) => kind === "hold" || observes)
    ) {
      return { offset: start, by: "only observers" };
    }

    const slowest = consumers.reduce((slow, next) => (next.offset < slow.offset ? next : slow));
    return { offset: Math.max(start, slowest.offset), by: slowest };
  }

  /** Returns the oldest job that is not closed, or undefined if no queue reads this log. */
  oldestJob(): Unprocessed | undefined {
    const start = this.#context.state.logStartOffset;
    if (this.awaitedLogs().length > 0) return { offset: start, by: "unknown" };
    return this.#slowestOf(keepsJobs);
  }

  /**
   * Returns the entry for a snapshot at `index`. In a compacted log, it says which tombstones the
   * groups have yet to read. Any log may store a group, so all are kept while a copy is behind.
   */
  snapshotEntry(index: LogIndex): SnapshotControl {
    const { neighbour, state } = this.#context;
    const plain = { control: "snapshot", index } as const;
    if (state.settings === undefined || !compacts(state.settings)) return plain;
    if (state.clusterVersion < SINCE_VERSION.keptTombstones) return plain;
    const entry: SnapshotControl = this.#passesNoJob(index)
      ? { ...plain, passesNoJob: true }
      : plain;

    const knowsAll = this.#otherIds([]).every((id) => neighbour(id)?.isCurrent === true);
    const slowest = () => this.#slowestOf(({ kind }) => kind !== "queue")?.offset;
    const from = knowsAll ? slowest() : state.logStartOffset;
    return from === undefined ? entry : { ...entry, keepsTombstonesFrom: Offset(from) };
  }

  /** Only a node that waits for another log needs to be told this, so most logs never say it. */
  #passesNoJob(index: LogIndex): boolean {
    if (!this.#list?.logs.length && this.#topic.partitions.length === 0) return false;
    const last = this.#context.log.segments().find(({ lastIndex }) => lastIndex === index);
    return last !== undefined && !reaches(last, this.oldestJob());
  }

  #slowestOf(counts: (consumer: Consumer) => boolean): Unprocessed | undefined {
    const start = this.#context.state.logStartOffset;
    const consumers = this.#consumers(this.#list?.logs ?? []);

    let slowest: Unprocessed | undefined;
    for (const by of consumers.filter(counts)) {
      const offset = Math.max(start, by.offset);
      if (offset < (slowest?.offset ?? Number.POSITIVE_INFINITY)) slowest = { offset, by };
    }
    return slowest;
  }

  /** The list that has the logs with this log's queues, and perhaps those with its groups. */
  get #list(): ConsumerLogs | undefined {
    const { state } = this.#context;
    return state.holds.consumerLogs ?? queueLogsOf(state);
  }

  /**
   * Returns the other logs that may store a queue which reads this log, and whose copies on this
   * node may not show it. Without a complete list, any log may store one.
   */
  awaitedLogs(): readonly LogId[] {
    const { neighbour } = this.#context;
    const { complete = false, logs = [] } = this.#list ?? {};
    const awaited = this.#otherIds(logs).filter((id) => {
      const index = indexIn(logs, id);
      if (complete && index === 0) return false;
      return this.#isBehind({ id, index }) || neighbour(id)?.isCurrent !== true;
    });
    return [...awaited, ...this.#topic.awaitedLogs()];
  }

  /**
   * Returns the entry, if one is needed, that updates this log's list of consumer logs. Those are
   * the logs that store the queues and groups which read this log. If a consumer log has asked this
   * log to stop retention (a *hold*), the entry also confirms that request.
   */
  review(): readonly HoldControl[] {
    const { state } = this.#context;
    const { consumerLogs: known } = state.holds;
    if (known === undefined) return this.#reviewQueueLogs();

    const found = this.#search?.after === known ? this.#search.logs : undefined;
    const complete = known.complete || found !== undefined;
    if (!complete && !this.#isSearching) void this.#searchLogs(known);

    const listed = found ?? known.logs;
    const isUrgent = found !== undefined || this.#hasNewHold(known, this.#logIds(known.logs));
    return this.#entryFor(known, isUrgent, () => {
      return { complete, logs: this.#updated(listed, this.#logIds(listed), () => true) };
    });
  }

  /** Does the same for a log that keeps only the list of the other logs with its queues. */
  #reviewQueueLogs(): readonly HoldControl[] {
    const known = queueLogsOf(this.#context.state);
    if (known === undefined) return [];

    const others = this.#otherIds(known.logs);
    const completes = !known.complete && others.length > 0 && this.#knowsAllQueues();
    return this.#entryFor(known, completes || this.#hasNewHold(known, others), () => ({
      complete: known.complete || completes,
      logs: this.#updated(known.logs, others, keepsJobs),
    }));
  }

  /** Whether an incomplete list can be completed now. `retention.ms` and compaction need that. */
  #knowsAllQueues(): boolean {
    const { clock, state } = this.#context;
    const { settings } = state;
    if (settings === undefined) return false;
    if (settings.retentionMs === undefined && !compacts(settings)) return false;

    this.#incompleteSinceMs ??= clock.nowMs();
    return clock.nowMs() >= this.#incompleteSinceMs + SETTLE_MS && this.awaitedLogs().length === 0;
  }

  /** Returns the entry that replaces the list, if that is urgent, or if a review finds a change. */
  #entryFor(
    known: ConsumerLogs,
    isUrgent: boolean,
    updated: () => ConsumerLogs,
  ): readonly HoldControl[] {
    const nowMs = this.#context.clock.nowMs();
    if (!isUrgent && nowMs < this.#reviewAtMs) return [];
    this.#reviewAtMs = nowMs + REVIEW_EVERY_MS;

    const { complete, logs } = updated();
    const isSame =
      logs.length === known.logs.length && logs.every(({ id }) => indexIn(known.logs, id) > 0);
    return isUrgent || !isSame ? [{ control: "consumerLogs", complete, logs }] : [];
  }

  #hasNewHold({ logs }: ConsumerLogs, ids: readonly LogId[]): boolean {
    const { logRef, neighbour } = this.#context;
    return ids.some((id) => {
      const { taken = [] } = neighbour(id)?.state.holds ?? {};
      return taken.some(({ index, source }) => source === logRef.id && index > indexIn(logs, id));
    });
  }

  /**
   * Lists those of the logs `ids` that store a consumer of this log which `counts`. A log in
   * `listed` stays in the list while this node's replica of it lags.
   */
  #updated(
    listed: readonly ConsumerLog[],
    ids: readonly LogId[],
    counts: (consumer: Consumer) => boolean,
  ): readonly ConsumerLog[] {
    return ids.flatMap((id) => {
      const log = { id, index: indexIn(listed, id) };
      if (this.#isBehind(log)) return [log];
      return this.#consumersIn(id).some(counts) ? [{ id, index: this.#appliedIndex(id) }] : [];
    });
  }

  /**
   * Waits until this node has caught up with every log, so that it knows all consumers. If a log is
   * unavailable, the next `review` tries again.
   */
  async #searchLogs(after: ConsumerLogs): Promise<void> {
    const { neighbour, unexpected } = this.#context;
    const catchUp = async (id: LogId): Promise<ConsumerLog | undefined> => {
      const log = neighbour(id);
      await log?.catchUp();
      return log && { id, index: log.state.appliedIndex };
    };

    this.#isSearching = true;
    try {
      // Catch up with the default log first, because it has the list of the other logs.
      if ((await catchUp(DEFAULT_LOG.id)) === undefined) return;
      const logs = await Promise.all(allLogIds(this.#context).map(catchUp));
      if (logs.every((log) => log !== undefined)) this.#search = { after, logs };
    } catch (thrown) {
      unexpected(thrown);
    } finally {
      this.#isSearching = false;
    }
  }

  #consumers(listed: readonly ConsumerLog[]): readonly Consumer[] {
    return [
      ...this.#logIds(listed).flatMap((id) => this.#consumersIn(id)),
      ...this.#topic.absent(),
    ];
  }

  #consumersIn(id: LogId): readonly Consumer[] {
    const { logRef, neighbour, state } = this.#context;
    return neighbour(id)?.consumersOf(logRef.id, state.logStartOffset) ?? [];
  }

  /**
   * Returns the ids of all logs that this node knows of, plus the `listed` ones, which it may not
   * have heard of yet.
   */
  #logIds(listed: readonly ConsumerLog[]): readonly LogId[] {
    const others = listed.map(({ id }) => id).filter((id) => !isDeleted(this.#context, id));
    return [...new Set([...allLogIds(this.#context), this.#context.logRef.id, ...others])];
  }

  #otherIds(listed: readonly ConsumerLog[]): readonly LogId[] {
    return this.#logIds(listed).filter((id) => id !== this.#context.logRef.id);
  }

  #mayMissGroups(): boolean {
    const { consumerLogs } = this.#context.state.holds;
    return consumerLogs !== undefined && this.#topic.awaitedLogs().length > 0;
  }

  #isBehind({ id, index }: ConsumerLog): boolean {
    return this.#appliedIndex(id) < index && !isDeleted(this.#context, id);
  }

  #appliedIndex(id: LogId): number {
    return this.#context.neighbour(id)?.state.appliedIndex ?? 0;
  }

  /**
   * Whether this node has applied all entries that the other logs had on disk at startup. Until
   * then, the node may not know of a queue or group that such an entry creates. After `REPLAY_MS`,
   * the result is true in any case.
   */
  #areOthersReplayed(): boolean {
    const { clock, logRef, neighbour } = this.#context;
    if (clock.nowMs() >= this.#startedMs + REPLAY_MS) return true;
    return allLogIds(this.#context).every((id) => id === logRef.id || neighbour(id)?.isReplayed);
  }
}

/** A hold counts too, because it may stand for a queue that is being created. */
function keepsJobs({ kind }: Consumer): boolean {
  return kind === "queue" || kind === "hold";
}

function indexIn(logs: readonly ConsumerLog[], id: LogId): number {
  return logs.find((log) => log.id === id)?.index ?? 0;
}
