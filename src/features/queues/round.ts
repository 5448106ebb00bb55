// This file plans the log entries that the leader appends next for a queue. It uses no clock and no
// I/O.
import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { QUEUE_ID_BASE } from "../../common/frame.ts";
import { MAX_DETAILED_JOBS } from "../../common/limits.ts";
import type { LogId } from "../../common/log-id.ts";
import type { AppendBatch } from "../../replica/appends/append-api.ts";
import type { OpenJob } from "../../statemachine/open-jobs.ts";
import type {
  CloseReason,
  Deal,
  NextStep,
  Opening,
  Release,
  StoredText,
} from "../../statemachine/queue-controls.ts";
import { type Queue, trimmedJobs } from "../../statemachine/queues.ts";
import { afterCrash, afterFailure, unchanged, withJitter } from "./attempts.ts";
import { JobAssigner } from "./job-assigner.ts";
import { JobOpener } from "./job-opener.ts";
import { JobPicker } from "./job-picker.ts";
import type { KnownRecords } from "./job-records.ts";
import { bytesOf, type JoinedWorker } from "./joined-worker.ts";
import { type Allotment, type Demand, NO_DEMAND } from "./offers.ts";
import type { ReportedOutcome } from "./queues-api.ts";
import type { RoundInput } from "./round-input.ts";

/**
 * The most distinct error texts that a queue stores. Once the limit is reached, a failed job's
 * error text is not stored if it is a new one. The limit depends on what happens to the job next.
 * It is higher for jobs that will not run again, because an operator will need their errors.
 */
const KEPT_ERRORS: Readonly<Record<NextStep, number>> = {
  run: MAX_DETAILED_JOBS / 2,
  runAlone: MAX_DETAILED_JOBS / 2,
  park: MAX_DETAILED_JOBS,
  bury: Number.POSITIVE_INFINITY,
};
const UNKEPT_ERROR = "its error is not kept, because too many jobs wait with different errors";
/**
 * A job whose result is waiting for disk space normally does not count against its worker's
 * capacity. Once this many jobs are waiting like that, they all count.
 */
const MAX_UNSTORED_RESULTS = 1000;

/** The entries that the leader appends together for a queue: the results, and then the deal. */
export interface Round {
  readonly results: readonly AppendBatch[];
  /**
   * The entry that records the changes to the queue's jobs. Undefined if this round changes no job.
   */
  readonly deal: Deal | undefined;
  /** The job outcomes, as reported by workers, that these entries record. */
  readonly outcomes: ReadonlySet<ReportedOutcome>;
  /** The time at which the leader should plan again, because there may be something to do then. */
  readonly dueMs: number;
  readonly demand: Demand;
  /** What the round means for the workers that get jobs only for their offers. */
  readonly allotments: ReadonlyMap<JoinedWorker, Allotment>;
  /** The objects that have planned this round. They are only there to be kept alive. */
  readonly planners: readonly object[];
}

export function planRound(input: RoundInput): Round {
  return new RoundPlanner(input).plan();
}

class RoundPlanner {
  readonly #input: RoundInput;
  readonly #queue: Queue;
  readonly #results: AppendBatch[] = [];
  readonly #outcomes = new Set<ReportedOutcome>();
  readonly #close: Partial<Record<CloseReason, number[]>> = {};
  readonly #closed = new Set<number>();
  readonly #letterEnds = new Map<LogId, number>();
  readonly #released = new Map<number, Release>();
  /**
   * The jobs whose results wait for disk space. Their worker keeps them even if its lease expires.
   */
  readonly #unstored = new Set<number>();
  readonly #planners: object[] = [this];
  #outcomeBytes = 0;
  #takenBack = 0;
  #opening: Opening;
  #nextStartMs: number | undefined;
  #demand = NO_DEMAND;
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(input: RoundInput) {
    this.#input = input;
    this.#queue = input.queue;
    this.#opening = { open: [], next: input.queue.next };
  }

  plan(): Round {
    const { health, nowMs, records, workers } = this.#input;
    // Record the outcomes first, so that no job is taken from a worker that has finished it.
    const upToDate = workers.filter((worker) => this.#takeOutcomes(worker));

    const held = jobsByWorker(this.#queue, (job) => !this.#isChanged(job));
    const jobsOf = ({ holder }: JoinedWorker): readonly OpenJob[] => held.get(holder.id) ?? [];
    for (const worker of upToDate) this.#takeBack(worker, jobsOf(worker));

    const runningOn = (worker: JoinedWorker): OpenJob[] =>
      jobsOf(worker).filter((job) => this.#usesCapacity(job, worker));
    const assigner = new JobAssigner(workers, runningOn, health, nowMs);
    if (records !== undefined && !this.#queue.stopped) this.#dealFrom(records, assigner);

    const allotments = new Map<JoinedWorker, Allotment>();
    for (const worker of workers) {
      if (worker.offers === undefined) continue;
      const { given, isWilling } = assigner.outcomeFor(worker);
      allotments.set(worker, { unsent: given + worker.unsentAmong(runningOn(worker)), isWilling });
    }

    return {
      results: this.#results,
      deal: this.#deal(assigner),
      outcomes: this.#outcomes,
      dueMs: this.#dueMs,
      demand: this.#demand,
      allotments,
      planners: this.#planners,
    };
  }

  /** Records the outcomes of a worker. Returns false if some must wait for the next round. */
  #takeOutcomes(worker: JoinedWorker): boolean {
    for (const outcome of worker.outcomes) {
      const job = worker.held(this.#queue, outcome.id);
      if (job === undefined || this.#isChanged(job)) continue;
      if (outcome.results !== undefined && this.#input.space.holdsBack("results")) {
        this.#unstored.add(job.offset);
        continue;
      }

      if (this.#outcomeBytes >= this.#input.roundBytes) return false;
      if (outcome.admit?.() === false) continue;
      this.#outcomeBytes += bytesOf(outcome);
      this.#record(outcome, job, worker);
    }
    return true;
  }

  /**
   * Whether a job counts against its worker's capacity. A job that only waits for disk space
   * usually does not count, so that the worker can still run jobs that store no results.
   */
  #usesCapacity({ offset, step }: OpenJob, worker: JoinedWorker): boolean {
    if (this.#released.has(offset)) return false;
    if (step === "bury") return !this.#input.space.holdsBack("dead letters");
    if (!this.#unstored.has(offset)) return true;
    return this.#unstored.size >= MAX_UNSTORED_RESULTS || !worker.hasFewOutcomes;
  }

  #record(outcome: ReportedOutcome, job: OpenJob, worker: JoinedWorker): void {
    const { error, results } = outcome;
    this.#outcomes.add(outcome);
    if (error !== undefined) return this.#fail(job, this.#input.encrypt(error), worker, outcome);
    if (job.step === "bury") return this.#bury(job, outcome, worker);

    this.#input.health.finished(worker.holder.id, job);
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

  #fail(job: OpenJob, error: StoredText, worker: JoinedWorker, outcome?: ReportedOutcome): void {
    const { health, random, room } = this.#input;
    const { holder, options } = worker;
    const release = withJitter(afterFailure(job, error, options, outcome), options, random);
    // If the handler has asked for no further attempt, the job is at fault, so the failure does not
    // count against the worker.
    if (release.failures > job.failures && !outcome?.givesUp) health.failed(holder.id, job);
    const { errors } = this.#queue.jobs;
    const fits = room.keepsNewErrors || release.step === "bury";
    const isKept = (fits && errors.size < KEPT_ERRORS[release.step]) || errors.usesOf(error) > 0;
    this.#release(isKept ? release : { ...release, error: UNKEPT_ERROR });
  }

  #bury(job: OpenJob, outcome: ReportedOutcome, { holder }: JoinedWorker): void {
    this.#closeAs("deadLetters", job);
    // Remember the end offset of the dead-letter log to which the worker has written the job. Look
    // that log up in the worker's current options, because a worker may choose another dead-letter
    // log when it reconnects.
    const { letterLog: log = holder.deadLetters, letterOffset = 0 } = outcome;
    if (log !== undefined) {
      this.#letterEnds.set(log, Math.max(this.#letterEnds.get(log) ?? 0, letterOffset + 1));
    }
  }

  /**
   * Takes jobs back from a worker: all of them if its lease has expired, and otherwise those that
   * have timed out or cannot be sent to it. Jobs beyond `roundJobs` wait for the next round.
   */
  #takeBack(worker: JoinedWorker, held: readonly OpenJob[]): void {
    const { records, roundJobs } = this.#input;
    const { delivered, holder, isLost, options } = worker;
    const jobs = held.filter(({ offset }) => !this.#unstored.has(offset));
    let running = isLost ? jobs.filter(({ offset }) => delivered.has(offset)).length : 0;
    const ranAlone = running === 1;

    for (const job of jobs) {
      const delivery = delivered.get(job.offset);
      // A single job that is left over would look to the next round as if it had run alone.
      const isLast = isLost && delivery !== undefined && running === 1;
      if (this.#takenBack >= roundJobs && !isLast) continue;

      if (delivery === undefined) {
        const isStuck = worker.isStuck(this.#input.sinceMs(job));
        if (isLost || isStuck || records?.isGone(job.offset) === true) {
          this.#release(unchanged(job));
        }
      } else if (isLost) this.#release(afterCrash(job, job.holder ?? holder, ranAlone));
      else if (worker.isOverdue(delivery)) this.#fail(job, timedOut(options.jobTimeoutMs), worker);

      if (!this.#released.has(job.offset)) continue;
      this.#takenBack++;
      if (delivery !== undefined) running--;
    }
  }

  #dealFrom(records: KnownRecords, assigner: JobAssigner): void {
    const input = this.#input;
    const { logStartOffset } = records;
    if (input.schedule.trimmed(logStartOffset) > 0) return this.#skipTrimmed(logStartOffset);

    for (const offset of records.compacted) {
      const job = this.#queue.jobs.get(offset);
      if (job !== undefined && job.holder === undefined) this.#closeAs("compacted", job);
    }
    if (this.#queue.definition.byKey) this.#scheduleSuccessors();

    const opener = new JobOpener(input, records, this.#closed);
    const picker = new JobPicker(input, assigner, this.#closed);
    this.#planners.push(opener, picker);
    picker.pick(opener);
    for (const job of picker.deadJobsToPark) this.#release({ ...unchanged(job), step: "park" });

    this.#opening = opener.opening;
    this.#nextStartMs = picker.pace.nextStartMs;
    this.#dueMs = picker.nextLookMs;
    this.#demand = picker.demand(opener);
  }

  /**
   * For each job that is being closed, schedules the next job with the same key, so that the same
   * entry can assign it to a worker.
   */
  #scheduleSuccessors(): void {
    const { schedule } = this.#input;
    for (const offset of this.#closed) {
      const keyHash = schedule.keys.hashOf(this.#queue.jobs.get(offset) as OpenJob);
      if (schedule.firstOf(keyHash) === offset) {
        schedule.scheduleNextOfKey(keyHash, this.#input, this.#closed);
      }
    }
  }

  #skipTrimmed(logStartOffset: number): void {
    const { roundJobs, workers } = this.#input;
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
    const namesLetterLog =
      letters.length > 0 || give.some(({ holder }) => holder.deadLetters !== undefined);
    const keepsAll = namesLetterLog && this.#input.clusterVersion >= SINCE_VERSION.allLetterLogs;
    return {
      control: "deal",
      id,
      ...closed,
      ...(keepsAll && { allLetterLogs: true }),
      release,
      ...this.#opening,
      give,
      nextStartMs: this.#nextStartMs,
    };
  }

  #isChanged({ offset }: OpenJob): boolean {
    return this.#closed.has(offset) || this.#released.has(offset);
  }

  #closeAs(closing: CloseReason, { offset }: OpenJob): void {
    (this.#close[closing] ??= []).push(offset);
    this.#closed.add(offset);
  }

  #release(release: Release): void {
    this.#released.set(release.offset, release);
  }
}

/** Returns the jobs that workers hold, by the ids of the workers. */
export function jobsByWorker(
  { jobs }: Queue,
  isWanted?: (job: OpenJob) => boolean,
): ReadonlyMap<number, readonly OpenJob[]> {
  const held = new Map<number, OpenJob[]>();
  for (const job of jobs.held.values()) {
    if (job.holder === undefined || isWanted?.(job) === false) continue;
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
