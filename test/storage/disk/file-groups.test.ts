import { describe, expect, it } from "vitest";
import { mapFiles } from "../../../src/storage/disk/file-groups.ts";

/** Works on files of these sizes. Each takes longer than the next, and a size of 0 fails. */
function workOn(sizes: readonly number[]) {
  const seen = { running: 0, most: 0, results: [] as number[] };
  const work = async (size: number, at: number): Promise<number> => {
    seen.most = Math.max(seen.most, ++seen.running);
    for (let turn = at; turn < sizes.length; turn++) await Promise.resolve();
    seen.running--;
    if (size === 0) throw new Error(`file ${at}`);
    return at;
  };

  const done = (async () => {
    for await (const [, result] of mapFiles(sizes, Number, work)) seen.results.push(result);
  })();
  return { done, seen };
}

describe("mapFiles", () => {
  it.each([
    { bytes: 1000, most: 32 },
    { bytes: 2 << 20, most: 4 },
    { bytes: 128 << 20, most: 1 },
  ])("works on $most files of $bytes bytes at once, and keeps their order", async (row) => {
    const sizes = Array.from({ length: 70 }, () => row.bytes);
    const { done, seen } = workOn(sizes);
    await done;
    expect(seen).toEqual({ running: 0, most: row.most, results: [...sizes.keys()] });
  });

  it("throws the error of the first file that fails, when no work is running", async () => {
    const { done, seen } = workOn([1, 0, 1, 0]);
    await expect(done).rejects.toThrow("file 1");
    expect(seen).toMatchObject({ running: 0, results: [0] });
  });
});
