import { LogIndex, type Offset } from "../common/brand.ts";
import { isCount, type JsonFields } from "../common/json-fields.ts";
import { type TimePeriod, writtenMs } from "../common/time-period.ts";
import type { LogSettings } from "./settings.ts";

/**
 * The newest snapshot that ordered a purge. A *purge* is a full compaction: it processes all files,
 * whatever the compaction strategy and the dirty ratio are.
 */
export interface PurgeMark {
  /** The last entry that the snapshot covers. */
  readonly index: LogIndex;
  /** The offset after the last record that the snapshot covers. */
  readonly nextOffset: Offset;
  /** The timestamp of the `control: snapshot` entry. */
  readonly timestamp: number;
  /**
   * The timestamp of the first snapshot that ordered a purge up to `nextOffset`. It differs from
   * `timestamp` if the purge was repeated without any new records.
   */
  readonly coveredMs: number;
  /**
   * Identifies the {@link TimePeriod} to which `timestamp` and `coveredMs` belong. The value is the
   * index of the period's first entry, or 0 for the log's first period. A new period begins
   * whenever the log's timestamps jump because a clock was corrected.
   */
  readonly period: LogIndex;
}

/**
 * Returns the mark for a new purge (a full compaction). `before` is the mark of the previous purge.
 * `newest` is the current {@link TimePeriod}, which began when the log's timestamps last jumped.
 */
export function nextPurge(
  before: PurgeMark | undefined,
  { index, nextOffset, timestamp }: Pick<PurgeMark, "index" | "nextOffset" | "timestamp">,
  newest: TimePeriod | undefined,
): PurgeMark {
  const isRepeated = before !== undefined && before.nextOffset === nextOffset;
  const coveredMs = isRepeated ? writtenMs(newest, before.period, before.coveredMs) : timestamp;
  // A checkpoint is JSON whose keys must be sorted, but the code that writes it does not sort the
  // keys of this object. So keep these fields in alphabetical order.
  return { coveredMs, index, nextOffset, period: newest?.index ?? LogIndex(0), timestamp };
}

/** Whether a purge under `next` may remove records that one under `before` had to keep. */
export function purgesMore(next: LogSettings, before: LogSettings = next): boolean {
  return (
    next.minCompactionLagMs < before.minCompactionLagMs ||
    next.deleteRetentionMs < before.deleteRetentionMs ||
    (before.compactionKeepLastRecord && !next.compactionKeepLastRecord)
  );
}

/** Reads a {@link PurgeMark} from a checkpoint. Returns undefined if the fields are not valid. */
export function purgeOfFields(fields: JsonFields): PurgeMark | undefined {
  const { coveredMs, index, nextOffset, period, timestamp } = fields;
  const mark = { coveredMs, index, nextOffset, period, timestamp };
  return Object.values(mark).every(isCount) ? (mark as PurgeMark) : undefined;
}
