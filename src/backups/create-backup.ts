import { FatalError, LogError } from "../common/errors.ts";
import {
  cipherOf,
  DEFAULT_LOG,
  isDefaultLog,
  type LogRef,
  type NamedLog,
} from "../common/log-id.ts";
import { byCreation, topicOf } from "../common/topics.ts";
import type { FileSystem } from "../storage/disk/file-system.ts";
import {
  type Backup,
  backupId,
  type BackupLog,
  listBackups,
  LOG_BEGIN,
  logsOf,
  type MissingLog,
  prepareFolder,
  writeBackup,
} from "../storage/backup/backup-folder.ts";
import {
  type BackupSources,
  copyLog,
  type CopyProgress,
  isFaultOfLog,
} from "../storage/backup/copy-log.ts";
import { mayFollow } from "./restore/histories.ts";

export interface LogToCopy {
  /** If omitted, this is the default log. */
  readonly logRef?: LogRef | undefined;
  /** The ids of the sources of this log's groups and queues, and of the logs for dead letters. */
  readonly refersTo?: readonly string[];
  /**
   * Rolls the active segment and finds the nodes that have sealed it. The backup calls this just
   * before it copies the log.
   * @throws LogError LOG_NOT_FOUND if the log has been deleted
   */
  sources(): Promise<BackupSources>;
}

interface CreateOptions {
  readonly fileSystem: FileSystem;
  readonly folder: string;
  /** Called when the folder has proved to be one for backups, before any record is in it. */
  readonly prepared?: () => Promise<void>;
  readonly clusterId: string;
  readonly clusterVersion: number;
  /** All logs of the cluster, including the default log. */
  readonly logs: readonly LogToCopy[];
  readonly wallMs: number;
  /** The time on the cluster's clock before `logs` were listed, if it is known. */
  readonly clusterTime?: number | undefined;
  /** Receives one sentence for each corrupt file of a node, and each log that is left out. */
  readonly notes: string[];
  readonly onProgress?: (progress: CopyProgress) => void;
}

/**
 * Copies the logs into `folder`, one after the other. The backup exists once its list is written,
 * which happens after all its files are synced. A log that cannot be copied is named in `missing`.
 * @returns Undefined if the default log has no sealed segment and no snapshot yet.
 * @throws FatalError("config") if the folder belongs to another cluster, or this one was set back
 * @throws the error of the first log if no log can be copied
 */
export async function createBackup(options: CreateOptions): Promise<Backup | undefined> {
  const { fileSystem, folder, clusterId, clusterVersion, wallMs } = options;
  await fileSystem.makeDirectory(folder);
  await using _lock = await fileSystem.lock(folder);

  await prepareFolder(fileSystem, folder);
  await options.prepared?.();

  const { backups } = await listBackups(fileSystem, folder);
  const other = backups.find((backup) => backup.clusterId !== clusterId);
  if (other !== undefined) {
    throw new FatalError(
      "config",
      `${folder} has backups of cluster ${other.clusterId}, and this one is ${clusterId}: ` +
        "use a folder of its own for each cluster",
    );
  }

  const copied = await copyAll(options, backups.at(-1));
  if (copied === undefined) return undefined;

  const taken = new Set(backups.map(({ id }) => id));
  let namedAt = wallMs;
  while (taken.has(backupId(namedAt))) namedAt += 1000;
  const times = { madeAt: wallMs, clusterTime: options.clusterTime };
  const backup = { id: backupId(namedAt), ...times, clusterId, clusterVersion, ...copied };

  await refuseIfSetBack(options, backup, backups);
  await writeBackup(fileSystem, folder, backup);
  return backup;
}

/**
 * `prune` and `restore` take a longer copy of a log for the successor of a shorter one. After a
 * cluster was set back, the earlier backups have records that no later backup replaces.
 */
async function refuseIfSetBack(
  { fileSystem, folder }: CreateOptions,
  backup: Backup,
  earlier: readonly Backup[],
): Promise<void> {
  const copies = new Map(logsOf(backup).map((log) => [log.id, log]));
  for (const other of earlier) {
    for (const before of logsOf(other)) {
      const copy = copies.get(before.id);
      if (copy === undefined || (await mayFollow({ fileSystem, folder }, copy, before))) continue;
      throw new FatalError(
        "config",
        `the backup ${other.id} in ${folder} has entries of the log ` +
          `${before.name ?? DEFAULT_LOG.name} that the cluster lacks, so it may run on old ` +
          "copies of its disks: no backup was made; next: keep this folder, and use a new folder",
      );
    }
  }
}

async function copyAll(
  options: CreateOptions,
  previous: Backup | undefined,
): Promise<(BackupLog & Pick<Backup, "logs" | "missing" | "deleted">) | undefined> {
  let defaultLog: BackupLog | undefined;
  const copies: (BackupLog & NamedLog)[] = [];
  const failures: MissingLog[] = [];
  const deletedTopics = new Set<string>();
  const exists = ({ name }: LogRef) => !deletedTopics.has(topicOf(name));
  let firstError: unknown;

  for (const log of outputsFirst(options.logs)) {
    const { logRef = DEFAULT_LOG } = log;
    try {
      if (isDefaultLog(logRef)) {
        defaultLog = await copyLog({ ...options, sources: await log.sources() });
        // A default log that lists other logs cannot be empty.
        if (defaultLog === undefined && options.logs.length > 1) throw notSealed(logRef.name);
      } else if (exists(logRef)) {
        const copied = await copyNamed(options, log, logRef);
        if (copied === undefined) deletedTopics.add(topicOf(logRef.name));
        else copies.push(copied);
      }
    } catch (thrown) {
      if (!isFaultOfLog(thrown)) throw thrown;
      firstError ??= thrown;
      failures.push({ ...logRef, why: thrown.message });
    }
  }

  // A topic that was deleted during the backup is left out entirely. Otherwise the partitions that
  // were already copied would be restored as a smaller topic.
  const logs = copies.filter(exists).sort(byCreation);
  const missing = failures.filter(exists);
  const deleted = options.logs.flatMap(({ logRef }) =>
    logRef && !exists(logRef) ? logRef.id : [],
  );
  const deletions = deleted.length > 0 && { deleted };

  if (missing.length === 0) {
    return defaultLog && { ...defaultLog, ...(logs.length > 0 && { logs }), ...deletions };
  }

  if (defaultLog === undefined && logs.length === 0) {
    if (options.logs.length > 1) {
      for (const { name, why } of missing) {
        options.notes.push(`the log ${name} is not copied: ${why}`);
      }
    }
    throw firstError;
  }
  return { ...(defaultLog ?? withoutFiles(previous)), logs, missing, ...deletions };
}

function notSealed(name: string): LogError {
  return new LogError("UNAVAILABLE", `the log ${name} has no sealed segment`, {
    hint: "try again",
  });
}

/** Returns the placeholder for the default log in a backup that lacks it. */
export function withoutFiles(previous?: Backup): BackupLog {
  const end = { ...LOG_BEGIN, index: (previous?.end ?? LOG_BEGIN).index };
  return { nodeId: "-", start: end, end, newBytes: 0, files: [] };
}

/**
 * Copies one named log into the backup. Returns undefined if the log has been deleted meanwhile.
 */
async function copyNamed(
  options: CreateOptions,
  log: LogToCopy,
  logRef: NamedLog,
): Promise<(BackupLog & NamedLog) | undefined> {
  const { id, name } = logRef;
  try {
    const copied = await copyLog({ ...options, name, sources: await log.sources() });
    if (copied !== undefined) return { id, name, ...cipherOf(logRef), ...copied };
    throw notSealed(name);
  } catch (thrown) {
    if (!(thrown instanceof LogError) || thrown.code !== "LOG_NOT_FOUND") throw thrown;
    options.notes.push(`the log ${topicOf(name)} was deleted meanwhile, and is not in this backup`);
    return undefined;
  }
}

/**
 * Orders the logs so that each comes before the logs to which it refers. Because those are copied
 * later, their copies have every record that its groups and queues have passed, and every dead
 * letter. No such order exists for logs that refer to each other.
 */
function outputsFirst(logs: readonly LogToCopy[]): readonly LogToCopy[] {
  const ordered: LogToCopy[] = [];
  const seen = new Set<LogToCopy>();

  const place = (log: LogToCopy): void => {
    if (seen.has(log)) return;
    seen.add(log);
    for (const output of logs) {
      if (output.refersTo?.includes((log.logRef ?? DEFAULT_LOG).id)) place(output);
    }
    ordered.push(log);
  };

  for (const log of logs) place(log);
  return ordered;
}
