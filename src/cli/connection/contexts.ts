import { existsSync, mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { readTextFileSync } from "../../common/system-text-file.ts";
import type { Command } from "../command.ts";
import { invalidValue } from "../failure.ts";
import { replaceFile } from "../replace-file.ts";

/** A cluster under a name: flags of its commands, without dashes, and their values. */
export type Context = Readonly<Record<string, string>>;

export interface Contexts {
  /** The one that commands use; absent: the cluster on this machine. */
  readonly current?: string | undefined;
  readonly contexts: Readonly<Record<string, Context>>;
}

/** The cluster on this machine, which needs no context. */
export const LOCAL = "local";

export function contextsPath(): string {
  const directory = process.env["XDG_CONFIG_HOME"] || join(homedir(), ".config");
  return join(directory, "balsa", "contexts.json");
}

/** @throws Failure when the file is there and is no such file */
export function readContexts(): Contexts {
  const path = contextsPath();
  if (!existsSync(path)) return { contexts: {} };
  const text = readTextFileSync(path);
  const hint = "correct it, or delete it and add your contexts again";
  let found: Contexts;
  try {
    const { current, contexts } = JSON.parse(text) as Contexts;
    found = { current, contexts: { ...contexts } };
  } catch {
    throw invalidValue(path, "is no JSON", hint);
  }
  if (!Object.values(found.contexts).every(isContext))
    throw invalidValue(path, "a context is no object of flags and texts", hint);
  return found;
}

function isContext(value: unknown): boolean {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  return Object.values(value).every((text) => typeof text === "string");
}

/** Replaces the file as a whole. Only its owner may read it: it says where the keys are. */
export function writeContexts(contexts: Contexts): void {
  const path = contextsPath();
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  replaceFile(path, `${JSON.stringify(contexts, undefined, 2)}\n`, 0o600);
}

/** The context that commands use: `BALSA_CONTEXT`, else that of `balsa context use`. */
export function currentContext(): string | undefined {
  const name = process.env["BALSA_CONTEXT"] || readContexts().current;
  return name === LOCAL ? undefined : name;
}

/** @throws Failure when there is no such context */
export function contextNamed(source: string, name: string): Context {
  const { contexts } = readContexts();
  const found = Object.hasOwn(contexts, name) ? contexts[name] : undefined;
  if (found !== undefined) return found;
  const names = [LOCAL, ...Object.keys(contexts)].join(", ");
  throw invalidValue(source, `there is no context "${name}"`, `contexts: ${names}`);
}

/**
 * The flags that the current context gives to a command line, whose own flags win. Other endpoints
 * are another cluster, which must not get this one's credentials.
 */
export function contextFlags(command: Command, words: readonly string[]): Context {
  const { endpoints } = command.flags;
  if (endpoints === undefined || endpoints.required || process.env["BALSA_ENDPOINTS"]) return {};
  const flags = words.slice(0, words.includes("--") ? words.indexOf("--") : words.length);
  if (flags.some((word) => /^(--endpoints(=.*)?|--help|-h)$/.test(word))) return {};
  const name = currentContext();
  return name === undefined ? {} : contextNamed("BALSA_CONTEXT", name);
}
