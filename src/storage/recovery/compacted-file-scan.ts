import { createHash } from "node:crypto";
import {
  COMPACTED_FLAG,
  ENCRYPTED_FLAG,
  type FrameHeader,
  headerBaseOffsetAt,
  headerFlagsAt,
  headerIndexAt,
  headerRecordCountAt,
  headerTermAt,
  headerTimestampAt,
  isDataAt,
  viewOf,
} from "../../common/frame.ts";
import {
  COMPACTED_FOOTER_BYTES,
  COMPACTED_INDEX_ENTRY_BYTES,
  type CompactedFooter,
  type CompactedIndexEntry,
  encodeCompactedFooter,
  FOOTER_COUNTS,
  readCompactedFooter,
  readCompactedIndexEntry,
  INDEX_ENTRY_INTERVAL_BYTES,
} from "../compaction/compacted-file.ts";
import type { CompactedFile } from "../compaction/manifest.ts";
import { headFaultOf } from "../compression/inflating-file-system.ts";
import { type File, type FileSystem, withFile } from "../disk/file-system.ts";
import { hashOfFile, readAt } from "../disk/files.ts";
import { FrameWalk } from "../log/frame-scan.ts";
import {
  corruptCompacted,
  corruptHead,
  otherVersion,
  type VerifyCounts,
  type VerifyFinding,
} from "./finding.ts";

/**
 * Checks every byte of a compacted file. It verifies the frames and their chain, and compares the
 * index entries and the footer with those that follow from the frames.
 * @param listed What the manifest says about the file. If omitted, only the footer describes it.
 */
export function checkCompacted(
  fileSystem: FileSystem,
  path: string,
  counts: VerifyCounts,
  listed?: CompactedFile,
): Promise<readonly VerifyFinding[]> {
  return withFile(fileSystem, path, "read", (file) => new CompactedCheck(file, listed).run(counts));
}

/** What the footer or the manifest says about the rest of the file. */
type Facts = Pick<
  CompactedFooter,
  "baseOffset" | "nextOffset" | "lastIndex" | "frameBytes" | "rows"
>;

class CompactedCheck {
  readonly #file: File;
  readonly #listed: CompactedFile | undefined;
  readonly #findings: VerifyFinding[] = [];
  /** The index entries that the frames imply. They are valid only if no frame is corrupt. */
  readonly #expected: CompactedIndexEntry[] = [];
  #first: FrameHeader | undefined;
  #last: FrameHeader | undefined;
  #frames = 0;
  #records = 0;
  #indexEntries = 0;

  constructor(file: File, listed: CompactedFile | undefined) {
    this.#file = file;
    this.#listed = listed;
  }

  async run(counts: VerifyCounts): Promise<readonly VerifyFinding[]> {
    const listed = this.#listed;
    const size = await this.#file.size();
    if (listed !== undefined && size !== listed.bytes) {
      this.#corrupt(
        Math.min(size, listed.bytes),
        `${size} bytes; its manifest says ${listed.bytes}`,
      );
    } else await this.#check(size);

    const fault = await headFaultOf(this.#file);
    if (fault !== undefined) this.#findings.push(corruptHead(this.#file.path, fault));

    counts.files++;
    counts.bytes += size;
    counts.compactedFiles++;
    counts.compactedFrames += this.#frames;
    counts.compactedRecords += this.#records;
    counts.rows += this.#indexEntries;
    return this.#findings;
  }

  async #check(size: number): Promise<void> {
    const at = Math.max(0, size - COMPACTED_FOOTER_BYTES);
    const footer = await readCompactedFooter(this.#file, size);
    if (footer === "version") {
      const what = "a footer of another version";
      this.#findings.push(otherVersion({ file: this.#file.path, byte: at, what }));
      return;
    }

    const facts = this.#listed ?? (footer === "corrupt" ? undefined : footer);
    if (facts === undefined) {
      this.#corrupt(at, "it does not end in an intact footer");
      return;
    }

    await this.#checkFrames(facts);
    await this.#checkIndexEntries(facts);

    const [first, last] = [this.#first, this.#last];
    if (this.#findings.length === 0 && first !== undefined && last !== undefined) {
      await this.#checkFooter(facts, footer, at, first, last);
    }
    // The expected footer can be computed only if all frames are intact, but the footer's own
    // checksum can always be checked.
    else if (footer === "corrupt") this.#corrupt(at, "the footer does not match its checksum");
  }

  async #checkFrames({ frameBytes }: Facts): Promise<void> {
    let nextIndexEntryAt = 0;
    let prevChain = 0;
    const walk = new CompactedWalk(this.#file, frameBytes);
    for (let found = await walk.read(); found !== undefined; found = await walk.read()) {
      let { position } = found;
      if (found.kind === "fault") {
        this.#corrupt(position, found.what, found.header);
        if (!(await walk.skip(found))) return;
        continue;
      }

      for (const { header, bytes } of found.frames.frames()) {
        this.#first ??= header;
        this.#last = header;
        this.#frames++;
        this.#records += header.recordCount;

        if (position >= nextIndexEntryAt) {
          const { baseOffset: offset, timestamp } = header;
          this.#expected.push({ offset, timestamp, position, prevChain });
          nextIndexEntryAt = position + INDEX_ENTRY_INTERVAL_BYTES;
        }

        prevChain = header.chain;
        position += bytes.length;
      }
    }
  }

  async #checkIndexEntries({ frameBytes, rows }: Facts): Promise<void> {
    const framesAreWhole = this.#findings.length === 0;
    for (let number = 0; number < rows; number++) {
      const position = frameBytes + number * COMPACTED_INDEX_ENTRY_BYTES;
      const bytes = await readAt(this.#file, position, COMPACTED_INDEX_ENTRY_BYTES);
      const whole = bytes.length === COMPACTED_INDEX_ENTRY_BYTES;
      const indexEntry = whole ? readCompactedIndexEntry(viewOf(bytes), 0, number) : undefined;
      if (indexEntry === undefined) {
        this.#corrupt(position, "the index entry does not match its checksum");
      } else if (framesAreWhole && !isSame(indexEntry, this.#expected[number])) {
        this.#corrupt(position, "the index entry does not describe the frames in the file");
      } else this.#indexEntries++;
    }
  }

  /** The frames, the index entries, and what the file covers determine each byte of the footer. */
  async #checkFooter(
    { baseOffset, nextOffset, lastIndex }: Facts,
    footer: CompactedFooter | "corrupt",
    at: number,
    first: FrameHeader,
    last: FrameHeader,
  ): Promise<void> {
    const found = await readAt(this.#file, at, COMPACTED_FOOTER_BYTES);

    const hash = createHash("sha256");
    await hashOfFile(this.#file, 0, at, hash);
    const expected = encodeCompactedFooter({
      baseOffset,
      nextOffset,
      lastIndex,
      firstIndex: first.index,
      firstTimestamp: first.timestamp,
      lastTimestamp: last.timestamp,
      records: this.#records,
      frameBytes: at - this.#expected.length * COMPACTED_INDEX_ENTRY_BYTES,
      rows: this.#expected.length,
      lastChain: last.chain,
      sha256: hash.copy().digest(),
    });

    const differs = expected.findIndex((byte, i) => byte !== found[i]);
    if (differs >= 0) this.#corrupt(at + differs, "the footer does not match these frames");

    const end = last.baseOffset + last.recordCount;
    if (first.baseOffset < baseOffset || end > nextOffset || last.index > lastIndex) {
      this.#corrupt(at + 16, "the file has frames outside the range that its footer gives");
    }

    const listed = this.#listed;
    if (listed === undefined || this.#findings.length > 0) return;
    const other = FOOTER_COUNTS.find(
      (name) => footer === "corrupt" || footer[name] !== listed[name],
    );
    if (other !== undefined) this.#corrupt(at, `its manifest has another ${other}`);
    else if (hash.update(found).digest("hex") !== listed.sha256) {
      this.#corrupt(0, "its SHA-256 is not the one in its manifest");
    }
  }

  /** @param header The header of the affected frame, if that header is intact. */
  #corrupt(byte: number, what: string, header?: FrameHeader): void {
    const index = header?.index;
    this.#findings.push(corruptCompacted({ file: this.#file.path, byte, index, what }));
  }
}

function isSame(
  indexEntry: CompactedIndexEntry,
  expected: CompactedIndexEntry | undefined,
): boolean {
  if (expected === undefined) return false;
  const { offset, timestamp, position, prevChain } = expected;
  return (
    indexEntry.offset === offset &&
    indexEntry.timestamp === timestamp &&
    indexEntry.position === position &&
    indexEntry.prevChain === prevChain
  );
}

/**
 * Walks the frames of a compacted file. The chain starts at 0 and runs through the file. Indexes
 * and offsets ascend, but may have gaps.
 */
export class CompactedWalk extends FrameWalk {
  /** Several frames may come from one entry. */
  protected override readonly indexStep = 0;

  constructor(log: File, end: number) {
    super(log, end, undefined);
    this.lastChain = 0;
  }

  protected override isNext(view: DataView, at: number): boolean {
    return (
      (headerFlagsAt(view, at) & ~ENCRYPTED_FLAG) === COMPACTED_FLAG &&
      isDataAt(view, at) &&
      headerRecordCountAt(view, at) > 0 &&
      headerBaseOffsetAt(view, at) >= (this.nextOffset ?? 0) &&
      headerIndexAt(view, at) >= this.index &&
      headerTermAt(view, at) >= this.lastTerm &&
      headerTimestampAt(view, at) >= this.lastTimestamp
    );
  }
}
