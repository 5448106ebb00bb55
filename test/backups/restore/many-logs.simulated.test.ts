import { describe, expect, it, vi } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { CLUSTER_VERSION } from "../../../src/common/cluster-version.ts";
import { LogError } from "../../../src/common/errors.ts";
import type { NamedLog } from "../../../src/common/log-id.ts";
import { seededRandom } from "../../../src/common/platform.ts";
import { pruneBackups } from "../../../src/backups/restore/prune-backups.ts";
import { restoreBackup } from "../../../src/backups/restore/restore-backup.ts";
import { faultsOf } from "../../../src/backups/restore/verify-backup.ts";
import { refuseShortfall } from "../../../src/cli/commands/restore.ts";
import { ALL_LOST, everyBoundary, SimDisk } from "../../../src/testing/sim/disk/index.ts";
import {
  type Backup,
  type BackupFile,
  filesOf,
  listBackups,
  storedPath,
  writeBackup,
} from "../../../src/storage/backup/backup-folder.ts";
import type { BackupSources } from "../../../src/storage/backup/copy-log.ts";
import { createBackup, type LogToCopy } from "../../../src/backups/create-backup.ts";
import type { FileSystem } from "../../../src/storage/disk/file-system.ts";
import { aesCipher } from "../../../src/storage/encryption/aes-gcm.ts";
import { TopicSettings } from "../../../src/features/topics/topic-settings.ts";
import type { FullReplica } from "../../../src/node/full-replica.ts";
import type { LogApi } from "../../../src/node/node-api.ts";
import { keyIn } from "../../client/topics/producer-rig.ts";
import { lines, verify } from "../../storage/support/written-disk.ts";
import { testKey } from "../../support/encryption.ts";
import { putBack } from "../rescue/copied-directories.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { deal, giveGroup, giveQueue, groupsOf, queueOf } from "../../support/consumers.ts";

const FOLDER = "backup";
const NODES = ["n1", "n2", "n3"].map((nodeId) => ({ nodeId, path: nodeId }));

function newCluster(seed: number): SmallCluster {
  const encryption = aesCipher([testKey(1)]);
  return new SmallCluster(
    seed,
    {},
    {
      nodes: 4,
      founders: 3,
      deps: (_, deps) => ({ ...deps, encryption }),
    },
  );
}

/** Three records in the default log, then `orders` with 25 and `bills` with 5. */
async function shop(seed: number) {
  const cluster = await newCluster(seed).startFounders();
  await cluster.fill(3);
  const orders = await cluster.createLog("orders");
  const bills = await cluster.createLog("bills");
  await cluster.on(orders).fill(25);
  await cluster.on(bills).fill(5);
  return { cluster, orders, bills, disk: new SimDisk() };
}

/** A log as the command copies it. `before` runs when it is its turn. */
function toCopy(cluster: SmallCluster, named?: NamedLog, before?: () => Promise<unknown>) {
  const sources = async (): Promise<BackupSources> => {
    await before?.();
    const node = await cluster.leaderOf(named);
    const firstIndex = await cluster.result(node.replica().maintenance.roll(true));
    const open = () => node.status().segments.find(({ state }) => state !== "sealed");
    await cluster.until("all is sealed", () => open()?.firstIndex === firstIndex);
    const { fileServer } = node.replica();
    const segments = async () => node.status().segments;
    return [
      {
        nodeId: node.nodeId,
        rolledAt: firstIndex,
        logStartOffset: async () => node.status().logStartOffset,
        segments,
        read: (...at) => cluster.result(fileServer.read(...at)),
      },
    ];
  };
  return { logRef: named, sources };
}

function lastTimestamp({ nodes }: SmallCluster): number {
  const segments = nodes.flatMap((node) => node.logs().flatMap((log) => log.status().segments));
  return Math.max(...segments.map((segment) => segment.lastTimestamp));
}

async function backUp(
  disk: SimDisk,
  logs: readonly LogToCopy[],
  notes: string[] = [],
  wallMs = 1000,
  clusterTime?: number,
) {
  const cluster = { clusterId: "c1", clusterVersion: 7, clusterTime };
  const place = { fileSystem: disk.mount(), folder: FOLDER };
  return (await createBackup({ ...place, ...cluster, logs, wallMs, notes })) as Backup;
}

const backUpAll = async (cluster: SmallCluster, disk: SimDisk) =>
  backUp(
    disk,
    [undefined, ...(await cluster.logs())].map((log) => toCopy(cluster, log)),
    [],
    lastTimestamp(cluster),
  );

type Options = Partial<Parameters<typeof restoreBackup>[0]>;

function restore(fileSystem: FileSystem, backup: Backup, options: Options = {}) {
  const random = seededRandom(4);
  const backups = [backup];
  return restoreBackup({ fileSystem, folder: FOLDER, backups, nodes: NODES, random, ...options });
}

async function restored(disk: SimDisk, backup: Backup, options: Options = {}) {
  const plan = await restore(disk.mount(), backup, options);
  const cluster = newCluster(99);
  for (const { nodeId } of NODES) putBack(disk, cluster.host(nodeId));
  return { cluster: await cluster.startFounders(), ...plan };
}

/** Keeps the leader of a partition from copying the settings of its topic. */
function delayTopicSettings(log: LogApi) {
  const { all } = (log.replica() as FullReplica).features;
  const topic = all.find((feature) => feature instanceof TopicSettings) as TopicSettings;
  return vi.spyOn(topic, "orderDueEntries").mockReturnValue();
}

describe("a backup of many logs", () => {
  it("is restored with all names, ids and records, and a new node gets every log", async () => {
    const { cluster: old, orders, bills, disk } = await shop(1);
    await old.delete(await old.createLog("gone"));
    const { cluster, notes } = await restored(disk, await backUpAll(old, disk));
    expect([notes, lines(await verify(disk, "n1"))]).toEqual([[], []]);
    expect(await cluster.logs()).toEqual([orders, bills]);
    await cluster.join("n4");
    await cluster.on(bills).fill(1);
    expect(await cluster.counts(undefined)).toEqual([3, 3, 3, 3]);
    expect(await cluster.counts(orders)).toEqual([25, 25, 25, 25]);
    expect(await cluster.counts(bills)).toEqual([6, 6, 6, 6]);
    cluster.simulation.kill(cluster.host("n1"));
    await cluster.on(orders).fill(1);
    const next = await cluster.createLog("next");
    expect([next.id[0], await cluster.counts(next)]).toEqual(["4", [0, 0, 0]]);
  });

  it("has version 4 only with more than 100 logs, and restores them all", async () => {
    const old = await new SmallCluster(36, {}, { nodes: 1, founders: 1 }).startFounders();
    const disk = new SimDisk();
    const logs: NamedLog[] = [];
    while (logs.length < 100) logs.push(await old.createLog(`log-${logs.length}`));
    const copies = [undefined, ...logs].map((log) => toCopy(old, log));
    const readManifest = ({ id }: Backup) =>
      String(Buffer.from(disk.readFile(`${FOLDER}/${id}.backup`)));
    expect(readManifest(await backUp(disk, copies.slice(0, 100)))).toContain('"version": 2');
    const backup = await backUp(disk, copies, [], 2000);
    expect(readManifest(backup)).toContain('"version": 4');
    const plan = await restore(disk.mount(), backup, { nodes: NODES.slice(0, 1) });
    expect([plan.logs.length, plan.leftOut]).toEqual([101, []]);
    expect(lines(await verify(disk, "n1"))).toEqual([]);
  });

  it("keeps max.compaction.lag.ms, so that old and new deletions are purged", async () => {
    const old = await newCluster(3).startFounders();
    const keys = await old.createLog("keys", {
      cleanupPolicy: "compact",
      maxCompactionLagMs: 30_000,
    });
    for (const key of ["u7", "u8", "u9"]) await old.on(keys).append(key, `secret of ${key}`);
    await old.result((await old.leaderOf(keys)).replica().maintenance.triggerSnapshot());
    await old.on(keys).append("u7", undefined);
    const disk = new SimDisk();
    const backup = await backUpAll(old, disk);
    const valuesIn = async (cluster: SmallCluster) => {
      const values: string[] = [];
      for (const log of cluster.replicas(keys)) {
        values.push((await cluster.recordsIn(log)).flatMap(({ value }) => value ?? []).join());
      }
      return values;
    };
    expect(await valuesIn(old)).toEqual(Array(3).fill(expect.stringContaining("secret of u7")));

    const { cluster } = await restored(disk, backup);
    await cluster.simulation.runFor(30_000);
    expect(await valuesIn(cluster)).toEqual(Array(3).fill("secret of u8,secret of u9"));
    await cluster.on(keys).append("u8", undefined);
    await cluster.simulation.runFor(30_000);
    expect(await valuesIn(cluster)).toEqual(Array(3).fill("secret of u9"));
    expect(cluster.replicas(keys).flatMap((log) => log.problems())).toEqual([]);
  });

  it("is restored with the new members even if the old members had changed", async () => {
    const { cluster: old, orders, disk } = await shop(21);
    await old.join("n4");
    const { cluster } = await restored(disk, await backUpAll(old, disk));
    await cluster.on(orders).fill(1);
    const { raft } = (await cluster.leader()).defaultLog.status();
    expect(raft?.configuration.membership.voters).toEqual(["n1", "n2", "n3"]);
  });

  it("has the latest changes of a quiet log, and copies nothing twice", async () => {
    const { cluster: old, orders, disk } = await shop(2);
    await backUpAll(old, disk);
    expect(filesOf(await backUpAll(old, disk))).toHaveLength(disk.files().length - 2);
    await old.result((await old.leaderOf(orders)).replica().maintenance.trim(Offset(3)));
    const empty = await old.createLog("empty");
    const backup = await backUpAll(old, disk);
    expect(backup.logs?.map(({ newBytes }) => newBytes > 0)).toEqual([true, false, true]);
    await pruneBackups(disk.mount(), FOLDER, (backups) => backups.slice(-1));
    const { cluster } = await restored(disk, backup);
    expect(await cluster.counts(orders)).toEqual([22, 22, 22]);
    expect(await cluster.counts(empty)).toEqual([0, 0, 0]);
  });

  it("has a format version of its own only if there are named logs", async () => {
    const { cluster, disk } = await shop(3);
    const written = [await backUp(disk, [toCopy(cluster)]), await backUpAll(cluster, disk)];
    const texts = written.map(({ id }) => Buffer.from(disk.readFile(`${FOLDER}/${id}.backup`)));
    expect(texts.map((text) => /"version": (\d)/.exec(text.toString())?.[1])).toEqual(["1", "2"]);
    expect((await listBackups(disk.mount(), FOLDER)).backups).toEqual(written);
  });

  it("names the logs that are created or deleted meanwhile, and restores none empty", async () => {
    const { cluster: old, orders, bills, disk } = await shop(4);
    const notices: string[] = [];
    const logs = [
      toCopy(old, orders),
      toCopy(old, undefined, async () => [await old.delete(orders), await old.createLog("late")]),
      toCopy(old, bills, () => Promise.reject(new LogError("LOG_NOT_FOUND", "deleted"))),
    ];
    const { cluster, leftOut } = await restored(disk, await backUp(disk, logs, notices));
    expect(notices).toEqual([expect.stringContaining("bills was deleted meanwhile")]);
    expect(leftOut.map(({ name }) => name)).toEqual(["orders", "bills", "late"]);
    expect(await cluster.logs()).toEqual([]);
  });

  it("copies a log before the source of its group, so that the group can continue", async () => {
    const { cluster: old, orders, bills, disk } = await shop(5);
    const work = async () => [
      await old.on(orders).fill(1),
      await giveGroup(old, bills, orders, 26),
    ];
    const logs = [
      toCopy(old),
      toCopy(old, orders),
      { ...toCopy(old, bills, work), refersTo: [orders.id] },
    ];
    const { cluster, notes } = await restored(disk, await backUp(disk, logs));
    expect([notes, await cluster.counts(orders)]).toEqual([[], [26, 26, 26]]);
  });
});

describe("a restore of many logs", () => {
  it("ends one log at an offset, and stops the group that had passed it", async () => {
    const { cluster: old, orders, bills, disk } = await shop(6);
    await giveGroup(old, bills, orders, 20);
    const to = { to: { offset: Offset(12) }, log: "orders" };
    const { cluster, notes } = await restored(disk, await backUpAll(old, disk), to);
    expect(await cluster.counts(orders)).toEqual([12, 12, 12]);
    expect(await cluster.counts(bills)).toEqual([5, 5, 5]);
    expect(notes).toEqual([expect.stringContaining("balsa group list --log bills")]);
    expect(await groupsOf(cluster, bills)).toMatchObject([{ stopped: true }]);
  });

  it("keeps the unprocessed records of a group whose log is older than its last hold", async () => {
    const { cluster: old, orders, bills, disk } = await shop(6);
    const { settings } = (await old.leaderOf(orders)).replica();
    const keep = { retentionKeepUnprocessed: true, retentionBytes: 2048 };
    await old.result(settings.change(keep));
    await giveGroup(old, bills, orders, 1);
    await old.on(bills).fill(20);
    await giveGroup(old, bills, orders, 0);
    const to = { to: { offset: Offset(6) }, log: "bills" };
    const { cluster } = await restored(disk, await backUpAll(old, disk), to);
    await cluster.simulation.runFor(4000);
    expect(await cluster.counts(orders)).toEqual([25, 25, 25]);
    await giveGroup(cluster, bills, orders, 25);
    const source = await cluster.leaderOf(orders);
    await cluster.until("retention goes on", () => source.status().logStartOffset > 0);
  });

  it("keeps the encrypted positions of Kafka groups, and stops those beyond the end", async () => {
    const { cluster: old, orders, bills, disk } = await shop(6);
    const { positions, state } = (await old.leader()).defaultLog.replica();
    const offsets = new Map([orders.id, bills.id, ""].map((id, at) => [id, [20, 5, 3][at]]));
    await old.result(positions.kafkaGroups.commit("billing", offsets));
    expect(JSON.stringify(state.positions.all())).not.toContain("billing");
    const to = { to: { offset: Offset(12) }, log: "orders" };
    const { cluster, notes } = await restored(disk, await backUpAll(old, disk), to);
    expect(notes).toEqual([expect.stringContaining("balsa group list --log default")]);
    const { kafkaGroups } = (await cluster.leader()).defaultLog.replica().positions;
    expect((await cluster.result(kafkaGroups.all())).get("billing")).toEqual([
      { source: orders.id, next: 20, stopped: true },
      { source: bills.id, next: 5, stopped: false },
      { source: "", next: 3, stopped: false },
    ]);
  });

  it("does not rewind the catalogue with the default log", async () => {
    const { cluster: old, orders, bills, disk } = await shop(7);
    const to = { to: { offset: Offset(1) }, log: "default" };
    const { cluster } = await restored(disk, await backUpAll(old, disk), to);
    expect(await cluster.logs()).toEqual([orders, bills]);
    expect(await cluster.counts(undefined)).toEqual([1, 1, 1]);
    expect(await cluster.counts(orders)).toEqual([25, 25, 25]);
  });

  it("names a log that existed at that time, and was deleted before the backup", async () => {
    const { cluster: old, orders, bills, disk } = await shop(10);
    const timestamp = (await old.leader()).defaultLog.status().segments.at(-1)?.lastTimestamp ?? 0;
    for (const log of [orders, bills]) {
      await old.delete(log);
      const backup = await backUpAll(old, disk);
      const { leftOut } = await restore(disk.fork().mount(), backup, { to: { timestamp } });
      expect(leftOut[0]).toMatchObject({ ...orders, why: expect.stringContaining("deleted") });
    }
  });

  it("ends all logs at one time, and restores a younger log as empty", async () => {
    const { cluster: old, orders, disk } = await shop(8);
    const timestamp = (await old.leader()).defaultLog.status().segments.at(-1)?.lastTimestamp ?? 0;
    const backup = await backUpAll(old, disk);
    const young = backup.logs?.[1] as NamedLog;
    const { cluster } = await restored(disk, backup, { to: { timestamp } });
    await cluster.on(young).fill(1);
    expect(await cluster.counts(young)).toEqual([1, 1, 1]);
    expect(await cluster.counts(orders)).toEqual([0, 0, 0]);
  });

  it("gives a directory its identity only when all logs are in it", async () => {
    const old = await newCluster(9).startFounders();
    await old.on(await old.createLog("orders")).fill(1);
    const disk = new SimDisk();
    const backup = await backUpAll(old, disk);
    const run = async (fileSystem: FileSystem) =>
      void (await restore(fileSystem, backup, { nodes: NODES.slice(0, 1) }));
    const whole = disk.fork();
    await run(whole.mount());
    const ofLogs = (one: SimDisk) => one.files().filter((path) => path.startsWith("n1/log"));

    let withIdentity = 0;
    for await (const { disk: left, label } of everyBoundary(() => undefined, run, disk)) {
      left.crash(ALL_LOST);
      if (!left.files().includes("n1/identity.0")) continue;
      withIdentity++;
      for (const path of ofLogs(whole).filter((one) => !one.endsWith("journal"))) {
        expect(left.readFile(path), `${label} ${path}`).toEqual(whole.readFile(path));
      }
    }

    expect(withIdentity).toBeGreaterThan(0);
  });
});

describe("a restore of a queue", () => {
  it("gives it a new id, and frees its running job without counting a fault", async () => {
    const { cluster: old, orders, bills, disk } = await shop(31);
    await giveQueue(old, bills, orders, 25);
    const { cluster, notes } = await restored(disk, await backUpAll(old, disk));
    const queue = await queueOf(cluster, bills);
    expect([notes, queue]).toMatchObject([[], { id: 2, next: 25, stopped: false }]);
    expect(queue?.jobs.get(24)).toMatchObject({ holder: undefined, attempt: 1, crashes: 0 });
  });

  it("stops it if its source ends earlier, and says how it continues", async () => {
    const { cluster: old, orders, bills, disk } = await shop(32);
    await giveQueue(old, bills, orders, 20);
    const to = { to: { offset: Offset(12) }, log: "orders" };
    const { cluster, notes } = await restored(disk, await backUpAll(old, disk), to);
    expect(notes).toEqual([
      'the queue "billing" of the log bills is stopped, because it had reached offset 20 of the ' +
        "log orders, which ends at 12: `balsa queue drop billing --lost --log bills` accepts the " +
        "loss and continues",
    ]);
    const stopped = { next: 12, stopped: true, totals: { lost: 1 } };
    expect(await queueOf(cluster, bills)).toMatchObject(stopped);
  });

  it("reports jobs whose records are before the beginning of the source", async () => {
    const { cluster: old, orders, bills, disk } = await shop(33);
    await giveQueue(old, bills, orders, 5);
    await old.result((await old.leaderOf(orders)).replica().maintenance.trim(Offset(5)));
    const { notes } = await restore(disk.mount(), await backUpAll(old, disk));
    expect(notes).toEqual([expect.stringContaining("has jobs before offset 5 of the log orders")]);
  });

  it("reports a source that no backup has, and treats it as deleted", async () => {
    const { cluster: old, bills, disk } = await shop(34);
    let late = bills;
    const work = async () => giveQueue(old, bills, (late = await old.createLog("late")), 1);
    const backup = await backUp(disk, [toCopy(old), toCopy(old, bills, work)]);
    const { cluster, notes } = await restored(disk, backup);
    expect(notes).toEqual([expect.stringContaining("does not have its source")]);
    const node = await cluster.leader();
    expect(() => node.logById(late.id)).toThrow(expect.objectContaining({ code: "LOG_NOT_FOUND" }));
  });

  it("reports dead letters that are not restored, unless their log was deleted", async () => {
    const { cluster: old, orders, bills, disk } = await shop(35);
    const bad = await old.createLog("bad");
    await old.on(bad).fill(3);
    await giveQueue(old, bills, orders, 20);
    await deal(old, bills, { close: { deadLetters: [19] }, letters: [{ log: bad.id, end: 3 }] });
    const notesOf = async (backup: Backup, options: Options = {}) =>
      (await restore(disk.mount(), backup, { dryRun: true, ...options })).notes;
    const whole = await backUpAll(old, disk);
    expect(await notesOf(whole)).toEqual([]);
    expect(await notesOf(whole, { to: { offset: Offset(2) }, log: "bad" })).toEqual([
      expect.stringMatching(/lost dead letters.* offset 3 of the log bad, which ends at 2/),
    ]);
    const others = [undefined, orders, bills].map((log) => toCopy(old, log));
    expect(await notesOf(await backUp(disk, others))).toEqual([
      expect.stringMatching(/lost dead letters.* does not have their log/),
    ]);
    await old.delete(bad);
    expect(await notesOf(await backUpAll(old, disk))).toEqual([]);
  });
});

describe("a restore from several backups", () => {
  /** A time after all entries so far, and before all later ones, although the clocks differ. */
  async function now(cluster: SmallCluster) {
    const timestamp = lastTimestamp(cluster) + 1;
    await cluster.simulation.runFor(3000);
    return { timestamp };
  }

  async function restoredFromAll(disk: SimDisk, options: Options = {}) {
    const { backups } = await listBackups(disk.mount(), FOLDER);
    const result = await restored(disk, backups[0] as Backup, { backups, ...options });
    expect(lines(await verify(disk, "n1"))).toEqual([]);
    const missing = Object.fromEntries(result.logs.map((log) => [log.name, log.missing]));
    return { ...result, missing };
  }

  /** Lets every node delete or compact the sealed segments; with `before` after a trim. */
  async function clean(cluster: SmallCluster, log: NamedLog | undefined, before?: number) {
    const leader = await cluster.leaderOf(log);
    const { maintenance } = leader.replica();
    const start = () => leader.status().raft?.prev.index ?? 0;
    const was = start();
    if (before !== undefined) await cluster.result(maintenance.trim(Offset(before)));
    const index = await cluster.result(maintenance.triggerSnapshot());
    await cluster.until("it is cleaned", () => (before ? start() > was : start() >= index));
    await cluster.simulation.runFor(2000);
  }

  const corruptLog = (named?: NamedLog): LogToCopy => ({
    logRef: named,
    sources: () => Promise.reject(new LogError("CORRUPT", "entry 7 is corrupt")),
  });

  it.each([
    ["retention", { retentionMs: 2000, segmentMs: 1000 }],
    ["compaction", { cleanupPolicy: "compact", minCleanableDirtyRatio: 0 }],
  ] as const)("gives all orders although %s has moved another log on", async (how, settings) => {
    const { cluster: old, orders, disk } = await shop(11);
    const clicks = await old.createLog("clicks", settings);
    await backUpAll(old, disk);
    await old.on(orders).fill(10);
    const to = await now(old);
    await old.on(clicks).fill(2);
    await old.simulation.runFor(10_000);
    if (how === "compaction") await clean(old, clicks);
    await backUpAll(old, disk);
    const { cluster, missing } = await restoredFromAll(disk, { to });
    expect(await cluster.counts(orders)).toEqual([35, 35, 35]);
    expect(await cluster.counts(clicks)).toEqual([0, 0, 0]);
    const lost = expect.stringMatching(/^any records from offset 0 on: .* removed them/);
    expect(missing).toEqual({ default: [], orders: [], bills: [], clicks: [lost] });
  });

  it("restores a compacted log's values of that time, or warns that they are later", async () => {
    const { cluster: old, disk } = await shop(19);
    const map = await old.createLog("map", { cleanupPolicy: "compact", minCleanableDirtyRatio: 0 });
    await old.on(map).append("k", "first");
    const early = await now(old);
    await old.on(map).append("k", "second");
    const to = await now(old);
    await clean(old, map);
    await backUpAll(old, disk);
    const { cluster, logs } = await restoredFromAll(disk.fork(), { to });
    expect(logs.at(-1)).toMatchObject({ isLater: false, endsAtPoint: true });
    const records = await cluster.recordsIn(await cluster.leaderOf(map));
    expect(records).toEqual([{ offset: 1, key: "k", value: "second" }]);
    const { missing } = await restoredFromAll(disk, { to: early });
    expect(missing["map"]).toEqual([expect.stringContaining("LATER state")]);
  });

  it("says that the groups and queues of a compacted log are from a later time", async () => {
    const { cluster: old, disk, orders } = await shop(21);
    const map = await old.createLog("map", { cleanupPolicy: "compact", minCleanableDirtyRatio: 0 });
    await old.on(map).append("k", "value");
    await giveGroup(old, map, orders, 5);
    const to = await now(old);
    await giveGroup(old, map, orders, 20);
    await giveQueue(old, map, orders, 20);
    await clean(old, map);
    const plan = await restore(disk.mount(), await backUpAll(old, disk), { to });
    const { logs } = plan;
    expect(logs.at(-1)?.missing.join()).toMatch(/groups skip records.*closed since do not run/);
    expect(() => refuseShortfall(plan, [], undefined)).toThrow("log map, so they may skip");
    expect(() => refuseShortfall(plan, [], undefined, { withoutReaders: true })).not.toThrow();
  });

  it.each(["group", "queue"])("fails only if a later %s has passed records", async (kind) => {
    const { cluster: old, disk, orders } = await shop(21);
    const map = await old.createLog("map", { cleanupPolicy: "compact", minCleanableDirtyRatio: 0 });
    await old.on(map).append("k", "value");
    await giveGroup(old, map, orders, 5);
    await giveQueue(old, map, orders, 5);
    await backUpAll(old, disk);
    await old.on(map).append("k", "only in the later backup");
    const to = await now(old);

    const restoreAgain = async () => {
      await old.result((await old.leaderOf(map)).replica().maintenance.roll(true));
      await old.simulation.runFor(1000);
      await clean(old, map);
      const copy = disk.fork();
      await backUpAll(old, copy);
      const { backups } = await listBackups(copy.mount(), FOLDER);
      const plan = await restore(copy.mount(), backups[0] as Backup, { backups, to });
      expect(plan.logs.at(-1)?.missing.join()).toContain("LATER ones are restored");
      refuseShortfall(plan, [], undefined);
    };
    await giveGroup(old, map, orders, 5);
    await deal(old, map, { open: [5], next: 6 });
    await restoreAgain();

    if (kind === "group") await giveGroup(old, map, orders, 6);
    else await deal(old, map, { close: { finished: [4] } });
    await expect(restoreAgain()).rejects.toThrow("may skip records");
  });

  it("says that the groups and queues of a quiet log come from an older backup", async () => {
    const { cluster: old, bills, disk, orders } = await shop(22);
    await giveGroup(old, bills, orders, 5);
    await giveQueue(old, bills, orders, 5);
    await backUpAll(old, disk);
    await giveGroup(old, bills, orders, 20);
    const to = await now(old);
    const leader = await old.leaderOf(bills);
    await old.result(leader.replica().maintenance.trim(Offset(5)));
    const next = await old.result(leader.replica().maintenance.roll(true));
    await old.until("it is cleaned", () => leader.status().raft?.prev.index === next - 1);
    await backUpAll(old, disk);
    const { missing } = await restoredFromAll(disk, { to });
    expect(missing["bills"]).toEqual([
      expect.stringContaining("may read records again"),
      expect.stringContaining("jobs may run again"),
      expect.stringContaining("any trims, changes of settings"),
    ]);
  });

  it("treats a compacted log as changed if it has dropped a later tombstone", async () => {
    const { cluster: old, disk } = await shop(20);
    const settings = { cleanupPolicy: "compact", deleteRetentionMs: 0 } as const;
    const map = await old.createLog("map", { ...settings, minCleanableDirtyRatio: 0 });
    for (const key of ["kept", "deleted"]) await old.on(map).append(key, "value");
    const to = await now(old);
    await old.on(map).append("deleted", undefined);
    await clean(old, map);
    await backUpAll(old, disk);
    await clean(old, map);
    const { logs } = await restore(disk.mount(), await backUpAll(old, disk), { to });
    expect(logs.at(-1)).toMatchObject({ isLater: true });
  });

  it("undoes a trim with the segments of an older backup, or names what it removed", async () => {
    for (const [trimmed, count, lost] of [
      [20, 55, []],
      [45, 14, [expect.stringMatching(/^the records from offset 0 to 40: .* has some/)]],
    ] as const) {
      const { cluster: old, orders, disk } = await shop(12);
      await backUpAll(old, disk);
      await old.on(orders).fill(30);
      const to = await now(old);
      await clean(old, orders, trimmed);
      await backUpAll(old, disk);
      const { cluster, missing } = await restoredFromAll(disk, { to });
      expect(missing["orders"]).toEqual(lost);
      expect(await cluster.counts(orders)).toEqual([count, count, count]);
    }
  });

  it("stops a group whose source comes from an older backup", async () => {
    const { cluster: old, orders, bills, disk } = await shop(13);
    await backUpAll(old, disk);
    await old.on(orders).fill(5);
    await giveGroup(old, bills, orders, 30);
    const to = await now(old);
    await old.on(orders).fill(1);
    await clean(old, orders, 31);
    await backUpAll(old, disk);
    const { cluster } = await restoredFromAll(disk, { to });
    expect(await cluster.counts(orders)).toEqual([25, 25, 25]);
    expect(await groupsOf(cluster, bills)).toMatchObject([{ stopped: true }]);
  });

  it("restores the logs that existed then, whatever was deleted or created since", async () => {
    const { cluster: old, orders, bills, disk } = await shop(14);
    await backUpAll(old, disk);
    const to = await now(old);
    await old.delete(orders);
    const again = await old.createLog("orders");
    const young = await old.createLog("young", { cleanupPolicy: "compact" });
    await old.on(young).fill(3);
    await clean(old, young);
    await backUpAll(old, disk);
    const { cluster, leftOut, missing } = await restoredFromAll(disk.fork(), { to });
    expect([await cluster.logs(), leftOut]).toMatchObject([[orders, bills, young], [again]]);
    expect(missing["orders"]).toEqual([expect.stringContaining("the log was deleted")]);
    expect(await cluster.counts(orders)).toEqual([25, 25, 25]);
    expect(await cluster.counts(young)).toEqual([0, 0, 0]);
    expect((await cluster.leaderOf(young)).replica().state.settings?.cleanupPolicy).toBe("compact");
    const named = await restoredFromAll(disk, { to, log: "orders" });
    expect(await named.cluster.logs()).toEqual([orders, bills, young]);
    expect(await named.cluster.counts(young)).toEqual([3, 3, 3]);
  });

  it("does not treat a log as younger because a quiet default log omits it", async () => {
    const { cluster: old, disk } = await shop(41);
    await old.result(
      (await old.leaderOf(undefined)).replica().settings.change({ cleanupPolicy: "compact" }),
    );
    await backUpAll(old, disk);
    const map = await old.createLog("map", { cleanupPolicy: "compact" });
    await old.on(map).append("k", "before");
    const to = await now(old);
    await old.on(map).append("other", "after");
    await backUpAll(old, new SimDisk());
    for (const log of [undefined, map]) await clean(old, log);
    await backUpAll(old, disk);
    const { logs } = await restoredFromAll(disk, { to });
    const missing = [expect.stringContaining("LATER state")];
    expect(logs.at(-1)).toMatchObject({ isYounger: false, missing });
  });

  it("gives no partition a later retention without a warning", async () => {
    const [old, disk] = [await newCluster(42).startFounders(), new SimDisk()];
    const logs = await old.topic("t", [3, 3]);
    const to = await now(old);
    await old.retain(logs, 60_000);
    await old.on(logs[1]).fill(1);
    await clean(old, logs[1], 4);
    const backup = await backUpAll(old, disk);
    const wallMs = to.timestamp + 100_000;
    const { cluster } = await restoredFromAll(disk.fork(), { to });
    await cluster.simulation.runFor(200_000);
    expect(await cluster.contents()).toEqual({ "t@0": 3, "t@1": 0 });
    const { notes } = await restore(disk.mount(), backup, {
      to: { offset: Offset(2) },
      log: "t",
      wallMs,
    });
    expect(notes).toEqual([expect.stringContaining("of the log t@0 are older than retention.ms")]);
  });

  it("ignores the later retention of a partition 0 that does not reach back", async () => {
    const [old, disk] = [await newCluster(42).startFounders(), new SimDisk()];
    const logs = await old.topic("t", [3, 3]);
    const to = await now(old);
    await old.retain(logs, 60_000);
    await old.on(logs[0]).fill(1);
    await clean(old, logs[0], 4);
    const plan = await restore(disk.mount(), await backUpAll(old, disk), { to, dryRun: true });
    expect(plan.logs[2]?.settings).toEqual(plan.logs[2]?.state.settings);
    expect(plan.logs[1]?.state.settings?.retentionMs).toBe(60_000);
  });

  it("warns that retention will delete compacted records", async () => {
    const [old, disk] = [await newCluster(44).startFounders(), new SimDisk()];
    const map = await old.createLog("map", {
      cleanupPolicy: "compact,delete",
      retentionMs: 60_000,
    });
    await old.on(map).fill(3);
    const wallMs = (await now(old)).timestamp + 61_000;
    await clean(old, map);
    const { notes } = await restore(disk.mount(), await backUpAll(old, disk), { wallMs });
    expect(notes).toEqual([expect.stringContaining("of the log map are older than retention.ms")]);
  });

  it("undoes a trim after the last record before an offset, although it is compacted", async () => {
    const { cluster: old, disk } = await shop(43);
    const map = await old.createLog("map", { cleanupPolicy: "compact" });
    for (const key of ["a", "b", "c"]) await old.on(map).append(key, "value");
    await backUpAll(old, disk);
    await old.result((await old.leaderOf(map)).replica().maintenance.trim(Offset(2)));
    await backUpAll(old, new SimDisk());
    await clean(old, map);
    await backUpAll(old, disk);
    const { cluster, missing } = await restoredFromAll(disk, {
      to: { offset: Offset(3) },
      log: "map",
    });
    expect([await cluster.counts(map), missing["map"]]).toEqual([[3, 3, 3], []]);
  });

  it("says that the only copy may include a later trim or retention", async () => {
    const [old, disk] = [await newCluster(45).startFounders(), new SimDisk()];
    const map = await old.createLog("map", { cleanupPolicy: "compact" });
    for (const key of ["a", "b", "c"]) await old.on(map).append(key, "value");
    const time = await now(old);
    const { maintenance, settings } = (await old.leaderOf(map)).replica();
    await old.result(maintenance.trim(Offset(2)));
    await old.result(settings.change({ cleanupPolicy: "compact,delete", retentionMs: 60_000 }));
    await backUpAll(old, new SimDisk());
    await clean(old, map);
    const backup = await backUpAll(old, disk);
    for (const to of [time, { offset: Offset(3) }]) {
      const { logs } = await restore(disk.mount(), backup, { to, log: "map", dryRun: true });
      expect.soft(logs[1]?.missing.join()).toMatch(/any records before offset 2.*LATER retention/);
    }
  });

  it("knows the newest backup although the clock was set back", async () => {
    const { cluster: old, orders, disk } = await shop(46);
    const logs = [toCopy(old), toCopy(old, orders)];
    await backUp(disk, logs, [], 9000);
    await old.on(orders).fill(5);
    await backUp(disk, logs, [], 1000);
    await pruneBackups(disk.mount(), FOLDER, (backups) => backups.slice(-1));
    const { backups } = await listBackups(disk.mount(), FOLDER);
    expect(backups.map((backup) => backup.logs?.[0]?.end.offset)).toEqual([30]);
  });

  it("names the records after a backup whose clock was ahead", async () => {
    const { cluster: old, orders, bills, disk } = await shop(52);
    const logs = [undefined, orders, bills].map((log) => toCopy(old, log));
    const backup = await backUp(disk, logs, [], lastTimestamp(old) + 3_600_000);
    await old.on(orders).fill(5);
    const plan = await restore(disk.mount(), backup, { to: await now(old), dryRun: true });
    expect(plan.logs[1]?.missing).toEqual([expect.stringContaining("from offset 25 on")]);
  });

  it("names the records that a log got during a backup whose clock was ahead", async () => {
    const { cluster: old, orders, bills, disk } = await shop(52);
    const began = (await now(old)).timestamp + 1;
    let during = 0;
    const work = async () => {
      await old.on(orders).fill(5);
      during = (await now(old)).timestamp;
    };
    const logs = [toCopy(old), toCopy(old, orders), toCopy(old, bills, work)];
    await backUp(disk, logs, [], began + 3_600_000, began);
    const { backups } = await listBackups(disk.mount(), FOLDER);
    const missingAt = async (timestamp: number) => {
      const options = { to: { timestamp }, dryRun: true };
      return (await restore(disk.mount(), backups[0] as Backup, options)).logs[1]?.missing;
    };
    expect(await missingAt(during)).toEqual([expect.stringContaining("from offset 25 on")]);
    expect(await missingAt(began - 1)).toEqual([]);
  });

  it("finds an omitted log in a backup that lacks the cluster's time", async () => {
    const { cluster: old, orders, disk } = await shop(53);
    const backup = await backUp(disk, [toCopy(old), toCopy(old, orders)], [], 1);
    const faults = await faultsOf({ fileSystem: disk.mount(), folder: FOLDER }, backup);
    expect(faults).toEqual([expect.stringContaining("lacks the log bills")]);
  });

  it("treats a backup as incomplete if it omits a log of its catalogue", async () => {
    const { cluster: old, orders, disk } = await shop(53);
    await backUpAll(old, disk);
    const { timestamp } = await now(old);
    await old.createLog("younger");
    const deleted = () => Promise.reject(new LogError("LOG_NOT_FOUND", "deleted"));
    await backUp(disk, [toCopy(old), toCopy(old, orders, deleted)], [], 1000, timestamp);

    const place = { fileSystem: disk.mount(), folder: FOLDER };
    const { backups } = await listBackups(place.fileSystem, FOLDER);
    const faults = await Promise.all(backups.map((backup) => faultsOf(place, backup)));
    expect.soft(faults).toEqual([[], [expect.stringContaining("lacks the log bills")]]);

    const pruned = await pruneBackups(place.fileSystem, FOLDER, (all) => all.slice(-1));
    expect(pruned.backups).toHaveLength(0);

    const { logs } = await restore(place.fileSystem, backups[0] as Backup, {
      backups,
      dryRun: true,
    });
    expect(logs.map(({ contents, name }) => `${name} ${contents.end.offset}`)).toEqual([
      "default 3",
      "bills 5",
    ]);
    expect(logs[1]?.corruption).toContain("not copied");
  });

  it("refuses a backup that would count as older than the last one", async () => {
    const [old, disk] = [await newCluster(54).startFounders(), new SimDisk()];
    await old.fill(9);
    await backUpAll(old, disk);
    // The same seed gives the cluster as it is after all its disks were set back.
    const setBack = await newCluster(54).startFounders();
    await setBack.fill(2);
    await expect(backUpAll(setBack, disk)).rejects.toThrow("use a new folder");
    await setBack.fill(20);
    await expect(backUpAll(setBack, disk)).rejects.toThrow("use a new folder");
  });

  it("prunes no folder of several clusters, and restores only a later, longer one", async () => {
    const [old, disk] = [await newCluster(47).startFounders(), new SimDisk()];
    await old.fill(1);
    const other = { ...(await backUpAll(old, disk)), id: "20260131T120000Z", clusterId: "c2" };
    await writeBackup(disk.mount(), FOLDER, other);
    const pruning = pruneBackups(disk.mount(), FOLDER, (backups) => backups.slice(-1));
    await expect(pruning).rejects.toThrow("several clusters");
    await expect(restoredFromAll(disk)).rejects.toThrow(/several clusters.*--backup/);

    await old.fill(1);
    const elsewhere = new SimDisk();
    const longer = await backUpAll(old, elsewhere);
    for (const path of elsewhere.files()) disk.put(path, elsewhere.readFile(path));
    const add = (madeAt: number) =>
      writeBackup(disk.mount(), FOLDER, { ...longer, clusterId: "c3", madeAt });
    await add(other.madeAt - 1);
    await expect(restoredFromAll(disk)).rejects.toThrow("several clusters");
    await add(other.madeAt + 1);
    await expect(restoredFromAll(disk, { log: "gone", to: { timestamp: 1 } })).rejects.toThrow(
      "has a log gone",
    );
    const { logs, notes } = await restoredFromAll(disk);
    expect(logs[0].contents.end.offset).toBe(2);
    expect(notes).toContainEqual(expect.stringContaining("earlier backups of the cluster"));
  });

  it.each(["whole", "trimmed"])("does not prefer a longer, %s history", async (kind) => {
    const [old, disk, elsewhere] = [
      await newCluster(54).startFounders(),
      new SimDisk(),
      new SimDisk(),
    ];
    await old.fill(9);
    if (kind === "trimmed") await backUpAll(old, new SimDisk());
    if (kind === "trimmed") await clean(old, undefined, 9);
    const abandoned = await backUpAll(old, disk);
    const setBack = await newCluster(54).startFounders();
    await setBack.simulation.runFor(10_000);
    await setBack.fill(2);
    const live = await backUpAll(setBack, elsewhere);
    expect(abandoned.start.index > live.end.index).toBe(kind === "trimmed");
    // A backup must not make a folder that a restore refuses.
    await expect(backUpAll(old, elsewhere.fork())).rejects.toThrow("use a new folder");
    for (const path of elsewhere.files()) disk.put(path, elsewhere.readFile(path));
    const both = new RegExp(`several histories.*${abandoned.id}.*${live.id}`);
    await expect(pruneBackups(disk.mount(), FOLDER, (all) => all.slice(-1))).rejects.toThrow(both);
    await expect(restoredFromAll(disk)).rejects.toThrow(both);
    expect((await restore(disk.mount(), live)).logs[0].contents.end.offset).toBe(2);
  });

  it("sees one history although a newer backup has copied a lagging node", async () => {
    const { cluster: old, orders, disk } = await shop(58);
    const first = await backUpAll(old, disk);
    await old.on(orders).fill(1);
    await backUpAll(old, disk);
    await old.fill(1);
    const lagging = { ...(await backUpAll(old, disk)), logs: first.logs ?? [] };
    await writeBackup(disk.mount(), FOLDER, lagging);
    const pruned = await pruneBackups(disk.mount(), FOLDER, (all) => all.slice(-2));
    expect(pruned.backups).toEqual([first]);
  });

  it("keeps the default log up to the deletion of a requested log", async () => {
    const { cluster: old, orders, bills, disk } = await shop(59);
    await backUpAll(old, disk);
    await old.fill(4);
    const options = { to: await now(old), log: "orders" };
    await old.fill(1);
    await old.delete(orders);
    const young = await old.createLog("young");
    const second = await backUpAll(old, disk);
    const { cluster, logs } = await restoredFromAll(disk.fork(), options);
    expect(logs[0]).toMatchObject({ missing: [], isSetBack: false });
    expect(await cluster.logs()).toEqual([orders, bills, young]);
    expect(await cluster.counts(undefined)).toEqual([8, 8, 8]);
    expect(await cluster.counts(orders)).toEqual([25, 25, 25]);

    await old.fill(1);
    await clean(old, undefined, 8);
    await backUpAll(old, disk);
    const { backups: all } = await listBackups(disk.mount(), FOLDER);
    // Only the second backup has the entry that deleted the log.
    for (const [backups, end] of [
      [all, 8],
      [all.toSpliced(1, 1), 3],
    ] as const) {
      const plan = await restore(disk.mount(), second, { ...options, backups, dryRun: true });
      expect(plan.logs[0].isSetBack).toBe(true);
      expect(plan.logs[0].missing[0]).toContain(`the records from offset ${end} on`);
    }
  });

  it("names a log that only a later copy of the default log has deleted", async () => {
    const { cluster: old, orders, bills, disk } = await shop(51);
    const to = await now(old);
    await backUp(
      disk,
      [corruptLog(), toCopy(old, orders), toCopy(old, bills)],
      [],
      to.timestamp + 1,
    );
    await old.delete(orders);
    await old.fill(1);
    await backUpAll(old, new SimDisk());
    await clean(old, undefined, 4);
    await backUpAll(old, disk);
    const { leftOut } = await restoredFromAll(disk.fork(), { to });
    expect(leftOut).toMatchObject([{ ...orders, why: expect.stringContaining("--log") }]);
    const { cluster } = await restoredFromAll(disk, { to, log: "orders" });
    expect(await cluster.counts(orders)).toEqual([25, 25, 25]);
  });

  it("restores the other logs when no backup reaches back far enough for one", async () => {
    const { cluster: old, orders, bills, disk } = await shop(15);
    const to = await now(old);
    await old.on(bills).fill(1);
    await clean(old, bills, 6);
    await backUpAll(old, disk);
    const alone = restoredFromAll(disk.fork(), { to, log: "bills" });
    await expect(alone).rejects.toThrow(/the log bills in the backup .* choose a later point/);
    const { cluster, missing } = await restoredFromAll(disk, { to });
    expect(missing["bills"]).toEqual([expect.stringContaining("all records that it had")]);
    expect(await cluster.counts(orders)).toEqual([25, 25, 25]);
    expect(await cluster.on(bills).append("k", "next")).toMatchObject({ offset: 6 });
  });

  it("takes a log that a backup lacks from an older backup, which prune keeps", async () => {
    const { cluster: old, orders, bills, disk } = await shop(16);
    await backUpAll(old, disk);
    for (const log of [orders, bills]) await old.on(log).fill(1);
    const all = [toCopy(old), corruptLog(orders), toCopy(old, bills)];
    const written = await backUp(disk, all, [], lastTimestamp(old));
    expect(written.missing).toEqual([{ ...orders, why: "entry 7 is corrupt" }]);
    const text = Buffer.from(disk.readFile(`${FOLDER}/${written.id}.backup`)).toString();
    expect(text).toContain('"version": 3');
    await pruneBackups(disk.mount(), FOLDER, (backups) => backups.slice(-1));
    const { cluster, logs } = await restoredFromAll(disk);
    const corruption = [undefined, expect.stringContaining("entry 7 is corrupt"), undefined];
    expect(logs.map((log) => log.corruption)).toEqual(corruption);
    expect([await cluster.counts(orders), await cluster.counts(bills)]).toEqual([
      [25, 25, 25],
      [6, 6, 6],
    ]);
  });

  it("prunes no incomplete backup that has the newest records of a log", async () => {
    const [old, disk] = [await newCluster(55).startFounders(), new SimDisk()];
    const map = await old.createLog("map", { cleanupPolicy: "compact" });
    await old.on(map).append("a", "value");
    await clean(old, map);
    await backUpAll(old, disk);
    await old.on(map).append("b", "value");
    const written = await backUpAll(old, disk);
    // Release 0.4.0 left the compacted files out if it could not read their list.
    const isCopied = ({ kind }: BackupFile) => kind === "segment" || kind === "checkpoint";
    const logs = (written.logs ?? []).map((log) => ({ ...log, files: log.files.filter(isCopied) }));
    await writeBackup(disk.mount(), FOLDER, { ...written, logs });
    await old.fill(1);
    await backUp(disk, [toCopy(old), corruptLog(map)]);
    await pruneBackups(disk.mount(), FOLDER, (backups) => backups.slice(-1));
    const { cluster } = await restoredFromAll(disk);
    expect(await cluster.counts(map)).toEqual([2, 2, 2]);
  });

  it("says that the default log goes back if a deleted log is requested", async () => {
    const { cluster: old, orders, bills, disk } = await shop(56);
    const to = await now(old);
    const earlier = await backUpAll(old, disk);
    await old.delete(orders);
    const { positions } = (await old.leader()).defaultLog.replica();
    await old.result(positions.kafkaGroups.commit("billing", new Map([[bills.id, 5]])));
    const options = { backups: [earlier, await backUpAll(old, disk)], to, log: "orders" };
    const [main] = (await restore(disk.mount(), earlier, { ...options, dryRun: true })).logs;
    expect(main.state.positions.all()).toEqual([]);
    expect(main.missing).toEqual([expect.stringContaining("Kafka")]);
    expect(main.isSetBack).toBe(true);
  });

  it("orders backups around one that lacks a log, although the clock went back", async () => {
    const { cluster: old, orders, disk } = await shop(57);
    await backUp(disk, [toCopy(old), toCopy(old, orders)], [], 9000);
    await backUp(disk, [toCopy(old), corruptLog(orders)], [], 5000);
    await old.on(orders).fill(5);
    await backUp(disk, [toCopy(old), toCopy(old, orders)], [], 1000);
    const { backups } = await listBackups(disk.mount(), FOLDER);
    expect(backups.map(({ logs }) => logs?.[0]?.end.offset)).toEqual([undefined, 25, 30]);
  });

  it("restores the named logs although no backup could copy the default log", async () => {
    const { cluster: old, orders, bills, disk } = await shop(17);
    await giveGroup(old, orders, bills, 2);
    await backUp(disk, [corruptLog(), toCopy(old, orders), corruptLog(bills)]);
    const { cluster, leftOut, missing, notes } = await restoredFromAll(disk);
    expect(missing["default"]).toEqual([expect.stringContaining("all its records")]);
    expect(leftOut).toMatchObject([{ ...bills, isCorrupt: true }]);
    expect(notes).toEqual([expect.stringContaining("orders has groups whose next records")]);
    await cluster.join("n4");
    await cluster.fill(1);
    expect(await cluster.counts(orders)).toEqual([25, 25, 25, 25]);
    expect((await cluster.createLog("next")).id[0]).toBe("3");
  });

  it("skips a backup with a corrupt file, and reports it", async () => {
    const { cluster: old, orders, disk } = await shop(18);
    await backUpAll(old, disk);
    await old.on(orders).fill(1);
    const { logs: [copy] = [] } = await backUpAll(old, disk);
    const path = storedPath(FOLDER, copy?.files.at(-1) as BackupFile);
    disk.flip(path, 10);
    const { cluster, logs } = await restoredFromAll(disk);
    expect(logs[1]?.corruption).toContain(path);
    expect(await cluster.counts(orders)).toEqual([25, 25, 25]);
  });
});

describe("a backup of a topic with partitions", () => {
  const start = async (seed: number) => ({
    old: await newCluster(seed).startFounders(),
    disk: new SimDisk(),
  });
  const HOUR = 3_600_000;

  it("has version 4, as a new kind of name has, and restores the longest name", async () => {
    const { old, disk } = await start(31);
    const name = "_".repeat(249);
    const [first] = await old.topic(name, [1, 2]);
    const written = [
      await backUp(disk, [toCopy(old), toCopy(old, first)]),
      await backUpAll(old, disk),
    ];
    for (const { id } of written) {
      expect(String(Buffer.from(disk.readFile(`${FOLDER}/${id}.backup`)))).toContain(
        '"version": 4',
      );
    }
    const [partial, whole] = (await listBackups(disk.mount(), FOLDER)).backups;
    expect(partial).toEqual({ ...written[0], logs: [{ ...written[0]?.logs?.[0], name }] });
    expect(whole).toEqual(written[1]);
    const { cluster } = await restored(disk, written[1] as Backup);
    expect(lines(await verify(disk, "n1"))).toEqual([]);
    expect(await cluster.contents()).toEqual({ [`${name}@0`]: 1, [`${name}@1`]: 2 });
  });

  it("does not let a named producer go on after records that one partition lacks", async () => {
    const { old, disk } = await start(35);
    const [first, second] = await old.topic("t", [0, 0]);
    const producerIn = async (cluster: SmallCluster) =>
      (await cluster.result(cluster.program().connect())).log("t").producer({ name: "rows" });
    const producer = await producerIn(old);
    await old.result(producer.lastSequence);

    const inBoth = [0, 1].map((partition) => ({ key: keyIn(partition, 2), value: "a" }));
    const append = () => old.result(Promise.all(inBoth.map((one) => producer.append(one))));
    const logs = [toCopy(old), toCopy(old, first), toCopy(old, second, append)];
    const { cluster } = await restored(disk, await backUp(disk, logs));

    expect(await cluster.contents()).toEqual({ "t@0": 0, "t@1": 1 });
    await expect(cluster.result((await producerIn(cluster)).lastSequence)).rejects.toThrow(
      "of the records 0 to 1, some may be missing",
    );
  });

  it("has no partition of a topic that is deleted meanwhile", async () => {
    const { old, disk } = await start(32);
    const [first, second] = await old.topic("t", [1, 1]);
    const gone = toCopy(old, second, () =>
      Promise.reject(new LogError("LOG_NOT_FOUND", "deleted")),
    );
    expect((await backUp(disk, [toCopy(old), toCopy(old, first), gone])).logs).toBeUndefined();
  });

  it("restores a partition without a copy empty, with the latest settings", async () => {
    const { old, disk } = await start(33);
    const [first, second] = await old.topic("t", [1, 2, 3], { retentionMs: HOUR });
    await old.retain([first, second], 9 * HOUR);
    const broken = toCopy(old, first, () => Promise.reject(new LogError("CORRUPT", "broken")));
    const backup = await backUp(disk, [toCopy(old), broken, toCopy(old, second)]);
    const { cluster, leftOut, logs } = await restored(disk, backup);
    expect([leftOut, logs.map(({ missing }) => missing.length)]).toEqual([[], [0, 1, 0, 1]]);
    expect(logs[1]?.corruption).toContain("broken");
    await cluster.join("n4");
    expect(await cluster.contents()).toEqual({ "t@0": 0, "t@1": 2, "t@2": 0 });
    expect((await cluster.settingsOf(first)).current()?.retentionMs).toBe(9 * HOUR);
  });

  it("takes the settings from partition 0, which the others follow later", async () => {
    const { old, disk } = await start(41);
    const [first, second] = await old.topic("t", [3, 3], { retentionMs: HOUR });
    const { settings } = (await old.leaderOf(first)).replica();
    const delay = delayTopicSettings(await old.leaderOf(second));
    await old.result(settings.change({ retentionMs: 9 * HOUR }));
    await old.simulation.runFor(500);
    await old.on(second).append("key", "value");
    const to = { timestamp: lastTimestamp(old) };
    await old.simulation.runFor(500);
    delay.mockRestore();
    await old.on(second).fill(1);
    const backup = await backUpAll(old, disk);
    const { logs } = await restore(disk.mount(), backup, { to, dryRun: true });
    expect(logs[2]?.state.settings?.retentionMs).toBe(HOUR);
    expect(logs.slice(1).map((log) => log.settings.retentionMs)).toEqual([9 * HOUR, 9 * HOUR]);
  });

  it.each<Options>([{}, { log: "t", to: { offset: Offset(2) } }])(
    "does not take the retention of a partition that lags until the end (%j)",
    async (options) => {
      const { old, disk } = await start(41);
      const [first, second] = await old.topic("t", [3, 3], { retentionMs: HOUR });
      delayTopicSettings(await old.leaderOf(second));
      await old.result((await old.settingsOf(first)).change({ retentionMs: 9 * HOUR }));
      const later = toCopy(old, second, () => old.simulation.runFor(3000));
      const backup = await backUp(disk, [toCopy(old), toCopy(old, first), later]);
      const { logs, notes } = await restore(disk.mount(), backup, { ...options, dryRun: true });
      expect(logs.slice(1).map((log) => log.settings.retentionMs)).toEqual([9 * HOUR, 9 * HOUR]);
      expect(notes).toEqual([expect.stringContaining("partitions of t differ")]);
    },
  );

  it("ends only one partition at an offset, without its old retention", async () => {
    const { old, disk } = await start(34);
    const logs = await old.topic("t", [3, 3], { retentionMs: HOUR });
    await old.retain(logs, 9 * HOUR);
    const options = { log: "t", to: { offset: Offset(1) } };
    const { cluster } = await restored(disk, await backUpAll(old, disk), options);
    expect(await cluster.contents()).toEqual({ "t@0": 1, "t@1": 3 });
    expect((await cluster.settingsOf(logs[0])).current()?.retentionMs).toBe(9 * HOUR);
  });

  it("knows the Kafka groups before a partition that was added after its time", async () => {
    const { old, disk } = await start(36);
    const [{ id }] = await old.topic("t", [1]);
    const groups = async (cluster: SmallCluster) =>
      (await cluster.leadingLog()).replica().positions.kafkaGroups;
    await old.result((await groups(old)).commit("g", new Map([[id, 1]])));
    const to = { timestamp: lastTimestamp(old) };
    await old.simulation.runFor(1000);
    const { catalogue } = await old.leader();
    await old.result(catalogue.extend(id, catalogue.defaultSettings(), { partitions: 2 }));

    const backup = { ...(await backUpAll(old, disk)), clusterVersion: CLUSTER_VERSION };
    const { cluster } = await restored(disk, backup, { to });
    expect(await cluster.contents()).toEqual({ "t@0": 1, "t@1": 0 });
    expect((await groups(cluster)).addedPartitions("g").size).toBe(1);
  });

  it.each([undefined, "t"])(
    "keeps later partitions, but none of a later topic (log: %s)",
    async (log) => {
      const { old, disk } = await start(35);
      const [first, second] = await old.topic("t", [1, 2]);
      const to = { timestamp: lastTimestamp(old) };
      await old.simulation.runFor(1000);
      await old.on(second).fill(1);
      const settings = (await old.settingsOf(first)).current() ?? expect.unreachable();
      await old.result(
        (await old.leader()).catalogue.extend(first.id, settings, { partitions: 3 }),
      );
      const earlier = await backUpAll(old, disk);
      await old.delete(first);
      await old.topic("t", [4, 4, 4, 4]);
      const backups = [earlier, await backUpAll(old, disk)];
      const { cluster, leftOut } = await restored(disk, earlier, { backups, to, log });
      expect(await cluster.contents()).toEqual({ "t@0": 1, "t@1": 2, "t@2": 0 });
      expect(leftOut).toHaveLength(4);
    },
  );
});
