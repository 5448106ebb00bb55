import { createHash } from "node:crypto";
import {
  headerBaseOffsetAt,
  headerChainAt,
  headerTimestampAt,
  viewOf,
} from "../../common/frame.ts";
import { MAX_CHECKPOINT_BYTES } from "../../common/limits.ts";
import type { RemoteSegment } from "../../common/remote-segment.ts";
import {
  COMPACTED_INDEX_ENTRY_BYTES,
  type CompactedIndexEntry,
  INDEX_ENTRY_INTERVAL_BYTES,
  writeCompactedIndexEntry,
} from "../compaction/compacted-file.ts";
import type { IndexedFile, ReadableFile } from "../compaction/compacted-reader.ts";
import { streamFrames } from "../compaction/inputs.ts";
import { FileCorruption } from "../compaction/types.ts";
import { readAt } from "../disk/files.ts";
import { type Footer, readFooter } from "../log/sealed-segment.ts";
import { decodeCheckpoint } from "../snapshots/checkpoint-file.ts";
import type { SegmentStatus } from "../types.ts";
import type { RemoteStore } from "./remote-store.ts";

/**
 * Describes the layout of a remote object, which has three parts:
 * - The sealed `.log` file, byte for byte.
 * - Index entries as in compacted files. Entry `k` locates the frame that holds byte `k *
 *   INDEX_ENTRY_INTERVAL_BYTES`.
 * - The checkpoint before the first entry, from which a backup can start. The first segment of a
 *   log has none. It may omit earlier objects, so a running log must not adopt it as it is.
 */
export function objectFile(object: string, bytes: number, footer: Footer): IndexedFile {
  const { frameBytes, prevChain } = footer;
  const rows = Math.ceil(frameBytes / INDEX_ENTRY_INTERVAL_BYTES);
  return { name: object, frameBytes, rows, rowsAt: bytes, prevChain };
}

/** Returns the position of the checkpoint in an object. */
export function checkpointPosition({ rowsAt = 0, rows }: IndexedFile): number {
  return rowsAt + rows * COMPACTED_INDEX_ENTRY_BYTES;
}

/** The fields that must be equal in a footer and in its segment's status. */
const SAME = [
  "firstIndex",
  "lastIndex",
  "baseOffset",
  "nextOffset",
  "firstTimestamp",
  "lastTimestamp",
] as const;

/**
 * Reads the footer of a sealed file or an object.
 * @throws FileCorruption if the footer is corrupt or belongs to another segment.
 */
export async function footerOf(
  file: ReadableFile,
  segment: Pick<SegmentStatus, "bytes" | (typeof SAME)[number]>,
): Promise<Footer> {
  const footer = await readFooter(file, segment.bytes);
  if (typeof footer !== "object") {
    throw new FileCorruption(file.path, segment.bytes, "there is no intact footer");
  }
  if (SAME.some((field) => footer[field] !== segment[field])) {
    throw new FileCorruption(file.path, footer.frameBytes, "it holds another segment");
  }
  return footer;
}

/**
 * Objects and checkpoints are transferred in pieces of this size, because each call to the store
 * has a time limit.
 */
const PIECE_BYTES = 4 << 20;

/**
 * Fetches the checkpoint (a copy of the log's state) that is stored in a remote object from byte
 * `position` on. Returns undefined if the object is missing.
 */
export async function storedCheckpoint(
  store: RemoteStore,
  object: string,
  position: number,
): Promise<Uint8Array | undefined> {
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < MAX_CHECKPOINT_BYTES; at += PIECE_BYTES) {
    const piece = await store.get(object, position + at, PIECE_BYTES);
    if (piece === undefined) return undefined;
    pieces.push(piece);
    if (piece.length < PIECE_BYTES) break;
  }
  return pieces.length === 1 ? pieces[0] : Buffer.concat(pieces);
}

/**
 * Copies a sealed segment to a new object, and reads all of it back. Resolves with the SHA-256 of
 * the sealed file once the object is known to be equal.
 * @throws FileCorruption when the file or the object is corrupt; LogError when the store fails
 */
export async function upload(
  store: RemoteStore,
  object: string,
  source: ReadableFile,
  segment: SegmentStatus,
  checkpoint: Uint8Array,
): Promise<Pick<RemoteSegment, "sha256">> {
  const { bytes } = segment;
  const footer = await footerOf(source, segment);
  const file = objectFile(object, bytes, footer);
  const totalBytes = checkpointPosition(file) + checkpoint.length;

  const sealed = createHash("sha256");
  const appended = createHash("sha256");
  const content = async function* (): AsyncGenerator<Uint8Array> {
    const index = new IndexWriter(file);
    for await (const part of sealedParts(source, bytes, footer, index)) {
      sealed.update(part);
      yield part;
    }

    for (const part of [index.finish(), checkpoint]) {
      for (let at = 0; at < part.length; at += PIECE_BYTES) {
        const piece = part.subarray(at, at + PIECE_BYTES);
        appended.update(piece);
        yield piece;
      }
    }
  };

  await store.put(object, content(), totalBytes);

  const sha256 = sealed.digest("hex");
  const isEqual =
    (await hashOf(store, object, 0, bytes)) === sha256 &&
    (await hashOf(store, object, bytes, totalBytes)) === appended.digest("hex");
  if (isEqual) return { sha256 };
  throw new FileCorruption(object, 0, "what was read back is not what was written");
}

/**
 * Verifies a whole object: the checksums and chain of its frames, the SHA-256 that the log records,
 * the index entries and the checkpoint.
 * @param sealedFile The part of the object that is the sealed `.log` file.
 * @throws FileCorruption if the object is corrupt.
 * @throws LogError if the store fails.
 */
export async function verifyObject(
  store: RemoteStore,
  sealedFile: ReadableFile,
  segment: RemoteSegment,
): Promise<Footer> {
  const { bytes, object, sha256 } = segment;
  const footer = await footerOf(sealedFile, segment);
  const file = objectFile(object, bytes, footer);

  const index = new IndexWriter(file);
  const hash = createHash("sha256");
  for await (const part of sealedParts(sealedFile, bytes, footer, index)) hash.update(part);
  if (hash.digest("hex") !== sha256) {
    throw new FileCorruption(object, 0, "its SHA-256 is not the one in the log");
  }

  const position = checkpointPosition(file);
  const rows = await store.get(object, bytes, position - bytes);
  if (Buffer.compare(rows ?? new Uint8Array(0), index.finish()) !== 0) {
    throw new FileCorruption(object, bytes, "its index entries are not those of its frames");
  }

  if (segment.firstIndex === 1) return footer;
  const checkpoint = await storedCheckpoint(store, object, position);
  const found = decodeCheckpoint(checkpoint ?? new Uint8Array(0));
  if (found.kind !== "corrupt") return footer;
  throw new FileCorruption(object, position + found.byte, `its checkpoint: ${found.reason}`);
}

/** Yields a sealed file in pieces. Verifies its frames and adds them to `index`. */
async function* sealedParts(
  source: ReadableFile,
  bytes: number,
  footer: Footer,
  index: IndexWriter,
): AsyncGenerator<Uint8Array> {
  const { frameBytes } = footer;
  for await (const chunk of streamFrames(source, { ...footer, position: 0, end: frameBytes })) {
    index.add(chunk.view, chunk.position, chunk.frames);
    yield chunk.bytes;
  }
  yield await readAt(source, frameBytes, bytes - frameBytes);
}

async function hashOf(
  store: RemoteStore,
  object: string,
  from: number,
  end: number,
): Promise<string> {
  const hash = createHash("sha256");
  for (let at = from; at < end; at += PIECE_BYTES) {
    const piece = await store.get(object, at, Math.min(PIECE_BYTES, end - at));
    hash.update(piece ?? new Uint8Array(0));
  }
  return hash.digest("hex");
}

/** Collects the index entries of an object, frame by frame. */
class IndexWriter {
  readonly #rows: Uint8Array;
  readonly #view: DataView;
  readonly #count: number;
  #chain: number;
  #next = 0;
  /** The index entry for the most recently added frame. */
  #last: CompactedIndexEntry | undefined;

  constructor({ rows, prevChain = 0 }: IndexedFile) {
    this.#rows = new Uint8Array(rows * COMPACTED_INDEX_ENTRY_BYTES);
    this.#view = viewOf(this.#rows);
    this.#count = rows;
    this.#chain = prevChain;
  }

  /**
   * Adds the frames at the positions `frames` in `view`, which begins at `position` in the file.
   */
  add(view: DataView, position: number, frames: readonly number[]): void {
    for (const at of frames) {
      this.#writeUpTo(position + at);
      this.#last = {
        offset: headerBaseOffsetAt(view, at),
        timestamp: headerTimestampAt(view, at),
        position: position + at,
        prevChain: this.#chain,
      };
      this.#chain = headerChainAt(view, at);
    }
  }

  finish(): Uint8Array {
    this.#writeUpTo(Number.POSITIVE_INFINITY);
    return this.#rows;
  }

  /**
   * Writes the pending index entries for bytes before `position`. They all point to the last frame.
   */
  #writeUpTo(position: number): void {
    if (this.#last === undefined) return;
    for (; this.#next < this.#count; this.#next++) {
      if (this.#next * INDEX_ENTRY_INTERVAL_BYTES >= position) return;
      const at = this.#next * COMPACTED_INDEX_ENTRY_BYTES;
      writeCompactedIndexEntry(this.#view, at, this.#next, this.#last);
    }
  }
}
