import type { LogIndex, NodeId, Term } from "../common/brand.ts";
import type { Configuration, EntryId, TermRun } from "./types.ts";

/** RequestVote RPC (section 5.2). With `preVote` nothing is persisted (thesis 9.6). */
export interface RequestVote {
  readonly type: "RequestVote";
  /** The candidate's term; with `preVote`, the term that it would begin. */
  readonly term: Term;
  readonly candidateId: NodeId;
  readonly lastLogIndex: LogIndex;
  readonly lastLogTerm: Term;
  readonly preVote: boolean;
  /** The entry with the candidate's newest configuration; absent: the founding one. */
  readonly configurationIndex?: LogIndex | undefined;
  /** The leader asked for this election: voters that hear from it vote all the same. */
  readonly transfer?: boolean | undefined;
}

export interface RequestVoteResult {
  readonly type: "RequestVoteResult";
  /** The voter's currentTerm; for a granted pre-vote, the term that was requested. */
  readonly term: Term;
  readonly voteGranted: boolean;
  readonly preVote: boolean;
}

/** AppendEntries RPC (section 5.3). The frames travel beside it; the core sees only their terms. */
export interface AppendEntries {
  readonly type: "AppendEntries";
  readonly term: Term;
  readonly leaderId: NodeId;
  readonly prevLogIndex: LogIndex;
  readonly prevLogTerm: Term;
  /** Terms of the entries that follow prevLogIndex; empty in a heartbeat. */
  readonly entries: readonly TermRun[];
  /** The configurations among these entries. */
  readonly configurations?: readonly Configuration[] | undefined;
  readonly leaderCommit: LogIndex;
  /** Highest ReadIndex round started (thesis 6.4); echoed in the result. */
  readonly readRound: number;
}

/** Where a rejected AppendEntries differs from the log of the follower (end of section 5.3). */
export interface AppendConflict {
  /** The rejected prevLogIndex: it distinguishes an old rejection from a new one. */
  readonly prevLogIndex: LogIndex;
  /** Term of the follower's entry at prevLogIndex; absent when its log is shorter. */
  readonly conflictTerm: Term | undefined;
  /** First index of that term, or the index after the follower's last entry. */
  readonly conflictIndex: LogIndex;
}

/** Every result is a sign of life. `matchIndex` counts only durable and verified entries. */
export interface AppendEntriesResult {
  readonly type: "AppendEntriesResult";
  readonly term: Term;
  /** min(last durable entry, last entry verified against the leader of `term`). */
  readonly matchIndex: LogIndex;
  readonly conflict: AppendConflict | undefined;
  readonly readRound: number;
  /** The follower's disk is nearly full. The leader may reject appends because of it. */
  readonly diskLow: boolean;
  /** The follower's lowest corrupt entry; absent while it installs a snapshot. */
  readonly firstFaulty?: LogIndex | undefined;
  /** Readers wait at the follower: the leader tells it of a commit at once. */
  readonly readersWait?: true | undefined;
}

/** The leader asks an up-to-date follower to campaign at once (thesis 3.10). */
export interface TimeoutNow {
  readonly type: "TimeoutNow";
  readonly term: Term;
}

/** A follower requests a read index for one of its clients (thesis 6.4). */
export interface ReadIndex {
  readonly type: "ReadIndex";
  readonly term: Term;
  readonly requestId: number;
}

export interface ReadIndexResult {
  readonly type: "ReadIndexResult";
  readonly term: Term;
  readonly requestId: number;
  /** Absent when the receiver does not lead. */
  readonly readIndex: LogIndex | undefined;
}

/**
 * InstallSnapshot RPC (section 7). The content does not pass through the core, and the message
 * never through `send`: the receiver's runtime delivers it when the whole snapshot is staged and
 * verified.
 */
export interface InstallSnapshot {
  readonly type: "InstallSnapshot";
  readonly term: Term;
  /** The sender. Or the receiver: then a follower returns entries that its leader has lost. */
  readonly leaderId: NodeId;
  /** The last entry that the snapshot covers; it is committed at the sender. */
  readonly last: EntryId;
  /** In effect at that entry; absent: the first one of the cluster. */
  readonly configuration?: Configuration | undefined;
  /** Nothing was staged: the log already held all of it, committed and not corrupt. */
  readonly held?: boolean;
}

/** Messages that the core sends. */
export type Message =
  | RequestVote
  | RequestVoteResult
  | AppendEntries
  | AppendEntriesResult
  | TimeoutNow
  | ReadIndex
  | ReadIndexResult;

/** Messages that the core receives. */
export type ReceivedMessage = Message | InstallSnapshot;
