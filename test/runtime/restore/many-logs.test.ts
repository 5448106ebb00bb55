import { describe, expect, it } from "vitest";
import { Offset } from "../../../src/common/brand.ts";
import { LogError } from "../../../src/common/errors.ts";
import type { NamedLog } from "../../../src/common/log-id.ts";
import { seededRandom } from "../../../src/common/ports.ts";
import { restoreBackup } from "../../../src/runtime/restore/restore-backup.ts";
import { ALL_LOST, everyBoundary, SimDisk } from "../../../src/sim/disk/index.ts";
import {
  type Backup,
  filesOf,
  listBackups,
  pruneBackups,
} from "../../../src/storage/backup/backup-folder.ts";
import type { BackupSources } from "../../../src/storage/backup/copy-log.ts";
import { createBackup, type LogToCopy } from "../../../src/storage/backup/create-backup.ts";
import type { FileSystem } from "../../../src/storage/disk/file-system.ts";
import { aesCipher } from "../../../src/storage/encryption/aes-gcm.ts";
import { lines, verify } from "../../storage/support/written-disk.ts";
import { testKey } from "../../support/encryption.ts";
import { ManyLogsCluster, putBack } from "../rescue/many-logs-cluster.ts";

const FOLDER = "backup";
const NODES = ["n1", "n2", "n3"].map((nodeId) => ({ nodeId, path: nodeId }));

function newCluster(seed: number): ManyLogsCluster {
  const encryption = aesCipher([testKey(1)]);
  return new ManyLogsCluster(
    seed,
    {},
    {
      nodes: 4,
      founders: 3,
      ports: (_, ports) => ({ ...ports, encryption }),
    },
  );
}

/** Three records in the default log, then `orders` with 25 and `bills` with 5. */
async function shop(seed: number) {
  const cluster = await newCluster(seed).start();
  await cluster.fill(3);
  const orders = await cluster.create("orders");
  const bills = await cluster.create("bills");
  await cluster.on(orders).fill(25);
  await cluster.on(bills).fill(5);
  return { cluster, orders, bills, disk: new SimDisk() };
}

/** A log as the command copies it. `before` runs when it is its turn. */
function toCopy(cluster: ManyLogsCluster, named?: NamedLog, before?: () => Promise<unknown>) {
  const sources = async (): Promise<BackupSources> => {
    await before?.();
    const node = await cluster.leaderOf(named);
    const firstIndex = await cluster.result(node.log().maintenance.roll(true));
    const open = () => node.status().segments.find(({ state }) => state !== "sealed");
    await cluster.until("all is sealed", () => open()?.firstIndex === firstIndex);
    const { fileServer } = node.log();
    const segments = async () => node.status().segments;
    return [
      { nodeId: node.nodeId, segments, read: (...at) => cluster.result(fileServer.read(...at)) },
    ];
  };
  return { named, sources };
}

async function backUp(disk: SimDisk, logs: readonly LogToCopy[], notes: string[] = []) {
  const cluster = { clusterId: "c1", clusterVersion: 7 };
  const place = { fileSystem: disk.mount(), folder: FOLDER };
  return (await createBackup({ ...place, ...cluster, logs, wallMs: 1000, notes })) as Backup;
}

const backUpAll = async (cluster: ManyLogsCluster, disk: SimDisk) =>
  backUp(
    disk,
    [undefined, ...(await cluster.logs())].map((log) => toCopy(cluster, log)),
  );

type Options = Partial<Parameters<typeof restoreBackup>[0]>;

function restore(fileSystem: FileSystem, backup: Backup, options: Options = {}) {
  const random = seededRandom(4);
  return restoreBackup({ fileSystem, folder: FOLDER, backup, nodes: NODES, random, ...options });
}

async function restored(disk: SimDisk, backup: Backup, options: Options = {}) {
  const { notes } = await restore(disk.mount(), backup, options);
  const cluster = newCluster(99);
  for (const { nodeId } of NODES) putBack(disk, cluster.host(nodeId));
  return { cluster: await cluster.start(), notes };
}

describe("a backup of many logs", () => {
  it("comes back with all names, ids and records, and a new node gets every log", async () => {
    const { cluster: old, orders, bills, disk } = await shop(1);
    await old.delete(await old.create("gone"));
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
    const next = await cluster.create("next");
    expect([next.id[0], await cluster.counts(next)]).toEqual(["4", [0, 0, 0]]);
  });

  it("has the latest changes of a quiet log, and copies nothing twice", async () => {
    const { cluster: old, orders, disk } = await shop(2);
    await backUpAll(old, disk);
    expect(filesOf(await backUpAll(old, disk))).toHaveLength(disk.files().length - 2);
    await old.result((await old.leaderOf(orders)).log().maintenance.trim(Offset(3)));
    const empty = await old.create("empty");
    const backup = await backUpAll(old, disk);
    expect(backup.logs?.map(({ newBytes }) => newBytes > 0)).toEqual([true, false, true]);
    await pruneBackups(disk.mount(), FOLDER, (backups) => backups.slice(-1));
    const { cluster } = await restored(disk, backup);
    expect(await cluster.counts(orders)).toEqual([22, 22, 22]);
    expect(await cluster.counts(empty)).toEqual([0, 0, 0]);
  });

  it("has a format version of its own only if there are named logs", async () => {
    const { cluster, disk } = await shop(3);
    const made = [await backUp(disk, [toCopy(cluster)]), await backUpAll(cluster, disk)];
    const texts = made.map(({ id }) => Buffer.from(disk.readFile(`${FOLDER}/${id}.backup`)));
    expect(texts.map((text) => /"version": (\d)/.exec(text.toString())?.[1])).toEqual(["1", "2"]);
    expect((await listBackups(disk.mount(), FOLDER)).backups).toEqual(made);
  });

  it("names the logs that are created or deleted meanwhile, and restores none empty", async () => {
    const { cluster: old, orders, bills, disk } = await shop(4);
    const said: string[] = [];
    const logs = [
      toCopy(old, orders),
      toCopy(old, undefined, async () => [await old.delete(orders), await old.create("late")]),
      toCopy(old, bills, () => Promise.reject(new LogError("LOG_NOT_FOUND", "deleted"))),
    ];
    const { cluster, notes } = await restored(disk, await backUp(disk, logs, said));
    expect(said).toEqual([expect.stringContaining("bills was deleted meanwhile")]);
    expect(notes.map((note) => note.split(":")[0])).toEqual(
      ["bills", "late", "orders"].map((name) => `the log ${name} is not restored`),
    );
    expect(await cluster.logs()).toEqual([]);
  });

  it("copies a log before the source of its group, which then goes on", async () => {
    const { cluster: old, orders, bills, disk } = await shop(5);
    const work = async () => [await old.on(orders).fill(1), await old.seek(bills, orders, 26)];
    const logs = [
      toCopy(old),
      toCopy(old, orders),
      { ...toCopy(old, bills, work), reads: [orders.id] },
    ];
    const { cluster, notes } = await restored(disk, await backUp(disk, logs));
    expect([notes, await cluster.counts(orders)]).toEqual([[], [26, 26, 26]]);
  });
});

describe("a restore of many logs", () => {
  it("ends one log at an offset, and stops the group that had passed it", async () => {
    const { cluster: old, orders, bills, disk } = await shop(6);
    await old.seek(bills, orders, 20);
    const to = { to: { offset: Offset(12) }, log: "orders" };
    const { cluster, notes } = await restored(disk, await backUpAll(old, disk), to);
    expect(await cluster.counts(orders)).toEqual([12, 12, 12]);
    expect(await cluster.counts(bills)).toEqual([5, 5, 5]);
    expect(notes).toEqual([expect.stringContaining("balsa group list --log bills")]);
    expect(await cluster.groupsOf(bills)).toMatchObject([{ stopped: true }]);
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
    const timestamp = (await old.leader()).status().segments.at(-1)?.lastTimestamp ?? 0;
    for (const log of [orders, bills]) {
      await old.delete(log);
      const backup = await backUpAll(old, disk);
      const { notes } = await restore(disk.fork().mount(), backup, { to: { timestamp } });
      expect(notes).toContainEqual(expect.stringMatching(/orders is not restored.* older backup/));
    }
  });

  it("ends all logs at a time; one that is younger comes back empty", async () => {
    const { cluster: old, orders, disk } = await shop(8);
    const timestamp = (await old.leader()).status().segments.at(-1)?.lastTimestamp ?? 0;
    const backup = await backUpAll(old, disk);
    const young = backup.logs?.[1] as NamedLog;
    const { cluster } = await restored(disk, backup, { to: { timestamp } });
    await cluster.on(young).fill(1);
    expect(await cluster.counts(young)).toEqual([1, 1, 1]);
    expect(await cluster.counts(orders)).toEqual([0, 0, 0]);
  });

  it("gives a directory its identity only when all logs are in it", async () => {
    const old = await newCluster(9).start();
    await old.on(await old.create("orders")).fill(1);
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
      for (const path of ofLogs(whole).filter((one) => !one.endsWith("journal")))
        expect(left.readFile(path), `${label} ${path}`).toEqual(whole.readFile(path));
    }
    expect(withIdentity).toBeGreaterThan(0);
  });
});
