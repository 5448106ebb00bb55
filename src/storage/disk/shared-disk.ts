import { assert } from "../../common/assert.ts";
import { NODE_LIMITS } from "../../common/node-limits.ts";
import { Semaphore } from "../../common/semaphore.ts";
import { withOverrides, type File, type FileSystem } from "./file-system.ts";
import { HARD_STATE_FILE, KNOWN_DISKS_FILE, nameOf, pairOf } from "./layout.ts";

/** Elections wait for these files, so their syncs go first. */
const URGENT_NAMES: readonly string[] = [...pairOf(HARD_STATE_FILE), ...pairOf(KNOWN_DISKS_FILE)];

export interface SharedDisk extends FileSystem {
  readonly syncs: {
    /** Whether any sync is waiting for its turn. */
    areWaiting(): boolean;
    /** Returns the number of syncs that have completed. */
    done(): number;
  };
}

/**
 * Wraps a file system for use by many logs at once. Syncs wait in a queue, in which the syncs of
 * votes go first. Logs keep some files open for writing. At most `maxOpenFiles` of these keep their
 * descriptor while idle, and the others are reopened on demand.
 *
 * Node.js runs file calls on four threads, which share one queue. There, the sync of a vote would
 * wait behind those of all other logs. Its election would time out, and the next one would cause
 * more syncs. The default log does not wait here, because all other logs depend on it.
 */
export function sharedDisk(
  beneath: FileSystem,
  maxOpenFiles: number,
  maxSyncs = NODE_LIMITS.syncs,
): SharedDisk {
  const permits = new Semaphore(maxSyncs);
  let done = 0;
  const inTurn: Disk["inTurn"] = async (sync, priority) => {
    await permits.run(sync, priority);
    done++;
  };

  const disk: Disk = { beneath, maxOpenFiles, inTurn, open: new Set() };
  const fileSystem = withOverrides(beneath, {
    async open(path, mode, writes) {
      const file = await beneath.open(path, mode, writes);
      return mode === "read" ? file : new SharedFile(disk, file, writes === "synced");
    },
    syncDirectory: (path) => inTurn(() => beneath.syncDirectory(path)),
  });
  return { ...fileSystem, syncs: { areWaiting: () => permits.isAwaited, done: () => done } };
}

/**
 * Wraps a file system like {@link sharedDisk}, but its syncs never wait. A log keeps the files of a
 * segment until it is sealed, and any number of segments may be waiting for their commit.
 */
export function closingIdleFiles(beneath: FileSystem, maxOpenFiles: number): FileSystem {
  const disk: Disk = { beneath, maxOpenFiles, inTurn: (sync) => sync(), open: new Set() };
  return withOverrides(beneath, {
    async open(path, mode, writes) {
      const file = await beneath.open(path, mode, writes);
      return writes === "synced" ? new SharedFile(disk, file, true) : file;
    },
  });
}

interface Disk {
  readonly beneath: FileSystem;
  readonly maxOpenFiles: number;
  readonly inTurn: (sync: () => Promise<void>, priority?: "urgent") => Promise<void>;
  /** The files that are kept open and have a descriptor, in the order of their last use. */
  readonly open: Set<SharedFile>;
}

class SharedFile implements File {
  readonly path: string;
  readonly #disk: Disk;
  readonly #priority: "urgent" | undefined;
  /**
   * Whether a log keeps this file open for a long time. Only such files are closed and reopened,
   * because other files are closed soon anyway and may be renamed while open.
   */
  readonly #isKept: boolean;
  /** The underlying file. Undefined while the descriptor is closed. */
  #file: File | Promise<File> | undefined;
  /**
   * Resolves when the previous descriptor is closed. If closing fails, the next call gets the
   * error.
   */
  #parked: Promise<void> = Promise.resolve();
  #calls = 0;
  /**
   * Whether the file has unsynced writes. If so, it must keep its descriptor, because a sync
   * through a new descriptor might not report that these writes were lost.
   */
  #isUnsynced = false;
  #isClosed = false;

  constructor(disk: Disk, file: File, isKept: boolean) {
    this.path = file.path;
    this.#disk = disk;
    this.#priority = URGENT_NAMES.includes(nameOf(file.path)) ? "urgent" : undefined;
    this.#isKept = isKept;
    this.#file = file;
    this.#used();
  }

  size(): Promise<number> {
    return this.#use((file) => file.size());
  }

  read(into: Uint8Array, position: number): Promise<number> {
    return this.#use((file) => file.read(into, position));
  }

  write(chunks: readonly Uint8Array[], position: number): Promise<void> {
    this.#isUnsynced = true;
    return this.#use((file) => file.write(chunks, position));
  }

  truncate(length: number): Promise<void> {
    this.#isUnsynced = true;
    return this.#use((file) => file.truncate(length));
  }

  writeAndSync(chunks: readonly Uint8Array[], position: number): Promise<void> {
    return this.#inTurn((file) => file.writeAndSync(chunks, position));
  }

  sync(): Promise<void> {
    return this.#inTurn(async (file) => {
      await file.sync();
      this.#isUnsynced = false;
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#disk.open.delete(this);
    await this.#parked;
    await (await this.#file)?.close();
  }

  /**
   * Queues a sync. The file is reopened only when its turn comes, so waiting needs no descriptor.
   */
  #inTurn(call: (file: File) => Promise<void>): Promise<void> {
    return this.#disk.inTurn(() => this.#use(call), this.#priority);
  }

  async #use<T>(call: (file: File) => Promise<T>): Promise<T> {
    assert(!this.#isClosed, `${this.path} was closed`);
    this.#calls++;
    try {
      this.#file ??= this.#parked.then(() => this.#disk.beneath.open(this.path, "write", "synced"));
      if (this.#file instanceof Promise) this.#file = await this.#file;
      // An open file is called at once, because the writer computes a digest during the write.
      return await call(this.#file);
    } finally {
      this.#calls--;
      this.#used();
    }
  }

  #used(): void {
    if (!this.#isKept || this.#isClosed) return;
    const { maxOpenFiles, open } = this.#disk;
    open.delete(this);
    open.add(this);
    for (const idlest of open) {
      if (open.size <= maxOpenFiles) return;
      if (idlest.#calls === 0 && !idlest.#isUnsynced) idlest.#park();
    }
  }

  #park(): void {
    const opened = this.#file;
    this.#file = undefined;
    this.#disk.open.delete(this);
    this.#parked = Promise.resolve(opened).then((file) => file?.close());
    this.#parked.catch(() => undefined);
  }
}
