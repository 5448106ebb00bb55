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

/** The probes of about the last half minute are kept. No timeout looks back further. */
const KEPT_PROBES = 200;

interface Probe {
  readonly atMs: number;
  /** All time that was excused until then. */
  readonly excusedMs: number;
  /** The factor by which timeouts are stretched until the next probe. */
  readonly patience: number;
}

/** How well a node keeps up with its events. */
export interface ProcessorLoad {
  /** The longest recent delay of the node's events. It fades within a few seconds. */
  readonly delayMs: number;
  /** True if the node has lost much of the last half minute to such delays. */
  readonly isShort: boolean;
  /** Works like {@link Scheduler.after}, but the node's own delays do not count. */
  after(timeoutMs: number, run: () => void): Cancel;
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
  readonly #probes: Probe[] = [];
  #cancel: Cancel | undefined;
  #onShort: () => void = () => undefined;

  constructor(clock: Clock, scheduler: Scheduler, everyMs: number) {
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#everyMs = everyMs;
  }

  /** @param onShort is called when a shortage begins */
  start(onShort: () => void): void {
    this.#onShort = onShort;
    this.#continueFrom({ atMs: this.#clock.nowMs(), excusedMs: 0, patience: 1 });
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
   * Returns the sum of all times before `atMs` that do not count as anybody's silence. These are
   * the node's delays, including one that has not ended yet, and the time that its patience adds.
   */
  excusedUntil(atMs: number): number {
    const probe = this.#probes.findLast((one) => one.atMs <= atMs);
    if (probe === undefined) return this.#probes[0]?.excusedMs ?? 0;
    const sinceMs = atMs - probe.atMs;
    const listenedMs = Math.min(sinceMs, this.#everyMs + USUAL_DELAY_MS);
    return probe.excusedMs + (sinceMs - listenedMs / probe.patience);
  }

  /** Returns a clock that stands still while time is excused. */
  listenedMs(): number {
    const nowMs = this.#clock.nowMs();
    return nowMs - this.excusedUntil(nowMs);
  }

  excusedSince(fromMs: number): number {
    return this.excusedUntil(this.#clock.nowMs()) - this.excusedUntil(fromMs);
  }

  /** Returns what is left of a timeout that began at `fromMs`. Excused time does not count. */
  leftOf(timeoutMs: number, fromMs: number): number {
    return fromMs + timeoutMs + this.excusedSince(fromMs) - this.#clock.nowMs();
  }

  after(timeoutMs: number, run: () => void): Cancel {
    const fromMs = this.#clock.nowMs();
    const look = (): void => {
      const leftMs = this.leftOf(timeoutMs, fromMs);
      if (leftMs < 1 || this.#cancel === undefined) run();
      else cancel = this.#scheduler.after(leftMs * this.patience, look);
    };
    let cancel = this.#scheduler.after(Math.max(0, timeoutMs), look);
    return () => cancel();
  }

  #continueFrom(last: Probe): void {
    if (this.#probes.push(last) > KEPT_PROBES) this.#probes.shift();
    // The probe is deferred, so that a delay lasts until the messages that waited have been read.
    const cancel = this.#scheduler.after(this.#everyMs, () =>
      this.#scheduler.defer(() => this.#cancel === cancel && this.#probe(last)),
    );
    this.#cancel = cancel;
  }

  #probe(last: Probe): void {
    const atMs = this.#clock.nowMs();
    const sinceMs = atMs - last.atMs;
    const lateMs = Math.max(0, sinceMs - this.#everyMs - USUAL_DELAY_MS);
    this.lostMs += lateMs;
    const fadedMs = Math.floor(this.delayMs * 0.5 ** (sinceMs / DELAY_HALF_LIFE_MS));
    this.delayMs = Math.max(fadedMs, Math.min(lateMs, MAX_REMEMBERED_MS));
    const weight = Math.min(sinceMs, MAX_SAMPLE_MS) / AVERAGE_MS;
    this.lostShare += weight * (lateMs / sinceMs - this.lostShare);
    const wasShort = this.isShort;
    this.isShort = this.lostShare > (wasShort ? SHORT_SHARE.ends : SHORT_SHARE.begins);
    if (this.isShort && !wasShort) this.#onShort();
    this.#continueFrom({ atMs, excusedMs: this.excusedUntil(atMs), patience: this.patience });
  }
}
