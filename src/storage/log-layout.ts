// Says where each record of a log is. Reads, snapshots, deletions, backups and rescues all ask
// here, so they cannot disagree. Only the ends of each part are needed, so a call is cheap.
import { Offset } from "../common/brand.ts";

/** The offsets from `baseOffset` up to, but not including, `nextOffset`. */
export interface OffsetRange {
  readonly baseOffset: Offset;
  readonly nextOffset: Offset;
}

/** The ends of the parts of one copy of a log. */
export interface LogParts {
  /** The committed log start. The records before it are trimmed, even if a file still has them. */
  readonly logStartOffset: number;
  /** The last entry before the first segment, and the offset at which that segment begins. */
  readonly start: { readonly index: number; readonly offset: number };
  /**
   * The last entry of the compacted log and its first offset, as in its manifest. The offset is
   * undefined if the manifest cannot be read.
   */
  readonly compacted?:
    | { readonly index: number; readonly logStartOffset: number | undefined }
    | undefined;
  /** The segments in remote storage, oldest first. Each one continues the one before it. */
  readonly remote?: readonly OffsetRange[] | undefined;
}

/**
 * Where records are read from. No part has the `unlocated` ones. The `unknown` ones belong to a
 * compacted log whose manifest cannot be read.
 */
export type Place = "trimmed" | "local" | "compacted" | "unknown" | "remote" | "unlocated";

export interface PlacedRange extends OffsetRange {
  readonly place: Place;
}

/**
 * Whether the compacted log reaches the segments. Only then is it a part of the log, because a
 * follower that gets it as a snapshot needs the very next entry. It counts even without files,
 * because it then shows that its offsets have no records left.
 *
 * @param compactedIndex the last entry of the compacted log, or 0 if there is none
 * @param startIndex the last entry before the first segment
 */
export function reachesSegments(compactedIndex: number, startIndex: number): boolean {
  return compactedIndex > 0 && compactedIndex >= startIndex;
}

/** Returns where the record at `offset` is. If several parts have it, the first one here wins. */
export function placeOf(parts: LogParts, offset: number): Place {
  const { compacted, logStartOffset, start } = parts;
  if (offset < logStartOffset) return "trimmed";
  if (offset >= start.offset) return "local";
  if (compacted !== undefined && reachesSegments(compacted.index, start.index)) {
    if (compacted.logStartOffset === undefined) return "unknown";
    if (offset >= compacted.logStartOffset) return "compacted";
  }
  const [from, to] = remoteEnds(parts);
  return from <= offset && offset < to ? "remote" : "unlocated";
}

/** Divides all offsets into consecutive ranges. The last one is local, and ends at infinity. */
export function layoutOf(parts: LogParts): readonly PlacedRange[] {
  const { compacted, logStartOffset, start } = parts;
  const ends = [logStartOffset, start.offset, compacted?.logStartOffset ?? 0, ...remoteEnds(parts)];
  const changes = [0, ...ends]
    .toSorted((a, b) => a - b)
    .map((offset) => ({ place: placeOf(parts, offset), baseOffset: Offset(offset) }))
    .filter(({ place }, at, all) => place !== all[at - 1]?.place);
  return changes.map((one, at) => ({ ...one, nextOffset: changes[at + 1]?.baseOffset ?? NO_END }));
}

/** Returns the ranges of the layout that are in one place. */
export function rangesIn(parts: LogParts, place: Place): readonly OffsetRange[] {
  return layoutOf(parts)
    .filter((range) => range.place === place)
    .map(({ baseOffset, nextOffset }) => ({ baseOffset, nextOffset }));
}

export function rangeText({ baseOffset, nextOffset }: OffsetRange): string {
  return `offsets ${baseOffset} to ${nextOffset - 1}`;
}

const NO_END = Number.POSITIVE_INFINITY as Offset;

function remoteEnds({ remote = [] }: LogParts): readonly [number, number] {
  return [remote[0]?.baseOffset ?? 0, remote.at(-1)?.nextOffset ?? 0];
}
