import { FRAME_HEADER_BYTES, type FrameHeader, viewOf } from "../../common/frame.ts";
import type { StructurePicture, Subject } from "../../common/scene/scene.ts";
import {
  COMPACTED_FOOTER_BYTES,
  COMPACTED_INDEX_ENTRY_BYTES,
  readCompactedFooter,
  readCompactedIndexEntry,
} from "../compaction/compacted-file.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { exists, readAt, readWhole } from "../disk/files.ts";
import { directoryOf, join, LOG_DIRECTORY, SNAPSHOT_DIRECTORY } from "../disk/layout.ts";
import type { UnflushedGroups } from "../journal/stored-journal.ts";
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
import { Journals } from "../recovery/journal-scan.ts";
import { describedFiles, type SnapshotFile } from "../recovery/list.ts";
import { readFooterAgain, type SegmentSummary } from "../recovery/segment-scan.ts";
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

/** A binary structure as it is stored in a file, such as a frame or a footer. */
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
   * The log index of a frame or an index entry. Undefined if it cannot be determined, and for all
   * other structures.
   */
  readonly index: number | undefined;
  readonly fields: readonly ReadField[];
  /** The bytes after the header of a frame, checkpoint or manifest. Empty for other structures. */
  readonly payload: Uint8Array;
  /** What is wrong with the structure. Undefined if it is intact. */
  readonly fault: string | undefined;
}

/** The limit on the payload bytes shown. Nobody reads a batch of megabytes in hexadecimal. */
const MAX_PICTURED_BYTES = 16 << 10;

/** Converts a structure to plain values for JSON. */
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

/** Formats bytes in hexadecimal, such as `0a 05 68`. */
export function hex(bytes: Uint8Array): string {
  return [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** Describes a frame that another node has sent, with its file and position on that node. */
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
 * Describes the bytes of an entry, or of a segment's index header and footer, in a data directory.
 * The result is empty if the file has been deleted or exists only in the remote store.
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

  if (isCompacted) {
    return [pictureOfStructure(await withFile(fileSystem, path, "read", compactedFooterOf))];
  }
  return "index" in subject
    ? inspectEntry(fileSystem, path, subject.index)
    : inspectSegment(fileSystem, path);
}

/**
 * Describes the frame and the index entry of one entry. A very recent entry may exist only in the
 * journal of the data directory.
 */
export async function inspectEntry(
  fileSystem: FileSystem,
  logFile: string,
  index: number,
): Promise<readonly StructurePicture[]> {
  const isFrame = ({ kind }: StructurePicture): boolean => kind === "frame";
  const look = async (left?: UnflushedGroups): Promise<readonly StructurePicture[]> => {
    const found: StructurePicture[] = [];
    for await (const structure of structuresAround(fileSystem, logFile, index, left)) {
      if (structure.index === index) found.push(pictureOfStructure(structure));
    }
    return found.toSorted((one, other) => Number(isFrame(other)) - Number(isFrame(one)));
  };

  const found = await look();
  // A running node may write both files between the two reads, so only the index entry is found.
  if (found.some(isFrame)) return found;
  // The journal is large, so it is read only for an entry that is not in its segment.
  return look(await new Journals(fileSystem).leftOf(directoryOf(directoryOf(logFile))));
}

/** Describes the index header of a segment, and its footer if the segment is sealed. */
export async function inspectSegment(
  fileSystem: FileSystem,
  logFile: string,
): Promise<readonly StructurePicture[]> {
  const found: StructurePicture[] = [];
  for await (const structure of structuresAround(fileSystem, logFile, 0)) {
    if (structure.kind === "footer" || structure.kind === "index header") {
      found.push(pictureOfStructure(structure));
    }
  }
  return found;
}

/**
 * Yields the structures of a segment and its index, and then the later frames that only the journal
 * has. A segment may have a million entries, so only `entry` is yielded from it.
 */
async function* structuresAround(
  fileSystem: FileSystem,
  logFile: string,
  entry: number,
  left?: UnflushedGroups,
): AsyncIterable<Structure> {
  let last: FrameHeader | undefined;
  for (const summary of await summarizeSegments(fileSystem, logFile)) {
    last = yield* structuresOfLog(fileSystem, summary, entry);
    yield* structuresOfIndex(fileSystem, summary.indexPath, entry);
  }
  yield* structuresOfJournal(left, last);
}

const NOTHING = new Uint8Array(0);

const FAULT_WORDS = {
  cut: "is cut off",
  corrupt: "is corrupt",
  version: "has a version that this program does not know",
} as const;

/**
 * Yields the index entries if `path` is an `.index` file, and otherwise the frames and footers of
 * the segments at `path`. Then yields the frames that only the journal has.
 */
export async function* segmentStructuresIn(
  fileSystem: FileSystem,
  path: string,
  journals = new Journals(fileSystem),
): AsyncIterable<Structure> {
  const left = await journals.leftOf(path);
  let last: FrameHeader | undefined;
  for (const summary of await summarizeSegments(fileSystem, path)) {
    if (path.endsWith(".index")) yield* structuresOfIndex(fileSystem, summary.indexPath);
    else if (summary.logBytes !== undefined) {
      last = (yield* structuresOfLog(fileSystem, summary)) ?? last;
    }
  }
  yield* structuresOfJournal(left, last);
}

function* structuresOfJournal(
  left: UnflushedGroups | undefined,
  last: FrameHeader | undefined,
): Iterable<Structure> {
  // A frame may span several slots of the journal, so its bytes are not read from the file again.
  for (const frame of dumpJournal(left, last)) {
    yield structureOfFrame(frame, frame.bytes ?? NOTHING);
  }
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
    const fields = readFields(bytes, position, footerFields(await readFooterAgain(opened, footer)));
    yield { ...plain("footer", file, position), fields };
    return last;
  } finally {
    await opened.close();
  }
}

/** Reads a frame from the file again, so that a corrupt frame is shown with its actual bytes. */
async function frameOf(opened: File, frame: DumpedFrame): Promise<Structure> {
  const { position, length = FRAME_HEADER_BYTES } = frame;
  return structureOfFrame(frame, await readAt(opened, position, length));
}

function structureOfFrame(frame: DumpedFrame, bytes: Uint8Array): Structure {
  const { file, position, header, fault } = frame;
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

/** Returns a structure with only its kind and location filled in. */
function plain(kind: Structure["kind"], file: string, position: number) {
  return { kind, file, position, index: undefined, payload: NOTHING, fault: undefined };
}

const SHA_BYTES = 32;

/** Yields the structures of the checkpoints, manifests and compacted files at or below `path`. */
export async function* snapshotStructuresIn(
  fileSystem: FileSystem,
  path: string,
): AsyncIterable<Structure> {
  for (const file of await describedFiles(fileSystem, path)) yield* summed(fileSystem, file);
  yield* compactedIn(fileSystem, path);
}

/** Yields a checkpoint or manifest (header and body), and then its SHA-256 checksum. */
async function* summed(
  fileSystem: FileSystem,
  { path: file, corruption: fault, ...found }: SnapshotFile,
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

/** Yields the frames of each compacted file, followed by that file's index entries and footer. */
async function* compactedIn(fileSystem: FileSystem, path: string): AsyncIterable<Structure> {
  let opened: File | undefined;
  try {
    for await (const frame of dumpCompacted(fileSystem, path)) {
      if (opened?.path !== frame.file) {
        if (opened !== undefined) yield* endOf(opened);
        await opened?.close();
        opened = await fileSystem.open(frame.file, "read");
      }

      // A corrupt footer is skipped here, because `endOf` yields it.
      if (frame.header !== undefined || frame.length === undefined) {
        yield await frameOf(opened, frame);
      }
    }

    if (opened !== undefined) yield* endOf(opened);
  } finally {
    await opened?.close();
  }
}

async function* endOf(opened: File): AsyncIterable<Structure> {
  const size = await opened.size();
  const footer = await readCompactedFooter(opened, size);
  if (typeof footer === "object") {
    for (let number = 0; number < footer.rows; number++) {
      const position = footer.frameBytes + number * COMPACTED_INDEX_ENTRY_BYTES;
      const bytes = await readAt(opened, position, COMPACTED_INDEX_ENTRY_BYTES);
      const indexEntry = readCompactedIndexEntry(viewOf(bytes), 0, number);
      const fault = indexEntry === undefined ? "it does not match its checksum" : undefined;
      const fields = readFields(bytes, position, COMPACTED_INDEX_ENTRY_FIELDS);
      yield { ...plain("row", opened.path, position), fields, fault };
    }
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
