/**
 * Codecs for the two messages that travel for every append: a request with nothing but `appends`,
 * none of them traced, and a response with nothing but `acks`. They are much faster than
 * protobufjs. For any other message, and for invalid bytes, they return undefined, and
 * protobufjs does the work.
 */
import { MAX_MESSAGE_ELEMENTS } from "../../common/limits.ts";
import type {
  AppendAcks,
  AppendStreamRequest,
  AppendStreamResponse,
  StreamedAppend,
} from "../messages/log-messages.ts";
import { type ProtoReader, varintSize, writeBytes, writeVarint } from "./protobuf.ts";
import { readCounter, isPlain, MAX_UINT32, NO_BYTES, uint32, plainDecoder } from "./fields.ts";

const APPENDS = 0x12;
const BATCH = 0x0a;
const RECORD_COUNT = 0x10;
const SEQUENCE = 0x18;
const NEXT_OFFSET = 0x28;
const LAST_KEY_OFFSET = 0x30;
const NO_KEY = 0x38;
const ACKS = 0x12;
const TERM = 0x08;
const SEQUENCES = 0x12;
const OFFSETS = 0x1a;
const INDEXES = 0x22;

function appendSize(append: StreamedAppend): number {
  const { batch, expectLastKeyOffset, expectNextOffset, expectNoKey } = append;
  const batchSize = 1 + varintSize(batch.length) + batch.length;
  const conditionSize =
    fieldSize(expectNextOffset) + fieldSize(expectLastKeyOffset) + fieldSize(flag(expectNoKey));
  return batchSize + fieldSize(append.recordCount) + fieldSize(append.sequence) + conditionSize;
}

function flag(value: boolean | undefined): number | undefined {
  return value === undefined ? undefined : Number(value);
}

function fieldSize(value: number | undefined): number {
  return value === undefined ? 0 : 1 + varintSize(value);
}

/** Writes a numeric field unless it is absent, and returns the position after it. */
function writeField(bytes: Buffer, at: number, tag: number, value: number | undefined): number {
  if (value === undefined) return at;
  bytes[at] = tag;
  return writeVarint(bytes, at + 1, value);
}

export function encodePlainRequest({ open, appends }: AppendStreamRequest): Buffer | undefined {
  if (open !== null) return undefined;
  let size = 0;
  for (const append of appends) {
    if (!isPlain(append.sequence) || !isPlain(append.recordCount)) return undefined;
    if (append.recordCount > MAX_UINT32) return undefined;
    if (append.traceparent !== undefined) return undefined;
    const { expectLastKeyOffset = 0, expectNextOffset = 0 } = append;
    if (!isPlain(expectLastKeyOffset) || !isPlain(expectNextOffset)) return undefined;

    const length = appendSize(append);
    size += 1 + varintSize(length) + length;
  }

  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const append of appends) {
    bytes[at] = APPENDS;
    at = writeVarint(bytes, at + 1, appendSize(append));
    bytes[at] = BATCH;
    at = writeVarint(bytes, at + 1, append.batch.length);
    at = writeBytes(bytes, at, append.batch);

    at = writeField(bytes, at, RECORD_COUNT, append.recordCount);
    at = writeField(bytes, at, SEQUENCE, append.sequence);
    at = writeField(bytes, at, NEXT_OFFSET, append.expectNextOffset);
    at = writeField(bytes, at, LAST_KEY_OFFSET, append.expectLastKeyOffset);
    at = writeField(bytes, at, NO_KEY, flag(append.expectNoKey));
  }
  return bytes;
}

/** Decodes a request without copying: the batches of the result are views of `bytes`. */
export const decodePlainRequest = plainDecoder((reader): AppendStreamRequest | undefined => {
  const appends: StreamedAppend[] = [];
  while (reader.at < reader.end) {
    if (reader.tag() !== APPENDS || appends.length === MAX_MESSAGE_ELEMENTS) return undefined;
    const length = reader.length();
    const append = readAppend(reader, reader.at + length);
    if (append === undefined) return undefined;
    appends.push(append);
  }
  return { open: null, appends };
});

function readAppend(reader: ProtoReader, end: number): StreamedAppend | undefined {
  let batch = NO_BYTES;
  let recordCount = 0;
  let sequence = 0;
  let expectNextOffset: number | undefined;
  let expectLastKeyOffset: number | undefined;
  let expectNoKey: boolean | undefined;

  while (reader.at < end) {
    const tag = reader.tag();
    if (tag === BATCH && batch === NO_BYTES) batch = reader.view();
    else if (tag === RECORD_COUNT) recordCount = uint32(reader);
    else if (tag === SEQUENCE) sequence = readCounter(reader);
    else if (tag === NEXT_OFFSET) expectNextOffset = readCounter(reader);
    else if (tag === LAST_KEY_OFFSET) expectLastKeyOffset = readCounter(reader);
    else if (tag === NO_KEY) expectNoKey = uint32(reader) !== 0;
    else return undefined;
  }

  if (reader.at !== end) return undefined;
  return { batch, recordCount, sequence, expectNextOffset, expectLastKeyOffset, expectNoKey };
}

export function encodePlainResponse(message: AppendStreamResponse): Buffer | undefined {
  const { opened, acks, failures } = message;
  if (opened !== null || acks === null || failures.length > 0) return undefined;
  if (acks.duplicates.length > 0 || message.segmentRecords !== undefined) return undefined;
  if (message.partitions !== undefined || !isPlain(acks.term)) return undefined;

  const columns = [
    { tag: SEQUENCES, values: acks.sequences, size: 0 },
    { tag: OFFSETS, values: acks.offsets, size: 0 },
    { tag: INDEXES, values: acks.indexes, size: 0 },
  ];
  let length = fieldSize(acks.term);
  for (const column of columns) {
    for (const value of column.values) {
      if (!isPlain(value)) return undefined;
      column.size += varintSize(value);
    }
    if (column.size > 0) length += fieldSize(column.size) + column.size;
  }

  const bytes = Buffer.allocUnsafe(fieldSize(length) + length);
  let at = writeField(bytes, 0, ACKS, length);
  at = writeField(bytes, at, TERM, acks.term);
  for (const { tag, values, size } of columns) {
    if (size > 0) at = writeField(bytes, at, tag, size);
    for (const value of values) at = writeVarint(bytes, at, value);
  }
  return bytes;
}

export const decodePlainResponse = plainDecoder((reader): AppendStreamResponse | undefined => {
  if (reader.end === 0 || reader.tag() !== ACKS) return undefined;
  const length = reader.length();
  const acks = length === reader.end - reader.at ? readAcks(reader) : undefined;
  return acks === undefined ? undefined : { opened: null, acks, failures: [] };
});

function readAcks(reader: ProtoReader): AppendAcks | undefined {
  let term = 0;
  const [sequences, offsets, indexes]: [number[], number[], number[]] = [[], [], []];
  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag === TERM) term = readCounter(reader);
    else if (tag === SEQUENCES) readColumn(reader, sequences);
    else if (tag === OFFSETS) readColumn(reader, offsets);
    else if (tag === INDEXES) readColumn(reader, indexes);
    else return undefined;
  }
  return { term, sequences, offsets, indexes, duplicates: [] };
}

function readColumn(reader: ProtoReader, into: number[]): void {
  const end = reader.length() + reader.at;
  while (reader.at < end) into.push(readCounter(reader));
  if (reader.at !== end) reader.fail("a number runs over its column's end");
}
