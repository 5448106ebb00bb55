/** Measures for how long a series of writes makes no progress. */
export class WriteTimer {
  /** How long the last step of progress took. */
  lastMs = 0;
  #sinceMs: number | undefined;

  /** Starts the timer if a write is pending, and stops it otherwise. */
  observe(nowMs: number, isPending: boolean): void {
    this.#sinceMs = isPending ? (this.#sinceMs ?? nowMs) : undefined;
  }

  /** Records that a write has finished. */
  finished(nowMs: number): void {
    this.lastMs = this.waitedMs(nowMs);
    this.#sinceMs = undefined;
  }

  /** Excludes the last `ms`, in which this process was paused or short of CPU time. */
  exclude(ms: number): void {
    if (this.#sinceMs !== undefined) this.#sinceMs += ms;
  }

  waitedMs(nowMs: number): number {
    return Math.max(0, nowMs - (this.#sinceMs ?? nowMs));
  }
}
