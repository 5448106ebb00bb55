import { describe, expect, it } from "vitest";
import { CLUSTER_VERSION } from "../../../src/common/cluster-version.ts";
import { LogIndex, Offset } from "../../../src/common/brand.ts";
import { seededRandom } from "../../../src/common/platform.ts";
import type * as api from "../../../src/features/maintenance/maintenance-api.ts";
import { Rescue } from "../../../src/backups/rescue/rescue.ts";
import { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import type { SimHost } from "../../../src/testing/sim/cluster/host.ts";
import { createBackup } from "../../../src/backups/create-backup.ts";
import { restoreBackup } from "../../../src/backups/restore/restore-backup.ts";
import { decodeStateImage } from "../../../src/statemachine/log-state.ts";
import { unlocatedFrom } from "../../../src/statemachine/remote-segments.ts";
import type { Backup } from "../../../src/storage/backup/backup-folder.ts";
import type { RestorePoint } from "../../../src/storage/backup/restore-log.ts";
import { decodeCheckpoint } from "../../../src/storage/snapshots/checkpoint-file.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { withOldPeers } from "../../support/named-logs.ts";
import { REMOTE, untilMoved } from "./stored-segments.ts";

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at);

/** The objects of one cluster. */
function objectsOf({ store }: SmallCluster, clusterId = ""): readonly string[] {
  return [...store.objects.keys()].filter((name) => name.startsWith(`${clusterId}/`));
}

async function filled(seed: number, count: number): Promise<SmallCluster> {
  const cluster = await SmallCluster.started(seed, REMOTE, { remoteStorage: true });
  await cluster.fill(count);
  await untilMoved(cluster);
  await cluster.agreed();
  return cluster;
}

async function backedUp(cluster: SmallCluster, disk: SimDisk, listsRemote = true) {
  const leader = await cluster.leader();
  await cluster.result(leader.defaultLog.replica().maintenance.roll());
  const closed = () =>
    leader.defaultLog.status().segments.filter(({ state }) => state === "closed").length;
  await cluster.until("all is sealed", () => closed() === 0);
  const { clusterId = "", clusterVersion } = leader.defaultLog.status();
  const backup = await cluster.result(
    createBackup({
      fileSystem: disk.mount(),
      folder: "backup",
      clusterId,
      clusterVersion,
      logs: [
        {
          sources: async () => [
            {
              nodeId: leader.nodeId,
              logStartOffset: async () => leader.defaultLog.status().logStartOffset,
              segments: async () =>
                leader.defaultLog
                  .replica()
                  .maintenance.retentionStatus()
                  .map(({ segment }) => segment)
                  .filter(({ state }) => listsRemote || state !== "remote"),
              read: (file, position) => leader.defaultLog.replica().fileServer.read(file, position),
            },
          ],
        },
      ],
      wallMs: 1_000_000,
      notes: [],
    }),
  );
  if (backup === undefined) throw new Error("nothing was sealed");
  return backup;
}

/** Starts a new cluster from backups, with a copy of the old cluster's store. */
async function restoredFrom(
  old: SmallCluster,
  disk: SimDisk,
  backups: readonly Backup[],
  to?: RestorePoint,
): Promise<SmallCluster> {
  const restored = new SmallCluster(2, REMOTE, { remoteStorage: true });
  for (const [name, bytes] of old.store.objects) restored.store.objects.set(name, bytes);
  const { hosts } = restored.simulation;
  const nodes = hosts.map(({ nodeId }) => ({ nodeId, path: `new/${nodeId}` }));
  const fileSystem = disk.mount();
  await restoreBackup({
    fileSystem,
    folder: "backup",
    backups,
    to,
    nodes,
    random: seededRandom(4),
  });
  for (const { nodeId, disk: own } of hosts) {
    for (const path of disk.files()) {
      if (path.startsWith(`new/${nodeId}/`)) {
        own.put(path.replace(`new/${nodeId}`, "data"), disk.readFile(path));
      }
    }
  }
  for (const host of hosts) restored.simulation.start(host);
  return restored;
}

/** Rescues the disk of a stopped host, and returns the id of the new cluster. */
async function rescued(cluster: SmallCluster, host: SimHost): Promise<string> {
  const deps = { fileSystem: host.disk.mount(), random: seededRandom(5) };
  const rescue = await cluster.result(Rescue.open(deps, ["data"]));
  await cluster.result(rescue.preview());
  const newId = await cluster.result(rescue.run());
  await cluster.result(rescue.close());
  host.disk.kill();
  return newId;
}

describe("a log whose old part is in the remote storage", () => {
  it("is not backed up from a node that lists only its local segments", async () => {
    const backingUp = backedUp(await filled(1, 100), new SimDisk(), false);
    await expect(backingUp).rejects.toThrow("does not provide the records from offset 0 to");
  });

  it("replaces an object that has rotted while the nodes still had its segment", async () => {
    const cluster = await SmallCluster.started(
      5,
      { remoteStorageEnable: true },
      { remoteStorage: true },
    );
    await cluster.fill(30);
    await cluster.simulation.runFor(3000);
    const [object, bytes] = [...cluster.store.objects][1] as [string, Uint8Array];
    bytes.fill(7, 300, 310);
    for (const host of cluster.simulation.hosts) host.wallSkewMs += 3_600_000;
    const { settings } = (await cluster.leadingLog()).replica();
    await cluster.result(settings.change({ localRetentionBytes: 1 }));
    await cluster.until("all have moved", () =>
      cluster.openLogs.every((log) => log.status().segments.length <= 2),
    );
    for (const node of cluster.nodes) expect(await cluster.offsetsOf(node)).toEqual(upTo(30));
    expect(cluster.store.objects.has(object)).toBe(false);
  });

  it("replaces its newest objects if the store has lost them", async () => {
    const cluster = await SmallCluster.started(
      5,
      { remoteStorageEnable: true },
      { remoteStorage: true },
    );
    await cluster.fill(50);
    await cluster.simulation.runFor(3000);
    const { objects } = cluster.store;
    for (const object of [...objects.keys()].slice(-2)) objects.delete(object);
    await cluster.result((await cluster.leadingLog()).replica().settings.change(REMOTE));
    await cluster.fill(40);
    await untilMoved(cluster);
    await cluster.agreed();
    for (const node of cluster.nodes) expect(await cluster.offsetsOf(node)).toEqual(upTo(90));
  });

  it("is complete in a backup, and a restored cluster makes its own copies", async () => {
    const old = await filled(1, 100);
    const { clusterId } = (await old.leader()).defaultLog.status();
    const disk = new SimDisk();
    const backup = await backedUp(old, disk);
    expect(backup.start.offset).toBe(0);
    const restored = await restoredFrom(old, disk, [backup]);
    await restored.fill(10);
    for (const node of restored.nodes) expect(await restored.offsetsOf(node)).toEqual(upTo(110));
    const before = objectsOf(old, clusterId);
    await untilMoved(restored);
    const { clusterId: newId } = (await restored.leader()).defaultLog.status();
    expect(objectsOf(restored, newId).length).toBeGreaterThanOrEqual(before.length);
    // The old cluster may still run.
    expect(objectsOf(restored, clusterId)).toEqual(before);
    for (const node of restored.nodes) expect(await restored.offsetsOf(node)).toEqual(upTo(110));
  });

  it("is complete after a rescue, which copies the old cluster's objects", async () => {
    const cluster = await filled(3, 100);
    const { clusterId } = (await cluster.leader()).defaultLog.status();
    const { hosts } = cluster.simulation;
    for (const host of hosts) cluster.simulation.kill(host);
    const [n1] = hosts as [SimHost];
    const before = objectsOf(cluster, clusterId);
    const [first = ""] = before;
    const lost = cluster.store.objects.get(first) ?? new Uint8Array(0);
    cluster.store.objects.delete(first);

    const newId = await rescued(cluster, n1);
    let node = await cluster.restarted(n1);

    // One object that is missing delays none of the others.
    await cluster.fill(60);
    const ownObjects = () =>
      node.defaultLog
        .replica()
        .maintenance.retentionStatus()
        .filter(({ object }) => object?.startsWith(newId));
    await cluster.until("all others are copied", () => ownObjects().length > before.length);

    cluster.store.objects.set(first, lost);
    expect(await cluster.offsetsOf(node)).toEqual(upTo(160));
    const copied = ({ segment }: api.SegmentRetention) =>
      segment.state !== "remote" || segment.file.startsWith(newId);

    // It is tried again after ten minutes, or by the next process.
    cluster.simulation.kill(n1);
    node = await cluster.restarted(n1);
    await cluster.until("the new cluster has copies of its own", () =>
      node.defaultLog.replica().maintenance.retentionStatus().every(copied),
    );
    expect(objectsOf(cluster, clusterId).toSorted()).toEqual(before.toSorted());

    for (const name of before) cluster.store.objects.delete(name);
    cluster.simulation.kill(n1);
    await cluster.restarted(n1);
    expect(await cluster.offsetsOf(await cluster.leader())).toEqual(upTo(160));
  });
});

/** Returns 100 records in a store that often fails. Half of them are from cluster version 11. */
async function upgraded(seed: number): Promise<SmallCluster> {
  let isOld = true;
  const cluster = await SmallCluster.started(seed, REMOTE, {
    remoteStorage: true,
    deps: (_nodeId, deps) => withOldPeers(deps, 11, () => isOld),
  });
  const fill = async () => {
    // A checkpoint lists only the uploads that have ended, so the second half waits for the first.
    for (const faultRate of [0, 0.1]) {
      cluster.store.faultRate = faultRate;
      await cluster.fill(25);
      cluster.store.clearFaults();
      await cluster.until("the sealed records are uploaded", () =>
        cluster.openLogs.every((log) => {
          const sealed = log.status().segments.findLast(({ state }) => state === "sealed");
          return unlocatedFrom(log.replica().state) >= (sealed?.nextOffset ?? 0);
        }),
      );
    }
  };
  await fill();
  isOld = false;
  for (const host of cluster.simulation.hosts) cluster.simulation.kill(host);
  cluster.startHosts();
  await cluster.simulation.runFor(3000);
  await cluster.result((await cluster.leadingLog()).replica().duties.upgrade());
  await fill();
  await untilMoved(cluster);
  await cluster.agreed();
  return cluster;
}

/** Returns a segment that only the store has, and whose checkpoint has this cluster version. */
async function objectAt(cluster: SmallCluster, version: number) {
  const log = await cluster.leadingLog();
  const { segments = [] } = log.replica().state.remote ?? {};
  for (const segment of segments.filter((one) => one.nextOffset > one.baseOffset)) {
    if (segment.baseOffset === 0) continue;
    const object = Buffer.from(cluster.store.objects.get(segment.object) ?? []);
    const file = object.subarray(object.lastIndexOf("BALSACKP"));
    const decoded = decodeCheckpoint(file);
    if (decoded.kind !== "valid") throw new Error(`${segment.object} has no checkpoint`);
    const { clusterVersion, remote } = decodeStateImage(decoded.checkpoint.state);
    const listed = remote?.segments.length ?? 0;
    if (clusterVersion !== version || listed < (version === 11 ? 2 : 1)) continue;
    expect(listed === 1).toBe(version > 11);
    expect(segment.lastIndex).toBeLessThan(log.status().segments[0]?.firstIndex ?? 0);
    return { ...segment, checkpointBytes: file.length };
  }
  throw new Error(`no object is from version ${version}`);
}

async function trimTo(cluster: SmallCluster, offset: Offset): Promise<void> {
  await cluster.result((await cluster.leadingLog()).replica().maintenance.trim(offset));
  await cluster.agreed();
}

/** Checks that a restored cluster has these offsets, and goes on with a store of its own. */
async function expectRestored(restored: SmallCluster, from: number, end: number): Promise<void> {
  await restored.fill(10);
  await untilMoved(restored);
  await restored.agreed();
  const { clusterId } = (await restored.leader()).defaultLog.status();
  const own = objectsOf(restored, clusterId);
  for (const name of restored.store.objects.keys()) {
    if (!own.includes(name)) restored.store.objects.delete(name);
  }
  for (const node of restored.nodes) {
    expect(await restored.offsetsOf(node)).toEqual(upTo(end + 10).slice(from));
  }
}

describe("a store with objects from before and after cluster version 12", () => {
  it("is read, backed up and restored from an object of each kind", async () => {
    const cluster = await upgraded(6);
    const [older, newer] = [await objectAt(cluster, 11), await objectAt(cluster, CLUSTER_VERSION)];
    for (const node of cluster.nodes) expect(await cluster.offsetsOf(node)).toEqual(upTo(100));

    const disk = new SimDisk();
    const backups: Backup[] = [];
    for (const { baseOffset, firstIndex } of [older, newer]) {
      await trimTo(cluster, baseOffset);
      backups.push(await backedUp(cluster, disk));
      expect(backups.at(-1)?.start.index).toBe(firstIndex - 1);
    }

    const restore = (from: readonly Backup[], offset?: number) => {
      const copy = new SimDisk();
      for (const path of disk.files()) copy.put(path, disk.readFile(path));
      return restoredFrom(cluster, copy, from, offset ? { offset: Offset(offset) } : undefined);
    };
    await expectRestored(await restore(backups.slice(1)), newer.baseOffset, 100);
    await expectRestored(await restore(backups, 90), older.baseOffset, 90);
    // This restore ends before the trim, so the log's own entries never drop the earlier objects.
    await expectRestored(await restore(backups.slice(1), 90), newer.baseOffset, 90);
  });

  it("is complete after a rescue, and in a backup of the rescued log", async () => {
    const cluster = await upgraded(7);
    const { baseOffset } = await objectAt(cluster, CLUSTER_VERSION);
    const before = [...cluster.store.objects.keys()];
    const [n1] = cluster.simulation.hosts as [SimHost];
    for (const host of cluster.simulation.hosts) cluster.simulation.kill(host);
    const newId = await rescued(cluster, n1);
    const node = await cluster.restarted(n1);
    const { state } = (await cluster.leadingLog()).replica();
    await cluster.until("the new cluster has copies of its own", () =>
      (state.remote?.segments ?? []).every(({ object }) => object.startsWith(newId)),
    );
    for (const name of before) cluster.store.objects.delete(name);
    expect(await cluster.offsetsOf(node)).toEqual(upTo(100));
    await trimTo(cluster, baseOffset);
    const disk = new SimDisk();
    const backup = await backedUp(cluster, disk);
    await expectRestored(await restoredFrom(cluster, disk, [backup]), baseOffset, 100);
  });

  it("gives a backup an object's checkpoint as it is, and a peer only a whole one", async () => {
    const cluster = await upgraded(8);
    const { baseOffset, checkpointBytes, firstIndex } = await objectAt(cluster, CLUSTER_VERSION);
    const { fileServer } = (await cluster.leadingLog()).replica();
    const file = { kind: "checkpoint", index: LogIndex(firstIndex - 1) } as const;
    const forPeer = async () => {
      const piece = await cluster.result(fileServer.piece("n2", { file, position: 0 }));
      const decoded = decodeCheckpoint(piece?.bytes ?? new Uint8Array(0));
      if (decoded.kind !== "valid") throw new Error("the peer got no checkpoint");
      const { start, state } = decoded.checkpoint;
      return { index: start.last.index, first: decodeStateImage(state).remote?.segments[0] };
    };
    expect((await cluster.result(fileServer.read(file, 0)))?.totalBytes).toBe(checkpointBytes);
    expect(await forPeer()).toMatchObject({ index: file.index, first: { firstIndex: 1 } });
    await trimTo(cluster, baseOffset);
    expect((await forPeer()).index).toBeGreaterThan(file.index);
  });
});
