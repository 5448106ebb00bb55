// Records flow from the membership through a reader to a pool of handlers, and the finished ones to
// the commits. This file connects these for one partition. None of them calls back into it.
import { LogError } from "../../common/errors.ts";
import { Sequencer } from "../../common/promises.ts";
import { within } from "../../common/scope.ts";
import { isTransient } from "../connection/retries.ts";
import { inOwnContext } from "../own-context.ts";
import type { ActivePeriod } from "./active-period.ts";
import type { Commits } from "./commits.ts";
import type { Generation } from "./generation.ts";
import type { GroupRun, HandlerResults } from "./group-run.ts";
import { HandlerPool, type Task } from "./handler-pool.ts";
import type { Membership } from "./membership.ts";
import { adviseOwnPosition, continueAt } from "./own-position.ts";
import { type Delivery, PartitionReader } from "./partition-reader.ts";

/** Gives the records of one partition to the program, during one call of `work` or one loop. */
export class PartitionHandlers<V> {
  readonly #run: GroupRun<V>;
  readonly #commits: Commits<V>;
  readonly #membership: Membership;
  readonly #generation: Generation;
  readonly #releases = new Sequencer();
  #pool: HandlerPool<V> | undefined;
  /** The generation in which the program has taken the partition over. */
  #takenOver: number | undefined;
  #owesRevocation = false;

  constructor(run: GroupRun<V>, commits: Commits<V>, generation: Generation) {
    this.#run = run;
    this.#commits = commits;
    this.#membership = commits.membership;
    this.#generation = generation;
  }

  /** Ends when the run has stopped, and its last handler has returned. Never rejects. */
  async run(): Promise<void> {
    const membership = this.#membership;
    const { consumer, signal } = this.#run;
    if (consumer.onRevoked) membership.lease.onEnd(() => this.#leaseEnded());

    while (!signal.aborted) {
      try {
        const period = await unlessAborted(signal, membership.currentPeriod(signal));
        if (period !== undefined && !membership.isRevoked) await this.#read(period);
      } catch (thrown) {
        const { partition } = membership;
        const isOwn = consumer.position !== undefined && thrown instanceof LogError;
        const error = isOwn ? adviseOwnPosition(thrown, partition) : thrown;
        await this.#run.failOrPause(partition.index, error);
      }

      if (membership.isRevoked && !signal.aborted) await this.#handOver();
      else if (membership.period?.generation !== this.#takenOver) await this.#release();
    }
  }

  /** Commits after the run, and lets a standby take over. A later run joins again. */
  async leave(): Promise<void> {
    await this.#commits.commitFinished();
    await this.#release();
    await this.#commits.idle();

    this.#commits.stopTimer();
    this.#membership.lease.onEnd(undefined);
    this.#membership.startOver();
  }

  /** Reads until something stops that, and then waits for the handlers. */
  async #read(period: ActivePeriod): Promise<void> {
    using reading = period.beginReading().follow(this.#run.signal);
    const pool = (this.#pool = new HandlerPool(
      this.#run,
      this.#membership,
      period,
      reading.signal,
    ));
    try {
      await unlessAborted(reading.signal, this.#feed(period, pool, reading.signal));
    } finally {
      // An error may advise a seek past its record, so all earlier records are finished first.
      await pool.ended();
    }
  }

  async #feed(period: ActivePeriod, pool: HandlerPool<V>, stop: AbortSignal): Promise<void> {
    const membership = this.#membership;
    const { consumer, permits } = this.#run;

    // The records of a pending append must not be delivered again in another array.
    await within(stop, this.#commits.idle());
    if (period.unsettled !== undefined) {
      // A handler that runs for another partition may still repeat the failed append.
      await permits.acquire(stop);
      if (period.unsettled !== undefined && !period.isOver) membership.startOver();
      return permits.release();
    }

    // Only the program knows which of the uncommitted records it has stored.
    if (period.mustRepeat && consumer.position) this.#takenOver = undefined;
    period.rewind(membership.committed ?? 0);
    period.isConcurrent = consumer.concurrency > 1;
    this.#commits.commitRegularly();

    if (period.generation !== this.#takenOver && (consumer.position ?? consumer.onRevoked)) {
      await this.#release();
      return await pool.add(this.#takeover(period));
    }

    const reader = new PartitionReader(this.#run, membership, period.finished, (position) =>
      pool.pass(position),
    );
    for await (const delivery of reader.deliveries(stop)) {
      await pool.add(this.#task(period, delivery));
    }
  }

  /** Returns the task that asks for the program's position, and moves the group there. */
  #takeover(period: ActivePeriod): Task {
    const { position } = this.#run.consumer;
    let given: unknown;

    const handle = async (): Promise<boolean> => {
      this.#owesRevocation = true;
      const asked = position?.(this.#partitionNumber);
      given = await asked?.catch((thrown: unknown) => this.#run.fail(thrown));
      return !this.#run.signal.aborted && !period.isOver;
    };
    const finish = async (): Promise<boolean> => {
      const moved = position ? continueAt(given, this.#run, this.#commits, period) : undefined;
      const hasMoved = (await moved) ?? true;
      if (hasMoved && this.#owesRevocation) this.#takenOver = period.generation;
      return hasMoved;
    };
    return { records: [], handle, finish };
  }

  #task(period: ActivePeriod, delivery: Delivery<V>): Task {
    let results: HandlerResults | undefined;
    return {
      records: delivery.records,
      handle: async () => (results = await this.#handle(period, delivery)) !== undefined,
      finish: () => this.#finish(period, delivery.records, results ?? []),
    };
  }

  /** Returns the handler's results, or undefined if the records must come again. */
  async #handle(period: ActivePeriod, delivery: Delivery<V>): Promise<HandlerResults | undefined> {
    const { consumer, options } = this.#run;
    this.#generation.beforeDelivery();
    if (period.mustRepeat || period.unsettled !== undefined) return undefined;

    period.deliver(delivery.records);
    try {
      if (delivery.undecodable !== undefined) {
        const { records, undecodable } = delivery;
        await inOwnContext(() => options.onUndecodable?.(records[0], undecodable));
        return [];
      }

      const results = await consumer.handle(delivery.records);
      if (results && (results.length > 0 || period.refusal !== undefined)) period.withhold();
      return results;
    } catch (thrown) {
      period.withhold();
      // The handler may have tried to commit records of another partition, which was lost.
      const hasLostOthers = !period.isOver && this.#generation.hasLostRecords;
      if (isFenced(thrown) && hasLostOthers) this.#membership.startOver();
      if (!isFenced(thrown) || !period.isOver) this.#run.fail(thrown);
      return undefined;
    }
  }

  /** Appends the results with the commit of their records. Returns whether these are finished. */
  async #finish(
    period: ActivePeriod,
    records: Delivery<V>["records"],
    results: HandlerResults,
  ): Promise<boolean> {
    const commits = this.#commits;
    const { signal } = this.#run;
    if (commits.hasAbandonedCalls) await unlessAborted(signal, within(signal, commits.idle()));
    // After an append that was given up, only the log knows which records must come again.
    if (period.isOver || commits.hasAbandonedCalls || period.unsettled !== undefined) return false;
    if (period.refusal !== undefined) throw period.refusal.error;

    try {
      if (results.length > 0) await commits.appendResults(results, { commit: records });
    } catch (thrown) {
      if (period.isOver && isFenced(thrown)) return false;
      throw thrown;
    }

    period.passedFrom = (records.at(-1)?.offset ?? 0) + 1;
    return true;
  }

  async #handOver(): Promise<void> {
    const membership = this.#membership;
    const { signal } = this.#run;
    const committed = this.#commits.commitFinished().then(() => this.#commits.idle());
    await unlessAborted(signal, within(signal, committed));
    if (signal.aborted) return;

    await this.#release(() => {
      if (membership.isRevoked && !signal.aborted) membership.resign();
    });
  }

  /** Another member may have the partition now. If none has, the program takes it over again. */
  #leaseEnded(): void {
    const membership = this.#membership;
    if (!this.#owesRevocation) return;

    const halted = this.#pool?.halt();
    void this.#releases.run(async () => await halted);
    void this.#release(() => {
      // The program may have dropped the records that it had collected.
      if (this.#run.options.autoCommit === false && membership.hasUncommitted) {
        membership.startOver();
      }
    }, true);
  }

  /**
   * Calls `onRevoked` if that is due, and then `letGo`. Never rejects.
   * @param isCutOff if true, the callback's own calls to the cluster are expected to fail
   */
  #release(letGo?: () => void, isCutOff = false): Promise<void> {
    const run = this.#run;
    const onRevoked = this.#owesRevocation ? run.consumer.onRevoked : undefined;
    this.#owesRevocation = false;
    this.#takenOver = undefined;

    const release = async (): Promise<void> => {
      if (onRevoked !== undefined) {
        const { period } = this.#membership;
        run.revocations++;
        await onRevoked(this.#partitionNumber).catch((thrown: unknown) => {
          // The callback cannot know that its commit comes too late.
          if (isFenced(thrown) && (period?.isOver ?? true)) return;
          if (!isCutOff || !(thrown instanceof LogError && isTransient(thrown))) run.fail(thrown);
        });
        run.revocations--;
      }
      letGo?.();
    };
    // A program that commits by itself may hold this partition's records in any of its handlers.
    const losesRecords = letGo !== undefined && this.#membership.hasUncommitted;
    const mustBeAlone =
      run.options.autoCommit === false && (losesRecords || onRevoked !== undefined);
    return this.#releases.run(() => (mustBeAlone ? run.permits.run(release, "urgent") : release()));
  }

  get #partitionNumber(): number {
    return this.#membership.partition.source.binding.partition;
  }
}

/** Resolves with undefined if `promise` rejects after the signal has aborted. */
function unlessAborted<T>(signal: AbortSignal, promise: Promise<T>): Promise<T | undefined> {
  return promise.catch((thrown: unknown) => {
    if (signal.aborted) return undefined;
    throw thrown;
  });
}

function isFenced(thrown: unknown): boolean {
  return LogError.from(thrown).code === "PRODUCER_FENCED";
}
