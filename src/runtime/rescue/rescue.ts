import { type NodeId, Term } from "../../common/brand.ts";
import { FatalError } from "../../common/errors.ts";
import { hasMajority } from "../../common/membership.ts";
import { randomHex } from "../../common/ports.ts";
import { altered, type DirectoryLock, type FileSystem } from "../../storage/disk/file-system.ts";
import { SKIPPED_TERMS } from "../../storage/disk/hard-state.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import {
  clusterOfAll,
  identityIn,
  type JoinedIdentity,
  retire,
  withNewCluster,
} from "./identities.ts";
import { type OpenedLog, openLog, type RescuePorts } from "./opened-log.ts";
import { renew, type RescuedLog } from "./renew-log.ts";
import {
  compare,
  isUsable,
  type Survivor,
  type Trial,
  tryStart,
  type UsableSurvivor,
  whyBetter,
} from "./survivors.ts";

export interface RescuePlan {
  readonly best: UsableSurvivor;
  /** Why its log is the best one. */
  readonly why: string;
  readonly log: RescuedLog;
}

/**
 * Makes a new cluster of one node from what is left of one that lost its majority for good. The log
 * goes on, with the same records and settings; its last entry names the node as the only member.
 * The cluster has another id, so that no node of the old one can talk to it.
 *
 * All directories are locked and first read without a change. They are marked as retired before
 * anything else is written, and the chosen one gets its new identity last. So a rescue that was
 * interrupted can be repeated, and in between no node starts in any of them.
 */
export class Rescue {
  readonly clusterId: string;
  readonly survivors: readonly Survivor[];
  readonly #ports: RescuePorts;
  readonly #locks: readonly DirectoryLock[];
  readonly #trials: readonly Trial[];

  private constructor(
    ports: RescuePorts,
    clusterId: string,
    locks: readonly DirectoryLock[],
    trials: readonly Trial[],
  ) {
    this.#ports = ports;
    this.clusterId = clusterId;
    this.#locks = locks;
    this.#trials = trials;
    this.survivors = trials.map(({ survivor }) => survivor);
  }

  /**
   * Reads every byte of the logs.
   * @throws FatalError("io") while a node runs in one of the directories, FatalError("config") when
   *   they are not of one cluster
   */
  static async open(ports: RescuePorts, paths: readonly string[]): Promise<Rescue> {
    const locks: DirectoryLock[] = [];
    try {
      for (const path of paths) locks.push(await ports.fileSystem.lock(path));
      const identities = new Map<string, JoinedIdentity>();
      for (const path of paths) identities.set(path, await identityIn(ports.fileSystem, path));
      const clusterId = clusterOfAll(identities);
      const trials: Trial[] = [];
      for (const [path, identity] of identities) trials.push(await tryStart(ports, path, identity));
      return new Rescue(ports, clusterId, locks, trials);
    } catch (thrown) {
      for (const lock of locks) await lock.release();
      throw thrown;
    }
  }

  /** Voters that could elect a leader, so that no rescue is needed; absent: there are too few. */
  get majority(): readonly NodeId[] | undefined {
    const { members } = this.#choose().best.log;
    const able = this.survivors.filter(({ log, note }) => log !== undefined && note === undefined);
    const names = new Set(able.map(({ nodeId }) => nodeId));
    if (!hasMajority(members, (voter) => names.has(voter))) return undefined;
    return [...names].filter((nodeId) => members.voters.includes(nodeId));
  }

  /**
   * What `run` does. Writes nothing.
   * @throws FatalError("corruption") when no log can be used
   */
  async preview(): Promise<RescuePlan> {
    const { best, opened, why } = this.#choose();
    return { best, why, log: await renew(opened, best, this.#logsBeside(best), this.#nextTerm()) };
  }

  /** @returns the id of the new cluster */
  async run(): Promise<string> {
    const { fileSystem, random } = this.#ports;
    const { best } = this.#choose();
    const { nodeId, path } = best;
    const clusterId = randomHex(random, CLUSTER_ID_BYTES);
    for (const other of this.survivors)
      if (other !== best)
        await retire(fileSystem, other.path, goneOnWithout(other, best, clusterId));
    await retire(fileSystem, path, "its rescue was interrupted; next: run `balsa rescue` again");
    const opened = await openLog(unlocked(fileSystem), random, path, nodeId);
    try {
      const term = this.#nextTerm();
      await renew(opened, best, this.#logsBeside(best), term);
      const { data, events, log } = opened;
      await log.close();
      if (events.failure !== undefined) throw events.failure;
      await data.hardState.beginCluster(term);
      const { clusterVersion } = data.disks.current;
      await data.disks.save({ clusterVersion, marks: new Map(), before: new Map() });
      await data.identity.save(withNewCluster(data.identity.current, clusterId));
      return clusterId;
    } finally {
      await opened.data.close();
    }
  }

  /** Releases the directories. */
  async close(): Promise<void> {
    for (const { opened } of this.#trials) await opened?.data.close();
    for (const lock of this.#locks) await lock.release();
  }

  /** The log that would win an election; of equal ones, that with less corruption. */
  #choose(): { readonly best: UsableSurvivor; readonly opened: OpenedLog; readonly why: string } {
    const usable = this.#trials.flatMap(({ opened, survivor }) =>
      opened !== undefined && isUsable(survivor) ? [{ opened, best: survivor }] : [],
    );
    usable.sort((one, other) => compare(other.best.log, one.best.log));
    const [first, next] = usable;
    if (first !== undefined) return { ...first, why: whyBetter(first.best, next?.best) };
    const notes = this.survivors.map(({ path, note }) => `${path}: ${note}`);
    throw new FatalError("corruption", `no log can be used: ${notes.join("; ")}`);
  }

  #logsBeside(best: Survivor): readonly WriteAheadLog[] {
    return this.#trials.flatMap(({ opened, survivor }) =>
      survivor === best || opened === undefined ? [] : opened.log,
    );
  }

  #nextTerm(): Term {
    const terms = this.survivors.map(({ log }) => log?.currentTerm ?? 0);
    return Term(Math.max(...terms) + SKIPPED_TERMS);
  }
}

const CLUSTER_ID_BYTES = 16;

/** Why no node may start in the directory of `other`. A path would be too long for the record. */
function goneOnWithout({ nodeId }: Survivor, best: Survivor, clusterId: string): string {
  return (
    `its cluster was rescued from ${best.nodeId}, as cluster ${clusterId}; next: move this ` +
    `directory away, start ${nodeId} with an empty one, and run \`balsa members add ${nodeId}\``
  );
}

/** For a directory that is locked already. */
function unlocked(fileSystem: FileSystem): FileSystem {
  return altered(fileSystem, { lock: () => Promise.resolve({ release: async () => undefined }) });
}
