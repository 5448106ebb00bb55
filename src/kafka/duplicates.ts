import { Offset } from "../common/brand.ts";
import { reasonOf } from "../common/error-reasons.ts";
import { copyError, LogError } from "../common/errors.ts";
import { kafkaSequence } from "../common/kafka-sequence.ts";
import type { LogApi } from "../node/node-api.ts";
import type { AppendAck } from "../replica/appends/append-api.ts";
import { frameBytes, offsetAfterFrames } from "../service/read.ts";
import type { LogRecord } from "../wire/messages/log-messages.ts";
import { iterateFrames, recordsFrom } from "../wire/records/frame-records.ts";
import { decodeRecordBatch, encodeRecordBatch } from "../wire/records/record-batch.ts";
import { KafkaError } from "./errors.ts";
import type { KafkaProducer } from "./records/batches.ts";
import { NO_TIME, type TimedOffset } from "./times.ts";

/** Where and when a batch was written. */
export interface WrittenBatch extends TimedOffset {
  /** True for a repeated batch that could not be compared with all records of its first copy. */
  readonly isUnverified?: boolean;
}

/**
 * Checks that a batch with a repeated sequence number has the same records as its first copy, and
 * returns that copy's offset and time. kafkajs may reuse the number of a failed send for other
 * records, which would be lost as a duplicate.
 */
export async function checkDuplicate(
  log: LogApi,
  { offset }: AppendAck,
  payload: Uint8Array,
): Promise<WrittenBatch> {
  const sent = decodeRecordBatch(payload);
  const stored = await storedRecords(log, offset, offset + sent.length).catch((thrown: unknown) => {
    log.unexpected(thrown);
    throw copyError(LogError.from(thrown), { outcome: "unknown" });
  });

  const counterparts = stored.flatMap((record) => sent[record.offset - offset] ?? []);
  if (!withoutTimes(stored).equals(withoutTimes(counterparts))) {
    throw new KafkaError("OUT_OF_ORDER_SEQUENCE_NUMBER", "other records have used this number");
  }
  const timestamp = stored[0]?.timestamp ?? NO_TIME;
  return { offset, timestamp, isUnverified: stored.length < sent.length };
}

/**
 * Returns the error for a batch that the log has refused. A batch that precedes all those which the
 * log remembers of its producer may have been written, so it gets a timeout. If it were called out
 * of order, Java's client would give it and the later batches new numbers, and write them again.
 */
export function refusalOfBatch(
  log: LogApi,
  producer: KafkaProducer | undefined,
  error: LogError,
): LogError | KafkaError {
  if (reasonOf(error) === "strayKey") return new KafkaError("INVALID_RECORD", error.message);
  if (producer === undefined || error.code !== "SEQUENCE_CONFLICT") return error;

  const known = log.recoveredReplica?.positions.find("kafkaProducer", String(producer.id));
  // Just after the numbers have wrapped, `next` is the lower one.
  const oldest = Math.min(known?.latest[0]?.sequence ?? 0, known?.next ?? 0);
  if (kafkaSequence(producer.epoch, producer.sequence) >= oldest) return error;
  return new KafkaError("REQUEST_TIMED_OUT", "later batches of the producer are written already");
}

/** Returns the records that the log still has from offset `first` up to `end`. */
async function storedRecords(log: LogApi, first: number, end: number): Promise<LogRecord[]> {
  const { reader } = log.replica();
  const records: LogRecord[] = [];

  let next = first;
  while ((next = Math.max(next, reader.logStartOffset)) < end) {
    const answer = await reader.read(Offset(next), 1, "local").catch(unlessTrimmed);
    if (answer === undefined) break;

    const bytes = frameBytes(answer);
    for (const frame of iterateFrames(bytes)) {
      if (frame.header.baseOffset >= end) continue;
      for (const record of recordsFrom(frame, next)) if (record.offset < end) records.push(record);
    }
    next = answer.nextOffset ?? (bytes.length === 0 ? end : offsetAfterFrames(bytes));
  }

  return records;
}

function unlessTrimmed(thrown: unknown): undefined {
  if (LogError.from(thrown).code !== "OFFSET_TRIMMED") throw thrown;
}

/**
 * A retried batch can have different timestamps, because kafkajs sets new ones on each retry, and
 * because the topic's timestamp type may have changed.
 */
function withoutTimes(records: readonly Pick<LogRecord, "headers" | "key" | "value">[]): Buffer {
  return Buffer.concat(
    records.map(({ key, value, headers }) => encodeRecordBatch([{ key, value, headers }])),
  );
}
