import { execFile } from "node:child_process";
import type { StatsFs } from "node:fs";
import fs from "node:fs/promises";
import { promisify } from "node:util";
import type { FreeSpace, Inodes } from "./disk/file-system.ts";

/** A `bsize` up to this is the size of a block. A larger one may be the size of a transfer. */
const USUAL_BLOCK_BYTES = 4096;
const DF_TIMEOUT_MS = 5000;
/** The `type` that Linux reports for all file systems in user space. */
const FUSE = 0x6573_5546;

/** The block sizes that `df` has shown, by directory. */
const blockSizes = new Map<string, Promise<number>>();

export interface DiskSize extends FreeSpace {
  readonly totalBytes: number;
}

/** Measures the file system that holds `directory`. */
export async function diskSizeOf(directory: string): Promise<DiskSize> {
  const stats = await fs.statfs(directory);
  const blockBytes = await blockBytesOf(directory, stats);
  return {
    freeBytes: stats.bavail * blockBytes,
    totalBytes: stats.blocks * blockBytes,
    inodes: inodesOf(stats),
  };
}

/**
 * File systems without a limit report no inodes, or more free ones than they have. Some in user
 * space count their files, and always report 0 free ones.
 */
function inodesOf({ ffree, files, type }: StatsFs): Inodes | undefined {
  const hasLimit = files > 0 && ffree >= 0 && ffree <= files && (ffree > 0 || type !== FUSE);
  return hasLimit ? { free: ffree, total: files } : undefined;
}

/**
 * Blocks are counted in units of `frsize`, which only new releases of Node report. `bsize` is
 * usually the same, but it is 256 times as large in a folder that Docker Desktop shares.
 */
async function blockBytesOf(directory: string, stats: StatsFs): Promise<number> {
  const { frsize = 0 } = stats as { readonly frsize?: number };
  if (frsize > 0) return frsize;
  if (stats.bsize <= USUAL_BLOCK_BYTES) return stats.bsize;
  const asked = blockSizes.get(directory) ?? askDf(directory, stats).catch(() => stats.bsize);
  blockSizes.set(directory, asked);
  return asked;
}

/** Derives the size of a block from the size of the whole file system. */
async function askDf(directory: string, { blocks, bsize }: StatsFs): Promise<number> {
  const options = { timeout: DF_TIMEOUT_MS };
  const { stdout } = await promisify(execFile)("df", ["-Pk", "--", directory], options);
  const [, kibibytes] = /\s(\d+)\s+\d+\s+-?\d+\s+\d+%/.exec(stdout) ?? [];
  // Some file systems change their size all the time, so the quotient is not exact.
  const bytes = 2 ** Math.round(Math.log2((1024 * Number(kibibytes)) / blocks));
  return bytes > 0 && bytes < bsize ? bytes : bsize;
}
