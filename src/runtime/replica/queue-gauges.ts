import { CLOSINGS } from "../../statemachine/queue-controls.ts";
import { type Queue, stateOf, trimmedCount } from "../../statemachine/queues.ts";
import type { ReadRange } from "../../wire/answers/group-position.ts";
import { queueLagOf, queueStopOf } from "../../wire/answers/queue-info.ts";
import { readersOf } from "../metrics/computed-metrics.ts";
import type { NodeMetrics, Series } from "../metrics/metrics.ts";

/** A busy queue moves through its window faster than this, so it does not count as blocked. */
const BLOCKED_AFTER_MS = 10_000;

const STATES = ["running", "waiting", "parked"] as const;
const STOPS = ["trimmed", "restored", "sourceDeleted"] as const;

/** The values from which the metrics of one queue are computed. */
export interface QueueStatistics {
  readonly queue: Queue;
  /** The offsets of the log that has the jobs. Undefined if this node has not opened that log. */
  readonly range: ReadRange | undefined;
  readonly isSourceDeleted: boolean;
  /** The connected workers. Undefined unless this node is the leader. */
  readonly workers: readonly { readonly places: number }[] | undefined;
  /** The wall clock, in milliseconds since 1970. */
  readonly nowMs: number;
}

/** Adds the metrics of the queues. `statistics` returns undefined until the log is recovered. */
export function addQueueGauges(
  metrics: NodeMetrics,
  statistics: () => readonly QueueStatistics[] | undefined,
): void {
  const { gauge, counted } = readersOf(metrics, statistics);
  gauge(
    "queue_lag",
    "Jobs of a queue that are not closed.",
    ofEach(({ queue, range }) => queueLagOf(queue.jobs.size, queue.next, range)),
  );
  gauge(
    "queue_open_jobs",
    "Jobs in the window of a queue, by state.",
    ofEachBy("state", STATES, ({ queue }, state) => countIn(queue, state)),
  );
  counted(
    "queue_closed_jobs_total",
    "Jobs that a queue has closed since it was created, by the way in which they were closed.",
    ofEachBy("how", CLOSINGS, ({ queue }, closing) => queue.totals[closing]),
  );
  counted(
    "queue_failed_attempts_total",
    "Attempts that failed, or whose worker disappeared, since the queue was created.",
    ofEach(({ queue }) => queue.totals.failedAttempts),
  );
  gauge(
    "queue_trimmed_jobs",
    "Jobs that retention or a trim deleted before they were done, until the loss is accepted.",
    ofEach(trimmedOf),
  );
  gauge(
    "queue_stopped",
    "1 if a queue deals no jobs, because its source has lost records or was deleted.",
    ofEachBy("reason", STOPS, (one, reason) => {
      const facts = { ...one, isRestored: one.queue.stopped, trimmed: trimmedOf(one) };
      return Number(queueStopOf(facts) === reason);
    }),
  );
  gauge(
    "queue_workers",
    "Workers that are connected to a queue; reported by the leader.",
    ofEach(({ workers }) => workers?.length),
  );
  gauge(
    "queue_blocked",
    "1 if a full window holds jobs back while workers are idle; reported by the leader.",
    ofEach((one) => one.workers && Number(isBlocked(one))),
  );
}

type Read = (queues: readonly QueueStatistics[]) => readonly Series[];

function ofEach(valueOf: (one: QueueStatistics) => number | undefined): Read {
  return (queues) =>
    queues.flatMap((one) => {
      const value = valueOf(one);
      return value === undefined ? [] : [{ labels: labelsOf(one.queue), value }];
    });
}

function ofEachBy<Kind extends string>(
  label: string,
  kinds: readonly Kind[],
  valueOf: (one: QueueStatistics, kind: Kind) => number,
): Read {
  return (queues) =>
    queues.flatMap((one) =>
      kinds.map((kind) => {
        return { labels: { ...labelsOf(one.queue), [label]: kind }, value: valueOf(one, kind) };
      }),
    );
}

/** Anyone who can reach the page can read the labels, so an encrypted name is left out. */
function labelsOf({ definition: { name }, id }: Queue): Record<string, string> {
  return { id: String(id), ...(typeof name === "string" && { queue: name }) };
}

function countIn({ jobs }: Queue, state: (typeof STATES)[number]): number {
  let count = 0;
  for (const job of jobs.values()) if (stateOf(job) === state) count++;
  return count;
}

function trimmedOf({ queue, range }: QueueStatistics): number {
  return trimmedCount(queue, range?.logStartOffset ?? 0);
}

/**
 * Whether jobs wait behind a full window, although at least half of the workers' places are free. A
 * queue whose workers are all busy has a full window too, but a larger one would not help it.
 */
export function isBlocked({ nowMs, queue, range, workers = [] }: QueueStatistics): boolean {
  const { definition, jobs, next } = queue;
  if (jobs.size < definition.window || (range?.highWatermark ?? 0) <= next) return false;
  const places = workers.reduce((sum, worker) => sum + worker.places, 0);
  const running = countIn(queue, "running");
  if (places === 0 || running * 2 > places) return false;
  const idle = [...jobs.values()].filter(({ holder }) => holder === undefined);
  const isOld = idle.some(({ sinceMs }) => nowMs - sinceMs >= BLOCKED_AFTER_MS);
  return isOld || (running === 0 && idle.some(({ step }) => step === "park"));
}
