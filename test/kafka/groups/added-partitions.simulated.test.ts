import { describe, expect, it } from "vitest";
import { PRODUCE } from "../../../src/kafka/protocol/data.ts";
import { batchOf, startForKafka } from "../kafka-cluster.ts";
import { GroupMember } from "./group-member.ts";

const PARTITIONS = ["t", "t@1", "t@2"];

async function started() {
  const cluster = await startForKafka();
  const id = await cluster.kafka.createTopic("t");
  await cluster.kafka.createTopic("other");
  const member = async (group: string) =>
    new GroupMember(cluster.kafka.connect(await cluster.kafka.leaderOf()), group);
  const commit = async (group: string, offsets: Record<string, number>) => {
    expect(await cluster.result((await member(group)).commit(offsets))).toEqual(["NONE"]);
  };
  const offsets = async (group: string) =>
    Object.values((await cluster.result((await member(group)).offsets(PARTITIONS))) as object);
  const extend = async (partitions: number) => {
    const { catalogue } = await cluster.leader();
    await cluster.result(catalogue.extend(id, catalogue.defaultSettings(), { partitions }));
    await cluster.kafka.leaderOf(`t@${partitions - 1}`);
  };
  return { cluster, commit, extend, offsets };
}

describe("a partition that is added to a topic", () => {
  it("is read from its start by the Kafka groups that had committed in the topic", async () => {
    const { cluster, commit, extend, offsets } = await started();
    await commit("oldest", { t: 5 });
    await commit("newest", { other: 5 });
    await extend(2);
    await commit("between", { t: 6 });
    await extend(3);
    await commit("newest", { t: 7 });
    await commit("oldest", { t: 8 });

    await cluster.result((await cluster.leadingLog()).replica().maintenance.triggerSnapshot());
    for (const host of cluster.simulation.hosts) {
      cluster.simulation.kill(host);
      await cluster.restarted(host);
    }
    await cluster.agreed();

    // With -1, the client's `auto.offset.reset` decides.
    expect(await offsets("oldest")).toEqual([8, 0, 0]);
    expect(await offsets("between")).toEqual([6, -1, 0]);
    expect(await offsets("newest")).toEqual([7, -1, -1]);
  });

  it("lets such a group move to its end with a commit of -1, as kafkajs does", async () => {
    const { cluster, commit, extend, offsets } = await started();
    await commit("g", { t: 5 });
    await extend(2);
    const topics = [{ name: "t", partitions: [{ index: 1, records: batchOf(["a", "b"]) }] }];
    const writer = cluster.kafka.connect(await cluster.kafka.leaderOf("t@1"));
    await cluster.result(writer.call(PRODUCE, { transactionalId: null, acks: -1, topics }));

    await commit("g", { "t@1": -1 });
    expect(await offsets("g")).toEqual([5, 2, -1]);
  });
});
