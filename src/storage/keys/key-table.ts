import type { Offset } from "../../common/brand.ts";
import {
  compareDigest,
  comparePairs,
  copyPair,
  type IndexedRecord,
  type KeyDigest,
  PAIR_BYTES,
  pairArray,
  pairOffset,
  pairRecord,
  writePair,
} from "./key-pairs.ts";

const FIRST_CAPACITY = 64;
const RADIX_BITS = 11;
const RADIX = 1 << RADIX_BITS;

/** Holds the pairs of the newest records in memory, until they are written to a key file. */
export class KeyTable {
  /** The pairs in the order of their offsets. */
  #pairs = pairArray(FIRST_CAPACITY);
  /** The number of the newest pair in each bucket of hashes, or -1. */
  #newest = new Int32Array(FIRST_CAPACITY).fill(-1);
  /** For each pair, the number of the previous pair in its bucket, or -1. */
  #previous = new Int32Array(FIRST_CAPACITY);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Adds a pair, whose offset must be higher than all before. */
  add(digest: KeyDigest, offset: number, isTombstone: boolean): void {
    if (this.#size === this.#previous.length) this.#grow();
    writePair(this.#pairs, this.#size * PAIR_BYTES, digest, offset, isTombstone);
    this.#link(this.#size++);
  }

  newest(digest: KeyDigest): IndexedRecord | undefined {
    for (const at of this.#positionsOf(digest)) return pairRecord(this.#pairs, at);
    return undefined;
  }

  /** Returns the offsets of a key from `from` on, in ascending order. */
  offsets(digest: KeyDigest, from: Offset): Offset[] {
    const offsets: Offset[] = [];
    for (const at of this.#positionsOf(digest)) {
      const offset = pairOffset(this.#pairs, at);
      if (offset < from) break;
      offsets.push(offset);
    }
    return offsets.reverse();
  }

  /** Returns the last `limit` offsets of a key below `before`, highest first. */
  offsetsBefore(digest: KeyDigest, before: Offset, limit: number): Offset[] {
    const offsets: Offset[] = [];
    for (const at of this.#positionsOf(digest)) {
      if (offsets.length >= limit) break;
      const offset = pairOffset(this.#pairs, at);
      if (offset < before) offsets.push(offset);
    }
    return offsets;
  }

  /** Returns a copy of the pairs, sorted by hash and then by offset. */
  sorted(): DataView {
    const pairs = this.#pairs;
    const words = new Uint32Array(this.#size);
    for (let at = 0; at < words.length; at++) words[at] = pairs.getUint32(at * PAIR_BYTES, true);
    const order = orderOf(words);

    const wordOf = (rank: number) => words[order[rank] as number];
    const compare = (a: number, b: number) =>
      comparePairs(pairs, a * PAIR_BYTES, pairs, b * PAIR_BYTES) || a - b;
    // A few different keys have the same first word.
    for (let rank = 1, first = 0; rank < order.length; rank++) {
      if (wordOf(rank) !== wordOf(first)) first = rank;
      else if (compare(order[rank - 1] as number, order[rank] as number) > 0) {
        while (rank + 1 < order.length && wordOf(rank + 1) === wordOf(first)) rank++;
        order.subarray(first, rank + 1).sort(compare);
      }
    }

    const sorted = pairArray(order.length);
    for (let rank = 0; rank < order.length; rank++) {
      copyPair(pairs, (order[rank] as number) * PAIR_BYTES, sorted, rank * PAIR_BYTES);
    }
    return sorted;
  }

  /** Yields the positions of a key's pairs, newest first. */
  *#positionsOf(digest: KeyDigest): Generator<number> {
    let number = this.#newest[(digest[0] as number) & (this.#newest.length - 1)] as number;
    for (; number >= 0; number = this.#previous[number] as number) {
      if (compareDigest(this.#pairs, number * PAIR_BYTES, digest) === 0) yield number * PAIR_BYTES;
    }
  }

  #link(number: number): void {
    const bucket = this.#pairs.getUint32(number * PAIR_BYTES, true) & (this.#newest.length - 1);
    this.#previous[number] = this.#newest[bucket] as number;
    this.#newest[bucket] = number;
  }

  #grow(): void {
    const capacity = 2 * this.#size;
    const pairs = pairArray(capacity);
    new Uint8Array(pairs.buffer).set(new Uint8Array(this.#pairs.buffer));
    this.#pairs = pairs;
    this.#newest = new Int32Array(capacity).fill(-1);
    this.#previous = new Int32Array(capacity);
    for (let number = 0; number < this.#size; number++) this.#link(number);
  }
}

/**
 * Returns the positions of `words` in the order of their values. Equal words keep their order. It
 * is a radix sort, because the built-in sort would block the event loop several times as long.
 */
function orderOf(words: Uint32Array): Uint32Array {
  let order = new Uint32Array(words.length);
  let next = new Uint32Array(words.length);
  for (let at = 0; at < order.length; at++) order[at] = at;

  for (let shift = 0; shift < 32; shift += RADIX_BITS) {
    const starts = new Uint32Array(RADIX + 1);
    for (let at = 0; at < words.length; at++) {
      (starts[(((words[at] as number) >>> shift) & (RADIX - 1)) + 1] as number)++;
    }
    for (let digit = 1; digit < RADIX; digit++) {
      (starts[digit] as number) += starts[digit - 1] as number;
    }

    for (let rank = 0; rank < order.length; rank++) {
      const at = order[rank] as number;
      next[(starts[((words[at] as number) >>> shift) & (RADIX - 1)] as number)++] = at;
    }
    [order, next] = [next, order];
  }

  return order;
}
