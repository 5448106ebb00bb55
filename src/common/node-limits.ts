import { MAX_APPEND_ENTRIES_BYTES, MAX_UNCOMMITTED_BYTES } from "./limits.ts";

/**
 * The limits at which a node makes work wait or empties a cache (docs/internals/budgets.md). They
 * are a value, and not constants, so that the simulator can make them small enough to be reached.
 */
export const NODE_LIMITS = {
  /**
   * The bytes of all unanswered appends. Above this, the node stops reading from append streams.
   */
  pendingBytes: 48 << 20,
  /**
   * The bytes of one stream's unanswered appends. Above this, the node stops reading that stream.
   */
  streamPendingBytes: 8 << 20,
  /**
   * The bytes buffered for sending to one tail or worker. This bounds the cost of a stalled reader.
   */
  unsentBytes: 2 << 20,

  /**
   * The bytes of one worker's uncommitted job results. Above this, the leader stops reading from
   * it.
   */
  outcomeBytes: 1 << 20,
  /**
   * The bytes of job results that a queue's leader proposes at once, so that entries stay small.
   */
  roundBytes: MAX_APPEND_ENTRIES_BYTES / 2,
  /**
   * A queue's memory for records that it has read ahead, and as much again for those of open jobs.
   */
  jobRecordBytes: 1 << 20,
  /**
   * The open jobs of all queues on the node. Above this, further jobs stay unread in their logs.
   */
  openJobs: 1_000_000,

  /** The elections that a node starts at once. More would only wait for each other's syncs. */
  elections: 3,
  /**
   * The concurrent snapshot transfers to one peer. With two, a large log does not block small ones.
   */
  snapshotsToPeer: 2,
  /**
   * The concurrent syncs of named logs. Node.js has as many threads for files. Further syncs would
   * wait in Node's own queue, where the sync of a vote cannot overtake them.
   */
  syncs: 4,
  /** The segment files that are open for reading, and separately the compacted and key files. */
  readFiles: 32,

  /**
   * The cache of the newest entries, for all logs together. It fits three busy logs or many quiet
   * ones.
   */
  cachedFrameBytes: 16 << 20,
  /** The memory for one log's unapplied entries. Entries beyond it are read back from the log. */
  unappliedBytes: 4 << 20,
  /** The cache of segment index entries, for all logs together. One log may take up to half. */
  cachedIndexBytes: 8 << 20,
  /** The cache of blocks from the files that index records by key, for all logs together. */
  cachedKeyBytes: 32 << 20,
  /**
   * The memory for sorted sets of keys. Without room there, a request to list keys searches the
   * log.
   */
  orderedKeyBytes: 64 << 20,
  /** The unwritten (key, offset) pairs of all logs with `key.index`. This many take about 20 MB. */
  recentPairs: 1 << 19,
  /**
   * The concurrent reads of records by key. Each one loads the record's whole batch into memory.
   */
  keyReads: 8,

  /**
   * The memory for the requests and answers of all Kafka connections. Unanswered appends may take
   * `pendingBytes` of it. The rest equals what the node's other ports allow for unfinished
   * requests.
   */
  kafkaMemoryBytes: 128 << 20,
  /** The most unanswered requests of one Kafka connection. A slow node allows fewer. */
  kafkaOpenRequests: 256,
  /**
   * The bytes that the node reads ahead on a Kafka connection while the next request has to wait.
   */
  kafkaReadAheadBytes: 64 << 10,
  /**
   * The concurrent log reads for Kafka clients, whose results do not yet count as
   * `kafkaMemoryBytes`.
   */
  kafkaReads: 32,
  /**
   * The concurrent lookups of unknown Kafka topics. Each needs a read index, which they can share.
   */
  kafkaLookups: 256,
};

export type NodeLimits = Readonly<typeof NODE_LIMITS>;

/**
 * Returns the limits scaled down for a small `raft.max.uncommitted.bytes`. The node must stop
 * reading append streams before the leader starts to refuse appends: paused streams are served in
 * turn, while a refused client may starve under a flood.
 */
export function limitsBelow(maxUncommittedBytes: number): NodeLimits {
  const share = Math.min(1, maxUncommittedBytes / MAX_UNCOMMITTED_BYTES);
  return {
    ...NODE_LIMITS,
    pendingBytes: share * NODE_LIMITS.pendingBytes,
    streamPendingBytes: share * NODE_LIMITS.streamPendingBytes,
  };
}
