import { describe, expect, vi } from "vitest";
import { usageChecks } from "../../../src/client/client-warnings.ts";
import { LogBinding } from "../../../src/client/connection/log-binding.ts";
import { codecs, LogError, type LogRecord } from "../../../src/index.ts";
import type { Channel } from "../../../src/wire/call-network.ts";
import { alsoOnOpen, createTestCluster } from "../../support/also-on-open.ts";
import { breakPartition } from "../../support/broken-partition.ts";

const it = alsoOnOpen();
const codec = codecs.text;

async function started(partitions = 3, nodes = 1) {
  const cluster = await createTestCluster(nodes, { seed: 1 });
  const client = await cluster.connect();
  const rides = await client.logs.create("rides", {}, { partitions });
  const append = (partition: number, value: string, key?: string) =>
    client.log(`rides@${partition}`).producer().append({ key, value });
  return { cluster, client, rides, append };
}

type Loop = AsyncIterable<LogRecord<string>>;

/** Returns the values of the next `count` records, or of all. */
async function take(loop: Loop, count = Infinity, values: (string | null)[] = []) {
  for await (const { value } of loop) if (values.push(value) === count) break;
  return values;
}

describe("The tail of a topic", () => {
  it("delivers each partition in order, and a second loop continues", async () => {
    const { append, client } = await started();
    for (let at = 0; at < 9; at++) await append(at % 3, `${at % 3}-${at}`);

    const tail = client.log("rides").tail({ codec, to: "end" });
    const values = [...(await take(tail, 4)), ...(await take(tail))];
    const inPartition = (number: number) => values.filter((one) => one?.startsWith(`${number}`));
    expect([0, 1, 2].flatMap(inPartition).join()).toBe("0-0,0-3,0-6,1-1,1-4,1-7,2-2,2-5,2-8");
    expect([tail.position, { ...tail.positions }, tail.lag]).toEqual([
      undefined,
      { 0: 3, 1: 3, 2: 3 },
      0,
    ]);

    for await (const batch of client.log("rides").tail({ to: "end" }).batches()) {
      expect(new Set(batch.map(({ partition }) => partition)).size).toBe(1);
    }
  });

  it("gives a key's history and the last records in the order of their times", async () => {
    const { append, cluster, rides } = await started();
    const times: number[] = [];
    for (const [at, partition] of [2, 2, 0, 1, 0, 2].entries()) {
      times.push(cluster.wallMs);
      await append(partition, `${at}`, "k");
      await append(1, "other", "o");
      await cluster.sleep(50);
    }
    const read = async (options: object, count?: number) =>
      (await take(rides.tail({ codec, ...options }), count)).join();

    expect(await read({ key: "k", to: "end" })).toBe("0,1,2,3,4,5");
    expect(await read({ key: "k" }, 6)).toBe("0,1,2,3,4,5");
    expect(await read({ key: "k", from: { last: 3 }, to: "end" })).toBe("3,4,5");
    expect(await read({ from: { last: 3 } }, 3)).toBe("other,5,other");
    expect(await read({ from: { last: 0 }, to: "end" })).toBe("");
    const [from, to] = [1, 4].map((at) => ({ timestamp: Math.floor(times[at] ?? 0) - 20 }));
    expect(await read({ key: "k", from, to })).toBe("1,2,3");
    expect(await read({ key: "k", from: { last: 2 }, to })).toBe("2,3");
  });

  it("misses no own append after the end, also where the handle knows no partition", async () => {
    const { client, cluster, rides } = await started(1, 3);
    await rides.offsets();
    await client.logs.extend("rides", 3, { confirmMovedKeys: true });
    const producer = client.log("rides@2").producer();
    await cluster.caughtUp();

    for (const log of [rides, client.log("rides"), rides]) {
      await producer.append("old");
      const tail = log.tail({ codec, from: "end", timeoutMs: 5000 });
      await producer.append("new");
      expect(await take(tail, 1)).toEqual(["new"]);
    }
  });

  it("reads a new partition from its start", async () => {
    const { append, client, rides } = await started(1);
    await append(0, "old");
    const running = take(rides.tail({ codec, from: "end" }), 2);
    const waiting = client.log("rides").tail({ codec, from: { last: 1 } });
    await append(0, "a");
    await client.logs.extend("rides", 2, { confirmMovedKeys: true });
    await append(1, "b");

    expect(await running).toEqual(["a", "b"]);
    expect(await take(waiting, 3)).toEqual(["old", "a", "b"]);
  });

  it("needs a partition for an offset", async () => {
    const { rides } = await started();
    for (const options of [{ from: 1 }, { to: 1 }, { to: 0 }]) {
      await expect(take(rides.tail({ codec, ...options }))).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        hint: expect.stringMatching("rides@0 to rides@2"),
      });
    }
  });

  it.each([0, 1])("delivers the others while partition %i is broken", async (broken) => {
    const { append, cluster, rides } = await started();
    await append(broken, "late");
    await append(2, "a");
    using report = vi.spyOn(usageChecks, "report").mockReturnValue();
    using fault = breakPartition("rides", broken);

    const part: string[] = [];
    const bounded = take(rides.tail({ codec, to: "end" }), Infinity, part);
    await expect(bounded).rejects.toMatchObject({ code: "UNAVAILABLE" });
    expect(part).toEqual(["a"]);
    await expect(take(rides.tail({ codec, key: "k" }))).rejects.toThrow("is broken");

    const fromEnd = take(rides.tail({ codec, from: "end" }), 1);
    const all = take(rides.tail({ codec }), 4);
    const sinceMs = cluster.nowMs;
    await append(2, "b");
    expect(await fromEnd).toEqual(["b"]);
    expect(cluster.nowMs - sinceMs).toBeLessThan(1000);

    await cluster.sleep(70_000);
    await append(2, "c");
    await cluster.sleep(100);
    fault.mockRestore();
    expect(await all).toEqual(["a", "b", "c", "late"]);
    expect(report.mock.calls[0]?.[2]()).toContain("keeps trying this one: log rides");
  });

  it("fails if it cannot find the end of a partition, because a later end would skip", async () => {
    const { append, cluster, rides } = await started();
    using fault = breakPartition("rides", 1);
    const reading = take(rides.tail({ codec, from: "end" }), 1).catch((error: unknown) => error);
    await cluster.sleep(70_000);
    fault.mockRestore();
    await append(1, "first");
    await cluster.sleep(10_000);
    await append(1, "second");
    expect(await reading).toMatchObject({ code: "UNAVAILABLE" });
  });

  it.each([
    ["end", ["new"]],
    [{ last: 1 }, ["old 2", "new"]],
  ] as const)("begins at %j in all partitions in a loop after an outage", async (from, values) => {
    const { append, client, cluster } = await started();
    for (const partition of [0, 1, 2]) await append(partition, `old ${partition}`);
    using fault = vi.spyOn(LogBinding.prototype, "channel");
    fault.mockRejectedValue(new LogError("UNAVAILABLE", "no node answers"));
    const tail = client.log("rides").tail({ codec, from });
    await expect(take(tail)).rejects.toMatchObject({ code: "UNAVAILABLE" });
    fault.mockRestore();

    const reading = take(tail, values.length);
    await cluster.sleep(3000);
    await append(1, "new");
    expect(await reading).toEqual(values);
  });

  it("fails when no partition answers, and with the error of a callback", async () => {
    const { append, cluster, rides } = await started();
    await append(1, "no JSON");
    const error = new LogError("TIMEOUT", "of the program");
    const onUndecodable = () => Promise.reject(error);
    await expect(take(rides.tail({ codec: codecs.json(), onUndecodable }))).rejects.toBe(error);

    cluster.kill("n1");
    await expect(take(rides.tail({ codec }))).rejects.toMatchObject({ code: "UNAVAILABLE" });
  });

  it("ends at its signal, but fails if that comes before its end", async () => {
    const { append, rides } = await started();
    for (const partition of [0, 1, 2]) await append(partition, "a");
    const stopAtFirst = async (to?: "end") => {
      const stop = new AbortController();
      for await (const _ of rides.tail({ to, signal: stop.signal })) stop.abort();
    };
    await stopAtFirst();
    await expect(stopAtFirst("end")).rejects.toMatchObject({ code: "ABORTED" });
  });

  it("keeps few streams open while its loop is busy, and loses no record", async () => {
    const { append, cluster, rides } = await started(24);
    for (let at = 0; at < 48; at++) await append(at % 24, `${at}`);
    using streams = countStreams();

    const values = new Set<string | null>();
    let count = 0;
    for await (const { value } of rides.tail({ codec, maxBytes: 1, to: "end" })) {
      await cluster.sleep(100);
      if (count++ === 0) expect(streams.open).toBe(16);
      values.add(value);
    }
    expect([count, values.size, streams.open]).toEqual([48, 48, 0]);
  });

  it("unpacks only the large batches that fit into its budget, unless it merges them", async () => {
    const { client, cluster, rides } = await started();
    const batch = Array.from({ length: 30_000 }, () => "");
    for (const at of [0, 1, 2]) await client.log(`rides@${at}`).producer().appendBatch(batch);
    let decoded = 0;
    const counting = { ...codec, decode: () => String(++decoded) };

    const decodedAtEach: number[] = [];
    for await (const _ of rides.tail({ codec: counting, to: "end" }).batches()) {
      await cluster.sleep(5000);
      decodedAtEach.push(decoded);
    }
    expect(decodedAtEach).toEqual([30_000, 60_000, 90_000]);
    expect(await take(rides.tail({ codec, from: { last: 90_000 } }), 1)).toEqual([""]);
  });
});

/** Counts the `Tail` calls that the client has neither cancelled nor left. */
function countStreams() {
  const { channel } = LogBinding.prototype as { channel: LogBinding["channel"] };
  const spy = vi.spyOn(LogBinding.prototype, "channel");
  const signals = new Set<AbortSignal>();
  spy.mockImplementation(async function (this: LogBinding, ...args) {
    const real = await channel.apply(this, args);
    const serverStream: Channel["serverStream"] = async function* (name, request, signal) {
      signals.add(signal);
      try {
        yield* real.serverStream(name, request, signal);
      } finally {
        signals.delete(signal);
      }
    };
    return { unary: real.unary.bind(real), duplex: real.duplex.bind(real), serverStream };
  });
  return {
    get open() {
      return [...signals].filter(({ aborted }) => !aborted).length;
    },
    [Symbol.dispose]: () => spy.mockRestore(),
  };
}
