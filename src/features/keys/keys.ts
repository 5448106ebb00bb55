import type { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { UnfitCause } from "../../raft/index.ts";
import type { KeyLookup } from "../../replica/appends/key-lookup.ts";
import type { Feature } from "../../replica/feature.ts";
import type { LogReader } from "../../replica/reads/log-reader.ts";
import type { CallOptions, NewestRecord } from "../../replica/reads/read-api.ts";
import type { ProposedEntry } from "../../replica/replica-context.ts";
import { type KeySearch, ON_DISK } from "../../storage/keys/key-search.ts";
import { recordOfBatch } from "../../wire/records/record-batch.ts";
import { CompactedKeys } from "./compacted/compacted-keys.ts";
import type { FeatureContext } from "../context.ts";
import { KeyIndex } from "./history/key-index.ts";
import type { KeyHistory, KeyList, KeysApi } from "./keys-api.ts";

/** The appends whose keys are read from the disk together. */
const APPENDS_AT_ONCE = 128;
/**
 * A conditional append may need to look up its key in the index on disk. To combine such disk
 * reads, the leader searches this many waiting appends for others that need one. The number is
 * large, because few appends need a disk read.
 */
const LOOK_AHEAD = 1024;
/** The longest time that appends wait for the disk. Then their conditions are refused. */
const LONGEST_LOAD_MS = 1000;

/**
 * Answers reads and conditions by key from the index of a compacted log, or from that of a log with
 * `key.index`. At most one of them is in use, and only this class chooses it.
 */
export class Keys implements Feature, KeyLookup, KeysApi {
  readonly keys: KeyLookup = this;
  readonly compacted: CompactedKeys;
  readonly indexed: KeyIndex;
  readonly #context: FeatureContext;
  readonly #reader: Pick<LogReader, "isReadable">;
  readonly #monitor = new KeyIndexMonitor();
  /** Holds the blocks that were loaded for the next appends. */
  #search: KeySearch | undefined;
  /** The appends for which the disk was read. None waits twice, so the queue always moves. */
  readonly #loaded = new WeakSet<ProposedEntry>();
  /**
   * How many of the next conditional appends already have their keys loaded from the index on disk.
   * A wrong count affects only speed, not correctness.
   */
  #prefetched = 0;

  /** @param caughtUp called when a compaction that has waited for the index may start */
  constructor(context: FeatureContext, reader: LogReader, caughtUp: () => void) {
    this.#context = context;
    this.compacted = new CompactedKeys(context, reader, caughtUp);
    this.indexed = new KeyIndex(context, reader);
    this.#reader = reader;
  }

  get #index(): CompactedKeys | KeyIndex {
    return this.indexed.isOn ? this.indexed : this.compacted;
  }

  get position(): Offset {
    return this.#index.position;
  }

  get history(): KeyHistory | undefined {
    return this.indexed.isOn ? this.indexed : undefined;
  }

  get list(): KeyList {
    return this.compacted;
  }

  newest(key: Uint8Array, end: Offset, options: CallOptions): Promise<NewestRecord | undefined> {
    return this.#index.newest(key, end, options);
  }

  unfitCauses(): readonly UnfitCause[] {
    const { leader, state } = this.#context;
    // An index cannot read the log before this node has heard from a leader. That is not a fault.
    const awaitsLeader = !this.#reader.isReadable && leader.leaderId === undefined;
    const position = this.#index.isOn && !awaitsLeader ? this.#index.position : undefined;
    return this.#monitor.keepsUp(position, state.highWatermark) ? [] : ["keyIndex"];
  }

  hasReached(offset: Offset): boolean {
    return this.#index.position >= offset && this.problem(offset) === undefined;
  }

  problem(offset: Offset): LogError | undefined {
    return this.#index.problem(offset);
  }

  unlessTrimmed(record: NewestRecord): NewestRecord | undefined {
    return this.compacted.unlessTrimmed(record);
  }

  newestNow(key: Uint8Array): NewestRecord | LogError | undefined {
    if (!this.indexed.isOn) return this.compacted.newestNow(key);
    const found = this.indexed.newestNow(key, this.indexed.search(this.#search));
    return found === ON_DISK ? NOT_LOADED : found;
  }

  /**
   * An append also waits for the blocks of the next ones, because a later wait would split their
   * group, and so cost another sync.
   */
  load(
    appends: readonly ProposedEntry[],
    at: number,
    isAsked: (key: Uint8Array) => boolean,
  ): Promise<void> | undefined {
    const history = this.indexed;
    const first = appends[at] as ProposedEntry;
    if (!history.isOn) return undefined;

    const search = history.search();
    const isOnDisk = ({ expect, payload }: ProposedEntry) => {
      const key = expect?.lastKeyOffset === undefined ? undefined : recordOfBatch(payload, 0).key;
      return key !== undefined && isAsked(key) && history.newestNow(key, search) === ON_DISK;
    };
    const mustWait = (append: ProposedEntry) => !this.#loaded.has(append) && isOnDisk(append);

    const looksAhead = !this.#loaded.has(first) && (this.#prefetched <= 0 || isOnDisk(first));
    const waiting = looksAhead ? this.#lookAhead(appends.slice(at, at + LOOK_AHEAD), mustWait) : [];
    if (waiting.length === 0) {
      this.#prefetched--;
      return undefined;
    }

    for (const append of waiting) this.#loaded.add(append);
    this.#search = search;
    return new Promise((resolve, reject) => {
      let isLate = false;
      const cancel = this.#context.scheduler.after(LONGEST_LOAD_MS, () => {
        isLate = true;
        resolve();
      });

      const loadAll = async () => {
        for (let left = waiting; left.length > 0 && !isLate; left = left.filter(isOnDisk)) {
          await history.load(search);
        }
      };
      loadAll().finally(cancel).then(resolve, reject);
    });
  }

  #lookAhead(
    appends: readonly ProposedEntry[],
    mustWait: (append: ProposedEntry) => boolean,
  ): ProposedEntry[] {
    const waiting: ProposedEntry[] = [];
    this.#prefetched = 0;
    for (const append of appends) {
      if (append.expect?.lastKeyOffset !== undefined) this.#prefetched++;
      if (mustWait(append) && waiting.push(append) === APPENDS_AT_ONCE) break;
    }
    return waiting;
  }

  unload(): void {
    this.#search = undefined;
  }
}

const NOT_LOADED = new LogError("UNAVAILABLE", "the leader could not read its key index in time", {
  hint: "try again",
});

/**
 * Distinguishes a key index that is stuck or being built from one that only lags behind a busy log.
 * Transferring the leadership would not cure such a lag, because the next leader's index would lag
 * too.
 */
export class KeyIndexMonitor {
  #position = 0;
  #highWatermark: number | undefined;
  #keepsUp = true;

  /**
   * Returns whether the key index keeps up with the log. The index's goal is the `highWatermark`
   * (the log's committed end) of the previous call. If the index has reached that goal, the result
   * is true. If not, the result is false when the index has not advanced since the previous call,
   * or was empty then. Otherwise the previous result stands.
   * @param position the offset that the index has reached, or undefined if the log has no index
   */
  keepsUp(position: number | undefined, highWatermark: number): boolean {
    const isNew = this.#position === 0;
    if (position === undefined || position >= (this.#highWatermark ?? highWatermark)) {
      this.#keepsUp = true;
    } else if (isNew || position <= this.#position) this.#keepsUp = false;
    this.#position = position ?? 0;
    this.#highWatermark = highWatermark;
    return this.#keepsUp;
  }
}
