import { describe, expect } from "vitest";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { codecs, type View } from "../../../src/index.ts";
import { alsoOnOpen, createTestCluster } from "../../support/also-on-open.ts";
import { breakPartition } from "../../support/broken-partition.ts";

const it = alsoOnOpen("keeps a key in");
const codec = codecs.text;

/** The partition of "k" among three. It is not the first. */
const HOME = partitionForKey("k", 3);

async function started(partitions = 3) {
  const cluster = await createTestCluster(1, { seed: 1 });
  const client = await cluster.connect();
  const people = await client.logs.create("people", { cleanupPolicy: "compact" }, { partitions });
  const viewOf = (partition: number) => client.log(`people@${partition}`).view({ codec });
  return { cluster, client, view: people.view({ codec }), viewOf };
}

async function listed(view: View<string>) {
  const entries = [];
  for await (const [key, value, , partition] of view.entries()) {
    entries.push([key, value, partition]);
  }
  return entries;
}

describe("The view of a topic", () => {
  it("keeps a key in the partition of its hash, which checks its conditions", async () => {
    const { view, viewOf } = await started();
    expect(await view.put("k", "a", { ifOffset: null })).toMatchObject({ partition: HOME });
    const failed = { code: "EXPECTATION_FAILED" };
    await expect(view.put("k", "b", { ifOffset: null })).rejects.toMatchObject(failed);
    await expect(view.put("k", "b", { expect: { nextOffset: 0 } })).rejects.toThrow("3 partitions");
    expect(await view.entry("k")).toEqual({ key: "k", value: "a", partition: HOME, offset: 0 });
    expect(await listed(view)).toEqual([["k", "a", HOME]]);

    expect(await view.del("k", { ifOffset: 0 })).toMatchObject({ partition: HOME, offset: 1 });
    expect([await viewOf(HOME).get("k"), await listed(view)]).toEqual([undefined, []]);
  });

  it.each([1, 3])("keeps the order of a key's writes in %i partitions", async (partitions) => {
    const { client, cluster } = await started(partitions);
    const view = client.log("people").view<Uint8Array>();
    const value = Buffer.from("0");
    const writes = [view.put("k", value), view.del("k"), view.put("k", value.fill("1"))];
    value.fill("2");
    await Promise.all([...writes, view.close()]);

    const values = (await cluster.read({ log: "people" })).map((record) => record.value);
    expect(values).toEqual(["0", null, "1"]);
  });

  it.each([1, 2, 3])("gives a copy that agrees with get, with the seed %i", async (seed) => {
    const cluster = await createTestCluster(1, { seed });
    const client = await cluster.connect();
    const people = await client.logs.create(
      "people",
      { cleanupPolicy: "compact" },
      { partitions: 2 },
    );
    const draw = (count: number) => Math.floor(cluster.random() * count);
    const write = async () => {
      for (let count = 0; count < 15; count++) {
        const record = { key: `k${draw(5)}`, value: draw(3) === 0 ? null : `${draw(1000)}` };
        await cluster.append(record, { log: "people" });
      }
    };

    await write();
    const view = people.view({ codec });
    const copy = new Map<string, string | null>();
    const writing = write();
    for await (const [key, value] of view.entries()) copy.set(key, value);
    await writing;
    await write();
    expect(view.position).toBeUndefined();
    for await (const { key, value } of view.watch({ to: "end" })) copy.set(key, value);

    for (let at = 0; at < 5; at++) {
      expect(copy.get(`k${at}`) ?? undefined).toBe(await view.get(`k${at}`));
    }
  });

  it("watches from ready or from its call, also in a new partition", async () => {
    const { client, view } = await started(1);
    const fromCall = view.watch()[Symbol.asyncIterator]();
    await view.ready();
    await client.logs.extend("people", 3);
    await view.put("k", "new");

    for (const changes of [fromCall, view.watch()[Symbol.asyncIterator]()]) {
      const change = { type: "put", key: "k", value: "new", partition: HOME, offset: 0 };
      expect((await changes.next()).value).toEqual(change);
      await changes.return?.();
    }
  });

  it("needs only the partition of a key, but all of them for a list", async () => {
    const { client } = await started();
    using _ = breakPartition("people", 0);
    const view = client.log("people").view({ codec });

    expect(await view.get("k")).toBeUndefined();
    const { offset } = await view.put("k", "a");
    expect(await view.get("k", { consistency: "local" })).toBe("a");
    await view.del("k", { ifOffset: offset });
    await expect(listed(view)).rejects.toMatchObject({ code: "UNAVAILABLE" });
  });
});
