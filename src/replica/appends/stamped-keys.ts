import type { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { keyName } from "../../wire/records/key-condition.ts";
import { splitBatch } from "../../wire/records/record-batch.ts";
import type { NewestRecord } from "../reads/read-api.ts";
import type { ProposedEntry } from "../replica-context.ts";
import type { KeyLookup } from "./key-lookup.ts";

/**
 * The most memory for keys that the index has not read yet. Beyond it, conditions on keys are
 * refused.
 */
const MAX_STAMPED_KEY_BYTES = 16 << 20;
/** The memory that a key needs in addition to its text. */
const KEY_OVERHEAD_BYTES = 100;

/**
 * Finds the newest record of each key among all records that this leader has stamped. The key index
 * covers committed records, and this class holds the keys that the index has not read yet.
 */
export class StampedKeys {
  readonly #index: KeyLookup;
  /** The index must have read all records below this offset. */
  #from: Offset;
  /**
   * The newest records by key, in two generations. All records in `#older` are below `#olderEnd`.
   */
  #older = new Map<string, NewestRecord>();
  #olderEnd: Offset;
  #newer = new Map<string, NewestRecord>();
  #newerBytes = 0;

  constructor(index: KeyLookup, { nextOffset }: { readonly nextOffset: Offset }) {
    this.#index = index;
    this.#from = nextOffset;
    this.#olderEnd = nextOffset;
  }

  stamped(payload: Uint8Array, baseOffset: Offset): void {
    const end = forEachKey(payload, baseOffset, (name, record) => {
      this.#newer.set(name, record);
      this.#newerBytes += name.length + KEY_OVERHEAD_BYTES;
    });
    if (!this.#index.hasReached(this.#olderEnd)) return;
    this.#from = this.#olderEnd;
    this.#older = this.#newer;
    this.#olderEnd = end;
    this.#newer = new Map();
    this.#newerBytes = 0;
  }

  /**
   * Whether there is no index, or it does not keep up. The caller then drops this table, and the
   * next condition on a key begins a new one.
   */
  get useless(): boolean {
    const problem = this.#index.problem(this.#from);
    const isBehind = problem?.code === "UNAVAILABLE";
    return (problem !== undefined && !isBehind) || this.#newerBytes > MAX_STAMPED_KEY_BYTES;
  }

  /** Whether {@link newest} would ask the index for this key. */
  asksIndex(key: Uint8Array): boolean {
    const name = keyName(key);
    const isStamped = this.#newer.has(name) || this.#older.has(name);
    return !isStamped && this.#index.problem(this.#from) === undefined;
  }

  /**
   * Returns the newest record of a key. Returns an error if there is no index, or if the index has
   * not read far enough.
   */
  newest(key: Uint8Array): NewestRecord | LogError | undefined {
    const name = keyName(key);
    const stamped = this.#newer.get(name) ?? this.#older.get(name);
    if (stamped !== undefined) return this.#index.unlessTrimmed(stamped);
    return this.#index.problem(this.#from) ?? this.#index.newestNow(key);
  }
}

/**
 * Finds the newest record of each key, also among the appends that the leader is collecting to
 * write as one group. A conditional append can thus be checked against earlier appends of its own
 * group, and need not wait for a separate write.
 */
export class GroupKeys {
  readonly #stamped: () => StampedKeys;
  readonly #entries: readonly ProposedEntry[];
  readonly #newest = new Map<string, NewestRecord>();
  /**
   * How many of the group's entries have their keys in `#newest`. `#end` is the offset after those
   * entries.
   */
  #read = 0;
  #end: Offset;

  /** @param entries the appends that will be written together. The caller may still add more. */
  constructor(
    stamped: () => StampedKeys,
    entries: readonly ProposedEntry[],
    { nextOffset }: { readonly nextOffset: Offset },
  ) {
    this.#stamped = stamped;
    this.#entries = entries;
    this.#end = nextOffset;
  }

  /**
   * Returns the newest record of a key. If the lookup in the existing log fails, this method
   * returns that error, even if the key also occurs in `#entries`.
   */
  newest(key: Uint8Array): NewestRecord | LogError | undefined {
    const before = this.#stamped().newest(key);
    if (before instanceof LogError) return before;
    for (; this.#read < this.#entries.length; this.#read++) {
      const { payload, type } = this.#entries[this.#read] as ProposedEntry;
      if (type !== "data") continue;
      this.#end = forEachKey(payload, this.#end, (name, record) => this.#newest.set(name, record));
    }
    return this.#newest.get(keyName(key)) ?? before;
  }
}

/** Visits the records of a batch that have a key, and returns the offset after the batch. */
function forEachKey(
  payload: Uint8Array,
  baseOffset: Offset,
  visit: (name: string, record: NewestRecord) => void,
): Offset {
  let offset = baseOffset;
  for (const { key, tombstone: isTombstone } of splitBatch(payload)) {
    if (key !== undefined) visit(keyName(key), { offset, isTombstone });
    offset = (offset + 1) as Offset;
  }
  return offset;
}
