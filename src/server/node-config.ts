import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { relative, resolve } from "node:path";
import { readTextFile, withHome } from "../common/system-text-file.ts";
import type { ResolvedConfig } from "../runtime/config/config.ts";
import { CONFIG_KEYS, type ConfigKey, environmentName } from "../runtime/config/keys.ts";
import { argumentName, type Flag, type Flags } from "../cli/command.ts";
import { EXIT, Failure, invalidValue } from "../cli/failure.ts";

/** What a value looks like. */
const VALUES: Readonly<Record<Exclude<ConfigKey["kind"], "switch" | "choice">, string>> = {
  name: "NAME",
  path: "DIR",
  file: "FILE",
  command: "COMMAND",
  address: "HOST:PORT",
  addresses: "n1=HOST:PORT,…",
  contacts: "HOST:PORT,…",
  duration: "250ms",
  size: "8MiB",
  count: "N",
  ratio: "0.5",
};

/** The flags of every setting of a node, and of its configuration file. */
export const configFlags: Flags = {
  config: { describe: "YAML file with settings (or $BALSA_CONFIG)" },
  ...Object.fromEntries(CONFIG_KEYS.map((key) => [key.flag, flagOf(key)])),
};

/** The values of `configFlags` that were given, by the name of the flag. */
export function configFlagsIn(args: object): Readonly<Record<string, string>> {
  const values = new Map<string, unknown>(Object.entries(args));
  const given: Record<string, string> = {};
  for (const flag of Object.keys(configFlags)) {
    const value = values.get(argumentName(flag));
    if (value !== undefined) given[flag] = String(value);
  }
  return given;
}

/**
 * The configuration of a node that is started in `directory` with these flags and variables.
 * @throws Failure or ConfigError
 */
export async function loadConfig(
  flags: Readonly<Record<string, string>>,
  directory = process.cwd(),
  environment: Readonly<NodeJS.ProcessEnv> = process.env,
): Promise<ResolvedConfig> {
  const path = flags["config"] ?? (environment["BALSA_CONFIG"] || undefined);
  const variable = environment["BALSA_DATA_DIR"] || environment["BALSA_NODE_DATA_DIR"];
  if (path === undefined && flags["data-dir"] === undefined && !variable)
    throw new Failure(
      EXIT.invalidValue,
      "INVALID_ARGUMENT",
      "node.data-dir: nowhere to keep the log",
      "give --data-dir DIR for a single node, or --config FILE (cluster/n1.yaml)",
    );
  const { resolveConfig } = await import("../runtime/config/config.ts");
  const home = environment["HOME"];
  const file =
    path === undefined ? undefined : { path, text: await readText(path, directory, home) };
  const resolved = resolveConfig({ flags, environment, file });
  refuseLiteralHome(resolved.config.node.dataDirectory, directory);
  return resolved;
}

function readText(path: string, directory: string, home?: string): Promise<string> {
  return readTextFile(resolve(directory, withHome(path, home)), {
    source: "--config",
    shown: path,
  });
}

/** Earlier versions made a directory named `~`. A node must not start empty beside its log. */
function refuseLiteralHome(dataDirectory: string, directory: string): void {
  if (!`${dataDirectory}/`.startsWith(`${homedir()}/`)) return;
  const literal = resolve(directory, "~", relative(homedir(), dataDirectory));
  if (existsSync(literal))
    throw invalidValue(
      "node.data-dir",
      `~ means the home directory, but there is also ${literal}`,
      `move that to ${dataDirectory}, or name it by its full path`,
    );
}

function flagOf({ key, flag, kind, choices, fallback, fallbackNote, describe }: ConfigKey): Flag {
  const value = kind === "choice" ? choices?.join("|") : kind === "switch" ? "" : VALUES[kind];
  const notes = [value, key, environmentName(flag)].filter((note) => note);
  const absent = fallback ?? fallbackNote;
  return {
    group: "Settings:",
    describe:
      `${describe} [${notes.join(", ")}]` + (absent === undefined ? "" : ` (default: ${absent})`),
    ...(kind === "switch" ? { bare: "true" } : {}),
  };
}
