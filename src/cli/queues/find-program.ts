import { accessSync, closeSync, constants, openSync, readSync, statSync } from "node:fs";
import { delimiter, resolve } from "node:path";
import { printable } from "../../common/text/printable.ts";
import { invalidValue } from "../failure.ts";

/** The system searches these folders if `PATH` is not set. */
export const DEFAULT_PATH = "/usr/bin:/bin";
/** Linux reads this much of a script to find its interpreter. */
const FIRST_LINE_BYTES = 256;

/**
 * Checks that the system can start a program. A worker does this before it takes a job, because a
 * typing error would otherwise use up the attempts of every job in the queue.
 * @throws Failure
 */
export function requireProgram(name: string, path = process.env["PATH"] ?? DEFAULT_PATH): void {
  const refuse = (why: string, hint: string) =>
    invalidValue("<command>", `"${printable(name)}" ${why}`, hint);

  const files = placesOf(name, path).filter(isFile);
  const file = files.find(isExecutable);
  if (file === undefined && files.length > 0) {
    throw refuse("is not executable", "allow that with chmod +x, or name its interpreter first");
  }
  if (file === undefined) throw refuse("is not a program on this machine", adviceOnMissing(name));

  const isMissing = (one: string): boolean => !placesOf(one, path).some(isProgram);
  const missing = interpretersOf(file).find(isMissing);
  if (missing !== undefined) {
    throw refuse(
      `needs the interpreter "${printable(missing)}", which is not a program on this machine`,
      missing.endsWith("\r") ? "save it with Unix line endings" : "correct its first line",
    );
  }
}

function adviceOnMissing(name: string): string {
  if (/\s/.test(name)) {
    return "no shell splits it: give each word as an argument, or write sh -c 'COMMAND'";
  }
  if (!name.includes("/") && isFile(name)) return "write ./ before a file in this folder";
  return "check its spelling, and PATH";
}

function placesOf(name: string, path: string): readonly string[] {
  return name.includes("/") ? [name] : path.split(delimiter).map((one) => resolve(one, name));
}

/** Returns the programs that the line `#!` of a script needs. */
function interpretersOf(file: string): readonly string[] {
  const [, first, second] = /^#![ \t]*([^ \t\n]+)[ \t]*([^\n]*)\n/.exec(startOf(file)) ?? [];
  if (first === undefined) return [];
  // The options and assignments of `env` are not followed.
  const isByEnv = first.endsWith("/env") && /^\w[\w.+-]*\r?$/.test(second ?? "");
  return isByEnv && second !== undefined ? [first, second] : [first];
}

/** Returns nothing of a file that cannot be read, which may still be executable. */
function startOf(path: string): string {
  const bytes = Buffer.alloc(FIRST_LINE_BYTES);
  let file: number | undefined;
  try {
    file = openSync(path, "r");
    return bytes.toString("utf8", 0, readSync(file, bytes));
  } catch {
    return "";
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

function isProgram(path: string): boolean {
  return isFile(path) && isExecutable(path);
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
