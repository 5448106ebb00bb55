import type { LogIndex } from "../../common/brand.ts";
import { MAX_GROUP_BYTES } from "../../common/limits.ts";
import type { File } from "../disk/file-system.ts";
import { findFrame, SegmentWalk } from "../log/frame-scan.ts";
import {
  INDEX_ENTRY_BYTES,
  INDEX_HEADER_BYTES,
  type IndexEntry,
  type SegmentStart,
} from "../log/index-entry.ts";
import type { IndexEntryScan } from "../log/index-scan.ts";
import { whySynced } from "../log/proof.ts";
import type { FooterSummary } from "../log/sealed-segment.ts";
import { parseSegmentFileName, type SegmentFileName } from "../log/segment-files.ts";
import type { HardStateRecord, SegmentRef } from "../types.ts";

/** The part of the hard state that says which segments the log has. */
export type LogManifest = Pick<HardStateRecord, "firstSegment" | "activeSegment" | "lastIncluded">;

/** What is known about a segment besides its frames. */
export interface SegmentEvidence {
  /** Undefined if the segment's start is unknown, so that its index entries cannot be read. */
  readonly indexEntries: IndexEntryScan | undefined;
  /** Undefined if the segment is not sealed. */
  readonly footer?: FooterSummary | undefined;
  /** The first index of the next segment. Undefined for the active segment. */
  readonly nextFirstIndex: LogIndex | undefined;
  /**
   * True if the previous segment is sealed, which happens only after a later entry is committed.
   */
  readonly previousIsSealed: boolean;
}

/**
 * Reads the frames of a segment up to byte `end`, and decides whether a bad frame is torn or
 * corrupt.
 */
export function walkSegment(log: File, end: number, evidence: SegmentEvidence): SegmentWalk {
  const { indexEntries, footer } = evidence;
  const start = footer ?? indexEntries?.start;
  return new SegmentWalk({
    log,
    end,
    start,
    async indexEntryOf(index) {
      const at = index - (start?.firstIndex ?? 0);
      if (indexEntries?.isIntact(at) !== true) return undefined;
      await indexEntries.load(at);
      return indexEntries.indexEntry(at);
    },
    proof: (index, position) => proofOf(log, end, evidence, index, position),
  });
}

/**
 * Decides whether a bad frame is torn or corrupt. The frame of entry `index` should lie at
 * `position` but does not.
 * @returns The proof that the frame was once durable, which means that it is corrupt. Undefined if
 *   there is no proof. Then the write was torn and never acknowledged, and may be cut off.
 */
export async function proofOf(
  log: File,
  end: number,
  evidence: SegmentEvidence,
  index: LogIndex,
  position: number,
): Promise<string | undefined> {
  const { indexEntries, footer, nextFirstIndex, previousIsSealed } = evidence;
  const proof = whySynced(index, {
    footerLastIndex: footer?.lastIndex,
    nextFirstIndex,
    lastIndexed: indexEntries ? indexEntries.start.firstIndex + indexEntries.proven - 1 : -1,
    knownCommit: indexEntries?.knownCommit ?? -1,
  });
  if (proof !== undefined || footer !== undefined || nextFirstIndex !== undefined) return proof;

  // The index file of the newest segment may itself be lost or out of date.
  const rest = end - position;
  if (indexEntries === undefined) return rest > 0 ? "it may have been synced" : undefined;

  const { firstIndex } = indexEntries.start;
  if (previousIsSealed && index === firstIndex) {
    return "the footer of the segment before proves that it was synced";
  }

  const { headerFault } = indexEntries;
  if (headerFault !== undefined && indexEntries.proven === 0 && rest > 0) {
    return `it may have been synced (${indexEntries.path}: ${headerFault})`;
  }
  if (rest > 0 && hasBadSlot(indexEntries, index - firstIndex)) {
    return "the length of the index file proves that it was synced";
  }

  const segmentFirstIndex = firstIndex;
  const later = await findFrame(log, end, position + MAX_GROUP_BYTES, { segmentFirstIndex, index });
  return later && `the frame at byte ${later.position} was written only after it was synced`;
}

/**
 * Whether the index file is long enough to include its entry number `at`, but that index entry is
 * not intact. The file's length then still proves that the log entry was synced, because an index
 * entry is written only after its log entry is durable.
 */
function hasBadSlot(indexEntries: IndexEntryScan, at: number): boolean {
  const isPresent = indexEntries.fileBytes >= INDEX_HEADER_BYTES + (at + 1) * INDEX_ENTRY_BYTES;
  return isPresent && indexEntries.indexEntry(at) === undefined;
}

/** Returns whether two index entries describe the same frame. */
export function isSameEntry(one: IndexEntry, other: IndexEntry): boolean {
  return (
    one.position === other.position &&
    one.length === other.length &&
    one.chain === other.chain &&
    one.offset === other.offset &&
    one.term === other.term &&
    one.timestamp === other.timestamp
  );
}

/**
 * Returns the ranges `[first, last]` of the segment's `count` entries that lack an intact index
 * entry.
 */
export function missingIndexEntries(
  indexEntries: IndexEntryScan,
  count: number,
): (readonly [LogIndex, LogIndex])[] {
  const runs: [LogIndex, LogIndex][] = [];
  for (let at = 0; at < count; at++) {
    if (indexEntries.isIntact(at)) continue;

    const index = (indexEntries.start.firstIndex + at) as LogIndex;
    const run = runs.at(-1);
    if (run?.[1] === index - 1) run[1] = index;
    else runs.push([index, index]);
  }
  return runs;
}

/**
 * Returns the position of the segment that the hard state names, or -1 if its files are missing.
 */
export function positionOf(
  segments: readonly { readonly name: SegmentFileName }[],
  { baseOffset, firstIndex }: SegmentRef,
): number {
  const named = (index: LogIndex | undefined) =>
    segments.findIndex(({ name }) => name.baseOffset === baseOffset && name.firstIndex === index);
  const exact = named(firstIndex);
  return exact >= 0 ? exact : named(undefined);
}

/** Returns whether a segment begins with the expected index, offset, term and chain. */
export function continues(start: SegmentStart, expected: SegmentStart): boolean {
  return (
    start.firstIndex === expected.firstIndex &&
    start.baseOffset === expected.baseOffset &&
    start.prevTerm === expected.prevTerm &&
    start.prevChain === expected.prevChain
  );
}

/**
 * Returns whether a segment's name fits its first entry. A segment without records has the same
 * base offset as the next one. In that case only, the later segment has its first index in its
 * name.
 */
export function isNamedAs(stem: string, start: SegmentStart, previous?: SegmentStart): boolean {
  const name = parseSegmentFileName(`${stem}.log`);
  if (name?.baseOffset !== start.baseOffset) return false;
  if (name.firstIndex !== undefined) return name.firstIndex === start.firstIndex;
  return previous?.baseOffset !== start.baseOffset;
}
