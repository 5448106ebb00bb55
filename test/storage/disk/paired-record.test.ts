import { describe, expect, it } from "vitest";
import { LogIndex, Offset, Term } from "../../../src/common/brand.ts";
import { MAX_STORED_NUMBER } from "../../../src/common/limits.ts";
import { HARD_STATE_FORMAT, type StoredHardState } from "../../../src/storage/disk/hard-state.ts";
import { IDENTITY_FORMAT } from "../../../src/storage/disk/identity.ts";
import {
  decodeRecord,
  encodeRecord,
  type RecordFormat,
} from "../../../src/storage/disk/paired-record.ts";
import type { DiskIdentity } from "../../../src/storage/types.ts";

const hardState: StoredHardState = {
  record: {
    currentTerm: Term(12),
    votedFor: "n2",
    incarnation: 7,
    firstSegment: { baseOffset: Offset(0), firstIndex: LogIndex(1) },
    activeSegment: { baseOffset: Offset(48_211), firstIndex: LogIndex(963) },
    lastIncluded: undefined,
    compactedTo: LogIndex(0),
    reset: undefined,
    journalId: undefined,
    oldJournal: false,
  },
  trusted: true,
};

const identity: DiskIdentity = {
  nodeId: "n1",
  diskId: "0123456789abcdef0123456789abcdef",
  cluster: {
    clusterId: "c0ffee",
    voters: [
      { nodeId: "n1", diskId: "0123456789abcdef0123456789abcdef" },
      { nodeId: "n2", diskId: "fedcba98765432100123456789abcdef" },
    ],
    formed: true,
  },
};

describe("a record file", () => {
  it("is encoded as the expected bytes", () => {
    const bytes = Buffer.from(encodeRecord(HARD_STATE_FORMAT, 300, hardState));
    const body =
      '{"currentTerm":12,"votedFor":"n2","incarnation":7,' +
      '"firstSegment":{"baseOffset":0,"firstIndex":1},' +
      '"activeSegment":{"baseOffset":48211,"firstIndex":963},"trusted":true}';
    expect(bytes.length).toBe(512);
    expect(bytes.toString("latin1", 0, 8)).toBe("BALSA-HS");
    expect(bytes.toString("hex", 8, 32)).toBe(
      "01000000" + "a7530366" + "2c01000000000000" + "a6000000" + "00000000",
    );
    expect(bytes.toString("utf8", 32, 32 + body.length)).toBe(body);
    expect(bytes.subarray(32 + body.length).every((byte) => byte === 0)).toBe(true);
  });

  it("returns the value that was encoded", () => {
    const found = decodeRecord(HARD_STATE_FORMAT, encodeRecord(HARD_STATE_FORMAT, 300, hardState));
    expect(found).toEqual({ kind: "valid", generation: 300, value: hardState });
    const same = decodeRecord(IDENTITY_FORMAT, encodeRecord(IDENTITY_FORMAT, 2, identity));
    expect(same).toEqual({ kind: "valid", generation: 2, value: identity });
  });

  it("keeps absent votes, segments and clusters absent", () => {
    const record = { ...hardState.record, votedFor: undefined, activeSegment: undefined };
    const value = { record, trusted: false };
    const found = decodeRecord(HARD_STATE_FORMAT, encodeRecord(HARD_STATE_FORMAT, 1, value));
    expect(found).toEqual({ kind: "valid", generation: 1, value });
    const alone = { ...identity, cluster: undefined };
    expect(decodeRecord(IDENTITY_FORMAT, encodeRecord(IDENTITY_FORMAT, 1, alone))).toMatchObject({
      value: alone,
    });
  });

  it("has room for the longest hard state with a node name of 40 letters", () => {
    const most = MAX_STORED_NUMBER;
    const segment = { baseOffset: Offset(most), firstIndex: LogIndex(most) };
    const last = { index: LogIndex(most), term: Term(most) };
    const longest: StoredHardState = {
      record: {
        currentTerm: Term(most),
        votedFor: "n".repeat(40),
        // It counts the starts of one disk, and nothing from outside can raise it.
        incarnation: 999_999,
        firstSegment: segment,
        activeSegment: segment,
        lastIncluded: last,
        compactedTo: LogIndex(most),
        reset: { last, nextOffset: Offset(most), chain: 0xffff_ffff, timestamp: most },
        journalId: 0xffff_ffff,
        oldJournal: false,
      },
      trusted: false,
    };

    expect(decodeRecord(HARD_STATE_FORMAT, encodeRecord(HARD_STATE_FORMAT, 9, longest))).toEqual({
      kind: "valid",
      generation: 9,
      value: longest,
    });
  });

  it("is corrupt with any bit flipped, in any byte", () => {
    const bytes = encodeRecord(HARD_STATE_FORMAT, 300, hardState);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const flipped = bytes.slice();
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      if (decodeRecord(HARD_STATE_FORMAT, flipped).kind !== "corrupt") {
        expect.fail(`bit ${bit} went unseen`);
      }
    }
  });

  it("is corrupt if it has the wrong length", () => {
    const bytes = encodeRecord(HARD_STATE_FORMAT, 300, hardState);
    for (let length = 0; length < bytes.length; length++) {
      if (decodeRecord(HARD_STATE_FORMAT, bytes.subarray(0, length)).kind !== "corrupt") {
        expect.fail(`length ${length} went unseen`);
      }
    }
    const longer = Buffer.concat([bytes, Buffer.alloc(1)]);
    expect(decodeRecord(HARD_STATE_FORMAT, longer).kind).toBe("corrupt");
  });

  it("is corrupt if it consists of zeros", () => {
    expect(decodeRecord(HARD_STATE_FORMAT, new Uint8Array(512)).kind).toBe("corrupt");
  });

  it.each([
    ["a negative term", { currentTerm: -1 }],
    ["a term that is no integer", { currentTerm: 1.5 }],
    ["a term beyond the safe integers", { currentTerm: 2 ** 53 }],
    ["a vote for nobody", { votedFor: "" }],
    ["a segment without an index", { activeSegment: { baseOffset: 1 } }],
    ["a snapshot without a term", { snapshot: { index: 1 } }],
    [
      "a reset of the log without a last entry",
      { reset: { nextOffset: 1, chain: 1, timestamp: 1 } },
    ],
    ["compaction to nowhere", { compactedTo: -1 }],
    ["no word about trust", { trusted: undefined }],
  ])("is corrupt if it has %s, though its checksum is right", (_, wrong) => {
    const format: RecordFormat<StoredHardState> = {
      ...HARD_STATE_FORMAT,
      encode: (value) => ({ ...HARD_STATE_FORMAT.encode(value), ...wrong }),
    };
    const found = decodeRecord(HARD_STATE_FORMAT, encodeRecord(format, 1, hardState));
    expect(found).toMatchObject({ kind: "corrupt", byte: 32 });
  });

  it("is not reported as corrupt if it has a newer version, whatever its size", () => {
    const newer = { ...HARD_STATE_FORMAT, versionOf: () => 9, fileBytes: 1024 };
    const bytes = encodeRecord(newer, 1, hardState);
    expect(decodeRecord(HARD_STATE_FORMAT, bytes)).toEqual({ kind: "newer", version: 9 });
    bytes[600] = 1;
    expect(decodeRecord(HARD_STATE_FORMAT, bytes).kind).toBe("corrupt");
  });

  it("is corrupt if it holds another kind of record", () => {
    const bytes = encodeRecord(IDENTITY_FORMAT, 1, identity);
    expect(decodeRecord(HARD_STATE_FORMAT, bytes)).toMatchObject({
      kind: "corrupt",
      reason: "it does not begin with BALSA-HS",
    });
  });
});
