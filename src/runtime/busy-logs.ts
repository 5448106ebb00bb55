import type { LogId } from "../common/log-id.ts";
import type { Clock } from "../common/ports.ts";

const PERIOD_MS = 200;
/** From this many busy logs on, their commit notices cost a node more than fresh followers gain. */
const MANY = 3;

/** Counts the logs of a node that have appended entries in this period or in the one before. */
export class BusyLogs {
  readonly #clock: Clock;
  readonly #current = new Set<LogId>();
  #countBefore = 0;
  #periodEndMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get count(): number {
    this.#advance();
    return Math.max(this.#countBefore, this.#current.size);
  }

  get areMany(): boolean {
    return this.count >= MANY;
  }

  appended(logId: LogId): void {
    this.#advance();
    this.#current.add(logId);
  }

  #advance(): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#periodEndMs) return;
    this.#countBefore = nowMs < this.#periodEndMs + PERIOD_MS ? this.#current.size : 0;
    this.#current.clear();
    this.#periodEndMs = nowMs + PERIOD_MS;
  }
}
