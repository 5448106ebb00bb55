import type { Offset } from "../../src/common/brand.ts";
import type { Frame, FrameHeader } from "../../src/common/frame.ts";
import { logOrigin, parseBlock, stampBlock, tailBehind } from "../../src/storage/log/log-tail.ts";
import type { LogTail } from "../../src/storage/types.ts";

/** Returns the tail of a log that has never had an entry. */
export function emptyTail(chainSeed: number): LogTail {
  return tailBehind(logOrigin(chainSeed));
}

/** Returns the tail after an entry. `rollRequested` is true if the entry is `control: roll`. */
export function nextTail(
  tail: LogTail,
  header: FrameHeader,
  frameBytes: number,
  rollRequested: boolean,
): LogTail {
  const starts = header.segmentFirstIndex === header.index;
  return {
    last: { index: header.index, term: header.term },
    nextOffset: (header.baseOffset + header.recordCount) as Offset,
    chain: header.chain,
    timestamp: header.timestamp,
    segmentFirstIndex: header.segmentFirstIndex,
    segmentBytes: starts ? frameBytes : tail.segmentBytes + frameBytes,
    segmentFirstTimestamp: starts ? header.timestamp : tail.segmentFirstTimestamp,
    segmentRecords: (starts ? 0 : tail.segmentRecords) + header.recordCount,
    segmentNonDataBytes:
      (starts ? 0 : tail.segmentNonDataBytes) + (header.recordCount === 0 ? frameBytes : 0),
    rollRequested,
  };
}

/** Returns the frames that a leader makes from its inputs. */
export function stampFrames(...stamped: Parameters<typeof stampBlock>): Frame[] {
  return stampBlock(...stamped).frames();
}

/** Parses and verifies the frames in any number of chunks. */
export function parseFrames(chunks: readonly Uint8Array[], prevChain: number): readonly Frame[] {
  return parseBlock(Buffer.concat(chunks), prevChain).frames();
}
