import { MAX_APPEND_ENTRIES_BYTES, MAX_UNCOMMITTED_BYTES } from "./limits.ts";

/**
 * The limits at which a node makes work wait or empties a cache (docs/internals/budgets.md). They
 * are fields of an object, not separate constants, so that the simulator can replace them with
 * values that are small enough to be reached.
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
   * The bytes that the node buffers for sending to one client that tails a log or runs jobs. This
   * bounds the memory that a stalled client can take.
   */
  unsentBytes: 2 << 20,
  /**
   * The bytes of records on their way to gRPC and HTTP readers and workers. They take about
   * twice as much memory, because a message is copied when it is encoded.
   */
  readerBytes: 64 << 20,
  /**
   * The concurrent log reads for those readers, and separately those of all queues. A read in
   * progress has no size to count yet.
   */
  reads: 16,

  /**
   * The bytes of one worker's uncommitted job results. Above this, the leader stops reading that
   * worker's stream.
   */
  outcomeBytes: 1 << 20,
  /**
   * The limit on the bytes of job results that a queue's leader proposes at once. It keeps Raft
   * entries small.
   */
  roundBytes: MAX_APPEND_ENTRIES_BYTES / 2,
  /**
   * A queue's memory for records that it has read in advance, before they become jobs. The queue
   * may use the same amount again for the records of its unfinished jobs.
   */
  jobRecordBytes: 1 << 20,
  /** The memory for such records, for all queues together. */
  queueRecordBytes: 48 << 20,
  /**
   * The jobs that all queues on the node have read but not finished. Above this, further jobs stay
   * unread in their logs.
   */
  openJobs: 1_000_000,

  /**
   * The most elections that a node starts at the same time. Further elections would only wait for
   * the disk syncs of the others.
   */
  elections: 3,
  /**
   * The maximum number of concurrent snapshot transfers to one peer. It is two so that the transfer
   * of a large log does not block those of small logs.
   */
  snapshotsToPeer: 2,
  /**
   * The limit on concurrent disk syncs, shared by all logs except the default log. The limit equals
   * the number of threads that Node.js has for file I/O. Further syncs would wait inside Node.js,
   * where an urgent sync, such as that of a Raft vote, cannot overtake them.
   */
  syncs: 4,
  /**
   * The most segment files that may be open for reading at a time. The same limit applies
   * separately to compacted files and key index files.
   */
  readFiles: 32,

  /**
   * The cache of the newest entries, for all logs together. It is large enough for three busy logs
   * or many quiet ones.
   */
  cachedFrameBytes: 16 << 20,
  /** The cache of entries that were decrypted for readers, for all logs together. */
  decryptedBytes: 16 << 20,
  /** The memory for one log's unapplied entries. Entries beyond it are read back from the log. */
  unappliedBytes: 4 << 20,
  /** The size of the pieces in which those entries are read back and applied. */
  replayBytes: 128 << 10,
  /**
   * The cache of the indexes that locate log entries in segment files, for all logs together. One
   * log may take up to half.
   */
  cachedIndexBytes: 8 << 20,
  /** The cache of blocks from the files that index records by key, for all logs together. */
  cachedKeyBytes: 32 << 20,
  /**
   * The memory for keeping record keys in sorted order, for all logs together. If a log's keys do
   * not fit, a request to list keys searches the log instead.
   */
  orderedKeyBytes: 64 << 20,
  /**
   * The limit on the (key, offset) pairs that are in memory and not yet in an index file, summed
   * over all logs with `key.index`. At the limit, the pairs take about 20 MB.
   */
  recentPairs: 1 << 19,
  /**
   * The concurrent reads of records by key. Each one loads the record's whole batch into memory.
   */
  keyReads: 8,

  /**
   * The memory for the requests and answers of all Kafka connections. It is large enough for the
   * sum of two limits that apply to the node's other ports: `pendingBytes` for unanswered appends,
   * and `MAX_PORT_REQUEST_BYTES` for partly received requests.
   */
  kafkaMemoryBytes: 128 << 20,
  /** The most unanswered requests of one Kafka connection. A slow node allows fewer. */
  kafkaOpenRequests: 256,
  /**
   * The bytes that the node reads ahead from a Kafka connection while the connection's next request
   * has to wait.
   */
  kafkaReadAheadBytes: 64 << 10,
  /**
   * The concurrent log reads for Kafka clients. They need their own limit, because a read in
   * progress does not count towards `kafkaMemoryBytes`.
   */
  kafkaReads: 32,
  /**
   * The limit on concurrent lookups of topics that Kafka clients name but this node does not know.
   * Each lookup needs a Raft read index, and concurrent lookups can share one.
   */
  kafkaLookups: 256,
};

export type NodeLimits = Readonly<typeof NODE_LIMITS>;

/**
 * Returns the node's limits, scaled down if `raft.max.uncommitted.bytes` is small. Under overload,
 * the node should pause its append streams before the leader reaches that setting and refuses
 * appends. Paused streams are resumed in turn, whereas a refused client may starve.
 */
export function limitsBelow(maxUncommittedBytes: number): NodeLimits {
  const share = Math.min(1, maxUncommittedBytes / MAX_UNCOMMITTED_BYTES);
  return {
    ...NODE_LIMITS,
    pendingBytes: share * NODE_LIMITS.pendingBytes,
    streamPendingBytes: share * NODE_LIMITS.streamPendingBytes,
  };
}

/** A process that may use this much memory gets the full budgets. */
const AMPLE_MEMORY_BYTES = 1 << 30;
/** With a smaller share, the budgets would not hold a few of the largest messages. */
const LEAST_SHARE = 1 / 4;

/** Returns the part of the full budgets that a process with this much memory gets. */
export function memoryShare(memoryBytes = Infinity): number {
  return Math.min(1, Math.max(LEAST_SHARE, memoryBytes / AMPLE_MEMORY_BYTES));
}

/**
 * Scales the budgets for records in transit down to the memory that the process may use. Each of
 * them takes several times its size, with copies and garbage, so any one could get it killed.
 */
export function fitToMemory(limits: NodeLimits, memoryBytes = Infinity): NodeLimits {
  const share = memoryShare(memoryBytes);
  const scaled = (limit: number): number => Math.ceil(share * limit);
  return {
    ...limits,
    pendingBytes: Math.min(limits.pendingBytes, scaled(NODE_LIMITS.pendingBytes)),
    readerBytes: scaled(limits.readerBytes),
    reads: scaled(limits.reads),
    queueRecordBytes: scaled(limits.queueRecordBytes),
    kafkaMemoryBytes: scaled(limits.kafkaMemoryBytes),
    kafkaReads: scaled(limits.kafkaReads),
  };
}
