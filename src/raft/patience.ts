/**
 * A node that runs late could not have heard its peers, and its disk could not have answered it. So
 * the runner reports such time, and the core does not count it (docs/internals/raft.md). That is
 * safe, because it only delays elections: no read and no commit relies on a timeout.
 */
import type { LeaderState, RaftState } from "./state.ts";

/** Takes `ms` of the time since the last step out of every wait for a peer or the disk. */
export function excuse(state: RaftState, ms: number): void {
  const { disk, role } = state;
  disk.excuse(ms);
  if (role.role === "leader") return excuseFollowers(role, ms);
  const leader = role.role === "follower" ? role.leader : undefined;
  // A closed stream is evidence and not silence, so that election is not postponed.
  if (leader?.streamOpen === false) return;
  role.electionDeadlineMs += ms;
  if (leader === undefined) return;
  leader.contactMs = Math.min(state.nowMs, leader.contactMs + ms);
  leader.reads.postpone(ms);
}

/** The heartbeats stay due at the same time, because the followers may not have been late. */
function excuseFollowers(leader: LeaderState, ms: number): void {
  for (const follower of leader.followers.values()) follower.silentSinceMs += ms;
  leader.faultySinceMs += ms;
  const { transfer } = leader;
  if (transfer !== undefined) leader.transfer = { ...transfer, untilMs: transfer.untilMs + ms };
}
