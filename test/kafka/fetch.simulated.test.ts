import { gunzipSync } from "node:zlib";
import { describe, expect, it, vi } from "vitest";
import { Offset } from "../../src/common/brand.ts";
import { partitionName } from "../../src/common/partition-name.ts";
import { topicOf } from "../../src/common/topics.ts";
import { EARLIEST, FETCH, LATEST, PRODUCE } from "../../src/kafka/protocol/data.ts";
import { openBatch, readBatches, writeBatches } from "../../src/kafka/records/batches.ts";
import { NULL_HEADER_VALUE } from "../../src/wire/records/record-batch.ts";
import { batchOf, fetchFrom, offsetAt, produce, startForKafka } from "./kafka-cluster.ts";

async function started(settings = {}) {
  const cluster = await startForKafka(settings);
  const leader = await cluster.kafka.leaderOf();
  const caller = cluster.kafka.connect(leader);
  const write = (...values: string[]) =>
    cluster.result(produce(cluster.kafka.connect(leader), batchOf(values)));
  const fetch = (offset: number, options = {}) =>
    cluster.result(fetchFrom(caller, offset, options));
  return { cluster, leader, caller, write, fetch };
}

describe("Fetch", () => {
  it("returns keys, tombstones and headers as they were produced", async () => {
    const { cluster, caller, fetch } = await started();
    const [empty, binary] = [Buffer.alloc(0), Buffer.from([0, 255])];
    const headers = [binary, empty, NULL_HEADER_VALUE].map((value) => ({ name: "é", value }));
    const records = [
      { key: binary, value: undefined, headers },
      { key: empty, value: empty, headers: [] },
    ];
    const batch = { baseOffset: 0, nextOffset: 2, timestamp: 0, producer: undefined, records };
    await cluster.result(produce(caller, writeBatches([batch])));
    const fetched = (await fetch(0)).batches.map((one) => ({ ...one, timestamp: 0 }));
    expect(writeBatches(fetched)).toEqual(writeBatches([batch]));
    const values = fetched[0]?.records[0]?.headers.map(({ value }) => value === NULL_HEADER_VALUE);
    expect(values).toEqual([false, false, true]);
  });

  it("begins inside a batch, and never reveals trimmed records", async () => {
    const { cluster, write, fetch } = await started();
    await write("a", "b", "c");
    await cluster.result((await cluster.leadingLog()).replica().maintenance.trim(Offset(1)));
    expect(await fetch(1)).toMatchObject({ values: ["b", "c"], highWatermark: 3 });
    expect((await fetch(1)).batches).toMatchObject([{ baseOffset: 1, nextOffset: 3 }]);
    expect(await fetch(0)).toMatchObject({ error: "OFFSET_OUT_OF_RANGE", values: [] });
    expect((await fetch(4)).error).toBe("OFFSET_OUT_OF_RANGE");
  });

  it("returns one whole batch even above the limit", async () => {
    const { write, fetch } = await started();
    await write("a", "b");
    await write("c");
    expect((await fetch(0, { maxBytes: 0 })).values).toEqual(["a", "b"]);
  });

  it("waits for as many bytes as the client asks for, or until the time is up", async () => {
    const { cluster, caller, write, fetch } = await started();
    const waiting = fetchFrom(caller, 0, { maxWaitMs: 4000, minBytes: 100 });
    await write("a");
    await write("b");
    await write("c");
    expect((await cluster.result(waiting)).values).toEqual(["a", "b"]);
    expect(await fetch(3, { maxWaitMs: 500 })).toMatchObject({ error: "NONE", values: [] });
  });

  it("answers each topic of a request by itself", async () => {
    const { cluster, caller, write } = await started();
    await write("a");
    const partitions = [{ index: 0, offset: 0, maxBytes: 1000 }];
    const topics = ["missing", "default"].map((name) => ({ name, partitions }));
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 1000, topics };
    expect((await cluster.result(caller.call(FETCH, request))).topics).toMatchObject([
      { partitions: [{ error: "UNKNOWN_TOPIC_OR_PARTITION" }] },
      { partitions: [{ error: "NONE", highWatermark: 1 }] },
    ]);
  });

  it("does not make a client jump when its leader was replaced", async () => {
    const { cluster, leader, caller, fetch } = await started();
    cluster.isolate(leader);
    const latest = offsetAt(cluster.kafka.connect(leader), LATEST);
    const waiting = fetchFrom(cluster.kafka.connect(leader), 0, { maxWaitMs: 5000 });
    expect((await fetch(5)).error).toBe("NOT_LEADER_OR_FOLLOWER");
    expect((await cluster.result(latest))?.error).toBe("NOT_LEADER_OR_FOLLOWER");
    expect((await cluster.result(waiting)).error).toBe("NOT_LEADER_OR_FOLLOWER");
    expect(caller.isClosed).toBe(false);
  });

  it("gets past every gap of a compacted log", async () => {
    const { cluster, fetch } = await started({ cleanupPolicy: "compact" });
    await cluster.fill(60, 3);
    const log = await cluster.leadingLog();
    await cluster.result(log.replica().maintenance.triggerSnapshot());
    await cluster.simulation.runFor(5000);
    const expected = await cluster.recordsIn(log);
    expect(expected.length).toBeLessThan(30);
    const seen = [];
    for (let next = 0; next < 60;) {
      const { batches, values } = await fetch(next, { maxBytes: 1 });
      seen.push(...values);
      expect(batches.at(-1)?.nextOffset).toBeGreaterThan(next);
      next = batches.at(-1)?.nextOffset ?? Infinity;
    }
    expect(seen).toEqual(expected.map(({ value }) => value));
  });

  it("reads on after a gap, and spans only a gap at the end with an empty batch", async () => {
    const { cluster, caller, write, fetch } = await started();
    await write("a");
    await write("b");

    const { reader } = (await cluster.leadingLog()).replica();
    const read = reader.read.bind(reader);
    let removed = 0;
    vi.spyOn(reader, "read").mockImplementation(async (from, ...rest) => {
      const found = await read(from, ...rest);
      const run = { ...found.run, chunks: [], byteLength: 0 };
      return from === removed ? { ...found, run, nextOffset: Offset(from + 1) } : found;
    });

    expect((await fetch(0)).batches).toMatchObject([{ baseOffset: 1, nextOffset: 2 }]);
    removed = 1;
    expect((await fetch(1)).batches).toMatchObject([{ nextOffset: 2, records: [] }]);

    // kafka-go asks with version 10, and goes back to offset 1 if the batch has no body.
    const topics = [{ name: "default", partitions: [{ index: 0, offset: 1, maxBytes: 1000 }] }];
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 1000, topics };
    const answer = await cluster.result(caller.call(FETCH, request, 10));
    const batch = openBatch(answer.topics[0]?.partitions[0]?.records ?? new Uint8Array(0));
    expect(batch).toMatchObject({ nextOffset: 2, recordCount: 0, codec: "gzip" });
    expect(gunzipSync(batch.body)).toHaveLength(0);
  });

  it("does not carry an offset into a later log of the same name", async () => {
    const cluster = await startForKafka();
    const callers = new Map(
      cluster.nodes.map(({ nodeId }) => [nodeId, cluster.kafka.connect(nodeId)]),
    );
    const useTopic = async (offset: number) => {
      const id = await cluster.kafka.createTopic("orders");
      const leader = await cluster.kafka.leaderOf("orders");
      await cluster.result(produce(cluster.kafka.connect(leader), batchOf(["a", "b"]), "orders"));
      const fetch = () => fetchFrom(callers.get(leader)!, offset, { name: "orders" });
      const errors = [(await cluster.result(fetch())).error, (await cluster.result(fetch())).error];
      await cluster.result((await cluster.leader()).catalogue.delete(id));
      await cluster.until("it is gone", () => cluster.nodes.every((node) => !node.find(id)));
      return errors;
    };
    // The nodes take turns in leading new logs.
    for (let turn = 0; turn < 3; turn++) expect(await useTopic(1)).toEqual(["NONE", "NONE"]);
    expect(await useTopic(2)).toEqual(["OFFSET_OUT_OF_RANGE", "NONE"]);
    for (let turn = 0; turn < 2; turn++) await useTopic(2);
    // This offset does not continue the last read, so the client has it from the new log.
    expect(await useTopic(1)).toEqual(["NONE", "NONE"]);
  });
});

describe("A request for several partitions", () => {
  it("serves those that the node leads in turns, and within the limit of the answer", async () => {
    const cluster = await startForKafka();
    const indexes = [0, 1, 2, 3, 4, 5, 6];
    const { catalogue } = await cluster.leader();
    await cluster.result(catalogue.create("orders", {}, { partitions: indexes.length }));
    await cluster.simulation.runFor(5000);

    const leaders: string[] = [];
    for (const index of indexes) {
      leaders.push(await cluster.kafka.leaderOf(partitionName(topicOf("orders"), index)));
    }

    const caller = cluster.kafka.connect(leaders[0] ?? "");
    const led = indexes.filter((index) => leaders[index] === leaders[0]);
    expect(led.length).toBeGreaterThan(1);
    expect(led).not.toEqual(indexes);

    const asking = <T>(some: number[], fields: T) => [
      { name: "orders", partitions: some.map((index) => ({ index, ...fields })) },
    ];
    // The refusals of the other partitions do not end the connection.
    for (const some of [indexes, led]) {
      const topics = asking(some, { records: batchOf(["a"]) });
      await cluster.result(caller.call(PRODUCE, { transactionalId: null, acks: -1, topics }));
    }

    const topics = asking(indexes, { offset: 1, maxBytes: 1000 });
    for (const turn of [...led, ...led]) {
      const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 100, topics };
      const answers =
        (await cluster.result(caller.call(FETCH, request))).topics[0]?.partitions ?? [];
      const counts = answers.map(({ records }) => readBatches(records ?? new Uint8Array(0)).length);
      expect(counts).toEqual(indexes.map((index) => (index === turn ? 1 : 0)));
      expect(indexes.filter((index) => answers[index]?.error === "NONE")).toEqual(led);
    }
  });
});

describe("ListOffsets", () => {
  it("finds the ends of a log, and the first record at or after a time", async () => {
    const { cluster, caller, write, fetch } = await started();
    await write("a");
    await cluster.simulation.runFor(1000);
    await write("b", "c");
    const timestamp = (await fetch(1)).batches[0]?.timestamp ?? 0;
    const at = (time: number) => cluster.result(offsetAt(caller, time));
    expect(await at(EARLIEST)).toMatchObject({ offset: 0 });
    expect(await at(LATEST)).toMatchObject({ offset: 3 });
    expect(await at(timestamp - 500)).toMatchObject({ offset: 1, timestamp });
    expect(await at(timestamp + 1)).toMatchObject({ error: "NONE", offset: -1 });
  });
});
