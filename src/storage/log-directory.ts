import { assert } from "../common/assert.ts";
import { Term } from "../common/brand.ts";
import type { DiskProgress } from "../common/disk-mark.ts";
import type { Scheduler } from "../common/ports.ts";
import type { StorageBudgets } from "./budgets.ts";
import type { FileSystem } from "./disk/file-system.ts";
import { HardStateStore, type StoredHardState } from "./disk/hard-state.ts";
import { initialChain } from "./disk/identity.ts";
import { KNOWN_DISKS_FORMAT, openKnownDisks } from "./disk/known-disks.ts";
import {
  HARD_STATE_FILE,
  join,
  JOURNAL_FILE,
  LOG_DIRECTORY,
  LOGS_DIRECTORY,
  pairOf,
  SNAPSHOT_DIRECTORY,
} from "./disk/layout.ts";
import {
  type PairedRecord,
  readRecordPair,
  type RecordPair,
  winnerOf,
} from "./disk/paired-record.ts";
import type { DirectorySpace } from "./disk/reserve.ts";
import { isJournal } from "./log/journal.ts";
import type { WriteAheadLog } from "./log/write-ahead-log.ts";
import { manifestOfFiles } from "./recovery/records-scan.ts";
import { openSegmentedLog } from "./recovery/recover-log.ts";
import { CheckpointStore } from "./snapshots/checkpoints.ts";
import type { DiskIdentity, KnownDisks, LogListener } from "./types.ts";

export interface LogOptions {
  /** Absent: the log writes every group into its segment at once, without a journal. */
  readonly scheduler?: Scheduler | undefined;
  /** The journal is created after the first append of records, and not at the start. */
  readonly isJournalLazy?: boolean | undefined;
  /** Newest frames of the log that are kept in memory. Default: `MAX_TAIL_CACHE_BYTES`. */
  readonly cacheBytes?: number;
  /** Absent: the log shares nothing with others. */
  readonly budgets?: StorageBudgets | undefined;
}

/** What the directory of every log has, beside its entries. */
interface Records {
  readonly identity: Pick<PairedRecord<DiskIdentity>, "current">;
  readonly disks: PairedRecord<KnownDisks>;
  readonly hardState: HardStateStore;
  /** What the disk held before this start. */
  readonly held: DiskProgress;
  readonly checkpoints: CheckpointStore;
  /** Of the whole disk. */
  readonly space: DirectorySpace;
  /** What was found and repaired at start, one sentence each, for the log. */
  readonly notes: string[];
}

/** The files of one log: the data directory itself, or a directory in its `logs`. */
export interface LogDirectory extends Records {
  /**
   * Opens and recovers the log. The cluster must be known: its id and voters seed the chain.
   * @throws FatalError("corruption") naming the place when corruption is found.
   */
  openLog(listener: LogListener): Promise<WriteAheadLog>;
  close(): Promise<void>;
}

/** What was found in a directory whose identity is durable, and says so if the disk forgot. */
interface Found extends Pick<Records, "identity" | "notes" | "space"> {
  readonly hardStatePair: RecordPair<StoredHardState>;
  /** Nothing can have been voted or appended here: an absent hard state is a fresh one. */
  readonly unused: boolean;
}

/**
 * Whether a directory with these names has had an identity. Hard state is written only after the
 * identity is durable. Without it and without a log, an invalid identity is left from a first boot
 * that a crash cut short.
 */
export function isUsed(names: readonly string[]): boolean {
  const used = [...pairOf(HARD_STATE_FILE), LOG_DIRECTORY, LOGS_DIRECTORY, SNAPSHOT_DIRECTORY];
  return used.some((name) => names.includes(name));
}

/** Opens everything in the directory but the log, and counts this start. */
export async function openLogDirectory(
  fileSystem: FileSystem,
  path: string,
  { identity, hardStatePair, unused, space, notes }: Found,
  options: LogOptions,
): Promise<LogDirectory> {
  const held = progressOf(hardStatePair);
  const disksPair = await readRecordPair(fileSystem, path, KNOWN_DISKS_FORMAT);
  const disks = await openKnownDisks(fileSystem, disksPair, identity.current, held, notes);
  const hardState = await HardStateStore.open(fileSystem, hardStatePair, unused, notes);
  const checkpoints = await CheckpointStore.open(fileSystem, join(path, SNAPSHOT_DIRECTORY), notes);
  const records = { identity, disks, hardState, held, checkpoints, space, notes };
  let log: WriteAheadLog | undefined;
  return {
    ...records,
    async openLog(listener) {
      assert(log === undefined, "the log is opened once");
      log = await openLog(fileSystem, path, records, listener, options);
      return log;
    },
    /** The log first, for it writes the hard state. */
    async close() {
      await log?.close();
      await checkpoints.close();
      await hardState.close();
      await disks.close();
    },
  };
}

async function openLog(
  fileSystem: FileSystem,
  directory: string,
  { identity, hardState, checkpoints, space, notes }: Records,
  listener: LogListener,
  { scheduler, cacheBytes, budgets, isJournalLazy }: LogOptions,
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
    budgets,
    journaling: scheduler && { scheduler, space, isLazy: isJournalLazy },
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
