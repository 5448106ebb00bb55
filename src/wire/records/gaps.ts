import { iterateFrames } from "./frame-records.ts";

/** Whether the frames lack a record between the offsets `from` and `to`. */
export function hasGap(frames: Uint8Array, from: number, to: number): boolean {
  let position = from;
  for (const { header } of iterateFrames(frames)) {
    if (header.baseOffset > position) break;
    position = Math.max(position, header.baseOffset + header.recordCount);
  }
  return position < to;
}
