import type { Clock } from "../common/ports.ts";

/** Kafka's idempotent producers keep five requests in flight, and these never have to wait. */
const LEAST = 8;
/** A request that takes longer has waited behind too many others. */
const PROMPT_MS = 300;

/**
 * Decides how many requests of one connection may be open. An append that has begun cannot be
 * dropped when its caller gives up, so the node begins only as many as it answers promptly.
 */
export class RequestWindow {
  size: number;
  readonly #clock: Clock;
  readonly #least: number;
  readonly #most: number;

  constructor(clock: Clock, most: number) {
    this.#clock = clock;
    this.#most = most;
    this.size = this.#least = Math.min(LEAST, most);
  }

  /** Called when a request begins. The result is to be called when it is answered. */
  begin(): () => void {
    const sinceMs = this.#clock.nowMs();
    return () => {
      const step = this.#clock.nowMs() - sinceMs <= PROMPT_MS ? 1 : -1;
      this.size = Math.max(this.#least, Math.min(this.#most, this.size + step));
    };
  }
}
