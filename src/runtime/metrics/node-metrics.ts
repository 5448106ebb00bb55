import type { LogIndex, NodeId } from "../../common/brand.ts";
import type { Clock } from "../../common/ports.ts";
import type { TraceEvent, TraceEventName } from "../../common/trace.ts";
import {
  altered,
  byteLengthOf,
  type File,
  type FileSystem,
} from "../../storage/disk/file-system.ts";
import type { PeerMessage } from "../../transport/peer-transport.ts";
import {
  type Counter,
  doublingBounds,
  type Histogram,
  type NodeMetrics,
  type Series,
} from "./metrics.ts";

/** What the parts of a node count and measure while they work. */
export class RuntimeMetrics {
  readonly trace: TraceMetrics;
  readonly proposals: ProposalMetrics;
  readonly peers: PeerMetrics;

  constructor(metrics: NodeMetrics, clock: Clock) {
    this.trace = new TraceMetrics(metrics);
    this.proposals = new ProposalMetrics(metrics, clock);
    this.peers = new PeerMetrics(metrics, clock);
  }
}

/** A disk answers in milliseconds, a compaction of gigabytes takes minutes. */
const DURATION_BOUNDS_SECONDS = [0.001, 0.005, 0.02, 0.1, 0.5, 2, 10, 60, 300] as const;

/** Trace events that are counted: name (`balsa_…`) and help of the metric. */
const COUNTED: Partial<Record<TraceEventName, readonly [name: string, help: string]>> = {
  "segment.rolled": ["segment_rolls_total", "Segments begun since this node started."],
  "segment.sealed": ["segments_sealed_total", "Segments sealed since this node started."],
  "segment.rebuilt": [
    "segments_rebuilt_total",
    "Segment files written again because of corruption.",
  ],
  "log.truncated": ["wal_suffix_truncations_total", "Truncations of uncommitted entries."],
  "snapshot.taken": ["snapshots_taken_total", "Snapshot entries applied."],
  "election.started": ["raft_elections_started_total", "Elections this node stood in."],
  "election.won": ["raft_elections_won_total", "Elections this node won."],
  "leader.followed": ["raft_leader_changes_total", "Leaders that this node began to follow."],
  "leader.steppedDown": ["raft_leader_stepdowns_total", "Times this node stopped leading."],
  "entry.damaged": ["entries_damaged_total", "Entries whose bytes were found corrupt."],
  "entry.repaired": ["entries_repaired_total", "Corrupt entries that were repaired from a peer."],
  "snapshot.damaged": ["checkpoints_damaged_total", "Corrupt checkpoints and compacted segments."],
  "upkeep.delayed": ["upkeep_delays_total", "Times segments could not be deleted or compacted."],
};

/** Counts and measures what the node's own trace reports. */
export class TraceMetrics {
  readonly #counters = new Map<string, Counter>();
  readonly #removed: Counter;
  readonly #sent: Counter;
  readonly #received: Counter;
  readonly #streams: Counter;
  readonly #checkpointing: Histogram;
  readonly #compacting: Histogram;
  #compactionStartedMs = 0;
  #diskLow = 0;

  constructor(metrics: NodeMetrics) {
    // An alert on the growth of a counter needs its value before the first time: all begin at 0.
    const counter = (name: string, help: string, label?: string, values: string[] = []) => {
      const made = metrics.counter(`balsa_${name}`, help);
      if (label === undefined) made.add(0);
      else for (const value of values) made.add(0, { [label]: value });
      return made;
    };
    const histogram = (name: string, help: string) =>
      metrics.histogram(`balsa_${name}`, help, DURATION_BOUNDS_SECONDS);
    for (const [event, [name, help]] of Object.entries(COUNTED))
      this.#counters.set(event, counter(name, help));
    const reasons = ["retention", "compaction"];
    const results = ["done", "refused"];
    const [sent, received] = ["snapshot_install_sent_total", "snapshot_install_received_total"];
    this.#removed = counter(
      "segments_removed_total",
      "Segments deleted, by reason.",
      "reason",
      reasons,
    );
    this.#sent = counter(sent, "Snapshots sent, by result.", "result", results);
    this.#received = counter(received, "Snapshots received, by result.", "result", results);
    this.#streams = counter(
      "peer_stream_resets_total",
      "Streams from or to a peer that ended.",
      "peer",
    );
    this.#checkpointing = histogram(
      "snapshot_create_duration_seconds",
      "Time to make a checkpoint durable.",
    );
    this.#compacting = histogram("compaction_duration_seconds", "Time of a compaction run.");
    metrics.gauge("balsa_disk_low", "1 while too little space is left to take appends.", () => {
      return this.#diskLow;
    });
  }

  /** A checkpoint became durable, which is not traced. */
  checkpointed(durationMs: number): void {
    this.#checkpointing.observe(durationMs / 1000);
  }

  traced({ event, facts, time }: TraceEvent): void {
    this.#counters.get(event)?.add();
    if (event === "segment.deleted") this.#removed.add(1, { reason: String(facts["why"]) });
    else if (event === "snapshot.sent") this.#sent.add(1, { result: "done" });
    else if (event === "snapshot.installed") this.#received.add(1, { result: "done" });
    else if (event === "snapshot.refused") {
      const direction = facts["to"] === undefined ? this.#received : this.#sent;
      direction.add(1, { result: "refused" });
    } else if (event === "compaction.started") this.#compactionStartedMs = time;
    else if (event === "compaction.finished")
      this.#compacting.observe((time - this.#compactionStartedMs) / 1000);
    else if (event === "stream.closed") this.#streams.add(1, { peer: String(facts["peer"]) });
    else if (event === "disk.low") this.#diskLow = 1;
    else if (event === "disk.recovered") this.#diskLow = 0;
  }
}

/** 100 µs, less than a sync, to 3.3 s, longer than an election. */
const COMMIT_SECONDS = doublingBounds(100e-6, 16);

/** 10 µs: applying mostly is an addition. To 0.3 s: a look at the disk, or at a corrupt entry. */
const APPLY_SECONDS = doublingBounds(10e-6, 16);

interface Proposed {
  readonly last: LogIndex;
  readonly atMs: number;
}

/** Measures how long groups of entries wait for their majority, and counts those that got none. */
export class ProposalMetrics {
  readonly #clock: Clock;
  readonly #latency: Histogram;
  readonly #applying: Histogram;
  readonly #failed: Counter;
  /** Groups that this leader stamped and that are not committed. */
  #waiting: Proposed[] = [];
  /** A commit that this node learned of and has not applied; one is measured at a time. */
  #unapplied: Proposed | undefined;

  constructor(metrics: NodeMetrics, clock: Clock) {
    this.#clock = clock;
    this.#latency = metrics.histogram(
      "balsa_commit_latency_seconds",
      "Time from the stamping of a group of entries to its commit; reported by the leader.",
      COMMIT_SECONDS,
    );
    this.#applying = metrics.histogram(
      "balsa_apply_latency_seconds",
      "Time from learning of a commit until all up to it is applied.",
      APPLY_SECONDS,
    );
    this.#failed = metrics.counter(
      "balsa_proposals_failed_total",
      "Entries that this node took and did not see committed, by reason.",
    );
    this.#failed.add(0, { reason: "LOST" });
  }

  /** A group that ends with `last` was stamped. */
  proposed(last: LogIndex): void {
    this.#waiting.push({ last, atMs: this.#clock.nowMs() });
  }

  committed(index: LogIndex): void {
    const nowMs = this.#clock.nowMs();
    this.#unapplied ??= { last: index, atMs: nowMs };
    const [oldest] = this.#waiting;
    if (oldest === undefined || oldest.last > index) return;
    const open = this.#waiting.findIndex(({ last }) => last > index);
    const done = this.#waiting.splice(0, open < 0 ? this.#waiting.length : open);
    for (const { atMs } of done) this.#latency.observe((nowMs - atMs) / 1000);
  }

  applied(index: LogIndex): void {
    if (this.#unapplied === undefined || index < this.#unapplied.last) return;
    this.#applying.observe((this.#clock.nowMs() - this.#unapplied.atMs) / 1000);
    this.#unapplied = undefined;
  }

  /** `reason`: the code of the error that their callers received. */
  failed(count: number, reason: string): void {
    if (count > 0) this.#failed.add(count, { reason });
  }

  /** This node stopped leading, and cannot know what became of so many stamped entries. */
  lost(count: number): void {
    this.#waiting = [];
    this.failed(count, "LOST");
  }
}

interface Peer {
  readonly sent: Series;
  readonly received: Series;
  readonly roundTrip: Histogram;
  /** Open streams from and to the peer. */
  streams: number;
  heardMs: number | undefined;
  /** Entries whose acknowledgement is being timed: the first of them, and when it was sent. */
  timed: { readonly firstIndex: number; readonly atMs: number } | undefined;
}

/** Measures what this node and its peers send each other. */
export class PeerMetrics {
  readonly #clock: Clock;
  readonly #sent: Counter;
  readonly #received: Counter;
  readonly #roundTripsOf: (peer: NodeId) => Histogram;
  readonly #peers = new Map<NodeId, Peer>();
  /** The leader, known from the AppendEntries that this node sends and receives. */
  #leads = false;
  #leader: NodeId | undefined;
  #leaderHeardMs = 0;

  constructor(metrics: NodeMetrics, clock: Clock) {
    this.#clock = clock;
    this.#sent = metrics.counter("balsa_peer_sent_bytes_total", "Bytes of entries for a peer.");
    this.#received = metrics.counter(
      "balsa_peer_received_bytes_total",
      "Bytes of entries that a peer sent.",
    );
    this.#roundTripsOf = metrics.histograms(
      "balsa_peer_round_trip_seconds",
      "Time from sending entries until the follower says that its disk has the first of them.",
      "peer",
      COMMIT_SECONDS,
    );
    metrics.gauge(
      "balsa_peer_stream_up",
      "1 while a stream is open: on the leader for each follower, on a follower for its leader.",
      () => this.#streamsUp(),
    );
    metrics.gauge(
      "balsa_peer_last_contact_seconds",
      "Since the last message of a peer: on the leader for each follower.",
      () => this.#contacts(),
    );
    metrics.gauge(
      "balsa_raft_leader_last_contact_seconds",
      "Since the leader's last message; reported by followers.",
      () => {
        if (this.#leads || this.#leader === undefined) return undefined;
        return (clock.nowMs() - this.#leaderHeardMs) / 1000;
      },
    );
  }

  sent(to: NodeId, { message, frames }: PeerMessage): void {
    if (message.type !== "AppendEntries") return;
    const peer = this.#peer(to);
    this.#leads = true;
    if (frames.length === 0) return;
    peer.sent.value += byteLengthOf(frames);
    // The core leaves `entries` empty: the frames beside it are the entries.
    peer.timed ??= { firstIndex: message.prevLogIndex + 1, atMs: this.#clock.nowMs() };
  }

  received(from: NodeId, { message, frames }: PeerMessage): void {
    const peer = this.#peer(from);
    const nowMs = this.#clock.nowMs();
    peer.heardMs = nowMs;
    if (message.type === "AppendEntries") {
      peer.received.value += byteLengthOf(frames);
      this.#leads = false;
      this.#leader = from;
      this.#leaderHeardMs = nowMs;
    } else if (message.type === "AppendEntriesResult") {
      const { timed } = peer;
      if (timed === undefined || message.matchIndex < timed.firstIndex) return;
      peer.roundTrip.observe((nowMs - timed.atMs) / 1000);
      peer.timed = undefined;
    }
  }

  streamOpened(id: NodeId): void {
    this.#peer(id).streams++;
  }

  streamClosed(id: NodeId): void {
    const peer = this.#peer(id);
    peer.streams = Math.max(0, peer.streams - 1);
    peer.timed = undefined;
  }

  /** This node does not lead any more. */
  steppedDown(): void {
    if (this.#leads) this.#leader = undefined;
    this.#leads = false;
    for (const peer of this.#peers.values()) peer.timed = undefined;
  }

  /** The peers that should have a stream: all for a leader, the leader for a follower. */
  #watched(): readonly (readonly [NodeId, Peer])[] {
    return [...this.#peers].filter(([id]) => this.#leads || id === this.#leader);
  }

  #streamsUp(): readonly Series[] {
    return this.#watched().map(([peer, { streams }]) => {
      return { labels: { peer }, value: streams > 0 ? 1 : 0 };
    });
  }

  #contacts(): readonly Series[] {
    const nowMs = this.#clock.nowMs();
    return this.#watched().flatMap(([peer, { heardMs }]) => {
      return heardMs === undefined ? [] : { labels: { peer }, value: (nowMs - heardMs) / 1000 };
    });
  }

  #peer(id: NodeId): Peer {
    let peer = this.#peers.get(id);
    if (peer === undefined) {
      const labels = { peer: id };
      peer = {
        sent: this.#sent.series(labels),
        received: this.#received.series(labels),
        roundTrip: this.#roundTripsOf(id),
        streams: 0,
        heardMs: undefined,
        timed: undefined,
      };
      this.#peers.set(id, peer);
    }
    return peer;
  }
}

/** 50 µs, below what any disk syncs in, to 1.6 s, far above what a cluster can live with. */
const SYNC_SECONDS = doublingBounds(50e-6, 16);
/** 256 bytes, a record of its own, to 64 MiB, a whole segment. */
const WRITE_BYTES = doublingBounds(256, 19);

/**
 * Measures the writes into the `.log` files of segments. All other calls go straight to the file
 * system beneath. Only for a real machine.
 */
export function measuredFileSystem(
  beneath: FileSystem,
  clock: Clock,
  metrics: NodeMetrics,
): FileSystem {
  const syncing = metrics.histogram(
    "balsa_wal_fsync_duration_seconds",
    "Time until the disk had each write into a segment's log file.",
    SYNC_SECONDS,
  );
  const writing = metrics.histogram(
    "balsa_wal_write_duration_seconds",
    "Time of each write into a segment's log file, with its sync where one call does both.",
    SYNC_SECONDS,
  );
  const batches = metrics.histogram(
    "balsa_wal_batch_bytes",
    "Bytes of each write into a segment's log file.",
    WRITE_BYTES,
  );
  const all = metrics
    .counter("balsa_wal_written_bytes_total", "Bytes written into segments' log files.")
    .series();
  // Failed calls are not measured: they end the node.
  const timed = async (call: Promise<void>): Promise<number> => {
    const beganMs = clock.nowMs();
    await call;
    return (clock.nowMs() - beganMs) / 1000;
  };
  const written = (chunks: readonly Uint8Array[], seconds: number): void => {
    writing.observe(seconds);
    const bytes = byteLengthOf(chunks);
    batches.observe(bytes);
    all.value += bytes;
  };
  const measured = (file: File): File => ({
    path: file.path,
    size: () => file.size(),
    read: (into, position) => file.read(into, position),
    async write(chunks, position) {
      written(chunks, await timed(file.write(chunks, position)));
    },
    async writeAndSync(chunks, position) {
      const seconds = await timed(file.writeAndSync(chunks, position));
      syncing.observe(seconds);
      written(chunks, seconds);
    },
    sync: async () => syncing.observe(await timed(file.sync())),
    truncate: (length) => file.truncate(length),
    close: () => file.close(),
  });
  return altered(beneath, {
    async open(path, mode, writes) {
      const file = await beneath.open(path, mode, writes);
      return mode === "read" || !path.endsWith(".log") ? file : measured(file);
    },
  });
}
