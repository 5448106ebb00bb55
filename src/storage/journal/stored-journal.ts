import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import type { FileSystem } from "../disk/file-system.ts";
import { HARD_STATE_FORMAT } from "../disk/hard-state.ts";
import { join, JOURNAL_FILE } from "../disk/layout.ts";
import { lookAtPair, winnerOf } from "../disk/paired-record.ts";
import type { HardStateRecord } from "../types.ts";
import { isOldJournal, lostGroup, readOldJournal } from "./old-journal.ts";
import { type JournalContents, readJournal } from "./reader.ts";
import type { JournaledGroup, JournalFault } from "./replay.ts";

/** The fields of a hard state that say which journal may have the newest entries of its log. */
export type JournalUse = Pick<HardStateRecord, "journalId" | "oldJournal">;

/** The directory of a log: the data directory, or a directory in its `logs`. */
export interface JournaledLog {
  readonly logId: LogId;
  readonly path: string;
}

/** The groups of one log that its segments may lack. */
export interface LeftGroups {
  readonly file: string;
  /** The groups, newest first. */
  readonly groups: readonly JournaledGroup[];
  /** The positions of invalid copies whose other copy is intact. */
  readonly brokenCopies?: readonly number[];
  /**
   * Returns the reason why acknowledged entries may be lost, if there is one.
   * @param last The last index of the log, including the entries that it takes from `groups`.
   */
  faultAt(last: number): JournalFault | undefined;
}

const OTHER_JOURNAL: JournalFault = {
  byte: 0,
  what: "it is not the one that the hard state names",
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

  constructor(fileSystem: FileSystem, dataDirectory: string) {
    this.path = join(dataDirectory, JOURNAL_FILE);
    this.#fileSystem = fileSystem;
    this.#dataDirectory = dataDirectory;
  }

  /** Returns undefined if the log needs no journal, or {@link isDetached}. */
  async groupsOf(log: JournaledLog, use: JournalUse): Promise<LeftGroups | undefined> {
    if (use.oldJournal) return this.#oldGroups(join(log.path, JOURNAL_FILE));
    if (use.journalId === undefined || (await this.isDetached(log.logId, use))) return undefined;
    const found = await this.#read();
    const file = this.path;
    if (!("groups" in found)) return { file, groups: [], faultAt: () => found };
    if (found.id !== use.journalId) return { file, groups: [], faultAt: () => OTHER_JOURNAL };
    const { brokenCopies, groups, lost } = found;
    return { file, groups: groups.get(log.logId) ?? [], brokenCopies, faultAt: () => lost };
  }

  /**
   * Whether a named log needs another journal than that of this data directory. Its directory was
   * then copied from a node that was running or had crashed, and may lack acknowledged entries.
   */
  async isDetached(logId: LogId, { journalId }: JournalUse): Promise<boolean> {
    if (logId === DEFAULT_LOG.id || journalId === undefined) return false;
    const names = (await this.#fileSystem.list(this.#dataDirectory)) ?? [];
    const pair = await lookAtPair(this.#fileSystem, this.#dataDirectory, HARD_STATE_FORMAT, names);
    const root = winnerOf(pair)?.value.record ?? (await this.#useOfFile());
    return root.journalId !== journalId;
  }

  /** Finds out from the files what a lost hard state said. */
  async guessUse(log: JournaledLog): Promise<JournalUse> {
    const oldJournal = await isOldJournal(this.#fileSystem, join(log.path, JOURNAL_FILE));
    return oldJournal ? { oldJournal, journalId: undefined } : this.#useOfFile();
  }

  /** Frees the memory of what was read. */
  forget(): void {
    this.#contents = undefined;
  }

  #read(): Promise<JournalContents | JournalFault> {
    this.#contents ??= readJournal(this.#fileSystem, this.path);
    return this.#contents;
  }

  async #useOfFile(): Promise<JournalUse> {
    const found = await this.#read();
    return { oldJournal: false, journalId: "groups" in found ? found.id : undefined };
  }

  async #oldGroups(file: string): Promise<LeftGroups> {
    const found = await readOldJournal(this.#fileSystem, file);
    if (!("groups" in found)) return { file, groups: [], faultAt: () => found };
    const { brokenCopies, groups } = found;
    return { file, groups, brokenCopies, faultAt: (last) => lostGroup(found, last) };
  }
}
