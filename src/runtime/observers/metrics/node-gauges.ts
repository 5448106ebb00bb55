import type { FreeSpace } from "../../../storage/disk/file-system.ts";
import type { NodeApi, NodeStatus } from "../../node-api.ts";
import type { Handshakes } from "../../peers/handshakes.ts";
import { flag, readersOf } from "./computed-metrics.ts";
import type { NodeMetrics } from "./metrics.ts";

/**
 * Adds the gauges that belong to the node, not to its log.
 * @param free returns undefined until the free space is known
 */
export function addNodeGauges(
  metrics: NodeMetrics,
  status: () => Pick<NodeStatus, "uptimeMs" | "waiting">,
  free: () => FreeSpace | undefined,
): void {
  const { gauge } = readersOf(metrics, status);
  gauge("uptime_seconds", "Since this node started.", ({ uptimeMs }) => uptimeMs / 1000);
  gauge("node_waiting", "1 while it does not take part yet.", (now) => flag(now.waiting));

  metrics.gauge(
    "balsa_disk_free_bytes",
    "Room left for the data directory.",
    () => free()?.freeBytes,
  );
  metrics.gauge(
    "balsa_disk_free_inodes",
    "Files that can still be created, if the file system has a limit.",
    () => free()?.inodes?.free,
  );
  metrics.gauge(
    "balsa_disk_total_inodes",
    "Files that the file system can hold, if it has a limit.",
    () => free()?.inodes?.total,
  );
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
