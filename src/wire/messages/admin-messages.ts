// Generated from proto/balsa/admin/v1/admin.proto by `npm run messages`. Do not edit.
// Numbers are safe integers and not negative. A message that is not set is `null`; an `optional`
// field that is not set is absent. Received bytes are views of the message's memory.
import type { Method } from "../method.ts";

/**
 * What concerns one log means the default log. NamedLogAdmin has those calls for the other logs.
 */
export interface AdminService {
  readonly GetSettings: Method<GetSettingsRequest, GetSettingsResponse>;
  readonly ChangeSettings: Method<ChangeSettingsRequest, GetSettingsResponse>;
  readonly Trim: Method<TrimRequest, TrimResponse>;
  readonly TriggerSnapshot: Method<TriggerSnapshotRequest, TriggerSnapshotResponse>;
  readonly Roll: Method<RollRequest, RollResponse>;
  readonly Upgrade: Method<UpgradeRequest, UpgradeResponse>;
  readonly Members: Method<MembersRequest, MembersResponse>;
  readonly ChangeMember: Method<ChangeMemberRequest, ChangeMemberResponse>;
  readonly PreferLeaders: Method<PreferLeadersRequest, MembersResponse>;
  readonly TransferLeadership: Method<TransferLeadershipRequest, TransferLeadershipResponse>;
  readonly Segments: Method<SegmentsRequest, SegmentsResponse>;
  readonly Snapshots: Method<SnapshotsRequest, SnapshotsResponse>;
  readonly ReadFile: Method<ReadFileRequest, ReadFileResponse>;
  readonly Diagnostics: Method<DiagnosticsRequest, DiagnosticsResponse>;
  readonly CreateLog: Method<CreateLogRequest, CreateLogResponse>;
  readonly DeleteLog: Method<DeleteLogRequest, DeleteLogResponse>;
}

export interface WireLogSettings {
  readonly segmentBytes?: number | undefined;
  readonly segmentMs?: number | undefined;
  readonly retentionMs?: number | undefined;
  readonly retentionBytes?: number | undefined;
  /** delete | compact | compact,delete */
  readonly cleanupPolicy?: string | undefined;
  readonly snapshotMaxRecordBytes?: number | undefined;
  readonly snapshotMaxIntervalMs?: number | undefined;
  /** 0.5 is 500000. */
  readonly minCleanableDirtyRatioMillionths?: number | undefined;
  readonly deleteRetentionMs?: number | undefined;
  readonly minCompactionLagMs?: number | undefined;
  /** key | merge | time-window | tiered */
  readonly compactionStrategy?: string | undefined;
  readonly remoteStorageEnable?: boolean | undefined;
  readonly localRetentionMs?: number | undefined;
  readonly localRetentionBytes?: number | undefined;
}

export type GetSettingsRequest = object;

export interface GetSettingsResponse {
  /** Unset before the first leader has chosen them. A setting that is unset is unlimited. */
  readonly settings: WireLogSettings | null;
}

export interface ChangeSettingsRequest {
  readonly changes: WireLogSettings | null;
  /** Settings that become unlimited: segment_ms, retention_ms, retention_bytes. */
  readonly unlimited: readonly string[];
}

export interface TrimRequest {
  /** The new log start offset. */
  readonly beforeOffset: number;
}

export interface TrimResponse {
  readonly logStartOffset: number;
}

export type TriggerSnapshotRequest = object;

export interface TriggerSnapshotResponse {
  /** Raft index of the last entry in the snapshot. */
  readonly index: number;
  /** Offset after the last record in the snapshot: the log can be trimmed up to there. */
  readonly offset: number;
}

export interface RollRequest {
  /**
   * Also end a segment that has no records, but other changes: trims, settings, commits of groups.
   */
  readonly withoutRecords: boolean;
}

export interface RollResponse {
  /** Raft index of the new segment's first entry. */
  readonly firstIndex: number;
}

export type UpgradeRequest = object;

export interface UpgradeResponse {
  readonly clusterVersion: number;
}

export interface MembersRequest {
  /** Do not ask a majority: answer at once with what this node knows. */
  readonly local?: boolean | undefined;
}

export interface MembersResponse {
  readonly members: readonly WireMember[];
}

export interface WireMember {
  readonly nodeId: string;
  /** voter | learner | becomes a voter | is being removed */
  readonly role: string;
  /** Empty where only the configuration files have it. */
  readonly peerAddress: string;
  readonly clientAddress: string;
  /** Only the leader sets this, for learners. */
  readonly catchUp: WireCatchUp | null;
  /** It becomes a voter as soon as it is close to the leader. */
  readonly becomesVoter: boolean;
  /** The voter whose place it takes then; may be empty. */
  readonly replaces: string;
  /** 1: it should lead if it can; 2: if the first cannot, and so on; 0: as good as others. */
  readonly preference: number;
  /** The named logs in which it does not vote yet, or which it has not left yet. */
  readonly awaitedBy: readonly string[];
  /** No majority has confirmed the list. It may lack new members, or have removed ones. */
  readonly unconfirmed?: boolean | undefined;
}

/** How far a learner is. */
export interface WireCatchUp {
  readonly missingEntries: number;
  /** Estimated. */
  readonly missingBytes: number;
  readonly bytesPerSecond: number;
  /** Unset: it does not catch up. */
  readonly remainingMs?: number | undefined;
  /** It has answered lately. */
  readonly connected: boolean;
  /** It gets all new entries within an election timeout: it could vote. */
  readonly close: boolean;
}

export interface ChangeMemberRequest {
  /** add | update | promote | remove | replace */
  readonly change: string;
  readonly nodeId: string;
  /** Where the other nodes reach a new member, or one that has moved. */
  readonly peerAddress: string;
  /** Of `replace`: the node that takes the place of node_id. Empty: the same one, on a new disk. */
  readonly by: string;
  /** Of `add`: the node becomes a voter as soon as it is close to the leader. */
  readonly autoPromote: boolean;
  /** Change nothing: only say what would change. */
  readonly dryRun: boolean;
}

export interface ChangeMemberResponse {
  /** False: the members are so already. */
  readonly changes: boolean;
  readonly before: WireVoters | null;
  /** When learners that this change promotes are voters. */
  readonly after: WireVoters | null;
  readonly warnings: readonly string[];
}

export interface WireVoters {
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  readonly majority: number;
  /** How many voters may fail at the same time. */
  readonly failures: number;
}

export interface PreferLeadersRequest {
  /** The best one first; empty: none is preferred. */
  readonly nodeIds: readonly string[];
}

export interface TransferLeadershipRequest {
  /** Empty: any node that can take over. */
  readonly to: string;
}

export interface TransferLeadershipResponse {
  readonly leaderId: string;
  readonly term: number;
}

export interface SegmentsRequest {
  /**
   * A page of the segments: those whose first_index is at least from_index, and of these the
   * max_segments with the lowest one. 0: all, which fails when they do not fit into a message.
   */
  readonly fromIndex?: number | undefined;
  readonly maxSegments?: number | undefined;
}

export interface SegmentsResponse {
  readonly nodeId: string;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** Oldest first. */
  readonly segments: readonly WireSegmentOutlook[];
}

export interface WireSegmentOutlook {
  readonly file: string;
  /** active | closed | sealed | compacted | remote */
  readonly state: string;
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly bytes: number;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  /** One of the reasons in docs/guide/retention.md. */
  readonly reason: string;
  /** The reason as a sentence, with numbers. */
  readonly explanation: string;
  /** When the segment will be deleted, milliseconds since 1970; unset: unknown. */
  readonly goesAt?: number | undefined;
  /** Size on this node's disk; unset unless the file is compressed. */
  readonly storedBytes?: number | undefined;
  /**
   * Ids of the keys that its records need, and "plain" if some are not encrypted. Empty: all are
   * plain.
   */
  readonly keyIds: readonly string[];
  /** Its object in the remote storage; empty: it has none. */
  readonly object: string;
}

export type SnapshotsRequest = object;

export interface SnapshotsResponse {
  readonly nodeId: string;
  /** Last entry of the newest snapshot; 0: none. */
  readonly index: number;
  readonly checkpoints: readonly WireCheckpoint[];
  readonly transfers: readonly WireTransfer[];
  /** Corrupt files of the compacted log, which are being repaired from other nodes. */
  readonly damaged: readonly WireDamagedFile[];
}

export interface WireDamagedFile {
  readonly file: string;
  /** First corrupt byte. */
  readonly position: number;
  readonly what: string;
}

export interface WireCheckpoint {
  readonly file: string;
  readonly index: number;
  readonly bytes: number;
  /** Why the file is corrupt; empty unless it is known to be. */
  readonly damage: string;
}

export interface WireTransfer {
  readonly peer: string;
  /** sending | receiving */
  readonly direction: string;
  readonly bytes: number;
  readonly totalBytes: number;
}

export interface ReadFileRequest {
  /** segment | checkpoint | manifest | compacted */
  readonly kind: string;
  /** Of a segment its first entry, of a checkpoint the last entry that it covers. */
  readonly index: number;
  /** Of a compacted segment: the SHA-256 of the file in hex, as the manifest has it. */
  readonly sha256: string;
  readonly position: number;
  /**
   * The caller knows that a cluster may have several logs. Without it such a cluster refuses, so
   * that no older program takes the default log for a whole backup.
   */
  readonly knowsLogs: boolean;
}

export interface ReadFileResponse {
  /** Size of the whole file. Unset: this node has no such file, or it is corrupt here. */
  readonly totalBytes?: number | undefined;
  /** Bytes from the position on; none at the end of the file. */
  readonly content: Uint8Array;
}

export type DiagnosticsRequest = object;

export interface DiagnosticsResponse {
  readonly nodeId: string;
  /** As on /metrics, in Prometheus' text format. */
  readonly metrics: string;
  /** No setting has a secret as its value: of keys and tokens it has the paths. */
  readonly configuration: readonly WireConfiguredSetting[];
}

/** A setting with which the node was started. */
export interface WireConfiguredSetting {
  readonly key: string;
  readonly value: string;
  /** A file and line, a variable, a flag, or "default". */
  readonly origin: string;
}

export interface CreateLogRequest {
  readonly name: string;
  /** Those that are not given are the ones in the configuration of the node. */
  readonly settings: WireLogSettings | null;
  /** As in ChangeSettingsRequest. */
  readonly unlimited: readonly string[];
  /**
   * 16 random hex digits, or empty. A request that is sent again with the same token gets the log
   * that the first one created, and not LOG_EXISTS.
   */
  readonly token: string;
}

export interface CreateLogResponse {
  readonly id: string;
}

export interface DeleteLogRequest {
  /** From ResolveLog. A request that is sent again cannot hit a later log of the name. */
  readonly id: string;
}

export type DeleteLogResponse = object;
