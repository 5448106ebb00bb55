import { describe, expect, it } from "vitest";
import { STATE_MARK_FILE } from "../../src/storage/disk/layout.ts";
import { SmallCluster } from "../support/small-cluster.ts";

const DELETING = [
  { retentionBytes: 4096 },
  { cleanupPolicy: "compact", snapshotMaxRecordBytes: 4096 },
] as const;

/** Returns whether three voters without a program delete anything under these settings. */
async function deletes(settings: (typeof DELETING)[number], isMarked: boolean): Promise<boolean> {
  const cluster = await SmallCluster.started(1, { segmentBytes: 4096, ...settings });
  const { simulation } = cluster;
  for (const host of simulation.hosts) {
    simulation.kill(host);
    if (isMarked) host.disk.put(`data/${STATE_MARK_FILE}`, new Uint8Array());
    simulation.start(host);
  }
  return deletesUnderLoad(cluster);
}

async function deletesUnderLoad(cluster: SmallCluster): Promise<boolean> {
  const { simulation } = cluster;
  for (let count = 0; count < 12; count++) await cluster.append("same", "x".repeat(3000));
  await simulation.runFor(10_000);

  return simulation.hosts.some(({ disk }) => {
    return !disk.files().some((path) => /\/log\/0+\.log$/.test(path));
  });
}

describe.each(DELETING)("one of three voters with the settings %j", (settings) => {
  it("deletes nothing if a program has built its state in the directory", async () => {
    expect(await deletes(settings, true)).toBe(false);
  });

  it("deletes nothing once it has met a member with a program, even if that is down", async () => {
    const embedded = { savedTo: 0, isLost: false };
    const cluster = await SmallCluster.started(
      1,
      { segmentBytes: 4096, ...settings },
      { deps: (nodeId, deps) => (nodeId === "n3" ? { ...deps, embedded } : deps) },
    );
    const { simulation } = cluster;
    await simulation.runFor(5000);
    for (const host of simulation.hosts) simulation.kill(host);
    for (const nodeId of ["n1", "n2"]) simulation.start(cluster.host(nodeId));

    expect(await deletesUnderLoad(cluster)).toBe(false);
  });

  it("deletes nothing beside a member whose directory has the mark, and says so", async () => {
    const cluster = await SmallCluster.started(1, { segmentBytes: 4096, ...settings });
    const { simulation } = cluster;
    const leader = await cluster.leader();
    const marked = simulation.hosts.find(({ nodeId }) => nodeId !== leader.nodeId)!;
    simulation.kill(marked);
    marked.disk.put(`data/${STATE_MARK_FILE}`, new Uint8Array());
    simulation.start(marked);
    await simulation.runFor(5000);

    expect(await deletesUnderLoad(cluster)).toBe(false);
    expect(leader.defaultLog.problems()).toMatchObject([{ kind: "settingsIgnored" }]);
  });

  it("deletes in an ordinary directory", async () => {
    expect(await deletes(settings, false)).toBe(true);
  });
});
