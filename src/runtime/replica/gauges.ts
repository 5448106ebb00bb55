import type { LogIndex, NodeId } from "../../common/brand.ts";
import type { RaftStatus } from "../../raft/status.ts";
import { compacts } from "../../statemachine/settings.ts";
import type { CompactedLog } from "../../storage/compaction/index.ts";
import type { WriteAheadLog } from "../../storage/log/write-ahead-log.ts";
import type { SegmentStatus } from "../../storage/types.ts";
import type { PortCalls } from "../../wire/port-calls.ts";
import type { Connections } from "../../wire/connections.ts";
import { bytesOf, retained, type RetentionInput } from "./maintenance/retention.ts";
import type { NodeMetrics, Series } from "../metrics/metrics.ts";
import type { NodeStatus, SnapshotStatus } from "../node-api.ts";

/** Adds the node's status: its role, its positions in the log, and how far its followers are. */
export function addStatusGauges(metrics: NodeMetrics, status: () => NodeStatus): void {
  const { gauge } = readersOf(metrics, status);
  gauge("uptime_seconds", "Since this node started.", ({ uptimeMs }) => uptimeMs / 1000);
  gauge("node_waiting", "1 while it does not take part yet.", (now) => flag(now.waiting));
  gauge("raft_voter", "1 where its vote counts.", ({ voter }) => (voter ? 1 : 0));
  gauge("raft_log_start_offset", "First offset that may be read.", (now) => now.logStartOffset);
  gauge("raft_log_end_offset", "Offset after the last record, committed or not.", (now) => {
    return now.nextOffset;
  });
  gauge("raft_commit_offset", "Offset after the last committed record.", (now) => {
    return now.highWatermark;
  });
  const { gauge: raft } = readersOf(metrics, () => status().raft);
  raft("raft_has_leader", "1 while a leader is known.", ({ leaderId }) => flag(leaderId));
  raft("raft_is_leader", "1 on the leader.", ({ role }) => (role === "leader" ? 1 : 0));
  raft("raft_role", "Always 1; the role is a label.", ({ role }) => [
    { labels: { role }, value: 1 },
  ]);
  raft("raft_term", "Current term.", ({ currentTerm }) => currentTerm);
  raft("raft_last_index", "Index of the last entry.", ({ lastIndex }) => lastIndex);
  raft("raft_commit_index", "Last entry known to be committed.", (now) => now.commitIndex);
  raft("raft_applied_index", "Last entry applied.", ({ appliedIndex }) => appliedIndex);
  raft("raft_uncommitted_bytes", "Held until a majority has it.", (now) => now.uncommittedBytes);
  raft("raft_damaged", "1 while an entry waits for its repair.", (now) => flag(now.firstFaulty));
  const ofPeers = (name: string, help: string, value: (peer: Peer, now: RaftStatus) => number) =>
    raft(`peer_${name}`, `${help}; reported by the leader.`, (now) =>
      now.peers.map((peer) => ({ labels: { peer: peer.peer }, value: value(peer, now) })),
    );
  ofPeers("match_index", "Last entry a follower is known to have", (peer) => peer.matchIndex);
  ofPeers("lag_entries", "Entries a follower lacks", ({ matchIndex }, { lastIndex }) =>
    Math.max(0, lastIndex - matchIndex),
  );
  ofPeers("inflight_bytes", "Bytes on their way to a follower", (peer) => peer.inflightBytes);
  ofPeers("inflight_batches", "Messages with entries on their way to a follower", (peer) => {
    return peer.inflightMessages;
  });
}

type Peer = RaftStatus["peers"][number];

function flag(fact: unknown): number {
  return fact === undefined ? 0 : 1;
}

/** What the gauges of the log are computed from, each time that they are read. */
export interface LogStatistics {
  readonly input: RetentionInput;
  readonly snapshots: SnapshotStatus;
  readonly compacted: Pick<CompactedLog, "counters" | "fragmentation">;
}

type Segments = readonly SegmentStatus[];

/** Adds the gauges of the log; `view` is absent before the log is recovered. */
export function addLogGauges(metrics: NodeMetrics, view: () => LogStatistics | undefined): void {
  const { gauge, counted } = readersOf(metrics, view);
  gauge("segments", "Segments held, by state.", ({ input }) => byState(input));
  gauge("log_size_bytes", "Bytes of all segments.", ({ input }) => bytesOf(retained(input)));
  gauge("active_segment_bytes", "Bytes of the active segment.", ({ input }) => {
    return input.segments.at(-1)?.bytes;
  });
  gauge("oldest_segment_age_seconds", "Age of the oldest record held.", ({ input }) => {
    const [oldest] = retained(input);
    return oldest && input.nowMs && Math.max(0, input.nowMs - oldest.firstTimestamp) / 1000;
  });
  gauge("retention_pressure_ratio", "Bytes held by retention.bytes.", ({ input }) => {
    const { retentionBytes } = input.settings;
    return retentionBytes && bytesOf(retained(input)) / retentionBytes;
  });
  gauge("compaction_backlog_bytes", "Sealed bytes not compacted.", ({ input }) => backlog(input));
  gauge("compaction_dirty_ratio", "Share of the log not compacted.", ({ input }) => {
    const all = bytesOf(retained(input));
    return all === 0 ? 0 : backlog(input) / all;
  });
  gauge("log_fragmentation_ratio", "Share of segments below half of segment.bytes.", fragmentation);
  gauge("compressed_segments", "Segments kept compressed.", (now) => compressed(now).length);
  gauge("compressed_plain_bytes", "Bytes of segments kept compressed, as they are read.", (now) =>
    bytesOf(compressed(now)),
  );
  gauge("compressed_stored_bytes", "What they take on the disk.", (now) =>
    compressed(now).reduce((sum, { storedBytes = 0 }) => sum + storedBytes, 0),
  );
  gauge("write_amplification_ratio", "Bytes written for a byte that was compacted.", (now) => {
    const { bytesWritten, bytesMerged } = now.compacted.counters;
    return bytesMerged === 0 ? 1 : 1 + bytesWritten / bytesMerged;
  });
  counted("compaction_runs_total", "Compactions done.", (now) => now.compacted.counters.runs);
  counted("compaction_bytes_reclaimed_total", "Bytes read less bytes written.", (now) => {
    const { bytesRead, bytesWritten } = now.compacted.counters;
    return Math.max(0, bytesRead - bytesWritten);
  });
  counted("compaction_records_dropped_total", "Records superseded by newer ones.", (now) => {
    return now.compacted.counters.recordsDropped;
  });
  gauge("snapshot_index", "Last entry of the newest snapshot.", ({ snapshots }) => snapshots.index);
  gauge("snapshot_bytes", "Bytes of all checkpoints.", ({ snapshots }) =>
    bytesOf(snapshots.checkpoints),
  );
  gauge("snapshot_install_inflight", "Snapshots being sent or received.", ({ snapshots }) => {
    return snapshots.transfers.length;
  });
}

/** Registers metrics that are computed from a view when they are read, and absent without one. */
function readersOf<View>(metrics: NodeMetrics, view: () => View | undefined) {
  type Read = (now: View) => number | undefined | readonly Series[];
  const add = (kind: "gauge" | "counted") => (name: string, help: string, read: Read) =>
    metrics[kind](`balsa_${name}`, help, () => {
      const now = view();
      return now && read(now);
    });
  return { gauge: add("gauge"), counted: add("counted") };
}

function byState({ segments, compacted }: RetentionInput): readonly Series[] {
  const states = ["active", "closed", "sealed"] as const;
  const counts = states.map((state) => {
    return { labels: { state }, value: segments.filter((one) => one.state === state).length };
  });
  return [...counts, { labels: { state: "compacted" }, value: compacted.length }];
}

function compressed({ input: { segments, compacted } }: LogStatistics): Segments {
  return [...compacted, ...segments].filter(({ storedBytes }) => storedBytes !== undefined);
}

function backlog({ settings, segments, compactedTo }: RetentionInput): number {
  if (!compacts(settings)) return 0;
  return bytesOf(
    segments.filter(({ state, lastIndex }) => state === "sealed" && lastIndex > compactedTo),
  );
}

function fragmentation({ input }: LogStatistics): number {
  const whole = retained(input).filter(({ state }) => state === "sealed");
  if (whole.length === 0) return 0;
  const small = whole.filter(({ bytes }) => bytes * 2 < input.settings.segmentBytes);
  return small.length / whole.length;
}

/** What the gauges of a replica are computed from, each time that they are read. */
export interface ReplicaStatistics {
  readonly log: Pick<WriteAheadLog, "tail" | "segments" | "offsetAfter">;
  /** Entries taken from clients and not decided yet. */
  readonly pendingProposals: number;
  /** Entries that this node learned to be committed, and applied, since it started. */
  readonly committed: number;
  readonly applied: number;
  /** The followers, where this node leads. */
  readonly peers: readonly { readonly peer: NodeId; readonly matchIndex: LogIndex }[];
  /** Everything that reads the log together, by its producer id. */
  readonly groups: readonly { readonly id: number; readonly lag: number }[];
}

/**
 * Adds the gauges of a replica, and of the disk under it.
 * @param view absent before the log is recovered
 * @param freeBytes absent before the free space is known
 */
export function addReplicaGauges(
  metrics: NodeMetrics,
  view: () => ReplicaStatistics | undefined,
  freeBytes: () => number | undefined,
): void {
  const { gauge, counted } = readersOf(metrics, view);
  gauge("proposals_pending", "Entries taken and not decided yet.", (now) => now.pendingProposals);
  counted(
    "proposals_committed_total",
    "Entries found committed since the start.",
    ({ committed }) => committed,
  );
  counted("proposals_applied_total", "Entries applied since the start.", ({ applied }) => applied);
  // Whoever reaches the page may read it, so it has no names of groups.
  gauge("group_lag", "Records that a group has not committed yet.", ({ groups }) =>
    groups.map(({ id, lag }) => ({ labels: { id: String(id) }, value: lag })),
  );
  metrics.gauge("balsa_disk_free_bytes", "Room left for the data directory.", freeBytes);
  gauge(
    "peer_match_offset",
    "Offset after the last record a follower is known to have; reported by the leader.",
    ({ log, peers }) =>
      peers.map(({ peer, matchIndex }) => {
        return { labels: { peer }, value: offsetAfter(log, matchIndex) };
      }),
  );
  gauge(
    "peer_lag_records",
    "Records a follower lacks, to the segment where it is far behind; reported by the leader.",
    ({ log, peers }) =>
      peers.map(({ peer, matchIndex }) => {
        const value = Math.max(0, log.tail.nextOffset - offsetAfter(log, matchIndex));
        return { labels: { peer }, value };
      }),
  );
}

/** Never reads the disk: for an entry within a sealed segment, the offset where that begins. */
function offsetAfter(log: ReplicaStatistics["log"], index: LogIndex): number {
  const segments = log.segments();
  const holding = segments.find(({ firstIndex, lastIndex }) => {
    return firstIndex <= index && index <= lastIndex;
  });
  if (holding?.state === "sealed")
    return index === holding.lastIndex ? holding.nextOffset : holding.baseOffset;
  if (holding === undefined && index < log.tail.last.index) return segments[0]?.baseOffset ?? 0;
  const offset = log.offsetAfter(index);
  return typeof offset === "number" ? offset : (holding?.baseOffset ?? 0);
}

/** The limits of a port, as far as they are counted; a port for HTTP has no calls. */
export interface CountedPort {
  readonly connections: Connections;
  readonly calls?: PortCalls;
}

/** Adds what is in use of each port's limits, and what was refused because of them. */
export function addPortMetrics(
  metrics: NodeMetrics,
  ports: Readonly<Record<string, CountedPort>>,
): void {
  const each = (values: (port: CountedPort) => Readonly<Record<string, number>>, label: string) =>
    Object.entries(ports).flatMap(([port, counted]) =>
      Object.entries(values(counted)).map(
        ([name, value]): Series => ({ labels: { port, ...(label && { [label]: name }) }, value }),
      ),
    );
  metrics.gauge("balsa_connections", "Connections that are open, by port.", () =>
    each(({ connections }) => ({ open: connections.count }), ""),
  );
  metrics.counted(
    "balsa_connections_closed_total",
    "Connections that this node refused or closed because of a limit, by port and reason.",
    () => each(({ connections }) => ({ ...connections.closed }), "reason"),
  );
  metrics.gauge(
    "balsa_request_bytes",
    "Request bytes that are in memory and not taken yet, by port.",
    () => each(({ calls }) => (calls ? { held: calls.requestBytes } : {}), ""),
  );
  metrics.counted(
    "balsa_calls_refused_total",
    "Calls that this node refused or ended because of a limit, by port and reason.",
    () => each(({ calls }) => (calls ? { ...calls.refused } : {}), "reason"),
  );
}
