import { FatalError } from "../../common/errors.ts";

/**
 * The disk, as the log needs it. `node-file-system.ts` is the only implementation that touches
 * the machine; the simulator has one that forgets what was not synced.
 */
export interface FileSystem {
  /**
   * `create`: must not exist yet. `write`: must exist. `read`: must exist, never written.
   * `synced` says that nearly every write will be a {@link File.writeAndSync}, and makes it faster;
   * for a file that takes many writes and one sync it would cost a sync for each.
   */
  open(path: string, mode: "create" | "write" | "read", writes?: "synced"): Promise<File>;
  /** Names in a directory, sorted; `undefined` when the directory does not exist. */
  list(path: string): Promise<readonly string[] | undefined>;
  /** Creates the directory and its parents, and syncs each parent that got a new name. */
  makeDirectory(path: string): Promise<void>;
  /** Replaces `to` if that is a file. `from` may be a directory. Durable after `syncDirectory`. */
  rename(from: string, to: string): Promise<void>;
  /** Durable after `syncDirectory`. */
  unlink(path: string): Promise<void>;
  /** Removes a directory with all in it, if it exists. Durable after `syncDirectory`. */
  removeDirectory(path: string): Promise<void>;
  /** Makes creations, renames and unlinks in `path` durable. */
  syncDirectory(path: string): Promise<void>;
  /** Bytes that an ordinary process may still write below `path`. */
  freeBytes(path: string): Promise<number>;
  /**
   * Locks the data directory for this process until it ends.
   * @throws FatalError("io") naming the holder when another process has it.
   */
  lock(directory: string): Promise<DirectoryLock>;
}

export interface DirectoryLock {
  release(): Promise<void>;
}

/**
 * One open file. At most one write, sync or truncate at a time per file; reads at any time. A disk
 * may hang: then a promise stays pending, and the event loop goes on.
 */
export interface File {
  readonly path: string;
  size(): Promise<number>;
  /** Fills `into` from `position`; returns the bytes read, fewer only at the end of the file. */
  read(into: Uint8Array, position: number): Promise<number>;
  /** Writes all of `chunks`, one after the other, from `position`; short writes are looped. */
  write(chunks: readonly Uint8Array[], position: number): Promise<void>;
  /**
   * Writes as `write` does and resolves when these bytes are on the disk. It says nothing about
   * other bytes: what was written before must be synced already.
   */
  writeAndSync(chunks: readonly Uint8Array[], position: number): Promise<void>;
  /** Resolves when everything written before the call is on the disk (fdatasync). */
  sync(): Promise<void>;
  truncate(length: number): Promise<void>;
  close(): Promise<void>;
}

/** Runs `work` with an open file, and closes it. */
export async function withFile<T>(
  fileSystem: FileSystem,
  path: string,
  mode: "create" | "write" | "read",
  work: (file: File) => Promise<T>,
): Promise<T> {
  const file = await fileSystem.open(path, mode);
  try {
    return await work(file);
  } finally {
    await file.close();
  }
}

/** Error codes of the system: the reason in words, and the fix. */
const REASONS: Readonly<Record<string, readonly [reason: string, fix: string]>> = {
  ENOSPC: ["the disk is full", "free some space on it, then start the node again"],
  EDQUOT: ["the disk quota is used up", "raise it or free some space, then start the node again"],
  EFBIG: ["the file would be larger than this file system allows", "use another file system"],
  EIO: ["the device reported an error", "check the disk (dmesg), then start the node again"],
  EACCES: ["permission denied", "let the user that runs the node own it, or use another directory"],
  EPERM: ["not permitted", "let the user that runs the node own it, or use another directory"],
  EROFS: ["the file system is read-only", "mount it writable, or use another directory"],
  ENOENT: ["it does not exist", "put it back, or choose another directory"],
  EEXIST: ["it exists already", "find out who made it, and move it away"],
  ENOTDIR: ["part of the path is not a directory", "choose another directory"],
  EISDIR: ["it is a directory", "move it away"],
  EMFILE: ["too many files are open", "raise the limit (ulimit -n), then start the node again"],
  ENFILE: ["too many files are open on this machine", "raise fs.file-max, then start again"],
};

/** The error for a failed call to the disk: path, reason and fix in one line. */
export function ioError(
  action: string,
  path: string,
  code: string | undefined,
  cause?: unknown,
): FatalError {
  const known = code === undefined ? undefined : REASONS[code];
  const why = cause instanceof Error ? cause.message : "the reason is not known";
  const [reason, fix] = known ?? [why, "check the disk, then start the node again"];
  const suffix = known === undefined ? "" : ` (${code})`;
  const from = cause ?? (code === undefined ? undefined : Object.assign(new Error(code), { code }));
  return new FatalError("io", `cannot ${action} ${path}: ${reason}${suffix}; ${fix}`, from);
}

/** The system's name of an error: `ENOSPC`. */
export function codeOf(error: unknown): string | undefined {
  if (!(error instanceof Error) || !("code" in error)) return undefined;
  return typeof error.code === "string" ? error.code : undefined;
}

/** Turns any error of `work` into an {@link ioError}. */
export async function failing<T>(action: string, path: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    throw ioError(action, path, codeOf(error), error);
  }
}

/** Whether it failed because there is no such file. */
export function isAbsent(thrown: unknown): boolean {
  return thrown instanceof FatalError && codeOf(thrown.cause) === "ENOENT";
}

/** Whether it failed because the disk, or this user's share of it, is full. */
export function isNoRoom(thrown: unknown): boolean {
  const code = thrown instanceof FatalError ? codeOf(thrown.cause) : undefined;
  return code === "ENOSPC" || code === "EDQUOT";
}

/** Bytes in all `chunks` together. */
export function byteLengthOf(chunks: readonly Uint8Array[]): number {
  let sum = 0;
  for (const chunk of chunks) sum += chunk.length;
  return sum;
}

/** The file system `beneath`, except for these changes. */
export function altered(beneath: FileSystem, changes: Partial<FileSystem>): FileSystem {
  return {
    open: (path, mode, writes) => beneath.open(path, mode, writes),
    list: (path) => beneath.list(path),
    makeDirectory: (path) => beneath.makeDirectory(path),
    rename: (from, to) => beneath.rename(from, to),
    unlink: (path) => beneath.unlink(path),
    removeDirectory: (path) => beneath.removeDirectory(path),
    syncDirectory: (path) => beneath.syncDirectory(path),
    freeBytes: (path) => beneath.freeBytes(path),
    lock: (directory) => beneath.lock(directory),
    ...changes,
  };
}
