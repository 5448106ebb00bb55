import { countHolding } from "../../../common/binary-search.ts";
import { ProtoReader, varintSize, writeBytes, writeVarint } from "../../../wire/codecs/protobuf.ts";

/** A page is split when its keys would take more. */
const PAGE_BYTES = 4096;
/** Memory of a page besides its keys. */
const PAGE_OVERHEAD_BYTES = 300;

/** The keys from `low` up to the `low` of the next page, each after its length, in any order. */
interface Page {
  /** As {@link keyName} makes it. */
  readonly low: string;
  bytes: Buffer;
  used: number;
}

/** The keys that are still of interest. */
interface KnownKeys {
  readonly size: number;
  get(key: Uint8Array): unknown;
}

/** One character for each byte, so that names are ordered as their keys are. */
export function keyName(key: Uint8Array): string {
  const bytes = Buffer.isBuffer(key) ? key : Buffer.from(key.buffer, key.byteOffset, key.length);
  return bytes.toString("latin1");
}

/**
 * Finds keys by prefix. Pages are in order, but the keys within one are not: an addition is a
 * search and a copy. Keys that are not known any more leave as others come.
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

  /** The memory that it takes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** To be called whenever a key has become known. */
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
   * The keys that begin with `prefix`, in any order. Some may come twice, or not be known any more.
   * @returns nothing if there are more than `maxKeys`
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

  /** The last page that does not begin after `name`. */
  #pageAt(name: string): number {
    const pages = this.#pages;
    return countHolding(pages.length, (at) => (pages[at] as Page).low <= name) - 1;
  }

  #grow(page: Page, leastBytes: number): void {
    const bytes = Buffer.allocUnsafeSlow(Math.max(leastBytes, PAGE_BYTES));
    page.bytes.copy(bytes, 0, 0, page.used);
    this.#bytes += bytes.length - page.bytes.length;
    page.bytes = bytes;
  }

  /** Takes several pages at once, so that those with few keys become one. */
  #sweep(): void {
    const next = this.#swept + this.#repack(this.#swept, 4);
    this.#swept = next < this.#pages.length ? next : 0;
  }

  /**
   * Puts the known keys of `count` pages into pages that are about half full.
   * @returns their number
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

/** Cuts after each name with which a part takes more than half a page. */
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

/** It has no room to spare: where keys come in order, most pages get no more. */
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
