// A queue ordered by key that has as many open jobs as its `window` allows.
import { expect } from "vitest";
import { MAX_LEASE_MS } from "../../src/common/limits.ts";
import type { Client, Job, Log, WorkOptions } from "../../src/index.ts";
import { eventually } from "./until.ts";

const LOG = "open-jobs";
const QUEUE = "hooks";
/** Each key is named after the state in which its first job stays. */
const KEYS = ["parked", "delayed", "running"];
const WINDOW = 2 * KEYS.length;
const SEGMENT_BYTES = 1024;

/** Fills the window. The job with the key `running` runs until the result is disposed of. */
export async function openJobs(client: Client): Promise<AsyncDisposable> {
  const log = await client.logs.create(LOG, { segmentBytes: SEGMENT_BYTES });
  const stop = new AbortController();
  const handler = async ({ key, offset }: Job): Promise<void> => {
    if (offset >= KEYS.length) return;
    if (key !== "running") throw new Error(`job ${offset} fails`);
    await new Promise((resolve) => stop.signal.addEventListener("abort", resolve));
  };
  const work = (options: WorkOptions) =>
    log.queue(QUEUE, { order: "key", window: WINDOW }).work(handler, options);

  await append(log, ["parked"]);
  const failed = new AbortController();
  await work({ maxAttempts: 1, onFailure: () => failed.abort(), signal: failed.signal });

  const working = work({
    concurrency: 4,
    leaseMs: MAX_LEASE_MS,
    retryDelayMs: 3_600_000,
    onFailure: () => undefined,
    signal: stop.signal,
  });
  await append(log, ["delayed", "running", ...KEYS]);
  await waitForOpenJobs(log, WINDOW);
  await append(log, ["free"]);

  return {
    [Symbol.asyncDispose]: () => {
      stop.abort();
      return working;
    },
  };
}

/** Unblocks the jobs that `openJobs` has left, and checks that each runs once, and in order. */
export async function finishOpenJobs(client: Client): Promise<void> {
  const log = client.log(LOG);
  const calls: Record<string, number[]> = {};
  const stop = new AbortController();
  const handler = ({ key, offset }: Job) => void (calls[key ?? ""] ??= []).push(offset);

  // The worker of the running job is gone, and its lease lasts for an hour.
  await log.admin.dropJobs(QUEUE, [2]);

  // With a larger window, jobs of a new key run, and jobs of the blocked keys still wait.
  await log.admin.changeQueue(QUEUE, { window: 100_000 });
  await append(log, [...KEYS, "free"]);
  const working = log.queue(QUEUE, { order: "key" }).work(handler, { signal: stop.signal });
  await eventually("the jobs of the free key", () => calls["free"]?.length === 2);
  await waitForOpenJobs(log, 6);
  expect(calls).toEqual({ running: [5, 9], free: [6, 10] });

  await log.admin.retryJobs(QUEUE, [0, 1]);
  await waitForOpenJobs(log, 0);
  stop.abort();
  await working;

  expect(calls).toEqual({ parked: [0, 3, 7], delayed: [1, 4, 8], running: [5, 9], free: [6, 10] });
}

/** Each record fills a segment, so that checkpoints have the open jobs. */
async function append(log: Log, keys: readonly string[]): Promise<void> {
  await using producer = log.producer();
  for (const key of keys) await producer.append({ key, value: "x".repeat(SEGMENT_BYTES) });
}

async function waitForOpenJobs({ admin }: Log, count: number): Promise<void> {
  await eventually(`${count} open jobs`, async () => {
    const { jobs, running } = await admin.describeQueue(QUEUE);
    return jobs.length === count && running <= 1;
  });
}
