import { LogError } from "../common/errors.ts";
import type { Cancel } from "../common/platform.ts";
import { leaderIn } from "../node/node-api.ts";
import { LEADERLESS_TIMEOUT_MS, type ServiceContext } from "./context.ts";

/**
 * A follower that lags behind the leader's commits by more than this time ends its linearizable
 * tails (streaming reads that follow the log).
 */
export const MAX_TAIL_LAG_MS = 2000;

/**
 * Ends the calls that need a leader, such as linearizable tails, when this node has no leader or
 * lags behind it. Their clients then move to another node, and do not wait here in silence.
 */
export class FollowerMonitor {
  readonly #context: ServiceContext;
  readonly #unsubscribe: () => void;
  #cancelLeaderless: Cancel | undefined;
  #cancelCheck: Cancel | undefined;
  /** Whether this node has lost its leader since the previous check. */
  #hasLostLeader = false;
  /**
   * Set if this node lost its leader between the last two calls of `#check`. It is the Raft term at
   * the later call. If the node loses its leader again in that term, its link is probably
   * congested.
   */
  #termOfLeaderLoss: number | undefined;

  constructor(context: ServiceContext) {
    this.#context = context;
    this.#unsubscribe = context.log.onChange(() => this.#leaderChanged());
    context.calls.onLeaderNeeded = () => this.#checkLater();
    this.#leaderChanged();
  }

  stop(): void {
    this.#unsubscribe();
    this.#context.calls.onLeaderNeeded = undefined;
    this.#cancelLeaderless?.();
    this.#cancelCheck?.();
  }

  /**
   * Starts a timer when this node loses its leader, and cancels it when the node has a leader
   * again. If the timer fires, it ends the client calls that need a leader.
   */
  #leaderChanged(): void {
    const { log, scheduler } = this.#context;
    if (log.healthy) {
      this.#cancelLeaderless?.();
      this.#cancelLeaderless = undefined;
      return;
    }

    this.#checkLink();
    this.#hasLostLeader = true;
    this.#cancelLeaderless ??= scheduler.after(LEADERLESS_TIMEOUT_MS, () => {
      this.#cancelLeaderless = undefined;
      this.#endCalls("NO_QUORUM", "has no contact with a leader");
      // Restart the timer, so that calls that begin later are ended too.
      this.#leaderChanged();
    });
  }

  #checkLater(): void {
    if (this.#cancelCheck !== undefined) return;
    const { calls, scheduler } = this.#context;
    this.#hasLostLeader = false;
    this.#cancelCheck = scheduler.after(LEADERLESS_TIMEOUT_MS, () => {
      this.#cancelCheck = undefined;
      this.#checkLink();
      this.#check();
      if (calls.isLeaderNeeded) this.#checkLater();
      else this.#termOfLeaderLoss = undefined;
    });
  }

  /**
   * A leader whose link is saturated hears of its successor late or never. It may even go on
   * leading in its old term. A log that follows another node is left to `#check`.
   */
  #checkLink(): void {
    const { log } = this.#context;
    if (log.recoveredReplica?.fitness.isLinkSaturated !== true) return;
    if (log.healthy && leaderIn(log.status()) !== log.nodeId) return;
    this.#endCalls("NO_QUORUM", "has a slow link to the other nodes");
  }

  /** If this node does not keep up with its leader, ends the client calls that need a leader. */
  #check(): void {
    const { log } = this.#context;
    const { behind = "it gets entries too slowly", healthy, lagMs = 0 } = log;
    const term = this.#hasLostLeader ? log.status().raft?.currentTerm : undefined;
    if (healthy && lagMs > MAX_TAIL_LAG_MS) {
      this.#endCalls("UNAVAILABLE", `is behind the leader: ${behind}`);
    }
    // The node has lost contact with its leader twice in a row, and the term has not changed. So
    // the leader is alive, and this node's link is probably congested. `lagMs` does not show this,
    // because the node also learns the leader's commit index late.
    else if (term !== undefined && term === this.#termOfLeaderLoss) {
      this.#endCalls("NO_QUORUM", "has no contact with a leader, or keeps losing it");
    }
    this.#termOfLeaderLoss = term;
  }

  #endCalls(code: "NO_QUORUM" | "UNAVAILABLE", what: string): void {
    const { calls, log } = this.#context;
    const hint = "tail from another node, or with consistency local";
    calls.leaderLost(new LogError(code, `${log.nodeId} ${what}`, { hint }));
  }
}
