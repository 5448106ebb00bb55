import { Budget } from "../../../common/budget.ts";

/** The most keys that a node can read by key, in all its logs. They take at most 170 MB. */
export const MAX_INDEXED_KEYS = 1 << 22;
/** The most memory for keys in order, besides that. With more keys, a list searches the log. */
export const MAX_ORDERED_KEY_BYTES = 64 << 20;

/** What the indexes of a node share. Where they have too much together, the largest gives up. */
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
