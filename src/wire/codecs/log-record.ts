/**
 * Encodes `LogRecord` in place of protobufjs, which makes several objects for each field.
 * For a stored record with very many headers, those would take more memory than the whole node.
 */
import type { LogRecord } from "../messages/log-messages.ts";
import { zigzag } from "../records/create-time.ts";
import { fieldSize, isPlain, numberSize, put, putBytes, putText } from "./fields.ts";
import { textSize } from "./short-text.ts";

/** The answers of `Read`, `Tail` and `Get` all have their records in the first field. */
const ANSWER_RECORDS = 0x0a;
export const HEADER = { name: 0x0a, value: 0x12 } as const;
export const RECORD = {
  offset: 0x08,
  term: 0x10,
  timestamp: 0x18,
  key: 0x22,
  value: 0x2a,
  headers: 0x32,
  producerId: 0x38,
  producerEpoch: 0x40,
  producerSequence: 0x48,
  index: 0x50,
  createTime: 0x58,
} as const;

const headerSize = ({ name, value }: LogRecord["headers"][number]): number =>
  fieldSize(textSize(name)) + fieldSize(value.length);

/** The numbers of a record come from a verified frame, so they are plain. */
export function recordSize(record: LogRecord): number {
  const { key, value, createTime } = record;
  let size = numberSize(record.offset) + numberSize(record.term) + numberSize(record.timestamp);
  if (key !== undefined) size += fieldSize(key.length);
  if (value !== undefined) size += fieldSize(value.length);
  for (const header of record.headers) size += fieldSize(headerSize(header));
  size += numberSize(record.producerId) + numberSize(record.producerEpoch);
  size += numberSize(record.producerSequence) + numberSize(record.index);
  return createTime === undefined ? size : size + numberSize(zigzag(createTime));
}

export function putRecord(bytes: Buffer, from: number, record: LogRecord): number {
  const { key, value, createTime } = record;
  let at = put(bytes, from, RECORD.offset, record.offset);
  at = put(bytes, at, RECORD.term, record.term);
  at = put(bytes, at, RECORD.timestamp, record.timestamp);
  if (key !== undefined) at = putBytes(bytes, at, RECORD.key, key);
  if (value !== undefined) at = putBytes(bytes, at, RECORD.value, value);
  for (const header of record.headers) {
    at = put(bytes, at, RECORD.headers, headerSize(header));
    at = putText(bytes, at, HEADER.name, header.name);
    at = putBytes(bytes, at, HEADER.value, header.value);
  }
  at = put(bytes, at, RECORD.producerId, record.producerId);
  at = put(bytes, at, RECORD.producerEpoch, record.producerEpoch);
  at = put(bytes, at, RECORD.producerSequence, record.producerSequence);
  at = put(bytes, at, RECORD.index, record.index);
  return createTime === undefined ? at : put(bytes, at, RECORD.createTime, zigzag(createTime));
}

/** Encodes the records of an answer, and puts its other fields, which `rest` holds, after them. */
export function encodeAnswer(records: readonly LogRecord[], rest: Buffer): Buffer {
  const sizes = records.map(recordSize);
  const bytes = Buffer.allocUnsafe(sizes.reduce((sum, size) => sum + fieldSize(size), rest.length));
  let at = 0;
  for (const [i, record] of records.entries()) {
    at = putRecord(bytes, put(bytes, at, ANSWER_RECORDS, sizes[i] as number), record);
  }
  bytes.set(rest, at);
  return bytes;
}

/** Whether {@link putRecord} can write the record. Only its sequence is a sum that may overflow. */
export function isPlainRecord({ producerSequence }: LogRecord): boolean {
  return isPlain(producerSequence);
}
