import { DEFAULT_LOG, isDefaultLog } from "../../../common/log-id.ts";
import { randomInteger } from "../../../common/platform.ts";
import { HARD_STATE_FORMAT } from "../../../storage/disk/hard-state.ts";
import { LOG_LIST_FILE, nameOf, pairOf } from "../../../storage/disk/layout.ts";
import { decodeRecord } from "../../../storage/disk/paired-record.ts";
import { INDEX_HEADER_BYTES } from "../../../storage/log/index-entry.ts";
import { compareSegmentNames, parseSegmentFileName } from "../../../storage/log/segment-files.ts";
import { isLeader, type SimHost } from "../cluster/host.ts";
import { LOGS_PATH, type SimLog } from "../cluster/sim-log.ts";
import type { Simulation } from "../cluster/simulation.ts";
import { copyDisk, type DiskCopy, setupCopies, restoreCopy } from "./disk-copies.ts";
import { canLoseDisk } from "./maintenance-faults.ts";
import { type FaultFacts, type FaultInjection, type FaultKind, pick } from "./nemesis.ts";
import { canStopAll, outage, votersOf } from "./outage.ts";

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

/** Restores a copy of a disk whose age every other voter must notice. */
export const OLDER_START: FaultKind = { name: "older-start", weight: 1, inject: restoreOlderDisk };

/**
 * Restores any copy of a disk, whether or not a node can notice that in time. The history may then
 * fork, so only a few checks apply to the run.
 */
export const ANY_COPY: FaultKind = { name: "any-copy", weight: 1, inject: restoreAnyCopy };

/**
 * Faults in which a disk loses data in a way that other nodes can notice. The node cannot vote
 * until it gets a new disk id. All other nodes are then needed, so only one disk of a simulation
 * may lose its data.
 */
export const FORGETTING_FAULTS: readonly FaultKind[] = [
  OLDER_START,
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
    runningVoters(injection).filter((running) => !isLeader(running)),
  );
  const copy = host && copyDisk(simulation, host);
  if (host === undefined || copy === undefined) return injection.skip();

  const { liveLogs } = simulation;
  injection.after(randomInteger(random, 2000, 12_000), () => {
    // No node would notice if a leader lost data, or if a node forgot its first vote in a log.
    const hasLed = simulation.liveLogs.some((log) => log.leaders.has(host.nodeId));
    if (isLeader(host) || hasLed || simulation.liveLogs.some((log) => !liveLogs.includes(log))) {
      return;
    }

    injection.endProcess(host, "kill");
    restoreCopy(simulation, copy);
    injection.hit();
    simulation.record("old backup put in place", host);
    injection.begin({ wentBack: [host.nodeId] })();
    injection.restartSoon(host);
  });
}

function runningVoters(injection: FaultInjection): readonly SimHost[] {
  return votersOf(injection).filter(({ process }) => process.alive);
}

/** Copies the disk of a voter now, or takes one of the `older` copies. */
function drawCopy(injection: FaultInjection, older: readonly DiskCopy[]): DiskCopy | undefined {
  const { random, simulation } = injection;
  const host = injection.oneOf(runningVoters(injection));
  if (older.length > 0 && random.next() < 0.5) return pick(random, older);
  return host && copyDisk(simulation, host);
}

function restoreOlderDisk(injection: FaultInjection): void {
  const older = setupCopies(injection.simulation).filter(({ leadsAlone }) => !leadsAlone);
  restoreOlderStart(injection, drawCopy(injection, older));
}

function restoreAnyCopy(injection: FaultInjection): void {
  const { random, simulation } = injection;
  const copy = drawCopy(injection, setupCopies(simulation));
  if (copy === undefined || !areDisksIntact(simulation) || !canStopAll(injection)) {
    return injection.skip();
  }
  const { host, leadsAlone } = copy;
  const restore = (): SimHost | undefined => {
    if (!areDisksIntact(simulation)) return undefined;
    host.startsAlone = leadsAlone;
    return putBack(injection, copy, { forks: true });
  };
  if (random.next() < OUTAGE_SHARE) outage(injection, restore);
  else injection.after(randomInteger(random, 100, 3000), restore);
}

/**
 * Restores an older copy of one log. Half the time the copy is made when the log has just been
 * opened. It then names no journal, so only other nodes can notice its age.
 */
function restoreOlderLog(injection: FaultInjection): void {
  const { simulation, random } = injection;
  const log = pick(random, simulation.liveLogs);
  const host = injection.oneOf(runningVoters(injection));
  if (log === undefined || host === undefined || !canLoseDisk(simulation)) return injection.skip();
  const copyAndRestore = () => restoreOlderStart(injection, copyDisk(simulation, host, log));
  if (random.next() < 0.5) return copyAndRestore();
  injection.endProcess(host, "kill");
  injection.restartSoon(host);
  injection.atNextIn(
    log,
    ({ event, node }) => event === "node.ready" && node === host.nodeId,
    copyAndRestore,
  );
}

/** This fraction of the copies is put back while all nodes are down. */
const OUTAGE_SHARE = 0.7;

/**
 * Restores a copy as soon as its age must be noticed: all other voters have met a newer process of
 * the node, or the copy of a log names a journal that was replaced. The members may change between
 * the copy and its return.
 */
function restoreOlderStart(injection: FaultInjection, copy: DiskCopy | undefined): void {
  const { simulation, random } = injection;
  const { time, diskMarks } = simulation;
  if (copy === undefined || copy.leadsAlone || !areDisksIntact(simulation)) return injection.skip();

  const { atMs, host, logs, only } = copy;
  const journalId = only && journalIdOf(host, only);
  const isEvident = (): boolean =>
    (journalId !== undefined && journalId !== journalIdOf(host, simulation.defaultLog)) ||
    logs.every((log) => log.deletedMs !== undefined || diskMarks.haveAllMet(host, log, atMs));
  const isPossible = (): boolean =>
    areDisksIntact(simulation) &&
    only?.deletedMs === undefined &&
    votersOf(injection).includes(host);

  const tryAgain = (): void => {
    if (!isPossible()) return;
    if (!isEvident() || !canLoseDisk(simulation) || !canStopAll(injection)) {
      return injection.after(randomInteger(random, 200, 1000), tryAgain);
    }
    if (random.next() >= OUTAGE_SHARE) return void putBack(injection, copy);
    const settledMs = time.nowMs;
    outage(injection, () =>
      isPossible() && diskMarks.changedMs < settledMs ? putBack(injection, copy) : undefined,
    );
  };

  injection.after(randomInteger(random, 100, 3000), () => {
    const areAllUp = simulation.members.every(({ process }) => process.alive);
    if (areAllUp && isPossible() && !isEvident()) {
      injection.endProcess(host, "kill");
      injection.restartSoon(host);
    }
    injection.after(randomInteger(random, 200, 1000), tryAgain);
  });
}

export function areDisksIntact({ members }: Simulation): boolean {
  return members.every(({ disk, wiped }) => !wiped && !disk.corrupt);
}

function putBack(injection: FaultInjection, copy: DiskCopy, facts: FaultFacts = {}): SimHost {
  const { host, only } = copy;
  if (host.process.alive) injection.endProcess(host, "kill");
  restoreCopy(injection.simulation, copy);
  noteLoss(injection, host, "older backup put in place", { ...lossOf(host, only), ...facts });
  return host;
}

/** Removes the hard state of a log: term, vote and manifest. */
function loseHardState(injection: FaultInjection): void {
  const log = injection.anyLog();
  const deleting = injection.simulation.running.filter((one) => deletesSegments(one, log));
  const host = stopForLoss(injection, log);
  if (host === undefined) return;
  for (const path of log.filesOn(host)) if (path.includes("hard-state")) host.disk.remove(path);
  // Half of the segments may be gone, and then nothing proves where the log begins.
  const isHalfDeleted = deleting.includes(host) || endsWithLoneIndex(host, log);
  const mayHalt = isHalfDeleted && { mayHalt: [host.nodeId] };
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

/**
 * Returns true if an index with entries follows the last `.log` file, as between two unlinks of a
 * reset. That looks as if the newest segment was lost. Any other lone index does not halt a node.
 */
export function endsWithLoneIndex(host: SimHost, log: SimLog): boolean {
  const files = log.filesOn(host).flatMap((path) => {
    const name = parseSegmentFileName(nameOf(path));
    return name === undefined ? [] : [{ ...name, path }];
  });
  const segments = files.filter(({ kind }) => kind === "log");
  return files.some(
    (file) =>
      segments.every((segment) => compareSegmentNames(segment, file) < 0) &&
      host.disk.readFile(file.path).length > INDEX_HEADER_BYTES,
  );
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
  const host = pick(
    random,
    simulation.members.filter(({ process }) => process.alive),
  );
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
  injection.hit();
  injection.restartSoon(host);
}

/** Returns the journal that the log's hard state would name after a power loss. */
function journalIdOf({ disk }: SimHost, log: SimLog): number | undefined {
  const files = pairOf(HARD_STATE_FORMAT.name).map((name) => `${log.directory}/${name}`);
  const records = files
    .filter((path) => disk.files().includes(path))
    .map((path) => decodeRecord(HARD_STATE_FORMAT, disk.readDurable(path)))
    .filter((record) => record.kind === "valid");
  return records.toSorted((a, b) => a.generation - b.generation)[0]?.value.record.journalId;
}
