import { LRUCache } from "lru-cache";
import { assert } from "../../common/assert.ts";
import type { LogIndex, Offset } from "../../common/brand.ts";
import type { Budget, Holder } from "../../common/budget.ts";
import {
  checkFrame,
  decodeHeader,
  FRAME_HEADER_BYTES,
  frameLength,
  frameLengthAt,
  headerBaseOffsetAt,
  headerChainAt,
  headerIndexAt,
  headerRecordCountAt,
  headerTermAt,
  headerTimestampAt,
  viewOf,
} from "../../common/frame.ts";
import { MAX_PAYLOAD_BYTES } from "../../common/limits.ts";
import type { EntryId } from "../../raft/index.ts";
import { FAULT_WORDS } from "../disk/corruption.ts";
import type { File } from "../disk/file-system.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import type { FrameRun, RecordLocation } from "../types.ts";
import {
  COMPACTED_FOOTER_BYTES,
  COMPACTED_INDEX_ENTRY_BYTES,
  type CompactedIndexEntry,
  decodeCompactedFooter,
  readCompactedIndexEntry,
  INDEX_ENTRY_INTERVAL_BYTES,
} from "./compacted-file.ts";
import { streamFrames } from "./inputs.ts";
import type { CompactedFile } from "./manifest.ts";
import { FileCorruption } from "./types.ts";

/** Smaller reads are not faster. */
const MIN_READ_BYTES = 4 << 10;
const MAX_DATA_FRAME_BYTES = FRAME_HEADER_BYTES + MAX_PAYLOAD_BYTES;
/**
 * The reader remembers where this many reads ended, so that a read that continues there needs no
 * lookup.
 */
const MAX_CURSORS = 64;

/** A position between two frames. */
interface Place {
  readonly position: number;
  readonly prevChain: number;
}

/** The position at which a read ended, and the index of the last entry that it read. */
interface Cursor extends Place {
  readonly after: LogIndex;
}

export interface CompactedFrames {
  readonly run: FrameRun;
  readonly nextOffset: Offset;
  /** The position after the last frame that was read. */
  readonly end: Place;
}

/** Returns whether the frame at `at` is the one that the caller looks for. */
type Wanted = (view: DataView, at: number) => boolean;

/**
 * A source that can be read at any position, such as an open file or an object in remote storage.
 */
export type ReadableFile = Pick<File, "path" | "read">;

/** What a reader needs to know about a file of frames and index entries. */
export interface IndexedFile {
  readonly name: string;
  readonly frameBytes: number;
  /** The number of index entries. */
  readonly rows: number;
  /** The position of the index entries. If omitted, they follow the frames. */
  readonly rowsAt?: number | undefined;
  /** The chain before the first frame. If omitted, it is 0. */
  readonly prevChain?: number | undefined;
}

/** Finds, reads and verifies frames in files that have index entries. */
export class CompactedLogReader {
  readonly indexEntries: IndexEntryLookup;
  readonly #cursors = new LRUCache<string, Cursor>({ max: MAX_CURSORS });

  /** `budget` limits the memory for cached index entries. */
  constructor(budget?: Budget) {
    this.indexEntries = new IndexEntryLookup(budget);
  }

  /**
   * Reads frames of `file`, starting at offset `from`. Returns undefined if the file has none
   * there.
   * @param next The first entry to read, which may have no records. If omitted, the read starts at
   *   the entry that holds `from`.
   * @throws FileCorruption if the first frame is corrupt. A later corrupt frame only ends the read.
   */
  async read(
    opened: ReadableFile,
    file: IndexedFile,
    from: Offset,
    maxBytes: number,
    next?: LogIndex,
    trail?: LookupTrail,
  ): Promise<CompactedFrames | undefined> {
    const start = await this.#placeBefore(opened, file, from, next, trail);
    const isWanted = (view: DataView, at: number) =>
      next === undefined
        ? headerBaseOffsetAt(view, at) + headerRecordCountAt(view, at) > from
        : headerIndexAt(view, at) >= next;
    const found = await readFrames(opened, file, start, maxBytes, isWanted, trail);
    if (found !== undefined) this.#remember(file, found);
    return found;
  }

  /** Finds the first record stamped at or after `timestamp`. Returns undefined if there is none. */
  async locateTime(
    opened: ReadableFile,
    file: IndexedFile,
    timestamp: number,
    trail?: LookupTrail,
  ): Promise<Offset | undefined> {
    const before = await this.indexEntries.floor(opened, file, "timestamp", timestamp - 1, trail);
    const isLater = (view: DataView, at: number) => headerTimestampAt(view, at) >= timestamp;
    const found = await readFrames(
      opened,
      file,
      before ?? firstIn(file),
      MIN_READ_BYTES,
      isLater,
      trail,
    );
    const [bytes] = found?.run.chunks ?? [];
    return bytes && headerBaseOffsetAt(viewOf(bytes), 0);
  }

  forget({ name }: Pick<IndexedFile, "name">): void {
    this.indexEntries.forget(name);
    for (const key of [...this.#cursors.keys()]) {
      if (key.startsWith(`${name} `)) this.#cursors.delete(key);
    }
  }

  /**
   * Returns a position from which to walk to the wanted frame. Entries without records share an
   * offset, so a position with offset `from` may already lie after entry `next`.
   */
  async #placeBefore(
    opened: ReadableFile,
    file: IndexedFile,
    from: Offset,
    next: LogIndex | undefined,
    trail?: LookupTrail,
  ): Promise<Place> {
    const cursor = this.#cursors.get(`${file.name} ${from}`);
    if (cursor !== undefined && (next === undefined || cursor.after < next)) {
      trail?.note("index", "an earlier read ended at this offset, so its place is known");
      return cursor;
    }

    const atMost = next === undefined ? from : from - 1;
    return (await this.indexEntries.floor(opened, file, "offset", atMost, trail)) ?? firstIn(file);
  }

  #remember(file: IndexedFile, { end, nextOffset, run }: CompactedFrames): void {
    if (end.position >= file.frameBytes) return;
    this.#cursors.set(`${file.name} ${nextOffset}`, { ...end, after: run.last.index });
  }
}

function firstIn({ prevChain = 0 }: IndexedFile): Place {
  return { position: 0, prevChain };
}

/** Walks from `start` to the first wanted frame. Returns it and the following frames that fit. */
async function readFrames(
  opened: ReadableFile,
  file: IndexedFile,
  start: Place,
  maxBytes: number,
  wanted: Wanted,
  trail?: LookupTrail,
): Promise<CompactedFrames | undefined> {
  trail?.note("frame", `walk from frame to frame, from byte ${start.position} on`);

  let place = start;
  let size = Math.max(maxBytes, MIN_READ_BYTES) + INDEX_ENTRY_INTERVAL_BYTES;
  while (place.position < file.frameBytes) {
    const { position } = place;
    const bytes = Buffer.allocUnsafeSlow(Math.min(size, file.frameBytes - position));
    const filled = await opened.read(bytes, position);
    trail?.read("frame", opened.path, position, filled);
    if (filled < bytes.length) {
      throw new FileCorruption(opened.path, position + filled, "the file ends too early");
    }

    const whole = position + filled === file.frameBytes;
    const walk = new Walk(opened.path, bytes, place, whole);
    walk.skipTo(wanted);
    if (walk.atFrame) return walk.take(maxBytes);

    size = Math.max(size, walk.wantedBytes());
    place = walk.place;
  }
  return undefined;
}

/** Walks one piece of a file frame by frame. */
class Walk {
  readonly #path: string;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #position: number;
  /** True if the piece reaches the end of the frames, so that an incomplete frame is corrupt. */
  readonly #whole: boolean;
  #at = 0;
  #chain: number;
  /** The length of the verified frame at `#at`, or 0 if there is none. */
  #length = 0;

  constructor(path: string, bytes: Uint8Array, { position, prevChain }: Place, whole: boolean) {
    this.#path = path;
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
    this.#position = position;
    this.#chain = prevChain;
    this.#whole = whole;
  }

  get place(): Place {
    return { position: this.#position + this.#at, prevChain: this.#chain };
  }

  get atFrame(): boolean {
    return this.#length > 0;
  }

  skipTo(wanted: Wanted): void {
    while (this.#verify(true) && !wanted(this.#view, this.#at)) this.#step();
  }

  /** Takes as many frames from the current position as fit into `maxBytes`, and at least one. */
  take(maxBytes: number): CompactedFrames {
    const from = this.#at;
    const prevChain = this.#chain;
    const first = headerIndexAt(this.#view, from);

    let last = from;
    for (;;) {
      last = this.#at;
      this.#step();
      if (!this.#verify(false) || this.#at + this.#length - from > maxBytes) break;
    }

    const bytes = this.#bytes.subarray(from, this.#at);
    const view = this.#view;
    const ended = headerBaseOffsetAt(view, last) + headerRecordCountAt(view, last);
    const nextOffset = (this.atFrame ? headerBaseOffsetAt(view, this.#at) : ended) as Offset;
    const id: EntryId = { index: headerIndexAt(view, last), term: headerTermAt(view, last) };
    const run = { first, last: id, prevChain, chunks: [bytes], byteLength: bytes.length };
    return { run, nextOffset, end: this.place };
  }

  /**
   * Returns the length of the current frame according to its header, or 0 if that is incomplete.
   */
  wantedBytes(): number {
    if (this.#bytes.length - this.#at < FRAME_HEADER_BYTES) return 0;
    return Math.min(frameLengthAt(this.#view, this.#at), MAX_DATA_FRAME_BYTES);
  }

  #step(): void {
    this.#chain = headerChainAt(this.#view, this.#at);
    this.#at += this.#length;
    this.#length = 0;
  }

  /**
   * Verifies the current frame. Returns false if the piece ends before the frame does.
   * @param strict If true, a corrupt frame throws FileCorruption. Otherwise the result is false.
   */
  #verify(strict: boolean): boolean {
    this.#length = 0;
    if (this.#at === this.#bytes.length) return false;
    const length = checkFrame(this.#view, this.#at, this.#chain);
    if (typeof length === "number") this.#length = length;
    else if (strict && (length !== "cut" || this.#whole)) {
      throw new FileCorruption(this.#path, this.#position + this.#at, FAULT_WORDS[length]);
    }
    return this.#length > 0;
  }
}

/** Returns the location of the first frame that was read. */
export function locationOf(
  { name }: Pick<IndexedFile, "name">,
  { run, end }: CompactedFrames,
): RecordLocation {
  const [bytes] = run.chunks;
  const header = bytes && decodeHeader(bytes, 0);
  assert(header !== undefined && typeof header !== "string", "what was read was verified");
  const { index, baseOffset, recordCount, term, timestamp } = header;
  const position = end.position - run.byteLength;
  const length = frameLength(header);
  return { index, baseOffset, recordCount, term, timestamp, file: name, position, length };
}

/**
 * Verifies the frames, index entries and footers of all compacted files, piece by piece, in
 * repeated rounds.
 */
export class CompactedLogScrubber {
  readonly #indexEntries: IndexEntryLookup;
  /** This round has verified the files that end at or below this offset. */
  #doneTo = 0 as Offset;
  /** The position reached in the file that is being verified. */
  #within: { readonly name: string; position: number; chain: number } | undefined;

  constructor(indexEntries: IndexEntryLookup) {
    this.#indexEntries = indexEntries;
  }

  /**
   * Returns the next file to verify. Returns undefined at the end of a round, and starts a new one.
   */
  next(files: readonly CompactedFile[]): CompactedFile | undefined {
    const file = files.find(({ nextOffset }) => nextOffset > this.#doneTo);
    if (file === undefined) this.#doneTo = 0 as Offset;
    return file;
  }

  /**
   * Verifies the next part of `file`, and returns the size of that part.
   * @throws FileCorruption
   */
  async check(opened: File, file: CompactedFile, maxBytes: number): Promise<number> {
    if (this.#within?.name !== file.name) this.#within = { name: file.name, position: 0, chain: 0 };
    const place = this.#within;
    const from = place.position;

    const extent = {
      position: from,
      end: file.frameBytes,
      prevChain: place.chain,
      lastChain: file.lastChain,
    };
    for await (const { position, bytes, view, frames } of streamFrames(opened, extent)) {
      place.position = position + bytes.length;
      place.chain = headerChainAt(view, frames.at(-1) as number);
      if (place.position - from >= maxBytes && place.position < file.frameBytes) {
        return place.position - from;
      }
    }

    await this.#indexEntries.verify(opened, file);
    await checkFooter(opened, file);
    this.skip(file);
    return file.bytes - from;
  }

  /** Continues this round with the file after the one that ends at `nextOffset`. */
  skip({ nextOffset }: Pick<CompactedFile, "nextOffset">): void {
    this.#doneTo = nextOffset;
    this.#within = undefined;
  }
}

async function checkFooter(opened: File, file: CompactedFile): Promise<void> {
  const at = file.bytes - COMPACTED_FOOTER_BYTES;
  const bytes = new Uint8Array(COMPACTED_FOOTER_BYTES);
  await opened.read(bytes, at);
  if (typeof decodeCompactedFooter(bytes, file.bytes) === "string") {
    throw new FileCorruption(opened.path, at, "the footer is corrupt");
  }
}

/** The number of index entries that are read at once (4 KiB). */
const PAGE_INDEX_ENTRIES = 128;
/** The cache holds at most this many pages (512 KiB), however large the log is. */
const MAX_PAGES = 128;

interface Page {
  readonly bytes: Uint8Array;
  /** The position of the page in the file. */
  readonly position: number;
}

/** Finds index entries of compacted files, with a bounded cache of pages. */
class IndexEntryLookup implements Holder {
  readonly #pages = new LRUCache<string, Page>({ max: MAX_PAGES });
  readonly #budget: Budget | undefined;

  constructor(budget: Budget | undefined) {
    this.#budget = budget;
  }

  release(): void {
    this.#pages.clear();
  }

  /**
   * Returns the last index entry whose `key` is at most `target`, or undefined if there is none.
   */
  async floor(
    opened: ReadableFile,
    file: IndexedFile,
    key: "offset" | "timestamp",
    target: number,
    trail?: LookupTrail,
  ): Promise<CompactedIndexEntry | undefined> {
    trail?.note("index", `${file.name} has a sparse index: binary search in ${file.rows} entries`);
    const watched = trail?.watch("index", opened) ?? opened;

    let low = 0;
    let high = file.rows;
    let found: CompactedIndexEntry | undefined;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const indexEntry = await this.#indexEntry(watched, file, middle);
      trail?.compared("index", `the frame at byte ${indexEntry.position}`, key, indexEntry[key]);
      if (indexEntry[key] <= target) {
        found = indexEntry;
        low = middle + 1;
      } else high = middle;
    }
    return found;
  }

  /** Verifies all index entries on the disk, not those in the cache. @throws FileCorruption */
  async verify(opened: ReadableFile, file: IndexedFile): Promise<void> {
    for (let first = 0; first < file.rows; first += PAGE_INDEX_ENTRIES) {
      const page = await readPage(opened, file, first / PAGE_INDEX_ENTRIES);
      const count = page.bytes.length / COMPACTED_INDEX_ENTRY_BYTES;
      for (let at = 0; at < count; at++) indexEntryOf(opened, page, first + at, at);
    }
  }

  /** Drops the cached pages of a deleted file, because another file may get its name. */
  forget(name: string): void {
    for (const key of [...this.#pages.keys()]) {
      if (key.startsWith(`${name} `)) this.#pages.delete(key);
    }
  }

  async #indexEntry(
    opened: ReadableFile,
    file: IndexedFile,
    number: number,
  ): Promise<CompactedIndexEntry> {
    const page = await this.#page(opened, file, Math.floor(number / PAGE_INDEX_ENTRIES));
    return indexEntryOf(opened, page, number, number % PAGE_INDEX_ENTRIES);
  }

  async #page(opened: ReadableFile, file: IndexedFile, number: number): Promise<Page> {
    const key = `${file.name} ${number}`;
    const page = this.#pages.get(key) ?? (await readPage(opened, file, number));
    this.#pages.set(key, page);
    this.#budget?.report(this, this.#pages.size * PAGE_INDEX_ENTRIES * COMPACTED_INDEX_ENTRY_BYTES);
    return page;
  }
}

async function readPage(opened: ReadableFile, file: IndexedFile, number: number): Promise<Page> {
  const first = number * PAGE_INDEX_ENTRIES;
  const bytes = Buffer.allocUnsafe(
    Math.min(PAGE_INDEX_ENTRIES, file.rows - first) * COMPACTED_INDEX_ENTRY_BYTES,
  );
  const rowsAt = file.rowsAt ?? file.frameBytes;
  const position = rowsAt + first * COMPACTED_INDEX_ENTRY_BYTES;

  const filled = await opened.read(bytes, position);
  if (filled < bytes.length) {
    throw new FileCorruption(opened.path, position + filled, "the file ends too early");
  }
  return { bytes, position };
}

function indexEntryOf(
  opened: ReadableFile,
  { bytes, position }: Page,
  number: number,
  at: number,
): CompactedIndexEntry {
  const byte = at * COMPACTED_INDEX_ENTRY_BYTES;
  const indexEntry = readCompactedIndexEntry(viewOf(bytes), byte, number);
  if (indexEntry === undefined) {
    throw new FileCorruption(
      opened.path,
      position + byte,
      "the index entry does not match its checksum",
    );
  }
  return indexEntry;
}
