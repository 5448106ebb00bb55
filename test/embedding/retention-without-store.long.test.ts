import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { open } from "../../src/embedding/open.ts";
import type { Log } from "../../src/index.ts";
import { Replica } from "../../src/replica/replica.ts";
import { eventually } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

let folder: string;
let warnings: () => string;
beforeEach(() => {
  folder = temporaryFolder();
  mkdirSync(store());
  const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  warnings = () => stderr.mock.calls.join();
});
afterEach(() => {
  vi.restoreAllMocks();
});

const store = () => join(folder, "store");
const data = () => join(folder, "data");
const config = () => ({ "remote.storage.location": store() });

async function appendTwelve(log: Log): Promise<void> {
  const producer = log.producer();
  for (let done = 0; done < 12; done++) await producer.append({ value: "x".repeat(1500) });
}

/** Writes twelve records, of which only the store has the oldest. */
async function fill(trimBefore?: number, retention = {}): Promise<void> {
  const remote = { remoteStorageEnable: true, localRetentionBytes: 4096 };
  const settings = { segmentBytes: 4096, ...remote, ...retention };
  await using log = await open(data(), { config: config(), settings, confirmDeletion: true });
  await appendTwelve(log);
  if (trimBefore !== undefined) await log.admin.trim(trimBefore);

  const segments = () => readdirSync(join(data(), "log")).filter((name) => name.endsWith(".log"));
  await eventually("the old segments have left the disk", () => segments().length <= 3);
}

function loseObjects(count = Infinity): void {
  const files = readdirSync(store(), { recursive: true, encoding: "utf8" });
  const objects = files.filter((one) => /^\w+\/\d{20}-/.test(one)).sort();
  for (const name of objects.slice(0, count)) rmSync(join(store(), name));
}

function breakStore(): void {
  rmSync(store(), { recursive: true });
  writeFileSync(store(), "");
}

async function startAfterRetention(log: Log): Promise<number> {
  const start = async () => (await log.offsets()).logStartOffset;
  await log.admin.roll();
  await eventually("retention has deleted records", async () => (await start()) > 2);
  return start();
}

describe("retention on a single node", () => {
  it.each([
    ["the oldest objects", undefined],
    ["the oldest objects of a trimmed log", 2],
  ])("goes on if the remote store has lost %s", async (_, trimBefore) => {
    await fill(trimBefore);
    loseObjects(2);

    await using log = await open(data(), {
      config: config(),
      settings: { retentionBytes: 8192 },
      confirmDeletion: true,
    });

    expect(await startAfterRetention(log)).toBeGreaterThan(4);
  });

  it("goes on if the remote store has kept only its newest object", async () => {
    const start = vi.spyOn(Replica.prototype, "start");
    await fill();
    // The store may also have the object of an upload that the close has interrupted.
    const confirmed = (start.mock.contexts[0] as Replica).state.remote!.segments;
    loseObjects(confirmed.length - 1);

    await using log = await open(data(), {
      config: config(),
      settings: { retentionBytes: 8192 },
      confirmDeletion: true,
    });

    expect(await startAfterRetention(log)).toBeGreaterThan(4);
  });

  it("goes on without a store that came into use after its first deletion", async () => {
    const settings = { segmentBytes: 4096, retentionBytes: 4096 };
    const first = await open(data(), { config: config(), settings });
    await appendTwelve(first);
    await startAfterRetention(first);
    await first.close();
    await fill(undefined, { retentionBytes: null });
    breakStore();

    await using log = await open(data(), { config: config(), settings, confirmDeletion: true });

    await eventually("a deletion", async () => (await log.offsets()).logStartOffset > 12);
  });
});

describe.each([
  ["is down", breakStore],
  ["is empty", loseObjects],
])("a single node whose remote store %s at a restart", (_, spoilStore) => {
  const settings = { retentionBytes: 8192 };

  it("goes on with the retention that it had before", async () => {
    await fill(undefined, { retentionBytes: 1 << 20 });
    spoilStore();

    await using log = await open(data(), { config: config(), settings, confirmDeletion: true });

    expect(await startAfterRetention(log)).toBeGreaterThan(4);
  });

  it("warns that a first retention waits, because the store may have a state", async () => {
    await fill();
    spoilStore();

    await using log = await open(data(), { config: config(), settings, confirmDeletion: true });

    await eventually("the warning", () => warnings().includes("retention and compaction wait"));
    expect((await log.offsets()).logStartOffset).toBe(0);
  });

  it("serves a new group of another log while its retention waits", async () => {
    await fill(undefined, { retentionKeepUnprocessed: true });
    spoilStore();
    await using log = await open(data(), { config: config(), settings, confirmDeletion: true });
    const from = await log
      .producer()
      .append({ value: "new" })
      .then(({ offset }) => ({ offset }));
    await log.group("first", { from, autoCommit: true })[Symbol.asyncIterator]().next();

    const group = (await log.logs.create("results")).group("second", {
      source: "default",
      from,
      autoCommit: true,
    });

    expect((await group[Symbol.asyncIterator]().next()).value).toMatchObject(from);
  });
});
