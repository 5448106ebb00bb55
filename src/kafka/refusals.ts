// Builds the warnings that a node prints for refused requests, because many Kafka clients do not
// show why a request was refused.
import { isBytes } from "../common/realms.ts";
import type { KafkaCode } from "./errors.ts";

/** These codes are part of normal operation, such as finding the leader, and are not logged. */
const ROUTINE: ReadonlySet<string> = new Set<KafkaCode>([
  "NONE",
  "LEADER_NOT_AVAILABLE",
  "NOT_LEADER_OR_FOLLOWER",
  "NOT_CONTROLLER",
  "NOT_COORDINATOR",
  "COORDINATOR_LOAD_IN_PROGRESS",
  "MEMBER_ID_REQUIRED",
  "REBALANCE_IN_PROGRESS",
]);

/**
 * Marks one refusal as routine, although its code is also used for real problems, such as a full
 * disk. The mark is not sent to the client.
 */
export function asRoutine<T extends object>(refusal: T): T {
  return { ...refusal, isRoutine: true };
}

const MAX_ID_LENGTH = 100;
const MAX_REFUSAL_LENGTH = 500;

/**
 * Searches a response for the first `error` that is not routine, and describes it with its
 * `message` and the `name` of the enclosing topic or resource.
 */
export function refusalIn(part: unknown, outerName?: unknown): string | undefined {
  if (typeof part !== "object" || part === null || isBytes(part)) return undefined;
  const { error, message, isRoutine, name = outerName } = part as Record<string, unknown>;
  if (typeof error === "string" && !ROUTINE.has(error) && isRoutine !== true) {
    const subject = typeof name === "string" ? ` for "${name}"` : "";
    return `${error}${subject}${typeof message === "string" ? ` (${message})` : ""}`;
  }
  for (const inner of Object.values(part)) {
    const refusal = refusalIn(inner, name);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/**
 * Formats the warning about a refused request. It omits the client's port number, so that a client
 * that reconnects produces the same line, which is then suppressed as a repeat.
 */
export function refusalLine(host: string, clientId: string, what: string): string {
  const client = `${JSON.stringify(clientId.slice(0, MAX_ID_LENGTH))} at ${host}`;
  const line = `Kafka client ${client}: refused ${what.slice(0, MAX_REFUSAL_LENGTH)}`;
  return line.replaceAll(/\p{C}/gu, "?");
}
