import { describe, expect, it } from "vitest";
import { brokerIdOf } from "../../src/common/broker-id.ts";
import { SINCE_VERSION } from "../../src/common/cluster-version.ts";
import { LogError } from "../../src/common/errors.ts";
import { ALL_RIGHTS } from "../../src/common/rights.ts";
import { encodeRequest } from "../../src/kafka/protocol/api.ts";
import { API_VERSIONS, METADATA } from "../../src/kafka/protocol/connect.ts";
import { LATEST, PRODUCE } from "../../src/kafka/protocol/data.ts";
import { DELETE_RECORDS } from "../../src/kafka/protocol/space.ts";
import type { LogNode } from "../../src/node/node.ts";
import type { NodeService } from "../../src/service/handlers.ts";
import { closeReplica } from "../client/fault-rig.ts";
import type { KafkaCaller } from "../support/kafka-caller.ts";
import { withOldPeers } from "../support/named-logs.ts";
import { type ClusterOptions, SmallCluster } from "../support/small-cluster.ts";
import { batchOf, fetchFrom, offsetAt, produce, produceRequest } from "./kafka-cluster.ts";

const KAFKAJS_METADATA_VERSION = 6;
const NO_OPERATIONS = { asksClusterOperations: false, asksTopicOperations: false };
const upTo = (end: number) => Array.from({ length: end }, (_, at) => at);

/** Starts three nodes with the topics `a`, `b` and `c`, each of which has another leader. */
async function start(options: ClusterOptions = {}) {
  const cluster = await SmallCluster.started(1, {}, options);
  for (const { nodeId } of cluster.nodes) cluster.kafka.serviceOf(nodeId);
  const id = await cluster.kafka.createTopic("a");
  for (const name of ["b", "c"]) await cluster.kafka.createTopic(name);
  await cluster.simulation.runFor(5000);

  const leader = await cluster.kafka.leaderOf("a");
  const [follower = "", third = ""] = ["n1", "n2", "n3"].filter((nodeId) => nodeId !== leader);
  /** Connects as kafkajs does, without ApiVersions. */
  const connect = (nodeId = follower, rights: readonly string[] = ALL_RIGHTS) =>
    cluster.kafka.connect(nodeId, () => ({ identity: "a", rights }), false);

  const named = async (
    caller: KafkaCaller,
    topics: string[],
    version = KAFKAJS_METADATA_VERSION,
  ) => {
    const request = { ...NO_OPERATIONS, topics, allowsCreation: false };
    const answer = await cluster.result(caller.call(METADATA, request, version));
    return answer.topics.flatMap(({ partitions }) => partitions.map((one) => one.leader));
  };
  const stored = async () =>
    (await cluster.recordsIn(await cluster.leaderOf(id))).map(({ value }) => value);
  return { cluster, connect, follower, id, leader, named, stored, third };
}

describe("Metadata for a client like kafkajs", () => {
  it("names the leader of the first topic for all topics, whichever node is asked", async () => {
    const { connect, follower, leader, named, third } = await start();

    for (const asked of [leader, follower, third]) {
      const all = Array(3).fill(brokerIdOf(leader));
      expect(await named(connect(asked), ["c", "a", "b"])).toEqual(all);
    }
    expect(await named(connect(), ["a"])).toEqual([brokerIdOf(leader)]);
  });

  it("names a node for the other partitions while one has no leader", async () => {
    const { cluster, connect, follower, id, leader, named } = await start();
    for (const log of cluster.replicas(await cluster.leaderOf(id))) {
      const status = log.status.bind(log);
      log.status = () => ({ ...status(), raft: undefined, closed: { leaderId: undefined } });
    }

    const [first = -1, ...others] = await named(connect(), ["a", "b", "c"]);
    expect([first > -1, others]).toEqual([true, [first, first]]);
    expect(await cluster.result(produce(connect(follower), batchOf(["x"]), "a"))).toBe(
      "NOT_LEADER_OR_FOLLOWER",
    );
    expect(await cluster.result(produce(connect(leader), batchOf(["x"]), "b"))).toBe(0);
  });

  it("names another node if this one leads the first topic, and is behind in another", async () => {
    const { cluster, connect, leader, named } = await start();
    const behind = cluster.host(leader).node?.logs().at(-1);
    Object.defineProperty(behind, "lagMs", { value: 60_000 });

    const [first, ...others] = await named(connect(leader), ["a", "b", "c"]);
    expect(first).not.toBe(brokerIdOf(leader));
    expect(others).toEqual([first, first]);
  });

  it("names another node if this one has closed its copy of a partition", async () => {
    const { cluster, connect, follower, named } = await start();
    closeReplica(cluster.simulation, cluster.host(follower));
    await cluster.simulation.runFor(5000);

    const [first, ...others] = await named(connect(), ["a", "b", "c"]);
    expect(first).not.toBe(brokerIdOf(follower));
    expect(others).toEqual([first, first]);
    expect(await cluster.result(produce(connect(), batchOf(["x"]), "a"))).toBe(0);
  });
});

describe("A client is sent to the leaders", () => {
  it("if it has asked for the versions as newer clients do", async () => {
    const { cluster, connect, named } = await start();
    const caller = connect();
    await cluster.result(caller.call(API_VERSIONS, {}, 3));

    expect(new Set(await named(caller, ["a", "b", "c"])).size).toBe(3);
    expect((await cluster.result(fetchFrom(caller, 0, { name: "a" }))).error).toBe(
      "NOT_LEADER_OR_FOLLOWER",
    );
    expect(await cluster.result(produce(caller, batchOf(["x"]), "a"))).toBe(
      "NOT_LEADER_OR_FOLLOWER",
    );
  });

  it("if it uses a later version of Metadata", async () => {
    const { connect, named } = await start();

    expect(new Set(await named(connect(), ["a", "b", "c"], 7)).size).toBe(3);
  });

  it("while a member may lack the relay", async () => {
    const old = SINCE_VERSION.kafkaRelay - 1;
    const { cluster, connect, named } = await start({
      deps: (_, deps) => withOldPeers(deps, old, () => true),
    });

    expect(new Set(await named(connect(), ["a", "b", "c"])).size).toBe(3);
    expect(await cluster.result(produce(connect(), batchOf(["x"]), "a"))).toBe(
      "NOT_LEADER_OR_FOLLOWER",
    );
  });
});

describe("A follower that serves a client like kafkajs", () => {
  it("relays many batches at once, in their order", async () => {
    const { cluster, connect, stored } = await start();
    const values = upTo(30).map(String);
    const caller = connect();

    const sent = values.map((value) => produce(caller, batchOf([value, value]), "a"));
    expect(await cluster.result(Promise.all(sent))).toEqual(upTo(30).map((at) => 2 * at));
    expect(await stored()).toEqual(values.flatMap((value) => [value, value]));
  });

  it("gives the leader's answers to an idempotent producer", async () => {
    const { cluster, connect, leader, stored } = await start();
    const send = (caller: KafkaCaller, value: string, sequence: number) =>
      cluster.result(produce(caller, batchOf([value], { id: 7, epoch: 0, sequence }), "a"));

    expect(await send(connect(leader), "first", 0)).toBe(0);
    expect(await send(connect(), "first", 0)).toBe(0);
    expect(await send(connect(), "third", 2)).toBe("OUT_OF_ORDER_SEQUENCE_NUMBER");
    expect(await send(connect(), "second", 1)).toBe(1);
    expect(await stored()).toEqual(["first", "second"]);
  });

  it("relays the batches of a client that wants no answer, and has left", async () => {
    const { cluster, connect, stored } = await start();
    const caller = connect();

    for (const value of ["x", "y"]) {
      caller.sendOnly(PRODUCE, produceRequest(batchOf([value]), "a", 0));
    }
    caller.hangUp();
    await cluster.simulation.runFor(1000);
    expect(await stored()).toEqual(["x", "y"]);
  });

  it("relays nothing without the right", async () => {
    const { cluster, connect, follower, stored } = await start();

    const answer = produce(connect(follower, ["append:b"]), batchOf(["x"]), "a");
    expect(await cluster.result(answer)).toBe("TOPIC_AUTHORIZATION_FAILED");
    expect(await stored()).toEqual([]);
  });

  it("lets no batch overtake one that waits at a former leader", async () => {
    const { cluster, connect, leader, stored } = await start();
    const caller = connect();
    cluster.isolate(leader);

    const first = produce(caller, batchOf(["first"]), "a");
    await cluster.kafka.leaderOf("a", leader);
    await cluster.simulation.runFor(50);
    const second = produce(caller, batchOf(["second"]), "a").catch(() => "closed");

    expect(await cluster.result(first)).toBeTypeOf("string");
    expect(await cluster.result(second)).toBeTypeOf("string");
    expect(await stored()).toEqual([]);
    expect(await cluster.result(produce(connect(), batchOf(["first"]), "a"))).toBe(0);
  });

  it("holds a batch back during an election", async () => {
    const { cluster, connect, follower, id, leader } = await start();
    cluster.simulation.kill(cluster.host(leader));
    await cluster.until(
      "no leader",
      () => cluster.host(follower).node?.find(id)?.healthy === false,
    );

    expect(await cluster.result(produce(connect(), batchOf(["x"]), "a"))).toBe(0);
  });

  it("takes a refused batch to the next leader, and keeps later batches behind it", async () => {
    const { cluster, connect, follower, id, leader, stored, third } = await start();
    const caller = connect();

    // The follower does not hear of the new leader, so it sends the first batch to the former one.
    cluster.simulation.network.cut(third, follower);
    const { transfer } = (cluster.host(leader).node as LogNode).logById(id).replica();
    transfer.request(third).catch(() => undefined);
    await cluster.kafka.leaderOf("a", leader);
    const first = produce(caller, batchOf(["first"]), "a");
    await cluster.simulation.runFor(50);
    const second = produce(caller, batchOf(["second"]), "a");
    cluster.simulation.network.restoreAll();

    expect(await cluster.result(Promise.all([first, second]))).toEqual([0, 1]);
    expect(await stored()).toEqual(["first", "second"]);
  });

  it("takes an idempotent batch to the next leader if the leader dies", async () => {
    const { cluster, connect, leader, stored } = await start();

    const answer = produce(connect(), batchOf(["x"], { id: 7, epoch: 0, sequence: 0 }), "a");
    cluster.simulation.kill(cluster.host(leader));
    expect(await cluster.result(answer)).toBe(0);
    expect(await stored()).toEqual(["x"]);
  });

  it("calls the outcome of any other batch unknown if the leader dies", async () => {
    const { cluster, connect, leader } = await start();

    const answer = produce(connect(), batchOf(["x"]), "a");
    cluster.simulation.kill(cluster.host(leader));
    expect(await cluster.result(answer)).toBe("REQUEST_TIMED_OUT");
  });

  it("serves fetches and offsets, and relays a deletion of records", async () => {
    const { cluster, connect, leader } = await start();
    const caller = connect();

    const waiting = fetchFrom(caller, 0, { name: "a", maxWaitMs: 4000 });
    await cluster.result(produce(connect(leader), batchOf(["x", "y"]), "a"));
    expect((await cluster.result(waiting)).values).toEqual(["x", "y"]);
    expect(await cluster.result(offsetAt(caller, LATEST, "a"))).toMatchObject({ offset: 2 });

    const topics = [{ name: "a", partitions: [{ index: 0, offset: 1 }] }];
    const deleted = await cluster.result(caller.call(DELETE_RECORDS, { topics, timeoutMs: 5000 }));
    expect(deleted.topics[0]?.partitions).toMatchObject([{ error: "NONE", logStartOffset: 1 }]);
  });

  it("serves no fetch once it is cut off", async () => {
    const { cluster, connect, follower } = await start();
    cluster.isolate(follower);
    await cluster.simulation.runFor(5000);

    const { error } = await cluster.result(fetchFrom(connect(), 0, { name: "a" }));
    expect(error).toBe("NOT_LEADER_OR_FOLLOWER");
  });
});

describe("The call RelayKafka", () => {
  it("carries no other request than Produce", async () => {
    const { cluster, follower, leader } = await start();
    const { log, network } = (cluster.host(follower).service as NodeService).context;
    const channel = network.channel(log.status().clientAddresses.get(leader) ?? "", undefined);
    const outcome = Promise.withResolvers<unknown>();

    const listener = { message: outcome.resolve, end: outcome.resolve };
    const content = encodeRequest(API_VERSIONS, 3, 0, {});
    channel.duplex("RelayKafka", listener, false).write({ content });
    expect(await cluster.result(outcome.promise)).toBeInstanceOf(LogError);
  });
});
