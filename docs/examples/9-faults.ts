import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, codecs, LogError } from "balsa";
import { createTestCluster } from "balsa/testing";

type Ship = (order: string) => Promise<void>;

// The bug: after a crash between the commit and the work, nobody gets the order again.
async function commitFirst(client: Client, ship: Ship): Promise<void> {
  const orders = client.group("shipping", { codec: codecs.text, autoCommit: false });
  for await (const record of orders) {
    try {
      await orders.commit(record);
    } catch (err) {
      if (err instanceof LogError && err.code === "PRODUCER_FENCED") continue; // it comes again
      throw err;
    }
    await ship(String(record.value));
  }
}

// Right: the group commits what the handler has finished. After a crash an order may come twice.
async function workFirst(client: Client, ship: Ship): Promise<void> {
  await client.group("shipping", { codec: codecs.text }).work(({ value }) => ship(String(value)));
}

/** Runs the consumer under random faults, and returns the orders that it never shipped. */
async function lostOrders(consumer: typeof workFirst, seed: number): Promise<string[]> {
  const cluster = await createTestCluster(3, { seed });
  const shipped = cluster.external("shipped", new Set<string>()); // a database survives crashes
  const ship: Ship = async (order) => void shipped.add(order);
  cluster.start("shipping", (client) => consumer(client, ship));

  const client = await cluster.connect();
  const producer = client.producer();
  const orders = Array.from({ length: 50 }, (_, at) => `order ${at}`);
  cluster.startFaults({ timing: "calls" }); // faults strike while the program works
  for (const value of orders) await producer.append({ value });
  await cluster.sleep(1_000);
  await cluster.stopFaults();

  await producer.append({ value: "last" });
  await cluster.until(() => shipped.has("last"));
  return orders.filter((order) => !shipped.has(order));
}

// SEED=3 repeats one run.
const seeds = process.env["SEED"] === undefined ? [1, 2, 3, 4] : [Number(process.env["SEED"])];

for (const seed of seeds) {
  void test(`no order is lost, seed ${seed}`, async () => {
    assert.deepEqual(await lostOrders(workFirst, seed), []);
  });
}

void test("a consumer that commits too early loses orders", async (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    const lost = await lostOrders(commitFirst, seed);
    if (lost.length === 0) continue;
    t.diagnostic(`seed ${seed} loses ${lost.join(", ")}`);
    return assert.deepEqual(await lostOrders(commitFirst, seed), lost); // the same run again
  }
  assert.fail("no seed has found the bug");
});
