import { EVENT_TEXTS } from "../common/event-text.ts";
import { printableLines } from "../common/printable.ts";

/** One line of a node's JSON log. */
export interface LogLine {
  /** Milliseconds since 1970. */
  readonly time?: number;
  /** A word; a number in logs of earlier versions. */
  readonly level?: string | number;
  readonly node?: string;
  /** Name of the log; absent: the default log, or the node. */
  readonly log?: string;
  /** Of that log. */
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
  "snapshot.taken",
  "compaction.started",
  "settings.applied",
  "stream.opened",
  "stream.closed",
]);

/** Of a named log they are only in the JSON log: a hundred elections would flood a terminal. */
const ROUTINE_EVENTS: ReadonlySet<string | undefined> = new Set([
  "node.ready",
  "election.started",
  "election.won",
  "election.lost",
  "leader.followed",
  "leader.steppedDown",
  "transfer.started",
  "members.changed",
]);

/** Whether the node begins to take appends as the leader of the default log. */
export function isLeaderReady({ event, log }: LogLine): boolean {
  return event === "leader.ready" && log === undefined;
}

/** The line in words, or `undefined` when it is only for the JSON log. */
export function describeLine(line: LogLine): string | undefined {
  if (line.log !== undefined && ROUTINE_EVENTS.has(line.event)) return undefined;
  const words = wordsOf(line);
  // A line of a file may have anything as its message.
  return typeof words === "string" ? printableLines(words) : undefined;
}

function wordsOf(line: LogLine): string | undefined {
  if (line.event === undefined) return line.msg;
  const words = EVENT_TEXTS[line.event]?.(line) || undefined;
  return words === undefined || line.log === undefined ? words : `log ${line.log}: ${words}`;
}

/** The message of an event in the JSON log, also of those that are not printed for people. */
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
    // A stack trace or a warning of Node.js itself.
  }
  return { msg: raw };
}

/** `14:03:07`, local. */
export function clockTime(timeMs: number): string {
  return new Date(timeMs).toTimeString().slice(0, 8);
}
