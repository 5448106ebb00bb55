import { describe, expect, it } from "vitest";
import { Offset } from "../../src/common/brand.ts";
import {
  continuesKafkaProducer,
  kafkaSequence,
  kafkaSequenceAfter,
} from "../../src/common/kafka-sequence.ts";
import { MAX_RECORD_BYTES } from "../../src/common/limits.ts";
import { API_VERSIONS } from "../../src/kafka/protocol/connect.ts";
import { INIT_PRODUCER_ID, PRODUCE } from "../../src/kafka/protocol/data.ts";
import { writeBatches } from "../../src/kafka/records/batches.ts";
import { replacedKafkaProducer } from "../../src/features/groups/positions.ts";
import type { LogSettings } from "../../src/statemachine/settings.ts";
import { batchOf, fetchFrom, produce, produceRequest, startForKafka } from "./kafka-cluster.ts";

const from = (sequence: number, epoch = 0, id = 7) => ({ id, epoch, sequence });

async function started(settings: Partial<LogSettings> = {}) {
  const cluster = await startForKafka(settings);
  const leader = await cluster.kafka.leaderOf();
  const caller = cluster.kafka.connect(leader);
  const send = (...batches: (Uint8Array | null)[]) =>
    cluster.result(Promise.all(batches.map((batch) => produce(caller, batch))));
  const values = async () =>
    (await cluster.result(fetchFrom(cluster.kafka.connect(await cluster.kafka.leaderOf()), 0)))
      .values;
  return { cluster, leader, caller, send, values };
}

describe("Produce", () => {
  it("writes overlapping requests in their order, and answers them in it", async () => {
    const { send, values } = await started();
    const batches = [batchOf(["a", "b"], from(0)), batchOf(["c"], from(2)), batchOf(["d"])];
    expect(await send(...batches)).toEqual([0, 2, 3]);
    expect(await values()).toEqual(["a", "b", "c", "d"]);
  });

  it("refuses a bad batch, and goes on with the next one", async () => {
    const { send, values } = await started();
    const flipped = batchOf(["x"]).fill(1, 66);
    const oldFormat = batchOf(["x"]).fill(1, 16, 17);
    const two = Buffer.concat([batchOf(["x"]), batchOf(["y"])]);
    const large = batchOf(["x".repeat(MAX_RECORD_BYTES)]);
    expect(await send(null, flipped, oldFormat, two, batchOf([]), large, batchOf(["a"]))).toEqual([
      "CORRUPT_MESSAGE",
      "CORRUPT_MESSAGE",
      "UNSUPPORTED_VERSION",
      "INVALID_RECORD",
      "INVALID_RECORD",
      "MESSAGE_TOO_LARGE",
      0,
    ]);
    expect(await values()).toEqual(["a"]);
  });

  it("refuses transactions, old versions, other partitions and unknown topics", async () => {
    const { cluster, caller } = await started();
    const request = produceRequest(batchOf(["x"]));
    const second = [{ name: "default", partitions: [{ index: 1, records: batchOf(["x"]) }] }];
    const errorOf = async (changes: object, version?: number) => {
      const answer = caller.call(PRODUCE, { ...request, ...changes }, version);
      return (await cluster.result(answer)).topics[0]?.partitions[0]?.error;
    };
    expect(await errorOf({ transactionalId: "t" })).toBe("TRANSACTIONAL_ID_AUTHORIZATION_FAILED");
    expect(await errorOf({}, 2)).toBe("UNSUPPORTED_VERSION");
    expect(await errorOf({ acks: 2 })).toBe("INVALID_REQUIRED_ACKS");
    expect(await errorOf({ topics: second })).toBe("UNKNOWN_TOPIC_OR_PARTITION");
    expect(await errorOf(produceRequest(null, "none"))).toBe("UNKNOWN_TOPIC_OR_PARTITION");
    expect(await errorOf(produceRequest(null, "a/b"))).toBe("INVALID_TOPIC_EXCEPTION");
    const init = await caller.call(INIT_PRODUCER_ID, { transactionalId: "t" });
    expect(init.error).toBe("TRANSACTIONAL_ID_AUTHORIZATION_FAILED");
  });

  it("answers other calls after a refusal, so that the client can find the leader", async () => {
    const { cluster } = await started();
    const caller = cluster.kafka.connect((await cluster.follower()).nodeId);
    expect(await cluster.result(produce(caller, batchOf(["a"])))).toBe("NOT_LEADER_OR_FOLLOWER");
    expect((await cluster.result(caller.call(API_VERSIONS, {}))).error).toBe("NONE");
  });

  it("ends the connection at the batch after a refusal that the client may repeat", async () => {
    const { cluster } = await started();
    const caller = cluster.kafka.connect((await cluster.follower()).nodeId);
    const answers = [produce(caller, batchOf(["a"])), produce(caller, batchOf(["b"]))];
    expect(await cluster.result(Promise.allSettled(answers))).toMatchObject([
      { value: "NOT_LEADER_OR_FOLLOWER" },
      { status: "rejected" },
    ]);
  });

  it("reports an unknown outcome as a timeout", async () => {
    const { cluster, leader, send } = await started();
    cluster.isolate(leader);
    expect(await send(batchOf(["a"]))).toEqual(["REQUEST_TIMED_OUT"]);
  });

  it("does not answer with acks=0, and closes the connection at an error", async () => {
    const { cluster, caller, send } = await started();
    caller.sendOnly(PRODUCE, produceRequest(batchOf(["a"]), "default", 0));
    expect(await send(batchOf(["b"]))).toEqual([1]);
    caller.sendOnly(PRODUCE, produceRequest(null, "default", 0));
    await cluster.until("the connection closes", () => caller.isClosed);
  });

  it("needs the right to append", async () => {
    const { cluster, leader } = await started();
    const reader = cluster.kafka.connect(leader, () => ({ identity: "reader", rights: ["read"] }));
    expect(await cluster.result(produce(reader, batchOf(["a"])))).toBe(
      "TOPIC_AUTHORIZATION_FAILED",
    );
  });
});

describe("An idempotent producer", () => {
  it("is not taken for idle when all clocks jump ahead", async () => {
    const { cluster, send, values } = await started();
    const { simulation } = cluster;
    const batch = batchOf(["a"], from(0));
    await send(batch);
    simulation.shiftClocks(simulation.hosts, 30 * 86_400_000);
    await simulation.runFor(15_000);
    expect(await send(batchOf(["b"], from(0, 0, 8)), batch)).toEqual([1, 0]);
    expect(await values()).toEqual(["a", "b"]);
  });

  it("gets the offset of the first copy for a repeated batch, also from a new leader", async () => {
    const { cluster, leader, send, values } = await started();
    const [first, second] = [batchOf(["a", "b"], from(0)), batchOf(["c"], from(2))];
    expect(await send(first, first, second, first)).toEqual([0, 0, 2, 0]);
    cluster.simulation.kill(cluster.host(leader));
    const caller = cluster.kafka.connect(await cluster.kafka.leaderOf());
    expect(await cluster.result(produce(caller, second))).toBe(2);
    expect(await values()).toEqual(["a", "b", "c"]);
  });

  it("must begin at 0, and may leave no gap", async () => {
    const { send, values } = await started();
    expect(await send(batchOf(["b"], from(1)))).toEqual(["UNKNOWN_PRODUCER_ID"]);
    expect(
      await send(batchOf(["a"], from(0)), batchOf(["c"], from(2)), batchOf(["a", "x"], from(0))),
    ).toEqual([0, "OUT_OF_ORDER_SEQUENCE_NUMBER", "OUT_OF_ORDER_SEQUENCE_NUMBER"]);
    expect(await values()).toEqual(["a"]);
  });

  it("gets a timeout for a batch that is older than the last five", async () => {
    const { send } = await started();
    const batches = [0, 1, 2, 3, 4, 5].map((sequence) => batchOf(["x"], from(sequence)));
    await send(...batches);
    expect(await send(...batches.slice(0, 2))).toEqual(["REQUEST_TIMED_OUT", 1]);
    // The connection stays open, and a gap or a number within the last five is still out of order.
    expect(await send(batchOf(["x"], from(7)), batchOf(["x", "y"], from(1)))).toEqual([
      "OUT_OF_ORDER_SEQUENCE_NUMBER",
      "OUT_OF_ORDER_SEQUENCE_NUMBER",
    ]);
    expect(await send(batchOf(["x"], from(6)), batchOf(["x"], from(0, 1)))).toEqual([6, 7]);
    expect(await send(...batches.slice(0, 1))).toEqual(["INVALID_PRODUCER_EPOCH"]);
  });

  it("begins at 0 in a later epoch, which fences the earlier one", async () => {
    const { send } = await started();
    const batches = [from(0), from(1, 1), from(0, 1), from(1)].map((one) => batchOf(["x"], one));
    const answers = [];
    for (const batch of batches) answers.push(...(await send(batch)));
    expect(answers).toEqual([0, "OUT_OF_ORDER_SEQUENCE_NUMBER", 1, "INVALID_PRODUCER_EPOCH"]);
  });

  it("continues in its epoch when its numbers wrap", () => {
    const next = kafkaSequenceAfter(kafkaSequence(3, 2 ** 31 - 2), 5);
    expect(next).toBe(kafkaSequence(3, 3));
    expect(continuesKafkaProducer(kafkaSequence(3, 0), next)).toBe(false);
  });

  it("is not told that other records are written because they reuse a number", async () => {
    const { send, values } = await started();
    await send(batchOf(["a"], from(0)));
    expect(await send(batchOf(["b"], from(0)))).toEqual(["OUT_OF_ORDER_SEQUENCE_NUMBER"]);
    expect(await values()).toEqual(["a"]);
  });

  it("is compared with the records that a trim has left of the first copy", async () => {
    const { cluster, send } = await started();
    await send(batchOf(["a", "b"], from(0)));
    await cluster.result((await cluster.leadingLog()).replica().maintenance.trim(Offset(1)));

    expect(await send(batchOf(["a", "b"], from(0)))).toEqual(["DUPLICATE_SEQUENCE_NUMBER"]);
    expect(await send(batchOf(["a", "x"], from(0)))).toEqual(["OUT_OF_ORDER_SEQUENCE_NUMBER"]);
  });

  it("is compared with the records that compaction has left of the first copy", async () => {
    const { cluster, send } = await started({ cleanupPolicy: "compact" });
    const keyed = (...texts: string[]) => {
      const records = texts.map((text) => {
        return { key: Buffer.from(text.charAt(0)), value: Buffer.from(text), headers: [] };
      });
      const batch = { baseOffset: 0, nextOffset: texts.length, timestamp: 0, records };
      return writeBatches([{ ...batch, producer: from(0) }]);
    };
    await send(keyed("a1", "b1", "a2", "c1", "c2"));
    const { maintenance, reader } = (await cluster.leadingLog()).replica();
    await cluster.result(maintenance.triggerSnapshot());
    await cluster.simulation.runFor(3000);
    expect(await cluster.result(reader.offsets("local"))).toMatchObject({ compactedTo: 5 });

    expect(await send(keyed("a1", "b1", "a2", "c1", "c2"))).toEqual(["DUPLICATE_SEQUENCE_NUMBER"]);
    const others = keyed("a1", "b1", "a2", "c1", "c3");
    expect(await send(others)).toEqual(["OUT_OF_ORDER_SEQUENCE_NUMBER"]);
  });

  it("gets no acknowledgement for a batch whose first copy is gone", async () => {
    const { caller, cluster, send } = await started();
    const kept = batchOf(["c"], from(2));
    await send(batchOf(["a"], from(0)), batchOf(["b"], from(1)), kept);
    await cluster.result((await cluster.leadingLog()).replica().maintenance.trim(Offset(2)));

    // A client that never reuses a number takes this answer for a success at that offset.
    const others = produceRequest(batchOf(["x"], from(1)));
    const { topics } = await cluster.result(caller.call(PRODUCE, others));
    expect(topics[0]?.partitions).toMatchObject([
      { error: "DUPLICATE_SEQUENCE_NUMBER", baseOffset: 1 },
    ]);
    expect(await send(kept, batchOf(["d"], from(3)))).toEqual([2, 3]);
  });

  it("gives its place to a new producer only after 15 idle minutes", () => {
    const oldest = { id: 7, usedMs: 0 };
    expect(() => replacedKafkaProducer(oldest, 900_000)).toThrow("2048 active Kafka producers");
    expect(replacedKafkaProducer(oldest, 900_001)).toBe(7);
  });
});
