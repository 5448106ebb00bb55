import fs from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { nodeFileSystem } from "../../src/storage/node-file-system.ts";

describe("The free space of a file system that transfers 1 MiB at a time", () => {
  it.each([
    ["reports", true],
    ["does not report", false],
  ])("is counted in blocks if Node %s their size", async (_, isReported) => {
    const directory = await fs.mkdtemp(join(tmpdir(), "balsa-space-"));
    onTestFinished(() => fs.rm(directory, { recursive: true }));
    const { bfree, blocks, bsize, ffree, files, type } = await fs.statfs(directory);
    const stats = { bavail: 1000, bfree, blocks, bsize: 1 << 20, ffree, files, type };
    const spy = vi.spyOn(fs, "statfs");
    onTestFinished(() => spy.mockRestore());
    spy.mockResolvedValue({ ...stats, ...(isReported && { frsize: bsize }) });
    expect(await nodeFileSystem.freeBytes(directory)).toBe(1000 * bsize);
  });
});
