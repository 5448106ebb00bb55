import { Offset } from "../../../common/brand.ts";
import { type Random, randomInteger } from "../../../common/platform.ts";
import type { NewestRecord } from "../../../replica/reads/read-api.ts";

/**
 * Computes HalfSipHash-1-3. Nobody can choose colliding keys without knowing its two random words.
 * The standard's 32-bit result is extended in the same way to 96 bits. The probability that two of
 * four million keys have the same hash is then about 1 in 10^16.
 */
export class KeyHash {
  readonly #k0: number;
  readonly #k1: number;
  /** The hash of the last key. */
  readonly words = new Uint32Array(3);

  constructor(k0: number, k1: number) {
    this.#k0 = k0;
    this.#k1 = k1;
  }

  compute(key: Uint8Array): void {
    const { length } = key;
    const wordCount = (length >>> 2) + 1;
    let v0 = this.#k0;
    let v1 = this.#k1;
    let v2 = 0x6c796765 ^ this.#k0;
    let v3 = 0x74656462 ^ this.#k1;

    // There is one round for each word of the key, and three for each word of the result.
    for (let round = 0; round < wordCount + 9; round++) {
      const at = 4 * round;
      let word = 0;
      if (round === wordCount) v2 ^= 0xff;
      else if (round < wordCount - 1) {
        word =
          (key[at] as number) |
          ((key[at + 1] as number) << 8) |
          ((key[at + 2] as number) << 16) |
          ((key[at + 3] as number) << 24);
      } else if (round < wordCount) {
        word = length << 24;
        for (let i = at; i < length; i++) word |= (key[i] as number) << (8 * (i - at));
      }

      v3 ^= word;
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
      v0 ^= word;

      const done = round - wordCount + 1;
      if (done > 0 && done % 3 === 0) this.words[done / 3 - 1] = v1 ^ v3;
    }
  }
}

/** The keys are spread over many small tables, so that no table takes long to grow. */
const TABLES = 256;
const FIRST_SLOTS = 16;
/**
 * A slot has three words for the hash and two for the offset plus one. The offset words are 0 in a
 * free slot.
 */
const SLOT_WORDS = 5;
const TOMBSTONE_BIT = 0x8000_0000;
const TWO_32 = 0x1_0000_0000;
/** The placeholder for every table that has had no key yet. It is too small to hold one. */
const NO_TABLE = new Uint32Array(SLOT_WORDS);

/** Stores the offset of the newest record of each key, in 27 to 53 bytes per key. */
export class NewestRecords {
  readonly #hash: KeyHash;
  readonly #maxKeys: number;
  readonly #isNeeded: (record: NewestRecord) => boolean;
  readonly #tables: Uint32Array[] = Array.from({ length: TABLES }, () => NO_TABLE);
  /** The number of used slots in each table. */
  readonly #used = new Uint32Array(TABLES);
  #size = 0;

  /**
   * @param isNeeded called for each record of a full table. The records that it rejects are
   *   dropped.
   */
  constructor(random: Random, maxKeys: number, isNeeded: (record: NewestRecord) => boolean) {
    const word = () => randomInteger(random, 0, TWO_32 - 1) | 0;
    this.#hash = new KeyHash(word(), word());
    this.#maxKeys = maxKeys;
    this.#isNeeded = isNeeded;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Stores the offset for `key`. Returns "refused" if the key is new and there are too many keys.
   */
  set(key: Uint8Array, offset: number, isTombstone: boolean): "added" | "updated" | "refused" {
    this.#hash.compute(key);
    const { words } = this.#hash;
    const number = (words[0] as number) % TABLES;
    let table = this.#tables[number] as Uint32Array;
    let slot = slotOf(table, words);

    const isNew = isFree(table, slot);
    if (isNew) {
      const isCrowded = 4 * (this.#used[number] as number) + 4 > 3 * (table.length / SLOT_WORDS);
      if (isCrowded || this.#size >= this.#maxKeys) {
        table = this.#grow(number);
        slot = slotOf(table, words);
      }
      if (this.#size >= this.#maxKeys) return "refused";

      table.set(words, slot);
      this.#size++;
      (this.#used[number] as number)++;
    }

    const high = Math.floor((offset + 1) / TWO_32);
    table[slot + 3] = offset + 1;
    table[slot + 4] = isTombstone ? high + TOMBSTONE_BIT : high;
    return isNew ? "added" : "updated";
  }

  get(key: Uint8Array): NewestRecord | undefined {
    this.#hash.compute(key);
    const { words } = this.#hash;
    const table = this.#tables[(words[0] as number) % TABLES] as Uint32Array;
    const slot = slotOf(table, words);
    return isFree(table, slot) ? undefined : recordIn(table, slot);
  }

  /** Makes room in a table for another key, and drops the records that are not needed. */
  #grow(number: number): Uint32Array {
    const old = this.#tables[number] as Uint32Array;
    const kept: number[] = [];
    for (let slot = 0; slot < old.length; slot += SLOT_WORDS) {
      if (!isFree(old, slot) && this.#isNeeded(recordIn(old, slot))) kept.push(slot);
    }

    let slots = FIRST_SLOTS;
    while (slots < 2 * kept.length) slots *= 2;
    const table = new Uint32Array(slots * SLOT_WORDS);
    for (const slot of kept) {
      const words = old.subarray(slot, slot + SLOT_WORDS);
      table.set(words, slotOf(table, words));
    }

    this.#size -= (this.#used[number] as number) - kept.length;
    this.#used[number] = kept.length;
    this.#tables[number] = table;
    return table;
  }
}

/** Returns the slot of the key with this hash in `table`, or the free slot where it belongs. */
function slotOf(table: Uint32Array, hash: Uint32Array): number {
  const [first, second, third] = hash as unknown as readonly [number, number, number];
  const mask = table.length / SLOT_WORDS - 1;
  for (let i = (first >>> 8) & mask; ; i = (i + 1) & mask) {
    const slot = i * SLOT_WORDS;
    if (isFree(table, slot)) return slot;
    const isFound =
      table[slot] === first && table[slot + 1] === second && table[slot + 2] === third;
    if (isFound) return slot;
  }
}

function isFree(table: Uint32Array, slot: number): boolean {
  return table[slot + 3] === 0 && table[slot + 4] === 0;
}

function recordIn(table: Uint32Array, slot: number): NewestRecord {
  const low = table[slot + 3] as number;
  const high = table[slot + 4] as number;
  const isTombstone = high >= TOMBSTONE_BIT;
  return {
    offset: Offset((isTombstone ? high - TOMBSTONE_BIT : high) * TWO_32 + low - 1),
    isTombstone,
  };
}
