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
  /** Decoded by itself, so that an invalid one costs only its log. */
  readonly body: Uint8Array;
  /** A meeting and its answer have the same. */
  readonly callId: number;
}

/** Most kinds name the message in `body`. */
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
  | "UNKNOWN_LOG";

export interface WireMeeting {
  readonly nodeId: string;
  readonly diskId: string;
  /** Empty before the cluster bootstrap. */
  readonly clusterId: string;
  readonly voters: readonly WireVoter[];
  readonly formed: boolean;
  readonly incarnation: number;
  /** The sender's wall clock, milliseconds since 1970; 0: unknown. */
  readonly wallMs: number;
  /** Newest cluster version that the sender's program supports; 0: the first. */
  readonly supportedVersion: number;
  /** The cluster's version when it was founded, and as far as the sender has applied the log. */
  readonly initialVersion: number;
  readonly clusterVersion: number;
  /** Chain value before entry 1. */
  readonly firstChain?: number | undefined;
  /** currentTerm on the sender's disk. */
  readonly term: number;
  /** What the sender has stored about the receiver's disk. */
  readonly mark: WireDiskMark | null;
  /** The sender has compared its disk with what the receiver had stored about it. */
  readonly compared: boolean;
  /** Random number of the sender's process. */
  readonly bootId: string;
  /** The members that the sender knows, with their addresses. */
  readonly members: readonly WireMemberAddress[];
  /** What the receiver is in the sender's cluster. */
  readonly standing: WireStanding;
  /** Where clients reach the sender. */
  readonly clientAddress: string;
  /** The sender's own log names its disk. The receiver's may be too old for that. */
  readonly isMember: boolean;
  /** Ids of the keys that the sender can decrypt records with. */
  readonly keyIds: readonly string[];
  /** The sender's catalogue: how many named logs were created, and the ids of those that exist. */
  readonly logsCreated: number;
  readonly logIds: readonly string[];
}

export type WireStanding = "STANDING_UNSPECIFIED" | "STRANGER" | "UNREACHED" | "MEMBER" | "REMOVED";

export interface WireMemberAddress {
  readonly nodeId: string;
  readonly peerAddress: string;
}

/** Term and incarnation that a disk once had: a disk with less has lost state. */
export interface WireDiskMark {
  readonly diskId: string;
  readonly term: number;
  readonly incarnation: number;
  /** Why the disk is known to have lost state; empty: it is not. */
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
  /** The leader asked for this election: voters that hear from it vote all the same. */
  readonly transfer?: boolean | undefined;
  /**
   * The entry with the candidate's newest configuration. 0: the members that founded the cluster.
   */
  readonly configurationIndex?: number | undefined;
}

export interface RequestVoteResponse {
  readonly term: number;
  readonly voteGranted: boolean;
  readonly preVote: boolean;
  /** The voter's wall clock, milliseconds since 1970; 0: unknown. */
  readonly wallMs: number;
}

export interface AppendEntriesRequest {
  readonly term: number;
  readonly leaderId: string;
  readonly prevLogIndex: number;
  readonly prevLogTerm: number;
  /** Chain of the entry at prev_log_index: equal chains mean equal histories. */
  readonly prevChain: number;
  readonly leaderCommit: number;
  /** Highest ReadIndex round started; echoed in the response. */
  readonly readRound: number;
  /** Whole frames, with the same bytes as on disk; empty in a heartbeat. */
  readonly frames: Uint8Array;
  /** In a heartbeat: the leader's time for new entries; 0: unknown. */
  readonly logTimeMs: number;
  /** Of the entries in `frames` that are traced; mostly empty. */
  readonly traced: readonly TracedEntry[];
}

export interface TracedEntry {
  readonly index: number;
  /** W3C Trace Context. */
  readonly traceparent: string;
}

export interface AppendEntriesResponse {
  readonly term: number;
  /** min(durable, verified against this leader). */
  readonly matchIndex: number;
  readonly readRound: number;
  readonly conflict: WireConflict | null;
  /** The follower's disk is nearly full: it votes and follows, but cannot take much more. */
  readonly diskLow: boolean;
  /** The follower's first corrupt entry. If the leader has deleted it, it sends a snapshot. */
  readonly firstFaulty?: number | undefined;
  /** The follower's wall clock, milliseconds since 1970; 0: unknown. */
  readonly wallMs: number;
  /** Readers wait at the follower: the leader tells it of a commit at once. */
  readonly readersWait?: boolean | undefined;
}

/** Set when prev_log_index did not match: where the leader continues. */
export interface WireConflict {
  readonly prevLogIndex: number;
  /** Term of the follower's entry there; absent when its log is shorter. */
  readonly conflictTerm?: number | undefined;
  readonly conflictIndex: number;
}

export interface FetchEntriesRequest {
  readonly index: number;
  readonly term: number;
  /** Chain value of the entry: equal values mean equal logs up to it. */
  readonly chain: number;
}

export interface FetchEntriesResponse {
  readonly possession: WirePossession;
  readonly frame: Uint8Array;
  /** With DONT_HAVE: currentTerm on the answering node's disk. */
  readonly term: number;
  /**
   * With HAVE_FAULTY: the entry is still in that log. Otherwise a snapshot may have replaced it.
   */
  readonly held?: boolean | undefined;
}

export type WirePossession = "POSSESSION_UNSPECIFIED" | "HAVE" | "DONT_HAVE" | "HAVE_FAULTY";

export interface FetchFileRequest {
  readonly file: WireFile;
  /** In lower case hex. */
  readonly sha256: string;
  readonly index: number;
  readonly position: number;
}

export type WireFile = "FILE_UNSPECIFIED" | "MANIFEST" | "COMPACTED" | "CHECKPOINT";

export interface FetchFileResponse {
  /** Size of the whole file; absent when the file does not exist or is corrupt too. */
  readonly totalBytes?: number | undefined;
  /** From `position` on; empty at the end of the file. */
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
  /** Absent: this node is not the leader. */
  readonly readIndex?: number | undefined;
}

/** First the offer, then chunks. */
export interface InstallSnapshotRequest {
  readonly offer: WireSnapshotOffer | null;
  readonly chunk: WireSnapshotChunk | null;
}

export interface WireSnapshotOffer {
  readonly term: number;
  /** The sender; or the receiver, if it needs entries that its followers have deleted. */
  readonly leaderId: string;
  /** The last entry that the snapshot covers. */
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly totalBytes: number;
  /** SHA-256 of the whole content, in lower case hex. */
  readonly hash: string;
}

export interface WireSnapshotChunk {
  /** The end of the last chunk; of the first chunk: the end of the part that the receiver has. */
  readonly position: number;
  readonly content: Uint8Array;
  readonly crc32: number;
}

/** First `staged`, then acknowledgements, at the end `done`. */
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
