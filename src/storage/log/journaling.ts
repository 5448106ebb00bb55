import type { Scheduler } from "../../common/ports.ts";
import { type FileSystem, isNoRoom } from "../disk/file-system.ts";
import { removeIfPresent } from "../disk/files.ts";
import type { HardStateStore } from "../disk/hard-state.ts";
import type { DirectorySpace } from "../disk/reserve.ts";
import { Journal, JOURNAL_BYTES } from "./journal.ts";

export interface JournalingOptions {
  /** For the timer that empties the journal. */
  readonly scheduler: Scheduler;
  readonly space: DirectorySpace;
  /** The journal is created after the first append of records, and not when the log opens. */
  readonly isLazy?: boolean | undefined;
}

interface JournalPlace {
  readonly fileSystem: FileSystem;
  readonly journalPath: string;
  readonly hardState: HardStateStore;
}

/** The journal of a log, from its creation to its removal. The log also works without one. */
export class Journaling {
  readonly scheduler: Scheduler;
  readonly #space: DirectorySpace;
  readonly #place: JournalPlace;
  #journal: Journal | undefined;
  #isStarted = false;

  /** There must be no file yet. */
  constructor(place: JournalPlace, { scheduler, space }: JournalingOptions) {
    this.#place = place;
    this.scheduler = scheduler;
    this.#space = space;
  }

  /** Absent until the hard state says that it must exist, and where the disk had no room. */
  get journal(): Journal | undefined {
    return this.#journal;
  }

  get isStarted(): boolean {
    return this.#isStarted;
  }

  /** Creates the journal. To be called once. */
  async start(): Promise<void> {
    this.#isStarted = true;
    if (!(await this.#space.hasRoomFor(JOURNAL_BYTES))) return;
    const { fileSystem, journalPath, hardState } = this.#place;
    const journal = await Journal.create(fileSystem, journalPath).catch((thrown: unknown) => {
      if (!isNoRoom(thrown)) throw thrown;
    });
    // The room has gone since the look. Nothing relies on this file yet.
    if (journal === undefined) return removeIfPresent(fileSystem, journalPath);
    await hardState.update({ journal: true });
    this.#journal = journal;
  }

  /** Removes the journal. The segments must hold everything. */
  async end(): Promise<void> {
    if (this.#journal === undefined) return;
    await this.#place.hardState.update({ journal: false });
    await this.#journal.remove();
  }
}
