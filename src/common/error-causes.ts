import type { ErrorCode, LogError } from "./errors.ts";

type Cause = "call" | "node" | "transient";

/**
 * Classifies each error by its cause, which decides whether a retry can help:
 * - `call`: the request or the log's content, so every node would give the same answer.
 * - `node`: the data of one node, so only another node can help.
 * - `transient`: a temporary state, so waiting may help.
 */
const CAUSES: Readonly<Record<ErrorCode, Cause>> = {
  EXPECTATION_FAILED: "call",
  INVALID_ARGUMENT: "call",
  LOG_EXISTS: "call",
  LOG_NOT_FOUND: "call",
  OFFSET_BEYOND_END: "call",
  OFFSET_TRIMMED: "call",
  PERMISSION_DENIED: "call",
  RECORD_TOO_LARGE: "call",
  SEQUENCE_CONFLICT: "call",
  CORRUPT: "node",
  ABORTED: "transient",
  BACKPRESSURE: "transient",
  CLOSED: "transient",
  CLUSTER_MISMATCH: "transient",
  NO_QUORUM: "transient",
  NOT_LEADER: "transient",
  STORAGE_FULL: "transient",
  TIMEOUT: "transient",
  UNAVAILABLE: "transient",
  // PRODUCER_FENCED means that a newer append stream has replaced this one. The newer stream may
  // belong to this same producer, and in that case a retry can succeed.
  PRODUCER_FENCED: "transient",
};

export function causeOf({ code }: LogError): Cause {
  return CAUSES[code];
}

/** Whether the other partitions of a topic may work, although one has failed with this error. */
export function sparesOtherPartitions(error: LogError): boolean {
  return causeOf(error) !== "call";
}
