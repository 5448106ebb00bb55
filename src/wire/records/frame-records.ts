import type { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import {
  COMPACTED_FLAG,
  decodeFrame,
  encodeFrame,
  type Frame,
  frameAt,
  frameLength,
  frameLengthAt,
  payloadOf,
  viewOf,
} from "../../common/frame.ts";
import type { LogRecord } from "../messages/log-messages.ts";
import {
  type BatchRecord,
  decodeBatchWith,
  type EncodedHeaders,
  type EncodedRecord,
  iterateBatch,
  joinBatch,
  partOfBatch,
  splitBatch,
} from "./record-batch.ts";

/**
 * The frames in an answer of `Read` or `Tail`, as views of `bytes`. The checksums of header and
 * payload are verified.
 * @throws LogError CORRUPT when a frame is not whole or a checksum is wrong
 */
export function* iterateFrames(bytes: Uint8Array): Generator<Frame> {
  let at = 0;
  while (at < bytes.length) {
    const frame = decodeFrame(bytes, at, undefined);
    if (typeof frame === "string") {
      throw new LogError("CORRUPT", `bad frame at byte ${at} of an answer (${frame})`, {
        hint: "read again, from another node if it stays so",
      });
    }
    if ((frame.header.flags & ~COMPACTED_FLAG) !== 0) {
      throw new LogError("CORRUPT", `a frame at byte ${at} of an answer has unknown flags`, {
        hint: "use a client that is as new as the node",
      });
    }

    yield frame;
    at += frameLength(frame.header);
  }
}

/**
 * Decodes the batch of a data frame.
 * @throws LogError CORRUPT when the payload is not a batch of `recordCount` records
 */
export function frameBatch<Headers>(
  frame: Frame,
  convert: (headers: EncodedHeaders) => Headers,
): BatchRecord<Headers>[] {
  const batch = decodeBatchWith(payloadOf(frame), "CORRUPT", convert);
  if (batch.length !== frame.header.recordCount) throw wrongCount(frame, batch.length);
  return batch;
}

function wrongCount({ header: { baseOffset, recordCount } }: Frame, found: number): LogError {
  return new LogError(
    "CORRUPT",
    `the frame at offset ${baseOffset} counts ${recordCount} records and holds ${found}`,
    { hint: "run `balsa verify DIR` on the node that served it" },
  );
}

/** Returns the records of one frame with their offsets. Only a `data` frame has any. */
export function frameRecords(frame: Frame): LogRecord[] {
  return [...recordsFrom(frame, 0)];
}

/**
 * Yields the records of one frame from the offset `from` on. It decodes each on demand, so a reader
 * that stops or waits has not paid for the rest of a large batch.
 * @throws LogError CORRUPT when the payload is not a batch of `recordCount` records
 */
export function* recordsFrom(frame: Frame, from: number): Generator<LogRecord> {
  const { baseOffset, index, producer, recordCount, term, timestamp, type } = frame.header;
  let at = Math.max(0, from - baseOffset);
  if (type !== "data" || at > recordCount) return;

  const { id: producerId = 0, epoch: producerEpoch = 0, sequence = 0 } = producer ?? {};
  for (const { key, value, headers, createTime } of iterateBatch(payloadOf(frame), at)) {
    if (at < recordCount) {
      yield {
        offset: baseOffset + at,
        term,
        timestamp,
        key,
        value,
        headers,
        producerId,
        producerEpoch,
        producerSequence: producerId === 0 ? 0 : sequence + at,
        index,
        createTime,
      };
    }
    at++;
  }
  if (at !== recordCount) throw wrongCount(frame, at);
}

/** Builds a frame from the `batch` of `count` consecutive records of another frame. */
function partOf({ header }: Frame, skip: number, count: number, batch: Uint8Array): Frame {
  const { baseOffset, producer } = header;
  const stamp = {
    ...header,
    flags: COMPACTED_FLAG,
    baseOffset: (baseOffset + skip) as Offset,
    recordCount: count,
    producer: producer && { ...producer, sequence: producer.sequence + skip },
  };
  return encodeFrame(stamp, batch, 0);
}

/**
 * Splits a frame of more than `maxBytes` into two halves. Other frames are returned as they are.
 */
export function halvedAbove(maxBytes: number, frame: Frame): Frame[] {
  if (frame.bytes.length <= maxBytes || frame.header.recordCount < 2) return [frame];
  const records = splitBatch(payloadOf(frame));
  let rest = records.reduce((bytes, record) => bytes + record.bytes.length + 2, 0) / 2;
  const middle = records.findIndex((record) => (rest -= record.bytes.length + 2) <= 0);
  const cut = Math.max(1, middle);
  return [sliceOf(frame, 0, cut), sliceOf(frame, cut, records.length - cut)];
}

/** Returns the frames in `bytes`, reduced to the records that `isWanted` selects. */
export function selectRecords(
  bytes: Uint8Array,
  isWanted: (record: EncodedRecord, offset: number) => boolean,
): Frame[] {
  const frames: Frame[] = [];
  for (const frame of iterateFrames(bytes)) {
    const { baseOffset, type } = frame.header;
    if (type !== "data") continue;

    const records = splitBatch(payloadOf(frame));
    const wanted = records.map((record, i) => isWanted(record, baseOffset + i));

    for (let from = wanted.indexOf(true); from >= 0;) {
      const next = wanted.indexOf(false, from);
      const end = next < 0 ? wanted.length : next;
      if (end - from === wanted.length) frames.push(frame);
      else frames.push(partOf(frame, from, end - from, joinBatch(records.slice(from, end))));
      from = wanted.indexOf(true, end);
    }
  }
  return frames;
}

/** Returns the record at `offset` as a frame of its own. The frames must be verified already. */
export function selectOffset(bytes: Uint8Array, offset: Offset): Frame | undefined {
  const view = viewOf(bytes);
  for (let at = 0; at < bytes.length; at += frameLengthAt(view, at)) {
    const frame = frameAt(bytes, view, at);
    const { baseOffset, recordCount } = frame.header;
    const skip = offset - baseOffset;
    if (skip < 0 || skip >= recordCount) continue;
    return sliceOf(frame, skip, 1);
  }
  return undefined;
}

/**
 * Returns frames with only the first `count` records from offset `from` on, and whether there are
 * that many. The frames must be verified already.
 */
export function firstRecords(
  bytes: Uint8Array,
  from: Offset,
  count: number,
): { readonly frames: Uint8Array; readonly hasAll: boolean } {
  const view = viewOf(bytes);
  const parts: Uint8Array[] = [];
  let missing = count;
  let skipped = 0;
  for (let at = 0; at < bytes.length && missing > 0; at += frameLengthAt(view, at)) {
    const frame = frameAt(bytes, view, at);
    const { baseOffset, recordCount } = frame.header;
    const skip = Math.max(0, from - baseOffset);
    const taken = Math.min(missing, recordCount - skip);
    if (taken <= 0) continue;
    parts.push(sliceOf(frame, skip, taken).bytes);
    missing -= taken;
    skipped += skip;
  }

  const hasAll = missing === 0;
  if (!hasAll && skipped === 0) return { frames: bytes, hasAll };
  return { frames: parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts), hasAll };
}

function sliceOf(frame: Frame, skip: number, count: number): Frame {
  if (count === frame.header.recordCount) return frame;
  return partOf(frame, skip, count, partOfBatch(payloadOf(frame), skip, count));
}

/** Returns the average size of a record in the first frame that has any. */
export function recordBytesIn(bytes: Uint8Array): number | undefined {
  const view = viewOf(bytes);
  for (let at = 0; at < bytes.length; at += frameLengthAt(view, at)) {
    const { recordCount } = frameAt(bytes, view, at).header;
    if (recordCount > 0) return frameLengthAt(view, at) / recordCount;
  }
  return undefined;
}
