import type { LogIndex } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { LostFileError } from "../disk/file-system.ts";
import { headFaultOf } from "../compression/inflating-file-system.ts";
import type { FrameReader } from "./frame-reader.ts";
import { encodeIndexHeader, INDEX_HEADER_BYTES } from "./index-entry.ts";
import { IndexEntryCorruption, type IndexEntryPages } from "./index-pages.ts";
import type { LogContents } from "./log-contents.ts";
import type { SealedRepair } from "./rebuild.ts";
import { readFooter, type SealedSegment } from "./sealed-segment.ts";
import type { SegmentFiles } from "./segment-files.ts";

const PIECE_BYTES = 1 << 20;

/** The scrubber: verifies every byte of the sealed segments, in repeated rounds. */
export class SegmentVerifier {
  readonly #contents: LogContents;
  readonly #files: SegmentFiles;
  readonly #indexEntries: IndexEntryPages;
  readonly #reader: FrameReader;
  readonly #sealedRepair: SealedRepair;
  /** The next entry to verify. A segment's `.index` file is verified before its first entry. */
  #next = 0 as LogIndex;
  #run: Promise<unknown> = Promise.resolve();

  constructor(
    contents: LogContents,
    files: SegmentFiles,
    indexEntries: IndexEntryPages,
    reader: FrameReader,
    sealedRepair: SealedRepair,
  ) {
    this.#contents = contents;
    this.#files = files;
    this.#indexEntries = indexEntries;
    this.#reader = reader;
    this.#sealedRepair = sealedRepair;
  }

  scrub(maxBytes: number): Promise<{ readonly bytes: number; readonly roundEnded: boolean }> {
    const run = this.#run.then(() => this.#scrub(maxBytes));
    this.#run = run.catch(() => undefined);
    return run;
  }

  moveTo(index: LogIndex): void {
    this.#next = index;
  }

  async idle(): Promise<void> {
    await this.#run;
  }

  async #scrub(maxBytes: number): Promise<{ bytes: number; roundEnded: boolean }> {
    let bytes = 0;
    while (bytes < maxBytes) {
      const segment = this.#segmentAt(this.#next);
      if (segment === undefined) {
        this.#next = 0 as LogIndex;
        return { bytes, roundEnded: true };
      }
      bytes += await this.#stepOver(segment, Math.min(PIECE_BYTES, maxBytes - bytes));
    }
    return { bytes, roundEnded: false };
  }

  /** The first sealed segment that ends at or after `index`. */
  #segmentAt(index: LogIndex): SealedSegment | undefined {
    const { segments } = this.#contents;
    for (let at = segments.endingUpTo((index - 1) as LogIndex); at < segments.all.length; at++) {
      const segment = segments.all[at];
      if (segment?.sealed === true) return segment;
    }
    return undefined;
  }

  /**
   * Verifies the next piece of `segment`. Ignores errors if the segment leaves the log meanwhile.
   */
  async #stepOver(segment: SealedSegment, maxBytes: number): Promise<number> {
    try {
      return await this.#step(segment, maxBytes);
    } catch (thrown) {
      // Ending the node over a lost file would destroy the others that it still has open.
      const isLost = thrown instanceof LostFileError;
      if (!isLost && this.#contents.segments.holds(segment)) throw thrown;
      this.#next = (segment.lastIndex + 1) as LogIndex;
      return 1;
    }
  }

  async #step(segment: SealedSegment, maxBytes: number): Promise<number> {
    const from = Math.max(this.#next, segment.firstIndex) as LogIndex;
    let bytes = 0;
    if (from === segment.firstIndex) bytes += await this.#checkIndexEntries(segment);

    let last = from;
    if (!this.#contents.faults.has(from)) {
      try {
        const run = await this.#reader.readSegment(segment, from, maxBytes, segment.lastIndex);
        bytes += run.byteLength;
        last = run.last.index;
      } catch (thrown) {
        if (!(thrown instanceof LogError)) throw thrown;
      }
    }

    if (last === segment.lastIndex) bytes += await this.#checkFooter(segment);
    this.#next = (last + 1) as LogIndex;
    return Math.max(bytes, 1);
  }

  #checkIndexEntries(segment: SealedSegment): Promise<number> {
    return this.#reader.lookUp(async () => {
      const path = this.#files.indexPath(segment.stem);
      const version = this.#indexEntries.version(segment);
      const bytes = await this.#indexEntries.verify(segment);

      const header = new Uint8Array(INDEX_HEADER_BYTES);
      const size = await this.#files.pool.use(path, async (file) => {
        await file.read(header, 0);
        return file.size();
      });

      const same = Buffer.compare(header, encodeIndexHeader(segment.start)) === 0;
      if (!same || size !== INDEX_HEADER_BYTES + bytes) {
        throw new IndexEntryCorruption(segment, version, `${path}: not the file that was written`);
      }
      return size;
    });
  }

  async #checkFooter(segment: SealedSegment): Promise<number> {
    const { pool } = this.#files;
    const path = this.#files.logPath(segment.stem);
    const footer = await pool.use(path, async (file) => readFooter(file, await file.size()));
    const compressed = segment.storedBytes !== undefined;
    const head = compressed ? await pool.use(path, headFaultOf) : undefined;

    const intact = typeof footer === "object" && footer.lastChain === segment.lastChain;
    const why = intact ? head?.what : "footer written again";
    // A footer is computed from all frames, so it can be rewritten only when none is corrupt.
    if (
      why !== undefined &&
      !this.#contents.faults.touches(segment.firstIndex, segment.lastIndex)
    ) {
      await this.#sealedRepair.rewrite(segment, why);
    }
    return segment.fileBytes - segment.frameBytes;
  }
}
