import { Budget } from "../../../common/budget.ts";
import { Semaphore } from "../../../common/semaphore.ts";

/** The maximum number of keys that a node indexes, in all its logs. They take at most 170 MB. */
export const MAX_INDEXED_KEYS = 1 << 22;
/** The additional memory for keeping keys in order. If they need more, a list searches the log. */
export const MAX_ORDERED_KEY_BYTES = 64 << 20;
/** The pairs that all logs with `key.index` have not written to files. They take about 20 MB. */
const MAX_RECENT_PAIRS = 1 << 19;

/**
 * The limits that the key indexes of a node share. If they exceed a limit together, the largest
 * index releases its memory.
 */
export interface KeyBudgets {
  readonly keys: Budget;
  readonly orderedBytes: Budget;
  /** The index that must release its pairs writes them to a file. */
  readonly recentPairs: Budget;
  /** Lets one log at a time merge its key files. */
  readonly merges: Semaphore;
}

export function keyBudgets(
  maxKeys = MAX_INDEXED_KEYS,
  maxOrderedBytes = MAX_ORDERED_KEY_BYTES,
): KeyBudgets {
  return {
    keys: new Budget(maxKeys, "largest"),
    orderedBytes: new Budget(maxOrderedBytes, "largest"),
    recentPairs: new Budget(MAX_RECENT_PAIRS, "largest"),
    merges: new Semaphore(1),
  };
}
