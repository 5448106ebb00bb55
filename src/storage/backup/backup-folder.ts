import { createHash } from "node:crypto";
import { LogIndex, Offset } from "../../common/brand.ts";
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { FatalError } from "../../common/errors.ts";
import { timeText } from "../../common/text/event-text.ts";
import {
  cipherOf,
  DEFAULT_LOG,
  DEFAULT_LOG_NAME,
  isDefaultLog,
  isLogId,
  type NamedLog,
} from "../../common/log-id.ts";
import { isCount, isPlainObject, isText, type JsonFields } from "../../common/json-fields.ts";
import { MAX_CHECKPOINT_BYTES } from "../../common/limits.ts";
import {
  isStoredLogName,
  type StoredName,
  storedName,
  withPartitionNames,
} from "../../common/stored-name.ts";
import { groupByKey, versionForLogs } from "../../common/topics.ts";
import { isCompactedName, manifestIndex } from "../compaction/manifest.ts";
import { type File, type FileSystem, ioError, withFile } from "../disk/file-system.ts";
import { readWhole, removeIfPresent, replaceFile } from "../disk/files.ts";
import { join, LOCK_FILE } from "../disk/layout.ts";
import type { FooterSummary } from "../log/sealed-segment.ts";
import { parseSegmentFileName } from "../log/segment-files.ts";
import { parseCheckpointName } from "../snapshots/checkpoint-file.ts";

/**
 * A folder with the backups of one cluster:
 *
 * ```
 * 20260131T120000Z.backup    one backup: the list of its files, written last
 * files/                     the files of all backups, each stored once
 * ```
 *
 * A `.backup` file is JSON: `{sha256, backup}`, where `sha256` is that of `backup` as compact JSON.
 */
const FILES = "files";
/** The names in a backup folder, as patterns of a shell. */
export const BACKUP_PATTERNS: readonly string[] = [FILES, "*.backup", `${LOCK_FILE}*`];
const BACKUP_NAME = /^(\d{8}T\d{6}Z)\.backup$/;
const UNFINISHED = ".part";
const FIRST_VERSION = 1;
/**
 * The version of a backup with named logs. A program that knows only the default log must not
 * mistake that log for the whole backup.
 */
const VERSION_WITH_LOGS = 2;
/**
 * The version of a backup that lacks a log. A program that does not know `missing` must not mistake
 * the backup for a complete one.
 */
const VERSION_INCOMPLETE = 3;
/**
 * The format version of a backup that has partitions, log names that only Kafka's rules allow, or
 * more than 100 logs. An older release refuses this version as unknown. If such a backup had a
 * lower version, an older release would call it corrupt, or restore only some of its logs.
 */
const VERSION_WITH_TOPICS = 4;
/**
 * The version of a backup in which a log has a `cipherId`. An older release would restore that log
 * without it, and could not decrypt it.
 */
const VERSION_WITH_CIPHERS = 5;

/** One file of a backup. */
export interface BackupFile {
  readonly kind: "segment" | "checkpoint" | "manifest" | "compacted";
  readonly name: string;
  readonly bytes: number;
  /**
   * The SHA-256 in hex. For a segment it covers the frames, as in the footer. For other files it
   * covers the whole file.
   */
  readonly sha256: string;
}

/** A position in the log, just after the entry with this index. */
export interface BackupPosition {
  readonly index: LogIndex;
  /** The offset of the next record. */
  readonly offset: Offset;
  readonly timestamp: number;
}

export const LOG_BEGIN: BackupPosition = { index: LogIndex(0), offset: Offset(0), timestamp: 0 };

export function endOf({ lastIndex, nextOffset, lastTimestamp }: FooterSummary): BackupPosition {
  return { index: lastIndex, offset: nextOffset, timestamp: lastTimestamp };
}

/**
 * One log in a backup. It holds the entries after `start`, and a snapshot for any entries before.
 */
export interface BackupLog {
  /** The node whose files were copied. */
  readonly nodeId: string;
  /** A restore can end anywhere between `start` and `end`. */
  readonly start: BackupPosition;
  readonly end: BackupPosition;
  /**
   * The log start offset when the files were copied. A trim after `end` may have moved it. Releases
   * up to 0.4.0 did not record it.
   */
  readonly logStartOffset?: number | undefined;
  /** The time of the last record, or null without records. Releases up to 0.12.0 omit it. */
  readonly lastRecordAt?: number | null | undefined;
  /** Set if a program builds its state from this log. Releases up to 0.12.0 omit it. */
  readonly hasStateMachine?: true | undefined;
  /** The number of bytes that this backup has written, because the folder lacked them. */
  readonly newBytes: number;
  /** The files of the snapshot, if there is one, followed by the segments, oldest first. */
  readonly files: readonly BackupFile[];
}

/** One backup. It holds the default log and the named logs that existed when the backup began. */
export interface Backup extends BackupLog {
  /** The time at which the backup was made, as written in its file name. */
  readonly id: string;
  /** The time at which copying began, in milliseconds since 1970. */
  readonly madeAt: number;
  /** The same moment on the cluster's clock. Nodes of releases up to 0.4.0 do not tell it. */
  readonly clusterTime?: number | undefined;
  readonly clusterId: string;
  readonly clusterVersion: number;
  /** The named logs in the order of their creation. Omitted if there are none. */
  readonly logs?: readonly (BackupLog & NamedLog)[];
  /**
   * The logs that could not be copied. Omitted if the backup is complete. If the default log is
   * missing, the backup's own fields name no files, and `end.index` only keeps the backups in
   * order.
   */
  readonly missing?: readonly MissingLog[];
  /** The ids of the logs that were deleted during the backup. Releases up to 0.4.0 omit it. */
  readonly deleted?: readonly string[];
}

/** A log that a backup lacks. The id of the default log is "". */
export interface MissingLog extends NamedLog {
  readonly why: string;
}

/** Returns the logs that a backup holds, with the default log first. */
export function logsOf(backup: Backup): readonly (BackupLog & Partial<NamedLog>)[] {
  const { nodeId, start, end, logStartOffset, newBytes, files, logs = [] } = backup;
  const { hasStateMachine, lastRecordAt } = backup;
  const own = {
    nodeId,
    start,
    end,
    logStartOffset,
    lastRecordAt,
    hasStateMachine,
    newBytes,
    files,
  };
  return lacks(backup, "") ? logs : [own, ...logs];
}

/** Returns the backup's copy of the log with this id. The id of the default log is "". */
export function logOf(backup: Backup, id: string): BackupLog | undefined {
  return logsOf(backup).find((log) => (log.id ?? DEFAULT_LOG.id) === id);
}

function lacks({ missing = [] }: Backup, id: string): boolean {
  return missing.some((log) => log.id === id);
}

/** Returns one sentence for each log that a backup lacks. */
export function missingTexts({ id, missing = [] }: Backup): readonly string[] {
  return missing.map(({ name, why }) => `the backup ${id} lacks the log ${name}: ${why}`);
}

export function filesOf(backup: Backup): readonly BackupFile[] {
  return logsOf(backup).flatMap(({ files }) => files);
}

/** The `.backup` files of a folder. */
interface BackupList {
  /** The readable backups, oldest first. */
  readonly backups: readonly Backup[];
  readonly corrupt: readonly { readonly path: string; readonly what: string }[];
}

/** Describes how a file differs from the one that a backup lists. */
export interface FileFault {
  /** The position of the difference. Undefined if `what` is all that is known about it. */
  readonly byte: number | undefined;
  readonly what: string;
}

/** Names a backup by the time at which it is made. */
export function backupId(wallMs: number): string {
  return timeText(wallMs).replaceAll(/[-:]|\.\d+/g, "");
}

export function backupPath(folder: string, id: string): string {
  return join(folder, `${id}.backup`);
}

/**
 * Returns the path at which the folder keeps a file. The path includes part of the hash, because
 * two files with the same name may differ.
 */
export function storedPath(folder: string, { name, sha256 }: BackupFile): string {
  return join(join(folder, FILES), `${name}.${sha256.slice(0, 16)}`);
}

/**
 * Creates any missing part of the folder, and removes what an interrupted copy left behind.
 * @throws FatalError("config") if the folder is used for something else
 */
export async function prepareFolder(fileSystem: FileSystem, folder: string): Promise<void> {
  const files = join(folder, FILES);
  const names = (await fileSystem.list(folder)) ?? [];
  const other = names.find((name) => !name.startsWith(LOCK_FILE));
  if (other !== undefined && !names.includes(FILES)) {
    throw new FatalError(
      "config",
      `${folder} is not a backup folder (it has ${other}): choose an empty or a new one`,
    );
  }

  await fileSystem.makeDirectory(files);
  for (const name of (await fileSystem.list(files)) ?? []) {
    if (name.endsWith(UNFINISHED) && isStoredName(name)) await fileSystem.unlink(join(files, name));
  }
}

/**
 * Writes a file under a temporary name. The file gets its real name once it is complete and synced,
 * and `faultIn` has found nothing wrong with it.
 * @returns The fault, if one was found. In that case the file is deleted.
 */
export async function storeFile(
  fileSystem: FileSystem,
  folder: string,
  file: BackupFile,
  write: (into: File) => Promise<void>,
  faultIn: (written: File) => Promise<FileFault | undefined>,
): Promise<FileFault | undefined> {
  const path = storedPath(folder, file);
  const unfinished = `${path}${UNFINISHED}`;
  await removeIfPresent(fileSystem, unfinished);

  const fault = await withFile(fileSystem, unfinished, "create", async (into) => {
    await write(into);
    await into.sync();
    return faultIn(into);
  });

  if (fault === undefined) await fileSystem.rename(unfinished, path);
  else await fileSystem.unlink(unfinished);
  return fault;
}

/** Writes the list of a backup whose files are all stored. From then on the backup exists. */
export async function writeBackup(
  fileSystem: FileSystem,
  folder: string,
  backup: Backup,
): Promise<void> {
  await fileSystem.syncDirectory(join(folder, FILES));

  const { logs, missing } = backup;
  const stored = {
    ...(logs && { logs: logs.map(withStoredName) }),
    ...(missing && { missing: missing.map(withStoredName) }),
  };
  const body = { version: versionOf(backup), ...backup, ...stored };
  const text = `${JSON.stringify({ sha256: shaOf(body), backup: body }, undefined, 1)}\n`;
  if (Buffer.byteLength(text) > MAX_CHECKPOINT_BYTES) {
    const advice = "delete old segments, and raise segment.bytes";
    throw new FatalError("config", `the logs have too many files for one backup: ${advice}`);
  }

  const path = backupPath(folder, backup.id);
  await removeIfPresent(fileSystem, `${path}${UNFINISHED}`);
  await replaceFile(fileSystem, path, `${path}${UNFINISHED}`, (file) =>
    file.write([Buffer.from(text)], 0),
  );
}

function withStoredName(log: NamedLog): object {
  return { ...log, name: storedName(log.name) };
}

/** Returns the oldest format version that can hold the backup. */
function versionOf({ logs, missing }: Backup): number {
  if (logs?.some(({ cipherId }) => cipherId !== undefined)) return VERSION_WITH_CIPHERS;
  const named = [...(logs ?? []), ...(missing ?? [])].filter((log) => !isDefaultLog(log));
  if (versionForLogs(named.map(({ name }) => name)) >= SINCE_VERSION.partitions) {
    return VERSION_WITH_TOPICS;
  }
  if (missing !== undefined) return VERSION_INCOMPLETE;
  return logs === undefined ? FIRST_VERSION : VERSION_WITH_LOGS;
}

/** @throws FatalError("io") when there is no such folder */
export async function listBackups(fileSystem: FileSystem, folder: string): Promise<BackupList> {
  const names = await fileSystem.list(folder);
  if (names === undefined) throw ioError("read", folder, "ENOENT");

  const backups: Backup[] = [];
  const corrupt: { path: string; what: string }[] = [];
  for (const name of names) {
    const [, id] = BACKUP_NAME.exec(name) ?? [];
    if (id === undefined) continue;

    const path = join(folder, name);
    const found = decodeBackup(await readWhole(fileSystem, path));
    if (typeof found === "string") corrupt.push({ path, what: found });
    else if (found.id !== id) corrupt.push({ path, what: `it is the backup ${found.id}` });
    else backups.push(found);
  }

  return { backups: oldestFirst(backups), corrupt };
}

/**
 * Orders backups so that no log gets shorter. The ids decide only what that leaves open, because
 * they come from a clock that may have been wrong. A sort by pairs is not enough, because a backup
 * that lacks a log is neither before nor after the copies of that log.
 */
function oldestFirst(backups: readonly Backup[]): readonly Backup[] {
  const left = backups.toSorted((a, b) => a.end.index - b.end.index || (a.id < b.id ? -1 : 1));
  const copies = left.flatMap(({ logs = [] }) => logs).sort((a, b) => a.end.index - b.end.index);
  const copiesLeft = new Map(
    groupByKey(copies, ({ id }) => id).map((all) => [all[0].id, new Set(all)]),
  );

  const isShortest = ({ end, id }: BackupLog & NamedLog): boolean => {
    const [shortest] = copiesLeft.get(id) ?? [];
    return end.index === shortest?.end.index;
  };
  const isNext = ({ end, logs = [] }: Backup): boolean =>
    end.index === left[0]?.end.index && logs.every(isShortest);

  const ordered: Backup[] = [];
  while (left.length > 0) {
    ordered.push(...left.splice(Math.max(0, left.findIndex(isNext)), 1));
    for (const log of ordered.at(-1)?.logs ?? []) copiesLeft.get(log.id)?.delete(log);
  }
  return ordered;
}

/** Returns false if two copies of a log show that it has lost entries of the earlier copy. */
export function mayContinue({ end, files, start }: BackupLog, before: BackupLog): boolean {
  if (end.index < before.end.index) return false;
  if (start.index > before.end.index) return start.offset >= before.end.offset;
  if (start.index === before.end.index) {
    return start.offset === before.end.offset && start.timestamp === before.end.timestamp;
  }
  // A sealed segment is the same on all nodes, and its chain values cover all earlier entries.
  const last = before.files.at(-1);
  return last?.kind !== "segment" || files.some(({ sha256 }) => sha256 === last.sha256);
}

function shaOf(body: unknown): string {
  return createHash("sha256").update(JSON.stringify(body)).digest("hex");
}

/** Returns the backup, or a text that says what is wrong with its file. */
function decodeBackup(bytes: Uint8Array): Backup | string {
  let content: unknown;
  try {
    content = JSON.parse(Buffer.from(bytes).toString());
  } catch {
    return "it is not JSON";
  }

  const { sha256, backup } = isPlainObject(content) ? content : {};
  if (!isPlainObject(backup) || sha256 !== shaOf(backup)) return "its SHA-256 does not match";

  const { version, id, madeAt, clusterId, clusterVersion, logs, missing, deleted } = backup;
  if (!isCount(version) || version < FIRST_VERSION || version > VERSION_WITH_CIPHERS) {
    return "a version that is not known here";
  }
  if (!isText(id) || !isText(clusterId)) return "a name is missing";
  if (!isCount(madeAt) || !isCount(clusterVersion)) return "a number is missing";

  const log = logIn(backup);
  if (typeof log === "string") return log;

  const hasDeleted = Array.isArray(deleted) && deleted.every(isLogId);
  const { clusterTime } = backup;
  const times = { madeAt, ...(isCount(clusterTime) && { clusterTime }) };
  const found = { id, ...times, clusterId, clusterVersion, ...log, ...(hasDeleted && { deleted }) };
  if (version === FIRST_VERSION) return found;

  const named = namedLogsIn(logs);
  if (typeof named === "string") return named;
  if (version !== VERSION_INCOMPLETE && missing === undefined) {
    return { ...found, logs: withPartitionNames(named) };
  }
  if (!Array.isArray(missing) || !missing.every(isMissingLog)) return "a log has no id or no name";
  return {
    ...found,
    logs: withPartitionNames(named, missing),
    missing: withPartitionNames(missing, named),
  };
}

type StoredLog = Omit<NamedLog, "name"> & { readonly name: StoredName };

function isMissingLog(value: unknown): value is StoredLog & Pick<MissingLog, "why"> {
  if (!isPlainObject(value)) return false;
  const { id, name, why } = value;
  return (
    isText(why) &&
    (id === DEFAULT_LOG.id ? name === DEFAULT_LOG_NAME : isLogId(id) && isStoredLogName(name))
  );
}

function namedLogsIn(value: unknown): readonly (BackupLog & StoredLog)[] | string {
  if (!Array.isArray(value) || !value.every(isPlainObject)) return "its logs are missing";
  const logs: (BackupLog & StoredLog)[] = [];
  for (const fields of value) {
    const { cipherId, id, name } = fields;
    if (!isLogId(id) || !isStoredLogName(name)) return "a log has no id or no name";
    if (cipherId !== undefined && !isLogId(cipherId)) return "a log has an invalid cipherId";
    const log = logIn(fields);
    if (typeof log === "string") return log;
    logs.push({ id, name, ...cipherOf({ cipherId }), ...log });
  }
  return logs;
}

function logIn(fields: JsonFields): BackupLog | string {
  const { nodeId, logStartOffset, lastRecordAt, hasStateMachine, newBytes, files } = fields;
  const [start, end] = [positionIn(fields["start"]), positionIn(fields["end"])];
  if (!isText(nodeId)) return "a name is missing";
  if (!isCount(newBytes)) return "a number is missing";
  if (start === undefined || end === undefined) return "a position is missing";
  if (!Array.isArray(files) || !files.every(isBackupFile)) return "it lists a file that no log has";

  return {
    nodeId,
    start,
    end,
    ...(isCount(logStartOffset) && { logStartOffset }),
    ...((lastRecordAt === null || isCount(lastRecordAt)) && { lastRecordAt }),
    ...(hasStateMachine === true && { hasStateMachine }),
    newBytes,
    files,
  };
}

function positionIn(value: unknown): BackupPosition | undefined {
  if (!isPlainObject(value)) return undefined;
  const { index, offset, timestamp } = value;
  if (!isCount(index) || !isCount(offset) || !isCount(timestamp)) return undefined;
  return { index: LogIndex(index), offset: Offset(offset), timestamp };
}

const IS_NAME_OF: Readonly<Record<string, (name: string) => boolean>> = {
  segment: (name) => parseSegmentFileName(name)?.kind === "log",
  checkpoint: (name) => parseCheckpointName(name) !== undefined,
  manifest: (name) => manifestIndex(name) !== undefined,
  compacted: isCompactedName,
};

/** Accepts only names that a log's files can have, because the names are used in paths. */
export function isBackupFile(value: unknown): value is BackupFile {
  if (!isPlainObject(value)) return false;
  const { kind, name, bytes, sha256 }: JsonFields = value;
  if (!isText(kind) || !isText(name) || !isCount(bytes) || !isText(sha256)) return false;
  return /^[0-9a-f]{64}$/.test(sha256) && IS_NAME_OF[kind]?.(name) === true;
}

/**
 * Returns whether a name in `files/` is one that a backup would give. The user may have mistyped
 * the folder and named one with an unrelated `files/`, whose files must not be deleted.
 */
function isStoredName(stored: string): boolean {
  const [, name] = /^(.+)\.[0-9a-f]{16}(?:\.part)?$/.exec(stored) ?? [];
  return name !== undefined && Object.values(IS_NAME_OF).some((isName) => isName(name));
}

/** Returns the paths of the stored files that none of these backups lists. */
export async function unusedPaths(
  fileSystem: FileSystem,
  folder: string,
  backups: readonly Backup[],
): Promise<readonly string[]> {
  const needed = new Set(backups.flatMap(filesOf).map((one) => storedPath(folder, one)));
  const directory = join(folder, FILES);
  const names = ((await fileSystem.list(directory)) ?? []).filter(isStoredName);
  return names.map((name) => join(directory, name)).filter((path) => !needed.has(path));
}
