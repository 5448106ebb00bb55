import type { Queue } from "../../../statemachine/queues.ts";

/**
 * A late round may start the jobs that the rate limit allowed during the last `CATCH_UP_MS`, or
 * during `CATCH_UP_SHARE` of the limit's period if that is shorter.
 */
const CATCH_UP_MS = 100;
const CATCH_UP_SHARE = 1 / 20;

/**
 * Enforces a queue's pause and rate limit within one round. Job starts are spaced evenly. The
 * spacing includes the catch-up time, so that no period exceeds the limit even after a late round.
 */
export class Pace {
  readonly #logMs: number;
  readonly #intervalMs: number = 0;
  #nextStartMs = 0;
  #hasStarted = false;

  constructor({ nextStartMs, settings: { paused, rate } }: Queue, logMs: number) {
    this.#logMs = logMs;
    if (paused) this.#nextStartMs = Number.POSITIVE_INFINITY;
    else if (rate !== undefined) {
      const catchUpMs = Math.min(CATCH_UP_MS, CATCH_UP_SHARE * rate.perMs);
      this.#intervalMs = (rate.perMs + catchUpMs) / rate.jobs;
      this.#nextStartMs = Math.max(nextStartMs, logMs - catchUpMs);
    }
  }

  get mayStart(): boolean {
    return this.#nextStartMs <= this.#logMs;
  }

  /** The time on the log's clock at which the next job may start. Infinite if one may start now. */
  get nextLookMs(): number {
    return this.mayStart ? Number.POSITIVE_INFINITY : Math.ceil(this.#nextStartMs);
  }

  /** The earliest time of the next start. The deal stores it, so that a new leader obeys it. */
  get nextStartMs(): number | undefined {
    return this.#hasStarted && this.#intervalMs > 0 ? this.#nextStartMs : undefined;
  }

  started(): void {
    this.#hasStarted = true;
    this.#nextStartMs += this.#intervalMs;
  }
}
