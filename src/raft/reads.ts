import { unreachable } from "../common/assert.ts";
import type { NodeId } from "../common/brand.ts";
import type { ReadIndex, ReadIndexResult } from "./messages.ts";
import { sendHeartbeats } from "./replication.ts";
import {
  type FollowedLeader,
  hasQuorum,
  leaderIdOf,
  type LeaderState,
  type PendingRead,
  type RaftState,
  type ReadOrigin,
  type RoleState,
} from "./state.ts";
import type { RejectReason } from "./types.ts";

/** Requests a read index that covers everything committed before this call (thesis 6.4). */
export function requestRead(state: RaftState, requestId: number): void {
  const { role } = state;
  const origin = { from: undefined, requestId };
  switch (role.role) {
    case "leader":
      return serveRead(state, role, origin);
    case "follower":
      if (role.leader !== undefined) return forwardRead(state, role.leader, requestId);
      return rejectRead(state, origin, "notLeader", undefined);
    case "preCandidate":
    case "candidate":
      return rejectRead(state, origin, "notLeader", undefined);
    default:
      return unreachable(role);
  }
}

/** Handles a follower's request for a read index on behalf of one of its clients. */
export function recvReadIndex(state: RaftState, from: NodeId, request: ReadIndex): void {
  const origin = { from, requestId: request.requestId };
  if (state.role.role === "leader") serveRead(state, state.role, origin);
  else rejectRead(state, origin, "notLeader", leaderIdOf(state));
}

/**
 * Answers a read with the current commitIndex, once a majority has confirmed that this node was
 * still the leader after the request. A read that arrives before the no-op of this term is
 * committed waits for that commit. Until then, commitIndex may be lower than what an earlier leader
 * acknowledged.
 */
function serveRead(state: RaftState, leader: LeaderState, origin: ReadOrigin): void {
  if (state.commitIndex < leader.noopIndex) {
    leader.reads.addEarly(origin);
    return;
  }
  leader.reads.add(origin, state.commitIndex);
  beginRound(state, leader);
}

export function noopCommitted(state: RaftState, leader: LeaderState): void {
  for (const origin of leader.reads.takeEarly()) leader.reads.add(origin, state.commitIndex);
  beginRound(state, leader);
}

function beginRound(state: RaftState, leader: LeaderState): void {
  leader.activeMs = state.nowMs;
  if (!leader.reads.begin()) return;
  sendHeartbeats(state, leader);
  confirmReads(state, leader);
}

/** Answers the reads whose round a majority has echoed, and begins the next round. */
export function confirmReads(state: RaftState, leader: LeaderState): void {
  const { reads, followers } = leader;
  const { nodeId } = state.config;
  while (reads.underWay) {
    const round = reads.started;
    const echoed = (voter: NodeId): boolean =>
      voter === nodeId || (followers.get(voter)?.readRound ?? 0) >= round;
    if (!hasQuorum(state, echoed)) return;
    for (const read of reads.confirm()) answerRead(state, read);
    if (reads.begin()) sendHeartbeats(state, leader);
  }
}

function answerRead(state: RaftState, { origin, index }: PendingRead): void {
  const { outbox, hardState } = state;
  const { from, requestId } = origin;
  if (from === undefined) {
    outbox.push({ type: "readReady", requestId, index });
    return;
  }
  const term = hardState.currentTerm;
  outbox.send(from, { type: "ReadIndexResult", term, requestId, readIndex: index }, hardState);
}

function forwardRead(state: RaftState, leader: FollowedLeader, requestId: number): void {
  const { config, hardState, nowMs, outbox } = state;
  const id = leader.reads.add(requestId, nowMs + config.electionTimeoutMsMax);
  const term = hardState.currentTerm;
  outbox.send(leader.leaderId, { type: "ReadIndex", term, requestId: id }, hardState);
}

/**
 * Handles the leader's answer to a forwarded read. The index was confirmed after the client's
 * request, so it is valid whatever has happened since. Answers from another leader or an older term
 * are ignored: their reads were rejected when this node stopped following that leader.
 */
export function recvReadIndexResult(state: RaftState, from: NodeId, result: ReadIndexResult): void {
  const { hardState, outbox, role } = state;
  if (role.role !== "follower" || role.leader?.leaderId !== from) return;
  if (result.term < hardState.currentTerm) return;
  const requestId = role.leader.reads.take(result.requestId);
  if (requestId === undefined) return;
  const { readIndex: index } = result;
  if (index !== undefined) outbox.push({ type: "readReady", requestId, index });
  else rejectRead(state, { from: undefined, requestId }, "notLeader", leaderIdOf(state));
}

/** Rejects reads that the leader has not answered within an election timeout. */
export function expireForwardedReads(state: RaftState, leader: FollowedLeader): void {
  for (const requestId of leader.reads.takeExpired(state.nowMs)) {
    rejectRead(state, { from: undefined, requestId }, "notLeader", leader.leaderId);
  }
}

/** Rejects the reads that depended on the role or leader that this node has left. */
export function rejectReads(state: RaftState, left: RoleState, leaderId: NodeId | undefined): void {
  if (left.role === "leader") {
    for (const origin of left.reads.drain()) rejectRead(state, origin, "steppedDown", leaderId);
  }
  if (left.role === "follower") {
    for (const requestId of left.leader?.reads.drain() ?? []) {
      rejectRead(state, { from: undefined, requestId }, "notLeader", leaderId);
    }
  }
}

/** Rejects a read of a client of this node, or of a follower that asked for its client. */
function rejectRead(
  state: RaftState,
  { from, requestId }: ReadOrigin,
  reason: RejectReason,
  leaderId: NodeId | undefined,
): void {
  const { outbox, hardState } = state;
  if (from === undefined) {
    outbox.push({ type: "readRejected", requestId, reason, leaderId });
    return;
  }

  const term = hardState.currentTerm;
  outbox.send(from, { type: "ReadIndexResult", term, requestId, readIndex: undefined }, hardState);
}
