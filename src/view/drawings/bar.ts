import type { ByteRange } from "../../common/disk-recording.ts";
import type { FileLayout, FrameLayout } from "../../common/file-layout.ts";
import { indexText, offsetRangeText } from "../numbers.ts";

/** Each tone has a pattern or an outline of its own, so that no meaning depends on colour alone. */
export type Tone =
  | "synced"
  | "unsynced"
  | "lost"
  | "zeros"
  | "garbage"
  | "torn"
  | "cut"
  | "empty"
  | "footer"
  | "kept"
  | "dropped";

/** A stretch of a file's bytes. */
export interface Part {
  readonly range: ByteRange;
  readonly tone: Tone;
  /** It is shown if it fits. */
  readonly label?: string | undefined;
  /** Says in words what the bytes are. */
  readonly title: string;
  readonly isMarked?: boolean | undefined;
}

/** A file as a bar, on which each byte has the same width. */
export interface Bar {
  readonly name: string;
  readonly size: number;
  readonly parts: readonly Part[];
  /** What is special about the file, such as a name that is not synced. */
  readonly remarks?: readonly string[] | undefined;
}

export function bytesText([from, to]: ByteRange): string {
  return to - from === 1 ? `byte ${from}` : `bytes ${from} to ${to - 1}`;
}

/** Returns the last byte that any of the bars draws, so that all can have the same scale. */
export function scaleOf(bars: readonly Bar[]): number {
  let most = 1;
  for (const { size, parts } of bars)
    most = parts.reduce((end, { range }) => Math.max(end, range[1]), Math.max(most, size));
  return most;
}

export function offsetsOf({ baseOffset, recordCount }: FrameLayout): string {
  if (recordCount === 0) return "no record";
  return offsetRangeText(baseOffset, baseOffset + recordCount - 1);
}

/** Draws a segment. `style` may change how a frame looks. */
export function barOf(
  { name, size, frames, broken, framesEnd, isCompacted }: FileLayout,
  style: (frame: FrameLayout) => Partial<Part> = () => ({}),
): Bar {
  const parts = frames.map(
    (frame): Part => ({
      range: frame.range,
      tone: frame.recordCount === 0 ? "empty" : "synced",
      label: indexText(frame.index),
      title: `entry ${indexText(frame.index)}, ${offsetsOf(frame)}`,
      ...style(frame),
    }),
  );
  for (const range of broken)
    parts.push({ range, tone: "torn", label: "not a whole entry", title: "not a whole entry" });
  const end = isCompacted ? "sparse index and footer" : "footer";
  if (framesEnd < size) parts.push({ range: [framesEnd, size], tone: "footer", title: end });
  return { name, size, parts };
}
