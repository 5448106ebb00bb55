import { createHash } from "node:crypto";
import type { LogIndex, Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { CompactionStrategy } from "../../common/limits.ts";
import type { Random } from "../../common/ports.ts";
import type { TimePeriod } from "../../common/time-period.ts";
import type { File, FileSystem } from "../disk/file-system.ts";
import { nameOf } from "../disk/layout.ts";
import type { PayloadCipher } from "../encryption/payload-cipher.ts";
import type { FrameRun } from "../types.ts";

/** The settings that decide which records stay. Ages count from an order's `snapshotTimestamp`. */
export interface CompactionRules {
  readonly strategy: CompactionStrategy;
  readonly deleteRetentionMs: number;
  readonly minCompactionLagMs: number;
  readonly minCleanableDirtyRatio: number;
  /** Compacted files end near this size (`segment.bytes`); files below half of it are small. */
  readonly segmentBytes: number;
  /** Length of a window of the strategy `time-window`. */
  readonly windowMs: number;
}

/** An order to compact the log up to one snapshot. */
export interface CompactionOrder {
  /** Last index of a sealed segment. */
  readonly index: LogIndex;
  /** Timestamp of the `control: snapshot` entry that ordered it. */
  readonly snapshotTimestamp: number;
  /** The time period of this entry; absent: the first one. */
  readonly period?: TimePeriod | undefined;
  /** The known starts of time periods: no compacted file spans two periods. */
  readonly periodStarts?: readonly LogIndex[] | undefined;
  readonly logStartOffset: Offset;
  readonly rules: CompactionRules;
  /** Id of the key that encrypts what is written; absent: it stays plain. */
  readonly keyId?: string | undefined;
  /** The id of a named log, on which its encryption depends: workers serve all logs. */
  readonly logId?: string | undefined;
}

/** A record with its encoding inside a batch, which compaction copies unchanged. */
export interface KeyedRecord {
  readonly key: Uint8Array | undefined;
  /** The record has no value: it deletes its key. */
  readonly tombstone: boolean;
  readonly bytes: Uint8Array;
}

/** Splits and joins record batches. The storage does not know their format (wire/record-batch). */
export interface BatchCodec {
  /** Views of `payload`. @throws LogError CORRUPT */
  split(payload: Uint8Array): readonly KeyedRecord[];
  join(records: readonly KeyedRecord[]): Uint8Array;
}

/** Frames read from the compacted log. Their offsets have holes. */
export interface CompactedRun {
  /** Raw frames with flag 1; `first` and `last` are entries of the log, several frames each. */
  readonly run: FrameRun;
  /** Where the next read continues: after the last frame and the holes that follow it. */
  readonly nextOffset: Offset;
  /** The files that were read may lack tombstones below it. Absent: they lack none. */
  readonly deletionsDroppedTo?: Offset;
}

/** Sums over all compactions since the node started, for status and metrics. */
export interface CompactionCounters {
  /** Orders carried out. */
  readonly runs: number;
  /** Orders that found too little to clean. */
  readonly skipped: number;
  readonly bytesRead: number;
  readonly bytesWritten: number;
  /** Bytes of the merged sealed segments. Write amplification is `bytesWritten` over it. */
  readonly bytesMerged: number;
  readonly recordsDropped: number;
}

/** The result of an order. `skipped`: below `minCleanableDirtyRatio`; the segments stay. */
export type CompactionOutcome =
  | { readonly kind: "done"; readonly index: LogIndex }
  | { readonly kind: "skipped"; readonly dirtyRatio: number };

/** Corruption that a start, a read, a run or the scrubber found in the compacted log. */
export interface CompactedCorruption {
  readonly file: string;
  /** The first corrupt byte, or the start of the frame or index entry with it. */
  readonly position: number;
  readonly what: string;
}

/** A file that is sent to another node. */
export interface ExportedFile {
  readonly name: string;
  readonly bytes: number;
  /** SHA-256 of the whole file. */
  readonly sha256: Uint8Array;
  /** As `File.read`. */
  readonly read: File["read"];
}

/** The compacted log at one moment: the manifest, then its files, which stay until the release. */
export interface CompactedExport {
  readonly index: LogIndex;
  readonly files: readonly ExportedFile[];
  /** Lets the files be deleted. A second call does nothing. */
  release(): Promise<void>;
}

/** A received file in `snapshots/`: complete, verified against its SHA-256, synced. */
export interface StagedFile {
  /** Its name on the sender. */
  readonly name: string;
  /** Where it is until it gets its name here. */
  readonly path: string;
}

/** A received compacted log whose files and manifest are durable, but not yet the hard state. */
export interface PreparedInstall {
  readonly index: LogIndex;
  readonly nextOffset: Offset;
  /**
   * Lets readers see it, together with the log after it. Its entries are committed, so readers need
   * not wait for the hard state. The older files stay for a start that finds the old hard state.
   */
  show(): void;
  /** Deletes the older files. To be called once the hard state says `compactedTo: index`. */
  adopt(): Promise<void>;
}

/** Thrown inside the storage where the bytes of a segment or compacted file are corrupt. */
export class FileCorruption extends Error {
  override readonly name = "FileCorruption";
  readonly path: string;
  readonly position: number;
  readonly what: string;

  constructor(path: string, position: number, what: string) {
    super(`${path}: byte ${position}: ${what}`);
    this.path = path;
    this.position = position;
    this.what = what;
  }

  get corruption(): CompactedCorruption {
    return { file: nameOf(this.path), position: this.position, what: this.what };
  }
}

/** The error for a reader, or for the caller of a run. */
export function corruptionError({ file, position, what }: CompactedCorruption): LogError {
  return new LogError("CORRUPT", `${file}: byte ${position}: ${what}`, {
    hint: "read from another node; this one is repaired from what the others have",
  });
}

/** What a run on a worker thread, or in the simulator, gets from outside. */
export interface RunPorts {
  readonly fileSystem: FileSystem;
  readonly codec: BatchCodec;
  /** Resolves `delayMs` later. Absent: runs have no rate limit. */
  readonly pause: ((delayMs: number) => Promise<void>) | undefined;
  /** Absent: the node has no keys. */
  readonly encryption?: { readonly cipher: PayloadCipher; readonly random: Random } | undefined;
}

/** The error of a run that needs a key on a node without any. */
export function missingKey(keyId: string): LogError {
  return new LogError("UNAVAILABLE", `the key ${keyId} is missing here`);
}

/** A small file in memory, as one to send. */
export function fileInMemory(name: string, bytes: Uint8Array): ExportedFile {
  return {
    name,
    bytes: bytes.length,
    sha256: createHash("sha256").update(bytes).digest(),
    read: (into, position) => {
      const piece = bytes.subarray(position, position + into.length);
      into.set(piece);
      return Promise.resolve(piece.length);
    },
  };
}

export function noRoomToCompact(): LogError {
  return new LogError(
    "STORAGE_FULL",
    "the disk has no room for the new files of a compaction; free some space, or trim the log",
  );
}
