import type { NodeId } from "../../common/brand.ts";
import type { Cancel } from "../../common/platform.ts";
import { type EntryId, isUpToDate, type LogEnds, type VoteFloor } from "../../raft/index.ts";
import type { Handshake } from "../../transport/peer-transport.ts";
import type { Leadership } from "../leadership.ts";
import type { LogContext } from "../log-context.ts";
import type { PeerStarts } from "./peer-starts.ts";

/** A voter that is silent for this many election timeouts does not start with this node. */
const SILENT_TIMEOUTS = 3;
/** The voter with the longest log has this many election timeouts to win. */
const LONGEST_LOG_TIMEOUTS = 10;
/** A log that has no leader after this many election timeouts reports what it waits for. */
const REPORT_TIMEOUTS = 5;
const REVIEW_EVERY_MS = 200;

/** The parts of a replica that {@link FirstElection} uses. */
export interface Elector {
  readonly core: {
    readonly ends: LogEnds;
    post(event: { type: "voteFloorChanged"; floor: VoteFloor | undefined }): void;
  };
  readonly leader: Pick<Leadership, "leaderId" | "onChange">;
}

/** The parts of a log's `PeerValidation` that {@link FirstElection} uses. */
interface Peers {
  readonly starts: PeerStarts;
  readonly handshakes: { soon(peer: NodeId): void };
  readonly marks: { isAdmitted(peer: NodeId): boolean };
}

/** The member for whose sake this node withholds votes. */
type Hold =
  | { readonly cause: "starting"; readonly peer: NodeId; readonly floor: "unknown" }
  | { readonly cause: "committed" | "longer"; readonly peer: NodeId; readonly floor: EntryId };

/**
 * Guards the elections of a log after a start. The disk may be a copy from the same term and
 * incarnation, which no disk mark gives away, and a majority of such disks would elect one of their
 * own. So the node first asks how far the logs of the others reach, and sets the core's vote floor
 * by that. See docs/internals/repair.md, "The first election".
 */
export class FirstElection {
  readonly #context: LogContext;
  readonly #peers: Peers;
  /** What each member has last said about its recovered log. */
  readonly #ends = new Map<NodeId, LogEnds>();
  /** When the last handshake with each peer was sent that ended without a timeout. */
  readonly #askedMs = new Map<NodeId, number>();
  readonly #listeners: (() => void)[] = [];
  /** Undefined before the log is recovered, and after this node has caught up with a leader. */
  #elector: Elector | undefined;
  #floor: VoteFloor | undefined;
  #hasHadLeader = false;
  #recoveredMs = 0;
  /** Since when a longer log goes first. A wait for a starting voter resets it. */
  #longerSinceMs: number | undefined;
  #cancelReview: Cancel | undefined;

  constructor(context: LogContext, peers: Peers) {
    this.#context = context;
    this.#peers = peers;
  }

  /** Call it in the same turn in which the core starts, so that no vote comes first. */
  start(elector: Elector): void {
    this.#elector = elector;
    this.#recoveredMs = this.#context.clock.nowMs();
    elector.leader.onChange(() => this.#review());
    this.#context.members.onChange(() => this.#review());
    this.#review();
  }

  stop(): void {
    this.#elector = undefined;
    this.#cancelReview?.();
  }

  /** Whether this node gives no vote at all, because a voter has not described its log yet. */
  get isWaiting(): boolean {
    return this.#floor === "unknown";
  }

  onWaitOver(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Says why this node withholds its vote, if the log has had no leader for a while. */
  get problem(): string | undefined {
    const elector = this.#elector;
    if (elector === undefined || elector.leader.leaderId !== undefined) return undefined;
    if (this.#isWithin(REPORT_TIMEOUTS, this.#recoveredMs)) return undefined;
    const hold = this.#hold(elector.core.ends.last);
    return hold && holdText(hold, elector.core.ends.last);
  }

  /** Takes note of an answer that an accepted peer gave at its address. */
  answered({ ends, identity, standing }: Handshake): void {
    if (ends === undefined) return;
    // An old copy that leads alone does not know this node, and commits a history of its own.
    const knowsThisNode = standing !== "stranger" && standing !== "removed";
    if (knowsThisNode && isPossible(ends)) this.#ends.set(identity.nodeId, ends);
    else this.#ends.delete(identity.nodeId);
    this.#review();
  }

  /** Takes note of a handshake that was answered or refused, and so did not time out. */
  handshakeEnded(peer: NodeId, askedMs: number): void {
    this.#askedMs.set(peer, askedMs);
    this.#review();
  }

  #review(): void {
    const elector = this.#elector;
    if (elector === undefined) return;
    const { nodeId } = this.#context;
    const { leaderId } = elector.leader;
    this.#hasHadLeader ||=
      leaderId !== undefined && (leaderId === nodeId || !this.#awaits(leaderId));

    const hold = this.#hold(elector.core.ends.last);
    if (hold?.cause === "starting") this.#longerSinceMs = undefined;
    if (hold?.cause === "longer") {
      // A node that is still starting may have described a log in which it cannot campaign yet.
      if (this.#peers.starts.isAwaited(hold.peer)) this.#longerSinceMs = undefined;
      else this.#longerSinceMs ??= this.#context.clock.nowMs();
    }

    if (this.#hasHadLeader && hold === undefined) this.stop();
    else if (!this.#hasHadLeader && hold !== undefined) this.#reviewSoon(hold);
    this.#setFloor(elector, hold?.floor);
  }

  /** Time ends a wait. So does a peer that dies or gives up, which only a handshake shows. */
  #reviewSoon({ cause, peer }: Hold): void {
    if (cause === "committed") return;
    this.#cancelReview ??= this.#context.scheduler.after(REVIEW_EVERY_MS, () => {
      this.#cancelReview = undefined;
      const { handshakes, starts } = this.#peers;
      if (starts.startedMs(peer) !== undefined) {
        starts.check(peer);
        // A longer log usually wins within a timeout, and a node may wait in hundreds of logs.
        const sinceMs = this.#longerSinceMs;
        const isOverdue = sinceMs !== undefined && !this.#isWithin(1, sinceMs);
        if (cause === "starting" || isOverdue) handshakes.soon(peer);
      }
      this.#review();
    });
  }

  #setFloor({ core }: Elector, floor: VoteFloor | undefined): void {
    if (isSameFloor(floor, this.#floor)) return;
    const wasWaiting = this.isWaiting;
    this.#floor = floor;
    core.post({ type: "voteFloorChanged", floor });
    if (wasWaiting) for (const listener of this.#listeners) listener();
  }

  /** @param own the last entry of this node's log */
  #hold(own: EntryId): Hold | undefined {
    const { members, nodeId } = this.#context;
    const { marks, starts } = this.#peers;

    // Every possible leader has a committed entry, so this floor needs no time limit.
    let hold: (Hold & { readonly floor: EntryId }) | undefined;
    const raise = (cause: "committed" | "longer", peer: NodeId, floor: EntryId | undefined) => {
      if (floor !== undefined && !isUpToDate(hold?.floor ?? own, floor)) {
        hold = { cause, peer, floor };
      }
    };
    for (const peer of members.peers) raise("committed", peer, this.#ends.get(peer)?.committed);
    if (this.#hasHadLeader || !starts.isEarly) return hold;

    const voters = members.voters.filter((voter) => voter !== nodeId);
    const awaited = voters.find((voter) => this.#awaits(voter));
    if (awaited !== undefined) return { cause: "starting", peer: awaited, floor: "unknown" };

    // A crash makes a node forget its newest commits, so its last entries may be acknowledged.
    const sinceMs = this.#longerSinceMs;
    if (sinceMs !== undefined && !this.#isWithin(LONGEST_LOG_TIMEOUTS, sinceMs)) return hold;
    for (const peer of voters) {
      const mayWin = this.#mayRun(peer) && marks.isAdmitted(peer);
      if (mayWin) raise("longer", peer, this.#ends.get(peer)?.last);
    }
    return hold;
  }

  /** Whether the peer has not described its log, but may be about to. */
  #awaits(peer: NodeId): boolean {
    if (this.#ends.has(peer)) return false;
    const { starts } = this.#peers;
    if (!starts.answers(peer)) return this.#mayRun(peer);
    // A node that has opened all its logs, and then does not describe this one, cannot use it.
    return (this.#askedMs.get(peer) ?? -Infinity) < (starts.startedMs(peer) ?? Infinity);
  }

  /** Whether the peer's node answers, or has been silent only for a short time. */
  #mayRun(peer: NodeId): boolean {
    const { starts } = this.#peers;
    return starts.answers(peer) || this.#isWithin(SILENT_TIMEOUTS, starts.heardMs(peer));
  }

  #isWithin(timeouts: number, sinceMs: number): boolean {
    const { budgets, options } = this.#context;
    return budgets.processor.leftOf(timeouts * options.electionTimeoutMsMax, sinceMs) > 0;
  }
}

/** Whether a log can end like this. */
function isPossible({ committed, last }: LogEnds): boolean {
  return committed.index <= last.index && committed.term <= last.term;
}

function isSameFloor(one: VoteFloor | undefined, other: VoteFloor | undefined): boolean {
  if (typeof one !== "object" || typeof other !== "object") return one === other;
  return one.index === other.index && one.term === other.term;
}

function holdText({ cause, floor, peer }: Hold, own: EntryId): string {
  if (cause === "starting") return `this node gives no vote until ${peer} has recovered its log`;
  const has = cause === "committed" ? "has committed" : "has";
  return (
    `${peer} ${has} entry ${floor.index} of term ${floor.term}, and this node's log ends with ` +
    `entry ${own.index} of term ${own.term}: it votes for no node that lacks that entry`
  );
}
