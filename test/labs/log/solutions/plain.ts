// This solution has binary frames, and a dense index file beside each closed segment.
import type { Disk, Log, LogRecord, Snapshot, Start } from "../../../../src/labs/log/starter.ts";

/** A checksum, the offset, the key's length, and the value's length plus one or else 0. */
const HEADER = 16;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

interface Frame extends LogRecord {
  offset: number;
  position: number;
  end: number;
}

const viewOf = (bytes: Uint8Array) => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

function joined(pieces: Uint8Array[]): Uint8Array {
  const all = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    all.set(piece, at);
    at += piece.length;
  }
  return all;
}

class PlainLog implements Log {
  disk: Disk;
  segmentBytes: number;
  crc32: Start["crc32"];
  /** The first offset of each segment. */
  bases: number[];
  /** The positions of the records in the last segment, and its size. */
  positions: number[] = [];
  size = 0;
  saved: Snapshot | undefined;

  constructor({ disk, segmentBytes, crc32 }: Start) {
    this.disk = disk;
    this.segmentBytes = segmentBytes;
    this.crc32 = crc32;
    disk.syncDirectory();
    const names = disk.list();
    if (names.includes("temporary")) disk.remove("temporary");
    this.bases = names.filter((name) => name.endsWith(".log")).map((name) => parseInt(name));
    this.bases.sort((a, b) => a - b);
    if (this.bases.length === 0) this.begin(0);
    else this.recover();
    if (names.includes("snapshot")) {
      this.saved = JSON.parse(decoder.decode(disk.read("snapshot", 0, disk.size("snapshot"))));
    }
    this.dropCovered();
    for (const base of this.bases.slice(0, -1)) {
      if (!names.includes(`${base}.index`)) this.writeIndex(base);
    }
  }

  get base(): number {
    return this.bases.at(-1)!;
  }

  get active(): string {
    return `${this.base}.log`;
  }

  encode(offset: number, { key, value }: LogRecord): Uint8Array {
    const [keyBytes, valueBytes] = [encoder.encode(key), encoder.encode(value ?? "")];
    const frame = joined([new Uint8Array(HEADER), keyBytes, valueBytes]);
    const view = viewOf(frame);
    view.setUint32(4, offset);
    view.setUint32(8, keyBytes.length);
    view.setUint32(12, value === null ? 0 : valueBytes.length + 1);
    view.setUint32(0, this.crc32(frame.subarray(4)));
    return frame;
  }

  frameAt(base: number, position: number): Frame | undefined {
    const header = viewOf(this.disk.read(`${base}.log`, position, HEADER));
    if (header.byteLength < HEADER) return undefined;
    const [keyEnd, valueSize] = [HEADER + header.getUint32(8), header.getUint32(12)];
    const bytes = this.disk.read(`${base}.log`, position, keyEnd + Math.max(0, valueSize - 1));
    if (this.crc32(bytes.subarray(4)) !== header.getUint32(0)) return undefined;
    const key = decoder.decode(bytes.subarray(HEADER, keyEnd));
    const value = valueSize === 0 ? null : decoder.decode(bytes.subarray(keyEnd));
    return { key, value, offset: header.getUint32(4), position, end: position + bytes.length };
  }

  scan(base: number): Frame[] {
    const frames: Frame[] = [];
    for (let one = this.frameAt(base, 0); one; one = this.frameAt(base, one.end)) frames.push(one);
    return frames;
  }

  /** Keeps the whole frames of the last segment that are below `end`. */
  recover(end = Infinity) {
    const frames = this.scan(this.base).slice(0, end - this.base);
    this.positions = frames.map((frame) => frame.position);
    this.size = frames.at(-1)?.end ?? 0;
    this.disk.truncate(this.active, this.size);
    this.disk.sync(this.active);
  }

  begin(base: number) {
    this.bases.push(base);
    this.positions = [];
    this.size = 0;
    this.disk.write(this.active, 0, new Uint8Array());
    this.disk.syncDirectory();
  }

  replace(name: string, bytes: Uint8Array) {
    this.disk.write("temporary", 0, bytes);
    this.disk.sync("temporary");
    this.disk.rename("temporary", name);
    this.disk.syncDirectory();
  }

  /** A slot holds the position plus one, or 0 for a record that compaction has removed. */
  writeIndex(base: number) {
    const frames = this.scan(base);
    const slots = new Uint8Array(4 * ((frames.at(-1)?.offset ?? base) - base + 1));
    for (const one of frames) viewOf(slots).setUint32(4 * (one.offset - base), one.position + 1);
    this.replace(`${base}.index`, slots);
  }

  removeIndex(base: number) {
    if (this.disk.list().includes(`${base}.index`)) this.disk.remove(`${base}.index`);
  }

  removeSegment(base: number) {
    this.removeIndex(base);
    this.disk.remove(`${base}.log`);
  }

  append(records: LogRecord[]) {
    if (this.size >= this.segmentBytes) {
      this.writeIndex(this.base);
      this.begin(this.nextOffset());
    }
    const start = this.size;
    const frames = records.map((record) => {
      const frame = this.encode(this.nextOffset(), record);
      this.positions.push(this.size);
      this.size += frame.length;
      return frame;
    });
    this.disk.write(this.active, start, joined(frames));
    this.disk.sync(this.active);
  }

  positionOf(base: number, offset: number): number | undefined {
    if (base === this.base) return this.positions[offset - base];
    const slot = viewOf(this.disk.read(`${base}.index`, 4 * (offset - base), 4));
    return slot.byteLength < 4 || slot.getUint32(0) === 0 ? undefined : slot.getUint32(0) - 1;
  }

  read(offset: number): LogRecord | undefined {
    const base = this.bases.findLast((first) => first <= offset);
    if (base === undefined) return undefined;
    const position = this.positionOf(base, offset);
    return position === undefined ? undefined : this.frameAt(base, position);
  }

  nextOffset() {
    return this.base + this.positions.length;
  }

  firstOffset() {
    return this.bases[0]!;
  }

  truncateFrom(offset: number) {
    while (this.base > offset) {
      this.removeSegment(this.bases.pop()!);
      this.disk.syncDirectory();
    }
    this.recover(offset);
  }

  saveSnapshot(offset: number, state: string) {
    this.saved = { offset, state };
    this.replace("snapshot", encoder.encode(JSON.stringify(this.saved)));
    this.dropCovered();
  }

  dropCovered() {
    const covered = this.saved?.offset ?? 0;
    if (covered > this.nextOffset()) this.begin(covered);
    while (this.bases.length > 1 && this.bases[1]! <= covered) {
      this.removeSegment(this.bases.shift()!);
    }
  }

  snapshot() {
    return this.saved;
  }

  compact(before: number) {
    const newest = new Map<string, number>();
    for (const base of this.bases) {
      for (const { key, offset } of this.scan(base)) if (offset < before) newest.set(key, offset);
    }
    const isNeeded = ({ key, value, offset }: Frame) =>
      newest.get(key) === offset && (value !== null || offset >= (this.saved?.offset ?? Infinity));
    const closed = this.bases.filter((_, at) => (this.bases[at + 1] ?? Infinity) <= before);
    for (const base of closed) {
      const frames = this.scan(base);
      const kept = frames.filter(isNeeded);
      if (kept.length === frames.length) continue;
      this.removeIndex(base);
      this.disk.syncDirectory();
      this.replace(`${base}.log`, joined(kept.map((one) => this.encode(one.offset, one))));
      this.writeIndex(base);
    }
  }
}

export function openLog(start: Start): Log {
  return new PlainLog(start);
}
