import { runInThisContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { codecs, type Log, type LogRecord } from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";
import { blocksOf } from "../../manual/pages.ts";

const codec = codecs.json<{ shop: string }>();
const ORDERS = Array.from({ length: 12 }, (_, at) => ({
  key: `customer-${at}`,
  value: { shop: `shop-${at % 5}` },
}));
const REFUSAL = /belongs in partition \d of bills.*pipeline\.md#results-with-other-keys/;

type Order = Pick<LogRecord<{ shop: string }>, "key" | "value">;
const sameKey = ({ key, value }: Order) => [{ key, value }];
const otherKey = ({ value }: Order) => [{ key: value?.shop, value }];
const noKey = ({ value }: Order) => [{ value }];

/** Starts a cluster with orders in three partitions, and an empty log for the results. */
async function start(partitions: number, name = "bills") {
  const cluster = await createTestCluster(1, { seed: 1 });
  const client = await cluster.connect();
  const orders = await client.logs.create("orders", {}, { partitions: 3 });
  const results = await client.logs.create(name, {}, { partitions });
  const producer = orders.producer({ codec });
  await Promise.all(ORDERS.map((order) => producer.append(order)));
  return { client, cluster, results, [Symbol.asyncDispose]: () => cluster.close() };
}

const recordsIn = (log: Log) => Array.fromAsync(log.tail({ from: "start", to: "end" }));
const strays = (records: readonly LogRecord[]) =>
  records.filter(({ key, partition }) => partitionForKey(key ?? "", 3) !== partition);

describe("A result whose key belongs in another partition", () => {
  it("ends the work of a group, and is not stored", async () => {
    await using setting = await start(3);
    const { results } = setting;

    await expect(
      results.group("billing", { source: "orders", codec }).work(otherKey),
    ).rejects.toMatchObject({ code: "INVALID_ARGUMENT", message: expect.stringMatching(REFUSAL) });
    expect(strays(await recordsIn(results))).toEqual([]);
  });

  it("kills its job in the first attempt, and is not stored", async () => {
    await using setting = await start(3);
    const { cluster, results } = setting;
    const failures: unknown[] = [];

    void results
      .queue("billing", { source: "orders", codec })
      .work(otherKey, { onFailure: (failure) => void failures.push(failure) });
    await cluster.sleep(10_000);

    const stored = await recordsIn(results);
    expect(strays(stored)).toEqual([]);
    expect(stored.length + failures.length).toBe(ORDERS.length);
    expect(failures[0]).toMatchObject({ error: { message: expect.stringMatching(REFUSAL) } });
  });
});

describe("If a key of the results' topic may be in any partition", () => {
  it.each(["group", "queue"] as const)("a %s must name the partition", async (kind) => {
    await using setting = await start(3);
    const { client, cluster, results } = setting;
    await results.admin.changeSettings({ keyIndex: true, keyRouting: "any" });
    const work = (log: Log, handler: typeof sameKey | typeof noKey, name: string) =>
      log[kind](name, { source: "orders", codec }).work(handler);

    let outcome: unknown;
    work(results, ({ key }) => [{ key, value: null }], "deletes").catch((e) => (outcome = e));
    await cluster.sleep(3000);
    expect(await recordsIn(results)).toEqual([]);
    expect(outcome).toMatchObject({ message: expect.stringMatching(/may be in any partition/) });

    void work(client.log("bills@0"), sameKey, "named");
    void work(results, noKey, "without-keys");
    await cluster.sleep(3000);
    expect(await recordsIn(results)).toHaveLength(2 * ORDERS.length);
  });
});

describe("A group and a queue store", () => {
  it.each([
    ["the keys of the source in as many partitions", 3, "bills", sameKey],
    ["results without keys in any topic", 2, "bills", noKey],
    ["other keys in a log with one partition", 1, "bills", otherKey],
    ["other keys in a partition that the program names", 3, "bills@1", otherKey],
  ])("%s", async (_, partitions, name, handler) => {
    await using setting = await start(partitions);
    const { client, cluster, results } = setting;

    void client.log(name).group("by-group", { source: "orders", codec }).work(handler);
    void client.log(name).queue("by-queue", { source: "orders", codec }).work(handler);
    await cluster.sleep(3000);

    expect(await recordsIn(results)).toHaveLength(2 * ORDERS.length);
  });
});

describe("The description of a queue", () => {
  it("tells partition 0 of its source from the topic", async () => {
    await using setting = await start(1);
    const { cluster, results } = setting;
    void results.queue("first", { source: "orders@0", codec }).work(noKey);
    void results.queue("all", { source: "orders", codec }).work(noKey);
    await cluster.sleep(3000);

    expect(await results.admin.describeQueue("first")).toMatchObject({ source: "orders@0" });
    expect(await results.admin.describeQueue("all")).toMatchObject({
      source: "orders",
      partitions: [{ source: "orders@0" }, { source: "orders@1" }, { source: "orders@2" }],
    });
  });
});

describe("The guide's program that changes keys with a named producer", () => {
  it("stores each result once in the partition of its key, also after a repeat", async () => {
    await using setting = await start(3, "sales-by-shop");
    const { client, cluster, results } = setting;
    const block = blocksOf("docs/guide/pipeline.md").find(({ text }) => text.includes("sequence"));
    const program = runInThisContext(`async (client, codecs) => { ${block?.text} }`);

    for (let run = 0; run < 2; run++) {
      const own = await cluster.connect();
      const ended = program(own, codecs);
      await cluster.sleep(3000);
      await own.close();
      await ended;
      await client.log("orders").admin.seekGroup("sales", "start");
    }

    const stored = await recordsIn(results);
    expect(stored).toHaveLength(ORDERS.length);
    expect(strays(stored)).toEqual([]);
  });
});
