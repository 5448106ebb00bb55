import { LogIndex, type Offset } from "../../common/brand.ts";
import type { RunningTransfer } from "../../replica/replica-api.ts";
import type { RetentionLimits } from "../../replica/truncation/retention.ts";
import type { Unprocessed } from "../../replica/truncation/unprocessed.ts";
import type { CompactedCorruption } from "../../storage/compaction/types.ts";
import type { SegmentStatus } from "../../storage/types.ts";
import type { WireSnapshotCleanup } from "../../wire/messages/admin-messages.ts";
import type { VisibilityCheck } from "../holds/consumers.ts";
import type { SavedState } from "../state-machine/embedded-state.ts";

/**
 * The maintenance commands that operators can run on a log. Only the leader changes the log, and a
 * change resolves when it is applied. Promises reject only with LogError.
 */
export interface MaintenanceApi {
  /**
   * Moves the log start offset forward, at most to the high watermark, and returns the new offset.
   * @param refusesBeyondEnd true for a user's offset, which may be a time or that of another log
   */
  trim(beforeOffset: Offset, refusesBeyondEnd?: boolean): Promise<Offset>;
  /**
   * Takes a snapshot at the end of the newest sealed segment, after rolling if necessary. Returns
   * the snapshot's index.
   */
  triggerSnapshot(): Promise<LogIndex>;
  /**
   * Triggers a snapshot, and reports what it has freed on this node. Before it reports, it waits
   * for compaction and for the deletion of segments. That wait ends at the latest `waitMs` after
   * the call.
   */
  snapshotAndClean(waitMs: number): Promise<SnapshotReport>;
  /**
   * Starts a new segment unless the active one has no records. Returns the first index of the
   * segment that is active afterwards.
   * @param withoutRecords if true, also rolls a segment that has other changes but no records
   */
  roll(withoutRecords?: boolean): Promise<LogIndex>;
  /** Returns the oldest record that a consumer still needs, or undefined if none is needed. */
  unprocessed(): Unprocessed | undefined;
  /** Returns the oldest job that is not closed, or undefined if no queue reads the log. */
  oldestJob(): Unprocessed | undefined;
  /**
   * Explains why each segment is kept. Compacted segments come first, then those of the log, oldest
   * first.
   * @param maySee without it, no consumer is named
   */
  retentionStatus(select?: SegmentSelection, maySee?: VisibilityCheck): readonly SegmentRetention[];
  /** Lists the segments that retention would delete with these limits, or keep for consumers. */
  dryRun(
    limits: RetentionLimits,
    select: SegmentSelection,
    maySee: VisibilityCheck,
  ): readonly SegmentRetention[];
  /** Returns the encryption keys that the log needs even without records. */
  stateKeys(): readonly string[];
  /** Returns all encryption keys that the node has. */
  nodeKeys(): readonly string[];
  snapshots(): SnapshotStatus;
  /** Returns the bytes that the segments take on this node's disk. */
  diskBytes(): number;
  /** Finds the time of the oldest record, before the metrics are read. Never rejects. */
  measureOldestRecord(): Promise<void>;
}

export interface SnapshotReport {
  readonly index: LogIndex;
  /** The offset after the last record that the snapshot covers. */
  readonly offset: Offset;
  readonly snapshot: "taken" | "unchanged" | "none";
  readonly cleanup: SnapshotCleanup;
  /** Set if a program builds its state from the log, and has saved it for this call. */
  readonly state?: SavedState;
}

export type SnapshotCleanup = Omit<WireSnapshotCleanup, "nodeId" | "snapshot"> & CleanupReason;

/** The reason why a snapshot has not freed more space. */
export interface CleanupReason {
  readonly reason:
    | "compacted"
    | "deleted"
    | "empty"
    | "retained"
    | "remote storage"
    | "embedded state"
    | "saving state"
    | "dirty ratio"
    | "follower"
    | "delayed"
    | "in progress";
  readonly explanation: string;
}

/** A function that selects some of the segments. */
export type SegmentSelection = (all: readonly SegmentStatus[]) => readonly SegmentStatus[];

/** All reasons why a segment may still exist, as `segments info` shows them. */
export const SEGMENT_REASONS = [
  "active",
  "not sealed yet",
  "no snapshot covers it",
  "retained",
  "unprocessed",
  "held back for a follower",
  "pinned by a transfer",
  "waits for compaction",
  "compacted",
  "goes next",
] as const;
/** The explanation of `waits for compaction` once the compaction has begun. */
export const COMPACTION_RUNS = "a compaction is running now";

export type SegmentReason = (typeof SEGMENT_REASONS)[number];

export interface SegmentRetention {
  readonly segment: SegmentStatus;
  readonly reason: SegmentReason;
  /** One sentence for people, with the numbers of the reason that decides. */
  readonly explanation: string;
  /** The time at which the segment will expire by age. Undefined if that is not known. */
  readonly goesAtWallMs: number | undefined;
  /**
   * The size of the segment's records. It is set only for the segment with the oldest record that a
   * queue or group has not processed, and for later segments.
   */
  readonly unprocessedBytes?: number;
  /** The ids of the keys that the segment's records need, and `plain` if some are not encrypted. */
  readonly keyIds?: readonly string[];
  /** The object in the remote store that holds the segment, if there is one. */
  readonly object: string | undefined;
}

export interface SnapshotStatus {
  /**
   * The index of the newest snapshot that this node has applied or recorded, or 0 if it has none.
   */
  readonly index: LogIndex;
  readonly checkpoints: readonly {
    readonly file: string;
    readonly index: LogIndex;
    readonly bytes: number;
    readonly corruption: string | undefined;
  }[];
  /**
   * The corrupt files of the compacted log. They are never served, and are repaired from other
   * nodes.
   */
  readonly corrupt: readonly CompactedCorruption[];
  /** The running snapshot transfers, both to followers and to this node. */
  readonly transfers: readonly RunningTransfer[];
}

/** The snapshot status of a node whose log is not recovered yet. */
export const NO_SNAPSHOTS: SnapshotStatus = {
  index: LogIndex(0),
  checkpoints: [],
  corrupt: [],
  transfers: [],
};
