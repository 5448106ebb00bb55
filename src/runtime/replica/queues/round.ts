// This file decides the next entries of a queue. It has no clock and no I/O, and changes nothing.
import { QUEUE_ID_BASE } from "../../../common/frame.ts";
import type { LogId } from "../../../common/log-id.ts";
import type { Closing, Deal, Release, StoredText } from "../../../statemachine/queue-controls.ts";
import { type OpenJob, type Queue, trimmedJobs } from "../../../statemachine/queues.ts";
import type { AppendBatch } from "../appends/append-api.ts";
import { afterCrash, afterFailure, unchanged } from "./attempts.ts";
import type { KnownRecords } from "./job-records.ts";
import { JobAssigner } from "./job-assigner.ts";
import type { Outcome } from "./queues-api.ts";
import { bytesOf, type JoinedWorker } from "./joined-worker.ts";

/** All that the leader knows about a queue while none of its entries is under way. */
export interface Situation {
  readonly queue: Queue;
  /** The workers, beginning with the one that has waited longest for a job. */
  readonly workers: readonly JoinedWorker[];
  /** Undefined while no worker is connected. */
  readonly records: KnownRecords | undefined;
  readonly nowMs: number;
  /** The round takes outcomes until they have this many bytes. */
  readonly roundBytes: number;
  /** Returns the time at which the job got its state, on the same clock as `nowMs`. */
  sinceMs(job: OpenJob): number;
  seal(text: string): StoredText;
}

/** The entries that the leader appends together for a queue: the results, and then the deal. */
export interface Round {
  readonly results: readonly AppendBatch[];
  /** Undefined if nothing but the results changes the queue. */
  readonly deal: Deal | undefined;
  /** The outcomes that these entries record. */
  readonly outcomes: ReadonlySet<Outcome>;
  /** The time at which a delay ends next. */
  readonly dueMs: number;
}

export function planRound(situation: Situation): Round {
  return new RoundPlanner(situation).plan();
}

class RoundPlanner {
  readonly #situation: Situation;
  readonly #queue: Queue;
  readonly #results: AppendBatch[] = [];
  readonly #outcomes = new Set<Outcome>();
  readonly #close: Partial<Record<Closing, number[]>> = {};
  readonly #closed = new Set<number>();
  readonly #letterEnds = new Map<LogId, number>();
  readonly #released = new Map<number, Release>();
  readonly #open: number[] = [];
  #outcomeBytes = 0;
  #next: number;
  #lostTo: number | undefined;
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(situation: Situation) {
    this.#situation = situation;
    this.#queue = situation.queue;
    this.#next = situation.queue.next;
  }

  plan(): Round {
    const { records, workers } = this.#situation;
    // A job whose outcome has arrived must not be taken away, so a worker's outcomes come first.
    const upToDate = workers.filter((worker) => this.#takeOutcomes(worker));
    const held = jobsByWorker(this.#queue);
    const jobsOf = ({ holder }: JoinedWorker): OpenJob[] =>
      (held.get(holder.id) ?? []).filter((job) => !this.#isChanged(job));
    for (const worker of upToDate) this.#takeBack(worker, jobsOf(worker));
    const assigner = new JobAssigner(workers, jobsOf);
    if (records !== undefined && !this.#queue.stopped) this.#dealFrom(records, assigner);
    const outcomes = this.#outcomes;
    return { results: this.#results, deal: this.#deal(assigner), outcomes, dueMs: this.#dueMs };
  }

  /** Records the outcomes of a worker. Returns false if some must wait for the next round. */
  #takeOutcomes(worker: JoinedWorker): boolean {
    for (const outcome of worker.outcomes) {
      const job = worker.held(this.#queue, outcome.id);
      if (job === undefined || this.#isChanged(job)) continue;
      if (this.#outcomeBytes >= this.#situation.roundBytes) return false;
      this.#outcomeBytes += bytesOf(outcome);
      this.#record(outcome, job, worker);
    }
    return true;
  }

  #record(outcome: Outcome, job: OpenJob, { options }: JoinedWorker): void {
    const { error, results } = outcome;
    this.#outcomes.add(outcome);
    if (error !== undefined) this.#release(afterFailure(job, this.#situation.seal(error), options));
    else if (job.step === "bury") this.#bury(job, outcome);
    else if (results === undefined) this.#closeAs("finished", job);
    else {
      const id = QUEUE_ID_BASE + this.#queue.id;
      this.#results.push({
        ...results,
        producer: { id, epoch: job.attempt, sequence: job.offset },
      });
      this.#closed.add(job.offset);
    }
  }

  #bury(job: OpenJob, { letterOffset = 0 }: Outcome): void {
    this.#closeAs("deadLetters", job);
    const log = job.holder?.deadLetters;
    if (log !== undefined)
      this.#letterEnds.set(log, Math.max(this.#letterEnds.get(log) ?? 0, letterOffset + 1));
  }

  /** Takes away the jobs of a lost worker, those that ran too long, and those it cannot get. */
  #takeBack(worker: JoinedWorker, jobs: readonly OpenJob[]): void {
    const { records } = this.#situation;
    const { delivered, holder, isLost, options } = worker;
    const ranAlone = jobs.filter(({ offset }) => delivered.has(offset)).length === 1;
    for (const job of jobs) {
      const delivery = delivered.get(job.offset);
      if (delivery === undefined) {
        const isStuck = worker.isStuck(this.#situation.sinceMs(job));
        if (isLost || isStuck || records?.isGone(job.offset) === true)
          this.#release(unchanged(job));
      } else if (isLost) this.#release(afterCrash(job, holder, ranAlone));
      else if (worker.isOverdue(delivery))
        this.#release(afterFailure(job, timedOut(options.jobTimeoutMs), options));
    }
  }

  #dealFrom(records: KnownRecords, assigner: JobAssigner): void {
    const { logStartOffset } = records;
    const trimmed = trimmedJobs(this.#queue, logStartOffset);
    if (trimmed.length === 0 && this.#next >= logStartOffset) {
      const busyKeys = this.#dealOpenJobs(records, assigner);
      if (busyKeys !== undefined) this.#openNewJobs(records, assigner, busyKeys);
    } else if (skipsTrimmed(this.#situation.workers)) {
      for (const job of trimmed) this.#closeAs("lost", job);
      this.#lostTo = this.#next = Math.max(this.#next, logStartOffset);
    }
  }

  /**
   * Deals the open jobs that are due. Returns the keys of all open jobs, or undefined if one key is
   * not known. Any later job may have that key, and so must wait.
   */
  #dealOpenJobs(records: KnownRecords, assigner: JobAssigner): Set<string> | undefined {
    const busyKeys = new Set<string>();
    for (const job of this.#queue.jobs.values()) {
      if (this.#closed.has(job.offset)) continue;
      const isFree = job.holder === undefined;
      if (isFree && records.isCompacted(job.offset)) {
        this.#closeAs("compacted", job);
        continue;
      }
      const key = records.keyOf(job.offset);
      if (key === undefined) return undefined;
      if (isFirstOfKey(key, busyKeys) && isFree) this.#offer(job, assigner);
    }
    return busyKeys;
  }

  #offer(job: OpenJob, assigner: JobAssigner): void {
    const { nowMs, workers } = this.#situation;
    if (job.step === "park") return;
    if (job.delayMs > 0 && !this.#isDue(this.#situation.sinceMs(job) + job.delayMs, nowMs)) return;
    const canBury = ({ options }: JoinedWorker): boolean => options.deadLetters !== undefined;
    if (job.step !== "bury" || workers.some(canBury)) return assigner.give(job.offset, job.step);
    // Without a worker the job waits, because the next worker may have a log for dead letters.
    if (workers.some(({ isAvailable }) => isAvailable))
      this.#release({ ...unchanged(job), step: "park" });
  }

  /** Opens new jobs until the workers or the window are full. Some may wait for their keys. */
  #openNewJobs(records: KnownRecords, assigner: JobAssigner, busyKeys: Set<string>): void {
    const { definition, jobs } = this.#queue;
    const room = definition.window - jobs.size + this.#closed.size;
    for (const offset of records.ahead()) {
      if (assigner.isFull || this.#open.length >= room) return;
      this.#open.push(offset);
      this.#next = offset + 1;
      if (isFirstOfKey(records.keyOf(offset) ?? null, busyKeys)) assigner.give(offset, "run");
    }
    // Compaction may have removed the records after the last one.
    this.#next = Math.max(this.#next, records.readTo);
  }

  #deal({ given: give }: JobAssigner): Deal | undefined {
    const { id, next } = this.#queue;
    const release = [...this.#released.values()];
    const changes = Object.keys(this.#close).length + release.length + give.length;
    if (changes === 0 && this.#next === next) return undefined;
    const opened = { lostTo: this.#lostTo, open: this.#open, next: this.#next };
    const letters = [...this.#letterEnds].map(([log, end]) => ({ log, end }));
    const closed = { close: this.#close, ...(letters.length > 0 && { letters }) };
    return { control: "deal", id, ...closed, release, ...opened, give };
  }

  #isDue(dueMs: number, nowMs: number): boolean {
    if (dueMs > nowMs) this.#dueMs = Math.min(this.#dueMs, dueMs);
    return dueMs <= nowMs;
  }

  #isChanged({ offset }: OpenJob): boolean {
    return this.#closed.has(offset) || this.#released.has(offset);
  }

  #closeAs(closing: Closing, { offset }: OpenJob): void {
    (this.#close[closing] ??= []).push(offset);
    this.#closed.add(offset);
  }

  #release(release: Release): void {
    this.#released.set(release.offset, release);
  }
}

/** Returns the jobs that workers hold, by the ids of the workers. */
export function jobsByWorker({ jobs }: Queue): ReadonlyMap<number, readonly OpenJob[]> {
  const held = new Map<number, OpenJob[]>();
  for (const job of jobs.values()) {
    if (job.holder === undefined) continue;
    const own = held.get(job.holder.id);
    if (own === undefined) held.set(job.holder.id, [job]);
    else own.push(job);
  }
  return held;
}

export function skipsTrimmed(workers: readonly JoinedWorker[]): boolean {
  return workers.some(({ options, stream }) => options.skipTrimmed && stream !== undefined);
}

/** Adds a job's key to the busy keys, and returns whether no earlier open job has that key. */
function isFirstOfKey(key: string | null, busyKeys: Set<string>): boolean {
  if (key === null) return true;
  const isFirst = !busyKeys.has(key);
  busyKeys.add(key);
  return isFirst;
}

function timedOut(limitMs: number): string {
  return `it did not end within ${limitMs} ms`;
}
