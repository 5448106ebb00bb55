import type { MemoryFigures } from "./figures.ts";
import type { GrownCluster } from "./grown-cluster.ts";
import { memoryOf, resetPeak } from "./process-figures.ts";

/** Runs the load `name`, and returns the peak memory of each node during the run. */
export async function measurePeaks<T>(
  grown: GrownCluster,
  gigabytes: number,
  name: string,
  run: () => Promise<T>,
): Promise<{ readonly memory: MemoryFigures; readonly result: T }> {
  const leader = await grown.leader();
  const followers = grown.cluster.nodes.filter(({ nodeId }) => nodeId !== leader.nodeId);
  for (const node of grown.cluster.nodes) resetPeak(grown.pidOf(node));
  const result = await run();
  const peak = (node: typeof leader): number => memoryOf(grown.pidOf(node)).peakMib;
  const memory = {
    gigabytes,
    name,
    leaderPeakMib: peak(leader),
    followersPeakMib: followers.map(peak),
  };
  return { memory, result };
}
