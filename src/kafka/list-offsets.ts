import type { ReadApi } from "../runtime/replica/reads/read-api.ts";
import { frameBytes } from "../service/read.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import type { Handler } from "./context.ts";
import { KafkaError, kafkaCodeOf } from "./errors.ts";
import { answerPartitions, ledPartition } from "./partitions.ts";
import { EARLIEST, LATEST, type LIST_OFFSETS } from "./protocol/data.ts";

interface Found {
  readonly offset: number;
  readonly timestamp: number;
}

const NOTHING: Found = { offset: -1, timestamp: -1 };

/** Handles ListOffsets: returns an end of a log, or its first record at or after a time. */
export const listOffsets: Handler<typeof LIST_OFFSETS> = async (context, request, call) => ({
  topics: await answerPartitions(request.topics, async ({ index, timestamp }, topic) => {
    let log = context.node.defaultLog;
    try {
      log = (await ledPartition(context, topic, index, "inspect", call)).log;
      const found = await context.budgets.reads.run(() => lookUp(log.replica().reader, timestamp));
      // The client may continue at this offset, whichever log it has read before.
      call.session.lastReads.delete(topic);
      return { index, error: "NONE", ...found } as const;
    } catch (thrown) {
      const code = kafkaCodeOf(thrown, log);
      // Retention has deleted the record while it was looked up, so the client should ask again.
      const error = code === "OFFSET_OUT_OF_RANGE" ? "LEADER_NOT_AVAILABLE" : code;
      return { index, error, ...NOTHING };
    }
  }),
});

async function lookUp(reader: ReadApi, timestamp: number): Promise<Found> {
  // A consumer begins at the answer, so it must not come from a leader that was replaced.
  const { highWatermark, logStartOffset } = await reader.offsets("linearizable");
  if (timestamp === LATEST) return { ...NOTHING, offset: highWatermark };
  if (timestamp === EARLIEST) return { ...NOTHING, offset: logStartOffset };
  if (timestamp < 0) throw new KafkaError("UNSUPPORTED_VERSION", `the time is ${timestamp}`);
  let from = await reader.offsetAtTime(timestamp);
  // Compaction may have removed the record at that offset.
  while (from < highWatermark) {
    const found = await reader.read(from, 1, "local");
    for (const { header } of iterateFrames(frameBytes(found)))
      if (header.recordCount > 0 && header.baseOffset + header.recordCount > from)
        return { offset: Math.max(from, header.baseOffset), timestamp: header.timestamp };
    from = found.nextOffset ?? highWatermark;
  }
  return NOTHING;
}
