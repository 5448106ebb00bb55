// This file tracks the record offsets of the log entries that the web page draws.
import type { BatchRun } from "../common/scene/scene.ts";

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
 * Merges two lists of {@link BatchRun}s. Where they overlap, `newest` replaces `known`. If there is
 * a gap between the two lists, or their offsets do not match, only `newest` is returned, because
 * the log may have changed in between.
 */
export function withNewest(
  known: readonly BatchRun[] = [],
  newest: readonly BatchRun[],
): readonly BatchRun[] {
  const [first, ...rest] = newest;
  if (first === undefined) return known;
  const before = batchAt(known, first.firstIndex - 1);
  const kept = known.filter(({ firstIndex }) => firstIndex < first.firstIndex);
  const last = kept.pop();
  if (!last || !before || before.offset + before.records !== first.baseOffset) return newest;
  const joined =
    last.recordCount === first.recordCount
      ? [{ ...last, lastIndex: first.lastIndex }]
      : [{ ...last, lastIndex: first.firstIndex - 1 }, first];
  return [...kept, ...joined, ...rest].slice(-RUNS_MAX);
}
