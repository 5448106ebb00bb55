import { type DiskProgress, isBehind } from "../../common/disk-mark.ts";
import { DEFAULT_LOG, isDefaultLog } from "../../common/log-id.ts";
import { randomInteger } from "../../common/ports.ts";
import { HARD_STATE_FORMAT } from "../../storage/disk/hard-state.ts";
import { KNOWN_DISKS_FORMAT } from "../../storage/disk/known-disks.ts";
import { LOG_LIST_FILE, nameOf, pairOf } from "../../storage/disk/layout.ts";
import { decodeRecord, type RecordFormat } from "../../storage/disk/paired-record.ts";
import { isLeader, type SimHost } from "../cluster/host.ts";
import { LOGS_PATH, type SimLog } from "../cluster/sim-log.ts";
import { canLoseDisk } from "./maintenance-faults.ts";
import { type FaultFacts, type FaultInjection, type FaultKind, pick } from "./nemesis.ts";

/**
 * Gives a follower an older copy of its disk from the same term and the same start, so that nothing
 * on the disk shows its age. Only the leader that has the follower's acknowledgements can notice
 * this. That node must stay the leader, so this is the only fault of its simulation.
 */
export const OLD_BACKUP: FaultKind = {
  name: "old-backup",
  weight: 1,
  lasting: true,
  inject: restoreBackup,
};

/**
 * Faults in which a disk loses data in a way that other nodes can notice. The node cannot vote
 * until it gets a new disk id. All other nodes are then needed, so only one disk of a simulation
 * may lose its data.
 */
export const FORGETTING_FAULTS: readonly FaultKind[] = [
  { name: "older-start", weight: 1, inject: restoreOlderDisk },
  { name: "lost-hard-state", weight: 1, inject: loseHardState },
];

/** Faults in which a disk loses data of its named logs in a way that other nodes can notice. */
export const FORGOTTEN_LOG_FAULTS: readonly FaultKind[] = [
  { name: "older-log", weight: 4, logs: true, inject: restoreOlderLog },
  { name: "lost-log", weight: 2, logs: true, inject: loseLog },
  { name: "lost-log-list", weight: 1, logs: true, inject: loseLogList },
];

/** Copies a follower's disk and restores the copy some seconds later. */
function restoreBackup(injection: FaultInjection): void {
  const { simulation, random } = injection;
  const host = pick(
    random,
    simulation.running.filter((running) => !isLeader(running)),
  );
  if (host === undefined) return injection.skip();
  const backup = filesOf(host);
  const { liveLogs } = simulation;
  injection.after(randomInteger(random, 2000, 12_000), () => {
    // No node would notice if a leader lost data, or if a node forgot its first vote in a log.
    const hasLed = simulation.liveLogs.some((log) => log.leaders.has(host.nodeId));
    if (isLeader(host) || hasLed || simulation.liveLogs.some((log) => !liveLogs.includes(log)))
      return;
    injection.endProcess(host, "kill");
    restore(host, backup);
    simulation.record("old backup put in place", host);
    injection.begin({ wentBack: [host.nodeId] })();
    injection.restartSoon(host);
  });
}

function restoreOlderDisk(injection: FaultInjection): void {
  const host = pick(injection.random, injection.simulation.running);
  if (host === undefined || !canLoseDisk(injection.simulation)) return injection.skip();
  restoreOlderStart(injection, host);
}

/**
 * Restores an older copy of one log. Half the time the copy is made when the log has just been
 * opened. It then names no journal, so only other nodes can notice its age.
 */
function restoreOlderLog(injection: FaultInjection): void {
  const { simulation, random } = injection;
  const log = pick(random, simulation.liveLogs);
  const host = pick(random, simulation.running);
  const isOpen = host !== undefined && log?.on(host)?.recoveredReplica !== undefined;
  if (log === undefined || !isOpen || !canLoseDisk(simulation)) return injection.skip();
  if (random.next() < 0.5) return restoreOlderStart(injection, host, log);
  injection.endProcess(host, "kill");
  injection.restartSoon(host);
  injection.atNextIn(
    log,
    ({ event, node }) => event === "log.opened" && node === host.nodeId,
    () => canLoseDisk(simulation) && restoreOlderStart(injection, host, log),
  );
}

/**
 * Copies a disk, and restores the copy as soon as its age can be noticed: all other voters have met
 * a newer process of the node, or the copy of a log names a journal that was replaced.
 * @param only The log whose directory is restored. If omitted, the whole disk is restored.
 */
function restoreOlderStart(injection: FaultInjection, host: SimHost, only?: SimLog): void {
  const { simulation, random } = injection;
  const backup = filesOf(host, only);
  const logs = only === undefined ? simulation.logs : [only];
  const held = new Map(logs.map((log) => [log, progressOf(host, log)]));
  if ([...held.values()].includes(undefined)) return injection.skip();
  const journalId = only && journalIdOf(host, only);
  const isProven = (): boolean => {
    if (journalId !== undefined && journalId !== journalIdOf(host, simulation.defaultLog))
      return true;
    const { hosts, membership } = simulation;
    const voters = hosts.filter(({ nodeId }) => membership.voters.includes(nodeId));
    const others = (only === undefined ? hosts : voters).filter((other) => other !== host);
    return simulation.logs.every((log) => {
      const progress = held.get(log);
      return progress === undefined || others.every((one) => knowsMore(one, host, log, progress));
    });
  };
  const tryAgain = (): void => {
    if (!canLoseDisk(simulation) || only?.deletedMs !== undefined) return;
    if (!isProven()) return injection.after(randomInteger(random, 200, 1000), tryAgain);
    if (host.process.alive) injection.endProcess(host, "kill");
    restore(host, backup, only);
    noteLoss(injection, host, "older backup put in place", lossOf(host, only));
  };
  injection.after(randomInteger(random, 100, 3000), () => {
    if (host.process.alive) injection.endProcess(host, "kill");
    injection.restartSoon(host);
    injection.after(randomInteger(random, 200, 1000), tryAgain);
  });
}

/** Removes the hard state of a log: term, vote and manifest. */
function loseHardState(injection: FaultInjection): void {
  const log = injection.anyLog();
  const deleting = injection.simulation.running.filter((one) => deletesSegments(one, log));
  const host = stopForLoss(injection, log);
  if (host === undefined) return;
  for (const path of log.filesOn(host)) if (path.includes("hard-state")) host.disk.remove(path);
  // Half of the segments may be gone, and then nothing proves where the log begins.
  const mayHalt = deleting.includes(host) && { mayHalt: [host.nodeId] };
  noteLoss(injection, host, "hard state lost", { ...lossOf(host, log), ...mayHalt });
}

/** Returns true if the disk still has segments that the log has already dropped. */
function deletesSegments(host: SimHost, log: SimLog): boolean {
  const kept = new Set(
    log
      .on(host)
      ?.status()
      .segments.map(({ file }) => file),
  );
  return log.filesOn(host).some((path) => path.endsWith(".log") && !kept.has(nameOf(path)));
}

function loseLog(injection: FaultInjection): void {
  const log = pick(injection.random, injection.simulation.liveLogs);
  if (log === undefined) return injection.skip();
  const host = stopForLoss(injection, log);
  if (host !== undefined) removeLog(injection, host, log);
}

/** Deletes the directory of a log. The host's process must be down. */
export function removeLog(injection: FaultInjection, host: SimHost, log: SimLog): void {
  host.disk.removeDirectory(log.directory);
  noteLoss(injection, host, "directory of a log lost", lossOf(host, log));
}

/**
 * Deletes the list of named logs. Half the time their directories are deleted too, so that nothing
 * shows that they existed.
 */
function loseLogList(injection: FaultInjection): void {
  const [log] = injection.simulation.liveLogs;
  if (log === undefined) return injection.skip();
  const host = stopForLoss(injection, log);
  if (host === undefined) return;
  for (const path of host.disk.files()) if (path.includes(LOG_LIST_FILE)) host.disk.remove(path);
  if (injection.random.next() < 0.5) host.disk.removeDirectory(LOGS_PATH);
  noteLoss(injection, host, "list of logs lost", { wipedLog: { nodeId: host.nodeId } });
}

/**
 * Ends a process that has `log`, and returns its host. If no disk may lose data now, skips the
 * fault and returns undefined.
 */
function stopForLoss(injection: FaultInjection, log: SimLog): SimHost | undefined {
  const { simulation, random } = injection;
  const host = pick(random, simulation.running);
  const hasLog = (one: SimHost) => isDefaultLog(log) || log.on(one)?.recoveredReplica;
  if (host === undefined || !canLoseDisk(simulation) || !hasLog(host)) {
    injection.skip();
    return undefined;
  }
  injection.endProcess(host, random.next() < 0.5 ? "power loss" : "kill");
  return host;
}

/**
 * Describes the loss of a log's data. The default log starts first, so a loss in that log makes the
 * disk count in no log at all.
 */
function lossOf({ nodeId }: SimHost, log: SimLog | undefined): FaultFacts {
  const logId = log?.id ?? DEFAULT_LOG.id;
  return logId === DEFAULT_LOG.id ? { wiped: [nodeId] } : { wipedLog: { nodeId, logId } };
}

function noteLoss(injection: FaultInjection, host: SimHost, what: string, loss: FaultFacts): void {
  const logId = loss.wipedLog?.logId;
  host.wiped = true;
  injection.simulation.record(what, host, logId === undefined ? undefined : { logId });
  injection.begin(loss)();
  injection.restartSoon(host);
}

/** Whether the disk of `other` proves that `host` has lost data. */
function knowsMore(other: SimHost, host: SimHost, log: SimLog, held: DiskProgress): boolean {
  const mark = readNewest(other, log, KNOWN_DISKS_FORMAT)?.marks.get(host.nodeId);
  return mark !== undefined && isBehind(held, mark);
}

function progressOf(host: SimHost, log: SimLog): DiskProgress | undefined {
  const record = readNewest(host, log, HARD_STATE_FORMAT)?.record;
  return record && { term: record.currentTerm, incarnation: record.incarnation };
}

function journalIdOf(host: SimHost, log: SimLog): number | undefined {
  return readNewest(host, log, HARD_STATE_FORMAT)?.record.journalId;
}

/** Reads the newest record that a power loss would leave. */
function readNewest<T>({ disk }: SimHost, log: SimLog, format: RecordFormat<T>): T | undefined {
  const files = pairOf(format.name).map((name) => `${log.directory}/${name}`);
  const records = files
    .filter((path) => disk.files().includes(path))
    .map((path) => decodeRecord(format, disk.readDurable(path)))
    .filter((record) => record.kind === "valid");
  return records.toSorted((a, b) => a.generation - b.generation)[0]?.value;
}

/** Returns the contents of the files as a power loss would leave them. */
function filesOf(host: SimHost, only?: SimLog): ReadonlyMap<string, Uint8Array> {
  const paths = only?.filesOn(host) ?? host.disk.files();
  return new Map(paths.map((path) => [path, host.disk.readDurable(path)]));
}

function restore({ disk }: SimHost, backup: ReadonlyMap<string, Uint8Array>, only?: SimLog): void {
  disk.removeDirectory(only?.directory ?? LOGS_PATH);
  if (only === undefined) for (const path of disk.files()) disk.remove(path);
  for (const [path, bytes] of backup) disk.put(path, bytes);
}
