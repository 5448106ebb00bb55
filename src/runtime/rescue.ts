import { SKIPPED_TERMS } from "../storage/disk/hard-state.ts";
import { type LogIndex, type NodeId, Offset, Term } from "../common/brand.ts";
import { SINCE_VERSION } from "../common/cluster-version.ts";
import { FatalError, LogError } from "../common/errors.ts";
import { hasMajority, type Membership } from "../common/membership.ts";
import { type Random, randomHex } from "../common/ports.ts";
import type { EntryId } from "../raft/types.ts";
import { encodeControl } from "../statemachine/control.ts";
import { encodeMembers } from "../statemachine/members.ts";
import { type DataDirectory, openDataDirectory } from "../storage/data-directory.ts";
import {
  altered,
  type DirectoryLock,
  type FileSystem,
  withFile,
} from "../storage/disk/file-system.ts";
import { IDENTITY_FORMAT, initialChain } from "../storage/disk/identity.ts";
import { join, LOG_DIRECTORY } from "../storage/disk/layout.ts";
import { overlayOf } from "../storage/disk/overlay.ts";
import { PairedRecord, readRecordPair, winnerOf } from "../storage/disk/paired-record.ts";
import { scanIndexEntries } from "../storage/log/index-scan.ts";
import { type SnapshotFile, snapshotFiles } from "../storage/recovery/list.ts";
import { stampBlock } from "../storage/log/log-tail.ts";
import type { WriteAheadLog } from "../storage/log/write-ahead-log.ts";
import type {
  ClusterIdentity,
  FaultyEntry,
  DiskIdentity,
  LogListener,
  StampInput,
} from "../storage/types.ts";
import { originOf, restoreState } from "./replica/maintenance/checkpoints.ts";

/** What the log in a directory holds, as the next start of its node would find it. */
export interface SurvivingLog {
  readonly last: EntryId;
  /** Offset after its last record. */
  readonly nextOffset: Offset;
  /** Entries up to here are known to be committed; later ones may be. */
  readonly committed: LogIndex;
  /** When its newest record was appended; absent: it has none. */
  readonly newestRecordMs: number | undefined;
  readonly corrupt: readonly FaultyEntry[];
  /** Corrupt files of the compacted log. */
  readonly corruptFiles: readonly string[];
  readonly currentTerm: Term;
  readonly members: Membership;
}

/** A data directory that is left of a cluster. */
export interface Survivor {
  readonly path: string;
  readonly nodeId: NodeId;
  /** Absent: no node could start with it, for the reason in `note`. */
  readonly log: SurvivingLog | undefined;
  readonly note: string | undefined;
}

type UsableSurvivor = Survivor & { readonly log: SurvivingLog };

export interface RescuePlan {
  readonly best: UsableSurvivor;
  /** Why its log is the best one. */
  readonly why: string;
  readonly log: RescuedLog;
}

/** What becomes of the log with which the cluster goes on. */
export interface RescuedLog {
  readonly nextOffset: Offset;
  /** Its corrupt entries of which another directory has an intact copy. */
  readonly repaired: readonly FaultyEntry[];
  /** The others. */
  readonly unreadable: readonly FaultyEntry[];
  /** It ends before this one of them: no leader could begin with it. */
  readonly cutAt: FaultyEntry | undefined;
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

interface RescuePorts {
  readonly fileSystem: FileSystem;
  readonly random: Random;
}

const CLUSTER_ID_BYTES = 16;

type JoinedIdentity = DiskIdentity & { readonly cluster: ClusterIdentity };

async function identityIn(fileSystem: FileSystem, path: string): Promise<JoinedIdentity> {
  const identity = winnerOf(await readRecordPair(fileSystem, path, IDENTITY_FORMAT))?.value;
  if (identity?.cluster !== undefined) return { ...identity, cluster: identity.cluster };
  const why = identity === undefined ? "has no valid identity file" : "belongs to no cluster yet";
  throw new FatalError("config", `${path} ${why}: leave it out`);
}

/** @throws FatalError("config") when they belong to several clusters */
function clusterOfAll(identities: ReadonlyMap<string, JoinedIdentity>): string {
  const [first, ...others] = [...identities].map(([path, { cluster, retired }]) => ({
    id: cluster.clusterId,
    text: `${path} belongs to ${cluster.clusterId}${retired ? ` (${factOf(retired)})` : ""}`,
  }));
  const other = others.find(({ id }) => id !== first?.id);
  if (first !== undefined && other === undefined) return first.id;
  throw new FatalError(
    "config",
    `the directories are of several clusters: ${first?.text}, ${other?.text}`,
  );
}

/** A log that is open although no node runs. */
interface OpenedLog {
  data: DataDirectory;
  log: WriteAheadLog;
  events: LogFailure;
  /** To open it again. */
  readonly place: RescuePorts & { readonly path: string; readonly nodeId: NodeId };
}

/** A start that leaves the disk as it is; `opened` is absent where it failed. */
interface Trial {
  readonly survivor: Survivor;
  readonly opened: OpenedLog | undefined;
}

async function tryStart(
  { fileSystem, random }: RescuePorts,
  path: string,
  { nodeId, retired }: JoinedIdentity,
): Promise<Trial> {
  const overlay = overlayOf(fileSystem);
  let opened: OpenedLog | undefined;
  try {
    opened = await openLog(overlay, random, path, nodeId);
    const log = await describe(overlay, path, opened);
    const { forgot } = opened.data.identity.current;
    const note = retired === undefined ? forgot : factOf(retired);
    return { survivor: { path, nodeId, log, note }, opened };
  } catch (thrown) {
    await opened?.data.close();
    const isCorrupt = thrown instanceof LogError || thrown instanceof FatalError;
    if (!isCorrupt || (thrown instanceof FatalError && thrown.kind !== "corruption")) throw thrown;
    return { survivor: { path, nodeId, log: undefined, note: thrown.message }, opened: undefined };
  }
}

async function openLog(
  fileSystem: FileSystem,
  random: Random,
  path: string,
  nodeId: NodeId,
): Promise<OpenedLog> {
  const data = await openDataDirectory(fileSystem, path, { nodeId, random, forRescue: true });
  const events = new LogFailure();
  try {
    const place = { fileSystem, random, path, nodeId };
    return { data, events, log: await data.openLog(events), place };
  } catch (thrown) {
    await data.close();
    throw thrown;
  }
}

class LogFailure implements LogListener {
  failure: FatalError | undefined;

  failed(error: FatalError): void {
    this.failure ??= error;
  }

  persisted(): void {}
  corruptionFound(): void {}
  segmentRebuilt(): void {}
  segmentRolled(): void {}
  segmentSealed(): void {}
}

const SCRUB_BYTES = 16 << 20;

async function describe(
  fileSystem: FileSystem,
  path: string,
  { data, log }: OpenedLog,
): Promise<SurvivingLog> {
  // Sealed segments are not read at a start.
  for (let isRead = false; !isRead; ) isRead = (await log.scrub(SCRUB_BYTES)).roundEnded;
  const { last, nextOffset } = log.tail;
  const { committed, configuration } = await stateAtEnd({ data, log });
  const voters = data.identity.current.cluster?.voters ?? [];
  const compacted = await snapshotFiles(fileSystem, path, true);
  const isCorrupt = ({ damage, kind }: SnapshotFile) =>
    damage !== undefined && kind !== "checkpoint";
  return {
    last,
    nextOffset,
    committed: Math.max(committed, await knownCommit(fileSystem, path, log)) as LogIndex,
    newestRecordMs: await newestRecordMs(log),
    corrupt: log.faulty,
    corruptFiles: compacted.filter(isCorrupt).map((file) => file.path),
    currentTerm: Term(Math.max(data.hardState.current.currentTerm, last.term)),
    members: configuration?.membership ?? { voters: voters.map(({ nodeId }) => nodeId) },
  };
}

async function newestRecordMs(log: WriteAheadLog): Promise<number | undefined> {
  const { nextOffset } = log.tail;
  if (nextOffset <= log.logStartOffset) return undefined;
  return (await log.locate(Offset(nextOffset - 1))).timestamp;
}

/** The highest commit index that an index entry contains. Sealed segments are committed, too. */
async function knownCommit(
  fileSystem: FileSystem,
  path: string,
  log: WriteAheadLog,
): Promise<number> {
  let known = 0;
  for (const { file, lastIndex, state } of log.segments()) {
    if (state === "sealed") known = lastIndex;
    if (state === "sealed") continue;
    const index = join(join(path, LOG_DIRECTORY), file.replace(/log$/, "index"));
    const entries = await withFile(fileSystem, index, "read", (opened) =>
      scanIndexEntries(index, opened, undefined),
    );
    known = Math.max(known, entries.knownCommit);
  }
  return known;
}

/** The state after the last entry, whether it was committed or not. */
async function stateAtEnd({ data, log }: Pick<OpenedLog, "data" | "log">) {
  const origin = originOf(data.identity.current);
  const { changes, committed, state } = await restoreState(log, data.checkpoints, origin);
  for (const change of changes) state.apply(change);
  const { clusterVersion, configuration } = state;
  return { clusterVersion, configuration, committed: committed?.index ?? 0 };
}

/** By the rule of an election (section 5.4.1); positive: `one` is better. */
function compare(one: SurvivingLog, other: SurvivingLog): number {
  const byEnd = one.last.term - other.last.term || one.last.index - other.last.index;
  return byEnd || countCorrupt(other) - countCorrupt(one);
}

function countCorrupt({ corrupt, corruptFiles }: SurvivingLog): number {
  return corrupt.length + corruptFiles.length;
}

function isUsable(survivor: Survivor): survivor is UsableSurvivor {
  return survivor.log !== undefined;
}

function whyBetter({ log }: UsableSurvivor, next: UsableSurvivor | undefined): string {
  if (next === undefined) return "the only usable one";
  const [ours, theirs] = [log.last, next.log.last];
  if (ours.term !== theirs.term)
    return `it ends in term ${ours.term}, that of ${next.path} in term ${theirs.term}`;
  if (ours.index !== theirs.index)
    return `it ends with entry ${ours.index}, that of ${next.path} with entry ${theirs.index}`;
  const isCleaner = countCorrupt(log) < countCorrupt(next.log);
  return `that of ${next.path} has the same entries${isCleaner ? ", and more corruption" : ""}`;
}

/** The reason without the next step. */
function factOf(retired: string): string {
  return retired.split("; next: ", 1).join("");
}

/** Why no node may start in the directory of `other`. A path would be too long for the record. */
function goneOnWithout({ nodeId }: Survivor, best: Survivor, clusterId: string): string {
  return (
    `its cluster was rescued from ${best.nodeId}, as cluster ${clusterId}; next: move this ` +
    `directory away, start ${nodeId} with an empty one, and run \`balsa members add ${nodeId}\``
  );
}

/** Repairs the log from the others, and ends it with an entry that names `nodeId` alone. */
async function renew(
  opened: OpenedLog,
  { log: found, nodeId }: UsableSurvivor,
  others: readonly WriteAheadLog[],
  term: Term,
): Promise<RescuedLog> {
  const repaired: FaultyEntry[] = [];
  const unreadable: FaultyEntry[] = [];
  for (const entry of found.corrupt) {
    const isRepaired = await repairFrom(others, opened.log, entry);
    (isRepaired ? repaired : unreadable).push(entry);
  }
  const cutAt = lostEnd(opened.log, unreadable);
  const wasSealed = cutAt !== undefined && (await unsealBefore(opened, cutAt, unreadable));
  const { log } = opened;
  if (cutAt !== undefined) log.truncateSuffix(cutAt.index);
  const { nextOffset } = log.tail;
  // A segment that was sealed keeps its end.
  const rolling = { segmentBytes: wasSealed ? 1 : Number.MAX_SAFE_INTEGER, segmentMs: undefined };
  const entries = await soleMember(opened, nodeId);
  // The clock of this machine may be wrong; the log's last time is not.
  log.append(stampBlock(log.tail, rolling, term, 0, entries));
  return { nextOffset, repaired, unreadable, cutAt };
}

/**
 * The corrupt entry before which the log has to end. A sealed segment may keep one: readers stop
 * there, and the log goes on. With any other a leader cannot begin.
 */
function lostEnd(log: WriteAheadLog, unreadable: readonly FaultyEntry[]): FaultyEntry | undefined {
  const open = log.segments().filter(({ state }) => state !== "sealed");
  return unreadable.find(({ file }) => open.some((segment) => segment.file === file));
}

/**
 * A footer proves that the next entry was committed. So that the log can end before `entry`, this
 * removes the footer before it, and its checkpoint. A node writes both again.
 * @returns whether there was such a footer
 * @throws FatalError("corruption") when the log cannot end there
 */
async function unsealBefore(
  opened: OpenedLog,
  entry: FaultyEntry,
  unreadable: readonly FaultyEntry[],
): Promise<boolean> {
  const { data, log, place } = opened;
  const sealed = log.segments().findLast(({ state }) => state === "sealed");
  if (sealed === undefined || entry.index > sealed.lastIndex + 1) return false;
  const { file, lastIndex, storedBytes } = sealed;
  const last = await log.locateEntry(lastIndex);
  const isIntact = unreadable.every((one) => one.file !== file);
  if (entry.index <= lastIndex || last === undefined || storedBytes !== undefined || !isIntact)
    throw new FatalError(
      "corruption",
      `${entry.file}: entry ${entry.index} is corrupt, no other directory has it, and the log ` +
        "cannot end there; next: name more directories, leave this one out, or restore a backup",
    );
  await data.checkpoints.prune((index) => index !== lastIndex);
  await data.close();
  const { fileSystem, nodeId, path, random } = place;
  await withFile(fileSystem, join(join(path, LOG_DIRECTORY), file), "write", async (segment) => {
    await segment.truncate(last.position + last.length);
    await segment.sync();
  });
  Object.assign(opened, await openLog(fileSystem, random, path, nodeId));
  return true;
}

async function repairFrom(
  others: readonly WriteAheadLog[],
  log: WriteAheadLog,
  entry: FaultyEntry,
): Promise<boolean> {
  const { index } = entry;
  for (const other of others) {
    const found = await other.possession(entry);
    if (found.kind !== "have") continue;
    // A log repairs only what it knows to be corrupt, and notices it by reading.
    await Promise.resolve(log.read(index, 1, index)).catch(unlessCorrupt);
    await log.repair(found.frame);
    return true;
  }
  return false;
}

function unlessCorrupt(thrown: unknown): void {
  if (!(thrown instanceof LogError)) throw thrown;
}

/** The entry names no address: the node may start on another machine, and its options say where. */
async function soleMember(
  { data, log }: OpenedLog,
  nodeId: NodeId,
): Promise<readonly StampInput[]> {
  const { clusterVersion } = await stateAtEnd({ data, log });
  const version = SINCE_VERSION.members;
  const entry = (type: "config" | "control", payload: Uint8Array): StampInput => ({
    type,
    payload,
    recordCount: 0,
    producer: undefined,
  });
  return [
    ...(clusterVersion < version
      ? [entry("control", encodeControl({ control: "version", version }))]
      : []),
    entry("config", encodeMembers({ voters: [nodeId] })),
  ];
}

/** The founders stay as they are, for the first checkpoints tell of them. */
function withNewCluster(
  { nodeId, diskId, cluster }: DiskIdentity,
  clusterId: string,
): DiskIdentity {
  if (cluster === undefined) throw new FatalError("config", `${nodeId} belongs to no cluster`);
  const founders = cluster.voters.filter((voter) => voter.nodeId !== nodeId);
  const voters = [...founders, { nodeId, diskId }];
  const firstChain = initialChain(cluster);
  return { nodeId, diskId, cluster: { ...cluster, clusterId, voters, formed: true, firstChain } };
}

async function retire(fileSystem: FileSystem, path: string, retired: string): Promise<void> {
  const pair = await readRecordPair(fileSystem, path, IDENTITY_FORMAT);
  const identity = winnerOf(pair)?.value;
  if (identity === undefined) return;
  const record = await PairedRecord.open(fileSystem, pair, identity);
  await record.save({ ...identity, retired });
  await record.close();
}

/** For a directory that is locked already. */
function unlocked(fileSystem: FileSystem): FileSystem {
  return altered(fileSystem, { lock: () => Promise.resolve({ release: async () => undefined }) });
}
