import { shown } from "../lab.ts";

/** The numbers from `first` to `last`. */
export function range(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}

/** Every way to take one value of each list. */
export function combinations<Values extends unknown[]>(
  ...lists: { readonly [At in keyof Values]: readonly Values[At][] }
): Values[] {
  let all: unknown[][] = [[]];
  for (const list of lists) all = all.flatMap((some) => list.map((value) => [...some, value]));
  return all as Values[];
}

/** Every list of these values with at most `length` elements. */
export function listsOf<Value>(values: readonly Value[], length: number): Value[][] {
  return range(0, length).flatMap((count) =>
    combinations<Value[]>(...range(1, count).map(() => values)),
  );
}

/** Those of them that never decrease. */
export function sortedListsOf(values: readonly number[], length: number): number[][] {
  return listsOf(values, length).filter((list) =>
    list.every((value, at) => value >= (list[at - 1] ?? value)),
  );
}

interface Log {
  readonly lastIndex: number;
  termAt(index: number): number | undefined;
}

/** A log whose entries, from index 1 on, have these terms. */
export function logOf(terms: readonly number[]): Log {
  return { lastIndex: terms.length, termAt: (index) => (index === 0 ? 0 : terms[index - 1]) };
}

/** What a contract shows of a node's log. */
export function copyLog(log: Log): Log {
  return { lastIndex: log.lastIndex, termAt: (index) => log.termAt(index) };
}

const SHOWN_ENTRIES = 12;

/** The terms of the last entries. */
export function showLog(log: Log): string {
  const indexes = range(Math.max(1, log.lastIndex - SHOWN_ENTRIES + 1), log.lastIndex);
  const held = indexes.filter((index) => log.termAt(index) !== undefined);
  if (held.length === 0) return "<empty log>";
  const terms = shown(held.map((index) => log.termAt(index)));
  return `<log whose entries ${held[0]} to ${log.lastIndex} have the terms ${terms}>`;
}
