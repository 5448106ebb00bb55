import { setTimeout as sleep } from "node:timers/promises";

/**
 * The time after which a wait fails. Conditions come true within seconds, or within a minute on a
 * much slower machine. The time limit of a test is longer, so that the error names the condition.
 */
const HANGS_AFTER_MS = 4 * 60_000;
/** A long wait polls less often, because each poll takes CPU time from the nodes. */
const POLL_MS = { least: 25, most: 250 };
/** The number of turns in which a condition is checked before other processes get the CPU. */
const EAGER_TURNS = 2000;

/** Waits for a condition of this process, checked at every turn of the event loop. */
export async function until(condition: () => boolean): Promise<void> {
  const endMs = performance.now() + HANGS_AFTER_MS;
  for (let turn = 0; !condition(); turn++) {
    if (performance.now() > endMs) throw new Error(`never came true: ${condition.toString()}`);
    await (turn < EAGER_TURNS ? turns(1) : sleep(1));
  }
}

/**
 * Waits for a condition of other processes. Resolves with the first result other than `false` and
 * undefined.
 */
export async function eventually<T>(
  what: string,
  attempt: () => Promise<T | false | undefined> | T | false | undefined,
): Promise<T> {
  const startMs = performance.now();
  for (;;) {
    const answer = await attempt();
    if (answer !== undefined && answer !== false) return answer;
    const waitedMs = performance.now() - startMs;
    if (waitedMs > HANGS_AFTER_MS) throw new Error(`never came true: ${what}`);
    await sleep(Math.min(POLL_MS.least + waitedMs / 10, POLL_MS.most));
  }
}

/** Lets `count` turns of the event loop pass, so that an unwanted event has time to happen. */
export async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

/**
 * Runs a check that has a time limit, and repeats it with a longer limit after each failure. So the
 * check also passes on a slow machine.
 */
export async function withinSomeLimit(check: (limitMs: number) => Promise<void>): Promise<void> {
  for (let limitMs = 100; ; limitMs *= 4) {
    try {
      return await check(limitMs);
    } catch (error) {
      if (limitMs > 10_000) throw error;
    }
  }
}

/** The retry options for a client whose nodes are killed. The test's own time limit ends a hang. */
export const LONG_RETRY = { maxElapsedMs: 1_200_000 };
