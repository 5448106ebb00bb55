import type { LogIndex } from "../../common/brand.ts";
import { FatalError } from "../../common/errors.ts";
import {
  decodeFrame,
  decodeHeader,
  type Frame,
  FRAME_HEADER_BYTES,
  type FrameHeader,
  frameLength,
  payloadOf,
} from "../../common/frame.ts";
import { COMPACTED_FOOTER_BYTES, readCompactedFooter } from "../compaction/compacted-file.ts";
import { isCompactedName, manifestIndex } from "../compaction/manifest.ts";
import { type File, type FileSystem, ioError, withFile } from "../disk/file-system.ts";
import { exists, readAt } from "../disk/files.ts";
import { directoryOf, join, LOG_DIRECTORY, nameOf, SNAPSHOT_DIRECTORY } from "../disk/layout.ts";
import { endBehind, type JournaledEntry, missingEntries } from "../journal/replay.ts";
import type { UnflushedGroups } from "../journal/stored-journal.ts";
import { FrameWalk } from "../log/frame-scan.ts";
import { parseSegmentFileName } from "../log/segment-files.ts";
import { parseCheckpointName } from "../snapshots/checkpoint-file.ts";
import { CompactedWalk } from "./compacted-file-scan.ts";
import { Journals } from "./journal-scan.ts";
import { readFooterAgain, summarizeLog, type SegmentSummary, startOf } from "./segment-scan.ts";

/** One frame as stored in a file, or corrupt bytes where a frame should be. */
export interface DumpedFrame {
  readonly file: string;
  /** The position of the frame's first byte in the file. */
  readonly position: number;
  /** The length of header and payload together. Undefined if the header is corrupt. */
  readonly length: number | undefined;
  /** Undefined if the header is corrupt. */
  readonly header: FrameHeader | undefined;
  /** Undefined if the payload does not match its checksum. */
  readonly payload: Uint8Array | undefined;
  /** The bytes of header and payload. Omitted if either does not match its checksum. */
  readonly bytes?: Uint8Array;
  /** What is wrong with the frame. Undefined if it is intact and in the right place. */
  readonly fault: string | undefined;
}

/**
 * Yields every frame of a data directory, of its `log/`, or of one segment file, oldest first. It
 * only reads the files and does not take the lock. After a corrupt frame it continues at the next
 * frame that it can find. A log's directory and its `log/` end with the journal's entries.
 * @param after Sealed segments without an entry after this index are skipped.
 * @throws FatalError("io") if the path cannot be read, FatalError("config") if it has no segment
 */
export async function* dumpFrames(
  fileSystem: FileSystem,
  path: string,
  after = 0,
  journals = new Journals(fileSystem),
): AsyncIterable<DumpedFrame> {
  const left = await journals.leftOf(path);
  let last: FrameHeader | undefined;
  for (const summary of await summarizeSegments(fileSystem, path)) {
    const { footer } = summary;
    if (typeof footer === "object" && footer.lastIndex <= after) continue;
    for await (const frame of dumpSegment(fileSystem, summary)) {
      if (frame.fault === undefined) last = frame.header;
      yield frame;
    }
  }

  yield* dumpJournal(left, last);
}

/**
 * Yields the intact entries after entry `after` that are not data entries. The footers of sealed
 * segments list them, so little else is read. `path` is the same as for {@link dumpFrames}.
 * @param leftOut receives the index at which unreadable entries are skipped
 */
export async function* nonDataFrames(
  fileSystem: FileSystem,
  path: string,
  after: LogIndex,
  journals: Journals,
  leftOut?: (index: number) => void,
): AsyncIterable<Frame> {
  let sealedTo = after;
  for (const { footer, logPath } of await summarizeSegments(fileSystem, path)) {
    if (typeof footer !== "object" || footer.lastIndex <= after) continue;
    if (footer.firstIndex > sealedTo + 1) leftOut?.(sealedTo + 1);
    sealedTo = footer.lastIndex;

    yield* await withFile(fileSystem, logPath, "read", async (file) => {
      const { nonData } = await readFooterAgain(file, footer);
      const later = nonData.filter(({ index }) => index > after);
      const frames: Frame[] = [];
      for (const { index, position } of later) {
        const header = decodeHeader(await readAt(file, position, FRAME_HEADER_BYTES), 0);
        const length = typeof header === "string" ? FRAME_HEADER_BYTES : frameLength(header);
        const frame = decodeFrame(await readAt(file, position, length), 0, undefined);
        if (typeof frame === "object") frames.push(frame);
        else leftOut?.(index);
      }
      return frames;
    });
  }

  let next = sealedTo + 1;
  for await (const { bytes, header } of dumpFrames(fileSystem, path, sealedTo, journals)) {
    if (header === undefined || bytes === undefined || header.index <= sealedTo) continue;
    if (header.index > next) leftOut?.(next);
    next = header.index + 1;
    if (header.type !== "data") yield { header, bytes };
  }
}

export async function* dumpSegment(
  fileSystem: FileSystem,
  summary: SegmentSummary,
): AsyncIterable<DumpedFrame> {
  const { logPath: file, logBytes, footer } = summary;
  if (logBytes === undefined) return;
  const opened = await fileSystem.open(file, "read");
  try {
    const end = typeof footer === "object" ? footer.frameBytes : logBytes;
    yield* framesOf(file, new FrameWalk(opened, end, startOf(summary)));
  } finally {
    await opened.close();
  }
}

/** Yields the frames of the {@link journaledEntries}. */
export function* dumpJournal(
  left: UnflushedGroups | undefined,
  last: FrameHeader | undefined,
): Iterable<DumpedFrame> {
  if (left === undefined) return;
  const { file } = left;
  for (const { frame, position } of journaledEntries(left, last)) {
    const { header, bytes } = frame;
    const payload = payloadOf(frame);
    yield { file, position, length: bytes.length, header, payload, bytes, fault: undefined };
  }
}

/**
 * Returns the entries that follow those in the segments and that only the journal has. The running
 * node or its next start moves them into the last segment.
 * @param last The last entry in the segments.
 */
export function journaledEntries(
  left: UnflushedGroups | undefined,
  last: FrameHeader | undefined,
): readonly JournaledEntry[] {
  return left && last ? missingEntries(endBehind(last), left.groups) : [];
}

async function* framesOf(file: string, walk: FrameWalk): AsyncIterable<DumpedFrame> {
  for (let found = await walk.read(); found !== undefined; found = await walk.read()) {
    let { position } = found;
    if (found.kind === "fault") {
      const { header, what: fault } = found;
      const length = header && frameLength(header);
      yield { file, position, length, header, payload: undefined, fault };
      if (!(await walk.skip(found))) return;
      continue;
    }

    for (const frame of found.frames.frames()) {
      const { bytes, header } = frame;
      const { length } = bytes;
      const payload = payloadOf(frame);
      yield { file, position, length, header, payload, bytes, fault: undefined };
      position += length;
    }
  }
}

/** Returns whether `path` is named like a compacted file. */
export function isCompactedPath(path: string): boolean {
  return isCompactedName(nameOf(path));
}

/** Returns whether `path` is named like the index of a segment. */
export function isIndexPath(path: string): boolean {
  return path.endsWith(".index") && parseSegmentFileName(nameOf(path)) !== undefined;
}

/** Returns whether `path` is named like a checkpoint, a manifest or a compacted file. */
export function isSnapshotPath(path: string): boolean {
  const name = nameOf(path);
  const isNumbered = parseCheckpointName(name) !== undefined || manifestIndex(name) !== undefined;
  return isNumbered || isCompactedPath(path);
}

/** Yields the frames of one compacted file, or of all those of a data directory in offset order. */
export async function* dumpCompacted(
  fileSystem: FileSystem,
  path: string,
): AsyncIterable<DumpedFrame> {
  for (const file of await compactedFilesIn(fileSystem, path)) {
    const opened = await fileSystem.open(file, "read");
    try {
      yield* framesIn(opened);
    } finally {
      await opened.close();
    }
  }
}

async function* framesIn(opened: File): AsyncIterable<DumpedFrame> {
  const file = opened.path;
  const size = await opened.size();
  const footer = await readCompactedFooter(opened, size);
  const broken = typeof footer === "string";

  // Only the footer says where the frames end. Without it, frames are shown up to the first fault.
  const end = broken ? size : footer.frameBytes;
  for await (const frame of framesOf(file, new CompactedWalk(opened, end))) {
    if (frame.fault !== undefined && broken) break;
    yield frame;
  }

  if (!broken) return;
  const position = Math.max(0, size - COMPACTED_FOOTER_BYTES);
  const fault = footer === "version" ? "a footer of another version" : "the footer is corrupt";
  const length = size - position;
  yield { file, position, length, header: undefined, payload: undefined, fault };
}

/**
 * Returns `path` itself if it is a compacted file, or else the compacted files of that data
 * directory. The result is empty if `path` holds only segments.
 */
async function compactedFilesIn(fileSystem: FileSystem, path: string): Promise<readonly string[]> {
  if (isCompactedPath(path)) {
    if (!(await exists(fileSystem, path))) throw ioError("read", path, "ENOENT");
    return [path];
  }
  if (!(await holdsSnapshots(fileSystem, path))) return [];
  const directory = join(path, SNAPSHOT_DIRECTORY);
  const names = (await fileSystem.list(directory)) ?? [];
  return names.filter(isCompactedName).map((name) => join(directory, name));
}

/** Returns whether `path` is a data directory with a folder for checkpoints and compacted files. */
export async function holdsSnapshots(fileSystem: FileSystem, path: string): Promise<boolean> {
  if (isSnapshotPath(path) || parseSegmentFileName(nameOf(path)) !== undefined) return false;
  return (await fileSystem.list(path))?.includes(SNAPSHOT_DIRECTORY) === true;
}

/**
 * Summarizes the segments at `path`, which is a data directory, a folder of segments, or one file.
 * @throws FatalError("io") if the path cannot be read, FatalError("config") if it has no segment
 */
export async function summarizeSegments(
  fileSystem: FileSystem,
  path: string,
): Promise<readonly SegmentSummary[]> {
  const stem = parseSegmentFileName(nameOf(path))?.stem;
  const directory = stem === undefined ? await logOf(fileSystem, path) : directoryOf(path);

  const names = (await fileSystem.list(directory)) ?? [];
  const chosen = names.filter((name) => {
    const found = parseSegmentFileName(name)?.stem;
    return found !== undefined && (stem === undefined || found === stem);
  });
  if (stem !== undefined && !chosen.includes(nameOf(path))) throw ioError("read", path, "ENOENT");
  return (await summarizeLog(fileSystem, directory, chosen)).segments;
}

async function logOf(fileSystem: FileSystem, path: string): Promise<string> {
  const names = await fileSystem.list(path);
  if (names === undefined) throw ioError("read", path, "ENOENT");
  if (names.includes(LOG_DIRECTORY)) return join(path, LOG_DIRECTORY);
  if (names.some((name) => parseSegmentFileName(name) !== undefined)) return path;
  throw new FatalError(
    "config",
    `${path} holds no segments; name a data directory (data/n1), its log/, or a .log file`,
  );
}
