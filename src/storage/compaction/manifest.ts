import { createHash } from "node:crypto";
import { partitionPoint } from "../../common/binary-search.ts";
import type { LogIndex, Offset } from "../../common/brand.ts";
import { FatalError } from "../../common/errors.ts";
import { isKeyId, viewOf } from "../../common/frame.ts";
import { isCount, isPlainObject, type JsonFields } from "../../common/json-fields.ts";
import { CorruptionError } from "../disk/corruption.ts";
import { deflatedFrom } from "../compression/compressed-file.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { join } from "../disk/layout.ts";
import { readWhole, removeIfPresent, replaceFile } from "../disk/files.ts";
import type { SegmentStatus } from "../types.ts";
import { type CompactedFooter, FOOTER_COUNTS } from "./compacted-file.ts";

/**
 * The file `<S>.manifest` lists the files that make up the log compacted up to entry S.
 *
 * ```
 *  0 magic "BALSAMFT" | 8 version u32 | 12 bodyLength u32
 * 16 body … (JSON), then SHA-256 of everything before it (32 bytes)
 * ```
 */
const MANIFEST_VERSION = 1;
const MAGIC = Buffer.from("BALSAMFT");
const BODY_AT = 16;
const SHA_BYTES = 32;

/** One compacted file, with the fields of its footer and the SHA-256 of the whole file. */
export interface CompactedFile extends Omit<CompactedFooter, "sha256"> {
  readonly name: string;
  readonly bytes: number;
  /** The SHA-256 of the whole file, in hex. */
  readonly sha256: string;
  /**
   * True if the `time-window` strategy has merged the file's window and will not merge it again.
   */
  readonly settled: boolean;
  /**
   * The id of the key that encrypts all records of the file. Undefined if they are not encrypted.
   */
  readonly keyId?: string | undefined;
}

/** A snapshot up to which the log was compacted. It "covers" the records below `nextOffset`. */
export interface CompactionPoint {
  readonly nextOffset: Offset;
  /** The timestamp of the `control: snapshot` entry. */
  readonly timestamp: number;
  /** The first entry of the time period that holds that entry. Undefined for the first period. */
  readonly period?: LogIndex | undefined;
}

export interface Manifest {
  /** The last entry that the compacted log covers (S in the file name). */
  readonly index: LogIndex;
  /** The offset after the records of entry `index`. */
  readonly nextOffset: Offset;
  /** No record below this offset is superseded by another one below it. */
  readonly cleanTo: Offset;
  /**
   * The log start offset when the manifest was written, but at most `nextOffset`. Older records are
   * deleted. The file omits this field if it is 0.
   */
  readonly logStartOffset: Offset;
  /** The covers in ascending order. A tombstone's age counts from the first cover above it. */
  readonly covers: readonly CompactionPoint[];
  /** Manifests of older versions lack this field, so read it with {@link deletionsDroppedTo}. */
  readonly deletionsDroppedTo?: Offset;
  /** The time of the record at offset 0. A trim or an older version can leave it unknown. */
  readonly firstTimestamp?: number | undefined;
  /** The files in ascending order. Their offset ranges do not overlap. */
  readonly files: readonly CompactedFile[];
}

/** The state before the first compaction. */
export const NOT_COMPACTED: Manifest = {
  index: 0 as LogIndex,
  nextOffset: 0 as Offset,
  cleanTo: 0 as Offset,
  logStartOffset: 0 as Offset,
  covers: [],
  files: [],
};

export function encodeManifest(manifest: Manifest): Uint8Array {
  const { logStartOffset, ...rest } = manifest;
  const body = Buffer.from(JSON.stringify(logStartOffset > 0 ? manifest : rest));
  const bytes = new Uint8Array(BODY_AT + body.length + SHA_BYTES);
  const view = viewOf(bytes);
  bytes.set(MAGIC);
  view.setUint32(8, MANIFEST_VERSION, true);
  view.setUint32(12, body.length, true);
  bytes.set(body, BODY_AT);
  bytes.set(shaOf(bytes), bytes.length - SHA_BYTES);
  return bytes;
}

/** Decodes a whole manifest file. Returns "version" if this program does not know its format. */
export function decodeManifest(bytes: Uint8Array): Manifest | "corrupt" | "version" {
  if (bytes.length < BODY_AT + SHA_BYTES || MAGIC.compare(bytes, 0, 8) !== 0) return "corrupt";
  if (!shaOf(bytes).equals(bytes.subarray(bytes.length - SHA_BYTES))) return "corrupt";
  const view = viewOf(bytes);
  if (view.getUint32(8, true) !== MANIFEST_VERSION) return "version";
  if (BODY_AT + view.getUint32(12, true) + SHA_BYTES !== bytes.length) return "corrupt";
  const text = Buffer.from(bytes.subarray(BODY_AT, bytes.length - SHA_BYTES)).toString();
  const body: unknown = JSON.parse(text);
  const untrimmed = isPlainObject(body) ? { logStartOffset: 0, ...body } : body;
  return isManifest(untrimmed) ? untrimmed : "corrupt";
}

function shaOf(bytes: Uint8Array): Buffer {
  return createHash("sha256")
    .update(bytes.subarray(0, bytes.length - SHA_BYTES))
    .digest();
}

const MANIFEST_COUNTS = ["index", "nextOffset", "cleanTo", "logStartOffset"] as const;

function isManifest(body: unknown): body is Manifest {
  if (!isPlainObject(body) || !hasCounts(body, MANIFEST_COUNTS)) return false;
  const { covers, deletionsDroppedTo: droppedTo = 0, files, firstTimestamp = 0 } = body;
  if (!isCount(droppedTo) || !isCount(firstTimestamp)) return false;
  if (!Array.isArray(covers) || !Array.isArray(files)) return false;
  return covers.every(isCover) && files.every(isFile);
}

function isCover(cover: unknown): boolean {
  if (!isPlainObject(cover) || !hasCounts(cover, ["nextOffset", "timestamp"])) return false;
  return cover["period"] === undefined || isCount(cover["period"]);
}

const FILE_COUNTS = ["bytes", ...FOOTER_COUNTS] as const;

function isFile(file: unknown): boolean {
  if (!isPlainObject(file) || !hasCounts(file, FILE_COUNTS)) return false;
  const { name, keyId, sha256, settled } = file;
  if (typeof name !== "string" || !isCompactedName(name)) return false;
  if (keyId !== undefined && !isKeyId(keyId)) return false;
  return typeof sha256 === "string" && typeof settled === "boolean";
}

function hasCounts(fields: JsonFields, names: readonly string[]): boolean {
  return names.every((name) => isCount(fields[name]));
}

/**
 * Returns the offset after the last tombstone that compaction has dropped because of its age. A
 * reader that continues below this offset may miss a deletion. Older versions did not record it,
 * but they dropped no tombstone after the first cover that they kept.
 */
export function deletionsDroppedTo(manifest: Manifest): Offset {
  return manifest.deletionsDroppedTo ?? manifest.covers[0]?.nextOffset ?? (0 as Offset);
}

/**
 * Returns the position of the first file that ends after `from`, or `files.length` if none does.
 */
export function firstEndingAfter(files: readonly CompactedFile[], from: Offset): number {
  return partitionPoint(files.length, (at) => (files[at] as CompactedFile).nextOffset <= from);
}

/** Counts the records, and the frame bytes not yet compared with all older records. */
export function fragmentationOf({ files, cleanTo }: Pick<Manifest, "files" | "cleanTo">): {
  readonly records: number;
  readonly dirtyBytes: number;
} {
  let records = 0;
  let dirtyBytes = 0;
  for (const file of files) {
    records += file.records;
    if (file.nextOffset > cleanTo) dirtyBytes += file.frameBytes;
  }
  return { records, dirtyBytes };
}

/**
 * Describes the file as a segment for the status.
 * @param storedBytes The file's size on this disk, if it is compressed.
 */
export function segmentOf(file: CompactedFile, storedBytes?: number): SegmentStatus {
  const { name, baseOffset, nextOffset, firstIndex, lastIndex, bytes } = file;
  const { firstTimestamp, keyId, lastTimestamp } = file;
  return {
    file: name,
    state: "sealed",
    bytes,
    baseOffset,
    nextOffset,
    firstIndex,
    lastIndex,
    firstTimestamp,
    lastTimestamp,
    ...(storedBytes === undefined ? {} : { storedBytes }),
    ...(keyId === undefined ? {} : { keyId }),
  };
}

export async function writeManifest(
  fileSystem: FileSystem,
  directory: string,
  manifest: Manifest,
): Promise<void> {
  const path = join(directory, manifestName(manifest.index));
  const bytes = encodeManifest(manifest);
  await removeIfPresent(fileSystem, `${path}.tmp`);
  await replaceFile(fileSystem, path, `${path}.tmp`, (file) => file.write([bytes], 0));
}

/**
 * Reads the manifest at `index`, which must be in `directory`.
 * @throws FatalError("corruption"), or "config" if another version wrote it
 */
export async function readManifest(
  fileSystem: FileSystem,
  directory: string,
  index: LogIndex,
): Promise<Manifest> {
  const path = join(directory, manifestName(index));
  const manifest = decodeManifest(await readWhole(fileSystem, path));
  if (manifest === "version") {
    throw new FatalError(
      "config",
      `${path}: a manifest of a version that this program does not know; ` +
        "next: start the version that wrote it; nothing was changed",
    );
  }
  if (manifest === "corrupt" || manifest.index !== index) {
    throw new CorruptionError(`${path}: byte 0: the manifest is corrupt`);
  }
  return manifest;
}

const COMPACTED = /^\d{20}-[1-9]\d{0,15}(?:-[1-9]\d{0,3})?\.compacted$/;
const MANIFEST = /^(\d{20})\.manifest$/;
const UNFINISHED = /^(?:\d{20}-[1-9]\d{0,15}\.\d{1,9}\.compacted|\d{20}\.manifest)\.tmp$/;

function digits(value: number): string {
  return String(value).padStart(20, "0");
}

/**
 * Names a compacted file by the first offset that it covers and the snapshot that it was made for.
 * @param copy A suffix (1, 2 …) for a received file whose name is already taken.
 */
export function compactedName(baseOffset: Offset, index: LogIndex, copy = 0): string {
  return `${digits(baseOffset)}-${index}${copy === 0 ? "" : `-${copy}`}.compacted`;
}

/** Names a compacted file while it is written; `number` counts the files of one run. */
export function unfinishedName(baseOffset: Offset, index: LogIndex, number: number): string {
  return `${digits(baseOffset)}-${index}.${number}.compacted.tmp`;
}

export function manifestName(index: LogIndex): string {
  return `${digits(index)}.manifest`;
}

export function isCompactedName(name: string): boolean {
  return COMPACTED.test(name);
}

/** Returns the index in a manifest's name, or undefined if the name is not that of a manifest. */
export function manifestIndex(name: string): LogIndex | undefined {
  const index = Number(MANIFEST.exec(name)?.[1]);
  return Number.isSafeInteger(index) && index > 0 ? (index as LogIndex) : undefined;
}

/** Returns the index of the newest manifest among the sorted `names`, or undefined if none is. */
export function newestManifest(names: readonly string[]): LogIndex | undefined {
  return names.flatMap((name) => manifestIndex(name) ?? []).at(-1);
}

/** Returns whether compaction made the file, so that it may be deleted if no manifest needs it. */
export function isCompactionName(name: string): boolean {
  if (COMPACTED.test(name) || MANIFEST.test(name) || UNFINISHED.test(name)) return true;
  return COMPACTED.test(deflatedFrom(name) ?? "");
}

const FETCHED = "mending.";

/** Names a file that a repair fetches from another node. */
export function fetchedName(number: number): string {
  return `${FETCHED}${number}`;
}

/** Returns whether the name is that of a file that a repair has fetched but not used yet. */
export function isFetchedName(name: string): boolean {
  return name.startsWith(FETCHED) && /^\d+$/.test(name.slice(FETCHED.length));
}
