import { createHash, type Hash } from "node:crypto";
import { crc32 } from "node:zlib";
import { assert } from "../../common/assert.ts";
import type { LogIndex, Offset, Term } from "../../common/brand.ts";
import {
  type Frame,
  type FrameBlock,
  type FrameHeader,
  frameLength,
  payloadOf,
  viewOf,
} from "../../common/frame.ts";
import type { TermRun } from "../../raft/index.ts";
import type { File } from "../disk/file-system.ts";
import type { SegmentRef, SegmentState, SegmentStatus } from "../types.ts";
import {
  type IndexEntry,
  INDEX_ENTRY_BYTES,
  indexEntrySeed,
  type SegmentStart,
  signIndexEntry,
  writeIndexEntry,
} from "./index-entry.ts";
import { isRollRequest } from "./log-tail.ts";
import { TermRuns } from "./term-runs.ts";

/** The open files of an unsealed segment. All writes to the segment go through these handles. */
export interface FilePair {
  readonly log: File;
  readonly index: File;
}

/** A segment that is not sealed: active, or closed and waiting for its footer. */
export class OpenSegment {
  readonly sealed = false;
  readonly stem: string;
  readonly start: SegmentStart;
  readonly firstIndex: LogIndex;
  readonly baseOffset: Offset;
  readonly indexEntries: IndexEntryTable;
  /** The state is `active` while the segment receives new entries. */
  state: SegmentState = "active";
  /** The indexes of the entries that are not `data`. The footer will list them. */
  readonly #nonData: LogIndex[] = [];
  #nonDataBytes = 0;
  /** The index of the segment's `control: roll` entry, if it has one. */
  #rollIndex: LogIndex | undefined;
  /** The open files. Undefined until the files exist and the manifest names them. */
  files: FilePair | undefined;
  /** Bytes of frames in the file, including those that are being written. */
  diskBytes = 0;
  /** The digest of the bytes in the file. Undefined after a restart or a truncation. */
  digest: SegmentDigest | undefined = new SegmentDigest();

  constructor(stem: string, start: SegmentStart) {
    this.stem = stem;
    this.start = start;
    this.firstIndex = start.firstIndex;
    this.baseOffset = start.baseOffset;
    this.indexEntries = new IndexEntryTable(start);
  }

  /** Whether the segment's last entry is `control: roll`. */
  get rollRequested(): boolean {
    return this.#rollIndex === this.lastIndex;
  }

  get ref(): SegmentRef {
    return { baseOffset: this.baseOffset, firstIndex: this.firstIndex };
  }

  get lastIndex(): LogIndex {
    return this.indexEntries.lastIndex;
  }

  get nextOffset(): Offset {
    return this.indexEntries.nextOffset;
  }

  get firstTimestamp(): number {
    return this.indexEntries.firstTimestamp;
  }

  get lastTimestamp(): number {
    const { indexEntries } = this;
    return indexEntries.count === 0 ? 0 : indexEntries.timestamp(this.lastIndex);
  }

  get lastChain(): number {
    const { indexEntries } = this;
    return indexEntries.count === 0 ? this.start.prevChain : indexEntries.chain(this.lastIndex);
  }

  get nonData(): readonly LogIndex[] {
    return this.#nonData;
  }

  get nonDataBytes(): number {
    return this.#nonDataBytes;
  }

  /** Adds the frames from..to-1 of `frames`. */
  appendBlock(frames: FrameBlock, from: number, to: number): void {
    for (let at = from; at < to; at++) {
      const header = frames.header(at);
      const length = frameLength(header);
      this.indexEntries.append(header, header.baseOffset, length);
      if (header.type === "data") continue;
      this.#addNonData(header.index, length);
      this.#noteRoll(frames.frame(at));
    }
  }

  /** Adds a corrupt entry, of which only the index entry is known. */
  appendCorrupt(indexEntry: IndexEntry): void {
    this.indexEntries.append(indexEntry, indexEntry.offset, indexEntry.length);
    if (indexEntry.recordCount === 0) this.#addNonData(indexEntry.index, indexEntry.length);
    // A running digest would lack this entry's bytes, so it must be recomputed from the file.
    this.digest = undefined;
  }

  /** Updates the segment after a corrupt entry has been repaired. */
  repaired(frame: Frame): void {
    this.#noteRoll(frame);
  }

  #addNonData(index: LogIndex, length: number): void {
    this.#nonData.push(index);
    this.#nonDataBytes += length;
  }

  #noteRoll(frame: Frame): void {
    const { type, index } = frame.header;
    if (isRollRequest(type, payloadOf(frame))) this.#rollIndex = index;
  }

  /** Forgets the entries from `from` on. */
  cut(from: LogIndex): void {
    const kept = this.#nonData.findLastIndex((index) => index < from) + 1;
    for (const index of this.#nonData.splice(kept)) {
      this.#nonDataBytes -= this.indexEntries.indexEntry(index).length;
    }
    this.indexEntries.cut(from);
    if (this.#rollIndex !== undefined && this.#rollIndex >= from) this.#rollIndex = undefined;
  }

  status(): SegmentStatus {
    return {
      file: `${this.stem}.log`,
      state: this.state,
      baseOffset: this.baseOffset,
      nextOffset: this.nextOffset,
      firstIndex: this.firstIndex,
      lastIndex: this.lastIndex,
      bytes: this.indexEntries.frameBytes,
      firstTimestamp: this.firstTimestamp,
      lastTimestamp: this.lastTimestamp,
    };
  }
}

/**
 * The number of entries in one page of the table. The table grows by pages, because doubling a
 * single buffer would copy megabytes.
 */
const PAGE_ENTRIES = 1024;

/**
 * The bytes that the table keeps for each entry: position u32, chain u32, offset f64 and timestamp
 * f64. The length and record count follow from where the next entry begins.
 */
const KEPT_BYTES = 24;
const CHAIN_AT = 4;
const OFFSET_AT = 8;
const TIMESTAMP_AT = 16;

type Writable<T> = { -readonly [Key in keyof T]: T[Key] };

const NO_INDEX_ENTRY = {
  index: 0,
  position: 0,
  length: 0,
  offset: 0,
  recordCount: 0,
  term: 0,
  timestamp: 0,
  chain: 0,
} as IndexEntry;

/** The index entries of an unsealed segment in memory. They take half as many bytes as on disk. */
export class IndexEntryTable {
  readonly start: SegmentStart;
  readonly #seed: number;
  readonly #pages: DataView[] = [];
  readonly #terms: TermRuns;
  #count = 0;
  #frameBytes = 0;
  #nextOffset: Offset;

  constructor(start: SegmentStart) {
    this.start = start;
    this.#seed = indexEntrySeed(start);
    this.#nextOffset = start.baseOffset;
    const before = (start.firstIndex - 1) as LogIndex;
    this.#terms = new TermRuns({ index: before, term: start.prevTerm });
  }

  get count(): number {
    return this.#count;
  }

  /** The length of all frames, which is also the position of the next frame. */
  get frameBytes(): number {
    return this.#frameBytes;
  }

  get nextOffset(): Offset {
    return this.#nextOffset;
  }

  /** The timestamp of the first entry, or 0 if there is none. */
  get firstTimestamp(): number {
    return this.#count === 0 ? 0 : (this.#pages[0]?.getFloat64(TIMESTAMP_AT, true) ?? 0);
  }

  get lastIndex(): LogIndex {
    return (this.start.firstIndex + this.#count - 1) as LogIndex;
  }

  /** Adds the entry that follows the last one. `length` is that of its frame. */
  append(
    entry: Pick<FrameHeader, "chain" | "timestamp" | "term" | "recordCount">,
    offset: Offset,
    length: number,
  ): void {
    const page = (this.#pages[Math.floor(this.#count / PAGE_ENTRIES)] ??= viewOf(
      new Uint8Array(PAGE_ENTRIES * KEPT_BYTES),
    ));
    const at = (this.#count % PAGE_ENTRIES) * KEPT_BYTES;
    page.setUint32(at, this.#frameBytes, true);
    page.setUint32(at + CHAIN_AT, entry.chain, true);
    page.setFloat64(at + OFFSET_AT, this.#nextOffset, true);
    page.setFloat64(at + TIMESTAMP_AT, entry.timestamp, true);

    this.#terms.append(entry.term, 1);
    this.#count++;
    this.#frameBytes += length;
    this.#nextOffset = (offset + entry.recordCount) as Offset;
  }

  /** Forgets the index entries from `index` on. */
  cut(index: LogIndex): void {
    const keep = Math.max(0, index - this.start.firstIndex);
    if (keep >= this.#count) return;
    const first = (this.start.firstIndex + keep) as LogIndex;
    this.#nextOffset = this.#offset(first);
    this.#frameBytes = this.#position(first);
    this.#terms.cut(first);
    this.#count = keep;
  }

  /** Encodes the index entries from `first` to `last` for the `.index` file. */
  encode(first: LogIndex, last: LogIndex, knownCommit: number): Uint8Array {
    const bytes = Buffer.allocUnsafe((last - first + 1) * INDEX_ENTRY_BYTES);
    const view = viewOf(bytes);
    // Reuse one object. A new object per entry would make up a third of a follower's allocations.
    const indexEntry = { ...NO_INDEX_ENTRY };
    for (let index = first, at = 0; index <= last; index++, at += INDEX_ENTRY_BYTES) {
      writeIndexEntry(view, at, this.start, this.#readInto(indexEntry, index));
      signIndexEntry(view, at, index - knownCommit, this.#seed);
    }
    return bytes;
  }

  /** Offset after the records of the entry at `index`. */
  offsetAfter(index: LogIndex): Offset {
    return index === this.lastIndex ? this.#nextOffset : this.#offset((index + 1) as LogIndex);
  }

  term(index: LogIndex): Term {
    return this.#terms.termAt(index);
  }

  terms(): readonly TermRun[] {
    return this.#terms.between(this.start.firstIndex, this.lastIndex);
  }

  chain(index: LogIndex): number {
    return this.#page(index).getUint32(this.#at(index) + CHAIN_AT, true);
  }

  timestamp(index: LogIndex): number {
    return this.#page(index).getFloat64(this.#at(index) + TIMESTAMP_AT, true);
  }

  indexEntry(index: LogIndex): IndexEntry {
    return this.#readInto({ ...NO_INDEX_ENTRY }, index);
  }

  #readInto(into: Writable<IndexEntry>, index: LogIndex): IndexEntry {
    const page = this.#page(index);
    const at = this.#at(index);
    const isLast = index === this.lastIndex;
    const end = isLast ? this.#frameBytes : this.#position((index + 1) as LogIndex);

    into.index = index;
    into.position = page.getUint32(at, true);
    into.length = end - into.position;
    into.offset = page.getFloat64(at + OFFSET_AT, true) as Offset;
    into.recordCount = this.offsetAfter(index) - into.offset;
    into.term = this.term(index);
    into.timestamp = page.getFloat64(at + TIMESTAMP_AT, true);
    into.chain = page.getUint32(at + CHAIN_AT, true);
    return into;
  }

  #position(index: LogIndex): number {
    return this.#page(index).getUint32(this.#at(index), true);
  }

  #offset(index: LogIndex): Offset {
    return this.#page(index).getFloat64(this.#at(index) + OFFSET_AT, true) as Offset;
  }

  /**
   * Returns the page that holds the entry at `index`. {@link #at} gives its position in the page.
   */
  #page(index: LogIndex): DataView {
    const at = index - this.start.firstIndex;
    assert(at >= 0 && at < this.#count, "the segment holds this entry");
    const page = this.#pages[Math.floor(at / PAGE_ENTRIES)];
    assert(page !== undefined, "there is a page for every index entry");
    return page;
  }

  #at(index: LogIndex): number {
    return ((index - this.start.firstIndex) % PAGE_ENTRIES) * KEPT_BYTES;
  }
}

/** Bytes covered by one block checksum of the footer. */
export const BLOCK_BYTES = 1 << 16;

/** The checksums of a segment's frames, which its footer stores. */
interface DigestResult {
  readonly sha256: Uint8Array;
  readonly blockCrcs: readonly number[];
}

/** SHA-256 and block checksums of a segment's frames, updated in order as they are written. */
export class SegmentDigest {
  readonly #hash: Hash = createHash("sha256");
  readonly #blockCrcs: number[] = [];
  #blockCrc = 0;
  #length = 0;

  /** The number of bytes hashed so far. */
  get length(): number {
    return this.#length;
  }

  update(bytes: Uint8Array): void {
    this.#hash.update(bytes);
    for (let at = 0; at < bytes.length;) {
      const room = BLOCK_BYTES - (this.#length % BLOCK_BYTES);
      const piece = bytes.subarray(at, at + room);
      this.#blockCrc = crc32(piece, this.#blockCrc);
      this.#length += piece.length;
      at += piece.length;
      if (this.#length % BLOCK_BYTES === 0) this.#endBlock();
    }
  }

  /** Returns the checksums. No bytes may be added afterwards. */
  finish(): DigestResult {
    if (this.#length % BLOCK_BYTES !== 0) this.#endBlock();
    return { sha256: this.#hash.digest(), blockCrcs: this.#blockCrcs };
  }

  #endBlock(): void {
    this.#blockCrcs.push(this.#blockCrc);
    this.#blockCrc = 0;
  }
}
