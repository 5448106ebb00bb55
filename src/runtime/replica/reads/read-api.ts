import type { LogIndex, Offset, Term } from "../../../common/brand.ts";
import type { LookupStep } from "../../../common/scene.ts";
import type { FrameRun, RecordLocation } from "../../../storage/types.ts";

/** Reads committed records. */
export interface ReadApi {
  offsets(consistency: Consistency, options?: ReadOptions): Promise<LogOffsets>;
  /** First offset stamped at or after `timestamp`; the high watermark when there is none. */
  offsetAtTime(timestamp: number): Promise<Offset>;
  /**
   * Committed frames from the one that holds `from`. At the high watermark the run is empty.
   * @throws LogError OFFSET_TRIMMED | OFFSET_BEYOND_END | UNAVAILABLE
   */
  read(
    from: Offset,
    maxBytes: number,
    consistency: Consistency,
    options?: ReadOptions,
  ): Promise<ReadAnswer>;
  /**
   * Where this node keeps the committed record at `offset`.
   * @throws LogError OFFSET_TRIMMED | OFFSET_BEYOND_END | UNAVAILABLE
   */
  locate(offset: Offset): Promise<RecordLocation>;
  /** Finds and reads a committed record as a read does, and notes each step. @throws as `locate` */
  explain(target: LookupTarget): Promise<ExplainedLookup>;
  /**
   * A committed entry as its bytes lie on the disk, records or not.
   * @throws LogError INVALID_ARGUMENT when this log has no such committed entry | UNAVAILABLE
   */
  entry(index: LogIndex): Promise<StoredEntry>;
  /** Resolves once the high watermark is above `offset`. Rejects when aborted or closing. */
  waitBeyond(offset: Offset, options?: CallOptions): Promise<void>;
}

/**
 * `linearizable`: reflects all appends acknowledged before the call. `local`: what this node has.
 */
export type Consistency = "linearizable" | "local";

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends CallOptions {
  /** No answer from before the high watermark was here: what the reader's session has seen. */
  readonly minHighWatermark?: Offset | undefined;
}

/** A frame, and its place on the disk. */
export interface StoredEntry {
  readonly file: string;
  readonly position: number;
  readonly frame: Uint8Array;
}

/** A record: by its offset, or the first one that is stamped at or after a time. */
export type LookupTarget = { readonly offset: Offset } | { readonly timestamp: number };

/** Where a record is, and how the node found it. */
export interface ExplainedLookup extends RecordLocation {
  /** After the one that was asked for, if compaction has removed that. */
  readonly offset: Offset;
  readonly steps: readonly LookupStep[];
}

export interface LogOffsets {
  readonly logStartOffset: Offset;
  readonly highWatermark: Offset;
  readonly term: Term;
}

export interface ReadAnswer {
  readonly run: FrameRun;
  readonly logStartOffset: Offset;
  readonly highWatermark: Offset;
  /** Offsets below it may have holes: they are compacted. Absent: none are. */
  readonly compactedTo?: Offset;
  /** Compaction may have dropped tombstones below it. Absent: none. */
  readonly deletionsDroppedTo?: Offset;
  /** Where to continue if offsets are missing after the run. Absent: after the run. */
  readonly nextOffset?: Offset;
}

/** The keys of a log that is compacted by key. */
export interface KeyIndexApi {
  /**
   * The newest record of `key`, committed and known here; absent: there is none, or it was a
   * tombstone. The record may be gone: then the key is deleted.
   */
  newest(key: Uint8Array): NewestRecord | undefined;
  /**
   * Resolves once `newest` knows everything below `offset`.
   * @throws LogError INVALID_ARGUMENT where the log is not compacted by key, or has too many keys;
   *   UNAVAILABLE when it takes long: another node may have read the log already
   */
  reached(offset: Offset, options?: CallOptions): Promise<void>;
  /** Everything below it is known. */
  readonly position: Offset;
  /**
   * Where the keys that begin with `prefix` have their newest records below `position`, in order
   * and without tombstones. Absent: there are too many keys to tell, and the log must be searched.
   */
  offsetsOf(prefix: Uint8Array): readonly Offset[] | undefined;
}

/** Where the newest record of a key is. */
export interface NewestRecord {
  readonly offset: Offset;
  /** It deletes the key. */
  readonly isTombstone: boolean;
}
