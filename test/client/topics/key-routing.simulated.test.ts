import { describe, expect, it } from "vitest";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { codecs, type Log, type TailOptions } from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";
import { COMPACTED, keyOf, startRouted } from "../../features/keys/routed-topics.ts";
import { breakPartition } from "../../support/broken-partition.ts";
import { keysOf } from "./producer-rig.ts";

const codec = codecs.text;

/** A key that is in partition 1 of two, and in partition 2 of three. */
const KEY = keysOf(50).find((key) => partitionForKey(key, 6) === 5) as string;

async function started(settings: object, partitions = 3) {
  const cluster = await createTestCluster(1, { seed: 1 });
  const client = await cluster.connect();
  const created = await client.logs.create("people", settings, { partitions });
  const append = (log: string, value: string | null) =>
    client.log(log).producer().append({ key: KEY, value });
  return { append, client, cluster, created };
}

const tailOf = (log: Log, options: TailOptions) => log.tail({ ...options, codec, key: KEY });

async function history(log: Log, options: TailOptions = {}) {
  const records = await Array.fromAsync(tailOf(log, { ...options, to: "end" }));
  return records.map(({ value }) => value);
}

describe.each([{ cleanupPolicy: "compact" }, { keyIndex: true }])("With %j", (settings) => {
  it("and key.routing=any, a call about a key's value must name the partition", async () => {
    const { append, client, cluster } = await started({ ...settings, keyRouting: "any" });
    await append("people@1", "stray");
    const people = client.log("people");
    const view = people.view({ codec });

    const calls = [
      () => view.get(KEY),
      () => view.get(KEY, { consistency: "local" }),
      () => view.ready(),
      () => view.put(KEY, "new"),
      () => view.del(KEY),
      () => Array.fromAsync(view.watch({ from: 0, to: "end" })),
      () => append("people", null),
      () => people.producer().append({ key: KEY, value: "new" }, { ifOffset: null }),
      () => people.producer({ name: "importer" }).append({ key: KEY, value: "new" }),
    ];
    if ("cleanupPolicy" in settings) calls.push(() => Array.fromAsync(view.entries()));
    const hint = expect.stringMatching(/people@0 to people@2; or .*move-a-topic/);
    for (const call of calls) {
      await expect(call(), String(call)).rejects.toMatchObject({ code: "INVALID_ARGUMENT", hint });
    }

    expect(await history(people)).toEqual(["stray"]);
    await client.log("people@1").view().del(KEY);
    expect(await client.log("people@1").view().get(KEY)).toBeUndefined();
    expect(await cluster.read({ log: "people" })).toHaveLength(2);
  });

  it("and key.routing=hash, a tail of one key needs only its partition", async () => {
    const { append, client, created } = await started(settings);
    await append("people", "a");
    await append("people", "b");
    using _ = breakPartition("people", 0);

    for (const open of [() => client.log("people"), () => created]) {
      expect(await history(open())).toEqual(["a", "b"]);
      expect(await history(open(), { from: { last: 1 } })).toEqual(["b"]);
      expect(await history(open(), { consistency: "local" })).toEqual(["a", "b"]);
    }
    for (const log of [client.log("people"), created]) {
      await using tail = tailOf(log, { from: "end" });
      const { offset } = await created.producer().append({ key: KEY, value: "later" });
      expect((await tail[Symbol.asyncIterator]().next()).value).toMatchObject({ offset });
    }
  });
});

describe("key.routing=any", () => {
  it.each([
    ["one partition", { cleanupPolicy: "compact" }, 1, KEY],
    ["a topic that looks no keys up", {}, 3, KEY],
    ["records without a key", { keyIndex: true }, 3, undefined],
  ])("changes nothing for %s", async (_, settings, partitions, key) => {
    const { client, cluster } = await started({ ...settings, keyRouting: "any" }, partitions);
    await client.log("people").producer().append({ key, value: "a" });
    expect(await cluster.read({ log: "people" })).toMatchObject([{ value: "a" }]);
  });

  it("ends a running watch, and widens the tails of one key", async () => {
    const { append, client, cluster } = await started({ keyIndex: true });
    await append("people", "home");
    const [idle, busy] = [client.log("people"), (await cluster.connect()).log("people")];
    await history(idle);
    const running = tailOf(busy, {})[Symbol.asyncIterator]();
    const changes = busy.view().watch({ from: 0 })[Symbol.asyncIterator]();
    await Promise.all([running.next(), changes.next()]);

    await client.log("people").admin.changeSettings({ keyRouting: "any" });
    await cluster.sleep(1000);
    await append("people@1", "stray");

    expect(await history(idle)).toEqual(["home", "stray"]);
    expect((await running.next()).value).toMatchObject({ value: "stray" });
    await expect(changes.next()).rejects.toThrow("may be in any partition");
    await running.return?.();
  });
});

describe("A handle from before an empty topic was extended", () => {
  const READS = {
    get: (log: Log) => log.view({ codec }).get(KEY),
    history: async (log: Log) => (await history(log)).join(),
    last: async (log: Log) => (await history(log, { from: { last: 1 } })).join(),
    watch: async (log: Log) =>
      (await Array.fromAsync(log.view({ codec }).watch({ from: 0, to: "end" })))[0]?.value,
  };

  it.each(Object.entries(READS))("finds the key's new partition for %s", async (_, read) => {
    const { client, cluster } = await started({ keyIndex: true }, 2);
    const old = client.log("people");
    await read(old);

    const other = await cluster.connect();
    await other.logs.extend("people", 3);
    await other.log("people").view({ codec }).put(KEY, "new");

    expect(await read(old)).toBe("new");
  });
});

describe("Before, during and after an upgrade from cluster version 15", () => {
  it("a view works if the keys are at home, and deletes no stray key in vain", async () => {
    const rig = await startRouted({ isOld: true });
    const { client, cluster, create, offer } = rig;
    const key = keyOf(2);
    for (const topic of ["home", "stray"]) await create(topic, COMPACTED);
    await offer("stray", 1, key);
    await rig.replaceNodes();

    const [home, stray] = ["home", "stray"].map((topic) => client.log(topic).view({ codec }));
    const useBoth = async (): Promise<void> => {
      await home.put(key, "value", { ifOffset: null });
      expect(await home.get(key)).toBe("value");
      await home.del(key);
      await expect(stray.get(key)).rejects.toThrow("may be in any partition");
      await expect(stray.del(key)).rejects.toThrow("may be in any partition");
    };
    await cluster.result(useBoth());

    let isUpgraded = false;
    const upgrade = client.admin.upgrade().finally(() => (isUpgraded = true));
    for (let last = false; !last; last = isUpgraded) await cluster.result(useBoth());
    await upgrade;
    await cluster.result(useBoth());
  });
});
