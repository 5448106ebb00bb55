import { isAbsolute, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { packagePath } from "../server/package-files.ts";

/** The stack of a call. V8 formats it only when it is read, so it is cheap to keep. */
export interface CallSite {
  readonly stack?: string | undefined;
}

/** Matches `at name (FILE:LINE:COLUMN)` and `at FILE:LINE:COLUMN`. */
const FRAME = /^\s*at (?:async )?(?:[^/]*? \()?(.+):(\d+):\d+\)?$/;

/** Captures the stack. Call it before any `await`, while the user's code is on the stack. */
export function callSite(): CallSite {
  return new Error();
}

/** Returns the innermost line of the user's code, such as `test/billing.test.ts:12`. */
export function sourceLineOf({ stack }: CallSite): string | undefined {
  for (const frame of String(stack).split("\n")) {
    const [, place = "", line] = FRAME.exec(frame) ?? [];
    const file = place.startsWith("file:///") ? fileURLToPath(place) : place;
    if (!isAbsolute(file) || isLibrary(file)) continue;
    const short = relative(".", file);
    return `${short.startsWith("..") ? file : short}:${line}`;
  }
  return undefined;
}

function isLibrary(file: string): boolean {
  const isIn = (folder: string): boolean => file.startsWith(packagePath(folder));
  if (isIn("dist/examples/")) return false;
  return isIn("dist/") || isIn("src/") || file.includes("/node_modules/");
}
