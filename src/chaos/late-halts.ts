import type { NodeId } from "../common/brand.ts";
import type { Fault } from "../sim/observations/history.ts";
import type { ChaosCluster } from "./cluster.ts";

/** On a busy machine a node halts so long after the end of the fault that caused it. */
export const LATE_HALT_MS = 5000;

const LOOK_EVERY_MS = 200;

/**
 * Starts nodes again that halt after their fault has ended, which found them still running.
 * @param faults grows while the run goes on
 */
export function restartLateHalts(cluster: ChaosCluster, faults: readonly Fault[]): Disposable {
  const look = (): void => {
    for (const nodeId of dueToRun(faults)) void cluster.start(nodeId);
  };
  const timer = cluster.disks === undefined ? undefined : setInterval(look, LOOK_EVERY_MS);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

/** The nodes that an earlier fault may have halted, and that no present one keeps down. */
export function dueToRun(faults: readonly Fault[]): ReadonlySet<NodeId> {
  const due = new Set(faults.flatMap(({ mayHalt = [] }) => mayHalt));
  for (const { mayHalt = [], stopped = [], untilMs } of faults)
    if (untilMs === undefined) for (const nodeId of [...mayHalt, ...stopped]) due.delete(nodeId);
  return due;
}
