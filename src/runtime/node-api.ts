import type { NodeId } from "../common/brand.ts";
import type { LogId, LogRef, NamedLog } from "../common/log-id.ts";
import type { TraceEvent } from "../common/trace.ts";
import type { LogSettings } from "../statemachine/settings.ts";
import type { SegmentStatus } from "../storage/types.ts";
import type { MetricFamily, NodeMetrics } from "./metrics/metrics.ts";
import type { Problem } from "./problems.ts";
import type { ReplicaApi, LogStatus } from "./replica/replica-api.ts";

/** The status of a node and of one of its logs. */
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

/** One log of a node, as the service sees it. */
export interface LogApi extends LogRef {
  readonly nodeId: NodeId;
  /** The metrics of this log. */
  readonly registry: NodeMetrics;
  /** Aborts with `LOG_NOT_FOUND` when the log is deleted. */
  readonly deleted: AbortSignal;
  /** @throws LogError UNAVAILABLE before the log is recovered, LOG_NOT_FOUND once it is deleted */
  replica(): ReplicaApi;
  /** The same for callers that can do without it: absent before the log is recovered. */
  readonly recoveredReplica: ReplicaApi | undefined;
  status(): NodeStatus;
  /** What needs a person. Those of the default log include the problems of the node. */
  problems(): readonly Problem[];
  /** The latest events of this run after `afterSeq`, oldest first: the flight recorder. */
  trace(afterSeq?: number): readonly TraceEvent[];
  /** `true` while this node can serve appends or knows who can. */
  readonly healthy: boolean;
  /** Called at every change of role, leader or readiness; returns how to stop. */
  onChange(listener: () => void): () => void;
}

/** A node with all its logs, as the service sees it. */
export interface NodeApi {
  readonly nodeId: NodeId;
  /** The log that every cluster has. It also stores the cluster's members and its list of logs. */
  readonly defaultLog: LogApi;
  /** Returns the log with this id, or undefined if it is not open on this node. */
  find(id: LogId): LogApi | undefined;
  /**
   * Returns the log with this id.
   * @throws LogError LOG_NOT_FOUND if it is deleted, UNAVAILABLE while it is not open on this node
   */
  of(id: LogId): LogApi;
  /** The logs that are open here, the default log first. */
  logs(): readonly LogApi[];
  readonly catalogue: CatalogueApi;
  /** Why the cluster cannot rely on this node in every log; absent: it can. */
  whyNotReady(): string | undefined;
  /** Names of the logs in which a member does not vote yet, or which it has not left yet. */
  logsAwaiting(nodeId: NodeId): readonly string[];
  /** Calls `listener` whenever the members of the cluster or their addresses may have changed. */
  onMembersChange(listener: () => void): void;
  /** Counters, gauges and histograms of this node and all its logs, each time as they are now. */
  metrics(): readonly MetricFamily[];
}

/** `local`: what this node has applied, which may be out of date. */
export type CatalogueConsistency = "linearizable" | "local";

/** The named logs of the cluster. All promises reject with LogError only. */
export interface CatalogueApi {
  /**
   * Settings that are not given are those with which this node was started. Refused unless this
   * node leads the default log.
   * @param token 16 random hex digits, by which a call that is made again is recognised
   * @throws LogError LOG_EXISTS, INVALID_ARGUMENT
   */
  create(name: string, settings: Partial<LogSettings>, token?: string): Promise<NamedLog>;
  /** Refused unless this node leads the default log. @throws LogError LOG_NOT_FOUND */
  delete(id: LogId): Promise<void>;
  /**
   * Raises the cluster version of the default log, and returns it. The leaders of the named logs
   * follow by themselves. Only the leader of the default log accepts this call.
   * @throws LogError INVALID_ARGUMENT if a member is not known to support the new version
   */
  upgrade(): Promise<number>;
  /** Without the default log. */
  list(consistency: CatalogueConsistency): Promise<readonly NamedLog[]>;
}
