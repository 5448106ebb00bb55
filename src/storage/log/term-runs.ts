import { assert } from "../../common/assert.ts";
import { partitionPoint } from "../../common/binary-search.ts";
import type { LogIndex, Term } from "../../common/brand.ts";
import type { EntryId, LogTerms, TermRun } from "../../raft/index.ts";

/**
 * Stores the term of every entry as runs of equal terms, which takes a few numbers per election.
 */
export class TermRuns {
  #prev: EntryId;
  readonly #runs: { readonly term: Term; readonly first: number }[] = [];
  #next: number;

  /** @param prev The entry before the first entry. */
  constructor(prev: EntryId) {
    this.#prev = prev;
    this.#next = prev.index + 1;
  }

  append(term: Term, count: number): void {
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ term, first: this.#next });
    this.#next += count;
  }

  /** Removes the entries from `from` on. */
  cut(from: LogIndex): void {
    this.#next = Math.min(this.#next, from);
    while ((this.#runs.at(-1)?.first ?? 0) >= this.#next) this.#runs.pop();
  }

  /** Removes the entries up to `prev`. */
  dropThrough(prev: EntryId): void {
    assert(prev.index < this.#next, "the entries up to this one are removed");
    this.#prev = prev;
    const first = prev.index + 1;
    while (this.#runs.length > 0 && (this.#runs[1]?.first ?? this.#next) <= first) {
      this.#runs.shift();
    }
    const [oldest] = this.#runs;
    if (oldest !== undefined && oldest.first < first) this.#runs[0] = { ...oldest, first };
  }

  /** Removes everything. The next entry follows `prev`. */
  restart(prev: EntryId): void {
    this.#prev = prev;
    this.#next = prev.index + 1;
    this.#runs.length = 0;
  }

  termAt(index: LogIndex): Term {
    if (index === this.#prev.index) return this.#prev.term;
    assert(index > this.#prev.index && index < this.#next, "only entries of the log have a term");
    const begun = partitionPoint(this.#runs.length, (at) => (this.#runs[at]?.first ?? 0) <= index);
    const run = this.#runs[begun - 1];
    assert(run !== undefined, "every entry is in a run");
    return run.term;
  }

  /** Returns the index and term of an entry, or undefined if the log does not hold it. */
  idAt(index: LogIndex): EntryId | undefined {
    if (index <= this.#prev.index || index >= this.#next) return undefined;
    return { index, term: this.termAt(index) };
  }

  /** Returns the runs of the entries first..last, in the form that a footer stores. */
  between(first: LogIndex, last: LogIndex): TermRun[] {
    const found: TermRun[] = [];
    for (const [at, run] of this.#runs.entries()) {
      const from = Math.max(first, run.first);
      const to = Math.min(last + 1, this.#runs[at + 1]?.first ?? this.#next);
      if (from < to) found.push({ term: run.term, count: to - from });
    }
    return found;
  }

  toLogTerms(): LogTerms {
    const first = (this.#prev.index + 1) as LogIndex;
    return { prev: this.#prev, runs: this.between(first, (this.#next - 1) as LogIndex) };
  }
}
