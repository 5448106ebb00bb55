import type { NodeId } from "../common/brand.ts";
import { FatalError } from "../common/errors.ts";
import { type Random, randomHex } from "../common/platform.ts";
import type { FileSystem } from "./disk/file-system.ts";
import { HARD_STATE_FORMAT } from "./disk/hard-state.ts";
import { IDENTITY_FORMAT, initialChain, openIdentity } from "./disk/identity.ts";
import {
  IDENTITY_FILE,
  isBalsaFile,
  join,
  KNOWN_DISKS_FILE,
  LOG_DIRECTORY,
  pairOf,
  precedesIdentity,
} from "./disk/layout.ts";
import { type PairedRecord, readRecordPair, winnerOf } from "./disk/paired-record.ts";
import { DEFAULT_SPACE_MARKS, DirectorySpace, type SpaceMarks } from "./disk/reserve.ts";
import { StoredJournal } from "./journal/stored-journal.ts";
import { isUsed, type LogDirectory, type LogOptions, openLogDirectory } from "./log-directory.ts";
import { sortFiles } from "./own-files.ts";
import type { DiskIdentity } from "./types.ts";

/** A disk id has enough random bytes that two disks never get the same id. */
const DISK_ID_BYTES = 16;

export interface DataDirectoryOptions extends LogOptions {
  readonly nodeId: NodeId;
  readonly random: Random;
  /** Default: {@link DEFAULT_SPACE_MARKS}. */
  readonly space?: SpaceMarks;
  /** Whether to open a retired directory too. A rescued cluster may continue with its log. */
  readonly forRescue?: boolean;
  /** If omitted, the journal is read from the directory, and must be whole. */
  readonly storedJournal?: StoredJournal;
}

/** A data directory that this process has locked. It is the directory of the default log. */
export interface DataDirectory extends LogDirectory {
  readonly identity: PairedRecord<DiskIdentity>;
}

/**
 * Locks a data directory for this process, and opens everything in it except the log. Checks the
 * directory before changing anything.
 * @throws FatalError("io") if another process uses the directory or the disk fails.
 * @throws FatalError("config") if the directory belongs to another node, was written by a newer
 *   program, is retired or is not a data directory.
 * @throws FatalError("corruption") if the identity is lost.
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
    return {
      ...opened,
      async close() {
        await opened.space.idle();
        try {
          await opened.close();
        } finally {
          await opened.identity.close();
          await lock.release();
        }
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
  options: DataDirectoryOptions,
): Promise<DataDirectory> {
  const { nodeId, random, space = DEFAULT_SPACE_MARKS, forRescue = false } = options;
  const notes: string[] = [];
  const names = (await fileSystem.list(directory)) ?? [];
  const identityPair = await readRecordPair(fileSystem, directory, IDENTITY_FORMAT);
  const hardStatePair = await readRecordPair(fileSystem, directory, HARD_STATE_FORMAT);

  const found = winnerOf(identityPair)?.value;
  if (found?.log !== undefined) {
    throw new FatalError(
      "config",
      `${directory} belongs to the log ${found.log.name}: the data directory is two levels above`,
    );
  } else if (found !== undefined && found.nodeId !== nodeId) {
    throw new FatalError(
      "config",
      `${directory} belongs to ${found.nodeId}, not ${nodeId}: check --node-id and --data-dir`,
    );
  } else if (found?.retired !== undefined && !forRescue) {
    throw new FatalError("config", `no node may start in ${directory}: ${found.retired}`);
  }

  const empty = found === undefined && (await isNew(fileSystem, directory, names));
  const log = await fileSystem.list(join(directory, LOG_DIRECTORY));
  const fresh: DiskIdentity = {
    nodeId,
    diskId: randomHex(random, DISK_ID_BYTES),
    cluster: undefined,
  };
  const identity = await openIdentity(fileSystem, identityPair, empty ? fresh : undefined, notes);

  const { cluster } = identity.current;
  if (cluster !== undefined && cluster.firstChain === undefined) {
    await identity.save({
      ...identity.current,
      cluster: { ...cluster, firstChain: initialChain(cluster) },
    });
  }

  // A node neither votes nor appends before it knows its cluster, so until then a missing hard
  // state counts as a fresh one.
  const unused = cluster === undefined && (log ?? []).length === 0;
  const stored = winnerOf(hardStatePair)?.value;
  // The current voters are recorded in the log, which is not open yet. So every member that has
  // lost its hard state gets a new disk id, whether it is a voter or not.
  const isLost = stored === undefined ? !unused : !stored.trusted && isFounder(identity.current);
  if (isLost) {
    await identity.save(
      withNewDisk(identity.current, random, "its hard state was lost, and with it term and vote"),
    );
  }

  const watch = new DirectorySpace(fileSystem, directory, space);
  const storedJournal = options.storedJournal ?? new StoredJournal(fileSystem, directory);
  const records = { identity, hardStatePair, unused, space: watch, notes, storedJournal };
  return { ...(await openLogDirectory(fileSystem, directory, records, options)), identity };
}

/** Whether the cluster was founded with this disk. */
function isFounder({ nodeId, diskId, cluster }: DiskIdentity): boolean {
  return cluster?.voters.some((v) => v.nodeId === nodeId && v.diskId === diskId) ?? false;
}

/** Returns the identity with a new disk id, which the cluster does not know yet. */
export function withNewDisk(identity: DiskIdentity, random: Random, forgot: string): DiskIdentity {
  return { ...identity, diskId: randomHex(random, DISK_ID_BYTES), forgot };
}

/**
 * Whether a directory without a valid identity is new, as opposed to one that has lost it. Before
 * its identity is durable, a first start writes only the lock and its messages. Empty folders do
 * not count, because they may be mount points.
 * @throws FatalError("config") if the directory has a file that may be a user's.
 */
async function isNew(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
): Promise<boolean> {
  if (names.length === 0) return true;
  refuseForeignNames(directory, names);

  const { own, foreign } = await sortFiles(fileSystem, directory);
  const topOf = (path: string) => path.slice(join(directory, "").length).replace(/\/.*/, "");
  if (isUsed(own.map(topOf))) return false;

  // A name such as `journal` is too common to prove that a node has been here.
  const hasRecords = [IDENTITY_FILE, KNOWN_DISKS_FILE]
    .flatMap(pairOf)
    .some((name) => names.includes(name));
  const unproven = hasRecords ? [] : own.filter((path) => !precedesIdentity(topOf(path)));
  const [first] = [...foreign, ...unproven];
  if (first !== undefined) throw notOurs(directory, first);
  return true;
}

/** Refuses another program's folder before the lock, which would replace that program's `LOCK`. */
export async function refuseForeignFolder(fileSystem: FileSystem, path: string): Promise<void> {
  const names = (await fileSystem.list(path)) ?? [];
  const hasIdentity = pairOf(IDENTITY_FILE).some((name) => names.includes(name));
  if (!hasIdentity) refuseForeignNames(path, names);
}

function refuseForeignNames(directory: string, names: readonly string[]): void {
  const foreign = names.find((name) => !isBalsaFile(name));
  if (foreign !== undefined) throw notOurs(directory, join(directory, foreign));
}

function notOurs(directory: string, path: string): FatalError {
  return new FatalError(
    "config",
    `${path} is not Balsa's, and ${directory} has no ${IDENTITY_FILE}: ` +
      `choose an empty directory (nothing was changed)`,
  );
}
