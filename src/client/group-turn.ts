import { LogError } from "../common/errors.ts";
import type { Scope } from "../common/scope.ts";
import { invalid, kindOf } from "./append-arguments.ts";
import type { LogRecord } from "./record.ts";
import type { TailIterator } from "./tail.ts";

/** What a loop has got: a record, or an array of `batches()` or a part of it. */
export type Processed<V = unknown> = LogRecord<V> | readonly LogRecord<V>[];

/** The way through the log while no other member is active. */
export interface Turn<V> {
  readonly generation: number;
  readonly tail: TailIterator<V>;
  /** Ends with the turn, and all that waits for its commits. */
  readonly scope: Scope;
  /** Records before this offset are of an earlier turn. */
  readonly began: number;
  /** Offset after the last record that the program has got. */
  delivered: number;
  /** All records before this offset are finished by the loop, or left out. */
  finished: number;
  /** The position that the last append committed. */
  appended: number;
  /** The position of an append that was given up. Nothing may be committed past it. */
  givenUp?: number | undefined;
}

/** The offset of the first of some records, and the one after the last. */
export interface Span {
  readonly first: number;
  readonly next: number;
}

/** Notes that the program gets `records`: it has finished all earlier ones. Returns their end. */
export function deliver(turn: Turn<unknown>, records: Processed): number {
  const { first, next } = offsetsOf(records);
  turn.finished = first;
  turn.delivered = next;
  return next;
}

/** Notes that the log has the results up to `next`. */
export function appended(turn: Turn<unknown>, next: number): void {
  turn.appended = next;
  if (next === turn.givenUp) turn.givenUp = undefined;
}

/** Offset after all that the program has got, or that was left out. */
export function reached({ delivered, finished }: Turn<unknown>): number {
  return Math.max(delivered, finished);
}

/** @throws LogError unless the loop of this turn has come as far as the records */
export function spanOf(records: Processed, turn: Turn<unknown>): Span {
  const span = offsetsOf(records);
  if (span.next > reached(turn)) throw replaced();
  return span;
}

/** The program may have sorted its array. */
function offsetsOf(records: Processed): Span {
  const all: readonly LogRecord<unknown>[] = Array.isArray(records) ? records : [records];
  if (all.length === 0) throw noRecord("an empty array");
  let first = Infinity;
  let next = 0;
  for (const record of all) {
    if (!Number.isSafeInteger(record?.offset))
      throw noRecord(all === records ? `an array with ${kindOf(record)}` : kindOf(record));
    first = Math.min(first, record.offset);
    next = Math.max(next, record.offset + 1);
  }
  return { first, next };
}

/** A later position would hide that the results of earlier records may be missing. */
export function checkNoneIsMissing({ givenUp = Infinity }: Turn<unknown>, next: number): void {
  if (next > givenUp) throw undecided(givenUp);
}

/**
 * The log recognises a repeated append by its position alone. So an append must not have results
 * that another one with another position has, or may have.
 */
export function checkAppendable(turn: Turn<unknown>, { first, next }: Span): void {
  if (first < turn.began) throw replaced();
  if (first < turn.appended) throw committedTwice(first);
  if (next !== (turn.givenUp ?? next)) throw undecided(turn.givenUp ?? next);
}

export function replaced(): LogError {
  return new LogError("PRODUCER_FENCED", "this member is not the active one, or not any more", {
    hint: "records that are not committed come again, at the member that is active",
  });
}

function noRecord(what: string): LogError {
  return invalid(
    `what is to be committed is ${what}, which is no record`,
    "give the record or the array that the loop has got: append(inputs, { commit: records })",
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
