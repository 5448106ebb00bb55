import { assert } from "../../common/assert.ts";
import type { LogIndex } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import {
  checkFrame,
  headerChainAt,
  headerIndexAt,
  headerTermAt,
  viewOf,
} from "../../common/frame.ts";
import { CorruptionError } from "../disk/corruption.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import type { CorruptEntry, FrameRun } from "../types.ts";
import type { IndexEntry } from "./index-entry.ts";
import { IndexEntryCorruption, type IndexEntryPages } from "./index-pages.ts";
import type { LogContents, Segment } from "./log-contents.ts";
import type { LogHalt } from "./log-halt.ts";
import type { SealedRepair } from "./rebuild.ts";
import type { SegmentFiles } from "./segment-files.ts";

/** The minimum size of a read. A smaller read would cost just as much. */
const MIN_READ_BYTES = 4 << 10;

/** How often corrupt index entries are rebuilt before the disk itself counts as failed. */
const MAX_TRIES = 3;

/** Where a run of frames begins on disk, and the chain that it must continue. */
interface RunStart {
  /** The index entry of the run's first frame. */
  readonly indexEntry: IndexEntry;
  readonly prevChain: number;
  /** The file position at which the readable frames end. */
  readonly end: number;
}

/**
 * Reads frames from memory or disk, and verifies every frame that comes from the disk. A corrupt
 * frame is never returned: it is reported to {@link LogContents}, and its readers get an error.
 */
export class FrameReader {
  readonly #contents: LogContents;
  readonly #files: SegmentFiles;
  readonly #indexEntries: IndexEntryPages;
  readonly #sealedRepair: SealedRepair;
  readonly #halt: LogHalt;

  constructor(
    contents: LogContents,
    files: SegmentFiles,
    indexEntries: IndexEntryPages,
    sealedRepair: SealedRepair,
    halt: LogHalt,
  ) {
    this.#contents = contents;
    this.#files = files;
    this.#indexEntries = indexEntries;
    this.#sealedRepair = sealedRepair;
    this.#halt = halt;
  }

  /** Implements `WriteAheadLog.read`. */
  read(
    from: LogIndex,
    maxBytes: number,
    upTo: LogIndex,
    trail?: LookupTrail,
  ): FrameRun | Promise<FrameRun> {
    const { start, tail, terms, cache } = this.#contents;
    if (from <= start.last.index) return Promise.reject(this.#contents.trimmedError());

    const last = Math.min(upTo, tail.last.index) as LogIndex;
    if (last >= from) {
      const cached = cache.read(from, maxBytes, last);
      if (cached !== undefined) trail?.note("frame", "the frame is recent, and still in memory");
      return cached ?? this.#readDisk(from, maxBytes, last, trail);
    }

    const index = Math.min(from - 1, tail.last.index) as LogIndex;
    const prevChain = this.#contents.chainAt(index) ?? 0;
    const before = { index, term: terms.termAt(index) };
    return { first: from, last: before, prevChain, chunks: [], byteLength: 0 };
  }

  async #readDisk(
    from: LogIndex,
    maxBytes: number,
    upTo: LogIndex,
    trail?: LookupTrail,
  ): Promise<FrameRun> {
    const { cache, segments, cuts } = this.#contents;
    const last = Math.min(upTo, cache.firstIndex - 1) as LogIndex;
    const reading = this.readSegment(segments.holding(from), from, maxBytes, last, trail);

    try {
      const run = await reading;
      if (cuts === this.#contents.cuts) return run;
    } catch (thrown) {
      const cut = cuts !== this.#contents.cuts;
      if (!cut && !(thrown instanceof LogError)) this.#halt.failReading(thrown);
      if (!cut || this.#halt.stopped) throw thrown;
    }

    // The log was truncated during the read, which may have returned removed frames. Read again.
    return this.read(from, maxBytes, upTo, trail);
  }

  /**
   * Reads frames of one segment from the disk, and stops before a corrupt frame.
   * @throws LogError CORRUPT if the first frame is corrupt.
   */
  async readSegment(
    segment: Segment,
    from: LogIndex,
    maxBytes: number,
    upTo: LogIndex,
    trail?: LookupTrail,
  ): Promise<FrameRun> {
    const { faults, segments } = this.#contents;
    for (;;) {
      const known = faults.get(from);
      if (known !== undefined) throw corruptError(known);

      const corrupt = faults.firstFrom(from, upTo);
      const last = corrupt === undefined ? upTo : ((corrupt - 1) as LogIndex);
      const { cuts, repairs } = this.#contents;

      let found: CorruptEntry | undefined;
      try {
        const read = await this.lookUp(() => this.#readFile(segment, from, maxBytes, last, trail));
        if ("chunks" in read) return read;
        found = read;
      } catch (thrown) {
        if (segments.holds(segment)) throw thrown;
      }

      // If the segment has left the log, its files may be deleted or replaced by others of the same
      // name.
      if (found === undefined || !segments.holds(segment)) throw this.#contents.trimmedError();
      if (cuts !== this.#contents.cuts) throw corruptError(found);
      if (repairs === this.#contents.repairs) this.#contents.foundCorrupt([found]);
    }
  }

  /**
   * Runs a lookup. If it finds corrupt index entries, rebuilds them from the frames and retries.
   */
  async lookUp<T>(work: () => Promise<T>): Promise<T> {
    for (let tries = 1; ; tries++) {
      try {
        return await work();
      } catch (thrown) {
        if (!(thrown instanceof IndexEntryCorruption)) throw thrown;
        if (!this.#contents.segments.holds(thrown.segment)) throw this.#contents.trimmedError();
        if (tries > MAX_TRIES) {
          throw new CorruptionError(
            `${thrown.message}; it was written again, and is corrupt again`,
            "next: replace the disk",
          );
        }

        this.#contents.foundCorrupt(await this.#sealedRepair.rebuildIndexEntries(thrown));
      }
    }
  }

  /** The index entry of `index`, from memory or disk. */
  async indexEntry(segment: Segment, index: LogIndex): Promise<IndexEntry> {
    if (!segment.sealed) return segment.indexEntries.indexEntry(index);
    return this.lookUp(() => this.#indexEntries.indexEntry(segment, index));
  }

  /**
   * Reads a run of frames from one `.log` file, which must hold `upTo`. If the first frame is
   * corrupt, returns that entry instead.
   * @throws IndexEntryCorruption
   */
  async #readFile(
    segment: Segment,
    first: LogIndex,
    maxBytes: number,
    upTo: LogIndex,
    trail?: LookupTrail,
  ): Promise<FrameRun | CorruptEntry> {
    const last = Math.min(upTo, segment.lastIndex) as LogIndex;
    assert(first <= last, "a run holds at least one frame");

    const start = await this.#startOf(segment, first, last, trail);
    if (segment.sealed && segment.storedBytes !== undefined) {
      trail?.note("frame", "the file is compressed: a read inflates the blocks with its bytes");
    }

    const { position, length, term, chain } = start.indexEntry;
    return this.#files.pool.use(this.#files.logPath(segment.stem), async (opened) => {
      const file = trail?.watch("frame", opened) ?? opened;
      const wanted = Math.max(maxBytes, MIN_READ_BYTES, length);
      const bytes = Buffer.allocUnsafeSlow(Math.min(wanted, start.end - position));
      const filled = await file.read(bytes, position);

      return (
        intactRun(start, bytes.subarray(0, filled), maxBytes, last) ?? {
          index: first,
          term,
          chain,
          file: `${segment.stem}.log`,
          position,
        }
      );
    });
  }

  async #startOf(
    segment: Segment,
    first: LogIndex,
    last: LogIndex,
    trail?: LookupTrail,
  ): Promise<RunStart> {
    const before = first === segment.firstIndex ? undefined : ((first - 1) as LogIndex);
    const { prevChain } = segment.start;

    if (!segment.sealed) {
      const { indexEntries } = segment;
      const end = indexEntries.indexEntry(last);
      return {
        indexEntry: indexEntries.indexEntry(first),
        prevChain: before === undefined ? prevChain : indexEntries.indexEntry(before).chain,
        end: end.position + end.length,
      };
    }

    const indexEntry = await this.#indexEntries.indexEntry(segment, first, trail);
    if (before === undefined) return { indexEntry, prevChain, end: segment.frameBytes };
    const { chain } = await this.#indexEntries.indexEntry(segment, before, trail);
    return { indexEntry, prevChain: chain, end: segment.frameBytes };
  }
}

/** Returns the intact frames at the start of `bytes`, or undefined if the first is corrupt. */
function intactRun(
  { indexEntry, prevChain }: RunStart,
  bytes: Uint8Array,
  maxBytes: number,
  upTo: LogIndex,
): FrameRun | undefined {
  const view = viewOf(bytes);
  const first = indexEntry.index;
  let at = 0;
  let chain = prevChain;
  let next: number = first;
  let lastAt = 0;

  while (next <= upTo) {
    const length = checkFrame(view, at, chain);
    if (typeof length === "string" || headerIndexAt(view, at) !== next) break;
    if (next === first && headerChainAt(view, at) !== indexEntry.chain) break;
    if (next > first && at + length > maxBytes) break;

    chain = headerChainAt(view, at);
    lastAt = at;
    at += length;
    next++;
  }

  if (next === first) return undefined;
  return {
    first,
    last: { index: (next - 1) as LogIndex, term: headerTermAt(view, lastAt) },
    prevChain,
    chunks: [bytes.subarray(0, at)],
    byteLength: at,
  };
}

/** The error for a read that begins at a corrupt entry. */
function corruptError({ file, position, index, term }: CorruptEntry): LogError {
  return new LogError(
    "CORRUPT",
    `${file}: byte ${position} (entry ${index}, term ${term}) is corrupt; ` +
      "it is served again once another node has given the entry back",
  );
}
