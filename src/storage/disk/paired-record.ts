import { crc32 } from "node:zlib";
import { assert } from "../../common/assert.ts";
import { FatalError } from "../../common/errors.ts";
import { MAX_STORED_NUMBER } from "../../common/limits.ts";
import { isPlainObject } from "../../common/json-fields.ts";
import { type File, type FileSystem, withFile } from "./file-system.ts";
import { readAt } from "./files.ts";
import { join, pairOf } from "./layout.ts";

/** Both files as they were found; nothing has been changed yet. */
export interface RecordPair<T> {
  readonly directory: string;
  readonly format: RecordFormat<T>;
  readonly paths: readonly [string, string];
  readonly files: readonly [RecordFile<T>, RecordFile<T>];
}

type Valid<T> = Extract<RecordFile<T>, { kind: "valid" }>;

/** @throws FatalError("config") when a newer program wrote the record. */
export async function readRecordPair<T>(
  fileSystem: FileSystem,
  directory: string,
  format: RecordFormat<T>,
): Promise<RecordPair<T>> {
  const names = (await fileSystem.list(directory)) ?? [];
  const pair = await lookAtPair(fileSystem, directory, format, names);
  for (const [i, file] of pair.files.entries())
    if (file.kind === "newer")
      throw new FatalError(
        "config",
        `${pair.paths[i]} has format version ${file.version}, and this program knows ` +
          `${format.version}: start a newer Balsa on it (nothing was changed)`,
      );
  return pair;
}

/** Reads both files of a record, valid or not. `names` lists the directory. */
export async function lookAtPair<T>(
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
    if (size > MAX_RECORD_FILE_BYTES)
      return { kind: "corrupt", byte: MAX_RECORD_FILE_BYTES, reason: `it has ${size} bytes` };
    return decodeRecord(format, await readAt(file, 0, size));
  });
}

/** The valid record of the highest generation; the first file's where both have the same. */
export function winnerOf<T>({ files }: RecordPair<T>): Valid<T> | undefined {
  const [first, second] = files;
  if (first.kind !== "valid") return second.kind === "valid" ? second : undefined;
  return second.kind === "valid" && second.generation > first.generation ? second : first;
}

/** One sentence for each file that {@link PairedRecord.open} writes again. */
export function repairNotes<T>({ paths, files }: RecordPair<T>): readonly string[] {
  return files.flatMap((file, which) => {
    if (file.kind === "corrupt")
      return [`${paths[which]} was corrupt at byte ${file.byte} (${file.reason}); repaired`];
    return file.kind === "absent" ? [`${paths[which]} was absent; written again`] : [];
  });
}

/**
 * A record in two files. Every write goes to the first file, synced, then to the second, synced. So
 * a crash can corrupt only one of them, and that one only with a value that was not reported yet.
 */
export class PairedRecord<T> {
  readonly #format: RecordFormat<T>;
  readonly #files: readonly [File, File];
  #generation: number;
  #current: T;
  /** The newest update; absent once it is written. */
  #last: Promise<void> | undefined;
  #closed = false;

  private constructor(format: RecordFormat<T>, files: readonly [File, File], found: Valid<T>) {
    this.#format = format;
    this.#files = files;
    this.#generation = found.generation;
    this.#current = found.value;
  }

  /**
   * Opens the files that `pair` describes. If one of them is valid, the other is repaired from it
   * before anything else; if none is, both get `fresh`.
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
   * Replaces the record by what `change` makes of it, after the updates before; resolves when both
   * files hold it.
   * @throws FatalError("io") for good: after a failed write or sync no update succeeds.
   */
  update(change: (current: T) => T): Promise<void> {
    if (this.#closed) return new Promise(() => undefined);
    const write = async (): Promise<void> => {
      const next = change(this.#current);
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

  /** Replaces the record. */
  save(next: T): Promise<void> {
    return this.update(() => next);
  }

  /** Waits for the updates so far; later ones never settle. */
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
 * Which files to write again at start, in this order, so that at every moment one of them is on
 * the device. The page cache is not the disk: what was read may be lost by the next power loss.
 *
 * - Same generation in both: the second was written after the first was synced, so the first is
 *   safe and the second may not be.
 * - First newer: it may not be safe, and the older second is; first, then second.
 * - One of them absent, corrupt or behind: that one.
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
    if ((await file.size()) > fileBytes) await file.truncate(fileBytes);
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

/** Records are small: of a larger file nothing is read. */
export const MAX_RECORD_FILE_BYTES = 64 << 10;

/** What distinguishes one kind of record from another. */
export interface RecordFormat<T> {
  /** `hard-state`: its files are `hard-state.0` and `hard-state.1`. */
  readonly name: string;
  readonly magic: string;
  /** The newest version that this program reads. */
  readonly version: number;
  /** The version that a value needs, for programs that know no newer one. Default: `version`. */
  readonly versionOf?: (value: T) => number;
  /** Size of each file; the body and 32 bytes fit into it. */
  readonly fileBytes: number;
  encode(value: T): Readonly<Record<string, unknown>>;
  /** Absent when the fields are not what they should be. */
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
  if (buffer.toString("latin1", 0, VERSION_AT) !== format.magic)
    return corrupt(0, `it does not begin with ${format.magic}`);
  if (buffer.readUInt32LE(CRC_AT) !== crcOf(buffer))
    return corrupt(CRC_AT, "its checksum does not match its bytes");
  const version = buffer.readUInt32LE(VERSION_AT);
  if (version > format.version) return { kind: "newer", version };
  if (bytes.length !== format.fileBytes || version === 0)
    return corrupt(VERSION_AT, `version ${version} in ${bytes.length} bytes was never written`);
  return decodeBody(format, buffer);
}

function decodeBody<T>(format: RecordFormat<T>, buffer: Buffer): RecordFile<T> {
  const generation = Number(buffer.readBigUInt64LE(GENERATION_AT));
  if (generation > MAX_STORED_NUMBER) return corrupt(GENERATION_AT, "an impossible generation");
  const bodyLength = buffer.readUInt32LE(BODY_LENGTH_AT);
  if (bodyLength > buffer.length - BODY_AT || buffer.readUInt32LE(ZERO_AT) !== 0)
    return corrupt(BODY_LENGTH_AT, "an impossible length");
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

/** Gives a record this value, whatever its files hold. For a directory that no node has open. */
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
