import { assert } from "../common/assert.ts";
import type { LogIndex, NodeId } from "../common/brand.ts";
import type { Proposal } from "./events.ts";
import { larger, next, ZERO_INDEX } from "./log.ts";
import type { Progress } from "./progress.ts";
import { noopCommitted } from "./reads.ts";
import { configure, mayChangeTo } from "./reconfiguration.ts";
import { isStorageFull, replicateToAll, sendHeartbeat } from "./replication.ts";
import { nextCommitIndex, storedOnMajority } from "./rules/commit.ts";
import {
  countsForQuorum,
  leaderIdOf,
  type LeaderState,
  membershipOf,
  type RaftState,
} from "./state.ts";
import type { Membership, RejectReason } from "./types.ts";

/**
 * How long the leader waits for another message to carry a new commitIndex to a follower, before it
 * sends a separate notice. It does not wait if readers are waiting at the follower. The delay is
 * much shorter than a heartbeat interval, to keep local reads fresh.
 */
const COMMIT_NOTICE_MS = 5;

/** Accepts as many of the proposals as fit under `maxUncommittedBytes`, and rejects the rest. */
export function propose(state: RaftState, proposals: readonly Proposal[]): void {
  const { role } = state;
  if (proposals.length === 0) return;
  if (role.role !== "leader") return reject(state, 0, "notLeader", leaderIdOf(state));
  if (!role.ready) return reject(state, 0, "leaderNotReady", state.config.nodeId);
  if (role.transfer !== undefined) return reject(state, 0, "transferring", state.config.nodeId);
  if (isStorageFull(state, role, proposals)) {
    return reject(state, 0, "storageFull", state.config.nodeId);
  }

  const membership = proposals[0]?.membership;
  if (membership !== undefined && !mayChangeTo(state, membership)) {
    return reject(state, 0, "membersChanging", state.config.nodeId);
  }

  const { count, bytes } = acceptable(state, role, proposals);
  if (count > 0) appendGroup(state, role, count, bytes, membership);
  if (count < proposals.length) reject(state, count, "backpressure", state.config.nodeId);
}

/**
 * Counts the proposals that fit under the limit. A single entry may exceed the limit if nothing
 * else is uncommitted, because otherwise it could never be accepted.
 */
function acceptable(
  state: RaftState,
  leader: LeaderState,
  proposals: readonly Proposal[],
): { readonly count: number; readonly bytes: number } {
  const room = state.config.maxUncommittedBytes - leader.uncommitted.total;
  let bytes = 0;
  let count = 0;
  for (const proposal of proposals) {
    const alone = count === 0 && leader.uncommitted.total === 0;
    if (bytes + proposal.bytes > room && !alone) break;
    bytes += proposal.bytes;
    count++;
  }
  return { count, bytes };
}

/** Appends any number of entries with one write and one message to each follower. */
function appendGroup(
  state: RaftState,
  leader: LeaderState,
  count: number,
  bytes: number,
  membership: Membership | undefined,
): void {
  const { hardState, log, outbox } = state;
  const first = next(log.lastIndex);
  log.append({ term: hardState.currentTerm, count });
  if (membership !== undefined) configure(state, membership);
  leader.uncommitted.add(log.lastIndex, bytes);

  outbox.push({ type: "appendEntries", first, last: log.last, source: "proposals" });
  replicateToAll(state, leader);
}

function reject(
  state: RaftState,
  from: number,
  reason: RejectReason,
  leaderId: NodeId | undefined,
): void {
  state.outbox.push({ type: "rejectProposals", from, reason, leaderId });
}

/** Commits what a majority has stored, as far as that is safe. */
export function advanceCommitIndex(state: RaftState, leader: LeaderState): void {
  const { commitIndex, hardState, log } = state;
  const { currentTerm } = hardState;
  const stored = durableOnQuorum(state, leader);
  const index = nextCommitIndex({ currentTerm, commitIndex }, log, stored) as LogIndex;
  if (index <= commitIndex) return;

  const first = state.commitIndex < leader.noopIndex;
  commitTo(state, index);
  leader.uncommitted.committed(index);
  leader.activeMs = state.nowMs;
  if (!leader.savesNotices) leader.commitNoticeDueMs = state.nowMs + COMMIT_NOTICE_MS;
  if (first) noopCommitted(state, leader);
}

/**
 * Returns the last index that a majority has stored. While the voters change, both a majority of
 * the old voters and a majority of the new voters must have stored it.
 */
function durableOnQuorum(state: RaftState, leader: LeaderState): number {
  const storedBy = (voter: NodeId): LogIndex => {
    if (!countsForQuorum(state, voter)) return ZERO_INDEX;
    return voter === state.config.nodeId
      ? state.log.durableIndex
      : (leader.followers.get(voter)?.matchIndex ?? ZERO_INDEX);
  };
  const { outgoing, voters } = membershipOf(state);
  const stored = storedOnMajority(voters.map(storedBy));
  if (outgoing === undefined) return stored;
  return Math.min(stored, storedOnMajority(outgoing.map(storedBy)));
}

/** Marks the entries up to `index` as committed, on a leader or a follower. */
export function commitTo(state: RaftState, index: LogIndex): void {
  const term = state.log.termAt(index);
  assert(index > state.commitIndex, "commitIndex only grows");
  assert(term !== undefined, "only entries that are held are committed");
  state.commitIndex = index;
  state.outbox.push({ type: "commit", index, term });
}

/** Sends the new commitIndex to the followers that will not get it with another message. */
export function sendCommitNotices(state: RaftState, leader: LeaderState): void {
  leader.commitNoticeDueMs = undefined;
  for (const [to, follower] of leader.followers) {
    if (needsNotice(state, follower)) sendNotice(state, leader, to, follower);
  }
}

/** Sends the new commitIndex without delay to the followers at which readers are waiting. */
export function notifyReaders(state: RaftState, leader: LeaderState): void {
  for (const [to, follower] of leader.followers) {
    if (follower.readersWait && needsNotice(state, follower)) {
      sendNotice(state, leader, to, follower);
    }
  }
}

function sendNotice(state: RaftState, leader: LeaderState, to: NodeId, follower: Progress): void {
  follower.noticeMs = state.nowMs;
  sendHeartbeat(state, leader, to, follower);
}

function needsNotice({ commitIndex, log }: RaftState, { commitSent }: Progress): boolean {
  return commitIndex === log.lastIndex && commitSent < commitIndex;
}

/** Records that entries up to `index` are applied. A leader accepts appends once its no-op is. */
export function recordApplied(state: RaftState, index: LogIndex): void {
  assert(index <= state.commitIndex, "only committed entries are applied");
  state.appliedIndex = larger(state.appliedIndex, index);
  const { role, outbox } = state;
  if (role.role !== "leader" || role.ready || state.appliedIndex < role.noopIndex) return;
  role.ready = true;
  const { noopIndex } = role;
  outbox.push({ type: "trace", event: "leader.noopApplied", facts: { noopIndex } });
}
