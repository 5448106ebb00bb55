import type { NodeId } from "../common/brand.ts";
import { startElection } from "./election.ts";
import type { TimeoutNow } from "./messages.ts";
import type { Progress } from "./progress.ts";
import {
  counts,
  diskStalled,
  isVoter,
  type LeaderState,
  mayLead,
  membershipOf,
  type RaftState,
} from "./state.ts";

/**
 * Hands the leadership to `wanted`, or to the follower with the longest log (thesis 3.10). Until
 * then this leader appends nothing. It gives up after an election timeout, and continues to lead.
 */
export function requestTransfer(state: RaftState, wanted: NodeId | undefined): void {
  const { config, nowMs, role } = state;
  if (role.role !== "leader") return fail(state, `${config.nodeId} does not lead`);
  if (!role.ready) return fail(state, `${config.nodeId} is not ready yet`);
  const to = wanted ?? mostAdvanced(state, role);
  if (to === undefined) return fail(state, "no follower can take over");
  role.transfer = { to, untilMs: nowMs + config.electionTimeoutMsMax, requested: false };
  state.outbox.push({ type: "trace", event: "transfer.started", facts: { to } });
}

function mostAdvanced(state: RaftState, leader: LeaderState): NodeId | undefined {
  let best: { readonly peer: NodeId; readonly follower: Progress } | undefined;
  for (const [peer, follower] of leader.followers)
    if (
      obstacle(state, peer, follower) === undefined &&
      follower.matchIndex > (best?.follower.matchIndex ?? -1)
    )
      best = { peer, follower };
  return best?.peer;
}

/** Returns why `peer` cannot take over, or undefined if it can once it has the whole log. */
function obstacle(
  state: RaftState,
  peer: NodeId,
  follower: Progress | undefined,
): string | undefined {
  if (follower === undefined) return `${peer} is not another voter`;
  if (!membershipOf(state).voters.includes(peer) || !counts(state, peer))
    return `${peer} does not vote`;
  const silentMs = state.nowMs - follower.lastContactMs;
  if (silentMs > state.config.electionTimeoutMsMin) return `${peer} does not answer`;
  if (follower.state !== "replicate") return `${peer} is not up to date`;
  if (follower.firstFaulty !== undefined) return `${peer} repairs its log`;
  return follower.diskLow ? `the disk of ${peer} is nearly full` : undefined;
}

/**
 * Continues a leadership transfer after every step. The leader asks the follower to campaign once
 * the follower has the whole log, and the leader has applied all of it and so has answered every
 * append. A follower that lags would lose the election, and leave the cluster without a leader.
 */
export function continueTransfer(state: RaftState): void {
  const { appliedIndex, hardState, log, nowMs, outbox, role } = state;
  if (role.role !== "leader" || role.transfer === undefined) return;
  const { to, untilMs, requested } = role.transfer;
  const follower = role.followers.get(to);
  const tooLate = nowMs < untilMs ? undefined : `${to} did not take over in time`;
  const reason = obstacle(state, to, follower) ?? tooLate;
  if (reason !== undefined) {
    role.transfer = undefined;
    return fail(state, reason);
  }
  const isEqual = follower?.matchIndex === log.lastIndex && appliedIndex === log.lastIndex;
  if (requested || !isEqual) return;
  role.transfer = { to, untilMs, requested: true };
  outbox.send(to, { type: "TimeoutNow", term: hardState.currentTerm }, hardState);
}

function fail({ outbox }: RaftState, reason: string): void {
  outbox.push({ type: "trace", event: "transfer.failed", facts: { reason } });
  outbox.push({ type: "transferFailed", reason });
}

/**
 * TimeoutNow RPC, receiver: the leader asks this node to take over. It campaigns at once, and
 * without a pre-vote, which the other followers of the leader would refuse.
 */
export function recvTimeoutNow(state: RaftState, from: NodeId, { term }: TimeoutNow): void {
  const { hardState, installing, role } = state;
  if (role.role !== "follower" || role.leader?.leaderId !== from) return;
  if (term !== hardState.currentTerm || !isVoter(state) || !mayLead(state)) return;
  if (diskStalled(state) || installing !== undefined) return;
  startElection(state, true);
}
