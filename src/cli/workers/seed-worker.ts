import { type Summary, summaryOf } from "../../testing/sim/campaign/summary.ts";
import type { RunOptions } from "../../testing/sim/options.ts";
import { runSimulation } from "../../testing/sim/run.ts";
import { serveRequests } from "./worker-process.ts";

async function runSeed(options: RunOptions): Promise<Summary> {
  return summaryOf(await runSimulation(options));
}

serveRequests(runSeed);
