import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import type { NamedLog } from "../../../src/common/log-id.ts";
import { seededRandom } from "../../../src/common/platform.ts";
import { Rescue } from "../../../src/backups/rescue/rescue.ts";
import { ALL_LOST, everyBoundary, type SimDisk } from "../../../src/testing/sim/disk/index.ts";
import type { FileSystem } from "../../../src/storage/disk/file-system.ts";
import { isCorruption } from "../../../src/storage/recovery/verify.ts";
import { lines, verify } from "../../storage/support/written-disk.ts";
import { gathered, putBack } from "./copied-directories.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { deal, giveGroup, giveQueue, groupsOf, queueOf } from "../../support/consumers.ts";

async function rescue(fileSystem: FileSystem, paths: readonly string[], seed = 1) {
  const opened = await Rescue.open({ fileSystem, random: seededRandom(seed) }, paths);
  const plan = await opened.preview();
  await opened.run();
  await opened.close();
  return plan;
}

/** Rescues from n1 and n2, and starts the node that goes on. */
async function rescued(cluster: SmallCluster, disk: SimDisk) {
  const plan = await rescue(disk.mount(), ["n1", "n2"]);
  putBack(disk, cluster.host(plan.best.nodeId));
  await cluster.restarted(cluster.host(plan.best.nodeId));
  return plan;
}

const stopped = (cluster: SmallCluster) => (cluster.stop(), gathered(cluster.simulation.hosts));

/** Puts back what `from` has of the paths that match, and nothing else of them. */
function setBack(disk: SimDisk, from: SimDisk, paths: RegExp): void {
  for (const path of disk.files()) if (paths.test(path)) disk.remove(path);
  for (const path of from.files()) if (paths.test(path)) disk.put(path, from.readFile(path));
}

const DEFAULT_LOGS = /^n\d\/(log\/|snapshots\/|hard-state)/;

/** n1 has the best default log, and n2 the best `orders`, with two records more. */
async function twoDisks(seed: number, records: number) {
  const cluster = await new SmallCluster(seed).startFounders();
  const orders = await cluster.createLog("orders");
  await cluster.on(orders).fill(records);
  await cluster.counts(orders);
  const early = gathered(cluster.simulation.hosts);
  await cluster.on(orders).fill(2);
  await cluster.fill(1);
  await cluster.simulation.runFor(1000);
  const disk = stopped(cluster);
  setBack(disk, early, /^n1\/logs\/|^n2\/(log\/|snapshots\/|hard-state|journal)/);
  return { cluster, orders, disk };
}

function segmentWith(disk: SimDisk, log: string, text: string): [string, number] {
  const at = (path: string) => Buffer.from(disk.readFile(path)).indexOf(text);
  const segments = disk.files().filter((path) => path.startsWith(log) && path.endsWith(".log"));
  const path = segments.find((one) => at(one) >= 0) ?? "";
  return [path, at(path)];
}

/**
 * n1 has the best default log. Of `orders`, n1 has one record and n2 has three, all of them only
 * in the journals.
 */
async function killedWithJournals(seed: number) {
  const cluster = await new SmallCluster(seed).startFounders();
  const orders = await cluster.createLog("orders", { segmentBytes: 1 << 20 });
  await cluster.counts(orders);
  await cluster.simulation.runFor(2000);
  const disks: SimDisk[] = [];
  for (const records of [1, 2]) {
    await cluster.on(orders).fill(records);
    await cluster.simulation.runFor(30);
    disks.push(gathered(cluster.simulation.hosts));
  }
  cluster.stop();
  const [early, disk] = disks as [SimDisk, SimDisk];
  setBack(disk, early, /^n1\//);
  for (const path of disk.files()) if (path.startsWith("n3/")) disk.remove(path);
  const holders = disk.files().filter((path) => Buffer.from(disk.readFile(path)).includes("|xx"));
  expect(holders.toSorted()).toEqual(["n1/journal", "n2/journal"]);
  return { cluster, orders, disk };
}

describe("a rescue after a crash", () => {
  it("copies a log from another node with its entries in that node's journal", async () => {
    const { cluster, orders, disk } = await killedWithJournals(7);
    const { best, gaps, logs } = await rescued(cluster, disk);
    expect([best.path, gaps, logs[0]?.best.nodeId]).toEqual(["n1", [], "n2"]);
    expect(await cluster.counts(orders)).toEqual([3]);
    expect(segmentWith(disk, `n1/logs/${orders.id}.replaced-1`, "|xx")[1]).toBeGreaterThan(0);
  });

  it.each([
    ["is absent", /^n1\/journal: absent.* default, orders;/, /^n1\/journal/],
    ["is that of another node", /^n1\/journal: a log was copied here .* of orders;/, undefined],
  ])("keeps the logs of the last survivor if their journal %s", async (_, warning, removed) => {
    const { cluster, orders, disk } = await killedWithJournals(7);
    if (removed !== undefined) disk.remove("n1/journal");
    else {
      for (const path of disk.files().filter((one) => /^n2\/logs\/.*hard-state/.test(one))) {
        disk.put(path.replace("n2", "n1"), disk.readFile(path));
      }
    }
    const { gaps, logs, lost } = await rescue(disk.mount(), ["n1"]);
    expect([gaps, lost]).toEqual([[expect.stringMatching(warning)], []]);
    expect(logs[0]?.best.note).toBe("its newest entries may be missing");
    expect(await verify(disk, "n1")).toEqual([]);
    putBack(disk, cluster.host("n1"));
    await cluster.restarted(cluster.host("n1"));
    expect(await cluster.counts(orders)).toEqual([0]);
  });
});

describe("a rescue of many logs", () => {
  it("takes each log from its best disk, deletes nothing, and accepts new nodes", async () => {
    const { cluster, orders, disk } = await twoDisks(1, 25);
    // Only the copy that is replaced has this entry.
    disk.flip(...segmentWith(disk, "n2/logs/", "3|xx"));
    const { best, logs, lost } = await rescued(cluster, disk);
    expect([best.path, lost]).toEqual(["n1", []]);
    expect(logs).toMatchObject([
      { ...orders, best: { nodeId: "n2" }, log: { nextOffset: 27, repaired: [{}] } },
    ]);
    expect(await verify(disk, "n1")).toMatchObject([
      { kind: "foreign", file: `n1/logs/${orders.id}.replaced-1` },
    ]);
    await cluster.on(orders).fill(1);
    await cluster.join("n2");
    await cluster.join("n3");
    expect(await cluster.counts(orders)).toEqual([28, 28, 28]);
    cluster.simulation.kill(cluster.host("n1"));
    await cluster.on(orders).fill(1);
    expect(await cluster.counts(await cluster.createLog("next"))).toEqual([0, 0]);
  });

  it("adopts logs that the catalogue lacks, and resolves a name conflict", async () => {
    const cluster = await new SmallCluster(2).startFounders();
    const older = await cluster.createLog("orders");
    await cluster.on(older).fill(3);
    await cluster.counts(older);
    await cluster.simulation.runFor(1000);
    const early = gathered(cluster.simulation.hosts);

    await cluster.delete(older);
    const [newer, bills] = [await cluster.createLog("orders"), await cluster.createLog("bills")];
    await cluster.on(newer).fill(2);
    await cluster.on(bills).fill(1);
    await cluster.simulation.runFor(1000);

    const disk = stopped(cluster);
    setBack(disk, early, DEFAULT_LOGS);
    setBack(disk, early, /^n1\//);

    const { logs } = await rescued(cluster, disk);

    expect(logs.map(({ formerName, isAdopted }) => [formerName, isAdopted])).toEqual([
      ["orders", false],
      [undefined, true],
      [undefined, true],
    ]);
    const renamed = { id: older.id, name: `orders.${older.id}` };
    expect(await cluster.logs()).toEqual([renamed, newer, bills]);

    await cluster.join("n3");
    expect(cluster.replicas(renamed).map(({ id, name }) => ({ id, name }))).toEqual([
      renamed,
      renamed,
    ]);
    const counts: (readonly number[])[] = [];
    for (const log of [renamed, newer, bills]) counts.push(await cluster.counts(log));
    expect(counts.flat()).toEqual([3, 3, 2, 2, 1, 1]);
  });

  it("reports a log that no directory has, and stops a group beyond its source", async () => {
    const cluster = await new SmallCluster(3).startFounders();
    const created: NamedLog[] = [];
    for (const name of ["orders", "bills", "notes"]) created.push(await cluster.createLog(name));
    const [orders, bills, notes] = created as [NamedLog, NamedLog, NamedLog];
    await cluster.simulation.runFor(2000);
    const early = gathered(cluster.simulation.hosts);

    await cluster.on(orders).fill(2);
    await giveGroup(cluster, bills, orders, 2);
    await cluster.simulation.runFor(1000);

    const disk = stopped(cluster);
    setBack(disk, early, new RegExp(orders.id));
    for (const path of disk.files()) if (path.includes(notes.id)) disk.remove(path);

    const plan = await rescued(cluster, disk);

    expect(plan).toMatchObject({
      majority: undefined,
      lost: [{ ...notes, why: "no directory has it" }],
    });
    expect(plan.stopped).toEqual([expect.stringContaining("--log bills")]);
    expect(await cluster.logs()).toEqual([orders, bills]);
    expect(await groupsOf(cluster, bills)).toMatchObject([{ stopped: true }]);
    expect((await cluster.leader()).defaultLog.status().voter).toBe(true);
  });

  it("stops a queue beyond its source, and reports its lost dead letters", async () => {
    const cluster = await new SmallCluster(4).startFounders();
    const created: NamedLog[] = [];
    for (const name of ["orders", "bills", "bad"]) created.push(await cluster.createLog(name));
    const [orders, bills, bad] = created as [NamedLog, NamedLog, NamedLog];
    await cluster.on(orders).fill(1);
    await cluster.simulation.runFor(2000);
    const early = gathered(cluster.simulation.hosts);

    await cluster.on(orders).fill(2);
    await cluster.on(bad).fill(1);
    await giveQueue(cluster, bills, orders, 3);
    await deal(cluster, bills, { letters: [{ log: bad.id, end: 1 }] });
    await cluster.simulation.runFor(1000);

    const disk = stopped(cluster);
    setBack(disk, early, new RegExp(`${orders.id}|${bad.id}`));

    expect((await rescued(cluster, disk)).queues).toEqual([
      expect.stringMatching(/is stopped.* offset 3 of the log orders, which ends at 1/),
      expect.stringMatching(/lost dead letters.* offset 1 of the log bad, which ends at 0/),
    ]);
    expect(await queueOf(cluster, bills)).toMatchObject({ id: 2, next: 1, stopped: true });
  });

  it("does not treat a log as deleted when its creation entry is corrupt", async () => {
    const cluster = await new SmallCluster(5).startFounders();
    await cluster.on(await cluster.createLog("orders")).fill(1);
    await cluster.createLog("bills");
    await cluster.fill(60);
    await cluster.simulation.runFor(1000);
    const disk = stopped(cluster);
    disk.flip(...segmentWith(disk, "n1/log/", '"orders"'));
    const alone = () => Rescue.open({ fileSystem: disk.mount(), random: seededRandom(1) }, ["n1"]);
    const covered = await alone();
    expect(await covered.preview()).toMatchObject({ deleted: [], logs: [{}, {}] });
    await covered.close();
    for (const path of disk.files()) if (path.startsWith("n1/snapshots/")) disk.remove(path);
    const uncovered = await alone();
    await expect(uncovered.run()).rejects.toThrow("the log could take no appends");
    await uncovered.close();
    expect(await rescued(cluster, disk)).toMatchObject({ deleted: [], logs: [{}, {}] });
  });

  it("continues without a log that could accept no appends, once that is moved away", async () => {
    const cluster = await new SmallCluster(5).startFounders();
    const orders = await cluster.createLog("orders");
    await cluster.on(orders).fill(60);
    await cluster.simulation.runFor(1000);
    const disk = stopped(cluster);
    const directory = `n1/logs/${orders.id}`;
    const remove = (prefix: string) => {
      for (const path of disk.files()) if (path.startsWith(prefix)) disk.remove(path);
    };
    disk.flip(...segmentWith(disk, `${directory}/log/`, '"segmentBytes"'));
    remove(`${directory}/snapshots/`);
    const alone = await Rescue.open({ fileSystem: disk.mount(), random: seededRandom(1) }, ["n1"]);
    await expect(alone.run()).rejects.toThrow(`move ${directory} away, which gives up this copy`);
    await alone.close();
    remove(`${directory}/`);
    expect(await rescue(disk.mount(), ["n1"])).toMatchObject({ lost: [orders] });
  });

  it("can be repeated wherever it was interrupted", async () => {
    const { disk } = await killedWithJournals(7);
    const run = async (fileSystem: FileSystem) => void (await rescue(fileSystem, ["n1", "n2"]));
    let repeated = 0;
    const isTried = (label: string) => /^after .*(sync|rename)/.test(label);
    const stops = everyBoundary(() => undefined, run, disk, isTried);

    for await (const { disk: left, label } of stops) {
      left.crash(ALL_LOST);
      const plan = await rescue(left.mount(), ["n1", "n2"], 2).catch((error: Error) => error);
      if (plan instanceof Error) expect(plan.message, label).toContain("of several clusters");
      else {
        repeated++;
        expect(plan, label).toMatchObject({
          best: { path: "n1" },
          logs: [{ log: { nextOffset: 3 } }],
          gaps: [],
        });
      }
      expect(lines((await verify(left, "n1")).filter(isCorruption)), label).toEqual([]);
    }

    expect(repeated).toBeGreaterThan(20);
  });
});

describe.each(["default", "orders"])("a rescue of the log %s without checkpoints", (name) => {
  /** Rescues n1, in whose sealed segments one record is corrupt, and appends to its log. */
  async function appendAfterRescue(hasGroup: boolean, beforeStart?: (disk: SimDisk) => void) {
    const options = { nodes: 1, scrubBytesPerSecond: 1 << 20 };
    const cluster = await new SmallCluster(21, {}, options).startFounders();
    const log = name === "default" ? undefined : await cluster.createLog(name);
    const { positions } = (await cluster.leaderOf(log)).replica();
    if (hasGroup) await cluster.result(positions.seek("billing", Offset(0)));
    await cluster.on(log).fill(30);
    await cluster.simulation.runFor(1000);
    const disk = stopped(cluster);
    disk.flip(...segmentWith(disk, `n1/${log ? `logs/${log.id}/` : ""}log/`, "11|xx"));
    for (const path of disk.files()) if (path.endsWith(".checkpoint")) disk.remove(path);
    await rescue(disk.mount(), ["n1"]);
    const host = cluster.host("n1");
    putBack(disk, host);
    beforeStart?.(host.disk);
    await cluster.restarted(host);
    return cluster.on(log).append("k", "after");
  }

  it("continues if the scrubber finds a corrupt record before the first commit", async () => {
    const path = name === "default" ? /hard-state/ : /logs.*hard-state/;
    const slow = { operation: "sync", path, effect: "slow", delayMs: 3000 } as const;
    const appended = appendAfterRescue(false, (disk) => disk.fault({ ...slow, times: 6 }));
    expect(await appended).toMatchObject({ offset: 30 });
  });

  it("continues if a group makes the node find the corrupt record at startup", async () => {
    expect(await appendAfterRescue(true)).toMatchObject({ offset: 30 });
  });
});

describe("a rescue of a topic with partitions", () => {
  function lose(disk: SimDisk, { id }: NamedLog, files = ""): void {
    for (const path of disk.files()) if (path.includes(`/${id}/${files}`)) disk.remove(path);
  }

  it("founds a lost partition again, with the latest settings, and stops its readers", async () => {
    const cluster = await new SmallCluster(31).startFounders();
    const logs = await cluster.topic("t", [3, 2], { retentionMs: 3_600_000 });
    await cluster.retain(logs, 7_200_000);
    await giveGroup(cluster, logs[1], logs[0], 2);
    const disk = stopped(cluster);
    lose(disk, logs[0], "identity");
    const plan = await rescued(cluster, disk);
    expect([plan.lost, plan.stopped.length]).toMatchObject([[{ name: "t@0", isEmptied: true }], 1]);
    await cluster.join("n2");
    await cluster.on(logs[0]).fill(1);
    expect(await cluster.contents()).toEqual({ "t@0": 1, "t@1": 2 });
    expect((await cluster.settingsOf(logs[0])).current()?.retentionMs).toBe(7_200_000);
  });

  it.each(["lists", "lacks"])(
    "knows the Kafka groups before a partition that it %s",
    async (how) => {
      const cluster = await new SmallCluster(31).startFounders();
      const [{ id }] = await cluster.topic("t", [1]);
      await cluster.simulation.runFor(1000);
      const groups = async () => (await cluster.leadingLog()).replica().positions.kafkaGroups;
      await cluster.result((await groups()).commit("g", new Map([[id, 0]])));
      await cluster.simulation.runFor(1000);
      const early = gathered(cluster.simulation.hosts);
      const { catalogue } = await cluster.leader();
      await cluster.result(catalogue.extend(id, catalogue.defaultSettings(), { partitions: 2 }));
      await cluster.simulation.runFor(2000);

      const disk = stopped(cluster);
      if (how === "lacks") setBack(disk, early, DEFAULT_LOGS);
      await rescued(cluster, disk);
      expect((await groups()).addedPartitions("g").size).toBe(1);
    },
  );

  it("renames all partitions of an older topic, and leaves no gap in an adopted one", async () => {
    const cluster = await new SmallCluster(32).startFounders();
    const [older] = await cluster.topic("t", [1, 2, 3]);
    await cluster.simulation.runFor(1000);
    const early = gathered(cluster.simulation.hosts);

    await cluster.delete(older);
    const [newer] = await cluster.topic("t", [4, 5]);
    await cluster.simulation.runFor(1000);

    const disk = stopped(cluster);
    setBack(disk, early, DEFAULT_LOGS);
    setBack(disk, early, /^n1\//);
    lose(disk, newer);

    await rescued(cluster, disk);

    const old = `t.${older.id}`;
    expect(await cluster.contents()).toEqual({
      [`${old}@0`]: 1,
      [`${old}@1`]: 2,
      [`${old}@2`]: 3,
      "t@0": 0,
      "t@1": 5,
    });
  });
});
