import { driverMs } from "../chaos/cluster.ts";
import { NodeTrace } from "../chaos/node-trace.ts";
import type { OwnCluster } from "../chaos/own-cluster.ts";
import { runEventOf } from "../common/test-recording.ts";
import { TestRecorder } from "./test-recorder.ts";

/** @param output returns what a node has printed, also after the cluster is closed */
export function recorderOfProcesses(
  own: OwnCluster,
  seed: number,
  output: (node: string) => string,
): TestRecorder {
  const events = () => {
    const trace = new NodeTrace();
    for (const node of own.nodeIds)
      for (const line of output(node).split("\n")) trace.add(node, line);
    return trace.events.map(runEventOf);
  };
  const cluster = {
    seed,
    nodes: own.nodeIds,
    originMs: performance.timeOrigin + own.createdMs,
    keptDirectory: own.keepsDirectory ? own.directory : undefined,
    nowMs: driverMs,
    events,
    output,
  };
  return new TestRecorder(cluster, own.createdMs);
}
