import { crc32 } from "node:zlib";
import type { Offset } from "../../common/brand.ts";
import { readU64, viewOf, writeU64 } from "../../common/frame.ts";
import { FileCorruption } from "../compaction/types.ts";
import type { File } from "../disk/file-system.ts";
import { readAt } from "../disk/files.ts";
import { comparePairs, copyPair, type KeyDigest, PAIR_BYTES } from "./key-pairs.ts";

/*
 * A key file has the pairs of a range of offsets, sorted by hash and then by offset. It consists of
 * blocks of 4096 bytes, each of which ends with a checksum. A filter block is followed by up to 16
 * pages of pairs, and has a Bloom filter for each of them. The footer comes last:
 *
 *     pages × {first word of the page's first hash u32}
 *   0 from u64  |  8 end u64  | 16 index u64 | 24 term u64 | 32 timestamp u64 | 40 pairs u64
 *  48 hashId u32 | 52 compaction u32 | 56 crc u32 (of the footer before it) | 60 magic "BALSAKY1"
 */
export const BLOCK_BYTES = 4096;
export const PAGE_PAIRS = 204;
const GROUP_PAGES = 16;
const GROUP_BLOCKS = GROUP_PAGES + 1;
const FILTER_BYTES = 255;
/** With ten bits for each key, a filter lets about one absent key in a hundred pass. */
const FILTER_PROBES = 6;
const BLOCK_CRC_AT = BLOCK_BYTES - 4;
const FIXED_BYTES = 68;
const FOOTER_CRC_AT = 56;
const MAGIC = Buffer.from("BALSAKY1");
const U64_FIELDS = ["from", "end", "index", "term", "timestamp", "pairs"] as const;

/** The blocks that are read or written at once. Their pairs take about a millisecond to merge. */
const CHUNK_BLOCKS = 4 * GROUP_BLOCKS;

/** The entry of a file's last record. It ties the file to one history of the log. */
export interface LastEntry {
  readonly index: number;
  readonly term: number;
  readonly timestamp: number;
}

/** What a key file covers, and what it was derived from. */
export interface KeyRange extends LastEntry {
  /** The file has the pairs of all records from `from` up to, but not including, `end`. */
  readonly from: Offset;
  readonly end: Offset;
  /** Identifies the hash function with its seed. */
  readonly hashId: number;
  /** Identifies the state of the compacted log from which records were read. */
  readonly compaction: number;
}

/** What a node keeps in memory of a key file. */
export interface KeyFile extends KeyRange {
  readonly pairs: number;
  readonly bytes: number;
  /** The first word of the first hash of each page. */
  readonly fences: Uint32Array;
}

export function keyFileName({ from, end }: Pick<KeyRange, "from" | "end">): string {
  return `${String(from).padStart(20, "0")}-${end}.keys`;
}

export function parseKeyFileName(name: string): Pick<KeyRange, "from" | "end"> | undefined {
  const [, from, end] = /^(\d{20})-(\d+)\.keys$/.exec(name) ?? [];
  const range = { from: Number(from) as Offset, end: Number(end) as Offset };
  return range.from < range.end && keyFileName(range) === name ? range : undefined;
}

export function pageBlock(page: number): number {
  return page + Math.floor(page / GROUP_PAGES) + 1;
}

export function filterBlock(page: number): number {
  return Math.floor(page / GROUP_PAGES) * GROUP_BLOCKS;
}

function blocksOf(pages: number): number {
  return pages + Math.ceil(pages / GROUP_PAGES);
}

export function keyFileBytes(pairs: number): number {
  const pages = Math.ceil(pairs / PAGE_PAIRS);
  return blocksOf(pages) * BLOCK_BYTES + 4 * pages + FIXED_BYTES;
}

/** Returns a bit of a page's filter for a hash, counted from the start of the filter block. */
function filterBit(page: number, second: number, third: number, probe: number): number {
  const bit = ((second + Math.imul(probe, third)) >>> 0) / 2 ** 32;
  return (((page % GROUP_PAGES) * FILTER_BYTES) << 3) + Math.floor(bit * (FILTER_BYTES << 3));
}

/** Returns false if the page certainly has no pair with this hash. */
export function mayHold(filters: DataView, page: number, digest: KeyDigest): boolean {
  for (let probe = 0; probe < FILTER_PROBES; probe++) {
    const bit = filterBit(page, digest[1] as number, digest[2] as number, probe);
    if ((filters.getUint8(bit >>> 3) & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}

/** The checksum of a block fits only this place in a file of this range and hash function. */
function blockCrc({ from, end, hashId }: KeyRange, number: number, block: Uint8Array): number {
  const place = Buffer.from(`${from} ${end} ${hashId} ${number}`);
  return crc32(block.subarray(0, BLOCK_CRC_AT), crc32(place));
}

/** Turns sorted pairs into the bytes of a key file, chunk by chunk. */
export class KeyFileEncoder {
  readonly #range: KeyRange;
  readonly #fences: number[] = [];
  #chunk = new Uint8Array(CHUNK_BLOCKS * BLOCK_BYTES);
  #view = viewOf(this.#chunk);
  /** The number of the chunk's first block. */
  #firstBlock = 0;
  /** The position of the next pair in the chunk. */
  #at = 0;
  #pairs = 0;

  constructor(range: KeyRange) {
    this.#range = range;
  }

  /** Adds the next pair. Returns a chunk of the file whenever one is complete. */
  add(pairs: DataView, at: number): Uint8Array | undefined {
    const view = this.#view;

    const beginsPage = this.#pairs % PAGE_PAIRS === 0;
    if (beginsPage) {
      this.#at = (pageBlock(this.#fences.length) - this.#firstBlock) * BLOCK_BYTES;
      this.#fences.push(pairs.getUint32(at, true));
    }

    if (beginsPage || comparePairs(pairs, at, view, this.#at - PAIR_BYTES) !== 0) {
      this.#addToFilter(pairs.getUint32(at + 4, true), pairs.getUint32(at + 8, true));
    }

    copyPair(pairs, at, view, this.#at);
    this.#at += PAIR_BYTES;
    this.#pairs++;
    return this.#at + PAIR_BYTES > this.#chunk.length ? this.#takeChunk() : undefined;
  }

  /** Returns the rest of the file. */
  finish(): readonly Uint8Array[] {
    const fixedAt = 4 * this.#fences.length;
    const footer = new Uint8Array(fixedAt + FIXED_BYTES);
    const view = viewOf(footer);

    for (const [page, fence] of this.#fences.entries()) view.setUint32(4 * page, fence, true);
    const fields = { ...this.#range, pairs: this.#pairs };
    for (const [at, name] of U64_FIELDS.entries()) writeU64(view, fixedAt + 8 * at, fields[name]);
    view.setUint32(fixedAt + 48, fields.hashId, true);
    view.setUint32(fixedAt + 52, fields.compaction, true);

    const crcAt = fixedAt + FOOTER_CRC_AT;
    view.setUint32(crcAt, crc32(footer.subarray(0, crcAt)), true);
    footer.set(MAGIC, crcAt + 4);
    return [this.#takeChunk(), footer];
  }

  #addToFilter(second: number, third: number): void {
    const page = this.#fences.length - 1;
    const filtersAt = (filterBlock(page) - this.#firstBlock) * BLOCK_BYTES;
    for (let probe = 0; probe < FILTER_PROBES; probe++) {
      const bit = filterBit(page, second, third, probe);
      (this.#chunk[filtersAt + (bit >>> 3)] as number) |= 1 << (bit & 7);
    }
  }

  #takeChunk(): Uint8Array {
    const chunk = this.#chunk;
    const blocks = blocksOf(this.#fences.length) - this.#firstBlock;
    for (let at = 0; at < blocks; at++) {
      const block = chunk.subarray(at * BLOCK_BYTES, (at + 1) * BLOCK_BYTES);
      const crc = blockCrc(this.#range, this.#firstBlock + at, block);
      this.#view.setUint32(at * BLOCK_BYTES + BLOCK_CRC_AT, crc, true);
    }

    this.#firstBlock += blocks;
    this.#chunk = new Uint8Array(chunk.length);
    this.#view = viewOf(this.#chunk);
    return chunk.subarray(0, blocks * BLOCK_BYTES);
  }
}

/** @throws FileCorruption if the file has no intact footer */
export async function readKeyFooter(file: File): Promise<KeyFile> {
  const bytes = await file.size();
  const corrupt = () => new FileCorruption(file.path, bytes, "it has no intact footer");

  const fixed = await readAt(file, Math.max(0, bytes - FIXED_BYTES), FIXED_BYTES);
  if (!MAGIC.equals(fixed.subarray(FOOTER_CRC_AT + 4))) throw corrupt();

  const view = viewOf(fixed);
  const numbers = U64_FIELDS.map((name, at) => [name, readU64(view, 8 * at)]);
  const fields = Object.fromEntries(numbers) as Pick<KeyFile, (typeof U64_FIELDS)[number]>;
  if (keyFileBytes(fields.pairs) !== bytes) throw corrupt();

  const pages = Math.ceil(fields.pairs / PAGE_PAIRS);
  const footer = new Uint8Array(4 * pages + FOOTER_CRC_AT);
  await file.read(footer, blocksOf(pages) * BLOCK_BYTES);
  if (crc32(footer) !== view.getUint32(FOOTER_CRC_AT, true)) throw corrupt();

  const words = viewOf(footer);
  const fences = Uint32Array.from({ length: pages }, (_, page) => words.getUint32(4 * page, true));
  const [hashId, compaction] = [view.getUint32(48, true), view.getUint32(52, true)];
  return { ...fields, hashId, compaction, bytes, fences };
}

/**
 * Reads `count` blocks from the block `first` on.
 * @throws FileCorruption if a checksum is wrong
 */
export async function readBlocks(
  opened: File,
  file: KeyFile,
  first: number,
  count: number,
): Promise<DataView> {
  const bytes = new Uint8Array(count * BLOCK_BYTES);
  const view = viewOf(bytes);
  const length = await opened.read(bytes, first * BLOCK_BYTES);

  for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
    const number = first + at / BLOCK_BYTES;
    const crc = blockCrc(file, number, bytes.subarray(at, at + BLOCK_BYTES));
    if (at + BLOCK_BYTES > length || crc !== view.getUint32(at + BLOCK_CRC_AT, true)) {
      throw new FileCorruption(opened.path, number * BLOCK_BYTES, "a checksum is wrong");
    }
  }
  return view;
}

/** Reads `count` blocks of one key file from the block `first` on. */
export type ReadBlocks = (first: number, count: number) => Promise<DataView>;

/** Reads all blocks of a file, so that `read` checks them. */
export async function verifyKeyFile(file: KeyFile, read: ReadBlocks): Promise<void> {
  const blocks = blocksOf(file.fences.length);
  for (let first = 0; first < blocks; first += CHUNK_BLOCKS) {
    await read(first, Math.min(CHUNK_BLOCKS, blocks - first));
  }
}

/** Goes through all pairs of a key file in order. */
export class PairCursor {
  /** The present pair is at the position `at` of `view`, unless the cursor needs to `load`. */
  view: DataView = new DataView(new ArrayBuffer(0));
  at = 0;
  readonly #file: KeyFile;
  readonly #read: ReadBlocks;
  #number = 0;
  #firstBlock = 0;

  constructor(file: KeyFile, read: ReadBlocks) {
    this.#file = file;
    this.#read = read;
  }

  /** Reads the chunk that begins with the present pair. Returns false at the end of the file. */
  async load(): Promise<boolean> {
    const { fences, pairs } = this.#file;
    if (this.#number === pairs) return false;
    this.#firstBlock = filterBlock(this.#number / PAGE_PAIRS);
    const left = blocksOf(fences.length) - this.#firstBlock;
    this.view = await this.#read(this.#firstBlock, Math.min(CHUNK_BLOCKS, left));
    this.at = BLOCK_BYTES;
    return true;
  }

  /** Moves to the next pair. Returns false if the cursor needs to `load`. */
  advance(): boolean {
    this.at += PAIR_BYTES;
    if (++this.#number === this.#file.pairs) return false;
    if (this.#number % PAGE_PAIRS !== 0) return true;
    this.at = (pageBlock(this.#number / PAGE_PAIRS) - this.#firstBlock) * BLOCK_BYTES;
    return this.at < this.view.byteLength;
  }
}
