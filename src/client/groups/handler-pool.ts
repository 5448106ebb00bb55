import { Sequencer } from "../../common/promises.ts";
import type { LogRecord } from "../record.ts";
import type { ActivePeriod } from "./active-period.ts";
import type { GroupRun } from "./group-run.ts";
import type { Membership } from "./membership.ts";

/** The work on one record or array. Its steps resolve with false if the records must come again. */
export interface Task {
  readonly records: readonly LogRecord<unknown>[];
  /** Runs the program's handler. It never rejects. */
  handle(): Promise<boolean>;
  /** Stores the handler's results, after those of all earlier tasks. */
  finish(): Promise<boolean>;
}

interface Unfinished {
  /** The offset before which all records are finished when this task is. */
  next: number;
  readonly weight: number;
  readonly ended: Promise<void>;
}

/** Each further handler may run this many tasks ahead of a slow one, which bounds the memory. */
const TASKS_AHEAD = 16;
/** An array of this many records counts as several tasks. */
const LARGE_ARRAY = { records: 250, weight: 4 };

/**
 * Runs the handlers of one partition until its reading stops. Tasks that share a key run in the
 * order of the log, and all tasks finish in that order.
 */
export class HandlerPool<V> {
  readonly #run: GroupRun<V>;
  readonly #membership: Membership;
  readonly #period: ActivePeriod;
  readonly #stopped: AbortSignal;
  /** How many handlers of this partition may run at once. */
  readonly #width: number;
  /** The oldest task comes first. */
  readonly #unfinished: Unfinished[] = [];
  #weight = 0;
  /** The end of the newest handler of each key. */
  readonly #handlers = new Map<string, Promise<void>>();
  /** One task at a time waits for a permit, so that the partitions take turns. */
  readonly #admissions = new Sequencer();
  #running = 0;
  #onIdle: (() => void) | undefined;
  #newestBegun = -1;
  /** No task from this offset on begins or finishes. */
  #limit = Infinity;
  #fault: { readonly thrown: unknown } | undefined;

  constructor(run: GroupRun<V>, membership: Membership, period: ActivePeriod, stop: AbortSignal) {
    this.#run = run;
    this.#membership = membership;
    this.#period = period;
    this.#stopped = stop;
    // A program's position is one offset, which says that all earlier records are done.
    this.#width = run.consumer.position ? 1 : run.consumer.concurrency;
  }

  /** Takes a task, and resolves when there is room for another. */
  async add(task: Task): Promise<void> {
    const { records } = task;
    const first = records[0]?.offset ?? this.#period.finished;
    const next = (records.at(-1)?.offset ?? first - 1) + 1;
    const weight = records.length < LARGE_ARRAY.records ? 1 : LARGE_ARRAY.weight;
    this.pass(first);

    const handled = this.#handleInOrderOfKeys(task, first);
    const ended = this.#finish(task, first, handled, this.#unfinished.at(-1)?.ended);
    if (this.#unfinished.push({ next, weight, ended }) === 1) this.#run.busyPartitions++;
    this.#weight += weight;

    while (this.#isFull && !this.#stopped.aborted) await this.#unfinished[0]?.ended;
  }

  get #isFull(): boolean {
    return this.#weight * this.#run.busyPartitions > TASKS_AHEAD * (this.#width - 1);
  }

  /** Records that no further task lies before `position`. */
  pass(position: number): void {
    const newest = this.#unfinished.at(-1);
    if (newest === undefined) this.#period.finished = position;
    else newest.next = position;
  }

  /** Begins no further handler, and resolves when the running ones have returned. */
  async halt(): Promise<void> {
    this.#newestBegun = -1;
    this.#period.stopReading();
    if (this.#running > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  /** Resolves when no task can do anything more. @throws the first failure of the partition */
  async ended(): Promise<void> {
    await this.#unfinished.at(-1)?.ended;
    if (this.#unfinished.length > 0) this.#run.busyPartitions--;
    if (this.#fault !== undefined) throw this.#fault.thrown;
  }

  #handleInOrderOfKeys(task: Task, first: number): Promise<void> {
    if (this.#width === 1) return this.#handle(task, first);

    // A binary key that is spelled like a text key only shares its order.
    const keys = new Set(task.records.flatMap(({ key }) => (key === null ? [] : String(key))));
    const earlier = [...keys].flatMap((key) => this.#handlers.get(key) ?? []);

    const handled = Promise.all(earlier).then(async () => {
      await this.#handle(task, first);
      for (const key of keys) if (this.#handlers.get(key) === handled) this.#handlers.delete(key);
    });
    for (const key of keys) this.#handlers.set(key, handled);
    return handled;
  }

  async #handle(task: Task, first: number): Promise<void> {
    const hasBegun =
      (this.#run.permits.tryAcquire() && this.#begin(first)) ||
      (await this.#admissions.run(() => this.#admit(first)));
    if (!hasBegun) return this.#endAt(first);

    if (!(await task.handle())) this.#endAt(first);
    this.#run.handlerEnded();
    if (--this.#running === 0) this.#onIdle?.();
  }

  /** Waits for the lease before the permit, so that an outage keeps no other partition waiting. */
  async #admit(first: number): Promise<boolean> {
    const { permits } = this.#run;
    const stopped = this.#stopped;

    while (this.#isWanted(first)) {
      try {
        if (!this.#membership.isActive) await this.#membership.untilActive(stopped);
        await (stopped.aborted ? permits.acquire(undefined, "urgent") : permits.acquire(stopped));
        if (this.#begin(first)) return true;
      } catch (thrown) {
        if (!stopped.aborted) this.#fault ??= { thrown };
        if (!stopped.aborted || !this.#membership.isActive) return false;
      }
    }
    return false;
  }

  /** After a stop, the tasks before a begun one still run, or that one would come again. */
  #isWanted(first: number): boolean {
    if (first >= this.#limit || this.#period.isOver) return false;
    return !this.#stopped.aborted || first < this.#newestBegun;
  }

  /** Uses the caller's permit for a task, or gives it back. */
  #begin(first: number): boolean {
    if (!this.#isWanted(first) || !this.#membership.isActive) {
      this.#run.permits.release();
      return false;
    }

    this.#newestBegun = Math.max(this.#newestBegun, first);
    this.#running++;
    return true;
  }

  async #finish(
    task: Task,
    first: number,
    handled: Promise<void>,
    earlier: Promise<void> | undefined,
  ): Promise<void> {
    await handled;
    if (earlier !== undefined) await earlier;
    try {
      if (first >= this.#limit || !(await task.finish())) return this.#endAt(first);
    } catch (thrown) {
      this.#fault ??= { thrown };
      return this.#endAt(first);
    }

    const { next, weight } = this.#unfinished.shift() as Unfinished;
    this.#period.finished = next;
    this.#weight -= weight;
    if (this.#unfinished.length === 0) this.#run.busyPartitions--;
  }

  #endAt(first: number): void {
    this.#limit = Math.min(this.#limit, first);
    this.#period.stopReading();
  }
}
