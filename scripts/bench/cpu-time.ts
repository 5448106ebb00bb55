import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";

/** The length of the kernel's clock tick in microseconds. `/proc/PID/stat` counts in ticks. */
const TICK_US = 1e6 / Number(execFileSync("getconf", ["CLK_TCK"], { encoding: "utf8" }));

/** Adds two adjacent fields of `/proc/PID/stat`, for user and kernel mode, in microseconds. */
function cpuTimeUs(pid: number | "self", first: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The name in parentheses may contain anything, so the split begins after it, at the third field.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[first]) + Number(fields[first + 1])) * TICK_US;
}

/** CPU time that several processes have used so far together, in microseconds. */
export function cpuTimesUs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + cpuTimeUs(pid, 11), 0);
}

/** Like {@link cpuTimesUs}, but finer than a tick, and without the threads that have ended. */
export function threadTimesUs(pids: readonly number[]): number {
  let ns = 0;
  for (const pid of pids) {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      ns += Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10);
    }
  }
  return ns / 1000;
}

/** CPU time of all children of this process that have ended, in microseconds. */
export function cpuTimeOfEndedChildrenUs(): number {
  return cpuTimeUs("self", 13);
}
