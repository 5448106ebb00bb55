import { timeText } from "../common/text/event-text.ts";
import type { LookupStep } from "../common/scene/scene.ts";
import type { File } from "./disk/file-system.ts";
import { nameOf } from "./disk/layout.ts";
import type { OffsetRange } from "./log/search.ts";

type Stage = "segment" | "index" | "frame" | "record";
type Key = "offset" | "timestamp";
/** The segment file or the entry that a step of a lookup examines. The web page draws it. */
type Item = Pick<LookupStep, "file" | "index">;

/**
 * Records the steps of one lookup, so that they can be shown to a user. The search code calls
 * `trail?.note(…)`, so an ordinary read, which has no trail, does not even build the texts.
 */
export class LookupTrail {
  readonly steps: LookupStep[] = [];

  note(stage: Stage, text: string, about?: Item): void {
    this.steps.push({ stage, text, readBytes: 0, ...about });
  }

  /** Records one comparison of a search, in which the `key` of `item` was `value`. */
  compared(stage: Stage, item: string, key: Key, value: number, about?: Item): void {
    const place = key === "offset" ? `begins at offset ${value}` : `is of ${timeText(value)}`;
    const text = `compare: ${item} ${place}`;
    this.steps.push({ stage, text, readBytes: 0, compared: key, ...about });
  }

  /** Wraps the segments so that each access to a base offset is recorded as a comparison. */
  watchSegments(segments: readonly (OffsetRange & { readonly stem: string })[]): OffsetRange[] {
    this.note("segment", `binary search among the segments, ${segments.length} in all`);
    const compared = (stem: string, baseOffset: number): number => {
      const file = `${stem}.log`;
      this.compared("segment", file, "offset", baseOffset, { file });
      return baseOffset;
    };
    return segments.map(({ stem, baseOffset, nextOffset }) => ({
      nextOffset,
      get baseOffset() {
        return compared(stem, baseOffset);
      },
    }));
  }

  /** Records one read of a file. */
  read(stage: Stage, path: string, position: number, readBytes: number): void {
    const file = nameOf(path);
    const text = `read ${readBytes} bytes of ${file}, from byte ${position}`;
    this.steps.push({ stage, text, readBytes, file, position });
  }

  /** Wraps a file so that its reads are recorded. */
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
