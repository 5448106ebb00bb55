/** Prints a {@link Recovery}. usage: recovery-load TARGET_JSON NODES_JSON */
import { setTimeout as sleep } from "node:timers/promises";
import { exitOnSignals } from "../child.ts";
import { shareOfCore } from "../idle.ts";
import { appenders, createLogs, openLogsClient } from "../many-logs/logs-client.ts";
import type { PeerTarget } from "../peers/systems.ts";
import { limitCpu } from "./cpu-limits.ts";
import {
  type Append,
  isServed,
  LOGS,
  NEVER_MS,
  PASSES,
  PER_SECOND,
  recoveredAtMs,
  SERVED_MS,
} from "./recovered.ts";

export interface Recovery {
  /**
   * The CPU that a node needs for the load, and the CPU limit that it gets, in percent of a core.
   */
  readonly need: number;
  readonly limit: number;
  /** The number of appends that were served in the last pass over all logs before the pause. */
  readonly servedBefore: number;
  /** The time from the end of the pause to the recovery, or null if the cluster never recovered. */
  readonly recoveredMs: number | null;
  /** The number of appends that were served in the final pass over all logs. */
  readonly servedAtEnd: number;
}

const PAUSE_MS = 1200;
const PASS_MS = (1000 * LOGS) / PER_SECOND;
/** The limit is this many times what a node needs for the load. */
const HEADROOM = 2;
const POLL_MS = 500;

const [target = "{}", nodes = "{}"] = process.argv.slice(2);
const { pids, cpus } = JSON.parse(nodes) as { pids: number[]; cpus?: number };
exitOnSignals();
const client = await openLogsClient(JSON.parse(target) as PeerTarget);
await createLogs(client, LOGS);
const all = await appenders(client, { first: 0, logs: LOGS });

// Appends are sent at a fixed rate without waiting for answers, as by many independent users.
const appends: Append[] = [];
setInterval(() => {
  const append: Append = { sentMs: performance.now() };
  void all[appends.length % LOGS]?.().then(
    () => (append.ackedMs = performance.now()),
    () => undefined,
  );
  appends.push(append);
}, 1000 / PER_SECOND);

function servedOfLastPass(): number {
  const decided = appends.filter(({ sentMs }) => sentMs < performance.now() - SERVED_MS);
  return decided.slice(-LOGS).filter(isServed).length;
}

// A new node needs more CPU until its code is optimized, so the measurement waits four passes.
const times = { settleMs: 4 * PASS_MS, measuredMs: 2 * PASS_MS };
const need = (await shareOfCore(pids, times)) / pids.length;
const limit = cpus === undefined ? HEADROOM * need : 100 * cpus;
limitCpu(pids, limit / 100);
await sleep(PASS_MS + SERVED_MS);
const servedBefore = servedOfLastPass();

for (const pid of pids) process.kill(pid, "SIGSTOP");
await sleep(PAUSE_MS);
for (const pid of pids) process.kill(pid, "SIGCONT");

const [resumedMs, first] = [performance.now(), appends.length];
const endMs = resumedMs + NEVER_MS + PASSES * PASS_MS + SERVED_MS;
let atMs: number | undefined;
while (atMs === undefined && performance.now() < endMs) {
  await sleep(POLL_MS);
  atMs = recoveredAtMs(appends.slice(first));
}
const afterMs = Math.ceil((atMs ?? Infinity) - resumedMs);
const recovery: Recovery = {
  need: Number(need.toFixed(1)),
  limit: Number(limit.toFixed(1)),
  servedBefore,
  recoveredMs: afterMs < NEVER_MS ? afterMs : null,
  servedAtEnd: servedOfLastPass(),
};
console.log(JSON.stringify(recovery));
process.exit(0);
