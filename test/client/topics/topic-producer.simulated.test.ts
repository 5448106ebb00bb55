import { describe, expect, it } from "vitest";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { breakPartition as breakCalls } from "../../support/broken-partition.ts";
import { keyIn, keysOf, startedTopic } from "./producer-rig.ts";

const KEYS = keysOf(24);
const partitionsOf = (acks) => acks.map(({ partition }) => partition);
const hashes = (keys, partitions) => keys.map((key) => partitionForKey(key, partitions));

describe("A producer on a topic", () => {
  it("keeps each key in its partition and in order, from before the name is resolved", async () => {
    const { client, run, stored } = await startedTopic();
    const producer = client.log("rides").producer();
    const leaders = new Set();
    const log = client.log("rides").on("leader", ({ partition = 0 }) => leaders.add(partition));
    const records = [0, 1, 2].flatMap((round) => KEYS.map((key) => ({ key, value: `${round}` })));

    const acks = Promise.all(records.map((record) => producer.append(record)));
    expect(producer.bufferedBytes).toBeGreaterThan(256 * records.length);
    await run(producer.flush());
    expect(producer.bufferedBytes).toBe(0);
    expect(partitionsOf(await acks)).toEqual(hashes([...KEYS, ...KEYS, ...KEYS], 3));
    expect(await stored()).toMatchObject(
      [0, 1, 2].map((at) => records.filter(({ key }) => partitionForKey(key, 3) === at)),
    );

    const other = log.producer();
    await run(Promise.all(KEYS.map((key) => other.append({ key, value: null }))));
    expect(leaders).toEqual(new Set([0, 1, 2]));
  });

  it("keeps its batches large when each answer leads to the next append", async () => {
    const { client, run } = await startedTopic();
    const producer = client.log("rides").producer();
    const entries = new Set();
    const caller = async (_, first) => {
      for (let round = 0; round < 20; round++) {
        const ack = await producer.append({ key: `${first} ${round}`, value: "a" });
        entries.add(`${ack.partition} ${ack.index}`);
      }
    };

    await run(Promise.all(Array.from({ length: 120 }, caller)));

    expect(entries.size).toBeLessThan(2400 / 15);
  });

  it("spreads records without a key, also those of producers that append once", async () => {
    const { client, run } = await startedTopic();
    const [producer, own, once] = [client.log("rides").producer(), [], []];
    for (let at = 0; at < 3; at++) own.push(await run(producer.append("a")));
    for (let at = 0; at < 12; at++) {
      once.push(await run(client.log("rides").producer().append("a")));
    }

    expect(partitionsOf(own).sort()).toEqual([0, 1, 2]);
    expect(new Set(partitionsOf(once)).size).toBe(3);
    const first = client.log("rides@0").producer();
    expect(await run(first.append({ key: keyIn(2), value: "a" }))).toMatchObject({ partition: 0 });
  });

  it("refuses a batch that spans partitions, and a condition on the next offset", async () => {
    const { client, run, stored } = await startedTopic();
    const producer = client.log("rides").producer();
    const spanning = [1, 2].map((at) => ({ key: keyIn(at), value: "a" }));
    for (const _ of ["before the name is resolved", "after that"]) {
      await expect(run(producer.appendBatch(spanning))).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        outcome: "failed",
        message: expect.stringContaining("record 2 belongs in rides@2, and an earlier one in"),
      });
      await expect(run(producer.append("a", { ifOffset: 0 }))).rejects.toThrow(
        "rides@0 to rides@2",
      );
    }

    expect((await stored()).flat()).toEqual([]);
    const acks = await run(producer.appendBatch(["a", { key: keyIn(2), value: "b" }, "c"]));
    expect(partitionsOf(acks)).toEqual([2, 2, 2]);
  });

  it.each([1, 3])("takes up an extension from %i partitions, busy or idle", async (partitions) => {
    const { client, cluster, extend, run } = await startedTopic({ partitions });
    const [busy, idle] = [client.log("rides").producer(), client.log("rides").producer()];
    const round = (producer) =>
      run(Promise.all(KEYS.map((key) => producer.append({ key, value: "" }))));
    await round(idle);
    await cluster.simulation.runFor(7000);
    await round(busy);

    await extend(5);
    await round(busy);
    expect(partitionsOf(await round(busy))).toEqual(hashes(KEYS, 5));
    expect(partitionsOf(await round(idle))).toEqual(hashes(KEYS, 5));
  });

  it("goes on beside a partition that is down, and keeps the time limit there", async () => {
    const { breakPartition, client, run } = await startedTopic();
    await breakPartition(1);
    const producer = client.log("rides").producer();
    const stuck = producer.append({ key: keyIn(1), value: "a" }, { timeoutMs: 20_000 });
    const failure = stuck.catch((error) => error);

    await run(producer.append({ key: keyIn(2), value: "a" }));
    const acks = await run(Promise.all(KEYS.map((value) => producer.append(value))));
    expect(new Set(partitionsOf(acks))).toEqual(new Set([0, 2]));
    expect(producer.bufferedBytes).toBeGreaterThan(0);
    expect(await run(failure)).toMatchObject({ outcome: "failed" });
  });

  it.each([0, 1])("gives the others the records without a key if %i is corrupt", async (at) => {
    const { client, run, stored } = await startedTopic();
    using _fault = breakCalls("rides", at, "CORRUPT");
    const producer = client.log("rides").producer();

    await run(Promise.all(KEYS.map((value) => producer.append(value))));

    expect((await stored()).flat()).toHaveLength(KEYS.length);
    const keyed = producer.append({ key: keyIn(at), value: "a" });
    await expect(run(keyed)).rejects.toMatchObject({ code: "CORRUPT", outcome: "failed" });
  });

  it.each([1, 2, 3])("passes over only the partition that is down: seed %i", async (seed) => {
    const { breakPartition, client, run } = await startedTopic({ seed });
    await breakPartition(1);
    const [producer, acks] = [client.log("rides").producer(), []];

    for (let at = 0; at < 8; at++) acks.push(await run(producer.append("a")));

    expect(new Set(partitionsOf(acks.slice(4)))).toEqual(new Set([0, 2]));
  });

  it("moves the records without a key that a partition has refused, and no others", async () => {
    const { breakPartition, client, run, stored } = await startedTopic();
    const producer = client.log("rides").producer();
    await run(Promise.all([0, 1, 2].map((at) => producer.append({ key: keyIn(at), value: "a" }))));
    const repair = await breakPartition(1);

    const keyed = ["b", "c"].map((value) => producer.append({ key: keyIn(1), value }));
    await run(Promise.all(KEYS.map((value) => producer.append(value))));
    repair();
    await run(Promise.all(keyed));

    const partitions = await stored();
    expect(partitions[1].map(({ value }) => value)).toEqual(["a", "b", "c"]);
    expect(partitions.flat()).toHaveLength(KEYS.length + 5);
    expect(producer.bufferedBytes).toBe(0);
  });

  it("limits the buffer, and stops after a failure, for all partitions together", async () => {
    const { client, run, stored } = await startedTopic({ settings: { keyIndex: true } });
    const small = client.log("rides").producer({ maxBufferedBytes: 600 });
    await run(small.append("a"));
    const three = [0, 1, 2].map((at) => small.append({ key: keyIn(at), value: "a" }));
    await expect(three[2]).rejects.toMatchObject({ code: "BACKPRESSURE" });
    await run(small.close());

    const strict = client.log("rides").producer({ stopOnFailure: true });
    const outcomes = Promise.allSettled([
      strict.append({ key: keyIn(0), value: "b" }, { ifOffset: null }),
      strict.append({ key: keyIn(1), value: "b" }),
    ]);
    expect(await run(outcomes)).toMatchObject([
      { reason: { code: "EXPECTATION_FAILED" } },
      { reason: { code: "ABORTED", outcome: "failed" } },
    ]);
    expect((await stored()).flat()).toHaveLength(3);
  });

  it("checks a condition in the key's partition, while another is down", async () => {
    const { breakPartition, client, run } = await startedTopic({ settings: { keyIndex: true } });
    await breakPartition(1);
    const key = keyIn(2);
    const producer = client.log("rides").producer();
    const put = (ifOffset) => producer.append({ key, value: "b" }, { ifOffset });

    expect(await run(Promise.allSettled([put(null), put(null), put(0)]))).toMatchObject([
      { value: { partition: 2, offset: 0 } },
      { reason: { code: "EXPECTATION_FAILED" } },
      { value: { partition: 2, offset: 1 } },
    ]);
  });
});
