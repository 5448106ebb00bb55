import { crc32 } from "node:zlib";
import type { LogIndex, Offset } from "../../common/brand.ts";
import { crc32Short } from "../../common/crc32.ts";
import { readU64, viewOf, writeU64 } from "../../common/frame.ts";
import type { File } from "../disk/file-system.ts";
import { readAt } from "../disk/files.ts";

/**
 * The footer of a `.compacted` file, after its frames and index entries.
 *
 * ```
 *  0 magic "BALSACPT"     |   8 version u32      | 12 rowBytes u32 (32)
 * 16 baseOffset u64       |  24 nextOffset u64     offsets that it covers
 * 32 firstIndex u64       |  40 lastIndex u64      entries that it covers
 * 48 firstTimestamp u64   |  56 lastTimestamp u64  of its first and last frame
 * 64 records u64          |  72 frameBytes u64
 * 80 index entries u32   |  84 lastChain u32
 * 88 SHA-256 of frames and index entries, 32 bytes
 * 120 crc u32 (of bytes 0 to 119) | 124 magic "BALSACPT"
 * ```
 */
export const COMPACTED_FOOTER_BYTES = 132;
const COMPACTED_VERSION = 1;
const MAGIC = Buffer.from("BALSACPT");
const SHA_AT = 88;
const CRC_AT = 120;

export interface CompactedFooter {
  readonly baseOffset: Offset;
  readonly nextOffset: Offset;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  readonly records: number;
  readonly frameBytes: number;
  /** The number of index entries. The field has this name in the manifest. */
  readonly rows: number;
  readonly lastChain: number;
  readonly sha256: Uint8Array;
}

/** The numeric fields of a footer, which the manifest repeats for every file. */
export const FOOTER_COUNTS = [
  "baseOffset",
  "nextOffset",
  "firstIndex",
  "lastIndex",
  "firstTimestamp",
  "lastTimestamp",
  "records",
  "frameBytes",
  "rows",
  "lastChain",
] as const satisfies readonly (keyof CompactedFooter)[];

const U64_FIELDS = [
  [16, "baseOffset"],
  [24, "nextOffset"],
  [32, "firstIndex"],
  [40, "lastIndex"],
  [48, "firstTimestamp"],
  [56, "lastTimestamp"],
  [64, "records"],
  [72, "frameBytes"],
] as const;

export function encodeCompactedFooter(footer: CompactedFooter): Uint8Array {
  const bytes = new Uint8Array(COMPACTED_FOOTER_BYTES);
  const view = viewOf(bytes);

  bytes.set(MAGIC);
  view.setUint32(8, COMPACTED_VERSION, true);
  view.setUint32(12, COMPACTED_INDEX_ENTRY_BYTES, true);
  for (const [at, field] of U64_FIELDS) writeU64(view, at, footer[field]);
  view.setUint32(80, footer.rows, true);
  view.setUint32(84, footer.lastChain, true);
  bytes.set(footer.sha256, SHA_AT);

  view.setUint32(CRC_AT, crc32(bytes.subarray(0, CRC_AT)), true);
  bytes.set(MAGIC, CRC_AT + 4);
  return bytes;
}

/**
 * Decodes the footer of a file that is `fileBytes` long. Returns "version" if the file has a format
 * that this program does not know.
 */
export function decodeCompactedFooter(
  bytes: Uint8Array,
  fileBytes: number,
): CompactedFooter | "corrupt" | "version" {
  if (bytes.length !== COMPACTED_FOOTER_BYTES || MAGIC.compare(bytes, 0, 8) !== 0) return "corrupt";
  const view = viewOf(bytes);
  if (view.getUint32(CRC_AT, true) !== crc32(bytes.subarray(0, CRC_AT))) return "corrupt";
  if (MAGIC.compare(bytes, CRC_AT + 4) !== 0) return "corrupt";

  if (view.getUint32(8, true) !== COMPACTED_VERSION) return "version";
  if (view.getUint32(12, true) !== COMPACTED_INDEX_ENTRY_BYTES) return "version";

  const footer = {
    baseOffset: readU64(view, 16) as Offset,
    nextOffset: readU64(view, 24) as Offset,
    firstIndex: readU64(view, 32) as LogIndex,
    lastIndex: readU64(view, 40) as LogIndex,
    firstTimestamp: readU64(view, 48),
    lastTimestamp: readU64(view, 56),
    records: readU64(view, 64),
    frameBytes: readU64(view, 72),
    rows: view.getUint32(80, true),
    lastChain: view.getUint32(84, true),
    sha256: bytes.slice(SHA_AT, SHA_AT + 32),
  };

  const { frameBytes, rows } = footer;
  const whole =
    frameBytes + rows * COMPACTED_INDEX_ENTRY_BYTES + COMPACTED_FOOTER_BYTES === fileBytes;
  return whole ? footer : "corrupt";
}

/** Reads the footer of a file that is `fileBytes` long. */
export async function readCompactedFooter(
  file: File,
  fileBytes: number,
): Promise<CompactedFooter | "corrupt" | "version"> {
  const at = Math.max(0, fileBytes - COMPACTED_FOOTER_BYTES);
  return decodeCompactedFooter(await readAt(file, at, COMPACTED_FOOTER_BYTES), fileBytes);
}

/**
 * The size of an index entry, which gives the position of a frame. A file has one for every
 * {@link INDEX_ENTRY_INTERVAL_BYTES}.
 *
 * ```
 *  0 offset u64 (the frame's first) |  8 timestamp u64
 * 16 position u32 | 20 chain u32 (before the frame) | 24 number u32 (0, 1, 2 …)
 * 28 crc u32 (of bytes 0 to 27)
 * ```
 */
export const COMPACTED_INDEX_ENTRY_BYTES = 32;
/** A lookup reads at most this many bytes before the frame that it looks for. */
export const INDEX_ENTRY_INTERVAL_BYTES = 16 << 10;

const INDEX_ENTRY_CRC_AT = 28;

export interface CompactedIndexEntry {
  readonly offset: Offset;
  readonly timestamp: number;
  readonly position: number;
  /** The chain of the previous frame. */
  readonly prevChain: number;
}

export function writeCompactedIndexEntry(
  view: DataView,
  at: number,
  number: number,
  indexEntry: CompactedIndexEntry,
): void {
  writeU64(view, at, indexEntry.offset);
  writeU64(view, at + 8, indexEntry.timestamp);
  view.setUint32(at + 16, indexEntry.position, true);
  view.setUint32(at + 20, indexEntry.prevChain, true);
  view.setUint32(at + 24, number, true);
  view.setUint32(at + INDEX_ENTRY_CRC_AT, crc32Short(view, at, INDEX_ENTRY_CRC_AT, 0), true);
}

/** Decodes index entry `number`. Returns undefined if the bytes are not that index entry. */
export function readCompactedIndexEntry(
  view: DataView,
  at: number,
  number: number,
): CompactedIndexEntry | undefined {
  if (
    view.getUint32(at + INDEX_ENTRY_CRC_AT, true) !== crc32Short(view, at, INDEX_ENTRY_CRC_AT, 0)
  ) {
    return undefined;
  }
  if (view.getUint32(at + 24, true) !== number) return undefined;

  return {
    offset: readU64(view, at) as Offset,
    timestamp: readU64(view, at + 8),
    position: view.getUint32(at + 16, true),
    prevChain: view.getUint32(at + 20, true),
  };
}
