import type { TimePeriod } from "../../../common/time-period.ts";
import type { SegmentStatus } from "../../../storage/types.ts";

/** The segments of one time period: positions `from` up to, and without, `to`. */
interface Stretch {
  readonly from: number;
  readonly to: number;
  /** When the period began; its oldest records may be deleted. */
  readonly sinceMs: number;
}

/**
 * The first segment that has records stamped at or after `timestamp`, in the newest time period
 * that covers it; the newest period reaches up to `nowMs`. If none covers it, the segment after the
 * newest period that ended before. Absent if no record is that new.
 * @param segments oldest first, each with an entry
 */
export function segmentAtTime(
  segments: readonly SegmentStatus[],
  periods: readonly TimePeriod[],
  timestamp: number,
  nowMs: number,
): SegmentStatus | undefined {
  let missed: Stretch | undefined;
  for (const stretch of stretchesOf(segments, periods)) {
    const { from, to, sinceMs } = stretch;
    if (sinceMs > timestamp) continue;
    const last = segments[to - 1]?.lastTimestamp ?? 0;
    if (timestamp <= last)
      return segments.slice(from, to).find((segment) => segment.lastTimestamp >= timestamp);
    if (to === segments.length && timestamp <= nowMs) return undefined;
    missed ??= stretch;
  }
  return segments[missed?.to ?? 0];
}

/** Newest first. */
function* stretchesOf(
  segments: readonly SegmentStatus[],
  periods: readonly TimePeriod[],
): Iterable<Stretch> {
  const periodOf = (segment: SegmentStatus) =>
    periods.findLastIndex(({ index }) => index <= segment.firstIndex);
  let to = segments.length;
  for (let at = to - 1; at >= 0; at--) {
    const [before, segment] = [segments[at - 1], segments[at]];
    if (before !== undefined && segment !== undefined && periodOf(before) === periodOf(segment))
      continue;
    const period = segment && periods[periodOf(segment)];
    yield { from: at, to, sinceMs: period?.timestamp ?? segment?.firstTimestamp ?? 0 };
    to = at;
  }
}
