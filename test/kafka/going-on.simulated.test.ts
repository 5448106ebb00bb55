import { describe, expect, it, vi } from "vitest";
import { KAFKA_PRODUCER_IDLE_MS } from "../../src/common/limits.ts";
import { API_VERSIONS, METADATA } from "../../src/kafka/protocol/connect.ts";
import { INIT_PRODUCER_ID } from "../../src/kafka/protocol/data.ts";
import { FIND_COORDINATOR, GROUP_KEY } from "../../src/kafka/protocol/groups.ts";
import { CREATE_TOPICS } from "../../src/kafka/protocol/topics.ts";
import { writeBatches } from "../../src/kafka/records/batches.ts";
import { lowBytes } from "../../src/testing/sim/options.ts";
import type { KafkaCaller } from "../support/kafka-caller.ts";
import type { LogNode } from "../../src/node/node.ts";
import { batchOf, fetchFrom, produce, startForKafka } from "./kafka-cluster.ts";
import type { SmallCluster } from "../support/small-cluster.ts";

const CLOSED = "the connection is closed";

describe("an expired tombstone at the end of a compacted topic", () => {
  const LAG_MS = 10_000;

  async function written(cluster: SmallCluster) {
    const caller = cluster.kafka.connect(await cluster.kafka.leaderOf("t"));
    const write = (key: string, text?: string) => {
      const value = text === undefined ? undefined : Buffer.from(text);
      const records = [{ key: Buffer.from(key), value, headers: [] }];
      const batch = { baseOffset: 0, nextOffset: 1, timestamp: 0, producer: undefined, records };
      return cluster.result(produce(caller, writeBatches([batch]), "t"));
    };
    await write("a", "stays");
    await write("b", "secret");
    await write("b");
    /** Returns the offsets that each node has once the lag has passed. */
    const purged = async () => {
      await cluster.simulation.runFor(LAG_MS);
      const copies = [];
      for (const log of cluster.nodes.flatMap((node) => node.named("t") ?? [])) {
        copies.push((await cluster.recordsIn(log)).map(({ offset }) => offset).join());
      }
      return copies;
    };
    return { caller, purged, write };
  }

  it("stays until another record follows, if a Kafka client has created the topic", async () => {
    const cluster = await startForKafka();
    const settings = [
      { name: "cleanup.policy", value: "compact" },
      { name: "delete.retention.ms", value: "0" },
      { name: "max.compaction.lag.ms", value: `${LAG_MS}` },
    ];
    const topics = [{ name: "t", partitions: 1, replicationFactor: -1, assignments: [], settings }];
    const request = { topics, timeoutMs: 5000, validateOnly: false };
    await cluster.result(
      cluster.kafka.connect(await cluster.kafka.leaderOf()).call(CREATE_TOPICS, request),
    );
    const { caller, purged, write } = await written(cluster);
    expect(await purged()).toEqual(["0,2", "0,2", "0,2"]);
    expect((await cluster.result(fetchFrom(caller, 1, { name: "t" }))).values).toEqual([undefined]);
    await write("c", "later");
    expect(await purged()).toEqual(["0,3", "0,3", "0,3"]);
  });

  it("goes in time from a log that Balsa's client has created", async () => {
    const cluster = await startForKafka();
    const erasing = { deleteRetentionMs: 0, maxCompactionLagMs: LAG_MS };
    await cluster.kafka.createTopic("t", { cleanupPolicy: "compact", ...erasing });
    expect(await (await written(cluster)).purged()).toEqual(["0", "0", "0"]);
  });
});

describe("a client that looks for a leader", () => {
  const flags = { allowsCreation: false, asksClusterOperations: false, asksTopicOperations: false };
  const metadata = (topics: string[] | null) => (caller: KafkaCaller) =>
    caller.call(METADATA, { ...flags, topics });
  const versionsForKafkajs = (caller: KafkaCaller) => caller.call(API_VERSIONS, {}, 2);
  const QUESTIONS: readonly ((caller: KafkaCaller) => Promise<unknown>)[] = [
    ...[["t"], ["default"], [], null].map(metadata),
    versionsForKafkajs,
    (caller) => caller.call(FIND_COORDINATOR, { key: "g", keyType: GROUP_KEY, keys: [] }, 2),
  ];

  async function started() {
    const cluster = await startForKafka();
    await cluster.kafka.createTopic("t");
    const host = await cluster.follower();
    const ask = <T>(question: (caller: KafkaCaller) => Promise<T>) =>
      cluster.result(question(cluster.kafka.connect(host.nodeId)));
    return { ask, cluster, host };
  }

  it("is sent away by a node that is cut off, until that node is back", async () => {
    const { ask, cluster, host } = await started();
    cluster.isolate(host.nodeId);
    await cluster.simulation.runFor(3000);
    for (const question of QUESTIONS) await expect(ask(question)).rejects.toThrow(CLOSED);
    cluster.simulation.network.restoreAll();
    await cluster.agreed();
    for (const question of QUESTIONS) await expect(ask(question)).resolves.toBeDefined();
  });

  it("is sent away by a node whose full disk keeps it behind", async () => {
    const { ask, cluster, host } = await started();
    host.disk.capacityBytes = 2 ** 40;
    host.disk.capacityBytes -= host.disk.freeBytes - lowBytes(cluster.simulation.options) / 3;
    await cluster.simulation.runFor(3000);
    await cluster.append("key", "value");
    await expect(ask(metadata(["t"]))).rejects.toThrow(CLOSED);
    await expect(ask(versionsForKafkajs)).rejects.toThrow(CLOSED);
    // Other clients are still served, because an operator's tool asks each broker about its disk.
    expect((await ask((caller) => caller.call(API_VERSIONS, {}))).error).toBe("NONE");
  });

  it("keeps its connection if no other node has a leader either", async () => {
    const { ask, cluster } = await started();
    await cluster.kafka.stopElections();
    expect((await ask(metadata(["t"]))).topics[0]?.error).toBe("LEADER_NOT_AVAILABLE");
    expect((await ask(versionsForKafkajs)).error).toBe("NONE");
  });
});

describe("a producer that a log does not know", () => {
  async function started() {
    const cluster = await startForKafka();
    const newId = async () => {
      const caller = cluster.kafka.connect(await cluster.kafka.leaderOf());
      const asked = caller.call(INIT_PRODUCER_ID, { transactionalId: null });
      return (await cluster.result(asked)).producerId;
    };
    const send = async (id: number, sequence: number, topic = "t") => {
      const caller = cluster.kafka.connect(await cluster.kafka.leaderOf(topic));
      return cluster.result(produce(caller, batchOf(["a"], { id, epoch: 0, sequence }), topic));
    };
    const remove = async (id: string) => {
      await cluster.result((await cluster.leader()).catalogue.delete(id));
      await cluster.agreed();
    };
    return { cluster, newId, remove, send };
  }

  it("goes on in a topic that was created again, unless it is younger", async () => {
    const { cluster, newId, remove, send } = await started();
    const [old, ofEarlierRelease] = [await newId(), 7];
    await remove(await cluster.kafka.createTopic("t"));
    const fresh = await newId();
    await remove(await cluster.kafka.createTopic("unrelated"));
    for (const topic of ["t", "other"]) await cluster.kafka.createTopic(topic);
    for (const host of cluster.simulation.hosts) {
      cluster.simulation.kill(host);
      await cluster.restarted(host);
    }
    await cluster.agreed();
    expect([await send(old, 50), await send(old, 50), await send(old, 51)]).toEqual([0, 0, 1]);
    expect(await send(old, 49)).toBe("REQUEST_TIMED_OUT");
    expect(await send(old, 53)).toBe("OUT_OF_ORDER_SEQUENCE_NUMBER");
    expect(await send(ofEarlierRelease, 9)).toBe(2);
    expect(await send(fresh, 1)).toBe("UNKNOWN_PRODUCER_ID");
    for (const id of [old, ofEarlierRelease]) {
      expect(await send(id, 1, "other")).toBe("UNKNOWN_PRODUCER_ID");
    }
  });

  it("is not taken for an old one by a leader that has missed a deletion", async () => {
    const { cluster, newId, remove, send } = await started();
    await remove(await cluster.kafka.createTopic("t"));
    await cluster.kafka.createTopic("t");
    const leader = await cluster.kafka.leaderOf("t");
    const { catalogue } = cluster.host(leader).node as LogNode;
    const stale = catalogue.deletions();
    await remove(await cluster.kafka.createTopic("unrelated"));
    const fresh = await newId();
    const lag = vi.spyOn(catalogue, "deletions").mockReturnValue(stale);
    const list = catalogue.list.bind(catalogue);
    vi.spyOn(catalogue, "list").mockImplementation((consistency) => {
      if (consistency === "linearizable") lag.mockRestore();
      return list(consistency);
    });
    expect(await send(fresh, 1)).toBe("UNKNOWN_PRODUCER_ID");
  });

  it("cannot overtake its batch that has found no topic", async () => {
    const { cluster, newId, remove } = await started();
    const id = await newId();
    await remove(await cluster.kafka.createTopic("t"));
    const callers = new Map(
      cluster.nodes.map(({ nodeId }) => [nodeId, cluster.kafka.connect(nodeId)]),
    );
    const send = (caller: KafkaCaller, sequence: number) =>
      cluster.result(produce(caller, batchOf(["a"], { id, epoch: 0, sequence }), "t"));
    for (const caller of callers.values()) {
      expect(await send(caller, 5)).toBe("UNKNOWN_TOPIC_OR_PARTITION");
    }
    await cluster.kafka.createTopic("t");
    const atLeader = callers.get(await cluster.kafka.leaderOf("t")) as KafkaCaller;
    await expect(send(atLeader, 6)).rejects.toThrow(CLOSED);
  });

  it("goes on in a log that replaces idle producers, unless it is too young for that", async () => {
    const { cluster, newId, send } = await started();
    const { simulation } = cluster;
    const old = await newId();
    const { positions } = (await cluster.leadingLog()).replica();
    vi.spyOn(positions, "isFull").mockReturnValue(true);
    expect(await send(await newId(), 1, "default")).toBe("UNKNOWN_PRODUCER_ID");
    simulation.shiftClocks(simulation.hosts, KAFKA_PRODUCER_IDLE_MS);
    expect(await send(old, 50, "default")).toBe(0);
  });
});
