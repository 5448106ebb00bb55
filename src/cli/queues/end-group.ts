import { setTimeout as sleep } from "node:timers/promises";
import { signalGroup } from "../supervisor/processes.ts";

/** This variable has a random id for each run of a command, by which its processes are found. */
export const RUN_VARIABLE = "JOB_RUN_ID";

/** A command has this much time to clean up between SIGTERM and SIGKILL. */
const CLEAN_UP_MS = 2000;
const POLL_MS = 20;

/** Ends a command together with all processes that it has started in its process group. */
export async function endGroup(id: number): Promise<void> {
  signalGroup(id, "SIGTERM");
  // The id of an empty group can be used again, so it gets no further signal.
  for (let waitedMs = 0; hasProcesses(id); waitedMs += POLL_MS) {
    if (waitedMs >= CLEAN_UP_MS) return signalGroup(id, "SIGKILL");
    await sleep(POLL_MS);
  }
}

function hasProcesses(id: number): boolean {
  try {
    return process.kill(-id, 0);
  } catch {
    return false;
  }
}
