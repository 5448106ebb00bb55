import { describe, expect, it } from "vitest";
import { seededRandom } from "../../../../src/common/ports.ts";
import type * as api from "../../../../src/runtime/replica/maintenance/maintenance-api.ts";
import { Rescue } from "../../../../src/runtime/rescue/rescue.ts";
import { SimDisk } from "../../../../src/sim/disk/index.ts";
import type { SimHost } from "../../../../src/sim/cluster/host.ts";
import { createBackup } from "../../../../src/storage/backup/create-backup.ts";
import { restoreBackup } from "../../../../src/runtime/restore/restore-backup.ts";
import { REMOTE, RemoteCluster } from "./remote-cluster.ts";

const upTo = (count: number) => Array.from({ length: count }, (_, at) => at);

/** The objects of one cluster. */
function objectsOf({ store }: RemoteCluster, clusterId = ""): readonly string[] {
  return [...store.objects.keys()].filter((name) => name.startsWith(`${clusterId}/`));
}

async function filled(seed: number, count: number): Promise<RemoteCluster> {
  const cluster = await RemoteCluster.with(seed);
  await cluster.fill(count);
  await cluster.moved();
  await cluster.agreed();
  return cluster;
}

async function backedUp(cluster: RemoteCluster, disk: SimDisk, listsRemote = true) {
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

describe("a log whose old part is in the remote storage", () => {
  it("is not backed up from a node that lists only its local segments", async () => {
    const made = backedUp(await filled(1, 100), new SimDisk(), false);
    await expect(made).rejects.toThrow("does not provide the records from offset 0 to");
  });

  it("replaces an object that has rotted while the nodes still had its segment", async () => {
    const cluster = await RemoteCluster.with(5, { remoteStorageEnable: true });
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
    const cluster = await RemoteCluster.with(5, { remoteStorageEnable: true });
    await cluster.fill(50);
    await cluster.simulation.runFor(3000);
    const { objects } = cluster.store;
    for (const object of [...objects.keys()].slice(-2)) objects.delete(object);
    await cluster.result((await cluster.leadingLog()).replica().settings.change(REMOTE));
    await cluster.fill(40);
    await cluster.moved();
    await cluster.agreed();
    for (const node of cluster.nodes) expect(await cluster.offsetsOf(node)).toEqual(upTo(90));
  });

  it("is complete in a backup, and a restored cluster makes its own copies", async () => {
    const old = await filled(1, 100);
    const { clusterId } = (await old.leader()).defaultLog.status();
    const disk = new SimDisk();
    const backup = await backedUp(old, disk);
    expect(backup.start.offset).toBe(0);
    const restored = new RemoteCluster(2);
    for (const [name, bytes] of old.store.objects) restored.store.objects.set(name, bytes);
    const { hosts } = restored.simulation;
    const nodes = hosts.map(({ nodeId }) => ({ nodeId, path: `new/${nodeId}` }));
    const fileSystem = disk.mount();
    await restoreBackup({
      fileSystem,
      folder: "backup",
      backups: [backup],
      nodes,
      random: seededRandom(4),
    });
    for (const { nodeId, disk: own } of hosts)
      for (const path of disk.files())
        if (path.startsWith(`new/${nodeId}/`))
          own.put(path.replace(`new/${nodeId}`, "data"), disk.readFile(path));
    for (const host of hosts) restored.simulation.start(host);
    await restored.fill(10);
    for (const node of restored.nodes) expect(await restored.offsetsOf(node)).toEqual(upTo(110));
    const before = objectsOf(old, clusterId);
    await restored.moved();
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
    const ports = { fileSystem: n1.disk.mount(), random: seededRandom(5) };
    const rescue = await cluster.result(Rescue.open(ports, ["data"]));
    await cluster.result(rescue.preview());
    const newId = await cluster.result(rescue.run());
    await cluster.result(rescue.close());
    n1.disk.kill();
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
