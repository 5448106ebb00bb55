import { describe, expect, it } from "vitest";
import { codecs, type Log, type LogError } from "../../../src/index.ts";
import { startRig } from "../queues/queue-rig.ts";

const COMPACT = {
  cleanupPolicy: "compact",
  minCleanableDirtyRatio: 0,
  snapshotMaxIntervalMs: 1000,
  deleteRetentionMs: 1000,
} as const;
const DEADLINE = { maxCompactionLagMs: 10_000 };

/** Reads and commits `count` records of `orders` as a new member of the group that `log` stores. */
async function read(log: Log, count: number): Promise<string[]> {
  await using group = log.group("copy", {
    source: "orders",
    codec: codecs.text,
    autoCommit: false,
  });
  const seen: string[] = [];
  for await (const record of group) {
    seen.push(`${String(record.key)}=${record.value}`);
    await group.commit(record);
    if (seen.length === count) break;
  }
  return seen;
}

/** Returns a cluster whose compacted log `orders` has the keys `a` and `b`. */
async function withKeys(nodes = 1) {
  const rig = await startRig({ nodes });
  const { cluster, order, orders } = rig;
  await orders.admin.changeSettings(COMPACT);
  await order([
    { key: "a", value: "1" },
    { key: "b", value: "2" },
  ]);

  return {
    ...rig,
    deleteA: () => order([{ key: "a", value: null }]),
    /** Adds records until a tombstone is old enough, and several compactions have seen it. */
    compactOften: async () => {
      for (const value of ["3", "4", "5"]) {
        await order([{ key: "c", value }]);
        await cluster.sleep(15_000);
      }
    },
  };
}

describe("A tombstone", () => {
  it.each(["orders", "bills"])("waits for a group that the log %s stores", async (name) => {
    const { client, cluster, compactOften, deleteA, orders, values } = await withKeys(3);
    await read(client.log(name), 2);
    await deleteA();
    await compactOften();
    await orders.admin.triggerSnapshot();
    for (const node of cluster.nodes) cluster.kill(node);
    for (const node of cluster.nodes) await cluster.restart(node);
    await compactOften();

    expect(await read(client.log(name), 2)).toEqual(["a=null", "c=5"]);

    await compactOften();
    expect(await values("orders")).toEqual(["2", "5"]);
  });

  it("goes at the next snapshot trigger when its group is deleted", async () => {
    const { bills, compactOften, deleteA, orders, values } = await withKeys();
    await read(bills, 2);
    await deleteA();
    await orders.admin.triggerSnapshot();
    await compactOften();
    await orders.admin.changeSettings({ deleteRetentionMs: 0 }, { confirmDeletion: true });
    await orders.admin.triggerSnapshot();
    expect(await values("orders")).toEqual(["2", "null", "5"]);

    await bills.admin.forgetName("group", "copy");
    await orders.admin.triggerSnapshot();

    expect(await values("orders")).toEqual(["2", "5"]);
  });
});

describe("A group whose tombstone a deadline has forced out", () => {
  it.each([
    ["start", ["b=2", "c=5"]],
    [{ offset: 2 }, ["c=5"]],
  ] as const)("fails until it is set to %j", async (to, expected) => {
    const { client, compactOften, deleteA, orders } = await withKeys();
    await orders.admin.changeSettings(DEADLINE);
    await read(client, 2);
    await deleteA();
    await compactOften();

    for (const _ of ["first", "second"]) {
      expect(await read(client, 1).catch((error: LogError) => error)).toMatchObject({
        code: "OFFSET_TRIMMED",
        message: expect.stringContaining("the group copy at offset 2 may miss a deletion"),
        hint: expect.stringContaining("`balsa group seek copy --to start --log default`"),
      });
    }

    await client.admin.seekGroup("copy", to, { source: "orders" });
    const seen: string[] = [];
    for (const _ of expected) seen.push(...(await read(client, 1)));
    expect(seen).toEqual(expected);
  });
});

describe("A program whose own position is before a dropped tombstone", () => {
  it("fails at every start, until it begins again without a position", async () => {
    const { client, cluster, compactOften, deleteA } = await withKeys();
    await read(client, 2);
    await deleteA();
    await read(client, 1);
    await compactOften();
    const group = client.group("copy", { source: "orders" });
    const position = () => ({ logId: group.logId ?? "", offset: 2 });

    for (const _ of ["first", "second"]) {
      const working = group.work(() => Promise.reject(new Error("delivered")), { position });
      const hint = expect.stringContaining("again by deleting its stored position");
      await expect(working).rejects.toMatchObject({ code: "OFFSET_TRIMMED", hint });
    }

    const keys: unknown[] = [];
    void group.work(({ key }) => void keys.push(key), { position: () => undefined });
    await cluster.until(() => keys.length === 2);
    expect(keys).toEqual(["b", "c"]);
  });
});

describe("A group that begins after tombstones were dropped", () => {
  it("continues with a new member", async () => {
    const { bills, compactOften, deleteA, values } = await withKeys();
    await deleteA();
    await compactOften();
    expect(await values("orders")).toEqual(["2", "5"]);

    // The first member stops before the offset of the tombstone.
    expect([...(await read(bills, 1)), ...(await read(bills, 1))]).toEqual(["b=2", "c=5"]);
  });

  it("may be moved back before a tombstone that it has read", async () => {
    const { bills, compactOften, deleteA } = await withKeys();
    await read(bills, 2);
    await deleteA();
    await read(bills, 1);
    await compactOften();

    await using group = bills.group("copy", { source: "orders", autoCommit: false });
    await group.seek({ offset: 1 });
    for await (const record of group) {
      await group.commit(record);
      break;
    }
    await group.close();

    expect(await read(bills, 1)).toEqual(["c=5"]);
  });
});
