import { expect, it, vi } from "vitest";
import { MAX_CHECKPOINT_BYTES } from "../../../src/common/limits.ts";
import { decodeManifest } from "../../../src/storage/compaction/manifest.ts";
import type { File, FileSystem } from "../../../src/storage/disk/file-system.ts";
import { readWhole } from "../../../src/storage/disk/files.ts";

function diskWithFileOf(size: number): FileSystem {
  const read = async (into: Uint8Array) => into.length;
  const file = { size: async () => size, read, close: vi.fn<File["close"]>(async () => {}) };
  return { open: async () => file } as unknown as FileSystem;
}

it("takes a huge file for a corrupt one, without reading it", async () => {
  const bytes = await readWhole(diskWithFileOf(MAX_CHECKPOINT_BYTES + 1), "manifest");
  expect(bytes.length).toBe(0);
  expect(decodeManifest(bytes)).toBe("corrupt");
  expect((await readWhole(diskWithFileOf(1 << 20), "manifest")).length).toBe(1 << 20);
});
