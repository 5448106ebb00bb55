import { onTestFinished } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { partitionsOf } from "../../../src/common/partition-name.ts";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { topicOf } from "../../../src/common/topics.ts";
import type { LogSettings } from "../../../src/index.ts";
import type { LogApi } from "../../../src/node/node-api.ts";
import { withMutedLogs, withOldPeers } from "../../support/named-logs.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

export const PARTITIONS = 3;
export const COMPACTED = { cleanupPolicy: "compact" } as const;

/** Returns a key whose hash picks this partition. */
export function keyOf(partition: number, partitions = PARTITIONS): string {
  for (let number = 0; ; number++) {
    if (partitionForKey(`k${number}`, partitions) === partition) return `k${number}`;
  }
}

/**
 * Starts three simulated nodes and a client.
 * @param isOld whether the cluster has version 15 until it is upgraded
 */
export async function startRouted({ isOld = false, seed = 1 } = {}) {
  const muted = new Set<string>();
  const cluster = await SmallCluster.started(
    seed,
    {},
    {
      deps: (_nodeId, usual) => {
        const deps = withMutedLogs(usual, muted);
        return isOld ? withOldPeers(deps, 15, () => isOld) : deps;
      },
    },
  );
  onTestFinished(() => cluster.stop());
  const client = await cluster.result(cluster.program().connect());
  const copiesOf = (topic: string): LogApi[] =>
    cluster.nodes.flatMap((node) => partitionsOf(node.logs(), topicOf(topic)));
  const idOf = (topic: string, partition: number): string => copiesOf(topic)[partition]?.id ?? "";

  return {
    client,
    cluster,
    copiesOf,
    idOf,
    muted,
    create: (topic: string, settings: Partial<LogSettings> = {}, partitions = PARTITIONS) =>
      cluster.result(client.logs.create(topic, settings, { partitions })),
    change: (topic: string, changes: Partial<LogSettings>) =>
      cluster.result(client.log(topic).admin.changeSettings(changes, { confirmDeletion: true })),
    /** Offers a record to a partition's leader once, and returns the code of its answer. */
    offer: async (topic: string, partition: number, key: string): Promise<string> => {
      const leader = await cluster.leaderOf(idOf(topic, partition));
      const answer = await cluster.result(cluster.propose(leader, key, "v"));
      return answer instanceof LogError ? answer.code : "written";
    },
    /** The values of `key.routing` in all replicas of all partitions, without repeats. */
    routingOf: (topic: string) => [
      ...new Set(
        copiesOf(topic).map((log) => {
          const settings = log.recoveredReplica?.settings.current();
          return settings?.keyVerification === undefined ? settings?.keyRouting : "verifying";
        }),
      ),
    ],
    /** Restarts the nodes one by one with the newest release. */
    async replaceNodes(): Promise<void> {
      isOld = false;
      for (const host of cluster.simulation.hosts) {
        cluster.simulation.kill(host);
        await cluster.restarted(host);
      }
      await cluster.simulation.runFor(3000);
    },
  };
}
