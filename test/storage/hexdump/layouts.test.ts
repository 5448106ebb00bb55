import { describe, expect, it } from "vitest";
import {
  type Field,
  footerFields,
  FRAME_FIELDS,
  INDEX_HEADER_FIELDS,
  readFields,
  indexEntryFields,
} from "../../../src/storage/hexdump/fields.ts";
import { byteLines, fieldLine } from "../../../src/cli/directories/hexdump.ts";
import { segmentStructuresIn, type Structure } from "../../../src/storage/hexdump/structures.ts";
import { LogIndex, Offset, Term } from "../../../src/common/brand.ts";
import { encodeFrameInto, FRAME_HEADER_BYTES, viewOf } from "../../../src/common/frame.ts";
import {
  encodeIndexHeader,
  INDEX_HEADER_BYTES,
  INDEX_ENTRY_BYTES,
  indexEntrySeed,
  signIndexEntry,
  writeIndexEntry,
} from "../../../src/storage/log/index-entry.ts";
import { encodeFooter, type Footer } from "../../../src/storage/log/sealed-segment.ts";
import { killedDisk } from "../support/written-disk.ts";

const start = {
  baseOffset: Offset(700),
  firstIndex: LogIndex(30),
  prevTerm: Term(4),
  prevChain: 9,
};

const footer: Footer = {
  baseOffset: Offset(700),
  nextOffset: Offset(900),
  firstIndex: LogIndex(30),
  lastIndex: LogIndex(33),
  firstTerm: Term(4),
  lastTerm: Term(5),
  firstTimestamp: 1_700_000_000_000,
  lastTimestamp: 1_700_000_000_001,
  prevTerm: Term(4),
  prevChain: 9,
  lastChain: 0xabcdef,
  frameBytes: 70_000,
  runs: [
    { term: Term(4), count: 3 },
    { term: Term(5), count: 1 },
  ],
  nonData: [{ index: LogIndex(33), position: 69_000 }],
  blockCrcs: [1, 2],
  sha256: new Uint8Array(32).fill(0xaa),
};

/** Returns the values of the fields in `bytes`, by name. */
function valuesOf(bytes: Uint8Array, fields: readonly Field[]): Record<string, string> {
  return Object.fromEntries(readFields(bytes, 0, fields).map(({ name, value }) => [name, value]));
}

describe("the frames that only the journal of a killed node has", () => {
  it("follow all others, and are read from the journal", async () => {
    const disk = await killedDisk();
    const structures: Structure[] = [];
    for await (const found of segmentStructuresIn(disk.mount(), "data")) structures.push(found);
    const frames = structures.filter(({ kind }) => kind === "frame");
    expect(frames.map(({ index }) => index)).toEqual(frames.map((_, at) => at + 1));
    const journaled = structures.slice(-3);
    expect(journaled.map(({ file }) => file)).toEqual(Array(3).fill("data/journal"));
    for (const { fields, index } of journaled) {
      expect(fields.find(({ name }) => name === "index")?.value).toBe(String(index));
    }
  });
});

describe("every layout", () => {
  it.each([
    ["frame header", FRAME_FIELDS, FRAME_HEADER_BYTES],
    ["index header", INDEX_HEADER_FIELDS, INDEX_HEADER_BYTES],
    ["single index entry", indexEntryFields(start), INDEX_ENTRY_BYTES],
    ["footer", footerFields(footer), encodeFooter(footer).length],
  ])("names each byte of a %s once", (_, fields, length) => {
    let next = 0;
    for (const field of fields) {
      expect(field.at, field.name).toBe(next);
      next += field.length;
    }
    expect(next).toBe(length);
  });
});

describe("the fields", () => {
  it("show the values that were written to a frame", () => {
    const payload = Buffer.from("hello");
    const bytes = new Uint8Array(FRAME_HEADER_BYTES + payload.length);
    const stamp = {
      ...({ type: "data", index: LogIndex(3), term: Term(2), baseOffset: Offset(5) } as const),
      segmentFirstIndex: LogIndex(1),
      timestamp: 1_700_000_000_000,
      recordCount: 1,
      producer: { id: 2 ** 53 - 1, epoch: 7, sequence: 11 },
    };

    encodeFrameInto(bytes, viewOf(bytes), 0, stamp, payload, 77);

    expect(valuesOf(bytes, FRAME_FIELDS)).toMatchObject({
      version: "1",
      type: "1 (data)",
      payloadLength: "5",
      index: "3",
      term: "2",
      baseOffset: "5",
      segmentFirstIndex: "1",
      recordCount: "1",
      timestamp: "1700000000000 (2023-11-14T22:13:20.000Z)",
      producerId: "9007199254740991",
      producerEpoch: "7",
      producerSequence: "11",
      chain: viewOf(bytes).getUint32(72, true).toString(16).padStart(8, "0"),
    });
  });

  it("show the relative and absolute values of an index entry", () => {
    const bytes = new Uint8Array(INDEX_ENTRY_BYTES);
    const indexEntry = {
      index: LogIndex(32),
      position: 456,
      length: 99,
      offset: Offset(710),
      recordCount: 70_000,
      term: Term(4),
      timestamp: 5,
      chain: 3,
    };

    writeIndexEntry(viewOf(bytes), 0, start, indexEntry);
    signIndexEntry(viewOf(bytes), 0, 2, indexEntrySeed(start));

    expect(valuesOf(bytes, indexEntryFields(start))).toMatchObject({
      index: "2 (entry 32)",
      position: "456",
      length: "99",
      chain: "00000003",
      offset: "10 (offset 710)",
      recordCount: "70000",
      term: "4",
      timestamp: "5 (1970-01-01T00:00:00.005Z)",
      commitLag: "2 (knew commit 30)",
    });
  });

  it("show the values that were written to headers and footers", () => {
    expect(valuesOf(encodeIndexHeader(start), INDEX_HEADER_FIELDS)).toMatchObject({
      magic: '"BALSAIDX"',
      rowBytes: "48",
      baseOffset: "700",
      firstIndex: "30",
      prevTerm: "4",
    });

    expect(valuesOf(encodeFooter(footer), footerFields(footer))).toMatchObject({
      nextOffset: "900",
      lastChain: "00abcdef",
      frameBytes: "70000",
      "runs[1].term": "5",
      "nonData[0].index": "3 (entry 33)",
      "blocks[1].crc": "00000002",
      length: String(encodeFooter(footer).length),
    });
  });

  it("include only the complete ones if a structure is cut off", () => {
    const fields = readFields(encodeIndexHeader(start).subarray(0, 20), 0, INDEX_HEADER_FIELDS);
    expect(fields.map(({ name }) => name)).toEqual(["magic", "version", "rowBytes"]);
  });
});

describe("lines", () => {
  it("show bytes beside their meaning, and payloads beside their ASCII text", () => {
    const [field] = readFields(Uint8Array.of(0, 0, 2, 0), 100, [
      { name: "flags", at: 2, length: 2, read: () => "2" },
    ]);
    expect(field && fieldLine(field)).toBe(
      "       102  02 00                    flags               2",
    );
    expect([...byteLines(Buffer.from("hello, raft\n0123456"), 8)]).toEqual([
      "         8  68 65 6c 6c 6f 2c 20 72  61 66 74 0a 30 31 32 33  |hello, raft.0123|",
      "        24  34 35 36                                          |456|",
    ]);
  });
});
