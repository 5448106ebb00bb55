import type { LogIndex, Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { decodeHeader, lastFrameIn, viewOf } from "../common/frame.ts";
import type { Consistency, ReadAnswer } from "../replica/reads/read-api.ts";
import type { ServerCall } from "../wire/call-network.ts";
import {
  firstRecords,
  halvedAbove,
  iterateFrames,
  recordsFrom,
} from "../wire/records/frame-records.ts";
import { headerMemoryOf } from "../wire/records/header-limit.ts";
import type {
  EntryRequest,
  EntryResponse,
  FindAppendsRequest,
  FindAppendsResponse,
  FoundAppend,
  LocateRequest,
  LocateResponse,
  LogRecord,
  OffsetsRequest,
  OffsetsResponse,
  ReadRequest,
  ReadResponse,
  TailResponse,
} from "../wire/messages/log-messages.ts";
import { DEFAULT_READ_BYTES, MAX_READ_BYTES, type ServiceContext } from "./context.ts";
import { lastOfKey, lastRecords } from "./last-of-key.ts";
import { learnPartitions, mayMissPartitions, partitionsBeside } from "./partitions-beside.ts";
import { hashPartitions } from "./topic-keys.ts";
import type { ReaderShare } from "./reader-budget.ts";

export const NO_FRAMES = new Uint8Array(0);

/**
 * The content limit that keeps a whole answer within the 4 MiB that a stock gRPC client accepts.
 */
const MAX_CONTENT_BYTES = MAX_READ_BYTES - 128;

/**
 * Returns the size limit of an answer: the requested bytes up to a maximum, or the default for 0.
 */
export function readBytes(asked: number): number {
  return asked === 0 ? DEFAULT_READ_BYTES : Math.min(asked, MAX_CONTENT_BYTES);
}

/** Handles `Read`: returns committed records from an offset on, or none at the high watermark. */
export async function read(
  context: ServiceContext,
  request: ReadRequest,
  signal: AbortSignal,
  call: ServerCall,
): Promise<ReadResponse> {
  const share = context.readers.shareOf(call);
  const { response, bytes } = await readPage(context, request, signal, share);
  share.queued(bytes);
  return response;
}

/** A response, and the size of its records. */
export interface SizedResponse<Response> {
  readonly response: Response;
  readonly bytes: number;
}

/** Answers one request of `Read` or `ReadStream`. The share goes on holding what was read. */
export async function readPage(
  context: ServiceContext,
  request: ReadRequest,
  signal: AbortSignal,
  share: ReaderShare,
): Promise<SizedResponse<ReadResponse>> {
  if (request.atTimestamp !== undefined) return readAtTime(context, request, signal, share);

  for (let next = request; ;) {
    const page = await readOnce(context, next, signal, share);
    const { highWatermark, nextOffset, records } = page.response;
    // A reader of frames wants the entries without records too. Any other one may take an empty
    // page for the end of the log.
    if (request.rawFrames || records.length > 0 || nextOffset >= highWatermark) return page;
    signal.throwIfAborted();
    next = { ...request, fromOffset: nextOffset };
  }
}

async function readAtTime(
  context: ServiceContext,
  { atTimestamp, ...request }: ReadRequest,
  signal: AbortSignal,
  share: ReaderShare,
): Promise<SizedResponse<ReadResponse>> {
  const { consistency, minHighWatermark } = request;
  const found = await offsets(context, { atTimestamp, consistency, minHighWatermark }, signal);
  const fromOffset = Math.max(found.logStartOffset, found.offsetAtTimestamp ?? 0);

  const { response, bytes } = await readPage(context, { ...request, fromOffset }, signal, share);
  return { response: { ...response, offsetAtTimestamp: fromOffset }, bytes };
}

async function readOnce(
  context: ServiceContext,
  request: ReadRequest,
  signal: AbortSignal,
  share: ReaderShare,
): Promise<SizedResponse<ReadResponse>> {
  const { log, metrics, readers } = context;
  const consistency = readConsistency(request.consistency);
  const from = request.fromOffset as Offset;
  // Each answer costs its caller a round trip, so it keeps its size while memory is scarce.
  const maxBytes = readBytes(request.maxBytes);
  const minHighWatermark = request.minHighWatermark as Offset | undefined;

  const { reader } = log.replica();
  const options = { signal, minHighWatermark, takeTurn: () => readers.beginRead(share) };
  const answer = await reader.read(from, maxBytes, consistency, options);
  share.holdRead(answer.run.byteLength);
  readers.endRead(share);
  if (mayMissPartitions(context, consistency)) await learnPartitions(context);

  const { maxRecords } = request;
  const fastestAt =
    maxRecords === undefined ? undefined : consistency === "local" ? "" : leaderOf(log);
  const partitions = partitionsBeside(context);
  const empty = { ...endsOf(answer), records: [], frames: NO_FRAMES, fastestAt, partitions };
  if (answer.run.byteLength === 0) {
    return { response: { ...empty, nextOffset: answer.nextOffset ?? from }, bytes: 0 };
  }

  const whole = frameBytes(answer);
  const cut = maxRecords ? firstRecords(whole, from, maxRecords) : undefined;
  const frames = cut?.frames ?? whole;
  const nextOffset = (cut?.hasAll ? undefined : answer.nextOffset) ?? offsetAfterFrames(frames);
  if (request.rawFrames) {
    const [page = { frames: NO_FRAMES, nextOffset }] = framePages(frames, from, nextOffset);
    metrics.fetched(page.nextOffset - from, page.frames.length);
    return { response: { ...empty, ...page }, bytes: page.frames.length };
  }

  const [page] = recordPages(frames, from, maxBytes);
  const next = page?.isLast === false ? page.nextOffset : nextOffset;
  metrics.fetched(next - from, page?.bytes ?? 0);
  const bytes = page?.heldBytes ?? 0;
  return { response: { ...empty, records: page?.records ?? [], nextOffset: next }, bytes };
}

/** Returns the leader's client address, "" if this node leads, or undefined if it is not known. */
export function leaderOf(log: ServiceContext["log"]): string | undefined {
  const { raft, clientAddresses } = log.status();
  if (raft?.role === "leader") return "";
  return raft?.leaderId && clientAddresses.get(raft.leaderId);
}

/**
 * Handles `FindAppends`: reports which appends of a producer are committed. It waits for the first
 * record, because an append is known to be missing below an offset only when everything below that
 * offset is committed. The call ends if this node loses contact with the leader.
 */
export async function findAppends(
  { log, calls, readers }: ServiceContext,
  { fromOffset, producerId }: FindAppendsRequest,
  signal: AbortSignal,
  call: ServerCall,
): Promise<FindAppendsResponse> {
  const from = fromOffset as Offset;
  calls.needLeader(signal);
  const { reader } = log.replica();
  await reader.waitBeyond(from, { signal });

  const share = readers.shareOf(call);
  const options = { signal, takeTurn: () => readers.beginRead(share) };
  const answer = await reader.read(from, MAX_READ_BYTES, "local", options);
  readers.endRead(share);

  const { compactedTo = 0, nextOffset = from } = answer;
  if (answer.run.byteLength === 0) return { appends: [], nextOffset, compactedTo };

  const frames = frameBytes(answer);
  const appends: FoundAppend[] = [];
  for (const { header } of iterateFrames(frames)) {
    const { producer, baseOffset: offset, term, index } = header;
    if (producer?.id === producerId) {
      appends.push({ sequence: producer.sequence, offset, term, index });
    }
  }
  return { appends, nextOffset: answer.nextOffset ?? offsetAfterFrames(frames), compactedTo };
}

/**
 * Handles `Offsets`: returns the start and end of the log. On request, it also finds the offset at
 * a time, and the newest records.
 */
export async function offsets(
  context: ServiceContext,
  request: OffsetsRequest,
  signal: AbortSignal,
): Promise<OffsetsResponse> {
  const consistency = readConsistency(request.consistency);
  const minHighWatermark = request.minHighWatermark as Offset | undefined;
  const { queues, reader } = context.log.replica();
  const ends = await reader.offsets(consistency, { signal, minHighWatermark });
  const { logStartOffset, highWatermark, term } = ends;
  if (mayMissPartitions(context, consistency, request.lastOfKey?.key)) {
    await learnPartitions(context);
  }

  let answer: OffsetsResponse = { logStartOffset, highWatermark, term };
  const partitions = partitionsBeside(context);
  if (partitions !== undefined) answer = { ...answer, partitions };
  if (request.withTime === true) answer = { ...answer, nowMs: queues.logTimeMs() };
  if (request.lastOfKey) {
    const { key, count, beforeOffset = highWatermark } = request.lastOfKey;
    const before = Math.min(beforeOffset, highWatermark);
    const found = await lastOfKey(context, key, count, before, signal);
    answer = { ...answer, lastOfKey: found, hashPartitions: hashPartitions(context) };
  }
  if (request.lastRecords) {
    const { keyPrefix, count, beforeOffset = highWatermark } = request.lastRecords;
    const before = Math.min(beforeOffset, highWatermark);
    const found = await lastRecords(context, keyPrefix, count, before, signal);
    answer = { ...answer, lastRecords: found };
  }
  if (request.atTimestamp === undefined) return answer;

  const offsetAtTimestamp = await reader.offsetAtTime(request.atTimestamp);
  if (request.needsDeletions === true) {
    await reader.requireDeletions(request.atTimestamp, offsetAtTimestamp);
  }
  return { ...answer, offsetAtTimestamp, periodIndex: reader.periodIndex };
}

/** Handles `Entry`: returns the bytes of a committed entry and their location on this node. */
export async function entry(
  { log }: ServiceContext,
  { index }: EntryRequest,
): Promise<EntryResponse> {
  return log.replica().reader.entry(index as LogIndex);
}

/** Handles `Locate`: returns the file and position of a committed record on this node. */
export async function locate(
  { log }: ServiceContext,
  { offset, explain, atTimestamp: timestamp }: LocateRequest,
): Promise<LocateResponse> {
  const { nodeId } = log;
  const { reader } = log.replica();
  if (explain !== true) return { nodeId, ...(await reader.locate(offset as Offset)), steps: [] };
  const target = timestamp === undefined ? { offset: offset as Offset } : { timestamp };
  return { nodeId, ...(await reader.explain(target)) };
}

/** @throws LogError INVALID_ARGUMENT for a value of a later version, which arrives as a number */
export function readConsistency(wire: unknown): Consistency {
  if (wire === "CONSISTENCY_LINEARIZABLE") return "linearizable";
  if (wire === "CONSISTENCY_LOCAL") return "local";
  throw new LogError("INVALID_ARGUMENT", `consistency ${String(wire)} is not known here`, {
    hint: "use CONSISTENCY_LINEARIZABLE or CONSISTENCY_LOCAL",
  });
}

/** Returns the fields that every answer with records has. */
export function endsOf(answer: SelectedAnswer): Ends {
  const { highWatermark, logStartOffset, compactedTo = 0, supersededTo } = answer;
  const deletionsDroppedTo = answer.deletionsDroppedTo || undefined;
  return { highWatermark, logStartOffset, compactedTo, supersededTo, deletionsDroppedTo };
}

/** The answer to a read, from which a key selection may have removed records. */
export interface SelectedAnswer extends ReadAnswer {
  /** If set, a record was left out because its key has a newer record below this offset. */
  readonly supersededTo?: number | undefined;
}

type Ends = Omit<TailResponse, "records" | "frames" | "nextOffset">;

/** Returns the frames of an answer as one buffer. It copies them only if necessary. */
export function frameBytes({ run }: ReadAnswer): Uint8Array {
  const [only] = run.chunks;
  return run.chunks.length === 1 && only !== undefined ? only : Buffer.concat(run.chunks);
}

/**
 * Returns the offset after the last record in `bytes`, which holds whole frames. It checks only the
 * last header, because the frames were verified when they were read from disk and the reader
 * verifies them again.
 */
export function offsetAfterFrames(bytes: Uint8Array): Offset {
  const last = lastFrameIn(viewOf(bytes));
  const header = decodeHeader(bytes, last);
  if (typeof header === "string") {
    throw new LogError("CORRUPT", `bad frame at byte ${last} of what was read (${header})`);
  }
  return (header.baseOffset + header.recordCount) as Offset;
}

/** Raw frames for one message, and the offset after them. */
interface FramePage {
  readonly frames: Uint8Array;
  readonly nextOffset: Offset;
}

/**
 * Splits the frames that end before `nextOffset` into pages that a stock gRPC client accepts. The
 * frame of the largest batch is too large for such a client, so it is cut in two.
 */
export function framePages(frames: Uint8Array, from: Offset, nextOffset: Offset): FramePage[] {
  if (frames.length <= MAX_CONTENT_BYTES) return [{ frames, nextOffset }];
  return [...iterateFrames(frames)]
    .flatMap((frame) => halvedAbove(MAX_CONTENT_BYTES, frame))
    .filter(({ header }) => header.baseOffset + header.recordCount > from)
    .map(({ bytes }, at, all) => ({
      frames: bytes,
      nextOffset: at === all.length - 1 ? nextOffset : offsetAfterFrames(bytes),
    }));
}

/** Records for one message, and the offset after them. */
interface RecordPage {
  readonly records: readonly LogRecord[];
  readonly nextOffset: Offset;
  readonly bytes: number;
  /** The size with the memory of the decoded headers. */
  readonly heldBytes: number;
  readonly isLast: boolean;
}

/** A generous estimate of the bytes for the numbers, tags and lengths of one typed record. */
const RECORD_OVERHEAD_BYTES = 72;

export function typedSize({ key, value, headers, createTime }: LogRecord): number {
  let size = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0);
  for (const header of headers) size += 16 + header.name.length * 3 + header.value.length;
  return createTime === undefined ? size : size + 9;
}

/**
 * Yields the records of whole frames from offset `from` on, in pages of about `maxBytes`. Each page
 * has at least one record. Typed records are larger than their batch, so one batch may need two
 * pages.
 */
export function* recordPages(
  frames: Uint8Array,
  from: Offset,
  maxBytes: number,
): Generator<RecordPage> {
  let records: LogRecord[] = [];
  let [bytes, heldBytes] = [0, 0];
  let nextOffset = from;
  for (const frame of iterateFrames(frames)) {
    for (const record of recordsFrom(frame, from)) {
      const size = typedSize(record);
      const held = size + headerMemoryOf(record);
      if (records.length > 0 && (bytes + size > maxBytes || heldBytes + held > MAX_READ_BYTES)) {
        yield { records, nextOffset, bytes, heldBytes, isLast: false };
        records = [];
        [bytes, heldBytes] = [0, 0];
      }

      records.push(record);
      bytes += size;
      heldBytes += held;
      nextOffset = (record.offset + 1) as Offset;
    }
  }
  if (records.length > 0) yield { records, nextOffset, bytes, heldBytes, isLast: true };
}
