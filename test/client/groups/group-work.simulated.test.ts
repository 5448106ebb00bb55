import { Readable } from "node:stream";
import { describe, expect, it } from "vitest";
import { codecs, type GroupOptions, type LogRecord } from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";

const codec = codecs.text;
const TOO_LARGE = "x".repeat(2 << 20);
const upTo = (end: number) => Array.from({ length: end }, (_, at) => at);

/** The log `orders` has a record for each key. The group `g` in the log `bills` reads it. */
async function start(keys: readonly (string | null)[], nodes = 1) {
  const cluster = await createTestCluster(nodes, { seed: 1 });
  const client = await cluster.connect();
  const [orders, bills] = [await client.logs.create("orders"), await client.logs.create("bills")];
  await orders.producer().appendBatch(keys.map((key, at) => ({ key, value: `${at}` })));

  const join = (options: GroupOptions<string> = {}) =>
    bills.group("g", { source: "orders", codec, ...options });
  const loop = () => bills.group("g", { source: "orders", codec, autoCommit: true });
  const position = async () => (await bills.admin.names()).groups[0]?.nextOffset;
  const billed = async () =>
    (await bills.read(0, 1000, { codec })).map(({ value }) => Number(value));
  const dispose = () => cluster.close();
  return { billed, client, cluster, join, loop, orders, position, [Symbol.asyncDispose]: dispose };
}

const noKeys = (count: number) => upTo(count).map(() => null);

describe("A group's work", () => {
  it("commits a record only when its handler and all earlier ones have returned", async () => {
    await using setting = await start(noKeys(10));
    const { cluster, join, position } = setting;
    const slow = Promise.withResolvers<void>();
    const handled: number[] = [];
    const group = join();

    const working = group.work(
      async ({ offset }) => {
        if (offset === 3) await slow.promise;
        handled.push(offset);
      },
      { concurrency: 4 },
    );
    await cluster.sleep(5000);
    expect([handled.length, await position()]).toEqual([9, 3]);

    slow.resolve();
    await cluster.sleep(2000);
    expect(await position()).toBe(10);
    await group.close();
    await working;
  });

  it.each(["work", "workBatches"] as const)("keeps the order of each key in %s", async (method) => {
    await using setting = await start(upTo(200).map((at) => `k${(at * at) % 23}`));
    const { cluster, join } = setting;
    const stop = new AbortController();
    const ended: LogRecord<string>[] = [];
    let [running, most] = [0, 0];

    const handle = async (got: LogRecord<string> | LogRecord<string>[]) => {
      most = Math.max(most, ++running);
      await cluster.sleep(((([got].flat()[0]?.offset ?? 0) * 7) % 11) * 10);
      running--;
      if (ended.push(...[got].flat()) === 200) stop.abort();
    };
    const options = { concurrency: 3, signal: stop.signal };
    await join()[method](handle, method === "work" ? options : { ...options, maxRecords: 2 });

    expect(most).toBe(3);
    expect(ended.map(({ offset }) => offset)).not.toEqual(upTo(200));
    for (const records of Map.groupBy(ended, ({ key }) => key).values()) {
      expect(records).toEqual(records.toSorted((one, other) => one.offset - other.offset));
    }
    expect(await setting.position()).toBe(200);
  });

  it("rejects with a handler's error, and lets a standby begin with that record", async () => {
    await using setting = await start(["a", "b", "c", "c", "d"]);
    const { cluster, join, position } = setting;
    const failure = new Error("no");
    const begun: number[] = [];

    const working = join().work(
      async ({ offset }) => {
        begun.push(offset);
        await cluster.sleep(offset === 0 ? 500 : 100);
        if (offset === 2) throw failure;
      },
      { concurrency: 8 },
    );
    await expect(working).rejects.toBe(failure);
    expect([begun, await position()]).toEqual([[0, 1, 2, 4], 2]);

    const again = join().work(({ offset }) => Promise.reject(new Error(`at ${offset}`)));
    await expect(again).rejects.toThrow("at 2");
  });

  it("waits for the promises in a returned array, and commits nothing if one rejects", async () => {
    await using setting = await start(noKeys(4));
    const { cluster, orders } = setting;
    const stored: number[] = [];
    const store = async ({ offset }: LogRecord) => {
      if (offset === 2) throw new Error("no");
      await cluster.sleep(2000);
      stored.push(offset);
    };

    const working = orders.group("h").workBatches((all) => all.map(store), { maxRecords: 2 });

    await expect(working).rejects.toThrow("no");
    const { groups } = await orders.admin.names();
    expect([stored, groups[0]?.nextOffset]).toEqual([[0, 1, 3], 2]);
  });

  it("rejects with an error of onUndecodable, and does not take it for an outage", async () => {
    await using setting = await start(noKeys(1));
    const failure = new Error("no");
    const decode = () => JSON.parse("{");
    const onUndecodable = () => Promise.reject(failure);

    const group = setting.join({ codec: { ...codec, decode }, onUndecodable });

    await expect(group.work(() => undefined)).rejects.toThrow("no");
  });

  it("finishes all records before an undecodable one, because the hint seeks past it", async () => {
    await using setting = await start(noKeys(10));
    const decode = (bytes: Uint8Array) => {
      const value = codec.decode(bytes);
      if (value === "8") throw new Error("no");
      return value;
    };

    const group = setting.join({ codec: { ...codec, decode } });
    const working = group.work(() => setting.cluster.sleep(100), { concurrency: 2 });

    await expect(working).rejects.toMatchObject({ hint: expect.stringContaining("--to 9") });
    expect(await setting.position()).toBe(8);
  });

  it("repeats nothing after a stop, and can be run again", async () => {
    await using setting = await start(upTo(100).map((at) => (at < 5 ? "hot" : null)));
    const group = setting.join();
    const handled: number[] = [];

    for (const stopAt of [10, 99]) {
      const stop = new AbortController();
      const handle = async ({ offset }: LogRecord<string>) => {
        if (offset === stopAt) stop.abort();
        await setting.cluster.sleep(offset < 5 ? 1000 : 1);
        handled.push(offset);
      };
      await group.work(handle, { concurrency: 4, signal: stop.signal });
      expect(await setting.position()).toBe(handled.length);
    }

    expect(handled.toSorted((one, other) => one - other)).toEqual(upTo(100));
  });

  it("finishes its handler before the client closes", async () => {
    await using setting = await start(noKeys(3));
    const { client, cluster, join } = setting;
    const working = join().work(async () => void (await cluster.sleep(1000)));
    await cluster.sleep(500);

    await client.close();
    await working;

    const { groups } = await (await cluster.connect()).log("bills").admin.names();
    expect(groups[0]?.nextOffset).toBe(1);
  });

  it("stores each returned result once and in order, through a long outage", async () => {
    await using setting = await start(noKeys(60), 3);
    const { billed, cluster, join } = setting;
    const group = join();

    const working = group.work(
      async ({ offset, value }) => {
        await cluster.sleep(((offset * 7) % 11) * 100);
        return [{ value }];
      },
      { concurrency: 4 },
    );
    await cluster.sleep(2000);
    for (const node of ["n1", "n2"]) cluster.kill(node);
    await cluster.sleep(100_000);
    for (const node of ["n1", "n2"]) await cluster.restart(node);
    await cluster.until(() => group.committed === 60);

    expect(await billed()).toEqual(upTo(60));
    await group.close();
    await working;
  });

  it("lets one handler append, but not one of several", async () => {
    await using setting = await start(noKeys(3));
    const group = setting.join();
    const stop = new AbortController();
    const handle = async (record: LogRecord<string>) => {
      await group.append([{ value: record.value }], { commit: record });
      if (record.offset === 2) stop.abort();
    };

    await expect(group.work(handle, { concurrency: 2 })).rejects.toThrow("of other handlers");
    await group.work(handle, { signal: stop.signal });

    expect(await setting.billed()).toEqual([0, 1, 2]);
  });

  it("refuses results that it cannot store, and commits nothing", async () => {
    await using setting = await start(noKeys(3));
    const { join, orders, position } = setting;

    await expect(join().work(({ value }) => ({ value }))).rejects.toThrow("not an array");
    await expect(join().work(() => [{ value: TOO_LARGE }])).rejects.toMatchObject({
      code: "RECORD_TOO_LARGE",
    });
    await expect(orders.group("h").work(({ value }) => [{ value }])).rejects.toThrow("no source");
    expect(await position()).toBe(0);
  });

  it.each([
    [undefined, {}, "the handler is undefined"],
    [() => 1, { concurrency: 0 }, "concurrency is"],
    [() => 1, { maxAttempts: 3 }, "maxAttempts"],
  ])("refuses the arguments %s and %j", async (handler, options, message) => {
    await using setting = await start(noKeys(1));
    await expect(setting.join().work(handler as never, options)).rejects.toThrow(message);
  });
});

describe("A loop over a group without autoCommit", () => {
  it("fails with both ways to write it, before the group exists", async () => {
    await using setting = await start(noKeys(3));
    const group = setting.join() as ReturnType<typeof setting.loop>;
    const refusal = {
      code: "INVALID_ARGUMENT",
      hint: expect.stringMatching(/\.work\(.*autoCommit: true/),
    };

    for (const records of [group, group.batches(), Readable.from(group)]) {
      await expect(records[Symbol.asyncIterator]().next()).rejects.toMatchObject(refusal);
    }

    await group.close();
    expect(await setting.position()).toBeUndefined();
  });
});

describe("A loop that catches a refused append", () => {
  type Member = ReturnType<Awaited<ReturnType<typeof start>>["loop"]>;
  type Body = (group: Member, orders: LogRecord<string>[]) => Promise<unknown>;

  /** The orders 5 and 9 have a bill that is too large. */
  const billOf = ({ offset, value }: LogRecord<string>) => ({
    value: offset === 5 || offset === 9 ? TOO_LARGE : value,
  });
  const bill = (group: Member, orders: LogRecord<string>[], commit = orders) =>
    group.append(orders.map(billOf), { commit }).catch(() => undefined);
  const singly: Body = async (group, orders) => {
    for (const order of orders) await bill(group, [order]);
  };

  async function run(body: Body) {
    await using setting = await start(noKeys(10));
    const group = setting.loop();
    const looping = (async () => {
      for await (const orders of group.batches()) await body(group, orders);
    })().catch((error) => error.message);

    await setting.cluster.sleep(3000);
    await group.close();
    return {
      error: await looping,
      position: await setting.position(),
      billed: await setting.billed(),
    };
  }

  it.each<[string, Body]>([
    ["the array", (group, orders) => bill(group, orders)],
    ["its last record", (group, orders) => bill(group, orders, orders.slice(-1))],
    [
      "a part, and then appends the next part",
      async (group, orders) => {
        await bill(group, orders.slice(0, 6));
        await bill(group, orders.slice(6, 9));
      },
    ],
  ])("fails and commits nothing if it named %s", async (_, body) => {
    expect(await run(body)).toEqual({
      error: expect.stringContaining("have no results"),
      position: 0,
      billed: [],
    });
  });

  it.each<[string, Body]>([
    ["skips single records", singly],
    [
      "falls back on single appends",
      (group, all) => bill(group, all).then(() => singly(group, all)),
    ],
  ])("goes on if it %s", async (_, body) => {
    expect(await run(body)).toEqual({ position: 10, billed: [0, 1, 2, 3, 4, 6, 7, 8] });
  });

  it("goes on if it commits the records, or its condition was false", async () => {
    const committing: Body = (group, all) => bill(group, all).then(() => group.commit(all));
    const conditional: Body = (group, commit) =>
      group.append([{ value: "0" }], { commit, expect: { nextOffset: 7 } }).catch(() => undefined);

    expect(await run(committing)).toEqual({ position: 10, billed: [] });
    expect(await run(conditional)).toEqual({ position: 10, billed: [] });
  });
});
