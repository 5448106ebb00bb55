import { describe, expect, it } from "vitest";
import type { File, FileSystem } from "../../../src/storage/disk/file-system.ts";
import { sharedDisk } from "../../../src/storage/disk/shared-disk.ts";
import { turns } from "../../support/until.ts";

const BYTES = [new Uint8Array(1)];

/** A disk that notes which files are open, and whose syncs wait for `synced`. */
function diskBench(maxOpenFiles: number) {
  const bench = {
    open: new Set<string>(),
    syncs: [] as string[],
    synced: Promise.resolve(),
    closeFails: false,
  };
  const open = async (path: string): Promise<Partial<File>> => {
    expect(bench.open).not.toContain(path);
    bench.open.add(path);
    const sync = async () => {
      expect(bench.open).toContain(path);
      bench.syncs.push(path);
      await bench.synced;
    };
    const close = async () => {
      bench.open.delete(path);
      if (bench.closeFails) throw new Error(`cannot close ${path}`);
    };
    return { path, write: async () => undefined, writeAndSync: sync, sync, close };
  };
  const disk = sharedDisk({ open } as unknown as FileSystem, maxOpenFiles);
  const keep = async (...paths: string[]) => {
    const files: File[] = [];
    for (const path of paths) files.push(await disk.open(path, "create", "synced"));
    await turns(1);
    return files;
  };
  return Object.assign(bench, { disk, keep });
}

describe("the disk that named logs share", () => {
  it("runs four syncs at once, and syncs votes first", async () => {
    const bench = diskBench(100);
    const files = await bench.keep(..."abcdef", "1/hard-state.0", "2/disks.1");
    const end = Promise.withResolvers<void>();
    bench.synced = end.promise;
    const writes = files.map((file) => file.writeAndSync(BYTES, 0));
    await turns(1);
    expect(bench.syncs).toEqual([..."abcd"]);
    end.resolve();
    await Promise.all(writes);
    expect(bench.syncs).toEqual([..."abcd", "1/hard-state.0", "2/disks.1", ..."ef"]);
  });

  it("keeps the most recently used files open, and reopens the others", async () => {
    const bench = diskBench(2);
    const files = await bench.keep(..."abc");
    expect([...bench.open]).toEqual([..."bc"]);
    await files[0].writeAndSync(BYTES, 0);
    await turns(1);
    expect([...bench.open]).toEqual([..."ca"]);
    for (const file of files) await file.close();
    expect([...bench.open]).toEqual([]);
  });

  it("never closes a file that has unsynced bytes or is open only briefly", async () => {
    const bench = diskBench(1);
    await bench.disk.open("renamed soon", "create");
    const [unsynced] = await bench.keep("unsynced");
    await unsynced.write(BYTES, 0);
    await bench.keep("a");
    expect([...bench.open]).toEqual(["renamed soon", "unsynced"]);
    await unsynced.sync();
    await bench.keep("b");
    expect([...bench.open]).toEqual(["renamed soon", "b"]);
  });

  it("reports a failure to close with the next call", async () => {
    const bench = diskBench(1);
    bench.closeFails = true;
    const [first] = await bench.keep("a", "b");
    await expect(first.writeAndSync(BYTES, 0)).rejects.toThrow("cannot close a");
  });
});
