import { hasMajority } from "../../common/membership.ts";
import { nodeFileSystem } from "../../storage/system/file-system.ts";
import { Journals } from "../../storage/recovery/journal-scan.ts";
import { storedIdentity } from "../../storage/recovery/stored-logs.ts";
import { stateIn } from "../directories/directory-state.ts";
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

  const mayRun = (voter: string): boolean => !failed.some(({ spec }) => spec.nodeId === voter);
  for (const { dataDirectory } of members.map(({ spec }) => spec)) {
    // The node itself reports a directory that cannot be read.
    const identity = await storedIdentity(nodeFileSystem, dataDirectory).catch(() => undefined);
    if (identity?.cluster === undefined) continue;
    if (failed.length < members.length / 2) return;

    // The Procfile may name former members, as after a rescue, and voters may run elsewhere.
    const state = await stateIn(dataDirectory, new Journals(nodeFileSystem)).catch(() => undefined);
    const founders = { voters: identity.cluster.voters.map(({ nodeId }) => nodeId) };
    if (hasMajority(state?.configuration?.membership ?? founders, mayRun)) return;
  }

  const reasons = downLines(failed.map((node) => node.report()));
  throw new Failure(first.exitCode ?? EXIT.error, "IO", reasons.join("\n"));
}
