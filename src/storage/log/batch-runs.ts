import type { LogIndex } from "../../common/brand.ts";
import type { BatchRun } from "../../common/scene/scene.ts";
import type { IndexEntry } from "./index-entry.ts";
import type { IndexEntryPages } from "./index-pages.ts";
import type { Segment } from "./log-contents.ts";
import type { SealedSegment } from "./sealed-segment.ts";

/** The most entries that the web page has room to draw. */
const ENTRIES_MAX = 100;

/** Finds the record offsets of the newest entries, for display on the web page. */
export class NewestBatches {
  readonly #pages: IndexEntryPages;
  /** The last index entries of sealed segments. A list is empty until it has been read. */
  #sealed = new Map<SealedSegment, readonly IndexEntry[]>();

  constructor(pages: IndexEntryPages) {
    this.#pages = pages;
  }

  /**
   * Returns runs without a gap, which start no earlier than index `from`. It never waits for the
   * disk, so the entries of a sealed segment are missing until a later call.
   */
  of(segments: readonly Segment[], from: number): readonly BatchRun[] {
    const first = Math.max(from, (segments.at(-1)?.lastIndex ?? 0) - ENTRIES_MAX + 1);
    const wanted = segments.slice(-ENTRIES_MAX).filter(({ lastIndex }) => lastIndex >= first);
    this.#sealed = new Map([...this.#sealed].filter(([segment]) => wanted.includes(segment)));

    let runs: BatchRun[] = [];
    for (const segment of wanted) {
      const entries = segment.sealed
        ? this.#entriesOfSealed(segment, first)
        : indexesOf(segment, first).map((index) => segment.indexEntries.indexEntry(index));
      if (segment.sealed && entries.length === 0) runs = [];

      for (const { index, offset, recordCount } of entries) {
        const last = runs.at(-1);
        if (last?.recordCount === recordCount) {
          runs[runs.length - 1] = { ...last, lastIndex: index };
        } else runs.push({ firstIndex: index, lastIndex: index, baseOffset: offset, recordCount });
      }
    }
    return runs;
  }

  #entriesOfSealed(segment: SealedSegment, first: number): readonly IndexEntry[] {
    const known = this.#sealed.get(segment);
    if (known !== undefined) return known.filter(({ index }) => index >= first);

    this.#sealed.set(segment, []);
    const reads = indexesOf(segment, first).map((index) => this.#pages.indexEntry(segment, index));
    // A failure costs the page only some labels. Readers and the scrubber report a bad file.
    Promise.all(reads).then(
      (entries) => this.#sealed.set(segment, entries),
      () => undefined,
    );
    return [];
  }
}

function indexesOf({ firstIndex, lastIndex }: Segment, from: number): readonly LogIndex[] {
  const first = Math.max(from, firstIndex);
  return Array.from({ length: lastIndex - first + 1 }, (_, at) => (first + at) as LogIndex);
}
