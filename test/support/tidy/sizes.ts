import type { Fault } from "./fault.ts";
import type { SourceFile } from "./source-file.ts";

export const MAX_FUNCTION_LINES = 80;
export const MAX_LINE_COLUMNS = 100;

/**
 * The last line of a function's head, as the formatter writes it. Its body ends at the next line of
 * the same indentation that begins with a brace.
 */
const FUNCTION_HEAD = [
  /\bfunction\b.*\{$/,
  /=> \{$/,
  /^\s*(?:(?:static|async|override|get|set)\s+|\*)*[#\w[\].]+(?:<.*>)?\(.*\)(?:: .+)? \{$/,
  /^\s*\)(?:: .+)? \{$/,
];
const NOT_A_FUNCTION = /^\s*(?:\} )?(?:if|else|for|while|switch|catch|do|try)\b/;

function indentOf(line: string): number {
  return line.length - line.trimStart().length;
}

function isFunctionHead(line: string): boolean {
  return !NOT_A_FUNCTION.test(line) && FUNCTION_HEAD.some((head) => head.test(line));
}

export function longFunctions(files: readonly SourceFile[]): readonly Fault[] {
  return files.flatMap(({ path, text }) => {
    const lines = text.split("\n");
    return lines.flatMap((line, start) => {
      if (!isFunctionHead(line)) return [];
      const indent = indentOf(line);
      const length = lines
        .slice(start + 1)
        .findIndex((next) => indentOf(next) === indent && next.trimStart().startsWith("}"));
      const count = length + 2;
      if (count <= MAX_FUNCTION_LINES) return [];
      const sentence = `a function of ${count} lines; at most ${MAX_FUNCTION_LINES}`;
      return [{ path, line: start + 1, sentence }];
    });
  });
}

/** Finds lines over the limit. A line with one unbreakable word, such as a URL, is allowed. */
export function longLines(files: readonly SourceFile[]): readonly Fault[] {
  return files.flatMap(({ path, text }) =>
    text.split("\n").flatMap((line, at) => {
      if (line.length <= MAX_LINE_COLUMNS || !line.trim().includes(" ")) return [];
      const sentence = `${line.length} columns; at most ${MAX_LINE_COLUMNS}`;
      return [{ path, line: at + 1, sentence }];
    }),
  );
}

/** Matches fields or arguments that are put in a literal and spread at once, just to save lines. */
const PACKED = /\.\.\.(\{ [a-zA-Z]|\(\[.*\] as const\)[,)])/;

export function packedLiterals(files: readonly SourceFile[]): readonly Fault[] {
  return files.flatMap(({ path, text }) =>
    text.split("\n").flatMap((line, at) => {
      if (!PACKED.test(line)) return [];
      const sentence = "a literal is packed to save lines; spell it out";
      return [{ path, line: at + 1, sentence }];
    }),
  );
}
