import type { Cancel, Clock, Scheduler } from "../../common/ports.ts";
import type { RaftEvent, RaftStatus } from "../../raft/index.ts";
import type { NodeBudgets } from "../budgets.ts";
import type { Leadership } from "./leadership.ts";

/** A pre-vote writes nothing. After this time it no longer keeps other logs from their turn. */
const PRE_VOTE_MS = 50;
/** Each election without a winner gives the next one an election timeout more, up to so many. */
const MAX_EXTRA_TIMEOUTS = 8;

/** The parts of a replica that its timeouts use. */
export interface TimeoutsContext {
  readonly budgets: NodeBudgets;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly core: { post(event: RaftEvent): void; status(): RaftStatus };
  readonly leader: Leadership;
  readonly options: Readonly<Record<"electionTimeoutMsMin" | "electionTimeoutMsMax", number>>;
}

/** Tells the core that its deadline has come. */
export interface Timeouts {
  /** @param early true if the shared tick woke the log before the deadline */
  reached(early: boolean): void;
  stop(): void;
}

/** Returns timeouts that reach the core at once, regardless of other logs. */
export function immediateTimeouts({ core }: TimeoutsContext): Timeouts {
  return { reached: () => core.post({ type: "timedOut" }), stop: () => undefined };
}

/**
 * Tells the core of a named log that its deadline has come, with regard for the other logs of the
 * node (docs/internals/budgets.md). An election costs a dozen syncs. If all logs began theirs at
 * once, they would time out behind each other and begin again, for ever. So they take turns.
 */
export class TimeoutsInTurns implements Timeouts {
  readonly #context: TimeoutsContext;
  readonly #isReady: () => boolean;
  readonly #stopping = new AbortController();
  /** Present while this log has a turn: cancels the timer that ends it. */
  #turn: Cancel | undefined;
  #isWaiting = false;
  /** The latest term that had a leader, or in which this node started. */
  #ledTerm: number | undefined;
  #cancelPatience: Cancel | undefined;
  /** Of the shared disk, at the last timeout. */
  #syncsDone = 0;

  /** @param isReady whether this node leads and takes appends */
  constructor(context: TimeoutsContext, isReady: () => boolean) {
    this.#context = context;
    this.#isReady = isReady;
    context.leader.onChange(() => this.#leaderChanged());
  }

  reached(early: boolean): void {
    const { budgets, clock, core, leader, scheduler } = this.#context;
    this.#cancelPatience?.();
    this.#reportBusyDisk();
    const isDue = () => clock.nowMs() >= (core.status().electionDeadlineMs ?? Infinity);
    if (leader.role === "leader" || !isDue())
      return core.post({ type: "timedOut", ...(early && { early }) });
    const patienceMs = this.#patienceMs();
    if (patienceMs > 0) {
      this.#cancelPatience = scheduler.after(patienceMs, () => this.reached(false));
      return;
    }
    this.#endTurn();
    if (this.#isWaiting) return;
    if (budgets.elections.tryAcquire()) return this.#campaign();
    this.#isWaiting = true;
    void budgets.elections.acquireUnless(this.#stopping.signal).then((hasTurn) => {
      this.#isWaiting = false;
      if (!hasTurn) return;
      if (isDue() && !this.#stopping.signal.aborted) return this.#campaign();
      // It has heard from a leader or a candidate meanwhile.
      budgets.elections.release();
      core.post({ type: "timedOut" });
    });
  }

  stop(): void {
    this.#stopping.abort();
    this.#cancelPatience?.();
    this.#endTurn();
  }

  /** How much longer to wait. On a busy disk, the votes may take longer than one timeout. */
  #patienceMs(): number {
    const { clock, core, leader, options } = this.#context;
    const lost = leader.term - (this.#ledTerm ?? leader.term) - 1;
    const extraMs = Math.min(lost, MAX_EXTRA_TIMEOUTS) * options.electionTimeoutMsMin;
    return lost > 0 ? (core.status().electionDeadlineMs ?? 0) + extraMs - clock.nowMs() : 0;
  }

  /** Writes that wait behind those of other logs are no sign of a disk that hangs. */
  #reportBusyDisk(): void {
    const { syncs } = this.#context.budgets.sharedDisk;
    if (syncs.areWaiting() && syncs.done() !== this.#syncsDone)
      this.#context.core.post({ type: "diskBusy" });
    this.#syncsDone = syncs.done();
  }

  /** With a permit. */
  #campaign(): void {
    this.#endTurn();
    this.#holdFor(PRE_VOTE_MS);
    this.#context.core.post({ type: "timedOut" });
  }

  /** An election has its turn until the winner's first entry is committed. */
  #leaderChanged(): void {
    const { budgets, leader, options } = this.#context;
    if (this.#ledTerm === undefined || leader.leaderId !== undefined) this.#ledTerm = leader.term;
    if (leader.role === "follower" || this.#isReady()) return this.#endTurn();
    if (leader.role === "preCandidate" || this.#stopping.signal.aborted) return;
    // Its pre-vote was slow, or a leader has handed over to it.
    if (this.#turn === undefined) budgets.elections.overdraw();
    this.#holdFor(options.electionTimeoutMsMax);
  }

  #holdFor(delayMs: number): void {
    this.#turn?.();
    this.#turn = this.#context.scheduler.after(delayMs, () => this.#endTurn());
  }

  #endTurn(): void {
    if (this.#turn === undefined) return;
    this.#turn();
    this.#turn = undefined;
    this.#context.budgets.elections.release();
  }
}
