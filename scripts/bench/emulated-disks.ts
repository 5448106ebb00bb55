import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { repositoryPath } from "../support/repository-path.ts";

/** The choices of `--disk`, with their variables for `scripts/disk/disk.c`. */
export const DISK_KINDS = {
  slow: { FLUSH_US: "3000" },
  narrow: { MB_PER_S: "125" },
  "slow-narrow": { FLUSH_US: "3000", MB_PER_S: "125" },
} as const;

export type DiskKind = keyof typeof DISK_KINDS;

const FOLDER = process.env["EMULATED_DISKS"];
/** The place of the count of flushes in a block device's file `stat`. */
const FLUSHES_FIELD = 15;

/** The mount points of the disks. Only a process that {@link rerunOnDisks} starts has some. */
export const DISKS: readonly string[] =
  FOLDER === undefined ? [] : ["1", "2", "3"].map((name) => join(FOLDER, name));

/** Runs this program again with emulated disks, and returns its exit code. */
export function rerunOnDisks(kind: DiskKind): number {
  const env = { ...process.env, ...DISK_KINDS[kind] };
  const program = repositoryPath("scripts/disk/with-disks");
  return spawnSync(program, process.argv, { env, stdio: "inherit" }).status ?? 1;
}

/**
 * Lets the folders n1 to n3 of `directory` lead to one emulated disk each, if there are such disks.
 * @returns the function that deletes their data
 */
export function linkToDisks(directory: string): () => void {
  mkdirSync(directory, { recursive: true });
  const folders = DISKS.map((disk) => mkdtempSync(join(disk, "node-")));
  for (const [at, folder] of folders.entries()) symlinkSync(folder, join(directory, `n${at + 1}`));
  return () => folders.forEach((folder) => rmSync(folder, { recursive: true }));
}

/** Returns the mean number of flushes of the emulated disks so far, or NaN if there are none. */
export function flushCount(): number {
  const counts = DISKS.map((disk) => {
    const device = basename(readFileSync(`${disk}.dev`, "utf8").trim());
    const fields = readFileSync(`/sys/block/${device}/stat`, "utf8").trim().split(/\s+/);
    return Number(fields[FLUSHES_FIELD]);
  });
  return counts.reduce((sum, count) => sum + count, 0) / counts.length;
}
