import { LogError } from "../common/errors.ts";
import type { Scheduler } from "../common/ports.ts";
import { within } from "../common/scope.ts";

/**
 * Waits for `work`, which goes on if it takes too long.
 * @throws LogError TIMEOUT with the message from `late`
 */
export function withTimeLimit<T>(
  scheduler: Scheduler,
  timeoutMs: number,
  work: Promise<T>,
  late: () => string,
): Promise<T> {
  const ending = new AbortController();
  const cancel = scheduler.after(timeoutMs, () => ending.abort(new LogError("TIMEOUT", late())));
  return within(ending.signal, work).finally(cancel);
}
