import { setTimeout as sleep } from "node:timers/promises";
import type { BenchmarkName } from "../benchmarks.ts";
import { loadOf } from "../cases.ts";
import { cpuTimesUs } from "../cpu-time.ts";
import { type Run, WARM_UP_SECONDS } from "../load.ts";
import type { BenchOptions } from "../options.ts";
import { memoryOf } from "../scale/process-figures.ts";
import type { PeerFigures, PeerRound } from "./figures.ts";
import { BALSA, CEILING, measureInTurn, type Running, type Subject } from "./subjects.ts";

const SETTLE_MS = 5000;
const IDLE_MS = 6000;

async function measureRound({ pids, append }: Running, seconds: number): Promise<PeerRound> {
  const run = (benchmark: BenchmarkName, forSeconds = seconds): Promise<Run> =>
    append({ ...loadOf(benchmark), seconds: forSeconds });
  await run("default-producer", WARM_UP_SECONDS);
  const one = await run("single-append");
  const pipelined = await run("default-producer");
  const batches = await run("batches");
  await sleep(SETTLE_MS);
  const idleUs = cpuTimesUs(pids);
  await sleep(IDLE_MS);
  return {
    oneAtATimeMs: one.p50Ms,
    cpuUs: one.nodesCpuUs,
    pipelined: pipelined.recordsPerSecond,
    batches: batches.recordsPerSecond,
    idlePercent: (100 * (cpuTimesUs(pids) - idleUs)) / (1000 * IDLE_MS),
    peakMib: Math.max(...pids.map((pid) => memoryOf(pid).peakMib)),
  };
}

/** Measures the appends of Balsa, of the bare pipeline and of `others`. */
export function measurePeers(
  others: readonly Subject[],
  options: Pick<BenchOptions, "directory" | "seconds" | "rounds">,
): Promise<readonly PeerFigures[]> {
  const subjects = [BALSA, CEILING, ...others];
  return measureInTurn(subjects, options, (nodes) => measureRound(nodes, options.seconds));
}
