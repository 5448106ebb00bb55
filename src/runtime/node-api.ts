import type { NodeId } from "../common/brand.ts";
import type { TraceEvent } from "../common/trace.ts";
import type { SegmentStatus } from "../storage/types.ts";
import type { MetricFamily } from "./metrics/metrics.ts";
import type { LogApi, LogStatus } from "./replica/log-api.ts";

/** The status of a node and of its log. */
export interface NodeStatus extends LogStatus {
  readonly clusterId: string | undefined;
  /** Why the node does not take part yet, one line. */
  readonly waiting: string | undefined;
  /** What the cluster's log and files may hold (src/common/cluster-version.ts). */
  readonly clusterVersion: number;
  /** Listed when this is read, so that the rest costs the same for any log. */
  readonly segments: readonly SegmentStatus[];
  readonly uptimeMs: number;
  /** Client addresses of all members; absent where nobody has said it yet. */
  readonly clientAddresses: ReadonlyMap<NodeId, string | undefined>;
  readonly peerAddresses: ReadonlyMap<NodeId, string | undefined>;
}

/** The node as its service sees it. */
export interface NodeApi {
  readonly nodeId: NodeId;
  /** @throws LogError UNAVAILABLE before the log is recovered */
  log(): LogApi;
  /** The same for callers that can do without it: absent before the log is recovered. */
  readonly recoveredLog: LogApi | undefined;
  status(): NodeStatus;
  /** Counters, gauges and histograms of this node, each time as they are now. */
  metrics(): readonly MetricFamily[];
  /** The latest events of this run after `afterSeq`, oldest first: the flight recorder. */
  trace(afterSeq?: number): readonly TraceEvent[];
  /** `true` while this node can serve appends or knows who can. */
  readonly healthy: boolean;
  /** Called at every change of role, leader or readiness; returns how to stop. */
  onChange(listener: () => void): () => void;
}
