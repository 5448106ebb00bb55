import { LogError } from "../../common/errors.ts";
import type { LogRecord } from "../record.ts";

/** Returns the first `count` records from the offset `from` on that lie before the offset `to`. */
type ReadRange = (from: number, to: number, count: number) => Promise<LogRecord[]>;

/**
 * Returns the newest `count` records between the offsets `start` and `end`, newest first.
 *
 * A node reads only forwards, and compaction leaves gaps, so the page's first offset is unknown.
 * The search reads windows that end where the page has got to. It takes a window's records if they
 * all fit. It doubles the width until a window has too many records, and then halves the distance
 * to that window. No read asks for more than one record beyond a page.
 */
export async function newestRecords(
  bounds: { readonly start: number; readonly end: number },
  count: number,
  read: ReadRange,
): Promise<LogRecord[]> {
  let { start, end } = bounds;
  let page: LogRecord[] = [];
  let width = count;
  /** The page begins after this offset, unless a compaction removes records meanwhile. */
  let tooOld = Infinity;

  while (page.length < count && end > start) {
    const missing = count - page.length;
    if (tooOld < end) width = Math.ceil((end - tooOld) / 2);
    const from = Math.max(start, end - Math.max(width, missing));

    const found = await read(from, end, missing + 1).catch((thrown) => newStart(thrown, from));
    if (typeof found === "number") start = found;
    else if (found.length > missing) tooOld = (found[0] as LogRecord).offset;
    else {
      page = page.concat(found.toReversed());
      end = from;
      width *= 2;
    }
  }
  return page;
}

/** Returns where the log starts, if a read from `from` has failed because the start has moved. */
export function newStart(thrown: unknown, from: number): number {
  const { code, logStartOffset = 0 } = LogError.from(thrown);
  if (code !== "OFFSET_TRIMMED" || logStartOffset <= from) throw thrown;
  return logStartOffset;
}
