import type { BalsaLog, LogRecord, TailOptions } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";
import { lastOffsets, type ReadFrom, type ReadUntil } from "../../wire/read-from.ts";
import { say } from "../output/terminal.ts";

/** The flags of `balsa tail` that select its records. */
interface Selection extends Pick<TailOptions, "keyPrefix" | "onTrimmed"> {
  readonly key?: string | undefined;
  readonly last?: number | undefined;
  readonly count?: number | undefined;
  readonly exitAtEnd?: boolean | undefined;
  readonly fromNode?: string | undefined;
}

type Consistency = TailOptions["consistency"];
type To = number | { readonly timestamp: number };

/** Without flags, a tail begins with this many records. */
const DEFAULT_RECORDS = 10;
/** The most records that are held while the beginning of `--last` is searched. */
const PAGE_RECORDS = 1000;

/** The records that a tail prints first, and where it goes on after them. */
interface Beginning {
  readonly first: readonly LogRecord[];
  readonly from: ReadFrom | number;
}

/** Yields the wanted records as they arrive. */
export async function* tailedRecords(
  log: BalsaLog,
  start: ReadFrom | "default",
  until: ReadUntil | undefined,
  selection: Selection,
): AsyncGenerator<readonly LogRecord[]> {
  let left = selection.count ?? Number.POSITIVE_INFINITY;
  const reported =
    typeof start === "object" && "offset" in start ? reportIfBeyond(log, start.offset) : undefined;

  for await (const batch of batchesOf(log, start, until, selection)) {
    yield left < batch.length ? batch.slice(0, left) : batch;
    left -= batch.length;
    if (left <= 0) return;
  }
  await reported;
}

async function* batchesOf(
  log: BalsaLog,
  start: ReadFrom | "default",
  until: ReadUntil | undefined,
  { exitAtEnd, fromNode, key, keyPrefix, last, onTrimmed }: Selection,
): AsyncGenerator<readonly LogRecord[]> {
  const consistency = fromNode === undefined ? "linearizable" : "local";
  const to = until !== undefined && "offset" in until ? until.offset : until;
  const keys = { ...(key !== undefined && { key }), keyPrefix };
  const options = { consistency, ...keys, onSkipped: reportSkipped, onTrimmed } as const;

  if (start !== "default" && (last === undefined || key !== undefined)) {
    const from = last === undefined ? start : { lastOfKey: last };
    const end = async () => (to === undefined ? "end" : presentEnd(log, to, consistency));
    return yield* log.tail({ ...options, from, to: exitAtEnd ? await end() : to }).batches();
  }

  // `--last` counts back from `to`, but the default is the end of the log, whatever `to` says.
  const before = await presentEnd(log, start === "default" ? undefined : to, consistency);
  const finding = newest(log, last ?? DEFAULT_RECORDS, before, consistency);
  const { first, from } = await (start === "default" ? finding.catch(despiteCorruption) : finding);
  const end = to === undefined ? before : await presentEnd(log, to, consistency);
  yield first.filter(({ offset }) => offset < end);
  yield* log.tail({ ...options, from, to: exitAtEnd ? end : to }).batches();
}

/**
 * Finds the beginning of the newest `count` records. The tail does not read the oldest of them
 * again, because retention could delete them first.
 */
async function newest(
  log: BalsaLog,
  count: number,
  end: number,
  consistency: Consistency,
): Promise<Beginning> {
  let page: readonly LogRecord[] = [];
  for (let left = count; left > 0; left -= PAGE_RECORDS) {
    const before = page.at(-1)?.offset ?? end;
    const size = Math.min(left, PAGE_RECORDS);
    const older = await log.read(before, size, { backward: true, consistency });
    if (older.length > 0) page = older;
    if (older.length < size) break;
  }

  const [latest] = page;
  return { first: page.toReversed(), from: latest === undefined ? "start" : latest.offset + 1 };
}

/** A read fails as a whole, but a tail still delivers the records before a corrupt one. */
function despiteCorruption(thrown: unknown): Beginning {
  if (LogError.from(thrown).code !== "CORRUPT") throw thrown;
  return { first: [], from: lastOffsets(DEFAULT_RECORDS) };
}

/** Returns `to`, or the present end of the log if that comes first. */
async function presentEnd(
  log: BalsaLog,
  to: To | undefined,
  consistency: Consistency,
): Promise<number> {
  // This tail yields no record. It only looks up the offset of the log's end, or of the time `to`.
  const empty = log.tail({ from: typeof to === "object" ? to : "end", to: 0, consistency });
  await empty[Symbol.asyncIterator]().next();
  return Math.min(empty.position ?? 0, typeof to === "number" ? to : Number.POSITIVE_INFINITY);
}

export function reportSkipped(offsets: number): void {
  say(`skipped ${offsets} offsets: deleted before they were read`);
}

/** Explains why nothing is printed when the log ends before the wanted offset. */
async function reportIfBeyond(log: BalsaLog, offset: number): Promise<void> {
  try {
    const { highWatermark } = await log.offsets();
    if (offset > highWatermark) {
      say(`offset ${offset} is beyond the end: the next record gets offset ${highWatermark}`);
    }
  } catch {
    // The tail itself reports problems with the cluster.
  }
}
