import { connect } from "../../src/index.ts";
import type { ProcessCluster } from "../../src/testing/chaos/process-cluster.ts";
import { LONG_RETRY } from "./until.ts";

/** Returns the cluster version of each of these logs on each node. */
export async function versionsOf(
  { endpoints, tls }: ProcessCluster,
  logs: readonly string[],
): Promise<number[]> {
  const timeLimit = { timeoutMs: LONG_RETRY.maxElapsedMs };
  await using client = await connect({ endpoints, tls, retry: LONG_RETRY }, timeLimit);
  const versions = [];
  for (const log of logs) {
    const { members } = await client.log(log).admin.status();
    versions.push(...members.map(({ clusterVersion }) => clusterVersion));
  }
  return versions;
}
