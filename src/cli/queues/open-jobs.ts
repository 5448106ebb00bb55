// This file fetches a queue's open jobs for display. Open jobs are those that the queue has read
// from the log and not yet finished. They are fetched in pages, because there can be many.
import type { Admin, JobFilter, OpenJob, QueueDetails } from "../../client/index.ts";
import { MAX_DETAILED_JOBS } from "../../common/limits.ts";

/** `balsa queue describe` lists a running job as needing attention once it has run this long. */
const LONG_RUNNING_MS = 10_000;

/**
 * Returns a queue's details with the jobs of all pages. Jobs that the queue reads from the log
 * while the pages are fetched may be left out.
 */
export async function withAllJobs(
  admin: Admin,
  name: string,
  filter?: JobFilter,
): Promise<QueueDetails> {
  const options = { filter, maxJobs: MAX_DETAILED_JOBS };
  const { moreJobsFrom, ...queue } = await admin.describeQueue(name, options);
  const pages = [queue.jobs];
  for (let from = moreJobsFrom; from !== undefined && from < queue.nextOffset;) {
    const page = await admin.describeQueue(name, { ...options, from });
    pages.push(page.jobs);
    from = page.moreJobsFrom;
  }
  return { ...queue, jobs: pages.flat() };
}

/**
 * Returns a queue's details with its oldest unfinished jobs. The caller uses them to find the keys
 * that have the most jobs waiting.
 */
export function withOldestJobs(admin: Admin, name: string): Promise<QueueDetails> {
  return admin.describeQueue(name, { maxJobs: MAX_DETAILED_JOBS });
}

/**
 * Returns the jobs that need attention. Parked jobs, which wait for an operator to retry them, come
 * first, followed by failed and long-running jobs.
 * @param jobs the first page of the queue's unfinished jobs
 * @param enough at most this many parked jobs, and this many failed jobs, are fetched from the
 *   later pages
 */
export async function notableJobs(
  admin: Admin,
  name: string,
  { jobs, moreJobsFrom: from }: QueueDetails,
  enough: number,
): Promise<readonly OpenJob[]> {
  const later = async (filter: JobFilter, maxJobs: number): Promise<readonly OpenJob[]> =>
    from === undefined ? [] : (await admin.describeQueue(name, { filter, from, maxJobs })).jobs;
  const pages = await Promise.all([
    later("parked", enough),
    later("failed", enough),
    later("running", MAX_DETAILED_JOBS),
  ]);
  const byOffset = new Map([jobs, ...pages].flat().map((job) => [job.offset, job]));

  const nowMs = Date.now();
  const isNotable = ({ lastError, sinceTimestamp, state }: OpenJob): boolean =>
    state === "parked" ||
    lastError !== undefined ||
    (state === "running" && nowMs - sinceTimestamp >= LONG_RUNNING_MS);
  const isParked = ({ state }: OpenJob): number => Number(state === "parked");
  return [...byOffset.values()]
    .filter(isNotable)
    .sort((a, b) => isParked(b) - isParked(a) || a.offset - b.offset);
}
