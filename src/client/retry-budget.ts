import type { Cancel, Clock, Scheduler } from "../common/ports.ts";

/** The retries that a client may make at once after a quiet time. */
const MAX_RETRIES = 100;
/** The budget gains one retry in this time. Nodes with a tenth of a core can afford that rate. */
const REFILL_MS = 50;
/** A retry that succeeds shows that others may too, so it adds this many. */
const RETRIES_PER_SUCCESS = 10;
/** Lasting failures leave this many retries for new ones, such as a failover in another log. */
const RESERVE = 50;

/** A loop's request for one retry. */
export interface RetryRequest {
  readonly log: string;
  /** True if the loop has failed for longer than an election takes. */
  readonly isLasting: boolean;
  /** After this time the loop may retry without the budget, so that none waits forever. */
  readonly maxWaitMs: number;
}

/** The loops that wait, by log. The first log has the next turn. */
type Line = Map<string, Set<() => void>>;

/**
 * Limits the retries of all logs of a client together. Otherwise the attempts of many logs would
 * take the processor from the elections that they wait for. When the budget is spent, the logs take
 * turns, however many calls each of them has.
 */
export class RetryBudget {
  readonly #clock: Clock;
  readonly #scheduler: Pick<Scheduler, "after">;
  readonly #recent: Line = new Map();
  readonly #lasting: Line = new Map();
  #left = MAX_RETRIES;
  #refilledMs: number;
  #cancelRefill: Cancel | undefined;

  constructor(clock: Clock, scheduler: Pick<Scheduler, "after">) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#refilledMs = clock.nowMs();
  }

  /** Waits until the loop may retry, or the signal aborts. Never rejects. */
  turn({ log, isLasting, maxWaitMs }: RetryRequest, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve();
    const line = isLasting ? this.#lasting : this.#recent;
    const waiting = line.get(log) ?? new Set();
    return new Promise((resolve) => {
      const leave = (): void => {
        cancel();
        signal.removeEventListener("abort", leave);
        waiting.delete(leave);
        if (waiting.size === 0) line.delete(log);
        this.#setTimer();
        resolve();
      };
      const cancel = this.#scheduler.after(maxWaitMs, leave);
      signal.addEventListener("abort", leave);
      line.set(log, waiting.add(leave));
      this.#deal();
    });
  }

  /** Records that a retry has succeeded. */
  succeeded(): void {
    this.#left += RETRIES_PER_SUCCESS;
    this.#deal();
  }

  #deal(): void {
    const nowMs = this.#clock.nowMs();
    this.#left = Math.min(MAX_RETRIES, this.#left + (nowMs - this.#refilledMs) / REFILL_MS);
    this.#refilledMs = nowMs;
    this.#dealTo(this.#recent, 0);
    this.#dealTo(this.#lasting, RESERVE);
    this.#setTimer();
  }

  #dealTo(line: Line, reserve: number): void {
    // The loop also visits the logs that it moves to the end.
    for (const [log, waiting] of line) {
      if (this.#left < reserve + 1) return;
      this.#left--;
      line.delete(log);
      line.set(log, waiting);
      const [first] = waiting;
      first?.();
    }
  }

  /** The timer runs only while a loop waits, because it keeps the process alive. */
  #setTimer(): void {
    if (this.#recent.size + this.#lasting.size === 0) {
      this.#cancelRefill?.();
      this.#cancelRefill = undefined;
      return;
    }
    this.#cancelRefill ??= this.#scheduler.after(REFILL_MS, () => {
      this.#cancelRefill = undefined;
      this.#deal();
    });
  }
}
