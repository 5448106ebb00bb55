import { assert } from "../../common/assert.ts";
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
/** With so many pairs, a pair's number and the first word of its hash fit into one double. */
const MAX_PAIRS = 2 ** 21;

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

  /** Returns a copy of the pairs, sorted by hash and then by offset. */
  sorted(): DataView {
    const pairs = this.#pairs;
    // Sorting plain numbers is several times faster than sorting with a function.
    const order = new Float64Array(this.#size);
    for (let number = 0; number < order.length; number++)
      order[number] = pairs.getUint32(number * PAIR_BYTES, true) * MAX_PAIRS + number;
    order.sort();
    const wordOf = (rank: number) => Math.floor((order[rank] as number) / MAX_PAIRS);
    const positionOf = (item: number) => (item % MAX_PAIRS) * PAIR_BYTES;
    const compare = (a: number, b: number) =>
      comparePairs(pairs, positionOf(a), pairs, positionOf(b)) || a - b;
    // A few different keys have the same first word.
    for (let rank = 1, first = 0; rank < order.length; rank++) {
      if (wordOf(rank) !== wordOf(first)) first = rank;
      else if (compare(order[rank - 1] as number, order[rank] as number) > 0) {
        while (rank + 1 < order.length && wordOf(rank + 1) === wordOf(first)) rank++;
        order.subarray(first, rank + 1).sort(compare);
      }
    }
    const sorted = pairArray(order.length);
    for (let rank = 0; rank < order.length; rank++)
      copyPair(pairs, positionOf(order[rank] as number), sorted, rank * PAIR_BYTES);
    return sorted;
  }

  /** Yields the positions of a key's pairs, newest first. */
  *#positionsOf(digest: KeyDigest): Generator<number> {
    let number = this.#newest[(digest[0] as number) & (this.#newest.length - 1)] as number;
    for (; number >= 0; number = this.#previous[number] as number)
      if (compareDigest(this.#pairs, number * PAIR_BYTES, digest) === 0) yield number * PAIR_BYTES;
  }

  #link(number: number): void {
    const bucket = this.#pairs.getUint32(number * PAIR_BYTES, true) & (this.#newest.length - 1);
    this.#previous[number] = this.#newest[bucket] as number;
    this.#newest[bucket] = number;
  }

  #grow(): void {
    const capacity = 2 * this.#size;
    assert(capacity <= MAX_PAIRS, "a key table is written to a file long before it is full");
    const pairs = pairArray(capacity);
    new Uint8Array(pairs.buffer).set(new Uint8Array(this.#pairs.buffer));
    this.#pairs = pairs;
    this.#newest = new Int32Array(capacity).fill(-1);
    this.#previous = new Int32Array(capacity);
    for (let number = 0; number < this.#size; number++) this.#link(number);
  }
}
