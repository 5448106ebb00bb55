import { NO_KEY } from "../../../../statemachine/open-jobs.ts";
import { isDelayed, type Queue, stateOf } from "../../../../statemachine/queues.ts";

/**
 * The {@link JobSummary} of a large queue is cached, because computing it walks over all unfinished
 * jobs. The cache time in ms is the number of jobs divided by this value.
 */
const JOBS_PER_MS = 100;
const LARGE_QUEUE_JOBS = 16_384;

/** A summary of a queue's waiting jobs, for metrics. Times are in milliseconds since 1970. */
export interface JobSummary {
  /** The number of jobs that are not due yet, or wait behind such a job with the same key. */
  readonly delayed: number;
  /** The earliest due time among the waiting jobs that are not delayed. */
  readonly oldestDueMs: number | undefined;
}

/** Computes and caches the {@link JobSummary} of each queue of one log. */
export class JobSummaries {
  readonly #latest = new WeakMap<Queue, { readonly survey: JobSummary; readonly atMs: number }>();

  forQueue(queue: Queue, nowMs: number): JobSummary {
    const { size } = queue.jobs;
    const latest = size > LARGE_QUEUE_JOBS ? this.#latest.get(queue) : undefined;
    if (latest !== undefined && Math.abs(nowMs - latest.atMs) < size / JOBS_PER_MS) {
      return latest.survey;
    }
    const survey = surveyOf(queue, nowMs);
    this.#latest.set(queue, { survey, atMs: nowMs });
    return survey;
  }
}

function surveyOf({ jobs }: Queue, nowMs: number): JobSummary {
  let delayed = 0;
  let oldestDueMs: number | undefined;
  const delayedKeys = new Set<number>();
  // The set of delayed keys is needed only to check a job that is ready to run, and often there is
  // no such job. So the keys first go into this cheaper array, and into the set only on demand.
  const pendingKeys: number[] = [];

  for (const job of jobs.values()) {
    if (stateOf(job) !== "waiting") continue;
    if (isDelayed(job, nowMs)) {
      delayed++;
      if (job.keyHash > NO_KEY) pendingKeys.push(job.keyHash);
      continue;
    }

    while (pendingKeys.length > 0) delayedKeys.add(pendingKeys.pop() as number);
    if (delayedKeys.has(job.keyHash)) delayed++;
    else oldestDueMs = Math.min(oldestDueMs ?? nowMs, job.sinceMs + job.delayMs);
  }

  return { delayed, oldestDueMs };
}
