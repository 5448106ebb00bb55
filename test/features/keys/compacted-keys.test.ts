import { describe, expect, it } from "vitest";
import { LogIndex, Offset, Term } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import { encodeFrame } from "../../../src/common/frame.ts";
import { NODE_LIMITS } from "../../../src/common/node-limits.ts";
import { randomInteger, seededRandom } from "../../../src/common/platform.ts";
import { systemScheduler } from "../../../src/common/system-platform.ts";
import { keyBudgets } from "../../../src/features/keys/key-budgets.ts";
import { CompactedKeys } from "../../../src/features/keys/compacted/compacted-keys.ts";
import { KeyHash, NewestRecords } from "../../../src/features/keys/compacted/newest-records.ts";
import { KeyReads, readNewest } from "../../../src/features/keys/read-newest.ts";
import { DEFAULT_LOG_SETTINGS } from "../../../src/statemachine/settings.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { testReplicaContext } from "../../support/node-context.ts";
import { turns, until } from "../../support/until.ts";

const bytes = (text: string) => Buffer.from(text);

describe("the hash of keys", () => {
  it("begins with HalfSipHash-1-3, as the Linux kernel tests it", () => {
    const hash = new KeyHash(0x03020100, 0x07060504);
    const expected = [0x5814c896, 0xe7e864ca, 0xbc4b0e30, 0x01539939, 0x7e059ea6, 0x88e3d89b];
    const found = expected.map((_, length) => {
      hash.compute(Uint8Array.from({ length }, (_item, i) => i));
      return hash.words[0];
    });
    expect(found).toEqual(expected);
  });

  it("has three words that differ", () => {
    const hash = new KeyHash(1, 2);
    hash.compute(bytes("key"));
    expect(new Set(hash.words).size).toBe(3);
  });
});

describe("the newest records", () => {
  const needAll = () => true;

  it("match those of a Map, even with offsets beyond 32 bits", () => {
    const random = seededRandom(7);
    const records = new NewestRecords(random, 1e6, needAll);
    const expected = new Map<string, object>();
    for (let i = 0; i < 50_000; i++) {
      const key = `key ${randomInteger(random, 0, 20_000)}`;
      const newest = { offset: 2 ** 32 - 25_000 + i, isTombstone: i % 7 === 0 };
      records.set(bytes(key), newest.offset, newest.isTombstone);
      expected.set(key, newest);
    }
    expect(records.size).toBe(expected.size);
    expect([...expected.keys()].map((key) => records.get(bytes(key)))).toEqual([
      ...expected.values(),
    ]);
    expect(records.get(bytes("another"))).toBeUndefined();
  });

  it("forget deleted keys before they take more memory", () => {
    const records = new NewestRecords(seededRandom(1), 10_000, ({ isTombstone }) => !isTombstone);
    let refused = 0;
    for (let i = 0; i < 100_000; i++) {
      if (records.set(bytes(`session ${i}`), 2 * i, false) === "refused") refused++;
      if (records.set(bytes(`session ${i}`), 2 * i + 1, true) === "refused") refused++;
    }
    expect(refused).toBe(0);
    expect(records.size).toBeLessThanOrEqual(10_000);
  });

  it("refuse a new key beyond the limit, but still update the existing keys", () => {
    const records = new NewestRecords(seededRandom(1), 2, needAll);
    expect([records.set(bytes("a"), 0, false), records.set(bytes("b"), 1, false)]).toEqual([
      "added",
      "added",
    ]);
    expect(records.set(bytes("c"), 2, false)).toBe("refused");
    expect(records.set(bytes("a"), 3, false)).toBe("updated");
    expect(records.get(bytes("a"))).toEqual({ offset: 3, isTombstone: false });
  });
});

/** A log in memory, one entry for each record, that is compacted by key. */
class KeyedLog {
  readonly state = {
    settings: { ...DEFAULT_LOG_SETTINGS, cleanupPolicy: "compact" },
    highWatermark: Offset(0),
  };
  readonly compacted = {
    upTo: { index: LogIndex(0), nextOffset: Offset(0) },
    manifest: { cleanTo: Offset(0) },
  };
  logStartOffset = Offset(0);
  /** What reads fail with. */
  fault: LogError | undefined;
  /** Called when a read has its answer. */
  afterRead = (): void => undefined;
  wakes = 0;
  readonly index: CompactedKeys;
  readonly #frames: Uint8Array[] = [];
  readonly #dropped = new Set<number>();

  constructor(keys = keyBudgets(NODE_LIMITS)) {
    const { compacted, state } = this;
    const random = seededRandom(3);
    const context = testReplicaContext({ compacted, random, scheduler: systemScheduler, state });
    this.index = new CompactedKeys(
      { ...context, budgets: Object.assign(context.budgets, { keys }) },
      this,
      () => void this.wakes++,
    );
  }

  /** Appends `key=value`, or `key` for a tombstone. */
  append(...records: readonly string[]): void {
    for (const text of records) {
      const [key = "", value] = text.split("=");
      const offset = Offset(this.#frames.length);
      const record = { key: bytes(key), value: value && bytes(value), headers: [] };
      const stamp = {
        type: "data",
        index: LogIndex(offset + 1),
        term: Term(1),
        baseOffset: offset,
        segmentFirstIndex: LogIndex(1),
        timestamp: 1,
        recordCount: 1,
        producer: undefined,
      } as const;
      const batch = encodeRecordBatch([record as Parameters<typeof encodeRecordBatch>[0][0]]);
      this.#frames.push(encodeFrame(stamp, batch, 0).bytes);
    }
    this.state.highWatermark = Offset(this.#frames.length);
    this.index.applied();
  }

  /** Everything below `nextOffset` is compacted, and the records at `dropped` are gone. */
  compact(nextOffset: number, dropped: readonly number[], cleanTo = nextOffset): void {
    this.compacted.upTo = { index: LogIndex(nextOffset), nextOffset: Offset(nextOffset) };
    this.compacted.manifest = { cleanTo: Offset(cleanTo) };
    for (const offset of dropped) this.#dropped.add(offset);
  }

  /** Two entries at a time. */
  async read(from: Offset) {
    await turns(1);
    if (this.fault !== undefined) throw this.fault;
    const nextOffset = Offset(Math.min(from + 2, this.#frames.length));
    const chunks = this.#frames
      .slice(from, nextOffset)
      .filter((_, i) => !this.#dropped.has(from + i));
    this.afterRead();
    const last = { index: LogIndex(nextOffset), term: Term(1) };
    const run = { first: LogIndex(from + 1), last, prevChain: 0, chunks, byteLength: 1 };
    const { highWatermark } = this.state;
    const { logStartOffset } = this;
    const uncompacted = { compactedTo: Offset(0), deletionsDroppedTo: Offset(0) };
    return { run, nextOffset, ...uncompacted, logStartOffset, highWatermark };
  }

  async newest(key: string): Promise<number | string> {
    await this.index.reached(this.state.highWatermark);
    const { offset, isTombstone } = this.index.newestNow(bytes(key)) ?? {};
    return isTombstone ? `deleted at ${offset}` : (offset ?? "absent");
  }
}

describe("the key index", () => {
  it("knows the newest committed record of each key", async () => {
    const log = new KeyedLog();
    log.append("a=1", "b=1", "a=2", "c=1", "b");
    expect([await log.newest("a"), await log.newest("b"), await log.newest("c")]).toEqual([
      2,
      "deleted at 4",
      3,
    ]);
    log.append("b=2");
    expect([await log.newest("b"), await log.newest("d")]).toEqual([5, "absent"]);
  });

  it("finds the keys of a prefix, unless the keys take too much memory", async () => {
    const log = new KeyedLog(keyBudgets({ ...NODE_LIMITS, orderedKeyBytes: 8192 }, 100));
    log.append("a0=1", "a1=1", "b=1", "a2=1", "a3=1", "a1=2", "a2");
    log.logStartOffset = Offset(1);
    await log.newest("b");
    expect(log.index.offsetsOf(bytes("a"))).toEqual([4, 5]);
    log.append(`${"long".repeat(2048)}=1`);
    expect(await log.newest("a1")).toBe(5);
    expect(log.index.offsetsOf(bytes("a"))).toBeUndefined();
  });

  it("does not return trimmed records", async () => {
    const log = new KeyedLog();
    log.append("a=1", "b=1");
    log.logStartOffset = Offset(1);
    expect([await log.newest("a"), await log.newest("b")]).toEqual(["absent", 1]);
  });

  it("continues after an entry that was corrupt for a while", async () => {
    const log = new KeyedLog();
    log.fault = new LogError("UNAVAILABLE", "entry 1 is corrupt here and being repaired");
    log.append("a=1");
    await turns(10);
    log.fault = undefined;
    expect(await log.newest("a")).toBe(0);
  });

  it("delays a compaction until it has read the records that it covers", async () => {
    const log = new KeyedLog();
    log.append("a=1", "b=1", "a");
    expect(log.index.covers(Offset(3))).toBe(false);
    await until(() => log.wakes === 1);
    expect(log.index.covers(Offset(3))).toBe(true);
    log.append("a=2");
    await log.newest("a");
    expect(log.wakes).toBe(1);
  });

  // Otherwise key a would exist here for ever: its tombstone was in the files that are gone.
  it("is rebuilt when another node's files replace records that it has not read", async () => {
    const log = new KeyedLog();
    log.afterRead = () => {
      // The index has read a=1. Its tombstone is gone when the second read comes.
      log.afterRead = () => undefined;
      log.compact(4, [0, 2]);
    };
    log.append("a=1", "b=1", "a", "c=1");
    expect([await log.newest("a"), await log.newest("b"), await log.newest("c")]).toEqual([
      "absent",
      1,
      3,
    ]);
  });

  // The corrupt half of the compacted log was replaced together with the intact one.
  it("is rebuilt when a repair brings files of the same entries with fewer records", async () => {
    const log = new KeyedLog();
    log.compact(4, [], 0);
    log.afterRead = () => {
      log.afterRead = () => undefined;
      log.compact(4, [0, 2]);
    };
    log.append("a=1", "b=1", "a", "c=1");
    expect([await log.newest("a"), await log.newest("c")]).toEqual(["absent", 3]);
  });

  it("refuses readers, even waiting ones, if the log is not compacted by key", async () => {
    const log = new KeyedLog();
    log.fault = new LogError("UNAVAILABLE", "not yet");
    log.append("a=1");
    const waiting = log.newest("a");
    log.state.settings = { ...log.state.settings, cleanupPolicy: "delete" };
    log.index.applied();
    const refusal = {
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("the log is not compacted by key, and has no key.index"),
    };
    await expect(waiting).rejects.toMatchObject(refusal);
    await expect(log.newest("a")).rejects.toMatchObject(refusal);
    expect(log.index.covers(Offset(1))).toBe(true);
  });

  it("gives up if there are too many keys, until a compaction has dropped some", async () => {
    const log = new KeyedLog(keyBudgets(NODE_LIMITS, 2));
    log.append("a=1", "b=1", "c=1");
    await expect(log.newest("a")).rejects.toThrow("the log has more than 2 keys");
    log.append("c");
    await expect(log.newest("a")).rejects.toThrow("the log has more than 2 keys");
    expect(log.index.overflow).toBe("the log has more than 2 keys");
    log.compact(4, [2, 3]);
    log.append("a=2");
    expect(await log.newest("a")).toBe(4);
    expect(log.index.overflow).toBeUndefined();
  });
});

describe("the key indexes of a node", () => {
  it("share one limit, and the largest gives up until another index is released", async () => {
    const budgets = keyBudgets(NODE_LIMITS, 4);
    const [large, small] = [new KeyedLog(budgets), new KeyedLog(budgets)];
    large.append("a=1", "b=1", "c=1");
    expect(await large.newest("c")).toBe(2);
    small.append("a=1", "b=1");
    expect(await small.newest("b")).toBe(1);
    await expect(large.newest("c")).rejects.toThrow("more than 4 keys together");
    small.index.stop();
    expect(await large.newest("c")).toBe(2);
  });

  it("warn in the largest log from nine tenths of the limit on", async () => {
    const budgets = keyBudgets(NODE_LIMITS, 10);
    const [large, small] = [new KeyedLog(budgets), new KeyedLog(budgets)];
    large.append("a=1", "b=1", "c=1", "d=1", "e=1", "f=1", "a=2");
    small.append("a=1", "b=1");
    await Promise.all([large.newest("a"), small.newest("a")]);
    expect([large.index.size, large.index.nearOverflow]).toEqual([6, undefined]);

    small.append("c=1");
    await small.newest("c");

    expect(large.index.nearOverflow).toContain("9 of at most 10 keys");
    expect(small.index.nearOverflow).toBeUndefined();
  });
});

describe("a read by key", () => {
  // The answer was that there is no such key: the record that the index knew was gone, and the
  // index had not read the newer one.
  it("finds the newer record when a snapshot replaces the log meanwhile", async () => {
    const log = new KeyedLog();
    log.append("a=1", "b=1");
    await log.newest("a");
    let replace = (): void => {
      replace = () => undefined;
      log.append("c=1", "a=2");
      log.compact(4, [0]);
    };
    const reader = {
      offsets: async () => ({ ...log.state, logStartOffset: log.logStartOffset, term: Term(1) }),
      read: (from: Offset) => {
        replace();
        return log.read(from);
      },
    };

    const { frame } = await readNewest(
      { keys: log.index, reader },
      new KeyReads(systemScheduler),
      bytes("a"),
      "linearizable",
      {},
    );

    expect(frame?.header.baseOffset).toBe(3);
  });
});
