import * as fc from "fast-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { StreamedCalls } from "../../../src/client/reading/streamed-calls.ts";
import type { Log } from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";
import { rounds, SEED } from "../../support/seed.ts";
import { startFaultRig } from "../fault-rig.ts";

const backward = { backward: true };

const recordsWith = (keys: readonly number[]) => keys.map((key) => ({ key: `${key}`, value: "v" }));

describe("A walk through all pages", () => {
  const KEYS = fc.array(fc.oneof(fc.nat(3), fc.nat(300)), { minLength: 1, maxLength: 40 });
  const WALK = fc.record({
    seed: fc.nat(),
    batches: fc.array(KEYS, { minLength: 3, maxLength: 10 }),
    isCompacted: fc.boolean(),
    consistency: fc.constantFrom("linearizable", "local"),
    count: fc.integer({ min: 1, max: 12 }),
    changes: fc.array(fc.tuple(fc.constantFrom("trim", "compact", "transfer", "kill"), KEYS), {
      minLength: 2,
      maxLength: 6,
    }),
  });

  it("has no record twice and misses none, beside appends, deletions and elections", async () => {
    const property = fc.property(WALK, async (walk) => {
      const { batches, changes, consistency, count, isCompacted, seed } = walk;
      const settings = { cleanupPolicy: isCompacted ? "compact" : "delete" } as const;
      await using cluster = await createTestCluster(3, { seed, settings });
      const [client, reader] = [await cluster.connect(), await cluster.connect()];
      const producer = client.producer();
      for (const keys of batches) await producer.appendBatch(recordsWith(keys));
      await client.admin.triggerSnapshot();
      await cluster.caughtUp();
      const { highWatermark } = await client.offsets();

      const change = async () => {
        for (const [kind, keys] of changes) {
          await producer.appendBatch(recordsWith(keys));
          const { highWatermark: end, logStartOffset } = await client.offsets();
          const start = Math.min(logStartOffset + (keys[0] % 2) + 1, end);
          const leader = await cluster.leader();
          if (kind === "trim") await client.admin.trim(start);
          if (kind === "compact") await client.admin.triggerSnapshot();
          if (kind === "transfer") await client.admin.transferLeadership().catch(() => undefined);
          if (kind !== "kill") continue;
          cluster.kill(leader);
          await cluster.restart(leader);
        }
      };
      const seen: number[] = [];
      const readPages = async () => {
        for (let length = count; length === count; await cluster.sleep(seed % 40)) {
          const page = await reader.read(seen.at(-1) ?? "end", count, { ...backward, consistency });
          seen.push(...page.map(({ offset }) => offset));
          length = page.length;
        }
      };
      await Promise.all([change(), readPages()]);

      // A record that is left on the slowest node may be gone from the others.
      await cluster.caughtUp();
      await cluster.sleep(2000);
      const left = (await client.read("start", Infinity)).map(({ offset }) => offset);
      expect(seen).toEqual([...new Set(seen)].toSorted((one, other) => other - one));
      expect(left.filter((one) => one < highWatermark && !seen.includes(one))).toEqual([]);
    });

    await fc.assert(property, { seed: SEED, numRuns: rounds(12), endOnFailure: true });
  });
});

/** Starts the compacted log `orders`, and a reader whose requests go to its leader n1. */
async function startReader() {
  // An answer ends where the node's cache begins, whose size follows from this default.
  const options = { maxAppendEntriesBytes: 1 << 20 };
  const { caller, cluster, orders, simulation } = await startFaultRig(options);
  const reader = (await cluster.result(caller("n1").connect())).log("orders");
  await cluster.result(reader.offsets());
  const { handlers } = simulation.hosts[0].service;
  const append = (records: readonly object[]) =>
    cluster.result(orders.producer().appendBatch(records));
  return { append, cluster, handlers, orders, reader };
}

it('A read from "start" goes on when a trim overtakes it', async () => {
  const { append, cluster, handlers, orders, reader } = await startReader();
  await append(recordsWith([0, 1, 2, 3]));
  const { Read } = handlers;
  vi.spyOn(handlers, "Read").mockImplementationOnce(async (...args) => {
    await orders.admin.trim(2);
    return Read(...args);
  });

  expect(await cluster.result(reader.read("start"))).toMatchObject([{ offset: 2 }]);
});

describe("The page at the end, beside changes that are faster than a request", () => {
  async function pageBeside(change: (rig: Awaited<ReturnType<typeof startReader>>) => unknown) {
    const rig = await startReader();
    await rig.append(recordsWith([100, 101, 102, 1, 2, 3]));
    const { Read } = rig.handlers;
    rig.handlers.Read = async (...args) => {
      await rig.orders.producer().appendBatch(recordsWith([1, 2, 3]));
      await change(rig);
      // Without this hint, the client opens no stream, so each request comes here.
      return { ...(await Read(...args)), fastestAt: undefined };
    };
    return async (count: number) =>
      (await rig.cluster.result(rig.reader.read("end", count, backward))).map(({ key }) => key);
  }

  it("has the newest records of a compacted log", async () => {
    const keysOf = await pageBeside(({ orders }) => orders.admin.triggerSnapshot());
    expect(await keysOf(1)).toEqual(["3"]);
    expect(await keysOf(5)).toEqual(["3", "2", "1", "102", "101"]);
  });

  it("has the newest records of a trimmed log", async () => {
    const keysOf = await pageBeside(async ({ orders }) =>
      orders.admin.trim((await orders.offsets()).highWatermark - 3),
    );
    expect(await keysOf(2)).toEqual(["3", "2"]);
    expect(await keysOf(5)).toEqual(["3", "2", "1"]);
  });
});

describe("A page", () => {
  async function start() {
    const rig = await startReader();
    const lookups = vi.spyOn(rig.handlers, "Offsets");
    const reads = vi.spyOn(StreamedCalls.prototype, "ask");
    onTestFinished(() => reads.mockRestore());

    const pageBefore = async (offset: Parameters<Log["read"]>[0]) => {
      for (const spy of [lookups, reads]) spy.mockClear();
      const page = await rig.cluster.result(rig.reader.read(offset, 20, backward));
      const sizes = reads.mock.settledResults.map(({ value }) => value.frames.length);
      const requests = lookups.mock.calls.length + reads.mock.calls.length;
      return { offsets: page.map((one) => one.offset), requests, maxBytes: Math.max(...sizes) };
    };
    return { ...rig, pageBefore };
  }

  const downFrom = (first: number, length: number) => Array.from({ length }, (_, at) => first - at);

  it.each([10, 5000])("of a log without gaps takes two requests (%i bytes)", async (bytes) => {
    const { append, pageBefore } = await start();
    // The sizes vary so much that no record tells how large the next ones are.
    for (let at = 0; at < 70; at++) await append([{ value: "x".repeat(at % 5 ? bytes : 1) }]);

    for (const offset of [45, "end", 50, 30, 10, 1_000_000] as const) {
      const end = offset === "end" ? 70 : Math.min(70, offset);
      const { offsets, requests } = await pageBefore(offset);
      expect(offsets).toEqual(downFrom(end - 1, Math.min(20, end)));
      expect([offset, requests]).toEqual([offset, expect.toBeOneOf([1, 2])]);
    }
  });

  it("across a large gap takes a few dozen requests, none larger than two pages", async () => {
    const { append, cluster, orders, pageBefore } = await start();
    await append(recordsWith([...Array(5000).keys()]));
    for (let batch = 0; batch < 5; batch++) await append(recordsWith(Array(10_000).fill(-1)));
    await cluster.result(orders.admin.triggerSnapshot());
    const plain = await pageBefore(1000);

    const { maxBytes, offsets, requests } = await pageBefore("end");

    expect(offsets).toEqual([54_999, ...downFrom(4999, 19)]);
    expect(requests).toBeLessThan(36);
    expect(maxBytes).toBeLessThan(2 * plain.maxBytes);
  });
});
