import { LRUCache } from "lru-cache";
import type { LogIndex } from "../../common/brand.ts";
import type { Holder } from "../../common/budget.ts";
import { viewOf } from "../../common/frame.ts";
import type { LookupTrail } from "../lookup-trail.ts";
import { INDEX_ENTRY_BYTES } from "./index-entry.ts";
import * as indexEntries from "./index-entry.ts";
import type { SealedSegment } from "./sealed-segment.ts";
import { lastAtMost } from "./search.ts";
import type { SegmentFiles } from "./segment-files.ts";

/** The index entries in one page of 32 KiB. A lookup in a long segment costs one or two reads. */
const PAGE_INDEX_ENTRIES = 680;
/** The number of cached pages. They take 2 MiB, whatever the size of the log. */
const MAX_PAGES = 64;
/** The cached bounds of pages cover at least 58 segments of 64 MiB. */
const MAX_BOUNDS_BYTES = 1 << 20;

/**
 * The number of pages in one read of a survey, which reads a segment's whole index. These 36 MiB
 * cover the index of a 64 MiB segment even if its entries are as small as possible.
 */
const SURVEY_PAGES = Math.floor((36 * 2 ** 20) / (PAGE_INDEX_ENTRIES * INDEX_ENTRY_BYTES));

/** Index entries of a sealed segment as read from its `.index` file: one page, or several. */
interface Page {
  readonly segment: SealedSegment;
  /** The number of the first page. */
  readonly number: number;
  readonly view: DataView;
  readonly count: number;
  /** The version of the `.index` file that the page was read from. */
  readonly version: number;
  /** The epoch at the time of the read. It grows when a file is replaced or a segment removed. */
  readonly epoch: number;
}

function indexEntriesOf({ firstIndex, lastIndex }: SealedSegment): number {
  return lastIndex - firstIndex + 1;
}

function pagesOf(segment: SealedSegment): number {
  return Math.ceil(indexEntriesOf(segment) / PAGE_INDEX_ENTRIES);
}

/** Returns the page that would hold `target` if the keys grew evenly. */
function guessPage(segment: SealedSegment, key: IndexEntryKey, target: number): number {
  const { baseOffset, nextOffset, firstTimestamp, lastTimestamp } = segment;
  const [first, last] =
    key === "offset" ? [baseOffset, nextOffset] : [firstTimestamp, lastTimestamp];
  const share = last > first ? Math.max(0, target - first) / (last - first) : 0.5;
  const indexEntry = Math.min(
    indexEntriesOf(segment) - 1,
    Math.floor(share * indexEntriesOf(segment)),
  );
  return Math.floor(indexEntry / PAGE_INDEX_ENTRIES);
}

function pageKey({ stem }: SealedSegment, number: number): string {
  return `${stem} ${number}`;
}

/**
 * Reads the index entries of sealed segments through a bounded cache of pages, and verifies each
 * index entry when it is used.
 */
export class IndexEntryPages implements Holder {
  readonly #files: SegmentFiles;
  readonly #pages = new LRUCache<string, Promise<Page>>({ max: MAX_PAGES });
  /** How often the `.index` file of a segment was replaced, by its stem. */
  readonly #versions = new Map<string, number>();
  readonly #bounds = new LRUCache<string, PageBounds>({
    maxSize: MAX_BOUNDS_BYTES,
    sizeCalculation: ({ bytes }) => Math.max(1, bytes),
  });
  #epoch = 0;

  constructor(files: SegmentFiles) {
    this.#files = files;
  }

  version(segment: SealedSegment): number {
    return this.#versions.get(segment.stem) ?? 0;
  }

  async indexEntry(
    segment: SealedSegment,
    index: LogIndex,
    trail?: LookupTrail,
  ): Promise<indexEntries.IndexEntry> {
    const at = index - segment.firstIndex;
    const page = await this.#page(segment, Math.floor(at / PAGE_INDEX_ENTRIES), trail);
    return this.#indexEntryAt(page, at % PAGE_INDEX_ENTRIES);
  }

  /** Forgets what was read of `segment`, whose `.index` file was replaced. */
  forget(segment: SealedSegment): void {
    this.#versions.set(segment.stem, this.version(segment) + 1);
    this.#dropPages(segment);
  }

  /** Forgets a segment that has left the log. */
  drop(segment: SealedSegment): void {
    this.#versions.delete(segment.stem);
    this.#dropPages(segment);
  }

  release(): void {
    this.#pages.clear();
    this.#bounds.clear();
  }

  #dropPages(segment: SealedSegment): void {
    this.#epoch++;
    this.#bounds.delete(segment.stem);
    for (const [key, page] of [...this.#pages]) {
      if (key.startsWith(`${segment.stem} `)) {
        this.#pages.delete(key);
        page.catch(() => undefined);
      }
    }
  }

  /**
   * Verifies all index entries of a segment on disk, bypassing the cache.
   * @returns their size in bytes.
   * @throws IndexEntryCorruption
   */
  async verify(segment: SealedSegment): Promise<number> {
    for (let number = 0; number < pagesOf(segment); number++) {
      const page = await this.#load(segment, number);
      for (let at = 0; at < page.count; at++) this.#indexEntryAt(page, at);
    }
    return indexEntriesOf(segment) * INDEX_ENTRY_BYTES;
  }

  /**
   * Returns the last entry whose `key` is at most `target`, or undefined if there is none. One read
   * is enough if the keys grow evenly or the page bounds are cached. Otherwise a second read
   * surveys all index entries.
   */
  async floor(
    segment: SealedSegment,
    key: IndexEntryKey,
    target: number,
    trail?: LookupTrail,
  ): Promise<LogIndex | undefined> {
    if (this.#bounds.get(segment.stem) === undefined) {
      const guess = guessPage(segment, key, target);
      trail?.note("index", `if ${key}s grow evenly, page ${guess + 1} of the index has it`);
      if (trail !== undefined && this.#pages.has(pageKey(segment, guess))) {
        trail.note("index", "that page is in memory");
      }

      const guessed = await this.#page(segment, guess, trail);
      if (this.#settles(guessed, key, target)) return this.#floorIn(guessed, key, target, trail);
      trail?.note("index", "it is not on that page, so the node notes where each page begins");
    }

    const bounds = await this.#boundsFor(segment, key, target, trail);
    const page = await this.#page(segment, bounds.pageOf(key, target), trail);
    return this.#floorIn(page, key, target, trail);
  }

  /** Whether this page holds the entry that is searched, and the one after it. */
  #settles(page: Page, key: IndexEntryKey, target: number): boolean {
    const { number, segment, count } = page;
    return (
      (number === 0 || this.#indexEntryAt(page, 0)[key] <= target) &&
      (number === pagesOf(segment) - 1 || this.#indexEntryAt(page, count - 1)[key] > target)
    );
  }

  /** Returns the page bounds of `segment`. Surveys need much memory, so only one runs at a time. */
  #boundsFor(
    segment: SealedSegment,
    key: IndexEntryKey,
    target: number,
    trail?: LookupTrail,
  ): Promise<PageBounds> {
    const known = this.#bounds.get(segment.stem);
    if (known !== undefined) return Promise.resolve(known);
    return this.#files.budgets.surveys.run(
      async () => this.#bounds.get(segment.stem) ?? this.#survey(segment, key, target, trail),
    );
  }

  /**
   * Reads the whole index of a segment. Caches the page bounds and the pages that the search needs.
   */
  async #survey(
    segment: SealedSegment,
    key: IndexEntryKey,
    target: number,
    trail?: LookupTrail,
  ): Promise<PageBounds> {
    const epoch = this.#epoch;
    const bounds = new PageBounds(pagesOf(segment));

    for (let from = 0; from < bounds.pages; from += SURVEY_PAGES) {
      const to = Math.min(bounds.pages, from + SURVEY_PAGES) - 1;
      const piece = await this.#load(segment, from, to, trail);
      for (let at = 0; at < piece.count; at += PAGE_INDEX_ENTRIES) {
        bounds.add(this.#indexEntryAt(piece, at));
      }

      const found = bounds.pageOf(key, target);
      this.#keep(piece, found);
      this.#keep(piece, found + 1);
    }

    if (epoch === this.#epoch) this.#bounds.set(segment.stem, bounds);
    return bounds;
  }

  #floorIn(
    page: Page,
    key: IndexEntryKey,
    target: number,
    trail?: LookupTrail,
  ): LogIndex | undefined {
    trail?.note("index", `binary search in page ${page.number + 1} of ${pagesOf(page.segment)}`);
    const keyAt = (row: number): number => {
      const found = this.#indexEntryAt(page, row);
      trail?.compared("index", `entry ${found.index}`, key, found[key], { index: found.index });
      return found[key];
    };
    const at = page.number * PAGE_INDEX_ENTRIES + lastAtMost(page.count, keyAt, target);
    return at < 0 ? undefined : ((page.segment.firstIndex + at) as LogIndex);
  }

  /**
   * Caches a copy of page `number` if `indexEntries` contains it. The copy lets the large buffer be
   * freed.
   */
  #keep(indexEntries: Page, number: number): void {
    const from = (number - indexEntries.number) * PAGE_INDEX_ENTRIES;
    const key = pageKey(indexEntries.segment, number);
    if (from < 0 || from >= indexEntries.count || this.#pages.has(key)) return;
    if (indexEntries.epoch !== this.#epoch) return;

    const count = Math.min(PAGE_INDEX_ENTRIES, indexEntries.count - from);
    const { buffer, byteOffset } = indexEntries.view;
    const bytes = Buffer.from(
      buffer,
      byteOffset + from * INDEX_ENTRY_BYTES,
      count * INDEX_ENTRY_BYTES,
    );
    const view = viewOf(Buffer.from(bytes));
    this.#use(key, Promise.resolve({ ...indexEntries, number, view, count }));
  }

  #indexEntryAt(page: Page, at: number): indexEntries.IndexEntry {
    const { segment, view } = page;
    const relative = page.number * PAGE_INDEX_ENTRIES + at;
    const byte = at * INDEX_ENTRY_BYTES;
    if (
      !indexEntries.isIndexEntryIntact(view, byte, segment.indexEntrySeed) ||
      indexEntries.indexEntryRelativeIndex(view, byte) !== relative
    ) {
      const index = segment.firstIndex + relative;
      const position = indexEntries.indexEntryPosition(segment.start, index);
      const place = `${this.#files.indexPath(segment.stem)}: byte ${position}`;
      throw new IndexEntryCorruption(
        segment,
        page.version,
        `${place} (entry ${index}): the index entry does not match its checksum`,
      );
    }
    return indexEntries.readIndexEntry(view, byte, segment.start);
  }

  #page(segment: SealedSegment, number: number, trail?: LookupTrail): Promise<Page> {
    const key = pageKey(segment, number);
    const cached = this.#pages.get(key);
    const page = cached ?? this.#load(segment, number, number, trail);
    if (cached === undefined) page.catch(() => this.#pages.delete(key));
    this.#use(key, page);
    return page;
  }

  #use(key: string, page: Promise<Page>): void {
    this.#pages.set(key, page);
    const pageBytes = this.#pages.size * PAGE_INDEX_ENTRIES * INDEX_ENTRY_BYTES;
    this.#files.budgets.indexEntries.report(this, pageBytes + this.#bounds.calculatedSize);
  }

  /** Reads the pages from `number` to `to`, inclusive, in one read. */
  async #load(
    segment: SealedSegment,
    number: number,
    to = number,
    trail?: LookupTrail,
  ): Promise<Page> {
    const file = this.#files.indexPath(segment.stem);
    const first = segment.firstIndex + number * PAGE_INDEX_ENTRIES;
    const count = Math.min((to - number + 1) * PAGE_INDEX_ENTRIES, segment.lastIndex - first + 1);
    const bytes = Buffer.allocUnsafe(count * INDEX_ENTRY_BYTES);
    const position = indexEntries.indexEntryPosition(segment.start, first);

    const version = this.version(segment);
    const epoch = this.#epoch;
    const reading = this.#files.pool.use(file, (opened) => opened.read(bytes, position));
    const filled = await reading.catch(async (thrown: unknown) => {
      if (await this.#files.fileSystem.exists(file)) throw thrown;
      return 0;
    });
    trail?.read("index", file, position, filled);

    if (filled < bytes.length) {
      throw new IndexEntryCorruption(
        segment,
        version,
        `${file}: byte ${position + filled}: index entries are missing`,
      );
    }
    return { segment, number, view: viewOf(bytes), count, version, epoch };
  }
}

/** The fields by which index entries are searched. Neither decreases within a segment. */
export type IndexEntryKey = "offset" | "timestamp";

/**
 * The first offset and timestamp of every index page of a sealed segment. This takes 16 bytes for
 * each page of 32 KiB.
 */
export class PageBounds {
  readonly pages: number;
  readonly #keys: Readonly<Record<IndexEntryKey, Float64Array>>;
  #known = 0;

  constructor(pages: number) {
    this.pages = pages;
    this.#keys = { offset: new Float64Array(pages), timestamp: new Float64Array(pages) };
  }

  get bytes(): number {
    return this.#keys.offset.byteLength + this.#keys.timestamp.byteLength;
  }

  /** Adds the next page, given its first index entry. */
  add(first: Readonly<Record<IndexEntryKey, number>>): void {
    this.#keys.offset[this.#known] = first.offset;
    this.#keys.timestamp[this.#known] = first.timestamp;
    this.#known++;
  }

  /**
   * Returns the last added page that begins at or before `target`, or the first page if none does.
   */
  pageOf(key: IndexEntryKey, target: number): number {
    const firsts = this.#keys[key];
    return Math.max(
      0,
      lastAtMost(this.#known, (page) => firsts[page] ?? 0, target),
    );
  }
}

/**
 * Signals that index entries of a sealed segment are corrupt or missing. The log handles this error
 * itself, so its callers never see it.
 */
export class IndexEntryCorruption extends Error {
  override readonly name = "IndexEntryCorruption";
  readonly segment: SealedSegment;
  /** The version of the `.index` file that was corrupt. A later version may be intact. */
  readonly version: number;

  constructor(segment: SealedSegment, version: number, what: string) {
    super(what);
    this.segment = segment;
    this.version = version;
  }
}
