import { partitionPoint } from "../../../common/binary-search.ts";
import { ProtoReader, varintSize, writeBytes, writeVarint } from "../../../wire/codecs/protobuf.ts";
import { keyName } from "../../../wire/records/key-condition.ts";

/** A page is split when its keys take more bytes than this. */
const PAGE_BYTES = 4096;
/** The memory that a page takes in addition to its keys. */
const PAGE_OVERHEAD_BYTES = 300;

/** The keys from `low` up to the `low` of the next page, unsorted. Each key follows its length. */
interface Page {
  /** The lower bound of the page's keys, in the form that {@link keyName} returns. */
  readonly low: string;
  bytes: Buffer;
  used: number;
}

/** The keys that are still of interest. */
interface KnownKeys {
  readonly size: number;
  get(key: Uint8Array): unknown;
}

/**
 * Finds keys by prefix. The pages are sorted but the keys within a page are not, so adding a key
 * takes only a search and a copy. Keys that are not known any more are removed gradually as new
 * keys are added.
 */
export class OrderedKeys {
  readonly #known: KnownKeys;
  readonly #pages: Page[] = [];
  #size = 0;
  #bytes = 0;
  /** The page that is searched next for keys that are not known any more. */
  #swept = 0;

  constructor(known: KnownKeys) {
    this.#known = known;
    this.#replace(0, 0, [pageOf("", [])]);
  }

  /** The memory that all pages take. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Adds a key. Must be called whenever a key becomes known. */
  add(key: Uint8Array): void {
    const at = this.#pageAt(keyName(key));
    const page = this.#pages[at] as Page;
    const end = page.used + storedSize(key.length);
    if (end > page.bytes.length) this.#grow(page, end);
    page.used = writeBytes(page.bytes, writeVarint(page.bytes, page.used, key.length), key);
    this.#size++;
    if (end <= PAGE_BYTES) return;
    this.#repack(at, 1);
    if (this.#hasUnknown) this.#sweep();
  }

  /**
   * Returns the keys that begin with `prefix`, unsorted. Some may appear twice, or not be known any
   * more.
   * @returns undefined if there are more than `maxKeys`
   */
  withPrefix(prefix: Uint8Array, maxKeys: number): Uint8Array[] | undefined {
    const name = keyName(prefix);
    const first = this.#pageAt(name);
    const found: Uint8Array[] = [];
    for (let at = first; found.length <= maxKeys; at++) {
      const page = this.#pages[at];
      if (page === undefined || (at > first && !page.low.startsWith(name))) return found;
      for (const key of keysOf(page)) if (startsWith(key, prefix)) found.push(key);
    }
    return undefined;
  }

  get #hasUnknown(): boolean {
    return this.#size > this.#known.size;
  }

  /** Returns the position of the last page that does not begin after `name`. */
  #pageAt(name: string): number {
    const pages = this.#pages;
    return partitionPoint(pages.length, (at) => (pages[at] as Page).low <= name) - 1;
  }

  #grow(page: Page, leastBytes: number): void {
    const bytes = Buffer.allocUnsafeSlow(Math.max(leastBytes, PAGE_BYTES));
    page.bytes.copy(bytes, 0, 0, page.used);
    this.#bytes += bytes.length - page.bytes.length;
    page.bytes = bytes;
  }

  /** Removes unknown keys from several pages at once, so that pages with few keys are merged. */
  #sweep(): void {
    const next = this.#swept + this.#repack(this.#swept, 4);
    this.#swept = next < this.#pages.length ? next : 0;
  }

  /**
   * Puts the known keys of `count` pages into pages that are about half full.
   * @returns the number of new pages
   */
  #repack(at: number, count: number): number {
    const old = this.#pages.slice(at, at + count);
    const keys = old.flatMap(keysOf);
    const kept = this.#hasUnknown ? keys.filter((key) => this.#known.get(key) !== undefined) : keys;
    const names = kept
      .map(keyName)
      .sort()
      .filter((name, i, all) => name !== all[i - 1]);
    this.#size -= keys.length - names.length;

    const [first = [], ...others] = halfPages(names);
    const pages = others.map((part) => pageOf(part[0] as string, part));
    this.#replace(at, old.length, [pageOf((old[0] as Page).low, first), ...pages]);
    return 1 + pages.length;
  }

  #replace(at: number, count: number, pages: readonly Page[]): void {
    for (const page of this.#pages.splice(at, count, ...pages)) this.#bytes -= memoryOf(page);
    for (const page of pages) this.#bytes += memoryOf(page);
  }
}

export function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  if (key.length < prefix.length) return false;
  for (let at = 0; at < prefix.length; at++) if (key[at] !== prefix[at]) return false;
  return true;
}

function storedSize(keyLength: number): number {
  return varintSize(keyLength) + keyLength;
}

function memoryOf({ low, bytes }: Page): number {
  return PAGE_OVERHEAD_BYTES + low.length + bytes.length;
}

function keysOf({ bytes, used }: Page): Uint8Array[] {
  const reader = new ProtoReader(bytes, 0, used, "CORRUPT");
  const keys: Uint8Array[] = [];
  while (reader.at < used) keys.push(reader.view());
  return keys;
}

/** Splits names into parts. Each part ends with the name that takes it beyond half a page. */
function halfPages(names: readonly string[]): string[][] {
  const parts: string[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const name of names) {
    if (bytes > PAGE_BYTES / 2) {
      parts.push([]);
      bytes = 0;
    }
    parts.at(-1)?.push(name);
    bytes += storedSize(name.length);
  }
  return parts;
}

/** Creates a page without spare room, because most pages never grow if keys arrive in order. */
function pageOf(low: string, names: readonly string[]): Page {
  const used = names.reduce((sum, { length }) => sum + storedSize(length), 0);
  const bytes = Buffer.allocUnsafeSlow(used);
  let at = 0;
  for (const name of names) {
    at = writeVarint(bytes, at, name.length);
    at += bytes.write(name, at, "latin1");
  }
  return { low, bytes, used };
}
