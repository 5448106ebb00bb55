import { closeSync, existsSync, openSync, readFileSync, writeSync } from "node:fs";
import { repositoryPath } from "../../scripts/support/repository-path.ts";

const DPKG_STATUS = "/var/lib/dpkg/status";

/** Returns the machine's package database if it has one, or else this project's lock file. */
function realText(): string {
  const path = existsSync(DPKG_STATUS) ? DPKG_STATUS : repositoryPath("package-lock.json");
  return readFileSync(path, "utf8");
}

/**
 * Writes a file of about `bytes` bytes. It repeats real lines, each with its number in front.
 * @param joined the number of real lines in each line of the file
 * @returns the number of lines
 */
export function writeNumberedLines(path: string, bytes: number, joined = 1): number {
  const lines = realText()
    .split("\n")
    .flatMap((_, at, all) => (at % joined === 0 ? all.slice(at, at + joined).join(" ") : []));
  const file = openSync(path, "w");
  let count = 0;
  for (let written = 0; written < bytes;) {
    const text = lines.map((line) => `${count++} ${line}\n`).join("");
    written += writeSync(file, text);
  }
  closeSync(file);
  return count;
}

/** One change of a database: `value` is `null` where the key is deleted. */
export interface Change {
  readonly key: string;
  readonly value: string | null;
}

/** One in this many keys is deleted in each round, and comes back in the next round. */
const DELETED_EVERY = 11;
/** One in this many keys is unchanged in each round, and is not written again. */
const UNCHANGED_EVERY = 4;

/**
 * Returns the changes of one upgrade of all packages, field by field. Most keys are written again.
 * Some are deleted, and come back in the next round.
 */
export function packageRound(round: number, maxKeys: number): readonly Change[] {
  fields ??= packageFields();
  return fields.slice(0, maxKeys).flatMap(({ key, value }, at) => {
    if (round > 0 && at % UNCHANGED_EVERY === round % UNCHANGED_EVERY) return [];
    const deleted = at % DELETED_EVERY === round % DELETED_EVERY;
    return [{ key, value: deleted ? null : `${value} (upgrade ${round})` }];
  });
}

let fields: readonly { readonly key: string; readonly value: string }[] | undefined;

function packageFields(): readonly { readonly key: string; readonly value: string }[] {
  const found = new Map<string, string>();
  let name = "";
  for (const line of realText().split("\n")) {
    const field = /^\s*"?([\w./@-]+)"?: (.*)$/.exec(line);
    if (field === null) continue;

    const [, key = "", value = ""] = field;
    if (key === "Package" || value === "{") name = value === "{" ? key : value;
    found.set(`${name}/${key}`, value);
  }
  return [...found].map(([key, value]) => ({ key, value }));
}
