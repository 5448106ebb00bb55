import { LogError } from "../common/errors.ts";
import type { Clock } from "../common/ports.ts";

/** The rate of answers is averaged over about this long. */
const RATE_MS = 2000;
/** A call may need this share of its time for those ahead of it. The rest is a margin. */
const WAITING_SHARE = 0.5;

/** An answer that takes this share of its time limit has waited in a queue. */
const SLOW_SHARE = 0.25;
/** A queue must grow by this factor, unless a call has timed out. */
const GROWTH = 1.25;

/**
 * After this long without an answer, callers should learn the real cause. Until then the refusals
 * go on, so that a new leader does not begin with a queue that is too long.
 */
const OUTAGE_MS = 5000;

/** The time limits of a call. */
export interface TimeLimit {
  readonly timeoutMs: number;
  /** A signal may be a time limit, too, whose length the client cannot read. */
  readonly hasSignal: boolean;
}

/**
 * Refuses new calls that would wait in vain. In a queue that is longer than its callers' time
 * limits, every call reaches the front just as its caller gives up, and so none is served.
 *
 * It refuses nothing until it has seen such a queue while answers kept coming. So a pause, or
 * callers that wait for their answers, meet no refusal. The unit of work is up to the owner.
 */
export class Backlog {
  readonly #clock: Clock;
  /** The work that was answered lately. It fades with time. */
  #answered = 0;
  #answeredMs = Number.NEGATIVE_INFINITY;
  /** The work that was answered since the first of an unbroken series of slow answers. */
  #slow: { readonly sinceMs: number; readonly queued: number; work: number } | undefined;
  /** The time limit for which the queue was too long. Undefined while the queue is short. */
  #patienceMs: number | undefined;
  /** How long the last signal took to time out. It stands for the time limit of all signals. */
  #signalMs = Number.POSITIVE_INFINITY;
  /** When the queue was last too long. */
  #excessMs = 0;
  #refusal: LogError | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the latest answer has waited in a queue. */
  get isSlow(): boolean {
    return this.#slow !== undefined;
  }

  /** Records an answer to a call that began at `sinceMs`, while `queued` work was unanswered. */
  answered(work: number, queued: number, sinceMs: number, timeoutMs: number): void {
    const nowMs = this.#clock.nowMs();
    this.#answered = this.#rate(nowMs) * RATE_MS + work;
    this.#answeredMs = nowMs;
    const slowMs = timeoutMs * SLOW_SHARE;
    if (nowMs - sinceMs <= slowMs) return void (this.#slow = undefined);
    // Only a queue shows how fast the cluster can be. A pause before the queue does not count.
    const slow = (this.#slow ??= { sinceMs: nowMs, queued, work: 0 });
    slow.work += work;
    const measuredMs = nowMs - slow.sinceMs;
    // The queue of callers that wait for their answers does not grow.
    const hasGrown = measuredMs > slowMs && queued > slow.queued * GROWTH;
    if (hasGrown && queued > (slow.work / measuredMs) * timeoutMs)
      this.#isTooLong(nowMs, timeoutMs);
  }

  /** Records that a call that began at `sinceMs` has timed out. */
  timedOut(queued: number, sinceMs: number, bySignal: boolean): void {
    const nowMs = this.#clock.nowMs();
    const waitedMs = nowMs - sinceMs;
    // If no answers come, the queue is not the cause, and the caller should learn what is.
    if (nowMs - this.#answeredMs > waitedMs * WAITING_SHARE) return;
    if (queued <= this.#rate(nowMs) * waitedMs) return;
    this.#isTooLong(nowMs, waitedMs);
    if (bySignal) this.#signalMs = waitedMs;
  }

  /** Returns the error for new `work`, if it would not be answered in time behind `queued` work. */
  refusal(work: number, queued: number, limit: TimeLimit): LogError | undefined {
    const patienceMs = this.#patienceMs;
    if (patienceMs === undefined) return undefined;
    const nowMs = this.#clock.nowMs();
    const room = this.#rate(nowMs) * WAITING_SHARE;
    const isOver = nowMs - this.#excessMs > patienceMs || nowMs - this.#answeredMs > OUTAGE_MS;
    // If not even one call fits, a shorter queue has not helped.
    if (isOver || (queued === 0 && room * patienceMs < work)) {
      this.#patienceMs = undefined;
      this.#signalMs = Number.POSITIVE_INFINITY;
      return undefined;
    }
    const limitMs = Math.min(limit.timeoutMs, limit.hasSignal ? this.#signalMs : Infinity);
    if (queued <= room * limitMs) return undefined;
    this.#excessMs = nowMs;
    // The refusals share one error, because a stack costs more than an append.
    return (this.#refusal ??= new LogError(
      "BACKPRESSURE",
      "the call was not sent: the cluster is too busy to answer it within its time limit",
      { hint: "make fewer calls, or give the nodes more processor time", retryAfterMs: 1000 },
    ));
  }

  #isTooLong(nowMs: number, patienceMs: number): void {
    this.#patienceMs = patienceMs;
    this.#excessMs = nowMs;
  }

  /** Returns the work that is answered in a millisecond. */
  #rate(nowMs: number): number {
    return (this.#answered / RATE_MS) * Math.exp((this.#answeredMs - nowMs) / RATE_MS);
  }
}
