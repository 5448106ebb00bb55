import type { LogIndex, Offset } from "../../common/brand.ts";
import {
  checkFrame,
  FRAME_HEADER_BYTES,
  frameLengthAt,
  headerChainAt,
  viewOf,
} from "../../common/frame.ts";
import { MAX_PAYLOAD_BYTES } from "../../common/limits.ts";
import { FAULT_WORDS } from "../disk/corruption.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { readFooter } from "../log/sealed-segment.ts";
import type { CompactedFile, Cover } from "./manifest.ts";
import { type CompactionOrder, FileCorruption } from "./types.ts";

/** A compaction as plain data, which can be sent to a worker thread. */
export interface CompactionTask {
  /** Where compacted files and manifests are. */
  readonly directory: string;
  readonly order: CompactionOrder;
  /** Compacted files, then sealed segments, in the order of their offsets. */
  readonly inputs: readonly MergeInput[];
  /** Offset after the records of entry `order.index`. */
  readonly nextOffset: Offset;
  /** No record below this offset is superseded by another one below it. */
  readonly cleanTo: Offset;
  readonly covers: readonly Cover[];
  readonly deletionsDroppedTo: Offset;
  /** The most memory for the key table: more keys take more passes. */
  readonly keyTableBytes: number;
  /** Read and written together; 0: no limit. */
  readonly bytesPerSecond: number;
  /** Of all new files together; absent: no limit. */
  readonly maxBytes?: number | undefined;
}

interface InputBounds {
  readonly path: string;
  /** Size of the file. */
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

/** A compacted file: of the manifest, or made by an earlier pass of the same run. */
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

/** Whether the run would encrypt the records of `input` with another key, or for the first time. */
export function hasOldKey(input: MergeInput, { keyId }: CompactionOrder): boolean {
  return input.kind === "compacted" && input.file.keyId !== keyId;
}

/** Opens the file of `input`, and runs `read` with the place of its frames. */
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
  if (footer === undefined || typeof footer === "string")
    throw new FileCorruption(input.path, bytes, "the footer is corrupt");
  if (footer.lastIndex !== input.lastIndex || footer.nextOffset !== input.nextOffset)
    throw new FileCorruption(input.path, footer.frameBytes, "it is not the segment it should be");
  const { frameBytes, prevChain, lastChain } = footer;
  return { position: 0, end: frameBytes, prevChain, lastChain };
}

/** Bytes read at once. */
const READ_BYTES = 1 << 20;
const MAX_FRAME_BYTES = FRAME_HEADER_BYTES + MAX_PAYLOAD_BYTES;

/** Frames of a file that are read one after the other. */
interface FrameExtent {
  readonly position: number;
  readonly end: number;
  /** Chain before the first frame. */
  readonly prevChain: number;
  /** Chain of the last frame. */
  readonly lastChain: number;
}

/** A piece of a file with whole frames, whose checksums and chain were verified. */
export interface FrameChunk {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Where the piece begins in the file. */
  readonly position: number;
  /** Where each frame begins in the piece. */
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
    if (filled < bytes.length)
      throw new FileCorruption(file.path, position + filled, "the file ends too early");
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

/** How much to read where the first frame does not fit: its header has its length. */
function largerThan(
  file: Pick<File, "path">,
  view: DataView,
  position: number,
  read: number,
): number {
  const length = view.byteLength < FRAME_HEADER_BYTES ? read + 1 : frameLengthAt(view, 0);
  if (length <= read || length > MAX_FRAME_BYTES)
    throw new FileCorruption(file.path, position, FAULT_WORDS.header);
  return length;
}
