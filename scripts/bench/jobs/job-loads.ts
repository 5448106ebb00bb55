import { setTimeout as sleep } from "node:timers/promises";
import { deferred } from "#dist/common/promises.js";
import type { Timed } from "../slices/timing.ts";
import { fill, type Handler, type JobLog, type WorkerOptions, WORKERS } from "./job-log.ts";

const MANY_PLACES: WorkerOptions = { places: 64 };

/**
 * Works off the jobs with the offsets from `from` up to `to`. Resolves when their outcomes are
 * stored.
 * @throws Error unless each job ran exactly once
 */
async function workOff(
  log: JobLog,
  { from, to }: { readonly from: number; readonly to: number },
  options: WorkerOptions,
  handler: Handler,
): Promise<void> {
  const runs = new Uint8Array(to - from);
  let left = runs.length;
  const begun = deferred<void>();
  const stop = await log.work((offset) => {
    runs[offset - from] = (runs[offset - from] ?? 0) + 1;
    if (--left === 0) begun.resolve();
    return handler(offset);
  }, options);
  await begun.promise;
  await stop();
  if (left === 0 && runs.every((count) => count === 1)) return;
  throw new Error(`not every job from ${from} to ${to} ran exactly once`);
}

/** Appends empty jobs, and works them off. */
export async function runEmptyJobs(
  log: JobLog,
  offsets: { readonly from: number; readonly to: number },
): Promise<void> {
  await fill(log, offsets, () => "job");
  await workOff(log, offsets, MANY_PLACES, () => undefined);
}

/** Measures how fast empty handlers work off a backlog, from the first job to the last outcome. */
export async function emptyJobsPerSecond(
  log: JobLog,
  offsets: { readonly from: number; readonly to: number },
): Promise<number> {
  let startMs: number | undefined;
  await workOff(log, offsets, MANY_PLACES, () => void (startMs ??= performance.now()));
  return (1000 * (offsets.to - offsets.from)) / (performance.now() - (startMs ?? 0));
}

/**
 * Starts the workers. The returned function appends a job, and measures the time until its handler
 * runs.
 */
export async function startJobDelivery(log: JobLog): Promise<Timed> {
  let run = deferred<{ readonly offset: number; readonly atMs: number }>();
  let next = 0;
  await log.work((offset) => run.resolve({ offset, atMs: performance.now() }), MANY_PLACES);
  return async () => {
    run = deferred();
    const startMs = performance.now();
    const [{ offset, atMs }] = await Promise.all([run.promise, log.append(["job"])]);
    if (offset !== next) throw new Error(`job ${offset} ran instead of job ${next}`);
    next++;
    return atMs - startMs;
  };
}

const ORDERED = { keys: 1000, burst: 5, jobMs: 200, places: 16 } as const;

/** The rate of {@link orderedJobsPerSecond} if no place were ever free. */
export const IDEAL_ORDERED_PER_SECOND = (1000 * WORKERS * ORDERED.places) / ORDERED.jobMs;

/**
 * Measures slow jobs whose keys come in bursts, from the first handler to the last stored outcome.
 * @throws Error if a job begins before the previous one of its key has ended
 */
export async function orderedJobsPerSecond(log: JobLog): Promise<number> {
  const { keys, burst, jobMs, places } = ORDERED;
  const offsets = { from: 0, to: keys * burst };
  await fill(log, offsets, (offset) => `key-${Math.floor(offset / burst)}`);
  const ended = new Set<number>();
  const early: number[] = [];
  let startMs: number | undefined;
  await workOff(log, offsets, { places, byKey: true }, async (offset) => {
    startMs ??= performance.now();
    if (offset % burst > 0 && !ended.has(offset - 1)) early.push(offset);
    await sleep(jobMs);
    ended.add(offset);
  });
  if (early.length > 0) throw new Error(`job ${early[0]} overtook the previous one of its key`);
  return (1000 * offsets.to) / (performance.now() - (startMs ?? 0));
}
