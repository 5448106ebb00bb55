import { isUtf8 } from "node:buffer";
import type { IncomingMessage } from "node:http";
import { LogError } from "../common/errors.ts";
import type { Consistency } from "../runtime/replica/reads/read-api.ts";
import { type ReadFrom, readFromIn } from "../wire/read-from.ts";

/** The parameters of a read over HTTP. */
interface Query {
  readonly from: ReadFrom;
  readonly limit: number;
  readonly consistency: Consistency;
  /** The id of the named log from which the reader received its last event. */
  readonly logId: string | undefined;
}

/** @throws LogError INVALID_ARGUMENT */
export function queryOf(request: IncomingMessage): Query {
  const { headers } = request;
  const query = parametersOf(request, ["from", "limit", "consistency"]);
  const [last, logId] = headers["last-event-id"]?.toString().split("@") ?? [];
  const wanted = query.get("from") ?? "start";
  const from = last === undefined ? readFromIn(wanted) : afterEvent(last);
  if (from === undefined) {
    const hint = "start, end, an offset, -N for the last N, or @time: @2026-01-31T12:00:00Z";
    throw invalid(`"${last ?? wanted}" is not a position`, hint);
  }
  const limit = Number(query.get("limit") ?? Number.POSITIVE_INFINITY);
  if (!(limit > 0) || (query.has("limit") && !Number.isSafeInteger(limit)))
    throw invalid(`limit: "${query.get("limit")}" is not a number of records`, "limit=100");
  const consistency = query.get("consistency") ?? "linearizable";
  if (consistency !== "linearizable" && consistency !== "local")
    throw invalid(`consistency: "${consistency}" is not known`, "linearizable, or local");
  return { from, limit, consistency, logId };
}

/**
 * Returns the query parameters of a request.
 * @throws LogError INVALID_ARGUMENT if a parameter is not in `known`, has several values or is not
 *   UTF-8
 */
export function parametersOf(
  { url = "" }: IncomingMessage,
  known: readonly string[],
): URLSearchParams {
  const query = url.replace(/^[^?]*/, "");
  // The parser would replace invalid UTF-8, so two different names could become the same.
  for (const [escaped] of query.matchAll(/(?:%[\da-f]{2})+/gi))
    if (!isUtf8(Buffer.from(escaped.replaceAll("%", ""), "hex")))
      throw invalid(`${escaped} in the address is not UTF-8`, "ü is %C3%BC, and % is %25");
  const given = new URLSearchParams(query);
  for (const name of new Set(given.keys())) {
    if (name === "log")
      throw invalid('there is no parameter "log"', "the path names the log: /logs/NAME/records");
    if (!known.includes(name))
      throw invalid(`there is no parameter "${name}" here`, known.join(", "));
    if (new Set(given.getAll(name)).size > 1)
      throw invalid(`the parameter "${name}" has several values`, "give one");
  }
  return given;
}

/**
 * Returns the position after an event. An event's id is its record's offset, or -1 before offset 0.
 */
function afterEvent(id: string): ReadFrom | undefined {
  return /^(-1|\d{1,15})$/.test(id) ? { offset: Number(id) + 1 } : undefined;
}

export function invalid(message: string, hint: string): LogError {
  return new LogError("INVALID_ARGUMENT", message, { hint });
}
