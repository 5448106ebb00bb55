import { describe, expect, it } from "vitest";
import { isLeader } from "../../../src/testing/sim/cluster/host.ts";
import { gathered, putBack } from "../../backups/rescue/copied-directories.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const OTHERS = ["n2", "n3"];

/** Lets the logs of the running nodes begin after all entries that they have now. */
async function moveOn(cluster: SmallCluster): Promise<void> {
  await cluster.fill(30);
  const { index } = await cluster.append("k", "passed");
  await cluster.fill(40);
  const { maintenance } = (await cluster.leadingLog()).replica();
  await cluster.result(maintenance.triggerSnapshot());
  await cluster.until("all begin later", () =>
    cluster.openLogs.every((log) => (log.status().segments[0]?.firstIndex ?? 0) > index),
  );
}

async function compacted(): Promise<SmallCluster> {
  const cluster = await SmallCluster.started(5, { cleanupPolicy: "compact" });
  await moveOn(cluster);
  await cluster.simulation.runFor(3000);
  return cluster;
}

/** The others start later, so n1 asks them in vain at least once. */
async function startWithoutCheckpointsOnN1(cluster: SmallCluster): Promise<void> {
  const { disk } = cluster.host("n1");
  for (const path of disk.files().filter((one) => one.endsWith(".checkpoint"))) disk.remove(path);
  cluster.simulation.start(cluster.host("n1"));
  await cluster.simulation.runFor(1500);
  for (const nodeId of OTHERS) cluster.simulation.start(cluster.host(nodeId));
}

const hasHalted = (cluster: SmallCluster) => cluster.host("n1").halted !== undefined;

describe("a node that starts without a checkpoint, and gets none that fits", () => {
  it("does not delay the election of the others", async () => {
    const cluster = await compacted();
    cluster.simulation.kill(cluster.host("n1"));
    await moveOn(cluster);
    cluster.stop();

    await startWithoutCheckpointsOnN1(cluster);
    const fromMs = cluster.simulation.time.nowMs;
    await cluster.append("k", "next");
    expect(cluster.simulation.time.nowMs - fromMs).toBeLessThan(3000);

    await cluster.until("n1 halts", () => hasHalted(cluster));
    expect(cluster.host("n1").halted?.message).toContain("no checkpoint from there on is intact");
  });

  it("keeps old copies from electing a leader, also after it has halted", async () => {
    const cluster = await compacted();
    const others = OTHERS.map((nodeId) => cluster.host(nodeId));
    const copy = gathered(others);
    await moveOn(cluster);
    cluster.stop();
    for (const host of others) putBack(copy, host);

    await startWithoutCheckpointsOnN1(cluster);
    await cluster.until("n1 halts", () => hasHalted(cluster));
    await cluster.simulation.runFor(20_000);
    expect(others.filter(isLeader)).toHaveLength(0);
  });
});

describe("a node that gets its checkpoint late", () => {
  it("keeps old copies from electing a leader until it can campaign", async () => {
    const cluster = await compacted();
    const others = OTHERS.map((nodeId) => cluster.host(nodeId));
    const copy = gathered(others);
    const { index } = await cluster.append("k", "kept");
    const isSynced = () =>
      cluster.openLogs.every((log) => log.status().raft!.durableIndex >= index);
    await cluster.until("all have the record", isSynced);
    cluster.stop();
    for (const host of others) putBack(copy, host);

    const { disk } = cluster.host("n1");
    disk.fault({
      operation: "write",
      path: /checkpoint/,
      effect: "slow",
      delayMs: 15_000,
      times: 1,
    });
    await startWithoutCheckpointsOnN1(cluster);
    const records = await cluster.records(await cluster.leader());
    expect(records.map(({ value }) => value)).toContain("kept");
  });
});
