import { crc32 } from "node:zlib";
import type { LogIndex, Offset } from "../../common/brand.ts";
import type { FrameHeader } from "../../common/frame.ts";
import { writtenMs } from "../../common/time-period.ts";
import type { CompactionPoint } from "./manifest.ts";
import type { CompactionRequest, KeyedRecord } from "./types.ts";

/** Decides which records compaction keeps. The caller must pass the records in offset order. */
export class RetentionFilter {
  readonly #order: CompactionRequest;
  readonly #table: OffsetMap;
  readonly #knownTo: Offset;
  readonly #youngFrom: number;
  readonly #expiredBelow: number;
  /** The offset of the first record that is kept although a newer record has its key. */
  #firstSuperseded = Number.POSITIVE_INFINITY;
  #deletionsDroppedTo = 0;

  /**
   * @param covers The covers in ascending order. The last one belongs to `order`.
   * @param table The newest offset of every key, from the first input to `knownTo`.
   * @param oldest True if no file is older than the merge's inputs, so tombstones may be dropped.
   */
  constructor(
    order: CompactionRequest,
    covers: readonly CompactionPoint[],
    table: OffsetMap,
    knownTo: Offset,
    oldest: boolean,
  ) {
    this.#order = order;
    this.#table = table;
    this.#knownTo = knownTo;
    this.#youngFrom = order.snapshotTimestamp - order.rules.minCompactionLagMs;

    const end = covers.at(-1)?.nextOffset ?? 0;
    const keptFrom = order.rules.keepsLastRecord === true ? end - 1 : Number.POSITIVE_INFINITY;
    const neededFrom = order.keepsTombstonesFrom ?? Number.POSITIVE_INFINITY;
    this.#expiredBelow = Math.min(keptFrom, neededFrom, expiredBelow(order, covers, oldest));
  }

  get firstSuperseded(): number {
    return this.#firstSuperseded;
  }

  /** The offset after the last tombstone that was dropped because of its age, or 0 if none was. */
  get deletionsDroppedTo(): number {
    return this.#deletionsDroppedTo;
  }

  /** Returns the time at which the records of an entry count as written. */
  writtenMs({ index, timestamp }: Pick<FrameHeader, "index" | "timestamp">): number {
    return writtenMs(this.#order.period, index, timestamp);
  }

  /** Returns whether `record` is kept. `timestamp` must come from {@link writtenMs}. */
  keeps(record: KeyedRecord, offset: number, timestamp: number): boolean {
    const table = this.#table;
    if (offset < this.#order.logStartOffset) return false;
    const { key } = record;
    if (key === undefined || offset >= this.#knownTo) return true;

    const entry = table.find(key);
    const young = timestamp > this.#youngFrom;
    if (entry >= 0 && table.offset(entry) > offset) {
      if (!young) return false;
      table.pin(entry);
      this.#firstSuperseded = Math.min(this.#firstSuperseded, offset);
      return true;
    }

    if (!record.tombstone || young || offset >= this.#expiredBelow) return true;
    if (entry >= 0 && table.isPinned(entry)) return true;

    this.#deletionsDroppedTo = Math.max(this.#deletionsDroppedTo, offset + 1);
    return false;
  }
}

/** Returns the offset below which tombstones are old enough to be dropped. */
function expiredBelow(
  order: CompactionRequest,
  covers: readonly CompactionPoint[],
  oldest: boolean,
): number {
  if (!oldest) return 0;
  const own = covers.findLast((cover) => isExpired(cover, order))?.nextOffset ?? 0;
  const { cover } = order;
  return cover !== undefined && isExpired(cover, order) ? Math.max(own, cover.nextOffset) : own;
}

/** Returns whether the tombstones that were first compacted at `cover` may be dropped. */
export function isExpired(
  { timestamp, period }: CompactionPoint,
  order: CompactionRequest,
): boolean {
  const coveredMs = writtenMs(order.period, period ?? (0 as LogIndex), timestamp);
  return coveredMs + order.rules.deleteRetentionMs <= order.snapshotTimestamp;
}

/** An entry's size without its key (two slots, hash, key position and length, offset and pin). */
const ENTRY_BYTES = 29;
const FIRST_ENTRIES = 256;
const FIRST_KEY_BYTES = 4 << 10;
/**
 * Keys up to this length are hashed in JavaScript, because a call into native code takes longer.
 */
const SHORT_KEY_BYTES = 32;

/** The newest offset of each key, in bounded memory. Keys are compared byte by byte. */
export class OffsetMap {
  readonly #maxBytes: number;
  #count = 0;
  #keyBytes = 0;
  /**
   * Each slot holds an entry's number plus one, or 0 if it is free. The number of slots is a power
   * of two, and at least twice the number of entries.
   */
  #slots = new Int32Array(2 * FIRST_ENTRIES);
  #hashes = new Uint32Array(FIRST_ENTRIES);
  #keyAt = new Uint32Array(FIRST_ENTRIES);
  #keyLength = new Uint32Array(FIRST_ENTRIES);
  #offsets = new Float64Array(FIRST_ENTRIES);
  #pinned = new Uint8Array(FIRST_ENTRIES);
  #keys = new Uint8Array(FIRST_KEY_BYTES);

  /**
   * @param maxBytes The limit on the size of the entries. One key always fits, and growing the
   *   table takes up to twice as much memory.
   */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get size(): number {
    return this.#count;
  }

  /**
   * Records that `key` occurs at `offset`, which must be greater than all earlier offsets. Returns
   * false if the table is full.
   */
  add(key: Uint8Array, offset: number): boolean {
    const hash = hashOf(key);
    const slot = this.#slotOf(key, hash);
    const entry = (this.#slots[slot] as number) - 1;
    if (entry >= 0) {
      this.#offsets[entry] = offset;
      return true;
    }

    const bytes = (this.#count + 1) * ENTRY_BYTES + this.#keyBytes + key.length;
    if (this.#count > 0 && bytes > this.#maxBytes) return false;
    this.#insert(slot, key, hash, offset);
    return true;
  }

  /** Returns the number of the entry for `key`, or -1 if there is none. */
  find(key: Uint8Array): number {
    return (this.#slots[this.#slotOf(key, hashOf(key))] as number) - 1;
  }

  /** Returns the newest offset of the entry's key. */
  offset(entry: number): number {
    return this.#offsets[entry] as number;
  }

  /** Records that an older record of the key is kept, so its tombstone must be kept as well. */
  pin(entry: number): void {
    this.#pinned[entry] = 1;
  }

  isPinned(entry: number): boolean {
    return this.#pinned[entry] === 1;
  }

  /** Returns the slot that holds `key`, or the free slot in which it belongs. */
  #slotOf(key: Uint8Array, hash: number): number {
    const mask = this.#slots.length - 1;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const entry = (this.#slots[slot] as number) - 1;
      if (entry < 0 || (this.#hashes[entry] === hash && this.#isKey(entry, key))) return slot;
    }
  }

  #isKey(entry: number, key: Uint8Array): boolean {
    const { length } = key;
    if (this.#keyLength[entry] !== length) return false;
    const from = this.#keyAt[entry] as number;
    for (let i = 0; i < length; i++) if (this.#keys[from + i] !== key[i]) return false;
    return true;
  }

  #insert(slot: number, key: Uint8Array, hash: number, offset: number): void {
    const entry = this.#count++;
    if (entry === this.#hashes.length) this.#growEntries();
    if (this.#keyBytes + key.length > this.#keys.length) this.#growKeys(key.length);

    this.#keys.set(key, this.#keyBytes);
    this.#hashes[entry] = hash;
    this.#keyAt[entry] = this.#keyBytes;
    this.#keyLength[entry] = key.length;
    this.#offsets[entry] = offset;
    this.#keyBytes += key.length;

    if (2 * this.#count > this.#slots.length) this.#growSlots();
    else this.#slots[slot] = entry + 1;
  }

  #growEntries(): void {
    const capacity = 2 * this.#hashes.length;
    this.#hashes = grown(this.#hashes, new Uint32Array(capacity));
    this.#keyAt = grown(this.#keyAt, new Uint32Array(capacity));
    this.#keyLength = grown(this.#keyLength, new Uint32Array(capacity));
    this.#offsets = grown(this.#offsets, new Float64Array(capacity));
    this.#pinned = grown(this.#pinned, new Uint8Array(capacity));
  }

  #growKeys(more: number): void {
    const capacity = Math.max(2 * this.#keys.length, this.#keyBytes + more);
    this.#keys = grown(this.#keys, new Uint8Array(capacity));
  }

  #growSlots(): void {
    const slots = new Int32Array(2 * this.#slots.length);
    const mask = slots.length - 1;
    for (let entry = 0; entry < this.#count; entry++) {
      let slot = (this.#hashes[entry] as number) & mask;
      while (slots[slot] !== 0) slot = (slot + 1) & mask;
      slots[slot] = entry + 1;
    }
    this.#slots = slots;
  }
}

function grown<T extends { set(from: T): void }>(from: T, to: T): T {
  to.set(from);
  return to;
}

function hashOf(key: Uint8Array): number {
  if (key.length > SHORT_KEY_BYTES) return crc32(key);
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ (key[i] as number), 0x01000193);
  hash ^= hash >>> 15;
  return Math.imul(hash, 0x85ebca6b) >>> 0;
}
