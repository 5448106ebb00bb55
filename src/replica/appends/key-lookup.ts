import type { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { NewestRecord } from "../reads/read-api.ts";
import type { ProposedEntry } from "../replica-context.ts";

/** Finds the newest committed record of a key for a condition, which cannot wait for the answer. */
export interface KeyLookup {
  newestNow(key: Uint8Array): NewestRecord | LogError | undefined;
  /** Returns an error if `newestNow` does not know all records below `offset`. */
  problem(offset: Offset): LogError | undefined;
  /** Whether `newestNow` knows them. This is cheaper than `problem`, which creates an error. */
  hasReached(offset: Offset): boolean;
  unlessTrimmed(record: NewestRecord): NewestRecord | undefined;
  /**
   * Reads from the disk what `newestNow` needs for the append at `at` and the next ones. Returns
   * undefined if that append need not wait.
   * @param isAsked whether `newestNow` will be asked for a key
   */
  load?(
    appends: readonly ProposedEntry[],
    at: number,
    isAsked: (key: Uint8Array) => boolean,
  ): Promise<void> | undefined;
  /** Releases what was loaded, which counts towards no budget. */
  unload?(): void;
}

const noIndex = (): LogError => new LogError("INVALID_ARGUMENT", "this log has no index of keys");

/** A plain log refuses conditions on keys. */
export const NO_KEYS: KeyLookup = {
  newestNow: noIndex,
  problem: noIndex,
  hasReached: () => false,
  unlessTrimmed: (record) => record,
};
