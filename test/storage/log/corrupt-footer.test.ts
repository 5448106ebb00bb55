import { describe, expect, it } from "vitest";
import { LogIndex } from "../../../src/common/brand.ts";
import { append, data, LOG, newDisk, openLog, other } from "./support/log-bench.ts";

/** Opens a log whose first segment is sealed, and then corrupts the footer of that segment. */
async function withCorruptFooter() {
  const disk = await newDisk();
  const written = await openLog(disk.mount());
  const first = [other("noop"), data(1), other("noop"), data(2)];
  const frames = append(written.log, 1, [...first, data(3, 1, 500), other("noop")]);
  await written.heard.until(() => written.heard.durable === frames.length);
  written.log.committed(LogIndex(frames.length));
  await written.heard.until(() => written.heard.sealed.length > 0);
  await written.data.close();
  disk.kill();

  const { heard, log } = await openLog(disk.mount());
  const [sealed] = log.segments();
  expect(sealed).toMatchObject({ state: "sealed", lastIndex: first.length });
  const path = `${LOG}/${sealed?.file}`;
  disk.flip(path, disk.readFile(path).length - 1);
  return {
    heard,
    corruptEntry: (index: number) => {
      const end = frames.slice(0, index).reduce((sum, { bytes }) => sum + bytes.length, 0);
      disk.flip(path, end - 1);
    },
    list: async () => {
      const listed: number[] = [];
      const leftOut: number[] = [];
      const found = log.nonDataFrames(LogIndex(1), (index) => void leftOut.push(index));
      for await (const { header } of found) listed.push(header.index);
      return { listed, leftOut };
    },
  };
}

describe("a sealed segment whose footer becomes corrupt while the log is open", () => {
  it("still lists its entries without records", async () => {
    const { heard, list } = await withCorruptFooter();
    expect(await list()).toEqual({ listed: [1, 3, 6], leftOut: [] });
    expect(heard.failures).toEqual([]);
  });

  it("reports such an entry as left out if it is corrupt too", async () => {
    const { corruptEntry, list } = await withCorruptFooter();
    corruptEntry(3);
    expect(await list()).toEqual({ listed: [1, 6], leftOut: [3] });
  });
});
