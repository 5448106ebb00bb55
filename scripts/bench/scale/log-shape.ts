/** The kinds of entries in a grown log. */
export type LogShape = "batches" | "mixed";

/** One entry of a grown log, and the pause of the clock before it. */
export interface ShapedEntry {
  readonly records: number;
  readonly pauseMs: number;
}

/** The number of records in an atomic batch of the load `batches` and of the benchmark `tail`. */
const BATCH_RECORDS = 1000;

function* batches(): Generator<ShapedEntry, never> {
  for (;;) yield { records: BATCH_RECORDS, pauseMs: 1 };
}

/**
 * Yields long runs of single records, then batches of every size, then a pause. Offsets and times
 * grow unevenly, so that interpolation does not find an index entry.
 */
function* mixed(random: () => number): Generator<ShapedEntry, never> {
  for (;;) {
    const run = 1 + Math.floor(random() ** 3 * 100_000);
    const single = random() < 0.5;
    const pauseMs = random() < 0.5 ? Math.floor(random() * 3_600_000) : 0;
    yield { records: 1, pauseMs };
    for (let at = 1; at < run; at++) {
      yield {
        records: single ? 1 : 1 + Math.floor(random() ** 4 * BATCH_RECORDS),
        pauseMs: random() < 0.1 ? 1 : 0,
      };
    }
  }
}

/** Returns an endless sequence of entries. `random` returns numbers between 0 and 1. */
export function shapedEntries(shape: LogShape, random: () => number): Iterator<ShapedEntry, never> {
  return shape === "batches" ? batches() : mixed(random);
}
