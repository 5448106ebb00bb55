import { hostOf } from "../common/address.ts";
import { requestText } from "../service/call-rights.ts";

/** A client gets these error codes while it looks for the leader, and then retries by itself. */
const RETRIED: ReadonlySet<string> = new Set(["NOT_LEADER", "NO_QUORUM", "UNAVAILABLE"]);

const REFUSALS: ReadonlyMap<string, string> = new Map([
  ["PERMISSION_DENIED", "the caller lacks the right"],
  ["INVALID_ARGUMENT", "the request is not valid"],
  ["LOG_EXISTS", "the log exists already"],
  ["LOG_NOT_FOUND", "there is no such log"],
  ["STORAGE_FULL", "the disk is full"],
  ["CLUSTER_MISMATCH", "it is meant for another cluster"],
]);

/**
 * Describes an administrative call in a sentence, given the call's line in the JSON log. Returns an
 * empty string if the client retries the call by itself. Returns undefined if the line is not about
 * an administrative call.
 */
export function adminText(line: Readonly<Record<string, unknown>>): string | undefined {
  const { identity, address, call, result } = line;
  if (typeof identity !== "string" || typeof address !== "string") return undefined;
  if (typeof call !== "string" || typeof result !== "string") return undefined;
  if (RETRIED.has(result)) return "";
  const caller = `${identity === "anybody" ? "a client" : identity} at ${hostOf(address)}`;
  const request = `a request to ${requestText(call)}, from ${caller}`;
  if (result === "OK") return `served ${request}`;
  const refusal = REFUSALS.get(result);
  return refusal === undefined
    ? `did not finish ${request}: the call ended with ${result}`
    : `refused ${request}: ${refusal}`;
}
