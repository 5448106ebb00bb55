import type { ByteRange } from "./disk-recording.ts";

/** Asks for the files of a simulated node's log at several moments, the earliest first. */
export interface LayoutQuery {
  readonly node: string;
  readonly layoutsAtMs: readonly number[];
}

/** What lies where in a segment or in a compacted segment. */
export interface FileLayout {
  readonly name: string;
  readonly isCompacted: boolean;
  readonly size: number;
  readonly frames: readonly FrameLayout[];
  /** The bytes that are not an intact frame, such as a torn write. */
  readonly broken: readonly ByteRange[];
  /** The first byte after the frames. A footer may follow it. */
  readonly framesEnd: number;
  /** The entries in the segment's `.index` file. Undefined if there is no such file. */
  readonly indexFile: { readonly entries: number; readonly entryBytes: number } | undefined;
}

export interface FrameLayout {
  readonly index: number;
  readonly range: ByteRange;
  readonly baseOffset: number;
  readonly recordCount: number;
  readonly timestamp: number;
  /** The key of each record. The list is empty if the records cannot be read. */
  readonly keys: readonly (string | undefined)[];
}
