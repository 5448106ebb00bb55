import { partitionPoint } from "../../common/binary-search.ts";

/** The offsets of a segment's records: from `baseOffset` up to, but not including, `nextOffset`. */
export interface OffsetRange {
  readonly baseOffset: number;
  readonly nextOffset: number;
}

/**
 * Finds the last of `count` sorted keys that is at most `target`.
 *
 * An index has one key for each entry: the offset of its first record, or its time. A record lies
 * in the last entry that begins at or before it. Neighbours may have equal keys, because an entry
 * without records, such as a leader's no-op, takes no offset.
 *
 * Reading a key verifies a checksum, so a search among a million keys may read 100 at most.
 *
 * @param keyAt reads the key at a position from 0 to `count - 1`; keys never decrease
 * @returns its position; -1 if there is no such key.
 */
export function lastAtMost(
  count: number,
  keyAt: (position: number) => number,
  target: number,
): number {
  return partitionPoint(count, (position) => keyAt(position) <= target) - 1;
}

/**
 * Finds the segment that holds the record at `offset`.
 *
 * @param segments oldest first, each beginning where the one before ends. Some may have no record,
 *   and the first begins after 0 once retention has deleted older ones.
 * @returns its position in `segments`; -1 if none holds the record.
 */
export function segmentHolding(segments: readonly OffsetRange[], offset: number): number {
  const position = lastAtMost(segments.length, (at) => segments[at]?.baseOffset ?? 0, offset);
  const segment = segments[position];
  return segment !== undefined && offset < segment.nextOffset ? position : -1;
}
