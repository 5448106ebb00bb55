// Many loops over a tail end after a few records, while a node would already send megabytes. So a
// tail takes its first records as `read` does, and calls `Tail` only if its loop wants more.
import type { ReadRequest, ReadResponse } from "../../wire/messages/log-messages.ts";
import { bytesForRecords } from "../../wire/read-from.ts";
import { type From, timeOf } from "./read-options.ts";
import type { StreamedCalls } from "./streamed-calls.ts";

const FIRST_RECORDS = 32;
/** The tail's own retries begin after this time at the latest. */
const TIMEOUT_MS = 1000;

/**
 * Reads the first records from an offset or a time on. Resolves with undefined for any other start,
 * and after a failure, which the `Tail` call will meet and handle too.
 */
export async function firstPage(
  calls: StreamedCalls<"Read">,
  from: From,
  ofTail: Pick<ReadRequest, "consistency" | "maxBytes" | "minHighWatermark">,
  signal: AbortSignal,
): Promise<{ readonly start: number; readonly page: ReadResponse } | undefined> {
  if (typeof from !== "object" || "last" in from) return undefined;
  const offset = "offset" in from ? from.offset : undefined;
  const request: ReadRequest = {
    ...ofTail,
    fromOffset: offset ?? 0,
    atTimestamp: timeOf(from),
    maxRecords: FIRST_RECORDS,
    maxBytes: Math.min(ofTail.maxBytes, bytesForRecords(FIRST_RECORDS)),
    rawFrames: true,
  };

  const page = await calls.ask(request, { signal, timeoutMs: TIMEOUT_MS }).catch(() => undefined);
  const start = offset ?? page?.offsetAtTimestamp;
  return page === undefined || start === undefined ? undefined : { start, page };
}
