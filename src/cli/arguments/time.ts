import { timeText } from "../../common/text/event-text.ts";
import { InvalidValue, parseDurationMs, quoted } from "../../common/text/quantity.ts";
import { otherUnitOf } from "../../common/time-units.ts";
import { MARKED_OFFSET, readFromIn } from "../../wire/read-from.ts";
import { say } from "../output/terminal.ts";

/** Examples of valid times, for help texts and errors. */
export const TIME_EXAMPLES = '@2026-01-31T12:00:00Z, "an hour ago" or "in 10m"';

/** Ways to write a time that have several meanings, each with advice on what to write instead. */
const AMBIGUOUS: readonly (readonly [form: RegExp, advice: string])[] = [
  [
    /^(yesterday|today|tomorrow|midnight|noon|last \w+|next \w+)\b/i,
    'write a date such as @2026-01-31T00:00Z, or a distance such as "1 day ago"',
  ],
  [/^\d\d?(:\d\d| ?[ap]m)/i, "write it with its day and zone, such as @2026-01-31T12:00Z"],
  [/^\d\d?[./-]\d\d?[./-]\d+/, "write the year first, such as @2026-01-31"],
  [/^(in .*)?\b(months?|years?)$|(months?|years?) ago$/i, 'count in days, such as "30 days ago"'],
];

/**
 * Parses a time: an ISO date, `@` followed by a Unix time, `now`, `DURATION ago` or `in DURATION`.
 * A full date may also begin with `@`. A Unix time needs the `@`, because a bare number is an
 * offset.
 * @returns undefined if the text is not a time
 * @throws InvalidValue if the text is ambiguous
 */
export function timeIn(text: string, nowMs: number): number | undefined {
  const words = text.replace(/^@/, "");
  if (MARKED_OFFSET.test(text)) {
    throw new InvalidValue(`${quoted(text)} is a time before 2001: for an offset, write ${words}`);
  }

  if (/^@\d+$/.test(text) && otherUnitOf(Number(words)) === "microseconds") {
    throw new InvalidValue(`${quoted(text)} looks like microseconds: write ${text.slice(0, -3)}`);
  }

  const mayBeAbsolute = /^(@|\d{4}-\d\d?-\d)/.test(text);
  const absolute = mayBeAbsolute ? readFromIn(`@${words}`) : undefined;
  if (typeof absolute === "object" && "timestamp" in absolute) return absolute.timestamp;
  const timeMs = relativeTimeIn(words.trim(), nowMs);
  if (timeMs !== undefined) return timeMs >= 0 && timeMs <= MAX_DATE_MS ? timeMs : undefined;
  const duration = words.replace(/^[+-]/, "");
  const advice =
    durationIn(duration) === undefined
      ? AMBIGUOUS.find(([form]) => form.test(words))?.[1]
      : `write "${duration} ago" or "in ${duration}"`;
  if (advice === undefined) return undefined;
  throw new InvalidValue(`${quoted(text)} can mean more than one time: ${advice}`);
}

/** The latest time that a Date can hold. */
const MAX_DATE_MS = 8.64e15;

function relativeTimeIn(text: string, nowMs: number): number | undefined {
  if (text === "now") return nowMs;
  const [, past, future] = /^(?:(.+) ago|in (.+))$/.exec(text) ?? [];
  const distanceMs = durationIn(past ?? future ?? "");
  if (distanceMs === undefined) return undefined;
  return past === undefined ? nowMs + distanceMs : nowMs - distanceMs;
}

/** Parses a duration such as `10m`, and also accepts `an hour` and `2 weeks`. */
function durationIn(text: string): number | undefined {
  const counted = text
    .replace(/^an? /, "1 ")
    .replace(/^(\d+) *(?:weeks?|w)$/, (_, weeks: string) => `${7 * Number(weeks)}d`);
  try {
    return parseDurationMs(counted);
  } catch {
    return undefined;
  }
}

/**
 * Parses a time as {@link timeIn} does, and prints the result on stderr so that the user can check
 * it. The result may surprise, because a date alone is read as UTC, but a date with a time of day
 * and no zone is read as local time.
 * @param what the name of the flag or argument, for the message
 */
export function readTime(what: string, text: string): number | undefined {
  const timeMs = timeIn(text, Date.now());
  if (timeMs === undefined || timeMs > MAX_DATE_MS) return timeMs;
  say(`${what} ${quoted(text)} is ${timeText(timeMs)}${localText(timeMs)}`);
  return timeMs;
}

/** Returns the local time in parentheses, or an empty string if this machine's zone is UTC. */
function localText(timeMs: number): string {
  const aheadMs = -60_000 * new Date(timeMs).getTimezoneOffset();
  if (aheadMs === 0 || timeMs + aheadMs > MAX_DATE_MS) return "";
  return ` (${timeText(timeMs + aheadMs)
    .replace("T", " ")
    .replace(/\.\d+Z$/, "")} local time)`;
}
