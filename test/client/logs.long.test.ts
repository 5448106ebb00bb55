import { describe, expect } from "vitest";
import { MAX_LOGS } from "../../src/common/limits.ts";
import { createNode } from "../../src/embedding/create-node.ts";
import type { LogError } from "../../src/testing/index.ts";
import { codecs, connect } from "../../src/index.ts";
import { alsoOnOpen, createTestCluster } from "../support/also-on-open.ts";

// So many logs are too costly on a real disk.
const it = alsoOnOpen("is created once, and only within the limit");

async function started(seed = 1, nodes = 3) {
  const cluster = await createTestCluster(nodes, { seed });
  const client = await cluster.connect();
  const valuesOf = async (log: string) => (await cluster.read({ log })).map(({ value }) => value);
  return { cluster, client, valuesOf };
}

const failure = (call: Promise<unknown>) =>
  call.then(
    () => expect.unreachable(),
    (error: LogError) => error,
  );

describe("A named log", () => {
  it("has its own records, settings and leader", async () => {
    const { cluster, client, valuesOf } = await started();
    const orders = await client.logs.create("orders");
    const prices = await client.logs.create("prices", { cleanupPolicy: "compact" });
    expect(await orders.producer().append({ value: "order" })).toMatchObject({ offset: 0 });
    await cluster.append({ value: "plain" });
    await prices.view({ codec: codecs.text }).put("tea", "3");
    expect(await client.log("prices").view({ codec: codecs.text }).get("tea")).toBe("3");
    expect([await valuesOf("orders"), await valuesOf("default")]).toEqual([["order"], ["plain"]]);
    expect((await orders.admin.settings()).cleanupPolicy).toBe("delete");

    const first = await cluster.leader();
    const other = cluster.nodes.find((node) => node !== first) as string;
    await orders.admin.transferLeadership(other);
    expect(await cluster.leader({ log: "orders" })).toBe(other);
    expect(await cluster.leader()).toBe(first);
    await cluster.append({ value: "second" }, { log: "orders" });
    expect(await client.logs.describe("orders")).toMatchObject({ id: orders.id, leader: other });
    const listed = (await client.logs.list()).map((log) => [log.name, log.highWatermark]);
    expect(Object.fromEntries(listed)).toEqual({ default: 1, orders: 2, prices: 1 });
  });

  it("counts its compacted files in its size", async () => {
    const { cluster, client } = await started(1, 1);
    const prices = await client.logs.create("prices", { cleanupPolicy: "compact" });
    await prices.view({ codec: codecs.text }).put("tea", "3".repeat(10_000));
    await prices.admin.roll();
    await cluster.sleep(1000);
    await prices.admin.triggerSnapshot();
    await cluster.sleep(5000);
    const { segments } = await prices.admin.segments();
    expect(segments.map(({ state }) => state)).toEqual(["compacted", "active"]);
    expect((await client.logs.describe("prices")).bytes).toBeGreaterThan(10_000);
  });

  it("is refused if its settings conflict, with a hint at their source", async () => {
    const { client } = await started(1, 1);
    const { hint } = await failure(client.logs.create("orders", { retentionBytes: 1 }));
    expect(hint).toContain("the nodes' configuration");
  });

  it("is not created by a typo, and is found once it exists", async () => {
    const { client, valuesOf } = await started();
    await client.logs.create("orders");
    const producer = client.log("ordres").producer();
    expect(await failure(producer.append({ value: "lost" }))).toMatchObject({
      code: "LOG_NOT_FOUND",
      outcome: "failed",
      hint: expect.stringContaining("did you mean orders?"),
    });
    await client.logs.create("ordres");
    await producer.append({ value: "found" });
    expect([await valuesOf("ordres"), await valuesOf("default")]).toEqual([["found"], []]);
  });

  it("is not chosen by an option, which would be ignored", async () => {
    const { cluster, client, valuesOf } = await started(1, 1);
    await client.logs.create("orders");
    await cluster.append({ value: "stays" });
    const options: object = { log: "orders" };
    const calls = [
      async () => client.producer(options),
      () => connect({ endpoints: "127.0.0.1:1", ...options }),
      () => cluster.connect(options),
      () => client.producer().append("x", options),
      () => client.view().get("tea", options),
      () => client.view().del("tea", options),
      () => client.admin.trim(1, options),
      () => client.admin.changeSettings({ retentionMs: 1 }, options),
      () => client.admin.settings(options),
    ];
    for (const call of calls) await expect(call()).rejects.toThrow('no option "log"');
    expect(await valuesOf("default")).toEqual(["stays"]);
    const stateMachine = { apply() {}, snapshot: () => new Uint8Array(1), restore() {} };
    await expect(createNode({ stateMachine, ...options })).rejects.toThrow('log is "orders"');
  });

  it("is not chosen by a string passed instead of the options", async () => {
    const { cluster, client } = await started(1, 1);
    const { id } = await client.logs.create("orders");
    expect(() => client.log("orders", id as never)).toThrow("are a string");
    await expect(client.logs.delete("orders", id as never)).rejects.toThrow("are a string");
    await expect(cluster.read("orders" as never)).rejects.toThrow("are a string");
    await expect(cluster.append("x", "orders" as never)).rejects.toThrow("are a string");
    expect(() => cluster.leader("orders" as never)).toThrow("are a string");
  });

  it("is not chosen by a name or a handle where another log's call takes options", async () => {
    const { client } = await started(1, 1);
    const orders = await client.logs.create("orders");
    await client.producer().append("stays");
    const { admin } = client;

    for (const options of ["orders", orders, { log: orders }] as never[]) {
      const calls = [
        () => admin.trim(1, options),
        () => admin.changeSettings({ retentionMs: 1 }, options),
        () => admin.roll(options),
        () => admin.settings(options),
        () => admin.status(options),
        () => admin.seekGroup("g", "end", options),
        () => admin.forgetName("group", "g", options),
        () => admin.transferLeadership("n1", options),
        () => client.offsets(options),
        () => client.tail(options),
        () => client.view(options),
        () => client.group("g", options),
        () => client.view().get("k", options),
        () => client.view().put("k", Buffer.from("v"), options),
        () => client.view().del("k", options),
      ];

      for (const call of calls) {
        await expect((async () => call())(), String(call)).rejects.toMatchObject({
          code: "INVALID_ARGUMENT",
        });
      }
    }

    expect(await client.offsets()).toEqual({ logStartOffset: 0, highWatermark: 1 });
  });

  it("is not chosen by a property of a record or by a misspelt source option", async () => {
    const { client } = await started(1, 1);
    const record = { value: "x", log: "orders" };
    await expect(client.producer().append(record)).rejects.toThrow('a record has no "log"');
    for (const name of ["sorce", "soruce", "Source", "src", "sources", "sourceLog", "fromLog"]) {
      expect(() => client.group("g", { [name]: "orders" })).toThrow(`no option "${name}"`);
    }
    expect(() => client.group("g", { topic: "shop" } as object)).toThrow("chooses a log");
  });

  it("is found again by the test cluster after it was deleted and created", async () => {
    const { cluster, client } = await started(1, 1);
    for (const value of ["old", "new"]) {
      await client.logs.create("orders");
      expect(await cluster.append({ value }, { log: "orders" })).toMatchObject({ offset: 0 });
      await client.logs.delete("orders");
    }
  });

  it.each([[""], ["a b"], ["../x"], ["x".repeat(300)], [undefined], [7]])(
    "cannot have the name %j",
    async (name) => {
      const { client } = await started(1, 1);
      expect(() => client.log(name as string)).toThrow("is not a valid log name");
      expect((await failure(client.logs.create(name as string))).code).toBe("INVALID_ARGUMENT");
    },
  );

  it.each([{ retentionMs: "1h" }, { segmentBytes: "8MiB" }, { remoteStorageEnable: "false" }])(
    "is not created with the setting %j",
    async (settings) => {
      const { client } = await started(1, 1);
      const { message } = await failure(client.logs.create("orders", settings as object));
      expect(message).toContain(`cannot be "${Object.values(settings)[0]}"`);
    },
  );

  it("is created once, and only within the limit", async () => {
    const { client } = await started(1, 1);
    const { id } = await client.logs.create("log-1");
    for (const name of ["log-1", "default"]) {
      expect((await failure(client.logs.create(name))).code).toBe("LOG_EXISTS");
    }
    expect((await client.logs.create("log-1", {}, { ifNotExists: true })).id).toBe(id);
    for (let count = 2; count < MAX_LOGS; count++) await client.logs.create(`log-${count}`);
    const { message } = await failure(client.logs.create("one-more"));
    expect(message).toContain(`at most ${MAX_LOGS} logs`);
  });

  it("ends its readers and writers when deleted, so they never reach its successor", async () => {
    const { cluster, client, valuesOf } = await started();
    const orders = await client.logs.create("orders");
    const producer = orders.producer();
    await producer.append({ value: "old" });

    const ends: string[] = [];
    const read = (name: string, records: (log: typeof orders) => AsyncIterable<unknown>) =>
      cluster.start(name, async (own) => {
        try {
          for await (const _ of records(own.log("orders"))) ends.push("read");
        } catch (error) {
          ends.push((error as LogError).code);
        }
      });
    read("tail", (log) => log.tail());
    read("group", (log) => log.group("billing", { autoCommit: true }));
    await cluster.until(() => ends.length === 2);

    await client.logs.delete("orders");
    await client.logs.create("orders");
    await cluster.append({ value: "new" }, { log: "orders" });
    await cluster.until(() => ends.length === 4);

    expect(ends).toEqual(["read", "read", "LOG_NOT_FOUND", "LOG_NOT_FOUND"]);

    const { id } = orders;
    for (const call of [
      () => producer.append({ value: "late" }),
      () => orders.offsets(),
      () => orders.admin.trim(1),
      () => client.log("orders", { id }).offsets(),
      () => client.logs.delete("orders", { id }),
    ]) {
      expect(await failure(call())).toMatchObject({
        code: "LOG_NOT_FOUND",
        message: "the log orders was deleted",
      });
    }
    expect(await valuesOf("orders")).toEqual(["new"]);
  });

  it("gives an append an unknown outcome if the log's deletion overtakes it", async () => {
    const { cluster, client } = await started();
    const orders = await client.logs.create("orders");
    const first = await cluster.leader();
    // The node is not n1. A client asks n1 first, so isolating it would delay the deletion by an
    // election.
    const other = cluster.nodes.findLast((node) => node !== first) as string;
    await orders.admin.transferLeadership(other);
    expect(await cluster.leader({ log: "orders" })).toBe(other);
    const producer = orders.producer();
    await producer.append({ value: "acknowledged" });
    cluster.partition([other]);
    const undecided = failure(producer.append({ value: "undecided" }));
    await client.logs.delete("orders");
    cluster.heal();
    expect(await undecided).toMatchObject({ code: "LOG_NOT_FOUND", outcome: "unknown" });
  });

  it("is read locally without a majority", async () => {
    const { cluster, client } = await started();
    await client.logs.create("orders");
    await cluster.append({ value: "order" }, { log: "orders" });
    await cluster.sleep(500);
    cluster.kill("n1");
    cluster.kill("n2");
    const records = await cluster.read({ log: "orders", node: "n3", consistency: "local" });
    expect(records).toHaveLength(1);
  });

  it("is not reported as missing by a node that has missed its creation", async () => {
    const { cluster, client } = await started();
    cluster.kill("n3");
    await client.logs.create("orders");
    cluster.kill("n1");
    cluster.kill("n2");
    await cluster.restart("n3");
    const read = cluster.read({ log: "orders", node: "n3", consistency: "local" });
    expect(await failure(read)).toMatchObject({ retryable: true });
  });

  it("is created and deleted without an error when the answers get lost", async () => {
    const { cluster, client } = await started();
    for (let delayMs = 0; delayMs < 12; delayMs += 2) {
      for (const change of [() => client.logs.create("log"), () => client.logs.delete("log")]) {
        const leader = await cluster.leader();
        const changed = change();
        await cluster.sleep(delayMs);
        cluster.kill(leader);
        await changed;
        await cluster.restart(leader);
      }
    }
    expect(await client.logs.list()).toHaveLength(1);
  });
});
