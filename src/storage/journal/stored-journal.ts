import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { HARD_STATE_FORMAT } from "../disk/hard-state.ts";
import { join, JOURNAL_FILE } from "../disk/layout.ts";
import { inspectPair, winnerOf } from "../disk/paired-record.ts";
import type { HardStateRecord } from "../types.ts";
import { isOldJournal, lostGroup, readOldJournal } from "./old-journal.ts";
import { type JournalContents, readJournal } from "./reader.ts";
import type { JournaledGroup, JournalFault } from "./replay.ts";
import { readSavedGroups, type SavedGroups } from "./saved-groups.ts";

/** The fields of a hard state that say which journal may have the newest entries of its log. */
export type JournalUse = Pick<HardStateRecord, "journalId" | "oldJournal">;

/** The directory of a log: the data directory, or a directory in its `logs`. */
export interface JournaledLog {
  readonly logId: LogId;
  readonly path: string;
}

/** The groups of one log that its segments may lack. */
export interface UnflushedGroups {
  readonly file: string;
  /** The groups, newest first. */
  readonly groups: readonly JournaledGroup[];
  /**
   * True if the entries come from the files in the log's own directory, and not from the shared
   * journal.
   */
  readonly isSaved?: boolean;
  /**
   * Saved journal entries are stored in two identical files. This is the path of the corrupt one,
   * if the other is intact.
   */
  readonly corruptFile?: string | undefined;
  /** The positions of invalid copies whose other copy is intact. */
  readonly brokenCopies?: readonly number[];
  /**
   * Each journal slot stores two copies of its data. These are the file positions of the copies
   * that are corrupt, which means invalid in a place that a torn write cannot have reached.
   */
  readonly corruptCopies?: readonly number[];
  /**
   * Returns the reason why acknowledged entries may be lost, if there is one.
   * @param last The last index of the log, including the entries that it takes from `groups`.
   */
  faultAt(last: number): JournalFault | undefined;
}

/**
 * Returns a warning if some copies of journal slots were corrupt, but recovery did not need them.
 */
export function corruptionNotes({ file, corruptCopies = [] }: UnflushedGroups): readonly string[] {
  const [byte] = corruptCopies;
  if (byte === undefined) return [];
  return [`${file} was corrupt at byte ${byte}; its intact copies were used: check the disk`];
}

const OTHER_JOURNAL: JournalFault = {
  byte: 0,
  what: "it is not the one that the hard state names",
};

const CORRUPT_SAVED_GROUPS: JournalFault = {
  byte: 0,
  what: "no copy of the entries that were saved from the journal is intact",
};

/**
 * The journal of a data directory, as a start and the offline tools find it. The file is read once
 * for all logs, and is not changed.
 */
export class StoredJournal {
  readonly path: string;
  readonly #fileSystem: FileSystem;
  readonly #dataDirectory: string;
  #contents: Promise<JournalContents | JournalFault> | undefined;
  #rootHardState: { readonly current: JournalUse } | undefined;

  constructor(fileSystem: FileSystem, dataDirectory: string) {
    this.path = join(dataDirectory, JOURNAL_FILE);
    this.#fileSystem = fileSystem;
    this.#dataDirectory = dataDirectory;
  }

  /**
   * Supplies the data directory's hard state, from which {@link isDetached} takes the id of the
   * node's journal. Without this call, `isDetached` reads the hard state from disk for each log.
   */
  follow(rootHardState: { readonly current: JournalUse }): void {
    this.#rootHardState = rootHardState;
  }

  /** Returns undefined if the log needs no journal, or {@link isDetached}. */
  async groupsOf(log: JournaledLog, use: JournalUse): Promise<UnflushedGroups | undefined> {
    if (use.oldJournal) return this.#oldGroups(join(log.path, JOURNAL_FILE));

    const saved = await this.#savedGroups(log, use);
    if (saved !== undefined) return saved;

    if (use.journalId === undefined || (await this.isDetached(log, use))) return undefined;
    const found = await this.#read();
    const file = this.path;
    if (!("groups" in found)) return { file, groups: [], faultAt: () => found };
    if (found.id !== use.journalId) return { file, groups: [], faultAt: () => OTHER_JOURNAL };

    const { brokenCopies, corruptCopies, groups, lost } = found;
    return {
      file,
      groups: groups.get(log.logId) ?? [],
      brokenCopies,
      corruptCopies,
      faultAt: () => lost,
    };
  }

  /**
   * Whether a named log needs another journal than that of this data directory. Its directory was
   * then copied from a node that was running or had crashed, and may lack acknowledged entries.
   */
  async isDetached(log: JournaledLog, use: JournalUse): Promise<boolean> {
    const { journalId } = use;
    if (log.logId === DEFAULT_LOG.id || journalId === undefined) return false;
    const root = this.#rootHardState?.current ?? (await this.#storedRootUse());
    return root.journalId !== journalId && (await this.#savedGroups(log, use)) === undefined;
  }

  /** Returns all of one log's entries in the journal, or undefined if some of them may be lost. */
  async extract(logId: LogId): Promise<SavedGroups | undefined> {
    const found = await this.#read();
    if (!("groups" in found) || found.lost !== undefined) return undefined;
    return { journalId: found.id, groups: found.groups.get(logId) ?? [] };
  }

  /** Finds out from the files what a lost hard state said. */
  async guessUse(log: JournaledLog): Promise<JournalUse> {
    const oldJournal = await isOldJournal(this.#fileSystem, join(log.path, JOURNAL_FILE));
    if (oldJournal) return { oldJournal, journalId: undefined };
    const found = await readSavedGroups(this.#fileSystem, log.path);
    return found ? { oldJournal, journalId: found.saved?.journalId } : this.#useOfFile();
  }

  /** Frees the memory of what was read. */
  forget(): void {
    this.#contents = undefined;
  }

  #read(): Promise<JournalContents | JournalFault> {
    this.#contents ??= readJournal(this.#fileSystem, this.path);
    return this.#contents;
  }

  async #storedRootUse(): Promise<JournalUse> {
    const names = (await this.#fileSystem.list(this.#dataDirectory)) ?? [];
    const pair = await inspectPair(this.#fileSystem, this.#dataDirectory, HARD_STATE_FORMAT, names);
    return winnerOf(pair)?.value.record ?? this.#useOfFile();
  }

  async #useOfFile(): Promise<JournalUse> {
    const found = await this.#read();
    return { oldJournal: false, journalId: "groups" in found ? found.id : undefined };
  }

  /**
   * Returns the journal entries that were saved in the log's directory. They are ignored if they
   * came from a journal other than the one that the hard state names.
   */
  async #savedGroups(
    log: JournaledLog,
    { journalId }: JournalUse,
  ): Promise<UnflushedGroups | undefined> {
    if (log.logId === DEFAULT_LOG.id) return undefined;

    const { corruptFile, file, saved } = (await readSavedGroups(this.#fileSystem, log.path)) ?? {};
    if (file === undefined) return undefined;
    if (saved === undefined) {
      return { file, groups: [], isSaved: true, faultAt: () => CORRUPT_SAVED_GROUPS };
    }

    if (journalId !== undefined && journalId !== saved.journalId) return undefined;
    return { file, groups: saved.groups, isSaved: true, corruptFile, faultAt: () => undefined };
  }

  async #oldGroups(file: string): Promise<UnflushedGroups> {
    const found = await readOldJournal(this.#fileSystem, file);
    if (!("groups" in found)) return { file, groups: [], faultAt: () => found };
    const { brokenCopies, groups } = found;
    return { file, groups, brokenCopies, faultAt: (last) => lostGroup(found, last) };
  }
}
