import { LogIndex, type NodeId, type Term } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import type { Cancel } from "../../../common/ports.ts";
import { type Deferred, deferred } from "../../../common/promises.ts";
import type { PeerProgressStatus } from "../../../raft/progress.ts";
import type { ProposalQueue } from "../appends/proposals.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { NewLeader } from "./members-api.ts";

const SLOW_SHOWN_MS = 600_000;

interface Running {
  readonly done: Deferred<NewLeader>;
  readonly cancelTimer: Cancel;
  /** The term in which this node was the leader when the transfer was requested. */
  readonly term: Term;
}

/** Transfers the leadership to another node (thesis 3.10). Appends wait during the transfer. */
export class LeadershipTransfer {
  readonly #context: ReplicaContext;
  readonly #proposals: ProposalQueue;
  readonly #disk = new SlowDiskWatch();
  #running: Running | undefined;
  #slowAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: ReplicaContext, proposals: ProposalQueue) {
    this.#context = context;
    this.#proposals = proposals;
  }

  /**
   * Resolves when `to`, or any other node, leads. Rejects if this node keeps the leadership.
   * @throws LogError (rejects) NOT_LEADER | NO_QUORUM | INVALID_ARGUMENT | UNAVAILABLE | ABORTED
   */
  request(to: NodeId | undefined): Promise<NewLeader> {
    const { core, leader, nodeId, options, members, scheduler } = this.#context;
    if (to !== undefined && !members.voters.includes(to))
      return Promise.reject(
        new LogError("INVALID_ARGUMENT", `there is no voter ${to}`, {
          hint: `voters: ${members.voters.join(", ")}`,
        }),
      );
    if (leader.role !== "leader") return Promise.reject(leader.refusal());
    if (to === nodeId) return Promise.resolve({ leaderId: nodeId, term: leader.term });
    if (members.peers.length === 0)
      return Promise.reject(new LogError("INVALID_ARGUMENT", `${nodeId} is the only voter`));
    if (this.#running !== undefined) return Promise.reject(leader.refusal("transferring"));
    const done = deferred<NewLeader>();
    // The core gives up before this timer fires, unless it has already voted for the next leader.
    const cancelTimer = scheduler.after(2 * options.electionTimeoutMsMax, () =>
      this.#end()?.reject(leader.refusal()),
    );
    this.#running = { done, cancelTimer, term: leader.term };
    this.#proposals.pause();
    core.post({ type: "transferRequested", to });
    return done.promise;
  }

  /**
   * Called when the entries up to `index` are applied, which means that a majority has them on
   * disk.
   */
  applied(index: LogIndex): void {
    if (this.#context.leader.role === "leader")
      this.#disk.applied(index, this.#context.clock.nowMs());
  }

  /**
   * Called when this node has the entries up to `index` on disk. A leader with a slow disk
   * transfers the leadership.
   */
  persisted(index: LogIndex): void {
    if (!this.#disk.persisted(index, this.#context.clock.nowMs())) return;
    this.#context.tracer.trace("disk.slow");
    this.#slowAtMs = this.#context.clock.nowMs();
    // If no other node can take over, this one continues, and tries again later.
    this.request(undefined).catch(() => undefined);
  }

  /**
   * A warning if this node's disk was recently found to be slow. Only a leader can compare its disk
   * with the others.
   */
  get slowDisk(): string | undefined {
    if (this.#context.clock.nowMs() - this.#slowAtMs > SLOW_SHOWN_MS) return undefined;
    return "its disk was much slower than those of the others within the last ten minutes";
  }

  /** Ends a transfer that failed. This node still leads, and accepts appends again. */
  failed(reason: string): void {
    const { nodeId } = this.#context;
    this.#end()?.reject(new LogError("ABORTED", `${nodeId} still leads: ${reason}`));
  }

  /** Called at every change of role, term or leader. */
  leaderChanged(): void {
    const { leaderId, role, term } = this.#context.leader;
    this.#disk.reset();
    if (role !== "leader" && leaderId !== undefined) this.#end()?.resolve({ leaderId, term });
    // The other node lost the election, and this node won the next one, so appends must stop
    // waiting.
    if (role === "leader" && term !== this.#running?.term) this.failed("it was elected again");
  }

  stop(error: LogError): void {
    this.#end()?.reject(error);
  }

  #end(): Deferred<NewLeader> | undefined {
    const running = this.#running;
    if (running === undefined) return undefined;
    this.#running = undefined;
    running.cancelTimer();
    this.#proposals.resume();
    return running.done;
  }
}

/**
 * A preferred voter gets the leadership back after it was healthy for this long, so that the leader
 * does not change often.
 */
const HEALTHY_MS = 10_000;

/** Decides when a leader transfers the leadership to a preferred voter. */
export class PreferredLeader {
  readonly #healthySinceMs = new Map<NodeId, number>();
  /** The commit index at the previous call of `choose`. */
  #commitIndex = LogIndex(0);

  /**
   * Returns the voter that should take over now, if there is one.
   * @param better the voters that are preferred to this node, the most preferred one first
   * @param peers the peers that answer
   */
  choose(
    nowMs: number,
    better: readonly NodeId[],
    peers: readonly PeerProgressStatus[],
    commitIndex: LogIndex,
  ): NodeId | undefined {
    const healthy = new Set(
      peers
        .filter(({ admitted, diskLow, matchIndex, state }) => {
          // A peer that has all entries committed at the previous call is not slower than a
          // majority.
          const isUpToDate = state === "replicate" && matchIndex >= this.#commitIndex;
          return admitted && !diskLow && isUpToDate;
        })
        .map(({ peer }) => peer),
    );
    this.#commitIndex = commitIndex;
    for (const nodeId of this.#healthySinceMs.keys())
      if (!healthy.has(nodeId) || !better.includes(nodeId)) this.#healthySinceMs.delete(nodeId);
    for (const nodeId of better)
      if (healthy.has(nodeId) && !this.#healthySinceMs.has(nodeId))
        this.#healthySinceMs.set(nodeId, nowMs);
    const next = better.find(
      (nodeId) => nowMs - (this.#healthySinceMs.get(nodeId) ?? nowMs) >= HEALTHY_MS,
    );
    if (next !== undefined) this.#healthySinceMs.clear();
    return next;
  }
}

/** An entry is late if it reaches this node's disk this long after it was on a majority. */
const LATE_MS = 50;
/** A leader transfers the leadership when all entries have been late for this long. */
const SLOW_MS = 10_000;
/** Fewer late entries than this do not prove that the disk is slow. */
const LATE_ENTRIES_MIN = 10;

/**
 * Compares a leader's disk with those of the others: an entry may be committed, and applied, before
 * the leader itself has it on disk (thesis 10.2.1).
 */
export class SlowDiskWatch {
  #persisted = 0;
  /**
   * An entry that a majority has on disk and this node does not, with the time since which that is
   * so.
   */
  #awaited: { readonly index: LogIndex; readonly sinceMs: number } | undefined;
  #slowSinceMs: number | undefined;
  #lateEntries = 0;

  applied(index: LogIndex, nowMs: number): void {
    if (index <= this.#persisted) this.reset();
    else this.#awaited ??= { index, sinceMs: nowMs };
  }

  /** Records a sync, and returns whether the disk has been slow for long enough to hand over. */
  persisted(index: LogIndex, nowMs: number): boolean {
    this.#persisted = index;
    const awaited = this.#awaited;
    if (awaited === undefined || index < awaited.index) return false;
    this.#awaited = undefined;
    if (nowMs - awaited.sinceMs < LATE_MS) this.reset();
    else {
      this.#slowSinceMs ??= awaited.sinceMs;
      this.#lateEntries++;
    }
    const slowMs = nowMs - (this.#slowSinceMs ?? nowMs);
    if (slowMs < SLOW_MS || this.#lateEntries < LATE_ENTRIES_MIN) return false;
    this.reset();
    return true;
  }

  reset(): void {
    this.#awaited = undefined;
    this.#slowSinceMs = undefined;
    this.#lateEntries = 0;
  }
}
