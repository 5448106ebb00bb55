// This file defines the replicated state that keeps retention from deleting records which a queue
// or a consumer group has not processed yet
// (docs/internals/log-maintenance.md#unprocessed-records).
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
   * False until all logs have been searched for consumers that already existed when
   * `retention.keep.unprocessed` was switched on.
   */
  readonly complete: boolean;
  readonly logs: readonly ConsumerLog[];
}

/**
 * A log's state for `retention.keep.unprocessed`. The fields must stay in alphabetical order,
 * because checkpoints are JSON with sorted keys, and this object is written without sorting.
 */
export interface Holds {
  /**
   * The logs that store the state of queues or groups which read this log. Undefined unless this
   * log has `retention.keep.unprocessed`.
   */
  readonly consumerLogs: ConsumerLogs | undefined;
  /**
   * The {@link Hold}s that protect records for consumers whose state is stored in this log. There
   * is at most one for each log that those consumers read.
   */
  readonly taken: readonly Hold[];
}

export const NO_HOLDS: Holds = { consumerLogs: undefined, taken: [] };

export type HoldControl =
  | { readonly control: "hold"; readonly source: LogId; readonly offset: number }
  | { readonly control: "endHold"; readonly source: LogId }
  | ({ readonly control: "consumerLogs" } & ConsumerLogs);

export function hasHolds({ consumerLogs, taken }: Holds): boolean {
  return consumerLogs !== undefined || taken.length > 0;
}

export function applyHold(holds: Holds, entry: HoldControl, index: number): Holds {
  if (entry.control === "consumerLogs") {
    const { complete, logs } = entry;
    return { ...holds, consumerLogs: holds.consumerLogs && { complete, logs } };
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
export function holdsUnder(holds: Holds, settings: LogSettings, areFirst: boolean): Holds {
  const { consumerLogs = { complete: areFirst, logs: [] } } = holds;
  return { ...holds, consumerLogs: settings.retentionKeepUnprocessed ? consumerLogs : undefined };
}

/**
 * Returns the control entry that empties the list of {@link ConsumerLog}s, if there is such a list.
 * It is needed after a restore from a backup, or a rescue of a cluster that lost its majority. The
 * other logs may then be shorter, and may never reach the indexes in the list.
 */
export function renewalsOfHolds({ consumerLogs }: Holds): readonly HoldControl[] {
  return consumerLogs === undefined ? [] : [{ control: "consumerLogs", complete: false, logs: [] }];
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
export function holdsOfFields({ consumerLogs: stored, taken }: JsonFields): Holds | undefined {
  const consumerLogs = isPlainObject(stored) ? consumerLogsOf(stored) : undefined;
  if (stored !== undefined && consumerLogs === undefined) return undefined;
  return Array.isArray(taken) && taken.every(isHold) ? { consumerLogs, taken } : undefined;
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
