import type { Scheduler } from "../../common/ports.ts";
import { type FileSystem, isNoRoom } from "../disk/file-system.ts";
import { removeIfPresent } from "../disk/files.ts";
import type { HardStateStore } from "../disk/hard-state.ts";
import type { DirectorySpace } from "../disk/reserve.ts";
import { Journal, JOURNAL_BYTES } from "./journal.ts";

export interface JournalingOptions {
  /** Runs the timer that moves entries from the journal to the segments. */
  readonly scheduler: Scheduler;
  readonly space: DirectorySpace;
  /**
   * Whether to create the journal once the log is in use instead of when it opens.
   */
  readonly isLazy?: boolean | undefined;
}

interface JournalPlace {
  readonly fileSystem: FileSystem;
  readonly journalPath: string;
  readonly hardState: HardStateStore;
}

/** Creates and deletes the journal of a log. The log also works without a journal. */
export class Journaling {
  readonly scheduler: Scheduler;
  readonly #space: DirectorySpace;
  readonly #place: JournalPlace;
  #journal: Journal | undefined;
  #isStarted = false;

  /** The journal file must not exist yet. */
  constructor(place: JournalPlace, { scheduler, space }: JournalingOptions) {
    this.#place = place;
    this.scheduler = scheduler;
    this.#space = space;
  }

  /** The journal. Undefined until the hard state records it, or if the disk had no room for it. */
  get journal(): Journal | undefined {
    return this.#journal;
  }

  get isStarted(): boolean {
    return this.#isStarted;
  }

  /** Creates the journal. Call this only once. */
  async start(): Promise<void> {
    this.#isStarted = true;
    if (!(await this.#space.hasRoomFor(JOURNAL_BYTES))) return;
    const { fileSystem, journalPath, hardState } = this.#place;
    const journal = await Journal.create(fileSystem, journalPath).catch((thrown: unknown) => {
      if (!isNoRoom(thrown)) throw thrown;
    });
    // The disk filled up after the check. Nothing relies on the file yet, so delete it.
    if (journal === undefined) return removeIfPresent(fileSystem, journalPath);
    await hardState.update({ journal: true });
    this.#journal = journal;
  }

  /** Deletes the journal. The segments must already hold all entries. */
  async end(): Promise<void> {
    if (this.#journal === undefined) return;
    await this.#place.hardState.update({ journal: false });
    await this.#journal.remove();
  }
}
