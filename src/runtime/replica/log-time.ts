import type { NodeId } from "../../common/brand.ts";
import { DoublingDelay } from "../../common/doubling-delay.ts";
import { listed } from "../../common/event-text.ts";
import { majorityOf } from "../../common/membership.ts";
import type { NodeContext } from "../context.ts";
import type { PeerValidation } from "../peers/peer-validation.ts";

/** Clocks further apart than this are not both right. */
export const MAX_SKEW_MS = 60_000;
/** For how long a received clock reading counts. */
const READING_COUNTS_MS = 60_000;
/** For how long a majority must confirm the log's time before segments expire by age. */
const STEADY_MS = 10_000;
/** A leader that stamps more often than this does not compare the clocks each time. */
const COMPARE_EVERY_MS = 100;
/** For how long a majority must show another time before the log follows it; doubles each time. */
const FIRST_WAIT_MS = 10_000;
const MAX_WAIT_MS = 3_600_000;
/** How often voters that do not send their time are asked for it, and how long each may take. */
const ASK_EVERY_MS = 10_000;
const ASK_TIMEOUT_MS = 1000;

/** Another voter's wall clock: what it shows when this node's monotonic clock shows 0. */
interface Reading {
  readonly originMs: number;
  readonly receivedMs: number;
}

/**
 * The time that a leader stamps with. It is this node's wall clock while a majority of the voters
 * is within a minute of it. Otherwise the log's time continues by the monotonic clock, whatever any
 * wall clock says. When a majority agrees on another time for long enough, the log follows it in a
 * new time period (docs/internals/log-maintenance.md).
 */
export class LogTime {
  readonly #context: NodeContext;
  readonly #validation: Pick<PeerValidation, "handshake">;
  readonly #others = new Map<NodeId, Reading>();
  /** The log's time when the monotonic clock shows 0; absent until it is needed. */
  #originMs: number | undefined;
  /** The log's time was compared with the other clocks since this node last followed a leader. */
  #compared = false;
  #comparedMs = Number.NEGATIVE_INFINITY;
  /**
   * The origin that the last leader sent, or by which records were stamped before the comparison.
   */
  #earlierOriginMs: number | undefined;
  /** The origin that a majority shows instead, and since when. */
  #other: { readonly originMs: number; readonly sinceMs: number } | undefined;
  readonly #wait = new DoublingDelay(FIRST_WAIT_MS, MAX_WAIT_MS);
  /** Since when a majority confirms the log's time; absent while it does not. */
  #confirmedSinceMs: number | undefined;
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(context: NodeContext, validation: Pick<PeerValidation, "handshake">) {
    this.#context = context;
    this.#validation = validation;
  }

  /** A voter answered, and its wall clock shows `wallMs`. */
  heard(from: NodeId, wallMs: number): void {
    const { members, clock } = this.#context;
    if (!members.peers.includes(from)) return;
    const receivedMs = clock.nowMs();
    this.#others.set(from, { originMs: wallMs - receivedMs, receivedMs });
  }

  /** The leader sent the log's time. */
  received(logMs: number): void {
    this.#earlierOriginMs = logMs - this.#context.clock.nowMs();
  }

  /** This node does not lead: another one decides what time it is for the log. */
  reset(): void {
    this.#originMs = undefined;
    this.#compared = false;
    this.#other = undefined;
    this.#confirmedSinceMs = undefined;
  }

  /**
   * Asks the voters whose clocks are not known: older programs send their time only in handshakes.
   * A leader calls it every second.
   */
  askOthers(): void {
    const { clock, members } = this.#context;
    if (clock.nowMs() - this.#askedMs < ASK_EVERY_MS) return;
    this.#askedMs = clock.nowMs();
    for (const peer of members.peers)
      if (!this.#counts(this.#others.get(peer))) void this.#ask(peer);
  }

  /**
   * The timestamp for records now. Once records are stamped, a majority that shows a later time
   * proves that clocks were wrong, not that nobody wrote: the records are as young as they are.
   */
  stampMs(lastMs: number): number {
    const stampMs = this.nowMs(lastMs);
    if (!this.#compared) this.#earlierOriginMs = this.#originMs;
    return stampMs;
  }

  /** The log's time now; `lastMs` is the timestamp of the log's last entry. */
  nowMs(lastMs: number): number {
    const nowMs = this.#context.clock.nowMs();
    const isRecent = this.#compared && nowMs - this.#comparedMs < COMPARE_EVERY_MS;
    const originMs = (isRecent ? this.#originMs : undefined) ?? this.#compare(lastMs);
    return Math.max(lastMs, Math.round(nowMs + originMs));
  }

  /** The log's time for computing ages; absent unless a majority has confirmed it for a while. */
  confirmedMs(lastMs: number): number | undefined {
    const originMs = this.#compare(lastMs);
    const nowMs = this.#context.clock.nowMs();
    const sinceMs = this.#confirmedSinceMs ?? Number.POSITIVE_INFINITY;
    return nowMs - sinceMs >= STEADY_MS ? Math.round(nowMs + originMs) : undefined;
  }

  /** Whether a majority has shown another time than the log's for long enough. */
  isOutdated(lastMs: number): boolean {
    this.#compare(lastMs);
    const other = this.#other;
    return (
      other !== undefined && this.#context.clock.nowMs() - other.sinceMs >= this.#wait.currentMs
    );
  }

  /** Names the wall clocks that are wrong, as far as a leader knows them. */
  get wrongClocks(): string | undefined {
    const { members, nodeId } = this.#context;
    const agreed = this.#agreed();
    const rightMs = agreed ?? this.#ownMs();
    const wrong = members.peers.filter((peer) => {
      const reading = this.#others.get(peer);
      return this.#counts(reading) && !isNear(rightMs, reading?.originMs);
    });
    if (!isNear(rightMs, this.#ownMs())) wrong.push(nodeId);
    if (wrong.length === 0) return undefined;
    const right = agreed === undefined ? nodeId : "the majority";
    return `the time at ${listed(wrong)} differs by more than a minute from that at ${right}`;
  }

  /** Starts a time period and returns its first timestamp, the majority's time. */
  startPeriod(): number {
    this.follow();
    this.#other = undefined;
    this.#wait.next();
    return Math.max(0, Math.round(this.#context.clock.nowMs() + (this.#originMs ?? 0)));
  }

  /** Takes over the majority's time. Timestamps wait where they are ahead of it. */
  follow(): void {
    this.#originMs = this.#agreed() ?? this.#other?.originMs ?? this.#originMs;
  }

  /** Compares the clocks as they are now and returns the origin of the log's time. */
  #compare(lastMs: number): number {
    const nowMs = this.#context.clock.nowMs();
    this.#comparedMs = nowMs;
    const agreed = this.#agreed();
    // An empty log has no timestamp to continue from, only this node's clock.
    const lastOriginMs = lastMs === 0 ? this.#ownMs() : lastMs - nowMs;
    let originMs = this.#originMs ?? lastOriginMs;
    if (!this.#compared) {
      originMs = Math.max(originMs, lastOriginMs);
      // Time has passed since the last entry. Anything beyond what the last leader sent is a jump.
      if (agreed !== undefined)
        originMs = Math.max(originMs, Math.min(agreed, this.#earlierOriginMs ?? agreed));
      this.#compared = agreed !== undefined;
    }
    const apartMs = Math.abs((agreed ?? 0) - Math.max(originMs, lastOriginMs));
    if (agreed === undefined) this.#other = undefined;
    else if (apartMs <= MAX_SKEW_MS) {
      this.#other = undefined;
      if (agreed === this.#ownMs()) originMs = agreed;
    } else if (!isNear(agreed, this.#other?.originMs))
      this.#other = { originMs: agreed, sinceMs: nowMs };
    if (!isNear(originMs, agreed)) this.#confirmedSinceMs = undefined;
    else this.#confirmedSinceMs ??= nowMs;
    this.#originMs = originMs;
    return originMs;
  }

  #ownMs(): number {
    const { clock } = this.#context;
    return clock.wallMs() - clock.nowMs();
  }

  /** The origin of a clock that a majority is within a minute of: this node's own, if it is one. */
  #agreed(): number | undefined {
    const { members, nodeId } = this.#context;
    const { voters } = members;
    const others = [...this.#others]
      .filter(([peer, reading]) => voters.includes(peer) && this.#counts(reading))
      .map(([, { originMs }]) => originMs);
    const clocks = [this.#ownMs(), ...others];
    // A leader that is being removed is no voter any more.
    const ofVoters = voters.includes(nodeId) ? clocks : others;
    return clocks.find((one) => {
      const near = ofVoters.filter((another) => isNear(one, another));
      return near.length >= majorityOf(voters);
    });
  }

  #counts(reading: Reading | undefined): boolean {
    if (reading === undefined) return false;
    return this.#context.clock.nowMs() - reading.receivedMs <= READING_COUNTS_MS;
  }

  async #ask(peer: NodeId): Promise<void> {
    // The time of a voter that cannot be reached stays unknown.
    const answer = await this.#context.transport
      .meet(peer, this.#validation.handshake(peer), ASK_TIMEOUT_MS)
      .catch(() => undefined);
    if (answer?.wallMs !== undefined) this.heard(peer, answer.wallMs);
  }
}

function isNear(one: number, another: number | undefined): boolean {
  return another !== undefined && Math.abs(one - another) <= MAX_SKEW_MS;
}
