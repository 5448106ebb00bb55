import { Budget } from "../../common/budget.ts";
import type { NodeLimits } from "../../common/node-limits.ts";
import { Semaphore } from "../../common/semaphore.ts";

/** The maximum number of keys that a node indexes, in all its logs. They take at most 170 MB. */
export const MAX_INDEXED_KEYS = 1 << 22;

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

export function keyBudgets(limits: NodeLimits, maxKeys = MAX_INDEXED_KEYS): KeyBudgets {
  return {
    keys: new Budget(maxKeys, "largest"),
    orderedBytes: new Budget(limits.orderedKeyBytes, "largest"),
    recentPairs: new Budget(limits.recentPairs, "largest"),
    merges: new Semaphore(1),
  };
}
