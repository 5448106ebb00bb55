import { describe, expect, it, vi } from "vitest";
import type { NamedLog } from "../../../src/common/log-id.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { OneLogCluster } from "./one-log-cluster.ts";

// Release 0.12.0 gave a copy all producers of its original.
vi.mock("../../../src/offline/one-log/inheritance.ts", () => ({ inherit: () => [] }));

/** Appends the first batch of the Kafka producer 7, as the Kafka port does. */
async function produceFirst(cluster: OneLogCluster, log: NamedLog): Promise<unknown> {
  const { cursors, proposals } = (await cluster.leaderOf(log)).replica();
  const { epoch, id } =
    cursors.find("kafkaProducer", "7") ??
    (await cluster.result(cursors.open("kafkaProducer", "7")));
  proposals.openProducer(id, epoch);

  const payload = encodeRecordBatch([{ key: undefined, value: Buffer.from("a"), headers: [] }]);
  const append = { payload, recordCount: 1, producer: { id, epoch, sequence: 0 } };
  return cluster.result(new Promise((settle) => proposals.append(append, settle)));
}

describe("a copy that has the Kafka producers of its original", () => {
  it("forgets them, but remembers those that have written to it", async () => {
    const cluster = await OneLogCluster.founded(1);
    const [orders] = await cluster.topic("orders", [0]);
    await produceFirst(cluster, orders);
    await cluster.copy("orders", "test");
    const [copy] = await cluster.partitions("test");

    expect(await produceFirst(cluster, copy)).toMatchObject({ offset: 1 });

    cluster.simulation.kill(cluster.host((await cluster.leaderOf(copy)).nodeId));
    expect(await produceFirst(cluster, copy)).toMatchObject({ offset: 1, duplicate: true });
  });
});
