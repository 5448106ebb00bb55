import { setTimeout as sleep } from "node:timers/promises";

const TIMEOUT_MS = 60_000;

/** Retries `open`, because a cluster that has just started may have no leader yet. */
export async function whenReady<T>(open: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await open();
    } catch (error) {
      if (performance.now() > TIMEOUT_MS) throw error;
      await sleep(100);
    }
  }
}
