import { Budget } from "../common/budget.ts";
import { Sequencer } from "../common/promises.ts";
import { FilePool } from "./disk/file-pool.ts";
import type { FileSystem } from "./disk/file-system.ts";
import { KeyBlockCache } from "./keys/key-search.ts";

/** Memory for the newest frames of all logs: enough for three busy ones, or many quiet ones. */
const MAX_CACHED_FRAME_BYTES = 16 << 20;
/** Memory for the index entries that all logs have read from the disk. One log takes up to half. */
const MAX_CACHED_INDEX_BYTES = 8 << 20;

/**
 * The caches and limits that all logs of a node share. One log alone never reaches a byte limit.
 */
export class StorageBudgets {
  /** The files that are open for reading. */
  readonly segmentFiles: FilePool;
  /** Key files use this pool too, because a log with `key.index` is not compacted. */
  readonly compactedFiles: FilePool;
  readonly keyBlocks = new KeyBlockCache();
  readonly frames = new Budget(MAX_CACHED_FRAME_BYTES);
  readonly indexEntries = new Budget(MAX_CACHED_INDEX_BYTES);
  /** Reading a segment's whole index needs much memory, so only one such read runs at a time. */
  readonly surveys = new Sequencer();
  readonly #busyLogs: { readonly count: number };

  constructor(fileSystem: FileSystem, busyLogs: { readonly count: number } = { count: 1 }) {
    this.#busyLogs = busyLogs;
    this.segmentFiles = new FilePool(fileSystem);
    this.compactedFiles = new FilePool(fileSystem);
  }

  /**
   * The memory for the frames of one busy log. Logs that took more would make each other release
   * their caches again and again, and V8 frees that memory only in full collections.
   */
  get frameShare(): number {
    return MAX_CACHED_FRAME_BYTES / Math.max(1, this.#busyLogs.count);
  }
}
