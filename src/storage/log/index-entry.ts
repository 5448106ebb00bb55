import { crc32 } from "node:zlib";
import type { LogIndex, Offset, Term } from "../../common/brand.ts";
import { crc32Short } from "../../common/crc32.ts";
import { type FrameHeader, frameLength, readU64, viewOf, writeU64 } from "../../common/frame.ts";
import { type FileSystem, withFile } from "../disk/file-system.ts";
import { readAt } from "../disk/files.ts";

/**
 * The index entry of one log entry. It proves that the frame was durable, and locates it.
 *
 * ```
 *  0 index u32 (minus the segment's first index) | 4 position u32 | 8 length u32 | 12 chain u32
 * 16 offset u40 (minus the segment's base offset) | 21 recordCount u24 | 24 term u64
 * 32 timestamp u64 | 40 commitLag i32 (index minus known commit) | 44 crc u32
 * ```
 *
 * `crc` covers bytes 0 to 43 and is seeded with the checksum of the file's header. The known commit
 * is what the node knew when the index entry was written, at most the last entry synced then; it is
 * the one field that may differ between nodes.
 */
const POSITION_AT = 4;
const LENGTH_AT = 8;
const CHAIN_AT = 12;
const OFFSET_AT = 16;
const RECORD_COUNT_AT = 21;
const TERM_AT = 24;
const TIMESTAMP_AT = 32;
const COMMIT_LAG_AT = 40;
const CRC_AT = 44;
const MAX_LAG = 0x7fff_ffff;

export interface IndexEntry {
  readonly index: LogIndex;
  /** The position of the frame in the `.log` file. */
  readonly position: number;
  /** The length of the frame, including its header. */
  readonly length: number;
  /** Base offset of the entry. */
  readonly offset: Offset;
  readonly recordCount: number;
  readonly term: Term;
  readonly timestamp: number;
  readonly chain: number;
}

/** The index entry of a frame that lies at `position`. */
export function indexEntryOf(header: FrameHeader, position: number): IndexEntry {
  const { index, term, timestamp, chain, baseOffset: offset, recordCount } = header;
  const length = frameLength(header);
  return { index, position, length, offset, recordCount, term, timestamp, chain };
}

/** Where the index entry of `index` lies in its file. */
export function indexEntryPosition(start: SegmentStart, index: number): number {
  return INDEX_HEADER_BYTES + (index - start.firstIndex) * INDEX_ENTRY_BYTES;
}

/**
 * Writes all fields except the known commit and the checksum, which {@link signIndexEntry} adds.
 */
export function writeIndexEntry(
  view: DataView,
  at: number,
  start: SegmentStart,
  indexEntry: IndexEntry,
): void {
  view.setUint32(at, indexEntry.index - start.firstIndex, true);
  view.setUint32(at + POSITION_AT, indexEntry.position, true);
  view.setUint32(at + LENGTH_AT, indexEntry.length, true);
  view.setUint32(at + CHAIN_AT, indexEntry.chain, true);
  writeU64(view, at + OFFSET_AT, indexEntry.offset - start.baseOffset);
  view.setUint16(at + RECORD_COUNT_AT, indexEntry.recordCount & 0xffff, true);
  view.setUint8(at + RECORD_COUNT_AT + 2, indexEntry.recordCount >>> 16);
  writeU64(view, at + TERM_AT, indexEntry.term);
  writeU64(view, at + TIMESTAMP_AT, indexEntry.timestamp);
}

/**
 * Writes the known commit and the checksum. `commitLag` is the entry's index minus the known
 * commit, so it is negative if the known commit is higher.
 */
export function signIndexEntry(view: DataView, at: number, commitLag: number, seed: number): void {
  view.setInt32(at + COMMIT_LAG_AT, Math.max(-MAX_LAG, Math.min(MAX_LAG, commitLag)), true);
  view.setUint32(at + CRC_AT, indexEntryCrc(view, at, seed), true);
}

export function isIndexEntryIntact(view: DataView, at: number, seed: number): boolean {
  return view.getUint32(at + CRC_AT, true) === indexEntryCrc(view, at, seed);
}

function indexEntryCrc(view: DataView, at: number, seed: number): number {
  return crc32Short(view, at, CRC_AT, seed);
}

export function readIndexEntry(view: DataView, at: number, start: SegmentStart): IndexEntry {
  return {
    index: (start.firstIndex + view.getUint32(at, true)) as LogIndex,
    position: view.getUint32(at + POSITION_AT, true),
    length: view.getUint32(at + LENGTH_AT, true),
    offset: (start.baseOffset +
      view.getUint32(at + OFFSET_AT, true) +
      view.getUint8(at + OFFSET_AT + 4) * 2 ** 32) as Offset,
    recordCount:
      view.getUint16(at + RECORD_COUNT_AT, true) +
      view.getUint8(at + RECORD_COUNT_AT + 2) * 2 ** 16,
    term: readU64(view, at + TERM_AT) as Term,
    timestamp: readU64(view, at + TIMESTAMP_AT),
    chain: view.getUint32(at + CHAIN_AT, true),
  };
}

export function indexEntryRelativeIndex(view: DataView, at: number): number {
  return view.getUint32(at, true);
}

/** The commit index that the node knew when it wrote the index entry. */
export function indexEntryKnownCommit(view: DataView, at: number, start: SegmentStart): number {
  return start.firstIndex + view.getUint32(at, true) - view.getInt32(at + COMMIT_LAG_AT, true);
}

/**
 * Start of an `.index` file, written and synced before the manifest names its segment.
 *
 * ```
 *  0 magic "BALSAIDX" | 8 version u32 | 12 rowBytes u32
 * 16 baseOffset u64   | 24 firstIndex u64
 * 32 prevTerm u64     | 40 prevChain u32
 * 44 crc u32 (of bytes 0 to 43)
 * ```
 */
export const INDEX_HEADER_BYTES = 48;
export const INDEX_VERSION = 1;
export const INDEX_ENTRY_BYTES = 48;

const MAGIC = Buffer.from("BALSAIDX");
const VERSION_AT = 8;
const INDEX_ENTRY_BYTES_AT = 12;
const HEADER_CRC_AT = 44;

/** Where a segment begins, and what lies before it. */
export interface SegmentStart {
  readonly baseOffset: Offset;
  readonly firstIndex: LogIndex;
  /**
   * The term and chain of the entry before the segment. Before entry 1, they are 0 and the chain
   * seed.
   */
  readonly prevTerm: Term;
  readonly prevChain: number;
}

/**
 * A decoded index header. Its `crc` seeds the checksums of the index entries, which ties them to
 * this file.
 */
export interface IndexHeader extends SegmentStart {
  readonly crc: number;
}

export function encodeIndexHeader(start: SegmentStart): Uint8Array {
  const bytes = new Uint8Array(INDEX_HEADER_BYTES);
  const view = viewOf(bytes);

  bytes.set(MAGIC);
  view.setUint32(VERSION_AT, INDEX_VERSION, true);
  view.setUint32(INDEX_ENTRY_BYTES_AT, INDEX_ENTRY_BYTES, true);
  writeU64(view, 16, start.baseOffset);
  writeU64(view, 24, start.firstIndex);
  writeU64(view, 32, start.prevTerm);
  view.setUint32(40, start.prevChain, true);

  view.setUint32(HEADER_CRC_AT, crc32(bytes.subarray(0, HEADER_CRC_AT)), true);
  return bytes;
}

/**
 * Returns the checksum of the index header for `start`, which seeds the index entries' checksums.
 */
export function indexEntrySeed(start: SegmentStart): number {
  return viewOf(encodeIndexHeader(start)).getUint32(HEADER_CRC_AT, true);
}

/**
 * Why a header is unreadable: it is too short (`cut`), has a wrong checksum or magic (`corrupt`),
 * or has an unknown format (`version`).
 */
export type IndexHeaderFault = "cut" | "corrupt" | "version";

export function decodeIndexHeader(bytes: Uint8Array): IndexHeader | IndexHeaderFault {
  if (bytes.length < INDEX_HEADER_BYTES) return "cut";
  const view = viewOf(bytes);
  const crc = view.getUint32(HEADER_CRC_AT, true);
  if (crc !== crc32(bytes.subarray(0, HEADER_CRC_AT))) return "corrupt";
  if (MAGIC.compare(bytes, 0, MAGIC.length) !== 0) return "corrupt";

  if (view.getUint32(VERSION_AT, true) !== INDEX_VERSION) return "version";
  if (view.getUint32(INDEX_ENTRY_BYTES_AT, true) !== INDEX_ENTRY_BYTES) return "version";

  return {
    baseOffset: readU64(view, 16) as Offset,
    firstIndex: readU64(view, 24) as LogIndex,
    prevTerm: readU64(view, 32) as Term,
    prevChain: view.getUint32(40, true),
    crc,
  };
}

/** Reads the header of the `.index` file at `path`. Returns undefined if it is not intact. */
export async function readIndexHeader(
  fileSystem: FileSystem,
  path: string,
): Promise<IndexHeader | undefined> {
  return withFile(fileSystem, path, "read", async (file) => {
    const header = decodeIndexHeader(await readAt(file, 0, INDEX_HEADER_BYTES));
    return typeof header === "string" ? undefined : header;
  });
}
