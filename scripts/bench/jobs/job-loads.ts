import type { Timed } from "../slices/timing.ts";
import { type Handler, type JobLog, type WorkerOptions } from "./job-log.ts";

const MANY_PLACES: WorkerOptions = { places: 64 };

/**
 * Works off the jobs with the offsets from `from` up to `to`. Resolves when their outcomes are
 * stored. Each job fails in all its attempts but the last.
 * @throws Error unless each job ran exactly `attempts` times
 */
async function workOff(
  log: JobLog,
  { from, to }: { readonly from: number; readonly to: number },
  attempts: number,
  handler: Handler,
): Promise<void> {
  const runs = new Uint8Array(to - from);
  let left = runs.length * attempts;
  const begun = Promise.withResolvers<void>();
  const stop = await log.work((offset) => {
    const attempt = (runs[offset - from] ?? 0) + 1;
    runs[offset - from] = attempt;
    if (--left === 0) begun.resolve();
    if (attempt < attempts) throw new Error("the job has failed");
    return handler(offset);
  }, MANY_PLACES);
  await begun.promise;
  await stop();
  if (left === 0 && runs.every((count) => count === attempts)) return;
  throw new Error(`not every job from ${from} to ${to} ran exactly ${attempts} times`);
}

/** Measures how fast empty handlers work off a backlog, from the first job to the last outcome. */
export async function emptyJobsPerSecond(
  log: JobLog,
  offsets: { readonly from: number; readonly to: number },
): Promise<number> {
  let startMs: number | undefined;
  await workOff(log, offsets, 1, () => void (startMs ??= performance.now()));
  return (1000 * (offsets.to - offsets.from)) / (performance.now() - (startMs ?? 0));
}

/** Works off a backlog in which each job fails once. */
export function retryEachJob(
  log: JobLog,
  offsets: { readonly from: number; readonly to: number },
): Promise<void> {
  return workOff(log, offsets, 2, () => {});
}

/**
 * Starts the workers. The returned function appends a job, and measures the time until its handler
 * runs.
 */
export async function startJobDelivery(log: JobLog): Promise<Timed> {
  let run = Promise.withResolvers<{ readonly offset: number; readonly atMs: number }>();
  let next = 0;
  await log.work((offset) => run.resolve({ offset, atMs: performance.now() }), MANY_PLACES);
  return async () => {
    run = Promise.withResolvers();
    const startMs = performance.now();
    const [{ offset, atMs }] = await Promise.all([run.promise, log.append(["job"])]);
    if (offset !== next) throw new Error(`job ${offset} ran instead of job ${next}`);
    next++;
    return atMs - startMs;
  };
}
