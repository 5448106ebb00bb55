import { describe, expect, it } from "vitest";
import { CLUSTER_VERSION } from "../../../src/common/cluster-version.ts";
import { LogError } from "../../../src/common/errors.ts";
import { seededRandom } from "../../../src/common/platform.ts";
import { Rescue } from "../../../src/backups/rescue/rescue.ts";
import { upgrade } from "../../../src/service/upgrade.ts";
import type { SimHost } from "../../../src/testing/sim/cluster/host.ts";
import { byTier } from "../../support/seed.ts";
import { gathered, putBack } from "../../backups/rescue/copied-directories.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { logOn, withMutedLogs, withOldPeers } from "../../support/named-logs.ts";

const OLD_VERSION = 7;
const UPGRADED = {
  clusterVersion: CLUSTER_VERSION,
  topicsWithAnyRouting: [],
  unverifiedTopics: [],
};
const SEEDS = byTier([1], [1, 2, 3, 4, 5]);

/** Founds a cluster with three named logs at the old version, and restarts it with the new one. */
async function oldCluster(seed: number) {
  let isOld = true;
  const muted = new Set<string>();
  const cluster = await SmallCluster.started(
    seed,
    {},
    {
      deps: (_nodeId, deps) => withOldPeers(withMutedLogs(deps, muted), OLD_VERSION, () => isOld),
    },
  );
  const ids = [await cluster.create("a"), await cluster.create("b"), await cluster.create("c")];
  for (const id of ids) await cluster.appendTo(id, "old");
  isOld = false;
  for (const host of cluster.simulation.hosts) await restart(cluster, host);
  await cluster.simulation.runFor(3000);
  expect(versionsIn(cluster)).toEqual(Array.from({ length: 12 }, () => OLD_VERSION));
  return { cluster, ids, muted };
}

async function restart(cluster: SmallCluster, host: SimHost): Promise<void> {
  cluster.simulation.kill(host);
  await cluster.restarted(host);
}

/** Returns the applied version of every log on every running node. */
function versionsIn(cluster: SmallCluster) {
  const logs = cluster.nodes.flatMap((node) => node.logs());
  return logs.map((log) => log.recoveredReplica?.clusterVersion());
}

function untilAllRaised(cluster: SmallCluster, logs: number): Promise<void> {
  const raised = () => versionsIn(cluster).filter((version) => version === CLUSTER_VERSION);
  return cluster.until(
    "every log is raised",
    () => raised().length === cluster.nodes.length * logs,
  );
}

/** Starts the call on this node. The promise resolves with the answer or with the error. */
function upgradeOn(cluster: SmallCluster, nodeId: string) {
  const { service } = cluster.host(nodeId);
  if (service === undefined) throw new Error(`${nodeId} is down`);
  return upgrade(service.context, {}, new AbortController().signal).catch((thrown: unknown) =>
    LogError.from(thrown),
  );
}

describe.each(SEEDS)("an upgrade with seed %i", (seed) => {
  it("answers when every log is raised, and loses no append", async () => {
    const { cluster, ids } = await oldCluster(seed);
    const leader = await cluster.leader();
    let versions: unknown;
    const upgraded = upgradeOn(cluster, leader.nodeId).finally(() => {
      versions = leader.logs().map((log) => log.status().clusterVersion);
    });
    const values = ["old"];
    while (versions === undefined) {
      const value = `${values.length}`;
      for (const id of ids) await cluster.appendTo(id, value);
      values.push(value);
      await cluster.simulation.runFor(20);
    }
    expect(await upgraded).toEqual(UPGRADED);
    expect(versions).toEqual(Array.from({ length: 4 }, () => CLUSTER_VERSION));
    await untilAllRaised(cluster, 4);
    for (const id of ids) expect(await cluster.valuesOn("n1", id, values.length)).toEqual(values);
  });

  it("also raises the logs that are being created", async () => {
    const { cluster } = await oldCluster(seed);
    const leader = await cluster.leader();
    const before = leader.catalogue.create("before", {});
    const upgraded = upgradeOn(cluster, leader.nodeId);
    const after = leader.catalogue.create("after", {});
    expect(await cluster.result(upgraded)).toEqual(UPGRADED);
    for (const { id } of await cluster.result(Promise.all([before, after]))) {
      expect(logOn(leader, id)?.status().clusterVersion).toBe(CLUSTER_VERSION);
    }
    await untilAllRaised(cluster, 6);
  });

  it("names a log without a majority, which is raised later without another call", async () => {
    const { cluster, ids, muted } = await oldCluster(seed);
    const { nodeId } = await cluster.leader();
    const others = cluster.simulation.hosts.filter((host) => host.nodeId !== nodeId);
    muted.add(ids[1] as string);
    expect(await cluster.result(upgradeOn(cluster, nodeId))).toMatchObject({
      code: "UNAVAILABLE",
      outcome: "unknown",
      message: expect.stringContaining("not raised yet: b;"),
    });
    muted.clear();
    for (const host of others) await restart(cluster, host);
    await untilAllRaised(cluster, 4);
    const again = upgradeOn(cluster, (await cluster.leader()).nodeId);
    expect(await cluster.result(again)).toEqual(UPGRADED);
  });

  it("raises the named logs when their leaders are killed meanwhile", async () => {
    const { cluster, ids } = await oldCluster(seed);
    await cluster.result((await cluster.leader()).catalogue.upgrade());
    for (const id of ids) {
      await cluster.simulation.runFor(seed * 70);
      await restart(cluster, cluster.host((await cluster.leaderOf(id)).nodeId));
    }
    await untilAllRaised(cluster, 4);
    for (const id of ids) expect(await cluster.appendTo(id, "new")).toBe(1);
  });
});

describe("an upgrade of a cluster that is lost before its named logs are raised", () => {
  it("is completed by the rescued node", async () => {
    const { cluster } = await oldCluster(1);
    await cluster.result((await cluster.leader()).catalogue.upgrade());
    expect(versionsIn(cluster)).toContain(OLD_VERSION);
    for (const host of cluster.simulation.hosts) cluster.simulation.kill(host);
    const disk = gathered(cluster.simulation.hosts);
    const deps = { fileSystem: disk.mount(), random: seededRandom(1) };
    const rescue = await Rescue.open(deps, ["n1", "n2"]);
    const { best } = await rescue.preview();
    await rescue.run();
    await rescue.close();
    putBack(disk, cluster.host(best.nodeId));
    await cluster.restarted(cluster.host(best.nodeId));
    await untilAllRaised(cluster, 4);
    expect(versionsIn(cluster)).toHaveLength(4);
    const again = upgradeOn(cluster, best.nodeId);
    expect(await cluster.result(again)).toEqual(UPGRADED);
  });
});
