import type { NodeId, Term } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { Message } from "../../raft/messages.ts";
import { byteLengthOf } from "../../storage/disk/file-system.ts";
import type { PeerMessage } from "../../transport/peer-transport.ts";
import { PeerConfirmations } from "./peer-confirmations.ts";
import { DivergenceError, receiveFrames } from "./received-frames.ts";
import type { ReplicaContext } from "./replica-context.ts";

/** How often a refused message of one peer is traced: anybody may send as many as it likes. */
const TRACE_REFUSED_EVERY_MS = 1000;

/** Takes the messages of other nodes: checks their contents, and gives them to the core. */
export class PeerMessages {
  readonly confirmations: PeerConfirmations;
  readonly #context: ReplicaContext;
  /** When a refused message of each peer was last traced. */
  readonly #refusedMs = new Map<NodeId, number>();

  /** The commit index of the leader, when this process first heard one and when it last did. */
  readonly #leaderCommit = { first: 0, last: 0 };

  constructor(context: ReplicaContext) {
    this.#context = context;
    this.confirmations = new PeerConfirmations(context);
  }

  /** The commit index that a leader has last sent. */
  get leaderCommit(): number {
    return this.#leaderCommit.last;
  }

  /** Whether this node has applied what was committed when it came back. */
  get hasCaughtUp(): boolean {
    const { first, last } = this.#leaderCommit;
    return this.#context.state.appliedIndex >= Math.min(first, last);
  }

  /**
   * Takes a message that a peer sent, or somebody in its name.
   * @returns why it cannot be true: the connection that it came on must be closed
   */
  received(from: NodeId, message: PeerMessage): string | undefined {
    const { time, validation, leader } = this.#context;
    const { clockMs } = message;
    if (clockMs !== undefined && message.message.type === "AppendEntries") time.received(clockMs);
    else if (clockMs !== undefined) time.heard(from, clockMs);
    if (message.message.type === "AppendEntries" && message.message.term >= leader.term) {
      this.#leaderCommit.last = message.message.leaderCommit;
      this.#leaderCommit.first ||= message.message.leaderCommit;
    }
    // Its leader sends the entries again, as after any lost message.
    if (!this.#hasRoomFor(message)) return undefined;
    const answeredIn = countedIn(message.message);
    // An answer of a newer term ends this node's own term at once; it counts for nothing.
    if (answeredIn !== leader.term) return this.#deliver(from, message);
    let refusal: string | undefined;
    validation.marks.whenMarked(from, answeredIn, () => {
      refusal = this.#deliver(from, message);
    });
    return refusal;
  }

  #hasRoomFor({ frames }: PeerMessage): boolean {
    const { budgets, logRef } = this.#context;
    return frames.length === 0 || budgets.mayReceive(logRef.id, byteLengthOf(frames));
  }

  #deliver(from: NodeId, message: PeerMessage): string | undefined {
    const { core, leader, log, fail } = this.#context;
    let refusal: string | undefined;
    const refused = (reason: string): void => {
      refusal = reason;
    };
    try {
      const { message: known, frames } = isOutdated(message, leader.term)
        ? { message: message.message, frames: undefined }
        : receiveFrames(message, log);
      core.post({ type: "received", from, message: known }, { frames, refused });
    } catch (thrown) {
      if (!(thrown instanceof LogError)) {
        fail(thrown);
        return undefined;
      }
      refusal = thrown.message;
      if (thrown instanceof DivergenceError)
        this.confirmations.confirmDivergence(from, thrown.entry);
    }
    if (refusal !== undefined) this.#traceRefused(from, message.message.type, refusal);
    return refusal;
  }

  #traceRefused(peer: NodeId, message: string, reason: string): void {
    const { clock, tracer } = this.#context;
    const nowMs = clock.nowMs();
    const lastMs = this.#refusedMs.get(peer) ?? Number.NEGATIVE_INFINITY;
    if (nowMs - lastMs < TRACE_REFUSED_EVERY_MS) return;
    this.#refusedMs.set(peer, nowMs);
    tracer.trace("peer.refused", { peer, message, reason });
  }
}

/**
 * Whether a leader sent this before `term`. The log takes none of its entries, and may have removed
 * the segment that they continue: they are no sign of a fault.
 */
function isOutdated({ message }: PeerMessage, term: Term): boolean {
  return message.type === "AppendEntries" && message.term < term;
}

/** The term in which this answer counts for a leader or candidate; absent if it does not. */
function countedIn(message: Message): Term | undefined {
  if (message.type === "AppendEntriesResult") return message.term;
  const isVote = message.type === "RequestVoteResult" && message.voteGranted && !message.preVote;
  return isVote ? message.term : undefined;
}
