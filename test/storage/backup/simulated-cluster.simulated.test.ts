import { describe, expect, it } from "vitest";
import { seededRandom } from "../../../src/common/platform.ts";
import type { NodeApi } from "../../../src/node/node-api.ts";
import { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import { isLeader } from "../../../src/testing/sim/cluster/host.ts";
import {
  DATA_DIRECTORY,
  prepareImage,
  stopCleanly,
} from "../../../src/testing/sim/matrix/cluster-image.ts";
import { IMAGES, type ImageKind } from "../../../src/testing/sim/matrix/image-recipes.ts";
import { servedBy } from "../../../src/testing/sim/matrix/repair-check.ts";
import { RestartedCluster } from "../../../src/testing/sim/matrix/restarted-cluster.ts";
import type { Simulation } from "../../../src/testing/sim/cluster/simulation.ts";
import type { BackupSource } from "../../../src/storage/backup/copy-log.ts";
import { createBackup } from "../../../src/backups/create-backup.ts";
import { restoreBackup } from "../../../src/backups/restore/restore-backup.ts";
import { lines, verify } from "../support/written-disk.ts";

const LIMIT_MS = 60_000;
const FOLDER = "backup";

/** Lets the simulated time go on until `work` has ended. */
async function during<T>(simulation: Simulation, work: Promise<T>): Promise<T> {
  let ended = false;
  const end = () => void (ended = true);
  work.then(end, end);
  expect(await simulation.runUntil(() => ended, LIMIT_MS)).toBe(true);
  return work;
}

function sourceOf(node: NodeApi): BackupSource {
  return {
    nodeId: node.nodeId,
    logStartOffset: async () => node.defaultLog.status().logStartOffset,
    segments: async () => node.defaultLog.status().segments,
    read: (file, position) => node.defaultLog.replica().fileServer.read(file, position),
  };
}

/** Ends the active segment, and backs up what a follower has sealed then. */
async function backUp(simulation: Simulation, disk: SimDisk) {
  const leading = () =>
    simulation.running.find((host) => isLeader(host) && host.node?.defaultLog.healthy);
  expect(await simulation.runUntil(() => leading() !== undefined, LIMIT_MS)).toBe(true);
  const leader = leading()?.node as NodeApi;
  const firstIndex = await during(simulation, leader.defaultLog.replica().maintenance.roll());
  const follower = simulation.running.find(({ node }) => node !== leader)?.node as NodeApi;
  const isSealed = () =>
    (follower.defaultLog.status().segments.find(({ state }) => state !== "sealed")?.firstIndex ??
      0) >= firstIndex;
  expect(await simulation.runUntil(isSealed, LIMIT_MS)).toBe(true);
  const backup = await during(
    simulation,
    createBackup({
      fileSystem: disk.mount(),
      folder: FOLDER,
      clusterId: follower.defaultLog.status().clusterId ?? "",
      clusterVersion: follower.defaultLog.status().clusterVersion,
      logs: [{ sources: async () => [sourceOf(follower)] }],
      wallMs: 1_000_000,
      notes: [],
    }),
  );
  if (backup === undefined) throw new Error("nothing was sealed");
  return backup;
}

describe("a simulated cluster", () => {
  const kinds = Object.entries(IMAGES).map(([kind, has]) => [has, kind as ImageKind] as const);

  it.each(kinds)("can be restored from a backup with %s", async (_, kind) => {
    const image = await prepareImage(kind);
    const old = new RestartedCluster(image, 2);
    for (const host of old.simulation.hosts) old.simulation.start(host);
    const disk = new SimDisk();
    const backup = await backUp(old.simulation, disk);
    await stopCleanly(old.simulation);
    const isCompacted = backup.files.some((file) => file.kind === "compacted");
    expect([isCompacted, backup.start.index > 0]).toEqual([
      kind === "compacted",
      kind === "compacted" || kind === "trimmed",
    ]);

    const restored = new RestartedCluster({ ...image, disks: new Map() }, 3);
    const { hosts } = restored.simulation;
    const nodes = hosts.map(({ nodeId }) => ({ nodeId, path: `new/${nodeId}` }));
    const random = seededRandom(4);
    const fileSystem = disk.mount();
    await restoreBackup({ fileSystem, folder: FOLDER, backups: [backup], nodes, random });
    for (const { nodeId, disk: own } of hosts) {
      expect(lines(await verify(disk, `new/${nodeId}`))).toEqual([]);
      for (const path of disk.files()) {
        if (path.startsWith(`new/${nodeId}/`)) {
          own.put(path.replace(`new/${nodeId}`, DATA_DIRECTORY), disk.readFile(path));
        }
      }
    }
    restored.start();
    const appended = () => restored.acknowledged.length > 2;
    expect(await restored.simulation.runUntil(appended, LIMIT_MS)).toBe(true);
    restored.stopAppending();
    expect(await restored.simulation.runUntil(() => restored.quiet, LIMIT_MS)).toBe(true);
    for (const { node } of hosts) {
      const { values, refusal } = await servedBy(restored.simulation, (node as NodeApi).defaultLog);
      expect(refusal).toBeUndefined();
      expect(values.slice(0, image.values.length)).toEqual(image.values);
      expect(node?.defaultLog.status().clusterId).not.toBe(backup.clusterId);
    }
  });
});
