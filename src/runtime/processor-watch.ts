import type { Cancel, Clock, Scheduler } from "../common/ports.ts";

/** A node that is merely busy handles its events this late. Only the rest counts as a delay. */
const USUAL_DELAY_MS = 25;
/** Each delay of this length makes a node wait one more timeout for others, up to the limit. */
const DELAY_MS_PER_TIMEOUT = 50;
const MAX_PATIENCE = 4;
/** A longer delay is remembered as this one, so that a long pause is forgotten as soon. */
const MAX_REMEMBERED_MS = 400;
const DELAY_HALF_LIFE_MS = 1500;

/** The share of time lost to delays is averaged over about this long. */
const AVERAGE_MS = 20_000;
/** One pause counts as at most this long in that average, because it says little about the next. */
const MAX_SAMPLE_MS = 1000;
/** A shortage begins and ends at these shares. They differ, so that its report does not flicker. */
const SHORT_SHARE = { begins: 0.3, ends: 0.15 };

/** How well a node keeps up with its events. */
export interface ProcessorLoad {
  /** The longest recent delay of the node's events. It fades within a few seconds. */
  readonly delayMs: number;
  /** True if the node has lost much of the last half minute to such delays. */
  readonly isShort: boolean;
}

/**
 * Measures how late the node handles its events, so that it does not take its own slowness for a
 * fault of others (docs/internals/raft.md#a-slow-processor). A timer serves as the probe. No safety
 * rule depends on these times.
 */
export class ProcessorWatch implements ProcessorLoad {
  delayMs = 0;
  isShort = false;
  /** The sum of all delays. */
  lostMs = 0;
  /** The share of the recent time that was lost to delays. */
  lostShare = 0;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #everyMs: number;
  /** The time of the last probe, and what was excused until then. */
  #probedMs = 0;
  #excusedMs = 0;
  #cancel: Cancel | undefined;

  constructor(clock: Clock, scheduler: Scheduler, everyMs: number) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#everyMs = everyMs;
  }

  start(): void {
    this.#probedMs = this.#clock.nowMs();
    // The probe is deferred, so that a delay lasts until the messages that waited have been read.
    const cancel = this.#scheduler.after(this.#everyMs, () =>
      this.#scheduler.defer(() => this.#cancel === cancel && this.#probe()),
    );
    this.#cancel = cancel;
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /** The factor by which the node stretches its timeouts. It is 1 for a node without delays. */
  get patience(): number {
    return Math.min(MAX_PATIENCE, 1 + this.delayMs / DELAY_MS_PER_TIMEOUT);
  }

  /**
   * Returns the sum of the times that do not count as anybody's silence. These are the node's
   * delays, including one that has not ended yet, and the time that its patience adds.
   */
  excusedMs(): number {
    if (this.#cancel === undefined) return this.#excusedMs;
    const sinceMs = this.#clock.nowMs() - this.#probedMs;
    const listenedMs = Math.min(sinceMs, this.#everyMs + USUAL_DELAY_MS);
    return this.#excusedMs + (sinceMs - listenedMs / this.patience);
  }

  #probe(): void {
    const sinceMs = this.#clock.nowMs() - this.#probedMs;
    const lateMs = Math.max(0, sinceMs - this.#everyMs - USUAL_DELAY_MS);
    this.#excusedMs = this.excusedMs();
    this.lostMs += lateMs;
    const fadedMs = Math.floor(this.delayMs * 0.5 ** (sinceMs / DELAY_HALF_LIFE_MS));
    this.delayMs = Math.max(fadedMs, Math.min(lateMs, MAX_REMEMBERED_MS));
    const weight = Math.min(sinceMs, MAX_SAMPLE_MS) / AVERAGE_MS;
    this.lostShare += weight * (lateMs / sinceMs - this.lostShare);
    this.isShort = this.lostShare > (this.isShort ? SHORT_SHARE.ends : SHORT_SHARE.begins);
    this.start();
  }
}
