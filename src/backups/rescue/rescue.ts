import type { NodeId } from "../../common/brand.ts";
import { FatalError } from "../../common/errors.ts";
import { DEFAULT_LOG } from "../../common/log-id.ts";
import { randomHex } from "../../common/platform.ts";
import { byCreation } from "../../common/topics.ts";
import {
  applyCatalogue,
  type CatalogueControl,
  hasDeleted,
  isDisplaced,
  type LogDescriptor,
} from "../../statemachine/catalogue.ts";
import { LogState } from "../../statemachine/log-state.ts";
import {
  withOverrides,
  type DirectoryLock,
  type FileSystem,
  NO_LOCK,
} from "../../storage/disk/file-system.ts";
import { additionOf } from "../added-partitions.ts";
import { IDENTITY_FORMAT } from "../../storage/disk/identity.ts";
import { namedLogPath, STATE_MARK_FILE } from "../../storage/disk/layout.ts";
import { LOG_LIST_FORMAT, readyList } from "../../storage/disk/log-list.ts";
import { MarkFile } from "../../storage/disk/mark-file.ts";
import { readRecordPair, winnerOf, writeRecord } from "../../storage/disk/paired-record.ts";
import { rangeText } from "../../storage/log-layout.ts";
import type { Voter } from "../../storage/types.ts";
import { initialIdentityOf } from "../../node/named-logs/initial-identity.ts";
import { type NewLog, readerControls, stoppedGroupWarnings } from "../offline-entries.ts";
import { queueWarnings } from "../offline-queues.ts";
import { compareDisks } from "./evidence.ts";
import { clusterOfAll, identityIn, type JoinedIdentity, newCluster, retire } from "./identities.ts";
import { findJournaledRecords, type JournaledRecords } from "./journaled-records.ts";
import { keepFrames } from "./kept-entries.ts";
import { type LogChoice, LogRescue } from "./log-rescue.ts";
import {
  descriptorOf,
  emptiedDescriptor,
  findNamedCopies,
  type KeptLog,
  type LeftOutLog,
  type NamedCopies,
  type NamedPlan,
  OTHER_HISTORY,
  planNamedLogs,
} from "./named-copies.ts";
import type { RescueDependencies } from "./opened-log.ts";
import { placeCopy, placeEmptyLog } from "./place-copy.ts";
import { SalvagedJournal } from "./salvaged-journal.ts";
import { type Survivor, type TrialStart, tryStart } from "./survivors.ts";
import { retentionWarnings, settingsControls, settingsWarnings } from "./topic-settings.ts";
import { completeTopics } from "./complete-topics.ts";

/** The plan for a named log that the new cluster keeps. */
export type NamedLogPlan = LogChoice & Pick<KeptLog, "formerName" | "id" | "isAdopted" | "name">;

/**
 * The plan of a rescue. The inherited fields describe the default log, whose best directory becomes
 * the new cluster.
 */
export interface RescuePlan extends LogChoice {
  /**
   * The surviving voters, if they could elect leaders for all logs so that no rescue is needed.
   * Undefined if there are too few.
   */
  readonly majority: readonly NodeId[] | undefined;
  readonly logs: readonly NamedLogPlan[];
  /**
   * The logs of which no directory has a usable copy. They are removed from the cluster's list of
   * logs. The exception is a partition of a surviving topic, which is recreated empty.
   */
  readonly lost: readonly (LeftOutLog & { readonly isEmptied?: true })[];
  /** The logs that a directory still holds although the catalogue has deleted them. */
  readonly deleted: readonly LeftOutLog[];
  /** The folders for the records of the journal that no rescued log takes. */
  readonly journaled: readonly Omit<JournaledRecords, "frames">[];
  /** One warning for each log in which the rescue stops consumer groups. */
  readonly stopped: readonly string[];
  /** Warnings about queues that cannot continue or that lose dead letters. */
  readonly queues: readonly string[];
  /** Warnings about absent or corrupt journals and outdated settings, and all logs' `losses`. */
  readonly gaps: readonly string[];
  /** A warning that names the logs in which retention goes on. */
  readonly retention: readonly string[];
  /** One warning for each log with records that only the remote store has. */
  readonly unchecked: readonly string[];
  /**
   * Whether every acknowledged record is kept. This relies on the remote store, and on there being
   * no old copy that the other directories do not expose.
   */
  readonly isComplete: boolean;
}

interface Decided extends NamedPlan {
  readonly main: LogRescue;
  readonly journaled: readonly JournaledRecords[];
}

/**
 * Builds a new one-node cluster from the remains of a cluster that has permanently lost its
 * majority. Each log continues from its best copy with the same records and settings, and its last
 * entry makes the node the only member. The new cluster has a new id, so that no node of the old
 * one can talk to it.
 *
 * The rescue locks all directories and first reads them without changing them. It marks them as
 * retired before it writes anything else, and writes the new identity of the chosen directory last.
 * An interrupted rescue can therefore be repeated, and until then no node starts in any of the
 * directories.
 */
export class Rescue {
  readonly clusterId: string;
  /** The data directories, with their default logs. */
  readonly survivors: readonly Survivor[];
  readonly #deps: RescueDependencies;
  readonly #locks: readonly DirectoryLock[];
  readonly #trials: readonly TrialStart[];
  readonly #copies: NamedCopies;
  #decided: Promise<Decided> | undefined;

  private constructor(
    deps: RescueDependencies,
    clusterId: string,
    locks: readonly DirectoryLock[],
    trials: readonly TrialStart[],
    copies: NamedCopies,
  ) {
    this.#deps = { ...deps, fileSystem: unlocked(deps.fileSystem) };
    this.clusterId = clusterId;
    this.#locks = locks;
    this.#trials = trials;
    this.#copies = copies;
    this.survivors = trials.map(({ survivor }) => survivor);
  }

  /**
   * Locks the directories and reads every byte of their logs.
   * @throws FatalError("io") while a node runs in one of the directories
   * @throws FatalError("config") if the directories belong to different clusters
   */
  static async open(deps: RescueDependencies, paths: readonly string[]): Promise<Rescue> {
    const locks: DirectoryLock[] = [];
    try {
      for (const path of paths) locks.push(await deps.fileSystem.lock(path));

      const identities = new Map<string, JoinedIdentity>();
      for (const path of paths) identities.set(path, await identityIn(deps.fileSystem, path));
      const clusterId = clusterOfAll(identities);

      const trials: TrialStart[] = [];
      for (const [path, identity] of identities) {
        const journal = new SalvagedJournal(deps.fileSystem, path);
        trials.push(await tryStart(deps, { path, identity, journal }));
      }

      const compared = compareDisks(trials);
      return new Rescue(deps, clusterId, locks, compared, await findNamedCopies(deps, compared));
    } catch (thrown) {
      for (const lock of locks) await lock.release();
      throw thrown;
    }
  }

  /**
   * Returns the plan that `run` would carry out. Writes nothing.
   * @throws FatalError("corruption") when no copy of the default log can be used
   */
  async preview(): Promise<RescuePlan> {
    const decided = await this.#decide();
    const { deleted, emptied, kept, main } = decided;

    const partitions = emptied.map(({ id, name, why }) => ({
      id,
      name,
      why,
      isEmptied: true as const,
    }));
    const lost = [...decided.lost, ...partitions];
    const hasMajorities = lost.length === 0 && kept.every(({ rescue }) => rescue.choice.majority);

    const stopped = stoppedGroupWarnings(newLogsOf(decided));
    const queues = queueWarnings(newLogsOf(decided));
    const logs = kept.map(({ rescue, ...log }) => ({ ...log, ...rescue.choice }));
    const majority = hasMajorities ? main.choice.majority : undefined;

    const all = [{ ...DEFAULT_LOG, ...main.choice }, ...logs];
    const gaps = [
      ...gapWarnings(decided),
      ...settingsWarnings(kept),
      ...all.flatMap(({ losses, name }) => losses.map((text) => `the log ${name}: ${text}`)),
    ];
    const hasAllLogs = deleted.every(({ why }) => why !== OTHER_HISTORY);
    const isComplete = majority !== undefined && hasAllLogs && all.every(isWhole);

    const retention = retentionWarnings([{ ...DEFAULT_LOG, rescue: main }, ...kept]);
    const warnings = { stopped, queues, gaps, retention, unchecked: all.flatMap(remoteWarnings) };
    const journaled = decided.journaled.map(({ name, path }) => ({ name, path }));
    return { ...main.choice, majority, isComplete, logs, lost, deleted, journaled, ...warnings };
  }

  /** Carries out the rescue, and returns the id of the new cluster. */
  async run(): Promise<string> {
    const { fileSystem, random } = this.#deps;
    const decided = await this.#decide();
    const { main } = decided;
    const { best } = main.choice;
    const { path } = best;
    const clusterId = randomHex(random, CLUSTER_ID_BYTES);

    for (const other of this.survivors) {
      if (other !== best) {
        await retire(fileSystem, other.path, goneOnWithout(other, best, clusterId));
      }
    }
    await retire(fileSystem, path, "its rescue was interrupted; next: run `balsa rescue` again");

    // The new cluster no longer meets the members that know of the program.
    const markIn = (directory: string) => new MarkFile(fileSystem, directory, STATE_MARK_FILE);
    for (const other of this.survivors) {
      if (await markIn(other.path).exists()) await markIn(path).set(true);
    }

    // A repeated rescue no longer finds a renewed log among the lost, so this precedes the renewal.
    for (const one of decided.journaled) await keepFrames(fileSystem, one.path, one.frames);

    let hasLogs: true | undefined;
    const { nodeId, diskId } = await main.renew(main.place, async (node) => {
      const changes = await this.#renewNamed(decided, node, clusterId);
      hasLogs = await this.#writeList(decided, changes);
      return [...changes, ...readerControls(main.state, newLogsOf(decided))];
    });

    const cluster = newCluster(main.place.identity.cluster, clusterId, { nodeId, diskId });
    await writeRecord(fileSystem, path, IDENTITY_FORMAT, { nodeId, diskId, cluster, hasLogs });
    return clusterId;
  }

  /** Releases the directories. */
  async close(): Promise<void> {
    for (const lock of this.#locks) await lock.release();
  }

  #decide(): Promise<Decided> {
    this.#decided ??= (async () => {
      const main = await LogRescue.plan(this.#deps, this.#trials);
      if (main === undefined) {
        const notes = this.survivors.map(({ path, note }) => `${path}: ${note}`);
        const message =
          `no copy of the default log can be used: ${notes.join("; ")}; ` +
          "next: name more directories, copy the file from a backup, or restore a backup";
        throw new FatalError("corruption", message);
      }

      const { deleted, kept, lost } = await planNamedLogs(this.#deps, main, this.#copies);
      const plan = { deleted, ...completeTopics([...kept, ...lost], main.state.catalogue.created) };
      const { fileSystem } = this.#deps;
      const journaled = await findJournaledRecords(fileSystem, main, plan, this.#copies);
      return { ...plan, journaled, main };
    })();
    return this.#decided;
  }

  /**
   * Rescues the named logs, and returns the control entries that update the catalogue to match. The
   * logs are created in the order of their sequence numbers.
   */
  async #renewNamed(
    decided: Decided,
    node: Voter,
    clusterId: string,
  ): Promise<readonly CatalogueControl[]> {
    const { fileSystem } = this.#deps;
    const { emptied, kept, lost, main } = decided;

    const descriptors: LogDescriptor[] = [];
    for (const log of kept) {
      const { id, rescue } = log;
      const place = await placeCopy(this.#deps, rescue, namedLogPath(main.place.path, id), node);
      await rescue.renew(place, async () => [
        ...settingsControls(log, kept),
        ...readerControls(rescue.state, newLogsOf(decided)),
      ]);

      const descriptor = descriptorOf(log, node);
      const identity = { ...node, ...initialIdentityOf(descriptor, clusterId) };
      await writeRecord(fileSystem, place.path, IDENTITY_FORMAT, identity);
      descriptors.push(descriptor);
    }

    for (const log of emptied) {
      const descriptor = emptiedDescriptor(log, kept, node, main.state.catalogue);
      const identity = { ...node, ...initialIdentityOf(descriptor, clusterId) };
      const path = namedLogPath(main.place.path, log.id);
      await placeEmptyLog(this.#deps, path, identity, descriptor.clusterVersion);
      descriptors.push(descriptor);
    }

    return [
      ...lost.map(({ id }) => ({ control: "deleteLog", id }) as const),
      ...descriptors.sort(byCreation).map((descriptor) => {
        const addition = additionOf(descriptor, main.state, main.state.clusterVersion);
        return { control: "createLog", log: { ...descriptor, ...addition } } as const;
      }),
    ];
  }

  /**
   * Writes the directory's list of logs. The remains of a lost log are left off the list, so the
   * node does not delete them.
   * @returns true if the cluster has ever had a named log
   */
  async #writeList(
    { main }: Decided,
    changes: readonly CatalogueControl[],
  ): Promise<true | undefined> {
    const { fileSystem } = this.#deps;
    const { path } = main.place;
    const { catalogue } = main.state;
    const { created, logs } = changes.reduce(applyCatalogue, catalogue);

    const before = winnerOf(await readRecordPair(fileSystem, path, LOG_LIST_FORMAT))?.value;
    if (created === 0 && before === undefined) return undefined;

    const going = [...(before?.logs.keys() ?? [])].filter(
      (id) =>
        hasDeleted(catalogue, id) &&
        !isDisplaced(catalogue, id) &&
        before?.displaced?.includes(id) !== true,
    );
    const listed = [
      ...going.map((id) => [id, "deleting"] as const),
      ...readyList(created, logs).logs,
    ];
    await writeRecord(fileSystem, path, LOG_LIST_FORMAT, { created, logs: new Map(listed) });
    return true;
  }
}

function newLogsOf({ emptied, kept, main }: Decided): readonly NewLog[] {
  const surviving = [{ ...DEFAULT_LOG, rescue: main }, ...kept].map(({ id, name, rescue }) => {
    const { choice, state } = rescue;
    const { nextOffset } = choice.log;
    return { id, name, state, firstOffset: state.logStartOffset, nextOffset };
  });
  const empty = { state: new LogState(), firstOffset: 0, nextOffset: 0 };
  return [...surviving, ...emptied.map(({ id, name }) => ({ id, name, ...empty }))];
}

function isWhole({ best, log, losses }: LogChoice): boolean {
  return [log.unreadable, best.log.corruptFiles, losses].every(({ length }) => length === 0);
}

function remoteWarnings({ name, remote }: LogChoice & { readonly name: string }): string[] {
  if (remote === undefined) return [];
  return [
    `${rangeText(remote)} of the log ${name} are only in the remote storage, which the rescue ` +
      "does not read, and from which a newer trim may have deleted them; keep all its folders, " +
      "and give the node the same remote.storage.location",
  ];
}

function gapWarnings({ kept, main }: Decided): readonly string[] {
  const names = new Map<string, string[]>();
  for (const { name, rescue } of [{ ...DEFAULT_LOG, rescue: main }, ...kept]) {
    for (const { gap } of rescue.choice.survivors) {
      if (gap !== undefined) names.getOrInsert(gap, []).push(name);
    }
  }

  return [...names].map(
    ([gap, logs]) =>
      `${gap}. That node may have acknowledged newer records of ${logs.join(", ")}; they are ` +
      "lost unless another directory has them",
  );
}

const CLUSTER_ID_BYTES = 16;

/**
 * Returns the message that explains why no node may start in a directory that was not chosen. It
 * names no path, because a path could be too long for the identity file.
 */
function goneOnWithout({ nodeId }: Survivor, best: Survivor, clusterId: string): string {
  return (
    `its cluster was rescued from ${best.nodeId}, as cluster ${clusterId}; next: move this ` +
    `directory away, start ${nodeId} with an empty one, and run ` +
    `\`balsa members add ${nodeId} HOST:PORT --auto-promote\``
  );
}

/** Returns a file system whose `lock` does nothing, for directories that are already locked. */
function unlocked(fileSystem: FileSystem): FileSystem {
  return withOverrides(fileSystem, {
    lock: () => Promise.resolve(NO_LOCK),
  });
}
