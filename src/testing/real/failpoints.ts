import type { ProcessCluster } from "../chaos/process-cluster.ts";
import { assert } from "../../common/assert.ts";
import { LogError } from "../../common/errors.ts";
import type { FailpointAction, FailpointHit } from "../../common/failpoints.ts";
import { coversLog } from "../../common/partition-name.ts";
import { systemScheduler } from "../../common/system-platform.ts";
import { checkLogExists, Failpoints } from "../failpoints.ts";

/** How long the nodes get to say whether a log exists. */
const LOOKUP_MS = 5000;

/**
 * Throws if the log does not exist. If no majority of the nodes answers, the log is assumed to
 * exist.
 * @throws LogError LOG_NOT_FOUND
 */
export async function requireLog(own: ProcessCluster, log: string): Promise<void> {
  if (own.seenLogs.some((name) => coversLog(log, name))) return;
  try {
    await own.waitForLeader(log, LOOKUP_MS);
  } catch (thrown) {
    if (LogError.from(thrown).code === "LOG_NOT_FOUND") checkLogExists(log, own.seenLogs);
  }
}

/**
 * Returns the failpoints for a cluster of real processes.
 * @param fired called when a failpoint fires, before the test learns of it. `atMs` is the time at
 * which the node reached the failpoint, on the clock of `performance.now()`.
 */
export function failpointsOfProcesses(
  own: ProcessCluster,
  fired: (hit: FailpointHit, action: FailpointAction, atMs: number) => void,
): Failpoints {
  const journal = own.failpoints;
  assert(journal !== undefined, "the nodes of a test have failpoints");

  return new Failpoints({
    armed: journal,
    after: (ms, run) => systemScheduler.after(ms, run),
    fired(moment, { action }) {
      fired(moment, action, journal.passedAtMs - performance.timeOrigin);
      // The node has already killed or blocked itself. This process, its parent, completes the
      // fault: it waits for a killed node to exit, and sends SIGSTOP to a blocked one.
      if (action === "kill") return own.kill(moment.node);
      return action === "pause" ? own.pause(moment.node) : undefined;
    },
  });
}
