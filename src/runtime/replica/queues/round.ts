// This file decides the next entries of a queue. It has no clock and no I/O.
import { QUEUE_ID_BASE } from "../../../common/frame.ts";
import { MAX_DETAILED_JOBS } from "../../../common/limits.ts";
import type { LogId } from "../../../common/log-id.ts";
import type { OpenJob } from "../../../statemachine/open-jobs.ts";
import type {
  Closing,
  Deal,
  NextStep,
  Opening,
  Release,
  StoredText,
} from "../../../statemachine/queue-controls.ts";
import { type Queue, trimmedJobs } from "../../../statemachine/queues.ts";
import type { AppendBatch } from "../appends/append-api.ts";
import { afterCrash, afterFailure, unchanged, withJitter } from "./attempts.ts";
import { JobOpener } from "./job-opener.ts";
import { JobPicker } from "./job-picker.ts";
import type { KnownRecords } from "./job-records.ts";
import { JobAssigner } from "./job-assigner.ts";
import type { Outcome } from "./queues-api.ts";
import { bytesOf, type JoinedWorker } from "./joined-worker.ts";
import type { Situation } from "./situation.ts";

/** A new error is kept while the queue has fewer than these. That of a dead job matters most. */
const KEPT_ERRORS: Readonly<Record<NextStep, number>> = {
  run: MAX_DETAILED_JOBS / 2,
  runAlone: MAX_DETAILED_JOBS / 2,
  park: MAX_DETAILED_JOBS,
  bury: Number.POSITIVE_INFINITY,
};
const UNKEPT_ERROR = "its error is not kept, because too many jobs wait with different errors";
/** With more results that wait for disk space, their workers get no further jobs. */
const MAX_UNSTORED_RESULTS = 1000;

/** The entries that the leader appends together for a queue: the results, and then the deal. */
export interface Round {
  readonly results: readonly AppendBatch[];
  /** Undefined if nothing but the results changes the queue. */
  readonly deal: Deal | undefined;
  /** The outcomes that these entries record. */
  readonly outcomes: ReadonlySet<Outcome>;
  /** The time at which another round may find something to do. */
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
  /** The jobs whose results wait for disk space. They stay with their workers, even lost ones. */
  readonly #unstored = new Set<number>();
  #outcomeBytes = 0;
  #opening: Opening;
  #nextStartMs: number | undefined;
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(situation: Situation) {
    this.#situation = situation;
    this.#queue = situation.queue;
    this.#opening = { open: [], next: situation.queue.next };
  }

  plan(): Round {
    const { blame, nowMs, records, workers } = this.#situation;
    // A job whose outcome has arrived must not be taken away, so a worker's outcomes come first.
    const upToDate = workers.filter((worker) => this.#takeOutcomes(worker));
    const held = jobsByWorker(this.#queue);
    const jobsOf = ({ holder }: JoinedWorker): OpenJob[] =>
      (held.get(holder.id) ?? []).filter((job) => !this.#isChanged(job));
    for (const worker of upToDate)
      this.#takeBack(
        worker,
        jobsOf(worker).filter(({ offset }) => !this.#unstored.has(offset)),
      );
    const runningOn = (worker: JoinedWorker): OpenJob[] =>
      jobsOf(worker).filter((job) => this.#takesPlace(job, worker));
    const assigner = new JobAssigner(workers, runningOn, blame, nowMs);
    if (records !== undefined && !this.#queue.stopped) this.#dealFrom(records, assigner);
    const outcomes = this.#outcomes;
    return { results: this.#results, deal: this.#deal(assigner), outcomes, dueMs: this.#dueMs };
  }

  /** Records the outcomes of a worker. Returns false if some must wait for the next round. */
  #takeOutcomes(worker: JoinedWorker): boolean {
    for (const outcome of worker.outcomes) {
      const job = worker.held(this.#queue, outcome.id);
      if (job === undefined || this.#isChanged(job)) continue;
      if (outcome.results !== undefined && this.#situation.space.holdsBack("results")) {
        this.#unstored.add(job.offset);
        continue;
      }
      if (this.#outcomeBytes >= this.#situation.roundBytes) return false;
      this.#outcomeBytes += bytesOf(outcome);
      this.#record(outcome, job, worker);
    }
    return true;
  }

  /** A job that only waits for disk space leaves its place to jobs that may need none. */
  #takesPlace({ offset, step }: OpenJob, worker: JoinedWorker): boolean {
    if (step === "bury") return !this.#situation.space.holdsBack("dead letters");
    if (!this.#unstored.has(offset)) return true;
    return this.#unstored.size >= MAX_UNSTORED_RESULTS || !worker.hasFewOutcomes;
  }

  #record(outcome: Outcome, job: OpenJob, worker: JoinedWorker): void {
    const { error, results } = outcome;
    this.#outcomes.add(outcome);
    if (error !== undefined) return this.#fail(job, this.#situation.seal(error), worker, outcome);
    if (job.step === "bury") return this.#bury(job, outcome, worker);
    this.#situation.blame.finished(worker.holder.id, job);
    if (results === undefined) this.#closeAs("finished", job);
    else {
      const id = QUEUE_ID_BASE + this.#queue.id;
      this.#results.push({
        ...results,
        producer: { id, epoch: job.attempt, sequence: job.offset },
      });
      this.#closed.add(job.offset);
    }
  }

  #fail(job: OpenJob, error: StoredText, worker: JoinedWorker, outcome?: Outcome): void {
    const { blame, random } = this.#situation;
    const { holder, options } = worker;
    const release = withJitter(afterFailure(job, error, options, outcome), options, random);
    // A handler that gives up blames the job.
    if (release.failures > job.failures && !outcome?.givesUp) blame.failed(holder.id, job);
    const { errors } = this.#queue.jobs;
    const isKept = errors.size < KEPT_ERRORS[release.step] || errors.usesOf(error) > 0;
    this.#release(isKept ? release : { ...release, error: UNKEPT_ERROR });
  }

  #bury(job: OpenJob, { letterOffset = 0 }: Outcome, { holder }: JoinedWorker): void {
    this.#closeAs("deadLetters", job);
    // The worker may have joined with a new log since it got the job.
    const log = holder.deadLetters;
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
      else if (worker.isOverdue(delivery)) this.#fail(job, timedOut(options.jobTimeoutMs), worker);
    }
  }

  #dealFrom(records: KnownRecords, assigner: JobAssigner): void {
    const situation = this.#situation;
    const { logStartOffset } = records;
    if (situation.schedule.trimmed(logStartOffset) > 0) return this.#skipTrimmed(logStartOffset);
    for (const offset of records.compacted) {
      const job = this.#queue.jobs.get(offset);
      if (job !== undefined && job.holder === undefined) this.#closeAs("compacted", job);
    }
    if (this.#queue.definition.byKey) this.#continueKeys();
    const opener = new JobOpener(situation, records, this.#closed);
    const picker = new JobPicker(situation, assigner, this.#closed);
    picker.pick(opener);
    for (const job of picker.unburied) this.#release({ ...unchanged(job), step: "park" });
    this.#opening = opener.opening;
    this.#nextStartMs = picker.pace.nextStartMs;
    this.#dueMs = picker.nextLookMs;
  }

  /** The next job of a key can be dealt in the round that closes the previous one. */
  #continueKeys(): void {
    const { schedule } = this.#situation;
    for (const offset of this.#closed) {
      const keyHash = schedule.keys.hashOf(this.#queue.jobs.get(offset) as OpenJob);
      if (schedule.firstOf(keyHash) === offset)
        schedule.continueKey(keyHash, this.#situation, this.#closed);
    }
  }

  #skipTrimmed(logStartOffset: number): void {
    const { roundJobs, workers } = this.#situation;
    if (!skipsTrimmed(workers)) return;
    for (const job of trimmedJobs(this.#queue, logStartOffset)) {
      if (this.#close.lost?.length === roundJobs) break;
      this.#closeAs("lost", job);
    }
    const next = Math.max(this.#queue.next, logStartOffset);
    this.#opening = { lostTo: next, open: [], next };
  }

  #deal({ given: give }: JobAssigner): Deal | undefined {
    const { id, next } = this.#queue;
    const release = [...this.#released.values()];
    const changes = Object.keys(this.#close).length + release.length + give.length;
    if (changes === 0 && this.#opening.next === next) return undefined;
    const letters = [...this.#letterEnds].map(([log, end]) => ({ log, end }));
    const closed = { close: this.#close, ...(letters.length > 0 && { letters }) };
    return {
      control: "deal",
      id,
      ...closed,
      release,
      ...this.#opening,
      give,
      nextStartMs: this.#nextStartMs,
    };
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
  for (const job of jobs.held.values()) {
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

function timedOut(limitMs: number): string {
  return `it did not end within ${limitMs} ms`;
}
