import { crc32 } from "node:zlib";
import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../src/common/brand.ts";
import { crc32At } from "../../src/common/crc32.ts";
import { decodeFrame, FrameBlock, viewOf } from "../../src/common/frame.ts";
import { parseBlock, stampBlock } from "../../src/storage/log/log-tail.ts";
import {
  isIndexEntryIntact,
  INDEX_ENTRY_BYTES,
  indexEntryOf,
  indexEntrySeed,
} from "../../src/storage/log/index-entry.ts";
import { IndexEntryTable, OpenSegment } from "../../src/storage/log/segment.ts";
import { data, other } from "../storage/log/support/log-bench.ts";
import { emptyTail } from "../support/log-frames.ts";

const SEED = 5;
const LARGE = { segmentBytes: 1 << 29, segmentMs: undefined };

function blockOf(count: number): FrameBlock {
  const inputs = Array.from({ length: count }, (_, at) =>
    at % 7 === 3 ? other("noop") : data(at, (at % 5) + 1, 90 + (at % 400)),
  );
  return stampBlock(emptyTail(SEED), LARGE, Term(4), 9, inputs);
}

describe("a block of frames", () => {
  it("returns the fields of every frame", () => {
    const block = blockOf(300);
    expect(block.count).toBe(300);
    block.starts.forEach((start, at) => {
      expect(block.frame(at)).toEqual(decodeFrame(block.bytes, start, undefined));
    });
  });

  it("decodes the header of a frame once", () => {
    const block = blockOf(2);
    expect(block.frame(1).header).toBe(block.header(1));
  });

  it("is the same whether it is made from bytes or from frames", () => {
    const block = blockOf(30);
    expect(parseBlock(block.bytes, SEED).starts).toEqual(block.starts);
    const again = FrameBlock.of(block.frames());
    expect(again.starts).toEqual(block.starts);
    expect(Buffer.from(again.bytes).equals(block.bytes)).toBe(true);
  });

  it("returns the frames after the first ones", () => {
    const block = blockOf(30);
    const rest = block.after(12);
    expect(rest.frames()).toEqual(block.frames().slice(12));
    expect(block.after(0)).toBe(block);
  });
});

describe("a table of index entries", () => {
  it("has the same entries for a block as for its frames, over many pages", () => {
    const block = blockOf(2500);
    const start = { ...block.frame(0).header, firstIndex: LogIndex(1), prevTerm: Term(0) };
    const segment = { ...start, prevChain: SEED };
    const [one, open] = [new IndexEntryTable(segment), new OpenSegment("0", segment)];

    for (const { header } of block.frames()) {
      const indexEntry = indexEntryOf(header, one.frameBytes);
      one.append(indexEntry, indexEntry.offset, indexEntry.length);
    }
    open.appendBlock(block, 0, 700);
    open.appendBlock(block, 700, block.count);

    const other = open.indexEntries;
    expect([other.count, other.frameBytes, other.nextOffset]).toEqual([
      ...[one.count, one.frameBytes, one.nextOffset],
    ]);

    const first = LogIndex(1000);
    const indexEntries = Buffer.from(other.encode(first, other.lastIndex, 1200));
    expect(indexEntries.equals(one.encode(first, one.lastIndex, 1200))).toBe(true);
    for (let at = 0; at < indexEntries.length; at += INDEX_ENTRY_BYTES) {
      expect(isIndexEntryIntact(viewOf(indexEntries), at, indexEntrySeed(segment))).toBe(true);
    }
    expect(other.indexEntry(LogIndex(1025))).toEqual(one.indexEntry(LogIndex(1025)));

    other.cut(LogIndex(1025));
    expect(other.lastIndex).toBe(1024);
  });
});

describe("crc32At", () => {
  it("returns the checksum of zlib for any length", () => {
    const bytes = Buffer.from(Array.from({ length: 700 }, (_, at) => (at * 31) % 251));
    for (const length of [0, 1, 7, 8, 255, 256, 257, 600]) {
      expect(crc32At(viewOf(bytes), 13, length)).toBe(crc32(bytes.subarray(13, 13 + length)));
    }
  });
});
