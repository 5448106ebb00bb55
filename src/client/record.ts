import { LogError } from "../common/errors.ts";
import type { Frame, ProducerStamp } from "../common/frame.ts";
import { MAX_BATCH_BYTES, MAX_BATCH_RECORDS, MAX_RECORD_BYTES } from "../common/limits.ts";
import { frameBatch } from "../wire/frame-records.ts";
import {
  type BatchRecord,
  encodeRecordBatch,
  type RecordHeader,
  recordSize,
} from "../wire/record-batch.ts";

/** A record of the log. */
export interface LogRecord<V = Uint8Array> {
  readonly offset: number;
  readonly term: number;
  /** Raft index of the entry that holds it. */
  readonly index: number;
  /** Milliseconds since 1970, chosen by the leader; never less than that of the record before. */
  readonly timestamp: number;
  /** A string where the bytes are UTF-8, else the bytes; `null`: none. */
  readonly key: string | Uint8Array | null;
  /** `null`: a tombstone. */
  readonly value: V | null;
  /** If two headers have the same name, the last one. Values are read as UTF-8. */
  readonly headers: ReadonlyMap<string, string>;
  /** The producer that appended it, if any; `sequence` is this record's own. */
  readonly producer: ProducerStamp | undefined;
}

/** A record to append. */
export interface AppendInput<V = string | Uint8Array> {
  readonly key?: string | Uint8Array | undefined;
  /** `null`: a tombstone, which deletes the key where the log is compacted. */
  readonly value: V | null;
  readonly headers?: { readonly [name: string]: string } | undefined;
}

const NO_HEADERS: ReadonlyMap<string, string> = new Map();
const NO_WIRE_HEADERS: readonly RecordHeader[] = [];

/**
 * The bytes of a batch. Nothing else keeps the records: many that wait for their acknowledgement
 * would burden V8.
 * @throws LogError INVALID_ARGUMENT | RECORD_TOO_LARGE
 */
export function encodeInputs<V>(inputs: readonly AppendInput<V>[], codec: Codec<V>): Uint8Array {
  if (inputs.length === 0 || inputs.length > MAX_BATCH_RECORDS)
    throw new LogError("INVALID_ARGUMENT", `a batch of ${inputs.length} records`, {
      hint: `a batch has 1 to ${MAX_BATCH_RECORDS} records`,
    });
  const records = inputs.map((input) => toBatchRecord(input, codec));
  records.forEach(checkRecord);
  const payload = encodeRecordBatch(records);
  if (payload.length > MAX_BATCH_BYTES) throw batchTooLarge(payload.length);
  return payload;
}

function checkRecord(record: BatchRecord, position: number): void {
  const size = recordSize(record);
  if (size <= MAX_RECORD_BYTES) return;
  const which = position === 0 ? "the record" : `record ${position + 1} of the batch`;
  throw new LogError(
    "RECORD_TOO_LARGE",
    `${which} has ${size} bytes with key and headers; the limit is ${MAX_RECORD_BYTES}`,
    { hint: "store the large value elsewhere and append its name" },
  );
}

function batchTooLarge(bytes: number): LogError {
  return new LogError(
    "RECORD_TOO_LARGE",
    `the batch has ${bytes} bytes; the limit is ${MAX_BATCH_BYTES}`,
    { hint: "append fewer records in one batch" },
  );
}

/** @throws LogError INVALID_ARGUMENT when the value or the key cannot be turned into bytes */
export function toBatchRecord<V>(input: AppendInput<V>, codec: Codec<V>): BatchRecord {
  const value = input.value === null ? undefined : encode(input.value, codec);
  if (value !== undefined && !(value instanceof Uint8Array))
    throw new LogError("INVALID_ARGUMENT", "the value is neither a string nor bytes", {
      hint: "give the producer a codec: codecs.json(), codecs.text, or your own",
    });
  return { key: keyBytes(input.key), value, headers: wireHeaders(input.headers) };
}

function encode<V>(value: V, codec: Codec<V>): Uint8Array {
  try {
    return codec.encode(value);
  } catch (cause) {
    const message = `the codec cannot encode the value: ${reasonOf(cause)}`;
    throw new LogError("INVALID_ARGUMENT", message, { cause });
  }
}

/** @throws LogError INVALID_ARGUMENT when the codec cannot read the value */
export function decode<V>(value: Uint8Array, codec: Codec<V>, offset: number): V {
  try {
    return codec.decode(value);
  } catch (cause) {
    const message = `the codec cannot decode the value at offset ${offset}: ${reasonOf(cause)}`;
    throw new LogError("INVALID_ARGUMENT", message, {
      cause,
      hint: "read it with the codec it was written with, or with codecs.bytes",
    });
  }
}

function reasonOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}

function keyBytes(key: string | Uint8Array | undefined): Uint8Array | undefined {
  if (key === undefined || key instanceof Uint8Array) return key;
  if (typeof key === "string") return Buffer.from(key);
  throw new LogError("INVALID_ARGUMENT", "a key is a string or bytes");
}

function wireHeaders(headers: AppendInput["headers"]): readonly RecordHeader[] {
  if (headers === undefined) return NO_WIRE_HEADERS;
  return Object.entries(headers).map(([name, value]) => ({ name, value: Buffer.from(value) }));
}

/**
 * Adds the records of a data frame with offsets from `from` to before `to`. Their bytes are views
 * of the message. If a record cannot be read, those before it have been added.
 * @throws LogError CORRUPT when the frame's count and its batch disagree; the codec's errors
 */
export function addRecords<V>(
  records: LogRecord<V>[],
  frame: Frame,
  { from, to }: { readonly from: number; readonly to: number },
  codec: Codec<V>,
): void {
  const { header } = frame;
  const batch = frameBatch(frame);
  const skip = Math.max(0, from - header.baseOffset);
  const end = Math.min(batch.length, to - header.baseOffset);
  for (let i = skip; i < end; i++) {
    const { key, value, headers } = batch[i] as BatchRecord;
    const { producer } = header;
    records.push({
      offset: header.baseOffset + i,
      term: header.term,
      index: header.index,
      timestamp: header.timestamp,
      key: key === undefined ? null : readKey(key),
      value: value === undefined ? null : decode(value, codec, header.baseOffset + i),
      headers: headers.length === 0 ? NO_HEADERS : readHeaders(headers),
      producer: producer === undefined ? undefined : advance(producer, i),
    });
  }
}

function advance(producer: ProducerStamp, by: number): ProducerStamp {
  return by === 0 ? producer : { ...producer, sequence: producer.sequence + by };
}

function readKey(key: Uint8Array): string | Uint8Array {
  const text = utf8(key);
  // Invalid bytes become U+FFFD, which is also a valid character.
  return text.includes("\uFFFD") && Buffer.compare(Buffer.from(text), key) !== 0 ? key : text;
}

function readHeaders(headers: readonly RecordHeader[]): ReadonlyMap<string, string> {
  return new Map(headers.map(({ name, value }) => [name, utf8(value)]));
}

function utf8(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

/** Turns values into bytes and back. The reader gets an error that `decode` throws. */
export interface Codec<T> {
  encode(value: T): Uint8Array;
  decode(bytes: Uint8Array): T;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

const text: Codec<string> = {
  encode: (value) => encoder.encode(value),
  decode: (bytes) => decoder.decode(bytes),
};

const bytes: Codec<Uint8Array> = {
  encode: (value) => value,
  decode: (value) => value,
};

/** For producers without a codec. */
export const plainValues: Codec<string | Uint8Array> = {
  encode: (value) => (typeof value === "string" ? encoder.encode(value) : value),
  decode: (value) => value,
};

/** Codecs for values: `json` for objects, `text` for UTF-8 strings, `bytes` for bytes. */
export const codecs = {
  json: <T>(): Codec<T> => ({
    encode: (value) => encoder.encode(JSON.stringify(value)),
    decode: (encoded) => JSON.parse(decoder.decode(encoded)) as T,
  }),
  text,
  bytes,
} as const;
