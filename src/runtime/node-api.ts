import type { LogIndex, NodeId, Offset, Term } from "../common/brand.ts";
import type { LogError } from "../common/errors.ts";
import type { ProducerStamp } from "../common/frame.ts";
import type { LookupStep } from "../common/scene.ts";
import type { TraceEvent } from "../common/trace.ts";
import type { RaftStatus } from "../raft/status.ts";
import type { LogTerms, Membership } from "../raft/types.ts";
import type { Cursor, CursorKind } from "../statemachine/cursors.ts";
import type { LogSettings } from "../statemachine/settings.ts";
import type { CompactedCorruption } from "../storage/compaction/types.ts";
import type { FrameRun, RecordLocation, SegmentStatus } from "../storage/types.ts";
import type { FilePiece, FileWanted } from "../transport/peer-transport.ts";
import type { AppendSpan } from "../wire/tracing.ts";
import type { MetricFamily } from "./metrics/metrics.ts";

/**
 * `linearizable`: reflects all appends acknowledged before the call. `local`: what this node has.
 */
export type Consistency = "linearizable" | "local";

/** One batch to append. The payload is an encoded RecordBatch; the count was checked against it. */
export interface AppendBatch {
  readonly payload: Uint8Array;
  readonly recordCount: number;
  readonly producer: ProducerStamp | undefined;
  /** The append is refused unless this is true of all that is before it in the log. */
  readonly expect?: Expectation | undefined;
  /** Absent unless it is traced. */
  readonly span?: AppendSpan | undefined;
}

/** What must be true of the log before an append. */
export interface Expectation {
  /** The offset that its first record will get. */
  readonly nextOffset?: Offset | undefined;
  /**
   * The newest record of the key that its first record has. `null`: there is none, or it deletes
   * the key.
   */
  readonly lastKeyOffset?: Offset | null | undefined;
}

/** Receives the outcome of an append. */
export type Settle = (result: AppendAck | LogError) => void;

/** On disk, synced, on a majority. */
export interface AppendAck {
  /** Offset of the batch's first record. */
  readonly offset: Offset;
  readonly term: Term;
  /** 0: the append is a repetition, and its first copy is too old for the log to know its place. */
  readonly index: LogIndex;
  /** The named producer had already appended it. The other fields are those of the first copy. */
  readonly duplicate?: true;
}

/** A named producer or group that was opened: all earlier epochs are fenced. */
export interface CursorOpened extends ProducerOpened {
  readonly id: number;
  readonly epoch: number;
  /** As `Cursor.next`. */
  readonly next: number;
}

/** A named producer or group, with its name in plain text if this node has the key. */
export interface CursorStatus extends Omit<Cursor, "encrypted" | "hash" | "holder" | "name"> {
  readonly name: string | undefined;
}

/** Who opens a name, and where it continues: default where it was, or at 0 if it is new. */
export interface CursorOpening {
  /** A random number of the program. */
  readonly holder?: number | undefined;
  /** The program has had the name before: it must not take it from one that has it now. */
  readonly resumes?: boolean | undefined;
  /** If it is new. */
  readonly first?: number | undefined;
  /** In any case. */
  readonly next?: number | undefined;
}

/** A program that wants to read for a group. One member of each group is active. */
export interface GroupMember {
  /** Without a sign of life for so long, another member may take its place. */
  readonly leaseMs: number;
  /**
   * The epoch in which it was active until its leader was lost; 0: none. It goes on, or ends with
   * `PRODUCER_FENCED` if another one has been active since.
   */
  readonly epoch: number;
  /** Where a new group begins. */
  readonly first: Offset;
  /** It is the active member from now on. */
  activated(opened: CursorOpened): void;
  /** It is no member any more. `PRODUCER_FENCED`: another one has taken its place. */
  ended(reason: LogError): void;
}

/** What a member does with its place in the group. */
export interface GroupPlace {
  /** The member lives. */
  heard(): void;
  leave(): void;
}

/** Named producers and groups. Only the leader changes them. */
export interface CursorsApi {
  /**
   * Opens a name, and makes it if it is new.
   * @throws LogError BACKPRESSURE when the log has too many names, PRODUCER_FENCED when another
   *   program has taken the name
   */
  open(kind: CursorKind, name: string, opening?: CursorOpening): Promise<CursorOpened>;
  /**
   * Moves the position of a group, back only if that is wanted. Refused as `PRODUCER_FENCED` for an
   * epoch that is fenced.
   */
  move(id: number, epoch: number, next: Offset, mayGoBack?: boolean): Promise<void>;
  /** Sets the position of a group; its members have to join again. */
  seek(group: string, next: Offset): Promise<void>;
  /** Deletes a name. Its appends are refused from now on. */
  forget(kind: CursorKind, name: string): Promise<void>;
  /** @throws LogError off the leader */
  join(group: string, member: GroupMember): GroupPlace;
  /** Those that this node has applied. */
  all(): readonly CursorStatus[];
  find(kind: CursorKind, name: string): CursorStatus | undefined;
}

/** Answer to a producer that opens a stream: what it sent before can only be below `barrier`. */
export interface ProducerOpened {
  readonly term: Term;
  /** Offset after the last record stamped so far: earlier epochs stamp nothing at or past it. */
  readonly barrier: Offset;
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

/** Where the newest record of a key is. */
export interface NewestRecord {
  readonly offset: Offset;
  /** It deletes the key. */
  readonly isTombstone: boolean;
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
}

/** The status of a node and, if it leads, of the others. */
export interface NodeStatus {
  /** Corruption that the other nodes could not repair. */
  readonly corruption?: CorruptionStatus | undefined;
  readonly clusterId: string | undefined;
  readonly raft: RaftStatus | undefined;
  /** Why the node does not take part yet, one line. */
  readonly waiting: string | undefined;
  readonly voter: boolean;
  /** What the cluster's log and files may hold (src/common/cluster-version.ts). */
  readonly clusterVersion: number;
  readonly logStartOffset: Offset;
  readonly highWatermark: Offset;
  readonly nextOffset: Offset;
  /** Listed when this is read, so that the rest costs the same for any log. */
  readonly segments: readonly SegmentStatus[];
  readonly uptimeMs: number;
  /** Client addresses of all members; absent where nobody has said it yet. */
  readonly clientAddresses: ReadonlyMap<NodeId, string | undefined>;
  readonly peerAddresses: ReadonlyMap<NodeId, string | undefined>;
}

/** Chooses some of all segments. */
export type SegmentSelection = (all: readonly SegmentStatus[]) => readonly SegmentStatus[];

/** Corruption for which a node has asked all others in vain. */
export interface CorruptionStatus {
  /** The place and the cause, one line. */
  readonly what: string;
  /** What the operator can do, one line. */
  readonly fix: string;
  /** Waiting does not help: every node has answered. */
  readonly isLost: boolean;
  /** The node can commit nothing. Otherwise only reads of that place fail. */
  readonly stopsLog: boolean;
}

/** Who leads after a transfer of the leadership. */
export interface NewLeader {
  readonly leaderId: NodeId;
  readonly term: Term;
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends CallOptions {
  /** No answer from before the high watermark was here: what the reader's session has seen. */
  readonly minHighWatermark?: Offset | undefined;
}

/** A file that does not change any more. A sealed segment is named by its first entry. */
export type ImmutableFile = FileWanted | { readonly kind: "segment"; readonly index: LogIndex };

/** The node as its service sees it. All promises reject with LogError only. */
export interface NodeApi {
  readonly nodeId: NodeId;
  /** Calls `settle` exactly once: acknowledged, refused (`failed`), or `unknown`. */
  append(batch: AppendBatch, settle: Settle): void;
  /** Fences earlier epochs of this producer on this leader. Refused off the leader. */
  openProducer(id: number, epoch: number): ProducerOpened;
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
  /** Bytes of a file from `position` on; absent: this node has no such file that is intact. */
  readFile(file: ImmutableFile, position: number): Promise<FilePiece | undefined>;
  status(): NodeStatus;
  /**
   * Hands the leadership to `to`, or to any node that can take over. Refused off the leader.
   * Appends wait meanwhile; if it fails, this node continues to lead.
   */
  transferLeadership(to?: NodeId): Promise<NewLeader>;
  /** @throws LogError UNAVAILABLE before the log is recovered */
  readonly keyIndex: KeyIndexApi;
  /** Settings, segments and snapshots. */
  readonly lifecycle: LifecycleApi;
  /** Who belongs to the cluster. */
  readonly members: MembersApi;
  readonly cursors: CursorsApi;
  /** Counters, gauges and histograms of this node, each time as they are now. */
  metrics(): readonly MetricFamily[];
  /** The latest events of this run after `afterSeq`, oldest first: the flight recorder. */
  trace(afterSeq?: number): readonly TraceEvent[];
  /** The terms of the whole log; absent until it is recovered. */
  terms(): LogTerms | undefined;
  /** `true` while this node can serve appends or knows who can. */
  readonly healthy: boolean;
  /** Called at every change of role, leader or readiness; returns how to stop. */
  onChange(listener: () => void): () => void;
}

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

/**
 * What operators can do with a log. Only the leader changes it; a change resolves when it is
 * applied. All promises reject with LogError only.
 */
export interface LifecycleApi {
  /** Replaces the given settings; answers all of them as applied. */
  changeSettings(changes: Partial<LogSettings>): Promise<LogSettings>;
  /** The settings in force; absent until the first leader has appended them. */
  settings(): LogSettings | undefined;
  /** Moves the log start: at most to the high watermark, never back. Answers the new one. */
  trim(beforeOffset: Offset): Promise<Offset>;
  /** Rolls where needed and marks the newest seal; answers its index. */
  triggerSnapshot(): Promise<LogIndex>;
  /** Starts a new segment unless the active one is empty; answers its first index. */
  roll(): Promise<LogIndex>;
  /**
   * Raises the cluster version to the newest that this program knows; answers the one in force.
   * Refused while a member has not shown that it knows it. There is no way back.
   */
  upgrade(): Promise<number>;
  /** Compacted segments first, then those of the log, oldest first. */
  retentionStatus(select?: SegmentSelection): readonly SegmentRetention[];
  snapshots(): SnapshotStatus;
}

/** How far a learner is, as the leader sees it. */
export interface LearnerProgress {
  readonly nodeId: NodeId;
  readonly missingEntries: number;
  /** Estimated. */
  readonly missingBytes: number;
  /** What it received in the last few seconds. */
  readonly bytesPerSecond: number;
  /** Until it has all, if the log grows as now; absent: it does not catch up. */
  readonly remainingMs: number | undefined;
  /** It has answered lately. */
  readonly connected: boolean;
  /** It could vote: it gets all new entries within an election timeout. */
  readonly isClose: boolean;
}

/** Only the leader changes the members. All promises reject with LogError only. */
export interface MembersApi {
  /**
   * The members that the next change begins with.
   * @throws LogError off the leader, and while another change is under way
   */
  present(): Membership;
  /** Makes these the members. Resolves when the change has ended. */
  change(wanted: Membership): Promise<void>;
  /** The others that do not answer, or whose disk does not count. */
  unavailable(): ReadonlySet<NodeId>;
  /** Whether this member answers at the peer address `address`. */
  isAt(nodeId: NodeId, address: string): Promise<boolean>;
  /** Empty off the leader. */
  learners(): readonly LearnerProgress[];
}
