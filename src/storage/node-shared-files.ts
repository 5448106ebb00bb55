// This file finds out whether a copy of a data directory has files in common with its original.
import fs from "node:fs/promises";
import path from "node:path";
import { codeOf } from "./disk/file-system.ts";
import { LOCK_FILE } from "./disk/layout.ts";
import { inodeIn } from "./node-held-folder.ts";
import { failing } from "./node-io-error.ts";
import { sortFiles } from "./own-files.ts";

/**
 * Returns the name of a file or folder of Balsa that `copy` may share with the directory `inode`,
 * which the process `pid` holds. Only Linux shows that directory. Where it cannot be seen, every
 * link and every folder on another device counts as shared.
 */
export async function findShared(
  copy: string,
  pid: number,
  inode: string,
): Promise<string | undefined> {
  const ofOriginal = await inodesOfOriginal(pid, inode).catch(() => undefined);
  const { dev } = await failing("look at", copy, fs.stat(copy));

  async function isShared(at: string): Promise<boolean> {
    if (ofOriginal !== undefined) return ofOriginal.has(await inodeAt(at));

    const own = await failing("look at", at, fs.lstat(at));
    return own.isDirectory() ? own.dev !== dev : own.isSymbolicLink() || own.nlink > 1;
  }

  for (const at of await ownPaths(copy)) {
    if (await isShared(at)) return path.relative(copy, at);
  }
  return undefined;
}

/** Lists the original through the descriptor by which its owner holds it. */
async function inodesOfOriginal(
  pid: number,
  inode: string,
): Promise<ReadonlySet<string | undefined> | undefined> {
  const open = new Set<string | undefined>();
  for (const descriptor of await fs.readdir(`/proc/${pid}/fd`)) {
    const original = `/proc/${pid}/fd/${descriptor}`;
    const held = await inodeAt(original);
    if (held !== undefined) open.add(held);
    if (held !== inode) continue;

    const inodes = await Promise.all((await ownPaths(original)).map(inodeAt));
    // An owner that has closed the directory meanwhile has left an incomplete list.
    if ((await inodeAt(original)) !== inode) return undefined;
    return new Set(inodes.filter((one) => one !== undefined));
  }

  // The owner has closed the original, or is older than 0.9.0 and holds only files in it.
  return open;
}

async function ownPaths(directory: string): Promise<readonly string[]> {
  const list = (folder: string) => failing("list", folder, fs.readdir(folder).catch(unlessAbsent));
  const { folders, own } = await sortFiles({ list }, directory);

  // An error that named `LOCK` would invite a user to delete it.
  return [...folders, ...own].filter((one) => !path.basename(one).startsWith(LOCK_FILE));
}

async function inodeAt(at: string): Promise<string | undefined> {
  const stats = await failing("look at", at, fs.stat(at, { bigint: true }).catch(unlessAbsent));
  return stats && inodeIn(stats);
}

function unlessAbsent(error: unknown): undefined {
  if (codeOf(error) !== "ENOENT") throw error;
  return undefined;
}
