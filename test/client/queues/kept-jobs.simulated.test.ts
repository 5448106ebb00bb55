import { describe, expect, it } from "vitest";
import { GiveUp, type Log } from "../../../src/index.ts";
import { numbered, startRig } from "./queue-rig.ts";

const COMPACT = {
  cleanupPolicy: "compact",
  minCleanableDirtyRatio: 0,
  snapshotMaxIntervalMs: 1000,
  deleteRetentionMs: 0,
} as const;

/** Only `d` is the newest value of its key. */
const CHANGES = [
  { key: "k", value: "a" },
  { key: "k", value: "b" },
  { key: "j", value: "c" },
  { key: "k", value: "d" },
  { key: "j", value: null },
];

/** Returns a cluster whose queue exists, but has no worker. */
async function withIdleQueue(nodes = 1) {
  const rig = await startRig({ nodes });
  const worker = rig.start(() => undefined);
  await rig.cluster.until(async () => (await rig.bills.admin.queues()).length > 0);
  worker.crash();
  await rig.cluster.sleep(15_000);
  return rig;
}

async function holdOf({ admin }: Log): Promise<string | undefined> {
  const { segments } = await admin.segments();
  return segments.find(({ reason }) => reason === "unprocessed")?.explanation;
}

describe("A parked job", () => {
  it("outlasts retention.ms, is named as the cause, and expires once it is closed", async () => {
    const { bills, cluster, order, orders, runs, start } = await startRig({ nodes: 1 });
    await order(numbered(3));
    let isBroken = true;
    start(({ offset }) => (isBroken && offset === 1 ? new GiveUp("no") : undefined));
    await cluster.until(() => runs.length === 3);

    await orders.admin.changeSettings(
      { retentionMs: 1000, retentionBytes: 1 << 30 },
      { confirmDeletion: true },
    );
    await cluster.sleep(40_000);

    expect((await orders.offsets()).logStartOffset).toBe(0);
    expect(await holdOf(orders)).toBe(
      'the queue "billing" of the log bills has a parked job at offset 1',
    );

    isBroken = false;
    await bills.admin.retryJobs("billing", "parked");
    await cluster.until(async () => (await orders.offsets()).logStartOffset === 3);
    expect(runs.map(({ job }) => job.offset)).toEqual([0, 1, 2, 1]);
  });
});

describe("A queue on a compacted log", () => {
  it("runs all jobs that were added while it had no worker, and then frees them", async () => {
    const { cluster, order, orders, runs, start, values } = await withIdleQueue(3);
    await orders.admin.changeSettings(COMPACT, { confirmDeletion: true });
    await order(CHANGES);
    await cluster.sleep(30_000);

    expect(await holdOf(orders)).toContain('the queue "billing" of the log bills');

    start(() => undefined);
    await cluster.until(async () => (await values("orders")).length === 1);
    expect(runs.map(({ job }) => job.value)).toEqual(["a", "b", "c", "d", null]);
  });

  it("keeps its jobs if a snapshot had covered them before the log was compacted", async () => {
    const { cluster, order, orders, runs, start, values } = await withIdleQueue();
    await order(CHANGES);
    await orders.admin.triggerSnapshot();

    await orders.admin.changeSettings(COMPACT, { confirmDeletion: true });
    await cluster.sleep(10_000);
    start(() => undefined);

    await cluster.until(async () => (await values("orders")).length === 1);
    expect(runs).toHaveLength(CHANGES.length);
  });

  it("keeps such jobs while a restarted node has yet to read the queue's log", async () => {
    const { cluster, order, orders } = await withIdleQueue(3);
    await order(CHANGES);
    await orders.admin.triggerSnapshot();
    await orders.admin.changeSettings(COMPACT, { confirmDeletion: true });

    for (let round = 0; round < 3; round++) {
      for (const node of cluster.nodes) cluster.kill(node);
      for (const node of cluster.nodes) await cluster.restart(node);
      await cluster.sleep(10_000);
    }

    for (const node of cluster.nodes) {
      expect(await cluster.read({ log: "orders", node })).toHaveLength(CHANGES.length);
    }
  });

  it("delays the compaction of a snapshot trigger, and runs all jobs", async () => {
    const { cluster, order, orders, runs, start, values } = await withIdleQueue(3);
    await orders.admin.changeSettings({ cleanupPolicy: "compact", deleteRetentionMs: 0 });
    await order(CHANGES);

    const { cleanup } = await orders.admin.triggerSnapshot();
    expect(cleanup).toMatchObject({
      reason: "delayed",
      explanation: expect.stringContaining("waits for a job"),
    });

    start(() => undefined);
    await cluster.until(async () => (await values("orders")).length === 1);
    expect(runs).toHaveLength(CHANGES.length);
  });

  it("loses jobs to a new deadline for erasures only after a confirmation", async () => {
    const { bills, cluster, order, orders, start } = await withIdleQueue();
    await orders.admin.changeSettings(COMPACT);
    await order(CHANGES);
    const deadline = { maxCompactionLagMs: 10_000 };

    await expect(orders.admin.changeSettings(deadline)).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("jobs that have not run"),
      hint: expect.stringContaining("confirmDeletion: true"),
    });

    start(() => undefined);
    await cluster.until(async () => (await bills.admin.describeQueue("billing")).lag === 0);
    expect(await orders.admin.changeSettings(deadline)).toMatchObject(deadline);
  });

  it("does not delay an erasure", async () => {
    const { cluster, order, orders, values } = await withIdleQueue();
    await orders.admin.changeSettings(
      { ...COMPACT, maxCompactionLagMs: 10_000 },
      { confirmDeletion: true },
    );

    await order(CHANGES);
    await cluster.sleep(10_000);

    expect(await values("orders")).toEqual(["d"]);
  });
});
