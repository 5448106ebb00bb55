import { timeText } from "../common/event-text.ts";
import type { LookupStep } from "../common/scene.ts";
import type { File } from "./disk/file-system.ts";
import { nameOf } from "./disk/layout.ts";
import type { OffsetRange } from "./log/search.ts";

type Stage = "segment" | "index" | "frame" | "record";
type Key = "offset" | "timestamp";

/**
 * The steps of one lookup, for a person who wants to see them. The code that searches notes them
 * as `trail?.note(…)`, so an ordinary read, which has no trail, does not even make the texts.
 */
export class LookupTrail {
  readonly steps: LookupStep[] = [];

  note(stage: Stage, text: string): void {
    this.steps.push({ stage, text, readBytes: 0 });
  }

  /** One comparison of a search: `item` has this `value` as its key. */
  compared(stage: Stage, item: string, key: Key, value: number): void {
    const place = key === "offset" ? `begins at offset ${value}` : `is of ${timeText(value)}`;
    this.note(stage, `compare: ${item} ${place}`);
  }

  /** The same segments. Each look at a base offset is noted as a comparison. */
  watchSegments(segments: readonly (OffsetRange & { readonly stem: string })[]): OffsetRange[] {
    this.note("segment", `binary search among the segments, ${segments.length} in all`);
    const compared = (stem: string, baseOffset: number): number => {
      this.compared("segment", `${stem}.log`, "offset", baseOffset);
      return baseOffset;
    };
    return segments.map(({ stem, baseOffset, nextOffset }) => ({
      nextOffset,
      get baseOffset() {
        return compared(stem, baseOffset);
      },
    }));
  }

  /** One read of a file. */
  read(stage: Stage, path: string, position: number, readBytes: number): void {
    const text = `read ${readBytes} bytes of ${nameOf(path)}, from byte ${position}`;
    this.steps.push({ stage, text, readBytes });
  }

  /** The same file, whose reads are noted. */
  watch(stage: Stage, file: Pick<File, "path" | "read">): Pick<File, "path" | "read"> {
    return {
      path: file.path,
      read: async (into, position) => {
        const filled = await file.read(into, position);
        this.read(stage, file.path, position, filled);
        return filled;
      },
    };
  }
}
