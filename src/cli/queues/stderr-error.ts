// This file finds the lines of a command's stderr that most likely say what went wrong.
import { stripVTControlCharacters } from "node:util";
import { isStackFrame, joinedWithin, oneLine } from "../../common/job-error.ts";

const MAX_MESSAGES = 3;
/** Matches the first line of an exception, or of its cause. */
const EXCEPTION = /^\s*(?:\[cause\]: |Caused by:|[\w.$]*(?:Error|Exception)(?: \[\w+\])?:)/;
/** Matches the first line of a crash report of Go, Java or Rust. */
const CRASH = /^(?:panic: |Exception in thread |thread '.{0,80} panicked)/;
/** Matches the boilerplate that Node.js, Rust, Python and Go print around every crash. */
const NOISE = /^(?:Node\.js v\d|note: run with `RUST_BACKTRACE|Traceback\b|goroutine \d)/;

/** Returns the last exceptions in `stderr` with their causes, or its last lines if it has none. */
export function errorIn(stderr: string, maxBytes: number): string | undefined {
  const lines = stripVTControlCharacters(stderr)
    .split("\n")
    // A progress bar redraws its line after a carriage return, so only the last version counts.
    .map((line) => line.trimEnd().split("\r").at(-1) ?? "")
    .map((line) => (NOISE.test(line) ? "" : line));
  const starts = lines.flatMap((line, at) => (beginsException(line) ? [at] : []));
  if (starts.length === 0) return lastLines(lines, maxBytes);
  const exceptions = starts.slice(-MAX_MESSAGES).map((at) => messageAt(lines, at));
  // The last unindented line is added too, because the program may have survived the exceptions and
  // failed later for another reason.
  const last = lines.slice(starts.at(-1)).findLast(isUnindentedText) ?? "";
  if (!exceptions.at(-1)?.includes(last)) exceptions.push(last);
  return joinedWithin([...new Set(exceptions)], "; ", maxBytes);
}

/**
 * Returns the error message that begins at the line `start`. The message may span several lines. It
 * ends at an empty line, a stack frame or the next exception.
 */
function messageAt(lines: readonly string[], start: number): string {
  const isEnd = (line: string): boolean =>
    line === "" || isStackFrame(line) || beginsException(line);
  const end = lines.findIndex((line, at) => at > start && isEnd(line));
  return oneLine(lines.slice(start, end === -1 ? undefined : end).join("\n"));
}

/**
 * Returns the last unindented line and the indented lines that belong to it. Earlier unindented
 * lines are included as far as they fit into `maxBytes`.
 */
function lastLines(lines: readonly string[], maxBytes: number): string | undefined {
  const start = Math.max(0, lines.findLastIndex(isUnindentedText));
  const kept = [oneLine(lines.slice(start).join("\n"))];
  for (const line of lines.slice(0, start).filter(isUnindentedText).toReversed()) {
    if (kept.length === MAX_MESSAGES || Buffer.byteLength([line, ...kept].join("; ")) > maxBytes) {
      break;
    }
    kept.unshift(line);
  }
  return joinedWithin(kept, "; ", maxBytes) || undefined;
}

function beginsException(line: string): boolean {
  return EXCEPTION.test(line) || CRASH.test(line);
}

/** Whether a line has text and is not indented. Indented lines are stack traces and hints. */
function isUnindentedText(line: string): boolean {
  return /^\S/.test(line) && /[\p{L}\p{N}]/u.test(line);
}
