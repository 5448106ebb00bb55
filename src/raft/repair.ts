import type { LogIndex } from "../common/brand.ts";
import { acknowledgeDurable } from "./append-entries.ts";
import { advanceCommitIndex } from "./commit.ts";
import type { RaftEvent } from "./events.ts";
import { next } from "./log.ts";
import { majorityOf } from "../common/membership.ts";
import { followConfiguration } from "./reconfiguration.ts";
import { replicateToAll, sendHeartbeats } from "./replication.ts";
import {
  countsForQuorum,
  knownCommit,
  type LeaderState,
  mayLead,
  type RaftState,
  type Repair,
  truncateFrom,
} from "./state.ts";
import { becomeFollower } from "./transitions.ts";

/**
 * Begins the term of a new leader with its no-op. If the log has a corrupt entry, the leader first
 * repairs it, and sends only heartbeats until then. The repair may truncate the log, so the leader
 * must not append to it, and no follower may treat its entries as verified.
 */
export function beginTerm(state: RaftState, leader: LeaderState): void {
  const { log, outbox } = state;
  if (leader.repair === undefined) return appendNoop(state, leader);
  const { firstFaulty } = log;
  if (firstFaulty !== undefined) {
    outbox.push({ type: "trace", event: "leader.repairing", facts: { firstFaulty } });
  }
  sendHeartbeats(state, leader);
}

/** Appends the no-op, whose commit also commits the entries of earlier terms (section 8). */
function appendNoop(state: RaftState, leader: LeaderState): void {
  const { hardState, log, outbox } = state;
  leader.noopIndex = next(log.lastIndex);
  log.append({ term: hardState.currentTerm, count: 1 });
  outbox.push({ type: "appendEntries", first: leader.noopIndex, last: log.last, source: "noop" });
  replicateToAll(state, leader);
}

/** Corruption was found, repaired or truncated: `first` is now the lowest corrupt entry. */
export function faultyChanged(state: RaftState, first: LogIndex | undefined): void {
  changeLog(state, () => state.log.corruptFrom(first));
}

/** Applies `change` to the log, and resumes the work that waited for a corrupt entry if it can. */
export function changeLog(state: RaftState, change: () => void): void {
  const { log, role } = state;
  const before = log.firstFaulty;
  change();
  if (role.role !== "leader") return acknowledgeDurable(state);
  if (log.firstFaulty === before) return;
  role.faultySinceMs = state.nowMs;
  resume(state, role);
}

type EntryMissing = Extract<RaftEvent, { type: "entryMissing" }>;

/**
 * Records that a voter does not have the corrupt entry. Once a voter from every possible majority
 * has reported this, each with the leader's term on its disk, the entry was never committed. It
 * never will be either, because these voters do not accept it from an earlier term. The leader then
 * truncates the entry and all entries after it.
 */
export function recordMissing(state: RaftState, { peer, term, entry }: EntryMissing): void {
  const { hardState, log, outbox, role } = state;
  const { index, term: ofTerm } = entry;
  if (role.role !== "leader" || role.repair === undefined) return;
  if (term !== hardState.currentTerm || !countsForQuorum(state, peer)) return;
  if (index !== log.firstFaulty || ofTerm !== log.termAt(index)) return;

  if (role.repair.index !== index) role.repair = { index, deniedBy: new Set() };
  role.repair.deniedBy.add(peer);
  if (!isProvenUncommitted(state, role.repair)) return;

  outbox.push({ type: "trace", event: "entry.discarded", facts: { index, ofTerm } });
  truncateFrom(state, index);
  followConfiguration(state);

  // The entry that made this node a voter may be among those that were cut off.
  if (!mayLead(state)) return becomeFollower(state, term, undefined);
  resume(state, role);
}

/**
 * Whether no majority can have stored the entry, given the nodes that do not have it. A denial is
 * evidence only from the disk that would have had to store the entry. In doubt the entry stays.
 */
export function isProvenUncommitted(state: RaftState, { deniedBy, index }: Repair): boolean {
  const voters = state.log.configurations.votersOf(index);
  if (voters === undefined || index <= knownCommit(state)) return false;
  const others = voters.filter((voter) => !deniedBy.has(voter) || !countsForQuorum(state, voter));
  return others.length < majorityOf(voters);
}

/** Resumes the work that a corrupt entry had stopped. */
function resume(state: RaftState, leader: LeaderState): void {
  const { log } = state;
  if (leader.repair === undefined) {
    advanceCommitIndex(state, leader);
    replicateToAll(state, leader);
  } else if (log.firstFaulty === undefined) {
    leader.repair = undefined;
    for (const follower of leader.followers.values()) follower.probeAt(next(log.lastIndex));
    appendNoop(state, leader);
  }
}
