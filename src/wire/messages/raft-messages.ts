// Generated from proto/balsa/raft/v1/raft.proto by `npm run messages`. Do not edit.
// Numbers are safe integers and not negative. A message that is not set is `null`; an `optional`
// field that is not set is absent. Received bytes are views of the message's memory.
import type { Method } from "../method.ts";

export interface RaftService {
  readonly Meet: Method<WireMeeting, WireMeeting>;
  readonly RequestVote: Method<RequestVoteRequest, RequestVoteResponse>;
  readonly AppendEntries: Method<AppendEntriesRequest, AppendEntriesResponse>;
  readonly TimeoutNow: Method<TimeoutNowRequest, TimeoutNowResponse>;
  readonly ReadIndex: Method<ReadIndexRequest, ReadIndexResponse>;
  readonly FetchEntries: Method<FetchEntriesRequest, FetchEntriesResponse>;
  readonly FetchFile: Method<FetchFileRequest, FetchFileResponse>;
  readonly InstallSnapshot: Method<InstallSnapshotRequest, InstallSnapshotResponse>;
  readonly Logs: Method<WireLogBatch, WireLogBatch>;
  readonly FetchLogEntries: Method<FetchEntriesRequest, FetchEntriesResponse>;
  readonly FetchLogFile: Method<FetchFileRequest, FetchFileResponse>;
  readonly InstallLogSnapshot: Method<InstallSnapshotRequest, InstallSnapshotResponse>;
}

export interface WireLogBatch {
  readonly messages: readonly WireLogMessage[];
}

export interface WireLogMessage {
  readonly logId: string;
  readonly kind: WireKind;
  /** Each body is decoded separately, so that an invalid body affects only its own log. */
  readonly body: Uint8Array;
  /** A handshake and its answer have the same call id. */
  readonly callId: number;
  /** In a pulse, the sender's wall clock in milliseconds since 1970. */
  readonly wallMs?: number | undefined;
  /** In a Raft answer, the highest sequence number of a named log that the sender has heard of. */
  readonly newestLog?: number | undefined;
}

/**
 * What is sent. A kind that is named after a message, such as APPEND_ENTRIES_REQUEST, has that
 * message in `body`.
 */
export type WireKind =
  | "KIND_UNSPECIFIED"
  | "APPEND_ENTRIES_REQUEST"
  | "APPEND_ENTRIES_RESPONSE"
  | "REQUEST_VOTE_REQUEST"
  | "REQUEST_VOTE_RESPONSE"
  | "TIMEOUT_NOW_REQUEST"
  | "READ_INDEX_REQUEST"
  | "READ_INDEX_RESPONSE"
  | "MEETING"
  | "CLOSED"
  | "UNKNOWN_LOG"
  | "REST"
  | "PULSE";

export interface WireMeeting {
  readonly nodeId: string;
  readonly diskId: string;
  /** Empty before the cluster bootstrap. */
  readonly clusterId: string;
  readonly voters: readonly WireVoter[];
  readonly formed: boolean;
  readonly incarnation: number;
  /** The sender's wall clock in milliseconds since 1970, or 0 if it is not known. */
  readonly wallMs: number;
  /** The newest cluster version that the sender's program supports. 0 means the first. */
  readonly supportedVersion: number;
  /**
   * The cluster's version when it was founded. The next field is its current version, as far as
   * the sender has applied the log.
   */
  readonly initialVersion: number;
  readonly clusterVersion: number;
  /** The value of the chain checksum before entry 1. */
  readonly firstChain?: number | undefined;
  /** The currentTerm on the sender's disk. */
  readonly term: number;
  /** What the sender has stored about the receiver's disk. */
  readonly mark: WireDiskMark | null;
  /** The sender has compared its disk with what the receiver had stored about it. */
  readonly compared: boolean;
  /** A random id of the sender's process. */
  readonly bootId: string;
  /** The members that the sender knows, with their addresses. */
  readonly members: readonly WireMemberAddress[];
  /** The receiver's status in the sender's cluster. */
  readonly standing: WireStanding;
  /** Where clients reach the sender. */
  readonly clientAddress: string;
  /**
   * True if the sender's own log names the sender's disk. The receiver's log may be too old to
   * name it.
   */
  readonly isMember: boolean;
  /** The ids of the keys with which the sender can decrypt records. */
  readonly keyIds: readonly string[];
  /** The sender's catalogue: how many named logs were created, and the ids of those that exist. */
  readonly logsCreated: number;
  readonly logIds: readonly string[];
  /**
   * Set if the request's only purpose is to measure network links. The answer then has a
   * `linkReport`.
   */
  readonly linkProbe: WireLinkProbe | null;
  readonly linkReport: WireLinkReport | null;
  /**
   * The name of a missing topic that a Kafka client has tried to use. If it is set, the request
   * only asks the leader to create that topic.
   */
  readonly wantedTopic?: string | undefined;
  readonly wantedPartitions?: number | undefined;
  /** In the answer to a request with wanted_topic: why the topic cannot be created. */
  readonly topicRefusal?: string | undefined;
  /** The percentage of the recent time for which the sender's event loop was delayed. */
  readonly lostPercent?: number | undefined;
  /** The index of the newest configuration that the sender knows to be committed. */
  readonly committedConfiguration?: number | undefined;
  /** How far the sender's log reaches. It is absent until the sender has read the log. */
  readonly ends: WireLogEnds | null;
  /** True while the sender is still recovering any of its logs. */
  readonly isStarting: boolean;
  /** True if the sender knows that a program builds its state from this log. */
  readonly hasStateMachine: boolean;
}

export type WireStanding = "STANDING_UNSPECIFIED" | "STRANGER" | "UNREACHED" | "MEMBER" | "REMOVED";

export interface WireLogEnds {
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The newest entry that the sender knows to be committed. */
  readonly committedIndex: number;
  readonly committedTerm: number;
}

export interface WireLinkProbe {
  /** Asks the receiver to measure its links to the other voters before it answers. */
  readonly survey: boolean;
  readonly padding: Uint8Array;
}

export interface WireLinkReport {
  /** The voters to which the sender has measured a fast link. */
  readonly fastPeers: readonly string[];
  /**
   * True if the sender or one of its `fastPeers` has recently had a slow link while it was a
   * leader.
   */
  readonly wasSlow: boolean;
}

export interface WireMemberAddress {
  readonly nodeId: string;
  readonly peerAddress: string;
}

/** The term and incarnation that a disk once had. A disk with lower values has lost state. */
export interface WireDiskMark {
  readonly diskId: string;
  readonly term: number;
  readonly incarnation: number;
  /** Why the disk is known to have lost state. Empty if no loss is known. */
  readonly forgot: string;
}

export interface WireVoter {
  readonly nodeId: string;
  readonly diskId: string;
}

export interface RequestVoteRequest {
  readonly term: number;
  readonly candidateId: string;
  readonly lastLogIndex: number;
  readonly lastLogTerm: number;
  readonly preVote: boolean;
  /** True if the leader asked for this election. Voters then vote although they have a leader. */
  readonly transfer?: boolean | undefined;
  /** The index of the candidate's newest configuration, or 0 for the founding configuration. */
  readonly configurationIndex?: number | undefined;
}

export interface RequestVoteResponse {
  readonly term: number;
  readonly voteGranted: boolean;
  readonly preVote: boolean;
  /** The voter's wall clock in milliseconds since 1970, or 0 if it is not known. */
  readonly wallMs: number;
}

export interface AppendEntriesRequest {
  readonly term: number;
  readonly leaderId: string;
  readonly prevLogIndex: number;
  readonly prevLogTerm: number;
  /** The chain checksum of the entry at prev_log_index. Equal chains mean equal histories. */
  readonly prevChain: number;
  readonly leaderCommit: number;
  /** The highest ReadIndex round that the leader has begun. The response echoes it. */
  readonly readRound: number;
  /** Whole frames, with the same bytes as on disk. A heartbeat has none. */
  readonly frames: Uint8Array;
  /** In a heartbeat, the time that the leader gives to new entries. It is 0 if not known. */
  readonly logTimeMs: number;
  /** The trace contexts of the traced entries in `frames`. Usually the list is empty. */
  readonly traced: readonly TracedEntry[];
}

export interface TracedEntry {
  readonly index: number;
  /** The entry's parent span, in the W3C Trace Context format. */
  readonly traceparent: string;
}

export interface AppendEntriesResponse {
  readonly term: number;
  /** The last index that is both durable on the follower and verified against this leader. */
  readonly matchIndex: number;
  readonly readRound: number;
  readonly conflict: WireConflict | null;
  /**
   * True if the follower's disk is so full that it takes no more entries. A disk that is low, but
   * still takes some entries, is reported only in `unfitness`.
   */
  readonly diskLow: boolean;
  /** The follower's first corrupt entry. If the leader has deleted it, it sends a snapshot. */
  readonly firstFaulty?: number | undefined;
  /** The follower's wall clock in milliseconds since 1970, or 0 if it is not known. */
  readonly wallMs: number;
  /** True if readers are waiting at the follower, so that the leader reports commits at once. */
  readonly readersWait?: boolean | undefined;
  /**
   * The problems that would make the follower a poor leader, apart from disk_low. Each has one bit.
   */
  readonly unfitness?: number | undefined;
}

/** Tells the leader where to continue when prev_log_index did not match. */
export interface WireConflict {
  readonly prevLogIndex: number;
  /** The term of the follower's entry at prev_log_index. Unset if its log is shorter. */
  readonly conflictTerm?: number | undefined;
  readonly conflictIndex: number;
}

export interface FetchEntriesRequest {
  readonly index: number;
  readonly term: number;
  /** The chain checksum of the entry. Equal values mean equal logs up to that entry. */
  readonly chain: number;
}

export interface FetchEntriesResponse {
  readonly possession: WirePossession;
  readonly frame: Uint8Array;
  /** With DONT_HAVE, this is the currentTerm on the answering node's disk. */
  readonly term: number;
  /**
   * With HAVE_FAULTY, this is true if the entry is still in the answering node's log. Otherwise a
   * snapshot may have replaced it.
   */
  readonly held?: boolean | undefined;
}

export type WirePossession = "POSSESSION_UNSPECIFIED" | "HAVE" | "DONT_HAVE" | "HAVE_FAULTY";

export interface FetchFileRequest {
  readonly file: WireFile;
  /** The SHA-256 of a compacted file, in lower case hex. */
  readonly sha256: string;
  readonly index: number;
  readonly position: number;
}

export type WireFile = "FILE_UNSPECIFIED" | "MANIFEST" | "COMPACTED" | "CHECKPOINT";

export interface FetchFileResponse {
  /** The size of the whole file. Unset if the file does not exist or is corrupt here too. */
  readonly totalBytes?: number | undefined;
  /** The bytes from `position` on. Empty at the end of the file. */
  readonly content: Uint8Array;
}

export interface TimeoutNowRequest {
  readonly term: number;
}

export type TimeoutNowResponse = object;

export interface ReadIndexRequest {
  readonly term: number;
  readonly requestId: number;
}

export interface ReadIndexResponse {
  readonly term: number;
  readonly requestId: number;
  /** Unset if the answering node is not the leader. */
  readonly readIndex?: number | undefined;
}

/** The sender sends the offer first, and then the chunks. */
export interface InstallSnapshotRequest {
  readonly offer: WireSnapshotOffer | null;
  readonly chunk: WireSnapshotChunk | null;
}

export interface WireSnapshotOffer {
  readonly term: number;
  /**
   * Usually the sender. It names the receiver if that needs entries which its followers have
   * deleted.
   */
  readonly leaderId: string;
  /** The last entry that the snapshot covers. */
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly totalBytes: number;
  /** The SHA-256 of the whole content, in lower case hex. */
  readonly hash: string;
}

export interface WireSnapshotChunk {
  /** Where the previous chunk ended. The first chunk continues the part that the receiver has. */
  readonly position: number;
  readonly content: Uint8Array;
  readonly crc32: number;
}

/** The receiver sends `staged` first, then acknowledgements, and `done` at the end. */
export interface InstallSnapshotResponse {
  readonly staged: WireStagedSnapshot | null;
  /** Everything up to this position is written; the sender may be a window of bytes ahead. */
  readonly acknowledged?: number | undefined;
  /** Everything is verified, synced and handed to the core. */
  readonly done: boolean;
}

export interface WireStagedSnapshot {
  /** Empty when the receiver has no part of a snapshot. */
  readonly hash: string;
  readonly bytes: number;
}
