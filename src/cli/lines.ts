// Reads the lines that a program has written. `node:readline` also ends a line at
// U+2028 and U+2029, which JSON does not escape.
import type { Readable } from "node:stream";

/** A longer line is passed on in pieces, because the input may have no line end at all. */
export const MAX_LINE_LENGTH = 16 << 20;

/** Returns the lines that `text` completes, and the unfinished line after them. */
function split(unfinished: string, text: string): { lines: string[]; rest: string } {
  const [first = "", ...others] = text.split("\n");
  const lines = [unfinished + first, ...others];
  const isTooLong = (lines.at(-1) ?? "").length > MAX_LINE_LENGTH;
  const rest = isTooLong ? "" : (lines.pop() ?? "");
  return { lines: lines.map((line) => (line.endsWith("\r") ? line.slice(0, -1) : line)), rest };
}

/** Yields each line, and destroys `input` if the caller stops early. */
export async function* readLines(input: Readable): AsyncGenerator<string> {
  let unfinished = "";
  for await (const text of input.setEncoding("utf8")) {
    const { lines, rest } = split(unfinished, text as string);
    unfinished = rest;
    yield* lines;
  }
  if (unfinished !== "") yield unfinished;
}

/** Calls `listener` as soon as a line arrives, so it gets all lines before the event `close`. */
export function onLine(input: Readable, listener: (line: string) => void): void {
  let unfinished = "";
  input.setEncoding("utf8").on("data", (text: string) => {
    const { lines, rest } = split(unfinished, text);
    unfinished = rest;
    for (const line of lines) listener(line);
  });
  input.on("end", () => {
    if (unfinished !== "") listener(unfinished);
  });
}
