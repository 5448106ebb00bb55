import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import type { SimHost } from "../../../src/testing/sim/cluster/host.ts";
import type { SimDisk } from "../../../src/testing/sim/disk/index.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { gathered, putBack } from "./copied-directories.ts";
import {
  change,
  corrupt,
  join,
  KEPT,
  killAll,
  LARGE,
  lastDisk,
  planOf,
  replicaOf,
  rescued,
  stopped,
  uploadedLate,
} from "./rescue-steps.ts";

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at);
async function startFrom(cluster: SmallCluster, disk: SimDisk, nodeId = "n1") {
  putBack(disk, stopped(cluster, nodeId));
  await cluster.restarted(cluster.host(nodeId));
  return cluster.leader();
}

/** Returns the disk with an earlier copy of a directory and the present directory of `host`. */
function together(copy: SimDisk, host: SimHost): SimDisk {
  const disk = gathered([host]);
  for (const path of copy.files()) disk.put(path, copy.readFile(path));
  return disk;
}

describe("the directories of a rescue", () => {
  it("are no majority with a disk that was replaced", async () => {
    const cluster = await SmallCluster.started(1);
    await cluster.fill(3);
    const replaced = await cluster.follower();
    const other = await cluster.follower(replaced.nodeId);
    const paths = [replaced.nodeId, other.nodeId];
    cluster.simulation.kill(replaced);
    const old = gathered([replaced]);
    await change(cluster, { voters: cluster.nodes.map(({ nodeId }) => nodeId) });
    await join(cluster, replaced);
    await cluster.agreed();
    cluster.simulation.kill(other);
    await cluster.fill(5);
    const plan = await planOf(together(old, other), paths);
    expect(plan).toMatchObject({ majority: undefined, isComplete: false, log: { nextOffset: 3 } });
    const whole = await planOf(gathered([replaced, other]), paths);
    expect(whole).toMatchObject({ majority: paths, isComplete: true, log: { nextOffset: 8 } });
  });

  it("are no majority with an old copy that another directory exposes", async () => {
    const cluster = await SmallCluster.started(2);
    await cluster.fill(3);
    const [n1, n2] = [cluster.host("n1"), cluster.host("n2")];
    cluster.simulation.kill(n1);
    const old = gathered([n1]);
    await cluster.restarted(n1);
    await cluster.simulation.runFor(3000);
    const { majority, survivors } = await planOf(together(old, n2), ["n1", "n2"]);
    expect([majority, survivors[0]?.note]).toEqual([undefined, expect.stringMatching(/old copy/)]);
    expect((await planOf(gathered([n1, n2]), ["n1", "n2"])).isComplete).toBe(true);
  });

  it("show two histories, of which the operator may keep either", async () => {
    const cluster = await SmallCluster.started(3);
    await cluster.fill(3);
    await cluster.simulation.runFor(2000);
    const keeper = cluster.host((await cluster.leader()).nodeId);
    const others = cluster.simulation.hosts.filter((host) => host !== keeper);
    const old = gathered(others);
    await cluster.append("k", "first");
    await cluster.simulation.runFor(3000);
    killAll(cluster);
    for (const host of others) putBack(old, host);
    for (const host of others) await cluster.restarted(host);
    await cluster.append("k", "second");
    await cluster.agreed();
    const warned = { isComplete: false, gaps: [expect.stringContaining("two histories")] };
    const all = () => gathered(cluster.simulation.hosts);
    expect(await planOf(all(), ["n1", "n2", "n3"])).toMatchObject(warned);

    const { defaultLog } = await cluster.restarted(keeper);
    await cluster.until("it reports the conflict", () => defaultLog.problems().length > 0);
    const disk = all();
    expect(await planOf(disk, [keeper.nodeId])).toMatchObject(warned);
    for (const { nodeId } of cluster.simulation.hosts) {
      await rescued(disk, [nodeId]);
      const node = await startFrom(cluster, disk, nodeId);
      const { value } = (await cluster.records(node)).at(-1) ?? {};
      expect(value).toBe(nodeId === keeper.nodeId ? "first" : "second");
      expect(node.defaultLog.problems()).toEqual([]);
    }
  });

  it("show two histories that have the same terms", async () => {
    const cluster = await SmallCluster.started(7, {}, { nodes: 1 });
    const old = await lastDisk(cluster);
    const disk = old.fork();
    for (const [side, more] of [
      ["short", 0],
      ["long", 30],
    ] as const) {
      await startFrom(cluster, old);
      await cluster.append("k", side);
      await cluster.fill(more);
      const copy = gathered([cluster.host("n1")]);
      for (const path of copy.files()) disk.put(`${side}/${path}`, copy.readFile(path));
    }
    const { gaps } = await planOf(disk, ["short/n1", "long/n1"]);
    expect(gaps).toEqual([expect.stringContaining("short/n1 shows that there are two histories")]);
  });

  it("repair the checkpoint at the start of the log, or the plan names it", async () => {
    const cluster = await SmallCluster.started(8);
    await cluster.fill(40);
    await cluster.agreed();
    const earlier = gathered([cluster.host("n2")]);
    await cluster.result((await replicaOf(cluster)).maintenance.trim(Offset(20)));
    await cluster.fill(30);
    await cluster.simulation.runFor(5000);
    const disk = together(earlier, cluster.host("n1"));
    const [first = ""] = disk
      .files()
      .filter((path) => /^n1.*checkpoint$/.test(path))
      .toSorted();
    disk.flip(first, 100);
    expect((await planOf(disk)).gaps).toEqual([expect.stringContaining("no node can be added")]);
    expect((await rescued(disk, ["n1", "n2"])).gaps).toEqual([]);
    await startFrom(cluster, disk);
    await join(cluster, cluster.host("n3"));
  });

  it.each([
    ["partition 0 is outdated", 0, false],
    ["partition 1 is outdated and partition 0 is lost", 1, true],
  ] as const)("keep the records of a topic if %s", async (_, outdated, losesFirst) => {
    const cluster = await new SmallCluster(9).startFounders();
    const logs = await cluster.topic("t", [1, 1, 1], { retentionMs: 8000 });
    for (const log of logs) await cluster.on(log).agreed();
    cluster.simulation.kill(cluster.host("n1"));
    await cluster.retain(logs, 3_600_000);
    await cluster.simulation.runFor(1000);
    cluster.stop();
    const both = gathered([cluster.host("n1"), cluster.host("n2")]);
    const disk = gathered([]);
    const isLost = (path: string) =>
      path.startsWith(`n2/logs/${logs[outdated].id}`) || (losesFirst && path.includes(logs[0].id));
    for (const path of both.files()) if (!isLost(path)) disk.put(path, both.readFile(path));
    const { best, gaps, retention } = await rescued(disk, ["n1", "n2"]);
    await startFrom(cluster, disk, best.nodeId);
    await cluster.simulation.runFor(30_000);
    expect(await cluster.contents()).toEqual({ "t@0": losesFirst ? 0 : 1, "t@1": 1, "t@2": 1 });
    expect(gaps).toEqual([expect.stringContaining("the partitions of t differ")]);
    expect(retention).toEqual([expect.stringContaining("deletes the old records of t")]);
  });

  it("may be that of a node which has removed itself", async () => {
    const cluster = await SmallCluster.started(4);
    await cluster.fill(3);
    const { nodeId } = await cluster.leader();
    await change(cluster, { voters: ["n1", "n2", "n3"].filter((one) => one !== nodeId) });
    await cluster.simulation.runFor(3000);
    const disk = gathered([cluster.host(nodeId)]);
    expect((await rescued(disk, [nodeId])).best.log.members.voters).not.toContain(nodeId);
    await startFrom(cluster, disk, nodeId);
    expect((await cluster.append("k", "alone")).offset).toBe(3);
  });
});

const lostIn = async (cluster: SmallCluster) => {
  await cluster.simulation.runFor(3000);
  return (await cluster.leadingLog()).problems().find(({ kind }) => kind === "remoteLost")?.what;
};

describe("a rescue that cuts a log", () => {
  it("keeps the later uploads, trims and settings", async () => {
    const { cluster, disk } = await uploadedLate();
    corrupt(disk, "n1", "the corrupt one");
    const old = [...cluster.store.objects.keys()];
    expect(await rescued(disk, ["n1"])).toMatchObject({ ...KEPT, cutRecords: 1 });
    expect(await cluster.offsetsOf(await startFrom(cluster, disk))).toEqual(range(5, 30));
    expect(await lostIn(cluster)).toBeUndefined();
    for (const name of old) cluster.store.objects.delete(name);
    for (let start = 0; start < 2; start++) {
      await cluster.restarted(stopped(cluster, "n1"));
      expect(await cluster.offsetsOf(await cluster.leader())).toEqual(range(5, 30));
    }
  });

  it.each([
    [0, 5, 10],
    [20, 20, 30],
  ])(
    "names the gap if the upload from %i is corrupt, and so does the node",
    async (base, from, to) => {
      const { cluster, disk } = await uploadedLate();
      corrupt(disk, "n1", `"baseOffset":${base}`);
      const { missing } = await rescued(disk, ["n1"]);
      expect(missing).toEqual([{ baseOffset: from, nextOffset: to }]);
      await startFrom(cluster, disk);
      expect(await lostIn(cluster)).toContain(`offsets ${from} to ${to - 1} cannot be read`);
    },
  );

  it("leaves a node that notices when the old objects or its store are gone", async () => {
    const { cluster, disk } = await uploadedLate();
    corrupt(disk, "n1", '"localRetentionBytes":1,');
    await rescued(disk, ["n1"]);
    cluster.store.objects.clear();
    await startFrom(cluster, disk);
    expect(await lostIn(cluster)).toContain("has no object");
    for (const { nodeId } of cluster.simulation.hosts) cluster.stores.set(nodeId, undefined);
    await startFrom(cluster, disk);
    expect(await lostIn(cluster)).toContain("offsets 5 to 29 cannot be read");
  });

  it("keeps a log whose creation is corrupt, and brings no deleted log back", async () => {
    const cluster = await SmallCluster.started(6);
    await cluster.result((await replicaOf(cluster)).settings.change(LARGE));
    const deleted = await cluster.create("deleted");
    for (const name of ["orders", "bills"]) await cluster.appendTo(await cluster.create(name), "1");
    const before = gathered([cluster.host("n1")]);
    await cluster.delete(deleted);
    const disk = await lastDisk(cluster);
    for (const path of before.files()) {
      if (path.includes(deleted)) disk.put(path, before.readFile(path));
    }
    corrupt(disk, "n1", '"orders"');
    const { logs, lost } = await rescued(disk, ["n1"]);
    expect([logs.map(({ name }) => name), lost]).toEqual([["orders", "bills"], []]);
  });
});
