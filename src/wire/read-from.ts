import { LogError } from "../common/errors.ts";
import { otherUnitOf } from "../common/time-units.ts";
import type { LastOfKeyResponse } from "./messages/log-messages.ts";

/** Where to begin to read. */
export type ReadFrom =
  | "start"
  | "end"
  | { readonly offset: number }
  | { readonly last: number }
  | { readonly timestamp: number };

/** Where a read ends: before an offset, or before the first record at or after a time. */
export type ReadUntil = { readonly offset: number } | { readonly timestamp: number };

/**
 * Returns the error for reading a key from the start of a log with `key.index` that has deleted
 * records. Nothing shows whether the key had one of them, and state that is built from a part of a
 * history is wrong.
 * @param wayOut how the caller can read the records that are left
 */
export function lostBeginning(logStartOffset: number, wayOut: string): LogError {
  return new LogError(
    "OFFSET_TRIMMED",
    `the key's history may have lost its beginning: the log starts at offset ${logStartOffset}`,
    { logStartOffset, hint: `${wayOut} reads the records that are left` },
  );
}

/**
 * Returns the error for a read up to an end that a compaction has passed. A key that was written
 * again after that end may have lost its record before it.
 */
export function overtaken(offset: number): LogError {
  const message = "a compaction has overtaken the read, so keys may be missing";
  const hint =
    `read again, or go on with a new read from offset ${offset} to the new end; ` +
    "a compaction waits for a read for up to ten minutes, and only while the disk has room";
  return new LogError("OFFSET_TRIMMED", message, { hint });
}

/**
 * Sends one request that searches backward from the offset `before` for the newest `count`
 * records. A request may cover only a part of the log, so a search may need several steps.
 */
type SearchStep = (
  count: number,
  before: number,
) => Promise<LastOfKeyResponse & { readonly logStartOffset: number }>;

/** Returns the offset at which a read must start to get the last `count` records before `end`. */
export async function startOfLast(count: number, end: number, step: SearchStep): Promise<number> {
  let start = end;
  for (let left = count, before = end; left > 0;) {
    const found = await step(left, before);
    start = found.firstOffset ?? start;
    left -= found.count;
    before = found.searchedFrom;
    if (before <= found.logStartOffset) break;
  }
  return start;
}

/**
 * The longest time that a read with an end time waits before it checks the clock again. The limit
 * is needed because timers cannot wait for months, and do not notice when the clock is changed.
 */
const MAX_END_WAIT_MS = 600_000;

/** Returns how long a read should wait before it checks again whether its end time has come. */
export function endWaitMs(endMs: number, nowMs: number): number {
  return Math.min(Math.max(0, endMs - nowMs), MAX_END_WAIT_MS);
}

/** A Unix time below this is read as seconds. As milliseconds it would be in early 1970. */
const LEAST_MS = 1e10;

/** Matches an offset as the web UI prints it. As a Unix time, it would be before 2001. */
export const MARKED_OFFSET = /^@[1-9]\d{0,8}$/;

/**
 * Reads `start`, `end`, `N`, `-N`, `@time` (ISO, or a Unix time in s or ms).
 * @returns undefined when the text is none of them
 */
export function readFromIn(text: string): ReadFrom | undefined {
  if (text === "start" || text === "end") return text;
  const [, sign, digits] = /^([@-]?)(\d+)$/.exec(text) ?? [];
  const number = Number(digits);
  if (Number.isSafeInteger(number)) {
    if (sign === "@" && otherUnitOf(number) === "microseconds") return undefined;
    if (sign === "@") return { timestamp: number < LEAST_MS ? number * 1000 : number };
    if (sign === "") return { offset: number };
    return number === 0 ? "end" : { last: number };
  }
  const timestamp = /^@\d{4}-/.test(text) ? Date.parse(text.slice(1)) : Number.NaN;
  return timestamp >= 0 && !hasImpossibleDay(text) ? { timestamp } : undefined;
}

/** Detects dates such as 31 February, which `Date.parse` reads as a day in March. */
function hasImpossibleDay(text: string): boolean {
  const [, year, month, day] = (/^@(\d{4})-(\d\d?)-(\d\d?)/.exec(text) ?? []).map(Number);
  if (year === undefined || month === undefined) return false;
  return new Date(Date.UTC(year, month - 1, day)).getUTCDate() !== day;
}

/**
 * Returns how many bytes to read for `count` records. A node reads the batch at the offset whatever
 * its size, so the first record needs no room.
 * @param recordBytes the size of a record, which is guessed until a read has shown one
 */
export function bytesForRecords(count: number, recordBytes = 256): number {
  return Math.ceil(1 + (count - 1) * recordBytes);
}
