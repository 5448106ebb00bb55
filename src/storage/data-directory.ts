import { assert } from "../common/assert.ts";
import { type NodeId, Term } from "../common/brand.ts";
import type { DiskProgress } from "../common/disk-mark.ts";
import { FatalError } from "../common/errors.ts";
import { type Random, randomHex, type Scheduler } from "../common/ports.ts";
import type { FileSystem } from "./disk/file-system.ts";
import { HARD_STATE_FORMAT, HardStateStore, type StoredHardState } from "./disk/hard-state.ts";
import { IDENTITY_FORMAT, initialChain, openIdentity } from "./disk/identity.ts";
import { KNOWN_DISKS_FORMAT, openKnownDisks } from "./disk/known-disks.ts";
import {
  HARD_STATE_FILE,
  IDENTITY_FILE,
  isOurs,
  join,
  JOURNAL_FILE,
  LOG_DIRECTORY,
  pairOf,
  SNAPSHOT_DIRECTORY,
} from "./disk/layout.ts";
import {
  type PairedRecord,
  readRecordPair,
  type RecordPair,
  winnerOf,
} from "./disk/paired-record.ts";
import { DEFAULT_SPACE_MARKS, DirectorySpace, type SpaceMarks } from "./disk/reserve.ts";
import { isJournal } from "./log/journal.ts";
import type { WriteAheadLog } from "./log/write-ahead-log.ts";
import { manifestOfFiles } from "./recovery/records-scan.ts";
import { openSegmentedLog } from "./recovery/recover-log.ts";
import { CheckpointStore } from "./snapshots/checkpoints.ts";
import type { DiskIdentity, KnownDisks, LogListener } from "./types.ts";

/** Random enough that two disks never share an id. */
const DISK_ID_BYTES = 16;

export interface DataDirectoryOptions {
  readonly nodeId: NodeId;
  readonly random: Random;
  /** Default: {@link DEFAULT_SPACE_MARKS}. */
  readonly space?: SpaceMarks;
  /** Absent: the log writes every group into its segment at once, without a journal. */
  readonly scheduler?: Scheduler | undefined;
  /** Newest frames of the log that are kept in memory. Default: {@link MAX_TAIL_CACHE_BYTES}. */
  readonly cacheBytes?: number;
  /** Opens a retired directory, too: its log may be the one with which the cluster goes on. */
  readonly forRescue?: boolean;
}

/** All of a data directory but its log. */
interface Records {
  readonly identity: PairedRecord<DiskIdentity>;
  readonly disks: PairedRecord<KnownDisks>;
  readonly hardState: HardStateStore;
  /** What the disk held before this start. */
  readonly held: DiskProgress;
  readonly checkpoints: CheckpointStore;
  readonly space: DirectorySpace;
  /** What was found and repaired at start, one sentence each, for the log. */
  readonly notes: string[];
}

/** A data directory that this process has locked. */
export interface DataDirectory extends Records {
  /**
   * Opens and recovers the log. The cluster must be known: its id and voters seed the chain.
   * @throws FatalError("corruption") naming the place when corruption is found.
   */
  openLog(listener: LogListener): Promise<WriteAheadLog>;
  close(): Promise<void>;
}

/**
 * Locks a data directory for this process, and opens everything in it but the log. Checks it before
 * it changes anything.
 * @throws FatalError("io") when another process uses it or the disk fails, FatalError("config")
 *   when it is another node's, a newer program's, retired or no data directory,
 *   FatalError("corruption") when the identity is lost.
 */
export async function openDataDirectory(
  fileSystem: FileSystem,
  path: string,
  options: DataDirectoryOptions,
): Promise<DataDirectory> {
  await fileSystem.makeDirectory(path);
  const lock = await fileSystem.lock(path);
  try {
    const opened = await openRecords(fileSystem, path, options);
    let log: WriteAheadLog | undefined;
    return {
      ...opened,
      async openLog(listener) {
        assert(log === undefined, "the log is opened once");
        log = await openLog(fileSystem, path, opened, listener, options);
        return log;
      },
      /** The log first, for it writes the hard state; the lock last. */
      async close() {
        await opened.space.idle();
        await log?.close();
        await opened.checkpoints.close();
        await opened.hardState.close();
        await opened.disks.close();
        await opened.identity.close();
        await lock.release();
      },
    };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

async function openRecords(
  fileSystem: FileSystem,
  directory: string,
  { nodeId, random, space = DEFAULT_SPACE_MARKS, forRescue = false }: DataDirectoryOptions,
): Promise<Records> {
  const notes: string[] = [];
  const names = (await fileSystem.list(directory)) ?? [];
  const identityPair = await readRecordPair(fileSystem, directory, IDENTITY_FORMAT);
  const hardStatePair = await readRecordPair(fileSystem, directory, HARD_STATE_FORMAT);
  const found = winnerOf(identityPair)?.value;
  if (found === undefined) refuseForeign(directory, names);
  else if (found.nodeId !== nodeId)
    throw new FatalError(
      "config",
      `${directory} belongs to ${found.nodeId}, not ${nodeId}: check --node-id and --data-dir`,
    );
  else if (found.retired !== undefined && !forRescue)
    throw new FatalError("config", `no node may start in ${directory}: ${found.retired}`);
  const log = await fileSystem.list(join(directory, LOG_DIRECTORY));
  // Hard state is written only after the identity is durable. Without it and without a log, an
  // invalid identity is left from a first boot that a crash cut short.
  const used = [...pairOf(HARD_STATE_FILE), LOG_DIRECTORY, SNAPSHOT_DIRECTORY];
  const empty = !used.some((name) => names.includes(name));
  const fresh: DiskIdentity = {
    nodeId,
    diskId: randomHex(random, DISK_ID_BYTES),
    cluster: undefined,
  };
  const identity = await openIdentity(fileSystem, identityPair, empty ? fresh : undefined, notes);
  const { cluster } = identity.current;
  if (cluster !== undefined && cluster.firstChain === undefined)
    await identity.save({
      ...identity.current,
      cluster: { ...cluster, firstChain: initialChain(cluster) },
    });
  const held = progressOf(hardStatePair);
  const disks = await openKnownDisks(
    fileSystem,
    await readRecordPair(fileSystem, directory, KNOWN_DISKS_FORMAT),
    identity.current,
    held,
    notes,
  );
  // Nobody votes or appends before the cluster is known: an absent hard state is a fresh one.
  const unused = cluster === undefined && (log ?? []).length === 0;
  const stored = winnerOf(hardStatePair)?.value;
  // Who votes now is in the log, which is not open yet: the disk of any member gets another id.
  const isLost = stored === undefined ? !unused : !stored.trusted && isFounder(identity.current);
  if (isLost)
    await identity.save(
      withNewDisk(identity.current, random, "its hard state was lost, and with it term and vote"),
    );
  const hardState = await HardStateStore.open(fileSystem, hardStatePair, unused, notes);
  const snapshots = join(directory, SNAPSHOT_DIRECTORY);
  const checkpoints = await CheckpointStore.open(fileSystem, snapshots, notes);
  const watch = new DirectorySpace(fileSystem, directory, space);
  return { identity, disks, hardState, held, checkpoints, space: watch, notes };
}

async function openLog(
  fileSystem: FileSystem,
  directory: string,
  { identity, hardState, checkpoints, space, notes }: Records,
  listener: LogListener,
  { scheduler, cacheBytes }: DataDirectoryOptions,
): Promise<WriteAheadLog> {
  const { cluster } = identity.current;
  assert(cluster !== undefined, "the log is opened once the cluster is known");
  const logDirectory = join(directory, LOG_DIRECTORY);
  const { activeSegment, reset } = hardState.current;
  if (!hardState.trusted && activeSegment === undefined && reset === undefined) {
    const snapshots = join(directory, SNAPSHOT_DIRECTORY);
    const manifest = await manifestOfFiles(fileSystem, logDirectory, snapshots);
    const journal = await isJournal(fileSystem, join(directory, JOURNAL_FILE));
    await hardState.update({ ...manifest, journal });
  }
  const log = await openSegmentedLog({
    fileSystem,
    directory: logDirectory,
    hardState,
    chainSeed: initialChain(cluster),
    listener,
    checkpoints,
    notes,
    journalPath: join(directory, JOURNAL_FILE),
    cacheBytes,
    journaling: scheduler && { scheduler, space },
  });
  const { term } = log.tail.last;
  // Entries of a new term may be durable before the term is; no vote of it was reported.
  if (term > hardState.current.currentTerm)
    await hardState.update({ currentTerm: term, votedFor: undefined });
  return log;
}

function progressOf(pair: RecordPair<StoredHardState>): DiskProgress {
  const { currentTerm = Term(0), incarnation = 0 } = winnerOf(pair)?.value.record ?? {};
  return { term: currentTerm, incarnation };
}

/** Whether the cluster was founded with this disk. */
function isFounder({ nodeId, diskId, cluster }: DiskIdentity): boolean {
  return cluster?.voters.some((v) => v.nodeId === nodeId && v.diskId === diskId) ?? false;
}

/** The same node with a new disk id, which the cluster does not know yet. */
export function withNewDisk(identity: DiskIdentity, random: Random, forgot: string): DiskIdentity {
  return { ...identity, diskId: randomHex(random, DISK_ID_BYTES), forgot };
}

function refuseForeign(directory: string, names: readonly string[]): void {
  const foreign = names.find((name) => !isOurs(name));
  if (foreign === undefined) return;
  throw new FatalError(
    "config",
    `${join(directory, foreign)} is not Balsa's, and ${directory} has no ${IDENTITY_FILE}: ` +
      `choose an empty --data-dir (nothing was changed)`,
  );
}
