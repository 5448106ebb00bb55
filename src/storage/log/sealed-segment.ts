import { crc32 } from "node:zlib";
import { type LogIndex, Offset, type Term } from "../../common/brand.ts";
import {
  type FrameBlock,
  type FrameHeader,
  readU64,
  viewOf,
  writeU64,
} from "../../common/frame.ts";
import type { TermRun } from "../../raft/index.ts";
import type { File } from "../disk/file-system.ts";
import { readAt } from "../disk/files.ts";
import type { SegmentStatus } from "../types.ts";
import { indexEntrySeed, type SegmentStart } from "./index-entry.ts";
import { BLOCK_BYTES, SegmentDigest } from "./segment.ts";

/** The bytes that a segment's footer uses to list one entry that has no records. */
export const LISTED_ENTRY_BYTES = 8;

/** A sealed segment in memory. It takes only a few numbers, whatever the segment's size. */
export class SealedSegment {
  readonly sealed = true;
  readonly stem: string;
  readonly start: SegmentStart;
  /** Seed of the checksums in its `.index` file. */
  readonly indexEntrySeed: number;
  readonly lastIndex: LogIndex;
  readonly nextOffset: Offset;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  readonly lastChain: number;
  readonly frameBytes: number;
  /** Size of the whole file, footer included. */
  readonly fileBytes: number;
  /** The size of the compressed file on this disk. Undefined if the file is not compressed. */
  storedBytes: number | undefined;
  /**
   * The total size of the segment's entries that have no records. For a segment that was sealed
   * before the node started, it is undefined until measured.
   */
  nonDataBytes: number | undefined;
  #status: SegmentStatus | undefined;

  constructor(stem: string, footer: FooterSummary, fileBytes: number, storedBytes?: number) {
    const { baseOffset, firstIndex, prevTerm, prevChain } = footer;
    this.stem = stem;
    this.start = { baseOffset, firstIndex, prevTerm, prevChain };
    this.indexEntrySeed = indexEntrySeed(this.start);
    this.lastIndex = footer.lastIndex;
    this.nextOffset = footer.nextOffset;
    this.firstTimestamp = footer.firstTimestamp;
    this.lastTimestamp = footer.lastTimestamp;
    this.lastChain = footer.lastChain;
    this.frameBytes = footer.frameBytes;
    this.fileBytes = fileBytes;
    this.storedBytes = storedBytes;
  }

  get firstIndex(): LogIndex {
    return this.start.firstIndex;
  }

  get baseOffset(): Offset {
    return this.start.baseOffset;
  }

  /** Returns the segment's status, which is cached because it is read often for every segment. */
  status(): SegmentStatus {
    if (this.#status !== undefined && this.#status.storedBytes === this.storedBytes) {
      return this.#status;
    }

    this.#status = {
      file: `${this.stem}.log`,
      state: "sealed",
      baseOffset: this.baseOffset,
      nextOffset: this.nextOffset,
      firstIndex: this.firstIndex,
      lastIndex: this.lastIndex,
      bytes: this.fileBytes,
      firstTimestamp: this.firstTimestamp,
      lastTimestamp: this.lastTimestamp,
      ...(this.storedBytes === undefined ? {} : { storedBytes: this.storedBytes }),
    };
    return this.#status;
  }
}

/**
 * End of a sealed `.log` file, after its last frame. A function of the frames alone, so sealed
 * files are byte-identical on all nodes.
 *
 * ```
 *   0 magic "BALSAEND"  |   8 version u32   | 12 blockBytes u32
 *  16 baseOffset u64    |  24 nextOffset u64
 *  32 firstIndex u64    |  40 lastIndex u64
 *  48 firstTerm u64     |  56 lastTerm u64
 *  64 firstTimestamp u64|  72 lastTimestamp u64
 *  80 prevTerm u64      |  88 prevChain u32 | 92 lastChain u32
 *  96 frameBytes u64    | 104 runs u32 | 108 nonData u32 | 112 blocks u32 | 116 reserved u32
 * 120 sha256 of the frames, 32 bytes
 * 152 runs × {term u64, count u64}
 *     nonData × {index u32 (minus firstIndex), position u32}
 *     blocks × {crc u32}
 *     length u32 (of all of this) | crc u32 (of all before it) | magic "BALSAEND"
 * ```
 */
const FOOTER_VERSION = 1;
/** The size of the trailer that ends a sealed file: the footer's length, checksum and magic. */
export const FOOTER_TRAILER_BYTES = 16;
const FIXED_BYTES = 152;
const SHA_AT = 120;
const MAGIC = Buffer.from("BALSAEND");

/**
 * The location of an entry that is not `data`. The footer lists these entries, so that a starting
 * node finds them without reading all frames.
 */
interface NonDataEntry {
  readonly index: LogIndex;
  readonly position: number;
}

export interface Footer {
  readonly baseOffset: Offset;
  readonly nextOffset: Offset;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly firstTerm: Term;
  readonly lastTerm: Term;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  readonly prevTerm: Term;
  readonly prevChain: number;
  readonly lastChain: number;
  /** The length of all frames, which is also the position of the footer. */
  readonly frameBytes: number;
  readonly runs: readonly TermRun[];
  readonly nonData: readonly NonDataEntry[];
  /** CRC-32 of each block of {@link BLOCK_BYTES} frame bytes; the last one is shorter. */
  readonly blockCrcs: readonly number[];
  readonly sha256: Uint8Array;
}

/**
 * A segment footer without its lists, which grow with the segment. It is small enough to keep in
 * memory for every segment.
 */
export type FooterSummary = Omit<Footer, "nonData" | "blockCrcs">;

export function withoutLists(footer: Footer): FooterSummary {
  const { nonData: _nonData, blockCrcs: _blockCrcs, ...summary } = footer;
  // The hash is copied, because a view would keep all of the footer's bytes in memory.
  return { ...summary, sha256: Buffer.from(summary.sha256) };
}

const U64_FIELDS = [
  [16, "baseOffset"],
  [24, "nextOffset"],
  [32, "firstIndex"],
  [40, "lastIndex"],
  [48, "firstTerm"],
  [56, "lastTerm"],
  [64, "firstTimestamp"],
  [72, "lastTimestamp"],
  [80, "prevTerm"],
  [96, "frameBytes"],
] as const;

export function encodeFooter(footer: Footer): Uint8Array {
  const { runs, nonData, blockCrcs } = footer;
  const length =
    FIXED_BYTES +
    16 * runs.length +
    8 * nonData.length +
    4 * blockCrcs.length +
    FOOTER_TRAILER_BYTES;
  const bytes = new Uint8Array(length);
  const view = viewOf(bytes);

  bytes.set(MAGIC);
  view.setUint32(8, FOOTER_VERSION, true);
  view.setUint32(12, BLOCK_BYTES, true);
  for (const [at, field] of U64_FIELDS) writeU64(view, at, footer[field]);
  view.setUint32(88, footer.prevChain, true);
  view.setUint32(92, footer.lastChain, true);
  view.setUint32(104, runs.length, true);
  view.setUint32(108, nonData.length, true);
  view.setUint32(112, blockCrcs.length, true);
  bytes.set(footer.sha256, SHA_AT);

  let at = FIXED_BYTES;
  for (const { term, count } of runs) {
    writeU64(view, at, term);
    writeU64(view, at + 8, count);
    at += 16;
  }
  for (const { index, position } of nonData) {
    view.setUint32(at, index - footer.firstIndex, true);
    view.setUint32(at + 4, position, true);
    at += 8;
  }
  for (const crc of blockCrcs) {
    view.setUint32(at, crc, true);
    at += 4;
  }

  view.setUint32(at, length, true);
  view.setUint32(at + 4, crc32(bytes.subarray(0, at + 4)), true);
  bytes.set(MAGIC, at + 8);
  return bytes;
}

/**
 * Returns the length of the footer that ends with `trailer`, or undefined if it is not a trailer.
 */
function footerLength(trailer: Uint8Array): number | undefined {
  if (trailer.length !== FOOTER_TRAILER_BYTES) return undefined;
  if (MAGIC.compare(trailer, 8, FOOTER_TRAILER_BYTES) !== 0) return undefined;
  const length = viewOf(trailer).getUint32(0, true);
  return length < FIXED_BYTES + FOOTER_TRAILER_BYTES ? undefined : length;
}

/** Why a footer is unreadable: it is invalid (`corrupt`) or has an unknown format (`version`). */
export type FooterFault = "corrupt" | "version";

/** Decodes bytes that are exactly one footer, and verifies its checksum. */
export function decodeFooter(bytes: Uint8Array): Footer | FooterFault {
  const trailerAt = bytes.length - FOOTER_TRAILER_BYTES;
  if (trailerAt < FIXED_BYTES || MAGIC.compare(bytes, 0, 8) !== 0) return "corrupt";
  if (footerLength(bytes.subarray(trailerAt)) !== bytes.length) return "corrupt";

  const view = viewOf(bytes);
  const crc = crc32(bytes.subarray(0, trailerAt + 4));
  if (view.getUint32(trailerAt + 4, true) !== crc) return "corrupt";

  if (view.getUint32(8, true) !== FOOTER_VERSION) return "version";
  if (view.getUint32(12, true) !== BLOCK_BYTES) return "version";

  const runs = view.getUint32(104, true);
  const nonData = view.getUint32(108, true);
  const blocks = view.getUint32(112, true);
  if (FIXED_BYTES + 16 * runs + 8 * nonData + 4 * blocks !== trailerAt) return "corrupt";
  return readFields(bytes, view, runs, nonData, blocks);
}

function readFields(
  bytes: Uint8Array,
  view: DataView,
  runs: number,
  nonData: number,
  blocks: number,
): Footer {
  const firstIndex = readU64(view, 32) as LogIndex;
  const nonDataAt = FIXED_BYTES + 16 * runs;
  const blocksAt = nonDataAt + 8 * nonData;

  // A start reads all footers, and one can list thousands. `Array.from` would be much slower.
  const listed: NonDataEntry[] = [];
  for (let at = nonDataAt; at < blocksAt; at += 8) {
    const index = (firstIndex + view.getUint32(at, true)) as LogIndex;
    listed.push({ index, position: view.getUint32(at + 4, true) });
  }

  return {
    baseOffset: readU64(view, 16) as Offset,
    nextOffset: readU64(view, 24) as Offset,
    firstIndex,
    lastIndex: readU64(view, 40) as LogIndex,
    firstTerm: readU64(view, 48) as Term,
    lastTerm: readU64(view, 56) as Term,
    firstTimestamp: readU64(view, 64),
    lastTimestamp: readU64(view, 72),
    prevTerm: readU64(view, 80) as Term,
    prevChain: view.getUint32(88, true),
    lastChain: view.getUint32(92, true),
    frameBytes: readU64(view, 96),
    runs: Array.from({ length: runs }, (_, at) => ({
      term: readU64(view, FIXED_BYTES + 16 * at) as Term,
      count: readU64(view, FIXED_BYTES + 16 * at + 8),
    })),
    nonData: listed,
    blockCrcs: Array.from({ length: blocks }, (_, at) => view.getUint32(blocksAt + 4 * at, true)),
    sha256: bytes.slice(SHA_AT, SHA_AT + 32),
  };
}

/** The size of the first read, which is enough for most footers. */
const FIRST_READ_BYTES = 4 << 10;

/** Reads the footer of a `.log` file. Returns undefined if the file does not end with a trailer. */
export async function readFooter(
  file: Pick<File, "read">,
  fileBytes: number,
): Promise<Footer | FooterFault | undefined> {
  const firstBytes = Math.min(fileBytes, FIRST_READ_BYTES);
  let end = await readAt(file, fileBytes - firstBytes, firstBytes);
  const length = footerLength(end.subarray(Math.max(0, end.length - FOOTER_TRAILER_BYTES)));
  if (length === undefined) return undefined;
  if (length > fileBytes) return "corrupt";

  if (length > end.length) end = await readAt(file, fileBytes - length, length);
  const footer = decodeFooter(end.subarray(end.length - length));
  if (typeof footer === "string") return footer;
  return footer.frameBytes + length === fileBytes ? footer : "corrupt";
}

/** Collects the contents of a segment's footer, frame by frame. */
export class SegmentStatistics {
  readonly #digest = new SegmentDigest();
  readonly #runs: { term: Term; count: number }[] = [];
  readonly #nonData: NonDataEntry[] = [];
  #first: FrameHeader | undefined;
  #last: FrameHeader | undefined;
  #frames = 0;
  #records = 0;
  #broken = false;

  /** Adds consecutive frames, the first of which lies at `position`. */
  add(position: number, frames: FrameBlock): void {
    const { count } = frames;
    if (!this.#broken) this.#digest.update(frames.bytes);
    this.#first ??= frames.header(0);
    this.#last = frames.header(count - 1);
    this.#frames += count;

    for (let at = 0; at < count; at++) {
      const { index, term, type, recordCount } = frames.header(at);
      this.#records += recordCount;
      if (type !== "data") this.#nonData.push({ index, position: position + frames.start(at) });
      const run = this.#runs.at(-1);
      if (run !== undefined && run.term === term) run.count++;
      else this.#runs.push({ term, count: 1 });
    }
  }

  /** Records that a frame was corrupt, so that no footer can be computed. */
  break(): void {
    this.#broken = true;
  }

  get broken(): boolean {
    return this.#broken;
  }

  get frames(): number {
    return this.#frames;
  }

  get records(): number {
    return this.#records;
  }

  get first(): FrameHeader | undefined {
    return this.#first;
  }

  get last(): FrameHeader | undefined {
    return this.#last;
  }

  /**
   * Returns the encoded footer, or undefined after {@link break}. No frames may be added
   * afterwards.
   */
  footerBytes(start: SegmentStart): Uint8Array | undefined {
    const first = this.#first;
    const last = this.#last;
    if (this.#broken || first === undefined || last === undefined) return undefined;

    return encodeFooter({
      ...start,
      nextOffset: Offset(last.baseOffset + last.recordCount),
      lastIndex: last.index,
      firstTerm: first.term,
      lastTerm: last.term,
      firstTimestamp: first.timestamp,
      lastTimestamp: last.timestamp,
      lastChain: last.chain,
      frameBytes: this.#digest.length,
      runs: this.#runs,
      nonData: this.#nonData,
      ...this.#digest.finish(),
    });
  }
}
