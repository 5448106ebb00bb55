import { isUtf8 } from "node:buffer";
import { LogError } from "../common/errors.ts";
import type { ProducerStamp } from "../common/frame.ts";
import { type BatchRecord, hasLoneSurrogate } from "./record-batch.ts";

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
  readonly headers: Readonly<Record<string, string>> | undefined;
}

/**
 * Reads what {@link recordJson} makes of a record; ignores other fields. `name` is for the error:
 * `line 3`.
 * @throws LogError INVALID_ARGUMENT
 */
export function parseRecordJson(text: string, name: string): RecordInput {
  const refuse = (fault: string) =>
    new LogError("INVALID_ARGUMENT", `${name} ${fault}`, {
      hint: 'such as {"key":"o-1","value":"42"}, or what `balsa tail -w ndjson` prints',
    });
  const wellFormed = (field: string, string: string): string => {
    if (hasLoneSurrogate(string)) throw refuse(`has half of a surrogate pair in a ${field}`);
    return string;
  };
  const bytesIn = (field: string, json: unknown): Buffer | undefined => {
    if (json === undefined || json === null) return undefined;
    if (typeof json === "string") return Buffer.from(wellFormed(field, json));
    const { base64 } = json as { readonly base64?: unknown };
    if (typeof base64 === "string" && BASE64.test(base64)) return Buffer.from(base64, "base64");
    throw refuse(`has a ${field} that is neither a text nor {"base64":"…"}`);
  };
  let record: Partial<Record<string, unknown>>;
  try {
    record = Object(JSON.parse(text)) as typeof record;
  } catch {
    throw refuse("is not JSON");
  }
  const { key, value, headers } = record;
  if (value === undefined) throw refuse("has no value");
  if (typeof (headers ?? {}) !== "object" || Array.isArray(headers))
    throw refuse("has headers that are no object");
  const texts = Object.values(Object(headers) as object);
  if (!texts.every((header) => typeof header === "string"))
    throw refuse("has a header that is no text");
  for (const part of [...Object.keys(Object(headers) as object), ...texts])
    wellFormed("header", part);
  return {
    key: bytesIn("key", key),
    value: bytesIn("value", value),
    headers: texts.length === 0 ? undefined : (headers as RecordInput["headers"]),
  };
}

/** A decoder skips other characters, and stops at the first `=`. */
const BASE64 = /^[\w+/\s-]*(=\s*){0,2}$/;

const NO_HEADERS: BatchRecord["headers"] = [];

export function batchRecordOf({ key, value, headers }: RecordInput): BatchRecord {
  if (headers === undefined) return { key, value, headers: NO_HEADERS };
  const written = Object.entries(headers).map(([name, text]) => ({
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
  return timestamp >= 0 ? { timestamp } : undefined;
}

const NEWLINE = 0x0a;

/** Splits a stream of bytes at `\n`, or at another byte. */
export class LineSplitter {
  readonly #maxBytes: number;
  readonly #tooLong: (lineNumber: number) => void;
  readonly #delimiter: number | "none";
  #parts: Buffer[] = [];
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
    if (this.#bytes <= this.#maxBytes) return;
    this.#parts = [];
    this.#isTooLong = true;
    this.#tooLong(this.#lineNumber);
  }

  #complete(): Buffer | undefined {
    const parts = this.#parts;
    const isWhole = !this.#isTooLong;
    this.#parts = [];
    this.#bytes = 0;
    this.#isTooLong = false;
    this.#lineNumber++;
    if (isWhole) return parts.length === 1 ? parts[0] : Buffer.concat(parts);
    return undefined;
  }
}
