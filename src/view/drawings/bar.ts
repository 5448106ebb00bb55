import type { ByteRange } from "../../common/scene/disk-recording.ts";
import type { FileLayout, FrameLayout } from "../../common/scene/file-layout.ts";
import { indexText, offsetRangeText } from "../numbers.ts";

/**
 * The style in which a range of bytes is drawn. Each style has its own pattern or outline, so that
 * no meaning depends on colour alone.
 */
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
  | "skipped"
  | "kept"
  | "dropped";

/** A stretch of a file's bytes. */
export interface Part {
  readonly range: ByteRange;
  readonly tone: Tone;
  /** A short text that is drawn on the range, if there is room for it. */
  readonly label?: string | undefined;
  /** Says in words what the bytes are. */
  readonly title: string;
  readonly isMarked?: boolean | undefined;
}

/** A file that is drawn as a horizontal bar, in which every byte has the same width. */
export interface Bar {
  readonly name: string;
  readonly size: number;
  readonly parts: readonly Part[];
  /** Notes for the user about the file, such as "its name is not synced". */
  readonly remarks?: readonly string[] | undefined;
}

export function bytesText([from, to]: ByteRange): string {
  return to - from === 1 ? `byte ${from}` : `bytes ${from} to ${to - 1}`;
}

/** Returns the length in bytes of the longest bar, so that all bars can be drawn to one scale. */
export function scaleOf(bars: readonly Bar[]): number {
  let most = 1;
  for (const { size, parts } of bars) {
    most = parts.reduce((end, { range }) => Math.max(end, range[1]), Math.max(most, size));
  }
  return most;
}

export function offsetsOf({ baseOffset, recordCount }: FrameLayout): string {
  if (recordCount === 0) return "no record";
  return offsetRangeText(baseOffset, baseOffset + recordCount - 1);
}

/** Turns a segment file into a bar to draw. `style` may override the look of each stored entry. */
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

  for (const range of broken) {
    parts.push({ range, tone: "torn", label: "not a whole entry", title: "not a whole entry" });
  }
  const end = isCompacted ? "sparse index and footer" : "footer";
  if (framesEnd < size) parts.push({ range: [framesEnd, size], tone: "footer", title: end });
  return { name, size, parts };
}
