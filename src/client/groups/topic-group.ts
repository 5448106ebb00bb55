import { invalid, LogError } from "../../common/errors.ts";
import { allowManyListeners } from "../../common/many-listeners.ts";
import { randomHex } from "../../common/platform.ts";
import { Scope, within } from "../../common/scope.ts";
import {
  CALL_OPTIONS,
  type CallOptions,
  type ClientContext,
  openScope,
  withOutcome,
} from "../connection/calls.ts";
import { isFinal } from "../connection/retries.ts";
import { checkSeekIsGiven } from "../producer/append-arguments.ts";
import type { AppendAck } from "../producer/append-buffer.ts";
import type { OpenWorkers } from "../queues/queue.ts";
import { interruptible } from "../reading/interruptible.ts";
import {
  type BatchesOptions,
  checkBatchesOptions,
  checkFrom,
  checkReadOptions,
  type From,
  FROM_NAMES,
  keyFilter,
} from "../reading/read-options.ts";
import type { Appendable, LogRecord } from "../record.ts";
import { kindOf } from "../shown-values.ts";
import { offsetsOf, type Processed, replaced } from "./active-period.ts";
import { closed, Commits } from "./commits.ts";
import { Generation } from "./generation.ts";
import {
  GROUP_WORK_OPTIONS,
  type GroupAppendOptions,
  type GroupConsumer,
  type GroupOptions,
  type GroupWorkOptions,
  type PartitionProgress,
} from "./group-api.ts";
import { GroupLoop } from "./group-loop.ts";
import { type GroupPartition, GroupPartitions } from "./group-partitions.ts";
import { type EndOfDelivery, GroupRun } from "./group-run.ts";
import { GroupStart, needsOnePartition, offsetInTopic } from "./group-start.ts";
import { checkWorkArguments, GroupWork } from "./group-work.ts";
import { Membership } from "./membership.ts";
import { PartitionHandlers } from "./partition-handlers.ts";

/** The results of this many records fit into one entry if each has up to 4 KB. */
const DEFAULT_MAX_RECORDS = 1000;
const MEMBER_ID_BYTES = 8;

/**
 * A member of a consumer group. It joins the group in each partition, and the leaders of the
 * partitions decide in which of them it is active.
 */
export class TopicGroup<V> implements GroupConsumer<V> {
  skipped = 0;
  readonly #context: ClientContext;
  readonly #options: GroupOptions<V>;
  readonly #workersOfClient: OpenWorkers;
  readonly #onClosed: () => void;
  readonly #partitions: GroupPartitions;
  readonly #start: GroupStart;
  readonly #generation: Generation;
  /** The commits of each partition, by its index. */
  readonly #commits = new Map<number, Commits<V>>();
  readonly #first: Commits<V>;
  /** Ends when the signal aborts or `close` is called. The program then gets no more records. */
  readonly #reading = new Scope();
  /** The running `work` or loop. */
  #run: GroupRun<V> | undefined;
  /** The end of the running `work`. */
  #working: Promise<unknown> | undefined;
  #memberId: string | undefined;
  #isClosed = false;

  constructor(
    context: ClientContext,
    name: string,
    options: GroupOptions<V>,
    workersOfClient: OpenWorkers,
    onClosed: () => void,
  ) {
    checkFrom(options.from);
    checkReadOptions(options);
    if (typeof options.autoCommit === "string" || typeof options.autoCommit === "number") {
      throw invalid(
        `autoCommit is ${kindOf(options.autoCommit)}`,
        "give true, false or { everyMs }",
      );
    }

    const onSkipped = (offsets: number) => {
      this.skipped += offsets;
      return options.onSkipped?.(offsets);
    };
    this.#context = context;
    this.#options = { ...options, onSkipped };
    this.#workersOfClient = workersOfClient;
    this.#onClosed = onClosed;
    this.#partitions = new GroupPartitions(context, name, options.source);
    this.#start = new GroupStart(this.#partitions, options.from ?? "start", keyFilter(options));
    this.#generation = new Generation(this.#partitions.topic, options.autoCommit === false);
    this.#first = this.#commitsIn(this.#partitions.first);

    allowManyListeners(this.#reading.signal);
    this.#reading.signal.addEventListener("abort", () => this.#leaveIfStopped());
    this.#reading.follow(options.signal);
  }

  get logId(): string | undefined {
    return this.#partitions.logId;
  }

  get committed(): number | undefined {
    return this.#hasOnePartition ? this.#first.membership.committed : undefined;
  }

  get generation(): number {
    return this.#generation.current;
  }

  get lag(): number {
    if (this.#hasOnePartition) return progressOf(this.#first).lag;
    return this.partitions.reduce((sum, { lag }) => sum + lag, 0);
  }

  get partitions(): PartitionProgress[] {
    return this.#active.map(progressOf).sort((one, other) => one.partition - other.partition);
  }

  get #active(): Commits<V>[] {
    return [...this.#commits.values()].filter(({ membership }) => membership.period !== undefined);
  }

  get #hasOnePartition(): boolean {
    return this.#partitions.topic.known.length === 1;
  }

  async work(
    handler: (record: LogRecord<V>) => unknown,
    options: GroupWorkOptions = {},
  ): Promise<void> {
    checkWorkArguments("work", handler, options, GROUP_WORK_OPTIONS, this.#options.from);
    await this.#work((records) => handler(records[0] as LogRecord<V>), atMost(1), options);
  }

  async workBatches(
    handler: (records: LogRecord<V>[]) => unknown,
    options: GroupWorkOptions & BatchesOptions = {},
  ): Promise<void> {
    const names = { ...GROUP_WORK_OPTIONS, maxRecords: true } as const;
    checkWorkArguments("workBatches", handler, options, names, this.#options.from);
    const { maxRecords } = options;
    checkBatchesOptions(this.#context, { maxRecords });
    // The handler may change its array.
    await this.#work((records) => handler([...records]), atMost(maxRecords), options);
  }

  #work(
    handler: (records: readonly LogRecord<V>[]) => unknown,
    endOfDelivery: EndOfDelivery,
    options: GroupWorkOptions,
  ): Promise<void> {
    return this.#workersOfClient.run(options.signal, async (ofClient) => {
      if (this.#isClosed) throw closed();
      using work = new GroupWork(this.#partitions, handler, endOfDelivery, options);
      const run = this.#beginRun(work, ofClient);

      this.#working = this.#inEach(run, (handlers) => handlers.run().then(() => handlers.leave()));
      await this.#working;
      this.#working = undefined;
      run.throwIfFailed();
    });
  }

  [Symbol.asyncIterator](): AsyncGenerator<LogRecord<V>, void, void> {
    return this.#loop(atMost(1), (records) => records[0] as LogRecord<V>);
  }

  batches(options: BatchesOptions = {}): AsyncGenerator<LogRecord<V>[], void, void> {
    checkBatchesOptions(this.#context, options);
    return this.arrays(atMost(options.maxRecords));
  }

  /** Works like `batches`, but the caller decides where an array ends. */
  arrays(endOfDelivery: EndOfDelivery): AsyncGenerator<LogRecord<V>[], void, void> {
    return this.#loop(endOfDelivery, (records) => [...records]);
  }

  #loop<Item>(
    endOfDelivery: EndOfDelivery,
    itemOf: (records: readonly LogRecord<V>[]) => Item,
  ): AsyncGenerator<Item, void, void> {
    const loop = new GroupLoop<V>(endOfDelivery);
    return interruptible((ended) =>
      loop.items(itemOf, () => {
        const { autoCommit = null } = this.#options;
        if (autoCommit === null) throw needsAutoCommit(this.#partitions.name);
        const run = this.#beginRun(loop, ended);
        return [run, this.#inEach(run, (handlers) => handlers.run())];
      }),
    );
  }

  #beginRun(consumer: GroupWork<V> | GroupLoop<V>, stop: AbortSignal): GroupRun<V> {
    if (this.#run !== undefined) {
      const hint = "call client.group again for a second member";
      throw invalid("the group is already being read", hint);
    }
    const stops = [stop, this.#reading.signal];
    return (this.#run = new GroupRun(this.#partitions, this.#options, consumer, stops));
  }

  /** Reads each partition, also those that are added, until the run has ended. Never rejects. */
  async #inEach(
    run: GroupRun<V>,
    read: (handlers: PartitionHandlers<V>) => Promise<void>,
  ): Promise<void> {
    const { signal } = run;
    const readAt = async (index: number): Promise<void> => {
      while (!this.#commits.has(index) && !signal.aborted) {
        try {
          this.#commitsIn(await this.#partitions.at(index, signal));
        } catch (thrown) {
          if (!signal.aborted) await run.failOrPause(index, thrown);
        }
      }
      const commits = this.#commits.get(index);
      if (commits !== undefined) await read(new PartitionHandlers(run, commits, this.#generation));
    };

    const reads: Promise<void>[] = [];
    const begin = () => reads.push(readAt(reads.length).catch((thrown) => run.fail(thrown)));
    this.#partitions.topic.follow(signal, begin);
    await within(signal, Promise.withResolvers<never>().promise).catch(() => undefined);
    await Promise.all(reads);

    run[Symbol.dispose]();
    this.#run = undefined;
    this.#leaveIfStopped();
  }

  #commitsIn(partition: GroupPartition): Commits<V> {
    const { index } = partition;
    return this.#commits.getOrInsertComputed(index, () => {
      const membership = new Membership(partition, this.#options, {
        firstOffset: (signal) => this.#start.firstOffset(index, signal),
        share: () => (this.#hasOnePartition ? undefined : { memberId: this.#id, partition: index }),
        lostRecords: () => (this.#generation.hasLostRecords = true),
      });
      this.#generation.memberships.push(membership);
      return new Commits(membership, this.#options);
    });
  }

  /** The ids sort by age, so the oldest member keeps partition 0 whoever joins. */
  get #id(): string {
    const { clock, random } = this.#context;
    this.#memberId ??= `${Math.floor(clock.wallMs())}-${randomHex(random, MEMBER_ID_BYTES)}`;
    return this.#memberId;
  }

  async commit(upTo?: Processed<V>, options: CallOptions = {}): Promise<void> {
    this.#context.mistakes?.checkOptions("group.commit()", options, CALL_OPTIONS);
    // The caller may be `onRevoked`, which does not know how far a running handler has come.
    const onlyFinished = (this.#run?.revocations ?? 0) > 0;
    if (this.#hasOnePartition) return this.#first.commit(upTo, options, onlyFinished);

    // A partition with nothing to commit may be starting at the program's position, and would fail.
    const parts: [Commits<V>, Processed<V> | undefined][] =
      upTo === undefined
        ? this.#active.filter(hasNews).map((commits) => [commits, undefined])
        : [...byPartition(upTo)].map(([partition, records]) => [this.#of(partition), records]);
    if (this.#active.length === 0) throw replaced();

    const calls = parts.map(([commits, records]) => commits.commit(records, options, onlyFinished));
    await Promise.allSettled(calls);
    await Promise.all(calls);
  }

  async append<W = V | string | Uint8Array>(
    inputs: readonly Appendable<NoInfer<W>>[],
    given: GroupAppendOptions<W>,
  ): Promise<AppendAck[]> {
    if (this.#hasOnePartition) return this.#first.append(inputs, given);

    const [partition = 0, ...others] = byPartition(given?.commit).keys();
    if (others.length > 0) throw spansPartitions([partition, ...others]);
    const commits = this.#of(partition);
    try {
      return await commits.append(inputs, given);
    } catch (thrown) {
      // A partition without a further record would not notice that its records must come again.
      const isGivenUp = !isFinal(LogError.from(thrown)) || given.signal?.aborted === true;
      if (isGivenUp) commits.membership.period?.stopReading();
      throw thrown;
    }
  }

  #of(partition: number): Commits<V> {
    const commits = this.#commits.get(partition);
    if (commits === undefined) throw replaced();
    return commits;
  }

  async seek(from: From, options: CallOptions = {}): Promise<void> {
    this.#context.mistakes?.checkOptions("group.seek()", options, CALL_OPTIONS);
    if (typeof from === "object") {
      this.#context.mistakes?.checkOptions("group.seek()", from, FROM_NAMES);
    }
    checkSeekIsGiven(from);
    checkFrom(from);

    using scope = openScope(this.#context, options);
    const { signal } = scope;
    allowManyListeners(signal);
    const offsetIn = (source: ClientContext) =>
      offsetInTopic(source, from, { signal }, keyFilter(this.#options));

    // The answer of partition 0 also tells how many partitions there are.
    const source = this.#partitions.sourceAt(0);
    const first = await offsetIn(source);
    if (needsOnePartition(from)) source.binding.requireOnePartition();
    if (this.#hasOnePartition) return await this.#first.seek(first, signal);

    const further = await Promise.all(this.#partitions.topic.known.slice(1).map(offsetIn));
    if (this.#isClosed) throw closed();
    await this.#seekInEach([first, ...further], signal);
  }

  /** Moves partition 0 last, as a new group does. */
  async #seekInEach(offsets: readonly number[], signal: AbortSignal): Promise<void> {
    let hasMoved = false;
    try {
      for (const [index, next] of [...offsets.entries()].reverse()) {
        const commits = this.#commitsIn(await this.#partitions.at(index, signal));
        const isActive = commits.membership.period !== undefined;
        await (isActive ? commits.seek(next, signal) : commits.seekForOthers(next, signal));
        hasMoved = true;
      }
    } catch (thrown) {
      throw withOutcome(LogError.from(thrown), hasMoved);
    }
  }

  async close(): Promise<void> {
    this.#reading.end(closed());
    this.#reading[Symbol.dispose]();
    if (this.#working !== undefined) await this.#working;
    this.#start.cancel(closed());
    await Promise.all(this.#commits.values().map((commits) => commits.close()));
    this.#isClosed = true;
    this.#onClosed();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Leaves the group if reading has stopped. This is deferred, so that a commit directly after the
   * loop runs first.
   */
  #leaveIfStopped(): void {
    if (!this.#reading.signal.aborted || this.#run !== undefined) return;
    this.#context.scheduler.defer(() => {
      this.#start.cancel(closed());
      for (const commits of this.#commits.values()) void commits.leave();
    });
  }
}

function atMost(count: number = DEFAULT_MAX_RECORDS): EndOfDelivery {
  return (_, first) => first + count;
}

function progressOf<V>({ membership }: Commits<V>): PartitionProgress {
  const { committed = 0 } = membership;
  const { binding, seenEnd } = membership.partition.source;
  return { partition: binding.partition, committed, lag: Math.max(0, seenEnd - committed) };
}

/** Whether a commit of all received records would move the group. */
function hasNews<V>({ membership: { committed = 0, period } }: Commits<V>): boolean {
  return period !== undefined && period.received > Math.max(period.began, committed);
}

/**
 * Divides the records that a program commits by their partition.
 * @throws LogError INVALID_ARGUMENT if they are not records of a loop
 */
function byPartition<V>(records: Processed<V>): Map<number, LogRecord<V>[]> {
  offsetsOf(records);
  const all = [records].flat();
  if (all.every(({ partition }) => Number.isInteger(partition))) {
    return Map.groupBy(all, ({ partition }) => partition);
  }
  throw invalid(
    "the record to commit has no partition, and the group reads several",
    "give the record or the array that the loop received",
  );
}

function spansPartitions(partitions: readonly number[]): LogError {
  return invalid(
    `one append cannot commit records of several partitions (${partitions.join(", ")})`,
    "collect the records by their field partition, or use batches(), whose arrays never mix them",
  );
}

function needsAutoCommit(group: string): LogError {
  const name = JSON.stringify(group);
  return invalid(
    "a loop over a group needs the option autoCommit",
    `write group(${name}).work(async (record) => { … }); or keep the loop with ` +
      `group(${name}, { autoCommit: true }) if its body awaits all its work, ` +
      "and with autoCommit: false if it calls commit or append itself",
  );
}
