import { isUtf8 } from "node:buffer";
import type { IncomingMessage } from "node:http";
import { LogError } from "../common/errors.ts";
import type { Consistency } from "../runtime/replica/reads/read-api.ts";
import { type ReadFrom, readFromIn } from "../wire/read-from.ts";

/** What a reader asks for. */
interface Query {
  readonly from: ReadFrom;
  readonly limit: number;
  readonly consistency: Consistency;
  /** The named log in which the reader got its last event. */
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

/** @throws LogError INVALID_ARGUMENT when there are others than `known`, or they are ambiguous */
export function parametersOf(
  { url = "" }: IncomingMessage,
  known: readonly string[],
): URLSearchParams {
  const query = url.replace(/^[^?]*/, "");
  // The parser would replace such bytes, and two names would become one.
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

/** The id of an event is the offset of its record; -1 stands before the first one. */
function afterEvent(id: string): ReadFrom | undefined {
  return /^(-1|\d{1,15})$/.test(id) ? { offset: Number(id) + 1 } : undefined;
}

export function invalid(message: string, hint: string): LogError {
  return new LogError("INVALID_ARGUMENT", message, { hint });
}
