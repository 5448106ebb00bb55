/** This file has every limit of the system with its reason. Sizes are in bytes. */

/**
 * The size of one record: key, value and headers. Store larger data elsewhere and append its name.
 */
export const MAX_RECORD_BYTES = 1 << 20;
/** The headers of a new record. Each becomes objects of about 200 bytes, however short it is. */
export const MAX_RECORD_HEADERS = 1024;
/** The size of one batch, and of any other payload that a leader writes. */
export const MAX_BATCH_BYTES = 4 << 20;
/**
 * The bytes that encryption adds to a batch: the key's id, a random value, and the authentication
 * tag.
 */
export const ENCRYPTION_BYTES = 40;
/** The size of the key id, with which an encrypted payload begins. */
export const KEY_ID_BYTES = 8;
export const MAX_PAYLOAD_BYTES = MAX_BATCH_BYTES + ENCRYPTION_BYTES;
/**
 * The largest control entry that a node reads. A leader writes none above `MAX_BATCH_BYTES`, but
 * release 0.5.0 could take back all jobs of a queue in one entry, with about 120 bytes for each.
 */
export const MAX_STORED_CONTROL_BYTES = 60 << 20;
/** The number of records in one batch. It bounds the work of one atomic append. */
export const MAX_BATCH_RECORDS = 1 << 16;
/**
 * The elements of all lists in one gRPC message to a node. The longest list of a correct caller has
 * a checksum for each record of a batch.
 */
export const MAX_MESSAGE_ELEMENTS = MAX_BATCH_RECORDS;
/** The frame bytes in one AppendEntries message. A single larger frame is sent alone. */
export const MAX_APPEND_ENTRIES_BYTES = 1 << 20;
/** The largest gRPC message of a client. It holds the largest batch with its envelope. */
export const MAX_MESSAGE_BYTES = MAX_BATCH_BYTES + (1 << 20);
/** The largest gRPC message between nodes. It holds the largest stored entry with its envelope. */
export const MAX_PEER_MESSAGE_BYTES = MAX_STORED_CONTROL_BYTES + (1 << 20);
/**
 * The size limit of a response with diagnostics. It is higher than that of other messages, because
 * the metrics of all logs and groups come in one response.
 */
export const MAX_DIAGNOSTICS_BYTES = 64 << 20;
/**
 * The frame bytes in one group commit. Recovery also looks this far for valid frames after corrupt
 * ones.
 */
export const MAX_GROUP_BYTES = 8 << 20;
/** The size of the journal, which all logs of a node share. */
export const JOURNAL_BYTES = 16 << 20;
/**
 * While logs share the journal, a larger group goes straight to its segment. Such groups would take
 * one record and one sync each, and the small groups of other logs would wait for them all.
 */
export const MAX_JOURNALED_GROUP_BYTES = 32 << 10;
/** The frames of one log that only the journal has. They move to their segment with one write. */
export const MAX_JOURNALED_LOG_BYTES = 1 << 20;
/** The limit for uncommitted bytes. Above it, the leader answers appends with BACKPRESSURE. */
export const MAX_UNCOMMITTED_BYTES = 64 << 20;
/** The number of unacknowledged AppendEntries messages to one follower. */
export const MAX_INFLIGHT_MESSAGES = 64;
/** The unacknowledged AppendEntries bytes to one follower. */
export const MAX_INFLIGHT_BYTES = 16 << 20;
/**
 * The newest frames stay in memory, so that replication and tails need not read them from the disk.
 * More than two messages would help little, because older frames are in the page cache.
 */
export const MAX_TAIL_CACHE_BYTES = 2 * MAX_APPEND_ENTRIES_BYTES;
/**
 * The smallest `segment.bytes`. It is tiny, so that students see new segments after few records.
 */
export const MIN_SEGMENT_BYTES = 256;
/** The largest `segment.bytes`. Index entries store positions as u32. */
export const MAX_SEGMENT_BYTES = 1 << 30;
/**
 * The size of the file `RESERVE`, which keeps room for votes, footers and new files on a full disk.
 */
export const RESERVE_BYTES = 8 << 20;
/** The size of one chunk of a snapshot. It is small, so that heartbeats do not wait behind it. */
export const SNAPSHOT_CHUNK_BYTES = 256 << 10;
/** Snapshot bytes sent and not yet acknowledged, which a receiver may have to keep in memory. */
export const SNAPSHOT_WINDOW_BYTES = 4 << 20;
/**
 * The largest checkpoint, which is a file with the state machine's state at one log index. A larger
 * file counts as corrupt and is not read.
 */
export const MAX_CHECKPOINT_BYTES = 256 << 20;
/** Largest snapshot that a node accepts. */
export const MAX_SNAPSHOT_BYTES = 2 ** 42;

/**
 * The file descriptors that connections never get. An idle node has 35 open, and its log reads up
 * to 32 segment files and 32 compacted files. Rolls, snapshots, compaction and the connections to
 * other nodes take a few each.
 */
export const RESERVED_FILES = 128;
/** The part of the reserved descriptors that the default log's segments may keep for writing. */
export const DEFAULT_LOG_FILES = 8;
/** The part of the reserved descriptors that the named logs together may keep open for writing. */
export const MIN_NAMED_LOG_FILES = 16;
/**
 * Named logs keep up to this many files open if the connections leave room. A busy log needs two,
 * and a log that starts needs six.
 */
export const MAX_NAMED_LOG_FILES = 2048;
/**
 * The smallest limit of open files with which a node starts: its own files and some connections.
 */
export const MIN_OPEN_FILES = 192;
/** The connections of the client port. This many idle connections take 40 MB. */
export const MAX_CLIENT_CONNECTIONS = 4096;
/** The connections of the peer port. Each other node needs one or two. */
export const MAX_PEER_CONNECTIONS = 64;
/** The connections of the HTTP port, if the other ports and the logs leave enough files. */
export const MAX_HTTP_CONNECTIONS = 3200;
/** Up to this number, the HTTP port gets its share of the files beside the other ports. */
export const BASIC_HTTP_CONNECTIONS = 160;
/** The connections of the Kafka port. A client has one or two to each node. */
export const MAX_KAFKA_CONNECTIONS = 4096;
/**
 * The limit for voters and learners together, which is more than a cluster should have. A node's
 * record of known disks has room for this many members and the removed founders, with the longest
 * names.
 */
export const MAX_MEMBERS = 16;
/**
 * The logs of a cluster, including the default log. Each has its own elections, syncs and files.
 */
export const MAX_LOGS = 256;
/**
 * The longest name of a log, as for a Kafka topic. A partition's suffix, such as `@2`, is not
 * counted.
 */
export const MAX_LOG_NAME_LENGTH = 249;
/**
 * The limits on the number of logs and on the length of their names, in a cluster that has not yet
 * been upgraded to version 9.
 */
export const MAX_EARLY_LOGS = 100;
export const MAX_EARLY_LOG_NAME_LENGTH = 64;
/** The connections of one member that are never closed to make room for unknown callers. */
export const MAX_CONNECTIONS_PER_MEMBER = 4;
/**
 * The TLS handshakes that a port begins within a tenth of a second. Anybody can request one, and
 * each costs the node a millisecond or more.
 */
export const MAX_HANDSHAKES = 32;
/** How long a new connection may take until its first call, in milliseconds. */
export const FIRST_CALL_TIMEOUT_MS = 10_000;
/** The open calls of one port. An idle stream takes about 20 KB. */
export const MAX_PORT_CALLS = 8192;
/** The size of the headers of one call. It is twice the usual limit of gRPC servers. */
export const MAX_HEADER_BYTES = 16 << 10;
/**
 * Request bytes of one port that no handler has taken yet: unfinished messages, and those that wait
 * in paused streams. Twelve messages of the largest size fit, or a thousand of 64 KiB.
 */
export const MAX_PORT_REQUEST_BYTES = 64 << 20;

/**
 * Largest number that is accepted from a peer or a client, if it is stored or counted up: terms,
 * indexes, offsets, incarnations, timestamps, sequences. JavaScript counts exactly up to 2^53 - 1,
 * so no cluster exists long enough to count from here to that limit.
 */
export const MAX_RECEIVED_NUMBER = 2 ** 52;
/**
 * The largest number that is accepted from this node's own files, where numbers have been counted
 * up.
 */
export const MAX_STORED_NUMBER = MAX_RECEIVED_NUMBER + 2 ** 51;
/**
 * How far a message alone may raise the term above the one that this node found on its disk. A
 * higher term must be confirmed by the node at the sender's configured address.
 */
export const MAX_UNCONFIRMED_TERMS = 1_000_000;

/** Which segments a compaction rewrites together (docs/reference/storage.md). */
export const COMPACTION_STRATEGIES = ["key", "merge", "time-window", "tiered"] as const;
export type CompactionStrategy = (typeof COMPACTION_STRATEGIES)[number];

/** The ways in which a node can compress its old files. */
export const COMPRESSION_TYPES = ["none", "deflate", "lz4"] as const;
export type CompressionType = (typeof COMPRESSION_TYPES)[number];

/**
 * How long the active member of a group may be silent. A member survives a pause of two seconds.
 */
export const DEFAULT_LEASE_MS = 3000;

/** How many jobs of a queue can be open at once, unless it was created with another window. */
export const DEFAULT_QUEUE_WINDOW = 250_000;
/**
 * The number of unfinished jobs that each queue may always keep in memory, even when all queues
 * together have reached the node's limit. Until the cluster is upgraded to version 9, it is also
 * the default for a queue's own limit (`window`).
 */
export const SMALL_QUEUE_WINDOW = 1024;
/**
 * The most jobs that can be assigned to one worker, listed on one page, or named in one request.
 * Before cluster version 9, this constant also limits the total of unfinished jobs in a log's
 * queues.
 */
export const MAX_OPEN_JOBS = 16_384;
/**
 * The maximum number of distinct error texts and record keys that a queue keeps for its jobs. Also,
 * one page of a job listing shows the error text and key for at most this many jobs.
 */
export const MAX_DETAILED_JOBS = 8192;
/** With error texts of this size in the queues of a log, they keep no further ones. */
export const MAX_LOG_ERROR_BYTES = 32 << 20;
/** With running jobs and error texts of this size in the queues of a log, further jobs wait. */
export const MAX_RUNNING_JOB_BYTES = 144 << 20;
/** The highest allowed `window`, which is a queue's limit on jobs read but not yet finished. */
export const MAX_QUEUE_WINDOW = 500_000;
/** The longest delay of a job, which is one leap year. */
export const MAX_JOB_DELAY_MS = 366 * 86_400_000;
/** The upper bounds for a queue's rate limit: its number of jobs, and the length of its period. */
export const MAX_RATE_JOBS = 1_000_000_000;
export const MAX_RATE_PERIOD_MS = 31 * 86_400_000;
/** The queues of a log. Each has its own metrics. */
export const MAX_QUEUES = 256;
/** The workers of a queue. The leader compares them all for each job. */
export const MAX_QUEUE_WORKERS = 1024;
/** The length of the error that a queue keeps for a job. */
export const MAX_JOB_ERROR_BYTES = 200;
/** The longest delay between two attempts. A job keeps its place in the window meanwhile. */
export const MAX_RETRY_DELAY_MS = 86_400_000;
/** A job's retry delay stops doubling at this length, unless its first delay is already longer. */
export const LONGEST_DOUBLED_DELAY_MS = 3_600_000;
/** The longest time limit of a job. It fits into a timer. */
export const MAX_JOB_TIMEOUT_MS = 21 * 86_400_000;
/** The largest `maxAttempts`. It keeps the attempt within the u32 of a frame's header. */
export const MAX_JOB_ATTEMPTS = 1_000_000;
/** The range of the lease of a group's member or a queue's worker. */
export const MIN_LEASE_MS = 100;
export const MAX_LEASE_MS = 3_600_000;

/** The options of a worker that gives none. */
export const WORKER_DEFAULTS = {
  places: 1,
  /** It is longer than that of a group, because losing a job costs an attempt. */
  leaseMs: 10_000,
  maxAttempts: 5,
  retryDelayMs: 1000,
  jobTimeoutMs: 7_200_000,
} as const;

/**
 * The longest time that `triggerSnapshot` waits for the log's compaction to finish before it
 * answers.
 */
export const MAX_CLEANUP_WAIT_MS = 60_000;

/** A log remembers a Kafka producer at least this long after its last batch. */
export const KAFKA_PRODUCER_IDLE_MS = 900_000;

/** A log remembers the name of one request, such as an `Idempotency-Key`, for this long. */
export const REQUEST_NAME_MS = 600_000;
/** It remembers only the newest of those names, because each is in memory and in checkpoints. */
export const MAX_REQUEST_NAMES = 10_000;
