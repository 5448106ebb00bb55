import type { LogId, LogRef } from "../../common/log-id.ts";

/** Names in a data directory. */
export const LOCK_FILE = "LOCK";
/** The name prefix of the sockets of processes that hold or request the directory's lock. */
export const CLAIM_PREFIX = "LOCK.";
/**
 * In a data directory, and in each folder that it links to, this file has the path at which a node
 * last used that directory. Its name is one that listings ignore (`ignored-files.ts`), so only the
 * lock sees it.
 */
export const LINK_OWNER_FILE = ".#balsa-owner";
export const IDENTITY_FILE = "identity";
export const HARD_STATE_FILE = "hard-state";
export const KNOWN_DISKS_FILE = "disks";
export const LOG_DIRECTORY = "log";
export const SNAPSHOT_DIRECTORY = "snapshots";
/** This directory has a subdirectory for each named log, laid out like a data directory. */
export const LOGS_DIRECTORY = "logs";
export const LOG_LIST_FILE = "log-list";
/** The journal holds small groups of entries of all logs that are not yet in a segment. */
export const JOURNAL_FILE = "journal";
/**
 * The name of a pair of files in a named log's directory. When the log is closed, its entries that
 * are still in the journal are copied to these files. The journal is the file that all logs of the
 * node share.
 */
export const SAVED_GROUPS_FILE = "saved-journal";
/** This directory caches the data that readers have fetched from the remote store. */
export const REMOTE_CACHE_DIRECTORY = "remote-cache";
/** This directory has the files of `key.index`. They are derived from the log. */
export const KEYS_DIRECTORY = "keys";
/** This file reserves disk space, and is deleted when the disk is nearly full. */
export const RESERVE_FILE = "RESERVE";
/**
 * This empty file exists while a program's state on disk is known to have diverged. Such a state
 * cannot repeat the comparison after a restart, because it already includes later records.
 */
export const DIVERGENCE_FILE = "state-diverged";
/** Holds the cut until its controls are in the log again, so that a rescue can be repeated. */
export const CUT_FILE = "rescue-cut";
/** A folder with this prefix has entries that a rescue has cut from the log. */
const KEPT_CUT_PREFIX = "cut-";
/** This empty file says that a program builds its state from the default log. */
export const STATE_MARK_FILE = "has-state-machine";
/** This empty file says that a search of the default log and its remote store found no state. */
export const NO_STATE_FILE = "no-state-found";

/** The two files of a paired record, in the order in which they are written. */
export function pairOf(name: string): readonly [string, string] {
  return [`${name}.0`, `${name}.1`];
}

const OURS: ReadonlySet<string> = new Set([
  LOCK_FILE,
  ...pairOf(IDENTITY_FILE),
  ...pairOf(HARD_STATE_FILE),
  ...pairOf(KNOWN_DISKS_FILE),
  ...pairOf(LOG_LIST_FILE),
  LOG_DIRECTORY,
  LOGS_DIRECTORY,
  SNAPSHOT_DIRECTORY,
  JOURNAL_FILE,
  REMOTE_CACHE_DIRECTORY,
  KEYS_DIRECTORY,
  RESERVE_FILE,
  DIVERGENCE_FILE,
  STATE_MARK_FILE,
  NO_STATE_FILE,
  // This name exists if the directory is a mount point.
  "lost+found",
]);

/** The names of {@link isBalsaFile} as patterns of a shell. */
export const BALSA_FILE_PATTERNS: readonly string[] = [
  ...OURS,
  LINK_OWNER_FILE,
  ...[CLAIM_PREFIX, KEPT_CUT_PREFIX, "node.ndjson"].map((prefix) => `${prefix}*`),
];

/** Whether Balsa uses this name in a data directory. */
export function isBalsaFile(name: string): boolean {
  return OURS.has(name) || precedesIdentity(name);
}

/** Whether this file may be there before the identity. `node.ndjson` holds the messages. */
export function precedesIdentity(name: string): boolean {
  if (name === LOCK_FILE || name === DIVERGENCE_FILE) return true;
  return isClaim(name) || name.startsWith("node.ndjson");
}

const KEPT_CUT = /^cut-\d+-[0-9a-f]{8}(?:_(\d+-[0-9a-f]{16})(?:_(\d+-[0-9a-f]{16}|))?)?(?:\.new)?$/;

/**
 * The id of the old cluster tells the folder from that of an earlier rescue.
 * @param log is given for a folder outside the directory of its log, whose keys depend on its ids
 */
export function keptCutName(index: number, clusterId: string, log?: Omit<LogRef, "name">): string {
  const own = `${KEPT_CUT_PREFIX}${index}-${clusterId.slice(0, 8)}`;
  return [own, log?.id, log?.cipherId].filter((part) => part !== undefined).join("_");
}

export function isKeptCut(name: string): boolean {
  return KEPT_CUT.test(name);
}

/** Returns the id from which the records in this folder derive their keys, if the name has it. */
export function cipherIdOfCut(name: string): LogId | undefined {
  const [, id, cipherId] = KEPT_CUT.exec(name) ?? [];
  return cipherId ?? id;
}

/** Whether this is the name of a socket of the lock. */
export function isClaim(name: string): boolean {
  return /^LOCK\.(?:new|\d{10,})\.[0-9a-f]{16}$/.test(name);
}

/** Joins a directory and a name. This program chooses the names, so `..` needs no check. */
export function join(directory: string, name: string): string {
  return directory.endsWith("/") ? `${directory}${name}` : `${directory}/${name}`;
}

export function namedLogPath(dataDirectory: string, logId: string): string {
  return join(join(dataDirectory, LOGS_DIRECTORY), logId);
}

/** Returns the data directory in which the directory of a named log lies. */
export function dataDirectoryOf(logPath: string): string {
  // A user may have typed `logs/<id>/`, or only `<id>` or `.`.
  const path = logPath.replace(/(?<=.)\/+$/, "");
  const steps = [nameOf(path), nameOf(directoryOf(path))];
  const isRelative = steps.some((name) => name === "." || name === "..");
  return isRelative ? `${path}/../..` : directoryOf(directoryOf(path));
}

/** The last part of a path. */
export function nameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** Returns the path without its last part, or `.` if the path has only one part. */
export function directoryOf(path: string): string {
  const at = path.lastIndexOf("/");
  return at < 0 ? "." : path.slice(0, at) || "/";
}
