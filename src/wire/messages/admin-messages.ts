// Generated from proto/balsa/admin/v1/admin.proto by `npm run messages`. Do not edit.
// Numbers are safe integers and not negative. A message that is not set is `null`; an `optional`
// field that is not set is absent. Received bytes are views of the message's memory.
import type { Method } from "../method.ts";

/**
 * Calls that concern one log apply to the default log. NamedLogAdmin has the same calls for the
 * other logs.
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
  readonly AddPartitions: Method<AddPartitionsRequest, AddPartitionsResponse>;
  readonly DeleteLog: Method<DeleteLogRequest, DeleteLogResponse>;
  readonly ReceiveLog: Method<ReceiveLogRequest, ReceiveLogResponse>;
  readonly WriteFile: Method<WriteFileRequest, WriteFileResponse>;
  readonly PublishLog: Method<PublishLogRequest, PublishLogResponse>;
}

export type NotInNamedLogAdmin =
  | "Upgrade"
  | "ChangeMember"
  | "Diagnostics"
  | "CreateLog"
  | "AddPartitions"
  | "DeleteLog"
  | "ReceiveLog"
  | "WriteFile"
  | "PublishLog";

export interface WireLogSettings {
  readonly segmentBytes?: number | undefined;
  readonly segmentMs?: number | undefined;
  readonly retentionMs?: number | undefined;
  readonly retentionBytes?: number | undefined;
  /** The policy is "delete", "compact" or "compact,delete". */
  readonly cleanupPolicy?: string | undefined;
  readonly snapshotMaxRecordBytes?: number | undefined;
  readonly snapshotMaxIntervalMs?: number | undefined;
  /** The ratio in millionths, so that 0.5 is written as 500000. */
  readonly minCleanableDirtyRatioMillionths?: number | undefined;
  readonly deleteRetentionMs?: number | undefined;
  readonly minCompactionLagMs?: number | undefined;
  /** The strategy is "key", "merge", "time-window" or "tiered". */
  readonly compactionStrategy?: string | undefined;
  readonly remoteStorageEnable?: boolean | undefined;
  readonly localRetentionMs?: number | undefined;
  readonly localRetentionBytes?: number | undefined;
  readonly keyIndex?: boolean | undefined;
  readonly retentionKeepUnprocessed?: boolean | undefined;
  readonly maxCompactionLagMs?: number | undefined;
  /** Either "CreateTime" or "LogAppendTime". */
  readonly messageTimestampType?: string | undefined;
  readonly maxMessageBytes?: number | undefined;
  /** Whether compaction keeps the log's last record, even if it is an expired tombstone. */
  readonly compactionKeepLastRecord?: boolean | undefined;
  /** In a change, 0 removes the limit. */
  readonly segmentRecords?: number | undefined;
  readonly compactionWindowMs?: number | undefined;
  /** One of "auto", "hash" and "any". Cluster version 16. */
  readonly keyRouting?: string | undefined;
}

export type GetSettingsRequest = object;

export interface GetSettingsResponse {
  /** Unset until the first leader has chosen the settings. An unset setting is unlimited. */
  readonly settings: WireLogSettings | null;
}

export interface ChangeSettingsRequest {
  readonly changes: WireLogSettings | null;
  /** Settings that become unlimited: segment_ms, retention_ms, retention_bytes. */
  readonly unlimited: readonly string[];
  /** If true, a change that would at once delete records fails with INVALID_ARGUMENT. */
  readonly refuseDeletion?: boolean | undefined;
}

export interface TrimRequest {
  /** The new log start offset. */
  readonly beforeOffset: number;
}

export interface TrimResponse {
  readonly logStartOffset: number;
}

export interface TriggerSnapshotRequest {
  /** How long the leader may wait for its compaction and deletions before it answers. */
  readonly waitMs?: number | undefined;
}

export interface TriggerSnapshotResponse {
  /** The Raft index of the last entry in the snapshot. */
  readonly index: number;
  /** The offset after the last record in the snapshot. The log can be trimmed up to there. */
  readonly offset: number;
  /** What the snapshot has freed on the leader's disk. It is always set. */
  readonly cleanup: WireSnapshotCleanup | null;
  /** Set if the leader runs inside a program, and has saved that program's state for this call. */
  readonly state?: WireSavedState | null | undefined;
}

/** The state of a program, saved as records in the log. */
export interface WireSavedState {
  /** The state covers the records before this offset, which are trimmed. */
  readonly offset: number;
  readonly bytes: number;
}

/** What a triggered snapshot has freed on the leader's disk. */
export interface WireSnapshotCleanup {
  /**
   * The id of the leader, whose disk these figures describe. The other nodes clean up by the same
   * rules, each at its own pace.
   */
  readonly nodeId: string;
  /**
   * The outcome: "taken", "unchanged" if no record was added since the last snapshot, or "none" if
   * the log is empty or uses remote storage.
   */
  readonly snapshot: string;
  /** The number of segments that were deleted during the call. */
  readonly deletedSegments: number;
  readonly deletedBytes: number;
  /** The size of the compacted log afterwards. */
  readonly compactedBytes: number;
  /** By how much the segments and the compacted log together have shrunk. */
  readonly freedBytes: number;
  /** The segments up to the snapshot's index that are still on the disk. */
  readonly keptSegments: number;
  readonly keptBytes: number;
  /** Why no more was freed. docs/reference/storage.md lists the reasons. */
  readonly reason: string;
  /** The reason as a sentence, with its numbers. */
  readonly explanation: string;
}

export interface RollRequest {
  /**
   * If true, a segment is also ended if it has no records but has other changes, such as trims,
   * settings or commits of groups.
   */
  readonly withoutRecords: boolean;
}

export interface RollResponse {
  /** The Raft index of the new segment's first entry. */
  readonly firstIndex: number;
}

export type UpgradeRequest = object;

export interface UpgradeResponse {
  readonly clusterVersion: number;
  /** The compacted or indexed topics with several partitions and key.routing=any. */
  readonly topicsWithAnyRouting: readonly string[];
  /** The topics whose keys are still being verified. That goes on without the call. */
  readonly unverifiedTopics: readonly string[];
}

export interface MembersRequest {
  /** If true, the node answers at once with what it knows, without asking a majority. */
  readonly local?: boolean | undefined;
}

export interface MembersResponse {
  readonly members: readonly WireMember[];
}

export interface WireMember {
  readonly nodeId: string;
  /** The role is "voter", "learner", "becomes a voter" or "is being removed". */
  readonly role: string;
  /** Empty if only the configuration files have the address. */
  readonly peerAddress: string;
  readonly clientAddress: string;
  /** Only the leader sets this, for learners. */
  readonly catchUp: WireCatchUp | null;
  /** True if the member becomes a voter as soon as it has nearly caught up with the leader. */
  readonly becomesVoter: boolean;
  /** The voter that this member replaces when it becomes a voter, or empty. */
  readonly replaces: string;
  /**
   * The member's rank as preferred leader: 1 is the first choice, 2 the second, and so on. It is 0
   * if the member is not preferred.
   */
  readonly preference: number;
  /** The named logs in which the member does not vote yet, or which it has not left yet. */
  readonly awaitedBy: readonly string[];
  /** No majority has confirmed the list. It may lack new members, or have removed ones. */
  readonly unconfirmed?: boolean | undefined;
}

/** A learner's progress in catching up with the leader. */
export interface WireCatchUp {
  readonly missingEntries: number;
  /** An estimate of the bytes that the learner still lacks. */
  readonly missingBytes: number;
  readonly bytesPerSecond: number;
  /** The time until the learner has caught up. Unset if it is not catching up. */
  readonly remainingMs?: number | undefined;
  /** True if the learner has answered recently. */
  readonly connected: boolean;
  /** True if the learner receives new entries within an election timeout, and so could vote. */
  readonly close: boolean;
}

export interface ChangeMemberRequest {
  /** The change is "add", "update", "promote", "remove" or "replace". */
  readonly change: string;
  readonly nodeId: string;
  /** Where the other nodes reach a new member, or one that has moved. */
  readonly peerAddress: string;
  /**
   * For `replace`, the node that takes the place of node_id. If it is empty, the same node returns
   * on a new disk.
   */
  readonly by: string;
  /** For `add`, whether the node becomes a voter as soon as it has nearly caught up. */
  readonly autoPromote: boolean;
  /** If true, the leader only reports what would change. */
  readonly dryRun: boolean;
}

export interface ChangeMemberResponse {
  /** False if the members are already as requested. */
  readonly changes: boolean;
  readonly before: WireVoters | null;
  /** The members after the change, once the learners that it promotes have become voters. */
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
  /** The preferred leaders, the best one first. If the list is empty, no node is preferred. */
  readonly nodeIds: readonly string[];
}

export interface TransferLeadershipRequest {
  /** The node that should lead. If it is empty, any node that can take over is chosen. */
  readonly to: string;
}

export interface TransferLeadershipResponse {
  readonly leaderId: string;
  readonly term: number;
}

export interface SegmentsRequest {
  /**
   * These two fields select a page: the first max_segments segments, by first_index, from
   * from_index on. If max_segments is 0, all are returned, which fails if they do not fit into a
   * message.
   */
  readonly fromIndex?: number | undefined;
  readonly maxSegments?: number | undefined;
  /** Asks for state_keys. The node first catches up with the log, which needs a majority. */
  readonly keys?: boolean | undefined;
  /**
   * Asks only for the segments beyond the retention limits. Their reason is "goes next" if the
   * leader would delete them now, and "unprocessed" if it would keep them for a consumer.
   */
  readonly dryRun?: WireRetentionLimits | null | undefined;
}

/** Each limit that is given takes the place of the log's setting. */
export interface WireRetentionLimits {
  readonly retentionBytes?: number | undefined;
  readonly retentionMs?: number | undefined;
}

export interface SegmentsResponse {
  readonly nodeId: string;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** The segments, oldest first. */
  readonly segments: readonly WireSegmentOutlook[];
  /** Missing unless the request has asked for it. */
  readonly stateKeys?: WireStateKeys | null | undefined;
  /** True in the answer to a dry run, so that a caller can be sure that the node has done one. */
  readonly isDryRun?: boolean | undefined;
  /** True if a program builds its state from this log. A backup keeps that fact. */
  readonly hasStateMachine?: boolean | undefined;
}

/**
 * The encryption keys that a log needs even without records: its current key, and those of stored
 * names, metadata and errors. While the node has a folder that a rescue has kept, these are all its
 * keys.
 */
export interface WireStateKeys {
  readonly keyIds: readonly string[];
}

export interface WireSegmentOutlook {
  readonly file: string;
  /** The state is "active", "closed", "sealed", "compacted" or "remote". */
  readonly state: string;
  readonly baseOffset: number;
  readonly nextOffset: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly bytes: number;
  readonly firstTimestamp: number;
  readonly lastTimestamp: number;
  /** Why the segment is still kept. docs/reference/storage.md lists the possible reasons. */
  readonly reason: string;
  /** The reason as a sentence, with numbers. */
  readonly explanation: string;
  /** When the segment will be deleted, in milliseconds since 1970. Unset if it is not known. */
  readonly goesAt?: number | undefined;
  /** The size on this node's disk. It is set only if the file is compressed. */
  readonly storedBytes?: number | undefined;
  /**
   * The ids of the keys that the segment's records need, and "plain" if some are not encrypted.
   * The list is empty if no record is encrypted.
   */
  readonly keyIds: readonly string[];
  /** The segment's object in remote storage, or empty if it has none. */
  readonly object: string;
  /**
   * The total size of the segment's entries that have records, or the segment's whole size if that
   * total is not known yet. It is set only for the segment with the oldest record that a consumer
   * has not processed, and for all later segments.
   */
  readonly unprocessedBytes?: number | undefined;
}

export type SnapshotsRequest = object;

export interface SnapshotsResponse {
  readonly nodeId: string;
  /** The last index in the newest snapshot, or 0 if there is no snapshot. */
  readonly index: number;
  readonly checkpoints: readonly WireCheckpoint[];
  readonly transfers: readonly WireTransfer[];
  /** Corrupt files of the compacted log, which are being repaired from other nodes. */
  readonly damaged: readonly WireDamagedFile[];
}

export interface WireDamagedFile {
  readonly file: string;
  /** The position of the first corrupt byte. */
  readonly position: number;
  readonly what: string;
}

export interface WireCheckpoint {
  readonly file: string;
  readonly index: number;
  readonly bytes: number;
  /** Why the file is corrupt. Empty if no corruption is known. */
  readonly damage: string;
}

export interface WireTransfer {
  readonly peer: string;
  /** The direction is "sending" or "receiving". */
  readonly direction: string;
  readonly bytes: number;
  readonly totalBytes: number;
}

export interface ReadFileRequest {
  /** The kind is "segment", "checkpoint", "manifest" or "compacted". */
  readonly kind: string;
  /** The first index of a segment, or the last index that a checkpoint covers. */
  readonly index: number;
  /** For a compacted segment, the SHA-256 of the file in hex, as listed in the manifest. */
  readonly sha256: string;
  readonly position: number;
}

export interface ReadFileResponse {
  /** The size of the whole file. Unset if this node has no such file, or its copy is corrupt. */
  readonly totalBytes?: number | undefined;
  /** The bytes from the position on. Empty at the end of the file. */
  readonly content: Uint8Array;
}

export interface DiagnosticsRequest {
  /**
   * With 1 to 32 prefixes, only the metrics whose names begin with one of them are returned, and
   * their label `log` has the names of ListLogs. Otherwise all metrics are returned.
   */
  readonly metricPrefixes: readonly string[];
}

export interface DiagnosticsResponse {
  readonly nodeId: string;
  /** The metrics of /metrics that were requested, in Prometheus' text format. */
  readonly metrics: string;
  /** The settings contain no secrets. For keys and tokens they contain only the paths. */
  readonly configuration: readonly WireConfiguredSetting[];
}

/** A setting with which the node was started. */
export interface WireConfiguredSetting {
  readonly key: string;
  readonly value: string;
  /** Where the value comes from: a file and line, a variable, a flag, or "default". */
  readonly origin: string;
}

export interface CreateLogRequest {
  readonly name: string;
  /** Settings that are not given are taken from the node's configuration. */
  readonly settings: WireLogSettings | null;
  /** The settings that are unlimited, named as in ChangeSettingsRequest. */
  readonly unlimited: readonly string[];
  /**
   * 16 random hex digits, or empty. A request that is sent again with the same token gets the log
   * that the first one created, and not LOG_EXISTS.
   */
  readonly token: string;
  /**
   * The number of partitions. The default is 1. Each partition is a log: for the name `orders`,
   * partition 0 is the log `orders`, and partition 2 is the log `orders@2`.
   */
  readonly partitions?: number | undefined;
}

export interface CreateLogResponse {
  readonly id: string;
  /** The number of partitions. */
  readonly partitions?: number | undefined;
}

export interface AddPartitionsRequest {
  /** The id of partition 0, from ResolveLog. The new partitions get its settings. */
  readonly id: string;
  /**
   * The number of partitions that the topic will have. It must be higher than the current number.
   */
  readonly partitions: number;
  /**
   * 16 random hex digits that identify the request, or empty. If the request has already added the
   * partitions, a retry with the same token reports success.
   */
  readonly token: string;
  /**
   * If true, the call fails with INVALID_ARGUMENT if the topic has records, and is compacted or has
   * a key index. Most keys belong to another partition after an extension.
   */
  readonly refuseMovedKeys?: boolean | undefined;
  /**
   * Like refuse_moved_keys, but for any topic with records. A key's new records can overtake its
   * old ones after an extension.
   */
  readonly refuseReorderedKeys?: boolean | undefined;
}

export type AddPartitionsResponse = object;

export interface DeleteLogRequest {
  /** The id from ResolveLog. So a repeated request cannot delete a later log of the same name. */
  readonly id: string;
}

export type DeleteLogResponse = object;

/**
 * A log that begins with the files of a backup. `balsa restore` and `balsa log copy` describe it.
 */
export interface WireIncomingLog {
  readonly name: string;
  /**
   * 16 hex digits, with which the ids of the partitions end. So a repeated command finds its log.
   */
  readonly token: string;
  /** The cluster version that the files need. */
  readonly clusterVersion: number;
  /** The voters for which the added entries were made. */
  readonly voters: readonly string[];
  /** The encryption keys that the files need. */
  readonly keyIds: readonly string[];
  readonly partitions: readonly WireIncomingPartition[];
}

export interface WireIncomingPartition {
  /** The settings with which an empty partition begins, as JSON in the form of a settings entry. */
  readonly settings: string;
  /** The disk space that the partition needs. */
  readonly bytes: number;
  /** The number of files. With 0, the partition begins empty, and needs no further field. */
  readonly files: number;
  /** A hash of the names and contents of the files. */
  readonly digest: string;
  /** The number of bytes that are kept of the last segment. */
  readonly activeBytes: number;
  /** The last entry that is kept, and the offset after its records. */
  readonly endIndex: number;
  readonly endOffset: number;
  /** The chain value before entry 1. */
  readonly firstChain: number;
  /**
   * The id of the log from which the cipher keys are derived. It is empty if nothing is encrypted.
   */
  readonly cipherId: string;
  /** The entries that the nodes add at the end. */
  readonly entries: readonly WireIncomingEntry[];
}

export interface WireIncomingEntry {
  /** The type is "config" or "control". */
  readonly type: string;
  readonly payload: Uint8Array;
}

export interface ReceiveLogRequest {
  readonly log: WireIncomingLog | null;
  /** If true, the node only checks that it has the keys, the remote storage and the space. */
  readonly onlyChecks: boolean;
}

export interface ReceiveLogResponse {
  readonly partitions: readonly WireReceivedPartition[];
}

export interface WireReceivedPartition {
  /** Names the directory that takes the files. */
  readonly key: string;
  /** The step is "receiving", "completing" or "staged". A staged partition needs nothing more. */
  readonly step: "receiving" | "completing" | "staged";
}

export interface WriteFileRequest {
  /** The name of the new log, and the key from ReceiveLog. */
  readonly name: string;
  readonly key: string;
  readonly file: WireIncomingFile | null;
  /** The node drops the content unless it continues what has arrived. */
  readonly position: number;
  readonly content: Uint8Array;
}

export interface WireIncomingFile {
  /** The kind is "segment", "checkpoint", "manifest" or "compacted". */
  readonly kind: string;
  readonly name: string;
  readonly bytes: number;
  /** The SHA-256 in hex. For a segment it covers the frames, as in its footer. */
  readonly sha256: string;
}

export interface WriteFileResponse {
  /** Where the next piece begins: the size once the file is verified, or 0 if that has failed. */
  readonly position: number;
}

export interface PublishLogRequest {
  readonly log: WireIncomingLog | null;
  /** If true, nothing is created. The log may then be described in part. */
  readonly onlyChecks: boolean;
  /** The names of groups and queues in the backup, which the command wants to print. */
  readonly encryptedNames: readonly WireEncryptedName[];
}

export interface WireEncryptedName {
  readonly text: string;
  readonly hash: string;
  /** That of a partition, or empty for the default log. */
  readonly cipherId: string;
}

export interface PublishLogResponse {
  /** The id of partition 0. After a check, it is empty unless this token has created the log. */
  readonly id: string;
  readonly voters: readonly string[];
  /**
   * One for each encrypted name. It is empty if the node lacks the key, or the caller the right.
   */
  readonly names: readonly string[];
}
