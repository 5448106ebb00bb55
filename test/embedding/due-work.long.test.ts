import { randomBytes } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { systemClock } from "../../src/common/system-platform.ts";
import { open, type OpenOptions } from "../../src/embedding/open.ts";
import type { Client, Log } from "../../src/index.ts";
import { CompactedKeys } from "../../src/features/keys/compacted/compacted-keys.ts";
import { Replica } from "../../src/replica/replica.ts";
import { SystemCompactionWorkers } from "../../src/server/system-compaction-workers.ts";
import type { FullReplica } from "../../src/node/full-replica.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const DAY_MS = 86_400_000;
const A_YEAR = 365;
const TEN_YEARS = 3650;
const FOR_A_MONTH = { settings: { retentionMs: 30 * DAY_MS } };

let folder: string;
beforeEach(() => {
  folder = temporaryFolder();
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Opens the folder with a clock that is `day` days ahead, does the work, and closes it. */
async function runOn<T>(day: number, options: OpenOptions, work: (log: Client) => Promise<T>) {
  vi.spyOn(systemClock, "wallMs").mockImplementation(() => Date.now() + day * DAY_MS);
  await using log = await open(folder, options);
  return await work(log);
}

async function recordsOf(log: Log) {
  const records = [];
  for await (const record of log.tail({ from: "start", to: "end" })) records.push(record);
  return records;
}

async function valuesOf(log: Log) {
  return (await recordsOf(log)).map(({ value }) => String(value));
}

/** Appends the number of the day, and returns all values. */
function appendOn(day: number, options: OpenOptions = FOR_A_MONTH) {
  return runOn(day, options, async (log) => {
    await log.producer().append({ key: "day", value: String(day) });
    return valuesOf(log);
  });
}

/** Opens the folder as a service, whose `valuesLater` lets eleven seconds pass before it reads. */
async function serveOn(day: number, work: (valuesLater: () => Promise<string[]>) => Promise<void>) {
  const start = vi.spyOn(Replica.prototype, "start");

  await runOn(day, {}, (log) => {
    let passedMs = 0;
    vi.spyOn(systemClock, "wallMs").mockImplementation(() => Date.now() + day * DAY_MS + passedMs);
    vi.spyOn(systemClock, "nowMs").mockImplementation(() => performance.now() + passedMs);

    return work(async () => {
      passedMs += 11_000;
      (start.mock.contexts.at(-1) as Replica).check();
      // This entry is applied after those of the check.
      await log.admin.changeSettings({ segmentBytes: (1 << 20) + passedMs });
      return valuesOf(log);
    });
  });
}

describe("a service that opens its folder after a downtime", () => {
  it("expires the records that became too old meanwhile, and keeps the others", async () => {
    const options = { settings: { ...FOR_A_MONTH.settings, segmentMs: DAY_MS } };
    for (const day of [0, 20]) await appendOn(day, options);

    await serveOn(40, async (valuesLater) => {
      await expect.poll(valuesLater, { timeout: 10_000 }).toEqual(["20"]);
    });
  });
});

describe("runs of open() that end at once", () => {
  it.each([
    { segmentMs: null, triggers: false },
    { segmentMs: 7 * DAY_MS, triggers: true },
  ])("keep two to four records of a monthly job: %j", async ({ segmentMs, triggers }) => {
    const options = { settings: { ...FOR_A_MONTH.settings, segmentMs } };

    for (const day of [0, 31, 59, 90, 120, 151]) {
      const values = await runOn(day, options, async (log) => {
        await log.producer().append({ value: String(day) });
        if (triggers) await log.admin.triggerSnapshot();
        return valuesOf(log);
      });

      expect(values.length).toBeLessThanOrEqual(4);
      expect(values.length).toBeGreaterThanOrEqual(day === 0 ? 1 : 2);
    }
  });

  it("expire the records of partitions that they do not use", async () => {
    await runOn(0, {}, async (client) => {
      await client.logs.create("events", FOR_A_MONTH.settings, { partitions: 2 });
      await client.log("events@1").producer().append({ value: "old" });
    });

    for (const day of [40, 41]) await runOn(day, {}, async () => {});

    const read = (client: Client) => valuesOf(client.log("events@1"));
    expect(await runOn(41, {}, read)).toEqual([]);
  });

  it.each([{}, { maxCompactionLagMs: DAY_MS, snapshotMaxIntervalMs: 99 * DAY_MS }])(
    "compact a key that each of them writes: %j",
    async (limits) => {
      const options = { settings: { cleanupPolicy: "compact", ...limits } } as const;

      for (const day of [0, 1, 2, 3]) await appendOn(day, options);

      expect(await runOn(3, options, valuesOf)).toEqual(["2", "3"]);
    },
  );
});

describe("a short run after others", () => {
  const FILE_BYTES = 20_000;
  const COMPACTED = { cleanupPolicy: "compact" } as const;
  const SMALL = { segmentBytes: FILE_BYTES };
  const DEFLATE = { "log.compression.type": "deflate" };

  /** Writes three files, each with one record. */
  const fill = (options: OpenOptions, valueOf: (bytes: number) => Uint8Array) =>
    runOn(0, options, async (log) => {
      for (const key of "abc") {
        await log.producer().append({ key, value: valueOf(FILE_BYTES) });
        if (options.settings?.cleanupPolicy === "compact") await log.admin.triggerSnapshot();
      }
    });

  const zeros = (bytes: number) => new Uint8Array(bytes);
  const plainSegments = () =>
    readdirSync(join(folder, "log")).filter(
      (name) => statSync(join(folder, "log", name)).size > FILE_BYTES,
    ).length;

  it("does not wait for the keys if a compaction is not worthwhile", async () => {
    const options = { settings: { ...COMPACTED, minCleanableDirtyRatio: 0.9 } };
    await fill(options, randomBytes);
    for (const day of [0, 1, 2]) await appendOn(day, options);
    const waitsForKeys = vi.spyOn(CompactedKeys.prototype, "covers");

    const values = await appendOn(2, options);

    expect(values.slice(-4)).toEqual(["0", "1", "2", "2"]);
    expect(waitsForKeys).not.toHaveBeenCalled();
  });

  it.each([SMALL, COMPACTED])(
    "does not deflate whole files that do not shrink: %j",
    async (settings) => {
      const options = { settings, config: DEFLATE };
      await fill(options, randomBytes);
      for (let runs = 0; runs < 2; runs++) await appendOn(0, options);
      const compress = vi.spyOn(SystemCompactionWorkers.prototype, "compress");

      await appendOn(0, options);

      const results = await Promise.all(compress.mock.results.map(({ value }) => value));
      expect(results).toContainEqual({ kind: "unpromising" });
      expect(results).not.toContainEqual({ kind: "larger" });
    },
  );

  it.each([
    ["noise and zeros take turns", () => [randomBytes(16_000), zeros(48_000)]],
    ["the same noise comes four times", () => Array<Uint8Array>(4).fill(randomBytes(16_000))],
  ])("compresses a segment in which %s", async (_, piecesOf) => {
    const mixed = () => Buffer.concat(Array.from({ length: 16 }, piecesOf).flat());
    await fill({ settings: SMALL }, mixed);
    const compress = vi.spyOn(SystemCompactionWorkers.prototype, "compress");

    await appendOn(0, { config: DEFLATE });

    const results = await Promise.all(compress.mock.results.map(({ value }) => value));
    expect(new Set(results.map(({ kind }) => kind))).toEqual(new Set(["done"]));
  });

  it.each([0, 2])("compresses the segments that %i runs have left plain", async (runs) => {
    await fill({ settings: SMALL }, zeros);
    for (let run = 0; run < runs; run++) await appendOn(0, {});

    await appendOn(0, { config: DEFLATE });

    expect(plainSegments()).toBe(1);
  });
});

describe.each([TEN_YEARS, -TEN_YEARS])("a clock that is off by %i days", (off) => {
  it("deletes nothing in several runs", async () => {
    const days = [0, 8, 8 + off, 9 + off, 10 + off, 11];

    for (const day of days) await appendOn(day);

    expect(await runOn(12, FOR_A_MONTH, valuesOf)).toEqual(days.map(String));
  });

  it("deletes nothing in a long run", async () => {
    for (const day of [0, 8]) await appendOn(day);

    await serveOn(8 + off, async (valuesLater) => {
      for (let checks = 0; checks < 4; checks++) expect(await valuesLater()).toEqual(["0", "8"]);
    });
  });
});

describe.each([A_YEAR, TEN_YEARS, -TEN_YEARS])(
  "a short run whose clock is off by %i days",
  (off) => {
    it("leaves the right time and all records to later runs, until they are due", async () => {
      for (const day of [0, 8, 8 + off, 9, 10]) await appendOn(day);

      const records = await runOn(11, FOR_A_MONTH, recordsOf);
      const days = records.map(
        ({ timestamp }) => Math.ceil((+timestamp - Date.now()) / DAY_MS) + 0,
      );
      expect(days).toEqual([0, 8, 8 + off, 9, 10]);

      await appendOn(60);
      expect(await appendOn(61)).toEqual(["60", "61"]);
    });

    it("deletes nothing at its periodic checks either", async () => {
      const start = vi.spyOn(Replica.prototype, "start");
      for (const day of [0, 8]) await appendOn(day);

      const values = await runOn(8 + off, FOR_A_MONTH, async (log) => {
        for (const value of ["a", "b"]) {
          (start.mock.contexts.at(-1) as Replica).check();
          await log.producer().append({ value });
        }
        return valuesOf(log);
      });

      expect(values).toEqual(["0", "8", "a", "b"]);
    });

    it("leaves a young tombstone in a compacted log", async () => {
      const settings = { deleteRetentionMs: 30 * DAY_MS, maxCompactionLagMs: DAY_MS };
      const options = { settings: { cleanupPolicy: "compact", ...settings } } as const;
      await runOn(0, options, (log) => log.producer().append({ key: "gone", value: null }));

      for (const day of [1, 2]) await appendOn(day, options);
      const start = vi.spyOn(Replica.prototype, "start");
      await runOn(2 + off, options, async (log) => {
        // A run on a slow machine lives to see a periodic check.
        await log.producer().append({ key: "day", value: "wrong" });
        (start.mock.contexts.at(-1) as Replica).check();
        await expect
          .poll(() => (start.mock.contexts.at(-1) as FullReplica).dueWork.isOrdering())
          .toBe(false);
      });
      for (const day of [3, 4]) await appendOn(day, options);

      expect(await runOn(5, options, valuesOf)).toContain("null");
    });
  },
);

it("goes on compacting by time in a service whose clock was ahead only at its start", async () => {
  const start = vi.spyOn(Replica.prototype, "start");
  const settings = { snapshotMaxIntervalMs: 60_000, minCleanableDirtyRatio: 0 };
  const options = { settings: { cleanupPolicy: "compact", ...settings } } as const;
  await appendOn(0, options);

  await runOn(A_YEAR, options, async (log) => {
    let passedMs = 0;
    vi.spyOn(systemClock, "wallMs").mockImplementation(() => Date.now() + passedMs);
    vi.spyOn(systemClock, "nowMs").mockImplementation(() => performance.now() + passedMs);
    await log.producer().append({ key: "day", value: "later" });

    const valuesLater = () => {
      passedMs += 11_000;
      (start.mock.contexts.at(-1) as Replica).check();
      return valuesOf(log);
    };
    await expect.poll(valuesLater, { timeout: 10_000 }).toEqual(["later"]);
  });
});

it("closes under fake timers that began while a compaction was due", async () => {
  const options = { settings: { cleanupPolicy: "compact" } } as const;
  for (const day of [0, 1]) await appendOn(day, options);

  const closed = runOn(2, options, async () => {
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  });

  await expect(closed).resolves.toBeUndefined();
});
