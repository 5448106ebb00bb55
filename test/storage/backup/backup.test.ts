import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { planPruning, pruneBackups } from "../../../src/backups/restore/prune-backups.ts";
import { readCopy } from "../../../src/backups/restore/read-copy.ts";
import { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import { type Backup, listBackups, storedPath } from "../../../src/storage/backup/backup-folder.ts";
import { verifyFiles } from "../../../src/storage/backup/check-backup.ts";
import type { BackupSource } from "../../../src/storage/backup/copy-log.ts";
import { createBackup } from "../../../src/backups/create-backup.ts";
import { readContents, restoreLog } from "../../../src/storage/backup/restore-log.ts";
import { withFile } from "../../../src/storage/disk/file-system.ts";
import { listSegments } from "../../../src/storage/recovery/list.ts";
import { openLog } from "../log/support/log-bench.ts";
import { lines, verify, writtenDisk } from "../support/written-disk.ts";

import {
  backedUp,
  backUp,
  expectIntact,
  FOLDER,
  framesOfSource,
  NODES,
  nodeOn,
  openRestored,
  restore,
} from "../support/backup-bench.ts";

describe("a backup", () => {
  it("has the sealed segments, and restores to a new cluster with the same entries", async () => {
    const { disk, backup } = await backedUp();
    expect(backup.files.map(({ kind }) => kind)).toEqual(["segment", "segment"]);

    const { clusterId, end } = await restore(disk.mount(), backup);
    expect(end.index).toBe(backup.end.index);
    for (const { path } of NODES) expect(lines(await verify(disk, path))).toEqual([]);

    const [one, other] = [
      await openRestored(disk.mount()),
      await openRestored(disk.mount(), "new/n2"),
    ];
    expect(one.cluster?.clusterId).toBe(clusterId);
    expect(clusterId).not.toBe("c1");

    expect(one.frames.length).toBeGreaterThan(500);
    const source = await framesOfSource();
    expect(Buffer.compare(one.frames, source.subarray(0, one.frames.length))).toBe(0);
    expect(Buffer.compare(one.frames, other.frames)).toBe(0);
  });

  it("is refused in a folder that is used for something else", async () => {
    const source = await writtenDisk();
    const fileSystem = source.mount();
    await fileSystem.makeDirectory(`${FOLDER}/log`);
    await expect(backUp(fileSystem, [nodeOn(source)])).rejects.toThrow(
      "backup is not a backup folder (it has log)",
    );
  });

  it("can be restored up to any offset, with whole batches only", async () => {
    const { disk, backup } = await backedUp();
    const ends: number[] = [];
    for (let offset = 1; offset <= backup.end.offset; offset++) {
      const copy = disk.fork();
      const { end } = await restore(copy.mount(), backup, { offset: Offset(offset) });
      expect(lines(await verify(copy, "new/n1"))).toEqual([]);
      expect((await openRestored(copy.mount())).tail?.nextOffset).toBe(end.offset);
      ends.push(end.offset);
    }
    // The first batch has two records.
    expect(ends).toEqual([0, 2, 3, 4, 5]);
  });

  it("can be restored up to a time, but not to one before its first entry", async () => {
    const { disk, backup } = await backedUp();
    // All entries are stamped 1000.
    await expect(restore(disk.mount(), backup, { timestamp: 999 })).rejects.toThrow(
      "choose a later point, or an older backup",
    );
    const { end } = await restore(disk.mount(), backup, { timestamp: 1000 });
    expect(end.index).toBe(backup.end.index);
  });

  it("copies only segments that no earlier backup has", async () => {
    const source = await writtenDisk();
    const disk = new SimDisk();
    const first = await backUp(disk.mount(), [nodeOn(source)]);

    const { log, heard, data } = await openLog(source.mount());
    log.committed(log.tail.last.index);
    await heard.until(() => heard.sealed.length === 2);
    await data.close();
    source.kill();

    const second = await backUp(disk.mount(), [nodeOn(source)]);

    expect(second?.files).toHaveLength(4);
    expect(second?.files.slice(0, 2)).toEqual(first?.files);
    const added = second?.files.slice(2).reduce((sum, { bytes }) => sum + bytes, 0);
    expect(second?.newBytes).toBe(added);
    expect(second?.id).not.toBe(first?.id);

    expect((await backUp(disk.mount(), [nodeOn(source)]))?.newBytes).toBe(0);
  });

  it("takes a segment from another node if the first node's copy is corrupt", async () => {
    const corrupt = await writtenDisk();
    const [segment] = await listSegments(corrupt.mount(), "data");
    corrupt.flip(`data/log/${segment?.file}`, 200);
    const notes: string[] = [];
    const disk = new SimDisk();

    await expect(backUp(disk.mount(), [nodeOn(corrupt)])).rejects.toThrow(
      /no node has an intact copy: .* of n2 is corrupt at byte 0/,
    );
    disk.kill();
    expect((await listBackups(disk.mount(), FOLDER)).backups).toEqual([]);

    const sources = [nodeOn(corrupt), nodeOn(await writtenDisk(), "n3")] as const;
    const backup = await backUp(disk.mount(), sources, notes);
    expect(notes).toHaveLength(1);
    await expectIntact(disk.mount(), [backup as Backup]);
  });

  it("begins again when the node has deleted a segment since it was listed", async () => {
    const source = nodeOn(await writtenDisk());
    let lists = 0;
    const trimming: BackupSource = {
      ...source,
      segments: async () => (lists++, source.segments()),
      read: async (file, position) => (lists === 1 ? undefined : source.read(file, position)),
    };
    const disk = new SimDisk();
    await expectIntact(disk.mount(), [(await backUp(disk.mount(), [trimming])) as Backup]);
    expect(lists).toBe(2);
  });

  it("names a segment that only the remote store should have", async () => {
    const source = nodeOn(await writtenDisk());
    const lost: BackupSource = {
      ...source,
      segments: async () => (await source.segments()).map((one) => ({ ...one, state: "remote" })),
      read: async () => undefined,
    };
    await expect(backUp(new SimDisk().mount(), [lost])).rejects.toThrow(
      "no node provides the segment that begins with entry 1, which is only in remote storage",
    );
  });

  it("is refused in the folder of another cluster", async () => {
    const { disk } = await backedUp();
    const source = nodeOn(await writtenDisk());
    const options = { folder: FOLDER, clusterId: "c2", clusterVersion: 2, wallMs: 1, notes: [] };
    await expect(
      createBackup({
        ...options,
        fileSystem: disk.mount(),
        logs: [{ sources: async () => [source] }],
      }),
    ).rejects.toThrow("backup has backups of cluster c1, and this one is c2");
  });

  it("detects every flipped byte", async () => {
    const { disk, backup } = await backedUp();
    const names = (await disk.mount().list(`${FOLDER}/files`)) ?? [];
    expect(names).toHaveLength(2);

    for (const name of names) {
      const path = `${FOLDER}/files/${name}`;
      for (let byte = 0; byte < disk.readFile(path).length; byte += 13) {
        const copy = disk.fork();
        copy.flip(path, byte, 1 << (byte % 8));
        await expect(verifyFiles(copy.mount(), FOLDER, backup.files), `${byte}`).rejects.toThrow(
          path,
        );
        await expect(restore(copy.mount(), backup)).rejects.toThrow(path);
      }
    }

    const list = `${FOLDER}/${backup.id}.backup`;
    for (let byte = 0; byte < disk.readFile(list).length; byte += 7) {
      const copy = disk.fork();
      copy.flip(list, byte);
      const { backups, corrupt } = await listBackups(copy.mount(), FOLDER);
      // A flipped space between two values changes nothing.
      if (corrupt.length === 0) expect(backups).toEqual([backup]);
    }
  });
});

describe("a restore", () => {
  it("begins in a term that the old cluster has not reached since the backup", async () => {
    const { disk, backup } = await backedUp();
    await restore(disk.mount(), backup);
    const { tail, currentTerm } = await openRestored(disk.mount());
    expect(currentTerm).toBeGreaterThanOrEqual((tail?.last.term ?? 0) + 1000);
  });

  it("fails if a file becomes corrupt after it was verified", async () => {
    const { disk, backup } = await backedUp();
    const place = { fileSystem: disk.mount(), folder: FOLDER, verified: new Map() };
    const contents = await readContents(place, backup, undefined);
    disk.flip(storedPath(FOLDER, backup.files[0]!), 200);
    await expect(readCopy(place, backup, undefined)).rejects.toThrow(/^backup.files.* byte \d+/);
    const cluster = { clusterId: "c2", voters: [], formed: true };
    const target = { path: "new", cluster, clusterVersion: 2, entries: [] };
    await expect(restoreLog(place, contents, target)).rejects.toThrow("restore again");
  });

  it("changes nothing when a directory is not empty", async () => {
    const { disk, backup } = await backedUp();
    await disk.mount().makeDirectory("new/n2/log");
    await expect(restore(disk.mount(), backup)).rejects.toThrow("new/n2 is not empty (log)");
    expect(await disk.mount().list("new")).toEqual(["n2"]);
  });
});

describe("pruning", () => {
  it("deletes the files that no kept backup needs, but nothing in a dry run", async () => {
    const { disk, backup } = await backedUp();
    const fileSystem = disk.mount();
    const files = async () => (await fileSystem.list(`${FOLDER}/files`))?.length;
    const kept = await pruneBackups(fileSystem, FOLDER, (backups) => backups);
    expect(kept).toEqual({ backups: [], files: 0, bytes: 0 });
    const { paths, ...planned } = await planPruning(fileSystem, FOLDER, () => []);
    expect([paths.length, await files()]).toEqual([2, 2]);
    expect(await pruneBackups(fileSystem, FOLDER, () => [])).toEqual(planned);
    expect(planned.backups).toEqual([backup]);
    expect(await files()).toBe(0);
    expect(await listBackups(fileSystem, FOLDER)).toEqual({ backups: [], corrupt: [] });
  });

  it("keeps files that no backup has written", async () => {
    const disk = new SimDisk();
    const fileSystem = disk.mount();
    const names = ["film.part", "letter.txt"];
    await fileSystem.makeDirectory(`${FOLDER}/files`);
    for (const name of names) {
      await withFile(fileSystem, `${FOLDER}/files/${name}`, "create", (file) => file.sync());
    }
    const pruned = await pruneBackups(fileSystem, FOLDER, () => []);
    expect(pruned).toEqual({ backups: [], files: 0, bytes: 0 });
    await backUp(fileSystem, [nodeOn(await writtenDisk())]);
    await pruneBackups(fileSystem, FOLDER, () => []);
    expect(await fileSystem.list(`${FOLDER}/files`)).toEqual(names);
  });
});
