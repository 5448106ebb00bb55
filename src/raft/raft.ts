import { assert, unreachable } from "../common/assert.ts";
import { LogIndex, type NodeId, Term } from "../common/brand.ts";
import { type Random, randomInteger } from "../common/platform.ts";
import {
  acknowledgeDurable,
  fitnessChanged,
  readersChanged,
  recvAppendEntries,
  recvAppendEntriesResult,
} from "./append-entries.ts";
import { checkMessage, isNearTerm } from "./check-message.ts";
import {
  advanceCommitIndex,
  notifyReaders,
  propose,
  recordApplied,
  sendCommitNotices,
} from "./commit.ts";
import type { Effect } from "./effects.ts";
import {
  countOwnVote,
  lacksAnswers,
  prolongElection,
  recvRequestVote,
  recvRequestVoteResult,
  startPreVote,
} from "./election.ts";
import type { Proposal, RaftEvent } from "./events.ts";
import { FIT, hasCause } from "./fitness.ts";
import { larger, RaftLog, ZERO_INDEX } from "./log.ts";
import { membersOf } from "../common/membership.ts";
import type { ReceivedMessage } from "./messages.ts";
import { DiskMonitor, Outbox } from "./outbox.ts";
import { extendTimeouts } from "./event-loop-lag.ts";
import { expireForwardedReads, recvReadIndex, recvReadIndexResult, requestRead } from "./reads.ts";
import { finishChange, followConfiguration } from "./reconfiguration.ts";
import { faultyChanged, isProvenUncommitted, recordMissing } from "./repair.ts";
import { firstProbe, isStorageFull, recordSent, sendHeartbeats } from "./replication.ts";
import {
  heardWhileQuiescent,
  leaderQuiesced,
  quiesceIfIdle,
  wake,
  wakeLeader,
} from "./quiescence.ts";
import {
  awaitsVotes,
  backOffAfterVote,
  observeFollowers,
  shouldYieldToFasterDisks,
  VOTE_BACKOFF,
} from "./slow-disks.ts";
import {
  discard,
  prefixTruncated,
  recvInstallSnapshot,
  snapshotInstalled,
  snapshotSent,
} from "./snapshots.ts";
import {
  countsForQuorum,
  diskStalled,
  type FollowerState,
  unfitnessOf,
  hasQuorum,
  knownCommit,
  type LeaderState,
  mayLead,
  otherVoters,
  type Peer,
  type RaftState,
} from "./state.ts";
import { type RaftStatus, statusOf } from "./status.ts";
import { continueTransfer, isReplaceable, recvTimeoutNow, requestTransfer } from "./transfer.ts";
import {
  becomeFollower,
  followLeader,
  observeTerm,
  randomElectionDeadlineMs,
} from "./transitions.ts";
import {
  assertConfig,
  type EntryId,
  type HardState,
  type LogEnds,
  type RaftConfig,
} from "./types.ts";

/** The consensus core: pure and deterministic. Only `step` changes it. */
export class Raft {
  readonly #config: RaftConfig;
  readonly #random: Random;
  #state: RaftState;
  #started = false;

  constructor(config: RaftConfig, random: Random) {
    assertConfig(config);
    this.#config = config;
    this.#random = random;
    this.#state = initialState(config, random, NOTHING_ON_DISK);
  }

  /**
   * Handles one event at the monotonic time `nowMs`. @returns what the replica must do, in order.
   * @throws AssertionError when an invariant is broken: the node must stop.
   */
  step(nowMs: number, event: RaftEvent): readonly Effect[] {
    assert(this.#started !== (event.type === "started"), "`started` comes first, and once");
    if (event.type === "started") {
      this.#started = true;
      this.#state = initialState(this.#config, this.#random, event);
    }

    const state = this.#state;
    state.nowMs = Math.max(state.nowMs, nowMs);

    const wakes = state.quiescent && event.type !== "heardWhileQuiescent";
    if (wakes) wake(state, event);
    handle(state, event);
    if (wakes) wakeLeader(state, event);

    finishChange(state);
    continueTransfer(state);
    state.disk.observe(state);
    observeFollowers(state);
    armDeadline(state);

    return state.outbox.take(state.hardState);
  }

  status(): RaftStatus {
    return statusOf(this.#state);
  }

  get ends(): LogEnds {
    const { log } = this.#state;
    const index = knownCommit(this.#state);
    const term = log.termAt(index);
    return { last: log.last, committed: term === undefined ? log.prev : { index, term } };
  }

  /** The corrupt entries that keep this node from campaigning. */
  get neededToCampaign(): readonly LogIndex[] {
    return this.#state.log.configurations.unreadAfterCurrent;
  }

  /** Whether a write has made no progress for longer than `limitMs`. */
  isDiskStalled(nowMs: number, limitMs: number): boolean {
    return this.#state.installing === undefined && this.#state.disk.stalled(nowMs, limitMs);
  }

  /** How long the last write of entries took to become durable. */
  get lastWriteMs(): number {
    return this.#state.disk.entries.lastMs;
  }

  /** Whether a leader with this log could cut off the entry, if these nodes do not have it. */
  mayDiscard(index: LogIndex, deniedBy: readonly NodeId[]): boolean {
    return isProvenUncommitted(this.#state, { index, deniedBy: new Set(deniedBy) });
  }

  /** Whether this node leads, and would reject the proposal for lack of disk space. */
  lacksSpaceFor(proposal: Proposal): boolean {
    const { role } = this.#state;
    return role.role === "leader" && isStorageFull(this.#state, role, [proposal]);
  }
}

/** The events of the Raft paper come first: those of Figure 2, then snapshots, then reads. */
function handle(state: RaftState, event: RaftEvent): void {
  switch (event.type) {
    case "started":
      return start(state);
    case "timedOut":
      state.armedMs = undefined;
      return timedOut(state, event.early === true);
    case "received":
      return receive(state, event.from, event.message);
    case "proposed":
      return proposed(state, event);
    case "hardStatePersisted":
      return hardStatePersisted(state, event.hardState);
    case "entriesPersisted":
      return entriesPersisted(state, event.last);
    case "applied":
      return recordApplied(state, event.index);
    case "prefixTruncated":
      return prefixTruncated(state, event.last);
    case "snapshotSent":
      return snapshotSent(state, event);
    case "snapshotInstalled":
      return snapshotInstalled(state, event.last);
    case "readRequested":
      return requestRead(state, event.requestId);

    // Beyond the paper: flow control, idle logs, disk faults and changes of the leader.
    case "firstElectionDue":
      return campaignFirst(state);
    case "termConfirmed":
      state.confirmedTerm = Term(Math.max(state.confirmedTerm, event.term));
      return;
    case "voteFloorChanged":
      state.voteFloor = event.floor;
      return;
    case "sent":
      return recordSent(state, event);
    case "streamClosed":
      return streamClosed(state, event.peer);
    case "streamBusy":
      return streamBusy(state, event.peer);
    case "quiescenceAllowed":
      state.mayQuiesce = true;
      return;
    case "leaderQuiesced":
      return leaderQuiesced(state, event.peer);
    case "heardWhileQuiescent":
      return heardWhileQuiescent(state, event);
    case "eventLoopLagged":
      return extendTimeouts(state, event.ms);
    case "woken":
      return;
    case "diskBusy":
      return state.disk.progressed(state.nowMs);
    case "peerAdmitted":
      return peerAdmitted(state, event.peer, event.admitted);
    case "votingRevoked":
      return revokeVoting(state);
    case "faultyChanged":
      return faultyChanged(state, event.first);
    case "configurationRead":
      state.log.configurations.repaired(event.index, event.membership);
      return followConfiguration(state);
    case "entryMissing":
      return recordMissing(state, event);
    case "diskSpaceChanged":
      state.disk.low = event.low;
      state.disk.full = event.low && event.hasAllowance !== true;
      return;
    case "fitnessChanged":
      return fitnessChanged(state, event.unfitness);
    case "linkSaturated":
      if (isReplaceable(state, event.unheard)) stepDown(state);
      return;
    case "readersChanged":
      return readersChanged(state, event.waiting);
    case "transferRequested":
      return requestTransfer(state, event.to);
    default:
      return unreachable(event);
  }
}

type OnDisk = Omit<Extract<RaftEvent, { type: "started" }>, "type">;

const NOTHING_ON_DISK: OnDisk = {
  hardState: { currentTerm: Term(0), votedFor: undefined },
  log: { prev: { index: LogIndex(0), term: Term(0) }, runs: [] },
};

/** The state of a node before its first step. */
function initialState(config: RaftConfig, random: Random, onDisk: OnDisk): RaftState {
  const { committed = ZERO_INDEX, knownCommit: known = ZERO_INDEX } = onDisk;
  const log = new RaftLog(onDisk.log, onDisk.firstFaulty, config.membership);

  const peers = new Map<NodeId, Peer>();
  const { current: peersOf } = log.configurations;
  for (const member of membersOf(peersOf.membership)) {
    if (member !== config.nodeId) peers.set(member, { admitted: true, forgotIn: undefined });
  }

  const hardState = atLeastTermOf(log, onDisk.hardState);
  const commitIndex = larger(log.prev.index, committed);
  assert(commitIndex <= log.lastIndex, "a checkpoint covers no more than the log");

  return {
    config,
    random,
    log,
    outbox: new Outbox(onDisk.hardState),
    disk: new DiskMonitor(),
    peers,
    peersOf,
    hardState,
    role: { role: "follower", leader: undefined, electionDeadlineMs: 0 },
    mayVote: config.mayVote,
    readersWait: false,
    unfitness: FIT,
    mayQuiesce: false,
    quiescent: false,
    nowMs: 0,
    confirmedTerm: hardState.currentTerm,
    commitIndex,
    appliedIndex: commitIndex,
    committedAtStart: larger(commitIndex, known),
    voteFloor: undefined,
    installing: undefined,
    voteBackoffMs: VOTE_BACKOFF.firstMs,
    armedMs: undefined,
  };
}

/**
 * Appends do not wait for the hard state of their term, so after a crash the log may have a newer
 * term than the hard state. No vote and no answer was sent in that term, so the node can begin it
 * without a vote. It is made durable first.
 */
function atLeastTermOf(log: RaftLog, onDisk: HardState): HardState {
  if (log.lastTerm <= onDisk.currentTerm) return onDisk;
  return { currentTerm: log.lastTerm, votedFor: undefined };
}

/** A node starts as a follower. If it is the only voter, it campaigns at once. */
function start(state: RaftState): void {
  const { hardState, outbox, role } = state;
  assert(role.role === "follower", "a node starts as a follower");
  role.electionDeadlineMs = randomElectionDeadlineMs(state);
  const { currentTerm: term } = hardState;
  outbox.push({ type: "stateChanged", role: "follower", term, leaderId: undefined });
  const isAlone = hasQuorum(state, (voter) => voter === state.config.nodeId);
  if (isAlone && mayLead(state)) startPreVote(state);
}

/**
 * Handles a message from another node, unless no correct node could have sent it, or its term must
 * be confirmed first.
 */
function receive(state: RaftState, from: NodeId, message: ReceivedMessage): void {
  const { outbox, peers } = state;
  if (!peers.has(from) && !comesFromNewMember(message)) return ignore(state, message);
  const refusal = checkMessage(state, from, message);
  const { term, type } = message;
  if (refusal === undefined && isNearTerm(state, term)) return dispatch(state, from, message);
  ignore(state, message);
  if (refusal === undefined) return outbox.push({ type: "confirmTerm", peer: from, term });
  const why = typeof refusal === "string" ? { reason: refusal } : refusal;
  outbox.push({ type: "refuseMessage", from, message: type, ...why });
}

/**
 * Whether a node that this log does not name yet may send such a message. That node may be a
 * candidate or the leader under a newer configuration. The replica refuses nodes of other clusters.
 */
function comesFromNewMember({ type }: ReceivedMessage): boolean {
  return type === "RequestVote" || type === "AppendEntries" || type === "InstallSnapshot";
}

/**
 * Ignores a message. A snapshot must be discarded, because it stays staged until the core decides.
 */
function ignore(state: RaftState, message: ReceivedMessage): void {
  if (message.type === "InstallSnapshot") discard(state, message.last);
}

function dispatch(state: RaftState, from: NodeId, message: ReceivedMessage): void {
  switch (message.type) {
    case "RequestVote":
      return recvRequestVote(state, message);
    case "RequestVoteResult":
      return recvRequestVoteResult(state, from, message);
    case "AppendEntries":
      return recvAppendEntries(state, from, message);
    case "AppendEntriesResult":
      observeTerm(state, message.term);
      return recvAppendEntriesResult(state, from, message);
    case "InstallSnapshot":
      return recvInstallSnapshot(state, from, message);
    case "TimeoutNow":
      return recvTimeoutNow(state, from, message);
    case "ReadIndex":
      observeTerm(state, message.term);
      return recvReadIndex(state, from, message);
    case "ReadIndexResult":
      observeTerm(state, message.term);
      return recvReadIndexResult(state, from, message);
    default:
      return unreachable(message);
  }
}

function proposed(state: RaftState, event: Extract<RaftEvent, { type: "proposed" }>): void {
  if (state.role.role === "leader") {
    state.role.savesNotices = state.mayQuiesce && event.manyLogsBusy === true;
  }
  propose(state, event.proposals);
}

function hardStatePersisted(state: RaftState, hardState: HardState): void {
  state.outbox.hardStatePersisted(hardState);
  backOffAfterVote(state);
  countOwnVote(state);
}

/** Handles synced entries: a follower acknowledges them, and a leader counts its own copy. */
function entriesPersisted(state: RaftState, last: EntryId): void {
  if (!state.log.persisted(last)) return;
  if (state.role.role !== "leader") return acknowledgeDurable(state);
  advanceCommitIndex(state, state.role);
  notifyReaders(state, state.role);
}

/**
 * The longest random delay before a pre-vote when the leader's stream closes. The delay keeps
 * followers that lose their leader at the same moment from campaigning at the same moment.
 */
const EARLY_PRE_VOTE_MS_MAX = 50;

/**
 * Handles the close of the stream to or from `peer`. A leader probes that follower again. A
 * follower that has lost its leader's stream does not wait for its election timeout, and may vote
 * for another node.
 */
function streamClosed(state: RaftState, peer: NodeId): void {
  const { nowMs, random, role } = state;
  if (role.role === "leader") {
    const follower = role.followers.get(peer);
    if (follower === undefined) return;
    follower.isDisconnected = true;
    if (countsForQuorum(state, peer)) follower.streamClosed();
    else follower.reset(firstProbe(state, role));
  } else if (role.role === "follower" && role.leader?.leaderId === peer) {
    role.leader.streamOpen = false;
    const earlyMs = nowMs + randomInteger(random, 0, EARLY_PRE_VOTE_MS_MAX);
    role.electionDeadlineMs = Math.min(role.electionDeadlineMs, earlyMs);
  }
}

/**
 * Counts moving data as contact, for CheckQuorum and for the election timeout, so that a slow peer
 * is not taken for a dead one. This is safe because contact only delays elections: no read and no
 * commit relies on it.
 */
function streamBusy(state: RaftState, peer: NodeId): void {
  const { hardState, nowMs, role } = state;
  if (role.role === "leader") {
    role.followers.get(peer)?.heard(nowMs);
  } else if (role.role === "follower" && role.leader?.leaderId === peer && role.leader.streamOpen) {
    followLeader(state, peer, hardState.currentTerm);
  }
}

/** Sets whether a node counts toward a majority, and forgets what its other disk acknowledged. */
function peerAdmitted(state: RaftState, nodeId: NodeId, admitted: boolean): void {
  if (nodeId === state.config.nodeId) {
    if (!admitted) return revokeVoting(state);
    state.mayVote = true;
  }

  const peer = state.peers.get(nodeId);
  if (peer === undefined) return;
  const changes = peer.admitted !== admitted;
  peer.admitted = admitted;

  const { role } = state;
  if (role.role === "leader") {
    if (changes) role.followers.get(nodeId)?.reset(firstProbe(state, role));
  } else if (role.role !== "follower" && !admitted) role.votes.delete(nodeId);
}

/** Stops this node from voting and leading, because the cluster does not know its disk. */
function revokeVoting(state: RaftState): void {
  state.mayVote = false;
  const { hardState, role } = state;
  if (role.role !== "follower") becomeFollower(state, hardState.currentTerm, undefined);
}

/**
 * Requests a wake-up if the one requested before would come too late. A deadline that moves away,
 * as an election deadline does at every contact, does not cancel the earlier wake-up.
 */
function armDeadline(state: RaftState): void {
  const atMs = nextDeadlineMs(state);
  if (atMs >= (state.armedMs ?? Number.POSITIVE_INFINITY)) return;
  state.armedMs = atMs;
  state.outbox.push({ type: "setDeadline", atMs });
}

/** Returns the time at which the core next has something to do, or infinity if it has nothing. */
function nextDeadlineMs(state: RaftState): number {
  const { role } = state;
  if (state.quiescent) return Number.POSITIVE_INFINITY;
  switch (role.role) {
    case "follower": {
      const readsMs = role.leader?.reads.nextExpiryMs ?? Number.POSITIVE_INFINITY;
      const isWaiting = mayLead(state) || mayForgetLeader(state, role);
      return isWaiting ? Math.min(readsMs, role.electionDeadlineMs) : readsMs;
    }
    case "preCandidate":
    case "candidate":
      return role.electionDeadlineMs;
    case "leader":
      return Math.min(role.heartbeatDueMs, role.commitNoticeDueMs ?? role.heartbeatDueMs);
    default:
      return unreachable(role);
  }
}

/** Does what is due. That may be nothing, if the deadline has moved since it was requested. */
function timedOut(state: RaftState, early: boolean): void {
  const { role } = state;
  switch (role.role) {
    case "follower":
      return followerTimedOut(state, role);
    case "preCandidate":
    case "candidate":
      if (state.nowMs >= role.electionDeadlineMs) campaign(state);
      return;
    case "leader":
      if (early) role.heartbeatDueMs = state.nowMs;
      return leaderTimedOut(state, role);
    default:
      return unreachable(role);
  }
}

function followerTimedOut(state: RaftState, follower: FollowerState): void {
  if (follower.leader !== undefined) expireForwardedReads(state, follower.leader);
  if (state.nowMs < follower.electionDeadlineMs) return;
  if (mayLead(state) && (follower.hasHeldBack === true || !holdsBack(state))) {
    return campaign(state);
  }
  if (mayForgetLeader(state, follower)) stepDown(state);
  if (mayLead(state)) holdBack(state);
}

function campaignFirst(state: RaftState): void {
  const { role } = state;
  const hasNoLeader = role.role === "follower" && role.leader === undefined;
  if (hasNoLeader && mayLead(state) && !holdsBack(state)) campaign(state);
}

function holdsBack(state: RaftState): boolean {
  return unfitnessOf(state) !== FIT && otherVoters(state).length > 0;
}

/**
 * Makes a node that would be a poor leader wait one more election timeout, so that a healthier node
 * can win. After that the node campaigns anyway, because there may be no healthier voter, or this
 * node may have the only up-to-date log.
 */
function holdBack({ config, nowMs, role }: RaftState): void {
  assert(role.role === "follower", "only a follower holds back");
  role.hasHeldBack = true;
  role.electionDeadlineMs = nowMs + config.electionTimeoutMsMax;
}

/**
 * A node that cannot campaign must still forget a silent leader, or it would send clients there.
 */
function mayForgetLeader({ installing }: RaftState, { leader }: FollowerState): boolean {
  return leader !== undefined && installing === undefined;
}

/**
 * Starts a pre-vote, unless votes are still being saved, this node is stopping, its disk hangs, or
 * a snapshot is replacing its log.
 */
function campaign(state: RaftState): void {
  if (awaitsVotes(state)) return prolongElection(state);
  const isAble = !diskStalled(state) && !hasCause(state.unfitness, "stopping");
  if (isAble && lacksAnswers(state)) return prolongElection(state);
  if (isAble && state.installing === undefined) return startPreVote(state);
  if (state.role.role !== "follower") stepDown(state);
  if (state.role.role === "follower") {
    state.role.electionDeadlineMs = randomElectionDeadlineMs(state);
  }
}

function stepDown(state: RaftState): void {
  becomeFollower(state, state.hardState.currentTerm, undefined);
}

/** CheckQuorum: a leader that no majority answers steps down (thesis 6.2). */
function leaderTimedOut(state: RaftState, leader: LeaderState): void {
  if (!hearsFromQuorum(state, leader) || repairsTooLong(state, leader)) return stepDown(state);
  if (shouldYieldToFasterDisks(state, leader)) {
    const { syncedIndex, lastIndex } = state.log;
    state.outbox.push({ type: "trace", event: "disk.stalled", facts: { syncedIndex, lastIndex } });
    return stepDown(state);
  }

  if (quiesceIfIdle(state, leader)) return;
  if (state.nowMs >= leader.heartbeatDueMs) sendHeartbeats(state, leader, !leader.reads.underWay);
  else if (state.nowMs >= (leader.commitNoticeDueMs ?? Number.POSITIVE_INFINITY)) {
    sendCommitNotices(state, leader);
  }
}

function hearsFromQuorum(state: RaftState, leader: LeaderState): boolean {
  const sinceMs = state.nowMs - state.config.electionTimeoutMsMax;
  return hasQuorum(
    state,
    (voter) =>
      voter === state.config.nodeId ||
      (leader.followers.get(voter)?.silentSinceMs ?? Number.NEGATIVE_INFINITY) >= sinceMs,
  );
}

/**
 * Whether another node should lead because a corrupt entry was neither repaired nor truncated in
 * time: the leader cannot send or commit anything after it. If the entry is committed, the leader
 * can still answer reads, so it stays until a follower has all committed entries and no corruption.
 */
function repairsTooLong(state: RaftState, leader: LeaderState): boolean {
  const { commitIndex, config, log, nowMs } = state;
  if (log.firstFaulty === undefined || state.peers.size === 0) return false;
  if (nowMs - leader.faultySinceMs <= config.electionTimeoutMsMax) return false;
  if (leader.repair !== undefined || log.firstFaulty > commitIndex) return true;
  return [...leader.followers].some(
    ([peer, { firstFaulty, matchIndex }]) =>
      countsForQuorum(state, peer) && firstFaulty === undefined && matchIndex >= commitIndex,
  );
}
