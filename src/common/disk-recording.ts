/**
 * What a log of any design did to the files of one directory, step by step. The page plays it. It
 * knows only the calls and the bytes, and nothing of the files' format.
 */
export interface DiskRecording {
  readonly steps: readonly DiskStep[];
  /** Undefined if the run kept every promise. Otherwise the last step shows the break. */
  readonly broken?: BrokenPromise | undefined;
}

export interface BrokenPromise {
  /** The promise, and how it was broken. It may have several lines. */
  readonly sentence: string;
  /** The step that is to blame, such as a write that was never synced. It counts from 0. */
  readonly guiltyStep?: number | undefined;
  /** What is wrong with that step, such as `This write was never synced.` */
  readonly guilt?: string | undefined;
}

export interface DiskStep {
  /**
   * A `call` of the log is followed by the `disk` calls and the `print`s that it makes, and then by
   * its `answer`, unless a `kill` or a `powerCut` comes first. A `note` is a remark of the judge.
   */
  readonly kind: "call" | "answer" | "disk" | "print" | "kill" | "powerCut" | "note";
  /** For example `append([a=1])`, `returns 3` or `sync("0.log")`. */
  readonly text: string;
  /** The file that a call of the disk uses, and the bytes that it reads or writes. */
  readonly touched?: TouchedBytes | undefined;
  /** All files after the step. Undefined if the step has changed nothing. */
  readonly after?: DirectoryPicture | undefined;
}

export interface TouchedBytes {
  readonly file: string;
  readonly range?: ByteRange | undefined;
}

/** It includes `from` and excludes `to`. */
export type ByteRange = readonly [from: number, to: number];

export interface DirectoryPicture {
  readonly files: readonly FilePicture[];
  /** The changes of names since the last sync of the directory, oldest first. */
  readonly unsyncedNames: readonly NameChange[];
}

/** A creation has only `added`, a removal only `removed`, and a rename both. */
export interface NameChange {
  readonly removed?: string | undefined;
  readonly added?: string | undefined;
}

export interface FilePicture {
  readonly name: string;
  /** The size that a program sees. */
  readonly size: number;
  /** The bytes that were written since the last sync of the file. */
  readonly unsynced: readonly ByteRange[];
  /** The size on the device. It is above `size` if a truncation is not synced. */
  readonly syncedSize: number;
  /** The bytes that a program sees, as pairs of hex digits. They are left out of a large file. */
  readonly hex?: string | undefined;
}
