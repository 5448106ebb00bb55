// Compactions overtake the readers of these tests, and remove records that they have yet to read.
import { describe, expect, it } from "vitest";
import { codecs } from "../../src/index.ts";
import { startFaultRig } from "./fault-rig.ts";

const KEYS = Array.from({ length: 30 }, (_, at) => `k${at}`);
/** An answer holds only a few such values. */
const LARGE = "x".repeat(100_000);

async function start() {
  const { caller, cluster, orders, simulation } = await startFaultRig();
  const producer = orders.producer();
  const put = async (keys: readonly string[]) => {
    for (const key of keys) await producer.append({ key, value: LARGE });
  };
  await cluster.result(put(KEYS));

  // Only n1 has compacted for certain when its snapshot is taken.
  const reader = (await cluster.result(caller("n1").connect())).log("orders");
  const { handlers } = simulation.hosts[0].service;
  const { Read } = handlers;
  let requests = 0;
  /** Rewrites and compacts the chosen keys before the node answers a request. */
  const beforeRead = (keysFor: (request: number) => readonly string[]) => {
    handlers.Read = async (...args) => {
      const keys = keysFor(requests++);
      await put(keys);
      if (keys.length > 0) await orders.admin.triggerSnapshot();
      // Without this hint, the client opens no stream, so each request comes here.
      return { ...(await Read(...args)), fastestAt: undefined };
    };
  };
  return { beforeRead, cluster, orders, put, reader };
}

describe("A read of a whole compacted log", () => {
  it("returns every key, although a compaction moves some past its end", async () => {
    const { beforeRead, cluster, reader } = await start();
    beforeRead((request) => (request === 1 ? KEYS.slice(-15) : []));

    const records = await cluster.result(reader.read(0, Infinity, { codec: codecs.text }));

    expect(records.map(({ key }) => key)).toEqual(KEYS);
  });

  it("ends although compactions overtake it again and again", async () => {
    const { beforeRead, cluster, orders, reader } = await start();
    beforeRead((request) => (request < 20 ? KEYS.slice(-15) : []));

    await cluster.result(reader.read(0, Infinity));

    const { highWatermark } = await cluster.result(orders.offsets());
    expect((highWatermark - KEYS.length) / 15).toBeLessThan(15);
  });
});

it("A migration that tails a compacted log to its end does not read its own writes", async () => {
  const { cluster, orders, put, reader } = await start();
  const offsets: number[] = [];

  const migrate = async () => {
    for await (const { offset } of reader.tail({ to: "end", maxBytes: 1 })) {
      if (offsets.push(offset) > 1) continue;
      await put(KEYS.slice(0, 5));
      await orders.admin.triggerSnapshot();
    }
  };
  await cluster.result(migrate());

  expect(offsets).toEqual([...KEYS.keys()]);
});
