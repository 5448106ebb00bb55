import type { Offset } from "../common/brand.ts";
import { copyError, LogError } from "../common/errors.ts";
import { COMPACTED_FLAG, payloadOf } from "../common/frame.ts";
import type { LogApi } from "../runtime/node-api.ts";
import { frameBytes } from "../service/read.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import { KafkaError } from "./errors.ts";

/**
 * Checks that a batch with a known number has the records of the batch at `offset`, and returns the
 * offset. kafkajs may give the number of a failed send to another one, whose records would be lost.
 * A first copy that is deleted or compacted cannot be compared, and passes.
 */
export async function checkDuplicate(
  log: LogApi,
  offset: Offset,
  payload: Uint8Array,
): Promise<Offset> {
  try {
    const [first] = iterateFrames(frameBytes(await log.replica().reader.read(offset, 1, "local")));
    const isWhole = first?.header.baseOffset === offset && !(first.header.flags & COMPACTED_FLAG);
    if (!isWhole || Buffer.compare(payloadOf(first), payload) === 0) return offset;
  } catch (thrown) {
    log.unexpected(thrown);
    const error = LogError.from(thrown);
    if (error.code === "OFFSET_TRIMMED") return offset;
    throw copyError(error, { outcome: "unknown" });
  }
  throw new KafkaError("OUT_OF_ORDER_SEQUENCE_NUMBER", "other records have used this number");
}
