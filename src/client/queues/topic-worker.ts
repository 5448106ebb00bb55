import { LogError } from "../../common/errors.ts";
import { WORKER_DEFAULTS } from "../../common/limits.ts";
import { needsPartition } from "../../common/partition-name.ts";
import { randomInteger } from "../../common/platform.ts";
import { Scope, within } from "../../common/scope.ts";
import {
  callRetries,
  type CallOptions,
  type ClientContext,
  logIdOf,
  openScope,
  READ_TIMEOUT_MS,
} from "../connection/calls.ts";
import { isTrimmed } from "../topics/is-trimmed.ts";
import { PartitionFailures } from "../topics/partition-failures.ts";
import { placeOfPosition, type PositionPlace } from "../topics/positions-of-source.ts";
import { Topic } from "../topics/topic.ts";
import type { BusyKeys } from "./busy-keys.ts";
import { DeadLetters } from "./dead-letters.ts";
import type { Job } from "./job.ts";
import { JobRunner } from "./job-runner.ts";
import { confirmedQueues } from "./queue-questions.ts";
import type { QueueOptions, WorkOptions } from "./queue-options.ts";
import { needsOnePartition, type QueueStart } from "./queue-start.ts";
import { SharedPlaces } from "./shared-places.ts";
import { Worker, type WorkerSettings } from "./worker.ts";

/** What a worker needs to know about its queue. */
export interface WorkedQueue<V> {
  readonly name: string;
  readonly options: QueueOptions<V>;
  /** The log that stores the queue. */
  readonly own: ClientContext;
  /** The log whose records are the jobs, which may be `own`. */
  readonly source: ClientContext;
  readonly deadLog: ClientContext | undefined;
  readonly start: QueueStart;
  /** Returns the busy keys of a partition of the source, if the queue is ordered by key. */
  keysOf(partition: number): BusyKeys | undefined;
}

/** One call of `work`. It runs a {@link Worker} for each partition of the source. */
export class TopicWorker<V> {
  readonly #queue: WorkedQueue<V>;
  readonly #handler: (job: Job<V>) => unknown;
  readonly #options: WorkOptions;
  /**
   * The worker picks its own id, instead of getting one from the leader. So even if the leader's
   * first answer is lost, the worker can reconnect with the same id and keep its jobs.
   */
  readonly #id: number;
  readonly #places: SharedPlaces;
  readonly #workers = new Map<number, Worker<V>>();
  readonly #failures: PartitionFailures;
  /** Ends when the caller stops the worker, or a partition fails for good. */
  readonly #life = new Scope();
  readonly #deadLetters: DeadLetters | undefined;
  #deadLettersId: string | undefined;
  /** The number of partitions that `from` concerns if the queue is new. */
  #firstPartitions = 1;
  /** The further partitions among them that have not accepted the worker yet. */
  readonly #unjoined = new Set<number>();
  readonly #othersJoined = Promise.withResolvers<void>();
  #failure: { readonly thrown: unknown } | undefined;

  constructor(queue: WorkedQueue<V>, handler: (job: Job<V>) => unknown, options: WorkOptions) {
    const { deadLog, own } = queue;
    this.#queue = queue;
    this.#handler = handler;
    this.#options = options;
    this.#failures = new PartitionFailures(queue.source);
    this.#id = randomInteger(own.random, 1, 2 ** 48);
    this.#places = new SharedPlaces(own.scheduler, options.concurrency ?? WORKER_DEFAULTS.places);
    this.#deadLetters =
      deadLog &&
      new DeadLetters(deadLog, (id) => {
        this.#deadLettersId = id;
        for (const worker of this.#workers.values()) worker.useDeadLetters(id);
      });
  }

  /** Works until `stop` aborts and all outcomes are committed. @throws LogError */
  async run(stop: AbortSignal): Promise<void> {
    using life = this.#life.follow(stop);
    using _deadLetters = this.#deadLetters;
    await this.#prepare(life.signal).catch((thrown: unknown) => {
      if (!stop.aborted) throw thrown;
    });

    const topic = Topic.of(this.#queue.source);
    const ends: Promise<void>[] = [];
    topic.follow(life.signal, (source) => {
      for (const [partition, worker] of this.#workers) {
        worker.sharePlaces({ partition, partitions: topic.known.length });
      }
      ends.push(this.#keepWorking(source, ends.length));
    });

    // The loop also reaches the partitions that are added while it waits.
    for (const end of ends) await end;
    if (this.#failure !== undefined) throw this.#failure.thrown;
  }

  /** Looks up the logs that the options name, so that a wrong name fails before the first job. */
  async #prepare(signal: AbortSignal): Promise<void> {
    const { deadLog, name, options, own, source, start } = this.#queue;
    const { length } = await start.partitions(signal);
    this.#deadLettersId = deadLog && (await logIdOf(deadLog, { signal }));

    if (length > 1 && needsOnePartition(options.from ?? "start")) {
      if (await hasQueue(own, name, { signal })) return;
      throw needsPartition(source.binding.topic, length);
    }
    this.#firstPartitions = length;
    for (let partition = 1; partition < length; partition++) this.#unjoined.add(partition);
  }

  /** Does not give up on a failing partition while another one works. Never rejects. */
  async #keepWorking(source: ClientContext, partition: number): Promise<void> {
    const { signal } = this.#life;

    while (!signal.aborted) {
      try {
        return await this.#work(source, partition);
      } catch (thrown) {
        const isReported = this.#failures.has(partition);
        if (signal.aborted || !this.#failures.outlasts(partition, thrown)) {
          this.#failure ??= { thrown };
          return this.#life.end(LogError.from(thrown));
        }

        // The other partitions may fail during the pause, and then the notice would be wrong.
        await this.#failures.pause(signal);
        const text = `waits for partition ${partition}, and runs the others: ${thrown.message}`;
        if (!isReported && !signal.aborted) this.#runner(source, source).notify(text);
      }
    }
  }

  async #work(source: ClientContext, partition: number): Promise<void> {
    const { signal } = this.#life;
    const found = await this.#find(source, partition).catch((thrown: unknown) => {
      if (!signal.aborted) throw thrown;
    });
    if (found === undefined) return;

    const { home, settings } = found;
    const partitions = Topic.of(this.#queue.source).known.length;
    const worker = new Worker(
      home,
      {
        ...settings,
        deadLettersId: this.#deadLettersId,
        sharing: partitions > 1 ? { partition, partitions } : undefined,
      },
      {
        runner: this.#runner(home, source),
        keys: this.#queue.keysOf(partition),
        share: this.#places.share(),
        maxOutageMs: this.#options.maxOutageMs,
        onJoined: () => {
          this.#failures.served(partition);
          this.#unjoined.delete(partition);
          if (this.#unjoined.size === 0) this.#othersJoined.resolve();
        },
      },
    );

    this.#workers.set(partition, worker);
    try {
      await worker.run(signal);
    } finally {
      this.#workers.delete(partition);
    }
  }

  #runner(home: ClientContext, source: ClientContext): JobRunner<V> {
    const { name, options, own, source: topic } = this.#queue;
    return new JobRunner(home, {
      queue: name,
      source: source.binding,
      topic: topic.binding,
      own: own.binding,
      handler: this.#handler,
      codec: options.codec,
      hasResults: topic !== own,
      deadLetters: this.#deadLetters,
      onFailure: this.#options.onFailure,
      onNotice: this.#options.onNotice,
    });
  }

  /** Finds the log that stores the queue for a partition, and what the worker must tell it. */
  async #find(
    source: ClientContext,
    partition: number,
  ): Promise<{ readonly home: ClientContext; readonly settings: WorkerSettings }> {
    const { name: queue, options: queueOptions, own, source: topic } = this.#queue;
    const options = this.#options;
    const { signal } = this.#life;
    const sourceIdOf = async (log: ClientContext): Promise<string | undefined> =>
      topic === own ? undefined : await logIdOf(log, { signal });

    const firstOffset = await this.#firstOffset(source, partition);
    const { home, name }: PositionPlace =
      topic === own
        ? { home: source, name: queue }
        : await placeOfPosition(own, queue, source, partition, hasQueue, { signal });
    const firstPartition =
      partition === 0
        ? undefined
        : { logId: await logIdOf(own, { signal }), queue, sourceId: await sourceIdOf(topic) };

    const settings = {
      queue: name,
      sourceId: await sourceIdOf(source),
      wholeTopic: source.binding.wholeTopic,
      firstPartition,
      forTopic: own.binding.meansTopic || undefined,
      byKey: queueOptions.order === "key",
      window: queueOptions.window ?? 0,
      firstOffset,
      places: options.concurrency ?? WORKER_DEFAULTS.places,
      leaseMs: options.leaseMs ?? WORKER_DEFAULTS.leaseMs,
      maxAttempts: options.maxAttempts ?? WORKER_DEFAULTS.maxAttempts,
      retryDelayMs: options.retryDelayMs,
      retryJitterPercent: options.retryJitter && Math.max(1, Math.round(100 * options.retryJitter)),
      jobTimeoutMs: options.jobTimeoutMs ?? WORKER_DEFAULTS.jobTimeoutMs,
      skipTrimmed: options.onTrimmed === "skip-to-start",
      newWorkerId: this.#id,
      workerName: options.workerName ?? own.processName ?? "",
    };
    return { home, settings };
  }

  async #firstOffset(source: ClientContext, partition: number): Promise<number | undefined> {
    if (partition >= this.#firstPartitions) return undefined;
    const { name, own, start } = this.#queue;
    const offset = await start.offsetIn(source, this.#life.signal);
    if (partition > 0 || this.#unjoined.size === 0) return offset;

    // Once the queue exists in partition 0, every other partition counts as new, and is read from
    // offset 0. So partition 0 comes last, which is also right if this worker dies halfway.
    using scope = new Scope().follow(this.#life.signal);
    const { signal } = scope;
    const othersJoined = within(signal, this.#othersJoined.promise);
    const { known } = Topic.of(source);
    const mustBeLast = async (): Promise<boolean> =>
      !(await hasQueue(own, name, { signal }).catch(() => false)) &&
      (offset !== undefined || (await isTrimmed(known, signal)));
    const turn = mustBeLast().then((isSo) => (isSo ? othersJoined : undefined));
    await Promise.race([othersJoined, turn]);
    scope.end(new LogError("CLOSED", "the answer is no longer needed"));
    return offset;
  }
}

/** Asks the nodes in turn, until one has the queue or a majority confirms that there is none. */
async function hasQueue(log: ClientContext, queue: string, options: CallOptions): Promise<boolean> {
  using scope = openScope(log, options);
  const { signal } = scope;
  const retries = callRetries(log, "member", options);

  for (;;) {
    const { address } = retries;
    try {
      using attempt = new Scope().follow(signal).limit(log.scheduler, READ_TIMEOUT_MS);
      const channel = await log.binding.channel(address, attempt.signal);
      return (
        (await confirmedQueues(channel, { queue, maxJobs: 1 }, attempt.signal)).queues.length > 0
      );
    } catch (thrown) {
      await retries.after(address, thrown, signal);
    }
  }
}
