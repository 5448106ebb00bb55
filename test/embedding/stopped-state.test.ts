import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { createNode } from "../../src/embedding/create-node.ts";
import { open } from "../../src/embedding/open.ts";
import { StoppedState } from "../../src/runtime/replica/maintenance/stopped-state.ts";
import { eventually } from "../support/until.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "balsa-stopped-"));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true, force: true });
});

const RECORD = { key: "same", value: "x".repeat(3000) };
const DELETING = [
  { retentionBytes: 4096 },
  { cleanupPolicy: "compact", snapshotMaxIntervalMs: 1000 },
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

describe.each(DELETING)("open() with the settings %j", (settings) => {
  it.each([
    ["has not saved its state yet", undefined],
    ["has saved its state, and left no mark", 4],
  ])("deletes nothing if a program %s", async (_, saveAfter) => {
    await runProgram(12, saveAfter);
    if (saveAfter !== undefined) rmSync(join(folder, "state-machine"));
    const asked = vi.spyOn(StoppedState.prototype, "allowsDeletion");

    {
      await using log = await open(folder, { settings });
      await eventually("a deletion is due", () => asked.mock.calls.length > 0);
      await (asked.mock.contexts[0] as StoppedState).find();
      await log.producer().append(RECORD);
      const snapshot = log.admin.triggerSnapshot();
      if ("cleanupPolicy" in settings) await expect(snapshot).rejects.toThrow("would compact");
      else await snapshot;
    }

    expect(await runProgram(0)).toBe(13);
  });

  it("still shrinks an ordinary folder", async () => {
    {
      await using log = await open(folder, { settings: { segmentBytes: 4096 } });
      for (let done = 0; done < 12; done++) await log.producer().append(RECORD);
    }

    await using log = await open(folder, { settings });

    await eventually("the first record is gone", async () => {
      for await (const { offset } of log.tail({ from: "start", to: "end" })) return offset > 0;
      return false;
    });
  });
});
