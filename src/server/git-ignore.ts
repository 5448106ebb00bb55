import { appendFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { readTextFile } from "../common/system-text-file.ts";
import { BALSA_FILE_PATTERNS } from "../storage/disk/layout.ts";

const FILE = ".gitignore";
/** A file that Balsa has created begins with these lines, and so ignores itself. */
const HEADING = ["# Balsa has written this file.", `/${FILE}`];

/**
 * Lists Balsa's files in the `.gitignore` of their folder. It names each, because the folder may
 * have files of the user too. A `.gitignore` of the user gets only the lines that it lacks.
 */
export async function hideFromGit(folder: string, patterns: readonly string[]): Promise<void> {
  const text = await textIn(folder);
  const lines = text?.split(/\r?\n/) ?? [];
  if (lines.includes("*") || lines.includes("/*")) return;
  const missing = patterns.map(lineOf).filter((line) => !lines.includes(line));
  if (missing.length === 0) return;
  const before = text === undefined ? HEADING : lines.at(-1) === "" ? [] : [""];
  const added = `${[...before, ...missing].join("\n")}\n`;
  // A full disk or a read-only file must not stop the real work.
  await appendFile(join(folder, FILE), added, { mode: 0o600, flush: true }).catch(() => {});
}

/**
 * Hides a node's files. The directory must have its identity already, because releases before
 * 0.5.0 refuse any unknown file in a directory without one.
 */
export function hideDataFromGit(dataDirectory: string): Promise<void> {
  return hideFromGit(dataDirectory, BALSA_FILE_PATTERNS);
}

/** Deletes the `.gitignore` that {@link hideFromGit} has created, unless it has other lines too. */
export async function removeGitIgnore(folder: string, patterns: readonly string[]): Promise<void> {
  const text = await textIn(folder);
  const own = new Set([...HEADING, ...patterns.map(lineOf), ""]);
  if (text?.startsWith(HEADING.join("\n")) && text.split("\n").every((line) => own.has(line))) {
    await rm(join(folder, FILE), { force: true });
  }
}

function lineOf(pattern: string): string {
  return `/${pattern}`;
}

function textIn(folder: string): Promise<string | undefined> {
  return readTextFile(join(folder, FILE)).catch(() => undefined);
}
