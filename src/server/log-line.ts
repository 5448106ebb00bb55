import { EVENT_TEXTS, eventText, sizeText } from "../common/text/event-text.ts";
import { printableLines } from "../common/text/printable.ts";
import { adminText } from "./admin-text.ts";

/** One line of a node's JSON log. */
export interface LogLine {
  /** Milliseconds since 1970. */
  readonly time?: number;
  /** The level as a word. Logs of earlier versions have a number. */
  readonly level?: string | number;
  readonly node?: string;
  /** The name of the log. Undefined for lines about the default log or the node. */
  readonly log?: string;
  readonly logId?: string;
  /** The node's current term in the log that the line is about. */
  readonly term?: number;
  readonly event?: string;
  readonly msg?: string;
  readonly [fact: string]: unknown;
}

/** The events of log level `info`: changes of state, not single entries or messages. */
export const INFO_EVENTS: ReadonlySet<string> = new Set([
  ...Object.keys(EVENT_TEXTS),
  "preVote.started",
  "leader.noopApplied",
  "segment.rolled",
  "compaction.started",
  "settings.applied",
  "stream.opened",
  "stream.closed",
]);

/**
 * For a named log these events go only to the JSON log. A hundred elections would flood a terminal.
 */
const ROUTINE_EVENTS: ReadonlySet<string | undefined> = new Set([
  "node.ready",
  "election.started",
  "election.won",
  "election.lost",
  "leader.followed",
  "leader.steppedDown",
  "transfer.started",
  "transfer.failed",
  "members.changed",
]);

/** While a follower does not accept a snapshot, only one in this many failed attempts is shown. */
const OFFERS_PER_LINE = 100;

/** Whether the node begins to take appends as the leader of the default log. */
export function isLeaderReady({ event, log }: LogLine): boolean {
  return event === "leader.ready" && log === undefined;
}

/** Returns the line in words, or `undefined` if it is only for the JSON log. */
export function describeLine(line: LogLine): string | undefined {
  if (line.log !== undefined && ROUTINE_EVENTS.has(line.event)) return undefined;
  if (isRepeatedSnapshotAttempt(line)) return undefined;
  const own = adminText(line) ?? deletionsText(line);
  const words = own === undefined ? wordsOf(line) : aboutLog(line, own);
  // A line that was read from a file may have a message of any type.
  return typeof words === "string" ? printableLines(words) : undefined;
}

function wordsOf(line: LogLine): string | undefined {
  if (line.event === undefined) return line.msg;
  return aboutLog(line, eventText(line.event, line) ?? "");
}

function aboutLog({ logId, log = logId }: LogLine, words: string): string | undefined {
  if (words === "") return undefined;
  return log === undefined ? words : `log ${log}: ${words}`;
}

/**
 * Whether the line is about a repeated attempt to send a snapshot, and should be hidden. A leader
 * retries many times a second while a follower starts, so the terminal shows only the first attempt
 * and an occasional failure.
 */
function isRepeatedSnapshotAttempt({ event, unanswered }: LogLine): boolean {
  if (typeof unanswered !== "number" || unanswered === 0) return false;
  if (event === "snapshot.refused") return unanswered % OFFERS_PER_LINE !== 0;
  return event === "snapshot.sending";
}

/**
 * Returns one summary for segments that were deleted together. The summary replaces the last
 * segment's line, and the other segments' lines become empty.
 */
function deletionsText(line: LogLine): string | undefined {
  const { event, lastIndex, ordinal, segments, totalBytes, why } = line;
  if (event !== "segment.deleted" || typeof segments !== "number" || segments < 2) return undefined;
  if (ordinal !== segments) return "";
  const what = `${segments} segments (${sizeText(Number(totalBytes))})`;
  return `deleted ${what} up to entry ${String(lastIndex)}, by ${String(why)}`;
}

/**
 * Returns the message of an event for the JSON log, even if the event is not shown on a terminal.
 */
export function messageOf(line: LogLine & { readonly event: string }): string {
  return (
    wordsOf(line) ??
    line.event.replaceAll(/[.A-Z]/g, (mark) => (mark === "." ? " " : ` ${mark.toLowerCase()}`))
  );
}

/** Parses a line of a log file. A line that is not JSON becomes a message. */
export function parseLogLine(raw: string): LogLine {
  try {
    const parsed: unknown = JSON.parse(raw);
    if (typeof parsed === "object" && parsed !== null) return parsed as LogLine;
  } catch {
    // The line is a stack trace, or a warning of Node.js itself.
  }
  return { msg: raw };
}

/** Formats a time of day in the local zone, such as `14:03:07`. */
export function clockTime(timeMs: number): string {
  return new Date(timeMs).toTimeString().slice(0, 8);
}
