import { LogError } from "../../common/errors.ts";
import { MAX_BATCH_BYTES, MAX_BATCH_RECORDS, MAX_RECORD_BYTES } from "../../common/limits.ts";
import { RUN_AT_HEADER } from "../../common/run-at.ts";
import {
  type MalformedCode,
  ProtoReader,
  varintSize,
  writeBytes,
  writeVarint,
} from "../codecs/protobuf.ts";
import { readCreateTime, TIME_FIELD, zigzag } from "./create-time.ts";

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

export interface BatchRecord {
  readonly key: Uint8Array | undefined;
  /** Undefined for a tombstone. */
  readonly value: Uint8Array | undefined;
  readonly headers: readonly RecordHeader[];
  readonly createTime?: number | undefined;
}

export const FIRST_FIELD = 0x0a;
export const SECOND_FIELD = 0x12;
export const THIRD_FIELD = 0x1a;

const NO_HEADERS: readonly RecordHeader[] = [];
/**
 * The value of every header that has none, which only Kafka clients tell from an empty one. One
 * array is shared, because a batch may have two million such headers.
 */
export const NULL_HEADER_VALUE: Uint8Array = new Uint8Array(0);
const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

function fieldSize(length: number): number {
  return 1 + varintSize(length) + length;
}

function headerSize(header: RecordHeader): number {
  const valueSize = header.value === NULL_HEADER_VALUE ? 0 : fieldSize(header.value.length);
  return fieldSize(Buffer.byteLength(header.name)) + valueSize;
}

/** Returns the size of the encoded record. A server accepts at most MAX_RECORD_BYTES. */
export function recordSize(record: BatchRecord): number {
  let size = 0;
  if (record.key !== undefined) size += fieldSize(record.key.length);
  if (record.value !== undefined) size += fieldSize(record.value.length);
  for (const header of record.headers) size += fieldSize(headerSize(header));
  if (record.createTime !== undefined) size += 1 + varintSize(zigzag(record.createTime));
  return size;
}

/** Encodes a batch in one allocation. It does not check the limits. */
export function encodeRecordBatch(records: readonly BatchRecord[]): Buffer {
  let total = 0;
  for (const record of records) total += fieldSize(recordSize(record));
  const bytes = Buffer.allocUnsafe(total);
  let at = 0;
  for (const record of records) {
    bytes[at] = FIRST_FIELD;
    at = writeVarint(bytes, at + 1, recordSize(record));
    at = writeRecord(bytes, at, record);
  }
  return bytes;
}

/** Whether UTF-8 would store U+FFFD in the place of a character. */
export function hasLoneSurrogate(text: string): boolean {
  return /\p{Surrogate}/u.test(text);
}

function writeField(bytes: Buffer, at: number, tag: number, value: Uint8Array): number {
  bytes[at] = tag;
  return writeBytes(bytes, writeVarint(bytes, at + 1, value.length), value);
}

function writeRecord(bytes: Buffer, from: number, record: BatchRecord): number {
  let at = from;
  if (record.key !== undefined) at = writeField(bytes, at, FIRST_FIELD, record.key);
  if (record.value !== undefined) at = writeField(bytes, at, SECOND_FIELD, record.value);
  for (const header of record.headers) {
    bytes[at] = THIRD_FIELD;
    at = writeVarint(bytes, at + 1, headerSize(header));
    bytes[at] = FIRST_FIELD;
    const nameBytes = Buffer.byteLength(header.name);
    at = writeVarint(bytes, at + 1, nameBytes);
    at += bytes.write(header.name, at, nameBytes, "utf8");
    if (header.value !== NULL_HEADER_VALUE) at = writeField(bytes, at, SECOND_FIELD, header.value);
  }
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
  return readBatch(batch, code, readRecord);
}

/** Calls `read` for each record of a batch, with the position at which the record ends. */
function readBatch<T>(
  batch: Uint8Array,
  code: MalformedCode,
  read: (reader: ProtoReader, end: number) => T,
): T[] {
  const records: T[] = [];
  const reader = new ProtoReader(batch, 0, batch.length, code);
  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag !== FIRST_FIELD) {
      reader.skip(tag);
      continue;
    }

    if (records.length === MAX_BATCH_RECORDS) reader.fail("it has too many records");
    const length = reader.length();
    records.push(read(reader, reader.at + length));
  }
  return records;
}

function readRecord(reader: ProtoReader, end: number): BatchRecord {
  let key: Uint8Array | undefined;
  let value: Uint8Array | undefined;
  let headers: RecordHeader[] | undefined;
  let createTime: number | undefined;

  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === FIRST_FIELD) key = reader.view();
    else if (tag === SECOND_FIELD) value = reader.view();
    else if (tag === TIME_FIELD) createTime = readCreateTime(reader);
    else if (tag === THIRD_FIELD) {
      const length = reader.length();
      headers ??= [];
      headers.push(readHeader(reader, reader.at + length));
    } else reader.skip(tag);
  }

  if (reader.at !== end) reader.fail("a field runs over its record's end");
  if (createTime === undefined) return { key, value, headers: headers ?? NO_HEADERS };
  return { key, value, headers: headers ?? NO_HEADERS, createTime };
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

function readHeader(reader: ProtoReader, end: number): RecordHeader {
  let name = "";
  let value = NULL_HEADER_VALUE;
  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === FIRST_FIELD) name = utf8.decode(reader.view());
    else if (tag === SECOND_FIELD) value = reader.view();
    else reader.skip(tag);
  }
  if (reader.at !== end) reader.fail("a field runs over its header's end");
  return { name, value };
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
 * Counts the records of a client's batch like {@link countRecords}, and also checks that each
 * `createTime` is in range.
 */
export function countNewRecords(bytes: Uint8Array): number {
  return walkBatch(bytes, 0, bytes.length, true);
}

function walkBatch(bytes: Uint8Array, from: number, to: number, checksTimes: boolean): number {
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
    walkRecord(reader, reader.at + length, checksTimes);
  }

  if (count === 0) reader.fail("it is empty; an append has at least one record");
  return count;
}

/**
 * Returns the record with a header that tells queues when to run it as a job. An existing header of
 * that name is replaced. Without `runAtMs`, the record is returned unchanged.
 */
export function withRunAt(record: BatchRecord, runAtMs: number | undefined): BatchRecord {
  if (runAtMs === undefined) return record;
  const others = record.headers.filter(({ name }) => name !== RUN_AT_HEADER);
  const runAt = { name: RUN_AT_HEADER, value: Buffer.from(String(runAtMs)) };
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

function walkRecord(reader: ProtoReader, end: number, checksTimes: boolean): void {
  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === THIRD_FIELD) {
      const length = reader.length();
      walkHeader(reader, reader.at + length);
    } else if (tag !== TIME_FIELD || !checksTimes) reader.skip(tag);
    else if (readCreateTime(reader) === undefined) {
      reader.fail("create_time is out of range; give it in milliseconds since 1970");
    }
  }
  if (reader.at !== end) reader.fail("a field runs over its record's end");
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
 * Skips `skip` records and returns the next one, in the form that {@link splitBatch} returns.
 * @throws LogError CORRUPT when the bytes are not a batch with enough records
 */
export function recordOfBatch(batch: Uint8Array, skip: number): EncodedRecord {
  const reader = new ProtoReader(batch, 0, batch.length, "CORRUPT");
  for (let before = skip; ; ) {
    const tag = reader.tag();
    if (tag !== FIRST_FIELD) {
      reader.skip(tag);
      continue;
    }
    const length = reader.length();
    if (before-- === 0) return readEncodedRecord(reader, reader.at + length);
    reader.at += length;
  }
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
