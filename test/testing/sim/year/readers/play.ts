// A year in which all readers begin at the worst moments, without waiting for the nodes.
import { isSamePartition } from "../../../../../src/common/partition-name.ts";
import { restoreBackup } from "../../../../../src/backups/restore/restore-backup.ts";
import { REAL_LIMITS } from "../../../../../src/testing/sim/options.ts";
import { listBackups } from "../../../../../src/storage/backup/backup-folder.ts";
import { backUp, FOLDER, verify } from "../backups.ts";
import { install, NODES } from "../disasters.ts";
import { addKey, bringBack, restartAll, settle, stopAll, stopNode } from "../machines.ts";
import { isCompacted, type ToldLog } from "../model.ts";
import type { Site } from "../site.ts";
import { applySettings, trim } from "../writing.ts";
import { CLIENT_READERS, NAMED_READERS } from "./client-readers.ts";
import { appendRecords, drawShape, type Shape } from "./data.ts";
import { sentTo } from "./oracle.ts";
import { PORT_READERS } from "./port-readers.ts";
import { Read } from "./read.ts";
import { createLogs, deleteNames, readAtOnce, snapshot, write } from "./rounds.ts";
import { drawPolicy, pairsIn } from "./settings.ts";
import { check, offlineTools } from "./tools.ts";

const ROUNDS = 6;
/** The followers get this long to catch up, and to finish their compactions. */
const PAUSE_MS = 3000;

type Situation = (site: Site, log: ToldLog, shape: Shape) => Promise<void>;

const MOMENTS: readonly Situation[] = [
  start,
  election,
  changePolicy,
  missSnapshot,
  restore,
  purge,
  purge,
];

export async function playReaders(site: Site): Promise<void> {
  const shape = drawShape(site);
  const [encryption, compression] = [site.chance(0.5), site.chance(0.3)];
  site.timeline.push(JSON.stringify({ ...shape, encryption, compression }));
  if (encryption) addKey(site);
  site.hasFaults = false;
  site.options = { ...REAL_LIMITS, limits: undefined, compression };
  site.cluster = site.newCluster(NODES.map(({ nodeId }) => nodeId));
  await restartAll(site);

  const messageTimestampType = site.oneOf(["CreateTime", "LogAppendTime"] as const);
  await createLogs(site, {
    ...drawPolicy(site),
    segmentBytes: shape.segmentBytes,
    messageTimestampType,
  });
  for (const log of site.logs) await appendRecords(site, log, shape);

  const readers = [...CLIENT_READERS, ...PORT_READERS, ...site.oneOf([[], NAMED_READERS])];
  for (let round = 0; round < ROUNDS; round++) {
    const log = site.oneOf(site.logs);
    await write(site, log, shape);
    await site.oneOf(MOMENTS)(site, log, shape);
    slowDownReads(site);
    await Promise.all([readAtOnce(site, log, shape, readers), killReadersNode(site)]);

    site.happened.push(
      ...pairsIn(log, { encryption, compression, partitions: site.logs.length > 1 }),
    );
    for (const { disk } of site.simulation.hosts) disk.clearFaults();
    await bringBack(site);
    await settle(site);
    await deleteNames(site, log);
  }

  await site.sleep(PAUSE_MS);
  await check(site);
  // Two processes take as long as the rest of the year.
  if (site.chance(0.25)) await new Read(site, site.oneOf(site.logs)).run(offlineTools);
}

/** Computing takes no simulated time, so only a slow disk lets a reader overtake a node's work. */
function slowDownReads(site: Site): void {
  for (const { disk } of site.simulation.hosts) {
    if (site.chance(0.5)) disk.fault({ operation: "read", effect: "slow", delayMs: 5, times: 200 });
  }
}

/** Sometimes kills a node during the reads, so that they go on at a node with other files. */
async function killReadersNode(site: Site): Promise<void> {
  if (site.cluster.stopped !== undefined || !site.chance(0.25)) return;
  await site.sleep(site.between(2, 40));
  await stopNode(site);
  site.note("node killed during reads");
}

async function start(site: Site): Promise<void> {
  stopAll(site);
  for (const host of site.simulation.hosts) site.simulation.start(host);
  site.note("start");
}

async function election(site: Site, { name }: ToldLog): Promise<void> {
  const { cluster, simulation } = site;
  const id = simulation.logs.find((log) => isSamePartition(log.name, name))?.id ?? "";
  cluster.stopped = simulation.hosts.find(({ leads }) => leads.has(id));
  if (cluster.stopped === undefined) return;
  simulation.kill(cluster.stopped);
  site.note("election", `without ${cluster.stopped.nodeId}`);
}

async function changePolicy(site: Site, log: ToldLog): Promise<void> {
  const wasCompacted = site.logs.some(
    (one) => isCompacted(one) || one.records.some(({ mayBeCompacted }) => mayBeCompacted),
  );
  const allowed = { mayCompact: !log.settings.remoteStorageEnable, mayBeRemote: !wasCompacted };
  await applySettings(site, log, drawPolicy(site, allowed));
  site.note("policy changed");
}

/** Deletes entries that a stopped node lacks. It gets the snapshot, and then the readers. */
async function missSnapshot(site: Site, log: ToldLog, shape: Shape): Promise<void> {
  const { cluster, simulation } = site;
  await stopNode(site);
  await write(site, log, shape);
  await appendRecords(site, log, shape);
  await snapshot(site, log);
  if (!isCompacted(log) && !log.settings.remoteStorageEnable) {
    await trim(site, log, log.records.length);
  }
  await appendRecords(site, log, shape);
  await site.sleep(PAUSE_MS);

  const host = cluster.stopped as (typeof simulation.hosts)[number];
  const since = simulation.events.length;
  const hasReceived = () =>
    simulation.events
      .slice(since)
      .some((one) => "event" in one && one.event === "snapshot.installed");
  cluster.stopped = undefined;
  simulation.start(host);
  await site.until(`${host.nodeId} listens`, () => host.service !== undefined);
  await site.connect([host.nodeId]);
  for (let waitedMs = 0; waitedMs < PAUSE_MS && !hasReceived(); waitedMs += 2) await site.sleep(2);
  if (hasReceived()) site.note("snapshot received", host.nodeId);
}

async function restore(site: Site): Promise<void> {
  await backUp(site);
  await verify(site);

  const disk = site.cluster.backupDisk.fork();
  const fileSystem = disk.mount();
  const { backups } = await listBackups(fileSystem, FOLDER);
  await restoreBackup({
    fileSystem,
    folder: FOLDER,
    backups,
    to: undefined,
    nodes: NODES,
    random: site.random,
  });
  site.note("restore");

  install(site, disk, NODES);
  await start(site);
  await site.until("a node listens", () =>
    site.simulation.hosts.some(({ service }) => service !== undefined),
  );
  await site.connect();
}

async function purge(site: Site, log: ToldLog): Promise<void> {
  await snapshot(site, log);
  await site.sleep(PAUSE_MS);
  if (!isCompacted(log)) return;
  for (const record of sentTo(log)) {
    record.isPurged = record.replacedAt !== undefined && record.value !== null;
  }
  site.note("purge", log.name);
}
