// A queue on a topic has a state for each partition. This file sets up the state for a partition
// after the first, which continues the queue if that exists in partition 0 already.
import type { QueueSettings } from "../../statemachine/queue-controls.ts";
import { firstSettings, type Queue } from "../../statemachine/queues.ts";
import { optionsMismatch } from "./queue-errors.ts";
import type { FirstPartition, WantedQueue } from "./queues-api.ts";

/**
 * Returns the queue to create. If only the partition is new, and not the queue, it begins at
 * offset 0.
 * @throws LogError INVALID_ARGUMENT if partition 0 would refuse the worker
 */
export async function wantedForPartition(wanted: WantedQueue): Promise<WantedQueue> {
  const { firstPartition } = wanted;
  const first = await firstPartition?.find(true);
  if (first === undefined) return wanted;

  const mismatch = optionsMismatch({ ...wanted, source: firstPartition?.source }, first);
  if (mismatch !== undefined) throw mismatch;
  return { ...wanted, isInNewPartition: true, window: first.definition.window };
}

/**
 * Gives an unused queue the settings that it has in partition 0. Each new worker does this before
 * it gets a job, because the one that created the queue may have been interrupted.
 */
export async function inheritSettings(
  queue: Queue,
  firstPartition: FirstPartition,
  change: (settings: Partial<QueueSettings>) => Promise<unknown>,
): Promise<void> {
  const hasHadJobs = queue.jobs.size > 0 || Object.values(queue.totals).some((total) => total > 0);
  if (hasHadJobs || !areSame(queue.settings, firstSettings(queue.definition))) return;

  // An operator changes partition 0 first, so a change that is overwritten here is found there.
  for (;;) {
    const { settings } = (await firstPartition.find(false)) ?? queue;
    if (areSame(settings, queue.settings)) return;
    await change({ paused: settings.paused, rate: settings.rate, window: settings.window });
  }
}

function areSame(one: QueueSettings, other: QueueSettings): boolean {
  const haveSameRate = one.rate?.jobs === other.rate?.jobs && one.rate?.perMs === other.rate?.perMs;
  return haveSameRate && one.paused === other.paused && one.window === other.window;
}
