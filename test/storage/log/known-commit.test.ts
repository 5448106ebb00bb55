import { describe, expect, it } from "vitest";
import { LogIndex, Term } from "../../../src/common/brand.ts";
import { INDEX_ENTRY_BYTES, INDEX_HEADER_BYTES } from "../../../src/storage/log/index-entry.ts";
import { append, data, LARGE_SEGMENTS, LOG, newDisk, openLog } from "./support/log-bench.ts";

const INDEX = `${LOG}/00000000000000000000.index`;

/** Writes entries as one group, which is committed before or after that write. */
async function written(count: number, committed?: "before" | "after") {
  const disk = await newDisk();
  const opened = await openLog(disk.mount());
  const { log, heard } = opened;
  const inputs = Array.from({ length: count }, (_, at) => data(at));
  append(log, 1, inputs, LARGE_SEGMENTS);
  if (committed === "before") log.committed(LogIndex(count));
  await heard.until(() => log.durable === count);
  if (committed === "after") log.committed(LogIndex(count));
  const reopen = async () => {
    disk.kill();
    return (await openLog(disk.mount())).log;
  };
  return { ...opened, disk, reopen };
}

describe("the known commit", () => {
  it("survives a kill in the index file, and forbids a cut", async () => {
    const first = await written(9, "before");
    expect(first.log.saveCommit()).toBeUndefined();
    const log = await first.reopen();
    expect(() => log.truncateSuffix(LogIndex(9))).toThrow(/committed/);
  });

  it("survives a shutdown although no index entry has it", async () => {
    const first = await written(9, "after");
    await first.data.close();
    expect((await first.reopen()).knownCommit).toBe(9);
  });

  it("ignores a saved entry that the log does not have", async () => {
    const first = await written(9);
    await first.data.hardState.update({ committed: { index: LogIndex(5), term: Term(2) } });
    expect((await first.reopen()).knownCommit).toBe(0);
  });

  it("ends where the rescue of an earlier release has cut the log", async () => {
    const [long, rescued] = [await written(9, "before"), await written(5)];
    const kept = long.disk.readPart(INDEX, 0, INDEX_HEADER_BYTES + 4 * INDEX_ENTRY_BYTES);
    rescued.disk.patch(INDEX, 0, kept);
    const log = await rescued.reopen();
    expect([log.tail.last.index, log.knownCommit]).toEqual([5, 4]);
  });
});
