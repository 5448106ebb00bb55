import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { resolveEndpoints } from "../connection/endpoints.ts";
import { findProject, mentionsNode, projectIn } from "../connection/project.ts";
import { connectError } from "../connection/reachability.ts";

/**
 * Returns the folder of the user's local cluster that listens at one of these client addresses.
 * Only Linux shows the folders of other processes.
 */
export async function folderOfClusterAt(addresses: readonly string[]): Promise<string | undefined> {
  for (const directory of foldersOfNodes()) {
    for (const address of endpointsIn(directory).filter((one) => addresses.includes(one))) {
      if ((await connectError(address)) === undefined) return directory;
    }
  }
  return undefined;
}

/** Returns the folder of the cluster that commands reach from here, unless it is this project's. */
export async function folderOfOtherCluster(): Promise<string | undefined> {
  if (findProject()?.file !== undefined) return undefined;
  return folderOfClusterAt(await resolveEndpoints(undefined).catch(() => []));
}

function foldersOfNodes(): ReadonlySet<string> {
  const pids = orNone(() => readdirSync("/proc")).filter((name) => /^\d+$/.test(name));
  const folderOf = (pid: string): readonly string[] => {
    const command = readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
    return mentionsNode(command) ? [readlinkSync(`/proc/${pid}/cwd`)] : [];
  };
  return new Set(pids.flatMap((pid) => orNone(() => folderOf(pid))));
}

function endpointsIn(directory: string): readonly string[] {
  return orNone(() => projectIn(directory, true)?.file?.endpoints ?? []);
}

/** A process may end meanwhile, or belong to another user. */
function orNone(list: () => readonly string[]): readonly string[] {
  try {
    return list();
  } catch {
    return [];
  }
}
