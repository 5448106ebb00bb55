/**
 * Codecs for the two messages that travel for every job: a request that has only successes, and a
 * response that has only answers and jobs. They write the same bytes as protobufjs, much faster.
 * Where they return undefined, protobufjs does the work.
 */
import type {
  Job,
  JobId,
  JobOutcome,
  LogRecord,
  WorkRequest,
  WorkResponse,
} from "../messages/log-messages.ts";
import { zigzag } from "../records/create-time.ts";
import { isPlain, MAX_UINT32, NO_BYTES, plainDecoder, readCounter, uint32 } from "./fields.ts";
import { type ProtoReader, varintSize, writeBytes, writeVarint } from "./protobuf.ts";

const REQUEST = { outcomes: 0x12, stop: 0x18 } as const;
const OUTCOME = { id: 0x0a, results: 0x1a } as const;
const RESPONSE = { closed: 0x12, jobs: 0x22 } as const;
const ID = { offset: 0x08, attempt: 0x10, dead: 0x18 } as const;
const JOB = { id: 0x0a, record: 0x12, lastError: 0x1a } as const;
const HEADER = { name: 0x0a, value: 0x12 } as const;
const RECORD = {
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

const numberSize = (value: number): number => 1 + varintSize(value);
const fieldSize = (length: number): number => numberSize(length) + length;
const textSize = (text: string): number => (text === "" ? 0 : Buffer.byteLength(text));

function put(bytes: Buffer, at: number, tag: number, value: number): number {
  bytes[at] = tag;
  return writeVarint(bytes, at + 1, value);
}

function putBytes(bytes: Buffer, at: number, tag: number, value: Uint8Array): number {
  return writeBytes(bytes, put(bytes, at, tag, value.length), value);
}

function putText(bytes: Buffer, from: number, tag: number, text: string): number {
  const at = put(bytes, from, tag, textSize(text));
  return text === "" ? at : at + bytes.write(text, at);
}

function isPlainId(id: JobId | null): id is JobId {
  return id !== null && isPlain(id.offset) && isPlain(id.attempt) && id.attempt <= MAX_UINT32;
}

const idSize = ({ offset, attempt }: JobId): number => numberSize(offset) + numberSize(attempt) + 2;

function putId(bytes: Buffer, from: number, tag: number, id: JobId): number {
  let at = put(bytes, from, tag, idSize(id));
  at = put(bytes, at, ID.offset, id.offset);
  at = put(bytes, at, ID.attempt, id.attempt);
  return put(bytes, at, ID.dead, id.dead ? 1 : 0);
}

/** Reads the tag that must come next. */
function expect(reader: ProtoReader, tag: number): ProtoReader {
  if (reader.tag() !== tag) reader.fail("another field");
  return reader;
}

function readId(reader: ProtoReader): JobId {
  const end = reader.length() + reader.at;
  const offset = readCounter(expect(reader, ID.offset));
  const attempt = uint32(expect(reader, ID.attempt));
  const dead = uint32(expect(reader, ID.dead)) !== 0;
  if (reader.at !== end) reader.fail("a further field");
  return { offset, attempt, dead };
}

export function encodePlainOutcomes({ join, outcomes, stop }: WorkRequest): Buffer | undefined {
  if (join !== null) return undefined;
  let size = 2;
  for (const { id, results, error, letterOffset, retryAfterMs, giveUp } of outcomes) {
    if (!isPlainId(id) || (error ?? letterOffset ?? retryAfterMs ?? giveUp) !== undefined) {
      return undefined;
    }
    size += fieldSize(fieldSize(idSize(id)) + fieldSize(results.length));
  }

  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const { id, results } of outcomes) {
    const length = fieldSize(idSize(id as JobId)) + fieldSize(results.length);
    at = putId(bytes, put(bytes, at, REQUEST.outcomes, length), OUTCOME.id, id as JobId);
    at = putBytes(bytes, at, OUTCOME.results, results);
  }
  put(bytes, at, REQUEST.stop, stop ? 1 : 0);
  return bytes;
}

export const decodePlainOutcomes = plainDecoder((reader): WorkRequest | undefined => {
  const outcomes: JobOutcome[] = [];
  let stop = false;
  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag === REQUEST.stop) stop = uint32(reader) !== 0;
    else if (tag === REQUEST.outcomes) {
      const end = reader.length() + reader.at;
      const id = readId(expect(reader, OUTCOME.id));
      const length = expect(reader, OUTCOME.results).length();
      outcomes.push({ id, results: length === 0 ? NO_BYTES : reader.viewOfNext(length) });
      if (reader.at !== end) return undefined;
    } else return undefined;
  }
  return { join: null, outcomes, stop };
});

const headerSize = ({ name, value }: LogRecord["headers"][number]): number =>
  fieldSize(textSize(name)) + fieldSize(value.length);

/** The numbers of a record come from a verified frame, so they are plain. */
function recordSize(record: LogRecord): number {
  const { key, value, createTime } = record;
  let size = numberSize(record.offset) + numberSize(record.term) + numberSize(record.timestamp);
  if (key !== undefined) size += fieldSize(key.length);
  if (value !== undefined) size += fieldSize(value.length);
  for (const header of record.headers) size += fieldSize(headerSize(header));
  size += numberSize(record.producerId) + numberSize(record.producerEpoch);
  size += numberSize(record.producerSequence) + numberSize(record.index);
  return createTime === undefined ? size : size + numberSize(zigzag(createTime));
}

function putRecord(bytes: Buffer, from: number, record: LogRecord): number {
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

const jobSize = (id: JobId, recordBytes: number): number =>
  fieldSize(idSize(id)) + fieldSize(recordBytes) + fieldSize(0);

export function encodePlainJobs(message: WorkResponse): Buffer | undefined {
  const { joined, closed, taken, jobs, waitsForSpace } = message;
  if (joined !== null || waitsForSpace !== undefined || taken.length > 0) return undefined;
  let size = 0;
  for (const id of closed) {
    if (!isPlainId(id)) return undefined;
    size += fieldSize(idSize(id));
  }
  for (const { id, record, lastError } of jobs) {
    if (!isPlainId(id) || record === null || lastError !== "") return undefined;
    if (!isPlain(record.producerSequence)) return undefined;
    size += fieldSize(jobSize(id, recordSize(record)));
  }

  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const id of closed) at = putId(bytes, at, RESPONSE.closed, id);
  for (const { id, record } of jobs as readonly { id: JobId; record: LogRecord }[]) {
    const recordBytes = recordSize(record);
    at = putId(bytes, put(bytes, at, RESPONSE.jobs, jobSize(id, recordBytes)), JOB.id, id);
    at = putRecord(bytes, put(bytes, at, JOB.record, recordBytes), record);
    at = put(bytes, at, JOB.lastError, 0);
  }
  return bytes;
}

/** Keys and values are views of the message. A record with `createTime` is left to protobufjs. */
export const decodePlainJobs = plainDecoder((reader): WorkResponse | undefined => {
  const closed: JobId[] = [];
  const jobs: Job[] = [];
  while (reader.at < reader.end) {
    const tag = reader.tag();
    if (tag === RESPONSE.closed) closed.push(readId(reader));
    else if (tag === RESPONSE.jobs) {
      const end = reader.length() + reader.at;
      const id = readId(expect(reader, JOB.id));
      const record = readRecord(expect(reader, JOB.record));
      if (expect(reader, JOB.lastError).length() !== 0 || reader.at !== end) return undefined;
      jobs.push({ id, record, lastError: "" });
    } else return undefined;
  }
  return { joined: null, closed, taken: [], jobs };
});

function readRecord(reader: ProtoReader): LogRecord {
  const end = reader.length() + reader.at;
  const next = (): number | undefined => reader.bytes[reader.at];
  const offset = readCounter(expect(reader, RECORD.offset));
  const term = readCounter(expect(reader, RECORD.term));
  const timestamp = readCounter(expect(reader, RECORD.timestamp));

  const key = next() === RECORD.key ? expect(reader, RECORD.key).view() : undefined;
  const value = next() === RECORD.value ? expect(reader, RECORD.value).view() : undefined;
  const headers: LogRecord["headers"][number][] = [];
  while (next() === RECORD.headers) {
    const headerEnd = expect(reader, RECORD.headers).length() + reader.at;
    const name = expect(reader, HEADER.name).view().toString();
    headers.push({ name, value: expect(reader, HEADER.value).view() });
    if (reader.at !== headerEnd) reader.fail("a further field");
  }

  const producerId = expect(reader, RECORD.producerId).varint();
  const producerEpoch = uint32(expect(reader, RECORD.producerEpoch));
  const producerSequence = readCounter(expect(reader, RECORD.producerSequence));
  const index = readCounter(expect(reader, RECORD.index));
  if (reader.at !== end) reader.fail("a further field");

  return {
    offset,
    term,
    timestamp,
    key,
    value,
    headers,
    producerId,
    producerEpoch,
    producerSequence,
    index,
  };
}
