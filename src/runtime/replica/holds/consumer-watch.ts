import { DEFAULT_LOG, type LogId } from "../../../common/log-id.ts";
import { partitionOf } from "../../../common/partition-name.ts";
import {
  type Catalogue,
  EMPTY_CATALOGUE,
  findLog,
  hasDeleted,
} from "../../../statemachine/catalogue.ts";
import type { ConsumerLog, ConsumerLogs, HoldControl } from "../../../statemachine/holds.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { Consumer, Unprocessed } from "./consumers.ts";

/** Without a new hold, the list of consumer logs is corrected only this often. */
const REVIEW_EVERY_MS = 10_000;
/** Without the list, retention waits at most this long after a start for the other logs. */
const REPLAY_MS = 30_000;

/**
 * Finds the consumers of this log in this node's copies of all logs. A copy may be behind, but a
 * consumer begins or moves back only after this log has noted how far its log must be applied
 * (docs/internals/log-maintenance.md#unprocessed-records).
 */
export class ConsumerWatch {
  readonly #context: ReplicaContext;
  readonly #startedMs: number;
  /** How far all logs were committed at some time after the list `after` was applied. */
  #search: { readonly after: ConsumerLogs; readonly logs: readonly ConsumerLog[] } | undefined;
  #isSearching = false;
  #reviewAtMs = 0;

  constructor(context: ReplicaContext) {
    this.#context = context;
    this.#startedMs = context.clock.nowMs();
  }

  /** Returns the oldest unprocessed record, or undefined if retention waits for nobody. */
  unprocessed(): Unprocessed | undefined {
    const { holds, logStartOffset: start } = this.#context.state;
    const { complete = this.#areOthersReplayed(), logs = [] } = holds.consumerLogs ?? {};
    if (!complete || this.#mayMissGroups() || logs.some((log) => this.#isBehind(log)))
      return { offset: start, by: "unknown" };
    const consumers = this.#logIds(logs).flatMap((id) => this.#consumersIn(id));
    if (consumers.every(({ kind }) => kind === "hold"))
      return holds.consumerLogs && { offset: start, by: "no consumer" };
    const slowest = consumers.reduce((slow, next) => (next.offset < slow.offset ? next : slow));
    return { offset: Math.max(start, slowest.offset), by: slowest };
  }

  /** On the leader, returns the entry that confirms new holds or corrects the list, if any. */
  review(): readonly HoldControl[] {
    const { clock, state } = this.#context;
    const { consumerLogs: known } = state.holds;
    if (known === undefined) return [];
    const found = this.#search?.after === known ? this.#search.logs : undefined;
    const complete = known.complete || found !== undefined;
    if (!complete && !this.#isSearching) void this.#searchLogs(known);
    const isUrgent = found !== undefined || this.#hasNewHold(known);
    if (!isUrgent && clock.nowMs() < this.#reviewAtMs) return [];
    this.#reviewAtMs = clock.nowMs() + REVIEW_EVERY_MS;
    const logs = this.#updated(found ?? known.logs);
    const isSame =
      logs.length === known.logs.length && logs.every(({ id }) => indexIn(known.logs, id) > 0);
    return isUrgent || !isSame ? [{ control: "consumerLogs", complete, logs }] : [];
  }

  #hasNewHold({ logs }: ConsumerLogs): boolean {
    const { logRef, neighbour } = this.#context;
    return this.#logIds(logs).some((id) => {
      const { taken = [] } = neighbour(id)?.state.holds ?? {};
      return taken.some(({ index, source }) => source === logRef.id && index > indexIn(logs, id));
    });
  }

  /** Lists the logs that have consumers. A log stays listed while this node is behind in it. */
  #updated(listed: readonly ConsumerLog[]): readonly ConsumerLog[] {
    return this.#logIds(listed).flatMap((id) => {
      const log = { id, index: indexIn(listed, id) };
      if (this.#isBehind(log)) return [log];
      return this.#consumersIn(id).length > 0 ? [{ id, index: this.#appliedIndex(id) }] : [];
    });
  }

  /** Catches up with every log. If one is unavailable, the next review tries again. */
  async #searchLogs(after: ConsumerLogs): Promise<void> {
    const { neighbour, unexpected } = this.#context;
    const catchUp = async (id: LogId): Promise<ConsumerLog | undefined> => {
      const log = neighbour(id);
      await log?.catchUp();
      return log && { id, index: log.state.appliedIndex };
    };
    this.#isSearching = true;
    try {
      // The default log says which other logs exist.
      if ((await catchUp(DEFAULT_LOG.id)) === undefined) return;
      const logs = await Promise.all(allLogIds(this.#context).map(catchUp));
      if (logs.every((log) => log !== undefined)) this.#search = { after, logs };
    } catch (thrown) {
      unexpected(thrown);
    } finally {
      this.#isSearching = false;
    }
  }

  #consumersIn(id: LogId): readonly Consumer[] {
    const { logRef, neighbour, state } = this.#context;
    return neighbour(id)?.consumersOf(logRef.id, state.logStartOffset) ?? [];
  }

  /** This node's catalogue may not have all listed logs yet. */
  #logIds(listed: readonly ConsumerLog[]): readonly LogId[] {
    const others = listed.map(({ id }) => id).filter((id) => !isDeleted(this.#context, id));
    return [...new Set([...allLogIds(this.#context), this.#context.logRef.id, ...others])];
  }

  /**
   * The Kafka groups that are older than a partition have taken no hold on it. A copy of the
   * default log has them once it lists the partition, which it may not after a start.
   */
  #mayMissGroups(): boolean {
    const { logRef, state } = this.#context;
    if (state.holds.consumerLogs === undefined || partitionOf(logRef.name).partition === 0)
      return false;
    return findLog(catalogueIn(this.#context).logs, logRef.id) === undefined;
  }

  #isBehind({ id, index }: ConsumerLog): boolean {
    return this.#appliedIndex(id) < index && !isDeleted(this.#context, id);
  }

  #appliedIndex(id: LogId): number {
    return this.#context.neighbour(id)?.state.appliedIndex ?? 0;
  }

  /** After a start, a log shows only the consumers of its checkpoint until it has a leader. */
  #areOthersReplayed(): boolean {
    const { clock, logRef, neighbour } = this.#context;
    if (clock.nowMs() >= this.#startedMs + REPLAY_MS) return true;
    return allLogIds(this.#context).every((id) => id === logRef.id || neighbour(id)?.isReplayed);
  }
}

/** Whether this node has applied the deletion of the log. */
export function isDeleted(context: ReplicaContext, id: LogId): boolean {
  return id !== DEFAULT_LOG.id && hasDeleted(catalogueIn(context), id);
}

/** Returns the ids of all logs that this node knows of. */
export function allLogIds(context: ReplicaContext): readonly LogId[] {
  return [DEFAULT_LOG, ...catalogueIn(context).logs].map(({ id }) => id);
}

function catalogueIn({ neighbour }: ReplicaContext): Catalogue {
  return neighbour(DEFAULT_LOG.id)?.state.catalogue ?? EMPTY_CATALOGUE;
}

function indexIn(logs: readonly ConsumerLog[], id: LogId): number {
  return logs.find((log) => log.id === id)?.index ?? 0;
}
