import { describe, expect, it } from "vitest";
import { LogIndex } from "../../../src/common/brand.ts";
import type { Frame } from "../../../src/common/frame.ts";
import type { FileSystem } from "../../../src/storage/disk/file-system.ts";
import {
  append,
  bytesOf,
  data,
  LARGE_SEGMENTS,
  newDisk,
  openLog,
  readAll,
} from "./support/log-bench.ts";

/** Makes each write of frames wait for `meanwhile` before the disk reads its bytes. */
function withSlowFrames(fileSystem: FileSystem, meanwhile: () => Promise<void> | void): FileSystem {
  const open = fileSystem.open.bind(fileSystem);
  fileSystem.open = async (path, mode) => {
    const file = await open(path, mode);
    const writeAndSync = file.writeAndSync.bind(file);
    if (path.endsWith(".log")) {
      file.writeAndSync = async (...given) => {
        await Promise.resolve();
        await meanwhile();
        return writeAndSync(...given);
      };
    }
    return file;
  };
  return fileSystem;
}

describe("entries that arrive during a write", () => {
  it("do not reuse the memory of the frames that are being written", async () => {
    const disk = await newDisk();
    const frames: Frame[] = [];
    const appendMore = (): void => {
      for (let left = frames.length < 400 ? 100 : 0; left > 0; left--) {
        frames.push(...append(log, 1, [data(frames.length)], LARGE_SEGMENTS));
      }
    };
    const fileSystem = withSlowFrames(disk.mount(), appendMore);
    const { heard, log } = await openLog(fileSystem, undefined, undefined, 4096);
    appendMore();
    await heard.until(() => heard.durable === 400);
    disk.kill();
    expect(await readAll((await openLog(disk.mount())).log)).toEqual(bytesOf(frames));
  });

  it("are not recorded as committed before they are synced", async () => {
    const disk = await newDisk();
    const fileSystem = withSlowFrames(disk.mount(), async () => {
      if (log.tail.last.index > 1) await new Promise(() => undefined);
      append(log, 1, [data(2), data(3)], LARGE_SEGMENTS);
      log.committed(LogIndex(3));
    });
    const { heard, log } = await openLog(fileSystem);
    append(log, 1, [data(1)], LARGE_SEGMENTS);
    await heard.until(() => heard.durable === 1);
    disk.kill();
    const again = (await openLog(disk.mount())).log;
    expect([again.tail.last.index, again.knownCommit, again.corrupt]).toEqual([1, 1, []]);
  });
});
