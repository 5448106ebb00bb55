import type { LogId } from "../common/log-id.ts";
import type { Clock } from "../common/ports.ts";

const PERIOD_MS = 200;
/** From this many busy logs on, their commit notices cost a node more than fresh followers gain. */
const MANY = 3;
/** A log counts as in use for this long after its last record. */
const IN_USE_MS = 3_600_000;

/** Counts the logs of a node that have appended entries in this period or in the one before. */
export class BusyLogs {
  readonly #clock: Clock;
  readonly #current = new Set<LogId>();
  #countBefore = 0;
  #periodEndMs = Number.NEGATIVE_INFINITY;
  /** The log that got the newest record, and the time of that record. */
  #newestLog: LogId | undefined;
  #newestMs = Number.NEGATIVE_INFINITY;
  /** The time of the newest record of all other logs. */
  #otherMs = Number.NEGATIVE_INFINITY;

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

  /** Whether any log except `logId` has had records lately, however few. */
  isAnotherInUse(logId: LogId): boolean {
    const lastMs = logId === this.#newestLog ? this.#otherMs : this.#newestMs;
    return this.#clock.nowMs() - lastMs < IN_USE_MS;
  }

  appended(logId: LogId, records: number): void {
    this.#advance();
    this.#current.add(logId);
    if (records === 0) return;
    if (logId !== this.#newestLog) this.#otherMs = this.#newestMs;
    this.#newestLog = logId;
    this.#newestMs = this.#clock.nowMs();
  }

  #advance(): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#periodEndMs) return;
    this.#countBefore = nowMs < this.#periodEndMs + PERIOD_MS ? this.#current.size : 0;
    this.#current.clear();
    this.#periodEndMs = nowMs + PERIOD_MS;
  }
}
