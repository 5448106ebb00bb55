import type { FrameHeader } from "../../common/frame.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { readAt } from "../disk/files.ts";
import type { FoundFrames, SegmentWalk } from "../log/frame-scan.ts";
import {
  type IndexEntry,
  indexEntryOf,
  indexEntryPosition,
  type SegmentStart,
} from "../log/index-entry.ts";
import { type IndexEntryScan, scanIndexEntries } from "../log/index-scan.ts";
import { type FooterSummary, SegmentStatistics } from "../log/sealed-segment.ts";
import {
  corruptFooter,
  corruptFrames,
  corruptIndexEntries,
  corruptIndexHeader,
  otherVersion,
  lostEntry,
  tornEnd,
  unwrittenIndexEntries,
  type VerifyFinding,
} from "./finding.ts";
import {
  isSameEntry,
  missingIndexEntries,
  type SegmentEvidence,
  walkSegment,
} from "./segment-rules.ts";
import { indexBytes, startAfter, type SegmentSummary, startOf } from "./segment-scan.ts";

/** What the neighbouring segments say about a segment. */
export interface Neighbours extends Pick<SegmentEvidence, "nextFirstIndex" | "previousIsSealed"> {
  /**
   * Where the segment must begin, according to the previous segment or the cluster's identity.
   * Undefined if that is unknown.
   */
  readonly expectedStart: SegmentStart | undefined;
  /**
   * True if a later segment has a footer. Footers are written oldest first, so this one had one.
   */
  readonly laterSealed: boolean;
}

export interface SegmentReport {
  readonly findings: readonly VerifyFinding[];
  readonly statistics: SegmentStatistics;
  /** The number of index entries that are intact and agree with their frames. */
  readonly indexEntries: number;
  /** The total size of the segment's two files. */
  readonly bytes: number;
  /** Where the next segment must begin. Undefined if corruption hides it. */
  readonly nextStart: SegmentStart | undefined;
}

/** Checks every byte of a segment's two files. */
export async function checkSegment(
  fileSystem: FileSystem,
  summary: SegmentSummary,
  neighbours: Neighbours,
): Promise<SegmentReport> {
  const { indexPath, logPath, header } = summary;
  const start = startOf(summary) ?? neighbours.expectedStart;
  const scan = (file?: File) => start && scanIndexEntries(indexPath, file, start);

  // The index is read first. A running node writes index entries after their frames, so every index
  // entry read here has its frame.
  const indexEntries =
    header === "absent" || header === "version"
      ? await scan()
      : await withFile(fileSystem, indexPath, "read", async (file) => scan(file));

  const check = new SegmentCheck(summary, neighbours, indexEntries);
  return withFile(fileSystem, logPath, "read", (log) => check.run(log));
}

class SegmentCheck {
  readonly #summary: SegmentSummary;
  readonly #neighbours: Neighbours;
  readonly #indexEntries: IndexEntryScan | undefined;
  readonly #footer: FooterSummary | undefined;
  readonly #findings: VerifyFinding[] = [];
  readonly #statistics = new SegmentStatistics();
  #goodIndexEntries = 0;

  constructor(
    summary: SegmentSummary,
    neighbours: Neighbours,
    indexEntries: IndexEntryScan | undefined,
  ) {
    this.#summary = summary;
    this.#neighbours = neighbours;
    this.#indexEntries = indexEntries;
    this.#footer = typeof summary.footer === "object" ? summary.footer : undefined;
  }

  async run(log: File): Promise<SegmentReport> {
    const fileBytes = await log.size();
    const indexEntries = this.#indexEntries;
    const footer = this.#footer;

    this.#checkIndexHeader();
    const evidence = { ...this.#neighbours, indexEntries, footer };
    const walk = walkSegment(log, footer?.frameBytes ?? fileBytes, evidence);
    if (await this.#checkFrames(walk, fileBytes)) await this.#checkEnd(log, fileBytes, walk);
    this.#checkIndexEntries(walk);

    return {
      findings: this.#findings,
      statistics: this.#statistics,
      indexEntries: this.#goodIndexEntries,
      bytes: fileBytes + (indexEntries?.fileBytes ?? 0),
      nextStart: footer === undefined ? walk.nextStart : startAfter(footer),
    };
  }

  #checkIndexHeader(): void {
    const { indexPath: file, header } = this.#summary;
    if (header === "version") {
      this.#findings.push(otherVersion({ file, byte: 0, what: "a header of another version" }));
    } else if (header === "cut" || header === "corrupt") {
      const what = header === "cut" ? "the header is cut off" : "the header is corrupt";
      this.#findings.push(corruptIndexHeader({ file, byte: 0, what }));
    }
  }

  /** @returns Whether the walk reached the end of the frames, which corruption may prevent. */
  async #checkFrames(walk: SegmentWalk, end: number): Promise<boolean> {
    for (let found = await walk.examine(); found !== undefined; found = await walk.examine()) {
      if (found.kind === "frames") {
        this.#take(found);
        continue;
      }

      this.#statistics.break();
      const { position: byte, index } = found.kind === "lost" ? found.fault : found.indexEntry;
      const { what, proof } = found;
      const seen = { file: this.#summary.logPath, byte, index, what };

      if (found.kind === "lost") {
        const { fault } = found.fault;
        this.#findings.push(fault === "version" ? otherVersion(seen) : lostEntry(seen, proof));
        if (!(await walk.skip(found.fault))) return false;
      } else if (byte <= end) this.#findings.push(corruptFrames(seen, proof));
      // If the file ends too early, only the first missing entry is reported.
    }
    return true;
  }

  #take({ position, frames }: FoundFrames): void {
    let previous = this.#statistics.last;
    let at = position;
    for (const { header, bytes } of frames.frames()) {
      const what = whyNotAfter(header, previous);
      if (what !== undefined) {
        const seen = { file: this.#summary.logPath, byte: at, index: header.index, what };
        this.#findings.push(corruptFrames(seen, "its checksums are right"));
      }

      this.#checkIndexEntry(indexEntryOf(header, at));
      previous = header;
      at += bytes.length;
    }

    this.#statistics.add(position, frames);
  }

  /** @param found The index entry that an intact frame implies. */
  #checkIndexEntry(found: IndexEntry): void {
    const indexEntries = this.#indexEntries;
    const { index } = found;
    const indexEntry = indexEntries?.indexEntry(index - indexEntries.start.firstIndex);
    if (indexEntries === undefined || indexEntry === undefined) return;

    if (isSameEntry(indexEntry, found)) {
      this.#goodIndexEntries++;
      return;
    }

    const { path: file, start } = indexEntries;
    const what = "the index entry does not describe the frame in the log";
    const byte = indexEntryPosition(start, index);
    this.#findings.push(corruptIndexEntries({ file, byte, index, what }));
  }

  /** Checks the bytes after the last frame. */
  async #checkEnd(log: File, fileBytes: number, { torn, position }: SegmentWalk): Promise<void> {
    const { nextFirstIndex, laterSealed } = this.#neighbours;
    if (nextFirstIndex !== undefined || this.#footer !== undefined) {
      const start = this.#indexEntries?.start;
      const footer = start && this.#statistics.footerBytes(start);
      if (footer !== undefined) {
        const found = await readAt(log, position, fileBytes - position);
        this.#findings.push(...checkFooter(log.path, position, found, footer, laterSealed));
      }
    } else if (torn !== undefined && torn.fault !== "end") {
      const what = `${fileBytes - position} bytes after the last whole frame: ${torn.what}`;
      this.#findings.push(tornEnd({ file: log.path, byte: position, index: torn.index, what }));
    }
  }

  /** Reports entries without an intact index entry, and any bytes after the last index entry. */
  #checkIndexEntries({ index: next }: SegmentWalk): void {
    const { header } = this.#summary;
    const indexEntries = this.#indexEntries;
    if (indexEntries === undefined || (typeof header === "string" && header !== "corrupt")) return;

    const { start, path: file, proven, fileBytes } = indexEntries;
    const durable = this.#footer !== undefined || this.#neighbours.nextFirstIndex !== undefined;
    const count = next - start.firstIndex;

    for (const [from, to] of missingIndexEntries(indexEntries, count)) {
      const what =
        from === to
          ? `entry ${from} has no index entry`
          : `entries ${from} to ${to} have no index entries`;
      const seen = { file, byte: indexEntryPosition(start, from), index: from, what };
      const wasThere = durable || from < start.firstIndex + proven;
      this.#findings.push(wasThere ? corruptIndexEntries(seen) : unwrittenIndexEntries(seen));
    }

    const end = indexBytes(count);
    if (fileBytes <= end) return;
    const seen = { file, byte: end, what: `${fileBytes - end} bytes after the last index entry` };
    this.#findings.push(durable ? corruptIndexEntries(seen) : tornEnd(seen));
  }
}

/**
 * Compares the bytes after the frames, starting at `position`, with the footer that the frames
 * imply. A shorter footer is a torn write, unless a later segment is sealed.
 */
function checkFooter(
  file: string,
  position: number,
  found: Uint8Array,
  footer: Uint8Array,
  laterSealed: boolean,
): readonly VerifyFinding[] {
  if (found.length === 0 && !laterSealed) return [];
  const differs = footer.findIndex((byte, at) => byte !== found[at]);
  if (differs < 0 && found.length === footer.length) return [];

  const seen = { file, byte: position + (differs < 0 ? footer.length : differs) };
  if (found.length < footer.length) {
    if (laterSealed) return [corruptFooter({ ...seen, what: "the footer is cut off" })];
    // The next start cuts off the whole unfinished footer.
    return [tornEnd({ file, byte: position, what: "the footer is not complete" })];
  }

  const more = `${found.length - footer.length} bytes after the footer`;
  const what = differs < 0 ? more : "the footer does not match these entries";
  return [corruptFooter({ ...seen, what })];
}

/**
 * Returns why no leader could have written this entry after `previous`, or undefined if it is
 * valid.
 */
function whyNotAfter(header: FrameHeader, previous: FrameHeader | undefined): string | undefined {
  if ((header.type === "data") !== header.recordCount > 0) {
    return `a ${header.type} entry says that it has ${header.recordCount} records`;
  }
  if (previous === undefined) return undefined;
  if (header.term < previous.term || header.timestamp < previous.timestamp) {
    return "its term or its timestamp is lower than that of the previous entry";
  }
  return undefined;
}
