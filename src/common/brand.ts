import { assert } from "./assert.ts";

declare const brand: unique symbol;

/** A number or a string that the compiler does not accept in place of another kind. */
export type Brand<T, Name extends string> = T & { readonly [brand]: Name };

/** Raft's term: 0 before the first election. */
export type Term = Brand<number, "Term">;
/** Position of an entry in the Raft log: 1, 2, 3 …; 0 means "before the first entry". */
export type LogIndex = Brand<number, "LogIndex">;
/** The position of a record, as users see it: 0, 1, 2 …, without gaps. It is not an index. */
export type Offset = Brand<number, "Offset">;
/** Name of a node as in the configuration: `n1`. */
export type NodeId = string;

export function Term(value: number): Term {
  assert(Number.isSafeInteger(value) && value >= 0, "a term is a safe, non-negative integer");
  return value as Term;
}

export function LogIndex(value: number): LogIndex {
  assert(Number.isSafeInteger(value) && value >= 0, "an index is a safe, non-negative integer");
  return value as LogIndex;
}

export function Offset(value: number): Offset {
  assert(Number.isSafeInteger(value) && value >= 0, "an offset is a safe, non-negative integer");
  return value as Offset;
}
