import { seededRandom } from "../../../src/common/platform.ts";
import { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import { type Backup } from "../../../src/storage/backup/backup-folder.ts";
import { readStoredLog, verifyFiles } from "../../../src/storage/backup/check-backup.ts";
import type { BackupSource } from "../../../src/storage/backup/copy-log.ts";
import { createBackup } from "../../../src/backups/create-backup.ts";
import { restoreBackup } from "../../../src/backups/restore/restore-backup.ts";
import type { RestorePoint } from "../../../src/storage/backup/restore-log.ts";
import { openDataDirectory } from "../../../src/storage/data-directory.ts";
import { type FileSystem, withFile } from "../../../src/storage/disk/file-system.ts";
import { readAt } from "../../../src/storage/disk/files.ts";
import { listSegments } from "../../../src/storage/recovery/list.ts";
import { Heard, openLog, readAll } from "../log/support/log-bench.ts";
import { writtenDisk } from "./written-disk.ts";

export const FOLDER = "backup";
export const NODES = ["n1", "n2"].map((nodeId) => ({ nodeId, path: `new/${nodeId}` }));

/** A node whose data directory lies on a simulated disk. Its files come in many small pieces. */
export function nodeOn(disk: SimDisk, nodeId = "n2"): BackupSource {
  const fileSystem = disk.mount();
  return {
    nodeId,
    logStartOffset: async () => 0,
    segments: () => listSegments(fileSystem, "data"),
    async read(file, position) {
      if (file.kind !== "segment") return undefined;
      const segments = await listSegments(fileSystem, "data");
      const found = segments.find(({ firstIndex }) => firstIndex === file.index);
      if (found === undefined) return undefined;
      const bytes = await withFile(fileSystem, `data/log/${found.file}`, "read", (log) =>
        readAt(log, position, 300),
      );
      return { totalBytes: found.bytes, bytes };
    },
  };
}

export function backUp(
  fileSystem: FileSystem,
  sources: readonly [BackupSource, ...BackupSource[]],
  notes: string[] = [],
): Promise<Backup | undefined> {
  return createBackup({
    fileSystem,
    folder: FOLDER,
    clusterId: "c1",
    clusterVersion: 2,
    logs: [{ sources: async () => sources }],
    wallMs: 1_000_000,
    notes,
  });
}

export async function backedUp(): Promise<{ disk: SimDisk; backup: Backup }> {
  const disk = new SimDisk();
  const backup = await backUp(disk.mount(), [nodeOn(await writtenDisk())]);
  if (backup === undefined) throw new Error("nothing was sealed");
  return { disk, backup };
}

export async function restore(fileSystem: FileSystem, backup: Backup, to?: RestorePoint) {
  const random = seededRandom(7);
  const place = { fileSystem, folder: FOLDER };
  const restored = await restoreBackup({ ...place, backups: [backup], to, nodes: NODES, random });
  return { clusterId: restored.clusterId, end: restored.logs[0].contents.end };
}

/** Starts a restored node as far as its log, and reads all frames. */
export async function openRestored(fileSystem: FileSystem, path = "new/n1") {
  const data = await openDataDirectory(fileSystem, path, {
    nodeId: path.slice(-2),
    random: seededRandom(3),
    space: { lowBytes: 0, reserveBytes: 0 },
  });
  const { cluster } = data.identity.current;
  const { currentTerm } = data.hardState.current;
  if (cluster === undefined) {
    return { cluster, currentTerm, tail: undefined, frames: Buffer.alloc(0) };
  }
  const log = await data.openLog(new Heard());
  const frames = await readAll(log);
  const { tail } = log;
  await data.close();
  return { cluster, currentTerm, tail, frames };
}

export async function framesOfSource(): Promise<Buffer> {
  const opened = await openLog((await writtenDisk()).mount());
  return readAll(opened.log);
}

export async function expectIntact(
  fileSystem: FileSystem,
  backups: readonly Backup[],
): Promise<void> {
  for (const backup of backups) {
    await verifyFiles(fileSystem, FOLDER, backup.files);
    await readStoredLog(fileSystem, FOLDER, backup);
  }
}
