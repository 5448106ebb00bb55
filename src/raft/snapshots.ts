import { assert } from "../common/assert.ts";
import type { NodeId } from "../common/brand.ts";
import { acknowledge, rejectOldLeader } from "./append-entries.ts";
import { commitTo } from "./commit.ts";
import type { RaftEvent } from "./events.ts";
import { larger } from "./log.ts";
import type { InstallSnapshot } from "./messages.ts";
import { followConfiguration } from "./reconfiguration.ts";
import { changeLog } from "./repair.ts";
import { replicateToAll } from "./replication.ts";
import type { FollowedLeader, RaftState } from "./state.ts";
import { becomeFollower, followLeader } from "./transitions.ts";
import type { EntryId } from "./types.ts";

/**
 * Handles an InstallSnapshot RPC at the receiver (section 7), after the whole snapshot has arrived.
 * If the log holds the snapshot's last entry, it has everything that the snapshot covers, and the
 * snapshot is discarded. But if one of those entries is corrupt, the snapshot replaces the entries
 * that it covers, and the later entries stay (step 6).
 */
export function recvInstallSnapshot(
  state: RaftState,
  from: NodeId,
  message: InstallSnapshot,
): void {
  const { term, leaderId, last, held = false } = message;
  if (leaderId === state.config.nodeId) return takeReturned(state, message);
  if (leaderId !== from) return discard(state, last);
  if (term < state.hardState.currentTerm) {
    discard(state, last);
    return rejectOldLeader(state, from);
  }

  const leader = followLeader(state, from, term);
  if (state.installing !== undefined) discard(state, last);
  else if (!holds(state, last)) return install(state, message, false);
  else if (!held && isCorruptUpTo(state, last)) return install(state, message, true);
  else keepLog(state, leader, last);
  acknowledge(state, leader);
}

/**
 * Handles a snapshot from a follower. This node, as leader, asked the follower for entries that the
 * follower has only in a snapshot. Those entries are committed, so every later leader has them too.
 * The snapshot is installed only if it replaces a corrupt entry. A leader steps down to install it,
 * because with the corrupt entry it can neither begin its term nor send the entries that follow.
 */
function takeReturned(state: RaftState, message: InstallSnapshot): void {
  const { hardState, installing, log, role } = state;
  const { last, held = false } = message;
  const lacksIt = !held && isCorruptUpTo(state, last) && log.termAt(last.index) === last.term;
  if (!lacksIt || installing !== undefined) return discard(state, last);
  if (role.role !== "follower") becomeFollower(state, hardState.currentTerm, undefined);
  install(state, message, true);
}

/** Whether this log has everything that the snapshot covers. */
function holds({ commitIndex, log }: RaftState, { index, term }: EntryId): boolean {
  const held = log.termAt(index);
  if (held === term || index < log.prev.index) return true;
  assert(index > commitIndex, `entry ${index} is committed here and another one at its leader`);
  return false;
}

function isCorruptUpTo({ log }: RaftState, { index }: EntryId): boolean {
  return log.firstFaulty !== undefined && log.firstFaulty <= index;
}

/** Discards the snapshot. Its last entry is committed, so the log is committed up to there. */
function keepLog(state: RaftState, leader: FollowedLeader, last: EntryId): void {
  const { index } = last;
  discard(state, last);
  leader.verifiedIndex = larger(leader.verifiedIndex, index);
  if (index > state.commitIndex) commitTo(state, index);
}

function install(state: RaftState, message: InstallSnapshot, keepSuffix: boolean): void {
  const { configuration, last } = message;
  state.installing = { ...last, keepSuffix, configuration };
  state.outbox.push({ type: "installSnapshot", last, keepSuffix });
}

export function discard({ outbox }: RaftState, last: EntryId): void {
  outbox.push({ type: "discardSnapshot", last });
}

/**
 * The snapshot has replaced the log, or its prefix. What it covers is committed, so the present
 * leader has it as well, even if another leader sent the snapshot.
 */
export function snapshotInstalled(state: RaftState, last: EntryId): void {
  const { installing, log, role } = state;
  assert(
    installing?.index === last.index && installing.term === last.term,
    "only the snapshot that was asked for is installed",
  );
  assert(role.role === "follower", "only a follower installs a snapshot");

  const { configuration, keepSuffix } = installing;
  state.installing = undefined;
  if (!keepSuffix) log.reset(last, configuration);
  // The log may have been truncated further meanwhile.
  else if (last.index > log.prev.index) {
    if (configuration !== undefined) {
      log.configurations.repaired(configuration.index, configuration.membership);
    }
    log.truncatePrefix(last);
  }

  followConfiguration(state);
  state.commitIndex = larger(state.commitIndex, last.index);
  state.appliedIndex = larger(state.appliedIndex, last.index);

  if (role.leader === undefined) return;
  role.leader.verifiedIndex = larger(role.leader.verifiedIndex, last.index);
  acknowledge(state, role.leader);
}

/**
 * Records that this node has truncated its log up to `last`, which a snapshot covers. A leader
 * sends snapshots to the followers that lack these entries. Does nothing if a later snapshot was
 * installed meanwhile.
 */
export function prefixTruncated(state: RaftState, last: EntryId): void {
  const { commitIndex, log, role } = state;
  if (last.index <= log.prev.index) return;
  assert(last.index <= commitIndex, "only committed entries may be removed from the log");
  changeLog(state, () => {
    log.truncatePrefix(last);
    if (role.role !== "leader") return;
    for (const follower of role.followers.values()) follower.logBegins(log.firstIndex);
  });
  if (role.role === "leader") replicateToAll(state, role);
}

type SnapshotSent = Extract<RaftEvent, { type: "snapshotSent" }>;

/** Records that a transfer ended or failed. A report from an earlier leadership is ignored. */
export function snapshotSent(state: RaftState, { to, term, last }: SnapshotSent): void {
  const { role } = state;
  if (role.role !== "leader" || term !== state.hardState.currentTerm) return;
  (role.followers.get(to) ?? role.removed.get(to))?.snapshotSent(last?.index);
}
