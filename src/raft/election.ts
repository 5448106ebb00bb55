import { assert, unreachable } from "../common/assert.ts";
import { type LogIndex, type NodeId, Term } from "../common/brand.ts";
import { ZERO_INDEX } from "./log.ts";
import type { RequestVote, RequestVoteResult } from "./messages.ts";
import { beginTerm } from "./repair.ts";
import { type Candidate, isUpToDate, whyNoVote } from "./rules/vote.ts";
import { hasQuorum, otherVoters, type RaftState } from "./state.ts";
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  castVote,
  observeTerm,
} from "./transitions.ts";

/**
 * A node that grants a pre-vote does not campaign for this time. Otherwise two followers that lose
 * their leader within a few milliseconds would both campaign, and the vote would be split.
 */
const HEAD_START_MS = 50;

/** Asks whether this node could win: a node that cannot does not raise the term (thesis 9.6). */
export function startPreVote(state: RaftState): void {
  becomePreCandidate(state);
  const term = Term(state.hardState.currentTerm + 1);
  state.outbox.push({ type: "trace", event: "preVote.started", facts: { standingFor: term } });
  requestVotes(state, term, true);
  countVote(state, state.config.nodeId);
}

/**
 * Begins a new term (section 5.2). The candidate's own vote counts when it is on disk. `transfer`:
 * the leader asked for it.
 */
export function startElection(state: RaftState, transfer = false): void {
  becomeCandidate(state);
  const { currentTerm: term } = state.hardState;
  state.outbox.push({
    type: "trace",
    event: "election.started",
    facts: { term, transfer: transfer || undefined },
  });
  requestVotes(state, term, false, transfer);
}

function requestVotes(state: RaftState, term: Term, preVote: boolean, transfer = false): void {
  const { config, hardState, log, outbox } = state;
  const { nodeId: candidateId } = config;
  const { index: lastLogIndex, term: lastLogTerm } = log.last;
  const { index: configurationIndex } = log.configurations.current;
  const request = {
    term,
    candidateId,
    lastLogIndex,
    lastLogTerm,
    preVote,
    ...(configurationIndex > 0 && { configurationIndex }),
  };
  for (const peer of otherVoters(state))
    outbox.send(
      peer,
      { type: "RequestVote", ...request, ...(transfer && { transfer }) },
      hardState,
    );
}

/**
 * RequestVote RPC, candidate (section 5.2). A pre-vote counts only for a pre-candidate and a vote
 * only for a candidate, each only in the term for which it was given. It must come from the disk
 * that the cluster knows: another disk may not have the voter's earlier vote.
 */
export function recvRequestVoteResult(
  state: RaftState,
  from: NodeId,
  { term, voteGranted, preVote }: RequestVoteResult,
): void {
  const { hardState, peers, role } = state;
  if (preVote && role.role === "preCandidate") role.yielding.delete(from);
  if (!voteGranted) return observeTerm(state, term);
  if (peers.get(from)?.admitted !== true) return;
  const wanted = preVote ? "preCandidate" : "candidate";
  const askedFor = preVote ? hardState.currentTerm + 1 : hardState.currentTerm;
  if (role.role === wanted && term === askedFor) countVote(state, from);
}

/** Counts a candidate's vote for itself once it is on disk, like every other vote. */
export function countOwnVote(state: RaftState): void {
  const { role, outbox, hardState, config } = state;
  if (role.role === "candidate" && outbox.isDurable(hardState)) countVote(state, config.nodeId);
}

function countVote(state: RaftState, voter: NodeId): void {
  const { role } = state;
  assert(role.role === "preCandidate" || role.role === "candidate", "only they collect votes");
  role.votes.add(voter);
  checkVotes(state);
}

/** Proceeds when a majority has voted for this node: to the election, or to leadership. */
export function checkVotes(state: RaftState): void {
  const { role } = state;
  if (role.role !== "preCandidate" && role.role !== "candidate") return;
  if (!hasQuorum(state, (voter) => role.votes.has(voter))) return;
  if (role.role === "preCandidate") startElection(state);
  else lead(state);
}

function lead(state: RaftState): void {
  becomeLeader(state);
  const { hardState, outbox, role } = state;
  assert(role.role === "leader", "a won election makes a leader");
  const { currentTerm: term } = hardState;
  outbox.push({ type: "trace", event: "election.won", facts: { term } });
  beginTerm(state, role);
}

/**
 * RequestVote RPC, receiver (Figure 2; sections 5.2, 5.4.1). The same rules decide about a
 * pre-vote, which changes neither term nor vote (thesis 9.6).
 */
export function recvRequestVote(state: RaftState, request: RequestVote): void {
  const refusal = request.preVote ? refusesPreVote(state, request) : refusesVote(state, request);
  if (refusal === undefined && request.preVote) giveWay(state);
  else if (refusal === undefined) castVote(state, request.candidateId);
  answer(state, request, refusal);
}

/** Why this node does not vote for `request`; absent if it does. */
function refusesVote(state: RaftState, request: RequestVote): string | undefined {
  const refusal = refusesAnyone(state, request);
  if (refusal !== undefined) return refusal;
  observeTerm(state, request.term);
  const { currentTerm, votedFor } = state.hardState;
  const reason = whyNoVote({ currentTerm, votedFor, last: state.log.last }, candidateOf(request));
  if (reason !== undefined) return reason;
  if (state.role.role !== "follower") becomeFollower(state, currentTerm, undefined);
  return undefined;
}

function refusesPreVote(state: RaftState, request: RequestVote): string | undefined {
  const refusal = refusesAnyone(state, request);
  if (refusal !== undefined) return refusal;
  if (request.term <= state.hardState.currentTerm) return "term is not newer";
  if (!isUpToDate(candidateOf(request).last, state.log.last)) return "log is behind";
  return outranks(state, request) ? "outranked" : undefined;
}

/** Why this node does not vote for the candidate at present, whatever its term and log. */
function refusesAnyone(
  state: RaftState,
  { candidateId, configurationIndex = ZERO_INDEX, transfer = false }: RequestVote,
): string | undefined {
  // The candidate's configuration may be newer than this node's: it may name either of them, and
  // this node's not.
  if (!state.mayVote) return "not a voter";
  if (state.peers.get(candidateId)?.admitted === false && !isNewer(state, configurationIndex))
    return "candidate is not admitted";
  if (!transfer && hearsFromLeader(state)) return "has a leader";
  return undefined;
}

/**
 * Whether the candidate's configuration may be newer than all that this node knows to be committed.
 * Then it may name the candidate's present disk, and this node's an earlier one. A candidate whose
 * own disk forgot something learns that before it counts an answer.
 */
function isNewer({ commitIndex, log }: RaftState, configurationIndex: LogIndex): boolean {
  return configurationIndex > log.configurations.at(commitIndex).index;
}

/**
 * Whether this node has a leader, as far as it knows. Then it helps no other node to become leader,
 * whatever the term (thesis 4.2.3). When the leader's stream closes, that ends at once.
 */
function hearsFromLeader(state: RaftState): boolean {
  const { role } = state;
  switch (role.role) {
    case "leader":
      return true;
    case "follower": {
      if (role.leader === undefined || !role.leader.streamOpen) return false;
      return state.nowMs - role.leader.contactMs < state.config.electionTimeoutMsMin;
    }
    case "preCandidate":
    case "candidate":
      return false;
    default:
      return unreachable(role);
  }
}

function candidateOf({ candidateId, term, lastLogIndex, lastLogTerm }: RequestVote): Candidate {
  return { candidateId, term, last: { index: lastLogIndex, term: lastLogTerm } };
}

/**
 * Whether two pre-candidates ask each other for the same term, with equal logs, and this one has
 * the larger id. Then only the other one gives way: it has this node's request, and has not
 * answered it.
 */
function outranks({ config, hardState, log, role }: RaftState, request: RequestVote): boolean {
  const { candidateId, lastLogIndex, lastLogTerm, term } = request;
  if (role.role !== "preCandidate" || !role.yielding.has(candidateId)) return false;
  if (lastLogIndex !== log.lastIndex || lastLogTerm !== log.lastTerm) return false;
  return term === hardState.currentTerm + 1 && config.nodeId > candidateId;
}

/** Leaves the election to the node that got this pre-vote. */
function giveWay(state: RaftState): void {
  if (state.role.role === "preCandidate")
    becomeFollower(state, state.hardState.currentTerm, undefined);
  const { nowMs, role } = state;
  if (role.role !== "follower") return;
  role.electionDeadlineMs = Math.max(role.electionDeadlineMs, nowMs + HEAD_START_MS);
}

function answer(state: RaftState, request: RequestVote, refusal: string | undefined): void {
  const { hardState, outbox } = state;
  const { candidateId, preVote, term: standingFor, transfer } = request;
  const voteGranted = refusal === undefined;
  // A granted pre-vote repeats the requested term. Every other answer contains this node's term.
  const term = voteGranted ? standingFor : hardState.currentTerm;
  outbox.push({
    type: "trace",
    event: voteGranted ? "vote.granted" : "vote.refused",
    facts: { candidateId, standingFor, preVote, transfer, reason: refusal },
  });
  outbox.send(candidateId, { type: "RequestVoteResult", term, voteGranted, preVote }, hardState);
}
