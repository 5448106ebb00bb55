/** The calls with which a client opens a connection and finds the leaders. */
import { type Api, API_VERSIONS_KEY } from "./api.ts";
import {
  array,
  boolean,
  bytes,
  errorCode,
  type Field,
  fixed,
  int16,
  int32,
  int64,
  nullableArray,
  nullableString,
  since,
  string,
  struct,
  throttleTime,
} from "./fields.ts";
import { NO_TOPIC_ID, topicId } from "./topics.ts";

export const API_VERSIONS = {
  name: "ApiVersions",
  key: API_VERSIONS_KEY,
  versions: [0, 4],
  flexibleFrom: 3,
  request: struct({ software: fixed(string, "balsa", 3), release: fixed(string, "0", 3) }),
  response: struct({
    error: errorCode,
    apis: array(struct({ key: int16, min: int16, max: int16 })),
    throttle: throttleTime(1),
  }),
} as const satisfies Api;

export const SASL_HANDSHAKE = {
  name: "SaslHandshake",
  key: 17,
  versions: [0, 1],
  request: struct({ mechanism: string }),
  response: struct({ error: errorCode, mechanisms: array(string) }),
} as const satisfies Api;

export const SASL_AUTHENTICATE = {
  name: "SaslAuthenticate",
  key: 36,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({ credentials: bytes }),
  response: struct({
    error: errorCode,
    message: nullableString,
    challenge: fixed(bytes, new Uint8Array(0)),
    sessionLifetimeMs: fixed(int64, 0, 1),
  }),
} as const satisfies Api;

/** The value of a set of allowed operations that the client did not ask for. */
export const OPERATIONS_NOT_ASKED = -(2 ** 31);

// The topic id is ignored, because the Metadata versions before 12 look up topics only by name.
const namedTopic = struct({ id: fixed(topicId, NO_TOPIC_ID, 10), name: string });
const topicName: Field<string> = {
  read: (reader, version) => namedTopic.read(reader, version).name,
  write: (writer, name, version) => namedTopic.write(writer, { name }, version),
};

export const METADATA = {
  name: "Metadata",
  key: 3,
  versions: [0, 10],
  flexibleFrom: 9,
  request: struct({
    // Null means all topics. In version 0, an empty list does.
    topics: nullableArray(topicName),
    allowsCreation: since(4, boolean, true),
    asksClusterOperations: since(8, boolean, false),
    asksTopicOperations: since(8, boolean, false),
  }),
  response: struct({
    throttle: throttleTime(3),
    brokers: array(
      struct({ id: int32, host: string, port: int32, rack: fixed(nullableString, null, 1) }),
    ),
    clusterId: since(2, nullableString, null),
    controller: since(1, int32, -1),
    topics: array(
      struct({
        error: errorCode,
        name: string,
        id: since(10, topicId, NO_TOPIC_ID),
        isInternal: fixed(boolean, false, 1),
        partitions: array(
          struct({
            error: errorCode,
            index: int32,
            leader: int32,
            // Nothing that was served is ever cut off, so clients have no epoch to check.
            leaderEpoch: fixed(int32, -1, 7),
            replicas: array(int32),
            inSync: array(int32),
            offline: since(5, array(int32), []),
          }),
        ),
        operations: since(8, int32, OPERATIONS_NOT_ASKED),
      }),
    ),
    operations: since(8, int32, OPERATIONS_NOT_ASKED),
  }),
} as const satisfies Api;
