import { NO_TIME, type TimedOffset } from "./times.ts";

/** A time index has at most this many offset ranges. Beyond that, adjacent ranges are merged. */
export const MAX_TIME_RANGES = 512;
const FIRST_RANGE_BYTES = 1 << 20;

/**
 * The timestamps from one read of a log. `peaks` lists each record whose timestamp is higher than
 * all earlier ones in this read. `next` is the offset at which the next read begins.
 */
export interface TimesRead {
  readonly peaks: readonly TimedOffset[];
  readonly next: number;
  readonly bytes: number;
}

/** The committed records of a log. The log's start and end offsets may advance during a search. */
export interface TimedLog {
  readonly start: number;
  readonly end: number;
  read(from: number): Promise<TimesRead>;
}

/** No record from `from` up to, but not including, `to` has a time above `highest`. */
interface Range {
  readonly from: number;
  readonly to: number;
  readonly highest: number;
  readonly bytes: number;
}

/**
 * Finds records by timestamp in a log whose timestamps are not sorted. It remembers the highest
 * timestamp in each range of offsets that a search has read, so that later searches skip most
 * ranges. Compaction and retention only remove records, so that timestamp remains an upper bound.
 */
export class TimeIndex {
  /** The ranges are sorted by offset, and cover a prefix of the log without gaps. */
  #ranges: Range[] = [];
  #rangeBytes = FIRST_RANGE_BYTES;

  get size(): number {
    return this.#ranges.length;
  }

  /** Returns the first record whose time is at least `time`. */
  async firstAt(log: TimedLog, time: number): Promise<TimedOffset | undefined> {
    const { start, end } = log;
    if (start < (this.#ranges[0]?.from ?? 0)) this.#ranges = [];
    for (let from = this.#skip(start, time); from < end;) {
      const read = await log.read(from);
      this.#note(log, from, read);
      const found = read.peaks.find(({ timestamp }) => timestamp >= time);
      if (found !== undefined) return found;
      from = this.#skip(Math.max(read.next, log.start), time);
    }
    return undefined;
  }

  /** Returns the first of the records with the highest time. */
  async highest(log: TimedLog): Promise<TimedOffset | undefined> {
    await this.firstAt(log, Infinity);
    let time = NO_TIME;
    // A range's `highest` is only an upper bound, because the record with that time may have been
    // deleted. So the records are read again, beginning with the range that has the highest bound.
    for (const range of this.#ranges.toSorted((one, other) => other.highest - one.highest)) {
      for (let from = Math.max(range.from, log.start); from < range.to && time < range.highest;) {
        const { peaks, next } = await log.read(from);
        time = Math.max(time, peaks.at(-1)?.timestamp ?? NO_TIME);
        from = next;
      }
    }
    return time === NO_TIME ? undefined : this.firstAt(log, time);
  }

  /** Returns the first offset at or after `offset` whose record may have a timestamp >= `time`. */
  #skip(offset: number, time: number): number {
    let next = offset;
    for (const { from, to, highest } of this.#ranges) {
      if (from <= next && next < to && highest < time) next = to;
    }
    return next;
  }

  #note(log: TimedLog, from: number, { peaks, next, bytes }: TimesRead): void {
    const ranges = this.#ranges;
    while ((ranges[0]?.to ?? Infinity) <= log.start) ranges.shift();
    const last = ranges.at(-1);
    const known = last?.to ?? log.start;
    if (from > known || next <= known) return;
    const added = { from: known, to: next, highest: peaks.at(-1)?.timestamp ?? NO_TIME, bytes };
    if (last === undefined || last.bytes >= this.#rangeBytes) ranges.push(added);
    else ranges[ranges.length - 1] = joined(last, added);
    if (ranges.length <= MAX_TIME_RANGES) return;
    this.#ranges = ranges.flatMap((range, at) =>
      at % 2 === 0 ? joined(range, ranges[at + 1]) : [],
    );
    this.#rangeBytes *= 2;
  }
}

function joined(first: Range, second: Range | undefined): Range {
  if (second === undefined) return first;
  const highest = Math.max(first.highest, second.highest);
  return { from: first.from, to: second.to, highest, bytes: first.bytes + second.bytes };
}
