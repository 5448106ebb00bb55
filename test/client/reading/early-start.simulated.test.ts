import { describe, expect, it } from "vitest";
import { codecs, type Log } from "../../../src/index.ts";
import { paused, startFaultRig } from "../fault-rig.ts";
import { startRig } from "../queues/queue-rig.ts";

const codec = codecs.text;

async function firstOf(source: AsyncIterable<{ value: string | null }>): Promise<string | null> {
  for await (const { value } of source) return value;
  return null;
}

/** Makes a reader, and returns a function that reads its first value. */
type Reader = (log: Log) => () => Promise<string | null>;

function loopOver(source: AsyncIterable<{ value: string | null }>): ReturnType<Reader> {
  return () => firstOf(source);
}

function firstJob(log: Log): ReturnType<Reader> {
  const queue = log.queue("jobs", { from: "end", codec });
  return () => new Promise((resolve) => void queue.work(({ value }) => resolve(value)));
}

const READERS: readonly (readonly [name: string, reader: Reader, first: string])[] = [
  ["a tail", (log) => loopOver(log.tail({ from: "end", codec })), "new"],
  ["a tail of the last record", (log) => loopOver(log.tail({ from: { last: 1 }, codec })), "old"],
  ["a watch", (log) => loopOver(log.view({ codec }).watch()), "new"],
  [
    "a new group",
    (log) => loopOver(log.group("g", { from: "end", autoCommit: true, codec })),
    "new",
  ],
  ["a new queue", firstJob, "new"],
];

describe.each(READERS)("The start of %s", (_name, reader, first) => {
  it("is fixed by the call, also if the node that is asked is paused", async () => {
    const { cluster, caller } = await startFaultRig();
    // The client reads from n2, and appends at the leader n1.
    const client = await cluster.result(caller("n2", "n3", "n1").connect());
    const log = client.log("orders");
    const producer = client.log("orders").producer();
    await cluster.result(producer.append({ key: "k", value: "old" }));
    await cluster.result(log.offsets());

    const resume = paused(cluster.simulation, cluster.host("n2"));
    const read = reader(log);
    await cluster.result(producer.append({ key: "k", value: "new" }));
    resume();

    expect(await cluster.result(read())).toBe(first);
  });
});

describe("A search for the last records of a rare key", () => {
  const options = { from: { last: 1 }, keyPrefix: "rare", codec };

  it.each<[string, (log: Log) => AsyncIterable<{ value: string | null }>]>([
    ["tail", (log) => log.tail(options)],
    ["group", (log) => log.group("g", { ...options, autoCommit: true })],
  ])("by a %s delays appends only until the end is known", async (_name, readerOf) => {
    const { cluster, order, orders } = await startRig({ nodes: 1 });
    await order([{ key: "rare", value: "old" }]);
    for (let at = 0; at < 60; at++) await order(["x".repeat(300_000)]);

    const startMs = cluster.nowMs;
    await firstOf(orders.tail({ ...options, to: "end" }));
    const searchedMs = cluster.nowMs;
    const reader = readerOf(orders);
    await order([{ key: "rare", value: "new" }]);

    expect(cluster.nowMs - searchedMs).toBeLessThan((searchedMs - startMs) / 2);
    expect(await firstOf(reader)).toBe("old");
  });
});

describe("A tail from the end", () => {
  it("gets the result that a group of the same client appends", async () => {
    const { cluster, caller, orders } = await startFaultRig();
    await cluster.result(orders.producer().append({ key: "k", value: "order" }));
    const client = await cluster.result(caller("n2", "n3", "n1").connect());
    const group = client.group("g", { source: "orders", autoCommit: false });
    const { value: commit } = await cluster.result(group[Symbol.asyncIterator]().next());

    const resume = paused(cluster.simulation, cluster.host("n2"));
    const tail = client.tail({ from: "end", codec });
    await cluster.result(group.append(["bill"], { commit }));
    resume();

    expect(await cluster.result(firstOf(tail))).toBe("bill");
  });

  it("fails if a trim has deleted a record that came after the call", async () => {
    const { order, orders } = await startRig({ nodes: 1 });
    const tail = orders.tail({ from: "end", codec });
    await order(["missed"]);
    await order(["kept"]);
    await orders.admin.trim(1);

    await expect(firstOf(tail)).rejects.toMatchObject({ code: "OFFSET_TRIMMED" });
  });

  it("keeps the error of its start for the loop, and delays no append", async () => {
    const { client, order } = await startRig({ nodes: 1 });
    const tail = client.log("later").tail({ from: "end", codec });
    client.log("never").tail({ from: "end" });
    await order(["to another log"]);
    await expect(client.log("later").producer().append("a")).rejects.toThrow("later");

    await expect(firstOf(tail)).rejects.toMatchObject({ code: "LOG_NOT_FOUND" });
  });

  it("does not starve an append while new tails keep coming", async () => {
    const { order, orders } = await startRig();
    let isAppended = false;
    orders.tail({ from: "end" });
    const appending = order(["a"]).then(() => (isAppended = true));

    for (let tails = 0; tails < 1000; tails++) {
      if (isAppended) break;
      const asking = orders.offsets();
      orders.tail({ from: "end" });
      await asking;
    }

    expect(isAppended).toBe(true);
    await appending;
  });
});
