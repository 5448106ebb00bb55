// This file defines the replicated state that keeps retention from deleting records which a queue
// or a consumer group has not processed yet
// (docs/internals/log-maintenance.md#unprocessed-records).
import { SINCE_VERSION } from "../common/cluster-version.ts";
import { isCount, isPlainObject, type JsonFields } from "../common/json-fields.ts";
import { DEFAULT_LOG, isLogId, type LogId } from "../common/log-id.ts";
import type { LogSettings } from "./settings.ts";

/**
 * A temporary guard that keeps retention from deleting the records of the log `source` from
 * `offset` on. It exists while a queue or a consumer group is being created at that offset, or
 * moved back to it.
 */
export interface Hold {
  /** The index of the `control: hold` entry that created this object. */
  readonly index: number;
  readonly offset: number;
  readonly source: LogId;
}

/**
 * Another log, which stores the state of queues or consumer groups that read this log. Before this
 * log's leader deletes records, its node must have applied the other log up to `index`. Otherwise
 * the node might not know of those consumers, and delete records that they need.
 */
export interface ConsumerLog {
  readonly id: LogId;
  readonly index: number;
}

export interface ConsumerLogs {
  /**
   * False until all logs have been searched for the consumers that are older than the list, as
   * after an upgrade, a restore, or when `retention.keep.unprocessed` was switched on.
   */
  readonly complete: boolean;
  readonly logs: readonly ConsumerLog[];
}

/**
 * What a log knows of its consumers. The fields must stay in alphabetical order, because
 * checkpoints are JSON with sorted keys, and this object is written without sorting.
 */
export interface Holds {
  /**
   * The logs that store the state of queues or groups which read this log. Undefined unless this
   * log has `retention.keep.unprocessed`.
   */
  readonly consumerLogs: ConsumerLogs | undefined;
  /**
   * Without that setting, the other logs that may store a queue which reads this log. Undefined if
   * there are none. Read it with {@link queueLogsOf}.
   */
  readonly queueLogs: ConsumerLogs | undefined;
  /**
   * The {@link Hold}s that protect records for consumers whose state is stored in this log. There
   * is at most one for each log that those consumers read.
   */
  readonly taken: readonly Hold[];
}

export const NO_HOLDS: Holds = { consumerLogs: undefined, queueLogs: undefined, taken: [] };

const NO_LOGS: ConsumerLogs = { complete: true, logs: [] };
const UNKNOWN_LOGS: ConsumerLogs = { complete: false, logs: [] };

/** The part of a log's state that says which list of {@link ConsumerLog}s it keeps. */
interface Keeper {
  readonly holds: Holds;
  readonly clusterVersion: number;
}

export type HoldControl =
  | { readonly control: "hold"; readonly source: LogId; readonly offset: number }
  | { readonly control: "endHold"; readonly source: LogId }
  | ({ readonly control: "consumerLogs" } & ConsumerLogs);

export function hasHolds({ consumerLogs, taken }: Holds): boolean {
  return consumerLogs !== undefined || taken.length > 0;
}

/**
 * Returns the other logs that may store a queue which reads this log. Returns undefined if the log
 * is too old for this list, or lists the logs of all its consumers instead.
 */
export function queueLogsOf({ clusterVersion, holds }: Keeper): ConsumerLogs | undefined {
  const isKept = clusterVersion >= SINCE_VERSION.queueLogs && holds.consumerLogs === undefined;
  return isKept ? (holds.queueLogs ?? NO_LOGS) : undefined;
}

function withQueueLogs(keeper: Keeper, list: ConsumerLogs): Holds {
  if (queueLogsOf(keeper) === undefined) return keeper.holds;
  return { ...keeper.holds, queueLogs: list.complete && list.logs.length === 0 ? undefined : list };
}

export function applyHold(keeper: Keeper, entry: HoldControl, index: number): Holds {
  const { holds } = keeper;
  if (entry.control === "consumerLogs") {
    const list = { complete: entry.complete, logs: entry.logs };
    return holds.consumerLogs ? { ...holds, consumerLogs: list } : withQueueLogs(keeper, list);
  }

  const { source } = entry;
  const taken = holds.taken.filter((hold) => hold.source !== source);
  if (entry.control === "hold") taken.push({ index, offset: entry.offset, source });
  return { ...holds, taken };
}

/**
 * Creates or removes the list of {@link ConsumerLog}s, when the log's settings switch
 * `retention.keep.unprocessed` on or off.
 * @param areFirst whether these are the log's first settings, in which case it has no consumers yet
 */
export function holdsUnder(keeper: Keeper, settings: LogSettings, areFirst: boolean): Holds {
  const { clusterVersion, holds } = keeper;
  if (settings.retentionKeepUnprocessed) {
    const { consumerLogs = areFirst ? NO_LOGS : UNKNOWN_LOGS } = holds;
    return { ...holds, consumerLogs, queueLogs: undefined };
  }
  if (holds.consumerLogs === undefined) return holds;

  // The logs of all consumers include those of the queues.
  const without = { ...holds, consumerLogs: undefined };
  return withQueueLogs({ clusterVersion, holds: without }, holds.consumerLogs);
}

/** Follows a log with a history to a higher cluster version. Its older queues are in no list. */
export function holdsAtVersion({ clusterVersion, holds }: Keeper, version: number): Holds {
  if (clusterVersion >= SINCE_VERSION.queueLogs) return holds;
  return withQueueLogs({ clusterVersion: version, holds }, UNKNOWN_LOGS);
}

/**
 * Returns the control entry that empties the list of {@link ConsumerLog}s, if there is such a list.
 * It is needed after a restore from a backup, or a rescue of a cluster that lost its majority. The
 * other logs may then be shorter, and may never reach the indexes in the list.
 * @param hasQueues whether another log has a queue that reads this one, which the list may lack
 */
export function renewalsOfHolds(keeper: Keeper, hasQueues: boolean): readonly HoldControl[] {
  const { consumerLogs, queueLogs } = keeper.holds;
  const hasList = (consumerLogs ?? queueLogs) !== undefined;
  const mayLackQueue = hasQueues && queueLogsOf(keeper) !== undefined;
  return hasList || mayLackQueue ? [{ control: "consumerLogs", ...UNKNOWN_LOGS }] : [];
}

/** Parses a control entry. Returns undefined if it is not a valid {@link HoldControl}. */
export function holdControlOf(fields: JsonFields): HoldControl | undefined {
  const { control, offset, source } = fields;
  if (control === "hold" && isId(source) && isCount(offset)) return { control, source, offset };
  if (control === "endHold" && isId(source)) return { control, source };
  const found = control === "consumerLogs" ? consumerLogsOf(fields) : undefined;
  return found && { control: "consumerLogs", ...found };
}

/** Parses the {@link Holds} in a checkpoint. Returns undefined if they are not valid. */
export function holdsOfFields(fields: JsonFields): Holds | undefined {
  const stored = [fields["consumerLogs"], fields["queueLogs"]];
  const lists = stored.map((list) => (isPlainObject(list) ? consumerLogsOf(list) : undefined));
  if (lists.some((list, at) => list === undefined && stored[at] !== undefined)) return undefined;

  const [consumerLogs, queueLogs] = lists;
  const { taken } = fields;
  if (!Array.isArray(taken) || !taken.every(isHold)) return undefined;
  return { consumerLogs, queueLogs, taken };
}

function consumerLogsOf({ complete, logs }: JsonFields): ConsumerLogs | undefined {
  if (typeof complete !== "boolean" || !Array.isArray(logs)) return undefined;
  return logs.every(isConsumerLog) ? { complete, logs } : undefined;
}

function isConsumerLog(value: unknown): value is ConsumerLog {
  return isPlainObject(value) && isId(value["id"]) && isCount(value["index"]);
}

function isHold(value: unknown): value is Hold {
  if (!isPlainObject(value)) return false;
  return isCount(value["index"]) && isCount(value["offset"]) && isId(value["source"]);
}

function isId(value: unknown): value is LogId {
  return typeof value === "string" && (value === DEFAULT_LOG.id || isLogId(value));
}
