import type { NodeId } from "../../common/brand.ts";
import { DoublingDelay } from "../../common/doubling-delay.ts";
import { majorityOf } from "../../common/membership.ts";
import { joinNames } from "../../common/text/event-text.ts";
import type { SegmentStatus } from "../../storage/types.ts";
import type { LogContext } from "../log-context.ts";
import type { PeerValidation } from "../peers/peer-validation.ts";

/** If two clocks differ by more than this, at least one of them is wrong. */
export const MAX_SKEW_MS = 60_000;
/** How long a clock reading from another node stays valid. */
const READING_COUNTS_MS = 60_000;
/** For how long a majority must confirm the log's time before segments expire by age. */
const STEADY_MS = 10_000;
/** The shortest interval at which a leader compares the clocks while it stamps records. */
const COMPARE_EVERY_MS = 100;
/**
 * How long a majority must show a different time before the log follows it. The wait doubles with
 * each new time period, so that clocks which jump back and forth cause few periods.
 */
const FIRST_WAIT_MS = 10_000;
const MAX_WAIT_MS = 3_600_000;
/** The wait is reset once no majority has shown a different time for this long. */
const CALM_MS = 600_000;
/** How often the leader asks voters that do not send their time, and how long it waits for each. */
const ASK_EVERY_MS = 10_000;
const ASK_TIMEOUT_MS = 1000;
/** A longer gap after the last entry shows a wrong clock. Two years leave room for a yearly job. */
const MAX_DOWNTIME_MS = 2 * 365 * 86_400_000;

/**
 * A reading of another voter's wall clock. The origin of a clock is the time that it shows when
 * this node's monotonic clock shows 0.
 */
interface Reading {
  readonly originMs: number;
  readonly receivedMs: number;
}

/** The time before this run, which has no entries and which only this run's clock has seen. */
export interface Downtime {
  /** The log time at which it began. */
  readonly fromMs: number;
  readonly lengthMs: number;
}

/**
 * Provides the time with which a leader stamps records. That is this node's wall clock while a
 * majority of the voters is within a minute of it. Otherwise the log time advances by the monotonic
 * clock, whatever any wall clock says. When a majority agrees on a different time for long enough,
 * the log follows that time in a new time period (docs/internals/log-maintenance.md). A new leader
 * does so at once if the gap after the last entry is a jump, which must not count as age.
 *
 * A short-lived node has no other clocks to compare, and may not live long enough to wait. It
 * follows its clock at its start, but a short run leaves it to the next one to count the downtime
 * as age.
 */
export class LogTime {
  readonly #context: LogContext;
  readonly #validation: Pick<PeerValidation, "handshake">;
  readonly #files: () => readonly Pick<SegmentStatus, "lastTimestamp">[];
  readonly #others = new Map<NodeId, Reading>();
  /** The log time when the monotonic clock shows 0. Undefined until it is first needed. */
  #originMs: number | undefined;
  /**
   * True if the log time was compared with the other clocks since this node was last a follower.
   */
  #compared = false;
  #comparedMs = Number.NEGATIVE_INFINITY;
  /**
   * The origin that the previous leader sent, or the origin with which this node stamped records
   * before it could compare the clocks.
   */
  #earlierOriginMs: number | undefined;
  /**
   * The last origin that this node knew in any role, and the log time to which it last saw that
   * origin jump, or 0.
   */
  #seen: { readonly originMs: number; readonly jumpedToMs: number } | undefined;
  /** The origin that a majority shows, and since when, if it differs from the log's origin. */
  #other: { readonly originMs: number; readonly sinceMs: number } | undefined;
  readonly #wait = new DoublingDelay(FIRST_WAIT_MS, MAX_WAIT_MS);
  /** The last time at which a majority showed a different time. */
  #disputedMs = Number.NEGATIVE_INFINITY;
  /** Whether the last period that this node started has moved the log time forward. */
  #wentForward = false;
  /** The time since which a majority has confirmed the log time. Undefined while it does not. */
  #confirmedSinceMs: number | undefined;
  #askedMs = Number.NEGATIVE_INFINITY;
  /** Why the clocks differed from the log's time at the first comparison, until it follows them. */
  #apartBy: "downtime" | "jump" | undefined;
  #downtime: Downtime | undefined;

  /** @param files returns all segments and compacted files of the log */
  constructor(
    context: LogContext,
    validation: Pick<PeerValidation, "handshake">,
    files: () => readonly Pick<SegmentStatus, "lastTimestamp">[] = () => [],
  ) {
    this.#files = files;
    this.#context = context;
    this.#validation = validation;
  }

  /** Records that a voter's wall clock shows `wallMs`. */
  heard(from: NodeId, wallMs: number): void {
    const { members, clock } = this.#context;
    if (!members.peers.includes(from)) return;
    const receivedMs = clock.nowMs();
    this.#others.set(from, { originMs: wallMs - receivedMs, receivedMs });
  }

  /** Records the log time that the leader has sent. */
  received(logMs: number): void {
    this.#earlierOriginMs = logMs - this.#context.clock.nowMs();
    this.#see(this.#earlierOriginMs);
  }

  /**
   * The current time on the clock with which the leader timestamps records, as derived from the
   * last message that this node got from a leader.
   */
  get followedMs(): number | undefined {
    const originMs = this.#earlierOriginMs;
    if (originMs === undefined) return undefined;
    return Math.max(0, Math.round(this.#context.clock.nowMs() + originMs));
  }

  /** Forgets the log time when this node is not the leader, because only the leader decides it. */
  reset(): void {
    this.#originMs = undefined;
    this.#compared = false;
    this.#apartBy = undefined;
    this.#other = undefined;
    this.#confirmedSinceMs = undefined;
  }

  /**
   * Requests the time from the voters whose clocks are not known. A leader calls this at each
   * periodic check.
   */
  askOthers(): void {
    const { clock, members } = this.#context;
    if (clock.nowMs() - this.#askedMs < ASK_EVERY_MS) return;
    this.#askedMs = clock.nowMs();
    for (const peer of members.peers) {
      if (!this.#counts(this.#others.get(peer))) void this.#ask(peer);
    }
  }

  /**
   * Returns the timestamp for new records. If a majority shows a later time after records were
   * stamped, that counts as a jump of the clocks and not as idle time, so the records do not age.
   */
  stampMs(lastMs: number): number {
    const stampMs = this.nowMs(lastMs);
    if (!this.#compared) this.#earlierOriginMs = this.#originMs;
    return stampMs;
  }

  /** Returns the current log time. `lastMs` is the timestamp of the log's last entry. */
  nowMs(lastMs: number): number {
    const nowMs = this.#context.clock.nowMs();
    const isRecent = this.#compared && nowMs - this.#comparedMs < COMPARE_EVERY_MS;
    const originMs = (isRecent ? this.#originMs : undefined) ?? this.#compare(lastMs);
    return Math.max(lastMs, Math.round(nowMs + originMs));
  }

  /**
   * Returns the log time for computing ages, or undefined if a majority has not confirmed it for
   * long enough.
   */
  confirmedMs(lastMs: number): number | undefined {
    const originMs = this.#compare(lastMs);
    const nowMs = this.#context.clock.nowMs();
    const sinceMs = this.#confirmedSinceMs ?? Number.POSITIVE_INFINITY;
    return nowMs - sinceMs >= STEADY_MS ? Math.round(nowMs + originMs) : undefined;
  }

  /**
   * Returns the log time for retention. A short-lived node does not wait, but leaves out its
   * downtime.
   */
  retentionMs(lastMs: number): number | undefined {
    if (this.#context.isShortLived !== true) return this.confirmedMs(lastMs);
    const originMs = this.#compare(lastMs);
    const isKnown = this.#confirmedSinceMs !== undefined || this.isBeforeDowntime;
    return isKnown ? Math.round(this.#context.clock.nowMs() + originMs) : undefined;
  }

  /** The downtime that a short-lived node has skipped. */
  get downtime(): Downtime | undefined {
    return this.#downtime;
  }

  /**
   * Returns the downtime until a short-lived node has run as long as any node needs to trust its
   * clock.
   */
  unconfirmedDowntime(lastMs: number): Downtime | undefined {
    return this.#downtime && this.confirmedMs(lastMs) === undefined ? this.#downtime : undefined;
  }

  /**
   * Whether the log time of a short-lived node still continues from where its previous run ended.
   */
  get isBeforeDowntime(): boolean {
    return this.#apartBy === "downtime";
  }

  /** Moves the log time of a short-lived node forward to its clock, unless it is there already. */
  skipDowntime(): void {
    if (this.isBeforeDowntime) this.follow();
  }

  /**
   * Whether, at the last comparison, the wall clocks of a majority disagreed with the clock that
   * timestamps records.
   */
  get isDisputed(): boolean {
    return this.#other !== undefined;
  }

  /** Whether a majority has disagreed with the log time for long enough to start a new period. */
  isOutdated(lastMs: number): boolean {
    this.#compare(lastMs);
    if (this.#apartBy !== undefined) return this.#apartBy === "jump";
    const other = this.#other;
    return (
      other !== undefined && this.#context.clock.nowMs() - other.sinceMs >= this.#wait.currentMs
    );
  }

  /** A message that names the nodes whose wall clocks are wrong, as far as the leader knows. */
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
    return `the time at ${joinNames(wrong)} differs by more than a minute from that at ${right}`;
  }

  /** Starts a time period and returns its first timestamp, the majority's time. */
  startPeriod(): number {
    const beforeMs = this.#originMs ?? 0;
    this.#adoptAgreed();
    this.#wentForward = (this.#originMs ?? 0) > beforeMs;
    // All ages begin again after a jump backward. The downtime would move them into the future.
    if (!this.#wentForward) this.#downtime = undefined;
    this.#other = undefined;
    this.#wait.next();
    return Math.max(0, Math.round(this.#context.clock.nowMs() + (this.#originMs ?? 0)));
  }

  /**
   * Adopts the majority's time without a new period. If the last timestamp is later, timestamps
   * stand still until the time catches up. What a short-lived node skips at its start is its
   * downtime.
   */
  follow(): void {
    const beforeMs = this.#apartBy && this.#originMs;
    this.#adoptAgreed();
    if (beforeMs === undefined) return;

    const skippedMs = Math.max(0, (this.#originMs ?? 0) - beforeMs);
    this.#downtime = {
      fromMs: Math.ceil(this.#context.clock.nowMs() + beforeMs),
      lengthMs: Math.round(skippedMs) + (this.#downtime?.lengthMs ?? 0),
    };
  }

  #adoptAgreed(): void {
    this.#originMs = this.#agreed() ?? this.#other?.originMs ?? this.#originMs;
    this.#apartBy = undefined;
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
      if (agreed !== undefined) originMs = this.#crossGap(lastMs, originMs, agreed);
      this.#compared = agreed !== undefined;
    }

    const apartMs = Math.abs((agreed ?? 0) - Math.max(originMs, lastOriginMs));
    if (agreed === undefined) this.#other = undefined;
    else if (apartMs <= MAX_SKEW_MS) {
      this.#other = undefined;
      if (agreed === this.#ownMs()) originMs = agreed;
    } else if (!isNear(agreed, this.#other?.originMs)) {
      this.#other = { originMs: agreed, sinceMs: nowMs };
      // The clocks of a machine that sleeps jump forward again and again, and are right each time.
      const isForwardAgain = this.#wentForward && agreed > originMs;
      if (isForwardAgain || nowMs - this.#disputedMs >= CALM_MS) this.#wait.reset();
    }

    if (this.#other === undefined) this.#apartBy = undefined;
    else this.#disputedMs = nowMs;
    if (!isNear(originMs, agreed)) this.#confirmedSinceMs = undefined;
    else this.#confirmedSinceMs ??= nowMs;
    this.#originMs = originMs;
    if (this.#compared) this.#see(originMs);
    return originMs;
  }

  #see(originMs: number): void {
    const seen = this.#seen ?? { originMs, jumpedToMs: 0 };
    const logMs = this.#context.clock.nowMs() + originMs;
    this.#seen = {
      originMs,
      jumpedToMs: isNear(originMs, seen.originMs) ? seen.jumpedToMs : logMs,
    };
  }

  /** Whether a leader's time has run from `lastMs` to `wallMs`, and this node saw no jump in it. */
  #wasIdle(lastMs: number, wallMs: number): boolean {
    const seen = this.#seen;
    if (seen === undefined || seen.jumpedToMs > lastMs + MAX_SKEW_MS) return false;
    return isNear(wallMs, this.#context.clock.nowMs() + seen.originMs);
  }

  /**
   * Returns the origin with which a new leader begins. Time has passed since the last entry, so the
   * log time moves forward, unless that gap is a jump or the downtime of a short-lived node.
   */
  #crossGap(lastMs: number, originMs: number, agreed: number): number {
    const { clock, isShortLived } = this.#context;
    // A time beyond the one that the previous leader sent needs a period, after the usual wait.
    const laterMs = Math.max(originMs, Math.min(agreed, this.#earlierOriginMs ?? agreed));
    // A short-lived node cannot wait to see whether a clock that was set back stays so.
    const targetMs = isShortLived === true ? agreed : laterMs;
    if (lastMs === 0 || isNear(targetMs, originMs)) return laterMs;

    if (this.#isJump(lastMs, clock.nowMs() + targetMs)) this.#apartBy = "jump";
    else if (isShortLived === true) this.#apartBy = "downtime";
    else return laterMs;
    return originMs;
  }

  /**
   * Whether a clock has jumped since the last entry. It has if it shows an earlier time, or one
   * years later. It also has if it is back at a time that the log had before, because the previous
   * run was then behind, unless the log was only idle while that time came again.
   */
  #isJump(lastMs: number, wallMs: number): boolean {
    if (wallMs < lastMs || wallMs - lastMs > MAX_DOWNTIME_MS) return true;
    if (this.#wasIdle(lastMs, wallMs)) return false;

    const isPassedAgain = (ms: number): boolean => lastMs < ms && ms <= wallMs + MAX_SKEW_MS;
    return this.#files().some((file) => isPassedAgain(file.lastTimestamp));
  }

  #ownMs(): number {
    const { clock } = this.#context;
    return clock.wallMs() - clock.nowMs();
  }

  /**
   * Returns the origin of a clock that is within a minute of a majority of the voters. This node's
   * own clock is preferred.
   */
  #agreed(): number | undefined {
    const { members, nodeId } = this.#context;
    const { voters } = members;
    const others = [...this.#others]
      .filter(([peer, reading]) => voters.includes(peer) && this.#counts(reading))
      .map(([, { originMs }]) => originMs);
    const clocks = [this.#ownMs(), ...others];
    // A leader that is being removed is not a voter, so its own clock does not count.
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
