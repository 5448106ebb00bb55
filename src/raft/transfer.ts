import type { NodeId } from "../common/brand.ts";
import { startElection } from "./election.ts";
import { FIT, unfitnessText, hasCause, mayTakeOver } from "./fitness.ts";
import type { TimeoutNow } from "./messages.ts";
import type { Progress } from "./progress.ts";
import { transferAllowanceMs } from "./slow-disks.ts";
import {
  countsForQuorum,
  diskStalled,
  unfitnessOf,
  hasQuorum,
  isVoter,
  type LeaderState,
  mayLead,
  membershipOf,
  type RaftState,
} from "./state.ts";

/**
 * Transfers the leadership to `wanted`, or to the best follower (thesis 3.10). The leader appends
 * nothing during the transfer. After an election timeout it gives up, and continues to lead.
 */
export function requestTransfer(state: RaftState, wanted: NodeId | undefined): void {
  const { config, nowMs, role } = state;
  if (role.role !== "leader") return fail(state, `${config.nodeId} does not lead`);
  if (!role.ready) return fail(state, `${config.nodeId} is not ready yet`);
  const to = wanted ?? bestSuccessor(state, role)?.peer;
  if (to === undefined) return fail(state, "no follower can take over");
  const allowanceMs = transferAllowanceMs(state, role.followers.get(to));
  const untilMs = nowMs + config.electionTimeoutMsMax + allowanceMs;
  role.transfer = { to, untilMs, allowanceMs, requested: false };
  state.outbox.push({ type: "trace", event: "transfer.started", facts: { to } });
}

/**
 * Returns a follower that should take over because it would be a better leader (`fitness.ts`), if
 * there is one.
 */
export function fitterFollower(state: RaftState, leader: LeaderState): NodeId | undefined {
  const own = unfitnessOf(state);
  const best = own === FIT ? undefined : bestSuccessor(state, leader);
  return best !== undefined && best.follower.unfitness < own ? best.peer : undefined;
}

/**
 * When this leader's network link is saturated, a follower counts as alive for this many election
 * timeouts after it was last heard. One timeout would be too short, because few answers get through
 * a saturated link.
 */
const SATURATED_TIMEOUTS = 5;

/**
 * Whether this node leads, and its followers could elect a better leader (`fitness.ts`) without
 * this node's vote.
 */
export function isReplaceable(state: RaftState, unheard: readonly NodeId[]): boolean {
  const { config, nowMs, role } = state;
  if (role.role !== "leader") return false;

  const sinceMs = nowMs - SATURATED_TIMEOUTS * config.electionTimeoutMsMax;
  const heard = new Map([...role.followers].filter(([, one]) => one.silentSinceMs >= sinceMs));

  const isFitter = (voter: NodeId): boolean => {
    const follower = heard.get(voter);
    if (follower === undefined || follower.state === "snapshot") return false;
    return follower.firstFaulty === undefined && follower.unfitness < unfitnessOf(state);
  };

  const runs = (voter: NodeId): boolean => heard.has(voter) || unheard.includes(voter);
  return hasQuorum(state, runs) && membershipOf(state).voters.some(isFitter);
}

interface Successor {
  readonly peer: NodeId;
  readonly follower: Progress;
}

/**
 * Among the followers that can take over, returns the one that would be the best leader
 * (`fitness.ts`). The longest log breaks a tie.
 */
function bestSuccessor(state: RaftState, leader: LeaderState): Successor | undefined {
  let best: Successor | undefined;
  for (const [peer, follower] of leader.followers) {
    if (obstacle(state, peer, follower) !== undefined) continue;
    if (best === undefined || isBetter(follower, best.follower)) best = { peer, follower };
  }
  return best;
}

function isBetter(one: Progress, other: Progress): boolean {
  if (one.unfitness !== other.unfitness) return one.unfitness < other.unfitness;
  return one.matchIndex > other.matchIndex;
}

/** Returns why `peer` cannot take over, or undefined if it can once it has the whole log. */
function obstacle(
  state: RaftState,
  peer: NodeId,
  follower: Progress | undefined,
  allowanceMs = 0,
): string | undefined {
  if (follower === undefined) return `${peer} is not another voter`;
  if (!membershipOf(state).voters.includes(peer) || !countsForQuorum(state, peer)) {
    return `${peer} does not vote`;
  }

  const silentMs = state.nowMs - follower.silentSinceMs;
  if (silentMs > state.config.electionTimeoutMsMin + allowanceMs) return `${peer} does not answer`;
  if (follower.state !== "replicate") return `${peer} is not up to date`;
  if (follower.firstFaulty !== undefined) return `${peer} repairs its log`;

  if (mayTakeOver(follower.unfitness, unfitnessOf(state))) return undefined;
  return `${peer} ${unfitnessText(follower.unfitness)}`;
}

/**
 * Continues a leadership transfer after every step. The leader asks the follower to campaign once
 * the follower has the whole log, and the leader has applied all of it and so has answered every
 * append. A follower that lags would lose the election, and leave the cluster without a leader.
 */
export function continueTransfer(state: RaftState): void {
  const { appliedIndex, hardState, log, nowMs, outbox, role } = state;
  if (role.role !== "leader" || role.transfer === undefined) return;

  const { to, untilMs, allowanceMs, requested } = role.transfer;
  const follower = role.followers.get(to);
  const tooLate = nowMs < untilMs ? undefined : `${to} did not take over in time`;
  // A follower that campaigns is silent until it has saved its vote.
  const reason = obstacle(state, to, follower, requested ? allowanceMs : 0) ?? tooLate;
  if (reason !== undefined) {
    role.transfer = undefined;
    return fail(state, reason);
  }

  const isEqual = follower?.matchIndex === log.lastIndex && appliedIndex === log.lastIndex;
  if (requested || !isEqual) return;
  role.transfer = { to, untilMs, allowanceMs, requested: true };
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
  if (diskStalled(state) || installing !== undefined || hasCause(state.unfitness, "stopping")) {
    return;
  }
  startElection(state, true);
}
