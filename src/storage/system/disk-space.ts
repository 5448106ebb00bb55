import { execFile } from "node:child_process";
import type { StatsFs } from "node:fs";
import fs from "node:fs/promises";
import { promisify } from "node:util";
import type { FreeSpace, Inodes } from "../disk/file-system.ts";

/**
 * The `bsize` that `statfs` reports is trusted as the block size only up to this value. A larger
 * `bsize` may be the preferred I/O size instead.
 */
const USUAL_BLOCK_BYTES = 4096;
const DF_TIMEOUT_MS = 5000;
/** The `type` that Linux reports for all file systems in user space. */
const FUSE = 0x6573_5546;

/** The block sizes that `df` has shown, by directory. */
const blockSizes = new Map<string, Promise<number>>();

export interface DiskSize extends FreeSpace {
  readonly totalBytes: number;
}

/**
 * Measures the file system that holds `directory`.
 * @param reached The path by which this process finds the directory.
 */
export async function diskSizeOf(directory: string, reached = directory): Promise<DiskSize> {
  const stats = await fs.statfs(reached);
  const blockBytes = await blockBytesOf(directory, stats);
  return {
    freeBytes: stats.bavail * blockBytes,
    totalBytes: stats.blocks * blockBytes,
    inodes: inodesOf(stats),
  };
}

/**
 * Returns the free and total inodes, or undefined if the file system does not limit them. A file
 * system without a limit reports a total of 0, or more free inodes than the total. A FUSE file
 * system may instead report 0 free inodes, so that also counts as no limit.
 */
function inodesOf({ ffree, files, type }: StatsFs): Inodes | undefined {
  const hasLimit = files > 0 && ffree >= 0 && ffree <= files && (ffree > 0 || type !== FUSE);
  return hasLimit ? { free: ffree, total: files } : undefined;
}

/**
 * Returns the size in bytes of the blocks that `statfs` counts. That is `frsize`, which only new
 * releases of Node report. `bsize` is usually the same, but is 256 times as large in a folder that
 * Docker Desktop shares.
 */
async function blockBytesOf(directory: string, stats: StatsFs): Promise<number> {
  const { frsize = 0 } = stats as { readonly frsize?: number };
  if (frsize > 0) return frsize;
  if (stats.bsize <= USUAL_BLOCK_BYTES) return stats.bsize;
  const asked = blockSizes.get(directory) ?? askDf(directory, stats).catch(() => stats.bsize);
  blockSizes.set(directory, asked);
  return asked;
}

/** Computes the block size by dividing the total size that `df` reports by the number of blocks. */
async function askDf(directory: string, { blocks, bsize }: StatsFs): Promise<number> {
  const options = { timeout: DF_TIMEOUT_MS };
  const { stdout } = await promisify(execFile)("df", ["-Pk", "--", directory], options);
  const [, kibibytes] = /\s(\d+)\s+\d+\s+-?\d+\s+\d+%/.exec(stdout) ?? [];
  // Some file systems change their size all the time, so `df` and `statfs` may have seen different
  // totals, and the quotient may be inexact. Block sizes are powers of two, so it is rounded to
  // one.
  const bytes = 2 ** Math.round(Math.log2((1024 * Number(kibibytes)) / blocks));
  return bytes > 0 && bytes < bsize ? bytes : bsize;
}
