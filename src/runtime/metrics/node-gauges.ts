import type { NodeApi, NodeStatus } from "../node-api.ts";
import type { Handshakes } from "../peers/handshakes.ts";
import { flag, readersOf } from "./computed-metrics.ts";
import type { NodeMetrics } from "./metrics.ts";

/**
 * Adds the gauges that belong to the node, not to its log.
 * @param freeBytes returns undefined until the free space is known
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

/** Adds the gauges that say whether the cluster can lose another node. */
export function addReadinessGauges(
  metrics: NodeMetrics,
  node: Pick<NodeApi, "whyNotReady">,
  handshakes: Pick<Handshakes, "reachable">,
): void {
  metrics.gauge("balsa_node_ready", "1 while /readyz answers 200.", () =>
    Number(node.whyNotReady() === undefined),
  );
  metrics.gauge("balsa_peer_reachable", "1 while a member answers this node at its address.", () =>
    [...handshakes.reachable()].map(([peer, is]) => ({ labels: { peer }, value: Number(is) })),
  );
}
