import { setTimeout as sleep } from "node:timers/promises";
import type { Admin, QueueDetails, QueueInfo } from "../../client/index.ts";
import { LogError } from "../../common/errors.ts";

const POLL_MS = 200;

/**
 * Waits until a queue has no job that can run without an operator, and resolves with the queue at
 * that moment. Resolves with undefined if `signal` aborts first.
 * @param isBusy returns true while this worker runs a job, so that the leader need not be asked
 */
export async function untilEmpty(
  admin: Admin,
  name: string,
  isBusy: () => boolean,
  signal: AbortSignal,
): Promise<QueueInfo | undefined> {
  for (;;) {
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined);
    if (signal.aborted) return undefined;
    if (isBusy()) continue;
    try {
      const queue = await admin.describeQueue(name, { signal });
      if (hasNothingToRun(queue)) return queue;
    } catch (thrown) {
      // The worker may not have created the queue yet, and it reports a lost cluster itself.
      if (LogError.from(thrown).code === "PERMISSION_DENIED") throw thrown;
    }
  }
}

/** Whether every job that is left is parked, or is held back by parked jobs. */
export function hasNothingToRun(queue: QueueDetails): boolean {
  const { jobs, lag, stopped, unconfirmed, window, workers = [] } = queue;
  // A worker that has not joined, or whose queue is stopped, is about to report its own error.
  if (unconfirmed === true || stopped !== undefined || workers.length === 0) return false;
  if (lag > jobs.length && jobs.length < window) return false;
  const parkedKeys = new Set<string>();
  return jobs.every(({ attempt, key, state }) => {
    const text = key && Buffer.from(key).toString("latin1");
    if (state !== "parked") return attempt === 0 && text !== undefined && parkedKeys.has(text);
    if (text !== undefined) parkedKeys.add(text);
    return true;
  });
}
