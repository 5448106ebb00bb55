import { type ErrorCode, FatalError } from "../common/errors.ts";
import type { LogApi } from "../node/node-api.ts";
import { isOwnError } from "../wire/call-network.ts";

/** The error codes of Kafka's protocol that this port answers. */
export const KAFKA_CODES = {
  UNKNOWN_SERVER_ERROR: -1,
  NONE: 0,
  OFFSET_OUT_OF_RANGE: 1,
  CORRUPT_MESSAGE: 2,
  UNKNOWN_TOPIC_OR_PARTITION: 3,
  LEADER_NOT_AVAILABLE: 5,
  NOT_LEADER_OR_FOLLOWER: 6,
  REQUEST_TIMED_OUT: 7,
  MESSAGE_TOO_LARGE: 10,
  OFFSET_METADATA_TOO_LARGE: 12,
  COORDINATOR_LOAD_IN_PROGRESS: 14,
  COORDINATOR_NOT_AVAILABLE: 15,
  NOT_COORDINATOR: 16,
  INVALID_TOPIC_EXCEPTION: 17,
  NOT_ENOUGH_REPLICAS: 19,
  INVALID_REQUIRED_ACKS: 21,
  ILLEGAL_GENERATION: 22,
  INCONSISTENT_GROUP_PROTOCOL: 23,
  INVALID_GROUP_ID: 24,
  UNKNOWN_MEMBER_ID: 25,
  INVALID_SESSION_TIMEOUT: 26,
  REBALANCE_IN_PROGRESS: 27,
  INVALID_COMMIT_OFFSET_SIZE: 28,
  TOPIC_AUTHORIZATION_FAILED: 29,
  GROUP_AUTHORIZATION_FAILED: 30,
  CLUSTER_AUTHORIZATION_FAILED: 31,
  INVALID_TIMESTAMP: 32,
  UNSUPPORTED_SASL_MECHANISM: 33,
  ILLEGAL_SASL_STATE: 34,
  UNSUPPORTED_VERSION: 35,
  TOPIC_ALREADY_EXISTS: 36,
  INVALID_PARTITIONS: 37,
  INVALID_REPLICATION_FACTOR: 38,
  INVALID_REPLICA_ASSIGNMENT: 39,
  INVALID_CONFIG: 40,
  NOT_CONTROLLER: 41,
  INVALID_REQUEST: 42,
  POLICY_VIOLATION: 44,
  OUT_OF_ORDER_SEQUENCE_NUMBER: 45,
  DUPLICATE_SEQUENCE_NUMBER: 46,
  INVALID_PRODUCER_EPOCH: 47,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: 53,
  KAFKA_STORAGE_ERROR: 56,
  SASL_AUTHENTICATION_FAILED: 58,
  UNKNOWN_PRODUCER_ID: 59,
  NON_EMPTY_GROUP: 68,
  GROUP_ID_NOT_FOUND: 69,
  UNSUPPORTED_COMPRESSION_TYPE: 76,
  MEMBER_ID_REQUIRED: 79,
  GROUP_MAX_SIZE_REACHED: 81,
  FENCED_INSTANCE_ID: 82,
  GROUP_SUBSCRIBED_TO_TOPIC: 86,
  INVALID_RECORD: 87,
  UNKNOWN_TOPIC_ID: 100,
} as const;

export type KafkaCode = keyof typeof KAFKA_CODES;

/** A refusal that only Kafka's protocol has. Nothing was written. */
export class KafkaError extends Error {
  override readonly name = "KafkaError";
  readonly code: KafkaCode;

  constructor(code: KafkaCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** The code for each of Balsa's errors, if the call had no effect. */
const CODE_OF: Readonly<Record<ErrorCode, KafkaCode>> = {
  NOT_LEADER: "NOT_LEADER_OR_FOLLOWER",
  NO_QUORUM: "NOT_LEADER_OR_FOLLOWER",
  UNAVAILABLE: "NOT_LEADER_OR_FOLLOWER",
  CLOSED: "NOT_LEADER_OR_FOLLOWER",
  ABORTED: "REQUEST_TIMED_OUT",
  TIMEOUT: "REQUEST_TIMED_OUT",
  OFFSET_TRIMMED: "OFFSET_OUT_OF_RANGE",
  OFFSET_BEYOND_END: "OFFSET_OUT_OF_RANGE",
  PRODUCER_FENCED: "INVALID_PRODUCER_EPOCH",
  SEQUENCE_CONFLICT: "OUT_OF_ORDER_SEQUENCE_NUMBER",
  RECORD_TOO_LARGE: "MESSAGE_TOO_LARGE",
  BACKPRESSURE: "NOT_ENOUGH_REPLICAS",
  STORAGE_FULL: "KAFKA_STORAGE_ERROR",
  CORRUPT: "KAFKA_STORAGE_ERROR",
  INVALID_ARGUMENT: "INVALID_REQUEST",
  EXPECTATION_FAILED: "INVALID_REQUEST",
  CLUSTER_MISMATCH: "INVALID_REQUEST",
  PERMISSION_DENIED: "TOPIC_AUTHORIZATION_FAILED",
  LOG_NOT_FOUND: "UNKNOWN_TOPIC_OR_PARTITION",
  LOG_EXISTS: "TOPIC_ALREADY_EXISTS",
};

/**
 * Returns Kafka's code for what a call about a topic has thrown. An unknown outcome is always a
 * timeout, because clients take every other code to mean that nothing was written.
 * @param log the log that reports an unexpected exception
 */
export function kafkaCodeOf(thrown: unknown, log: LogApi): KafkaCode {
  if (thrown instanceof KafkaError) return thrown.code;
  if (isOwnError(thrown)) {
    return thrown.outcome === "unknown" ? "REQUEST_TIMED_OUT" : CODE_OF[thrown.code];
  }
  log.unexpected(thrown);
  // Clients retry after KAFKA_STORAGE_ERROR. By then the disk may work again, or another node may
  // lead.
  return thrown instanceof FatalError ? "KAFKA_STORAGE_ERROR" : "UNKNOWN_SERVER_ERROR";
}
