/**
 * An election cannot cure disks that are all slow, and it needs several syncs itself. These rules
 * keep a leader in that case, and give an election the time that its votes take. They only delay
 * elections, so no read and no commit relies on them (docs/internals/raft.md).
 */
import type { NodeId } from "../common/brand.ts";
import type { RequestVote } from "./messages.ts";
import type { Progress } from "./progress.ts";
import { diskStalled, hasQuorum, type LeaderState, type RaftState } from "./state.ts";

/** A write may take this many times as long as another on an equal disk, as at a new segment. */
const WRITE_SPREAD = 10;
/** A disk that is late by this much hangs, whatever the other disks do. */
const HUNG_MS = 30_000;
/**
 * How many writes of a vote a node allows for after its own. The voter saves its vote, and then the
 * candidate saves its mark of the voter's disk. Each may have to wait for an earlier write.
 */
const VOTE_WRITES = { candidate: 5, voter: 3 };
/** A node waits at most this long for a slow election. */
const MAX_VOTE_WAIT_MS = 120_000;

/** Times the entries that a leader has sent and that its followers have not yet synced. */
export function observeFollowers({ nowMs, role }: RaftState): void {
  if (role.role !== "leader") return;
  for (const follower of role.followers.values()) follower.observeWrites(nowMs);
}

/**
 * Whether a leader should step down because of its disk. That helps only if a majority may have
 * faster disks. A silent follower may have one, and may be in touch with the others.
 */
export function shouldYieldToFasterDisks(state: RaftState, leader: LeaderState): boolean {
  if (!diskStalled(state)) return false;
  const { disk, nowMs } = state;
  if (disk.stalled(nowMs, HUNG_MS + WRITE_SPREAD * disk.entries.lastMs)) return true;
  return hasQuorum(state, (voter) => {
    const follower = leader.followers.get(voter);
    return follower !== undefined && !isSlowToo(state, follower);
  });
}

function isSlowToo(state: RaftState, follower: Progress): boolean {
  const { config, disk, nowMs } = state;
  if (nowMs - follower.silentSinceMs > config.electionTimeoutMsMax) return false;
  const latencyMs = follower.writes.latencyMs(nowMs);
  return isSlow(state, latencyMs) && !disk.stalled(nowMs, WRITE_SPREAD * latencyMs);
}

/** Returns the extra time that a leadership transfer needs if the disks are all slow, or zero. */
export function transferAllowanceMs(state: RaftState, leader: LeaderState): number {
  const { config, disk, nowMs } = state;
  let fastestMs = disk.entries.lastMs;
  for (const { silentSinceMs, writes } of leader.followers.values())
    if (nowMs - silentSinceMs <= config.electionTimeoutMsMax)
      fastestMs = Math.min(fastestMs, writes.latencyMs(nowMs));
  return isSlow(state, fastestMs) ? Math.min(HUNG_MS, WRITE_SPREAD * fastestMs) : 0;
}

function isSlow({ config }: RaftState, writeMs: number): boolean {
  return writeMs >= config.electionTimeoutMsMax / 2;
}

/** Gives the other voters time to save their votes, after this node has saved its own. */
export function allowForVotes(state: RaftState): void {
  const { disk, hardState, lateVoteMs, nowMs, outbox, role } = state;
  if (hardState.votedFor === undefined || !outbox.isDurable(hardState)) return;
  const ownMs = disk.hardState.waitedMs(nowMs);
  if (role.role === "candidate") {
    const waitMs = Math.max(VOTE_WRITES.candidate * ownMs, 2 * lateVoteMs);
    role.votesDueMs = nowMs + Math.min(MAX_VOTE_WAIT_MS, waitMs);
    state.votesRequestedMs = nowMs;
  } else if (role.role === "follower" && role.leader === undefined) {
    role.votesDueMs = nowMs + Math.min(MAX_VOTE_WAIT_MS, VOTE_WRITES.voter * ownMs);
  }
}

/**
 * Records a vote or pre-vote for this term. If a vote comes after this node gave up, its next
 * election waits longer.
 */
export function recordGrant(state: RaftState, voter: NodeId, preVote: boolean): void {
  const { nowMs, role, votesRequestedMs = nowMs } = state;
  if (role.role === "candidate") role.supporters.add(voter);
  else if (!preVote) state.lateVoteMs = nowMs - votesRequestedMs;
}

/** A candidate does not wait for the vote of another candidate of its term. */
export function recordRival({ hardState, role }: RaftState, request: RequestVote): void {
  if (role.role === "candidate" && !request.preVote && request.term === hardState.currentTerm)
    role.supporters.delete(request.candidateId);
}

/** Whether this node's vote, or the other votes of that election, may still be on their way. */
export function awaitsVotes(state: RaftState): boolean {
  const { hardState, nowMs, outbox, role } = state;
  if (hardState.votedFor !== undefined && !outbox.isDurable(hardState)) return true;
  if (role.role === "leader" || role.role === "preCandidate") return false;
  if (nowMs >= (role.votesDueMs ?? nowMs)) return false;
  return role.role === "follower" || hasQuorum(state, (voter) => role.supporters.has(voter));
}
