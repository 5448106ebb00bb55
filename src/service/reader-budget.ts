import { Amounts } from "../common/budget.ts";
import { LogError } from "../common/errors.ts";
import type { NodeLimits } from "../common/node-limits.ts";
import type { Scheduler } from "../common/platform.ts";
import type { NodeMetrics } from "../replica/observers/metrics/metrics.ts";
import type { CallLink, ServerCall } from "../wire/call-network.ts";

/** While memory is scarce, a reader gets this much at a time, or one batch if that is larger. */
const SCARCE_BYTES = 64 << 10;
/** Up to this much of a reader is not counted, because ending it would free too little. */
const UNCOUNTED_BYTES = 4 << 10;
/** Time is counted in ticks, so that a pause of the node is not blamed on its readers. */
const TICK_MS = 100;
/** A longer read gives up its turn, so that a slow remote store does not stop all readers. */
const READ_TICKS = 2;
/** When the budget is used up, a reader is ended if it has taken no message for this long. */
const STALLED_TICKS = 10;
/**
 * The readers in the older half of the budget get this long. On a slow link, all readers would
 * otherwise be ended again and again before their first message has arrived.
 */
const SLOW_LINK_TICKS = 300;
/** A connection that holds nothing may read until the budget is used this many times. */
const RESERVE_FACTOR = 1.5;

const READER_GONE = new LogError("ABORTED", "the reader went away");

type Limits = Pick<NodeLimits, "readerBytes" | "reads">;

/**
 * Limits the memory for records on their way to the readers of all logs, over gRPC and HTTP
 * (docs/internals/budgets.md). As it fills up, readers first get smaller messages, then wait for
 * room, and at last the stalled ones are ended.
 */
export class ReaderBudget {
  readonly #limits: Limits;
  readonly #scheduler: Scheduler;
  readonly #held = new Amounts<ReaderShare>();
  readonly #heldByLink = new Amounts<CallLink>();
  /** The tick at which the amount of each reader last changed. */
  readonly #changedAt = new WeakMap<ReaderShare, number>();
  /** The tick at which each read in progress began. Its size is not known before it ends. */
  readonly #reading = new Map<ReaderShare, number>();
  /** The connections take turns, so that one with many readers does not hold up the others. */
  readonly #waiting = new Map<CallLink, Map<ReaderShare, PromiseWithResolvers<void>>>();
  #evictions = 0;
  #ticks = 0;
  #isTicking = false;

  constructor(limits: Limits, scheduler: Scheduler) {
    this.#limits = limits;
    this.#scheduler = scheduler;
  }

  get used(): number {
    return this.#held.total;
  }

  addMetrics(metrics: NodeMetrics): void {
    metrics.gauge(
      "balsa_reader_bytes",
      "Bytes of records in memory that readers and workers have not taken yet.",
      () => this.used,
    );
    metrics.counted(
      "balsa_reader_evictions_total",
      "Stalled readers and workers that this node ended because it needed their memory.",
      () => this.#evictions,
    );
  }

  /** Returns how many of the `wanted` bytes one reader may read, or leave unsent, at present. */
  allowed(wanted: number): number {
    return this.#isScarce ? Math.min(wanted, SCARCE_BYTES) : wanted;
  }

  /** Returns a share that lasts as long as the call. */
  shareOf(call: Pick<ServerCall, "cancelled" | "link" | "onClose" | "reset">): ReaderShare {
    const share = new ReaderShare(this, () => call.reset?.(), call.link);
    if (call.cancelled) share.close();
    else call.onClose(() => share.close());
    return share;
  }

  /** Counts the only answer of a call until the caller has received it. */
  holdAnswer(call: ServerCall, bytes: number): void {
    if (bytes > UNCOUNTED_BYTES) this.shareOf(call).queued(bytes);
  }

  /** Takes a turn to read, which `endRead` gives back. Returns a promise only if it must wait. */
  beginRead(share: ReaderShare): Promise<void> | undefined {
    if (share.isClosed) return Promise.reject(READER_GONE);
    const { link } = share;
    if (this.#mayRead(link)) return void this.#reading.set(share, this.#ticks);
    const turn = Promise.withResolvers<void>();
    const turns = this.#waiting.get(link) ?? new Map<ReaderShare, PromiseWithResolvers<void>>();
    this.#waiting.set(link, turns.set(share, turn));
    this.#keepTicking();
    return turn.promise;
  }

  endRead(share: ReaderShare): void {
    if (this.#reading.delete(share)) this.#proceed();
  }

  /** Records what a share holds now. */
  report(share: ReaderShare, bytes: number): void {
    const counted = bytes > UNCOUNTED_BYTES ? bytes : 0;
    if (counted === 0 && this.#held.amountOf(share) === 0) return;
    this.#hold(share, counted);
    this.#changedAt.set(share, this.#ticks);
    this.#proceed();
  }

  leave(share: ReaderShare): void {
    const turns = this.#waiting.get(share.link);
    turns?.get(share)?.reject(READER_GONE);
    turns?.delete(share);
    if (turns?.size === 0) this.#waiting.delete(share.link);
    this.report(share, 0);
    this.endRead(share);
  }

  get #isScarce(): boolean {
    return this.used >= this.#limits.readerBytes / 4;
  }

  get #isFull(): boolean {
    return this.used >= this.#limits.readerBytes;
  }

  get #hasReserve(): boolean {
    return this.used < RESERVE_FACTOR * this.#limits.readerBytes;
  }

  get #hasTurns(): boolean {
    return this.#reading.size < this.#limits.reads && this.#hasReserve;
  }

  #mayRead(link: CallLink): boolean {
    if (!this.#hasTurns) return false;
    if (!this.#isFull) return true;
    if (this.#heldByLink.amountOf(link) > 0) return false;
    return ![...this.#reading.keys()].some((share) => share.link === link);
  }

  #hold(share: ReaderShare, bytes: number): void {
    const ofOthers = this.#heldByLink.amountOf(share.link) - this.#held.amountOf(share);
    this.#heldByLink.set(share.link, ofOthers + bytes);
    this.#held.set(share, bytes);
  }

  #proceed(): void {
    for (let stalled = this.#nextToEvict(); stalled; stalled = this.#nextToEvict()) {
      this.#evictions++;
      this.#hold(stalled, 0);
      stalled.evict();
    }

    for (const [link, turns] of this.#waiting) {
      if (!this.#hasTurns) break;
      const [first] = turns;
      if (first === undefined || !this.#mayRead(link)) continue;

      const [share, turn] = first;
      turns.delete(share);
      this.#waiting.delete(link);
      if (turns.size > 0) this.#waiting.set(link, turns);
      this.#reading.set(share, this.#ticks);
      turn.resolve();
    }

    this.#keepTicking();
  }

  #nextToEvict(): ReaderShare | undefined {
    if (!this.#isFull) return undefined;
    const { readerBytes } = this.#limits;
    // Jobs and answers by key do not wait for room, so only this stops them.
    const isOverdrawn = this.used > 2 * readerBytes;
    // A connection that holds far less than the others has not caused the shortage.
    const sparedBytes = this.#hasReserve ? this.used / this.#heldByLink.byParty.size / 2 : 0;

    let olderBytes = 0;
    for (const [share, bytes] of this.#held.byParty) {
      const ticks = this.#ticks - (this.#changedAt.get(share) ?? 0);
      if (ticks <= STALLED_TICKS && !isOverdrawn) break;
      if (this.#heldByLink.amountOf(share.link) < sparedBytes) continue;
      if (ticks > SLOW_LINK_TICKS) return share;
      // A blocked connection would keep the memory. If its peer is frozen, the keepalive ends it.
      if (olderBytes >= readerBytes / 2 && (isOverdrawn || !share.link.isBlocked())) return share;
      olderBytes += bytes;
    }
    return undefined;
  }

  #keepTicking(): void {
    if (this.#isTicking || (!this.#isScarce && this.#waiting.size === 0)) return;
    this.#isTicking = true;
    this.#scheduler.after(TICK_MS, () => {
      this.#isTicking = false;
      this.#ticks++;
      for (const [share, since] of this.#reading) {
        if (this.#ticks - since >= READ_TICKS) this.#reading.delete(share);
      }
      this.#proceed();
    });
  }
}

/** What one call holds of a {@link ReaderBudget}. */
export class ReaderShare {
  readonly link: CallLink;
  readonly #budget: ReaderBudget;
  readonly #reset: () => void;
  #readBytes = 0;
  #unsentBytes = 0;
  #isClosed = false;

  /** @param reset ends the call at once, and drops what it has not sent */
  constructor(
    budget: ReaderBudget,
    reset: () => void,
    link: CallLink = { isBlocked: () => false },
  ) {
    this.link = link;
    this.#budget = budget;
    this.#reset = reset;
  }

  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Sets the size of the read from which messages are being cut. */
  holdRead(bytes: number): void {
    this.#readBytes = bytes;
    this.#report();
  }

  queued(bytes: number): void {
    this.#unsentBytes += bytes;
    this.#report();
  }

  sent(bytes: number): void {
    this.queued(-bytes);
  }

  /** Notes that the reader has taken some bytes, although the amount is the same. */
  moved(): void {
    this.#report();
  }

  evict(): void {
    this.close();
    this.#reset();
  }

  close(): void {
    this.#isClosed = true;
    this.#budget.leave(this);
  }

  #report(): void {
    // The two overlap, because messages are views of the read.
    if (!this.#isClosed) this.#budget.report(this, Math.max(this.#readBytes, this.#unsentBytes));
  }
}
