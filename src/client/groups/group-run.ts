import { LogError } from "../../common/errors.ts";
import { allowManyListeners } from "../../common/many-listeners.ts";
import { Scope } from "../../common/scope.ts";
import { Semaphore } from "../../common/semaphore.ts";
import type { ClientContext } from "../connection/calls.ts";
import { ReadBudget } from "../reading/read-budget.ts";
import type { Appendable, LogRecord } from "../record.ts";
import { TimeSlice } from "../time-slice.ts";
import { PartitionFailures } from "../topics/partition-failures.ts";
import type { GroupOptions } from "./group-api.ts";
import type { GroupPartitions } from "./group-partitions.ts";

export type HandlerResults = readonly Appendable<unknown>[];

/** Returns the index at which the delivery ends that begins with `records[first]`. */
export type EndOfDelivery = (records: readonly LogRecord[], first: number) => number;

/** The side of the program: a call of `work`, or a loop. */
export interface Consumer<V> {
  readonly concurrency: number;
  readonly waitsOutOutages: boolean;
  readonly endOfDelivery: EndOfDelivery;
  /** Resolves with the results, or with undefined if a loop was left before it had finished. */
  handle(records: readonly LogRecord<V>[]): Promise<HandlerResults | undefined>;
  readonly position?: ((partition: number) => Promise<unknown>) | undefined;
  readonly onRevoked?: ((partition: number) => Promise<unknown>) | undefined;
}

/** What the partitions share during one call of `work`, or one loop. */
export class GroupRun<V> {
  readonly partitions: GroupPartitions;
  /** The context of the name that the group reads. */
  readonly topic: ClientContext;
  readonly options: GroupOptions<V>;
  readonly consumer: Consumer<V>;
  /** A handler holds a permit while it runs. */
  readonly permits: Semaphore;
  readonly slice: TimeSlice;
  readonly budget: ReadBudget;
  readonly failures: PartitionFailures;
  /** How many partitions have unfinished records. They share the lead over a slow handler. */
  busyPartitions = 0;
  /** How many calls of `onRevoked` are running. */
  revocations = 0;
  readonly #scope = new Scope();
  #failure: { readonly thrown: unknown } | undefined;

  constructor(
    partitions: GroupPartitions,
    options: GroupOptions<V>,
    consumer: Consumer<V>,
    stops: readonly AbortSignal[],
  ) {
    this.partitions = partitions;
    this.topic = partitions.sourceAt(0);
    this.options = options;
    this.consumer = consumer;
    this.permits = new Semaphore(consumer.concurrency);
    this.slice = new TimeSlice(this.topic);
    this.budget = new ReadBudget(this.topic);
    this.failures = new PartitionFailures(this.topic, consumer);

    allowManyListeners(this.signal);
    for (const stop of stops) this.#scope.follow(stop);
  }

  /** Aborts when the run is stopped, or has failed. */
  get signal(): AbortSignal {
    return this.#scope.signal;
  }

  /** Lets the event loop run first, or the handlers of all partitions could block it in a row. */
  handlerEnded(): void {
    if (this.slice.isOver) void this.slice.next().then(() => this.permits.release());
    else this.permits.release();
  }

  stop(): void {
    this.#scope.end(new LogError("CLOSED", "the group is not read any more"));
  }

  fail(thrown: unknown): void {
    this.#failure ??= { thrown };
    this.stop();
  }

  /** Handles the failure of a partition: fails the run, or waits until it is time to try again. */
  async failOrPause(index: number, thrown: unknown): Promise<void> {
    const isKnown = this.failures.has(index);
    if (!this.failures.outlasts(index, thrown)) return this.fail(thrown);

    // The warning comes after the pause, in which the other partitions may fail too.
    await this.failures.pause(this.signal);
    if (!isKnown && !this.signal.aborted) this.partitions.warn(index, `waits: ${thrown.message}`);
  }

  /** Throws the first failure, which may have caused the others. */
  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.thrown;
  }

  [Symbol.dispose](): void {
    this.#scope[Symbol.dispose]();
  }
}
