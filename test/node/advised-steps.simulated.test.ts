// Each test causes a fault, and then does what the node advises.
import { describe, expect, it } from "vitest";
import { Offset } from "../../src/common/brand.ts";
import { seededRandom } from "../../src/common/platform.ts";
import { Rescue } from "../../src/backups/rescue/rescue.ts";
import type { SimHost } from "../../src/testing/sim/cluster/host.ts";
import { stopCleanly } from "../../src/testing/sim/matrix/cluster-image.ts";
import { verify } from "../storage/support/written-disk.ts";
import { SmallCluster } from "../support/small-cluster.ts";
import { gathered, putBack } from "../backups/rescue/copied-directories.ts";
import { REMOTE, untilMoved } from "../features/remote-storage/stored-segments.ts";

const RECORDS = 15;

async function rescue(host: SimHost): Promise<void> {
  const disk = gathered([host]);
  const deps = { fileSystem: disk.mount(), random: seededRandom(1) };
  const opened = await Rescue.open(deps, [host.nodeId]);
  try {
    await opened.run();
  } finally {
    await opened.close();
    putBack(disk, host);
  }
}

describe("a node that halts for a lost segment, and starts with an empty directory", () => {
  async function emptied(nodes: number) {
    const cluster = await SmallCluster.started(1, {}, { nodes });
    await cluster.fill(RECORDS);
    await cluster.agreed();
    await stopCleanly(cluster.simulation);
    const host = cluster.host("n1");
    host.disk.remove("data/log/00000000000000000000.log");
    await cluster.restarted(host);
    expect(host.halted?.message).toMatch(/if other nodes have a leader.*replace.*rescue/);
    host.disk.wipe();
    for (const one of cluster.simulation.hosts) cluster.simulation.start(one);
    const advice = () => host.node?.defaultLog.status().waiting ?? "";
    await cluster.until("it does not vote", () => advice().startsWith("does not vote"));
    return { cluster, advice: advice() };
  }

  it("votes again after a replacement, if it is one of three", async () => {
    const { advice, cluster } = await emptied(3);
    expect(advice).toContain("`balsa members replace n1`");
    const { nodeId } = cluster.host("n1");
    await cluster.changeMembers(({ voters }) => ({
      voters: voters.filter((voter) => voter !== nodeId),
      learners: [nodeId],
      promotions: [{ nodeId }],
    }));
    await cluster.untilAllVote(1, "n1", "n2", "n3");
  });

  it("needs a rescue of the other node, if it is one of two", async () => {
    const { advice, cluster } = await emptied(2);
    expect(advice).toContain("`balsa rescue --help`");
    await stopCleanly(cluster.simulation);
    await rescue(cluster.host("n2"));
    await cluster.restarted(cluster.host("n2"));
    expect(await cluster.records(await cluster.leader())).toHaveLength(RECORDS);
  });
});

describe("a single node with a compacted log", () => {
  it.each(["manifest", "compacted"])("is not rescued until its .%s file is back", async (kind) => {
    const cluster = await SmallCluster.started(1, { cleanupPolicy: "compact" }, { nodes: 1 });
    await cluster.fill(RECORDS, RECORDS);
    await cluster.result((await cluster.leadingLog()).replica().maintenance.triggerSnapshot());
    await cluster.simulation.runFor(2000);
    await stopCleanly(cluster.simulation);
    const host = cluster.host("n1");
    const path = host.disk.files().find((one) => one.endsWith(kind)) ?? "";
    const copy = Uint8Array.from(host.disk.readFile(path));
    host.disk.patch(path, 0, Buffer.alloc(copy.length, 0x5a));
    const steps = new Set((await verify(host.disk.fork())).map(({ next }) => next));
    expect([...steps]).toEqual([expect.stringContaining("put its copy from a backup back")]);
    await expect(rescue(host)).rejects.toThrow("the rescued node could not start");
    host.disk.put(path, copy);
    await rescue(host);
    await cluster.restarted(host);
    expect(await cluster.records(await cluster.leader())).toHaveLength(RECORDS);
  });
});

describe("the problems of remote storage", () => {
  const problemsIn = ({ openLogs }: SmallCluster) => openLogs.flatMap((log) => log.problems());

  it("end when the nodes start with a store", async () => {
    const cluster = new SmallCluster(1, REMOTE, { remoteStorage: true });
    const { simulation } = cluster;
    for (const { nodeId } of cluster.simulation.hosts) cluster.stores.set(nodeId, undefined);
    for (const host of simulation.hosts) simulation.start(host);
    await cluster.fill(RECORDS);
    expect(problemsIn(cluster)[0]?.what).toContain("set remote.storage.location");
    await stopCleanly(simulation);
    cluster.stores.clear();
    for (const host of simulation.hosts) simulation.start(host);
    await cluster.until("a segment is copied", () => cluster.store.objects.size > 0);
    expect(problemsIn(cluster)).toEqual([]);
  });

  it("end when a trim passes a lost object", async () => {
    const cluster = await SmallCluster.started(1, REMOTE, { remoteStorage: true });
    await cluster.fill(60);
    await untilMoved(cluster);
    cluster.store.objects.delete([...cluster.store.objects.keys()][0] ?? "");
    const log = await cluster.leadingLog();
    await expect(cluster.recordsIn(log)).rejects.toMatchObject({
      hint: expect.stringContaining("a-lost-object"),
    });
    await cluster.result(log.replica().maintenance.trim(Offset(20)));
    expect(await cluster.recordsIn(log)).toHaveLength(40);
    expect(problemsIn(cluster)).toEqual([]);
  });
});
