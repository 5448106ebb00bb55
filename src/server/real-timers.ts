import { Socket } from "node:net";
import { MessageChannel } from "node:worker_threads";
import { invalid } from "../common/errors.ts";

const TIMER_TIMEOUT_MS = 500;

/**
 * Throws if the test uses fake timers that do not advance. With such timers, the client's pause
 * before a retry would never end.
 */
export async function checkTimers(caller: string): Promise<void> {
  // This check uses a socket's timeout as its time limit. A test runner cannot fake that timer, but
  // can fake all others, even `AbortSignal.timeout`. A socket's timeout does not keep the process
  // alive, so a message port is held open during the check.
  const limit = new Socket();
  const { port1, port2 } = new MessageChannel();

  const doRun = await new Promise<boolean>((answer) => {
    setTimeout(() => answer(true));
    // After a blocked thread, overdue timers may run out of order. A message comes after them all.
    limit.setTimeout(TIMER_TIMEOUT_MS, () => port2.postMessage("late"));
    port1.once("message", () => answer(false));
  });
  limit.destroy();
  port1.close();

  if (!doRun) {
    throw invalid(
      `${caller} needs real timers, but the test has fake ones`,
      "call useRealTimers() of vi or jest first; createTestCluster() has simulated time",
    );
  }
}
