import { crc32 } from "node:zlib";
import { FIRST_CLUSTER_VERSION, SINCE_VERSION } from "../../common/cluster-version.ts";
import { FatalError } from "../../common/errors.ts";
import { cipherOf, type LogId, type NamedLog, sequenceOf } from "../../common/log-id.ts";
import { withPartitionNames } from "../../common/stored-name.ts";
import { byCreation } from "../../common/topics.ts";
import {
  type Catalogue,
  hasDeleted,
  isDisplaced,
  type LogDescriptor,
} from "../../statemachine/catalogue.ts";
import { settingsOf } from "../../statemachine/settings.ts";
import { LOG_DIRECTORY, join, namedLogPath, nameOf } from "../../storage/disk/layout.ts";
import { winnerOf } from "../../storage/disk/paired-record.ts";
import { type StoredLog, storedLogs } from "../../storage/recovery/stored-logs.ts";
import type { Voter } from "../../storage/types.ts";
import { compareDisks } from "./evidence.ts";
import { newCluster } from "./identities.ts";
import { LogRescue } from "./log-rescue.ts";
import type { RescueDependencies } from "./opened-log.ts";
import { type TrialStart, tryStart } from "./survivors.ts";
import { safeState } from "./topic-settings.ts";

/** The copies of each named log that any of the data directories contains or lists. */
export type NamedCopies = ReadonlyMap<LogId, readonly TrialStart[]>;

export interface KeptLog extends NamedLog {
  /** The log's name before the rescue, if it is renamed because a newer log has the same name. */
  readonly formerName: string | undefined;
  /** True if the rescued catalogue does not list the log yet. */
  readonly isAdopted: boolean;
  readonly rescue: LogRescue;
}

/** The reason for leaving out a log that nobody has deleted. */
export const OTHER_HISTORY = "it belongs to another history, so keep its directory";

export interface LeftOutLog extends NamedLog {
  readonly why: string;
}

/**
 * A partition without a usable copy, whose topic still has other partitions. The rescue recreates
 * it empty.
 */
export interface EmptiedLog extends LeftOutLog {
  /** A surviving partition of the same topic, from which the settings are taken. */
  readonly sibling: KeptLog;
}

/** The plan for the named logs. Each list is in the order of the logs' creation. */
export interface NamedPlan {
  readonly kept: readonly KeptLog[];
  readonly emptied: readonly EmptiedLog[];
  readonly lost: readonly LeftOutLog[];
  readonly deleted: readonly LeftOutLog[];
}

/**
 * Reads every directory in `logs` that holds a log of the cluster, even if it is not listed. The
 * list may be lost, and an interrupted rescue may have moved a copy aside.
 */
export async function findNamedCopies(
  deps: RescueDependencies,
  directories: readonly TrialStart[],
): Promise<NamedCopies> {
  const copies = new Map<LogId, TrialStart[]>();
  for (const directory of directories) {
    const { all, list } = await storedLogs(deps.fileSystem, directory.place.path);
    const { displaced = [] } = (list && winnerOf(list)?.value) ?? {};
    for (const stored of all) {
      const trial = await tryCopy(deps, directory, stored);
      const listed = stored.state === "ready" ? nameOf(stored.path) : undefined;
      const id = trial?.place.identity.log?.id ?? listed;
      if (id === undefined) continue;

      const found = trial ? [{ ...trial, isDisplaced: displaced.includes(id) }] : [];
      copies.getOrInsert(id, []).push(...found);
    }
  }
  return copies;
}

async function tryCopy(
  deps: RescueDependencies,
  ofRoot: TrialStart,
  { identity, path, state }: StoredLog,
): Promise<TrialStart | undefined> {
  const { place: root } = ofRoot;
  const { cluster, log } = identity ?? {};
  const segments = () => deps.fileSystem.list(join(path, LOG_DIRECTORY));

  // In a retired directory, a copy without an identity is one that a rescue has not finished.
  const needsIdentity = state === "ready" && root.identity.retired === undefined;
  if (identity === undefined && needsIdentity && ((await segments()) ?? []).length > 0) {
    const note = "it has no valid identity file";
    const survivor = { path, nodeId: root.identity.nodeId, log: undefined, note };
    return { survivor, place: { ...root, path } };
  }

  if (identity === undefined || cluster === undefined || log === undefined) return undefined;
  // An interrupted rescue may have given some logs the id of a cluster that was never completed.
  const isOurs = cluster.clusterId === root.identity.cluster.clusterId || root.identity.retired;
  if (!isOurs || (await segments()) === undefined || state === "deleting") return undefined;
  return tryStart(deps, { ...root, path, identity: { ...identity, cluster } }, ofRoot);
}

/**
 * Decides whether each named log is kept, lost or deleted. It considers the logs in the catalogue
 * of `main` and those found in the directories.
 */
export async function planNamedLogs(
  deps: RescueDependencies,
  main: LogRescue,
  copies: NamedCopies,
): Promise<Omit<NamedPlan, "emptied">> {
  const { catalogue } = main.state;
  const ids = new Set([...catalogue.logs.map(({ id }) => id), ...copies.keys()]);
  const found = [...ids].map((id) => {
    const trials = compareDisks(copies.get(id) ?? []);
    const known = catalogue.logs.find((log) => log.id === id);
    return { id, name: known?.name ?? trials[0]?.place.identity.log?.name ?? id, known, trials };
  });

  const kept: KeptLog[] = [];
  const lost: LeftOutLog[] = [];
  const deleted: LeftOutLog[] = [];
  for (const { id, known, name, trials } of withPartitionNames(found).sort(byCreation)) {
    // If two logs have the same sequence number, a catalogue can hold only one of them.
    const last = kept.at(-1)?.id;
    const isTaken = last !== undefined && sequenceOf(last) === sequenceOf(id);
    if (isTaken || hasDeleted(catalogue, id)) {
      const why =
        isTaken || isDisplaced(catalogue, id) || trials.some((one) => one.isDisplaced)
          ? OTHER_HISTORY
          : "the best default log has deleted it";
      deleted.push({ id, name, why });
      continue;
    }

    // Copies without entries are ignored. Among equal copies, the one in the chosen data directory
    // is preferred, because it does not have to be copied.
    const isOwn = ({ place }: TrialStart) =>
      Number(place.path === namedLogPath(main.place.path, id));
    const begun = trials.filter(({ survivor }) => survivor.log?.last.index !== 0);
    const rescue = await LogRescue.plan(
      deps,
      begun.toSorted((a, b) => isOwn(b) - isOwn(a)),
    );
    if (rescue === undefined) lost.push({ id, name, why: whyLost(begun) });
    else kept.push({ id, name, formerName: undefined, isAdopted: known === undefined, rescue });
  }

  return { kept, lost, deleted };
}

function whyLost(trials: readonly TrialStart[]): string {
  const notes = trials.map(({ survivor }) => `${survivor.path}: ${survivor.note}`);
  return notes.length === 0 ? "no directory has it" : `no copy can be used (${notes.join("; ")})`;
}

/** Returns the log's descriptor for the new catalogue, with `node` among its founders. */
export function descriptorOf({ id, name, rescue }: KeptLog, node: Voter): LogDescriptor {
  const { identity, path } = rescue.place;
  const settings = settingsOf(identity.log?.settings ?? {});
  if (typeof settings === "string") {
    throw new FatalError("corruption", `${path} does not say how its log began`);
  }
  const { firstChain, initialVersion, voters } = newCluster(identity.cluster, "", node);
  const clusterVersion = initialVersion ?? FIRST_CLUSTER_VERSION;
  // The rescued copy may end before the entries of its origin, and must be able to lead anyway.
  const cipher = cipherOf(identity.log ?? {});
  return { id, name, voters, preferred: [], settings, clusterVersion, firstChain, ...cipher };
}

/**
 * Describes a lost partition for the cluster's list of logs. The partition is recreated empty,
 * with `node` as its only voter.
 */
export function emptiedDescriptor(
  { id, name, sibling }: EmptiedLog,
  kept: readonly KeptLog[],
  node: Voter,
  { logs }: Catalogue,
): LogDescriptor {
  const state = safeState({ ...sibling, name }, kept);
  const settings = state.settings ?? descriptorOf(sibling, node).settings;
  const clusterVersion = Math.max(state.clusterVersion, SINCE_VERSION.partitions);
  // A node that joins later may create its replica from the earlier descriptor.
  const { cipherId, firstChain = crc32(id) } = logs.find((log) => log.id === id) ?? {};
  const lasting = { firstChain, ...cipherOf({ cipherId }) };
  return { id, name, voters: [node], preferred: [], settings, clusterVersion, ...lasting };
}
