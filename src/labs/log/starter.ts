/**
 * The value `null` deletes the key. Keys, values and states are any Unicode text, also "", "é",
 * "\n" and "\0". Only `new TextDecoder("utf-8", { ignoreBOM: true })` keeps a leading "\uFEFF".
 */
export interface LogRecord {
  key: string;
  value: string | null;
}

/** The state of a state machine after all records below `offset`. */
export interface Snapshot {
  offset: number;
  state: string;
}

/** One directory. You see a change at once, but only a sync makes it survive a power cut. */
export interface Disk {
  /** The names of the files, sorted as text. */
  list(): string[];
  size(name: string): number;
  /** Returns fewer bytes if the file ends earlier. */
  read(name: string, position: number, length: number): Uint8Array;
  /** Creates the file if it is missing, also for no bytes. It never makes a file shorter. */
  write(name: string, position: number, bytes: Uint8Array): void;
  /** Cuts the file to `size` bytes, or extends it with zeros. Like a write, it needs a `sync`. */
  truncate(name: string, size: number): void;
  /** Makes the writes and truncations of this file durable, but not its name. */
  sync(name: string): void;
  /** Replaces the file `to`, if it exists, in one atomic step. It syncs nothing. */
  rename(from: string, to: string): void;
  remove(name: string): void;
  /** Makes all creations, renames and removals durable, but not the contents of files. */
  syncDirectory(): void;
}

/** What a call has changed must be durable when it returns. */
export interface Log {
  /** Part 1. The records get the offsets from `nextOffset()` on. There is at least one. */
  append(records: LogRecord[]): void;
  /** Part 1. Returns `undefined` where there is no record. */
  read(offset: number): LogRecord | undefined;
  /** Part 1. The offset of the next record that is appended. It is 0 in a new log. */
  nextOffset(): number;
  /** Part 3. No record is below it. It is 0 until you delete old records. */
  firstOffset(): number;
  /** Part 3. Removes the records from `offset` on, so that `nextOffset()` is `offset`. */
  truncateFrom(offset: number): void;
  /** Part 3. Replaces the snapshot, and deletes the segments that the new one covers. */
  saveSnapshot(offset: number, state: string): void;
  /** Part 3. Returns `undefined` if no snapshot was saved. */
  snapshot(): Snapshot | undefined;
  /** Part 4. Among the records below `before`, removes those that a newer one supersedes. */
  compact(before: number): void;
}

export interface Start {
  disk: Disk;
  /** Part 2. Begin a new segment when the last one has about this size. */
  segmentBytes: number;
  /** Returns a checksum from 0 to 2 ** 32 - 1. That of no bytes is 0. */
  crc32: (bytes: Uint8Array) => number;
}

/** Opens the log on an empty disk, or on what a crash has left. */
export function openLog({ disk, segmentBytes }: Start): Log {
  console.log(`segments have ${segmentBytes} bytes, and the files are`, disk.list());
  return {
    append(_records: LogRecord[]): void {
      throw new Error("not written yet");
    },
    read(_offset: number): LogRecord | undefined {
      return undefined;
    },
    nextOffset(): number {
      return 0;
    },
    firstOffset(): number {
      return 0;
    },
    truncateFrom(_offset: number): void {
      throw new Error("not written yet");
    },
    saveSnapshot(_offset: number, _state: string): void {
      throw new Error("not written yet");
    },
    snapshot(): Snapshot | undefined {
      return undefined;
    },
    compact(_before: number): void {
      throw new Error("not written yet");
    },
  };
}
