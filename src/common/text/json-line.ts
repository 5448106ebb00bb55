/** JSON allows these in a string, but Python's `splitlines` and others end a line at them. */
const LINE_BREAKS = /[\u0085\u2028\u2029]/g;

/** Returns a value as JSON that is one line for every reader. It has no newline at its end. */
export function jsonLine(value: unknown): string {
  return JSON.stringify(value).replace(LINE_BREAKS, escaped);
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
