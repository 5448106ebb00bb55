import type { ClientContext } from "../connection/calls.ts";
import type { LogRecord } from "../record.ts";
import type { TailOptions } from "./read-options.ts";
import { TailIterator } from "./tail.ts";

/** Each further tail begins this many times as far back. */
const WIDENING = 4;

/**
 * Returns the newest `count` records before the offset `before`, newest first, of a log whose trims
 * or compactions are faster than a search with several requests. All records come from one tail.
 * Its node fixes the end when the tail begins, and makes compactions wait for it.
 * @param end an earlier end of the log
 */
export async function newestInOneTail(
  context: ClientContext,
  { before, end }: { readonly before: number; readonly end: number },
  count: number,
  options: Pick<TailOptions, "consistency" | "session" | "signal">,
): Promise<LogRecord[]> {
  for (let width = count; ; width *= WIDENING) {
    const offset = Math.max(0, end - width);
    let records: LogRecord[] = [];
    let isBroken = false;
    const tail = new TailIterator<Uint8Array>(context, {
      ...options,
      from: { offset },
      to: "end",
      onTrimmed: "skip-to-start",
      onSkipped: () => (isBroken = records.length > 0),
    });

    for await (const batch of tail.batches()) {
      if (isBroken) break;
      records = records.concat(batch.filter((record) => record.offset < before)).slice(-count);
    }

    const hasAll = records.length === count || offset === 0 || tail.skipped > 0;
    if (hasAll && !isBroken) return records.toReversed();
  }
}
