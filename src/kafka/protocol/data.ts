/** The calls that write and read records. */
import { type Api, requestHeader } from "./api.ts";
import {
  array,
  byTopic,
  errorCode,
  fixed,
  int8,
  int16,
  int32,
  int64,
  nullableArray,
  nullableBytes,
  nullableString,
  Reader,
  since,
  string,
  struct,
  throttleTime,
  topicList,
} from "./fields.ts";

export const INIT_PRODUCER_ID = {
  name: "InitProducerId",
  key: 22,
  versions: [0, 4],
  flexibleFrom: 2,
  request: struct({
    transactionalId: nullableString,
    transactionTimeoutMs: fixed(int32, 0),
    // These fields are ignored, because a producer without transactions always gets a new id.
    producerId: fixed(int64, -1, 3),
    producerEpoch: fixed(int16, -1, 3),
  }),
  response: struct({
    throttle: throttleTime(),
    error: errorCode,
    producerId: int64,
    producerEpoch: int16,
  }),
} as const satisfies Api;

const PRODUCE_HEAD = { transactionalId: since(3, nullableString, null), acks: int16 };
const produceHead = struct(PRODUCE_HEAD);

/** Returns whether a request is a Produce with `acks=0`. It reads only the first fields. */
export function wantsNoAnswer(message: Buffer): boolean {
  const reader = new Reader(message);
  try {
    const { key, version } = requestHeader.read(reader, 0);
    return key === PRODUCE.key && produceHead.read(reader, version).acks === 0;
  } catch {
    // A malformed request is never served, so its `acks` does not matter.
    return false;
  }
}

export const PRODUCE = {
  name: "Produce",
  key: 0,
  // Versions 0 to 2 carry an old record format, and are refused. They are announced all the same,
  // because librdkafka before 2.11.1 otherwise does not compress. Without version 8, kafka-python
  // takes the broker for one that cannot choose a new topic's number of replicas.
  versions: [0, 8],
  request: struct({
    ...PRODUCE_HEAD,
    // A leader without a majority steps down, and answers then.
    timeoutMs: fixed(int32, 30_000),
    topics: byTopic(struct({ index: int32, records: nullableBytes })),
  }),
  response: struct({
    topics: byTopic(
      struct({
        index: int32,
        error: errorCode,
        baseOffset: int64,
        logAppendTime: since(2, int64, -1),
        logStartOffset: since(5, int64, -1),
        recordErrors: fixed(array(struct({ index: int32, message: nullableString })), [], 8),
        message: since(8, nullableString, null),
      }),
    ),
    throttle: throttleTime(1),
  }),
} as const satisfies Api;

export const FETCH = {
  name: "Fetch",
  key: 1,
  versions: [4, 12],
  flexibleFrom: 12,
  request: struct({
    replicaId: fixed(int32, -1),
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32,
    isolationLevel: fixed(int8, 0),
    sessionId: fixed(int32, 0, 7),
    sessionEpoch: fixed(int32, -1, 7),
    topics: byTopic(
      struct({
        index: int32,
        leaderEpoch: fixed(int32, -1, 9),
        offset: int64,
        lastFetchedEpoch: fixed(int32, -1, 12),
        logStartOffset: fixed(int64, -1, 5),
        maxBytes: int32,
      }),
    ),
    forgotten: fixed(byTopic(int32), [], 7),
    rack: fixed(string, "", 11),
  }),
  response: struct({
    throttle: throttleTime(),
    error: fixed(errorCode, "NONE", 7),
    // Session 0 tells the client to list all its topics in every request.
    sessionId: fixed(int32, 0, 7),
    topics: byTopic(
      struct({
        index: int32,
        error: errorCode,
        highWatermark: int64,
        lastStableOffset: int64,
        logStartOffset: since(5, int64, -1),
        abortedTransactions: fixed(nullableArray(struct({ id: int64, offset: int64 })), []),
        preferredReplica: fixed(int32, -1, 11),
        records: nullableBytes,
      }),
    ),
  }),
} as const satisfies Api;

/** The times with which ListOffsets asks for the two ends of a log. */
export const LATEST = -1;
export const EARLIEST = -2;
/** This special timestamp makes ListOffsets return the record with the highest timestamp. */
export const MAX_TIMESTAMP = -3;

export const LIST_OFFSETS = {
  name: "ListOffsets",
  key: 2,
  versions: [1, 7],
  flexibleFrom: 6,
  request: struct({
    replicaId: fixed(int32, -1),
    isolationLevel: fixed(int8, 0, 2),
    // A partition may be named twice here, and then gets an error each time.
    topics: topicList(struct({ index: int32, leaderEpoch: fixed(int32, -1, 4), timestamp: int64 })),
  }),
  response: struct({
    throttle: throttleTime(2),
    topics: topicList(
      struct({
        index: int32,
        error: errorCode,
        timestamp: int64,
        offset: int64,
        leaderEpoch: fixed(int32, -1, 4),
      }),
    ),
  }),
} as const satisfies Api;
