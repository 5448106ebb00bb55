import { describe, expect, it, vi } from "vitest";
import { LogIndex, Offset } from "../../src/common/brand.ts";
import type { LogApi } from "../../src/node/node-api.ts";
import { CHECK_EVERY_MS } from "../../src/replica/budgets/periodic-checks.ts";
import type { FullReplica } from "../../src/node/full-replica.ts";
import { LogState } from "../../src/statemachine/log-state.ts";
import { aesCipher } from "../../src/storage/encryption/aes-gcm.ts";
import { testKey } from "../support/encryption.ts";
import { SmallCluster } from "../support/small-cluster.ts";

/** With segments of this size, no entry of the maintenance comes between the records. */
const ONE_SEGMENT = { segmentBytes: 1 << 20 };

const replicaOf = (log: LogApi): FullReplica => log.replica() as FullReplica;

/** Appends records, and returns the parts of the leader and the followers that they woke. */
async function wokenByRecords(cluster: SmallCluster): Promise<readonly string[]> {
  await cluster.agreed();
  const spies = cluster.openLogs.flatMap((log) => {
    const { consumers, keys, snapshotReceiver } = replicaOf(log);
    return Object.entries({
      compactedKeys: vi.spyOn(keys.compacted, "applied"),
      keyIndex: vi.spyOn(keys.indexed, "applied"),
      snapshotReceiver: vi.spyOn(snapshotReceiver, "discardBefore"),
      consumers: vi.spyOn(consumers, "announceHolds"),
    }).map(([name, spy]) => ({ name, spy: spy.mockClear() }));
  });
  await cluster.fill(2);
  await cluster.agreed();
  return spies.filter(({ spy }) => spy.mock.calls.length > 0).map(({ name }) => name);
}

const onEachNode = (...names: readonly string[]): readonly string[] => [names, names, names].flat();

describe("an entry that only has records", () => {
  it("wakes only the parts that wait for records under the present settings", async () => {
    const cluster = await SmallCluster.started(1, ONE_SEGMENT);
    const { maintenance, settings } = (await cluster.leadingLog()).replica();
    expect(await wokenByRecords(cluster)).toEqual([]);

    await cluster.result(settings.change({ keyIndex: true }));
    expect(await wokenByRecords(cluster)).toEqual(onEachNode("keyIndex"));

    await cluster.result(settings.change({ keyIndex: false }));
    await cluster.simulation.runFor(500);
    await cluster.result(settings.change({ cleanupPolicy: "compact" }));
    expect(await wokenByRecords(cluster)).toEqual(onEachNode("compactedKeys"));

    await cluster.result(maintenance.triggerSnapshot());
    expect(await wokenByRecords(cluster)).toEqual(onEachNode("compactedKeys", "snapshotReceiver"));
  });

  it("has the keys checked if it ends a replay", async () => {
    const encryption = aesCipher([testKey(1)]);
    const cluster = await SmallCluster.started(1, ONE_SEGMENT, {
      deps: (_, deps) => ({ ...deps, encryption }),
    });
    const { simulation } = cluster;
    const behind = await cluster.follower();
    simulation.kill(behind);
    // These records need several messages, so the last one has nothing else.
    await cluster.fill(60);
    const changes = () => simulation.trace.filter(({ event }) => event === "key.changed").length;
    const before = changes();
    await cluster.restarted(behind);
    await cluster.agreed();
    expect(changes()).toBe(before + 1);
  });
});

describe("the revision of the state", () => {
  it("rises with a snapshot, so that the next entry wakes all parts", () => {
    const state = new LogState();
    state.advance(LogIndex(1), Offset(1));
    expect(state.revision).toBe(0);
    state.install(state.image(), { index: LogIndex(5), nextOffset: Offset(3) });
    expect(state.revision).toBe(1);
  });
});

describe("a hold on another log", () => {
  it("is confirmed without waiting for that log's periodic check", async () => {
    const cluster = await SmallCluster.started(1);
    const source = await cluster.create("orders");
    const { settings } = replicaOf(await cluster.leaderOf(source));
    await cluster.result(settings.change({ retentionKeepUnprocessed: true }));
    const leader = await cluster.leader();
    const { positions } = replicaOf(leader.defaultLog);
    const { time } = cluster.simulation;

    const startMs = time.nowMs;
    for (const group of ["a", "b", "c"]) {
      await cluster.result(positions.seek(group, Offset(0), source));
    }
    expect(time.nowMs - startMs).toBeLessThan(CHECK_EVERY_MS);
  });
});

describe("an installed snapshot", () => {
  it("wakes a waiting reader, even if no entry follows", async () => {
    const cluster = await SmallCluster.started(1);
    const { simulation } = cluster;
    await cluster.agreed();
    const [leader, behind] = [await cluster.leader(), await cluster.follower()];
    const { reader, truncation } = replicaOf(behind.node?.defaultLog as LogApi);
    const woken = vi.fn<() => void>();
    void reader.waitBeyond(Offset(0)).then(woken, () => undefined);

    simulation.network.cut(leader.nodeId, behind.nodeId);
    await cluster.fill(30);
    await cluster.result(replicaOf(leader.defaultLog).maintenance.trim(Offset(30)));
    const firstIndex = () => leader.defaultLog.status().segments[0]?.firstIndex ?? 0;
    await cluster.until("the leader has deleted segments", () => firstIndex() > 1);
    expect(woken).not.toHaveBeenCalled();

    // The other nodes die at the moment of the installation.
    vi.spyOn(truncation, "stateReplaced").mockImplementationOnce(() => {
      for (const host of simulation.hosts.filter((one) => one !== behind)) simulation.kill(host);
      truncation.stateReplaced();
    });
    simulation.network.restoreAll();
    await cluster.until("the snapshot is installed", () => reader.highWatermark > 0);
    await simulation.runFor(1000);
    expect(reader.highWatermark).toBeLessThan(30);
    expect(woken).toHaveBeenCalled();
  });
});
