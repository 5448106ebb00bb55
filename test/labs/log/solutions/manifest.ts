// This solution has lines of text in numbered files, and never renames. Two files take turns to
// hold a manifest with the segments, their sparse indexes and the snapshot.
import type { Log, LogRecord, Snapshot, Start } from "../../../../src/labs/log/starter.ts";

type Row = [offset: number, key: string, value: string | null];

interface Segment {
  file: string;
  base: number;
  /** The offset and position of every sixteenth row. */
  marks: [number, number][];
}

interface Manifest {
  version: number;
  segments: Segment[];
  snapshot?: Snapshot | undefined;
}

const bytesOf = (text: string) => new TextEncoder().encode(text);

class ManifestLog implements Log {
  disk: Start["disk"];
  segmentBytes: number;
  crc32: Start["crc32"];
  manifest: Manifest;
  tail: Row[] = [];
  size = 0;

  constructor(start: Start) {
    this.disk = start.disk;
    this.segmentBytes = start.segmentBytes;
    this.crc32 = start.crc32;
    const slots = this.disk.list().filter((file) => file.startsWith("manifest"));
    for (const file of slots) this.disk.sync(file);
    this.disk.syncDirectory();
    const found = slots
      .flatMap((file) => this.parse<Manifest>(file))
      .sort((a, b) => b.version - a.version);
    this.manifest = found[0] ?? { version: 0, segments: [] };
    if (found.length === 0) this.commit([this.create(0, [])]);
    else this.load();
    this.disk.truncate(this.last().file, this.size);
    this.disk.sync(this.last().file);
  }

  lineOf = (content: unknown): string => {
    const json = JSON.stringify(content);
    return `${this.crc32(bytesOf(json))} ${json}\n`;
  };

  parse<Content>(file: string, from = 0, to = this.disk.size(file)): Content[] {
    const lines = new TextDecoder().decode(this.disk.read(file, from, to - from)).split("\n");
    const contents: Content[] = [];
    for (const line of lines.slice(0, -1)) {
      const json = line.slice(line.indexOf(" ") + 1);
      if (json === "" || line !== `${this.crc32(bytesOf(json))} ${json}`) break;
      contents.push(JSON.parse(json));
    }
    return contents;
  }

  fill(file: string, text: string) {
    this.disk.write(file, 0, bytesOf(text));
    this.disk.truncate(file, bytesOf(text).length);
    this.disk.sync(file);
    this.disk.syncDirectory();
  }

  marksOf(rows: Row[]): Segment["marks"] {
    let position = 0;
    const all = rows.map((row): [number, number] => {
      const start = position;
      position += bytesOf(this.lineOf(row)).length;
      return [row[0], start];
    });
    return all.filter((_, at) => at % 16 === 0);
  }

  create(base: number, rows: Row[]): Segment {
    const file = `data-${this.manifest.version}-${base}`;
    this.fill(file, rows.map(this.lineOf).join(""));
    return { file, base, marks: this.marksOf(rows) };
  }

  commit(segments: Segment[], snapshot = this.manifest.snapshot) {
    this.manifest = { version: this.manifest.version + 1, segments, snapshot };
    this.fill(`manifest-${this.manifest.version % 2}`, this.lineOf(this.manifest));
    this.load();
  }

  load() {
    const used = new Set(this.manifest.segments.map(({ file }) => file));
    for (const file of this.disk.list()) {
      if (file.startsWith("data") && !used.has(file)) this.disk.remove(file);
    }
    this.tail = this.parse<Row>(this.last().file);
    this.size = bytesOf(this.tail.map(this.lineOf).join("")).length;
  }

  last = () => this.manifest.segments.at(-1)!;
  nextOffset = () => this.last().base + this.tail.length;
  endOf = (at: number) => this.manifest.segments[at + 1]?.base ?? Infinity;

  firstOffset = () => this.manifest.segments[0]!.base;
  snapshot = () => this.manifest.snapshot;

  append(records: LogRecord[]) {
    if (this.size >= this.segmentBytes) {
      this.last().marks = this.marksOf(this.tail);
      this.commit([...this.manifest.segments, this.create(this.nextOffset(), [])]);
    }
    const rows = records.map(({ key, value }, at): Row => [this.nextOffset() + at, key, value]);
    const bytes = bytesOf(rows.map(this.lineOf).join(""));
    this.disk.write(this.last().file, this.size, bytes);
    this.disk.sync(this.last().file);
    this.size += bytes.length;
    this.tail.push(...rows);
  }

  read(wanted: number) {
    const segment = this.manifest.segments.findLast(({ base }) => base <= wanted);
    if (segment === undefined) return undefined;
    const { file, marks } = segment;
    const at = marks.findLastIndex(([offset]) => offset <= wanted);
    const rows =
      segment === this.last()
        ? this.tail
        : this.parse<Row>(file, marks[at]?.[1], marks[at + 1]?.[1]);
    const row = rows.find(([offset]) => offset === wanted);
    return row && { key: row[1], value: row[2] };
  }

  truncateFrom(end: number) {
    const kept = this.manifest.segments.filter(({ base }) => base <= end);
    const { base, file } = kept.pop()!;
    this.commit([...kept, this.create(base, this.parse<Row>(file).slice(0, end - base))]);
  }

  saveSnapshot(offset: number, state: string) {
    const kept = this.manifest.segments.filter((_, at) => this.endOf(at) > offset);
    this.commit(offset >= this.nextOffset() ? [this.create(offset, [])] : kept, { offset, state });
  }

  compact(before: number) {
    const count = this.manifest.segments.findIndex((_, at) => this.endOf(at) > before);
    if (count === 0) return;
    const rows = this.manifest.segments
      .slice(0, count)
      .flatMap(({ file }) => this.parse<Row>(file));
    const newest = new Map(rows.map((row) => [row[1], row]));
    const covered = this.manifest.snapshot?.offset ?? Infinity;
    const kept = rows.filter(
      (row) => newest.get(row[1]) === row && (row[2] !== null || row[0] >= covered),
    );
    this.commit([
      this.create(this.manifest.segments[0]!.base, kept),
      ...this.manifest.segments.slice(count),
    ]);
  }
}

export function openLog(start: Start): Log {
  return new ManifestLog(start);
}
