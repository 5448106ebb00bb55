import { crc32 } from "node:zlib";
import { describe, expect, it } from "vitest";
import type { LogIndex, Offset } from "../../../src/common/brand.ts";
import {
  isExpired,
  OffsetMap,
  RetentionFilter,
} from "../../../src/storage/compaction/retention-filter.ts";
import { RULES } from "./support/compacted-log-bench.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);

function newest(table: OffsetMap, key: string): number | undefined {
  const entry = table.find(bytes(key));
  return entry < 0 ? undefined : table.offset(entry);
}

describe("the offset map", () => {
  it("knows the newest offset of every key, however many there are", () => {
    const table = new OffsetMap(1 << 24);
    for (let offset = 0; offset < 30_000; offset++) {
      expect(table.add(bytes(`key ${offset % 9000}`), offset)).toBe(true);
    }
    expect(table.size).toBe(9000);
    for (let i = 0; i < 9000; i++) {
      expect(newest(table, `key ${i}`)).toBe(i < 3000 ? 27_000 + i : 18_000 + i);
    }
    expect(newest(table, "key 9000")).toBeUndefined();
  });

  it("distinguishes keys with the same checksum, and long keys that differ at the end", () => {
    const table = new OffsetMap(1 << 20);
    const long = "x".repeat(5000);
    table.add(bytes(`${long}a`), 1);
    table.add(bytes(`${long}b`), 2);
    expect([newest(table, `${long}a`), newest(table, `${long}b`)]).toEqual([1, 2]);
    // Two texts longer than those hashed in place, found by search, that CRC-32 takes for one.
    const [one, other] = ["p".repeat(28) + "plumless", "p".repeat(28) + "buckeroo"];
    expect(crc32(bytes(one))).toBe(crc32(bytes(other)));
    table.add(bytes(one), 3);
    table.add(bytes(other), 4);
    expect([newest(table, one), newest(table, other)]).toEqual([3, 4]);
  });

  it("accepts an empty key", () => {
    const table = new OffsetMap(1000);
    table.add(bytes(""), 5);
    expect(newest(table, "")).toBe(5);
  });

  it("accepts only known keys when it is full, and always holds one key", () => {
    const table = new OffsetMap(100);
    expect(table.add(bytes("x".repeat(500)), 0)).toBe(true);
    expect(table.add(bytes("y"), 1)).toBe(false);
    expect(newest(table, "y")).toBeUndefined();
    expect(table.add(bytes("x".repeat(500)), 2)).toBe(true);
    expect(newest(table, "x".repeat(500))).toBe(2);
  });

  it("remembers which keys are pinned", () => {
    const table = new OffsetMap(1000);
    table.add(bytes("a"), 1);
    table.add(bytes("b"), 2);
    table.pin(table.find(bytes("b")));
    expect(["a", "b"].map((key) => table.isPinned(table.find(bytes(key))))).toEqual([false, true]);
  });
});

describe("the retention filter", () => {
  it("keeps a tombstone as long as an older record of its key, even if clocks went back", () => {
    const key = Buffer.from("a");
    const table = new OffsetMap(1000);
    table.add(key, 1);
    const knownTo = 2 as Offset;
    const order = {
      index: 2 as LogIndex,
      snapshotTimestamp: 1000,
      logStartOffset: 0 as Offset,
      rules: { ...RULES, minCompactionLagMs: 100 },
    };
    const covers = [{ nextOffset: knownTo, timestamp: 1000 }];
    const filter = new RetentionFilter(order, covers, table, knownTo, true);

    const bytes = Buffer.from("");
    expect(filter.keeps({ key, tombstone: false, bytes }, 0, 950)).toBe(true);
    expect(filter.keeps({ key, tombstone: true, bytes }, 1, 800)).toBe(true);

    const other = Buffer.from("b");
    expect(filter.keeps({ key: other, tombstone: true, bytes }, 1, 800)).toBe(false);
  });

  it("drops an expired tombstone only if no file is older than those of the merge", () => {
    const knownTo = 2 as Offset;
    const order = {
      index: 2 as LogIndex,
      snapshotTimestamp: 1000,
      logStartOffset: 0 as Offset,
      rules: RULES,
    };
    const covers = [{ nextOffset: knownTo, timestamp: 1000 }];
    const tombstone = { key: bytes("a"), tombstone: true, bytes: bytes("") };
    const isKept = (oldest: boolean): boolean => {
      const filter = new RetentionFilter(order, covers, new OffsetMap(1000), knownTo, oldest);
      return filter.keeps(tombstone, 1, 800);
    };
    expect([isKept(true), isKept(false)]).toEqual([false, true]);
  });

  it("counts records from before a clock correction as written at the correction", () => {
    const period = { index: 5 as LogIndex, timestamp: 1000 };
    const order = {
      index: 9 as LogIndex,
      snapshotTimestamp: 1200,
      period,
      logStartOffset: 0 as Offset,
      rules: { ...RULES, deleteRetentionMs: 100 },
    };
    const filter = new RetentionFilter(order, [], new OffsetMap(1000), 9 as Offset, true);
    expect(filter.writtenMs({ index: 4 as LogIndex, timestamp: 9_000_000 })).toBe(1000);
    expect(filter.writtenMs({ index: 5 as LogIndex, timestamp: 1100 })).toBe(1100);
    const cover = { nextOffset: 3 as Offset, timestamp: 9_000_000 };
    expect(isExpired(cover, order)).toBe(true);
    expect(isExpired({ ...cover, timestamp: 1150, period: period.index }, order)).toBe(false);
  });
});
