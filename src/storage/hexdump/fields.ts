import { ENTRY_TYPES, viewOf } from "../../common/frame.ts";
import type { SegmentStart } from "../log/index-entry.ts";
import { type Footer, FOOTER_TRAILER_BYTES } from "../log/sealed-segment.ts";

/** One field of a binary structure. */
export interface Field {
  readonly name: string;
  /** The position of the first byte, counted from the start of the structure. */
  readonly at: number;
  readonly length: number;
  /** Reads the field's value and formats it as text. */
  readonly read: (view: DataView, at: number) => string;
}

/** A field with its bytes and its place in a file. */
export interface ReadField {
  readonly name: string;
  /** The position of the first byte, counted from the start of the file. */
  readonly position: number;
  readonly bytes: Uint8Array;
  readonly value: string;
}

const TWO_32 = 0x1_0000_0000n;

/** Reads a little-endian number of one to eight bytes. A bigint keeps large values exact. */
function unsigned(view: DataView, at: number, length: number): bigint {
  let value = 0n;
  for (let byte = length - 1; byte >= 0; byte--) {
    value = (value << 8n) | BigInt(view.getUint8(at + byte));
  }
  return value;
}

function number(name: string, at: number, length: 1 | 2 | 3 | 4 | 5 | 8): Field {
  return { name, at, length, read: (view, from) => String(unsigned(view, from, length)) };
}

/** Describes a checksum or chain field, shown as eight hexadecimal digits as in `dump`. */
function sum(name: string, at: number): Field {
  const read = (view: DataView, from: number) =>
    view.getUint32(from, true).toString(16).padStart(8, "0");
  return { name, at, length: 4, read };
}

/** Describes a timestamp field, in milliseconds since 1970. */
function time(name: string, at: number): Field {
  const read = (view: DataView, from: number) => {
    const ms = unsigned(view, from, 8);
    const readable = ms < 8_000n * TWO_32 ? new Date(Number(ms)).toISOString() : "no time";
    return `${ms} (${readable})`;
  };
  return { name, at, length: 8, read };
}

/** Describes a field with the ASCII text that identifies the structure. */
function magic(at: number, name = "magic"): Field {
  const read = (view: DataView, from: number) =>
    JSON.stringify(Buffer.from(view.buffer, view.byteOffset + from, 8).toString("latin1"));
  return { name, at, length: 8, read };
}

/** Describes a field that is relative to `base`. It shows the stored and the absolute value. */
function relative(
  name: string,
  at: number,
  length: 4 | 5,
  base: number | undefined,
  what: string,
): Field {
  const read = (view: DataView, from: number) => {
    const value = unsigned(view, from, length);
    return base === undefined ? String(value) : `${value} (${what} ${value + BigInt(base)})`;
  };
  return { name, at, length, read };
}

/** Reads the fields that `bytes` contain completely; `position` is their place in the file. */
export function readFields(
  bytes: Uint8Array,
  position: number,
  fields: readonly Field[],
): readonly ReadField[] {
  const view = viewOf(bytes);
  return fields
    .filter(({ at, length }) => at + length <= bytes.length)
    .map(({ name, at, length, read }) => ({
      name,
      position: position + at,
      bytes: bytes.subarray(at, at + length),
      value: read(view, at),
    }));
}

/** The fields of the 88-byte frame header. See `docs/internals/formats.md`. */
export const FRAME_FIELDS: readonly Field[] = [
  number("version", 0, 1),
  { name: "type", at: 1, length: 1, read: typeText },
  number("flags", 2, 2),
  number("payloadLength", 4, 4),
  number("index", 8, 8),
  number("term", 16, 8),
  number("baseOffset", 24, 8),
  number("segmentFirstIndex", 32, 8),
  time("timestamp", 40),
  number("recordCount", 48, 4),
  number("producerEpoch", 52, 4),
  number("producerId", 56, 8),
  number("producerSequence", 64, 8),
  sum("chain", 72),
  sum("payloadCrc", 76),
  sum("headerCrc", 80),
  number("reserved", 84, 4),
];

function typeText(view: DataView, at: number): string {
  const value = view.getUint8(at);
  return `${value} (${ENTRY_TYPES[value - 1] ?? "unknown"})`;
}

/** The first 48 bytes of an `.index` file. */
export const INDEX_HEADER_FIELDS: readonly Field[] = [
  magic(0),
  number("version", 8, 4),
  number("rowBytes", 12, 4),
  number("baseOffset", 16, 8),
  number("firstIndex", 24, 8),
  number("prevTerm", 32, 8),
  sum("prevChain", 40),
  sum("crc", 44),
];

/**
 * Returns the fields of an index entry. If `start` is undefined, relative values are shown without
 * their absolute value.
 */
export function indexEntryFields(start: SegmentStart | undefined): readonly Field[] {
  return [
    relative("index", 0, 4, start?.firstIndex, "entry"),
    number("position", 4, 4),
    number("length", 8, 4),
    sum("chain", 12),
    relative("offset", 16, 5, start?.baseOffset, "offset"),
    number("recordCount", 21, 3),
    number("term", 24, 8),
    time("timestamp", 32),
    { name: "commitLag", at: 40, length: 4, read: lagText(start) },
    sum("crc", 44),
  ];
}

function lagText(start: SegmentStart | undefined) {
  return (view: DataView, at: number): string => {
    const lag = view.getInt32(at, true);
    if (start === undefined) return String(lag);
    // The index entry begins with its index; the known commit was `lag` entries before it.
    const index = start.firstIndex + view.getUint32(at - 40, true);
    return `${lag} (knew commit ${index - lag})`;
  };
}

const FIXED: readonly Field[] = [
  magic(0),
  number("version", 8, 4),
  number("blockBytes", 12, 4),
  number("baseOffset", 16, 8),
  number("nextOffset", 24, 8),
  number("firstIndex", 32, 8),
  number("lastIndex", 40, 8),
  number("firstTerm", 48, 8),
  number("lastTerm", 56, 8),
  time("firstTimestamp", 64),
  time("lastTimestamp", 72),
  number("prevTerm", 80, 8),
  sum("prevChain", 88),
  sum("lastChain", 92),
  number("frameBytes", 96, 8),
  number("runs", 104, 4),
  number("nonData", 108, 4),
  number("blocks", 112, 4),
  number("reserved", 116, 4),
  ...sha256Fields(120),
];
const FIXED_BYTES = 152;

/** Returns the fields of a segment's footer: the fixed fields, three lists and the trailer. */
export function footerFields(footer: Footer): readonly Field[] {
  const fields = [...FIXED];
  let at = FIXED_BYTES;

  for (const run of footer.runs.keys()) {
    fields.push(number(`runs[${run}].term`, at, 8), number(`runs[${run}].count`, at + 8, 8));
    at += 16;
  }

  for (const entry of footer.nonData.keys()) {
    const name = `nonData[${entry}]`;
    fields.push(relative(`${name}.index`, at, 4, footer.firstIndex, "entry"));
    fields.push(number(`${name}.position`, at + 4, 4));
    at += 8;
  }

  for (const block of footer.blockCrcs.keys()) {
    fields.push(sum(`blocks[${block}].crc`, at));
    at += 4;
  }

  fields.push(number("length", at, 4), sum("crc", at + 4));
  fields.push(magic(at + FOOTER_TRAILER_BYTES - 8));
  return fields;
}

/** The first 56 bytes of a checkpoint; its state and 32 bytes of SHA-256 follow. */
export const CHECKPOINT_FIELDS: readonly Field[] = [
  magic(0),
  number("version", 8, 4),
  number("stateLength", 12, 4),
  number("lastIndex", 16, 8),
  number("lastTerm", 24, 8),
  number("nextOffset", 32, 8),
  time("timestamp", 40),
  sum("chain", 48),
  number("zero", 52, 4),
];

/** The first 16 bytes of a manifest; its body and 32 bytes of SHA-256 follow. */
export const MANIFEST_FIELDS: readonly Field[] = [
  magic(0),
  number("version", 8, 4),
  number("bodyLength", 12, 4),
];

/** Describes a SHA-256 hash as four fields, so that each line shows eight bytes. */
export function sha256Fields(from: number): readonly Field[] {
  return [0, 1, 2, 3].map((part): Field => {
    const name = `sha256[${8 * part}]`;
    return { name, at: from + 8 * part, length: 8, read: () => "" };
  });
}

/** One index entry of a compacted file. */
export const COMPACTED_INDEX_ENTRY_FIELDS: readonly Field[] = [
  number("offset", 0, 8),
  time("timestamp", 8),
  number("position", 16, 4),
  sum("prevChain", 20),
  number("number", 24, 4),
  sum("crc", 28),
];

/** The fields of the footer of a compacted file. */
export const COMPACTED_FOOTER_FIELDS: readonly Field[] = [
  magic(0),
  number("version", 8, 4),
  number("rowBytes", 12, 4),
  number("baseOffset", 16, 8),
  number("nextOffset", 24, 8),
  number("firstIndex", 32, 8),
  number("lastIndex", 40, 8),
  time("firstTimestamp", 48),
  time("lastTimestamp", 56),
  number("records", 64, 8),
  number("frameBytes", 72, 8),
  number("rows", 80, 4),
  sum("lastChain", 84),
  ...sha256Fields(88),
  sum("crc", 120),
  magic(124),
];
