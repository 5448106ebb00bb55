import { type DiskProgress, isBehind } from "../../common/disk-mark.ts";
import { randomInteger } from "../../common/ports.ts";
import { HARD_STATE_FORMAT } from "../../storage/disk/hard-state.ts";
import { KNOWN_DISKS_FORMAT } from "../../storage/disk/known-disks.ts";
import { pairOf } from "../../storage/disk/layout.ts";
import { decodeRecord, type RecordFormat } from "../../storage/disk/paired-record.ts";
import { isLeader, type SimHost } from "../host.ts";
import { canLoseDisk } from "./maintenance-faults.ts";
import { type FaultInjection, type FaultKind, pick } from "./nemesis.ts";

/**
 * A follower gets an older copy of its disk, from the same term and the same start, so that no
 * number on it shows its age. Only the leader that has the follower's acknowledgements can notice
 * it. It must stay the leader, so this is the only fault of its simulation.
 */
export const OLD_BACKUP: FaultKind = {
  name: "old-backup",
  weight: 1,
  lasting: true,
  inject: restoreBackup,
};

/**
 * A disk loses data in a way that the others can notice. The node must get a new disk id before it
 * counts again, and is not a voter from then on. All others are needed, so only one disk of a
 * simulation may lose its data.
 */
export const FORGETTING_FAULTS: readonly FaultKind[] = [
  { name: "older-start", weight: 1, inject: restoreOlderStart },
  { name: "lost-hard-state", weight: 1, inject: loseHardState },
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
  injection.after(randomInteger(random, 2000, 12_000), () => {
    if (isLeader(host)) return;
    injection.endProcess(host, "kill");
    restore(host, backup);
    simulation.record("old backup put in place", host);
    injection.begin({ wentBack: [host.nodeId] })();
    injection.restartSoon(host);
  });
}

/** Restores the copy of a disk after all other voters have met a newer process of the node. */
function restoreOlderStart(injection: FaultInjection): void {
  const { simulation, random } = injection;
  const host = pick(random, simulation.running);
  if (host === undefined || !canLoseDisk(simulation)) return injection.skip();
  const backup = filesOf(host);
  const held = progressOf(host);
  if (held === undefined) return injection.skip();
  const tryAgain = (): void => {
    if (!canLoseDisk(simulation)) return;
    const others = simulation.hosts.filter((other) => other !== host);
    if (!others.every((other) => knowsMore(other, host, held)))
      return injection.after(randomInteger(random, 200, 1000), tryAgain);
    if (host.process.alive) injection.endProcess(host, "kill");
    restore(host, backup);
    noteLoss(injection, host, "older backup put in place");
  };
  injection.after(randomInteger(random, 100, 3000), () => {
    if (host.process.alive) injection.endProcess(host, "kill");
    injection.restartSoon(host);
    injection.after(randomInteger(random, 200, 1000), tryAgain);
  });
}

/** Removes the hard state: term, vote and the manifest of the log. */
function loseHardState(injection: FaultInjection): void {
  const { simulation, random } = injection;
  const host = pick(random, simulation.running);
  if (host === undefined || !canLoseDisk(simulation)) return injection.skip();
  injection.endProcess(host, random.next() < 0.5 ? "power loss" : "kill");
  for (const path of host.disk.files()) if (path.includes("hard-state")) host.disk.remove(path);
  noteLoss(injection, host, "hard state lost");
}

function noteLoss(injection: FaultInjection, host: SimHost, what: string): void {
  const { simulation } = injection;
  host.wiped = true;
  simulation.record(what, host);
  injection.begin({ wiped: [host.nodeId] })();
  injection.restartSoon(host);
}

/** Whether the disk of `other` proves that `host` has lost data. */
function knowsMore(other: SimHost, host: SimHost, held: DiskProgress): boolean {
  const mark = readNewest(other, KNOWN_DISKS_FORMAT)?.marks.get(host.nodeId);
  return mark !== undefined && isBehind(held, mark);
}

function progressOf(host: SimHost): DiskProgress | undefined {
  const record = readNewest(host, HARD_STATE_FORMAT)?.record;
  return record && { term: record.currentTerm, incarnation: record.incarnation };
}

/** The newest record that a power loss would leave. */
function readNewest<T>({ disk }: SimHost, format: RecordFormat<T>): T | undefined {
  const files = pairOf(format.name).map((name) => `data/${name}`);
  const records = files
    .filter((path) => disk.files().includes(path))
    .map((path) => decodeRecord(format, disk.readDurable(path)))
    .filter((record) => record.kind === "valid");
  return records.toSorted((a, b) => a.generation - b.generation)[0]?.value;
}

/** The files that a power loss would leave. */
function filesOf({ disk }: SimHost): ReadonlyMap<string, Uint8Array> {
  return new Map(disk.files().map((path) => [path, disk.readDurable(path)]));
}

function restore({ disk }: SimHost, backup: ReadonlyMap<string, Uint8Array>): void {
  for (const path of disk.files()) disk.remove(path);
  for (const [path, bytes] of backup) disk.put(path, bytes);
}
