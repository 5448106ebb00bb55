import { setTimeout as sleep } from "node:timers/promises";

const PATIENCE_MS = 60_000;

/** Retries `open`, because a cluster that has just started may have no leader yet. */
export async function whenReady<T>(open: () => Promise<T>): Promise<T> {
  for (;;)
    try {
      return await open();
    } catch (error) {
      if (performance.now() > PATIENCE_MS) throw error;
      await sleep(100);
    }
}
