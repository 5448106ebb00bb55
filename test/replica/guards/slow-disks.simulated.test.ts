import { describe, expect, it } from "vitest";
import { slowDisk } from "../../client/fault-rig.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

async function slowCluster(nodes: number, syncMs: number) {
  const cluster = await SmallCluster.started(1, {}, { nodes, segmentBytes: 1 << 20 });
  const { simulation } = cluster;
  await simulation.runFor(1000);
  const repairs = simulation.hosts.map((host) => slowDisk(syncMs)(simulation, host));
  await cluster.fill(4);
  const terms = () => cluster.openLogs.map((log) => log.status().raft?.currentTerm);
  return { cluster, simulation, repairs, terms };
}

describe("A cluster whose disks are all slow", () => {
  it.each([
    [1, 1200],
    [3, 1200],
    [3, 10_000],
  ])("keeps the leader of %i nodes if a sync takes %i ms", async (nodes, syncMs) => {
    const { terms } = await slowCluster(nodes, syncMs);
    expect(new Set(terms())).toEqual(new Set([1]));
  });

  it("reports the disks until they are fast again", async () => {
    const { cluster, repairs } = await slowCluster(3, 1200);
    const kinds = () => cluster.openLogs.flatMap((log) => log.problems().map(({ kind }) => kind));
    expect(kinds()).toEqual(["syncsSlow", "syncsSlow", "syncsSlow"]);
    for (const repair of repairs) repair();
    await cluster.fill(4);
    await cluster.agreed();
    expect(kinds()).toEqual([]);
  });

  it("ends no segment for its age before that segment is on disk", async () => {
    const cluster = await SmallCluster.started(1, { segmentMs: 1000 }, { segmentBytes: 1 << 20 });
    const { simulation } = cluster;
    await cluster.fill(1);
    await simulation.runFor(1100);
    for (const host of simulation.hosts) slowDisk(2000)(simulation, host);

    const log = await cluster.leadingLog();
    const fromMs = simulation.time.nowMs;
    const appends = [];
    for (let count = 0; count < 6; count++) {
      appends.push(cluster.propose(log, "k", "v"));
      await simulation.runFor(1100);
    }
    await cluster.result(Promise.all(appends));

    // One roll takes seven syncs, and each of these appends could start one.
    expect(simulation.time.nowMs - fromMs).toBeLessThan(2 * 7 * 2000);
  });

  it("replaces a killed leader in one term", async () => {
    const { cluster, simulation, terms } = await slowCluster(3, 3000);
    simulation.kill(cluster.host((await cluster.leader()).nodeId));
    await cluster.fill(2);
    expect(terms()).toEqual([2, 2]);
  });

  it("replaces a leader whose disk then hangs", async () => {
    const { cluster } = await slowCluster(3, 1200);
    const { nodeId } = await cluster.leader();
    const { disk } = cluster.host(nodeId);
    disk.clearFaults();
    disk.fault({ operation: "sync", effect: "hang", times: Infinity });
    await cluster.fill(15);
    expect((await cluster.leader()).nodeId).not.toBe(nodeId);
  });

  it("transfers the leadership on request", async () => {
    const { cluster } = await slowCluster(3, 1200);
    const { nodeId } = await cluster.follower();
    const { transfer } = (await cluster.leadingLog()).replica();
    expect(await cluster.result(transfer.request(nodeId))).toEqual({ leaderId: nodeId, term: 2 });
  });
});
