import type { Offset } from "../../common/brand.ts";

/**
 * The key index has one pair for each record with a key:
 *
 * ```
 * 0 hash of the key, 3 × u32 | 12 offset u64, whose highest bit marks a tombstone
 * ```
 */
export const PAIR_BYTES = 20;
const OFFSET_AT = 12;
const TOMBSTONE_BIT = 0x8000_0000;
const TWO_32 = 0x1_0000_0000;

/** The 96-bit hash of a key, as three words. */
export type KeyDigest = Uint32Array;

/** A record that a pair names. */
export interface IndexedRecord {
  readonly offset: Offset;
  readonly isTombstone: boolean;
}

export function writePair(
  view: DataView,
  at: number,
  digest: KeyDigest,
  offset: number,
  isTombstone: boolean,
): void {
  for (let word = 0; word < 3; word++) view.setUint32(at + 4 * word, digest[word] as number, true);
  const high = Math.floor(offset / TWO_32);
  view.setUint32(at + OFFSET_AT, offset >>> 0, true);
  view.setUint32(at + OFFSET_AT + 4, isTombstone ? high + TOMBSTONE_BIT : high, true);
}

export function pairOffset(view: DataView, at: number): Offset {
  const high = view.getUint32(at + OFFSET_AT + 4, true) & ~TOMBSTONE_BIT;
  return (high * TWO_32 + view.getUint32(at + OFFSET_AT, true)) as Offset;
}

export function pairRecord(view: DataView, at: number): IndexedRecord {
  const isTombstone = view.getUint32(at + OFFSET_AT + 4, true) >= TOMBSTONE_BIT;
  return { offset: pairOffset(view, at), isTombstone };
}

/** Compares the hash of a pair with `digest`. The result is negative if the pair comes first. */
export function compareDigest(view: DataView, at: number, digest: KeyDigest): number {
  return (
    view.getUint32(at, true) - (digest[0] as number) ||
    view.getUint32(at + 4, true) - (digest[1] as number) ||
    view.getUint32(at + 8, true) - (digest[2] as number)
  );
}

/** Compares the hashes of two pairs. The result is negative if the first pair comes first. */
export function comparePairs(one: DataView, at: number, other: DataView, otherAt: number): number {
  return (
    one.getUint32(at, true) - other.getUint32(otherAt, true) ||
    one.getUint32(at + 4, true) - other.getUint32(otherAt + 4, true) ||
    one.getUint32(at + 8, true) - other.getUint32(otherAt + 8, true)
  );
}

export function copyPair(from: DataView, at: number, to: DataView, toAt: number): void {
  for (let byte = 0; byte < PAIR_BYTES; byte += 4) {
    to.setUint32(toAt + byte, from.getUint32(at + byte, true), true);
  }
}

export function pairArray(pairs: number): DataView {
  return new DataView(new ArrayBuffer(pairs * PAIR_BYTES));
}
