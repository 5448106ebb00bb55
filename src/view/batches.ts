// This file tracks the record offsets of the log entries that the web page draws.
import type { BatchRun, NodePicture } from "../common/scene/scene.ts";

/**
 * The most runs to remember. A run is a sequence of entries with equal record counts. This limit is
 * enough, because the page never draws this many entries.
 */
const RUNS_MAX = 100;

/** Returns the first offset and the number of records of an entry, if they are known. */
export function batchAt(
  runs: readonly BatchRun[] | undefined,
  index: number,
): { readonly offset: number; readonly records: number } | undefined {
  const run = runs?.findLast(({ firstIndex }) => firstIndex <= index);
  if (run === undefined || index > run.lastIndex) return undefined;
  const { firstIndex, baseOffset, recordCount: records } = run;
  return { offset: baseOffset + (index - firstIndex) * records, records };
}

/**
 * Merges two lists of {@link BatchRun}s. From its first entry on, `newest` replaces `known`. The
 * known entries from `staleIndex` on are dropped, because the log has replaced them.
 */
export function withNewest(
  known: readonly BatchRun[] = [],
  newest: readonly BatchRun[],
  staleIndex = Infinity,
): readonly BatchRun[] {
  const [first, ...rest] = newest;
  const end = Math.min(staleIndex, first?.firstIndex ?? Infinity);
  const kept = known
    .filter(({ firstIndex }) => firstIndex < end)
    .map((run) => (run.lastIndex < end ? run : { ...run, lastIndex: end - 1 }));
  const last = kept.at(-1);
  if (first === undefined) return kept;
  if (last?.lastIndex !== first.firstIndex - 1) return [...kept, ...newest].slice(-RUNS_MAX);

  const nextOffset = last.baseOffset + (first.firstIndex - last.firstIndex) * last.recordCount;
  if (nextOffset !== first.baseOffset) return newest;
  const joined =
    last.recordCount === first.recordCount
      ? [{ ...last, lastIndex: first.lastIndex }]
      : [last, first];
  return [...kept.slice(0, -1), ...joined, ...rest].slice(-RUNS_MAX);
}

/** Returns the first index at which two lists of terms name different terms, or Infinity. */
export function firstDifference(before: Terms = [], now: Terms = []): number {
  const termAt = (terms: Terms, index: number): number | undefined =>
    terms.findLast(([first]) => first <= index)?.[1];
  const differing = [...before, ...now].flatMap(([index]) => {
    const [old, current] = [termAt(before, index), termAt(now, index)];
    return old === undefined || current === undefined || old === current ? [] : [index];
  });
  return Math.min(...differing);
}

type Terms = NodePicture["terms"];
