import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { variablesIn } from "../../runtime/config/variables.ts";

/**
 * Returns a notice if the file `.env` has variables that foreman would give to the nodes of these
 * commands. It names no values, because they may be secret.
 */
export function envFileNotice(directory: string, commands: readonly string[]): string | undefined {
  if (commands.every((command) => /\.env\b|\bdotenv/.test(command))) return undefined;
  const values = readEnvFile(join(directory, ".env"));
  const settings = variablesIn(values).filter(({ meaning }) => meaning.type !== "unknown");
  const expanded = commands.join(" ").match(/(?<=\$\{?)\w+/g) ?? [];
  const used = new Set([...settings.map(({ name }) => name), ...expanded]);
  const missed = Object.keys(values).filter((name) => used.has(name) && !(name in process.env));
  if (missed.length === 0) return undefined;
  return (
    `warning: .env sets ${missed.join(", ")}, but \`balsa cluster up\` does not read that file; ` +
    "to use it, first run `set -a; . ./.env; set +a` in its folder"
  );
}

function readEnvFile(path: string): NodeJS.Dict<string> {
  try {
    // Python may have a folder of this name, and a password manager a pipe.
    return statSync(path).isFile() ? { ...parseEnv(readFileSync(path, "utf8")) } : {};
  } catch {
    // There is no file that this user may read.
    return {};
  }
}
