import { reasonOf } from "../../common/error-reasons.ts";
import { copyError, LogError } from "../../common/errors.ts";
import { MAX_BATCH_RECORDS } from "../../common/limits.ts";
import { errorAbout } from "../../common/log-hints.ts";
import type { Cancel } from "../../common/platform.ts";
import { Sequencer } from "../../common/promises.ts";
import { Scope, within } from "../../common/scope.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
  recordLogEnd,
} from "../connection/calls.ts";
import { abandonedCallError, isFinal, Retries } from "../connection/retries.ts";
import type { AppendAck } from "../producer/append-buffer.ts";
import { conditionIn } from "../producer/conditions.ts";
import { ClusterTime, runAtIn } from "../producer/delays.ts";
import { acksFrom } from "../producer/producer.ts";
import { awaitedStarts } from "../reading/early-start.ts";
import { keyFilter } from "../reading/read-options.ts";
import { type Appendable, type Codec, encodeInputs, plainOr } from "../record.ts";
import { checkKeysOfResults } from "../topics/result-keys.ts";
import { type ActivePeriod, type Processed, replaced } from "./active-period.ts";
import { GROUP_APPEND_OPTIONS, type GroupAppendOptions, type GroupOptions } from "./group-api.ts";
import { sourceIdOf } from "./group-partitions.ts";
import type { CommitDetails, MemberStream, Results } from "./member-stream.ts";
import type { Membership } from "./membership.ts";
import type { ResultAck } from "./result-stream.ts";

const COMMIT_EVERY_MS = 1000;

/** Moves a group in one partition, by commits, appends and seeks. None overtakes another. */
export class Commits<V> {
  readonly membership: Membership;
  readonly #context: ClientContext;
  readonly #clusterTime: ClusterTime;
  readonly #options: GroupOptions<V>;
  readonly #queue = new Sequencer();
  #calls = 0;
  #abandonedCalls = 0;
  /** Set once the member has begun to leave the group. */
  #left: Promise<void> | undefined;
  #isClosed = false;
  #cancelTimer: Cancel | undefined;

  constructor(membership: Membership, options: GroupOptions<V>) {
    this.membership = membership;
    this.#context = membership.partition.home;
    this.#clusterTime = new ClusterTime(this.#context);
    this.#options = options;
  }

  /** Whether a call still waits whose caller has given up. It may make records come again. */
  get hasAbandonedCalls(): boolean {
    return this.#abandonedCalls > 0;
  }

  /** Resolves when no call is left. */
  async idle(): Promise<void> {
    while (this.#calls > 0) await this.#queue.run(() => Promise.resolve());
  }

  /** @param onlyFinished if true, the default is not all records that the program has received */
  async commit(
    upTo: Processed<V> | undefined,
    options: CallOptions,
    onlyFinished: boolean,
  ): Promise<void> {
    const { period } = this.membership;
    if (period === undefined) throw replaced();
    period.checkIsAlone("commit");
    const all = Math.min(period.received, onlyFinished ? period.finished : Infinity);
    const next = upTo === undefined ? all : period.spanOf(upTo).next;

    using scope = openScope(this.#context, options).follow(period.scope.signal);
    await this.#inOrder(scope.signal, async () => {
      period.checkNoneIsMissing(next);
      await this.#commitUpTo(period, next, scope.signal);
      period.settled(next);
    });
  }

  /** Appends for the program, which may catch the error and go on. */
  async append<W>(
    inputs: readonly Appendable<NoInfer<W>>[],
    given: GroupAppendOptions<W>,
  ): Promise<AppendAck[]> {
    const { period } = this.membership;
    try {
      period?.checkIsAlone("append");
      return await this.appendResults(inputs, given);
    } catch (thrown) {
      return noteRefusal(period, given?.commit, thrown);
    }
  }

  async appendResults<W>(
    inputs: readonly Appendable<NoInfer<W>>[],
    given: GroupAppendOptions<W>,
  ): Promise<AppendAck[]> {
    // A caller in plain JavaScript may omit the options.
    const { codec, commit: records, signal, ...options } = { ...given };
    const { binding, clock, mistakes } = this.#context;
    const { partition, period } = this.membership;
    const runAtMs = runAtIn(options, clock);
    mistakes?.checkOptions("group.append()", given, GROUP_APPEND_OPTIONS);
    const batch = encodeResults(inputs, codec ?? plainOr(this.#options.codec), records, runAtMs);
    if (batch !== undefined) checkKeysOfResults(partition.own.binding, binding, batch);
    const expect = conditionIn(options, inputs);

    if (period === undefined) throw replaced();
    const span = period.spanOf(records);
    // The program may reuse its array before the append is sent.
    const recordCount = inputs.length;
    // A signal that has already aborted must not throw here, or the loop would pass the records.
    using scope = openScope(this.#context, options);
    scope.follow(signal).follow(period.scope.signal);

    const append = async (): Promise<AppendAck[]> => {
      period.checkAppendable(span);
      if (batch === undefined) {
        await this.#commitUpTo(period, span.next, scope.signal);
        period.appended(span.next);
        return [];
      }

      const delay = { runAtMs, isRelative: options.delayMs !== undefined };
      const forTopic = partition.own.binding.meansTopic || undefined;
      const results = { batch, recordCount, expect, forTopic };
      const ack = await this.#send(period, span.next, results, delay, scope.signal);
      const { duplicate, index, offset, term } = ack;
      const first = { partition: binding.partition, offset, term, index, duplicate };
      return acksFrom(first, recordCount);
    };
    // The next call in the queue must already know of a refusal.
    return await this.#inOrder(scope.signal, () =>
      append().catch((thrown: unknown) => noteRefusal(period, records, thrown)),
    );
  }

  /**
   * Moves the group as its active member. It waits until it is that.
   * @param forgetsDeletions whether the program accepts that it misses the tombstones that are gone
   */
  async seek(next: number, stop: AbortSignal, forgetsDeletions = true): Promise<void> {
    const { membership } = this;
    using scope = new Scope().follow(stop);
    const { signal } = scope;

    await this.#inOrder(signal, async () => {
      if (this.#isClosed) throw closed();
      const period = await membership.currentPeriod(signal);
      const mayGoBack = forgetsDeletions || next < (membership.committed ?? 0);
      try {
        await this.#moveTo(next, scope.follow(period.scope.signal).signal, { mayGoBack });
      } catch (thrown) {
        if (LogError.from(thrown).outcome === "unknown" && !period.isOver) membership.startOver();
        throw thrown;
      }

      const isChecked = membership.tombstonesGoneTo !== undefined;
      if (forgetsDeletions && isChecked) membership.tombstonesGoneTo = "sought";
      membership.restartAt(next);
    });
  }

  /** Moves the group while another member is active, which then has to join again. */
  async seekForOthers(nextOffset: number, signal: AbortSignal): Promise<void> {
    const { partition } = this.membership;
    const sourceId = await sourceIdOf(partition, signal);
    const { wholeTopic } = partition.source.binding;
    const request = { group: partition.name, nextOffset, sourceId, create: true, wholeTopic };
    await callCluster(this.#context, "change", "SeekGroup", request, { signal });
  }

  /** Commits the finished records from time to time, while the member has the partition. */
  commitRegularly(): void {
    const { autoCommit } = this.#options;
    if (autoCommit === false && keyFilter(this.#options) === undefined) return;
    if (this.membership.period === undefined || this.#left !== undefined) return;

    const everyMs =
      (typeof autoCommit === "object" ? autoCommit?.everyMs : null) ?? COMMIT_EVERY_MS;
    this.#cancelTimer ??= this.#context.scheduler.after(everyMs, () => {
      void this.commitFinished().then(() => {
        this.#cancelTimer = undefined;
        if (!this.#context.closing.aborted) this.commitRegularly();
      });
    });
  }

  stopTimer(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  /** Commits as `autoCommit` says. Never rejects, because uncommitted records just come again. */
  async commitFinished(): Promise<void> {
    const { hasUncommitted, period } = this.membership;
    if (period === undefined) return;

    // The program cannot commit records of other keys itself, because it never receives them.
    const onlyLeftOut = keyFilter(this.#options) !== undefined && !hasUncommitted;
    if (this.#options.autoCommit === false && !onlyLeftOut) return;

    const { finished } = period;
    using scope = openScope(this.#context, {}).follow(period.scope.signal);
    await this.#inOrder(scope.signal, async () => {
      const failed = Math.min(period.unsettled ?? Infinity, period.refusal?.next ?? Infinity);
      if (finished < failed) await this.#commitUpTo(period, finished, scope.signal);
    }).catch(() => undefined);
  }

  /** Commits as `autoCommit` says, and leaves the group. Never rejects. */
  leave(): Promise<void> {
    this.stopTimer();
    this.#left ??= this.commitFinished().then(() => this.#leaveAfterCalls());
    return this.#left;
  }

  async close(): Promise<void> {
    await this.leave();
    await this.idle();
    this.#isClosed = true;
    this.membership.endPeriod();
  }

  #leaveAfterCalls(): Promise<void> {
    return this.#queue.run(async () => this.membership.leave(closed()));
  }

  /**
   * Runs `job` after all earlier calls. A member that has left joins again for this one job, and is
   * fenced if another member has taken over.
   *
   * If the signal aborts before the job has begun, the call fails at once. The job still runs in
   * its order, where it sends nothing and records its failure.
   */
  #inOrder<T>(signal: AbortSignal, job: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const result = this.#queue.run(() => {
        signal.removeEventListener("abort", abandon);
        return job();
      });
      this.#calls++;
      const ended = result.then(resolve, reject);
      void ended.then(() => this.#calls--);

      const abandon = (): void => {
        this.#abandonedCalls++;
        void ended.then(() => this.#abandonedCalls--);
        const error = abandonedCallError(LogError.from(signal.reason), this.membership.lastFailure);
        reject(errorAbout(this.#context.binding.name, error));
      };
      if (signal.aborted) abandon();
      else signal.addEventListener("abort", abandon);

      if (this.#left !== undefined) void this.#leaveAfterCalls();
    });
  }

  async #commitUpTo(period: ActivePeriod, next: number, signal: AbortSignal): Promise<void> {
    if (next <= (this.membership.committed ?? 0)) return;
    const hasPassed = period.passedFrom < next && next <= period.finished;
    await this.#moveTo(next, signal, { passedFrom: hasPassed ? period.passedFrom : undefined });
  }

  /** Repeats the commit until a leader confirms it, because a leader can fail before it answers. */
  async #moveTo(next: number, signal: AbortSignal, how: CommitDetails): Promise<void> {
    const { membership } = this;
    let maybeMoved = false;
    try {
      await this.#untilAnswered(signal, async (stream) => {
        try {
          await within(signal, stream.commit(next, how));
        } catch (thrown) {
          const error = LogError.from(thrown);
          maybeMoved ||= (signal.aborted || !isFinal(error)) && error.code !== "PRODUCER_FENCED";
          throw error;
        }
        membership.committed = Math.max(next, how.mayGoBack ? 0 : (membership.committed ?? 0));
      });
    } catch (thrown) {
      const error = LogError.from(thrown);
      const hint = error.hint ?? "the group may have moved: `balsa group list` shows where it is";
      const reported = maybeMoved ? copyError(error, { outcome: "unknown", hint }) : error;
      throw errorAbout(this.#context.binding.name, reported);
    }
  }

  /** Repeats the append until it is answered. The leader recognizes a duplicate by its position. */
  async #send(
    period: ActivePeriod,
    next: number,
    given: Results,
    { isRelative, runAtMs }: { readonly runAtMs: number | undefined; readonly isRelative: boolean },
    signal: AbortSignal,
  ): Promise<ResultAck> {
    const { membership } = this;
    let maybeWritten = false;
    try {
      const starts = awaitedStarts(this.#context);
      if (starts !== undefined) await within(signal, starts);

      const time = this.#clusterTime;
      const isWanted = (): boolean => !signal.aborted;
      if (runAtMs !== undefined && time.isMissingFor(runAtMs)) {
        await within(signal, time.fetch(isWanted));
      }
      const isCorrected = isRelative && runAtMs !== undefined;
      const batch = isCorrected ? time.corrected(given.batch, runAtMs) : given.batch;

      return await this.#untilAnswered(signal, async (stream) => {
        try {
          const ack = await stream.append({ ...given, batch }, next, signal);
          period.appended(next);
          membership.committed = Math.max(next, membership.committed ?? 0);
          recordLogEnd(this.#context, ack.offset + given.recordCount);
          return ack;
        } catch (thrown) {
          maybeWritten ||= LogError.from(thrown).outcome === "unknown";
          throw thrown;
        }
      });
    } catch (thrown) {
      const error = LogError.from(thrown);
      if (signal.aborted || !isFinal(error)) period.givenUp ??= next;
      const outcome = maybeWritten ? "unknown" : error.outcome;
      throw errorAbout(this.#context.binding.name, copyError(error, { outcome }));
    }
  }

  /** Repeats a request on the member's stream. It picks no node, because the membership does. */
  async #untilAnswered<T>(
    signal: AbortSignal,
    request: (stream: MemberStream) => Promise<T>,
  ): Promise<T> {
    const { membership } = this;
    const retries = new Retries(this.#context, "leader");
    for (;;) {
      const stream = await membership.stream(signal).catch((thrown: unknown) => {
        throw abandonedCallError(LogError.from(thrown), membership.lastFailure ?? retries.last);
      });
      signal.throwIfAborted();

      try {
        return await request(stream);
      } catch (thrown) {
        await retries.after(undefined, thrown, signal);
      }
    }
  }
}

/** Encodes the inputs as the payload of one entry. Returns undefined if there are no inputs. */
function encodeResults<W>(
  inputs: readonly Appendable<W>[],
  codec: Codec<W>,
  records: Processed,
  runAtMs: number | undefined,
): Uint8Array | undefined {
  if (Array.isArray(inputs) && inputs.length === 0) return undefined;
  try {
    return encodeInputs(inputs, codec, runAtMs);
  } catch (thrown) {
    const error = LogError.from(thrown);
    const isTooMuch = reasonOf(thrown) === "batchTooLarge" || inputs?.length > MAX_BATCH_RECORDS;
    if (!isTooMuch || !Array.isArray(records) || records.length < 2) throw thrown;

    throw copyError(error, {
      message: `the results of ${records.length} records: ${error.message}`,
      hint:
        "nothing was written or committed; they must fit into one entry: " +
        `take fewer records with batches({ maxRecords: ${Math.ceil(records.length / 10)} })`,
    });
  }
}

function noteRefusal(period: ActivePeriod | undefined, records: unknown, thrown: unknown): never {
  const error = LogError.from(thrown);
  if (isFinal(error)) period?.refused(records, error);
  throw thrown;
}

export function closed(): LogError {
  return new LogError("CLOSED", "the group is closed");
}
