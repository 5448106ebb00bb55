import type { LogIndex, NodeId, Term } from "../common/brand.ts";
import { MAX_RECEIVED_NUMBER, MAX_UNCONFIRMED_TERMS } from "../common/limits.ts";
import { larger, next, plus, smaller, ZERO_INDEX } from "./log.ts";
import type {
  AppendEntries,
  AppendEntriesResult,
  InstallSnapshot,
  ReceivedMessage,
  RequestVote,
  RequestVoteResult,
} from "./messages.ts";
import { knownCommit, leaderIdOf, type RaftState } from "./state.ts";
import type { EntryId, TermRun } from "./types.ts";

/** A reason, alone or with the sender's entry that contradicts one that is committed here. */
type Refusal = string | { readonly reason: string; readonly conflict: EntryId };

/**
 * Returns the reason why no correct member could have sent `message`, or undefined if this node
 * sees no such reason. The core ignores such a message, so its assertions can only fail because of
 * a bug in this process.
 *
 * Every check here allows old, repeated and reordered messages, because correct members cause them.
 */
export function checkMessage(
  state: RaftState,
  from: NodeId,
  message: ReceivedMessage,
): Refusal | undefined {
  if (!hasRoom(message)) return "a number in it is too large";

  switch (message.type) {
    case "RequestVote":
      return checkRequestVote(state, from, message);
    case "AppendEntries":
      return checkAppendEntries(state, from, message);
    case "AppendEntriesResult":
      return checkAppendEntriesResult(state, from, message);
    case "InstallSnapshot":
      return checkInstallSnapshot(state, from, message);
    case "RequestVoteResult":
      return checkRequestVoteResult(state, message);
    case "TimeoutNow":
      return checkOneLeader(state, from, message.term);
    case "ReadIndex":
    case "ReadIndexResult":
      return undefined;
  }
}

/**
 * Whether a message alone may bring this node to `term`. A term is stored and never decreases, so
 * the sender must confirm one that is far above.
 */
export function isNearTerm({ confirmedTerm }: RaftState, term: Term): boolean {
  return term <= confirmedTerm + MAX_UNCONFIRMED_TERMS;
}

/**
 * Whether the numbers in the message are small enough to be increased safely. The decoder has
 * already checked that they are whole and not negative.
 */
function hasRoom(message: ReceivedMessage): boolean {
  for (const field in message) {
    const value: unknown = message[field as keyof ReceivedMessage];
    if (typeof value === "number" && value > MAX_RECEIVED_NUMBER) return false;
  }
  return true;
}

/** Every entry has a term. Only the position before the first entry has none. */
function isEntryId({ index, term }: EntryId): boolean {
  return index > 0 === term > 0;
}

function checkRequestVote(
  { hardState }: RaftState,
  from: NodeId,
  { candidateId, lastLogIndex: index, lastLogTerm, term }: RequestVote,
): string | undefined {
  if (candidateId !== from) return "it asks for a vote for another node";
  // A request from an older term is answered with the newer term, whatever else it contains.
  if (term < hardState.currentTerm) return undefined;

  // The term of a candidate is newer than its last entry.
  if (lastLogTerm >= term || !isEntryId({ index, term: lastLogTerm })) {
    return `no candidate of term ${term} has a log that ends with ${index}@${lastLogTerm}`;
  }
  return undefined;
}

/**
 * A candidate sends no request before its own vote is on disk, so no vote can arrive earlier. Nodes
 * in other roles ignore votes, which this node may have requested while it ran on an earlier disk.
 */
function checkRequestVoteResult(
  { hardState, outbox, role }: RaftState,
  { preVote, term, voteGranted }: RequestVoteResult,
): string | undefined {
  if (role.role !== "candidate" || preVote || !voteGranted) return undefined;
  if (term !== hardState.currentTerm) return undefined;
  return outbox.isDurable(hardState) ? undefined : `nobody has asked for a vote in term ${term}`;
}

function checkAppendEntries(
  state: RaftState,
  from: NodeId,
  message: AppendEntries,
): Refusal | undefined {
  const { entries, leaderId, prevLogIndex, prevLogTerm, term } = message;
  if (leaderId !== from) return "it speaks for another leader";
  if (term < state.hardState.currentTerm) return undefined;

  const prev = { index: prevLogIndex, term: prevLogTerm };
  if (prevLogTerm > term || !isEntryId(prev)) {
    return `no leader of term ${term} has an entry ${prevLogIndex}@${prevLogTerm}`;
  }

  return (
    checkRuns(message) ??
    checkOneLeader(state, from, term) ??
    checkHeld(state, from, term, prev, entries)
  );
}

/** Terms never decrease along a log, and no entry is newer than the term of its leader. */
function checkRuns({ entries, prevLogIndex, prevLogTerm, term }: AppendEntries) {
  let last: number = prevLogIndex;
  let lastTerm = prevLogTerm;
  for (const run of entries) {
    if (run.count < 1 || run.term < lastTerm || run.term < 1 || run.term > term) {
      return `entry ${last + 1} of term ${run.term} follows one of term ${lastTerm}`;
    }
    last += run.count;
    lastTerm = run.term;
  }
  return last > MAX_RECEIVED_NUMBER ? "the indexes of its entries are too large" : undefined;
}

/** Checks Election Safety (Figure 3): a term has at most one leader. */
function checkOneLeader(state: RaftState, from: NodeId, term: Term): string | undefined {
  if (term !== state.hardState.currentTerm) return undefined;
  const known = leaderIdOf(state);
  if (known === undefined || known === from) return undefined;
  return `term ${term} has two leaders, ${known} and ${from}`;
}

/**
 * Every later leader has what is committed here (Leader Completeness), and a leader never replaces
 * an entry that it has sent (Leader Append-Only).
 */
function checkHeld(
  state: RaftState,
  from: NodeId,
  term: Term,
  prev: EntryId,
  entries: readonly TermRun[],
): Refusal | undefined {
  const shared = smaller(sharedIndex(state, from, term), state.log.lastIndex);
  if (prev.index <= shared && differs(state, prev)) return otherEntry(state, prev);

  let first = next(prev.index);
  for (const run of entries) {
    const last = smaller(plus(first, run.count - 1), shared);
    for (let index = larger(first, state.log.prev.index); index <= last;) {
      const entry = { index, term: run.term };
      if (differs(state, entry)) return otherEntry(state, entry);
      index = index <= state.log.prev.index ? next(index) : next(state.log.endOfRunAt(index));
    }
    first = plus(first, run.count);
  }

  return undefined;
}

/** Returns the index up to which this log must equal the log of `from`, if `from` leads `term`. */
function sharedIndex(state: RaftState, from: NodeId, term: Term): LogIndex {
  const { hardState, role } = state;
  const leader = role.role === "follower" ? role.leader : undefined;
  if (leader?.leaderId !== from || term !== hardState.currentTerm) return knownCommit(state);
  return larger(knownCommit(state), leader.verifiedIndex);
}

/** Whether this log has, or had before its start was deleted, another term at that index. */
function differs({ log }: RaftState, { index, term }: EntryId): boolean {
  if (index < log.prev.index) return term > log.prev.term;
  const held = log.termAt(index);
  return held !== undefined && held !== term;
}

function otherEntry(state: RaftState, entry: EntryId): Refusal {
  const index = larger(entry.index, state.log.prev.index);
  const ours = `${index}@${state.log.termAt(index)}`;
  const both = `it has entry ${entry.index} of term ${entry.term}, and ${ours}`;
  if (index > knownCommit(state)) return `${both} is what the same leader sent before`;
  return { reason: `${both} is committed here`, conflict: entry };
}

/**
 * A follower can only report entries that its leader has, and read rounds that its leader began.
 */
function checkAppendEntriesResult(
  { hardState, log, role }: RaftState,
  from: NodeId,
  { conflict, firstFaulty, matchIndex, readRound, term }: AppendEntriesResult,
): string | undefined {
  if (role.role !== "leader" || term !== hardState.currentTerm) return undefined;
  if (!role.followers.has(from)) return undefined;

  if (matchIndex > log.lastIndex) {
    return `it matches entry ${matchIndex}, and its leader's log ends with ${log.lastIndex}`;
  }
  if (readRound > role.reads.started) {
    return `it echoes round ${readRound}, and ${role.reads.started} have begun`;
  }
  if (firstFaulty === 0) return "it reports a corrupt entry 0";

  if (conflict === undefined) return undefined;
  const { conflictIndex, conflictTerm = ZERO_INDEX, prevLogIndex } = conflict;
  if (prevLogIndex > log.lastIndex || conflictIndex < 1 || conflictIndex > prevLogIndex) {
    return `it refuses entry ${prevLogIndex} and proposes ${conflictIndex}`;
  }
  return conflictTerm > term ? `it has an entry of term ${conflictTerm}` : undefined;
}

function checkInstallSnapshot(
  state: RaftState,
  from: NodeId,
  { last, leaderId, term }: InstallSnapshot,
): Refusal | undefined {
  if (last.index < 1 || last.term < 1 || last.term > term || last.index > MAX_RECEIVED_NUMBER) {
    return `no snapshot of term ${term} ends with ${last.index}@${last.term}`;
  }
  // `recvInstallSnapshot` decides about entries that a follower returns.
  if (leaderId !== from || term < state.hardState.currentTerm) return undefined;

  const committed = knownCommit(state);
  const committedTerm = state.log.termAt(committed) ?? 0;
  if (last.index > committed && last.term < committedTerm) {
    return `it ends with term ${last.term}, and term ${committedTerm} is committed before that`;
  }

  return checkOneLeader(state, from, term) ?? checkHeld(state, from, term, last, []);
}
