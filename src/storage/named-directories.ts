import { assert } from "../common/assert.ts";
import { FatalError } from "../common/errors.ts";
import { isLogId, type LogId, sequenceOf } from "../common/log-id.ts";
import { IncomingDirectories } from "./backup/incoming-directories.ts";
import type { DataDirectory } from "./data-directory.ts";
import { absent, CorruptionError, corruptionIn } from "./disk/corruption.ts";
import { type FileSystem, isNoRoom } from "./disk/file-system.ts";
import { HARD_STATE_FORMAT } from "./disk/hard-state.ts";
import { IDENTITY_FORMAT, misplacedLog, openIdentity } from "./disk/identity.ts";
import { parseIncomingName } from "./disk/incoming-names.ts";
import {
  directoryOf,
  IDENTITY_FILE,
  join,
  LOG_DIRECTORY,
  LOGS_DIRECTORY,
  namedLogPath,
  pairOf,
} from "./disk/layout.ts";
import {
  EMPTY_LOG_LIST,
  type ListedState,
  LOG_LIST_FORMAT,
  type LogList,
} from "./disk/log-list.ts";
import {
  isWhole,
  PairedRecord,
  readRecordPair,
  repairNotes,
  winnerOf,
} from "./disk/paired-record.ts";
import type { JournalOptions } from "./journal/node-journal.ts";
import { readSavedGroups, writeSavedGroups } from "./journal/saved-groups.ts";
import { StoredJournal } from "./journal/stored-journal.ts";
import { isUsed, type LogDirectory, type LogOptions, openLogDirectory } from "./log-directory.ts";
import { removeLogDirectory } from "./own-files.ts";
import { storedIdentity } from "./recovery/stored-logs.ts";
import type { ClusterIdentity, DiskIdentity, NamedIdentity } from "./types.ts";

/**
 * The disk space for a new log: two files each of identity, disk marks and hard state, and the
 * first segment.
 */
const NEW_LOG_BYTES = 20 << 10;
/** The number of files and directories that a new log creates. */
const NEW_LOG_INODES = 10;

/** The identity that is written into the directory of a new named log. */
export interface InitialIdentity {
  readonly log: NamedIdentity;
  readonly cluster: ClusterIdentity;
}

/** What a node needs to create its directory of a log. */
export interface Founding extends InitialIdentity {
  /** Names the files with which the log begins, which this node may have received. */
  readonly filesKey?: string | undefined;
}

/** The directory of a named log, opened. */
export interface NamedDirectory extends LogDirectory {
  readonly path: string;
  readonly log: NamedIdentity;
}

export interface NamedDirectoriesOptions extends LogOptions {
  /** Gives the disk a new id after it has lost state, and resolves when the id is durable. */
  readonly diskForgot: (reason: string) => Promise<void>;
  /**
   * Whether the cluster can do without this node's vote. The answer decides what the node does when
   * it has lost one log's files. If true, the node rejoins as if with a new disk, which costs it
   * its vote in all logs. If false, it keeps its vote and leaves that one log closed.
   */
  readonly canBecomeNonVoter: () => boolean;
}

/**
 * Manages the directories of a disk's named logs, `logs/<id>`, and the list of these logs
 * (docs/internals/logs.md). A node that has never had a named log has neither.
 */
export class NamedDirectories {
  /** One sentence for each problem that was found or repaired at start. */
  readonly notes: string[] = [];
  readonly incoming: IncomingDirectories;
  readonly #fileSystem: FileSystem;
  readonly #path: string;
  readonly #root: DataDirectory;
  readonly #options: NamedDirectoriesOptions;
  /**
   * The logs that do not need the journal file from before the restart any more, because they have
   * recovered their entries from it or saved them in their own directories.
   */
  readonly #recovered = new Set<LogId>();
  #list: PairedRecord<LogList> | undefined;
  #creatingList: Promise<void> | undefined;

  /** @param root The data directory at `path`. Its cluster must be known. */
  constructor(
    fileSystem: FileSystem,
    path: string,
    root: DataDirectory,
    options: NamedDirectoriesOptions,
  ) {
    this.#fileSystem = fileSystem;
    this.#path = path;
    this.#root = root;
    this.#options = options;
    this.incoming = new IncomingDirectories(fileSystem, path);
    root.storedJournal.follow(root.hardState);
  }

  get list(): LogList {
    return this.#list?.current ?? EMPTY_LOG_LIST;
  }

  /**
   * Reads the list, finishes interrupted deletions, and detects logs whose files were lost.
   * @returns the paths in `logs` that are not in the list. They are left untouched.
   */
  async recover(): Promise<readonly string[]> {
    if (this.#root.identity.current.hasLogs !== true) return [];

    const logs = join(this.#path, LOGS_DIRECTORY);
    const names = (await this.#fileSystem.list(logs)) ?? [];
    await this.#openList(names);

    const ready = this.idsOf("ready");
    // A directory that cannot be listed does not count as lost. Opening its log reports the error
    // later.
    const used = await Promise.all(ready.map((id) => this.#wasUsed(id).catch(() => true)));
    const lost = ready.filter((_, at) => used[at] === false);
    if (lost.length > 0 && this.#options.canBecomeNonVoter()) {
      await this.#options.diskForgot(missingText(lost));
      await this.#mark(lost, "creating");
    }

    const unknown = names.filter((name) => !this.list.logs.has(name) && !parseIncomingName(name));
    await this.incoming.recover(names);
    await this.removeDeleted();
    return unknown.map((name) => join(logs, name));
  }

  idsOf(wanted: ListedState): readonly LogId[] {
    return [...this.list.logs].flatMap(([id, state]) => (state === wanted ? [id] : []));
  }

  /** Returns the log's name as stored in its directory, or undefined if the name cannot be read. */
  async nameOf(id: LogId): Promise<string | undefined> {
    const path = namedLogPath(this.#path, id);
    return (await storedIdentity(this.#fileSystem, path).catch(() => undefined))?.log?.name;
  }

  /** Whether the disk has room for `count` new logs, and for the list if it does not exist yet. */
  hasRoomFor(count: number): Promise<boolean> {
    const listBytes = this.#list === undefined ? 2 * LOG_LIST_FORMAT.fileBytes : 0;
    return this.#root.space.hasRoomFor(listBytes + count * NEW_LOG_BYTES, count * NEW_LOG_INODES);
  }

  /** Records that the cluster has lost the creation of these logs. */
  async markDisplaced(ids: readonly LogId[]): Promise<void> {
    await this.#list?.update((list) => ({ ...list, displaced: ids }));
  }

  /** Creates the list unless it exists. Only then does a start look into `logs`. */
  async createList(): Promise<void> {
    const create = async (): Promise<void> => {
      // Create the list first, because `hasLogs` without a list means that the list was lost.
      await this.#openList([]);
      await this.#root.identity.update((current) => ({ ...current, hasLogs: true }));
    };
    if (this.#list === undefined) this.#creatingList ??= create();
    await this.#creatingList;
  }

  /** Adds new logs to the list. {@link open} creates their directories. */
  async add(ids: readonly LogId[]): Promise<void> {
    if (ids.length === 0) return;
    await this.createList();
    await this.#fileSystem.makeDirectory(join(this.#path, LOGS_DIRECTORY));
    await this.#mark(ids, "creating", Math.max(...ids.map(sequenceOf)));
  }

  /**
   * Opens the directory of a listed log, and marks the log as `ready`.
   * @param founding The identity for a log that is in the state `creating`.
   * @throws FatalError in the same cases as `openDataDirectory`, and if the hard state is lost.
   */
  async open(id: LogId, founding?: Founding): Promise<NamedDirectory> {
    const fileSystem = this.#fileSystem;
    const path = namedLogPath(this.#path, id);
    const notes: string[] = [];

    if (founding?.filesKey !== undefined && !(await fileSystem.exists(path))) {
      await this.incoming.claim(founding.filesKey, path, this.#identityOf(founding));
    }

    const listed = await fileSystem.list(path);
    const names = listed ?? [];
    if (founding === undefined && !isUsed(names)) throw await this.#missingLog(path);
    if (listed === undefined) await fileSystem.makeDirectory(path);
    // A process that was killed may have made the directory without syncing its name.
    else if (founding !== undefined) await fileSystem.syncDirectory(directoryOf(path));

    const { identity, log } = await this.#openIdentity(id, names, founding, notes);
    const hardStatePair = await readRecordPair(fileSystem, path, HARD_STATE_FORMAT, names);
    const unused = founding !== undefined && !(await this.#hasEntries(path, names));
    const { space, journal, storedJournal } = this.#root;

    const stored = winnerOf(hardStatePair)?.value.record;
    if (!unused && stored === undefined) {
      throw new CorruptionError(
        `neither ${hardStatePair.paths.join(" nor ")} is intact, so the term and the vote are lost`,
      );
    }
    if (stored !== undefined && (await storedJournal.isDetached({ logId: id, path }, stored))) {
      if (!this.#options.canBecomeNonVoter()) {
        throw new CorruptionError(`${path} is a copy without its journal`);
      }
      await this.#options.diskForgot(
        `${path}, of the log ${log.name}, is a copy without its journal`,
      );
    }

    const records = { identity: withDiskOf(this.#root, identity), hardStatePair, unused };
    const opened = await openLogDirectory(
      fileSystem,
      path,
      { ...records, names, space, journal, storedJournal, notes },
      this.#options,
    );
    await this.#mark([id], "ready");

    const openLog: LogDirectory["openLog"] = async (listener, counter) => {
      const recovered = await opened.openLog(listener, counter);
      this.#recovered.add(id);
      return recovered;
    };

    // If another program deletes the directory, only files that are open can be saved.
    const kept = await fileSystem.open(join(path, pairOf(IDENTITY_FILE)[0]), "write", "synced");
    const close = async (): Promise<void> => {
      await Promise.all([opened.close(), kept.close()]);
    };
    return { ...opened, openLog, close, path, log };
  }

  /**
   * Copies a closed log's entries from the shared journal into the log's directory, so that the
   * journal can reuse their space. The log must have stopped writing.
   * @returns false if the entries cannot be copied now. They then stay in the journal. If the
   *   journal has no room as a result, the other logs write directly to their segments.
   */
  async detachJournal(id: LogId): Promise<boolean> {
    const { hardState, journal } = this.#root;
    const isInPrevious = journal.writer === undefined && !this.#recovered.has(id);
    const isNeeded = isInPrevious
      ? hardState.current.journalId !== undefined
      : journal.isNeededBy(id);

    if (!isNeeded) await this.#repairSavedGroups(id).catch(falseIfUnreadableOrFull);
    const isFree = !isNeeded || (await this.#saveGroups(id).catch(falseIfUnreadableOrFull));
    if (isFree) {
      this.#recovered.add(id);
      journal.leave(id);
    } else journal.writer?.stop();
    return isFree;
  }

  /**
   * Starts the journal, unless a log has not yet taken its entries from the previous one. The
   * default log must be open, and {@link recover} must have run.
   * @returns false if only the room on the disk is missing.
   */
  async startJournal(options: JournalOptions): Promise<boolean> {
    const isTaken = this.idsOf("ready").every((id) => this.#recovered.has(id));
    return !isTaken || this.#root.journal.start(options);
  }

  /**
   * Marks logs as deleted. If the node crashes after this, its next start finishes the deletion.
   */
  markDeleted(ids: readonly LogId[]): Promise<void> {
    return this.#mark(ids, "deleting");
  }

  /** Removes the directories of the logs that are marked as deleted. None may be open. */
  async removeDeleted(): Promise<void> {
    const ids = this.idsOf("deleting");
    if (ids.length === 0) return;

    for (const id of ids) {
      this.#recovered.delete(id);
      this.#root.journal.leave(id);
      this.#root.journal.erase(id);
    }

    const logs = join(this.#path, LOGS_DIRECTORY);
    await this.#fileSystem.makeDirectory(logs);
    for (const id of ids) await removeLogDirectory(this.#fileSystem, namedLogPath(this.#path, id));
    await this.#fileSystem.syncDirectory(logs);

    await this.#list?.update((list) => ({
      ...list,
      logs: new Map([...list.logs].filter(([id]) => !ids.includes(id))),
    }));
  }

  async close(): Promise<void> {
    await this.incoming.close();
    await this.#list?.close();
  }

  async #saveGroups(id: LogId): Promise<boolean> {
    const fileSystem = this.#fileSystem;
    const path = namedLogPath(this.#path, id);
    const { journal, storedJournal } = this.#root;
    if (!(await this.#wasUsed(id))) return false;

    // If an earlier call has already saved the log's journal entries, reuse them. Opening the log
    // removes the saved files. So if they still exist, the log has not been opened since, and has
    // no newer entries.
    const before = await readSavedGroups(fileSystem, path);
    if (before !== undefined && before.saved === undefined) return true;

    const source = journal.writer ? new StoredJournal(fileSystem, this.#path) : storedJournal;
    // The entries are stored in two identical files. Both are written even if the entries were
    // saved before, because a crash may have left only one file.
    const saved = before?.saved ?? (await source.extract(id));
    if (saved === undefined) return false;

    await this.#list?.update((list) => (list.savesGroups ? list : { ...list, savesGroups: true }));
    await writeSavedGroups(fileSystem, path, saved);
    return true;
  }

  async #repairSavedGroups(id: LogId): Promise<void> {
    const path = namedLogPath(this.#path, id);
    const { corruptFile, saved } = (await readSavedGroups(this.#fileSystem, path)) ?? {};
    if (corruptFile !== undefined && saved !== undefined) {
      await writeSavedGroups(this.#fileSystem, path, saved);
    }
  }

  /** Opens the list. If the list was lost, rebuilds it from the directories in `names`. */
  async #openList(names: readonly string[]): Promise<void> {
    const pair = await readRecordPair(this.#fileSystem, this.#path, LOG_LIST_FORMAT);
    let fresh = EMPTY_LOG_LIST;
    if (winnerOf(pair) !== undefined) this.notes.push(...repairNotes(pair));
    else if (this.#root.identity.current.hasLogs === true) {
      await this.#options.diskForgot("the list of its logs was lost");
      const found = new Map<LogId, ListedState>();
      for (const id of names.filter(isLogId)) if (await this.#isOurs(id)) found.set(id, "ready");
      // Other logs may have been lost too. With `created: 0`, the catalogue decides which logs to
      // create again.
      fresh = { created: 0, logs: found };
    }

    this.#list = await PairedRecord.open(this.#fileSystem, pair, fresh);
  }

  async #mark(ids: readonly LogId[], state: ListedState, created = 0): Promise<void> {
    if (ids.every((id) => this.list.logs.get(id) === state)) return;
    assert(this.#list !== undefined, "logs are listed before their state changes");
    await this.#list.update((list) => ({
      ...list,
      created: Math.max(list.created, created),
      logs: new Map([...list.logs, ...ids.map((id) => [id, state] as const)]),
    }));
  }

  /** Creates the error for a listed log without files. Their disk may not be mounted. */
  async #missingLog(path: string): Promise<FatalError> {
    for (const at of [directoryOf(path), path]) {
      if ((await this.#fileSystem.exists(at)) && (await this.#fileSystem.list(at)) === undefined) {
        return new CorruptionError(`${at} is a link whose target is missing`);
      }
    }
    return absent(path, "the list of logs names it");
  }

  async #wasUsed(id: LogId): Promise<boolean> {
    return isUsed((await this.#fileSystem.list(namedLogPath(this.#path, id))) ?? []);
  }

  async #hasEntries(path: string, names: readonly string[]): Promise<boolean> {
    if (!names.includes(LOG_DIRECTORY)) return false;
    return ((await this.#fileSystem.list(join(path, LOG_DIRECTORY))) ?? []).length > 0;
  }

  async #isOurs(id: LogId): Promise<boolean> {
    const path = namedLogPath(this.#path, id);
    const found = winnerOf(await readRecordPair(this.#fileSystem, path, IDENTITY_FORMAT));
    return (
      found !== undefined &&
      misplacedLog(id, found.value, this.#root.identity.current) === undefined
    );
  }

  #identityOf({ cluster, log }: InitialIdentity): DiskIdentity {
    const { nodeId, diskId } = this.#root.identity.current;
    return { nodeId, diskId, log, cluster };
  }

  async #openIdentity(
    id: LogId,
    names: readonly string[],
    founding: InitialIdentity | undefined,
    notes: string[],
  ): Promise<{ readonly identity: DiskIdentity; readonly log: NamedIdentity }> {
    const path = namedLogPath(this.#path, id);

    const pair = await readRecordPair(this.#fileSystem, path, IDENTITY_FORMAT, names);
    const found = winnerOf(pair)?.value;
    const problem = found && misplacedLog(id, found, this.#root.identity.current);
    if (problem !== undefined) {
      throw new FatalError("config", `${path} ${problem}: move it out of ${this.#path}`);
    }

    // An intact identity file need not be rewritten. Its content never changes, and it was synced
    // when the log was created.
    if (founding === undefined && found?.log !== undefined && isWhole(pair)) {
      return { identity: found, log: found.log };
    }

    const isNew = founding !== undefined && !isUsed(names);
    const fresh = isNew ? this.#identityOf(founding) : undefined;
    const record = await openIdentity(this.#fileSystem, pair, fresh, notes);
    await record.close();

    const identity = record.current;
    assert(identity.log !== undefined, "the directory of a named log says which it is");
    return { identity, log: identity.log };
  }
}

/**
 * A catch handler that returns false for an unreadable file or a full disk, and rethrows other
 * errors.
 */
function falseIfUnreadableOrFull(thrown: unknown): false {
  if (isNoRoom(thrown) || corruptionIn(thrown) !== undefined) return false;
  throw thrown;
}

/**
 * Describes the missing logs. It names only the first, because the identity stores this text and
 * has no room for a hundred paths.
 */
function missingText([first, ...others]: readonly LogId[]): string {
  const more = others.length === 0 ? "" : ` and ${others.length} more`;
  return `the files of a log are missing in ${LOGS_DIRECTORY}/${first}${more}`;
}

/**
 * Returns a log's identity with the disk id of the data directory. All logs of a node share one
 * disk id, so a loss of state that one log detects applies to all of them.
 */
function withDiskOf(root: DataDirectory, identity: DiskIdentity): LogDirectory["identity"] {
  let latest = identity;
  return {
    get current() {
      const { diskId, forgot } = root.identity.current;
      if (latest.diskId !== diskId || latest.forgot !== forgot) {
        latest = { ...identity, diskId, forgot };
      }
      return latest;
    },
  };
}
