import { balsaAt, runBalsa } from "../../scripts/support/cluster-commands.ts";
import type { ProcessCluster } from "../../src/chaos/process-cluster.ts";
import { connect, type MemberStatus } from "../../src/index.ts";
import type { Copy } from "./cluster-history.ts";
import { eventually } from "./until.ts";

/** Returns the status of each member, or an empty list if no node answers. */
export async function membersOf({
  endpoints,
  tls,
}: ProcessCluster): Promise<readonly MemberStatus[]> {
  try {
    await using client = await connect({ endpoints, tls, retry: false });
    return (await client.admin.status({ timeoutMs: 5000 })).members;
  } catch {
    return [];
  }
}

/** Resolves when all nodes have the same start and end, and all full segments are sealed. */
export async function untilSettled(cluster: ProcessCluster): Promise<void> {
  await eventually("all nodes at the same start and end, their segments sealed", async () => {
    const nodes = await membersOf(cluster);
    const ends = new Set(nodes.map((node) => `${node.logStartOffset}-${node.highWatermark}`));
    const open = nodes.flatMap(({ segments }) => segments).filter((one) => one.state === "closed");
    const up = nodes.length === cluster.nodes.length && nodes.every(({ role }) => role !== "down");
    return up && ends.size === 1 && open.length === 0;
  });
}

/** Returns all records of a log, read from the node's own copy. */
export async function copyOf(
  cluster: ProcessCluster,
  nodeId: string,
  log = "default",
): Promise<Copy> {
  const where = ["-o", "start", "-e", "-f", "%o %v\\n", "--from-node", nodeId];
  const printed = await balsaAt(cluster, "tail", "--log", log, ...where);
  const lines = printed.split("\n").slice(0, -1);
  const records = lines.map((line) => {
    const space = line.indexOf(" ");
    return { offset: Number(line.slice(0, space)), value: line.slice(space + 1) };
  });
  return { nodeId, records };
}

/** Stops all nodes gracefully. @throws if a node had exited by itself */
export async function stopHealthy(cluster: ProcessCluster): Promise<void> {
  const casualties = cluster.casualties();
  if (casualties.length > 0) throw new Error(casualties.join("\n"));
  await cluster.stop();
}

/** Runs `balsa verify` on every data directory. @throws if it does not exit with 0 */
export async function verifyData(
  { nodes }: ProcessCluster,
  ...flags: readonly string[]
): Promise<void> {
  await runBalsa("verify", ...nodes.map(({ dataDirectory }) => dataDirectory), ...flags);
}
