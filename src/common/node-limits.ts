import { MAX_APPEND_ENTRIES_BYTES, MAX_UNCOMMITTED_BYTES } from "./limits.ts";

/**
 * The limits at which a node makes work wait or empties a cache (docs/internals/budgets.md). They
 * are a value, and not constants, so that the simulator can make them small enough to be reached.
 */
export const NODE_LIMITS = {
  /** The bytes of all unanswered appends. Above it, the node reads no stream of appends. */
  pendingBytes: 48 << 20,
  /** The bytes of one stream's unanswered appends. Above it, the stream is not read. */
  streamPendingBytes: 8 << 20,
  /** The unsent bytes of one tail or worker. It bounds the memory that a stalled reader holds. */
  unsentBytes: 2 << 20,

  /** The leader stops reading from a worker whose uncommitted outcomes have this many bytes. */
  outcomeBytes: 1 << 20,
  /** A queue's round takes outcomes up to this many bytes, so that its entries stay small. */
  roundBytes: MAX_APPEND_ENTRIES_BYTES / 2,
  /** The memory for the new records of a queue, and separately for those of its open jobs. */
  jobRecordBytes: 1 << 20,
  /** The open jobs of all queues. Above it, jobs wait in their logs. */
  openJobs: 1_000_000,

  /** The elections that a node starts at once. More would only wait for each other's syncs. */
  elections: 3,
  /** The transfers of snapshots to one peer. With two, a large log does not block small ones. */
  snapshotsToPeer: 2,
  /**
   * The concurrent syncs of named logs. Node.js has as many threads for files. Further syncs would
   * wait in Node's own queue, where the sync of a vote cannot overtake them.
   */
  syncs: 4,
  /** The segment files that are open for reading, and separately the compacted and key files. */
  readFiles: 32,

  /** The memory for the newest frames of all logs: enough for three busy or many quiet ones. */
  cachedFrameBytes: 16 << 20,
  /** The memory for the unapplied entries of one log. Above it, they are read from the log. */
  unappliedBytes: 4 << 20,
  /** The memory for the index entries that all logs have read. One log takes up to half. */
  cachedIndexBytes: 8 << 20,
  /** The memory for the blocks of key files, of all logs together. */
  cachedKeyBytes: 32 << 20,
  /** The memory for keeping keys in order. If they need more, a list searches the log. */
  orderedKeyBytes: 64 << 20,
  /** The pairs that all logs with `key.index` have not written to files. They take about 20 MB. */
  recentPairs: 1 << 19,
  /** The records that are read by key at once. Each is read with its whole batch. */
  keyReads: 8,

  /**
   * The memory for the requests and answers of all Kafka connections. Unanswered appends may take
   * `pendingBytes` of it, and the rest is as much as another port has for unfinished requests.
   */
  kafkaMemoryBytes: 128 << 20,
  /** The most unanswered requests of one Kafka connection. A slow node allows fewer. */
  kafkaOpenRequests: 256,
  /** A Kafka connection is read this far ahead while its next request waits. */
  kafkaReadAheadBytes: 64 << 10,
  /** The reads whose results are not yet counted as the memory of a Kafka connection. */
  kafkaReads: 32,
  /** The unknown topics that wait for a majority. One read index may answer them all at once. */
  kafkaLookups: 256,
};

export type NodeLimits = Readonly<typeof NODE_LIMITS>;

/**
 * Returns the limits for a node with this `raft.max.uncommitted.bytes`. Streams must wait before
 * the leader refuses appends. Those that wait take turns, while one that is refused may never get
 * past a flood.
 */
export function limitsBelow(maxUncommittedBytes: number): NodeLimits {
  const share = Math.min(1, maxUncommittedBytes / MAX_UNCOMMITTED_BYTES);
  return {
    ...NODE_LIMITS,
    pendingBytes: share * NODE_LIMITS.pendingBytes,
    streamPendingBytes: share * NODE_LIMITS.streamPendingBytes,
  };
}
