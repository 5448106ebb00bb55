import { isUtf8 } from "node:buffer";
import type { ProducerStamp } from "../common/frame.ts";
import type { BatchRecord } from "./record-batch.ts";

/** Records as lines of text: what the command line and HTTP read and write. */

/** Bytes in JSON: a text if they are UTF-8. */
type JsonBytes = string | { readonly base64: string };

/** A record with what its JSON shows. */
interface PrintedRecord {
  readonly offset: number;
  readonly term: number;
  readonly index: number;
  readonly timestamp: number;
  readonly key: string | Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: ReadonlyMap<string, string>;
  readonly producer: ProducerStamp | undefined;
}

/** A record as a JSON object. Its names are stable. */
export function recordJson(record: PrintedRecord) {
  const { offset, term, index, timestamp, key, value, headers, producer } = record;
  return {
    offset,
    term,
    index,
    timestamp,
    key: key === null || typeof key === "string" ? key : bytesJson(key),
    value: value === null ? null : bytesJson(value),
    // Absent in JSON when they are undefined.
    headers: headers.size === 0 ? undefined : Object.fromEntries(headers),
    producer,
  };
}

export function bytesJson(bytes: Uint8Array): JsonBytes {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return isUtf8(bytes) ? buffer.toString() : { base64: buffer.toString("base64") };
}

/** A record to append. Without a value it is a tombstone. */
export interface RecordInput {
  readonly key: Buffer | undefined;
  readonly value: Buffer | undefined;
  readonly headers: ReadonlyMap<string, string> | undefined;
}

const NO_HEADERS: BatchRecord["headers"] = [];

export function batchRecordOf({ key, value, headers }: RecordInput): BatchRecord {
  if (headers === undefined) return { key, value, headers: NO_HEADERS };
  const written = [...headers].map(([name, text]) => ({
    name,
    value: Buffer.from(text),
  }));
  return { key, value, headers: written };
}

/** Where to begin to read. */
export type ReadFrom =
  | "start"
  | "end"
  | { readonly offset: number }
  | { readonly last: number }
  | { readonly timestamp: number };

/** A smaller time is in seconds: as milliseconds it would be in the first months of 1970. */
const LEAST_MS = 1e10;

/**
 * Reads `start`, `end`, `N`, `-N`, `@time` (ISO, or a Unix time in s or ms).
 * @returns undefined when the text is none of them
 */
export function readFromIn(text: string): ReadFrom | undefined {
  if (text === "start" || text === "end") return text;
  const [, sign, digits] = /^([@-]?)(\d+)$/.exec(text) ?? [];
  const number = Number(digits);
  if (Number.isSafeInteger(number)) {
    if (sign === "@") return { timestamp: number < LEAST_MS ? number * 1000 : number };
    if (sign === "") return { offset: number };
    return number === 0 ? "end" : { last: number };
  }
  const timestamp = /^@\d{4}-/.test(text) ? Date.parse(text.slice(1)) : Number.NaN;
  return timestamp >= 0 && !hasImpossibleDay(text) ? { timestamp } : undefined;
}

/** `Date.parse` takes 31 February for a day in March. */
function hasImpossibleDay(text: string): boolean {
  const [, year, month, day] = (/^@(\d{4})-(\d\d?)-(\d\d?)/.exec(text) ?? []).map(Number);
  if (year === undefined || month === undefined) return false;
  return new Date(Date.UTC(year, month - 1, day)).getUTCDate() !== day;
}

/** Whether the bytes are the start of a gzip file. */
export function beginsLikeGzip(bytes: Buffer): boolean {
  return bytes.toString("hex", 0, 3) === "1f8b08";
}

/** The same stream, whose first chunk has at least `bytes` bytes, or all that there are. */
export async function* withHead(
  chunks: AsyncIterable<Buffer>,
  bytes: number,
): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const joined: Buffer = head === undefined ? chunk : Buffer.concat([head, chunk]);
    head = head !== undefined && joined.length < bytes ? joined : undefined;
    if (head === undefined) yield joined;
  }
  if (head !== undefined) yield head;
}

const NEWLINE = 0x0a;
/** A line that arrives in more pieces is copied: a piece of one byte takes hundreds in memory. */
const MAX_SMALL_PARTS = 1024;

/** Splits a stream of bytes at `\n`, or at another byte. */
export class LineSplitter {
  readonly #maxBytes: number;
  readonly #tooLong: (lineNumber: number) => void;
  readonly #delimiter: number | "none";
  #parts: Buffer[] = [];
  /** How many of the first parts are made of many. */
  #joined = 0;
  #bytes = 0;
  #isTooLong = false;
  #lineNumber = 1;

  /**
   * Lines of more than `maxBytes` are skipped. `tooLong` is called once for each, before all of it
   * has arrived; it may throw. Without a delimiter the whole stream is one line.
   */
  constructor(
    maxBytes: number,
    tooLong: (lineNumber: number) => void,
    delimiter: number | "none" = NEWLINE,
  ) {
    this.#maxBytes = maxBytes;
    this.#tooLong = tooLong;
    this.#delimiter = delimiter;
  }

  /** The lines that `chunk` completes, without delimiters. */
  *split(chunk: Buffer): Generator<Buffer> {
    let start = 0;
    for (;;) {
      const end = this.#delimiter === "none" ? -1 : chunk.indexOf(this.#delimiter, start);
      this.#keep(chunk.subarray(start, end === -1 ? chunk.length : end));
      if (end === -1) return;
      const line = this.#complete();
      if (line !== undefined) yield line;
      start = end + 1;
    }
  }

  /** The bytes after the last delimiter, if there are any. */
  rest(): Buffer | undefined {
    return this.#bytes === 0 ? undefined : this.#complete();
  }

  #keep(part: Buffer): void {
    if (this.#isTooLong) return;
    this.#parts.push(part);
    this.#bytes += part.length;
    if (this.#parts.length - this.#joined >= MAX_SMALL_PARTS)
      this.#parts.push(Buffer.concat(this.#parts.splice(this.#joined++)));
    if (this.#bytes <= this.#maxBytes) return;
    this.#parts = [];
    this.#isTooLong = true;
    this.#tooLong(this.#lineNumber);
  }

  #complete(): Buffer | undefined {
    const parts = this.#parts;
    const isWhole = !this.#isTooLong;
    this.#parts = [];
    this.#joined = 0;
    this.#bytes = 0;
    this.#isTooLong = false;
    this.#lineNumber++;
    if (isWhole) return parts.length === 1 ? parts[0] : Buffer.concat(parts);
    return undefined;
  }
}
