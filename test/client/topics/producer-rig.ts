import { vi } from "vitest";
import { LogError } from "../../../src/common/errors.ts";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

export const keysOf = (count) => Array.from({ length: count }, (_, at) => `key-${at}`);

/** Returns a key that belongs in this partition. */
export const keyIn = (partition, of = 3) =>
  keysOf(24).find((key) => partitionForKey(key, of) === partition);

/** Starts a simulated cluster with the topic `rides`, and a client. */
export async function startedTopic({ partitions = 3, seed = 1, settings = {}, nodes = {} } = {}) {
  const cluster = await SmallCluster.started(seed, {}, { segmentBytes: 1 << 20, ...nodes });
  const run = (promise) => cluster.result(promise);
  await cluster.topic("rides", Array(partitions).fill(0), settings);
  const client = await run(cluster.program().connect());

  /** Returns the records of each partition. */
  const stored = async () => {
    const found = [];
    for (const log of await cluster.logs()) {
      found[Number(log.name.split("@")[1] ?? 0)] = await cluster.recordsIn(
        await cluster.leaderOf(log),
      );
    }
    return found;
  };

  const extend = async (count) => {
    await run(client.logs.extend("rides", count, { confirmMovedKeys: true }));
    await cluster.until("all nodes have the partitions", () =>
      cluster.nodes.every((node) => node.logs().length === count + 1),
    );
  };

  /** Makes every node refuse the appends to one partition. Returns the function that ends that. */
  const breakPartition = async (partition) => {
    const log = (await cluster.logs()).find(({ name }) => name === `rides@${partition}`);
    await cluster.counts(log);
    const error = new LogError("UNAVAILABLE", "the log is stopped");
    const spies = cluster.replicas(log).flatMap((one) => {
      const { proposals } = one.replica();
      return [
        vi.spyOn(proposals, "append").mockImplementation((_, settle) => settle(error)),
        vi.spyOn(proposals, "openProducer").mockImplementation(() => {
          throw error;
        }),
      ];
    });
    return () => spies.forEach((spy) => spy.mockRestore());
  };
  return { breakPartition, client, cluster, extend, run, stored };
}
