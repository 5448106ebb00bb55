import {
  type KeyFile,
  KeyFileEncoder,
  type KeyRange,
  PAGE_PAIRS,
  type PairCursor,
} from "./key-file.ts";
import { comparePairs, PAIR_BYTES, pairOffset } from "./key-pairs.ts";

/** No merge makes a larger file than these 340 MB, so that it needs little time and space. */
const MAX_MERGED_PAIRS = 1 << 24;
const MAX_MERGED_FILES = 16;
/** A file is merged with its successors when they are this many times as large. */
const GROWTH = 3;

/**
 * Chooses neighbouring files to merge, or none. Each merge makes a file four times as large, so a
 * pair is written a few times, and a search looks into a few files.
 */
export function filesToMerge(
  files: readonly KeyFile[],
  logStartOffset: number,
): readonly KeyFile[] {
  const weightOf = ({ pairs }: KeyFile) => pairs + PAGE_PAIRS;
  for (const [at, first] of files.entries()) {
    const chosen: KeyFile[] = [];
    let weight = 0;
    for (const file of files.slice(at, at + MAX_MERGED_FILES)) {
      if (file.hashId !== first.hashId || weight + weightOf(file) > MAX_MERGED_PAIRS) break;
      chosen.push(file);
      weight += weightOf(file);
    }
    if (weight >= (GROWTH + 1) * weightOf(first)) return chosen;
  }

  // Writing a file again drops the pairs of deleted records.
  return files.slice(0, 1).filter(({ from, end }) => logStartOffset - from > end - logStartOffset);
}

/** Yields the bytes of a key file with these sorted pairs. */
export function* encodePairs(range: KeyRange, pairs: DataView): Generator<Uint8Array> {
  const encoder = new KeyFileEncoder(range);
  for (let at = 0; at < pairs.byteLength; at += PAIR_BYTES) {
    const chunk = encoder.add(pairs, at);
    if (chunk !== undefined) yield chunk;
  }
  yield* encoder.finish();
}

/**
 * Yields the bytes of a key file with those pairs of the inputs that lie in `range`.
 * @param inputs the cursors of files with the same hash function, in the order of their offsets
 */
export async function* mergePairs(
  range: KeyRange,
  inputs: readonly PairCursor[],
): AsyncGenerator<Uint8Array> {
  const encoder = new KeyFileEncoder(range);
  const open: PairCursor[] = [];
  for (const cursor of inputs) if (await cursor.load()) open.push(cursor);

  const chunks: Uint8Array[] = [];
  while (open.length > 0) {
    const spent = mergeLoaded(range, open, encoder, chunks);
    yield* chunks.splice(0);
    if (!(await spent.load())) open.splice(open.indexOf(spent), 1);
  }

  yield* encoder.finish();
}

/** Merges until a chunk's worth of one cursor is used up, and returns that cursor. */
function mergeLoaded(
  { from, end }: KeyRange,
  cursors: readonly PairCursor[],
  encoder: KeyFileEncoder,
  chunks: Uint8Array[],
): PairCursor {
  for (;;) {
    let least = cursors[0] as PairCursor;
    // Of equal hashes the earlier file's comes first, which keeps the offsets in order.
    for (let at = 1; at < cursors.length; at++) {
      const cursor = cursors[at] as PairCursor;
      if (comparePairs(cursor.view, cursor.at, least.view, least.at) < 0) least = cursor;
    }

    const offset = pairOffset(least.view, least.at);
    const chunk = offset >= from && offset < end ? encoder.add(least.view, least.at) : undefined;
    if (chunk !== undefined) chunks.push(chunk);
    if (!least.advance()) return least;
  }
}
