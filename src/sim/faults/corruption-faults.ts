import { randomInteger } from "../../common/ports.ts";
import type { SimHost } from "../cluster/host.ts";
import { indexEntriesIn } from "../cluster/index-file.ts";
import {
  claimFrames,
  hasLostDisk,
  isRepairable,
  mayCorrupt,
  mayEndForGood,
} from "./corruption-rules.ts";
import { JOURNAL_CORRUPTION } from "./journal-faults.ts";
import { type FaultInjection, type FaultKind, pick } from "./nemesis.ts";
import { withBackup } from "./operator-backup.ts";
import { canStopAll, outage, shuffled } from "./outage.ts";

export const DAMAGE_BESIDE_NEW_DISK: FaultKind = {
  name: "damage-beside-new-disk",
  weight: 30,
  changesMembers: true,
  inject: corruptBesideNewDisk,
};

export const DAMAGE_BESIDE_LAGGARD: FaultKind = {
  name: "damage-beside-laggard",
  weight: 2,
  inject: corruptBesideLaggard,
};

/**
 * Faults that change, delete or truncate stored files. Checksums detect this, and copies on other
 * nodes repair it.
 */
export const CORRUPTION_FAULTS: readonly FaultKind[] = [
  { name: "bit-rot", weight: 3, inject: corruptFile },
  { name: "missing-file", weight: 1, inject: removeFile },
  { name: "truncated-file", weight: 1, inject: truncateFile },
  DAMAGE_BESIDE_LAGGARD,
  ...JOURNAL_CORRUPTION,
];

/** Faults that corrupt checkpoints, compacted files and incoming snapshots on the disk. */
export const SNAPSHOT_CORRUPTION: readonly FaultKind[] = [
  {
    name: "checkpoint-rot",
    weight: 2,
    maintenance: true,
    inject: (injection) => corruptSnapshotFile(injection, /\.checkpoint$/),
  },
  {
    name: "compacted-rot",
    weight: 2,
    maintenance: true,
    inject: (injection) => corruptSnapshotFile(injection, /\.compacted$/),
  },
  {
    name: "manifest-rot",
    weight: 1,
    maintenance: true,
    inject: (injection) => corruptSnapshotFile(injection, /\.manifest$/),
  },
  { name: "incoming-rot", weight: 1, maintenance: true, inject: corruptIncomingSnapshot },
  { name: "missing-snapshot", weight: 1, maintenance: true, inject: removeSnapshotFile },
];

interface FoundFile {
  readonly host: SimHost;
  readonly path: string;
}

/** Picks a file that this simulation is allowed to corrupt. */
function findFile({ simulation, random }: FaultInjection, which: RegExp): FoundFile | undefined {
  const host = pick(random, simulation.members);
  if (host === undefined) return undefined;
  const mayUse = (file: string) => which.test(file) && isRepairable(simulation, host, file);
  const path = pick(random, host.disk.files().filter(mayUse));
  return path === undefined ? undefined : { host, path };
}

/** Picks a file on a node that is down and that the cluster can do without. */
function findFileToLose(injection: FaultInjection): FoundFile | undefined {
  const found = findFile(injection, /\.(log|index)$/);
  if (found === undefined || found.host.process.alive) return undefined;
  return mayEndForGood(injection.simulation, found.host) ? found : undefined;
}

function corruptFile(injection: FaultInjection): void {
  corruptAnywhere(injection, findFile(injection, /\.(log|index|[01])$/));
}

function corruptAnywhere(injection: FaultInjection, found: FoundFile | undefined): void {
  const size = found?.host.disk.readFile(found.path).length ?? 0;
  if (found === undefined || size === 0) return injection.skip();
  const { host, path } = found;
  const byte = randomInteger(injection.random, 0, size - 1);
  withBackup(host, path, () => injection.corrupt(host, path, byte));
}

function removeFile(injection: FaultInjection): void {
  lose(injection, findFileToLose(injection));
}

function lose(injection: FaultInjection, found: FoundFile | undefined): void {
  if (found === undefined) return injection.skip();
  withBackup(found.host, found.path, () => found.host.disk.remove(found.path));
  injection.struck();
  injection.simulation.record("file lost", found.host, { file: found.path });
  injection.begin({ mayHalt: [found.host.nodeId] })();
}

function truncateFile(injection: FaultInjection): void {
  const found = findFileToLose(injection);
  if (found === undefined) return injection.skip();
  const { host, path } = found;
  const length = randomInteger(injection.random, 0, host.disk.readFile(path).length);
  withBackup(host, path, () => host.disk.cut(path, length));
  injection.struck();
  injection.simulation.record("file cut", host, { file: path, length });
  injection.begin({ mayHalt: [host.nodeId] })();
}

/**
 * Corrupts entries of one member during an outage. This node then usually runs beside nodes that
 * lack the entries, while the others are down. If those counted as a majority that does not have
 * the entries, acknowledged records would be lost.
 */
function corruptBesideLaggard(injection: FaultInjection): void {
  const { simulation, random } = injection;
  const isPossible = mayCorrupt(simulation) && simulation.members.length > 2;
  if (!isPossible || !canStopAll(injection)) return injection.skip();
  outage(injection, (laggards) => {
    const others = simulation.members.filter((host) => !laggards.includes(host));
    return shuffled(random, others).find((host) => corruptEntries(injection, host));
  });
}

/**
 * Begins that outage when a new disk has just joined. A random moment would hardly ever do, because
 * the disk copies the short log within milliseconds.
 */
function corruptBesideNewDisk(injection: FaultInjection): void {
  injection.atNext("cluster.joined", () =>
    injection.after(0, () => corruptBesideLaggard(injection)),
  );
}

/** A few entries take about this many bytes. */
const FEW_ENTRIES_BYTES = 400;

/**
 * Corrupts the host's newest entries, the first that another member lacks, or any others. Returns
 * false if these must stay intact on this node.
 */
function corruptEntries(injection: FaultInjection, host: SimHost): boolean {
  const { random, simulation } = injection;
  const log = injection.anyLog();
  const segmentsOn = (one: SimHost) => log.filesOn(one).filter((file) => file.endsWith(".log"));
  const paths = segmentsOn(host);
  const other = pick(random, simulation.members) ?? host;
  const isAnywhere = random.next() < 0.25;
  const path = isAnywhere ? pick(random, paths) : segmentsOn(other).at(-1);
  if (path === undefined || !paths.includes(path)) return false;
  const size = host.disk.readFile(path).length;
  if (size === 0 || !claimFrames(simulation, host, path)) return false;
  // An entry has the same position on all nodes.
  const from = isAnywhere ? randomInteger(random, 0, size) : other.disk.readFile(path).length;
  const end = Math.min(size, from + FEW_ENTRIES_BYTES);
  const byte = randomInteger(random, Math.max(0, end - FEW_ENTRIES_BYTES), end - 1);
  const many = random.next() < 0.5 ? bytesOfBatches(injection, host, path) : [];
  // The positions of the index do not apply to a compressed file, which is shorter.
  const bytes = many.filter((position) => position < size);
  for (const position of bytes.length > 0 ? bytes : [byte])
    withBackup(host, path, () => injection.corrupt(host, path, position));
  return true;
}

const MAX_CORRUPT_BATCHES = 40;

/** Returns a byte in each of many successive batches of a segment. */
function bytesOfBatches(
  { random }: FaultInjection,
  { disk }: SimHost,
  path: string,
): readonly number[] {
  const entries = indexEntriesIn(disk, path.replace(/\.log$/, ".index"));
  const batches = entries.filter(({ recordCount }) => recordCount > 0);
  const first = random.next() < 0.5 ? 0 : randomInteger(random, 0, batches.length);
  return batches
    .slice(first, first + MAX_CORRUPT_BATCHES)
    .map(({ length, position }) => position + randomInteger(random, 0, length - 1));
}

function findSnapshotFile(injection: FaultInjection, which: RegExp): FoundFile | undefined {
  const { simulation, random } = injection;
  // Without any checkpoint a node halts for good, so only the files of one node are corrupted, and
  // the others must be able to go on without it.
  const mayLose = (host: SimHost) => !hasLostDisk(simulation) && mayEndForGood(simulation, host);
  const host = pick(random, simulation.hosts.filter(mayLose));
  if (host === undefined) return undefined;
  const files = host.disk.files().filter((file) => which.test(file));
  const path = pick(random, files);
  return path === undefined ? undefined : { host, path };
}

function corruptSnapshotFile(injection: FaultInjection, which: RegExp): void {
  corruptAnywhere(injection, findSnapshotFile(injection, which));
}

function removeSnapshotFile(injection: FaultInjection): void {
  const found = findSnapshotFile(injection, /\.(checkpoint|compacted|manifest)$/);
  lose(injection, found?.host.process.alive === true ? undefined : found);
}

/** Matches incoming content that is not verified yet. A verified part has a number in its name. */
const INCOMING = /\/incoming$/;
/** An incoming snapshot exists for about this long. The larger values are for slow disks. */
const INCOMING_MS = [20, 40, 400] as const;

/**
 * Corrupts the next snapshot while it is being received. The node may not halt because of it: it
 * compares what it received with hashes before it uses any of it.
 */
function corruptIncomingSnapshot(injection: FaultInjection): void {
  const { random, simulation } = injection;
  injection.atNext("snapshot.sending", ({ facts }) => {
    const receiver = simulation.hosts.find(({ nodeId }) => nodeId === facts["to"]);
    if (receiver === undefined) return;
    for (const ms of INCOMING_MS)
      injection.after(random.next() * ms, () => {
        const files = receiver.disk.files().filter((path) => INCOMING.test(path));
        const file = pick(random, files);
        const size = file === undefined ? 0 : receiver.disk.readFile(file).length;
        if (file === undefined || size === 0) return;
        injection.flipBit(receiver, file, randomInteger(random, 0, size - 1));
      });
  });
}
