// This file turns a position, such as "end", a time or the last records, into an offset.
import { invalid, type LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { timeText } from "../../common/text/event-text.ts";
import { MAX_RECEIVED_NUMBER } from "../../common/limits.ts";
import { isRecentTime } from "../../common/time-units.ts";
import type { OffsetsRequest, OffsetsResponse } from "../../wire/messages/log-messages.ts";
import { startOfLast } from "../../wire/read-from.ts";
import { callCluster, type CallOptions, type ClientContext } from "../connection/calls.ts";
import { type From, type KeyFilter, timeOf } from "./read-options.ts";

/** Asks a node for the start and end of the log, and for what `more` adds. */
type AskOffsets = (more: Partial<OffsetsRequest>) => Promise<OffsetsResponse>;

export interface SearchOptions extends CallOptions {
  /**
   * Called when later appends cannot change the last records any more. The search for them may
   * still have to read the whole log.
   */
  readonly onEnd?: (() => void) | undefined;
}

/**
 * How far a start time may be ahead of the local clock before it is refused as being in the future.
 * The tolerance is needed because the clocks of clients and nodes differ.
 */
const MAX_AHEAD_MS = 60_000;

/**
 * Converts `from` to the offset at which a new consumer group or queue begins. If the conversion
 * needs the log's offsets, they are fetched with a linearizable read.
 * @param keys the records that `{ last }` counts
 * @throws LogError INVALID_ARGUMENT for a time in the future, which has no offset yet, and for an
 *   offset beyond the end, from which the reader would skip records that are still to come
 */
export async function startOffset(
  context: ClientContext,
  from: From,
  options?: SearchOptions,
  keys?: KeyFilter,
): Promise<number> {
  const ask: AskOffsets = async (more) => {
    const request = { consistency: "CONSISTENCY_LINEARIZABLE", ...more } as const;
    const answer = await callCluster(context, "read", "Offsets", request, options);
    context.binding.heardOfPartitions(answer.partitions);

    const { atTimestamp } = more;
    const nowMs = context.clock.wallMs();
    // If the log has a record at or after the requested time, that time is not in the future. It
    // only seems so because the local clock is behind.
    if (atTimestamp === undefined || atTimestamp <= nowMs + MAX_AHEAD_MS || hasRecordAt(answer)) {
      return answer;
    }
    throw invalid(
      `the time ${timeText(atTimestamp)} is in the future: it is now ${timeText(nowMs)}`,
      "a group or a queue needs an offset, which that time does not have yet: " +
        'give an earlier time, or "end"',
    );
  };

  if (typeof from === "object" && "offset" in from && from.offset > 0) {
    const { highWatermark } = await ask({});
    refuseTimeAsOffset(from.offset, highWatermark, context.clock.wallMs());
    if (from.offset > highWatermark) {
      const hint = 'the next records would be skipped; "end" skips only those that exist';
      throw errorAbout(context.binding.name, beyondEnd(from.offset, highWatermark, hint));
    }
  }
  return offsetOf(from, ask, keys, options?.onEnd);
}

/** @throws LogError INVALID_ARGUMENT if an offset far beyond the log's end is a Unix time */
export function refuseTimeAsOffset(offset: number, end: number, nowMs: number): void {
  if (offset <= 2 * end || !isRecentTime(offset, nowMs)) return;
  const hint =
    `it looks like a Unix time: in a command, put @ before its seconds or milliseconds; ` +
    "in a program, give { timestamp } in milliseconds";
  throw beyondEnd(offset, end, hint);
}

function beyondEnd(offset: number, end: number, hint: string): LogError {
  return invalid(`offset ${offset} is beyond the end: the next record gets offset ${end}`, hint);
}

/** Whether the log has a record whose timestamp is at or after the requested time. */
export function hasRecordAt({ highWatermark, offsetAtTimestamp }: OffsetsResponse): boolean {
  return (offsetAtTimestamp ?? highWatermark) < highWatermark;
}

export async function offsetOf(
  from: From,
  ask: AskOffsets,
  keys?: KeyFilter,
  onEnd?: SearchOptions["onEnd"],
): Promise<number> {
  if (typeof from === "object" && "offset" in from) return from.offset;
  if (typeof from === "object" && "last" in from) {
    return (await findLast(from.last, undefined, ask, keys, onEnd)).start;
  }

  const answer = await ask({ atTimestamp: timeOf(from) });
  const { logStartOffset, highWatermark, offsetAtTimestamp = highWatermark } = answer;
  if (from === "start") return logStartOffset;
  if (from === "end") return highWatermark;
  return Math.max(logStartOffset, offsetAtTimestamp);
}

/**
 * Finds the newest `wanted` records that `keys` selects. Returns the offset of the oldest of them,
 * and the offset from which they were counted.
 * @param to only records before this offset count; by default, all
 */
export async function findLast(
  wanted: number,
  to: number | undefined,
  ask: AskOffsets,
  keys: KeyFilter | undefined,
  onEnd: SearchOptions["onEnd"],
): Promise<{ readonly start: number; readonly end: number }> {
  const limit = Math.min(to ?? Infinity, MAX_RECEIVED_NUMBER);
  let logEnd: number | undefined;

  const start = await startOfLast(wanted, limit, async (left, beforeOffset) => {
    const range = { count: Math.min(left, MAX_RECEIVED_NUMBER), beforeOffset };
    const answer = await ask({
      ...(keys?.key === undefined
        ? { lastRecords: { ...range, keyPrefix: keys?.prefix } }
        : { lastOfKey: { ...range, key: keys.key } }),
      // A node that lags would skip the records that it lacks.
      ...(logEnd !== undefined && { minHighWatermark: beforeOffset }),
    });
    logEnd ??= answer.highWatermark;
    onEnd?.();

    const found = answer.lastRecords ?? answer.lastOfKey;
    if (found) return { ...found, logStartOffset: answer.logStartOffset };
    throw invalid("the node is too old to find the last records", "upgrade all nodes first");
  });

  const end = Math.min(limit, logEnd ?? (await ask({})).highWatermark);
  return { start: Math.min(start, end), end };
}
