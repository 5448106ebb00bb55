import { describe, expect, it } from "vitest";
import { LogIndex, Offset } from "../../../../src/common/brand.ts";
import type { LogNode } from "../../../../src/runtime/node.ts";
import type { SimulationOptions } from "../../../../src/sim/options.ts";
import { withOldPeers } from "../../logs/logs-cluster.ts";
import { REMOTE, RemoteCluster } from "./remote-cluster.ts";

const startOf = (node: LogNode) => (node.defaultLog.status().segments[0]?.firstIndex ?? 1) - 1;

/** Stops a follower and deletes its checkpoints. The other nodes go on until they begin later. */
async function withoutCheckpoints(appends: number, options: Partial<SimulationOptions> = {}) {
  const cluster = await RemoteCluster.with(1, REMOTE, options);
  // A checkpoint lists only the uploads that have ended, so each part waits for the one before it.
  for (let part = 0; part < 3; part++) await cluster.fill(25).then(() => cluster.moved());
  await cluster.simulation.runFor(2000);
  const host = await cluster.follower();
  const start = startOf(host.node as LogNode);
  const end = host.node?.defaultLog.status().raft?.commitIndex ?? 0;
  cluster.simulation.kill(host);
  const files = host.disk.files().filter((path) => path.includes("/snapshots/"));
  const path = files.find((one) => Number(/(\d+)\D*$/.exec(one)?.[1]) === start) ?? "";
  const lost = host.disk.readFile(path);
  for (const file of files) host.disk.remove(file);
  await cluster.fill(appends);
  await cluster.until("the others begin later", () =>
    cluster.nodes.every((node) => startOf(node) > start),
  );
  return { cluster, host, end, lost, start };
}

async function expectOffsets(cluster: RemoteCluster, from: number, end: number): Promise<void> {
  expect(cluster.simulation.hosts.flatMap(({ halted }) => halted?.message ?? [])).toEqual([]);
  await cluster.agreed();
  const offsets = Array.from({ length: end - from }, (_, at) => from + at);
  for (const node of cluster.nodes) expect(await cluster.offsetsOf(node)).toEqual(offsets);
}

describe("a node that has lost all checkpoints, while the others have moved its start away", () => {
  it.each([11, 12])("gets the same one from an object of cluster version %i", async (version) => {
    const { cluster, host, lost, start } = await withoutCheckpoints(50, {
      ports: (_nodeId, ports) => withOldPeers(ports, version, () => true),
    });
    const { fileServer } = (await cluster.leadingLog()).replica();
    const file = { kind: "checkpoint", index: LogIndex(start) } as const;
    const piece = await cluster.result(fileServer.piece(host.nodeId, { file, position: 0 }));
    await cluster.restarted(host);
    await expectOffsets(cluster, 0, 125);
    expect(Buffer.from(piece?.bytes ?? [])).toEqual(Buffer.from(lost));
  });

  it("starts from a later one if a trim has deleted objects that the lost one listed", async () => {
    const { cluster, host, end } = await withoutCheckpoints(8);
    await cluster.result((await cluster.leadingLog()).replica().maintenance.trim(Offset(20)));
    await cluster.agreed();
    for (const node of cluster.nodes) expect(startOf(node)).toBeLessThan(end);
    await cluster.restarted(host);
    await expectOffsets(cluster, 20, 83);
    await cluster.fill(30);
    await cluster.moved();
    await expectOffsets(cluster, 20, 113);
    const states = cluster.openLogs.map((log) => log.replica().state.remote);
    for (const state of states) expect(state).toEqual(states[0]);
  });
});
