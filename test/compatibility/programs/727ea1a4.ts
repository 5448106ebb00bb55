// Release 0.2.0 added queues.
import type { Admin, Client, Job, Log, Names, Queue, QueueInfo, WorkOptions } from "balsa";
import { admin as olderAdmin, settings as olderSettings } from "./58ebfe4e.ts";
import { closing, codec, type Order, recordOf, unused } from "./da35ebd.ts";
import * as before from "./daa994e0.ts";

export function pack(log: Log, handler: (job: Job<Order>) => Promise<void>): Promise<void> {
  const options: WorkOptions = { concurrency: 2, onFailure: ({ attempt }) => attempt };
  return log.queue("packing", { codec, order: "key" }).work(handler, options);
}

const job: Job<Order> = { ...recordOf({ total: 1 }), attempt: 1, signal: AbortSignal.abort() };

export const queue: Queue<Order> = {
  ...closing,
  name: "packing",
  work: async (handler) => void (await handler(job)),
};

export const log: Log = { ...before.log, queue: unused };
export const client: Client = { ...before.client, queue: unused };
export const names: Names = { producers: [], groups: [], kafkaGroups: [] };

export const queueInfo = {
  id: 1,
  name: "packing",
  window: 1024,
  lag: 0,
  nextOffset: 0,
  oldestOffset: 0,
  running: 0,
  waiting: 0,
  parked: 0,
  trimmed: 0,
  totals: { finished: 0, failedAttempts: 0, deadLetters: 0, dropped: 0, lost: 0, compacted: 0 },
  deadLetterLogIds: [],
};
// Refused since 1a9a60fe, which added `paused` and `overBudget`.
queueInfo satisfies QueueInfo;

export const admin = {
  ...olderAdmin,
  queues: async () => [],
  describeQueue: unused,
  retryJobs: async (_queue, jobs) => jobs.length,
  dropJobs: async () => 0,
  deleteQueue: async () => {},
} satisfies Partial<Admin>;
// Refused since 1a9a60fe, which added the calls that pause, change and redrive a queue.
admin satisfies Admin;

export const settings = { ...olderSettings, keyIndex: false };
