// This solution has a sparse index in a footer, writes each record by itself, and hides what its
// snapshot covers. Compaction removes the segments that it empties.
import type { Log, LogRecord, Snapshot, Start } from "../../../../src/labs/log/starter.ts";

type Row = [offset: number, key: string, value: string | null];
type Mark = [offset: number, position: number];

const MARK_BYTES = 4096;
const nameOf = (base: number) => `${String(base).padStart(10, "0")}.segment`;

class FooterLog implements Log {
  disk: Start["disk"];
  segmentBytes: number;
  crc32: Start["crc32"];
  bases: number[];
  saved: Snapshot | undefined;
  next = 0;
  size = 0;
  marks: Mark[] = [];

  constructor(start: Start) {
    this.disk = start.disk;
    this.segmentBytes = start.segmentBytes;
    this.crc32 = start.crc32;
    const names = this.disk.list();
    this.bases = names.filter((name) => name.endsWith(".segment")).map((name) => parseInt(name));
    this.saved = names.includes("state") ? (this.get("state", 0)!.content as Snapshot) : undefined;
    this.disk.syncDirectory();
    if (this.bases.length === 0) this.begin(0);
    this.recover(Infinity);
    this.trim();
  }

  numberAt = (name: string, at: number) =>
    this.disk.read(name, at, 4).reduce((number, byte) => 256 * number + byte, 0);

  /** Writes a checksum, a length and JSON, and returns the position after them. */
  put(name: string, position: number, content: unknown): number {
    const frame = new TextEncoder().encode(`12345678${JSON.stringify(content)}`);
    new DataView(frame.buffer).setUint32(4, frame.length);
    new DataView(frame.buffer).setUint32(0, this.crc32(frame.subarray(4)));
    this.disk.write(name, position, frame);
    return position + frame.length;
  }

  get(name: string, position: number): { content: unknown; end: number } | undefined {
    if (position + 8 > this.disk.size(name)) return undefined;
    const frame = this.disk.read(name, position, this.numberAt(name, position + 4));
    if (frame.length < 8 || this.crc32(frame.subarray(4)) !== this.numberAt(name, position)) {
      return undefined;
    }
    const content: unknown = JSON.parse(new TextDecoder().decode(frame.subarray(8)));
    return { content, end: position + frame.length };
  }

  *rows(base: number, position = 0): Generator<[Row, number]> {
    for (;;) {
      const frame = this.get(nameOf(base), position);
      if (!Array.isArray(frame?.content)) return;
      yield [frame.content as Row, (position = frame.end)];
    }
  }

  mark(list: Mark[], offset: number, position: number) {
    if (position >= (list.at(-1)?.[1] ?? 0) + MARK_BYTES) list.push([offset, position]);
  }

  seal(name: string, position: number, list: Mark[]) {
    const pointer = new Uint8Array(4);
    new DataView(pointer.buffer).setUint32(0, position);
    this.disk.write(name, this.put(name, position, { marks: list }), pointer);
    this.disk.sync(name);
  }

  marksOf(base: number): Mark[] {
    if (base === this.bases.at(-1)) return this.marks;
    const name = nameOf(base);
    return (
      this.get(name, this.numberAt(name, this.disk.size(name) - 4))!.content as { marks: Mark[] }
    ).marks;
  }

  recover(end: number) {
    [this.next, this.size, this.marks] = [this.bases.at(-1)!, 0, []];
    for (const [[offset], after] of this.rows(this.next)) {
      if (offset >= end) break;
      this.mark(this.marks, offset, this.size);
      [this.next, this.size] = [offset + 1, after];
    }
    this.disk.truncate(this.active(), this.size);
    this.disk.sync(this.active());
  }

  begin(base: number) {
    this.bases.push(base);
    [this.next, this.size, this.marks] = [base, 0, []];
    this.disk.write(this.active(), 0, new Uint8Array());
    this.disk.syncDirectory();
  }

  trim() {
    if (this.covered() > this.next) this.begin(this.covered());
    while (this.bases.length > 1 && this.bases[1]! <= this.covered()) {
      this.disk.remove(nameOf(this.bases.shift()!));
    }
  }

  replace(name: string, fill: (temporary: string) => void) {
    this.disk.write("new", 0, new Uint8Array());
    this.disk.truncate("new", 0);
    fill("new");
    this.disk.sync("new");
    this.disk.rename("new", name);
    this.disk.syncDirectory();
  }

  rewrite(base: number, kept: Row[]) {
    if (kept.length > 0) {
      return this.replace(nameOf(base), (name) => {
        const list: Mark[] = [];
        let position = 0;
        for (const row of kept) {
          this.mark(list, row[0], position);
          position = this.put(name, position, row);
        }
        this.seal(name, position, list);
      });
    }
    this.disk.remove(nameOf(this.bases.splice(this.bases.indexOf(base), 1)[0]!));
    this.disk.syncDirectory();
  }

  active = () => nameOf(this.bases.at(-1)!);
  covered = () => this.saved?.offset ?? 0;

  append(records: LogRecord[]) {
    for (const { key, value } of records) {
      if (this.size >= this.segmentBytes) {
        this.seal(this.active(), this.size, this.marks);
        this.begin(this.next);
      }
      this.mark(this.marks, this.next, this.size);
      this.size = this.put(this.active(), this.size, [this.next++, key, value]);
    }
    this.disk.sync(this.active());
  }

  read(wanted: number): LogRecord | undefined {
    const base = this.bases.findLast((first) => first <= wanted);
    if (base === undefined || wanted < this.covered()) return undefined;
    const from = this.marksOf(base).findLast(([offset]) => offset <= wanted)?.[1];
    for (const [[offset, key, value]] of this.rows(base, from)) {
      if (offset >= wanted) return offset === wanted ? { key, value } : undefined;
    }
    return undefined;
  }

  nextOffset = () => this.next;
  firstOffset = () => Math.max(this.covered(), this.bases[0]!);
  snapshot = () => this.saved;

  truncateFrom(offset: number) {
    while (this.bases.at(-1)! > offset) {
      this.disk.remove(nameOf(this.bases.pop()!));
      this.disk.syncDirectory();
    }
    this.recover(offset);
  }

  saveSnapshot(offset: number, state: string) {
    this.saved = { offset, state };
    this.replace("state", (name) => this.put(name, 0, this.saved));
    this.trim();
  }

  compact(before: number) {
    const rowsOf = (base: number) => [...this.rows(base)].map(([row]) => row);
    const closed = this.bases.filter((_, at) => (this.bases[at + 1] ?? Infinity) <= before);
    const newest = new Map(closed.flatMap(rowsOf).map(([offset, key]) => [key, offset]));
    const stays = ([offset, key, value]: Row) =>
      newest.get(key) === offset && (value !== null || offset >= (this.saved?.offset ?? Infinity));
    for (const base of closed) this.rewrite(base, rowsOf(base).filter(stays));
  }
}

export function openLog(start: Start): Log {
  return new FooterLog(start);
}
