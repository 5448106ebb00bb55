import { createHash } from "node:crypto";
import { assert } from "../../common/assert.ts";
import { LogIndex, Offset, Term } from "../../common/brand.ts";
import { readU64, viewOf, writeU64 } from "../../common/frame.ts";
import { MAX_CHECKPOINT_BYTES, MAX_STORED_NUMBER } from "../../common/limits.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import type { Checkpoint, LogStart } from "../types.ts";

/**
 * A checkpoint file, little endian. It depends on the log alone: all nodes have the same bytes.
 *
 * ```
 *  0 magic "BALSACKP" | 8 version u32 | 12 stateLength u32
 * 16 last index u64   | 24 last term u64
 * 32 nextOffset u64   | 40 timestamp u64
 * 48 chain u32        | 52 zero u32
 * 56 state
 *    SHA-256 of everything before it, 32 bytes
 * ```
 *
 * Magic, version and the SHA-256 at the end keep their places in later versions.
 */
const CHECKPOINT_HEADER_BYTES = 56;
const CHECKPOINT_SUM_BYTES = 32;
const CHECKPOINT_VERSION = 1;
/**
 * A checkpoint is hashed in pieces of this size, so that the node can send heartbeats in between.
 */
const PIECE_BYTES = 1 << 20;

const MAGIC = Buffer.from("BALSACKP");
const VERSION_AT = 8;
const STATE_LENGTH_AT = 12;
const NUMBERS_AT = 16;
const CHAIN_AT = 48;
const ZERO_AT = 52;

/**
 * The result of decoding a checkpoint file. `newer` means that a later version of Balsa wrote it.
 */
type CheckpointFile =
  | { readonly kind: "valid"; readonly checkpoint: Checkpoint }
  | { readonly kind: "newer"; readonly version: number }
  | { readonly kind: "corrupt"; readonly byte: number; readonly reason: string };

export function encodeCheckpoint(checkpoint: Checkpoint): Uint8Array {
  const { state } = checkpoint;
  const end = CHECKPOINT_HEADER_BYTES + state.length;
  const bytes = new Uint8Array(end + CHECKPOINT_SUM_BYTES);
  bytes.set(headerOf(checkpoint));
  bytes.set(state, CHECKPOINT_HEADER_BYTES);
  bytes.set(sumOf(bytes.subarray(0, end)), end);
  return bytes;
}

/** Writes the bytes of {@link encodeCheckpoint} to an empty file, without copying the state. */
export async function writeCheckpoint(file: File, checkpoint: Checkpoint): Promise<void> {
  const { state } = checkpoint;
  if (state.length <= PIECE_BYTES) return file.write([encodeCheckpoint(checkpoint)], 0);

  const header = headerOf(checkpoint);
  const hash = createHash("sha256").update(header);
  await file.write([header], 0);

  for (let at = 0; at < state.length; at += PIECE_BYTES) {
    const piece = state.subarray(at, at + PIECE_BYTES);
    hash.update(piece);
    await file.write([piece], header.length + at);
  }

  await file.write([hash.digest()], header.length + state.length);
}

/** Returns the size of the checkpoint's file. */
export function checkpointBytes({ state }: Checkpoint): number {
  return CHECKPOINT_HEADER_BYTES + state.length + CHECKPOINT_SUM_BYTES;
}

export function isSameCheckpoint(one: Checkpoint, other: Checkpoint): boolean {
  const haveSameHeader = Buffer.compare(headerOf(one), headerOf(other)) === 0;
  return haveSameHeader && Buffer.compare(one.state, other.state) === 0;
}

function headerOf(checkpoint: Checkpoint): Uint8Array {
  const { start, state } = checkpoint;
  assert(checkpointBytes(checkpoint) <= MAX_CHECKPOINT_BYTES, "a state fits into a checkpoint");

  const bytes = new Uint8Array(CHECKPOINT_HEADER_BYTES);
  const view = viewOf(bytes);
  bytes.set(MAGIC);
  view.setUint32(VERSION_AT, CHECKPOINT_VERSION, true);
  view.setUint32(STATE_LENGTH_AT, state.length, true);

  const { last, nextOffset, timestamp, chain } = start;
  for (const [at, value] of [last.index, last.term, nextOffset, timestamp].entries()) {
    writeU64(view, NUMBERS_AT + at * 8, value);
  }
  view.setUint32(CHAIN_AT, chain, true);
  return bytes;
}

/**
 * Decodes a whole checkpoint file, and verifies its checksum and its length. The returned `state`
 * is a view of `bytes`, not a copy.
 */
export function decodeCheckpoint(bytes: Uint8Array): CheckpointFile {
  return decodeWithSum(bytes, sumOf(bytes.subarray(0, -CHECKPOINT_SUM_BYTES)));
}

function decodeWithSum(bytes: Uint8Array, sum: Uint8Array): CheckpointFile {
  const end = bytes.length - CHECKPOINT_SUM_BYTES;
  if (end < CHECKPOINT_HEADER_BYTES) {
    return corrupt(bytes.length, "the file ends before its header and its checksum do");
  }
  if (MAGIC.compare(bytes, 0, MAGIC.length) !== 0) {
    return corrupt(0, `it does not begin with ${MAGIC.toString()}`);
  }
  if (Buffer.compare(sum, bytes.subarray(end)) !== 0) {
    return corrupt(end, "its SHA-256 does not match its bytes");
  }

  const view = viewOf(bytes);
  const version = view.getUint32(VERSION_AT, true);
  if (version > CHECKPOINT_VERSION) return { kind: "newer", version };
  if (version !== CHECKPOINT_VERSION) {
    return corrupt(VERSION_AT, `version ${version} was never written`);
  }

  if (view.getUint32(STATE_LENGTH_AT, true) !== end - CHECKPOINT_HEADER_BYTES) {
    return corrupt(STATE_LENGTH_AT, "an impossible length");
  }
  if (view.getUint32(ZERO_AT, true) !== 0) return corrupt(ZERO_AT, "bytes that should be zero");

  const start = startIn(view);
  if (start === undefined) return corrupt(NUMBERS_AT, "an impossible number");

  const state = new Uint8Array(bytes.buffer, bytes.byteOffset, end).subarray(
    CHECKPOINT_HEADER_BYTES,
  );
  return { kind: "valid", checkpoint: { start, state } };
}

function startIn(view: DataView): LogStart | undefined {
  const numbers = [0, 1, 2, 3].map((at) => readU64(view, NUMBERS_AT + at * 8));
  if (!numbers.every((value) => value <= MAX_STORED_NUMBER)) return undefined;
  const [index = 0, term = 0, nextOffset = 0, timestamp = 0] = numbers;
  return {
    last: { index: LogIndex(index), term: Term(term) },
    nextOffset: Offset(nextOffset),
    chain: view.getUint32(CHAIN_AT, true),
    timestamp,
  };
}

function sumOf(bytes: Uint8Array): Uint8Array {
  return createHash("sha256").update(bytes).digest();
}

function corrupt(byte: number, reason: string): CheckpointFile {
  return { kind: "corrupt", byte, reason };
}

const NAME = /^(\d{20})\.checkpoint(\.tmp)?$/;
const TMP_SUFFIX = ".tmp";

/** Names a checkpoint by the last index that it covers, 20 digits. */
export function checkpointName(index: LogIndex): string {
  return `${String(index).padStart(20, "0")}.checkpoint`;
}

/** Returns the temporary name that a checkpoint has while it is being written. */
export function unfinishedName(name: string): string {
  return `${name}${TMP_SUFFIX}`;
}

/** Returns the index in a checkpoint's name, or undefined if `name` is not such a name. */
export function parseCheckpointName(name: string): LogIndex | undefined {
  const [, digits, unfinished] = NAME.exec(name) ?? [];
  const index = Number(digits);
  return unfinished === undefined && Number.isSafeInteger(index) ? LogIndex(index) : undefined;
}

/** Whether an interrupted save left the file. */
export function isUnfinishedCheckpoint(name: string): boolean {
  return name.endsWith(TMP_SUFFIX) && NAME.test(name);
}

/** The bytes of a checkpoint file, and the result of decoding them. */
export interface ReadCheckpoint {
  readonly bytes: Uint8Array;
  readonly found: CheckpointFile;
}

/** Reads and verifies the checkpoint file at `path`, which has the name for `index`. */
export async function readCheckpoint(
  fileSystem: FileSystem,
  path: string,
  index: LogIndex,
): Promise<ReadCheckpoint> {
  const { bytes, found } = await withFile(fileSystem, path, "read", readInPieces);
  if (found.kind !== "valid" || found.checkpoint.start.last.index === index) {
    return { bytes, found };
  }
  const reason = `it is the checkpoint of entry ${found.checkpoint.start.last.index}`;
  return { bytes, found: { kind: "corrupt", byte: 16, reason } };
}

/** Returns the reason why a checkpoint file cannot be used, or undefined if it is intact. */
export function faultIn(found: CheckpointFile): string | undefined {
  if (found.kind === "valid") return undefined;
  if (found.kind === "corrupt") return `byte ${found.byte}: ${found.reason}`;
  return `byte 8: format version ${found.version}, which this program does not know`;
}

async function readInPieces(file: File): Promise<ReadCheckpoint> {
  const size = await file.size();
  if (size > MAX_CHECKPOINT_BYTES) {
    const reason = `it has more than ${MAX_CHECKPOINT_BYTES} bytes`;
    return { bytes: new Uint8Array(0), found: corrupt(MAX_CHECKPOINT_BYTES, reason) };
  }

  const bytes = new Uint8Array(size);
  const summed = bytes.subarray(0, -CHECKPOINT_SUM_BYTES);
  const hash = createHash("sha256");
  for (let at = 0; at < size; at += PIECE_BYTES) {
    await file.read(bytes.subarray(at, at + PIECE_BYTES), at);
    hash.update(summed.subarray(at, at + PIECE_BYTES));
  }

  return { bytes, found: decodeWithSum(bytes, hash.digest()) };
}
