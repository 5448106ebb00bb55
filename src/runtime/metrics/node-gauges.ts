import type { NodeStatus } from "../node-api.ts";
import { flag, readersOf } from "./computed-metrics.ts";
import type { NodeMetrics } from "./metrics.ts";

/**
 * Adds the gauges that belong to the node, not to its log.
 * @param freeBytes absent before the free space is known
 */
export function addNodeGauges(
  metrics: NodeMetrics,
  status: () => Pick<NodeStatus, "uptimeMs" | "waiting">,
  freeBytes: () => number | undefined,
): void {
  const { gauge } = readersOf(metrics, status);
  gauge("uptime_seconds", "Since this node started.", ({ uptimeMs }) => uptimeMs / 1000);
  gauge("node_waiting", "1 while it does not take part yet.", (now) => flag(now.waiting));
  metrics.gauge("balsa_disk_free_bytes", "Room left for the data directory.", freeBytes);
}
