import { Budget } from "../common/budget.ts";
import { NODE_LIMITS, type NodeLimits } from "../common/node-limits.ts";
import { Sequencer } from "../common/promises.ts";
import { FilePool } from "./disk/file-pool.ts";
import type { FileSystem } from "./disk/file-system.ts";
import { KeyBlockCache } from "./keys/key-search.ts";

/**
 * The caches and limits that all logs of a node share. One log alone never reaches a byte limit.
 */
export class StorageBudgets {
  /** The files that are open for reading. */
  readonly segmentFiles: FilePool;
  /** Key files use this pool too, because a log with `key.index` is not compacted. */
  readonly compactedFiles: FilePool;
  readonly keyBlocks: KeyBlockCache;
  readonly frames: Budget;
  readonly indexEntries: Budget;
  /** Reading a segment's whole index needs much memory, so only one such read runs at a time. */
  readonly surveys = new Sequencer();
  readonly #busyLogs: { readonly count: number };

  constructor(
    fileSystem: FileSystem,
    busyLogs: { readonly count: number } = { count: 1 },
    limits: NodeLimits = NODE_LIMITS,
  ) {
    this.keyBlocks = new KeyBlockCache(limits.cachedKeyBytes);
    this.frames = new Budget(limits.cachedFrameBytes);
    this.indexEntries = new Budget(limits.cachedIndexBytes);
    this.#busyLogs = busyLogs;
    this.segmentFiles = new FilePool(fileSystem, limits.readFiles);
    this.compactedFiles = new FilePool(fileSystem, limits.readFiles);
  }

  /**
   * The memory for the frames of one busy log. Logs that took more would make each other release
   * their caches again and again, and V8 frees that memory only in full collections.
   */
  get frameShare(): number {
    return this.frames.limit / Math.max(1, this.#busyLogs.count);
  }
}
