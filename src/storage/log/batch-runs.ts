import type { LogIndex } from "../../common/brand.ts";
import type { BatchRun } from "../../common/scene/scene.ts";
import type { Segment } from "./log-contents.ts";

/** The most entries that the web page has room to draw. */
const ENTRIES_MAX = 48;

/**
 * Returns the record offsets of the newest entries, starting no earlier than index `from`, for
 * display on the web page. It leaves out sealed segments, because their offsets would have to be
 * read from disk.
 */
export function newestBatches(segments: readonly Segment[], from: number): readonly BatchRun[] {
  const first = Math.max(from, (segments.at(-1)?.lastIndex ?? 0) - ENTRIES_MAX + 1);
  const runs: BatchRun[] = [];
  for (const segment of segments.slice(-ENTRIES_MAX)) {
    if (segment.sealed) continue;
    for (let index = Math.max(first, segment.firstIndex); index <= segment.lastIndex; index++) {
      const { offset, recordCount } = segment.indexEntries.indexEntry(index as LogIndex);
      const last = runs.at(-1);
      if (last?.recordCount === recordCount && last.lastIndex === index - 1) {
        runs[runs.length - 1] = { ...last, lastIndex: index };
      } else runs.push({ firstIndex: index, lastIndex: index, baseOffset: offset, recordCount });
    }
  }
  return runs;
}
