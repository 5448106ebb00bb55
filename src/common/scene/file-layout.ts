import type { ByteRange } from "./disk-recording.ts";

/** Asks for the files of a simulated node's log at several moments, the earliest first. */
export interface LayoutQuery {
  readonly node: string;
  readonly layoutsAtMs: readonly number[];
}

/**
 * The positions of the frames in a segment file, which may be compacted. A frame is one Raft entry
 * as it is stored on disk.
 */
export interface FileLayout {
  readonly name: string;
  readonly isCompacted: boolean;
  readonly size: number;
  readonly frames: readonly FrameLayout[];
  /** The byte ranges that hold no intact entry, for example after a torn write. */
  readonly broken: readonly ByteRange[];
  /** The position just after the file's last entry. The file's footer may begin there. */
  readonly framesEnd: number;
  /**
   * The number of entries in the segment's `.index` file, and the size of each. Undefined if there
   * is no such file.
   */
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
