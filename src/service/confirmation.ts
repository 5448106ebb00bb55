// A node that is behind, or a leader that was replaced, does not know what exists. So an answer
// that something is absent needs a majority, and a list says whether it has one.
import type { Scheduler } from "../common/ports.ts";
import { deferred } from "../common/promises.ts";
import type { LogApi } from "../runtime/node-api.ts";

/** A list is wanted most when something is wrong, so it waits no longer for a majority. */
const LIST_PATIENCE_MS = 300;

/**
 * Waits a moment for this node to have all that the logs have acknowledged.
 * @returns the logs for which a majority has confirmed it
 */
export async function confirmedLogs(
  logs: readonly LogApi[],
  scheduler: Scheduler,
): Promise<ReadonlySet<LogApi>> {
  const confirmed = new Set<LogApi>();
  const asked = logs.map(async (log) => {
    await log.replica().reader.offsets("linearizable");
    confirmed.add(log);
  });
  const { promise, resolve } = deferred<void>();
  const cancel = scheduler.after(LIST_PATIENCE_MS, resolve);
  await Promise.race([Promise.allSettled(asked), promise]);
  cancel();
  return new Set(confirmed);
}

/**
 * Makes sure that a leader was not replaced, before it decides by what it knows. Other nodes pass,
 * because they refuse such calls anyway.
 * @throws LogError when no majority follows this leader
 */
export async function confirmLeader(log: LogApi): Promise<void> {
  if (log.status().raft?.role === "leader") await log.replica().reader.offsets("linearizable");
}
