import type { Offset } from "../common/brand.ts";
import { copyError, LogError } from "../common/errors.ts";
import { COMPACTED_FLAG, payloadOf } from "../common/frame.ts";
import type { LogApi } from "../runtime/node-api.ts";
import { frameBytes } from "../service/read.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import { decodeRecordBatch, encodeRecordBatch } from "../wire/records/record-batch.ts";
import { KafkaError } from "./errors.ts";
import { NO_TIME, type TimedOffset } from "./times.ts";

/**
 * Checks that a batch with a repeated sequence number has the same records as the stored batch at
 * `offset`, and returns that batch's offset and time. kafkajs may reuse the number of a failed send
 * for other records, which would be lost as a duplicate. If the stored batch was deleted or
 * compacted, it cannot be compared, and the check passes.
 */
export async function checkDuplicate(
  log: LogApi,
  offset: Offset,
  payload: Uint8Array,
): Promise<TimedOffset> {
  try {
    const [first] = iterateFrames(frameBytes(await log.replica().reader.read(offset, 1, "local")));
    if (first?.header.baseOffset !== offset) return { offset, timestamp: NO_TIME };
    const { flags, timestamp } = first.header;
    if (flags & COMPACTED_FLAG || haveSameRecords(payloadOf(first), payload)) {
      return { offset, timestamp };
    }
  } catch (thrown) {
    log.unexpected(thrown);
    const error = LogError.from(thrown);
    if (error.code === "OFFSET_TRIMMED") return { offset, timestamp: NO_TIME };
    throw copyError(error, { outcome: "unknown" });
  }

  throw new KafkaError("OUT_OF_ORDER_SEQUENCE_NUMBER", "other records have used this number");
}

/**
 * Compares two batches without their timestamps. A retried batch can have different timestamps,
 * because kafkajs sets new ones on each retry, and because the topic's timestamp type may have
 * changed.
 */
function haveSameRecords(first: Uint8Array, second: Uint8Array): boolean {
  return Buffer.compare(first, second) === 0 || withoutTimes(first).equals(withoutTimes(second));
}

function withoutTimes(batch: Uint8Array): Buffer {
  const records = decodeRecordBatch(batch);
  return encodeRecordBatch(records.map(({ key, value, headers }) => ({ key, value, headers })));
}
