import type { Fault } from "./fault.ts";
import type { SourceFile } from "./source-file.ts";

export const MAX_LINE_COLUMNS = 100;

/** The formatter does not break the import of a single name. */
const SINGLE_IMPORT = /^import (type )?\{ \w+ \} from "\S+";$/;

/** Finds lines over the limit. A line with one unbreakable word, such as a URL, is allowed. */
export function longLines(files: readonly SourceFile[]): readonly Fault[] {
  return files.flatMap(({ path, text }) =>
    text.split("\n").flatMap((line, at) => {
      if (line.length <= MAX_LINE_COLUMNS || !line.trim().includes(" ")) return [];
      if (SINGLE_IMPORT.test(line)) return [];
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
