import { describe, expect, it, onTestFinished } from "vitest";
import type { Client } from "../../src/index.ts";
import { createTestCluster } from "../../src/testing/index.ts";

const DONE = { done: true, value: undefined };
const LEFT = new Error("the visitor has left");

const ENDLESS: Record<string, (client: Client) => AsyncIterable<unknown>> = {
  tail: (client) => client.tail(),
  "tail.batches": (client) => client.tail({ key: "a" }).batches(),
  watch: (client) => client.view().watch({ from: 0 }),
  group: (client) => client.group("g", { autoCommit: true }),
  "group.batches": (client) => client.group("g", { autoCommit: true }).batches(),
};
const ALL: typeof ENDLESS = { ...ENDLESS, entries: (client) => client.view().entries() };

const iteratorOf = <T>(source: AsyncIterable<T>) =>
  source[Symbol.asyncIterator]() as AsyncGenerator<T, void>;

describe.each(["return", "throw"])("An iterator's %s()", (method) => {
  async function start() {
    const cluster = await createTestCluster(1, { seed: 1, settings: { cleanupPolicy: "compact" } });
    onTestFinished(() => cluster.close());
    const client = await cluster.connect();
    await cluster.append({ key: "a", value: "1" });

    /** Ends the iterator, and expects that this takes no simulated time. */
    const end = async (iterator: AsyncGenerator<unknown, void>) => {
      const { nowMs } = cluster;
      const ending = method === "return" ? iterator.return() : iterator.throw(LEFT);
      const outcome = await ending.catch((thrown: unknown) => thrown);
      expect(outcome).toEqual(method === "return" ? DONE : LEFT);
      expect(cluster.nowMs).toBe(nowMs);
    };
    /** Ends the iterator while `next` waits, and returns the result of that call. */
    const interrupt = async (iterator: AsyncGenerator<unknown, void>) => {
      const [next] = await Promise.all([
        iterator.next(),
        cluster.sleep(200).then(() => end(iterator)),
      ]);
      return next;
    };
    return { client, cluster, end, interrupt };
  }

  it.each(Object.entries(ENDLESS))("ends %s while it waits for a record", async (_, open) => {
    const { client, interrupt } = await start();
    const iterator = iteratorOf(open(client));
    await iterator.next();
    expect(await interrupt(iterator)).toEqual(DONE);
  });

  it.each(Object.entries(ALL))("ends %s while no node answers", async (_, open) => {
    const { client, cluster, interrupt } = await start();
    cluster.pause("n1");
    expect(await interrupt(iteratorOf(open(client)))).toEqual(DONE);
  });

  it.each(Object.entries(ALL))("ends %s between two records", async (_, open) => {
    const { client, end } = await start();
    const iterator = iteratorOf(open(client));
    await iterator.next();
    await end(iterator);
    expect(await iterator.next()).toEqual(DONE);
  });

  it("ends the loop of a member that waits for its turn", async () => {
    const { client, interrupt } = await start();
    await iteratorOf(client.group("g", { autoCommit: true })).next();
    expect(await interrupt(iteratorOf(client.group("g", { autoCommit: true })))).toEqual(DONE);
  });

  it.each(["tail", "group"])("leaves other loops over the same %s alone", async (kind) => {
    const { client, cluster, end, interrupt } = await start();
    const source = ALL[kind]!(client);
    const first = iteratorOf(source);
    await first.next();
    await interrupt(first);

    const next = iteratorOf(source).next();
    await end(first);
    await cluster.append({ key: "a", value: "2" });
    expect(await next).toMatchObject({ value: { offset: 1 } });
  });
});
