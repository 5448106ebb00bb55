import { FRAME_HEADER_BYTES, type FrameHeader, viewOf } from "../../common/frame.ts";
import type { StructurePicture, Subject } from "../../common/scene.ts";
import {
  COMPACTED_FOOTER_BYTES,
  COMPACTED_INDEX_ENTRY_BYTES,
  readCompactedFooter,
  readCompactedIndexEntry,
} from "../compaction/compacted-file.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { exists, readAt, readWhole } from "../disk/files.ts";
import { join, LOG_DIRECTORY, SNAPSHOT_DIRECTORY } from "../disk/layout.ts";
import {
  decodeIndexHeader,
  INDEX_HEADER_BYTES,
  isIndexEntryIntact,
  INDEX_ENTRY_BYTES,
} from "../log/index-entry.ts";
import {
  dumpCompacted,
  type DumpedFrame,
  dumpJournal,
  dumpSegment,
  isCompactedPath,
  summarizeSegments,
} from "../recovery/dump.ts";
import { describedFiles, type SnapshotFile } from "../recovery/list.ts";
import type { SegmentSummary } from "../recovery/segment-scan.ts";
import {
  CHECKPOINT_FIELDS,
  COMPACTED_FOOTER_FIELDS,
  COMPACTED_INDEX_ENTRY_FIELDS,
  footerFields,
  FRAME_FIELDS,
  INDEX_HEADER_FIELDS,
  MANIFEST_FIELDS,
  type ReadField,
  readFields,
  indexEntryFields,
  sha256Fields,
} from "./fields.ts";

/** Something with a layout, as it lies in a file. */
export interface Structure {
  readonly kind:
    | "frame"
    | "footer"
    | "index header"
    | "row"
    | "checkpoint"
    | "manifest"
    | "checksum";
  readonly file: string;
  readonly position: number;
  /**
   * Entry that a frame or an index entry is of; absent where nobody can tell, and for the others.
   */
  readonly index: number | undefined;
  readonly fields: readonly ReadField[];
  /** Of a frame, a checkpoint or a manifest: what follows its header. Empty for the others. */
  readonly payload: Uint8Array;
  /** Why it is not what should lie there; absent when it is. */
  readonly fault: string | undefined;
}

/** A batch may have megabytes: nobody reads them as numbers. */
const MAX_PICTURED_BYTES = 16 << 10;

/** The structure as plain values, for JSON. */
export function pictureOfStructure(structure: Structure): StructurePicture {
  const { kind, file, position, index, fields, payload, fault } = structure;
  return {
    kind,
    file,
    position,
    index,
    fault,
    fields: fields.map(({ bytes, ...field }) => ({ ...field, bytes: hex(bytes) })),
    payload:
      kind === "frame" || payload.length > 0
        ? hex(payload.subarray(0, MAX_PICTURED_BYTES))
        : undefined,
    payloadBytes: payload.length,
  };
}

/** `0a 05 68` */
export function hex(bytes: Uint8Array): string {
  return [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** A frame that another node has sent, at its place there. */
export function pictureOfFrame(
  file: string,
  position: number,
  index: number,
  frame: Uint8Array,
): StructurePicture {
  const fields = readFields(frame.subarray(0, FRAME_HEADER_BYTES), position, FRAME_FIELDS);
  const payload = frame.subarray(FRAME_HEADER_BYTES);
  return pictureOfStructure({ ...plain("frame", file, position), index, fields, payload });
}

/**
 * The bytes of an entry or of a segment's ends in a data directory. Empty where its file is not
 * there: it was deleted, or only the remote storage has it.
 */
export async function inspectSubject(
  fileSystem: FileSystem,
  directory: string,
  subject: Subject,
): Promise<readonly StructurePicture[]> {
  const { file } = subject;
  const isCompacted = isCompactedPath(file);
  const path = join(join(directory, isCompacted ? SNAPSHOT_DIRECTORY : LOG_DIRECTORY), file);
  if (file.includes("/") || !(await exists(fileSystem, path))) return [];
  if (isCompacted)
    return [pictureOfStructure(await withFile(fileSystem, path, "read", compactedFooterOf))];
  return "index" in subject
    ? inspectEntry(fileSystem, path, subject.index)
    : inspectSegment(fileSystem, path);
}

/**
 * The frame of an entry, and its index entry. An entry of the last moment may be only in the
 * journal of the data directory.
 */
export async function inspectEntry(
  fileSystem: FileSystem,
  logFile: string,
  index: number,
): Promise<readonly StructurePicture[]> {
  const found: StructurePicture[] = [];
  for await (const structure of structuresAround(fileSystem, logFile, index))
    if (structure.index === index) found.push(pictureOfStructure(structure));
  return found;
}

/** What describes a whole segment: the header of its index, and its footer once it is sealed. */
export async function inspectSegment(
  fileSystem: FileSystem,
  logFile: string,
): Promise<readonly StructurePicture[]> {
  const found: StructurePicture[] = [];
  for await (const structure of structuresAround(fileSystem, logFile, 0))
    if (structure.kind === "footer" || structure.kind === "index header")
      found.push(pictureOfStructure(structure));
  return found;
}

/**
 * A segment, its index, and the frames behind it that only the journal has. Of the entries in the
 * segment only `entry`: it may have a million.
 */
async function* structuresAround(
  fileSystem: FileSystem,
  logFile: string,
  entry: number,
): AsyncIterable<Structure> {
  let last: FrameHeader | undefined;
  for (const summary of await summarizeSegments(fileSystem, logFile)) {
    last = yield* structuresOfLog(fileSystem, summary, entry);
    yield* structuresOfIndex(fileSystem, summary.indexPath, entry);
  }
  const directory = logFile.replace(/\/[^/]+\/[^/]+$/, "");
  yield* structuresOfJournal(fileSystem, directory, last);
}

const NOTHING = new Uint8Array(0);

const FAULT_WORDS = {
  cut: "is cut off",
  corrupt: "is corrupt",
  version: "has a version that this program does not know",
} as const;

/**
 * The index entries of an `.index` file; else the frames and footers of the segments of `path`, and
 * the frames that only its journal has.
 */
export async function* segmentStructuresIn(
  fileSystem: FileSystem,
  path: string,
): AsyncIterable<Structure> {
  let last: FrameHeader | undefined;
  for (const summary of await summarizeSegments(fileSystem, path))
    if (path.endsWith(".index")) yield* structuresOfIndex(fileSystem, summary.indexPath);
    else if (summary.logBytes !== undefined)
      last = (yield* structuresOfLog(fileSystem, summary)) ?? last;
  yield* structuresOfJournal(fileSystem, path, last);
}

async function* structuresOfJournal(
  fileSystem: FileSystem,
  directory: string,
  last: FrameHeader | undefined,
): AsyncIterable<Structure> {
  for await (const frame of dumpJournal(fileSystem, directory, last))
    yield await withFile(fileSystem, frame.file, "read", (journal) => frameOf(journal, frame));
}

async function* structuresOfLog(
  fileSystem: FileSystem,
  summary: SegmentSummary,
  entry?: number,
): AsyncGenerator<Structure, FrameHeader | undefined> {
  const { logPath: file, logBytes = 0, footer } = summary;
  const opened = await fileSystem.open(file, "read");
  let last: FrameHeader | undefined;
  try {
    for await (const frame of dumpSegment(fileSystem, summary)) {
      if (frame.fault === undefined) last = frame.header;
      if (entry === undefined || frame.header?.index === entry) yield await frameOf(opened, frame);
    }
    if (typeof footer !== "object") return last;
    const position = footer.frameBytes;
    const bytes = await readAt(opened, position, logBytes - position);
    const fields = readFields(bytes, position, footerFields(footer));
    yield { ...plain("footer", file, position), fields };
    return last;
  } finally {
    await opened.close();
  }
}

/** Read again from the file: of a corrupt frame, what lies there is what matters. */
async function frameOf(opened: File, frame: DumpedFrame): Promise<Structure> {
  const { file, position, length = FRAME_HEADER_BYTES, header, fault } = frame;
  const bytes = await readAt(opened, position, length);
  const fields = readFields(bytes.subarray(0, FRAME_HEADER_BYTES), position, FRAME_FIELDS);
  const payload = bytes.subarray(FRAME_HEADER_BYTES);
  return { kind: "frame", file, position, index: header?.index, fields, payload, fault };
}

async function* structuresOfIndex(
  fileSystem: FileSystem,
  file: string,
  entry?: number,
): AsyncIterable<Structure> {
  const opened = await fileSystem.open(file, "read");
  try {
    yield* indexEntriesIn(opened, entry);
  } finally {
    await opened.close();
  }
}

async function* indexEntriesIn(opened: File, entry?: number): AsyncIterable<Structure> {
  const file = opened.path;
  const size = await opened.size();
  const head = await readAt(opened, 0, INDEX_HEADER_BYTES);
  const header = decodeIndexHeader(head);
  const start = typeof header === "string" ? undefined : header;
  const unread = typeof header === "string" ? `the header ${FAULT_WORDS[header]}` : undefined;
  const headFields = readFields(head, 0, INDEX_HEADER_FIELDS);
  yield { ...plain("index header", file, 0), fields: headFields, fault: unread };
  const layout = indexEntryFields(start);
  // Every entry of a segment has an index entry, in order.
  const number = entry === undefined ? 0 : entry - (start?.firstIndex ?? Infinity);
  if (number < 0) return;
  const first = INDEX_HEADER_BYTES + number * INDEX_ENTRY_BYTES;
  const end = entry === undefined ? size : Math.min(size, first + 1);
  for (let position = first; position < end; position += INDEX_ENTRY_BYTES) {
    const bytes = await readAt(opened, position, INDEX_ENTRY_BYTES);
    const whole = bytes.length === INDEX_ENTRY_BYTES;
    const intact =
      whole && (start === undefined || isIndexEntryIntact(viewOf(bytes), 0, start.crc));
    const fault = whole ? "it does not match its checksum" : "it is cut off";
    const index = start && intact ? start.firstIndex + viewOf(bytes).getUint32(0, true) : undefined;
    const fields = readFields(bytes, position, layout);
    yield { ...plain("row", file, position), index, fields, fault: intact ? undefined : fault };
  }
}

/** Nothing but where it is. */
function plain(kind: Structure["kind"], file: string, position: number) {
  return { kind, file, position, index: undefined, payload: NOTHING, fault: undefined };
}

const SHA_BYTES = 32;

/** The checkpoints, manifests and compacted files that `path` is or has. */
export async function* snapshotStructuresIn(
  fileSystem: FileSystem,
  path: string,
): AsyncIterable<Structure> {
  for (const file of await describedFiles(fileSystem, path)) yield* summed(fileSystem, file);
  yield* compactedIn(fileSystem, path);
}

/** A header, what follows it, and the SHA-256 of both. */
async function* summed(
  fileSystem: FileSystem,
  { path: file, damage: fault, ...found }: SnapshotFile,
): AsyncIterable<Structure> {
  const kind = found.kind === "manifest" ? "manifest" : "checkpoint";
  const fields = kind === "manifest" ? MANIFEST_FIELDS : CHECKPOINT_FIELDS;
  const bytes = await readWhole(fileSystem, file);
  const end = Math.max(0, bytes.length - SHA_BYTES);
  const headBytes = fields.reduce((sum, { length }) => sum + length, 0);
  const head = readFields(bytes.subarray(0, Math.min(headBytes, end)), 0, fields);
  const payload = bytes.subarray(headBytes, Math.max(headBytes, end));
  yield { ...plain(kind, file, 0), fields: head, payload, fault };
  const sum = readFields(bytes.subarray(end), end, sha256Fields(0));
  yield { ...plain("checksum", file, end), fields: sum };
}

/** Frame after frame; behind the last one of a file its index entries and its footer. */
async function* compactedIn(fileSystem: FileSystem, path: string): AsyncIterable<Structure> {
  let opened: File | undefined;
  try {
    for await (const frame of dumpCompacted(fileSystem, path)) {
      if (opened?.path !== frame.file) {
        if (opened !== undefined) yield* endOf(opened);
        await opened?.close();
        opened = await fileSystem.open(frame.file, "read");
      }
      // The footer, where it is corrupt, is shown below.
      if (frame.header !== undefined || frame.length === undefined)
        yield await frameOf(opened, frame);
    }
    if (opened !== undefined) yield* endOf(opened);
  } finally {
    await opened?.close();
  }
}

async function* endOf(opened: File): AsyncIterable<Structure> {
  const size = await opened.size();
  const footer = await readCompactedFooter(opened, size);
  if (typeof footer === "object")
    for (let number = 0; number < footer.rows; number++) {
      const position = footer.frameBytes + number * COMPACTED_INDEX_ENTRY_BYTES;
      const bytes = await readAt(opened, position, COMPACTED_INDEX_ENTRY_BYTES);
      const indexEntry = readCompactedIndexEntry(viewOf(bytes), 0, number);
      const fault = indexEntry === undefined ? "it does not match its checksum" : undefined;
      const fields = readFields(bytes, position, COMPACTED_INDEX_ENTRY_FIELDS);
      yield { ...plain("row", opened.path, position), fields, fault };
    }
  yield await compactedFooterOf(opened);
}

async function compactedFooterOf(opened: File): Promise<Structure> {
  const size = await opened.size();
  const at = Math.max(0, size - COMPACTED_FOOTER_BYTES);
  const footer = await readCompactedFooter(opened, size);
  const bytes = await readAt(opened, at, size - at);
  const fields = readFields(bytes, at, COMPACTED_FOOTER_FIELDS);
  const fault = typeof footer === "object" ? undefined : `the footer ${FAULT_WORDS[footer]}`;
  return { ...plain("footer", opened.path, at), fields, fault };
}
