import type { Cancel, Clock, Scheduler } from "../common/ports.ts";

/** Even a healthy, busy node runs its timers this late. Only further lateness counts as a delay. */
const USUAL_DELAY_MS = 25;
/**
 * For each `DELAY_MS_PER_TIMEOUT` by which the node's events were recently delayed, its timeouts
 * grow by their normal length, up to `MAX_PATIENCE` times that length.
 */
const DELAY_MS_PER_TIMEOUT = 50;
const MAX_PATIENCE = 4;
/** The remembered delay is capped at this value, so that the effect of a long pause fades soon. */
const MAX_REMEMBERED_MS = 400;
const DELAY_HALF_LIFE_MS = 1500;

/** The share of time lost to delays is averaged over about this long. */
const AVERAGE_MS = 20_000;
/** One pause counts as at most this long in the average, so that it cannot dominate it. */
const MAX_SAMPLE_MS = 1000;
/** A shortage of processor time begins and ends at these shares of lost time (hysteresis). */
const SHORT_SHARE = { begins: 0.3, ends: 0.15 };

/** How many delay measurements are kept: about half a minute, which no timeout exceeds. */
const KEPT_PROBES = 200;

interface Probe {
  readonly atMs: number;
  /**
   * The total time before `atMs` that timeouts ignore (see {@link ProcessorWatch.excusedUntil}).
   */
  readonly excusedMs: number;
  /** The factor by which timeouts are stretched until the next probe. */
  readonly patience: number;
}

/** How well a node keeps up with its events. */
export interface ProcessorLoad {
  /** The longest recent delay of the node's events. It fades within a few seconds. */
  readonly delayMs: number;
  /** Whether the node is short of processor time: it has recently lost much time to delays. */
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
  /** The total time by which the node's events have been delayed since its start. */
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

  /** @param onShort called when the node becomes short of processor time */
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
   * Returns the total *excused* time before `atMs`, which does not count towards timeouts for
   * peers. It consists of the node's own delays, including one still going on, and the time by
   * which `patience` has stretched the timeouts.
   */
  excusedUntil(atMs: number): number {
    const probe = this.#probes.findLast((one) => one.atMs <= atMs);
    if (probe === undefined) return this.#probes[0]?.excusedMs ?? 0;
    const sinceMs = atMs - probe.atMs;
    const listenedMs = Math.min(sinceMs, this.#everyMs + USUAL_DELAY_MS);
    return probe.excusedMs + (sinceMs - listenedMs / probe.patience);
  }

  /** Returns the monotonic time minus the time that timeouts ignore (see {@link excusedUntil}). */
  listenedMs(): number {
    const nowMs = this.#clock.nowMs();
    return nowMs - this.excusedUntil(nowMs);
  }

  excusedSince(fromMs: number): number {
    return this.excusedUntil(this.#clock.nowMs()) - this.excusedUntil(fromMs);
  }

  /** Returns what is left of a timeout that began at `fromMs`, not counting this node's delays. */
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
    // Defer the probe, so that the delay includes the time to read the messages that queued up.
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
