import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { open } from "../../src/embedding/open.ts";
import type { Log } from "../../src/index.ts";
import { StoppedState } from "../../src/runtime/replica/maintenance/stopped-state.ts";
import { eventually } from "../support/until.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "balsa-no-store-"));
  vi.spyOn(process.stderr, "write").mockReturnValue(true);
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true, force: true });
});

const store = () => join(folder, "store");
const data = () => join(folder, "data");
const config = () => ({ "remote.storage.location": store() });

/** Writes twelve records, of which only the store has the oldest. */
async function fill(trimBefore?: number, retention = {}): Promise<void> {
  mkdirSync(store());
  const remote = { remoteStorageEnable: true, localRetentionBytes: 4096 };
  const settings = { segmentBytes: 4096, ...remote, ...retention };
  await using log = await open(data(), { config: config(), settings });
  const producer = log.producer();
  for (let done = 0; done < 12; done++) await producer.append({ value: "x".repeat(1500) });
  if (trimBefore !== undefined) await log.admin.trim(trimBefore);

  const segments = () => readdirSync(join(data(), "log")).filter((name) => name.endsWith(".log"));
  await eventually("the old segments have left the disk", () => segments().length <= 3);
}

function loseObjects(): void {
  const files = readdirSync(store(), { recursive: true, encoding: "utf8" });
  for (const name of files.filter((one) => /^\w+\/\d{20}-/.test(one))) rmSync(join(store(), name));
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
    loseObjects();

    await using log = await open(data(), { config: config(), settings: { retentionBytes: 8192 } });

    expect(await startAfterRetention(log)).toBeGreaterThan(4);
  });

  it("goes on if the remote store is down at a restart", async () => {
    await fill(undefined, { retentionBytes: 1 << 20 });
    breakStore();

    await using log = await open(data(), { config: config(), settings: { retentionBytes: 8192 } });

    expect(await startAfterRetention(log)).toBeGreaterThan(4);
  });

  it("does not begin while the store is down, because a program's state may be there", async () => {
    await fill();
    breakStore();
    const search = vi.spyOn(StoppedState.prototype, "find");

    await using log = await open(data(), { config: config(), settings: { retentionBytes: 8192 } });
    await eventually("a search for the state", () => search.mock.calls.length > 0);

    await expect(search.mock.results[0]?.value).rejects.toMatchObject({ code: "UNAVAILABLE" });
    expect((await log.offsets()).logStartOffset).toBe(0);
  });
});
