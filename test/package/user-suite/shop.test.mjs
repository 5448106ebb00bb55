// A user's tests, which run unchanged under Vitest, Jest and `node:test`.
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TextEncoder } from "node:util";
import { codecs, connect, LogError } from "balsa";
import { createNode } from "balsa/node";
import { createTestCluster, startCluster } from "balsa/testing";

const { test } = "test" in globalThis ? globalThis : process.getBuiltinModule("node:test");
const PATIENT = { timeoutMs: 300_000 };
const newDirectory = () => join(mkdtempSync(join(tmpdir(), "shop-")), "data");

async function useClient(client) {
  const log = await client.logs.create("orders", {}, PATIENT);
  const producer = log.producer();
  const values = ["a", Buffer.from("b"), new TextEncoder().encode("c"), Uint8Array.of(100)];
  for (const value of values) {
    await producer.append({ key: value, value, headers: new Map([["shop", "north"]]) }, PATIENT);
  }
  await log.producer({ codec: codecs.json() }).append({ value: { ids: [1] } }, PATIENT);

  const shipped = new Set();
  const stop = new AbortController();
  const ship = async ({ value }) => {
    if (shipped.add(value).size === 5) stop.abort();
  };
  await log.queue("shipping", { codec: codecs.text }).work(ship, { signal: stop.signal });
  assert.deepEqual(shipped, new Set(["a", "b", "c", "d", '{"ids":[1]}']));

  await assert.rejects(producer.append("late", { signal: stop.signal }), { code: "ABORTED" });
  await assert.rejects(client.logs.create("orders", {}, PATIENT), { code: "LOG_EXISTS" });
}

class Total {
  total = 0;

  async apply({ value }) {
    return (this.total += Number(codecs.text.decode(value)));
  }
  snapshot() {
    return Buffer.from(String(this.total));
  }
  restore(bytes) {
    this.total = Number(codecs.text.decode(bytes));
  }
}

test("a simulated cluster serves after its leader is killed", async () => {
  const cluster = await createTestCluster(3, { seed: 1 });
  cluster.kill(await cluster.leader());
  await useClient(await cluster.connect());
  assert.match(cluster.explain(), /is killed/);
});

test("a real node serves the same program", async () => {
  const cluster = await startCluster(1, { directory: newDirectory() });
  try {
    const client = await cluster.connect();
    await useClient(client);
    const signal = AbortSignal.timeout(1);
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    await assert.rejects(client.producer().append("late", { signal }), { code: "TIMEOUT" });
    await client.close();
    await cluster.kill("n1");
    assert.match(cluster.explain(), /is killed/);
  } finally {
    await cluster.close();
  }
});

test("an embedded node keeps its state over a restart", async () => {
  const [client, peer, http] = process.env.ADDRESSES.split(",");
  const listen = { "listen-client": client, "listen-peer": peer, "listen-http": http };
  const settings = { "data-dir": newDirectory(), ...listen };
  for (const total of [3, 6]) {
    const node = await createNode({ settings, stateMachine: new Total(), snapshotEveryBytes: 1 });
    try {
      const remote = await connect({ endpoints: node.endpoint }, PATIENT);
      await remote.producer().append("1", PATIENT);
      await remote.close();
      assert.equal(await node.append(new TextEncoder().encode("2"), PATIENT), total);

      const unmet = { ...PATIENT, expect: { nextOffset: 77 } };
      const refusal = await node.append("9", unmet).catch((error) => error);
      assert.equal(refusal.code, "EXPECTATION_FAILED");
      assert.ok(refusal instanceof LogError);
    } finally {
      await node.close();
    }
  }
});
