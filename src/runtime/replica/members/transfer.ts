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
  /** The term in which this node led when it was asked. */
  readonly term: Term;
}

/** Hands the leadership to another node (thesis 3.10). Appends wait meanwhile. */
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
   * Resolves when `to`, or any other node, leads. Rejects while this node keeps the leadership.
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
    // The core gives up before this, unless it has already voted for the next leader.
    const cancelTimer = scheduler.after(2 * options.electionTimeoutMsMax, () =>
      this.#end()?.reject(leader.refusal()),
    );
    this.#running = { done, cancelTimer, term: leader.term };
    this.#proposals.pause();
    core.post({ type: "transferRequested", to });
    return done.promise;
  }

  /** Entries up to `index` are applied, so a majority has them on disk. */
  applied(index: LogIndex): void {
    if (this.#context.leader.role === "leader")
      this.#disk.applied(index, this.#context.clock.nowMs());
  }

  /** This node has entries up to `index` on disk. A leader with a slow disk hands over. */
  persisted(index: LogIndex): void {
    if (!this.#disk.persisted(index, this.#context.clock.nowMs())) return;
    this.#context.tracer.trace("disk.slow");
    this.#slowAtMs = this.#context.clock.nowMs();
    // If no other node can take over, this one continues, and tries again later.
    this.request(undefined).catch(() => undefined);
  }

  /** Says so if the disk was recently found slow. Only a leader can compare it with the others. */
  get slowDisk(): string | undefined {
    if (this.#context.clock.nowMs() - this.#slowAtMs > SLOW_SHOWN_MS) return undefined;
    return "its disk was much slower than those of the others within the last ten minutes";
  }

  /** This node was not replaced, and accepts appends again. */
  failed(reason: string): void {
    const { nodeId } = this.#context;
    this.#end()?.reject(new LogError("ABORTED", `${nodeId} still leads: ${reason}`));
  }

  /** Called at every change of role, term or leader. */
  leaderChanged(): void {
    const { leaderId, role, term } = this.#context.leader;
    this.#disk.reset();
    if (role !== "leader" && leaderId !== undefined) this.#end()?.resolve({ leaderId, term });
    // The other node lost the election, and this one won the next: appends must not wait any more.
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

/** A preferred voter leads again when it was healthy for so long: leaders do not change often. */
const HEALTHY_MS = 10_000;

/** Decides when a leader hands over to a voter that should lead instead. */
export class PreferredLeader {
  readonly #healthySinceMs = new Map<NodeId, number>();
  /** What was committed when the voters were last looked at. */
  #commitIndex = LogIndex(0);

  /**
   * @param better voters that should lead instead of this node, the first one rather than the next
   * @param peers those that answer
   * @returns who should take over now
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
          // Its disk is not slower than those of a majority.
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

/** An entry that is on this disk so long after it was on a majority came late. */
const LATE_MS = 50;
/** A leader hands over when entries have come late, without exception, for so long. */
const SLOW_MS = 10_000;
/** Fewer entries prove nothing. */
const LATE_ENTRIES_MIN = 10;

/**
 * Compares a leader's disk with those of the others: an entry may be committed, and applied, before
 * the leader itself has it on disk (thesis 10.2.1).
 */
export class SlowDiskWatch {
  #persisted = 0;
  /** An entry that a majority has on disk and this node does not, and since when. */
  #awaited: { readonly index: LogIndex; readonly sinceMs: number } | undefined;
  #slowSinceMs: number | undefined;
  #lateEntries = 0;

  applied(index: LogIndex, nowMs: number): void {
    if (index <= this.#persisted) this.reset();
    else this.#awaited ??= { index, sinceMs: nowMs };
  }

  /** @returns whether the disk has been slow for long enough */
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
