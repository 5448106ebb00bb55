import { reasonOf } from "../../common/error-reasons.ts";
import { copyError, invalid, LogError } from "../../common/errors.ts";
import { MAX_BATCH_RECORDS } from "../../common/limits.ts";
import { errorAbout } from "../../common/log-hints.ts";
import type { Cancel } from "../../common/platform.ts";
import { Sequencer } from "../../common/promises.ts";
import { Scope, sleep, within } from "../../common/scope.ts";
import type { GroupOpened, WireGroupShare } from "../../wire/messages/log-messages.ts";
import type { AppendAck } from "../producer/append-buffer.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
  recordLogEnd,
} from "../connection/calls.ts";
import { acksFrom } from "../producer/producer.ts";
import { conditionIn } from "../producer/conditions.ts";
import { ClusterTime, runAtIn } from "../producer/delays.ts";
import {
  GROUP_APPEND_OPTIONS,
  type GroupAppendOptions,
  type GroupOptions,
  type GroupWorkOptions,
} from "./group-api.ts";
import { GroupMember, sourceIdOf } from "./group-member.ts";
import type { GroupPartition } from "./group-partitions.ts";
import type { GroupRun } from "./group-run.ts";
import type { FirstOffset } from "./group-start.ts";
import {
  appended,
  checkAppendable,
  checkNoneIsMissing,
  deliver,
  finishedIn,
  type Processed,
  received,
  refused,
  replaced,
  settled,
  type Span,
  spanOf,
  type ActivePeriod,
  unsettled,
} from "./active-period.ts";
import { GroupWork, type ItemsOf, type TurnReader, type WorkingMember } from "./group-work.ts";
import { MissedDeletions } from "./missed-deletions.ts";
import type { MemberStream, Results } from "./member-stream.ts";
import type { ResultAck } from "./result-stream.ts";
import { seekCommand } from "./seek-command.ts";
import { Takeovers } from "./takeovers.ts";
import { type Appendable, type Codec, encodeInputs, type LogRecord, plainOr } from "../record.ts";
import { awaitedStarts } from "../reading/early-start.ts";
import { startOffset } from "../reading/positions.ts";
import { TailIterator } from "../reading/tail.ts";
import { keyFilter } from "../reading/read-options.ts";
import { abandonedCallError, isFinal, isTransient, Retries } from "../connection/retries.ts";
import { checkKeysOfResults } from "../topics/result-keys.ts";

const COMMIT_EVERY_MS = 1000;

/** What the member in one partition needs of the member of the whole topic. */
export interface WholeMember {
  /** Aborts when the program wants no more records. */
  readonly reading: AbortSignal;
  readonly firstOffset: (signal: AbortSignal) => Promise<FirstOffset>;
  readonly share: () => WireGroupShare | undefined;
  /** Called when a turn ends whose delivered records are not all committed. */
  readonly lostRecords: () => void;
  /** Whether that has happened in any partition since the latest delivery. */
  readonly hasLostRecords: () => boolean;
  /** Called before the program gets records. It may call `repeatUncommitted`. */
  readonly beforeDelivery: () => void;
}

/** A member of a consumer group in one partition. */
export class LogGroup<V> {
  readonly #place: GroupPartition;
  readonly #context: ClientContext;
  readonly #clusterTime: ClusterTime;
  /** The log that the group reads, which may be the group's own log. */
  readonly #source: ClientContext;
  readonly #name: string;
  readonly #options: GroupOptions<V>;
  /** True if the loop receives only the records of some keys. */
  readonly #selectsKeys: boolean;
  readonly #whole: WholeMember;
  readonly #member: GroupMember;
  readonly #deletions: MissedDeletions;
  /** Runs commits and appends one at a time, because none may overtake another. */
  readonly #commits = new Sequencer();
  /**
   * The current turn. It outlives a leader, because the next leader fences this member if another
   * member was active meanwhile.
   */
  #turn: ActivePeriod<V> | undefined;
  /** The number of calls in `#commits`. */
  #calls = 0;
  /**
   * The number of calls in `#commits` whose callers have given up. The loop waits for them, because
   * an append among them makes it deliver records again.
   */
  #abandonedCalls = 0;
  #generation = 0;
  #committed: number | undefined;
  #skipped = 0;
  /** The latest loop or call of `work`. */
  #run: GroupRun | undefined;
  /** True if the leader has asked this member to hand the partition over. */
  #isRevoked = false;
  /** Set once the member has begun to leave the group. */
  #left: Promise<void> | undefined;
  #isClosed = false;
  #cancelCommit: Cancel | undefined;

  constructor(partition: GroupPartition, options: GroupOptions<V>, whole: WholeMember) {
    const { home, name, source } = partition;
    this.#place = partition;
    this.#context = home;
    this.#clusterTime = new ClusterTime(home);
    this.#source = source;
    this.#name = name;
    this.#options = options;
    this.#selectsKeys = keyFilter(options) !== undefined;
    this.#whole = whole;
    this.#deletions = new MissedDeletions(partition);

    this.#member = new GroupMember(home, {
      name,
      source,
      firstOffset: whole.firstOffset,
      keys: keyFilter(options),
      leaseMs: options.leaseMs,
      share: whole.share,
      activated: (opened) => this.#activated(opened),
      revoked: () => this.#revoked(),
      lostTurn: (deleted) => this.#loseTurn(deleted),
    });
  }

  get partition(): number {
    return this.#source.binding.partition;
  }

  get skipped(): number {
    return this.#skipped;
  }

  get committed(): number | undefined {
    return this.#committed;
  }

  get generation(): number {
    return this.#generation;
  }

  get lag(): number {
    return Math.max(0, this.#source.seenEnd - (this.#committed ?? 0));
  }

  get hasTurn(): boolean {
    return this.#turn !== undefined;
  }

  /** Whether a commit of all received records would move the group. */
  get hasUncommitted(): boolean {
    const turn = this.#turn;
    return turn !== undefined && received(turn) > Math.max(turn.began, this.#committed ?? 0);
  }

  get hasLeft(): boolean {
    return this.#left !== undefined;
  }

  /** Works until the run ends, and then lets a standby take over. A later call joins again. */
  async work<Item extends Processed<V>>(
    run: GroupRun,
    handler: (item: Item) => unknown,
    itemsOf: ItemsOf<V, Item>,
    options: GroupWorkOptions,
  ): Promise<void> {
    const member: WorkingMember<V, Item> = {
      name: this.#name,
      hasSource: this.#source.binding.name !== this.#context.binding.name,
      takeovers: new Takeovers(this.partition, options, run.places),
      readTurn: (reader) => this.#readTurn(run, reader),
      generation: () => this.#turn?.generation,
      isRevoked: () => this.#isRevoked,
      hasLostRecords: this.#whole.hasLostRecords,
      beforeDelivery: this.#whole.beforeDelivery,
      rejoined: (turn) => (this.#member.isActive ? undefined : this.#rejoined(turn)),
      askLogAgain: () => this.#askLogAgain(),
      continueAt: (turn, position) => this.#continueAt(turn, position, run.signal),
      append: (results, commit) => this.#appendResults(results, { commit }),
      finish: () => this.#finish(),
      resign: () => this.#resign(),
    };
    await new GroupWork(this.#context, run, member, handler).run(itemsOf);

    await this.#commitsEnded();
    this.#cancelCommit?.();
    this.#cancelCommit = undefined;
    this.#askLogAgain();
  }

  /** Offers items to a loop of the program until the run ends. */
  async loop<Item extends Processed>(
    run: GroupRun,
    itemsOf: ItemsOf<V, Item>,
    take: (item: Item) => Promise<boolean>,
  ): Promise<void> {
    const { places, signal } = run;
    const open = ({ tail }: ActivePeriod<V>) => itemsOf(tail, signal);

    while (!signal.aborted) {
      await this.#readTurn(run, { needsPlace: true, open, take });
      if (!this.#isRevoked || signal.aborted) continue;

      await within(signal, this.#finish()).catch(() => undefined);
      // The body of the loop may be about to commit records of this partition.
      await places.acquire();
      if (!signal.aborted && this.#isRevoked) this.#resign();
      places.release();
    }
  }

  async #readTurn<Item extends Processed>(
    run: GroupRun,
    reader: TurnReader<V, Item>,
  ): Promise<void> {
    const { signal } = run;
    this.#run = run;

    try {
      const turn = (await this.#unfinishedTurn(signal)) ?? (await this.#nextTurn(signal));
      if (this.#isRevoked) return;

      for await (const item of (await reader.open(turn)) ?? []) {
        // Most items need no waiting, which would slow down a loop over single records.
        const isReady = this.#member.isActive && (!reader.needsPlace || run.places.tryAcquire());
        if (!isReady && !(await this.#ready(turn, reader.needsPlace ? run : undefined))) break;

        const isWanted = this.#mayDeliver(turn, signal, reader.needsPlace);
        const next = isWanted ? deliver(turn, item) : 0;
        const isFinished = isWanted && (await reader.take(item, turn));
        if (reader.needsPlace) run.places.release();
        if (!isFinished) break;

        if (this.#abandonedCalls > 0) await within(signal, this.#commitsEnded());
        if (unsettled(turn) !== undefined) break;
        if (turn.refused !== undefined) throw turn.refused.error;
        turn.finished = next;
      }
    } catch (thrown) {
      if (!signal.aborted) throw thrown;
    }
  }

  /**
   * Waits until the member is active, and has a place in `run`. It holds no place during an outage.
   * Returns false, and has no place, if the turn has ended.
   */
  async #ready(turn: ActivePeriod<V>, run: GroupRun | undefined): Promise<boolean> {
    for (;;) {
      if (!this.#member.isActive) await this.#rejoined(turn);
      if (turn !== this.#turn) return false;
      await run?.places.acquire();
      if (this.#member.isActive) return true;
      run?.places.release();
    }
  }

  #mayDeliver(turn: ActivePeriod<V>, stop: AbortSignal, isForProgram: boolean): boolean {
    if (turn !== this.#turn || stop.aborted || this.#isRevoked) return false;
    if (unsettled(turn) !== undefined) return false;
    if (isForProgram) this.#whole.beforeDelivery();
    return turn.mustRepeat !== true;
  }

  /**
   * Delivers the uncommitted records again, if the program commits by itself. It may have dropped
   * them together with those of a partition that it has lost.
   */
  repeatUncommitted(): void {
    const turn = this.#turn;
    if (turn === undefined || turn.delivered <= (this.#committed ?? 0)) return;
    if (this.#options.autoCommit !== false || (turn.pool?.concurrency ?? 1) > 1) return;
    turn.mustRepeat = true;
    void turn.tail.close();
  }

  /**
   * Restarts at the log's position if the program does not repeat an append that has failed. The
   * partition would not notice that while it has no further record.
   */
  recoverAfterBody(): void {
    const turn = this.#turn;
    void this.#run?.places.run(async () => {
      if (turn === this.#turn && turn && unsettled(turn) !== undefined) this.#askLogAgain();
    });
  }

  /**
   * Waits until the member is active again, or the turn has ended. Without a stream to the leader,
   * the member cannot renew its lease, so another one may be handling the same records.
   *
   * The loop has a record at hand and none of the program's calls has failed. So it waits as long
   * as a queue's worker does, and outlasts an election even if calls are not retried.
   */
  async #rejoined(turn: ActivePeriod<V>): Promise<void> {
    using scope = new Scope().follow(this.#run?.signal).follow(turn.scope.signal);
    const { clock, closing, policy, scheduler } = this.#context;
    const { signal } = scope.follow(closing);
    // The member's own retries already last for a limit that the program has set.
    const isLimited = Number.isFinite(policy.maxOutageMs);
    const untilMs = policy.enabled ? Infinity : clock.nowMs() + policy.maxElapsedMs;

    for (;;) {
      try {
        await this.#member.active(signal);
        return;
      } catch (thrown) {
        if (turn !== this.#turn) return;
        const isOver = isLimited || signal.aborted || clock.nowMs() >= untilMs;
        if (isOver || !isTransient(LogError.from(thrown))) throw thrown;
      }
      await sleep(scheduler, policy.maxMs, signal).catch(() => undefined);
    }
  }

  /**
   * Returns the turn to continue, if any. If an earlier loop ended in the middle of a record, for
   * example with an exception, the turn is rewound to deliver that record again.
   */
  async #unfinishedTurn(signal: AbortSignal): Promise<ActivePeriod<V> | undefined> {
    // Wait for pending appends, whose records must not be delivered again in another array.
    if (this.#turn !== undefined) await within(signal, this.#commitsEnded());
    // The body of the loop may run for another partition, and append meanwhile.
    while (this.#turn?.mustRepeat === true && this.#calls > 0) {
      await within(signal, this.#commitsEnded());
    }
    if (this.#turn !== undefined && unsettled(this.#turn) !== undefined) this.#askLogAgain();
    if (this.#turn === undefined) return undefined;
    const { generation, mustRepeat = false, refused: refusal, tail } = this.#turn;
    const done = Math.max(mustRepeat ? 0 : finishedIn(this.#turn), this.#committed ?? 0);
    if ((tail.position ?? 0) > done || refusal !== undefined || mustRepeat) {
      this.#beginTurn(generation, done, this.#turn);
    }
    return this.#turn;
  }

  /**
   * Leaves the group, so that the member joins again. Joining returns the position that the log
   * has, and fences the requests that are still in flight.
   */
  #askLogAgain(): void {
    this.#loseTurn();
    this.#member.leave(replaced());
  }

  /** Stops reading. The loop or `work` then finishes its records, and resigns. */
  #revoked(): void {
    this.#isRevoked = true;
    void this.#turn?.tail.close();
  }

  #resign(): void {
    this.#loseTurn();
    this.#member.resign(replaced());
  }

  #loseTurn(reason?: LogError): void {
    if ((this.#turn?.delivered ?? 0) > (this.#committed ?? 0)) this.#whole.lostRecords();
    this.#isRevoked = false;
    this.#endTurn(reason);
  }

  async #finish(): Promise<void> {
    await this.#commitFinished();
    await this.#commitsEnded();
  }

  async commit(upTo: Processed<V> | undefined, options: CallOptions): Promise<void> {
    const turn = this.#turn;
    if (turn === undefined) throw replaced();
    checkIsAlone(turn, "commit");
    const next = upTo === undefined ? received(turn) : spanOf(upTo, turn).next;
    using scope = openScope(this.#context, options).follow(turn.scope.signal);
    await this.#inOrder(scope.signal, async () => {
      checkNoneIsMissing(turn, next);
      await this.#commitUpTo(next, scope.signal);
      settled(turn, next);
    });
  }

  async append<W = V | string | Uint8Array>(
    inputs: readonly Appendable<NoInfer<W>>[],
    given: GroupAppendOptions<W>,
  ): Promise<AppendAck[]> {
    const turn = this.#turn;
    try {
      checkIsAlone(turn, "append");
      return await this.#appendResults(inputs, given);
    } catch (thrown) {
      return noteRefusal(turn, given?.commit, thrown);
    }
  }

  async #appendResults<W>(
    inputs: readonly Appendable<NoInfer<W>>[],
    given: GroupAppendOptions<W>,
  ): Promise<AppendAck[]> {
    // A caller in plain JavaScript may omit the options.
    const { codec, commit: records, ...options } = { ...given };
    const { binding, clock, mistakes } = this.#context;
    const runAtMs = runAtIn(options, clock);
    mistakes?.checkOptions("group.append()", given, GROUP_APPEND_OPTIONS);
    const batch = encodeResults(inputs, codec ?? plainOr(this.#options.codec), records, runAtMs);
    if (batch !== undefined) checkKeysOfResults(this.#place.own.binding, binding, batch);
    const expect = conditionIn(options, inputs);

    const turn = this.#turn;
    if (turn === undefined) throw replaced();
    const span = spanOf(records, turn);
    // The program may reuse its array before the append is sent.
    const { length } = inputs;

    // A signal that has already aborted must not throw here, or the loop would pass the records.
    const { signal, ...others } = options;
    using scope = openScope(this.#context, others);
    scope.follow(signal).follow(turn.scope.signal);

    if (batch === undefined) {
      await this.#inOrder(scope.signal, async () => {
        checkAppendable(turn, span);
        await this.#commitUpTo(span.next, scope.signal);
        appended(turn, span.next);
      });
      return [];
    }

    const results = { batch, recordCount: length, expect };
    const delay = { runAtMs, isRelative: options.delayMs !== undefined };
    // The next commit in the queue must already know of a refusal.
    const append = () =>
      this.#append(turn, span, results, delay, scope.signal).catch((thrown: unknown) =>
        noteRefusal(turn, records, thrown),
      );
    const { duplicate, index, offset, term } = await this.#inOrder(scope.signal, append);
    return acksFrom({ partition: binding.partition, offset, term, index, duplicate }, length);
  }

  /** Moves the group as its active member. It waits until it is that. */
  async seek(next: number, signal: AbortSignal): Promise<void> {
    await this.#jump(next, signal, true);
  }

  /** Moves the group while another member is active, which then has to join again. */
  async seekForOthers(nextOffset: number, signal: AbortSignal): Promise<void> {
    const sourceId = await sourceIdOf(this.#context, this.#source, signal);
    const { wholeTopic } = this.#source.binding;
    const request = { group: this.#name, nextOffset, sourceId, create: true, wholeTopic };
    await callCluster(this.#context, "change", "SeekGroup", request, { signal });
  }

  /** Moves the group to the position that the program has stored. */
  async #continueAt(
    turn: ActivePeriod<V>,
    position: number | "start",
    stop: AbortSignal,
  ): Promise<void> {
    if (position === turn.finished) return;
    using scope = openScope(this.#context, {}).follow(stop).follow(turn.scope.signal);
    const { signal } = scope;

    const from = position === "start" ? position : { offset: position };
    const next = await startOffset(this.#source, from, { signal });
    // A program that goes on from its own offset still needs all later deletions.
    if (next !== turn.finished) await this.#jump(next, signal, position === "start");
  }

  /** @param isSeek whether the program has chosen to miss the deletions that are gone by now */
  async #jump(next: number, stop: AbortSignal, isSeek: boolean): Promise<void> {
    using scope = new Scope().follow(stop);
    const { signal } = scope;

    await this.#inOrder(signal, async () => {
      if (this.#isClosed) throw closed();
      const turn = this.#turn ?? (await this.#nextTurn(signal));
      const mayGoBack = isSeek || next < (this.#committed ?? 0);
      try {
        await this.#moveTo(next, scope.follow(turn.scope.signal).signal, mayGoBack);
      } catch (thrown) {
        if (LogError.from(thrown).outcome === "unknown" && turn === this.#turn) this.#askLogAgain();
        throw thrown;
      }
      if (isSeek) this.#deletions.sought();
      this.#beginTurn(turn.generation, next);
    });
  }

  async close(): Promise<void> {
    await this.leave();
    await this.#commitsEnded();
    this.#isClosed = true;
    this.#endTurn();
  }

  /** Commits according to `autoCommit`, and leaves the group. Never rejects. */
  leave(): Promise<void> {
    this.#cancelCommit?.();
    this.#left ??= this.#commitFinished().then(() => this.#leaveAfterCommits());
    return this.#left;
  }

  #leaveAfterCommits(): Promise<void> {
    return this.#commits.run(async () => this.#member.leave(closed()));
  }

  /**
   * Runs `job` after all earlier commits. A member that has left joins again for this one job, and
   * is fenced if another member has taken over.
   *
   * If the signal aborts before the job has begun, the call fails at once. The job still runs in
   * its place, where it sends nothing and records its failure.
   */
  #inOrder<T>(signal: AbortSignal, job: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const result = this.#commits.run(() => {
        signal.removeEventListener("abort", abandon);
        return job();
      });
      this.#calls++;
      const ended = result.then(resolve, reject);
      void ended.then(() => this.#calls--);

      const abandon = (): void => {
        this.#abandonedCalls++;
        void ended.then(() => this.#abandonedCalls--);
        const error = abandonedCallError(LogError.from(signal.reason), this.#member.lastFailure);
        reject(errorAbout(this.#context.binding.nameInHints, error));
      };
      if (signal.aborted) abandon();
      else signal.addEventListener("abort", abandon);

      if (this.#left !== undefined) void this.#leaveAfterCommits();
    });
  }

  #commitsEnded(): Promise<void> {
    return this.#commits.run(() => Promise.resolve());
  }

  /** Waits until this member is active. */
  async #nextTurn(signal: AbortSignal): Promise<ActivePeriod<V>> {
    for (;;) {
      await this.#member.active(signal);
      if (this.#turn !== undefined) return this.#turn;
    }
  }

  #activated(opened: GroupOpened): void {
    this.#committed = opened.nextOffset;
    this.#deletions.opened(opened);
    if (this.#turn === undefined) this.#beginTurn(opened.producerEpoch, opened.nextOffset);
    this.#commitLater();
  }

  /** @param before the turn that the new one continues */
  #beginTurn(generation: number, offset: number, before?: ActivePeriod<V>): void {
    this.#endTurn();

    const { codec, key, keyPrefix, onSkipped, onTrimmed, onUndecodable } = this.#options;
    const tail = new TailIterator<V>(this.#source, {
      from: { offset },
      codec,
      ...(key !== undefined && { key }),
      ...(keyPrefix !== undefined && { keyPrefix }),
      onTrimmed,
      // A program that skips trimmed records accepts that it misses some.
      check:
        onTrimmed === "skip-to-start" ? undefined : (...seen) => this.#deletions.check(...seen),
      joinsMessages: true,
      signal: this.#whole.reading,
      onPassed: (position) => (turn.finished = position),
      onSkipped: (offsets) => {
        this.#skipped += offsets;
        return onSkipped?.(offsets);
      },
      onUndecodable: async (record, error) => {
        if (onUndecodable === undefined) {
          throw undecodable(this.#place, record, error);
        }
        const run = this.#run as GroupRun;
        if (!(await this.#ready(turn, run))) return;
        try {
          if (turn !== this.#turn) return;
          // The tail would pass the record if this returned.
          run.signal.throwIfAborted();
          deliver(turn, record);
          turn.isHandled = true;
          await onUndecodable(record, error);
        } finally {
          turn.isHandled = false;
          run.places.release();
        }
      },
    });

    const scope = new Scope();
    const offsets = { began: before?.began ?? offset, appended: before?.appended ?? 0 };
    const turn: ActivePeriod<V> = {
      generation,
      tail,
      scope,
      delivered: offset,
      finished: offset,
      ...offsets,
    };
    this.#generation = generation;
    this.#turn = turn;
  }

  #endTurn(reason = replaced()): void {
    const turn = this.#turn;
    this.#turn = undefined;
    void turn?.tail.close();
    turn?.scope.end(reason);
  }

  #commitLater(): void {
    const { autoCommit } = this.#options;
    if (autoCommit === false && !this.#selectsKeys) return;
    if (this.#cancelCommit !== undefined || this.#left !== undefined) return;

    const everyMs =
      (typeof autoCommit === "object" ? autoCommit?.everyMs : null) ?? COMMIT_EVERY_MS;
    this.#cancelCommit = this.#context.scheduler.after(everyMs, () => {
      void this.#commitFinished().then(() => {
        this.#cancelCommit = undefined;
        if (!this.#context.closing.aborted && this.#turn !== undefined) this.#commitLater();
      });
    });
  }

  /**
   * Commits the finished records. Never rejects: uncommitted records are simply delivered again.
   */
  async #commitFinished(): Promise<void> {
    const turn = this.#turn;
    if (turn === undefined) return;

    const { autoCommit } = this.#options;
    // The program cannot commit records of other keys itself, because it never receives them.
    const onlyLeftOut = this.#selectsKeys && turn.delivered <= (this.#committed ?? 0);
    if (autoCommit === false && !onlyLeftOut) return;

    const finished = finishedIn(turn);
    using scope = openScope(this.#context, {}).follow(turn.scope.signal);
    await this.#inOrder(scope.signal, async () => {
      const failed = Math.min(unsettled(turn) ?? Infinity, turn.refused?.next ?? Infinity);
      if (finished < failed) await this.#commitUpTo(finished, scope.signal);
    }).catch(() => undefined);
  }

  async #commitUpTo(next: number, signal: AbortSignal): Promise<void> {
    if (next > (this.#committed ?? 0)) await this.#moveTo(next, signal);
  }

  /** Repeats the commit until a leader confirms it, because a leader can fail before it answers. */
  async #moveTo(next: number, signal: AbortSignal, mayGoBack = false): Promise<void> {
    let maybeMoved = false;
    try {
      await this.#untilAnswered(signal, async (stream) => {
        try {
          await within(signal, stream.commit(next, mayGoBack));
        } catch (thrown) {
          const error = LogError.from(thrown);
          maybeMoved ||= (signal.aborted || !isFinal(error)) && error.code !== "PRODUCER_FENCED";
          throw error;
        }
        this.#committed = mayGoBack ? next : Math.max(next, this.#committed ?? 0);
      });
    } catch (thrown) {
      const error = LogError.from(thrown);
      const hint = error.hint ?? "the group may have moved: `balsa group list` shows where it is";
      const reported = maybeMoved ? copyError(error, { outcome: "unknown", hint }) : error;
      throw errorAbout(this.#context.binding.nameInHints, reported);
    }
  }

  /** Repeats the append until it is answered. The leader recognizes a duplicate by its position. */
  async #append(
    turn: ActivePeriod<V>,
    span: Span,
    given: Results,
    { isRelative, runAtMs }: { readonly runAtMs: number | undefined; readonly isRelative: boolean },
    signal: AbortSignal,
  ): Promise<ResultAck> {
    checkAppendable(turn, span);

    const { next } = span;
    let maybeWritten = false;
    try {
      const starts = awaitedStarts(this.#context);
      if (starts !== undefined) await within(signal, starts);

      if (runAtMs !== undefined && this.#clusterTime.isMissingFor(runAtMs)) {
        await within(
          signal,
          this.#clusterTime.fetch(() => !signal.aborted),
        );
      }

      const isCorrected = isRelative && runAtMs !== undefined;
      const batch = isCorrected ? this.#clusterTime.corrected(given.batch, runAtMs) : given.batch;
      const results = { ...given, batch };

      return await this.#untilAnswered(signal, async (stream) => {
        try {
          const ack = await stream.append(results, next, signal);
          appended(turn, next);
          this.#committed = Math.max(next, this.#committed ?? 0);
          recordLogEnd(this.#context, ack.offset + results.recordCount);
          return ack;
        } catch (thrown) {
          maybeWritten ||= LogError.from(thrown).outcome === "unknown";
          throw thrown;
        }
      });
    } catch (thrown) {
      const error = LogError.from(thrown);
      if (signal.aborted || !isFinal(error)) turn.givenUp ??= next;
      const outcome = maybeWritten ? "unknown" : error.outcome;
      throw errorAbout(this.#context.binding.nameInHints, copyError(error, { outcome }));
    }
  }

  /**
   * Sends a request on this group member's stream to the leader, and retries until it is answered.
   * The loop never picks a node itself, because `GroupMember` reconnects after a change of leader.
   */
  async #untilAnswered<T>(
    signal: AbortSignal,
    request: (stream: MemberStream) => Promise<T>,
  ): Promise<T> {
    const retries = new Retries(this.#context, "leader");
    for (;;) {
      const stream = await this.#member.active(signal).catch((thrown: unknown) => {
        throw abandonedCallError(LogError.from(thrown), this.#member.lastFailure ?? retries.last);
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

function undecodable(partition: GroupPartition, { offset }: LogRecord, error: LogError): LogError {
  const seek = seekCommand(partition, offset + 1);
  return copyError(error, {
    cause: error.cause,
    hint:
      `${seek} skips this record; in the program, ` +
      "onUndecodable skips all such records, and keyPrefix those with other keys",
  });
}

function noteRefusal(
  turn: ActivePeriod<unknown> | undefined,
  records: unknown,
  thrown: unknown,
): never {
  const error = LogError.from(thrown);
  if (turn !== undefined && isFinal(error)) refused(turn, records, error);
  throw thrown;
}

/** Refuses a commit by the program while other handlers may be at work on earlier records. */
function checkIsAlone(turn: ActivePeriod<unknown> | undefined, method: string): void {
  if ((turn?.pool?.concurrency ?? 1) === 1) return;
  throw invalid(
    `group.${method}() would also commit the records of other handlers`,
    "with concurrency, return the results from the handler, and let work commit",
  );
}

export function closed(): LogError {
  return new LogError("CLOSED", "the group is closed");
}
