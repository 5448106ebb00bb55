import { LRUCache } from "lru-cache";
import { partitionPoint } from "../../common/binary-search.ts";
import type { Offset } from "../../common/brand.ts";
import { NODE_LIMITS } from "../../common/node-limits.ts";
import {
  BLOCK_BYTES,
  filterBlock,
  type KeyFile,
  mayHold,
  PAGE_PAIRS,
  pageBlock,
} from "./key-file.ts";
import {
  compareDigest,
  type IndexedRecord,
  type KeyDigest,
  PAIR_BYTES,
  pairOffset,
  pairRecord,
} from "./key-pairs.ts";

/** No key file has so many blocks, so a file's number and a block's number fit into one. */
const MAX_BLOCKS = 2 ** 24;

/** Keeps the blocks of key files that were used last. */
export class KeyBlockCache {
  readonly #blocks: LRUCache<number, DataView>;
  readonly #numbers = new WeakMap<KeyFile, number>();
  #files = 0;

  constructor(maxBytes = NODE_LIMITS.cachedKeyBytes) {
    this.#blocks = new LRUCache({ maxSize: maxBytes, sizeCalculation: () => BLOCK_BYTES });
  }

  /** Identifies a block. A file that is opened again shares no id with its predecessor. */
  idOf(file: KeyFile, block: number): number {
    if (!this.#numbers.has(file)) this.#numbers.set(file, this.#files++);
    return (this.#numbers.get(file) as number) * MAX_BLOCKS + block;
  }

  get(id: number): DataView | undefined {
    return this.#blocks.get(id);
  }

  set(id: number, block: DataView): void {
    this.#blocks.set(id, block);
  }
}

/** The answer of a search that needs a block from the disk. It is repeated after `load`. */
export const ON_DISK = Symbol("on disk");

/**
 * Searches key files without waiting, so that a leader can decide a condition and stamp its append
 * in one step. The search holds on to the blocks that it has loaded, whatever the cache drops.
 */
export class KeySearch {
  readonly #cache: KeyBlockCache;
  readonly #held = new Map<number, DataView>();
  readonly #missing = new Map<number, { readonly file: KeyFile; readonly block: number }>();
  readonly #earlier: ReadonlyMap<number, DataView> | undefined;

  /** @param earlier a search whose blocks this one may use, without adding any to it */
  constructor(cache: KeyBlockCache, earlier?: KeySearch) {
    this.#cache = cache;
    this.#earlier = earlier && earlier.#held;
  }

  /** Reads the blocks that the searches so far have missed. */
  async load(read: (file: KeyFile, block: number) => Promise<DataView>): Promise<void> {
    const missing = [...this.#missing];
    this.#missing.clear();
    await Promise.all(
      missing.map(async ([id, { file, block }]) => {
        const view = await read(file, block);
        this.#held.set(id, view);
        this.#cache.set(id, view);
      }),
    );
  }

  newest(file: KeyFile, digest: KeyDigest): IndexedRecord | undefined | typeof ON_DISK {
    const found = this.#seek(file, digest, Number.POSITIVE_INFINITY);
    if (found === ON_DISK) return found;
    if (found.number === found.first) return undefined;
    const page = this.#pageOf(file, found.number - 1);
    if (page === undefined) return ON_DISK;
    const at = positionOf(found.number - 1);
    return compareDigest(page, at, digest) === 0 ? pairRecord(page, at) : undefined;
  }

  /** Returns the first `limit` offsets of a key from `from` on. */
  offsets(
    file: KeyFile,
    digest: KeyDigest,
    from: Offset,
    limit: number,
  ): Offset[] | typeof ON_DISK {
    const found = this.#seek(file, digest, from);
    if (found === ON_DISK) return found;

    const offsets: Offset[] = [];
    for (let { number } = found; number < found.end && offsets.length < limit; number++) {
      const page = this.#pageOf(file, number);
      if (page === undefined) return ON_DISK;
      if (compareDigest(page, positionOf(number), digest) !== 0) break;
      offsets.push(pairOffset(page, positionOf(number)));
    }
    return offsets;
  }

  /** Returns the last `limit` offsets of a key below `before`, highest first. */
  offsetsBefore(
    file: KeyFile,
    digest: KeyDigest,
    before: Offset,
    limit: number,
  ): Offset[] | typeof ON_DISK {
    const found = this.#seek(file, digest, before);
    if (found === ON_DISK) return found;

    const offsets: Offset[] = [];
    for (let number = found.number - 1; number >= found.first && offsets.length < limit; number--) {
      const page = this.#pageOf(file, number);
      if (page === undefined) return ON_DISK;
      if (compareDigest(page, positionOf(number), digest) !== 0) break;
      offsets.push(pairOffset(page, positionOf(number)));
    }
    return offsets;
  }

  /**
   * Finds the number of the first pair that does not come before the hash and `offset`. All pairs
   * of the hash have numbers from `first` up to, but not including, `end`.
   */
  #seek(
    file: KeyFile,
    digest: KeyDigest,
    offset: number,
  ): { readonly first: number; readonly number: number; readonly end: number } | typeof ON_DISK {
    const { fences, pairs } = file;
    const word = digest[0] as number;
    const below = partitionPoint(fences.length, (page) => (fences[page] as number) < word);
    const upTo = partitionPoint(fences.length, (page) => (fences[page] as number) <= word);
    const first = Math.max(0, below - 1) * PAGE_PAIRS;
    const end = Math.min(pairs, upTo * PAGE_PAIRS);

    if (below === upTo && upTo > 0) {
      const filters = this.#block(file, filterBlock(upTo - 1));
      if (filters === undefined) return ON_DISK;
      if (!mayHold(filters, upTo - 1, digest)) return { first, number: first, end: first };
    }

    let isComplete = true;
    const before = partitionPoint(end - first, (at) => {
      const page = isComplete ? this.#pageOf(file, first + at) : undefined;
      if (page === undefined) return (isComplete = false);
      const position = positionOf(first + at);
      return (compareDigest(page, position, digest) || pairOffset(page, position) - offset) < 0;
    });
    return isComplete ? { first, number: first + before, end } : ON_DISK;
  }

  #pageOf(file: KeyFile, pair: number): DataView | undefined {
    return this.#block(file, pageBlock(Math.floor(pair / PAGE_PAIRS)));
  }

  #block(file: KeyFile, block: number): DataView | undefined {
    const id = this.#cache.idOf(file, block);
    const found = this.#held.get(id) ?? this.#cache.get(id) ?? this.#earlier?.get(id);
    if (found === undefined) this.#missing.set(id, { file, block });
    else this.#held.set(id, found);
    return found;
  }
}

function positionOf(pair: number): number {
  return (pair % PAGE_PAIRS) * PAIR_BYTES;
}
