import { IDENTITY_FORMAT } from "../../storage/disk/identity.ts";
import { inspectPair, winnerOf } from "../../storage/disk/paired-record.ts";
import { nodeFileSystem } from "../../storage/node-file-system.ts";
import { EXIT, Failure } from "../failure.ts";
import type { ProcessReport } from "./cluster-file.ts";
import type { ManagedNode } from "./managed-node.ts";

/** Returns one line for each node that is down, with its reason. */
export function downLines(nodes: readonly ProcessReport[]): readonly string[] {
  return nodes.flatMap(({ name, state, reason }) =>
    state === "down" ? `${name} is down, ${reason}` : [],
  );
}

/**
 * Ends the wait for the first leader if it is in vain.
 * @throws Failure if a node of a new cluster has failed, or no majority is left
 */
export async function requireEnoughNodes(nodes: readonly ManagedNode[]): Promise<void> {
  // A node that was removed from the cluster ends without an error.
  const members = nodes.filter(({ exitCode }) => exitCode !== EXIT.ok);
  const failed = members.filter((node) => node.failed);
  const [first] = failed;
  if (first === undefined) return;
  const hasMajority = failed.length < members.length / 2;
  if (hasMajority && (await Promise.all(members.map(hasJoined))).includes(true)) return;
  const reasons = downLines(failed.map((node) => node.report()));
  throw new Failure(first.exitCode ?? EXIT.error, "IO", reasons.join("\n"));
}

async function hasJoined({ spec }: ManagedNode): Promise<boolean> {
  try {
    const names = (await nodeFileSystem.list(spec.dataDirectory)) ?? [];
    const pair = await inspectPair(nodeFileSystem, spec.dataDirectory, IDENTITY_FORMAT, names);
    return winnerOf(pair)?.value.cluster !== undefined;
  } catch {
    // The node itself reports a directory that cannot be read.
    return false;
  }
}
