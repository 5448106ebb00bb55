// This module finds the records that a compaction has dropped, by comparing the log's files before
// and after.
import type { FileLayout } from "../../common/scene/file-layout.ts";
import type { EventRecord } from "../../common/scene/scene.ts";
import { offsetRangeText } from "../numbers.ts";
import { type Bar, barOf } from "./bar.ts";

export interface Compaction {
  /** The times at which the page reads the node's files, before and after the compaction. */
  readonly beforeMs: number;
  readonly afterMs: number;
  /** The index of the last entry that the compaction covers. */
  readonly upTo: number;
}

export interface DrawnRecord {
  readonly offset: number;
  readonly key: string | undefined;
  /** The name of the file that held the record before the compaction. */
  readonly file: string;
  readonly isKept: boolean;
  /**
   * The offset of the newest record with the same key among the compaction's input. Undefined if
   * this record is the newest, or has no key.
   */
  readonly newer: number | undefined;
}

export interface CompactionDrawing {
  readonly keys: readonly (string | undefined)[];
  readonly records: readonly DrawnRecord[];
  readonly before: readonly Bar[];
  readonly after: readonly Bar[];
  /** The names of the later segments, which the compaction does not look at. */
  readonly untouched: readonly string[];
}

/**
 * A delay that is added to an event's time to see the simulated disk just after the event. It is so
 * short that nothing else happens in between.
 */
export const INSTANT_MS = 0.001;

/** Returns the finished compactions in the events of one node. */
export function compactionsIn(events: readonly EventRecord[]): readonly Compaction[] {
  const found: Compaction[] = [];
  let beforeMs: number | undefined;
  for (const { event, timeMs, facts } of events) {
    if (event === "compaction.started") beforeMs = timeMs;
    else if (event === "compaction.finished" && facts["outcome"] === "done" && beforeMs) {
      found.push({ beforeMs, afterMs: timeMs + INSTANT_MS, upTo: Number(facts["upTo"]) });
    }
  }
  return found;
}

export function drawCompaction(
  { upTo }: Compaction,
  before: readonly FileLayout[],
  after: readonly FileLayout[],
): CompactionDrawing {
  const current = withoutReplaced(before);
  const isCovered = ({ frames }: FileLayout) => frames.every(({ index }) => index <= upTo);
  const inputs = current.filter((file) => file.frames.length > 0 && isCovered(file));
  const outputs = withoutReplaced(after).filter(({ isCompacted }) => isCompacted);

  const kept = new Set(outputs.flatMap(recordsOf).map(({ offset }) => offset));
  const all = inputs.flatMap(recordsOf);
  const newest = new Map(all.map(({ key, offset }) => [key, offset]));
  const records = all.map((record): DrawnRecord => {
    const last = record.key === undefined ? undefined : newest.get(record.key);
    const newer = last === record.offset ? undefined : last;
    return { ...record, isKept: kept.has(record.offset), newer };
  });

  const draw = (file: FileLayout) =>
    barOf(file, ({ baseOffset, recordCount }) => {
      if (recordCount === 0) return { label: undefined };
      const offsets = Array.from({ length: recordCount }, (_, at) => baseOffset + at);
      const tone = offsets.some((offset) => kept.has(offset)) ? "kept" : "dropped";
      return { tone, label: offsetRangeText(baseOffset, baseOffset + recordCount - 1) };
    });

  const order = (a = "", b = "") => a.localeCompare(b, "en", { numeric: true });
  return {
    keys: [...newest.keys()].sort(order),
    records,
    before: inputs.map(draw),
    after: outputs.map(draw),
    untouched: current.filter((file) => !inputs.includes(file)).map(({ name }) => name),
  };
}

/** Leaves out the files that an earlier compaction has replaced, but that are not deleted yet. */
function withoutReplaced(files: readonly FileLayout[]): readonly FileLayout[] {
  // The name of a compacted file has two numbers: its first offset, and the index of the last entry
  // that its compaction covered.
  const numbersOf = ({ name }: FileLayout) => name.split(/[-.]/, 2).map(Number);
  const compacted = files.filter(({ isCompacted }) => isCompacted).map(numbersOf);
  return files.filter((file) => {
    const [offset = 0, own = 0] = numbersOf(file);
    const index = file.isCompacted ? own + 1 : (file.frames.at(-1)?.index ?? Infinity);
    return !compacted.some(([first = 0, upTo = 0]) => first <= offset && index <= upTo);
  });
}

function recordsOf({ name, frames }: FileLayout): Omit<DrawnRecord, "isKept" | "newer">[] {
  return frames.flatMap(({ baseOffset, recordCount, keys }) =>
    Array.from({ length: recordCount }, (_, at) => ({
      offset: baseOffset + at,
      key: keys[at],
      file: name,
    })),
  );
}
