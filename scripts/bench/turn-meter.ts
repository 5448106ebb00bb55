/**
 * Loaded into a node with `--import`. Between two SIGUSR2 it measures the longest turn of the event
 * loop, in CPU time of the main thread: other programs on the machine do not lengthen that. It
 * answers each signal with a line.
 */
import { readFileSync, writeSync } from "node:fs";

function threadCpuMs(): number {
  return Number.parseInt(readFileSync("/proc/thread-self/schedstat", "latin1"), 10) / 1e6;
}

let timer: NodeJS.Timeout | undefined;
let longestMs = 0;

function begin(): void {
  let beforeMs = threadCpuMs();
  timer = setInterval(() => {
    const nowMs = threadCpuMs();
    longestMs = Math.max(longestMs, nowMs - beforeMs);
    beforeMs = nowMs;
  }, 1);
}

process.on("SIGUSR2", () => {
  writeSync(2, `longest turn: ${longestMs}\n`);
  longestMs = 0;
  if (timer === undefined) return begin();
  clearInterval(timer);
  timer = undefined;
});
