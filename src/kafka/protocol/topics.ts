/** The layouts of Kafka's requests and responses that create, extend and delete topics. */
import { MAX_LOGS } from "../../common/limits.ts";
import type { Api } from "./api.ts";
import {
  array,
  boolean,
  errorCode,
  type Field,
  fixed,
  int8,
  int16,
  int32,
  nullableArray,
  nullableString,
  since,
  string,
  struct,
  throttleTime,
  until,
} from "./fields.ts";

/**
 * This limit on array elements lets one request create the maximum number of logs, each with a
 * replica assignment and several settings.
 */
const MAX_CREATION_ELEMENTS = 16 * MAX_LOGS;

const TOPIC_ID_BYTES = 16;
export const NO_TOPIC_ID = "00".repeat(TOPIC_ID_BYTES);

/** The id of a topic, as hex digits. */
export const topicId: Field<string> = {
  read(reader, version) {
    const read = Array.from({ length: TOPIC_ID_BYTES }, () => int8.read(reader, version));
    return Buffer.from(read).toString("hex");
  },
  write: (writer, value) => writer.put(Buffer.from(value, "hex")),
};

export const CREATE_TOPICS = {
  name: "CreateTopics",
  key: 19,
  versions: [0, 7],
  flexibleFrom: 5,
  maxElements: MAX_CREATION_ELEMENTS,
  request: struct({
    topics: array(
      struct({
        name: string,
        // In both numbers, -1 leaves the choice to the broker.
        partitions: int32,
        replicationFactor: int16,
        assignments: array(struct({ partition: int32, brokers: array(int32) })),
        settings: array(struct({ name: string, value: nullableString })),
      }),
    ),
    timeoutMs: int32,
    validateOnly: since(1, boolean, false),
  }),
  response: struct({
    throttle: throttleTime(2),
    topics: array(
      struct({
        name: string,
        id: since(7, topicId, NO_TOPIC_ID),
        error: errorCode,
        message: since(1, nullableString, null),
        partitions: since(5, int32, -1),
        replicationFactor: since(5, int16, -1),
        settings: since(
          5,
          nullableArray(
            struct({
              name: string,
              value: nullableString,
              isReadOnly: boolean,
              source: int8,
              isSensitive: fixed(boolean, false),
            }),
          ),
          null,
        ),
      }),
    ),
  }),
} as const satisfies Api;

export const CREATE_PARTITIONS = {
  name: "CreatePartitions",
  key: 37,
  versions: [0, 3],
  flexibleFrom: 2,
  maxElements: MAX_CREATION_ELEMENTS,
  request: struct({
    topics: array(
      struct({
        name: string,
        // `partitions` is the new total. `assignments` covers only the added partitions.
        partitions: int32,
        assignments: nullableArray(struct({ brokers: array(int32) })),
      }),
    ),
    timeoutMs: int32,
    validateOnly: boolean,
  }),
  response: struct({
    throttle: throttleTime(),
    topics: array(struct({ name: string, error: errorCode, message: nullableString })),
  }),
} as const satisfies Api;

export const DELETE_TOPICS = {
  name: "DeleteTopics",
  key: 20,
  versions: [0, 6],
  flexibleFrom: 4,
  request: struct({
    // Each topic has either a name or an id.
    topics: since(6, array(struct({ name: nullableString, id: topicId })), []),
    names: until(5, array(string), []),
    timeoutMs: int32,
  }),
  response: struct({
    throttle: throttleTime(1),
    topics: array(
      struct({
        name: nullableString,
        id: since(6, topicId, NO_TOPIC_ID),
        error: errorCode,
        message: since(5, nullableString, null),
      }),
    ),
  }),
} as const satisfies Api;
