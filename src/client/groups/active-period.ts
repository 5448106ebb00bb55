import { copyError, invalid, LogError } from "../../common/errors.ts";
import { Scope } from "../../common/scope.ts";
import type { LogRecord } from "../record.ts";
import { kindOf } from "../shown-values.ts";

/** What a loop has received: a record, or all or part of an array from `batches()`. */
export type Processed<V = unknown> = LogRecord<V> | readonly LogRecord<V>[];

/** A range of records: the offset of the first, and the offset after the last. */
export interface Span {
  readonly first: number;
  readonly next: number;
}

/** The progress of a member through a partition, while no other member is active there. */
export class ActivePeriod {
  readonly generation: number;
  /** Records before this offset belong to an earlier period. */
  readonly began: number;
  /** Ends with the period, which cancels everything that waits for its commits. */
  readonly scope = new Scope();
  /** The offset after the last record that the program has received. */
  delivered: number;
  /** All records before this offset are finished, or were passed over. */
  finished: number;
  /** The program has received no record from this offset up to `finished`. */
  passedFrom: number;
  /** Whether several handlers may run at once. */
  isConcurrent = false;
  /** If true, the records that are not committed come again, and nothing else is delivered. */
  mustRepeat = false;
  /** The position of an append that the client gave up on. Nothing may be committed past it. */
  givenUp: number | undefined;
  /** An append that was refused. Nothing passes its records until the program has settled them. */
  refusal: { readonly next: number; readonly error: LogError } | undefined;
  /** The latest records of the program, for as long as it may commit them without naming them. */
  #atHand: readonly LogRecord<unknown>[] = [];
  /** The program has committed or skipped all records before this offset. */
  #decided = 0;
  /** The position that the last append committed. */
  #appended = 0;
  /** The ascending positions of appends that were not sent, because an earlier one had failed. */
  #unsent: readonly number[] = [];
  #reading: Scope | undefined;

  constructor(generation: number, offset: number, passedFrom = offset) {
    this.generation = generation;
    this.began = this.delivered = this.finished = offset;
    this.passedFrom = passedFrom;
  }

  get isOver(): boolean {
    return this.scope.signal.aborted;
  }

  /** The position of the failed append that the program has to settle next, if any. */
  get unsettled(): number | undefined {
    return this.givenUp ?? this.#unsent[0];
  }

  /** The offset that `commit()` commits if it is given no records. */
  get received(): number {
    if (this.mustRepeat) return 0;
    return Math.max(this.finished, this.#atHand.length > 0 ? this.delivered : 0);
  }

  /** Returns a scope that ends with the period, or at the next call of {@link stopReading}. */
  beginReading(): Scope {
    return (this.#reading = new Scope().follow(this.scope.signal));
  }

  stopReading(): void {
    this.#reading?.end(new LogError("ABORTED", "the reading of the partition has stopped"));
  }

  deliver(records: readonly LogRecord<unknown>[]): void {
    this.delivered = Math.max(this.delivered, (records.at(-1)?.offset ?? 0) + 1);
    this.#atHand = records;
  }

  /** Keeps `commit()` from passing the latest records, which still lack their results. */
  withhold(): void {
    this.#atHand = [];
  }

  /** Goes back to the first record that must be delivered again. */
  rewind(committed: number): void {
    const next = Math.max(this.mustRepeat ? 0 : this.finished, committed);
    if (next !== this.finished) this.passedFrom = this.finished = next;
    this.delivered = Math.min(this.delivered, next);
    this.#decided = Math.min(this.#decided, next);
    this.mustRepeat = false;
    this.refusal = undefined;
  }

  /** Returns the range of `records`. @throws LogError if this period has not reached them yet */
  spanOf(records: Processed): Span {
    const span = offsetsOf(records);
    if (span.next > Math.max(this.delivered, this.finished)) throw replaced();
    return span;
  }

  /** Records that the log has the results of all records before `next`. */
  appended(next: number): void {
    this.#appended = next;
    this.settled(next);
  }

  /** Records that the program has committed `next`, which settles the failed appends before it. */
  settled(next: number): void {
    if (next === this.givenUp) this.givenUp = undefined;
    this.#unsent = this.#unsent.filter((position) => position > next);
    this.#decide(next);
  }

  #decide(next: number): void {
    this.#decided = Math.max(this.#decided, next);
    if (next >= (this.refusal?.next ?? 0)) this.refusal = undefined;
  }

  /**
   * Records that an append was refused for good. A program that catches the error has decided about
   * a false condition, and about one record with bad results. Other records have done nothing
   * wrong, so they must not count as finished.
   */
  refused(records: unknown, cause: LogError): void {
    const offsets = [records].flat().map((record) => (record as LogRecord | undefined)?.offset);
    const last = offsets.reduce<number>((most, offset) => Math.max(most, offset ?? Infinity), -1);
    const next = last >= 0 && last < this.delivered ? last + 1 : this.delivered;
    if (next <= this.#decided) return;

    const covered = this.#atHand.filter(({ offset }) => offset >= this.#decided && offset < next);
    const hasBadResults = cause.code === "INVALID_ARGUMENT" || cause.code === "RECORD_TOO_LARGE";
    const isOwnFault = hasBadResults && offsets.length === 1 && covered.length <= 1;
    if (isOwnFault || cause.code === "EXPECTATION_FAILED") return this.#decide(next);
    if (next <= (this.refusal?.next ?? 0)) return;

    const error = copyError(cause, {
      message: `the records up to offset ${next - 1} have no results: ${cause.message}`,
      hint: "they come again; append their results in parts, or skip them with commit(records)",
      cause,
    });
    this.refusal = { next, error };
  }

  /** Refuses a commit by the program while other handlers may be at work on earlier records. */
  checkIsAlone(method: "append" | "commit"): void {
    if (!this.isConcurrent) return;
    throw invalid(
      `group.${method}() would also commit the records of other handlers`,
      "with concurrency, return the results from the handler, and let work commit",
    );
  }

  /** Refuses to commit past an append that has failed, because its results may be missing. */
  checkNoneIsMissing(next: number): void {
    const failed = this.unsettled ?? Infinity;
    if (next > failed) throw undecided(failed);
  }

  /**
   * Checks that an append does not overlap an earlier one. The leader recognizes a repeated append
   * by its position alone, so two appends with different positions must never cover the same
   * records. An append that would pass a failed one is refused, and then has to be settled too.
   */
  checkAppendable({ first, next }: Span): void {
    if (first < this.began) throw replaced();
    if (first < this.#appended) throw committedTwice(first);
    if (this.refusal !== undefined && first >= this.refusal.next) throw this.refusal.error;

    const failed = this.unsettled;
    if (failed === undefined) return;
    // The log has nothing of an unsent append, so its records may be divided in another way.
    if (this.givenUp === undefined ? first < failed : next === failed) return;

    if (next > failed && !this.#unsent.includes(next)) {
      this.#unsent = [...this.#unsent, next].sort((one, other) => one - other);
    }
    throw undecided(failed);
  }
}

/** Finds the lowest and highest offset, because the program may have sorted its array. */
export function offsetsOf(records: Processed): Span {
  const all: readonly LogRecord<unknown>[] = Array.isArray(records) ? records : [records];
  if (all.length === 0) throw noRecord("an empty array");

  let first = Infinity;
  let next = 0;
  for (const record of all) {
    if (!Number.isSafeInteger(record?.offset)) {
      throw noRecord(all === records ? `an array with ${kindOf(record)}` : kindOf(record));
    }
    first = Math.min(first, record.offset);
    next = Math.max(next, record.offset + 1);
  }
  return { first, next };
}

export function replaced(): LogError {
  return new LogError("PRODUCER_FENCED", "this member is not the active one, or not any more", {
    hint: "records that are not committed come again, at the member that is active",
  });
}

function noRecord(what: string): LogError {
  return invalid(
    `the value to commit is ${what}, not a record`,
    "give the record or the array that the loop received: append(inputs, { commit: records })",
  );
}

function undecided(givenUp: number): LogError {
  return new LogError("ABORTED", `the append that commits offset ${givenUp - 1} has failed`, {
    hint: "repeat it, or let the loop go on: the records that are not committed come again",
  });
}

function committedTwice(offset: number): LogError {
  return new LogError("INVALID_ARGUMENT", `an append has already committed offset ${offset}`, {
    hint: "put all results of a record into one append",
  });
}
