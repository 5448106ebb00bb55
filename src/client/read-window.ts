import { LogError } from "../common/errors.ts";
import type { Clock } from "../common/ports.ts";
import { Semaphore } from "../common/semaphore.ts";
import { Backlog, type TimeLimit } from "./backlog.ts";

/**
 * The reads that a client has in flight. With the least, one read that waits for its log does not
 * hold up the others. The most is half of what a node allows on one connection.
 */
const PLACES = { least: 4, most: 512 };
/** This many answers earn one more place, so a busy node refuses one read for as many. */
const ANSWERS_PER_PLACE = 16;

/** A read's place in a window. Disposing of it counts as an answer, unless the read has failed. */
export interface Place extends Disposable {
  failed(error: LogError): void;
}

/**
 * Limits the reads that all logs of a client have in flight. Each refusal by a busy node takes a
 * place away, so the excess waits in the client, where it costs the node nothing.
 */
export class ReadWindow {
  readonly #backlog: Backlog;
  readonly #permits = new Semaphore(PLACES.most);
  #places = PLACES.most;
  #inFlight = 0;
  /** The reads that are in flight or wait for a place. */
  #unanswered = 0;
  #answers = 0;

  constructor(clock: Clock) {
    this.#backlog = new Backlog(clock);
  }

  /**
   * Waits for a place.
   * @param sinceMs the time at which the call began, from which `limit` counts
   * @param isRetry true if the call has waited here before. It then goes first.
   * @throws LogError BACKPRESSURE if it would wait in vain, or the reason of the signal
   */
  async enter(
    signal: AbortSignal,
    sinceMs: number,
    limit: TimeLimit,
    isRetry = false,
  ): Promise<Place> {
    const refusal = isRetry ? undefined : this.#backlog.refusal(1, this.#unanswered, limit);
    if (refusal !== undefined) throw refusal;
    this.#unanswered++;
    try {
      await this.#permits.acquire(signal, isRetry ? "urgent" : undefined);
    } catch (thrown) {
      this.#leave(signal, sinceMs, limit);
      throw thrown;
    }
    this.#inFlight++;
    let isHeld = true;
    const release = (error?: LogError): void => {
      if (!isHeld) return;
      isHeld = false;
      this.#inFlight--;
      if (error?.code === "BACKPRESSURE") this.#shrink();
      else if (error === undefined && !signal.aborted) this.#answered(sinceMs, limit);
      this.#leave(signal, sinceMs, limit);
      this.#permits.release();
    };
    return { failed: release, [Symbol.dispose]: () => release() };
  }

  #leave(signal: AbortSignal, sinceMs: number, { hasSignal }: TimeLimit): void {
    if (signal.aborted && LogError.from(signal.reason).code === "TIMEOUT")
      this.#backlog.timedOut(this.#unanswered, sinceMs, hasSignal);
    if (--this.#unanswered > 0) return;
    // The excess is over.
    for (; this.#places < PLACES.most; this.#places++) this.#permits.release();
  }

  #shrink(): void {
    for (; this.#places > Math.max(PLACES.least, this.#inFlight); this.#places--)
      this.#permits.overdraw();
  }

  #answered(sinceMs: number, { timeoutMs }: TimeLimit): void {
    this.#backlog.answered(1, this.#unanswered, sinceMs, timeoutMs);
    if (++this.#answers % ANSWERS_PER_PLACE > 0 || this.#places === PLACES.most) return;
    this.#places++;
    this.#permits.release();
  }
}
