// This file defines the overview of a running cluster, which the page's server answers as JSON.

/** The verdicts of `balsa check`, the worst first. */
export const LEVELS = ["critical", "warning", "unknown", "ok"] as const;
export type Level = (typeof LEVELS)[number];

/** What one round of `balsa check` has seen. A value is missing if no node has reported it. */
export interface Overview {
  /** How long ago the round began. */
  readonly ageMs: number;
  /** The lines of `balsa check` that are not `ok`, the worst first. */
  readonly problems: readonly Problem[];
  readonly nodes: readonly NodeRow[];
  /** The rows of this list and of the next two are in the order in which they need attention. */
  readonly logs: readonly LogRow[];
  readonly groups: readonly GroupRow[];
  readonly queues: readonly QueueRow[];
  /** Why the disks, the groups and the queues are not known. */
  readonly withoutMetrics?: string | undefined;
}

export interface Problem {
  /** The name of the check. */
  readonly name: string;
  readonly level: Level;
  readonly what: string;
  readonly fix: string;
}

export interface Row {
  readonly name: string;
  readonly level: Level;
  /** The worst finding about this row. It is missing if all is well. */
  readonly what?: string | undefined;
  /** True if no majority has confirmed the numbers, which may therefore be old. */
  readonly isUnconfirmed?: boolean | undefined;
}

export interface NodeRow extends Row {
  readonly address: string;
  /** The number of logs that the node leads. */
  readonly leads: number;
  /** The most entries that the node lacks in one log. */
  readonly lag?: number | undefined;
  readonly freeBytes?: number | undefined;
  readonly totalBytes?: number | undefined;
}

export interface LogRow extends Row {
  /** It is missing if no node leads, or if corruption has stopped the leader. */
  readonly leader?: string | undefined;
  /** The number of committed offsets that are kept. It includes the holes of compaction. */
  readonly records?: number | undefined;
  readonly bytes?: number | undefined;
  /** The records per second that were committed since the previous round. */
  readonly rate?: number | undefined;
  /** The largest lag of the log's groups and queues. */
  readonly lag?: number | undefined;
}

export interface GroupRow extends Row {
  /** The log by which `balsa group` finds the group. */
  readonly log: string;
  readonly isOfKafka: boolean;
  readonly lag?: number | undefined;
  /** The age of the oldest record that the consumer group has not yet committed as processed. */
  readonly lagSeconds?: number | undefined;
  /** How long the group has not moved, although it has a member and records wait. */
  readonly stalledSeconds?: number | undefined;
  readonly members?: number | undefined;
  readonly lost?: number | undefined;
}

export interface QueueRow extends Row {
  readonly id: number;
  readonly log: string;
  readonly lag?: number | undefined;
  /** How long a due job has waited behind jobs that do not end. */
  readonly stalledSeconds?: number | undefined;
  readonly workers?: number | undefined;
  readonly parked?: number | undefined;
  /** The jobs that became dead letters since the queue was created. */
  readonly dead?: number | undefined;
}

/** Returns the largest of the values that are known. */
export function largest(values: readonly (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined);
  return known.length === 0 ? undefined : known.reduce((a, b) => Math.max(a, b));
}
