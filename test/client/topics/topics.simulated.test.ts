import { describe, expect } from "vitest";
import type { Log } from "../../../src/client/index.ts";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { codecs } from "../../../src/index.ts";
import { alsoOnOpen, createTestCluster } from "../../support/also-on-open.ts";
import { keysOf } from "./producer-rig.ts";

const it = alsoOnOpen();

const ALL = ["people@0", "people@1", "people@2"];

async function started(partitions = 3, nodes = 1, keyRouting: "hash" | "any" = "hash") {
  const cluster = await createTestCluster(nodes, { seed: 1 });
  const client = await cluster.connect();
  const people = await client.logs.create(
    "people",
    { cleanupPolicy: "compact", keyRouting },
    { partitions },
  );
  const viewOf = (log: string) => client.log(log).view({ codec: codecs.text });
  const valuesIn = async (log: string) => (await cluster.read({ log })).map(({ value }) => value);
  return { cluster, client, people, viewOf, valuesIn };
}

describe("The handle of a topic", () => {
  it("compacts deleted values away in all partitions, and its first alone does not", async () => {
    const { client, cluster, people, valuesIn, viewOf } = await started(3, 3);
    const view = viewOf("people");
    for (const key of keysOf(30)) await view.put(key, "secret");
    for (const key of keysOf(30)) await view.del(key);
    const readable = async () => {
      await cluster.sleep(3000);
      return (await Promise.all(ALL.map(valuesIn))).flat().filter((one) => one === "secret").length;
    };
    expect(await client.log("people@0").admin.triggerSnapshot()).not.toHaveProperty("partitions");
    expect(await readable()).toBe(keysOf(30).filter((key) => partitionForKey(key, 3) > 0).length);
    const { partitions } = await people.admin.triggerSnapshot();
    expect(partitions?.map(({ log }) => log)).toEqual(ALL);
    expect(await readable()).toBe(0);
  });

  it("finishes its deletions before the client closes", async () => {
    const { client, cluster, people, viewOf } = await started(2);
    await viewOf("people").put("u7", "secret");
    await Promise.all([people.view().del("u7"), client.close()]);
    expect(await (await cluster.connect()).log("people").view().get("u7")).toBeUndefined();
  });

  const first = (loop: AsyncIterable<unknown>) => loop[Symbol.asyncIterator]().next();
  const READS: readonly ((log: Log) => Promise<unknown>)[] = [
    (log) => log.read(0),
    (log) => log.read("end", 1, { backward: true }),
    (log) => first(log.tail({ from: 0 })),
    (log) => first(log.view().watch({ from: 0, to: 1 })),
  ];
  const REFUSAL = { code: "INVALID_ARGUMENT", hint: expect.stringMatching("people@0 to people@2") };

  it("refuses each way to read, which the names of logs.list() allow", async () => {
    const { client, viewOf } = await started(3, 1, "any");
    await client.logs.create("single");
    const names = (await client.logs.list()).map(({ name }) => name);
    expect(names).toEqual(["default", ...ALL, "single"]);
    await viewOf("people@0").put("k", "v");

    for (const read of READS) {
      await expect(read(client.log("people"))).rejects.toMatchObject(REFUSAL);
    }
    expect((await client.log("people@0").admin.names()).groups).toEqual([]);

    for (const read of READS) await read(client.log("people@0"));
    for (const name of names) await client.log(name).read(0);
  });

  it("refuses its readers once partitions are added", async () => {
    const { client, cluster, viewOf } = await started(1, 1, "any");
    await viewOf("people").put("k", "v");
    const handles = READS.map(() => client.log("people"));
    for (const [at, read] of READS.entries()) await read(handles[at] as Log);
    const following = first(client.log("people").tail({ from: 1 })).catch(
      (error: unknown) => error,
    );

    await client.logs.extend("people", 3, { confirmMovedKeys: true });
    await cluster.caughtUp();
    await viewOf("people@0").put("k", "w");

    expect(await following).toMatchObject(REFUSAL);
    for (const [at, read] of READS.entries()) {
      await expect(read(handles[at] as Log), read.toString()).rejects.toMatchObject(REFUSAL);
    }
  });

  it("refuses a trim, also on a handle that has not heard of the partitions", async () => {
    const { client, people, valuesIn, viewOf } = await started(1, 1, "any");
    await viewOf("people").put("k", "v");
    await client.logs.extend("people", 3, { confirmMovedKeys: true });
    await expect(people.admin.trim(1)).rejects.toMatchObject(REFUSAL);
    expect(await valuesIn("people@0")).toEqual(["v"]);
    await client.log("people@0").admin.trim(1);
  });

  it("is the only name by which the topic is changed or deleted", async () => {
    const { client } = await started(2);
    const { admin } = client.log("people@0");
    await expect(admin.changeSettings({ segmentMs: 60_000 })).rejects.toThrow("of its own");
    await expect(client.logs.delete("people@0")).rejects.toThrow("alone");
    await expect(client.logs.create("other@0")).rejects.toThrow("alone");
    for (const name of ["@0", "people@00", "people@1@0"]) {
      expect(() => client.log(name)).toThrow("not a valid log name");
    }
  });
});
