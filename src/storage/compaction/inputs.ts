import type { LogIndex, Offset } from "../../common/brand.ts";
import {
  checkFrame,
  FRAME_HEADER_BYTES,
  frameLengthAt,
  headerChainAt,
  MAX_FRAME_BYTES,
  viewOf,
} from "../../common/frame.ts";
import { FAULT_WORDS } from "../disk/corruption.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { readFooter } from "../log/sealed-segment.ts";
import type { CompactedFile, CompactionPoint } from "./manifest.ts";
import { type CompactionRequest, FileCorruption } from "./types.ts";

/** Describes a compaction. The task is plain data, so it can be sent to a worker thread. */
export interface CompactionTask {
  /** The directory of the compacted files and manifests. */
  readonly directory: string;
  readonly order: CompactionRequest;
  /** The compacted files followed by the sealed segments, in the order of their offsets. */
  readonly inputs: readonly MergeInput[];
  /** The offset after the records of entry `order.index`. */
  readonly nextOffset: Offset;
  /** No record below this offset is superseded by another one below it. */
  readonly cleanTo: Offset;
  readonly covers: readonly CompactionPoint[];
  readonly deletionsDroppedTo: Offset;
  readonly firstTimestamp?: number | undefined;
  /**
   * The most memory that the offset map may use. If the keys need more, there are more passes.
   */
  readonly offsetMapBytes: number;
  /** The limit on reads and writes together. 0 means no limit. */
  readonly bytesPerSecond: number;
  /** The limit on the total size of the new files. If omitted, there is no limit. */
  readonly maxBytes?: number | undefined;
}

interface InputBounds {
  readonly path: string;
  /** The size of the file. */
  readonly bytes: number;
  readonly baseOffset: Offset;
  readonly nextOffset: Offset;
  readonly lastIndex: LogIndex;
  readonly lastTimestamp: number;
}

/** A sealed segment of the log. */
interface SealedInput extends InputBounds {
  readonly kind: "sealed";
}

/** A compacted file that is in the manifest, or that an earlier pass of the same run wrote. */
export interface CompactedInput extends InputBounds {
  readonly kind: "compacted";
  readonly file: CompactedFile;
}

/** A file that a merge reads. */
export type MergeInput = SealedInput | CompactedInput;

export function compactedInput(path: string, file: CompactedFile): CompactedInput {
  const { bytes, baseOffset, nextOffset, lastIndex, lastTimestamp } = file;
  return { kind: "compacted", path, bytes, baseOffset, nextOffset, lastIndex, lastTimestamp, file };
}

/**
 * Returns whether the run would change the encryption key of `input`, or add or remove encryption.
 */
export function hasOldKey(input: MergeInput, { keyId }: CompactionRequest): boolean {
  return input.kind === "compacted" && input.file.keyId !== keyId;
}

/**
 * Returns the share of the bytes that have not yet been compared with all older records. A segment
 * without records counts too, because only a compaction deletes it.
 */
export function dirtyRatio(inputs: readonly MergeInput[], cleanTo: Offset): number {
  let all = 0;
  let dirty = 0;
  for (const { bytes, kind, nextOffset } of inputs) {
    all += bytes;
    if (kind === "sealed" || nextOffset > cleanTo) dirty += bytes;
  }
  return all === 0 ? 0 : dirty / all;
}

/** Opens the file of `input`, and calls `read` with the extent of its frames. */
export function withFrames<T>(
  fileSystem: FileSystem,
  input: MergeInput,
  read: (file: File, extent: FrameExtent) => Promise<T>,
): Promise<T> {
  return withFile(fileSystem, input.path, "read", async (file) =>
    read(file, await extentOf(file, input)),
  );
}

async function extentOf(file: File, input: MergeInput): Promise<FrameExtent> {
  if (input.kind === "compacted") {
    const { frameBytes, lastChain } = input.file;
    return { position: 0, end: frameBytes, prevChain: 0, lastChain };
  }

  const bytes = await file.size();
  const footer = await readFooter(file, bytes);
  if (footer === undefined || typeof footer === "string") {
    throw new FileCorruption(input.path, bytes, "the footer is corrupt");
  }
  if (footer.lastIndex !== input.lastIndex || footer.nextOffset !== input.nextOffset) {
    throw new FileCorruption(input.path, footer.frameBytes, "it is not the segment it should be");
  }

  const { frameBytes, prevChain, lastChain } = footer;
  return { position: 0, end: frameBytes, prevChain, lastChain };
}

/** The number of bytes that are read at once. */
const READ_BYTES = 1 << 20;

/** A range of consecutive frames in a file. */
interface FrameExtent {
  readonly position: number;
  readonly end: number;
  /** The chain before the first frame. */
  readonly prevChain: number;
  /** The chain of the last frame. */
  readonly lastChain: number;
}

/** A piece of a file with whole frames, whose checksums and chain were verified. */
export interface FrameChunk {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** The position of the piece in the file. */
  readonly position: number;
  /** The position of each frame in the piece. */
  readonly frames: readonly number[];
}

/**
 * Reads and verifies frames in pieces of about 1 MiB.
 * @throws FileCorruption naming the first byte of the corrupt frame
 */
export async function* streamFrames(
  file: Pick<File, "path" | "read">,
  extent: FrameExtent,
): AsyncGenerator<FrameChunk> {
  const { end, lastChain } = extent;
  let { position, prevChain: chain } = extent;
  let wanted = READ_BYTES;

  while (position < end) {
    const bytes = Buffer.allocUnsafeSlow(Math.min(wanted, end - position));
    const filled = await file.read(bytes, position);
    if (filled < bytes.length) {
      throw new FileCorruption(file.path, position + filled, "the file ends too early");
    }

    const view = viewOf(bytes);
    const frames: number[] = [];
    let at = 0;
    while (at < bytes.length) {
      const length = checkFrame(view, at, chain);
      if (typeof length === "number") {
        frames.push(at);
        chain = headerChainAt(view, at);
        at += length;
        continue;
      }
      if (length === "cut" && position + bytes.length < end) break;
      throw new FileCorruption(file.path, position + at, FAULT_WORDS[length]);
    }

    wanted = frames.length > 0 ? READ_BYTES : largerThan(file, view, position, wanted);
    if (frames.length > 0) yield { bytes: bytes.subarray(0, at), view, position, frames };
    position += at;
  }

  if (chain !== lastChain) {
    const what = "the frames are not those that the end names";
    throw new FileCorruption(file.path, extent.position, what);
  }
}

/** Returns how many bytes to read when the first frame did not fit. Its header gives its length. */
function largerThan(
  file: Pick<File, "path">,
  view: DataView,
  position: number,
  read: number,
): number {
  const length = view.byteLength < FRAME_HEADER_BYTES ? read + 1 : frameLengthAt(view, 0);
  if (length <= read || length > MAX_FRAME_BYTES) {
    throw new FileCorruption(file.path, position, FAULT_WORDS.header);
  }
  return length;
}
