import type { LogIndex } from "./brand.ts";

/**
 * The start of a part of the log in which timestamps never decrease. The first part has no start.
 */
export interface TimePeriod {
  /** The index of the `control: time` entry that started the period. */
  readonly index: LogIndex;
  /** The timestamp of the entry that started the period. */
  readonly timestamp: number;
}

/**
 * When an entry counts as written for compaction. Entries of older periods count as written at the
 * start of the `newest` period. Every node computes this for its checkpoints and compacted files,
 * so a different rule needs a new cluster version.
 */
export function writtenMs(
  newest: TimePeriod | undefined,
  index: LogIndex,
  timestamp: number,
): number {
  return newest !== undefined && index < newest.index ? newest.timestamp : timestamp;
}
