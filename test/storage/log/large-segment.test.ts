import { describe, expect, it } from "vitest";
import { withOverrides } from "../../../src/storage/disk/file-system.ts";
import { INDEX_ENTRY_BYTES } from "../../../src/storage/log/index-entry.ts";
import { summarizeSegments } from "../../../src/storage/recovery/dump.ts";
import { indexBytes, WINDOW_SLOTS } from "../../../src/storage/recovery/segment-scan.ts";
import { entries, FIRST, FRAME_BYTES, threeSegments } from "./support/corruption-bench.ts";
import { append, LOG, newDisk, openLog } from "./support/log-bench.ts";

const COUNT = 2 * WINDOW_SLOTS + 10;

describe("the recovery of a segment with many entries", () => {
  it("holds one window of the index at a time, and finds corruption in each", async () => {
    const disk = await newDisk();
    const written = await openLog(disk.mount());
    append(written.log, 3, entries(COUNT), { segmentBytes: 64 << 20, segmentMs: undefined });
    await written.data.close();
    disk.kill();
    // If a frame's header is corrupt, only the index file still identifies its entry.
    const corrupt = [2, WINDOW_SLOTS, WINDOW_SLOTS + 1, COUNT];
    for (const index of corrupt) disk.flip(`${FIRST}.log`, (index - 1) * FRAME_BYTES + 10);
    disk.flip(`${FIRST}.index`, indexBytes(WINDOW_SLOTS + 5) + INDEX_ENTRY_BYTES / 2);

    const buffers = new Set<ArrayBufferLike>();
    const beneath = disk.mount();
    const watched = withOverrides(beneath, {
      async open(path, mode) {
        const file = await beneath.open(path, mode);
        const read = file.read.bind(file);
        file.read = (into, position) => {
          if (path.endsWith(".index")) buffers.add(into.buffer);
          return read(into, position);
        };
        return file;
      },
    });
    const { data, log, notes } = await openLog(watched);
    expect([...buffers].map(({ byteLength }) => byteLength)).toEqual([indexBytes(WINDOW_SLOTS)]);
    expect(log.corrupt.map(({ index }) => index)).toEqual(corrupt);
    expect(notes).toContainEqual(expect.stringContaining("added 1 missing index entries"));
    await data.close();
  });
});

describe("the summary that offline tools keep of each segment", () => {
  it("has no list of its entries", async () => {
    const { disk } = await threeSegments(2);
    const [first] = await summarizeSegments(disk.mount(), LOG);
    expect(first?.footer).toMatchObject({ firstIndex: 1 });
    expect(first?.footer).not.toHaveProperty("nonData");
  });
});
