import { Offset } from "../common/brand.ts";
import { payloadOf } from "../common/frame.ts";
import { partitionName } from "../common/partition-name.ts";
import type { ReadAnswer } from "../replica/reads/read-api.ts";
import { DEFAULT_READ_BYTES } from "../service/context.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import { createTimesOf } from "../wire/records/record-batch.ts";
import { formatError } from "./admin-requests.ts";
import type { Handler, KafkaCall, KafkaContext } from "./context.ts";
import { KafkaError, kafkaCodeOf } from "./errors.ts";
import { answerPartitions, type ByTopic, readablePartition } from "./partitions.ts";
import { EARLIEST, LATEST, type LIST_OFFSETS, MAX_TIMESTAMP } from "./protocol/data.ts";
import { type TimedLog, TimeIndex, type TimesRead } from "./time-index.ts";
import { NO_TIME, type TimedOffset, usesCreateTime } from "./times.ts";
import type { ReplicaApi } from "../features/replica-api.ts";

const NOTHING: TimedOffset = { offset: -1, timestamp: NO_TIME };
const NAMED_TWICE = {
  error: "INVALID_REQUEST",
  message: "the request names this partition twice: send one request for each time",
  ...NOTHING,
} as const;

/**
 * Handles ListOffsets, which returns the start or end offset of a log, or finds a record by time.
 */
export const listOffsets: Handler<typeof LIST_OFFSETS> = async (context, request, call) => {
  const repeated = repeatedIn(request.topics);
  const topics = await answerPartitions(request.topics, async ({ index, timestamp }, topic) => {
    if (repeated.has(`${index} ${topic}`)) return { index, ...NAMED_TWICE };

    let log = context.node.defaultLog;
    try {
      log = (await readablePartition(context, topic, index, "inspect", call)).log;
      const found = await new Lookup(context, call, log.replica()).find(timestamp);
      // The client may continue at this offset, whichever log it has read before.
      call.session.lastReads.delete(partitionName(topic, index));
      return { index, error: "NONE", ...(found ?? NOTHING) } as const;
    } catch (thrown) {
      const code = kafkaCodeOf(thrown, log);
      // Retention has deleted the record while it was looked up, so the client should ask again.
      const error = code === "OFFSET_OUT_OF_RANGE" ? "LEADER_NOT_AVAILABLE" : code;
      return { index, error, message: formatError(thrown), ...NOTHING };
    }
  });
  return { topics };
};

/** Returns the partitions that a request names more than once, each as its index and its topic. */
function repeatedIn(topics: readonly ByTopic<{ readonly index: number }>[]): ReadonlySet<string> {
  const seen = new Set<string>();
  const repeated = new Set<string>();
  for (const { name, partitions } of topics) {
    for (const { index } of partitions) {
      const key = `${index} ${name}`;
      (seen.has(key) ? repeated : seen).add(key);
    }
  }
  return repeated;
}

/** Finds the offset that a ListOffsets request asks for in one partition. */
class Lookup implements TimedLog {
  readonly #context: KafkaContext;
  readonly #call: KafkaCall;
  readonly #replica: ReplicaApi;
  readonly #usesCreateTime: boolean;

  constructor(context: KafkaContext, call: KafkaCall, replica: ReplicaApi) {
    this.#context = context;
    this.#call = call;
    this.#replica = replica;
    this.#usesCreateTime = usesCreateTime(replica);
  }

  get start(): number {
    return this.#replica.reader.logStartOffset;
  }

  get end(): number {
    return this.#replica.reader.highWatermark;
  }

  async find(time: number): Promise<TimedOffset | undefined> {
    const { reader } = this.#replica;
    // The read is linearizable because a consumer starts at the returned offset. A deposed leader
    // could return an outdated one.
    const { highWatermark, logStartOffset } = await reader.offsets("linearizable");

    if (time === LATEST) return { ...NOTHING, offset: highWatermark };
    if (time === EARLIEST) return { ...NOTHING, offset: logStartOffset };
    if (time === MAX_TIMESTAMP) return this.#index().highest(this);
    if (time < 0) throw new KafkaError("UNSUPPORTED_VERSION", `the time ${time} has no meaning`);
    if (this.#usesCreateTime) return this.#index().firstAt(this, time);

    let from: number = await this.#context.budgets.reads.run(() => reader.offsetAtTime(time));
    // Compaction may have removed the record at `from`, so look for the next one that exists.
    while (from < highWatermark) {
      const { peaks, next } = await this.read(from, 1);
      if (peaks.length > 0) return peaks[0];
      from = next;
    }
    return undefined;
  }

  /**
   * Reads the timestamps of the records from the offset `from` on. Each call waits its turn among
   * the node's other reads, so that a long search does not block fetches.
   */
  read(from: number, maxBytes = DEFAULT_READ_BYTES): Promise<TimesRead> {
    const { reads, turns } = this.#context.budgets;
    return reads.run(async () => {
      this.#call.session.signal.throwIfAborted();
      const found = await this.#replica.reader.read(Offset(from), maxBytes, "local");
      return turns.run(() => this.#timesIn(found, from));
    });
  }

  #timesIn({ run, nextOffset, highWatermark }: ReadAnswer, from: number): TimesRead {
    const peaks: TimedOffset[] = [];
    let highest = -Infinity;
    for (const chunk of run.chunks) {
      for (const frame of iterateFrames(chunk)) {
        const { baseOffset, recordCount, timestamp: entryTime } = frame.header;
        if (recordCount === 0) continue;

        const times = this.#usesCreateTime ? createTimesOf(payloadOf(frame), entryTime) : [];
        for (let at = Math.max(0, from - baseOffset); at < recordCount; at++) {
          const timestamp = times[at] ?? entryTime;
          if (timestamp <= highest) continue;
          highest = timestamp;
          peaks.push({ offset: baseOffset + at, timestamp });
        }
      }
    }

    return { peaks, next: nextOffset ?? highWatermark, bytes: run.byteLength };
  }

  #index(): TimeIndex {
    const { createTimes, appendTimes } = this.#context.budgets;
    const indexes = this.#usesCreateTime ? createTimes : appendTimes;
    return indexes.getOrInsertComputed(this.#replica, () => new TimeIndex());
  }
}
