import { LogError } from "../../common/errors.ts";
import {
  MAX_BATCH_BYTES,
  MAX_BATCH_RECORDS,
  MAX_RECORD_BYTES,
  MAX_RECORD_HEADERS,
} from "../../common/limits.ts";
import { RUN_AT_HEADER } from "../../common/run-at.ts";
import {
  type MalformedCode,
  ProtoReader,
  varintSize,
  writeBytes,
  writeVarint,
} from "../codecs/protobuf.ts";
import { asBuffer, readText, textSize, writeText } from "../codecs/short-text.ts";
import { readCreateTime, TIME_FIELD, zigzag } from "./create-time.ts";
import { tooManyHeaders } from "./header-limit.ts";

/**
 * A batch as bytes: `RecordBatch` of `log.proto` in protobuf's wire format, written by hand.
 *
 * ```
 * batch  = { 0a <length> record }            1 .. MAX_BATCH_RECORDS
 * record = [ 0a <length> key ] [ 12 <length> value ] { 1a <length> header } [ 20 createTime ]
 * header = 0a <length> name  [ 12 <length> value ]
 * ```
 *
 * An absent key or value has no bytes at all; an empty one has length 0.
 */
export interface RecordHeader {
  readonly name: string;
  readonly value: Uint8Array;
}

export interface BatchRecord<Headers = readonly RecordHeader[]> {
  readonly key: Uint8Array | undefined;
  /** Undefined for a tombstone. */
  readonly value: Uint8Array | undefined;
  readonly headers: Headers;
  readonly createTime?: number | undefined;
}

/** A header to encode. Its value may still be a text, which saves a buffer. */
export interface NewHeader {
  readonly name: string;
  readonly value: Uint8Array | string;
}

export type NewRecord = BatchRecord<readonly NewHeader[]>;

export const FIRST_FIELD = 0x0a;
export const SECOND_FIELD = 0x12;
export const THIRD_FIELD = 0x1a;

/** Stands for the size or position of a field that is not there. */
const ABSENT = -1;
const NO_HEADERS: readonly RecordHeader[] = [];
/**
 * The value of every header that has none, which only Kafka clients tell from an empty one. One
 * array is shared, because a batch may have two million such headers.
 */
export const NULL_HEADER_VALUE: Uint8Array = new Uint8Array(0);
const EMPTY_HEADER_VALUE: Uint8Array = Buffer.alloc(0);

function fieldSize(length: number): number {
  return 1 + varintSize(length) + length;
}

/** Returns the size of a header's value, or ABSENT. */
function valueSizeOf({ value }: NewHeader): number {
  if (typeof value === "string") return textSize(value);
  return value === NULL_HEADER_VALUE ? ABSENT : value.length;
}

function headerSize(nameSize: number, valueSize: number): number {
  return fieldSize(nameSize) + (valueSize === ABSENT ? 0 : fieldSize(valueSize));
}

/** Returns the size of the encoded record. A server accepts at most MAX_RECORD_BYTES. */
export function recordSize(record: NewRecord): number {
  let size = 0;
  if (record.key !== undefined) size += fieldSize(record.key.length);
  if (record.value !== undefined) size += fieldSize(record.value.length);
  for (const header of record.headers) {
    size += fieldSize(headerSize(textSize(header.name), valueSizeOf(header)));
  }
  if (record.createTime !== undefined) size += 1 + varintSize(zigzag(record.createTime));
  return size;
}

/**
 * Encodes a batch in one allocation. It does not check the limits.
 * @param sizes the {@link recordSize} of each record, if the caller has them already
 */
export function encodeRecordBatch(
  records: readonly NewRecord[],
  sizes: readonly number[] = records.map(recordSize),
): Buffer {
  let total = 0;
  for (const size of sizes) total += fieldSize(size);
  const bytes = Buffer.allocUnsafe(total);
  let at = 0;
  for (let i = 0; i < records.length; i++) {
    at = beginField(bytes, at, FIRST_FIELD, sizes[i] as number);
    at = writeRecord(bytes, at, records[i] as NewRecord);
  }
  return bytes;
}

/** Whether UTF-8 would store U+FFFD in the place of a character. */
export function hasLoneSurrogate(text: string): boolean {
  return /\p{Surrogate}/u.test(text);
}

function beginField(bytes: Buffer, at: number, tag: number, size: number): number {
  bytes[at] = tag;
  return writeVarint(bytes, at + 1, size);
}

function writeField(bytes: Buffer, at: number, tag: number, value: Uint8Array): number {
  return writeBytes(bytes, beginField(bytes, at, tag, value.length), value);
}

function writeHeader(bytes: Buffer, from: number, header: NewHeader): number {
  const { name, value } = header;
  const nameSize = textSize(name);
  const valueSize = valueSizeOf(header);
  let at = beginField(bytes, from, THIRD_FIELD, headerSize(nameSize, valueSize));
  at = writeText(bytes, beginField(bytes, at, FIRST_FIELD, nameSize), name, nameSize);
  if (valueSize === ABSENT) return at;
  if (typeof value !== "string") return writeField(bytes, at, SECOND_FIELD, value);
  return writeText(bytes, beginField(bytes, at, SECOND_FIELD, valueSize), value, valueSize);
}

function writeRecord(bytes: Buffer, from: number, record: NewRecord): number {
  let at = from;
  if (record.key !== undefined) at = writeField(bytes, at, FIRST_FIELD, record.key);
  if (record.value !== undefined) at = writeField(bytes, at, SECOND_FIELD, record.value);
  for (const header of record.headers) at = writeHeader(bytes, at, header);
  if (record.createTime === undefined) return at;
  bytes[at] = TIME_FIELD;
  return writeVarint(bytes, at + 1, zigzag(record.createTime));
}

/**
 * Decodes a batch. Keys and values are views of `batch`, not copies. All valid protobuf is
 * accepted: fields may come in any order, the last of two equal fields wins, and unknown fields are
 * skipped.
 * @throws LogError CORRUPT (or the given code) when the bytes are not a batch.
 */
export function decodeRecordBatch(
  batch: Uint8Array,
  code: MalformedCode = "CORRUPT",
): BatchRecord[] {
  return decodeBatchWith(batch, code, listHeaders);
}

/** Decodes like {@link decodeRecordBatch}, with the headers in the form that `convert` gives. */
export function decodeBatchWith<Headers>(
  batch: Uint8Array,
  code: MalformedCode,
  convert: (headers: EncodedHeaders) => Headers,
): BatchRecord<Headers>[] {
  const headers: EncodedHeaders = { bytes: asBuffer(batch), places: [], length: 0 };
  return readBatch(batch, code, (reader, end) => readRecord(reader, end, headers, convert));
}

/**
 * Decodes the records after the first `skip`, each only when it is asked for.
 * @throws LogError CORRUPT when the bytes are not a batch with enough records
 */
export function* iterateBatch(batch: Uint8Array, skip: number): Generator<BatchRecord> {
  const headers: EncodedHeaders = { bytes: asBuffer(batch), places: [], length: 0 };
  const reader = readerAfter(batch, skip);
  for (let end = enterRecord(reader); end !== ABSENT; end = enterRecord(reader)) {
    yield readRecord(reader, end, headers, listHeaders);
  }
}

/** Where the headers of one record are in a batch. The next record reuses this object. */
export interface EncodedHeaders {
  readonly bytes: Buffer;
  /** Four positions for each header: the start and end of its name, and those of its value. */
  readonly places: number[];
  length: number;
}

export function headerName({ bytes, places }: EncodedHeaders, i: number): string {
  return readText(bytes, places[4 * i] as number, places[4 * i + 1] as number);
}

export function headerText({ bytes, places }: EncodedHeaders, i: number): string {
  return readText(bytes, places[4 * i + 2] as number, places[4 * i + 3] as number);
}

export function listHeaders(headers: EncodedHeaders): readonly RecordHeader[] {
  if (headers.length === 0) return NO_HEADERS;
  const { bytes, places } = headers;
  const values = new ProtoReader(bytes, 0, bytes.length, "CORRUPT");
  const list: RecordHeader[] = [];
  for (let i = 0; i < headers.length; i++) {
    values.at = places[4 * i + 2] as number;
    const size = (places[4 * i + 3] as number) - values.at;
    const none = values.at === ABSENT ? NULL_HEADER_VALUE : EMPTY_HEADER_VALUE;
    const value = size === 0 ? none : values.viewOfNext(size);
    list.push({ name: headerName(headers, i), value });
  }
  return list;
}

/** Calls `read` for each record of a batch, with the position at which the record ends. */
function readBatch<T>(
  batch: Uint8Array,
  code: MalformedCode,
  read: (reader: ProtoReader, end: number) => T,
): T[] {
  const records: T[] = [];
  const reader = new ProtoReader(batch, 0, batch.length, code);
  for (let end = enterRecord(reader); end !== ABSENT; end = enterRecord(reader)) {
    if (records.length === MAX_BATCH_RECORDS) reader.fail("it has too many records");
    records.push(read(reader, end));
  }
  return records;
}

/** Moves to the first field of the next record. Returns where that record ends, or ABSENT. */
function enterRecord(reader: ProtoReader): number {
  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag === FIRST_FIELD) return reader.length() + reader.at;
    reader.skip(tag);
  }
  return ABSENT;
}

/** Returns a reader that has passed `count` records. That allocates nothing for them. */
function readerAfter(batch: Uint8Array, count: number): ProtoReader {
  const reader = new ProtoReader(batch, 0, batch.length, "CORRUPT");
  for (let left = count; left > 0; left--) {
    const end = enterRecord(reader);
    if (end === ABSENT) reader.fail("it has too few records");
    reader.at = end;
  }
  return reader;
}

function readRecord<Headers>(
  reader: ProtoReader,
  end: number,
  encoded: EncodedHeaders,
  convert: (headers: EncodedHeaders) => Headers,
): BatchRecord<Headers> {
  let key: Uint8Array | undefined;
  let value: Uint8Array | undefined;
  let createTime: number | undefined;
  encoded.length = 0;

  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === FIRST_FIELD) key = reader.view();
    else if (tag === SECOND_FIELD) value = reader.view();
    else if (tag === TIME_FIELD) createTime = readCreateTime(reader);
    else if (tag === THIRD_FIELD) {
      const length = reader.length();
      findHeader(reader, reader.at + length, encoded);
    } else reader.skip(tag);
  }

  if (reader.at !== end) reader.fail("a field runs over its record's end");
  const headers = convert(encoded);
  return createTime === undefined ? { key, value, headers } : { key, value, headers, createTime };
}

/**
 * Returns the producer's time of each record, or `absent` for a record that has none.
 * @throws LogError CORRUPT when the bytes are not a batch
 */
export function createTimesOf(batch: Uint8Array, absent: number): number[] {
  return readBatch(batch, "CORRUPT", (reader, end) => {
    let time: number | undefined;
    while (reader.at < end) {
      const tag = reader.tag();
      if (tag === TIME_FIELD) time = readCreateTime(reader);
      else reader.skip(tag);
    }
    return time ?? absent;
  });
}

/** Adds the places of the header that ends at `end`. */
function findHeader(reader: ProtoReader, end: number, headers: EncodedHeaders): void {
  const { places } = headers;
  const first = 4 * headers.length++;
  for (let i = first; i < first + 4; i++) places[i] = ABSENT;

  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === FIRST_FIELD || tag === SECOND_FIELD) {
      const length = reader.length();
      const place = tag === FIRST_FIELD ? first : first + 2;
      places[place] = reader.at;
      places[place + 1] = reader.at += length;
    } else reader.skip(tag);
  }
  if (reader.at !== end) reader.fail("a field runs over its header's end");
}

/**
 * Checks a batch that a server received and counts its records, without decoding it. It must hold
 * records and nothing else, every length must fit into the field around it, and all limits must be
 * kept. Then every reader can decode it, as long as it is in the log.
 * @throws LogError INVALID_ARGUMENT | RECORD_TOO_LARGE
 */
export function countRecords(bytes: Uint8Array, from = 0, to = bytes.length): number {
  return walkBatch(bytes, from, to, false);
}

/**
 * Counts the records of a client's batch like {@link countRecords}. It also checks the rules that
 * stored records may break: the limit of headers, and the range of `createTime`.
 */
export function countNewRecords(bytes: Uint8Array): number {
  return walkBatch(bytes, 0, bytes.length, true);
}

function walkBatch(bytes: Uint8Array, from: number, to: number, isNew: boolean): number {
  if (to - from > MAX_BATCH_BYTES) {
    throw new LogError(
      "RECORD_TOO_LARGE",
      `the batch has ${to - from} bytes; the limit is ${MAX_BATCH_BYTES}`,
      { hint: "append fewer records in one batch" },
    );
  }

  const reader = new ProtoReader(bytes, from, to, "INVALID_ARGUMENT");
  let count = 0;
  while (reader.at < reader.end) {
    if (reader.tag() !== FIRST_FIELD) reader.fail("a field is not a record");
    const length = reader.length();
    if (length > MAX_RECORD_BYTES) throw recordTooLarge(count, length);
    if (++count > MAX_BATCH_RECORDS) {
      reader.fail(`more than ${MAX_BATCH_RECORDS} records; append them in several batches`);
    }
    const headers = walkRecord(reader, reader.at + length, isNew);
    if (isNew && headers > MAX_RECORD_HEADERS) throw tooManyHeaders(`record ${count} of the batch`);
  }

  if (count === 0) reader.fail("it is empty; an append has at least one record");
  return count;
}

/**
 * Returns the record with a header that tells queues when to run it as a job. An existing header of
 * that name is replaced. Without `runAtMs`, the record is returned unchanged.
 */
export function withRunAt(record: NewRecord, runAtMs: number | undefined): NewRecord {
  if (runAtMs === undefined) return record;
  const others = record.headers.filter(({ name }) => name !== RUN_AT_HEADER);
  const runAt = { name: RUN_AT_HEADER, value: String(runAtMs) };
  return { ...record, headers: [...others, runAt] };
}

function recordTooLarge(position: number, length: number): LogError {
  return new LogError(
    "RECORD_TOO_LARGE",
    `record ${position + 1} of the batch has ${length} bytes with its key and headers; ` +
      `the limit is ${MAX_RECORD_BYTES}`,
    { hint: "store the large value elsewhere and append its name" },
  );
}

/** Returns the number of headers. */
function walkRecord(reader: ProtoReader, end: number, isNew: boolean): number {
  let headers = 0;
  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === THIRD_FIELD) {
      const length = reader.length();
      walkHeader(reader, reader.at + length);
      headers++;
    } else if (tag !== TIME_FIELD || !isNew) reader.skip(tag);
    else if (readCreateTime(reader) === undefined) {
      reader.fail("create_time is out of range; give it in milliseconds since 1970");
    }
  }
  if (reader.at !== end) reader.fail("a field runs over its record's end");
  return headers;
}

function walkHeader(reader: ProtoReader, end: number): void {
  while (reader.at < end) reader.skip(reader.tag());
  if (reader.at !== end) reader.fail("a field runs over its header's end");
}

/** A record of an encoded batch, as views of its bytes. */
export interface EncodedRecord {
  readonly key: Uint8Array | undefined;
  /** True if the record has no value. */
  readonly tombstone: boolean;
  /** The record as it is encoded, without its tag and length. */
  readonly bytes: Uint8Array;
}

/**
 * Splits a batch into its records without decoding them.
 * @throws LogError CORRUPT when the bytes are not a batch
 */
export function splitBatch(batch: Uint8Array): EncodedRecord[] {
  return readBatch(batch, "CORRUPT", readEncodedRecord);
}

/**
 * Returns the batch of the `count` records after the first `skip`, as a view of the same memory.
 * @throws LogError CORRUPT when the bytes are not a batch with enough records
 */
export function partOfBatch(batch: Uint8Array, skip: number, count: number): Uint8Array {
  const rest = batch.subarray(readerAfter(batch, skip).at);
  return rest.subarray(0, readerAfter(rest, count).at);
}

/** Skips `skip` records and returns the next one, in the form that {@link splitBatch} returns. */
export function recordOfBatch(batch: Uint8Array, skip: number): EncodedRecord {
  return splitBatch(partOfBatch(batch, skip, 1))[0] as EncodedRecord;
}

function readEncodedRecord(reader: ProtoReader, end: number): EncodedRecord {
  const from = reader.at;
  let key: Uint8Array | undefined;
  let tombstone = true;
  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === FIRST_FIELD) key = reader.view();
    else {
      if (tag === SECOND_FIELD) tombstone = false;
      reader.skip(tag);
    }
  }
  if (reader.at !== end) reader.fail("a field runs over its record's end");
  return { key, tombstone, bytes: reader.bytes.subarray(from, end) };
}

/** Joins records of {@link splitBatch} to a batch, in one allocation. */
export function joinBatch(records: readonly Pick<EncodedRecord, "bytes">[]): Uint8Array {
  let total = 0;
  for (const { bytes } of records) total += fieldSize(bytes.length);
  const batch = Buffer.allocUnsafe(total);
  let at = 0;
  for (const { bytes } of records) at = writeField(batch, at, FIRST_FIELD, bytes);
  return batch;
}

/**
 * The batch functions that compaction is given, because `src/storage` may not import this folder.
 */
export const batchCodec = { split: splitBatch, join: joinBatch };
