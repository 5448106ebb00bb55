import type { NodeId } from "../common/brand.ts";
import type { LogId, LogRef, NamedLog } from "../common/log-id.ts";
import type { NodeLimits } from "../common/node-limits.ts";
import type { Pace } from "../common/pace.ts";
import type { PartitionName, TopicName } from "../common/partition-name.ts";
import type { Problem } from "../common/problems.ts";
import type { TraceEvent } from "../common/trace.ts";
import type { ReplicaApi } from "../features/replica-api.ts";
import type { ProcessorLoad } from "../replica/guards/event-loop-monitor.ts";
import type { MessageRecorder } from "../replica/observers/message-recorder.ts";
import type {
  LogMetrics,
  MetricFamily,
  NodeMetrics,
} from "../replica/observers/metrics/metrics.ts";
import type { LogStatus } from "../replica/replica-api.ts";
import type { LogSettings } from "../statemachine/settings.ts";
import type { SegmentStatus } from "../storage/types.ts";
import type {
  ReceiveLogResponse,
  WireIncomingLog,
  WriteFileRequest,
} from "../wire/messages/admin-messages.ts";

/** The status of a node and of one of its logs. */
export interface NodeStatus extends LogStatus {
  readonly clusterId: string | undefined;
  /** One line that says why the node does not take part yet. */
  readonly waiting: string | undefined;
  /**
   * Set if this node has shut down its copy of the log because that copy is corrupt. `leaderId` is
   * the leader among the other nodes, if one is known.
   */
  readonly closed?: { readonly leaderId: NodeId | undefined };
  /** The version that limits the formats in the log and files (src/common/cluster-version.ts). */
  readonly clusterVersion: number;
  /**
   * The segments are listed only when this field is read, so that the rest of the status is cheap
   * even for a large log.
   */
  readonly segments: readonly SegmentStatus[];
  readonly uptimeMs: number;
  /** The index of the newest configuration that this node has applied, if there is one. */
  readonly committedConfiguration?: number | undefined;
  /** The client addresses of all members. An address is undefined until it has been reported. */
  readonly clientAddresses: ReadonlyMap<NodeId, string | undefined>;
  readonly peerAddresses: ReadonlyMap<NodeId, string | undefined>;
}

/**
 * Returns the leader to which clients should be sent, even if this node has closed its corrupt copy
 * of the log.
 */
export function leaderIn({ closed, raft }: NodeStatus): NodeId | undefined {
  return (raft ?? closed)?.leaderId;
}

/** One log of a node, as the service sees it. */
export interface LogApi extends LogRef {
  readonly nodeId: NodeId;
  /** The metrics of this log. */
  readonly registry: NodeMetrics;
  /**
   * Aborts with `LOG_NOT_FOUND` when the log is deleted, or with `UNAVAILABLE` when this node
   * closes its copy as corrupt.
   */
  readonly deleted: AbortSignal;
  /** @throws LogError UNAVAILABLE before the log is recovered, LOG_NOT_FOUND once it is deleted */
  replica(): ReplicaApi;
  /** The replica, or undefined before the log is recovered. Unlike `replica()`, it never throws. */
  readonly recoveredReplica: ReplicaApi | undefined;
  status(): NodeStatus;
  /** Returns the problems that need an operator. The default log also reports those of the node. */
  problems(): readonly Problem[];
  /**
   * Logs and counts an exception that has failed a call. LogErrors that are thrown on purpose are
   * ignored, so a `catch` block can pass in whatever it has caught.
   */
  readonly unexpected: (thrown: unknown) => undefined;
  /** Returns the recent trace events of this process after `afterSeq`, oldest first. */
  trace(afterSeq?: number): readonly TraceEvent[];
  /** Records the Raft messages that this log sends, until some seconds after the last call. */
  watchMessages(withHeartbeats: boolean): MessageRecorder;
  /** True while this node can serve appends or knows the leader. */
  readonly healthy: boolean;
  /** The reason why this replica does not keep up with the others, if any. */
  readonly behind?: string | undefined;
  /** How long this replica has known of a committed entry that it has not applied yet. */
  readonly lagMs?: number | undefined;
  /**
   * Calls `listener` at every change of role, leader or readiness. Returns a function that removes
   * the listener.
   */
  onChange(listener: () => void): () => void;
}

/** A node with all its logs, as the service sees it. */
export interface NodeApi {
  readonly nodeId: NodeId;
  /** The log that every cluster has. It also stores the cluster's members and its list of logs. */
  readonly defaultLog: LogApi;
  /** Returns the log with this id, or undefined if this node has not tried to open it yet. */
  find(id: LogId): LogApi | undefined;
  /**
   * Returns the log with this id.
   * @throws LogError LOG_NOT_FOUND if it is deleted, UNAVAILABLE while it is not open on this node
   */
  logById(id: LogId): LogApi;
  /**
   * Resolves when this node knows a named log's leader and settings, or the log is deleted.
   * @throws LogError the reason of the signal, if it aborts first
   */
  waitForLeader(id: LogId, signal: AbortSignal): Promise<void>;
  /** Returns the log with this name, or undefined if this node has not tried to open it yet. */
  named(name: PartitionName): LogApi | undefined;
  /** Whether this node knows of a named log with this name, even if it has not opened it yet. */
  knowsLog(name: PartitionName): boolean;
  /** Whether the peers' answers tell of a named log that this node does not know yet. */
  readonly lacksLogs: boolean;
  /** Returns the logs of this node, the default log first. Some may be closed as corrupt. */
  logs(): readonly LogApi[];
  readonly catalogue: CatalogueApi;
  readonly incoming: IncomingApi;
  /** Whether any member has known a program that builds its state from the default log. */
  readonly hasStateMachine: boolean;
  readonly limits: NodeLimits;
  readonly processor: ProcessorLoad;
  /** Returns the problems that the member `nodeId` has reported to this node. */
  problemsOfPeer(nodeId: NodeId): readonly Problem[];
  /** Returns why the cluster cannot rely on this node in every log, or undefined if it can. */
  whyNotReady(): string | undefined;
  /**
   * Returns the names of the logs in which a member has yet to become a voter or has yet to leave.
   */
  logsAwaiting(nodeId: NodeId): readonly string[];
  /** Calls `listener` whenever the members of the cluster or their addresses may have changed. */
  onMembersChange(listener: () => void): void;
  /**
   * Returns the current counters, gauges and histograms of this node and all its logs. With
   * `prefixes`, it returns only those whose names begin with one of them.
   */
  metrics(prefixes?: readonly string[]): readonly MetricFamily[];
  /** Yields the same metrics log by log, the default log first, for a caller that pauses. */
  metricsByLog(prefixes?: readonly string[]): Iterable<LogMetrics>;
  /** Limits the work that all scrapes together do in one turn of the event loop. */
  readonly reportPace: Pace;
}

/** How the catalogue is read. `local` reads what this node has applied, which may be stale. */
export type CatalogueConsistency = "linearizable" | "local";

export interface Creation {
  /** The total number of partitions that the log should have. The default is 1. */
  readonly partitions?: number | undefined;
  /** 16 random hex digits. A retry sends the same token, so that it is recognized as a retry. */
  readonly token?: string | undefined;
}

export interface Extension extends Creation {
  readonly partitions: number;
  /** If true, the call is checked and nothing is created. */
  readonly onlyChecks?: boolean;
}

/**
 * The topic deletions that this node has applied. A cluster records deletions only from cluster
 * version 10 on.
 */
export interface KnownDeletions {
  readonly count: number;
  /**
   * Returns how many topics were deleted after `topic`, or infinity if no deletion of `topic` is
   * known.
   */
  since(topic: TopicName): number;
}

/** Takes the files of restored and copied logs. All promises reject with LogError only. */
export interface IncomingApi {
  /** The number of partitions whose files wait on this disk for their log. */
  readonly count: number;
  /** Whether this node has keys with which it could decrypt such files. */
  readonly hasKeys: boolean;
  /**
   * Checks that this node could serve the log. Unless `onlyChecks` is set, it then takes each
   * partition as far as its files allow, and returns the steps that they have reached.
   */
  receive(log: WireIncomingLog, onlyChecks: boolean): Promise<ReceiveLogResponse["partitions"]>;
  /** Stores a piece of a file, and returns the position of the next piece. */
  write(request: WriteFileRequest): Promise<number>;
  /** Decrypts the name of a group or a queue in a backup, if this node has its key. */
  decryptName(text: string, hash: string, cipherId: LogId): string | undefined;
}

export interface Publication {
  /** Partition 0. After a check, it is set only if the same token has created the log. */
  readonly created: NamedLog | undefined;
  readonly voters: readonly NodeId[];
}

/** The named logs of the cluster. All promises reject with LogError only. */
export interface CatalogueApi {
  /**
   * Creates a log. Omitted settings are taken from this node's configuration. Only the leader of
   * the default log accepts this call.
   * @returns partition 0
   * @throws LogError LOG_EXISTS, INVALID_ARGUMENT
   */
  create(name: string, settings: Partial<LogSettings>, options?: Creation): Promise<NamedLog>;
  /**
   * Creates a log whose files this node has received. Only the leader of the default log accepts
   * this call.
   * @throws LogError LOG_EXISTS, INVALID_ARGUMENT
   */
  publish(log: WireIncomingLog, onlyChecks: boolean): Promise<Publication>;
  /** Returns the settings that this node gives a new log by default. */
  defaultSettings(): LogSettings;
  hasRemoteStore(): boolean;
  deletions(): KnownDeletions;
  /** A dry run of {@link create}: throws the same errors, or returns the new log's settings. */
  check(name: string, settings: Partial<LogSettings>, options?: Creation): Promise<LogSettings>;
  /**
   * Asks the leader of the default log to create a log with that leader's default settings. Any
   * node accepts this call, and forwards it once without retrying. Use {@link list} to learn
   * whether the log exists afterwards.
   * @returns the reason, if the leader refuses and a retry would not help
   */
  want(name: string, partitions: number): Promise<string | undefined>;
  /**
   * Adds partitions to the topic whose partition 0 is the log `id`. The new partitions get
   * `settings`. Only the leader of the default log accepts this call.
   * @throws LogError LOG_NOT_FOUND, INVALID_ARGUMENT
   */
  extend(id: LogId, settings: LogSettings, options: Extension): Promise<void>;
  /**
   * Deletes a log with all its partitions. Only the leader of the default log accepts this call.
   * @throws LogError LOG_NOT_FOUND
   */
  delete(id: LogId): Promise<void>;
  /**
   * Raises the cluster version of the default log, and returns it. The leaders of the named logs
   * follow by themselves. Only the leader of the default log accepts this call.
   * @throws LogError INVALID_ARGUMENT if a member is not known to support the new version
   */
  upgrade(): Promise<number>;
  /** Lists the named logs. The default log is not included. */
  list(consistency: CatalogueConsistency): Promise<readonly NamedLog[]>;
}
