import { FatalError, LogError } from "../../common/errors.ts";
import { type NamedLog, sequenceOf } from "../../common/log-id.ts";
import type { FileSystem } from "../disk/file-system.ts";
import {
  type Backup,
  backupId,
  type BackupLog,
  listBackups,
  prepareFolder,
  writeBackup,
} from "./backup-folder.ts";
import { type BackupSources, copyLog } from "./copy-log.ts";

export interface LogToCopy {
  /** Absent: the default log. */
  readonly named?: NamedLog | undefined;
  /** The logs that its groups read: their ids, and "" for the default log. */
  readonly reads?: readonly string[];
  /**
   * Ends the active segment, and finds the nodes that have sealed it. Called when it is this log's
   * turn. @throws LogError LOG_NOT_FOUND when the log is deleted
   */
  sources(): Promise<BackupSources>;
}

interface CreateOptions {
  readonly fileSystem: FileSystem;
  readonly folder: string;
  readonly clusterId: string;
  readonly clusterVersion: number;
  /** All that the cluster has, the default log among them. */
  readonly logs: readonly LogToCopy[];
  readonly wallMs: number;
  /** Receives one sentence for each corrupt file of a node, and each log that is left out. */
  readonly notes: string[];
}

/**
 * Copies the logs into `folder`, one after the other. The backup exists once its list is written,
 * after all its files are synced.
 * @returns absent: the default log has no sealed segment and no snapshot yet
 * @throws FatalError("config") when the folder belongs to another cluster, FatalError("corruption")
 *   when no node has an intact copy of a file
 */
export async function createBackup(options: CreateOptions): Promise<Backup | undefined> {
  const { fileSystem, folder, clusterId, clusterVersion, wallMs } = options;
  await fileSystem.makeDirectory(folder);
  const lock = await fileSystem.lock(folder);
  try {
    await prepareFolder(fileSystem, folder);
    const { backups } = await listBackups(fileSystem, folder);
    const other = backups.find((backup) => backup.clusterId !== clusterId);
    if (other !== undefined)
      throw new FatalError(
        "config",
        `${folder} has backups of cluster ${other.clusterId}, and this one is ${clusterId}: ` +
          "use a folder of its own for each cluster",
      );
    const copied = await copyAll(options);
    if (copied === undefined) return undefined;
    const taken = new Set(backups.map(({ id }) => id));
    let madeAt = wallMs;
    while (taken.has(backupId(madeAt))) madeAt += 1000;
    const backup = { id: backupId(madeAt), madeAt, clusterId, clusterVersion, ...copied };
    await writeBackup(fileSystem, folder, backup);
    return backup;
  } finally {
    await lock.release();
  }
}

async function copyAll(
  options: CreateOptions,
): Promise<(BackupLog & Pick<Backup, "logs">) | undefined> {
  let defaultLog: BackupLog | undefined;
  const logs: (BackupLog & NamedLog)[] = [];
  for (const log of outputsFirst(options.logs)) {
    const { named } = log;
    if (named === undefined)
      defaultLog = await copyLog({ ...options, sources: await log.sources() });
    else logs.push(...(await copyNamed(options, log, named)));
  }
  logs.sort((one, other) => sequenceOf(one.id) - sequenceOf(other.id));
  return defaultLog && { ...defaultLog, ...(logs.length > 0 && { logs }) };
}

/** @returns nothing if the log is deleted meanwhile */
async function copyNamed(
  options: CreateOptions,
  log: LogToCopy,
  { id, name }: NamedLog,
): Promise<readonly (BackupLog & NamedLog)[]> {
  try {
    const copied = await copyLog({ ...options, name, sources: await log.sources() });
    if (copied !== undefined) return [{ id, name, ...copied }];
    throw new LogError("UNAVAILABLE", `the log ${name} has no sealed segment`, {
      hint: "try again",
    });
  } catch (thrown) {
    if (!(thrown instanceof LogError) || thrown.code !== "LOG_NOT_FOUND") throw thrown;
    options.notes.push(`the log ${name} was deleted meanwhile, and is not in this backup`);
    return [];
  }
}

/**
 * A log comes before those that its groups read. A source that is copied later has every record
 * that such a group has passed. Logs that read each other have no such order.
 */
function outputsFirst(logs: readonly LogToCopy[]): readonly LogToCopy[] {
  const ordered: LogToCopy[] = [];
  const seen = new Set<LogToCopy>();
  const place = (log: LogToCopy): void => {
    if (seen.has(log)) return;
    seen.add(log);
    for (const output of logs) if (output.reads?.includes(log.named?.id ?? "")) place(output);
    ordered.push(log);
  };
  for (const log of logs) place(log);
  return ordered;
}
