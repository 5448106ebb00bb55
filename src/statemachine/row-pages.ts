/**
 * The rows per page. Pages are small, because changing one row may shift or copy its whole page.
 */
const PAGE_ROWS = 64;

interface Page {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  rows: number;
  /**
   * The token of the table that may change this page in place. Copies of a table share pages, so
   * any other table must copy the page before changing it.
   */
  readonly owner: object;
}

/** The position of a row in its page. It is valid until the table changes. */
export interface Row {
  readonly view: DataView;
  readonly at: number;
}

/**
 * A table of fixed-size binary rows, sorted by id. The id is the little-endian float64 with which a
 * row begins. Copies of a table share their pages (copy on write).
 */
export class RowPages {
  readonly #rowBytes: number;
  #pages: Page[] = [];
  #size = 0;
  #token = {};

  constructor(rowBytes: number) {
    this.#rowBytes = rowBytes;
  }

  get size(): number {
    return this.#size;
  }

  copy(): RowPages {
    const copy = new RowPages(this.#rowBytes);
    copy.#pages = [...this.#pages];
    copy.#size = this.#size;
    this.#token = {};
    return copy;
  }

  find(id: number): Row | undefined {
    const page = this.#pages[this.#pageOf(id)];
    if (page === undefined) return undefined;
    const row = this.#rowOf(page, id);
    return this.#idAt(page, row) === id ? this.#placeOf(page, row) : undefined;
  }

  /** Finds or inserts the row with this id, for writing. A new row has zeros after its id. */
  write(id: number): Row {
    if (this.#pages.length === 0) this.#pages.push(this.#newPage());

    const pageAt = this.#pageOf(id);
    let page = this.#ownPage(pageAt);
    let row = this.#rowOf(page, id);
    if (this.#idAt(page, row) === id) return this.#placeOf(page, row);

    if (page.rows === PAGE_ROWS) {
      // The page is full, so it is split in half. But a row at the very end of the table starts an
      // empty page instead, so that pages stay full when rows are added in order.
      const isAtEnd = row === PAGE_ROWS && pageAt === this.#pages.length - 1;
      const kept = isAtEnd ? PAGE_ROWS : PAGE_ROWS / 2;
      const next = this.#newPage();
      this.#appendRows(next, page, kept);
      page.rows = kept;
      this.#pages.splice(pageAt + 1, 0, next);
      if (row >= kept) [page, row] = [next, row - kept];
    }

    const place = this.#placeOf(page, row);
    const end = place.at + this.#rowBytes;
    if (row < page.rows) page.bytes.copyWithin(end, place.at, page.rows * this.#rowBytes);
    page.bytes.fill(0, place.at, end);
    page.view.setFloat64(place.at, id, true);

    page.rows++;
    this.#size++;
    return place;
  }

  /** Deletes a row that exists. */
  delete(id: number): void {
    const pageAt = this.#pageOf(id);
    const page = this.#ownPage(pageAt);
    const at = this.#rowOf(page, id) * this.#rowBytes;
    page.bytes.copyWithin(at, at + this.#rowBytes, page.rows * this.#rowBytes);
    page.rows--;
    this.#size--;
    this.#joinWithNext(pageAt);
    if (pageAt > 0) this.#joinWithNext(pageAt - 1);
  }

  /**
   * Yields the rows whose id is at least `id`, as one byte range (`at` to `end`) for each page. The
   * table must not change during the iteration.
   */
  *from(id: number): Generator<Row & { readonly end: number }, void, undefined> {
    for (let pageAt = this.#pageOf(id); pageAt < this.#pages.length; pageAt++) {
      const page = this.#pages[pageAt] as Page;
      const at = this.#rowOf(page, id) * this.#rowBytes;
      yield { view: page.view, at, end: page.rows * this.#rowBytes };
    }
  }

  /** Returns a copy of all rows, one after the other. */
  toBytes(): Uint8Array {
    const all = new Uint8Array(this.#size * this.#rowBytes);
    let at = 0;
    for (const { bytes, rows } of this.#pages) {
      all.set(bytes.subarray(0, rows * this.#rowBytes), at);
      at += rows * this.#rowBytes;
    }
    return all;
  }

  /** The reverse of `toBytes`. The caller checks that the ids ascend. */
  static fromBytes(rowBytes: number, all: Uint8Array): RowPages {
    const table = new RowPages(rowBytes);
    for (let at = 0; at < all.length; at += PAGE_ROWS * rowBytes) {
      const bytes = all.subarray(at, at + PAGE_ROWS * rowBytes);
      const page = table.#newPage();
      page.bytes.set(bytes);
      page.rows = bytes.length / rowBytes;
      table.#pages.push(page);
    }
    table.#size = all.length / rowBytes;
    return table;
  }

  /** Merges a page with the next one if both fit into one, so pages stay half full on average. */
  #joinWithNext(pageAt: number): void {
    const next = this.#pages[pageAt + 1];
    if (next === undefined || (this.#pages[pageAt] as Page).rows + next.rows > PAGE_ROWS) return;
    this.#appendRows(this.#ownPage(pageAt), next, 0);
    this.#pages.splice(pageAt + 1, 1);
  }

  #appendRows(target: Page, source: Page, firstRow: number): void {
    const rows = source.bytes.subarray(firstRow * this.#rowBytes, source.rows * this.#rowBytes);
    target.bytes.set(rows, target.rows * this.#rowBytes);
    target.rows += source.rows - firstRow;
  }

  #ownPage(pageAt: number): Page {
    const page = this.#pages[pageAt] as Page;
    if (page.owner === this.#token) return page;
    const copy = this.#newPage();
    this.#appendRows(copy, page, 0);
    this.#pages[pageAt] = copy;
    return copy;
  }

  #newPage(): Page {
    const bytes = new Uint8Array(PAGE_ROWS * this.#rowBytes);
    return { bytes, view: new DataView(bytes.buffer), rows: 0, owner: this.#token };
  }

  /** Returns the last page that begins at or before the id, or else the first page. */
  #pageOf(id: number): number {
    let low = 0;
    let high = this.#pages.length - 1;
    // Most changes concern the newest rows, so the binary search tries the last page first.
    for (let middle = high; low < high; middle = (low + high + 1) >> 1) {
      if (this.#idAt(this.#pages[middle] as Page, 0) <= id) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Returns how many rows of the page have a lower id. */
  #rowOf(page: Page, id: number): number {
    let low = 0;
    let high = page.rows;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#idAt(page, middle) < id) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #idAt({ rows, view }: Page, row: number): number {
    return row < rows ? view.getFloat64(row * this.#rowBytes, true) : Number.POSITIVE_INFINITY;
  }

  #placeOf({ view }: Page, row: number): Row {
    return { view, at: row * this.#rowBytes };
  }
}
