import type { LogIndex } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { LogListener } from "../types.ts";
import type { FrameReader } from "./frame-reader.ts";
import type { LogContents } from "./log-contents.ts";
import type { LogHalt } from "./log-halt.ts";
import { encodeFooter, type Footer, LISTED_ENTRY_BYTES, SealedSegment } from "./sealed-segment.ts";
import { type FilePair, type OpenSegment, SegmentDigest } from "./segment.ts";

/** The size of each read when a digest must be recomputed. */
const PIECE_BYTES = 1 << 20;

/**
 * Seals closed segments, oldest first, by writing their footers. A segment is sealed once the first
 * entry of the next segment is committed and durable on this node. Because that entry is committed,
 * no truncation reaches a footer. Because it is durable, a sealed segment is always followed by a
 * segment with entries.
 */
export class Sealer {
  readonly #contents: LogContents;
  readonly #reader: FrameReader;
  readonly #halt: LogHalt;
  readonly #listener: LogListener;
  #run: Promise<void> | undefined;
  #stopped = false;

  constructor(contents: LogContents, reader: FrameReader, halt: LogHalt, listener: LogListener) {
    this.#contents = contents;
    this.#reader = reader;
    this.#halt = halt;
    this.#listener = listener;
  }

  /** Seals every segment that is ready. Called when an entry is committed, synced or repaired. */
  sealNext(): void {
    if (this.#run === undefined && this.#next() !== undefined) this.#run = this.#drain();
  }

  /** Resolves when no footer is being written. */
  async idle(): Promise<void> {
    await this.#run;
  }

  /** Finishes the footer that is being written, and seals no further segments. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#run;
  }

  #next(): { readonly segment: OpenSegment; readonly files: FilePair } | undefined {
    if (this.#stopped) return undefined;

    const { segments } = this.#contents;
    const lastSafe = Math.min(this.#contents.committed, this.#contents.durable);
    for (const segment of segments.unsealed) {
      const { files } = segment;
      const next = (segment.lastIndex + 1) as LogIndex;
      if (files === undefined || next > lastSafe) return undefined;
      if (this.#isWhole(segment)) return { segment, files };
      // A segment that lost its footer waits for its corrupt entries to be repaired, but does not
      // delay later segments.
      if (!segments.holding(next).sealed) return undefined;
    }
    return undefined;
  }

  #isWhole({ firstIndex, lastIndex }: OpenSegment): boolean {
    return !this.#contents.faults.touches(firstIndex, lastIndex);
  }

  async #drain(): Promise<void> {
    try {
      for (let next = this.#next(); next !== undefined; next = this.#next()) {
        await this.#seal(next.segment, next.files);
      }
      this.#run = undefined;
    } catch (thrown) {
      // `#run` stays set, so nothing is sealed after a failure.
      this.#halt.fail(thrown);
    }
  }

  async #seal(segment: OpenSegment, files: FilePair): Promise<void> {
    const digest = segment.digest ?? (await this.#digestOf(segment));
    // The segment has a corrupt entry. It will be sealed after the repair.
    if (digest === undefined || !this.#isWhole(segment)) return;

    const footer = this.#footerOf(segment, digest);
    const bytes = encodeFooter(footer);
    await files.log.write([bytes], footer.frameBytes);
    await files.log.sync();

    // If the segment has left the log meanwhile, the code that removed it closes its files.
    const { segments } = this.#contents;
    if (!segments.holds(segment)) return;
    const sealed = new SealedSegment(segment.stem, footer, footer.frameBytes + bytes.length);
    sealed.nonDataBytes = segment.nonDataBytes + LISTED_ENTRY_BYTES * segment.nonData.length;
    segments.replace(segment, sealed);

    await files.log.close();
    await files.index.close();
    this.#listener.segmentSealed(sealed.status());
  }

  /**
   * Computes the digest by reading and verifying the file, which is necessary after a start or a
   * truncation. Returns undefined if a frame is corrupt.
   */
  async #digestOf(segment: OpenSegment): Promise<SegmentDigest | undefined> {
    const digest = new SegmentDigest();
    const { firstIndex, lastIndex } = segment;
    try {
      for (let index = firstIndex; index <= lastIndex;) {
        const run = await this.#reader.readSegment(segment, index, PIECE_BYTES, lastIndex);
        for (const chunk of run.chunks) digest.update(chunk);
        index = (run.last.index + 1) as LogIndex;
      }
      return digest;
    } catch (thrown) {
      if (thrown instanceof LogError) return undefined;
      throw thrown;
    }
  }

  #footerOf(segment: OpenSegment, digest: SegmentDigest): Footer {
    const { start, indexEntries, firstIndex, lastIndex } = segment;
    return {
      ...start,
      nextOffset: indexEntries.nextOffset,
      lastIndex,
      firstTerm: indexEntries.term(firstIndex),
      lastTerm: indexEntries.term(lastIndex),
      firstTimestamp: segment.firstTimestamp,
      lastTimestamp: segment.lastTimestamp,
      lastChain: segment.lastChain,
      frameBytes: indexEntries.frameBytes,
      runs: this.#contents.terms.between(firstIndex, lastIndex),
      nonData: segment.nonData.map((index) => ({
        index,
        position: indexEntries.indexEntry(index).position,
      })),
      ...digest.finish(),
    };
  }
}
