import { LRUCache } from "lru-cache";
import type { Budget, Holder } from "../../common/budget.ts";
import { FatalError } from "../../common/errors.ts";
import { type FileSystem, withFile } from "../disk/file-system.ts";
import { join } from "../disk/layout.ts";

export const DEFAULT_REMOTE_CACHE_BYTES = 256 << 20;
/** Objects are fetched in blocks of this size. */
export const BLOCK_BYTES = 1 << 20;
/** The number of blocks that are prefetched for a sequential reader. */
const BLOCKS_AHEAD = 4;
/** The number of objects for which the cache remembers the last block read. */
const MAX_FOLLOWED = 64;

interface BlockCacheOptions {
  readonly fileSystem: FileSystem;
  /** The directory that only this cache writes to. It must be empty or missing at first. */
  readonly directory: string;
  /** The limit on disk space, which the caches of all logs share. */
  readonly budget: Budget;
  /** Whether the disk has room for `bytes` more bytes. */
  readonly hasRoomFor: (bytes: number) => Promise<boolean>;
  /** Fetches `length` bytes of an object, fewer only at its end. */
  readonly fetch: (object: string, position: number, length: number) => Promise<Uint8Array>;
}

interface KeptBlock {
  readonly object: string;
  readonly path: string;
  readonly bytes: number;
}

/**
 * Caches blocks of remote objects on this node's disk. Readers verify the data, so the cache never
 * syncs. A block that cannot be written or read is fetched again.
 */
export class BlockCache implements Holder {
  readonly #options: BlockCacheOptions;
  /** The cached blocks by object and block number, least recently used first. */
  readonly #kept = new Map<string, KeptBlock>();
  readonly #fetching = new Map<string, Promise<Uint8Array>>();
  /** The number of the last block read from each object. */
  readonly #followed = new LRUCache<string, number>({ max: MAX_FOLLOWED });
  #isWanted: (object: string) => boolean = () => true;
  /** Serializes changes to the directory. */
  #changing = Promise.resolve();
  #closed = false;
  #bytes = 0;
  #files = 0;

  constructor(options: BlockCacheOptions) {
    this.#options = options;
  }

  /** The number of bytes that the cache occupies on disk. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Fills `into` from `position` of an object with `size` bytes; returns the bytes read, fewer only
   * at its end.
   */
  async read(object: string, size: number, into: Uint8Array, position: number): Promise<number> {
    const end = Math.min(into.length, size - position);
    let filled = 0;
    while (filled < end) {
      const number = Math.floor((position + filled) / BLOCK_BYTES);
      const from = (position + filled) % BLOCK_BYTES;
      const part = into.subarray(filled, Math.min(end, filled + BLOCK_BYTES - from));

      this.#readAhead(object, number, size);
      const count = await this.#copy(object, number, from, part);
      filled += count;
      if (count < part.length) break;
    }
    return filled;
  }

  /** Drops all blocks of an object, after a reader has found corruption in it. */
  async forget(object: string): Promise<void> {
    await this.#dropAll((one) => one === object);
  }

  /** Deletes the blocks of all other objects, including those that are still being fetched. */
  keepOnly(isWanted: (object: string) => boolean): Promise<void> {
    this.#isWanted = isWanted;
    if (this.#closed) return this.#changing;
    return this.#inTurn(() => this.#dropAll((object) => !isWanted(object)));
  }

  /** Deletes all blocks, to free space when the disk is full. */
  clear(): Promise<void> {
    return this.#closed ? this.#changing : this.#inTurn(() => this.#dropAll());
  }

  release(): void {
    this.clear().catch(() => undefined);
  }

  async #dropAll(matches: (object: string) => boolean = () => true): Promise<void> {
    for (const [key, { object }] of [...this.#kept]) if (matches(object)) await this.#drop(key);
  }

  /** Resolves when the cache has stopped writing. Blocks that arrive later are not stored. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#changing;
    this.#options.budget.leave(this);
  }

  async #copy(object: string, number: number, from: number, into: Uint8Array): Promise<number> {
    const key = `${object} ${number}`;
    const kept = this.#kept.get(key);
    if (kept !== undefined) {
      this.#kept.delete(key);
      this.#kept.set(key, kept);

      const { fileSystem } = this.#options;
      const read = withFile(fileSystem, kept.path, "read", (file) => file.read(into, from));
      const count = await read.catch(unlessDiskFails);
      if (count !== undefined && count === Math.min(into.length, kept.bytes - from)) return count;
      await this.#drop(key);
    }

    const bytes = await this.#fetch(object, number);
    const found = bytes.subarray(from, from + into.length);
    into.set(found);
    return found.length;
  }

  /** Prefetches the next blocks if the object is being read sequentially. */
  #readAhead(object: string, number: number, size: number): void {
    const before = this.#followed.get(object);
    this.#followed.set(object, number);

    if (before === undefined || number < before || number > before + 1) return;
    for (let next = number + 1; next <= number + BLOCKS_AHEAD; next++) {
      if (next * BLOCK_BYTES < size && !this.#kept.has(`${object} ${next}`)) {
        // A prefetch error is ignored here. A reader that needs the block will get it.
        this.#fetch(object, next).catch(() => undefined);
      }
    }
  }

  #fetch(object: string, number: number): Promise<Uint8Array> {
    const key = `${object} ${number}`;
    const running = this.#fetching.get(key);
    if (running !== undefined) return running;
    const fetching = this.#options.fetch(object, number * BLOCK_BYTES, BLOCK_BYTES);
    this.#fetching.set(key, fetching);
    fetching
      .then((bytes) => this.#inTurn(() => this.#keep(object, key, bytes)))
      .catch(() => undefined)
      .finally(() => this.#fetching.delete(key));
    return fetching;
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    const changed = this.#changing.then(change);
    this.#changing = changed.catch(() => undefined);
    return changed;
  }

  async #keep(object: string, key: string, bytes: Uint8Array): Promise<void> {
    const { budget, directory, fileSystem, hasRoomFor } = this.#options;
    if (bytes.length === 0 || this.#closed || this.#kept.has(key)) return;
    if (!this.#isWanted(object)) return;
    if (!(await hasRoomFor(bytes.length))) return this.#dropAll();

    for (const oldest of [...this.#kept.keys()]) {
      if (this.#bytes + bytes.length <= budget.limit) break;
      await this.#drop(oldest);
    }

    const path = join(directory, String(this.#files++));
    await fileSystem.makeDirectory(directory);
    try {
      await withFile(fileSystem, path, "create", (file) => file.write([bytes], 0));
    } catch {
      // The file may hold a part of the records, and no trim would find it.
      return fileSystem.unlink(path);
    }

    this.#kept.set(key, { object, path, bytes: bytes.length });
    this.#bytes += bytes.length;
    budget.report(this, this.#bytes);
  }

  async #drop(key: string): Promise<void> {
    const kept = this.#kept.get(key);
    if (kept === undefined) return;
    this.#kept.delete(key);
    this.#bytes -= kept.bytes;
    await this.#options.fileSystem.unlink(kept.path).catch(unlessDiskFails);
  }
}

/** Deletes the blocks that an earlier process has left. Their records may have expired since. */
export async function emptyBlockCache(fileSystem: FileSystem, directory: string): Promise<void> {
  for (const name of (await fileSystem.list(directory).catch(unlessDiskFails)) ?? []) {
    if (isBlockName(name)) await fileSystem.unlink(join(directory, name)).catch(unlessDiskFails);
  }
}

export function isBlockName(name: string): boolean {
  return /^(0|[1-9]\d*)$/.test(name);
}

/** Ignores disk errors, because whatever the cache loses is fetched again. */
function unlessDiskFails(thrown: unknown): undefined {
  if (!(thrown instanceof FatalError)) throw thrown;
  return undefined;
}
