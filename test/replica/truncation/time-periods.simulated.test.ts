import { describe, expect, it } from "vitest";
import type { LogApi } from "../../../src/node/node-api.ts";
import type { LogNode } from "../../../src/node/node.ts";
import type { LogSettings } from "../../../src/statemachine/settings.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const DAY_MS = 86_400_000;

/** Starts a cluster all of whose clocks are 30 days ahead. */
function startAhead(seed: number, settings: Partial<LogSettings>): Promise<SmallCluster> {
  const cluster = new SmallCluster(seed, settings);
  for (const host of cluster.simulation.hosts) host.wallSkewMs = 30 * DAY_MS;
  return cluster.start();
}

function correct(cluster: SmallCluster): void {
  for (const host of cluster.simulation.hosts) host.wallSkewMs = 0;
}

/** Moves all wall clocks forward, as the sleep of a laptop does. */
function jump(cluster: SmallCluster, ms: number): void {
  for (const host of cluster.simulation.hosts) host.wallSkewMs += ms;
}

function restartAll(cluster: SmallCluster): void {
  cluster.stop();
  cluster.startHosts();
}

/** Returns for how many seconds a new record stays, if `disturb` is called at an interval. */
async function lifetime(
  cluster: SmallCluster,
  everyMs: number,
  disturb: (round: number) => unknown,
): Promise<number> {
  const { simulation } = cluster;
  await cluster.append("key", "value");
  const sinceMs = simulation.time.nowMs;
  const isGone = () => cluster.starts.includes(1);
  for (let round = 0; round < 8 && !(await simulation.runUntil(isGone, everyMs)); round++) {
    await disturb(round);
  }
  return Math.round((simulation.time.nowMs - sinceMs) / 1000);
}

async function stampOf(cluster: SmallCluster, offset: number): Promise<number> {
  const node = await cluster.leader();
  return (await cluster.result(node.defaultLog.replica().reader.locate(offset as never))).timestamp;
}

async function offsetAt(cluster: SmallCluster, node: LogNode, timestamp: number): Promise<number> {
  return cluster.result(node.defaultLog.replica().reader.offsetAtTime(timestamp));
}

function periods(cluster: SmallCluster): number {
  const started = cluster.traced("period.started");
  return new Set(started.map(({ facts }) => facts["index"])).size;
}

function todayIn(cluster: SmallCluster): number {
  return cluster.simulation.time.clock(() => 0).wallMs();
}

describe("a log whose clocks were 30 days ahead", () => {
  it("has correct, searchable timestamps soon after the clocks are corrected", async () => {
    const cluster = await startAhead(21, {});
    await cluster.append("ahead", "0");
    expect((await stampOf(cluster, 0)) - todayIn(cluster)).toBeGreaterThan(29 * DAY_MS);
    correct(cluster);
    await cluster.simulation.runFor(20);
    await cluster.append("not yet", "1");
    await cluster.until("a period starts", () => periods(cluster) === 1, 15_000);
    const since = todayIn(cluster);
    await cluster.simulation.runFor(1000);
    await cluster.append("right", "2");
    expect(Math.abs((await stampOf(cluster, 2)) - todayIn(cluster))).toBeLessThan(1000);
    await cluster.agreed();
    for (const node of cluster.nodes) {
      expect(await offsetAt(cluster, node, since)).toBe(2);
      expect(await offsetAt(cluster, node, todayIn(cluster) + 1000)).toBe(3);
      expect(await offsetAt(cluster, node, (await stampOf(cluster, 1)) - 5)).toBe(1);
      expect(await offsetAt(cluster, node, 0)).toBe(0);
    }
  });

  it("counts the age of records from the correction, even after all nodes restart", async () => {
    const cluster = await startAhead(22, { retentionMs: 40_000, segmentMs: 5000 });
    await cluster.fill(12);
    cluster.stop();
    correct(cluster);
    cluster.startHosts();
    await cluster.until("a period starts", () => periods(cluster) === 1, 30_000);
    await cluster.simulation.runFor(25_000);
    expect(cluster.starts).toEqual([0, 0, 0]);
    cluster.stop();
    cluster.startHosts();
    await cluster.leader();
    await cluster.until(
      "all are gone",
      () => cluster.starts.every((start) => start === 12),
      20_000,
    );
    expect(periods(cluster)).toBe(1);
  });

  it("is compacted into files of one period each, and can still be searched by time", async () => {
    const cluster = await startAhead(23, {
      cleanupPolicy: "compact",
      snapshotMaxIntervalMs: 2000,
      minCleanableDirtyRatio: 0,
    });
    await cluster.fill(12, 100);

    correct(cluster);
    await cluster.until("a period starts", () => periods(cluster) === 1, 15_000);
    const since = todayIn(cluster);
    await cluster.simulation.runFor(1000);
    await cluster.fill(24, 10);

    const compactedAll = (node: LogNode) =>
      (node.defaultLog.status().segments[0]?.baseOffset ?? 0) > 20 &&
      node.defaultLog.replica().maintenance.snapshots().index > 0;
    await cluster.until("all have compacted", () => cluster.nodes.every(compactedAll));

    for (const node of cluster.nodes) {
      const files = node.defaultLog
        .replica()
        .maintenance.retentionStatus()
        .map(({ segment }) => segment);
      expect(files.every((file) => file.firstTimestamp <= file.lastTimestamp)).toBe(true);
      expect(await offsetAt(cluster, node, since)).toBeGreaterThanOrEqual(12);
    }
  });

  it("refuses a watch that would miss a deletion stamped before its first record", async () => {
    const cluster = await startAhead(24, {
      cleanupPolicy: "compact",
      deleteRetentionMs: 0,
      snapshotMaxIntervalMs: 2000,
      minCleanableDirtyRatio: 0,
    });
    await cluster.append("deleted", "0");
    correct(cluster);
    await cluster.until("a period starts", () => periods(cluster) === 1, 15_000);
    await cluster.simulation.runFor(1000);
    const since = todayIn(cluster);
    await cluster.append("deleted", undefined);
    await cluster.fill(24);
    await cluster.simulation.runFor(20_000);

    const { reader } = (await cluster.leader()).defaultLog.replica();
    const watchFrom = async (time: number) =>
      reader.requireDeletions(time, await reader.offsetAtTime(time));
    await expect(cluster.result(watchFrom(since))).rejects.toMatchObject({
      code: "OFFSET_TRIMMED",
    });
    await expect(cluster.result(watchFrom(since - DAY_MS))).resolves.toBeUndefined();
  });
});

describe.for([1, 3])("a cluster of %i that starts with correct clocks", (nodes) => {
  const create = () => new SmallCluster(27, { retentionMs: 100_000 }, { nodes });

  /** Restarts all nodes with clocks that are `ms` later, and appends as early as possible. */
  async function restartLater(cluster: SmallCluster, ms: number): Promise<void> {
    cluster.stop();
    jump(cluster, ms);
    cluster.startHosts();
    const leading = () => cluster.openLogs.find((log) => log.status().raft?.role === "leader");
    await cluster.until("a node is elected", () => leading() !== undefined);
    await cluster.result(cluster.propose(leading() as LogApi, "key", "first"));
  }

  async function expectKeptForRetention(cluster: SmallCluster): Promise<void> {
    expect(Math.abs((await stampOf(cluster, 12)) - todayIn(cluster))).toBeLessThan(5000);
    await cluster.simulation.runFor(80_000);
    expect(Math.max(...cluster.starts)).toBe(0);
    await cluster.until("all are gone", () => cluster.starts.includes(13), 40_000);
  }

  it("does not count the gap as age if the previous run was in 1970", async () => {
    const cluster = create();
    const behindMs = todayIn(cluster) - 5000;
    jump(cluster, -behindMs);
    await (await cluster.start()).fill(12);
    await restartLater(cluster, behindMs);
    await expectKeptForRetention(cluster);
  });

  it("does not count the gap as age if the log has seen the time before", async () => {
    const cluster = await create().start();
    await cluster.fill(12);
    jump(cluster, -30 * DAY_MS);
    await cluster.until("a period starts", () => periods(cluster) === 1, 15_000);
    await restartLater(cluster, 30 * DAY_MS);
    await expectKeptForRetention(cluster);
  });

  it("counts a downtime of a year as age", async () => {
    const cluster = create();
    jump(cluster, -365 * DAY_MS);
    await (await cluster.start()).fill(12);
    await restartLater(cluster, 365 * DAY_MS);
    await cluster.until("old records go", () => Math.max(...cluster.starts) > 0, 15_000);
    expect(periods(cluster)).toBe(0);
  });
});

describe("a record of a quiet log with retention.ms=100s", () => {
  type Disturb = (cluster: SmallCluster, round: number) => unknown;
  const elect: Disturb = async (cluster) => {
    const host = cluster.host((await cluster.leader()).nodeId);
    cluster.simulation.kill(host);
    await cluster.leader();
    await cluster.restarted(host);
  };
  const sleepOrRestart: Disturb = (cluster, round) =>
    round % 2 === 0 ? jump(cluster, DAY_MS) : restartAll(cluster);
  const restartAhead: Disturb = (cluster, round) => {
    if (round > 0) return;
    jump(cluster, DAY_MS);
    restartAll(cluster);
  };

  it.for<[string, number, number, Disturb]>([
    ["nothing happens", 103, 70_000, () => undefined],
    ["the leader changes", 103, 70_000, elect],
    ["the machine sleeps", 103, 38_000, (cluster) => jump(cluster, DAY_MS)],
    ["the machine sleeps and restarts in turns", 170, 30_000, sleepOrRestart],
    ["all nodes restart with clocks a day ahead", 125, 20_000, restartAhead],
  ])("stays for 100 s if %s, and goes within %i s", async ([, limit, everyMs, disturb]) => {
    const cluster = await startAhead(24, { retentionMs: 100_000 });
    const seconds = await lifetime(cluster, everyMs, (round) => disturb(cluster, round));
    expect(seconds).toBeGreaterThanOrEqual(100);
    expect(seconds).toBeLessThanOrEqual(limit);
  });

  it("keeps its age in a rolling restart after the clocks were set back", async () => {
    const cluster = await new SmallCluster(28, { retentionMs: 100_000, segmentMs: 5000 }).start();
    jump(cluster, -65_000);
    await cluster.until("a period starts", () => periods(cluster) === 1, 15_000);
    const seconds = await lifetime(cluster, 80_000, async (round) => {
      if (round > 0) return;
      const leader = cluster.host((await cluster.leader()).nodeId);
      for (const host of cluster.simulation.hosts.filter((one) => one !== leader)) {
        cluster.simulation.kill(host);
        await cluster.restarted(host);
        await cluster.simulation.runFor(1000);
      }
      await elect(cluster, round);
    });
    expect(seconds).toBeGreaterThanOrEqual(100);
    expect(seconds).toBeLessThanOrEqual(103);
    expect(periods(cluster)).toBe(1);
  });

  it("does not age by a jump that a stalled disk has yet to record", async () => {
    const cluster = new SmallCluster(26, { retentionMs: 100_000 }, { nodes: 1 });
    await cluster.restarted(cluster.host("n1"));
    await cluster.fill(24);
    jump(cluster, DAY_MS);
    await cluster.simulation.runFor(5000);
    const release = cluster.host("n1").disk.hold();
    await cluster.simulation.runFor(20_000);
    release();
    await cluster.simulation.runFor(5000);
    expect([periods(cluster), cluster.starts]).toEqual([1, [0]]);
    await cluster.until("all are gone", () => cluster.starts.includes(24), 75_000);
  });

  it("does not age by a jump that is compacted together with it", async () => {
    const cluster = await startAhead(25, {
      cleanupPolicy: "compact,delete",
      retentionMs: 100_000,
    });
    const seconds = await lifetime(cluster, 20_000, async (round) => {
      if (round === 0) jump(cluster, DAY_MS);
      if (round !== 1) return;
      const { maintenance } = (await cluster.leadingLog()).replica();
      await cluster.result(maintenance.roll(true));
      await cluster.result(maintenance.triggerSnapshot());
    });
    expect(seconds).toBeGreaterThanOrEqual(100);
    expect(seconds).toBeLessThanOrEqual(103);
  });
});
