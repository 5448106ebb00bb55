import { invalid, LogError } from "../../common/errors.ts";
import { Scope } from "../../common/scope.ts";
import type { ClientContext } from "../connection/calls.ts";
import { BusyKeys } from "./busy-keys.ts";
import type { Job } from "./job.ts";
import {
  checkQueueArguments,
  checkWorkArguments,
  type QueueOptions,
  type WorkOptions,
} from "./queue-options.ts";
import { QueueStart } from "./queue-start.ts";
import { TopicWorker } from "./topic-worker.ts";

/** A work queue. Each record of a log is a job, which the leader gives to one of the workers. */
export interface Queue<V = Uint8Array> extends AsyncDisposable {
  readonly name: string;
  /**
   * Runs `handler` for each job that this worker gets, and creates the queue if it is new. If the
   * handler throws, the job runs again after a delay. In a queue with a `source`, the handler may
   * return an array of records, which are appended to the queue's log exactly once. It may throw
   * `RetryLater` to put the job off, or `GiveUp` to end it as dead.
   *
   * Resolves when the worker has been stopped, and the outcomes of all its jobs are committed.
   * @throws LogError if the worker cannot continue. The signals of its jobs then abort.
   */
  work(handler: (job: Job<V>) => unknown, options?: WorkOptions): Promise<void>;
  /** Stops all workers of this object, and waits for them. The queue stays in its log. */
  close(): Promise<void>;
}

/** The running workers of a client or of a queue. */
export class OpenWorkers {
  /** The end of each worker, by the scope that stops it. */
  readonly #running = new Map<Scope, Promise<unknown>>();
  readonly #owner: string;
  #isClosed = false;

  constructor(owner: "client" | "queue") {
    this.#owner = owner;
  }

  get isEmpty(): boolean {
    return this.#running.size === 0;
  }

  /** Runs a worker. Its signal aborts with `signal`, and when `close` is called. */
  async run(
    signal: AbortSignal | undefined,
    work: (stop: AbortSignal) => Promise<void>,
  ): Promise<void> {
    if (this.#isClosed) throw this.#closed();

    using stop = new Scope().follow(signal);
    const ended = work(stop.signal);
    this.#running.set(stop, ended);
    try {
      await ended;
    } finally {
      this.#running.delete(stop);
    }
  }

  /** Stops all workers, and waits for them. It never rejects: `run` reports their errors. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const stop of this.#running.keys()) stop.end(this.#closed());
    await Promise.allSettled(this.#running.values());
  }

  #closed(): LogError {
    return new LogError("CLOSED", `the ${this.#owner} is closed`);
  }
}

export class LogQueue<V> implements Queue<V> {
  readonly name: string;
  readonly #context: ClientContext;
  /** The log whose records are the jobs, which may be the queue's own log. */
  readonly #source: ClientContext;
  readonly #options: QueueOptions<V>;
  readonly #workers = new OpenWorkers("queue");
  readonly #workersOfClient: OpenWorkers;
  /**
   * The busy keys of each partition. The workers share them, because a handler may outlive the call
   * of `work` that began it.
   */
  readonly #keys = new Map<number, BusyKeys>();
  /** The search for the queue's start, until the first worker takes it. */
  #start: QueueStart | undefined;

  /** Returns the context of a queue's source, for tools that show a job's partition. */
  static sourceOf(queue: Queue): ClientContext {
    return (queue as LogQueue<Uint8Array>).#source;
  }

  constructor(
    context: ClientContext,
    name: string,
    options: QueueOptions<V>,
    workersOfClient: OpenWorkers,
  ) {
    checkQueueArguments(name, options);

    this.name = name;
    [this.#context, this.#source] = ownLogAndSource(context, options.source);
    this.#options = { ...options };
    this.#workersOfClient = workersOfClient;
    this.#start = this.#findStart();
  }

  async work(handler: (job: Job<V>) => unknown, options: WorkOptions = {}): Promise<void> {
    checkWorkArguments(handler, options);
    await this.#workersOfClient.run(options.signal, (signal) =>
      this.#workers.run(signal, (stop) => this.#work(handler, { ...options }, stop)),
    );
  }

  close(): Promise<void> {
    return this.#workers.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #work(
    handler: (job: Job<V>) => unknown,
    options: WorkOptions,
    stop: AbortSignal,
  ): Promise<void> {
    const deadLog = this.#deadLetterLog(options.deadLetters);
    const start = this.#start ?? this.#findStart();
    this.#start = undefined;

    const { clock } = this.#context;
    const keysOf = (partition: number): BusyKeys | undefined =>
      this.#options.order && this.#keys.getOrInsertComputed(partition, () => new BusyKeys(clock));
    const logs = { own: this.#context, source: this.#source, deadLog };
    const queue = { name: this.name, options: this.#options, ...logs, start, keysOf };
    await new TopicWorker(queue, handler, options).run(stop);
  }

  #findStart(): QueueStart {
    return new QueueStart(this.#source, this.#options.from ?? "start");
  }

  #deadLetterLog(name: string | undefined): ClientContext | undefined {
    if (name === undefined) return undefined;
    const log = this.#context.forLog(name);
    if (!overlap(log, this.#source)) return log;
    throw invalid(
      `deadLetters is ${name}, the log from which the queue takes its jobs`,
      "give another log: in this one, each dead letter would be a new job",
    );
  }
}

/**
 * Returns the log that stores a queue, and the log of its jobs. They are the same object if the
 * source is the queue's own log.
 * @throws LogError INVALID_ARGUMENT
 */
function ownLogAndSource(own: ClientContext, name?: string): [ClientContext, ClientContext] {
  if (name === undefined) return [own, own];
  const source = own.forLog(name);
  const { binding } = source;
  if (binding.key === own.binding.key) {
    const narrower = own.binding.meansTopic && !binding.meansTopic ? source : own;
    return [narrower, narrower];
  }

  if (!binding.meansTopic || !overlap(own, source)) return [own, source];
  throw invalid(
    `the source ${name} includes ${own.binding.name}, where each result would be a new job`,
    "keep the queue in another log, or name one partition as its source",
  );
}

/** Whether two names mean a common partition. */
function overlap({ binding: one }: ClientContext, { binding: other }: ClientContext): boolean {
  if (!one.meansTopic && !other.meansTopic) return one.key === other.key;
  return one.topic === other.topic;
}
