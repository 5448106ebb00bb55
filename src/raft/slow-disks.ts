/**
 * An election cannot cure disks that are all slow, and it needs several syncs itself. These rules
 * keep a leader in that case, and let elections back off. They only delay elections, so no read and
 * no commit relies on them (docs/internals/raft.md).
 */
import type { Progress } from "./progress.ts";
import { diskStalled, hasQuorum, type LeaderState, type RaftState } from "./state.ts";

/** A write may take this many times as long as another on an equal disk, as at a new segment. */
const WRITE_SPREAD = 10;
/** A disk that is late by this much hangs, whatever the other disks do. */
const HUNG_MS = 30_000;
/** A late follower counts as slow for this long, as it may finish a new segment first. */
const STILL_SLOW_MS = 3000;
/** The longest extra time for a transfer between slow disks. */
const SLOW_TRANSFER_MS = 16_000;
/** The time for an election on slow disks. It grows with each vote until a leader is known. */
export const VOTE_BACKOFF = { firstMs: 10_000, factor: 3, maxMs: 120_000 } as const;

/** Notes which followers are late with the entries that the leader has sent them. */
export function observeFollowers({ config, nowMs, role }: RaftState): void {
  if (role.role !== "leader") return;
  for (const follower of role.followers.values()) {
    follower.observeWrites(nowMs, config.electionTimeoutMsMax / 2);
  }
}

/**
 * Whether a leader should step down because of its disk. That helps only if a majority may have
 * faster disks. A silent follower may have one, and may be in touch with the others.
 */
export function shouldYieldToFasterDisks(state: RaftState, leader: LeaderState): boolean {
  if (!diskStalled(state)) return false;
  if (state.disk.stalled(state.nowMs, HUNG_MS)) return true;
  return hasQuorum(state, (voter) => {
    const follower = leader.followers.get(voter);
    return follower !== undefined && !isSlowToo(state, follower);
  });
}

/** Whether a follower answers, and writes about as slowly as the leader or has just been late. */
function isSlowToo(state: RaftState, { lateMs, silentSinceMs, writes }: Progress): boolean {
  const { config, disk, nowMs } = state;
  if (nowMs - silentSinceMs > config.electionTimeoutMsMax) return false;
  if (isSlow(state, writes.lastMs)) {
    return !disk.stalled(nowMs, WRITE_SPREAD * Math.max(writes.lastMs, writes.waitedMs(nowMs)));
  }
  return nowMs - lateMs <= Math.min(STILL_SLOW_MS, disk.entries.waitedMs(nowMs));
}

function isSlow({ config }: RaftState, writeMs: number): boolean {
  return writeMs >= config.electionTimeoutMsMax / 2;
}

/** Returns the extra time for a transfer, which only a slow leader gives to a slow successor. */
export function transferAllowanceMs(state: RaftState, successor: Progress | undefined): number {
  const ownMs = state.disk.entries.lastMs;
  if (successor === undefined || !isSlow(state, ownMs) || !isSlowToo(state, successor)) return 0;
  return Math.min(SLOW_TRANSFER_MS, WRITE_SPREAD * Math.max(ownMs, successor.writes.lastMs));
}

/**
 * Gives an election the rest of its time after this node has saved its vote. Only about three such
 * writes remain, for the other votes and the marks of their disks, so a quick disk hardly waits.
 */
export function backOffAfterVote(state: RaftState): void {
  const { disk, hardState, nowMs, outbox, role, voteBackoffMs } = state;
  if (hardState.votedFor === undefined || !outbox.isDurable(hardState)) return;
  if (role.role !== "candidate" && (role.role !== "follower" || role.leader !== undefined)) return;
  const savedInMs = disk.hardState.waitedMs(nowMs);
  role.votesDueMs = nowMs + Math.min(voteBackoffMs - savedInMs, 3 * savedInMs);
  state.voteBackoffMs = Math.min(VOTE_BACKOFF.maxMs, VOTE_BACKOFF.factor * voteBackoffMs);
}

/** Whether this node is saving its vote, or is backing off after that. */
export function awaitsVotes({ hardState, nowMs, outbox, role }: RaftState): boolean {
  if (hardState.votedFor !== undefined && !outbox.isDurable(hardState)) return true;
  return "votesDueMs" in role && nowMs < role.votesDueMs;
}
