/**
 * Codecs for the two messages that travel for every job: a request that has only successes and
 * failures, and a response that has only answers and jobs. They are much faster than protobufjs.
 * Where they return undefined, protobufjs does the work.
 */
import { MAX_MESSAGE_ELEMENTS } from "../../common/limits.ts";
import type {
  Job,
  JobId,
  JobOutcome,
  LogRecord,
  WorkRequest,
  WorkResponse,
} from "../messages/log-messages.ts";
import {
  fieldSize,
  isPlain,
  MAX_UINT32,
  NO_BYTES,
  numberSize,
  plainDecoder,
  put,
  putBytes,
  putText,
  readCounter,
  readString,
  uint32,
} from "./fields.ts";
import { HEADER, isPlainRecord, putRecord, RECORD, recordSize } from "./log-record.ts";
import type { ProtoReader } from "./protobuf.ts";
import { textSize } from "./short-text.ts";

const REQUEST = { outcomes: 0x12, stop: 0x18 } as const;
const OUTCOME = { id: 0x0a, error: 0x12, results: 0x1a } as const;
const RESPONSE = { closed: 0x12, jobs: 0x22 } as const;
const ID = { offset: 0x08, attempt: 0x10, dead: 0x18 } as const;
const JOB = { id: 0x0a, record: 0x12, lastError: 0x1a } as const;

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

function outcomeSize(id: JobId, error: string | undefined, results: Uint8Array): number {
  const errorSize = error === undefined ? 0 : fieldSize(textSize(error));
  return fieldSize(idSize(id)) + errorSize + fieldSize(results.length);
}

export function encodePlainOutcomes(message: WorkRequest): Buffer | undefined {
  const { join, outcomes, stop, offers, alone } = message;
  if (join !== null || (offers ?? alone) !== undefined) return undefined;
  let size = 2;
  for (const { id, results, error, letterOffset, letterLogId, retryAfterMs, giveUp } of outcomes) {
    const rare = letterOffset ?? letterLogId ?? retryAfterMs ?? giveUp;
    if (!isPlainId(id) || rare !== undefined) return undefined;
    size += fieldSize(outcomeSize(id, error, results));
  }

  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const { id, error, results } of outcomes) {
    const length = outcomeSize(id as JobId, error, results);
    at = putId(bytes, put(bytes, at, REQUEST.outcomes, length), OUTCOME.id, id as JobId);
    if (error !== undefined) at = putText(bytes, at, OUTCOME.error, error);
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
    else if (tag === REQUEST.outcomes && outcomes.length < MAX_MESSAGE_ELEMENTS) {
      const end = reader.length() + reader.at;
      const id = readId(expect(reader, OUTCOME.id));
      const hasError = reader.bytes[reader.at] === OUTCOME.error;
      const error = hasError ? readString(expect(reader, OUTCOME.error)) : undefined;
      const length = expect(reader, OUTCOME.results).length();
      const results = length === 0 ? NO_BYTES : reader.viewOfNext(length);
      outcomes.push(error === undefined ? { id, results } : { id, error, results });
      if (reader.at !== end) return undefined;
    } else return undefined;
  }
  return { join: null, outcomes, stop };
});

const jobSize = (id: JobId, recordBytes: number, lastError: string): number =>
  fieldSize(idSize(id)) + fieldSize(recordBytes) + fieldSize(textSize(lastError));

export function encodePlainJobs(message: WorkResponse): Buffer | undefined {
  const { joined, closed, taken, jobs, waitsForSpace, returnedOffers, wants } = message;
  const rare = waitsForSpace ?? returnedOffers ?? wants;
  if (joined !== null || rare !== undefined || taken.length > 0) return undefined;
  let size = 0;
  for (const id of closed) {
    if (!isPlainId(id)) return undefined;
    size += fieldSize(idSize(id));
  }
  for (const { id, record, lastError } of jobs) {
    if (!isPlainId(id) || record === null) return undefined;
    if (!isPlainRecord(record)) return undefined;
    size += fieldSize(jobSize(id, recordSize(record), lastError));
  }

  const bytes = Buffer.allocUnsafe(size);
  let at = 0;
  for (const id of closed) at = putId(bytes, at, RESPONSE.closed, id);
  for (const { id, record, lastError } of jobs as readonly (Job & {
    id: JobId;
    record: LogRecord;
  })[]) {
    const recordBytes = recordSize(record);
    at = put(bytes, at, RESPONSE.jobs, jobSize(id, recordBytes, lastError));
    at = putId(bytes, at, JOB.id, id);
    at = putRecord(bytes, put(bytes, at, JOB.record, recordBytes), record);
    at = putText(bytes, at, JOB.lastError, lastError);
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
      jobs.push({ id, record, lastError: readString(expect(reader, JOB.lastError)) });
      if (reader.at !== end) return undefined;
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
    const name = readString(expect(reader, HEADER.name));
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
