import type { Offset } from "../../common/brand.ts";
import type { CallOptions, NewestRecord } from "../../replica/reads/read-api.ts";
import type { StrayKey } from "./stray-keys.ts";

/** What both indexes of keys can do: that of a compacted log, and that of `key.index`. */
export interface KeyFinder {
  /** The index knows all records below this offset. */
  readonly position: Offset;
  /**
   * Finds the newest record of `key`, once the index knows all records below `end`. If that record
   * is not in the log any more, and the key has no newer one, the key is deleted.
   * @throws LogError INVALID_ARGUMENT if the log has no index or too many keys, UNAVAILABLE if the
   *   wait takes too long, or CORRUPT if it would never end
   */
  newest(key: Uint8Array, end: Offset, options: CallOptions): Promise<NewestRecord | undefined>;
}

/** The keys of a log, in whichever index its settings give it. */
export interface KeysApi extends KeyFinder {
  /** Undefined unless the log has `key.index`. */
  readonly history: KeyHistory | undefined;
  /** Its method `reached` says why, if the log's keys cannot be listed. */
  readonly list: KeyList;
}

/** All records of each key, in a log with `key.index`. */
export interface KeyHistory extends KeyFinder {
  /**
   * Finds the first `limit` records of `key` from `from` on, once the index knows that offset.
   * @throws LogError as `newest` does
   */
  offsets(key: Uint8Array, from: Offset, limit: number, options: CallOptions): Promise<KeyOffsets>;
  /**
   * Waits until the key index covers all records below `before`. Then finds the last `limit`
   * records of `key` below that offset, highest first. Some of these records may have been trimmed.
   * @throws LogError as `newest` does
   */
  offsetsBefore(
    key: Uint8Array,
    before: Offset,
    limit: number,
    options: CallOptions,
  ): Promise<readonly Offset[]>;
}

/** The sorted offsets of a key's records up to, but not including, the offset `end`. */
export interface KeyOffsets {
  readonly offsets: readonly Offset[];
  readonly end: Offset;
}

/** The newest records of all keys, in a log that is compacted by key. */
export interface KeyList extends KeyFinder {
  /**
   * Resolves once the index knows all records below `offset`.
   * @throws LogError as `newest` does
   */
  reached(offset: Offset, options?: CallOptions): Promise<void>;
  /** Returns the newest record of `key` below `position`, unless it is a dropped tombstone. */
  newestNow(key: Uint8Array): NewestRecord | undefined;
  /**
   * Returns the sorted offsets of the newest records, below `position`, of all keys that begin with
   * `prefix`. Tombstones are left out. Undefined if there are too many keys, and then the caller
   * must search the log.
   */
  offsetsOf(prefix: Uint8Array): readonly Offset[] | undefined;
}

/** What the setting `key.routing` means for one partition. */
export interface KeyRoutingApi {
  /**
   * Whether the topic looks keys up, and a key's hash does not tell its partition. That is also so
   * for a topic with `auto` in which this node has found a stray key.
   */
  readonly isAny: boolean;
  /**
   * Whether the topic has `hash`, but was extended and is not verified again yet. An append may
   * have raced with the extension, so no key is read or written meanwhile.
   */
  readonly isExtending: boolean;
  /** Tells a caller that {@link isAny} has refused how the topic gets one home for each key. */
  readonly wayOn: string;
  /** In partition 0, the stray key that this node has found in its last search of the topic. */
  readonly stray: StrayKey | undefined;
  /**
   * On the leader of partition 0, begins the switch to `hash`. Resolves when the applied settings
   * have `hash`, or show the verification of the stored keys.
   */
  requestHash(): Promise<void>;
}
