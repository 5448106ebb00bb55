import { Budget } from "../../../common/budget.ts";

/** The maximum number of keys that a node indexes, in all its logs. They take at most 170 MB. */
export const MAX_INDEXED_KEYS = 1 << 22;
/** The additional memory for keeping keys in order. If they need more, a list searches the log. */
export const MAX_ORDERED_KEY_BYTES = 64 << 20;

/**
 * The limits that the key indexes of a node share. If they exceed a limit together, the largest
 * index releases its memory.
 */
export interface KeyBudgets {
  readonly keys: Budget;
  readonly orderedBytes: Budget;
}

export function keyBudgets(
  maxKeys = MAX_INDEXED_KEYS,
  maxOrderedBytes = MAX_ORDERED_KEY_BYTES,
): KeyBudgets {
  return {
    keys: new Budget(maxKeys, "largest"),
    orderedBytes: new Budget(maxOrderedBytes, "largest"),
  };
}
