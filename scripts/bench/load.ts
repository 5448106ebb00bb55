import { percentile } from "./percentile.ts";

/** One measurement: what is appended, how, and for how long. */
export interface Load {
  /** The number of appends that wait for their acknowledgement at any time. */
  readonly inFlight: number;
  /** If set, this many appends are sent every second, however many are pending (an open loop). */
  readonly perSecond?: number | undefined;
  readonly recordsPerAppend: number;
  readonly recordBytes: number;
  /** If true, each append is its own entry. Otherwise Balsa's producer has its default options. */
  readonly ownEntry?: boolean;
  /** How long the client appends before it is measured. The default is 1. */
  readonly warmUpSeconds?: number;
  /** The duration of the measurement. */
  readonly seconds: number;
}

/**
 * What the client measured. Rates and latencies are those of the appends that were due during the
 * measured time.
 */
export interface LoadResult {
  readonly recordsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The number of all acknowledged appends, including the warm-up. */
  readonly allAppends: number;
}

/** Times the appends of one run. */
export class LoadMeter {
  readonly #load: Load;
  readonly #startMs = performance.now();
  readonly #warmMs: number;
  readonly #endMs: number;
  readonly #latencies: number[] = [];
  #allAppends = 0;

  constructor(load: Load) {
    this.#load = load;
    this.#warmMs = this.#startMs + (load.warmUpSeconds ?? 1) * 1000;
    this.#endMs = this.#warmMs + load.seconds * 1000;
  }

  /** Whether the measurement is over. No more appends are sent then, but pending ones are timed. */
  get ended(): boolean {
    return performance.now() >= this.#endMs;
  }

  /** @param dueMs when the append was sent; in an open loop, when it should have been. */
  acknowledged(dueMs: number): void {
    this.#allAppends++;
    if (dueMs >= this.#warmMs && dueMs < this.#endMs) {
      this.#latencies.push(performance.now() - dueMs);
    }
  }

  /**
   * The open loop: calls `send` with the times at which appends were due since the last call. A
   * client or a cluster that stops for a moment cannot delay the appends that were due meanwhile:
   * their latencies count from these times.
   */
  async sendOnTime(perSecond: number, send: (dueMs: readonly number[]) => void): Promise<void> {
    const dueMsOf = (append: number): number => this.#startMs + (append * 1000) / perSecond;
    for (let next = 0; dueMsOf(next) < this.#endMs;) {
      const untilMs = Math.min(performance.now(), this.#endMs);
      const due: number[] = [];
      for (; dueMsOf(next) < untilMs; next++) due.push(dueMsOf(next));
      if (due.length > 0) send(due);
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
  }

  result(): LoadResult {
    const sorted = this.#latencies.toSorted((a, b) => a - b);
    const { seconds, recordsPerAppend } = this.#load;
    return {
      recordsPerSecond: Math.round((sorted.length * recordsPerAppend) / seconds),
      p50Ms: percentile(sorted, 0.5),
      p99Ms: percentile(sorted, 0.99),
      allAppends: this.#allAppends,
    };
  }
}
