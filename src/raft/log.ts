import { assert } from "../common/assert.ts";
import type { LogIndex, Term } from "../common/brand.ts";
import { Configurations } from "./membership.ts";
import type { Configuration, EntryId, LogTerms, Membership, TermRun } from "./types.ts";

/** Entries of one term, from `first` up to the next run or the end of the log. */
interface Run {
  readonly term: Term;
  readonly first: LogIndex;
}

/**
 * The log as consensus needs it: the term of each index, and how far the log reaches and is stored.
 * It keeps one run for each term, so its size does not grow with the number of entries.
 */
export class RaftLog {
  readonly configurations: Configurations;
  #prev: EntryId;
  #runs: Run[] = [];
  #lastIndex: LogIndex;
  #syncedIndex: LogIndex;
  #firstFaulty: LogIndex | undefined;

  /** `log` was read from disk, so all of it is synced. */
  constructor(log: LogTerms, firstFaulty?: LogIndex, founding: Membership = { voters: [] }) {
    this.configurations = new Configurations(founding, log.configurations, log.unread);
    this.#prev = log.prev;
    this.#lastIndex = log.prev.index;
    for (const run of log.runs) this.append(run);
    this.#syncedIndex = this.#lastIndex;
    this.corruptFrom(firstFaulty);
  }

  /** The entry before the first one in the log. It is (0, 0) until the log's start is truncated. */
  get prev(): EntryId {
    return this.#prev;
  }

  get firstIndex(): LogIndex {
    return next(this.prev.index);
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  get lastTerm(): Term {
    return this.#runs.at(-1)?.term ?? this.prev.term;
  }

  get last(): EntryId {
    return { index: this.#lastIndex, term: this.lastTerm };
  }

  /** The last index that is known to be synced, whether or not the entry is corrupt. */
  get syncedIndex(): LogIndex {
    return this.#syncedIndex;
  }

  /**
   * The index of the first *faulty* entry. That is the state of a corrupt entry in the core: it has
   * a term, but does not count as stored.
   */
  get firstFaulty(): LogIndex | undefined {
    return this.#firstFaulty;
  }

  /**
   * The last index before any corrupt entry. Only entries up to here are sent, applied and read.
   */
  get intactIndex(): LogIndex {
    return this.#firstFaulty === undefined ? this.#lastIndex : previous(this.#firstFaulty);
  }

  /** The last index that counts as stored: it is synced, and precedes any corrupt entry. */
  get durableIndex(): LogIndex {
    return smaller(this.#syncedIndex, this.intactIndex);
  }

  /** Returns undefined for an index after the last entry or before `prev`. */
  termAt(index: LogIndex): Term | undefined {
    if (index > this.#lastIndex || index < this.prev.index) return undefined;
    if (index === this.prev.index) return this.prev.term;
    return this.#runs[this.#runAt(index)]?.term;
  }

  /** Returns the first index in the log that has the same term as the entry at `index`. */
  firstOfTermAt(index: LogIndex): LogIndex {
    const run = this.#runs[this.#runAt(index)];
    assert(run !== undefined, "the term of an entry that is not held was asked for");
    return run.first;
  }

  /** Returns the last index of the run that contains `index`. */
  endOfRunAt(index: LogIndex): LogIndex {
    const following = this.#runs[this.#runAt(index) + 1];
    return following === undefined ? this.#lastIndex : previous(following.first);
  }

  /** Returns the last index of `term` at or before `atMost`, searching the log and `prev`. */
  lastOfTerm(term: Term, atMost: LogIndex): LogIndex | undefined {
    const at = this.#runs.findLastIndex((run) => run.term <= term);
    const run = this.#runs[at];
    if (run !== undefined && run.term === term && run.first <= atMost) {
      return smaller(this.endOfRunAt(run.first), atMost);
    }
    const { prev } = this;
    return prev.term === term && prev.index <= atMost ? prev.index : undefined;
  }

  append({ term, count }: TermRun): void {
    assert(count > 0, "a run of terms has at least one entry");
    assert(term >= this.lastTerm, "terms never decrease along the log");
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ term, first: next(this.#lastIndex) });
    this.#lastIndex = plus(this.#lastIndex, count);
  }

  /**
   * Records that the entries up to `last` are synced. Does nothing if that index has another term:
   * the written entry was truncated meanwhile, and its replacement is not on disk yet.
   * @returns whether syncedIndex advanced.
   */
  persisted(last: EntryId): boolean {
    if (last.index <= this.#syncedIndex || this.termAt(last.index) !== last.term) return false;
    this.#syncedIndex = last.index;
    return true;
  }

  truncateSuffix(from: LogIndex): void {
    assert(from > this.prev.index && from <= this.#lastIndex, "only held entries can be cut off");
    while ((this.#runs.at(-1)?.first ?? 0) >= from) this.#runs.pop();
    this.#lastIndex = previous(from);
    this.#syncedIndex = smaller(this.#syncedIndex, this.#lastIndex);
    this.configurations.truncateSuffix(from);
    this.corruptFrom(this.#firstFaulty);
  }

  /** Removes all entries up to `last`. */
  truncatePrefix(last: EntryId): void {
    assert(last.index >= this.prev.index, "a log's beginning never goes back");
    assert(this.termAt(last.index) === last.term, "a log is cut in front at an entry of its own");
    const kept = this.#runs.filter((run) => this.endOfRunAt(run.first) > last.index);
    this.#prev = last;
    this.#runs = kept.map(({ first, term }) => ({ first: larger(first, this.firstIndex), term }));
    this.#syncedIndex = larger(this.#syncedIndex, last.index);
    this.configurations.truncatePrefix(last.index);
    this.corruptFrom(this.#firstFaulty);
  }

  /** Replaces the log with a snapshot that ends at `last`, where `configuration` is in effect. */
  reset(last: EntryId, configuration?: Configuration): void {
    this.configurations.reset(configuration);
    this.#prev = last;
    this.#runs = [];
    this.#lastIndex = last.index;
    this.#syncedIndex = last.index;
    this.#firstFaulty = undefined;
  }

  /**
   * Records that `first` is the lowest corrupt entry. If that entry was in a prefix that has been
   * truncated, the first remaining entry counts as corrupt until the next `faultyChanged`.
   */
  corruptFrom(first: LogIndex | undefined): void {
    const held = first === undefined ? undefined : larger(first, this.firstIndex);
    this.#firstFaulty = held !== undefined && held <= this.#lastIndex ? held : undefined;
  }

  /** Finds the position in `#runs` of the run that contains `index`. Usually it is the newest. */
  #runAt(index: LogIndex): number {
    let high = this.#runs.length - 1;
    if ((this.#runs[high]?.first ?? 0) <= index) return high;
    let low = 0;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if ((this.#runs[middle]?.first ?? 0) <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

/** This constant and the functions below do arithmetic on indexes and keep the `LogIndex` type. */
export const ZERO_INDEX = 0 as LogIndex;

export function next(index: LogIndex): LogIndex {
  return (index + 1) as LogIndex;
}

/** Returns the index before `index`, or 0 if `index` is 0. */
export function previous(index: LogIndex): LogIndex {
  return (index > 0 ? index - 1 : 0) as LogIndex;
}

export function plus(index: LogIndex, count: number): LogIndex {
  return (index + count) as LogIndex;
}

export function smaller(a: LogIndex, b: LogIndex): LogIndex {
  return a < b ? a : b;
}

export function larger(a: LogIndex, b: LogIndex): LogIndex {
  return a > b ? a : b;
}
