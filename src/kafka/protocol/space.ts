/** The layouts of Kafka's DescribeLogDirs and DeleteRecords requests, and of their responses. */
import type { Api } from "./api.ts";
import {
  array,
  boolean,
  byTopic,
  errorCode,
  fixed,
  int32,
  int64,
  nullableArray,
  since,
  string,
  struct,
  throttleTime,
} from "./fields.ts";

/** In DeleteRecords, this special offset asks to delete all records of the partition. */
export const UP_TO_END = -1;

export const DELETE_RECORDS = {
  name: "DeleteRecords",
  key: 21,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({ topics: byTopic(struct({ index: int32, offset: int64 })), timeoutMs: int32 }),
  response: struct({
    throttle: throttleTime(),
    topics: byTopic(struct({ index: int32, logStartOffset: int64, error: errorCode })),
  }),
} as const satisfies Api;

export const DESCRIBE_LOG_DIRS = {
  name: "DescribeLogDirs",
  key: 35,
  versions: [0, 3],
  flexibleFrom: 2,
  // Null means all topics.
  request: struct({ topics: nullableArray(struct({ name: string, partitions: array(int32) })) }),
  response: struct({
    throttle: throttleTime(),
    error: since(3, errorCode, "NONE"),
    directories: array(
      struct({
        error: fixed(errorCode, "NONE"),
        path: string,
        topics: byTopic(
          struct({
            index: int32,
            bytes: int64,
            // These two fields describe a replica that is moving between directories, which never
            // happens in Balsa.
            lag: fixed(int64, 0),
            isFuture: fixed(boolean, false),
          }),
        ),
      }),
    ),
  }),
} as const satisfies Api;
