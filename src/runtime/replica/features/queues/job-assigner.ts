import type { OpenJob } from "../../../../statemachine/open-jobs.ts";
import type { Deal } from "../../../../statemachine/queue-controls.ts";
import { isSuspect, capacityWith } from "./attempts.ts";
import type { WorkerHealth } from "./worker-health.ts";
import type { Lane } from "./job-schedule.ts";
import type { JoinedWorker } from "./joined-worker.ts";

/**
 * A retried job waits up to this long for a worker on which it is less likely to fail, before it
 * goes to a riskier worker.
 */
const BETTER_WORKER_WAIT_MS = 5000;
/**
 * A job with only one attempt left waits up to this long for a healthy worker, before it goes to a
 * worker that may be broken.
 */
const LAST_ATTEMPT_WAIT_MS = 300_000;

/** The reasons why a retry may fail on a worker. Each outweighs all smaller ones together. */
const RISK = { failedJob: 1, mayBeBroken: 2, failing: 4 } as const;

interface Load {
  readonly worker: JoinedWorker;
  running: number;
  /** How many jobs the worker may run at once. Jobs suspected of crashing workers reduce it. */
  places: number;
  /**
   * Whether the worker gets only an occasional job to test it, because its jobs keep failing while
   * those of another worker do not.
   */
  readonly isThrottled: boolean;
  /** The most jobs that this assigner may give to the worker. */
  readonly maxGiven: number;
  readonly given: number[];
}

type Candidate = Pick<Load, "isThrottled" | "worker">;

/** Chooses the workers for the jobs of one *deal*, a log entry that assigns jobs to workers. */
export class JobAssigner {
  /** The earliest time at which one of the jobs that had to wait may be given to a worker. */
  nextLookMs = Number.POSITIVE_INFINITY;
  readonly #loads: readonly Load[];
  /**
   * The workers that are briefly congested or disconnected. A job that is being retried may wait
   * for one of these workers.
   */
  readonly #brieflyUnavailable: readonly Candidate[];
  readonly #health: WorkerHealth;
  readonly #nowMs: number;
  #isDraining = false;

  /**
   * @param workers the workers, beginning with the one that has waited longest for a job
   * @param jobsOf returns the jobs that a worker already has and will keep running
   */
  constructor(
    workers: readonly JoinedWorker[],
    jobsOf: (worker: JoinedWorker) => readonly OpenJob[],
    health: WorkerHealth,
    nowMs: number,
  ) {
    this.#health = health;
    this.#nowMs = nowMs;

    const available = workers.filter(({ isAvailable }) => isAvailable);
    this.#brieflyUnavailable = workers
      .filter(({ isAvailable, isLost, stopping }) => !isAvailable && !isLost && !stopping)
      .map((worker) => ({ worker, isThrottled: health.isFailing(worker.holder.id) }));

    const areAllFailing = available.every(({ holder }) => health.isFailing(holder.id));
    this.#loads = available.map((worker) => {
      const { holder, options } = worker;
      const jobs = jobsOf(worker);
      let { places } = options;
      for (const job of jobs) places = Math.min(places, capacityWith(job, options));
      const isThrottled = !areAllFailing && health.isFailing(holder.id);
      const maxGiven = isThrottled
        ? Number(this.#isReached(health.nextProbeMs(holder.id)))
        : places;
      return { worker, running: jobs.length, places, isThrottled, maxGiven, given: [] };
    });
  }

  get isFull(): boolean {
    return !this.#loads.some(hasRoom);
  }

  get given(): Deal["give"] {
    const loads = this.#loads.filter(({ given }) => given.length > 0);
    return loads.map(({ given, worker }) => ({ holder: worker.holder, offsets: given }));
  }

  /** Gives a job that has never run to the least busy worker. Some worker must have room. */
  giveNew(offset: number): void {
    add(leastBusy(this.#loads, hasRoom) as Load, offset);
  }

  /**
   * Gives a job that is already in the queue's state, such as a retry, to the least busy suitable
   * worker.
   * @returns the waiting list (*lane*) in which the job must wait, or undefined if a worker got it
   */
  give(job: OpenJob, dueMs: number): Lane | undefined {
    const choices = this.#choices(job, dueMs);
    const fits = (load: Load): boolean =>
      hasRoom(load) &&
      load.running < capacityAfter(job, load) &&
      this.#mayReduceCapacity(load, job);

    for (const loads of choices) {
      const load = leastBusy(loads, fits);
      if (load === undefined) continue;
      load.places = capacityAfter(job, load);
      add(load, job.offset);
      return undefined;
    }

    if (job.step === "bury") return "dead";
    if (!isSuspect(job)) {
      return this.#loads.some((load) => isLastAttempt(job, load)) ? "lastAttempt" : "retry";
    }
    this.#drainWorkerFor(job, choices.flat());
    return "suspect";
  }

  /**
   * Returns the workers that may get a job, in up to two lists: those on which it is least likely
   * to fail, and the riskier ones that are acceptable because the job has waited long enough.
   */
  #choices(job: OpenJob, dueMs: number): readonly (readonly Load[])[] {
    if (job.step === "bury") {
      return [this.#loads.filter(({ worker }) => worker.options.deadLetters !== undefined)];
    }
    if (job.failures === 0) return [this.#loads];

    const risks = this.#loads.map((load) => this.#riskOf(load, job));
    let least = Math.min(...risks);
    for (const one of this.#brieflyUnavailable) least = Math.min(least, this.#riskOf(one, job));

    const isTolerable = (load: Load, risk: number): boolean => {
      const isLast = isLastAttempt(job, load);
      if (risk & RISK.failing && (isLast || risk & RISK.failedJob)) return false;
      const waitMs =
        isLast && risk & RISK.mayBeBroken ? LAST_ATTEMPT_WAIT_MS : BETTER_WORKER_WAIT_MS;
      return this.#isReached(dueMs + waitMs);
    };

    return [
      this.#loads.filter((_, at) => risks[at] === least),
      this.#loads.filter((load, at) => risks[at] !== least && isTolerable(load, risks[at] ?? 0)),
    ];
  }

  /** Returns the sum of the {@link RISK}s that a retry runs on this worker. */
  #riskOf(one: Candidate, job: OpenJob): number {
    const health = this.#health;
    const { id } = one.worker.holder;
    const isLast = isLastAttempt(job, one);
    const isExcused = isLast && health.isFailing(id, true) && !health.isFailing(id);
    const mayBeBroken =
      health.hasFailedRepeatedly(id, isLast) ||
      (isLast && health.isUnproven(one.worker, job.offset, this.#nowMs));

    return (
      (one.isThrottled || isExcused ? RISK.failing : 0) +
      (mayBeBroken ? RISK.mayBeBroken : 0) +
      (health.hasFailed(id, job.offset) ? RISK.failedJob : 0)
    );
  }

  /**
   * Makes room for a job that is suspected of crashing workers. Such a job may only go to a worker
   * that runs few other jobs. So one worker gets no new jobs until enough of its jobs have
   * finished. The other workers continue as usual.
   */
  #drainWorkerFor(job: OpenJob, loads: readonly Load[]): void {
    const load = leastBusy(loads, (one) => !one.isThrottled && this.#mayReduceCapacity(one, job));
    if (load === undefined || this.#isDraining) return;
    this.#isDraining = true;
    load.places = capacityAfter(job, load);
  }

  /**
   * A worker runs fewer jobs at once while it has a job that is suspected of crashing workers.
   * Returns whether `job` may reduce this worker's capacity in that way. One worker may always drop
   * below half of its capacity. Several may do so only if they are at most half of the workers.
   */
  #mayReduceCapacity(load: Load, job: OpenJob): boolean {
    if (!isBelowHalfCapacity(load, capacityAfter(job, load)) || isBelowHalfCapacity(load)) {
      return true;
    }
    const working = this.#loads.filter(({ isThrottled }) => !isThrottled);
    const reserved = working.filter((one) => isBelowHalfCapacity(one)).length;
    return reserved === 0 || 2 * (reserved + 1) <= working.length;
  }

  #isReached(timeMs: number): boolean {
    if (timeMs > this.#nowMs) this.nextLookMs = Math.min(this.nextLookMs, timeMs);
    return timeMs <= this.#nowMs;
  }
}

function add(load: Load, offset: number): void {
  load.given.push(offset);
  load.running++;
}

function hasRoom({ given, maxGiven, places, running }: Load): boolean {
  return running < places && given.length < maxGiven;
}

/** Returns how many jobs a worker may run at once after it has got this job. */
function capacityAfter(job: OpenJob, { places, worker }: Load): number {
  return Math.min(places, capacityWith(job, worker.options));
}

/**
 * Whether jobs that are suspected of crashing workers have cut this worker to less than half of its
 * configured capacity.
 */
function isBelowHalfCapacity(load: Load, places = load.places): boolean {
  return 2 * places < load.worker.options.places;
}

function isLastAttempt({ failures }: OpenJob, { worker }: Candidate): boolean {
  return failures + 1 >= worker.options.maxAttempts;
}

function leastBusy(loads: readonly Load[], canTake: (load: Load) => boolean): Load | undefined {
  let best: Load | undefined;
  for (const load of loads) {
    if (canTake(load) && (best === undefined || shareOf(load) < shareOf(best))) best = load;
  }
  return best;
}

function shareOf({ running, worker }: Load): number {
  return running / worker.options.places;
}
