import { LogIndex, type NodeId, type Offset } from "../../../common/brand.ts";
import type { LogSettings } from "../../../statemachine/settings.ts";
import type { CompactedCorruption } from "../../../storage/compaction/types.ts";
import type { SegmentStatus } from "../../../storage/types.ts";

/**
 * What operators can do with a log. Only the leader changes it; a change resolves when it is
 * applied. All promises reject with LogError only.
 */
export interface MaintenanceApi {
  /** Replaces the given settings; answers all of them as applied. */
  changeSettings(changes: Partial<LogSettings>): Promise<LogSettings>;
  /** The settings in force; absent until the first leader has appended them. */
  settings(): LogSettings | undefined;
  /** Moves the log start: at most to the high watermark, never back. Answers the new one. */
  trim(beforeOffset: Offset): Promise<Offset>;
  /** Rolls where needed and marks the newest seal; answers its index. */
  triggerSnapshot(): Promise<LogIndex>;
  /**
   * Starts a new segment unless the active one has no records; answers its first index.
   * @param withoutRecords other changes in it are reason enough
   */
  roll(withoutRecords?: boolean): Promise<LogIndex>;
  /**
   * Raises the cluster version to the newest that this program knows; answers the one in force.
   * Refused while a member has not shown that it knows it. There is no way back.
   */
  upgrade(): Promise<number>;
  /** Returns the cluster version of this log, according to the applied entries. */
  clusterVersion(): number;
  /** Compacted segments first, then those of the log, oldest first. */
  retentionStatus(select?: SegmentSelection): readonly SegmentRetention[];
  snapshots(): SnapshotStatus;
}

/** Chooses some of all segments. */
export type SegmentSelection = (all: readonly SegmentStatus[]) => readonly SegmentStatus[];

/** Why a segment still exists, as `segments info` shows it: a closed list. */
export const SEGMENT_REASONS = [
  "active",
  "not sealed yet",
  "no snapshot covers it",
  "retained",
  "held back for a follower",
  "pinned by a transfer",
  "waits for compaction",
  "compacted",
  "goes next",
] as const;
export type SegmentReason = (typeof SEGMENT_REASONS)[number];

export interface SegmentRetention {
  readonly segment: SegmentStatus;
  readonly reason: SegmentReason;
  /** One sentence with the numbers: `retention.bytes keeps 8 MiB, 3.1 MiB are newer`. */
  readonly explanation: string;
  /** When it will expire by age; absent if that is not known. */
  readonly goesAtWallMs: number | undefined;
  /** Ids of the keys that its records need, and `plain` if some are not encrypted. */
  readonly keyIds?: readonly string[];
  /** The object in the remote store that holds it; absent: there is none. */
  readonly object: string | undefined;
}

export interface SnapshotStatus {
  /** The newest snapshot that this node has applied or recorded; 0: none. */
  readonly index: LogIndex;
  readonly checkpoints: readonly {
    readonly file: string;
    readonly index: LogIndex;
    readonly bytes: number;
    readonly corruption: string | undefined;
  }[];
  /** Corrupt files of the compacted log: never served, and repaired from other nodes. */
  readonly corrupt: readonly CompactedCorruption[];
  /** Transfers to followers, and to this node. */
  readonly transfers: readonly {
    readonly peer: NodeId;
    readonly direction: "sending" | "receiving";
    readonly bytes: number;
    readonly totalBytes: number;
  }[];
}

/** What a node has before its log is recovered. */
export const NO_SNAPSHOTS: SnapshotStatus = {
  index: LogIndex(0),
  checkpoints: [],
  corrupt: [],
  transfers: [],
};
