import { Budget } from "../common/budget.ts";
import { Sequencer } from "../common/promises.ts";
import { Semaphore } from "../common/semaphore.ts";
import { FilePool } from "./disk/file-pool.ts";
import type { FileSystem } from "./disk/file-system.ts";

/** Memory for the newest frames of all logs: enough for three busy ones, or many quiet ones. */
const MAX_CACHED_FRAME_BYTES = 16 << 20;
/** Memory for the index entries that all logs have read from the disk. One log takes up to half. */
const MAX_CACHED_INDEX_BYTES = 8 << 20;

/** What the files of all logs of a node share. One log alone reaches none of the byte limits. */
export class StorageBudgets {
  /** The files that are open for reading. */
  readonly segmentFiles: FilePool;
  readonly compactedFiles: FilePool;
  readonly frames = new Budget(MAX_CACHED_FRAME_BYTES);
  readonly indexEntries = new Budget(MAX_CACHED_INDEX_BYTES);
  /** A read of a segment's whole index needs much memory, so there is one at a time. */
  readonly surveys = new Sequencer();
  /** To create a journal syncs a megabyte. Many at once would keep the disk from all else. */
  readonly newJournals = new Semaphore(1);

  constructor(fileSystem: FileSystem) {
    this.segmentFiles = new FilePool(fileSystem);
    this.compactedFiles = new FilePool(fileSystem);
  }
}
