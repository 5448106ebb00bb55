/**
 * The share of a lease that begins only when the leader has noticed that the rest is over. It is
 * needed because a leader that was paused finds its timers expired before it has read the
 * heartbeats that arrived meanwhile.
 */
const LAST_PART = 0.1;

/** How long the leader waits for a silent client. Times are those of the monotonic clock. */
export class Lease {
  readonly #durationMs: number;
  #heardMs: number;
  /** The time at which the leader noticed that only the last part of the lease is left. */
  #overdueMs: number | undefined;

  constructor(durationMs: number, nowMs: number) {
    this.#durationMs = durationMs;
    this.#heardMs = nowMs;
  }

  renew(nowMs: number): void {
    this.#heardMs = nowMs;
    this.#overdueMs = undefined;
  }

  /** Whether nothing was heard for a whole lease. Unlike `nextLookMs`, this decides nothing. */
  isSilent(nowMs: number): boolean {
    return nowMs - this.#heardMs > this.#durationMs;
  }

  /**
   * Returns the time at which the current part of the lease ends. It is at most `nowMs` if the
   * whole lease is over.
   */
  nextLookMs(nowMs: number): number {
    const lastMs = Math.ceil(this.#durationMs * LAST_PART);
    const dueMs = this.#heardMs + this.#durationMs - lastMs;
    if (nowMs < dueMs) return dueMs;
    this.#overdueMs ??= nowMs;
    return this.#overdueMs + lastMs;
  }
}
