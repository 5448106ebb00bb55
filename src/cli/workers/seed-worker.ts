import { addUp, EMPTY_SUMMARY, type Summary, summaryOf } from "../../sim/campaign/summary.ts";
import type { RunOptions } from "../../sim/options.ts";
import { runSimulation } from "../../sim/run.ts";
import { yieldToEventLoop } from "../../sim/virtual-time.ts";
import { serveRequests } from "./worker-process.ts";

async function runAll(batch: readonly RunOptions[]): Promise<Summary> {
  let summary = EMPTY_SUMMARY;
  for (const options of batch) {
    summary = addUp(summary, summaryOf(await runSimulation(options)));
    await yieldToEventLoop();
  }
  return summary;
}

serveRequests(runAll);
