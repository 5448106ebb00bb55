import { crc32 } from "node:zlib";
import { assert } from "../../common/assert.ts";
import { FatalError } from "../../common/errors.ts";
import { MAX_STORED_NUMBER } from "../../common/limits.ts";
import { isPlainObject } from "../../common/json-fields.ts";
import { type File, type FileSystem, withFile } from "./file-system.ts";
import { readAt } from "./files.ts";
import { join, pairOf } from "./layout.ts";

/** The contents of both files of a record as they were read, before any repair. */
export interface RecordPair<T> {
  readonly directory: string;
  readonly format: RecordFormat<T>;
  readonly paths: readonly [string, string];
  readonly files: readonly [RecordFile<T>, RecordFile<T>];
}

type Valid<T> = Extract<RecordFile<T>, { kind: "valid" }>;

/**
 * Reads both files of a record.
 * @param listed the names in the directory, if the caller has them
 * @throws FatalError("config") if a newer program wrote the record.
 */
export async function readRecordPair<T>(
  fileSystem: FileSystem,
  directory: string,
  format: RecordFormat<T>,
  listed?: readonly string[],
): Promise<RecordPair<T>> {
  const names = listed ?? (await fileSystem.list(directory)) ?? [];
  const pair = await inspectPair(fileSystem, directory, format, names);

  for (const [i, file] of pair.files.entries()) {
    if (file.kind === "newer") {
      throw new FatalError(
        "config",
        `${pair.paths[i]} has format version ${file.version}, and this program knows ` +
          `${format.version}: start a newer Balsa on it (nothing was changed)`,
      );
    }
  }
  return pair;
}

/** Reads both files of a record, valid or not. `names` lists the directory. */
export async function inspectPair<T>(
  fileSystem: FileSystem,
  directory: string,
  format: RecordFormat<T>,
  names: readonly string[],
): Promise<RecordPair<T>> {
  const [first, second] = pairOf(format.name);
  const read = async (name: string): Promise<RecordFile<T>> =>
    names.includes(name)
      ? readRecordFile(fileSystem, join(directory, name), format)
      : { kind: "absent" };
  const paths = [join(directory, first), join(directory, second)] as const;
  return { directory, format, paths, files: [await read(first), await read(second)] };
}

export async function readRecordFile<T>(
  fileSystem: FileSystem,
  path: string,
  format: RecordFormat<T>,
): Promise<RecordFile<T>> {
  return withFile(fileSystem, path, "read", async (file) => {
    const size = await file.size();
    if (size > MAX_RECORD_FILE_BYTES) {
      return { kind: "corrupt", byte: MAX_RECORD_FILE_BYTES, reason: `it has ${size} bytes` };
    }
    return decodeRecord(format, await readAt(file, 0, size));
  });
}

/** Returns the valid record with the highest generation. In a tie, the first file wins. */
export function winnerOf<T>({ files }: RecordPair<T>): Valid<T> | undefined {
  const [first, second] = files;
  if (first.kind !== "valid") return second.kind === "valid" ? second : undefined;
  return second.kind === "valid" && second.generation > first.generation ? second : first;
}

/** Whether both copies of the file are valid and were written by the same update. */
export function isWhole<T>({ files: [first, second] }: RecordPair<T>): boolean {
  return (
    first.kind === "valid" && second.kind === "valid" && first.generation === second.generation
  );
}

/** Returns one sentence for each corrupt or missing file that {@link PairedRecord.open} repairs. */
export function repairNotes<T>({ paths, files }: RecordPair<T>): readonly string[] {
  return files.flatMap((file, which) => {
    if (file.kind === "corrupt") {
      return [`${paths[which]} was corrupt at byte ${file.byte} (${file.reason}); repaired`];
    }
    return file.kind === "absent" ? [`${paths[which]} was absent; written again`] : [];
  });
}

/**
 * A record that is stored in two files. Each update is written and synced to the first file, and
 * then to the second. A crash can therefore corrupt only one file, and only during an update that
 * the caller has not yet seen complete.
 */
export class PairedRecord<T> {
  readonly #format: RecordFormat<T>;
  readonly #files: readonly [File, File];
  #generation: number;
  #current: T;
  /** The newest update. Undefined once it has been written. */
  #last: Promise<void> | undefined;
  /**
   * The changes that the next write will apply. That write is queued in `#last` and has not begun.
   */
  readonly #waiting: ((current: T) => T)[] = [];
  #closed = false;

  private constructor(format: RecordFormat<T>, files: readonly [File, File], found: Valid<T>) {
    this.#format = format;
    this.#files = files;
    this.#generation = found.generation;
    this.#current = found.value;
  }

  /**
   * Opens the files that `pair` describes. If one file is valid, the other is first repaired from
   * it. If neither is valid, `fresh` is written to both.
   */
  static async open<T>(
    fileSystem: FileSystem,
    pair: RecordPair<T>,
    fresh: T,
  ): Promise<PairedRecord<T>> {
    const found = winnerOf(pair);
    const files = await openBoth(fileSystem, pair);
    const begin = found ?? { kind: "valid", generation: 0, value: fresh };
    const record = new PairedRecord(pair.format, files, begin);

    if (found === undefined) await record.#write(fresh);
    else {
      const bytes = encodeRecord(pair.format, found.generation, found.value);
      for (const which of filesToRepair(pair)) await files[which].writeAndSync([bytes], 0);
    }
    return record;
  }

  /** The value that both files hold. */
  get current(): T {
    return this.#current;
  }

  /**
   * Replaces the record with the result of `change`, after all earlier updates. Resolves when both
   * files hold the new value. Updates that arrive during a write share the next write.
   * @throws FatalError("io") if a write or sync fails. All later updates then fail too.
   */
  update(change: (current: T) => T): Promise<void> {
    if (this.#closed) return new Promise(() => undefined);
    if (this.#waiting.push(change) > 1 && this.#last !== undefined) return this.#last;

    const write = async (): Promise<void> => {
      const next = this.#waiting.splice(0).reduce((value, one) => one(value), this.#current);
      if (next !== this.#current) await this.#write(next);
    };
    const written = this.#last === undefined ? write() : this.#last.then(write);
    this.#last = written;

    const forget = (): void => {
      if (this.#last === written) this.#last = undefined;
    };
    written.then(forget, () => undefined);
    return written;
  }

  save(next: T): Promise<void> {
    return this.update(() => next);
  }

  /** Waits for the pending updates and closes the files. Later updates never settle. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#last?.catch(() => undefined);
    for (const file of this.#files) await file.close();
  }

  async #write(value: T): Promise<void> {
    const generation = this.#generation + 1;
    const bytes = encodeRecord(this.#format, generation, value);
    for (const file of this.#files) await file.writeAndSync([bytes], 0);
    this.#generation = generation;
    this.#current = value;
  }
}

/**
 * Returns the files to rewrite at start, in an order that keeps one of them durable at every
 * moment. A file that was just read may exist only in the page cache, and be lost in a power
 * failure.
 *
 * - If both have the same generation, the first was synced before the second was written. Only the
 *   second may be unsynced, so it is rewritten.
 * - If the first is newer, it may be unsynced, while the older second is durable. The first is
 *   rewritten, and then the second.
 * - Otherwise, the file that is missing, corrupt or older is rewritten.
 */
function filesToRepair<T>({ files: [first, second] }: RecordPair<T>): readonly (0 | 1)[] {
  if (second.kind !== "valid") return [1];
  if (first.kind !== "valid" || first.generation < second.generation) return [0];
  return first.generation > second.generation ? [0, 1] : [1];
}

/** Opens or creates both files. Their names are durable before either is written. */
async function openBoth<T>(
  fileSystem: FileSystem,
  { directory, format, paths, files }: RecordPair<T>,
): Promise<readonly [File, File]> {
  const { fileBytes } = format;
  const open = async (which: 0 | 1) => {
    const mode = files[which].kind === "absent" ? "create" : "write";
    const file = await fileSystem.open(paths[which], mode, "synced");
    // Only a corrupt file can be too long, because a valid file has the right size and a missing
    // file is created empty.
    const isTooLong = files[which].kind === "corrupt" && (await file.size()) > fileBytes;
    if (isTooLong) await file.truncate(fileBytes);
    return file;
  };

  const opened = [await open(0), await open(1)] as const;
  await fileSystem.syncDirectory(directory);
  return opened;
}

/**
 * One checksummed record as a file of fixed size, little endian.
 *
 * ```
 *  0 magic, 8 ASCII bytes
 *  8 format version u32 | 12 crc u32
 * 16 generation u64
 * 24 bodyLength u32     | 28 zero u32
 * 32 body: JSON, UTF-8
 *    zeros to the end of the file
 * ```
 *
 * `crc` is the CRC-32 of every other byte of the file, so no flipped bit goes unseen. Magic,
 * version and crc keep their places in all versions, so that a newer record does not look corrupt.
 */
const VERSION_AT = 8;
const CRC_AT = 12;
const GENERATION_AT = 16;
const BODY_LENGTH_AT = 24;
const ZERO_AT = 28;
const BODY_AT = 32;

/** Records are small, so a file above this size counts as corrupt and is not read. */
export const MAX_RECORD_FILE_BYTES = 64 << 10;

/** The file name, version and encoding of one kind of record. */
export interface RecordFormat<T> {
  /** The base name of the files: `hard-state` stands for `hard-state.0` and `hard-state.1`. */
  readonly name: string;
  readonly magic: string;
  /** The newest version that this program reads. */
  readonly version: number;
  /**
   * Returns the lowest version that can store `value`, so that older programs can still read the
   * record where possible. If omitted, `version` is written.
   */
  readonly versionOf?: (value: T) => number;
  /** The size of each file. It must have room for the 32-byte header and the body. */
  readonly fileBytes: number;
  encode(value: T): Readonly<Record<string, unknown>>;
  /** Returns undefined if the fields are invalid. */
  decode(body: Readonly<Record<string, unknown>>): T | undefined;
}

/** What one of the two files holds. */
export type RecordFile<T> =
  | { readonly kind: "absent" }
  | { readonly kind: "corrupt"; readonly byte: number; readonly reason: string }
  | { readonly kind: "newer"; readonly version: number }
  | { readonly kind: "valid"; readonly generation: number; readonly value: T };

export function encodeRecord<T>(format: RecordFormat<T>, generation: number, value: T): Uint8Array {
  const body = Buffer.from(JSON.stringify(format.encode(value)));
  const room = format.fileBytes - BODY_AT;
  assert(body.length <= room, `a ${format.name} record of ${body.length} bytes, room for ${room}`);

  const bytes = Buffer.alloc(format.fileBytes);
  bytes.write(format.magic, 0, "latin1");
  bytes.writeUInt32LE(format.versionOf?.(value) ?? format.version, VERSION_AT);
  bytes.writeBigUInt64LE(BigInt(generation), GENERATION_AT);
  bytes.writeUInt32LE(body.length, BODY_LENGTH_AT);
  body.copy(bytes, BODY_AT);

  bytes.writeUInt32LE(crcOf(bytes), CRC_AT);
  return bytes;
}

export function decodeRecord<T>(format: RecordFormat<T>, bytes: Uint8Array): RecordFile<T> {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (bytes.length < BODY_AT) return corrupt(bytes.length, "the file ends before its header does");
  if (buffer.toString("latin1", 0, VERSION_AT) !== format.magic) {
    return corrupt(0, `it does not begin with ${format.magic}`);
  }
  if (buffer.readUInt32LE(CRC_AT) !== crcOf(buffer)) {
    return corrupt(CRC_AT, "its checksum does not match its bytes");
  }

  const version = buffer.readUInt32LE(VERSION_AT);
  if (version > format.version) return { kind: "newer", version };
  if (bytes.length !== format.fileBytes || version === 0) {
    return corrupt(VERSION_AT, `version ${version} in ${bytes.length} bytes was never written`);
  }
  return decodeBody(format, buffer);
}

function decodeBody<T>(format: RecordFormat<T>, buffer: Buffer): RecordFile<T> {
  const generation = Number(buffer.readBigUInt64LE(GENERATION_AT));
  if (generation > MAX_STORED_NUMBER) return corrupt(GENERATION_AT, "an impossible generation");
  const bodyLength = buffer.readUInt32LE(BODY_LENGTH_AT);
  if (bodyLength > buffer.length - BODY_AT || buffer.readUInt32LE(ZERO_AT) !== 0) {
    return corrupt(BODY_LENGTH_AT, "an impossible length");
  }
  const body = parse(buffer.toString("utf8", BODY_AT, BODY_AT + bodyLength));
  const value = body === undefined ? undefined : format.decode(body);
  if (value === undefined) return corrupt(BODY_AT, "its fields are not those of such a record");
  return { kind: "valid", generation, value };
}

function crcOf(bytes: Buffer): number {
  return crc32(bytes.subarray(GENERATION_AT), crc32(bytes.subarray(0, CRC_AT)));
}

function corrupt(byte: number, reason: string): RecordFile<never> {
  return { kind: "corrupt", byte, reason };
}

function parse(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isPlainObject(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Overwrites a record with `value`. No node may have the directory open. */
export async function writeRecord<T>(
  fileSystem: FileSystem,
  directory: string,
  format: RecordFormat<T>,
  value: T,
): Promise<void> {
  const pair = await readRecordPair(fileSystem, directory, format);
  const record = await PairedRecord.open(fileSystem, pair, value);
  if (winnerOf(pair) !== undefined) await record.save(value);
  await record.close();
}
