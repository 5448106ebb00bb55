import type { NodeId } from "../../common/brand.ts";
import type {
  AppendOperation,
  ReadLog,
  ReadOperation,
  RunRecord,
} from "../observations/history.ts";

/** Instead of the number of a value or an append, where no client appended the value. */
export const NOBODY = -1;

/** A log whose offsets jump further is wrong anyway, and is not laid out in full. */
const MAX_GAP = 1024;

/** The longest of the nodes' logs, by offset. The other logs are compared with it. */
export class FinalLog {
  readonly nodeId: NodeId;
  /** Offset of the first record, or the log start where that record may be compacted. */
  readonly start: number;
  /** Offset after the last one. */
  readonly end: number;
  /** Offsets below it may have holes. */
  readonly compactedTo: number;
  /** By `offset - start`; undefined in gaps. */
  readonly values: readonly (string | undefined)[];
  /** Numbers of the values among all appended ones, or NOBODY; by `offset - start`. */
  readonly numbers: Int32Array;
  /** 1 where a batch begins; by `offset - start`, one more for the end. */
  readonly begins: Uint8Array;
  readonly #appended: AppendedValues;

  constructor(
    { nodeId, entries, snapshotEnd = 0, compactedTo = 0 }: ReadLog,
    appends: readonly AppendOperation[],
    appended: AppendedValues,
  ) {
    this.nodeId = nodeId;
    this.#appended = appended;
    const first = entries[0]?.baseOffset ?? snapshotEnd;
    this.start = compactedTo > 0 ? Math.min(first, snapshotEnd) : first;
    this.compactedTo = compactedTo;
    let records = Math.max(0, compactedTo - this.start);
    for (const entry of entries) records += entry.values.length;
    const limit = records + MAX_GAP;
    const values: (string | undefined)[] = [];
    this.begins = new Uint8Array(limit + 1);
    for (const entry of entries) {
      const at = entry.baseOffset - this.start;
      if (at < 0 || at + entry.values.length > limit) continue;
      while (values.length < at) values.push(undefined);
      for (let i = 0; i < entry.values.length; i++) values[at + i] = entry.values[i];
      this.begins[at] = 1;
    }
    while (values.length < compactedTo - this.start) values.push(undefined);
    this.begins[values.length] = 1;
    this.values = values;
    this.end = this.start + values.length;
    this.numbers = new Int32Array(values.length).fill(NOBODY);
    this.#placeAcknowledged(appends);
    for (let at = 0; at < values.length; at++) {
      const value = values[at];
      if (value !== undefined && this.numbers[at] === NOBODY)
        this.numbers[at] = appended.numberOf(value) ?? NOBODY;
    }
  }

  valueAt(offset: number): string | undefined {
    return this.values[offset - this.start];
  }

  /** Whether there is a gap that compaction may have made. */
  isHole(offset: number): boolean {
    const at = offset - this.start;
    return offset < this.compactedTo && at >= 0 && this.values[at] === undefined;
  }

  /** Position in `record.appends` of the append of this record, or NOBODY. */
  appendAt(offset: number): number {
    const number = this.numbers[offset - this.start] ?? NOBODY;
    return number === NOBODY ? NOBODY : (this.#appended.appendOf[number] ?? NOBODY);
  }

  /** Most values are at their acknowledged offset: to compare is cheaper than to look them up. */
  #placeAcknowledged(appends: readonly AppendOperation[]): void {
    for (let position = 0; position < appends.length; position++) {
      const append = appends[position];
      if (append?.outcome !== "acknowledged" || append.offset === undefined) continue;
      const first = this.#appended.firstOf[position] ?? 0;
      for (let i = 0; i < append.values.length; i++)
        if (this.valueAt(append.offset + i) === append.values[i])
          this.numbers[append.offset + i - this.start] = first + i;
    }
  }

  /** The offset of each append's batch by position in `record.appends`; NaN if it is missing. */
  offsets(appends: readonly AppendOperation[]): Float64Array {
    const found = new Float64Array(appends.length).fill(Number.NaN);
    for (let at = this.numbers.length - 1; at >= 0; at--) {
      const number = this.numbers[at] ?? NOBODY;
      if (number === NOBODY) continue;
      const append = this.#appended.appendOf[number] ?? NOBODY;
      found[append] = this.start + at - (number - (this.#appended.firstOf[append] ?? 0));
    }
    return found;
  }
}

const known = new WeakMap<RunRecord, FinalLog>();

/** Absent if no log was read. It is built once for each record. */
export function finalLog(record: RunRecord): FinalLog | undefined {
  const built = known.get(record);
  if (built !== undefined) return built;
  let longest: ReadLog | undefined;
  for (const log of record.logs)
    if (longest === undefined || isFurther(log, longest)) longest = log;
  if (longest === undefined) return undefined;
  const log = new FinalLog(longest, record.appends, appendedValues(record));
  known.set(record, log);
  return log;
}

/** Why operations cannot be compared with the log. */
export function withoutFinalLog(record: RunRecord): readonly string[] {
  const { repeated } = appendedValues(record);
  return [
    ...(record.logs.length === 0 ? ["no node's log was read after the run"] : []),
    ...(repeated === undefined ? [] : [`the value ${repeated} was appended twice by the clients`]),
  ];
}

/** Of two as long, the one that is compacted further: a reader may have read from that node. */
function isFurther(log: ReadLog, other: ReadLog): boolean {
  if (endOf(log) !== endOf(other)) return endOf(log) > endOf(other);
  return (log.compactedTo ?? 0) > (other.compactedTo ?? 0);
}

function endOf({ entries, snapshotEnd = 0, compactedTo = 0 }: ReadLog): number {
  const last = entries.at(-1);
  const end = last === undefined ? snapshotEnd : last.baseOffset + last.values.length;
  return Math.max(end, compactedTo);
}

/** Numbers all appended values, so that checks compare integers and hash each value only once. */
class AppendedValues {
  /** Number of each append's first value, and the count of values at the end. */
  readonly firstOf: Int32Array;
  /** Position in `record.appends` of each value's append. */
  readonly appendOf: Int32Array;
  /** A value that was appended twice: then values do not identify appends. */
  readonly repeated: string | undefined;
  readonly #numbers = new Map<string, number>();

  constructor(appends: readonly AppendOperation[]) {
    this.firstOf = new Int32Array(appends.length + 1);
    let count = 0;
    for (let at = 0; at < appends.length; at++) {
      count += appends[at]?.values.length ?? 0;
      this.firstOf[at + 1] = count;
    }
    this.appendOf = new Int32Array(count);
    let number = 0;
    for (let at = 0; at < appends.length; at++)
      for (const value of appends[at]?.values ?? []) {
        this.appendOf[number] = at;
        this.#numbers.set(value, number++);
        if (this.#numbers.size < number) this.repeated ??= value;
      }
  }

  /** Absent if no client appended it. */
  numberOf(value: string): number | undefined {
    return this.#numbers.get(value);
  }
}

const valuesOf = new WeakMap<RunRecord, AppendedValues>();

/** Built once for each record. */
export function appendedValues(record: RunRecord): AppendedValues {
  const found = valuesOf.get(record) ?? new AppendedValues(record.appends);
  valuesOf.set(record, found);
  return found;
}

/** The offset of the value number `at` of a read. */
export function offsetAt({ answer, from }: ReadOperation, at: number): number {
  return answer?.offsets?.[at] ?? from + at;
}

/** The offset after the last value of a read. */
export function endOfRead(read: ReadOperation): number {
  const count = read.answer?.values.length ?? 0;
  return count === 0 ? read.from : offsetAt(read, count - 1) + 1;
}

/** Calls `visit` for every value that a read returned. */
export function forEachValue(
  read: ReadOperation,
  visit: (value: string, offset: number) => void,
): void {
  const values = read.answer?.values ?? [];
  for (let at = 0; at < values.length; at++) visit(values[at] ?? "", offsetAt(read, at));
}
