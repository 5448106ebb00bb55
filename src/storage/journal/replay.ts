import type { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { Frame, FrameBlock, FrameHeader } from "../../common/frame.ts";
import { followFault, parseBlock } from "../log/log-tail.ts";
import type { LogEnd } from "../types.ts";

/** A group that was found in a journal. */
export interface JournaledGroup {
  readonly frames: FrameBlock;
  /** Returns where a byte of the frames is in the file. The frames may span several slots. */
  positionOf(byte: number): number;
}

/** A problem with the journal that prevents the node from starting. */
export interface JournalFault {
  /** The position of the problem. Undefined if the file is missing. */
  readonly byte: number | undefined;
  readonly what: string;
}

export const ABSENT_JOURNAL: JournalFault = {
  byte: undefined,
  what: "absent, although the hard state says that it is in use",
};

export function shortJournal(bytes: number): JournalFault {
  return { byte: bytes, what: "the file ends early" };
}

/** Returns undefined if the bytes are not a chain of intact frames. */
export function framesOfGroup(
  bytes: Uint8Array,
  prevChain: number | undefined,
): FrameBlock | undefined {
  try {
    return parseBlock(bytes, prevChain);
  } catch (thrown) {
    if (thrown instanceof LogError) return undefined;
    throw thrown;
  }
}

/** An entry that only the journal has, and where its frame begins in the file. */
export interface JournaledEntry {
  readonly frame: Frame;
  readonly position: number;
}

/**
 * Returns the journal's entries that continue a log that ends at `end`. If two entries continue the
 * same entry, the one in the newer group wins, because the other was truncated.
 * @param groups The groups of this log, newest first.
 */
export function missingEntries(
  end: LogEnd,
  groups: readonly JournaledGroup[],
): readonly JournaledEntry[] {
  const missing: JournaledEntry[] = [];
  for (let next = entryAfter(end, groups); next !== undefined; next = entryAfter(end, groups)) {
    missing.push(next);
    end = endBehind(next.frame.header);
  }
  return missing;
}

function entryAfter(end: LogEnd, groups: readonly JournaledGroup[]): JournaledEntry | undefined {
  for (const group of groups) {
    const { frames } = group;
    const at = end.last.index + 1 - frames.header(0).index;
    if (at >= 0 && at < frames.count && followFault(end, frames, at, at) === undefined) {
      return { frame: frames.frame(at), position: group.positionOf(frames.start(at)) };
    }
  }
  return undefined;
}

/** The end of a log whose last entry has this header. */
export function endBehind(header: FrameHeader): LogEnd {
  const { index, term, baseOffset, recordCount, chain, timestamp, segmentFirstIndex } = header;
  const nextOffset = (baseOffset + recordCount) as Offset;
  return { last: { index, term }, nextOffset, chain, timestamp, segmentFirstIndex };
}
