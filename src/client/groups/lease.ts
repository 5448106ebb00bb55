import type { Cancel } from "../../common/platform.ts";
import type { ClientContext } from "../connection/calls.ts";

/** A member's lease by its own clock. After its end, another member may have the partition. */
export class Lease {
  readonly #durationMs: number;
  readonly #context: Pick<ClientContext, "background" | "clock">;
  #endMs = -Infinity;
  /** The end for which a late timer has already waited. */
  #awaitedEndMs: number | undefined;
  #onEnd: (() => void) | undefined;
  #cancelTimer: Cancel | undefined;

  constructor(context: Pick<ClientContext, "background" | "clock">, durationMs: number) {
    this.#context = context;
    this.#durationMs = durationMs;
  }

  /** Asks the clock, because a process that was paused has not run its timers yet. */
  get isHeld(): boolean {
    return this.#context.clock.nowMs() < this.#endMs;
  }

  renew(sinceMs: number): void {
    this.#endMs = Math.max(this.#endMs, sinceMs + this.#durationMs);
    if (this.#onEnd !== undefined && this.isHeld) this.#watch();
  }

  /** Sets or removes the function that is called whenever the lease runs out. */
  onEnd(listener: (() => void) | undefined): void {
    this.#onEnd = listener;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  /**
   * A process that was blocked runs its timers before it reads the leader's answers. So a late
   * timer waits as long again, for at most one lease. No handler begins meanwhile.
   */
  #watch(delayMs = this.#endMs - this.#context.clock.nowMs()): void {
    const { background, clock } = this.#context;
    this.#cancelTimer ??= background.after(Math.ceil(delayMs), () => {
      this.#cancelTimer = undefined;
      const lateMs = clock.nowMs() - this.#endMs;
      if (lateMs < 0) return this.#watch();
      if (this.#awaitedEndMs === this.#endMs) return this.#onEnd?.();

      this.#awaitedEndMs = this.#endMs;
      this.#watch(Math.min(lateMs, this.#durationMs));
    });
  }
}
