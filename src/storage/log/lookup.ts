import { assert } from "../../common/assert.ts";
import type { LogIndex, Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import {
  changesState,
  decodeHeader,
  type EntryType,
  type Frame,
  type FrameHeader,
  FRAME_HEADER_BYTES,
  frameAt,
  frameLengthAt,
  viewOf,
} from "../../common/frame.ts";
import { MAX_APPEND_ENTRIES_BYTES } from "../../common/limits.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import type { FrameRun, RecordLocation } from "../types.ts";
import type { FrameReader } from "./frame-reader.ts";
import type { IndexEntryKey, IndexEntryPages } from "./index-pages.ts";
import type { LogContents, Segment } from "./log-contents.ts";
import { LISTED_ENTRY_BYTES, readFooter, type SealedSegment } from "./sealed-segment.ts";
import { lastAtMost } from "./search.ts";
import type { OpenSegment } from "./segment.ts";
import type { SegmentFiles } from "./segment-files.ts";

const NO_BYTES = new Uint8Array(0);

/**
 * The size of each read when a log's state is rebuilt from its entries. It is small, because all
 * logs may do so at the same time.
 */
export const STATE_READ_BYTES = 128 << 10;

/**
 * A segment with more entries without records is read in runs. Each start adds such an entry, and
 * a program may start thousands of times.
 */
const MAX_SINGLE_READS = 32;

/**
 * Yields the entries that the state machine must apply: those without records, and those that name
 * a producer or a consumer group.
 */
export function* changesIn({ chunks }: FrameRun): Generator<Frame, void, undefined> {
  const [first] = chunks;
  const bytes = first !== undefined && chunks.length === 1 ? first : Buffer.concat(chunks);
  const view = viewOf(bytes);
  for (let at = 0; at < bytes.length; at += frameLengthAt(view, at)) {
    const frame = frameAt(bytes, view, at);
    if (changesState(frame.header)) yield frame;
  }
}

function* nonDataIn(run: FrameRun): Generator<Frame, void, undefined> {
  for (const frame of changesIn(run)) if (frame.header.type !== "data") yield frame;
}

/** Finds entries by index, offset, time and type. */
export class Lookup {
  readonly #contents: LogContents;
  readonly #files: SegmentFiles;
  readonly #indexEntries: IndexEntryPages;
  readonly #reader: FrameReader;

  constructor(
    contents: LogContents,
    files: SegmentFiles,
    indexEntries: IndexEntryPages,
    reader: FrameReader,
  ) {
    this.#contents = contents;
    this.#files = files;
    this.#indexEntries = indexEntries;
    this.#reader = reader;
  }

  /** Implements `WriteAheadLog.locate`. */
  locate(offset: Offset, trail?: LookupTrail): Promise<RecordLocation> {
    const { segments } = this.#contents;
    return this.#reader.lookUp(async () => {
      if (offset < (segments.first?.baseOffset ?? 0)) throw this.#contents.trimmedError();
      const segment = segments.holdingOffset(offset, trail);
      assert(segment !== undefined, `offset ${offset} is asked of a log that does not hold it`);
      trail?.note("segment", `${segment.stem}.log holds offset ${offset}`);
      const index = await this.#floor(segment, "offset", offset, trail);
      assert(index !== undefined, "a segment begins with its base offset");
      return this.#locationOf(segment, index, trail);
    });
  }

  /** Implements `WriteAheadLog.locateEntry`. */
  locateEntry(index: LogIndex): Promise<RecordLocation | undefined> {
    return this.#reader.lookUp(async () => {
      const { segments, start, tail } = this.#contents;
      if (index <= start.last.index || index > tail.last.index) return undefined;
      return this.#locationOf(segments.holding(index), index);
    });
  }

  /** Implements `WriteAheadLog.entryType`. */
  async entryType(index: LogIndex): Promise<EntryType | undefined> {
    return (await this.#header(index))?.type;
  }

  /** Reads the header of an entry. The header may be intact even if the payload is corrupt. */
  #header(index: LogIndex): Promise<FrameHeader | undefined> {
    return this.#reader.lookUp(async () => {
      const segment = this.#contents.segments.holding(index);
      const { position, term } = await this.#locationOf(segment, index);
      const bytes = new Uint8Array(FRAME_HEADER_BYTES);
      const path = this.#files.logPath(segment.stem);
      await this.#files.pool.use(path, (opened) => opened.read(bytes, position));
      const header = decodeHeader(bytes, 0);
      const isFound = typeof header !== "string" && header.index === index && header.term === term;
      return isFound ? header : undefined;
    });
  }

  /** Implements `WriteAheadLog.locateTime`. */
  locateTime(
    timestamp: number,
    from: LogIndex,
    trail?: LookupTrail,
  ): Promise<RecordLocation | undefined> {
    return this.#reader.lookUp(async () => {
      const segment = this.#contents.segments.reaching(timestamp, from);
      if (segment === undefined || segment.lastIndex < segment.firstIndex) return undefined;

      const before = await this.#floor(segment, "timestamp", timestamp - 1, trail);
      const index = before === undefined ? segment.firstIndex : ((before + 1) as LogIndex);
      trail?.note("index", `entry ${index} is the first one that is not older`);
      return this.#locationOf(segment, index, trail);
    });
  }

  /** Implements `WriteAheadLog.offsetAfter`. */
  offsetAfter(index: LogIndex): Offset | Promise<Offset> {
    const { segments, start, tail } = this.#contents;
    if (index >= tail.last.index) return tail.nextOffset;
    if (index <= start.last.index) return start.nextOffset;
    const segment = segments.holding(index);
    if (!segment.sealed) return segment.indexEntries.offsetAfter(index);
    return this.#reader.lookUp(async () => {
      if (index === segment.lastIndex) return segment.nextOffset;
      const { offset, recordCount } = await this.#indexEntries.indexEntry(segment, index);
      return (offset + recordCount) as Offset;
    });
  }

  /**
   * Implements `WriteAheadLog.nonDataFrames`. Each segment lists its non-data entries, in its
   * footer or in memory, so other frames are read only where there are many of these.
   */
  async *nonDataFrames(
    from = 0 as LogIndex,
    leftOut?: (index: LogIndex) => void,
    upTo = Number.POSITIVE_INFINITY,
  ): AsyncGenerator<Frame, void, undefined> {
    for (const segment of [...this.#contents.segments.all]) {
      if (segment.firstIndex > upTo) return;
      if (segment.lastIndex < from) continue;

      const indexes = segment.sealed ? await this.#nonDataOf(segment) : [...segment.nonData];
      const wanted = indexes.filter((index) => index >= from && index <= upTo);
      const maxBytes = wanted.length > MAX_SINGLE_READS ? STATE_READ_BYTES : 1;

      let readTo = 0;
      for (const index of wanted) {
        if (index <= readTo) continue;
        const run = await this.#run(index, maxBytes, wanted.at(-1));
        if (run === undefined) leftOut?.(index);
        else yield* nonDataIn(run);
        readTo = run?.last.index ?? index;
      }
    }
  }

  /**
   * Sets `segment.nonDataBytes` to the space taken by those entries of the segment that hold no
   * records.
   */
  measureNonData(segment: SealedSegment): Promise<void> {
    const { segments } = this.#contents;
    return this.#reader.lookUp(async () => {
      let bytes = 0;
      for (const index of await this.#nonDataOf(segment)) {
        if (!segments.holds(segment)) return;
        bytes += LISTED_ENTRY_BYTES + (await this.#indexEntries.indexEntry(segment, index)).length;
      }
      segment.nonDataBytes = bytes;
    });
  }

  /** Implements `WriteAheadLog.stateFrames`. */
  async *stateFrames(
    from: LogIndex,
    leftOut: (index: LogIndex) => void,
    upTo = Number.POSITIVE_INFINITY,
  ): AsyncGenerator<Frame, void, undefined> {
    const last = Math.min(upTo, this.#contents.tail.last.index);
    for (let index = from; index <= last; index++) {
      const run = await this.#run(index, STATE_READ_BYTES, upTo);
      if (run === undefined) {
        const header = await this.#headerIfHeld(index);
        if (header?.type !== "data") leftOut(index);
        else if (changesState(header)) yield { header, bytes: NO_BYTES };
        continue;
      }

      for (const frame of changesIn(run)) yield frame;
      index = run.last.index;
    }
  }

  /**
   * Reads the header of a corrupt entry. Returns undefined if the header is corrupt too, or if the
   * entry has been removed or repaired.
   */
  async #headerIfHeld(index: LogIndex): Promise<FrameHeader | undefined> {
    const isHeld = () => this.#contents.faults.has(index);
    if (!isHeld()) return undefined;
    return this.#header(index).catch((thrown: unknown) => {
      if (isHeld()) throw thrown;
      return undefined;
    });
  }

  /** Reads entries from `index` on. Returns undefined if the first one is corrupt. */
  async #run(
    index: LogIndex,
    maxBytes: number,
    upTo = Number.POSITIVE_INFINITY,
  ): Promise<FrameRun | undefined> {
    const to =
      maxBytes === 1 ? index : (Math.min(upTo, this.#contents.tail.last.index) as LogIndex);
    try {
      return await this.#reader.read(index, maxBytes, to);
    } catch (thrown) {
      if (thrown instanceof LogError) return undefined;
      throw thrown;
    }
  }

  async #nonDataOf(segment: SealedSegment): Promise<readonly LogIndex[]> {
    const { segments } = this.#contents;
    const file = this.#files.logPath(segment.stem);
    const reading = this.#files.pool.use(file, (opened) => readFooter(opened, segment.fileBytes));
    const footer = await reading.catch((thrown: unknown) => {
      if (segments.holds(segment)) throw thrown;
    });
    if (!segments.holds(segment)) return [];
    if (footer === undefined || typeof footer === "string") return this.#searchNonData(segment);
    return footer.nonData.map(({ index }) => index);
  }

  /**
   * Finds the non-data entries by reading every frame. This slow path is for a segment whose footer
   * has become corrupt since the node started.
   */
  async #searchNonData(segment: SealedSegment): Promise<readonly LogIndex[]> {
    const found: LogIndex[] = [];
    const add = (index: LogIndex): void => void found.push(index);
    for (let index = segment.firstIndex; index <= segment.lastIndex; index++) {
      if (!this.#contents.segments.holds(segment)) return [];
      const run = await this.#run(index, MAX_APPEND_ENTRIES_BYTES);
      if (run === undefined) {
        if ((await this.#headerIfHeld(index))?.type !== "data") add(index);
        continue;
      }

      const bytes = Buffer.concat(run.chunks);
      const view = viewOf(bytes);
      for (let at = 0; at < bytes.length; at += frameLengthAt(view, at)) {
        const { header } = frameAt(bytes, view, at);
        if (header.type !== "data" && header.index <= segment.lastIndex) add(header.index);
      }
      index = run.last.index;
    }

    return found;
  }

  #floor(
    segment: Segment,
    key: IndexEntryKey,
    target: number,
    trail?: LookupTrail,
  ): Promise<LogIndex | undefined> {
    if (segment.sealed) return this.#indexEntries.floor(segment, key, target, trail);
    trail?.note("index", "the segment is not sealed, so its index is in memory: binary search");
    return Promise.resolve(floorInMemory(segment, key, target, trail));
  }

  async #locationOf(segment: Segment, at: LogIndex, trail?: LookupTrail): Promise<RecordLocation> {
    const { offset: baseOffset, ...indexEntry } = segment.sealed
      ? await this.#indexEntries.indexEntry(segment, at, trail)
      : segment.indexEntries.indexEntry(at);
    const { index, recordCount, term, timestamp, position, length } = indexEntry;
    const file = `${segment.stem}.log`;
    trail?.note("index", `the index says: entry ${index} has ${length} bytes at byte ${position}`, {
      index,
    });
    return { index, baseOffset, recordCount, term, timestamp, file, position, length };
  }
}

/** Returns the last entry whose `key` is at most `target`, or undefined if there is none. */
function floorInMemory(
  segment: OpenSegment,
  key: IndexEntryKey,
  target: number,
  trail?: LookupTrail,
): LogIndex | undefined {
  const { indexEntries, firstIndex } = segment;
  const keyAt = (at: number): number => {
    const found = indexEntries.indexEntry((firstIndex + at) as LogIndex);
    trail?.compared("index", `entry ${found.index}`, key, found[key], { index: found.index });
    return found[key];
  };
  const position = lastAtMost(indexEntries.count, keyAt, target);
  return position < 0 ? undefined : ((firstIndex + position) as LogIndex);
}
