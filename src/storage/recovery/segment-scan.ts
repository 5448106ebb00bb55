import type { LogIndex, Offset, Term } from "../../common/brand.ts";
import type { HeadFault } from "../compression/compressed-file.ts";
import { headFaultOf, storedBytesOf } from "../compression/inflating-file-system.ts";
import { corruptionAt } from "../disk/corruption.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { readAt, unlessDeleted } from "../disk/files.ts";
import { join } from "../disk/layout.ts";
import {
  decodeIndexHeader,
  INDEX_HEADER_BYTES,
  type IndexHeader,
  type IndexHeaderFault,
  type IndexEntry,
  INDEX_ENTRY_BYTES,
  indexEntryPosition,
  type SegmentStart,
} from "../log/index-entry.ts";
import { type IndexEntryScan, scanIndexEntries } from "../log/index-scan.ts";
import { type Footer, type FooterFault, readFooter } from "../log/sealed-segment.ts";
import {
  compareSegmentNames,
  parseSegmentFileName,
  type SegmentFileName,
} from "../log/segment-files.ts";
import { OpenSegment } from "../log/segment.ts";
import type { FaultyEntry } from "../types.ts";
import { isSameEntry, type SegmentEvidence, walkSegment } from "./segment-rules.ts";

/** A segment without footer as found, with what has to be done to it. */
export interface SegmentScan {
  readonly segment: OpenSegment;
  readonly indexEntries: IndexEntryScan;
  readonly logBytes: number;
  /** Entries whose frames are corrupt; in `segment` they are by their index entries. */
  readonly faulty: readonly (FaultyEntry & { readonly what: string })[];
}

interface ScanSource extends Pick<SegmentEvidence, "nextFirstIndex" | "previousIsSealed"> {
  readonly stem: string;
  readonly log: File;
  readonly indexPath: string;
  /** Absent where there is no such file. */
  readonly index: File | undefined;
  /** Where the segment must begin, as the one before says. */
  readonly expected: SegmentStart | undefined;
}

/**
 * Reads a segment without footer: every index entry, every frame. Changes nothing.
 * @throws FatalError("corruption") where an entry that was durable once has lost its identity.
 */
export async function scanSegment(source: ScanSource): Promise<SegmentScan> {
  const { stem, log, indexPath, index, expected, nextFirstIndex } = source;
  const indexEntries = await scanIndexEntries(indexPath, index, expected);
  const { baseOffset, firstIndex, prevTerm, prevChain } = indexEntries.start;
  const segment = new OpenSegment(stem, { baseOffset, firstIndex, prevTerm, prevChain });
  const logBytes = await log.size();
  const walk = walkSegment(log, logBytes, { ...source, indexEntries });
  const faulty: (FaultyEntry & { readonly what: string })[] = [];
  for (let found = await walk.next(); found !== undefined; found = await walk.next())
    if (found.kind === "frames") {
      segment.appendBlock(found.frames, 0, found.frames.count);
      // A start does not wait for it: whoever seals the segment reads the file once more.
      segment.digest = undefined;
    } else {
      const { index, term, chain, position } = found.indexEntry;
      segment.appendFaulty(found.indexEntry);
      faulty.push({ index, term, chain, file: `${stem}.log`, position, what: found.what });
    }
  const { count, frameBytes } = segment.indexEntries;
  for (let at = 0; at < Math.min(indexEntries.proven, count); at++)
    checkIndexEntry(indexPath, segment, indexEntries.indexEntry(at));
  // A closed segment ends where the next one begins: everything in it was synced before that.
  if (
    nextFirstIndex !== undefined &&
    (segment.lastIndex + 1 > nextFirstIndex || indexEntries.proven > count)
  )
    throw corruptionAt(
      { file: log.path, byte: frameBytes, index: nextFirstIndex },
      "two segments hold the same entry",
    );
  return { segment, indexEntries, logBytes, faulty };
}

/** An intact index entry that contradicts its intact frame: two histories in one place. */
function checkIndexEntry(
  file: string,
  { start, indexEntries }: OpenSegment,
  indexEntry: IndexEntry | undefined,
): void {
  if (indexEntry === undefined) return;
  const { index, term } = indexEntry;
  if (isSameEntry(indexEntry, indexEntries.indexEntry(index))) return;
  throw corruptionAt(
    { file, byte: indexEntryPosition(start, index), index, term },
    "the index entry does not describe the frame in the log, though both are intact",
  );
}

/** Length of an `.index` file whose index entries are intact and complete. */
export function indexBytes(indexEntries: number): number {
  return INDEX_HEADER_BYTES + indexEntries * INDEX_ENTRY_BYTES;
}

/** One segment by its names, and what its two ends say; two small reads. */
export interface SegmentSummary {
  readonly stem: string;
  readonly name: SegmentFileName;
  readonly logPath: string;
  readonly indexPath: string;
  /** Absent: no such file. */
  readonly logBytes: number | undefined;
  /** Of a compressed file: one of its heads is corrupt. */
  readonly headFault: HeadFault | undefined;
  /** What the file takes on the disk, where it is compressed. */
  readonly storedBytes: number | undefined;
  /** Absent: the file does not end in one. */
  readonly footer: Footer | FooterFault | undefined;
  /** Absent: no such file. */
  readonly indexBytes: number | undefined;
  /** `absent`: no `.index` file. */
  readonly header: IndexHeader | IndexHeaderFault | "absent";
}

/** The segments that lie in `directory`, oldest first, and the names that are none. */
export async function summarizeLog(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
): Promise<{ readonly segments: readonly SegmentSummary[]; readonly foreign: readonly string[] }> {
  const stems = new Map<string, SegmentFileName>();
  const foreign: string[] = [];
  for (const file of names) {
    const name = parseSegmentFileName(file);
    if (name === undefined) foreign.push(file);
    else stems.set(name.stem, name);
  }
  const ordered = [...stems.values()].sort(compareSegmentNames);
  const segments: SegmentSummary[] = [];
  for (const name of ordered) segments.push(await summarizeSegment(fileSystem, directory, name));
  return { segments, foreign };
}

export async function summarizeSegment(
  fileSystem: FileSystem,
  directory: string,
  name: SegmentFileName,
): Promise<SegmentSummary> {
  const { stem } = name;
  const logPath = join(directory, `${stem}.log`);
  const indexPath = join(directory, `${stem}.index`);
  const look = <T>(path: string, use: (file: File) => Promise<T>): Promise<T | undefined> =>
    unlessDeleted(fileSystem, path, () => withFile(fileSystem, path, "read", use));
  const log = await look(logPath, async (file) => {
    const logBytes = await file.size();
    const footer = await readFooter(file, logBytes);
    return {
      logBytes,
      footer,
      storedBytes: storedBytesOf(file),
      headFault: await headFaultOf(file),
    };
  });
  const index = await look(indexPath, async (file) => ({
    indexBytes: await file.size(),
    header: decodeIndexHeader(await readAt(file, 0, INDEX_HEADER_BYTES)),
  }));
  return { stem, name, logPath, indexPath, ...(log ?? NO_LOG), ...(index ?? NO_INDEX) };
}

const NO_LOG = {
  logBytes: undefined,
  storedBytes: undefined,
  headFault: undefined,
  footer: undefined,
};
const NO_INDEX = { indexBytes: undefined, header: "absent" } as const;

export function isSealed({ footer }: SegmentSummary): boolean {
  return footer !== undefined && typeof footer !== "string";
}

/** Where the segment says that it begins: in its index header, else in its footer. */
export function startOf({ header, footer }: SegmentSummary): SegmentStart | undefined {
  if (typeof header !== "string") return header;
  if (footer === undefined || typeof footer === "string") return undefined;
  const { baseOffset, firstIndex, prevTerm, prevChain } = footer;
  return { baseOffset, firstIndex, prevTerm, prevChain };
}

/** What the next segment must begin with. */
export function startAfter(end: {
  readonly nextOffset: Offset;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly lastChain: number;
}): SegmentStart {
  return {
    baseOffset: end.nextOffset,
    firstIndex: (end.lastIndex + 1) as LogIndex,
    prevTerm: end.lastTerm,
    prevChain: end.lastChain,
  };
}
