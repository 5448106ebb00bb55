import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { MIMEType } from "node:util";
import { type ErrorCode, invalid, LogError } from "../../common/errors.ts";
import { CONDITIONS_HINT } from "./query.ts";

/* What the method and the headers of a request for records ask for, as RFC 9110 defines them. */

/** An error that has a more specific HTTP status than the one that its code maps to. */
export class HttpError extends LogError {
  readonly status: number;
  /** The headers that belong to this status. */
  readonly headers: Readonly<Record<string, string>>;

  constructor(
    status: number,
    { code, message, hint }: { code: ErrorCode; message: string; hint?: string | undefined },
    headers: Readonly<Record<string, string>> = {},
  ) {
    super(code, message, { hint });
    this.status = status;
    this.headers = headers;
  }
}

const METHODS = ["GET", "HEAD", "POST", "OPTIONS"];
export const ALLOW = { allow: METHODS.join(", ") } as const;

/** @throws HttpError 405 if the method is not supported */
export function checkMethod({ method = "" }: IncomingMessage): void {
  if (METHODS.includes(method)) return;
  const hint =
    method === "PUT"
      ? "POST appends; `curl -T FILE` sends PUT unless you add -X POST"
      : "GET reads, POST appends";
  const message = `${method} is not served here`;
  throw new HttpError(405, { code: "INVALID_ARGUMENT", message, hint }, ALLOW);
}

/**
 * Evaluates `If-Match` and `If-None-Match`. The records exist and have no entity tag, so only `*`
 * matches them.
 * @returns false if a read gets the answer 304
 * @throws LogError EXPECTATION_FAILED
 */
export function meetsConditions({ headers, method }: IncomingMessage): boolean {
  const failed = (message: string) =>
    new LogError("EXPECTATION_FAILED", message, {
      hint: `Idempotency-Key writes a request once; ${CONDITIONS_HINT}`,
    });
  if ((headers["if-match"] ?? "*") !== "*") {
    throw failed("If-Match cannot hold, because records have no entity tags");
  }
  if (headers["if-none-match"] !== "*") return true;
  if (method !== "POST") return false;
  throw failed("If-None-Match: * does not hold, because the log exists");
}

/**
 * Refuses to continue a read at a byte. The bytes of an answer move with each trim and compaction,
 * and wget would join them to those of an earlier answer, even if it gets all of them with 200.
 * It also takes 416 for a success. A caller who sends `If-Range` is ready to begin again.
 * @throws LogError INVALID_ARGUMENT
 */
export function refuseRange({ range = "", "if-range": ifRange }: IncomingHttpHeaders): void {
  if (ifRange !== undefined || !/^bytes=\s*0*[1-9]/i.test(range)) return;
  throw invalid(
    "a read cannot continue at a byte, because the log may have changed",
    "delete the incomplete file and read again, or go on after its last record with ?from=OFFSET",
  );
}

export function hasBody(headers: IncomingHttpHeaders): boolean {
  return Number(headers["content-length"]) > 0 || "transfer-encoding" in headers;
}

/** Parses a `Content-Type`, or one range of `Accept`. Returns undefined if it is malformed. */
export function mediaTypeIn(text: string): MIMEType | undefined {
  try {
    return new MIMEType(text.toLowerCase());
  } catch {
    return undefined;
  }
}

export const LINES_TYPE = "application/x-ndjson";
export const EVENTS_TYPE = "text/event-stream";

/**
 * Returns whether a read lists event streams in `Accept` and does not prefer JSON lines. Every
 * other read gets JSON lines and never 406, because many clients ask for `application/json` by
 * default.
 */
export function acceptsEvents({ accept = "" }: IncomingHttpHeaders): boolean {
  const ranges = accept.split(",").map((range) => mediaTypeIn(range));
  const weightOf = (wanted: string) => {
    const range = ranges.find((one) => one?.essence === wanted);
    return range === undefined ? 0 : Number.parseFloat(range.params.get("q") ?? "1");
  };
  return weightOf(EVENTS_TYPE) > 0 && weightOf(EVENTS_TYPE) >= weightOf(LINES_TYPE);
}

/** The kinds of request. Each kind has its own share of the port's capacity. */
export type RequestKind = "appends" | "reads" | "event streams";

export function kindOf({ headers, method }: IncomingMessage): RequestKind {
  if (method === "POST") return "appends";
  return method === "GET" && acceptsEvents(headers) ? "event streams" : "reads";
}

/** Returns whether the client waits for `100 Continue`, which does not exist in HTTP/1.0. */
export function awaitsContinue({ headers, httpVersion }: IncomingMessage): boolean {
  return headers.expect !== undefined && httpVersion !== "1.0";
}
