import { LogIndex, type Offset } from "../common/brand.ts";
import { isCount, type JsonFields } from "../common/json-fields.ts";
import { type TimePeriod, writtenMs } from "../common/time-period.ts";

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
  /** The timestamp of the first purge that covered all records below `nextOffset`. */
  readonly coveredMs: number;
  /**
   * The log's clock may jump, and each jump begins a new {@link TimePeriod}. This is the index at
   * which the period of `timestamp` and `coveredMs` begins, or 0 for the first period.
   */
  readonly period: LogIndex;
}

/**
 * Describes a new purge. `before` describes the previous purge, and `newest` is the period since
 * the last jump of the log's clock.
 */
export function nextPurge(
  before: PurgeMark | undefined,
  { index, nextOffset, timestamp }: Pick<PurgeMark, "index" | "nextOffset" | "timestamp">,
  newest: TimePeriod | undefined,
): PurgeMark {
  const isRepeated = before !== undefined && before.nextOffset === nextOffset;
  const coveredMs = isRepeated ? writtenMs(newest, before.period, before.coveredMs) : timestamp;
  // The keys are sorted, because checkpoints contain this object.
  return { coveredMs, index, nextOffset, period: newest?.index ?? LogIndex(0), timestamp };
}

/** Reads a {@link PurgeMark} from a checkpoint. Returns undefined if the fields are not valid. */
export function purgeOfFields(fields: JsonFields): PurgeMark | undefined {
  const { coveredMs, index, nextOffset, period, timestamp } = fields;
  const mark = { coveredMs, index, nextOffset, period, timestamp };
  return Object.values(mark).every(isCount) ? (mark as PurgeMark) : undefined;
}
