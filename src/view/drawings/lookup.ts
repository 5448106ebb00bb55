// This file computes, step by step, the drawing of how a node finds a record by offset or time.
import type { ByteRange } from "../../common/scene/disk-recording.ts";
import type { FileLayout, FrameLayout } from "../../common/scene/file-layout.ts";
import type { LookupRecord, LookupStep } from "../../common/scene/scene.ts";

/**
 * The state of one segment or entry in a binary search: still a candidate (`open`), being compared,
 * ruled out, or found.
 */
export type SearchState = "open" | "compared" | "out" | "found";

export interface LookupDrawing {
  /** The search state of each segment file. */
  readonly segments: readonly SearchState[];
  /** The segment that the search has chosen. */
  readonly file: FileLayout | undefined;
  /** The search state of each entry in `file`. */
  readonly entries: readonly SearchState[];
  /** The stored entry that holds the record, once the search of the index file has found it. */
  readonly frame: FrameLayout | undefined;
  readonly isIndexRead: boolean;
  /** The bytes of `file` that the node has read. */
  readonly read: ByteRange | undefined;
  readonly isRecordFound: boolean;
  /**
   * A sentence for the user. It explains the result of the current step's comparison, or why the
   * step reads more bytes than the batch has.
   */
  readonly conclusion: string | undefined;
}

export function drawLookup(
  { steps, found }: LookupRecord,
  files: readonly FileLayout[],
  at: number,
): LookupDrawing {
  // A lookup by time has two searches: one turns the time into an offset, and one finds that
  // offset. Find the first step of the search to which step `at` belongs.
  const begin = steps.findLastIndex(
    ({ stage }, number) => number <= at && stage === "segment" && isNewStage(steps, number),
  );

  const done = steps.slice(Math.max(0, begin), at + 1);
  const now = steps[at];
  const holding = files.findLastIndex(({ frames }) => frames.some((f) => f.index === found?.index));
  const amongSegments = done.filter(({ stage }) => stage === "segment");

  const isChosen = done.length > amongSegments.length || isNewStage(steps, at + 1);
  const segments = search(files.length, holding, isChosen, amongSegments, now, ({ file }) =>
    files.findIndex(({ name }) => name === file),
  );

  const file = isChosen ? files[holding] : undefined;
  const frames = file?.frames ?? [];
  const wanted = frames.findIndex(({ index }) => index === found?.index);
  const inIndex = done.filter(({ stage }) => stage === "index");
  const isNamed = done.some(
    ({ stage, index, compared }) => stage === "record" || (index !== undefined && !compared),
  );
  const entries = search(frames.length, wanted, isNamed, inIndex, now, ({ index }) =>
    frames.findIndex((frame) => frame.index === index),
  );

  const read = done.findLast(({ stage, readBytes }) => stage === "frame" && readBytes > 0);
  return {
    segments: segments.standings,
    file,
    entries: entries.standings,
    frame: isNamed ? frames[wanted] : undefined,
    isIndexRead: inIndex.some(({ readBytes }) => readBytes > 0),
    read: read && [read.position ?? 0, (read.position ?? 0) + read.readBytes],
    isRecordFound: now?.stage === "record",
    conclusion: segments.conclusion ?? entries.conclusion ?? whyMore(now, frames[wanted]),
  };
}

function whyMore(step: LookupStep | undefined, frame: FrameLayout | undefined): string | undefined {
  if (step?.stage !== "frame" || frame === undefined) return undefined;
  const isMore = step.readBytes > frame.range[1] - frame.range[0];
  return isMore ? "That is more than the batch: a smaller read would not be faster." : undefined;
}

function isNewStage(steps: readonly LookupStep[], at: number): boolean {
  return steps[at]?.stage !== steps[at - 1]?.stage;
}

/**
 * Replays the comparisons of a binary search for item number `wanted` among `count` segments or
 * entries. Returns the state of each item, and a sentence that explains the step `now`.
 */
function search(
  count: number,
  wanted: number,
  isOver: boolean,
  steps: readonly LookupStep[],
  now: LookupStep | undefined,
  itemOf: (step: LookupStep) => number,
): { standings: readonly SearchState[]; conclusion: string | undefined } {
  let [low, high, current] = [0, count - 1, -1];
  let conclusion: string | undefined;
  for (const step of steps) {
    const item = step.compared === undefined ? -1 : itemOf(step);
    if (item < 0) continue;

    const [isTooLate, text] = verdictOn(item, wanted, step.compared === "timestamp");
    // The items are segments or entries. A search by offset wants the last item that begins at or
    // before the offset. A search by time wants the first item that is not older than the time.
    if (step.compared === "timestamp") [low, high] = isTooLate ? [low, item] : [item + 1, high];
    else [low, high] = isTooLate ? [low, item - 1] : [item, high];
    if (step === now) [current, conclusion] = [item, text];
  }

  const standings = Array.from({ length: count }, (_, item): SearchState => {
    if (isOver) return item === wanted ? "found" : "out";
    if (item === current) return "compared";
    return item < low || item > high ? "out" : "open";
  });
  return { standings, conclusion };
}

function verdictOn(item: number, wanted: number, isTime: boolean): [goesLeft: boolean, string] {
  if (isTime) {
    return item < wanted
      ? [false, "That is too old, so the search goes on to the right of it."]
      : [true, "That is not too old, so nothing to the right of it is the first."];
  }
  return item > wanted
    ? [true, "That is too high, so the search goes on to the left of it."]
    : [false, "That is not too high, so nothing to the left of it has the offset."];
}

/** This many entries of an index have room for all their numbers. */
const ENLARGED_ENTRIES = 9;

/** Returns the part of an index that is drawn enlarged. It follows the search. */
export function enlargedRange(entries: readonly SearchState[]): [from: number, to: number] {
  const current = entries.findIndex((state) => state === "compared" || state === "found");
  const middle =
    current >= 0 ? current : (entries.indexOf("open") + entries.lastIndexOf("open")) >> 1;
  const from = Math.max(
    0,
    Math.min(middle - (ENLARGED_ENTRIES >> 1), entries.length - ENLARGED_ENTRIES),
  );
  return [from, Math.min(from + ENLARGED_ENTRIES, entries.length)];
}

/** Kafka's default for the distance between the entries of its sparse index. */
export const SPARSE_EVERY_BYTES = 4096;

/**
 * Simulates a sparse index like Kafka's for a segment. Returns the entries that it would list, and
 * the entries that a reader would scan past to reach the entry `index`.
 */
export function sparseLookup(
  frames: readonly FrameLayout[],
  index: number,
): { indexed: readonly FrameLayout[]; walked: readonly FrameLayout[] } {
  const indexed: FrameLayout[] = [];
  for (const frame of frames) {
    if (frame.range[0] >= (indexed.at(-1)?.range[0] ?? -Infinity) + SPARSE_EVERY_BYTES) {
      indexed.push(frame);
    }
  }
  const from = indexed.findLast((frame) => frame.index <= index)?.index ?? 0;
  return { indexed, walked: frames.filter((one) => one.index >= from && one.index < index) };
}
