import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { createNode } from "../../src/embedding/create-node.ts";
import { open } from "../../src/embedding/open.ts";
import { LogReader } from "../../src/replica/reads/log-reader.ts";
import type { Log } from "../../src/index.ts";
import { STATE_MARK_FILE } from "../../src/storage/disk/layout.ts";
import { eventually } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

let folder: string;
beforeEach(() => {
  folder = temporaryFolder();
});
afterEach(() => {
  vi.restoreAllMocks();
});

const RECORD = { key: "same", value: "x".repeat(3000) };
const DELETING = [
  { retentionBytes: 4096 },
  { cleanupPolicy: "compact", snapshotMaxRecordBytes: 4096 },
] as const;

/** Runs a program that counts the records, and returns its count at the end. */
async function runProgram(appends: number, saveAfter?: number): Promise<number> {
  let count = 0;
  await using node = await createNode({
    settings: { "data-dir": folder, "listen-client": "127.0.0.1:0", "segment-bytes": "4KiB" },
    stateMachine: {
      apply: () => ++count,
      snapshot: () => Buffer.from(String(count)),
      restore: (saved) => void (count = Number(Buffer.from(saved).toString())),
    },
  });

  for (let done = 1; done <= appends; done++) {
    await node.append(RECORD);
    if (done === saveAfter) await node.snapshot();
  }
  await node.readable();
  return count;
}

async function fill(count: number, segmentBytes: number, value: string): Promise<void> {
  await using log = await open(folder, { settings: { segmentBytes } });
  const producer = log.producer();
  for (let done = 0; done < count; done++) await producer.append({ ...RECORD, value });
}

/** A roll makes the node check its retention at once. */
async function rollAndAwait(log: Log, what: string, isDone: () => boolean | Promise<boolean>) {
  await log.admin.roll();
  await eventually(what, isDone);
}

async function hasShrunk(log: Log): Promise<boolean> {
  try {
    for await (const { offset } of log.tail({ from: "start", to: "end" })) return offset > 0;
  } catch {
    // The first record is corrupt, or was deleted during the read.
  }
  return false;
}

describe.each(DELETING)("open() with the settings %j", (settings) => {
  it.each([
    ["has not saved its state yet", undefined],
    ["has saved its state, and left no mark", 2],
  ])("warns, and deletes nothing, if a program %s", async (_, saveAfter) => {
    await runProgram(8, saveAfter);
    if (saveAfter !== undefined) rmSync(join(folder, STATE_MARK_FILE));
    const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true);
    const hasWarned = () => stderr.mock.calls.join().includes("ignores retention and compaction");

    {
      await using log = await open(folder, { settings, confirmDeletion: true });
      await log.producer().append(RECORD);
      await rollAndAwait(log, "the warning", hasWarned);
      const snapshot = log.admin.triggerSnapshot();
      if ("cleanupPolicy" in settings) await expect(snapshot).rejects.toThrow("would compact");
      else await snapshot;
    }

    expect(await runProgram(0)).toBe(9);
  });

  it("still shrinks an ordinary folder", async () => {
    await fill(6, 4096, RECORD.value);

    await using log = await open(folder, { settings, confirmDeletion: true });

    await rollAndAwait(log, "the first record is gone", () => hasShrunk(log));
  });
});

describe("a snapshot without the program", () => {
  it("lets no later compaction delete the state", async () => {
    await runProgram(8, 2);
    vi.spyOn(process.stderr, "write").mockReturnValue(true);

    {
      await using log = await open(folder);
      expect((await log.admin.triggerSnapshot()).cleanup?.snapshot).toBe("none");
      await log.admin.changeSettings({ cleanupPolicy: "compact" }, { confirmDeletion: true });
    }

    expect(await runProgram(0)).toBe(8);
  });
});

describe("retention in an ordinary folder", () => {
  const settings = DELETING[0];

  it("reads only the log's start before it deletes", async () => {
    await fill(24, 2 << 20, "x".repeat(500_000));
    const read = vi.spyOn(LogReader.prototype, "readPinned");

    await using log = await open(folder, {
      settings: { retentionBytes: 2 << 20 },
      confirmDeletion: true,
    });
    await rollAndAwait(log, "the first record is gone", () => hasShrunk(log));

    expect(Math.max(...read.mock.calls.map(([from]) => from))).toBeLessThan(12);
  });

  it("deletes a corrupt segment", async () => {
    await fill(8, 4096, RECORD.value);
    const segments = () => readdirSync(join(folder, "log")).filter((name) => name.endsWith(".log"));
    const first = segments().sort()[0] as string;
    const bytes = readFileSync(join(folder, "log", first));
    const at = bytes.indexOf(RECORD.value);
    writeFileSync(join(folder, "log", first), bytes.fill("y", at, at + 10));

    await using log = await open(folder, { settings, confirmDeletion: true });

    await rollAndAwait(log, "the segment is gone", () => !segments().includes(first));
  });
});
