import type { Cancel, Clock, Scheduler } from "../common/ports.ts";

/** A timer of so many ticks and milliseconds may as well wait for the next tick. */
const LONG_TICKS = 4;
const LONG_MS = 1000;

interface Waiter {
  readonly fromMs: number;
  readonly run: () => void;
}

/**
 * One timer for all named logs of a node, which runs while something waits for it. Their heartbeats
 * then leave in one batch, and an idle node wakes up as rarely as with one log.
 */
export class SharedTick {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #everyMs: number;
  readonly #waiters = new Set<Waiter>();
  #next: { readonly atMs: number; readonly cancel: Cancel } | undefined;

  constructor(clock: Clock, scheduler: Scheduler, everyMs: number) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#everyMs = everyMs;
  }

  /** As {@link Scheduler.after}; a long delay ends at a tick. */
  after(delayMs: number, run: () => void): Cancel {
    const isLong = delayMs >= Math.max(LONG_MS, LONG_TICKS * this.#everyMs);
    if (!isLong) return this.#scheduler.after(delayMs, run);
    return this.#wait({ fromMs: this.#clock.nowMs() + delayMs, run });
  }

  /** Calls `run` at the last tick before `atMs`. Returns undefined if there is none. */
  before(atMs: number, run: () => void): Cancel | undefined {
    if (this.#next === undefined || this.#next.atMs > atMs) return undefined;
    return this.#wait({ fromMs: atMs - this.#everyMs, run });
  }

  #wait(waiter: Waiter): Cancel {
    this.#waiters.add(waiter);
    if (this.#next === undefined) this.#plan();
    return () => {
      this.#waiters.delete(waiter);
      this.#stopIfIdle();
    };
  }

  #plan(): void {
    const atMs = this.#clock.nowMs() + this.#everyMs;
    // Deferred: after a pause of the process, the heartbeats that have arrived meanwhile are read
    // first. Otherwise all followers here would campaign at once.
    const cancel = this.#scheduler.after(this.#everyMs, () =>
      this.#scheduler.defer(() => this.#next?.cancel === cancel && this.#tick()),
    );
    this.#next = { atMs, cancel };
  }

  #tick(): void {
    // First: what the waiters ask for, one interval from now, is then not before the next tick.
    this.#plan();
    const nowMs = this.#clock.nowMs();
    for (const waiter of [...this.#waiters])
      if (waiter.fromMs <= nowMs && this.#waiters.delete(waiter)) waiter.run();
    this.#stopIfIdle();
  }

  #stopIfIdle(): void {
    if (this.#waiters.size > 0) return;
    this.#next?.cancel();
    this.#next = undefined;
  }
}
