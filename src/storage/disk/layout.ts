/** Names in a data directory. */
export const LOCK_FILE = "LOCK";
/** Sockets of the processes that use the directory or want to. */
export const CLAIM_PREFIX = "LOCK.";
export const IDENTITY_FILE = "identity";
export const HARD_STATE_FILE = "hard-state";
export const KNOWN_DISKS_FILE = "disks";
export const LOG_DIRECTORY = "log";
export const SNAPSHOT_DIRECTORY = "snapshots";
/** Has a directory for each named log, with the layout of a data directory. */
export const LOGS_DIRECTORY = "logs";
export const LOG_LIST_FILE = "log-list";
/** Small groups of entries that are in no segment yet. */
export const JOURNAL_FILE = "journal";
/** What readers fetched from the remote store. */
export const REMOTE_CACHE_DIRECTORY = "remote-cache";
/** Space kept back for a full disk. */
export const RESERVE_FILE = "RESERVE";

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
  RESERVE_FILE,
  // Exists where the directory is a mount point.
  "lost+found",
]);

/** Whether a new data directory may contain this name. `node.ndjson` holds the node's messages. */
export function isOurs(name: string): boolean {
  return OURS.has(name) || name.startsWith(CLAIM_PREFIX) || name.startsWith("node.ndjson");
}

/** Joins names that this program chose: no check for `..` is needed. */
export function join(directory: string, name: string): string {
  return directory.endsWith("/") ? `${directory}${name}` : `${directory}/${name}`;
}

export function namedLogPath(dataDirectory: string, logId: string): string {
  return join(join(dataDirectory, LOGS_DIRECTORY), logId);
}

/** The last part of a path. */
export function nameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** The path without its last part; `.` where there is only one. */
export function directoryOf(path: string): string {
  const at = path.lastIndexOf("/");
  return at < 0 ? "." : path.slice(0, at) || "/";
}
