import callbacks, { constants } from "node:fs";
import fs from "node:fs/promises";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { AssertionError, failInvariant } from "../common/assert.ts";
import { inflatingFileSystem } from "./compression/inflating-file-system.ts";
import {
  byteLengthOf,
  codeOf,
  type File,
  type FileSystem,
  ioError,
  withFile,
} from "./disk/file-system.ts";
import { JOURNAL_FILE } from "./disk/layout.ts";
import { diskSizeOf } from "./node-disk-space.ts";
import { failing } from "./node-io-error.ts";
import { lockDirectory } from "./node-lock.ts";
import { withoutIgnored } from "./disk/ignored-files.ts";

/** The operations on file descriptors. Each runs in the thread pool. */
const descriptors = {
  open: promisify(callbacks.open),
  stat: promisify(callbacks.fstat),
  read: promisify(callbacks.read),
  sync: promisify(callbacks.fsync),
  syncData: promisify(callbacks.fdatasync),
  truncate: promisify(callbacks.ftruncate),
  close: promisify(callbacks.close),
};

/**
 * This is faster than `readdir` of `fs/promises`, which builds a second stack trace for its error
 * if the directory is missing.
 */
const readDirectory = promisify(callbacks.readdir);

/** How long opening a file for writing waits for a free descriptor. Reads wait without a limit. */
const WRITE_TIMEOUT_MS = 10_000;
const RETRY_MS = 50;

/** Only the user that runs the node may read the files. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
const { O_CREAT, O_EXCL, O_RDONLY, O_RDWR } = constants;
const FLAGS = { create: O_RDWR | O_CREAT | O_EXCL, write: O_RDWR, read: O_RDONLY } as const;
/**
 * With this flag, a write returns when its bytes are durable, so a write and its sync take one trip
 * to the thread pool. Only Linux uses it. On other systems the flag may leave the bytes in the
 * drive's cache, whereas libuv's fdatasync flushes that cache.
 */
const O_SYNCED = process.platform === "linux" ? constants.O_DSYNC : 0;

/** The real file system, without decompression. */
export const bareFileSystem: FileSystem = {
  open: openNodeFile,

  async list(directory) {
    try {
      return withoutIgnored(await readDirectory(directory)).sort();
    } catch (error) {
      if (codeOf(error) === "ENOENT") return undefined;
      return failing("list", directory, Promise.reject(error));
    }
  },

  // A link whose target is missing still takes up its name.
  exists: (at) => exists(at, fs.lstat),

  async makeDirectory(directory, root) {
    const top = root && path.resolve(root);
    const missing: string[] = [];
    for (
      let at = path.resolve(directory);
      at !== top && !(await exists(at));
      at = path.dirname(at)
    ) {
      missing.unshift(at);
    }

    for (const at of missing) {
      const making = fs.mkdir(at, { mode: DIRECTORY_MODE }).catch(async (error: unknown) => {
        // Another node may have created the directory meanwhile.
        if (codeOf(error) !== "EEXIST" || !(await exists(at))) throw error;
      });
      await failing("create the directory", at, making);
      await syncDirectory(path.dirname(at));
    }
  },

  async rename(from, to) {
    await failing("rename", from, fs.rename(from, to));
  },

  async unlink(file) {
    await failing("remove", file, fs.unlink(file));
  },

  async removeDirectory(directory) {
    await failing("remove", directory, fs.rm(directory, { recursive: true, force: true }));
  },

  syncDirectory,

  freeSpace: (at) => failing("look at the space of", at, diskSizeOf(at)),

  lock: lockDirectory,
};

/** The real file system, in which compressed files read as plain files. */
export const nodeFileSystem: FileSystem = inflatingFileSystem(bareFileSystem);

export async function openNodeFile(
  ...[file, mode, writes]: Parameters<FileSystem["open"]>
): Promise<NodeFile> {
  const action = mode === "create" ? "create" : "open";
  const flag = writes === "synced" ? O_SYNCED : 0;
  const descriptor = openDescriptor(file, FLAGS[mode] | flag);
  const Kind = path.basename(file) === JOURNAL_FILE ? NodeJournalFile : NodeFile;
  return new Kind(file, await failing(action, file, descriptor), flag !== 0);
}

/**
 * Opens a file. If too many files are open, it tries again until one is closed, so that a read does
 * not end the node.
 */
async function openDescriptor(file: string, flags: number): Promise<number> {
  for (let waitedMs = 0; ; waitedMs += RETRY_MS) {
    try {
      return await descriptors.open(file, flags, FILE_MODE);
    } catch (error) {
      const noneFree = ["EMFILE", "ENFILE"].includes(String(codeOf(error)));
      const reads = flags === FLAGS.read;
      if (!noneFree || (!reads && waitedMs >= WRITE_TIMEOUT_MS)) throw error;
      await sleep(RETRY_MS);
    }
  }
}

async function exists(at: string, stat = fs.stat): Promise<boolean> {
  try {
    await stat(at);
    return true;
  } catch (error) {
    if (codeOf(error) === "ENOENT") return false;
    return failing("look at", at, Promise.reject(error));
  }
}

async function syncDirectory(directory: string): Promise<void> {
  const descriptor = await failing("open", directory, openDescriptor(directory, FLAGS.read));
  try {
    await failing("sync the directory", directory, descriptors.sync(descriptor));
  } finally {
    await descriptors.close(descriptor);
  }
}

/**
 * An open file. Every call, however small, goes to the thread pool, because a hung disk must not
 * block the event loop.
 */
export class NodeFile implements File {
  readonly path: string;
  readonly #fd: number;
  readonly #writesAreSynced: boolean;
  #open = true;

  /** @param writesAreSynced Whether every write to the descriptor is durable when it returns. */
  constructor(path: string, fd: number, writesAreSynced: boolean) {
    this.path = path;
    this.#fd = fd;
    this.#writesAreSynced = writesAreSynced;
  }

  async size(): Promise<number> {
    this.#check();
    const { size } = await failing("look at", this.path, descriptors.stat(this.#fd));
    return size;
  }

  /** Whether the file is still open, and its path leads to another file. */
  async isReplaced(): Promise<boolean> {
    const own = await descriptors.stat(this.#fd, { bigint: true });
    const named = await fs.stat(this.path, { bigint: true });
    return this.#open && own.ino !== named.ino;
  }

  async read(into: Uint8Array, position: number): Promise<number> {
    this.#check();
    let filled = 0;
    while (filled < into.length) {
      const reading = descriptors.read(
        this.#fd,
        into,
        filled,
        into.length - filled,
        position + filled,
      );
      const { bytesRead } = await failing("read", this.path, reading);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return filled;
  }

  /** Every group commit waits for this call, so it makes only one promise. */
  write(chunks: readonly Uint8Array[], position: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#check();

      const total = byteLengthOf(chunks);
      const written = (error: Error | null, bytes: number): void => {
        if (error !== null) reject(ioError("write", this.path, codeOf(error), error));
        else if (bytes === total) resolve();
        else if (bytes > 0) resolve(this.write(chunksAfter(chunks, bytes), position + bytes));
        else {
          reject(new AssertionError(`a write to ${this.path} wrote nothing and reported no error`));
        }
      };

      const [first] = chunks;
      if (first === undefined || total === 0) resolve();
      else if (chunks.length === 1) callbacks.write(this.#fd, first, 0, total, position, written);
      else callbacks.writev(this.#fd, chunks, position, written);
    });
  }

  writeAndSync(chunks: readonly Uint8Array[], position: number): Promise<void> {
    const written = this.write(chunks, position);
    return this.#writesAreSynced ? written : written.then(() => this.sync());
  }

  async sync(): Promise<void> {
    this.#check();
    await failing("sync", this.path, descriptors.syncData(this.#fd));
  }

  async truncate(length: number): Promise<void> {
    this.#check();
    await failing("cut", this.path, descriptors.truncate(this.#fd, length));
  }

  async close(): Promise<void> {
    if (!this.#open) return;
    this.#open = false;
    await failing("close", this.path, descriptors.close(this.#fd));
  }

  #check(): void {
    if (!this.#open) failInvariant(`${this.path} was closed`);
  }
}

/**
 * The largest single write to the journal. No journal record is larger, so only the write that
 * fills a new journal file is split.
 */
const JOURNAL_PIECE_BYTES = 256 << 10;

/**
 * The journal's file, which is filled once and then overwritten in small parts. Newer versions of
 * Linux cache a large write in units of up to 2 MiB (folios), and each later write or sync visits
 * all blocks of its unit. So this class fills the file in small pieces, which keeps the units small
 * and saves a third of the CPU time of later writes and syncs.
 */
class NodeJournalFile extends NodeFile {
  override writeAndSync(chunks: readonly Uint8Array[], position: number): Promise<void> {
    if (byteLengthOf(chunks) <= JOURNAL_PIECE_BYTES) return super.writeAndSync(chunks, position);
    // The pieces are written through a second file descriptor, because the main descriptor syncs
    // after every write.
    return withFile(bareFileSystem, this.path, "write", async (unsynced) => {
      await writeInPieces(unsynced, chunks, position);
      await unsynced.sync();
    });
  }
}

/**
 * Writes the chunks in pieces of `JOURNAL_PIECE_BYTES`. All writes start at once, so that a busy
 * event loop does not delay each of them. Their order does not matter, because each write has its
 * own position.
 */
async function writeInPieces(
  file: File,
  chunks: readonly Uint8Array[],
  position: number,
): Promise<void> {
  const writes: Promise<void>[] = [];
  let chunkPosition = position;
  for (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += JOURNAL_PIECE_BYTES) {
      writes.push(file.write([chunk.subarray(at, at + JOURNAL_PIECE_BYTES)], chunkPosition + at));
    }
    chunkPosition += chunk.length;
  }

  // Wait for all writes even if one fails, because the caller closes the file descriptor next.
  await Promise.allSettled(writes);
  await Promise.all(writes);
}

/** Returns the rest of `chunks` after the first `written` bytes, to continue a short write. */
export function chunksAfter(chunks: readonly Uint8Array[], written: number): Uint8Array[] {
  let skip = written;
  const rest: Uint8Array[] = [];
  for (const chunk of chunks) {
    if (skip < chunk.length) rest.push(skip === 0 ? chunk : chunk.subarray(skip));
    skip = Math.max(0, skip - chunk.length);
  }
  return rest;
}
