import type { LogIndex } from "../../common/brand.ts";
import type { BatchRun } from "../../common/scene.ts";
import type { Segment } from "./log-contents.ts";

/** The page has no room for more entries. */
const ENTRIES_MAX = 48;

/**
 * Returns the offsets of the newest entries from `from` on, for the page. It reads no file, so it
 * leaves out the entries of sealed segments.
 */
export function newestBatches(segments: readonly Segment[], from: number): readonly BatchRun[] {
  const first = Math.max(from, (segments.at(-1)?.lastIndex ?? 0) - ENTRIES_MAX + 1);
  const runs: BatchRun[] = [];
  for (const segment of segments.slice(-ENTRIES_MAX)) {
    if (segment.sealed) continue;
    for (let index = Math.max(first, segment.firstIndex); index <= segment.lastIndex; index++) {
      const { offset, recordCount } = segment.indexEntries.indexEntry(index as LogIndex);
      const last = runs.at(-1);
      if (last?.recordCount === recordCount && last.lastIndex === index - 1)
        runs[runs.length - 1] = { ...last, lastIndex: index };
      else runs.push({ firstIndex: index, lastIndex: index, baseOffset: offset, recordCount });
    }
  }
  return runs;
}
