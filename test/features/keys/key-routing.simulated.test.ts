import { describe, expect, it, vi } from "vitest";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { codecs } from "../../../src/index.ts";
import { PRODUCE } from "../../../src/kafka/protocol/data.ts";
import { CREATE_TOPICS } from "../../../src/kafka/protocol/topics.ts";
import { writeBatches } from "../../../src/kafka/records/batches.ts";
import { append } from "../../../src/service/append.ts";
import { encodeRecordBatch } from "../../../src/wire/records/record-batch.ts";
import { byTier } from "../../support/seed.ts";
import type { SmallCluster } from "../../support/small-cluster.ts";
import { COMPACTED, keyOf, PARTITIONS, startRouted } from "./routed-topics.ts";

const HASH = { keyRouting: "hash" } as const;
const ANY = { keyRouting: "any" } as const;
const STRAY = /belongs in orders@2, not in orders@1.*partitioner=murmur2_random/;

const recordOf = (key: string) => ({ key: Buffer.from(key), value: Buffer.from("v"), headers: [] });

async function createThroughKafka(cluster: SmallCluster, name: string): Promise<void> {
  const settings = [{ name: "cleanup.policy", value: "compact" }];
  const topic = { name, partitions: PARTITIONS, replicationFactor: -1, assignments: [], settings };
  const caller = cluster.kafka.connect(await cluster.kafka.leaderOf());
  const request = { topics: [topic], timeoutMs: 5000, validateOnly: false };
  const { topics } = await cluster.result(caller.call(CREATE_TOPICS, request));
  expect(topics[0]?.error).toBe("NONE");
}

describe("A new topic", () => {
  it("has key.routing=hash if it looks keys up, unless a Kafka client has created it", async () => {
    const { cluster, create, offer, routingOf } = await startRouted();
    await create("compacted", COMPACTED);
    await create("indexed", { keyIndex: true });
    await create("keeping", { ...COMPACTED, compactionKeepLastRecord: true });
    await create("plain");
    await create("chosen", { ...COMPACTED, ...ANY });
    await createThroughKafka(cluster, "streams");
    await cluster.simulation.runFor(2000);

    const topics = ["compacted", "indexed", "keeping", "plain", "chosen", "streams"];
    expect(topics.flatMap(routingOf)).toEqual(["hash", "hash", "hash", "auto", "any", "any"]);
    for (const topic of topics) {
      const answer = routingOf(topic)[0] === "hash" ? "INVALID_ARGUMENT" : "written";
      expect(await offer(topic, 1, keyOf(2)), topic).toBe(answer);
      expect(await offer(topic, 2, keyOf(2)), topic).toBe("written");
    }
  });
});

describe("A topic with key.routing=hash", () => {
  it("refuses a stray key through every door, and takes the next record", async () => {
    const { client, cluster, create, idOf } = await startRouted();
    await create("orders", COMPACTED);
    const [home, stray] = [keyOf(1), keyOf(2)];
    const leader = await cluster.leaderOf(idOf("orders", 1));

    const producer = client.log("orders@1").producer();
    const refused = cluster.result(producer.append({ key: stray, value: "v" }));
    await expect(refused).rejects.toThrow("belongs in orders@2, not in orders@1");
    await cluster.result(producer.append({ key: home, value: "v" }));

    const context = cluster.host(leader.nodeId).service!.logs.contextOf(leader.id);
    const batch = encodeRecordBatch([recordOf(home), recordOf(stray)]);
    const request = { batch, recordCount: 2, producerId: 0, producerEpoch: 0, producerSequence: 0 };
    const single = append(context, { reserveSingle: () => () => undefined }, request, {});
    await expect(cluster.result(single)).rejects.toThrow(/record 2 of the batch/);
    await expect(single).rejects.toThrow(STRAY);

    const caller = cluster.kafka.connect(leader.nodeId);
    const produce = async (key: string) => {
      const sent = { baseOffset: 0, nextOffset: 1, timestamp: 0, records: [recordOf(key)] };
      const partitions = [{ index: 1, records: writeBatches([{ ...sent, producer: undefined }]) }];
      const wanted = { transactionalId: null, acks: -1, topics: [{ name: "orders", partitions }] };
      return (await cluster.result(caller.call(PRODUCE, wanted))).topics[0]?.partitions[0];
    };
    expect(await produce(stray)).toMatchObject({ error: "INVALID_RECORD" });
    expect(caller.refusals.join()).toMatch(STRAY);
    expect(await produce(home)).toMatchObject({ error: "NONE" });

    // A job's result goes to the partition that stores its queue.
    await cluster.result(client.producer().append("job"));
    const queue = client.log("orders@1").queue("q", { codec: codecs.text, source: "default" });
    const work = queue.work(() => [{ key: stray, value: "v" }], { onNotice: () => undefined });
    await expect(cluster.result(work)).rejects.toThrow(/orders@2/);

    expect((await cluster.recordsIn(leader)).map(({ key }) => key)).toEqual([home, home]);
  });

  it("can be extended only while it is empty", async () => {
    const { change, client, cluster, create, offer, routingOf } = await startRouted();
    const extend = (partitions: number) =>
      cluster.result(client.logs.extend("orders", partitions, { confirmMovedKeys: true }));
    await create("orders", COMPACTED, 1);

    // An idle log does its periodic work less often.
    await cluster.simulation.runFor(5000);
    await extend(4);
    for (const at of [0, 1, 2, 3]) expect(await offer("orders", at, keyOf(at, 4))).toBe("written");
    expect(await offer("orders", 0, keyOf(3, 4))).toBe("INVALID_ARGUMENT");
    await expect(extend(5)).rejects.toThrow(/orders has records.*#move-a-topic/);
    await cluster.simulation.runFor(3000);
    expect(routingOf("orders")).toEqual(["hash"]);

    await change("orders", ANY);
    await extend(5);
  });

  it("gets key.routing=any if an append has raced with its extension", async () => {
    const { client, cluster, copiesOf, create, idOf, offer, routingOf } = await startRouted();
    await create("orders", COMPACTED, 1);
    await offer("orders", 0, keyOf(2));

    // The service has found the topic empty before that append.
    const settings = copiesOf("orders")[0]!.replica().settings.current()!;
    const { catalogue } = await cluster.leader();
    await cluster.result(catalogue.extend(idOf("orders", 0), settings, { partitions: 3 }));

    // No call may take the key for missing meanwhile.
    const [view, key] = [client.log("orders").view({ codec: codecs.text }), keyOf(2)];
    const calls = [view.get(key), view.del(key), view.put(key, "v", { ifOffset: null })];
    const reason = { message: expect.stringContaining("may be in any partition") };
    expect(await cluster.result(Promise.allSettled(calls))).toMatchObject(
      calls.map(() => ({ status: "rejected", reason })),
    );
    await cluster.until("it is any", () => routingOf("orders").join() === "any");
  });
});

describe("The switch to key.routing=hash", () => {
  it("succeeds if every stored key is in the partition of its hash", async () => {
    const { change, create, offer, routingOf } = await startRouted();
    await create("orders", { ...COMPACTED, ...ANY });
    for (const at of [0, 1, 2]) await offer("orders", at, keyOf(at));

    expect(await change("orders", { ...HASH, segmentMs: 5000 })).toMatchObject({
      ...HASH,
      segmentMs: 5000,
    });
    expect(routingOf("orders")).toEqual(["hash"]);
    expect(await offer("orders", 1, keyOf(2))).toBe("INVALID_ARGUMENT");

    await change("orders", ANY);
    expect(await offer("orders", 1, keyOf(2))).toBe("written");
  });

  it("names a stray key, changes nothing, and succeeds when that key is gone", async () => {
    const { change, client, cluster, create, offer, routingOf } = await startRouted();
    const orders = await create("orders");
    for (const key of [keyOf(1), keyOf(2), keyOf(1)]) await offer("orders", 1, key);

    await expect(change("orders", { ...HASH, ...COMPACTED })).rejects.toThrow(
      /offset 1 has a key that belongs in orders@2, not in orders@1.*#move-a-topic/,
    );
    expect(await cluster.result(orders.admin.settings())).toMatchObject({
      cleanupPolicy: "delete",
      keyRouting: "auto",
    });

    await cluster.result(client.log("orders@1").admin.trim(2));
    await change("orders", HASH);
    expect(routingOf("orders")).toEqual(["hash"]);
  });

  it("is tried when compaction or the index is turned on, unless the topic has any", async () => {
    const { change, create, offer, routingOf } = await startRouted();
    await create("home");
    await create("stray");
    await create("chosen", ANY);
    await offer("home", 2, keyOf(2));
    await offer("stray", 1, keyOf(2));

    expect((await change("home", { keyIndex: true })).keyRouting).toBe("hash");
    expect((await change("stray", COMPACTED)).keyRouting).toBe("any");
    expect((await change("chosen", COMPACTED)).keyRouting).toBe("any");
    expect(["home", "stray", "chosen"].flatMap(routingOf)).toEqual(["hash", "any", "any"]);
  });

  it("waits for a partition without a leader, says so, and can be called off", async () => {
    const { change, cluster, copiesOf, create, idOf, muted, offer, routingOf } =
      await startRouted();
    await create("orders", { ...COMPACTED, ...ANY });
    muted.add(idOf("orders", 2));

    await expect(change("orders", HASH)).rejects.toMatchObject({ outcome: "unknown" });
    expect(await offer("orders", 1, keyOf(1))).toBe("written");
    expect(await offer("orders", 1, keyOf(2))).toBe("UNAVAILABLE");
    const problems = () => copiesOf("orders").flatMap((log) => log.problems());
    await cluster.until("it is reported", () =>
      problems().some(({ kind }) => kind === "keysUnverified"),
    );
    expect(routingOf("orders")).not.toContain("hash");

    await change("orders", ANY).catch(() => undefined);
    muted.clear();
    await cluster.until("all have any", () => routingOf("orders").join() === "any");
    expect(await offer("orders", 1, keyOf(2))).toBe("written");
    expect(problems().map(({ kind }) => kind)).not.toContain("keysUnverified");
  });

  it("never ends with hash and a stray key, whenever that comes and whoever dies", async () => {
    const { client, cluster, copiesOf, create, idOf, routingOf } = await startRouted();
    const { simulation } = cluster;
    const endings = new Set<string | undefined>();

    for (const [at, delayMs] of byTier([0, 8, 30, 400], [0, 2, 4, 8, 15, 30, 60, 400]).entries()) {
      for (const kills of [false, true]) {
        const topic = `orders-${at}-${kills}`;
        await create(topic, { ...COMPACTED, ...ANY });
        const first = await cluster.leaderOf(idOf(topic, 0));
        const second = await cluster.leaderOf(idOf(topic, 1));

        const switching = client
          .log(topic)
          .admin.changeSettings(HASH)
          .catch(() => undefined);
        await simulation.runFor(delayMs);
        void cluster.propose(second, keyOf(2), "v");
        if (kills) {
          simulation.kill(cluster.host(first.nodeId));
          await cluster.restarted(cluster.host(first.nodeId));
        }
        await cluster.result(switching);
        await simulation.runFor(3000);

        const [routing, ...others] = routingOf(topic);
        const stored = await cluster.recordsIn(copiesOf(topic)[1]!);
        const hasStray = stored.some(({ key = "" }) => partitionForKey(key, PARTITIONS) !== 1);
        expect([routing, ...others], topic).toEqual([hasStray ? "any" : "hash"]);
        endings.add(routing);
        await cluster.result(client.logs.delete(topic));
      }
    }
    expect(endings.size).toBe(2);
  });

  it("refuses a stray key that follows its first entry, which is not committed yet", async () => {
    const { cluster, create, idOf } = await startRouted();
    await create("orders", { ...COMPACTED, ...ANY });
    const leader = await cluster.leaderOf(idOf("orders", 0));

    const begun = leader.replica().settings.change({ keyPartitions: 3, keyVerification: 1 });
    const answer = await cluster.result(cluster.propose(leader, keyOf(2), "v"));

    expect(answer).toMatchObject({ code: "UNAVAILABLE", outcome: "failed" });
    await cluster.result(begun);
  });

  it("refuses a job's stray result that has arrived before it, and is not stored yet", async () => {
    const { client, cluster, create, idOf } = await startRouted();
    await create("orders", { ...COMPACTED, ...ANY });
    const leader = await cluster.leaderOf(idOf("orders", 0));
    const { queues, settings } = leader.replica();

    const join = queues.join.bind(queues);
    vi.spyOn(queues, "join").mockImplementation(async (...args) => {
      const session = await join(...args);
      const heard: typeof session.heard = (outcomes, stops) => {
        if (outcomes.length > 0) void settings.change({ keyPartitions: 3, keyVerification: 1 });
        session.heard(outcomes, stops);
      };
      return { ...session, heard };
    });

    await cluster.result(client.producer().append("job"));
    const queue = client.log("orders@0").queue("q", { codec: codecs.text, source: "default" });
    const options = { onNotice: () => undefined };
    void queue.work(() => [{ key: keyOf(2), value: "v" }], options).catch(() => undefined);
    await cluster.simulation.runFor(3000);

    expect(await cluster.recordsIn(leader)).toEqual([]);
  });
});

describe("An upgrade from cluster version 15", () => {
  it("switches the topics whose keys allow it, and names the others", async () => {
    const rig = await startRouted({ isOld: true });
    const { change, client, cluster, copiesOf, create, offer, routingOf } = rig;
    await create("home", COMPACTED);
    await create("stray", { keyIndex: true });
    await create("single", COMPACTED, 1);
    await create("plain");
    await createThroughKafka(cluster, "streams");
    for (const topic of ["home", "stray", "streams"]) await offer(topic, 2, keyOf(2));
    for (const topic of ["stray", "plain"]) await offer(topic, 1, keyOf(2));
    const topics = ["home", "stray", "single", "plain", "streams"];

    // Until the upgrade, nothing is stored that the old release cannot read.
    await rig.replaceNodes();
    await expect(change("home", HASH)).rejects.toThrow("needs cluster version 16");
    await expect(create("new", ANY)).rejects.toThrow("needs cluster version 16");
    expect(new Set(topics.flatMap(routingOf))).toEqual(new Set(["auto"]));
    const isAny = (topic: string) => copiesOf(topic).map((log) => log.replica().keyRouting.isAny);
    expect(new Set(isAny("stray"))).toEqual(new Set([true]));
    expect(new Set(["home", "plain", "streams"].flatMap(isAny))).toEqual(new Set([false]));

    expect(await cluster.result(client.admin.upgrade())).toMatchObject({
      topicsWithAnyRouting: ["stray", "streams"],
      unverifiedTopics: [],
    });
    await cluster.simulation.runFor(1000);
    expect(topics.flatMap(routingOf)).toEqual(["hash", "any", "hash", "auto", "any"]);

    // The owner knows that the Kafka clients of this topic hash as Balsa does.
    await change("streams", HASH);
    expect(routingOf("streams")).toEqual(["hash"]);
  });
});
