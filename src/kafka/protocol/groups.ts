/** The calls of consumer groups: membership, positions and administration. */
import type { Api } from "./api.ts";
import { OPERATIONS_NOT_ASKED } from "./connect.ts";
import {
  array,
  boolean,
  bytes,
  errorCode,
  fixed,
  int8,
  int16,
  int32,
  int64,
  nullableArray,
  nullableString,
  since,
  string,
  struct,
  throttleTime,
  until,
} from "./fields.ts";

/** The type of key that names a group. The other types name transactions and share groups. */
export const GROUP_KEY = 0;

/**
 * The limit on array elements in a group request. It is high, as tools ask for all groups at once.
 */
const MAX_LISTED_GROUPS = 4096;

export const FIND_COORDINATOR = {
  name: "FindCoordinator",
  key: 10,
  versions: [0, 4],
  flexibleFrom: 3,
  maxElements: MAX_LISTED_GROUPS,
  request: struct({
    key: until(3, string, ""),
    keyType: since(1, int8, GROUP_KEY),
    keys: since(4, array(string), []),
  }),
  response: struct({
    throttle: throttleTime(1),
    error: until(3, errorCode, "NONE"),
    message: until(3, since(1, nullableString, null), null),
    id: until(3, int32, -1),
    host: until(3, string, ""),
    port: until(3, int32, -1),
    coordinators: since(
      4,
      array(
        struct({
          key: string,
          id: int32,
          host: string,
          port: int32,
          error: errorCode,
          message: nullableString,
        }),
      ),
      [],
    ),
  }),
} as const satisfies Api;

/** The protocol type of consumers. The metadata of its protocols is a {@link subscription}. */
export const CONSUMER = "consumer";

/** The fields with which every version of a consumer's metadata begins. */
export const subscription = struct({ version: fixed(int16, 0), topics: array(string) });

/** From this version on, JoinGroup can tell the group's leader to keep the existing assignments. */
export const SKIP_ASSIGNMENT_VERSION = 9;

export const JOIN_GROUP = {
  name: "JoinGroup",
  key: 11,
  versions: [0, 9],
  flexibleFrom: 6,
  request: struct({
    group: string,
    sessionMs: int32,
    rebalanceMs: since(1, int32, -1),
    memberId: string,
    instanceId: since(5, nullableString, null),
    protocolType: string,
    protocols: array(struct({ name: string, metadata: bytes })),
    reason: fixed(nullableString, null, 8),
  }),
  response: struct({
    throttle: throttleTime(2),
    error: errorCode,
    generation: int32,
    protocolType: since(7, nullableString, null),
    protocol: string,
    leader: string,
    skipsAssignment: since(SKIP_ASSIGNMENT_VERSION, boolean, false),
    memberId: string,
    members: array(
      struct({ memberId: string, instanceId: since(5, nullableString, null), metadata: bytes }),
    ),
  }),
} as const satisfies Api;

const claim = { group: string, generation: int32, memberId: string };
const verdict = { throttle: throttleTime(1), error: errorCode };

export const HEARTBEAT = {
  name: "Heartbeat",
  key: 12,
  versions: [0, 4],
  flexibleFrom: 4,
  request: struct({ ...claim, instanceId: since(3, nullableString, null) }),
  response: struct(verdict),
} as const satisfies Api;

/** From this version on, LeaveGroup has a list of members. */
export const MANY_MEMBERS_VERSION = 3;

const leaver = { memberId: string, instanceId: nullableString };

export const LEAVE_GROUP = {
  name: "LeaveGroup",
  key: 13,
  versions: [0, 5],
  flexibleFrom: 4,
  request: struct({
    group: string,
    memberId: until(MANY_MEMBERS_VERSION - 1, string, ""),
    members: since(
      MANY_MEMBERS_VERSION,
      array(struct({ ...leaver, reason: fixed(nullableString, null, 5) })),
      [],
    ),
  }),
  response: struct({
    ...verdict,
    members: since(MANY_MEMBERS_VERSION, array(struct({ ...leaver, error: errorCode })), []),
  }),
} as const satisfies Api;

const chosen = {
  protocolType: since(5, nullableString, null),
  protocol: since(5, nullableString, null),
};

export const SYNC_GROUP = {
  name: "SyncGroup",
  key: 14,
  versions: [0, 5],
  flexibleFrom: 4,
  request: struct({
    ...claim,
    instanceId: since(3, nullableString, null),
    ...chosen,
    assignments: array(struct({ memberId: string, assignment: bytes })),
  }),
  response: struct({ ...verdict, ...chosen, assignment: bytes }),
} as const satisfies Api;

const committed = struct({
  index: int32,
  offset: int64,
  leaderEpoch: fixed(int32, -1, 6),
  metadata: nullableString,
});

const outcomes = array(
  struct({ name: string, partitions: array(struct({ index: int32, error: errorCode })) }),
);

export const OFFSET_COMMIT = {
  name: "OffsetCommit",
  key: 8,
  versions: [2, 8],
  flexibleFrom: 8,
  request: struct({
    ...claim,
    instanceId: since(7, nullableString, null),
    retentionMs: until(4, fixed(int64, -1), undefined),
    // kafkajs may name a partition twice. The last offset counts.
    topics: array(struct({ name: string, partitions: array(committed) })),
  }),
  response: struct({ throttle: throttleTime(3), topics: outcomes }),
} as const satisfies Api;

/** The offset of a group that has no position in a topic. */
export const NO_OFFSET = -1;

/** From this version on, OffsetFetch has a list of groups. */
export const MANY_GROUPS_VERSION = 8;

const askedTopic = struct({ name: string, partitions: array(int32) });
/** Null means all topics in which the group has committed an offset. */
const askedTopics = nullableArray(askedTopic);
const position = struct({
  index: int32,
  offset: int64,
  leaderEpoch: fixed(int32, -1, 5),
  metadata: nullableString,
  error: errorCode,
});
/** If a request names a partition twice, the response has it twice too. */
const positions = array(struct({ name: string, partitions: array(position) }));

export const OFFSET_FETCH = {
  name: "OffsetFetch",
  key: 9,
  versions: [1, 8],
  flexibleFrom: 6,
  maxElements: MAX_LISTED_GROUPS,
  request: struct({
    group: until(MANY_GROUPS_VERSION - 1, string, ""),
    topics: until(MANY_GROUPS_VERSION - 1, askedTopics, null),
    groups: since(MANY_GROUPS_VERSION, array(struct({ group: string, topics: askedTopics })), []),
    // This flag is ignored. It asks to wait for open transactions, and Balsa has none.
    requiresStable: fixed(boolean, false, 7),
  }),
  response: struct({
    throttle: throttleTime(3),
    topics: until(MANY_GROUPS_VERSION - 1, positions, []),
    error: until(MANY_GROUPS_VERSION - 1, since(2, errorCode, "NONE"), "NONE"),
    groups: since(
      MANY_GROUPS_VERSION,
      array(struct({ group: string, topics: positions, error: errorCode })),
      [],
    ),
  }),
} as const satisfies Api;

export const OFFSET_DELETE = {
  name: "OffsetDelete",
  key: 47,
  versions: [0, 0],
  request: struct({ group: string, topics: array(askedTopic) }),
  response: struct({ error: errorCode, throttle: throttleTime(), topics: outcomes }),
} as const satisfies Api;

export const DESCRIBE_GROUPS = {
  name: "DescribeGroups",
  key: 15,
  versions: [0, 5],
  flexibleFrom: 5,
  maxElements: MAX_LISTED_GROUPS,
  request: struct({ groups: array(string), asksOperations: since(3, boolean, false) }),
  response: struct({
    throttle: throttleTime(1),
    groups: array(
      struct({
        error: errorCode,
        group: string,
        state: string,
        protocolType: string,
        protocol: string,
        members: array(
          struct({
            memberId: string,
            instanceId: since(4, nullableString, null),
            clientId: string,
            clientHost: string,
            metadata: bytes,
            assignment: bytes,
          }),
        ),
        operations: since(3, int32, OPERATIONS_NOT_ASKED),
      }),
    ),
  }),
} as const satisfies Api;

export const LIST_GROUPS = {
  name: "ListGroups",
  key: 16,
  versions: [0, 5],
  flexibleFrom: 3,
  request: struct({ states: since(4, array(string), []), types: since(5, array(string), []) }),
  response: struct({
    ...verdict,
    groups: array(
      struct({
        group: string,
        protocolType: string,
        state: since(4, string, ""),
        type: since(5, string, ""),
      }),
    ),
  }),
} as const satisfies Api;

export const DELETE_GROUPS = {
  name: "DeleteGroups",
  key: 42,
  versions: [0, 2],
  flexibleFrom: 2,
  maxElements: MAX_LISTED_GROUPS,
  request: struct({ groups: array(string) }),
  response: struct({
    throttle: throttleTime(),
    groups: array(struct({ group: string, error: errorCode })),
  }),
} as const satisfies Api;
