import { assert, unreachable } from "../common/assert.ts";
import { type LogIndex, type NodeId, Term } from "../common/brand.ts";
import { ZERO_INDEX } from "./log.ts";
import type { RequestVote, RequestVoteResult } from "./messages.ts";
import { beginTerm } from "./repair.ts";
import { type Candidate, isUpToDate, type LastEntry, whyNoVote } from "./rules/vote.ts";
import { hasQuorum, otherVoters, type RaftState } from "./state.ts";
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  castVote,
  observeTerm,
  randomElectionDeadlineMs,
} from "./transitions.ts";

/**
 * A node that grants a pre-vote does not campaign for this time. Otherwise two followers that lose
 * their leader within a few milliseconds would both campaign, and the vote would be split.
 */
const HEAD_START_MS = 50;

/**
 * Asks the voters whether this node could win an election, so that a node that cannot win does not
 * raise the term (thesis 9.6).
 */
export function startPreVote(state: RaftState): void {
  becomePreCandidate(state);
  const term = Term(state.hardState.currentTerm + 1);
  state.outbox.push({ type: "trace", event: "preVote.started", facts: { standingFor: term } });
  requestVotes(state, term, true);
  countVote(state, state.config.nodeId);
}

/**
 * Begins an election in a new term (section 5.2). The candidate's own vote counts once it is on
 * disk. `transfer` is true if the leader asked for the election.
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

/**
 * Whether this node is a candidate that no majority has answered yet. It could not win a pre-vote
 * either, and would lose the votes that slow disks are still saving.
 */
export function lacksAnswers(state: RaftState): boolean {
  const { role } = state;
  if (role.role !== "candidate") return false;
  return !hasQuorum(state, (voter) => role.votes.has(voter) || role.refusals.has(voter));
}

/** Waits for another election timeout. A candidate asks again, in case a message was lost. */
export function prolongElection(state: RaftState): void {
  const { hardState, outbox, role } = state;
  assert(role.role !== "leader", "a leader waits for no votes");
  role.electionDeadlineMs = randomElectionDeadlineMs(state);
  if (role.role === "candidate" && outbox.isDurable(hardState)) {
    requestVotes(state, hardState.currentTerm, false);
  }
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

  for (const peer of otherVoters(state)) {
    outbox.send(
      peer,
      { type: "RequestVote", ...request, ...(transfer && { transfer }) },
      hardState,
    );
  }
}

/**
 * Handles the result of a RequestVote RPC at the candidate (section 5.2). A pre-vote counts only
 * for a pre-candidate and a vote only for a candidate, each only in the term for which it was
 * given. The voter must run on the disk that the cluster knows, because another disk may not have
 * its earlier vote.
 */
export function recvRequestVoteResult(
  state: RaftState,
  from: NodeId,
  { term, voteGranted, preVote }: RequestVoteResult,
): void {
  const { hardState, peers, role } = state;
  if (preVote && role.role === "preCandidate") role.yielding.delete(from);
  if (!preVote && !voteGranted && role.role === "candidate") role.refusals.add(from);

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

/** Starts the election, or becomes leader, once a majority has granted its pre-votes or votes. */
export function checkVotes(state: RaftState): void {
  const { role } = state;
  if (role.role !== "preCandidate" && role.role !== "candidate") return;
  if (!hasQuorum(state, (voter) => role.votes.has(voter))) return;
  if (whyBelowFloor(state, state.log.last) !== undefined) return;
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
 * Handles a RequestVote RPC at the receiver (Figure 2; sections 5.2, 5.4.1). The same rules apply
 * to a pre-vote, which changes neither the term nor the vote (thesis 9.6).
 */
export function recvRequestVote(state: RaftState, request: RequestVote): void {
  const refusal = request.preVote ? refusesPreVote(state, request) : refusesVote(state, request);
  if (refusal === undefined && request.preVote) giveWay(state);
  else if (refusal === undefined) castVote(state, request.candidateId);
  answer(state, request, refusal);
}

/** Returns the reason why this node refuses its vote, or undefined if it grants the vote. */
function refusesVote(state: RaftState, request: RequestVote): string | undefined {
  const refusal = refusesAnyone(state, request);
  if (refusal !== undefined) return refusal;
  observeTerm(state, request.term);
  const { currentTerm, votedFor } = state.hardState;
  const candidate = candidateOf(request);
  const reason =
    whyNoVote({ currentTerm, votedFor, last: state.log.last }, candidate) ??
    whyBelowFloor(state, candidate.last);
  if (reason !== undefined) return reason;
  if (state.role.role !== "follower") becomeFollower(state, currentTerm, undefined);
  return undefined;
}

function refusesPreVote(state: RaftState, request: RequestVote): string | undefined {
  const refusal = refusesAnyone(state, request);
  if (refusal !== undefined) return refusal;
  if (request.term <= state.hardState.currentTerm) return "term is not newer";
  const { last } = candidateOf(request);
  if (!isUpToDate(last, state.log.last)) return "log is behind";
  return whyBelowFloor(state, last) ?? (outranks(state, request) ? "outranked" : undefined);
}

/** Returns why the vote floor rules out a candidate with this log, which may be this node. */
function whyBelowFloor({ voteFloor }: RaftState, last: LastEntry): string | undefined {
  if (voteFloor === "unknown") return "a voter is starting";
  return voteFloor === undefined || isUpToDate(last, voteFloor) ? undefined : "a member has more";
}

/** Returns a reason to refuse the candidate that does not depend on its term or its log. */
function refusesAnyone(
  state: RaftState,
  { candidateId, configurationIndex = ZERO_INDEX, transfer = false }: RequestVote,
): string | undefined {
  // The candidate's configuration may be newer than this node's. It may name the candidate or this
  // node as a voter even though this node's configuration does not.
  if (!state.mayVote) return "not a voter";
  if (state.peers.get(candidateId)?.admitted === false && !isNewer(state, configurationIndex)) {
    return "candidate is not admitted";
  }
  if (!transfer && hearsFromLeader(state)) return "has a leader";
  return undefined;
}

/**
 * Whether the candidate's configuration is newer than the last one that this node knows to be
 * committed. If so, it may name the candidate's current disk while this node's configuration names
 * an earlier disk. A candidate whose own disk has lost data finds that out before it counts an
 * answer.
 */
function isNewer({ commitIndex, log }: RaftState, configurationIndex: LogIndex): boolean {
  return configurationIndex > log.configurations.at(commitIndex).index;
}

/**
 * Whether this node believes that it has a live leader. If so, it helps no other node to become
 * leader, whatever the term (thesis 4.2.3). The belief ends as soon as the leader's stream closes.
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
 * Breaks the tie between two pre-candidates that ask each other for the same term with equal logs.
 * Returns true if this node has the larger id and the other node has not yet answered this node's
 * request. Then only the other node gives way.
 */
function outranks({ config, hardState, log, role }: RaftState, request: RequestVote): boolean {
  const { candidateId, lastLogIndex, lastLogTerm, term } = request;
  if (role.role !== "preCandidate" || !role.yielding.has(candidateId)) return false;
  if (lastLogIndex !== log.lastIndex || lastLogTerm !== log.lastTerm) return false;
  return term === hardState.currentTerm + 1 && config.nodeId > candidateId;
}

/** Delays this node's own campaign in favour of the node to which it granted a pre-vote. */
function giveWay(state: RaftState): void {
  if (state.role.role === "preCandidate") {
    becomeFollower(state, state.hardState.currentTerm, undefined);
  }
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
  const facts = { candidateId, standingFor, preVote, transfer };
  if (voteGranted) outbox.push({ type: "trace", event: "vote.granted", facts });
  else outbox.push({ type: "trace", event: "vote.refused", facts: { ...facts, reason: refusal } });
  outbox.send(candidateId, { type: "RequestVoteResult", term, voteGranted, preVote }, hardState);
}
