import { realpathSync, rmSync, statSync } from "node:fs";
import { mkdir, rename, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { readTextFileSync } from "../../common/system-text-file.ts";
import type { ProcessIdentity } from "../../storage/system/process-identity.ts";

export type ProcessState = "running" | "paused" | "stopping" | "down";

/** One node as its supervisor sees it. */
export interface ProcessReport {
  readonly name: string;
  readonly nodeId: string;
  readonly state: ProcessState;
  /** Whether the links between this node and the others are cut. */
  readonly isolated?: boolean;
  readonly process: ProcessIdentity | undefined;
  readonly role: "leader" | "follower" | "unknown";
  readonly term: number;
  /** When `state` last changed, in milliseconds since 1970. */
  readonly sinceMs: number;
  readonly starts: number;
  /** Why the node is down, if it is. */
  readonly reason: string | undefined;
  readonly client: string;
  readonly peer: string;
  readonly dataDirectory: string;
}

/**
 * The content of `data/cluster.json`, by which other commands find the local cluster and its
 * supervisor.
 */
export interface ClusterFile {
  readonly version: 1;
  readonly supervisor: ProcessIdentity;
  /** Loopback port and secret of the supervisor's control channel. */
  readonly control: { readonly port: number; readonly token: string };
  /** Whether the nodes have failpoints. */
  readonly failpoints: boolean;
  readonly startedAtMs: number;
  /** Client addresses of all nodes. */
  readonly endpoints: readonly string[];
  readonly nodes: readonly ProcessReport[];
}

export function clusterFilePath(directory: string): string {
  return join(directory, "data", "cluster.json");
}

/** Returns the path of the file that records each node's data directory in the last run. */
export function lastRunPath(directory: string): string {
  return join(directory, "data", "last-run.json");
}

/**
 * Identifies the folder in which a supervisor has written its file. A renamed folder keeps its
 * inode, and a folder on a file system without stable inodes keeps its path. A copy keeps neither.
 */
interface Origin {
  readonly path: string;
  readonly inode: string;
}

function originOf(file: string): Origin {
  const path = realpathSync(dirname(file));
  const { dev, ino } = statSync(path, { bigint: true });
  return { path, inode: `${dev}:${ino}` };
}

/** Returns undefined for a file that was copied from another folder, whose cluster it describes. */
export function readClusterFile(path: string): ClusterFile | undefined {
  try {
    const file = JSON.parse(readTextFileSync(path)) as ClusterFile & { origin: Origin };
    const here = originOf(path);
    const { origin } = file;
    const isOwn = origin.path === here.path || origin.inode === here.inode;
    return file.version === 1 && isOwn ? file : undefined;
  } catch {
    // There is no file, or it belongs to another program.
    return undefined;
  }
}

/** Replaces the file atomically. It holds a secret, so only its owner may read it. */
export async function writeClusterFile(path: string, file: ClusterFile): Promise<void> {
  const partial = `${path}.partial`;
  await mkdir(dirname(path), { recursive: true });
  const text = JSON.stringify({ ...file, origin: originOf(path) }, undefined, 2);
  await writeFile(partial, `${text}\n`, { mode: 0o600 });
  await rename(partial, path);
}

/** Removes the file. If that fails, its readers find that the supervisor does not answer. */
export function removeClusterFile(path: string): void {
  try {
    for (const name of [path, `${path}.partial`]) rmSync(name, { force: true });
  } catch {
    // A file system that became read-only must not keep the cluster from stopping.
  }
}
