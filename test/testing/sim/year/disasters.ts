// Restores and rescues. The year goes on in the new cluster, with what the command has promised.
import { DEFAULT_LOG_NAME } from "../../../../src/common/log-id.ts";
import { isSamePartition } from "../../../../src/common/partition-name.ts";
import type { LogChoice } from "../../../../src/backups/rescue/log-rescue.ts";
import { Rescue, type RescuePlan } from "../../../../src/backups/rescue/rescue.ts";
import { firstOffsetOf } from "../../../../src/backups/restore/best-copy.ts";
import { restoreBackup, type Restored } from "../../../../src/backups/restore/restore-backup.ts";
import { DATA_DIRECTORY } from "../../../../src/testing/sim/cluster/sim-log.ts";
import { SimDisk } from "../../../../src/testing/sim/disk/index.ts";
import { listBackups } from "../../../../src/storage/backup/backup-folder.ts";
import { directoryOf } from "../../../../src/storage/disk/layout.ts";
import { FOLDER, refusal, verifiedBackups } from "./backups.ts";
import { anyFile, corruptByte, mountForCommand } from "./faults.ts";
import { seekStoppedGroup } from "./kafka.ts";
import { addMachine, restartAll, stopAll } from "./machines.ts";
import { demand, endOf, keepOnly, type PointInTime, type ToldLog } from "./model.ts";
import { readAll } from "./reading.ts";
import type { Site } from "./site.ts";
import { askSettings, trim } from "./writing.ts";

interface Directory {
  readonly nodeId: string;
  readonly path: string;
}

export const NODES = ["n1", "n2", "n3"].map((nodeId) => ({ nodeId, path: nodeId }));
const STARTS = 3;

/** Leaves out the copies that a rescue has replaced, which the operator is told to delete. */
function copyDirectory(from: SimDisk, path: string, to: SimDisk, newPath: string): void {
  for (const file of from.files()) {
    if (file.startsWith(`${path}/`) && !file.includes(".replaced-")) {
      to.put(newPath + file.slice(path.length), from.readFile(file).slice());
    }
  }
}

/** Copies these directories to the machines of a new cluster. */
export function install(site: Site, disk: SimDisk, nodes: readonly Directory[]): void {
  if (!site.isDrill) stopAll(site);
  site.cluster = site.newCluster(nodes.map(({ nodeId }) => nodeId));
  for (const [at, host] of site.simulation.hosts.entries()) {
    copyDirectory(disk, (nodes[at] as Directory).path, host.disk, DATA_DIRECTORY);
  }
}

/** Starts a new cluster from these directories three times, and reads all logs each time. */
async function moveTo(
  site: Site,
  disk: SimDisk,
  nodes: readonly Directory[],
  prepare?: () => Promise<void>,
): Promise<void> {
  install(site, disk, nodes);
  for (let start = 0; start < STARTS; start++) {
    await restartAll(site);
    for (const log of site.logs) log.settings = await askSettings(site, log.name);
    if (start === 0) await prepare?.();
    await readAll(site);
  }
}

/** Tries out a restore or a rescue, and returns to the real cluster. */
export async function drill(site: Site, command: (site: Site) => Promise<void>): Promise<void> {
  const { cluster, keys, logs, retiredKeys } = site;
  const retired = retiredKeys.length;
  site.isDrill = true;
  site.timeline.push("a drill begins");
  await command(site);
  site.timeline.push("the drill ends");
  if (site.cluster !== cluster) stopAll(site);
  Object.assign(site, { cluster, logs, isDrill: false, isOver: false });
  retiredKeys.push(...keys.splice(0, retired - retiredKeys.length));
  await site.connect();
}

/** Old backups and old disks need the keys of their time. */
function bringOldKeys({ keys, retiredKeys }: Site): void {
  keys.unshift(...retiredKeys.splice(0));
}

export async function restore(site: Site): Promise<void> {
  const { cluster, random } = site;
  if (cluster.backups.size === 0) return;
  const disk = cluster.backupDisk.fork();
  const all = (await listBackups(disk.mount(), FOLDER)).backups;
  if (all.length === 0) return;
  const backups = site.chance(0.25) ? [site.oneOf(all)] : all;
  const newestId = backups.at(-1)?.id ?? "";
  const point = site.chance(0.6)
    ? site.oneOf(cluster.moments.slice(-site.oneOf([4, 16])))
    : undefined;
  const isVerified = point === undefined && (await verifiedBackups(site)).includes(newestId);
  const { fileSystem, hasFailed } = mountForCommand(site, disk);
  const nodes = site.isDrill ? NODES.slice(0, 1) : NODES;
  const to = point && { timestamp: point.wallMs };
  const plan = await restoreBackup({
    fileSystem,
    folder: FOLDER,
    backups,
    to,
    nodes,
    random,
  }).catch(refusal);
  const losses =
    plan instanceof Error
      ? [plan.message]
      : [
          ...plan.logs.flatMap(({ missing, name }) => missing.map((text) => `${name}: ${text}`)),
          ...plan.leftOut.map(({ why }) => why),
        ];
  const mustBeWhole = isVerified && !hasFailed();
  demand(
    !mustBeWhole || !(plan instanceof Error || plan.leftOut.length > 0),
    `the backup ${newestId} passes verify, but its restore says: ${losses.join("; ")}`,
  );
  if (plan instanceof Error) return site.note("restore refused", plan.message);
  const ago = point ? `, to ${site.wallMs - point.wallMs} ms ago` : "";
  site.note(point ? "restore to a time" : "restore", backups.map(({ id }) => id).join(" ") + ago);
  for (const loss of losses) site.note("restore named a loss", loss);
  site.logs = promisedByRestore(
    plan,
    structuredClone(point ?? (cluster.backups.get(newestId) as PointInTime)),
    site.moment(),
    mustBeWhole,
  );
  bringOldKeys(site);
  await moveTo(site, disk, nodes);
  if (plan.notes.length > 0) await seekStoppedGroup(site);
}

/** @param mustBeWhole if true, no loss is excused because the plan names it */
function promisedByRestore(
  { leftOut, logs }: Restored,
  wanted: PointInTime,
  now: PointInTime,
  mustBeWhole: boolean,
): ToldLog[] {
  // No backup knows of a log that was created after the end of the restored default log.
  for (const { name } of logs[0].endsAtPoint ? wanted.logs : []) {
    demand(
      [...logs, ...leftOut].some((one) => isSamePartition(one.name, name)),
      `the restore does not mention ${name}`,
    );
  }
  return logs.map((planned) => {
    const { contents, isLater, missing, name } = planned;
    const today = now.logs.find((one) => isSamePartition(one.name, name));
    demand(today !== undefined, `the restore has the unknown log ${name}`);
    const then = wanted.logs.find((one) => isSamePartition(one.name, name));
    const log =
      isLater && missing.length > 0
        ? today
        : (then ?? { name, settings: today.settings, records: [], trimmedTo: 0 });
    // The default log stores the Kafka commits of all logs.
    if (!mustBeWhole && logs[0].missing.length > 0) log.kafkaCommit = undefined;
    if (!mustBeWhole && missing.length > 0) {
      keepOnly(log, firstOffsetOf(planned), contents.end.offset);
    }
    demand(
      contents.end.offset === endOf(log),
      `the restore ends ${name} at ${contents.end.offset}, not at ${endOf(log)}`,
    );
    // A restore promises the values that the keys had, and may take them from a later compaction.
    for (const record of log.records) {
      const { hasExpired, mayBeCompacted } = today.records[record.offset] ?? record;
      Object.assign(record, { hasExpired, mayBeCompacted });
    }
    return log;
  });
}

/** Returns the last segment of each log, where a corrupt entry makes a rescue cut the log. */
function newestSegments(disk: SimDisk): readonly string[] {
  const stems = disk.files().flatMap((path) => /^.*(?=\.log$)/.exec(path) ?? []);
  stems.sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  const newest = new Map(stems.map((stem) => [directoryOf(stem), `${stem}.log`]));
  return [...newest.values()].filter((path) => disk.readFile(path).length > 0);
}

/** Moves some of the disks that the cluster has ever had to one machine. */
function gatherSurvivors(site: Site): { disk: SimDisk; paths: readonly string[] } {
  const { oldDisks, stopped } = site.cluster;
  const hosts = site.shuffled(site.simulation.hosts);
  const old = site.shuffled(oldDisks).slice(0, site.oneOf([0, 1, 1, 2]));
  const current =
    stopped !== undefined && site.chance(0.6)
      ? [stopped]
      : hosts.slice(0, site.oneOf([old.length > 0 ? 0 : 1, 1, 1, 2]));
  const disk = new SimDisk();
  const paths = site.shuffled([...current, ...old]).map((host, at) => {
    const path = old.includes(host) ? `old${at}-${host.nodeId}` : host.nodeId;
    copyDirectory(host.disk, DATA_DIRECTORY, disk, path);
    return path;
  });
  if (site.chance(0.6)) {
    corruptByte(
      site,
      disk,
      site.chance(0.5) ? anyFile(site, disk) : site.oneOf(newestSegments(disk)),
      "corrupt byte before a rescue",
    );
  }
  return { disk, paths };
}

export async function rescue(site: Site): Promise<void> {
  const { disk, paths } = gatherSurvivors(site);
  const hasOldDisk = paths.some((path) => path.startsWith("old"));
  const { fileSystem, hasFailed } = mountForCommand(site, disk);
  const plan = await Rescue.open({ fileSystem, random: site.random }, paths)
    .then(async (opened) => {
      const preview = await opened.preview();
      await opened.run();
      await opened.close();
      return preview;
    })
    .catch(refusal);
  if (plan instanceof Error) {
    site.note("rescue refused", plan.message);
    return demand(
      disk.corrupt || hasFailed() || hasOldDisk,
      `a rescue fails without a fault: ${plan.message}`,
    );
  }
  site.note(
    hasOldDisk ? "rescue with an old disk" : "rescue",
    `${plan.best.path} of ${paths.join(" ")}`,
  );
  site.logs = promisedByRescue(site, plan);
  site.isOver = choicesOf(plan).some((one) => staysCorrupt(one) || one.lacksCheckpoint);
  if (staysCorrupt(plan)) return;
  if (hasOldDisk || disk.corrupt) bringOldKeys(site);
  await moveTo(site, disk, [plan.best], () => trimAgain(site, plan));
  if (site.isOver || site.isDrill) return;
  if (plan.stopped.length > 0) await seekStoppedGroup(site);
  while (site.simulation.hosts.length < NODES.length) await addMachine(site);
}

function choicesOf(plan: RescuePlan): readonly (LogChoice & { readonly name: string })[] {
  return [{ ...plan, name: DEFAULT_LOG_NAME }, ...plan.logs];
}

/**
 * Trims what the plan calls missing. It also warns that it has not checked the remote store, where
 * a trim that the survivors have missed may have deleted objects, so that trim is repeated.
 */
async function trimAgain(site: Site, plan: RescuePlan): Promise<void> {
  for (const { missing, name, remote } of plan.isComplete ? [] : choicesOf(plan)) {
    const log = site.logs.find((one) => isSamePartition(one.name, name));
    if (log === undefined || (missing.length === 0 && remote === undefined)) continue;
    await trim(site, log, log.records.find(({ mayBeGone }) => !mayBeGone)?.offset ?? endOf(log));
  }
}

/** Whether the plan says `CORRUPT`: readers and new nodes stop somewhere in this log. */
function staysCorrupt({ best, log }: LogChoice): boolean {
  return best.log.corruptFiles.length > 0 || log.unreadable.some((entry) => entry !== log.cutAt);
}

function promisedByRescue(site: Site, plan: RescuePlan): ToldLog[] {
  const choices = choicesOf(plan);
  const claimsAll = plan.isComplete;
  if (claimsAll) site.note("rescue claimed no loss");
  return site.moment().logs.filter((log) => {
    const choice = choices.find(({ name }) => isSamePartition(name, log.name));
    const { cutAt, nextOffset = 0 } = choice?.log ?? {};
    if (cutAt !== undefined) site.note("rescue cut a log", `${log.name} at ${nextOffset}`);
    if (!claimsAll) keepOnly(log, choice?.missing.at(-1)?.nextOffset ?? 0, nextOffset);
    demand(
      nextOffset === endOf(log),
      `the rescue names no loss, but ends ${log.name} at ${nextOffset}, not at ${endOf(log)}`,
    );
    if (choice !== undefined) return !staysCorrupt(choice);
    return plan.lost.some(({ isEmptied, name }) => isEmptied && isSamePartition(name, log.name));
  });
}
