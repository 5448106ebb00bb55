import { describe, expect, it } from "vitest";
import { createTestCluster } from "../../../src/testing/index.ts";

const ALL = ["orders@0", "orders@1", "orders@2"];
const NEEDS_PARTITION = { code: "INVALID_ARGUMENT", hint: expect.stringContaining("orders@0") };

/** Starts a cluster with the topic `orders`, whose partitions have 1, 2 and 3 records. */
async function started(nodes = 1) {
  const cluster = await createTestCluster(nodes, { seed: 1 });
  const client = await cluster.connect();
  const orders = await client.logs.create("orders", {}, { partitions: 3 });
  const fill = async (log: string, count: number) => {
    const producer = client.log(log).producer();
    for (let at = 0; at < count; at++) await producer.append("x");
  };
  for (const [at, log] of ALL.entries()) await fill(log, at + 1);
  return { client, cluster, fill, orders };
}

describe("the name of a topic", () => {
  it("has the sums of its partitions, also of those that are newer than the handle", async () => {
    const { client, fill, orders } = await started();
    await client.logs.extend("orders", 4, { confirmMovedKeys: true });
    await fill("orders@3", 4);

    const partitions = [1, 2, 3, 4].map((highWatermark) => ({ highWatermark }));
    expect(await orders.admin.segments()).toMatchObject({ highWatermark: 10, partitions });
    expect(await orders.offsets()).toMatchObject({ highWatermark: 10, partitions });
    expect(await client.logs.describe("orders")).toMatchObject({ highWatermark: 10, partitions });
    expect(await orders.admin.status()).toMatchObject({
      leader: "n1",
      members: [{ highWatermark: 10 }],
      partitions: [...ALL, "orders@3"].map((log) => ({ log })),
    });

    expect(client.log("orders@0").name).toBe("orders@0");
    expect(await client.log("orders@0").offsets()).toEqual({ logStartOffset: 0, highWatermark: 1 });
    expect(await client.logs.describe("orders@0")).not.toHaveProperty("partitions");
    await expect(orders.admin.trim(1)).rejects.toMatchObject(NEEDS_PARTITION);
  });

  it("moves all leaders, and has a status without a majority", async () => {
    const { cluster, orders } = await started(3);
    await orders.admin.preferLeaders(["n2"]);
    expect(await orders.admin.transferLeadership("n2")).toMatchObject({ leaderId: "n2" });
    expect(await orders.admin.members()).toHaveLength(3);

    for (const node of ["n1", "n2"]) cluster.kill(node);
    await cluster.sleep(3000);
    expect(await orders.admin.status()).toMatchObject({ leader: null, partitions: { length: 3 } });
  });

  it.each([
    ["orders", undefined],
    ["results", "orders"],
    ["default", "orders"],
  ])("shows, moves and deletes a group of %s as one", async (name, source) => {
    const { client, fill } = await started();
    await client.logs.create("results", {}, { partitions: 2 });
    const { admin } = client.log(name);
    const groups = async () => (await admin.names()).groups;

    await expect(admin.seekGroup("g", "end", { source })).rejects.toThrow("no group");
    expect(await admin.seekGroup("g", "end", { source, create: true })).toBe(6);
    await client.logs.extend("orders", 4, { confirmMovedKeys: true });
    await fill("orders@3", 4);
    const lags = [{ lag: 0 }, { lag: 0 }, { lag: 0 }, { lag: 4, notStarted: true }];
    expect(await groups()).toMatchObject([{ name: "g", nextOffset: 6, lag: 4, partitions: lags }]);
    expect((await groups())[0]?.source).toBe(source);

    await expect(admin.seekGroup("g", { offset: 1 })).rejects.toMatchObject(NEEDS_PARTITION);
    expect(await admin.seekGroup("g", "end")).toBe(10);
    if (source === undefined) await client.log("orders@2").admin.seekGroup("g", { offset: 1 });
    else await admin.seekGroup("g", { offset: 1 }, { source: "orders@2" });
    expect(await groups()).toMatchObject([{ nextOffset: 8, lag: 2 }]);

    await admin.forgetName("group", "g");
    expect(await groups()).toEqual([]);
    await expect(admin.forgetName("group", "g")).rejects.toThrow("knows no group");
  });

  it("does not spread a group that reads one partition", async () => {
    const { client, orders } = await started();
    await client.log("orders@0").admin.seekGroup("first", "start", { create: true });
    await client.admin.seekGroup("last", "start", { source: "orders@2", create: true });

    expect(await orders.admin.seekGroup("first", "end")).toBe(1);
    expect(await client.admin.seekGroup("last", "end")).toBe(3);
    expect((await orders.admin.names()).groups).toMatchObject([
      { lag: 0, partitions: [{ log: "orders@0" }] },
    ]);
    expect((await client.admin.names()).groups).toMatchObject([{ source: "orders@2", lag: 0 }]);
  });

  it("moves one position of a group with a source under that position's name", async () => {
    const { admin } = (await started()).client;
    await admin.seekGroup("g", "start", { source: "orders", create: true });
    expect(await admin.seekGroup("g@0", "end")).toBe(1);
    expect(await admin.seekGroup("g@2", { offset: 2 })).toBe(2);
    expect((await admin.names()).groups).toMatchObject([{ name: "g", lag: 3 }]);
  });

  it("deletes all positions of a group whose source is gone", async () => {
    const { client } = await started();
    await client.admin.seekGroup("g", "start", { source: "orders", create: true });
    await client.logs.delete("orders");
    expect((await client.admin.names()).groups).toMatchObject([{ name: "g", source: null }]);
    await client.admin.forgetName("group", "g");
    expect((await client.admin.names()).groups).toEqual([]);
  });

  it("moves a Kafka group in all partitions, and sums its lag", async () => {
    const { client, orders } = await started();
    await orders.admin.seekGroup("g", "start", { kafka: true, create: true });
    expect((await client.admin.names()).kafkaGroups).toMatchObject([
      { source: "orders", lag: 6, partitions: ALL.map((source) => ({ source })) },
    ]);
  });

  it("lists a named producer once, and deletes it everywhere", async () => {
    const { client, orders } = await started();
    for (const log of ALL.slice(1)) await client.log(log).producer({ name: "p" }).append("x");
    expect((await orders.admin.names()).producers).toMatchObject([{ name: "p" }]);
    await orders.admin.forgetName("producer", "p");
    expect((await orders.admin.names()).producers).toEqual([]);
  });
});
