import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { REMOTE, untilMoved } from "../../features/remote-storage/stored-segments.ts";

const COMPACT = { cleanupPolicy: "compact", deleteRetentionMs: 0 } as const;
const TO_REMOTE = { cleanupPolicy: "delete", ...REMOTE } as const;

async function compacting(cluster: SmallCluster, event: string) {
  const replica = (await cluster.leadingLog()).replica();
  await cluster.result(replica.maintenance.triggerSnapshot());
  await cluster.until(event, () => count(cluster, event) >= 3);
  return replica;
}

function count({ simulation }: SmallCluster, name: string): number {
  return simulation.trace.filter(({ event }) => event === name).length;
}

async function expectMoved(cluster: SmallCluster, records: number): Promise<void> {
  await untilMoved(cluster);
  await cluster.agreed();
  for (const log of cluster.openLogs) {
    expect(await cluster.recordsIn(log)).toHaveLength(records);
    expect(log.problems()).toEqual([]);
  }
}

describe("a compacted log that changes to remote storage", () => {
  it("stays readable and frees its disks if all its keys were gone", async () => {
    const cluster = await SmallCluster.started(1, COMPACT, { remoteStorage: true });
    await cluster.append("k", "v");
    await cluster.append("k", undefined);
    const { settings } = await compacting(cluster, "compaction.finished");
    await cluster.result(settings.change(TO_REMOTE));
    await cluster.fill(60);
    await expectMoved(cluster, 60);
  });

  it("aborts its first compaction", async () => {
    const cluster = await SmallCluster.started(2, COMPACT, {
      remoteStorage: true,
      cleanerBytesPerSecond: 1000,
    });
    await cluster.fill(30);
    const { settings } = await compacting(cluster, "compaction.started");
    await cluster.result(settings.change(TO_REMOTE));
    await cluster.fill(40);
    await expectMoved(cluster, 70);
    expect(count(cluster, "compaction.finished")).toBe(0);
  });

  it("keeps its segments and names the trim if the compaction has ended first", async () => {
    const cluster = await SmallCluster.started(3, COMPACT, { remoteStorage: true });
    await cluster.fill(20);
    const { maintenance, settings } = await compacting(cluster, "compaction.finished");

    const trim = "segments trim --before-offset 20";
    await expect(settings.change(TO_REMOTE)).rejects.toThrow(trim);
    await cluster.simulation.runFor(1000);

    // The compaction can end between the leader's check and the commit of the settings.
    await cluster.result(settings.propose(TO_REMOTE));
    await cluster.fill(60);
    await cluster.until("all report it", () =>
      cluster.openLogs.every((log) => JSON.stringify(log.problems()).includes(trim)),
    );

    const why = "the remote storage lacks offsets 0 to 19";
    const listed = maintenance.retentionStatus().find(({ object }) => object !== undefined);
    expect(listed?.explanation).toContain(why);
    const { cleanup } = await cluster.result(maintenance.snapshotAndClean(1000));
    expect(cleanup.explanation).toContain(why);
    for (const node of cluster.nodes) expect(await cluster.records(node)).toHaveLength(67);

    await cluster.result(maintenance.trim(Offset(20)));
    await expectMoved(cluster, 60);
  });
});
