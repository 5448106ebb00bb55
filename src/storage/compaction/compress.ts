import { createHash } from "node:crypto";
import { crc32 } from "node:zlib";
import { assert } from "../../common/assert.ts";
import {
  type BlockPlace,
  CompressedFile,
  deflateBlock,
  deflateName,
  encodeHead,
  encodeTrailer,
  headBytesFor,
  removeDeflated,
  storedFileBytes,
} from "../compression/compressed-file.ts";
import type { File, FileSystem } from "../disk/file-system.ts";
import { directoryOf, nameOf } from "../disk/layout.ts";
import { RateLimiter } from "../disk/rate-limiter.ts";
import { readFooter } from "../log/sealed-segment.ts";
import { COMPACTED_FOOTER_BYTES, readCompactedFooter } from "./compacted-file.ts";
import { isCompactedName } from "./manifest.ts";
import type { RunPorts } from "./types.ts";

/** A file to compress, as plain data, which can be sent to a worker thread. */
export interface CompressionTask {
  /** The `.log` file of a sealed segment, or a compacted file. */
  readonly path: string;
  /** Plain bytes in each block: {@link DEFAULT_BLOCK_BYTES}, except in tests. */
  readonly blockBytes: number;
  /** What must stay free on the disk. */
  readonly keepFreeBytes: number;
  /** Read and written together; 0: no limit. */
  readonly bytesPerSecond: number;
}

/**
 * - `done`: the compressed file is beside the plain one, verified and synced, as
 *   `deflateName(path)`. The owner of the plain file then replaces it (`takeDeflated`).
 * - `larger`: it would save less than an eighth. Nothing is left.
 * - `corrupt`: the plain file differs from what its footer says. Nothing is left.
 * - `noRoom`: there may not be room for both files. Nothing was written.
 */
export type CompressionResult =
  | { readonly kind: "done"; readonly logicalBytes: number; readonly storedBytes: number }
  | { readonly kind: "larger" | "corrupt" | "noRoom" };

/** Read and compared at once. */
const PIECE_BYTES = 1 << 20;

/** Compresses a file, also one that is compressed already: this repairs a corrupt head. */
export async function compressFile(
  task: CompressionTask,
  ports: Pick<RunPorts, "fileSystem" | "pause">,
  signal?: AbortSignal,
): Promise<CompressionResult> {
  const { fileSystem } = ports;
  const { path } = task;
  const limiter = new RateLimiter(ports.pause, task.bytesPerSecond, signal);
  const file = await fileSystem.open(path, "read");
  try {
    const room = (await fileSystem.freeBytes(directoryOf(path))) - task.keepFreeBytes;
    if (room < (await file.size())) return { kind: "noRoom" };
    const plain = await readFooterOf(file);
    if (plain === undefined) return { kind: "corrupt" };
    await removeDeflated(fileSystem, path);
    const result = await write(fileSystem, plain, task.blockBytes, limiter);
    if (result.kind !== "done") await removeDeflated(fileSystem, path);
    return result;
  } catch (thrown) {
    // The next start deletes what cannot be deleted now.
    await removeDeflated(fileSystem, path).catch(() => undefined);
    throw thrown;
  } finally {
    await file.close();
  }
}

/** The file to compress, and the SHA-256 of its first `coveredBytes`, which is in its footer. */
interface PlainFile {
  readonly file: File;
  readonly coveredBytes: number;
  readonly sha256: Uint8Array;
}

async function write(
  fileSystem: FileSystem,
  plain: PlainFile,
  blockBytes: number,
  limiter: RateLimiter,
): Promise<CompressionResult> {
  const logicalBytes = await plain.file.size();
  const file = await fileSystem.open(deflateName(plain.file.path), "create");
  try {
    const written = await writeBlocks(plain, logicalBytes, file, blockBytes, limiter);
    if (written === undefined) return { kind: "corrupt" };
    const { blocks } = written;
    const head = { blockBytes, logicalBytes, blocks };
    const storedBytes = storedFileBytes(head);
    if (storedBytes > logicalBytes - logicalBytes / 8) return { kind: "larger" };
    const bytes = encodeHead(head);
    const trailer = encodeTrailer(bytes.length);
    await file.write([bytes, trailer], storedBytes - bytes.length - trailer.length);
    await file.write([bytes], 0);
    await file.sync();
    const { isEqual, plainCrc } = await compare(plain.file, logicalBytes, file, limiter);
    // The plain file has rotted between its two reads.
    if (plainCrc !== written.plainCrc) return { kind: "corrupt" };
    assert(isEqual, `${file.path} holds what the plain file does`);
    return { kind: "done", logicalBytes, storedBytes };
  } finally {
    await file.close();
  }
}

/** Writes the blocks; absent: the plain file does not have the SHA-256 of its footer. */
async function writeBlocks(
  plain: PlainFile,
  bytes: number,
  file: File,
  blockBytes: number,
  limiter: RateLimiter,
): Promise<{ readonly blocks: readonly BlockPlace[]; readonly plainCrc: number } | undefined> {
  const hash = createHash("sha256");
  let plainCrc = 0;
  const blocks: BlockPlace[] = [];
  let position = headBytesFor(Math.ceil(bytes / blockBytes));
  const pieceBytes = Math.max(1, Math.floor(PIECE_BYTES / blockBytes)) * blockBytes;
  for (let at = 0; at < bytes; at += pieceBytes) {
    const piece = await readPiece(plain.file, at, Math.min(pieceBytes, bytes - at));
    hash.update(piece.subarray(0, Math.max(0, plain.coveredBytes - at)));
    plainCrc = crc32(piece, plainCrc);
    await limiter.read(piece.length);
    const chunks: Uint8Array[] = [];
    let written = 0;
    for (let from = 0; from < piece.length; from += blockBytes) {
      const { stored, storedBytes, crc } = deflateBlock(piece.subarray(from, from + blockBytes));
      blocks.push({ storedBytes, crc });
      chunks.push(stored);
      written += storedBytes;
    }
    await file.write(chunks, position);
    await limiter.wrote(written);
    position += written;
  }
  return hash.digest().equals(plain.sha256) ? { blocks, plainCrc } : undefined;
}

/** Finds out whether a reader of the new file gets the bytes of the plain one. */
async function compare(
  plain: File,
  bytes: number,
  file: File,
  limiter: RateLimiter,
): Promise<{ readonly isEqual: boolean; readonly plainCrc: number }> {
  const compressed = await CompressedFile.over(file);
  assert(compressed !== undefined, `${file.path} can be read`);
  assert((await compressed.checkHeads()) === undefined, `${file.path} has both its heads`);
  let isEqual = true;
  let plainCrc = 0;
  for (let at = 0; at < bytes; at += PIECE_BYTES) {
    const length = Math.min(PIECE_BYTES, bytes - at);
    const expected = await readPiece(plain, at, length);
    const found = await readPiece(compressed, at, length);
    await limiter.read(2 * length);
    isEqual &&= Buffer.compare(expected, found) === 0;
    plainCrc = crc32(expected, plainCrc);
  }
  return { isEqual, plainCrc };
}

async function readPiece(file: File, position: number, length: number): Promise<Uint8Array> {
  const bytes = Buffer.allocUnsafeSlow(length);
  const filled = await file.read(bytes, position);
  return bytes.subarray(0, filled);
}

/** Reads the footer of a sealed segment or a compacted file; absent: it is corrupt. */
async function readFooterOf(file: File): Promise<PlainFile | undefined> {
  const bytes = await file.size();
  if (!isCompactedName(nameOf(file.path))) {
    const footer = await readFooter(file, bytes);
    if (typeof footer !== "object") return undefined;
    return { file, coveredBytes: footer.frameBytes, sha256: footer.sha256 };
  }
  const footer = await readCompactedFooter(file, bytes);
  if (typeof footer === "string") return undefined;
  return { file, coveredBytes: bytes - COMPACTED_FOOTER_BYTES, sha256: footer.sha256 };
}
