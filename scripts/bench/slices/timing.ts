import { setTimeout as sleep } from "node:timers/promises";
import { percentile } from "../percentile.ts";

/** What the client measured in one slice. */
export interface Timing {
  /** The number of appends, reads or jobs. */
  readonly operations: number;
  /** The operations per second, counted until the last answer has arrived. */
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The number of answers with the status 429, in a load over HTTP. */
  readonly refusals?: number;
}

/** Does one operation, and resolves with its time in milliseconds. */
export type Timed = () => Promise<number>;

export function timed(operation: () => Promise<unknown>): Timed {
  return async () => {
    const startMs = performance.now();
    await operation();
    return performance.now() - startMs;
  };
}

export async function oneAtATime(count: number, operation: Timed, pauseMs = 0): Promise<Timing> {
  const startMs = performance.now();
  const times: number[] = [];
  while (times.length < count) {
    if (pauseMs > 0) await sleep(pauseMs);
    times.push(await operation());
  }
  return {
    operations: times.length,
    perSecond: perSecondSince(startMs, times.length),
    p50Ms: percentile(times, 0.5),
    p99Ms: percentile(times, 0.99),
  };
}

/**
 * Returns a timing without latencies, because the records of a backlog are not timed one by one.
 */
export function backlogTiming(operations: number, perSecond: number): Timing {
  return { operations, perSecond, p50Ms: NaN, p99Ms: NaN };
}

export function perSecondSince(startMs: number, operations: number): number {
  return (1000 * operations) / (performance.now() - startMs);
}
