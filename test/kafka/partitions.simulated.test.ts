import { describe, expect, it } from "vitest";
import { brokerIdOf } from "../../src/common/broker-id.ts";
import { MAX_LOGS } from "../../src/common/limits.ts";
import type { RequestOf } from "../../src/kafka/protocol/api.ts";
import { METADATA } from "../../src/kafka/protocol/connect.ts";
import { PRODUCE } from "../../src/kafka/protocol/data.ts";
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
  NO_TOPIC_ID,
} from "../../src/kafka/protocol/topics.ts";
import { ALL_RIGHTS } from "../../src/common/rights.ts";
import { batchOf, produce, startForKafka } from "./kafka-cluster.ts";
import type { SmallCluster } from "../support/small-cluster.ts";

type NewTopic = RequestOf<typeof CREATE_TOPICS>["topics"][number];

const NODES = ["n1", "n2", "n3"];
const timeoutMs = 5000;

function clientOf(cluster: SmallCluster, nodeId: string, rights: readonly string[] = ALL_RIGHTS) {
  const connect = (to: string) => cluster.kafka.connect(to, () => ({ identity: "a", rights }));
  const caller = connect(nodeId);
  const first = async <T>(answer: Promise<{ readonly topics: readonly T[] }>) =>
    (await cluster.result(answer)).topics[0] as T;
  const askToExtend = (name: string, partitions: number, validateOnly = false) => {
    const topics = [{ name, partitions, assignments: null }];
    return first(caller.call(CREATE_PARTITIONS, { topics, timeoutMs, validateOnly }));
  };
  return {
    create(name: string, more: Partial<NewTopic> = {}, version?: number) {
      const topic = { name, partitions: -1, replicationFactor: -1, assignments: [], settings: [] };
      const request = { topics: [{ ...topic, ...more }], timeoutMs, validateOnly: false };
      return first(caller.call(CREATE_TOPICS, request, version));
    },
    askToExtend,
    extend: async (...request: Parameters<typeof askToExtend>) =>
      (await askToExtend(...request)).error,
    delete: (name: string) =>
      first(caller.call(DELETE_TOPICS, { topics: [], names: [name], timeoutMs }, 0)),
    deleteId: (id: string) =>
      first(caller.call(DELETE_TOPICS, { topics: [{ name: null, id }], names: [], timeoutMs })),
    describe(name: string, allowsCreation = false, version?: number) {
      const none = { asksClusterOperations: false, asksTopicOperations: false };
      return first(caller.call(METADATA, { ...none, topics: [name], allowsCreation }, version));
    },
    async produce(name: string, { index, leader }: { index: number; leader: number }) {
      const topics = [{ name, partitions: [{ index, records: batchOf(["a"]) }] }];
      const broker = connect(NODES.find((one) => brokerIdOf(one) === leader) ?? nodeId);
      const request = { transactionalId: null, acks: -1, topics };
      return (await first(broker.call(PRODUCE, request))).partitions[0];
    },
  };
}

async function started() {
  const cluster = await startForKafka();
  const controller = await cluster.kafka.leaderOf();
  const other = controller === "n1" ? "n2" : "n1";
  const [admin, follower] = [clientOf(cluster, controller), clientOf(cluster, other)];
  const node = await cluster.leader();
  const logs = async () => (await node.catalogue.list("local")).map(({ name }) => name);
  return { admin, cluster, follower, logs, node, other };
}

describe("a topic with partitions", () => {
  it.each([
    ["a usual name", "orders"],
    ["a first dash", "-x"],
    ["the longest name", "_".repeat(249)],
  ])("has spread leaders, and takes records at once, with %s", async (_, name) => {
    const { admin, cluster, logs, other } = await started();
    expect(await admin.create(name, { partitions: 3 })).toMatchObject({
      error: "NONE",
      partitions: 3,
    });
    const writer = clientOf(cluster, other, [`append:${name}`]);
    const { partitions } = await writer.describe(name);
    expect(partitions.map(({ leader }) => leader)).toEqual(NODES.map(brokerIdOf));
    for (const partition of partitions) {
      expect(await writer.produce(name, partition)).toMatchObject({ error: "NONE", baseOffset: 0 });
    }
    for (const index of [-1, 3]) {
      expect((await writer.produce(name, { index, leader: -1 }))?.error).toBe(
        "UNKNOWN_TOPIC_OR_PARTITION",
      );
    }
    expect(await logs()).toEqual([`${name}@0`, `${name}@1`, `${name}@2`]);
  });

  it("only grows, and gives its settings to the new partitions", async () => {
    const { admin, cluster, follower, node } = await started();
    await admin.create("a", { settings: [{ name: "cleanup.policy", value: "compact" }] }, 0);
    expect(await admin.extend("a", 5, true)).toBe("NONE");
    expect(await follower.extend("a", 3)).toBe("NONE");
    expect(await follower.extend("a", 3)).toBe("INVALID_PARTITIONS");
    for (const count of [-1, 2, 3]) {
      expect(await admin.extend("a", count)).toBe("INVALID_PARTITIONS");
    }
    expect(await admin.extend("a", 2 ** 31 - 1)).toBe("POLICY_VIOLATION");
    expect(await admin.extend("default", 2)).toBe("POLICY_VIOLATION");
    expect(await admin.extend("b", 2)).toBe("UNKNOWN_TOPIC_OR_PARTITION");
    expect((await follower.describe("a")).partitions).toHaveLength(3);
    const settings = () => node.named("a@2")?.replica().settings.current();
    await cluster.until("the partition has settings", () => settings() !== undefined);
    expect(settings()?.cleanupPolicy).toBe("compact");
  });

  it("does not grow if it has records, and is compacted or has a key index", async () => {
    const { admin, cluster, follower, logs } = await started();
    await cluster.kafka.createTopic("plain");
    await cluster.kafka.createTopic("compacted", { cleanupPolicy: "compact", keyRouting: "any" });
    await cluster.kafka.createTopic("indexed", { keyIndex: true });
    for (const name of await logs()) {
      const caller = cluster.kafka.connect(await cluster.kafka.leaderOf(name));
      expect(await cluster.result(produce(caller, batchOf(["a"]), name))).toBe(0);
    }

    const advice = {
      compacted: "balsa log extend compacted --partitions 2 --yes",
      indexed: "#move-a-topic",
    };
    for (const [name, text] of Object.entries(advice)) {
      const message = expect.stringContaining(text);
      const refusal = { error: "POLICY_VIOLATION", message };
      expect(await admin.askToExtend(name, 2, true)).toMatchObject(refusal);
      expect(await admin.askToExtend(name, 2)).toMatchObject(refusal);
      expect(await follower.askToExtend(name, 2)).toMatchObject(refusal);
    }
    expect(await follower.extend("plain", 2)).toBe("NONE");
    expect(await logs()).toEqual(["plain@0", "compacted", "indexed", "plain@1"]);
  });

  it("keeps its id when it grows, and has another one when it is created again", async () => {
    const { admin, follower } = await started();
    const { id } = await admin.create("a", { partitions: 2 });
    await admin.extend("a", 3);
    expect((await follower.describe("a")).id).toBe(id);
    await admin.delete("a");
    expect((await follower.describe("a")).id).toBe(NO_TOPIC_ID);
    const again = await admin.create("a");
    expect([id, NO_TOPIC_ID]).not.toContain(again.id);
    expect(await follower.describe("a")).toMatchObject({
      id: again.id,
      partitions: [{ index: 0 }],
    });
    expect(await follower.describe("default")).toMatchObject({ error: "NONE", id: NO_TOPIC_ID });
  });

  it("is created and deleted only as a whole", async () => {
    const { admin, cluster, follower, logs, node } = await started();
    const { id } = await admin.create("a", { partitions: 3 });
    await admin.create("ab");
    for (const name of ["a@3", ".", "..", "x".repeat(250)]) {
      expect((await admin.create(name)).error).toBe("INVALID_TOPIC_EXCEPTION");
    }
    expect((await admin.delete("a@1")).error).toBe("INVALID_TOPIC_EXCEPTION");
    const { catalogue } = node;
    await expect(cluster.result(catalogue.create("a@3", {}))).rejects.toThrow("alone");
    await expect(cluster.result(catalogue.delete(node.named("a@2")?.id ?? ""))).rejects.toThrow(
      "alone",
    );
    expect(await admin.deleteId(id)).toMatchObject({ name: "a", error: "NONE" });
    expect(await logs()).toEqual(["ab"]);
    await admin.create("a", { partitions: 2 });
    expect((await admin.deleteId(id)).error).toBe("UNKNOWN_TOPIC_ID");
    expect((await follower.describe("a")).partitions).toHaveLength(2);
  });

  it("takes its size from an assignment, and is refused whole if it does not fit", async () => {
    const { admin, logs } = await started();
    const assigned = (...indexes: number[]) => ({
      assignments: indexes.map((partition) => ({ partition, brokers: [brokerIdOf("n2")] })),
    });
    expect((await admin.create("a", assigned(0, 2))).error).toBe("INVALID_REPLICA_ASSIGNMENT");
    expect((await admin.create("a", { ...assigned(0), partitions: 1 })).error).toBe(
      "INVALID_REQUEST",
    );
    expect((await admin.create("a", { partitions: MAX_LOGS })).error).toBe("POLICY_VIOLATION");
    await admin.create("a", assigned(1, 0));
    expect(await logs()).toEqual(["a@0", "a@1"]);
  });

  it("is not described by a node that may have missed new partitions", async () => {
    const { admin, cluster, follower, other } = await started();
    await admin.create("a");
    await follower.describe("a");
    cluster.isolate(other);
    await cluster.kafka.leaderOf("a", other);
    expect(await admin.extend("a", 2)).toBe("NONE");
    await expect(follower.describe("a")).rejects.toThrow("the connection is closed");
  });
});

describe("the first use of a topic", () => {
  it("creates it through any node, if the node, the client and the rights allow that", async () => {
    const { admin, cluster, follower, logs, other } = await started();
    expect((await follower.describe("off", true)).error).toBe("UNKNOWN_TOPIC_OR_PARTITION");
    Object.assign(cluster.kafka.topics, { autoCreate: true, partitions: 2 });
    expect((await follower.describe("unwanted")).error).toBe("UNKNOWN_TOPIC_OR_PARTITION");
    const writer = clientOf(cluster, other, ["append:*"]);
    expect((await writer.describe("denied", true)).error).toBe("TOPIC_AUTHORIZATION_FAILED");
    const led = { error: "NONE", partitions: [{ error: "NONE" }, { error: "NONE" }] };
    expect(await follower.describe("a", true)).toMatchObject(led);
    // A request before version 4 cannot forbid the creation.
    expect(await admin.describe("b", false, 3)).toMatchObject(led);
    expect(await logs()).toEqual(["a@0", "a@1", "b@0", "b@1"]);
    const { settings } = (await cluster.leader()).named("a@1")?.replica() ?? {};
    expect(settings?.current()).toMatchObject({
      compactionKeepLastRecord: true,
      keyRouting: "any",
    });
    cluster.kafka.topics.partitions = MAX_LOGS - 1;
    expect((await follower.describe("large", true)).error).toBe("POLICY_VIOLATION");
  });
});
