import { FatalError, LogError } from "../../common/errors.ts";
import { checkTopicName, cipherOf, DEFAULT_LOG, type NamedLog } from "../../common/log-id.ts";
import { partitionName } from "../../common/partition-name.ts";
import { sizeText } from "../../common/text/event-text.ts";
import {
  type Backup,
  backupId,
  type BackupLog,
  prepareFolder,
} from "../../storage/backup/backup-folder.ts";
import { type BackupSource, type BackupSources, copyLog } from "../../storage/backup/copy-log.ts";
import { withoutFiles } from "../create-backup.ts";
import type { BackupPlace } from "../../storage/backup/restore-log.ts";
import { allSegments } from "../../wire/answers/segment-pages.ts";
import { planTopic } from "../restore/restore-plan.ts";
import {
  addLog,
  type AddedLog,
  type AddOptions,
  checkLog,
  type ListedReader,
  offsetsOf,
  presentPartitions,
} from "./add-log.ts";
import { runningReaders } from "./readers.ts";
import { askAbout, retryStep, type TargetCluster } from "./target-cluster.ts";
import { digestOf, encodeOutline } from "./upload.ts";

export interface CopyOneOptions extends AddOptions, BackupPlace {
  /** The partitions of the log that is copied. */
  readonly partitions: readonly [NamedLog, ...NamedLog[]];
  /** Rolls the active segment of a partition, and finds the nodes that have sealed it. */
  readonly sourcesOf: (partition: NamedLog) => Promise<BackupSources>;
}

/** A partition as it is now. */
interface Extent {
  readonly firstOffset: number;
  readonly nextOffset: number;
  readonly bytes: number;
}

/**
 * Copies a log with all its partitions to the name `name`. It backs the log up into `folder`, and
 * restores that backup. A dry run writes nothing there.
 * @throws LogError if the cluster refuses the log
 */
export async function copyOneLog(options: CopyOneOptions): Promise<AddedLog> {
  const { cluster, dryRun = false, keepAll = false, name, partitions } = options;
  const { withoutReaders = false } = options;
  // So a repeated command accepts its own copy, but not once the original has more records.
  const tokenOf = (ends: readonly number[]): string =>
    digestOf("copy", name, keepAll, withoutReaders, partitions[0].id, ends);

  const extents: Extent[] = [];
  for (const partition of partitions) extents.push(await extentOf(cluster, partition));
  const token = tokenOf(extents.map(({ nextOffset }) => nextOffset));
  const sizes = extents.map(({ bytes }) => bytes);
  const { id } = await checkLog(
    cluster,
    encodeOutline({ name: checkTopicName(name), token, sizes }),
  );
  if (id !== undefined) {
    const present = await presentPartitions(cluster, name);
    return { outcome: "unchanged", id, partitions: present, readers: [], notes: [] };
  }

  const totalBytes = extents.reduce((sum, { bytes }) => sum + bytes, 0);
  await requireRoom(options, totalBytes);

  const notes: string[] = [];
  if (dryRun) {
    const expected = extents.map(({ firstOffset, nextOffset }, at) => {
      const own = partitionName(name, at, partitions.length);
      return { name: own, firstOffset, nextOffset, missing: [] };
    });
    const readers = await expectedReaders(options, notes);
    return { outcome: "planned", id, partitions: expected, readers, notes };
  }

  const backup = await backUp(options, totalBytes, notes);

  options.onProgress?.({ step: "verifying" });
  const planned = await planTopic({ ...options, backups: [backup], log: partitions[0].name });
  const { corruption } = planned.find((log) => log.corruption !== undefined) ?? {};
  if (corruption !== undefined) throw new FatalError("corruption", corruption);

  // The retention of a busy log deletes records all the time, and its copy may do the same.
  const goneTo: number[] = [];
  for (const partition of partitions) {
    goneTo.push((await offsetsOf(cluster, partition)).firstOffset);
  }

  const added = await addLog(options, {
    ...options,
    partitions: planned,
    token: tokenOf(planned.map(({ contents }) => contents.end.offset)),
    // Nobody runs the copy of such a reader, so it would keep its source's records for ever.
    keepsReaderOf: () => false,
    goneTo,
    otherLogs: [],
  });

  // What the original has deleted while its files were fetched is not missing from its copy.
  const whole = added.partitions.map((partition) => ({ ...partition, missing: [] }));
  return { ...added, partitions: whole, notes: [...notes, ...added.notes] };
}

async function requireRoom({ fileSystem, folder }: BackupPlace, bytes: number): Promise<void> {
  const { freeBytes } = await fileSystem.freeSpace(folder);
  if (freeBytes >= bytes) return;
  const message = `${folder} has ${sizeText(freeBytes)} free, and the log has ${sizeText(bytes)}`;
  throw new LogError("STORAGE_FULL", message, { hint: "choose another --temp-dir" });
}

async function extentOf(cluster: TargetCluster, partition: NamedLog): Promise<Extent> {
  const offsets = await offsetsOf(cluster, partition);
  const { segments } = await allSegments((page) => askAbout(cluster, partition, "Segments", page));
  return { ...offsets, bytes: segments.reduce((sum, segment) => sum + segment.bytes, 0) };
}

/** Returns the readers that the original stores for itself, as its copy would have them. */
async function expectedReaders(
  { cluster, name, partitions, withoutReaders }: CopyOneOptions,
  notes: string[],
): Promise<readonly ListedReader[]> {
  const state = withoutReaders === true ? "dropped" : "kept";
  const readers: ListedReader[] = [];
  for (const [at, log] of partitions.entries()) {
    const source = partitionName(name, at, partitions.length);
    for (const { sourceId: _, ...reader } of await runningReaders(
      cluster,
      [log],
      [log.id],
      notes,
    )) {
      readers.push({ ...reader, state, source, storedIn: source });
    }
  }
  return readers;
}

/** Copies the files of the partitions, and returns a backup that has only these logs. */
async function backUp(
  { cluster, fileSystem, folder, onProgress, partitions, sourcesOf, wallMs }: CopyOneOptions,
  totalBytes: number,
  notes: string[],
): Promise<Backup> {
  let doneBytes = 0;
  const counted = (source: BackupSource): BackupSource => ({
    nodeId: source.nodeId,
    ...(source.rolledAt !== undefined && { rolledAt: source.rolledAt }),
    logStartOffset: () => source.logStartOffset(),
    segments: () => source.segments(),
    async read(file, position) {
      const piece = await source.read(file, position);
      doneBytes = Math.min(totalBytes, doneBytes + (piece?.bytes.length ?? 0));
      onProgress?.({ step: "fetching", doneBytes, totalBytes });
      return piece;
    },
  });

  await prepareFolder(fileSystem, folder);
  const logs: (BackupLog & NamedLog)[] = [];
  for (const partition of partitions) {
    const { id, name } = partition;
    const copied = await retryStep(cluster, async () => {
      const [first, ...others] = await sourcesOf(partition);
      const sources = [counted(first), ...others.map(counted)] as const;
      const found = await copyLog({ fileSystem, folder, name, notes, sources });
      if (found !== undefined) return found;
      throw new LogError("UNAVAILABLE", `the log ${name} has no sealed segment`);
    });
    logs.push({ id, name, ...cipherOf(partition), ...copied });
  }

  return {
    id: backupId(wallMs),
    madeAt: wallMs,
    clusterId: cluster.clusterId,
    clusterVersion: 0,
    ...withoutFiles(),
    logs,
    missing: [{ ...DEFAULT_LOG, why: "a copy does not need it" }],
  };
}
