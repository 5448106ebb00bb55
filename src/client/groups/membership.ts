import { LogError } from "../../common/errors.ts";
import { DEFAULT_LEASE_MS } from "../../common/limits.ts";
import { Scope, sleep, within } from "../../common/scope.ts";
import type { GroupOpened, WireGroupShare } from "../../wire/messages/log-messages.ts";
import { isTransient, Retries, SETTLED_MS } from "../connection/retries.ts";
import { LeaderLivenessCheck } from "../producer/append-stream.ts";
import { keyFilter } from "../reading/read-options.ts";
import { ActivePeriod, replaced } from "./active-period.ts";
import type { GroupOptions } from "./group-api.ts";
import { type GroupPartition, sourceIdOf } from "./group-partitions.ts";
import type { FirstOffset } from "./group-start.ts";
import { Lease } from "./lease.ts";
import { MemberStream } from "./member-stream.ts";

/** A member warns if the leader's answers have come too late for this long. */
const LATE_ANSWERS_MS = 10_000;

/** What the membership in one partition needs of the member of the whole topic. */
export interface WholeMember {
  readonly firstOffset: (signal: AbortSignal) => Promise<FirstOffset>;
  readonly share: () => WireGroupShare | undefined;
  /** Called when a period ends whose delivered records are not all committed. */
  readonly lostRecords: () => void;
}

/** The membership in one partition. It opens a new stream to the leader whenever one ends. */
export class Membership {
  readonly partition: GroupPartition;
  readonly lease: Lease;
  /** It outlives a leader, because the next one fences this member if another was active since. */
  period: ActivePeriod | undefined;
  /** The generation of the latest period. */
  generation = 0;
  committed: number | undefined;
  /**
   * The group needs no tombstone below this offset, because those were gone when it began. After a
   * seek by this member, the next message says how far they are gone.
   */
  tombstonesGoneTo: number | "sought" | undefined;
  /** True if the leader has asked this member to hand the partition over. */
  isRevoked = false;
  /** Why this member has no stream to the leader. Undefined while it has one, also as a standby. */
  lastFailure: LogError | undefined;
  readonly #options: GroupOptions<unknown>;
  readonly #whole: WholeMember;
  #epoch = 0;
  #term = 0;
  /** The offset at which the group begins if it is new. */
  #first: FirstOffset | undefined;
  /** The scope that lasts from joining the group until leaving it. */
  #joined: Scope | undefined;
  #isActivated = false;
  #activation = newActivation();
  /** Resolves when the lease is renewed, or the stream ends. */
  #news: PromiseWithResolvers<void> | undefined;

  constructor(partition: GroupPartition, options: GroupOptions<unknown>, whole: WholeMember) {
    this.partition = partition;
    this.lease = new Lease(partition.home, Number(options.leaseMs) || DEFAULT_LEASE_MS);
    this.#options = options;
    this.#whole = whole;
  }

  /** Whether this member knows that no other has the partition. Only then may a handler begin. */
  get isActive(): boolean {
    return this.#isActivated && this.lease.isHeld;
  }

  /** Whether the program has received records of this period that are not committed. */
  get hasUncommitted(): boolean {
    return (this.period?.delivered ?? 0) > (this.committed ?? 0);
  }

  /** Waits until the leader has activated this member. Joins the group if necessary. */
  stream(signal: AbortSignal): Promise<MemberStream> {
    if (this.#joined === undefined && !signal.aborted) {
      this.#joined = new Scope();
      void this.#run(this.#joined.signal);
    }
    return within(signal, this.#activation.promise);
  }

  async currentPeriod(signal: AbortSignal): Promise<ActivePeriod> {
    while (this.period === undefined) await this.stream(signal);
    return this.period;
  }

  /**
   * The caller has a record at hand, and none of the program's calls has failed. So this waits as
   * long as a queue's worker does, and outlasts an election even if calls are not retried.
   */
  async untilActive(stop: AbortSignal): Promise<void> {
    const { clock, closing, policy, scheduler } = this.partition.home;
    using scope = new Scope().follow(stop).follow(closing);
    const { signal } = scope;
    // The retries of the stream already last for a limit that the program has set.
    const isLimited = Number.isFinite(policy.maxOutageMs);
    const untilMs = policy.enabled ? Infinity : clock.nowMs() + policy.maxElapsedMs;

    while (!this.isActive) {
      try {
        if (!this.#isActivated) await this.stream(signal);
        else await this.#untilRenewed(signal);
      } catch (thrown) {
        const isOver = isLimited || signal.aborted || clock.nowMs() >= untilMs;
        if (isOver || !isTransient(LogError.from(thrown))) throw thrown;
        await sleep(scheduler, policy.maxMs, signal);
      }
    }
  }

  async #untilRenewed(signal: AbortSignal): Promise<void> {
    const { background, mistakes } = this.partition.home;
    const group = `the group ${JSON.stringify(this.partition.name)}`;
    const text = "begins no record: the leader answers after its lease has ended; raise leaseMs";
    const cancel = background.after(LATE_ANSWERS_MS, () =>
      mistakes?.report(group, text, () => text),
    );
    try {
      while (this.#isActivated && !this.lease.isHeld) {
        await within(signal, (this.#news ??= Promise.withResolvers()).promise);
      }
    } finally {
      cancel();
    }
  }

  /** Begins a new period at the offset to which this member has moved the group. */
  restartAt(offset: number): void {
    this.period?.scope.end(replaced());
    this.period = new ActivePeriod(this.generation, offset);
  }

  endPeriod(reason: LogError = replaced()): void {
    if (this.hasUncommitted) this.#whole.lostRecords();
    const { period } = this;
    this.period = undefined;
    this.isRevoked = false;
    period?.scope.end(reason);
  }

  /**
   * Leaves the group, so that the member joins again. Joining returns the position that the log
   * has, and fences the requests that are still in flight.
   */
  startOver(): void {
    this.endPeriod();
    this.leave(replaced());
  }

  /** Hands the partition over. The member joins again as a standby. */
  resign(): void {
    this.#epoch = 0;
    this.startOver();
  }

  /** Ends the stream, so that another member can take over. Waiting calls reject with `reason`. */
  leave(reason: LogError): void {
    this.#joined?.end(reason);
    this.#joined = undefined;
    this.#activation.reject(reason);
    this.#deactivate();
  }

  #deactivate(): void {
    this.#isActivated = false;
    this.#activation = newActivation();
    this.#announce();
  }

  #announce(): void {
    this.#news?.resolve();
    this.#news = undefined;
  }

  /** Opens streams until the member leaves or fails permanently. Never rejects. */
  async #run(left: AbortSignal): Promise<void> {
    const { home } = this.partition;
    const { binding, clock, closing, policy } = home;
    const retries = new Retries(home, "leader", { timeLimitMs: policy.maxElapsedMs });

    while (!left.aborted) {
      const { address } = retries;
      const startedMs = clock.nowMs();
      const serving = this.#serve(address, retries, left);
      const served = await serving.catch((thrown) => LogError.from(thrown));
      if (left.aborted) return;

      const reason = binding.failed(address, served);
      if (this.#isActivated || clock.nowMs() - startedMs > SETTLED_MS) retries.reset();
      if (this.#isActivated) this.#deactivate();

      const isReplaced = reason.code === "PRODUCER_FENCED";
      if (isReplaced) {
        this.#epoch = 0;
        // The group may have been deleted, and an old offset for "end" would repeat every record
        // since. After any other error it may not exist yet, and a new offset would skip records.
        this.#first = undefined;
        this.endPeriod();
      }
      if (reason.code === "LOG_NOT_FOUND") this.endPeriod(reason);

      if (closing.aborted) return this.leave(LogError.from(closing.reason));
      const end = retries.failed(address, reason);
      // A member that another has replaced joins again as a standby, even without retries.
      if (end !== undefined && !isReplaced) return this.leave(end);
      this.lastFailure = retries.last;
      await retries.pause(reason, left);
    }
  }

  /** Joins the group on one stream, and resolves with the reason when that stream ends. */
  async #serve(address: string, retries: Retries, left: AbortSignal): Promise<LogError> {
    const { home, name, source } = this.partition;
    const sourceId = await sourceIdOf(this.partition, left);
    this.#first ??= await this.#whole.firstOffset(left);
    const channel = await home.binding.channel(address, left);
    left.throwIfAborted();
    this.lastFailure = undefined;

    const keys = keyFilter(this.#options);
    const join = {
      group: name,
      leaseMs: this.#options.leaseMs ?? DEFAULT_LEASE_MS,
      epoch: this.#epoch,
      ...this.#first,
      sourceId,
      wholeTopic: source.binding.wholeTopic,
      filter: { key: keys?.key, keyPrefix: keys?.prefix },
      memberName: home.processName,
    };
    const stream = new MemberStream(home, address, channel, join, {
      share: this.#whole.share,
      activated: (opened) => {
        retries.accepted();
        liveness.term = opened.term;
        this.#activated(stream, opened);
      },
      renewed: (sinceMs) => {
        this.lease.renew(sinceMs);
        this.#announce();
      },
      revoked: () => {
        this.isRevoked = true;
        this.period?.stopReading();
      },
    });
    using liveness = new LeaderLivenessCheck(home, stream, this.#term);

    const leave = () => stream.leave();
    left.addEventListener("abort", leave);
    const reason = await stream.ended;
    left.removeEventListener("abort", leave);
    return reason;
  }

  #activated(stream: MemberStream, opened: GroupOpened): void {
    const { nextOffset, passedFrom, producerEpoch } = opened;
    this.#term = opened.term;
    this.#epoch = producerEpoch;
    this.committed = nextOffset;
    this.tombstonesGoneTo = opened.tombstonesGoneTo;

    this.period ??= new ActivePeriod(producerEpoch, nextOffset, passedFrom);
    this.generation = this.period.generation;
    this.#isActivated = true;
    this.#activation.resolve(stream);
  }
}

function newActivation(): PromiseWithResolvers<MemberStream> {
  const activation = Promise.withResolvers<MemberStream>();
  activation.promise.catch(() => undefined);
  return activation;
}
