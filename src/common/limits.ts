/** Every bound of the system, each with its reason. Bytes unless the name says otherwise. */

/** One record: key + value + headers. Above it, store the blob elsewhere and append its name. */
export const MAX_RECORD_BYTES = 1 << 20;
/** One batch. A frame, and so the largest allocation that a header may ask for, is little more. */
export const MAX_BATCH_BYTES = 4 << 20;
/**
 * What an encrypted batch has more than a plain one: the key's id, a random value, and the tag that
 * proves it unchanged.
 */
export const ENCRYPTION_BYTES = 40;
/** The id, with which an encrypted payload begins. */
export const KEY_ID_BYTES = 8;
/** The payload of one frame. */
export const MAX_PAYLOAD_BYTES = MAX_BATCH_BYTES + ENCRYPTION_BYTES;
/** Records in one batch: bounds the work of one atomic append. */
export const MAX_BATCH_RECORDS = 1 << 16;
/** Frame bytes in one AppendEntries message; one frame may pass it alone. */
export const MAX_APPEND_ENTRIES_BYTES = 1 << 20;
/** Largest gRPC message, both ways: one batch of the largest size, its frame and envelope. */
export const MAX_MESSAGE_BYTES = MAX_BATCH_BYTES + (1 << 20);
/**
 * Frame bytes in one group commit; also how far recovery looks for valid frames after corrupt ones.
 */
export const MAX_GROUP_BYTES = 8 << 20;
/** Bytes that are not committed yet; above it the leader answers appends with BACKPRESSURE. */
export const MAX_UNCOMMITTED_BYTES = 64 << 20;
/** AppendEntries messages on their way to one follower. */
export const MAX_INFLIGHT_MESSAGES = 64;
/** AppendEntries bytes on their way to one follower. */
export const MAX_INFLIGHT_BYTES = 16 << 20;
/**
 * Newest frames that are kept in memory, so that replication and tails do not read them from the
 * disk: two messages. More would help little: the others are in the page cache.
 */
export const MAX_TAIL_CACHE_BYTES = 2 * MAX_APPEND_ENTRIES_BYTES;
/**
 * Smallest `segment.bytes`: little more than a frame header, so that exercises see new segments.
 */
export const MIN_SEGMENT_BYTES = 256;
/** Largest `segment.bytes`: positions in index entries are u32. */
export const MAX_SEGMENT_BYTES = 1 << 30;
/** Size of the file `RESERVE`: votes, footers and new segment files still fit on a full disk. */
export const RESERVE_BYTES = 8 << 20;
/** One chunk of a snapshot on its way: small enough that heartbeats do not wait behind it. */
export const SNAPSHOT_CHUNK_BYTES = 256 << 10;
/** Snapshot bytes sent and not yet acknowledged, which a receiver may have to keep in memory. */
export const SNAPSHOT_WINDOW_BYTES = 4 << 20;
/** Largest snapshot that a node accepts. */
export const MAX_SNAPSHOT_BYTES = 2 ** 42;

/**
 * File descriptors that connections never get. A node at rest has 35 open; its log reads up to 32
 * segment files and 32 compacted ones; rolls, snapshots, compaction and connections to the other
 * nodes take a few each.
 */
export const RESERVED_FILES = 128;
/** Of these, the named logs together may keep so many open to write. */
export const MIN_NAMED_LOG_FILES = 16;
/** They keep up to so many, where the connections leave more: three for each busy log. */
export const MAX_NAMED_LOG_FILES = 192;
/** Fewest open files that a node needs: its own, and some for connections. */
export const MIN_OPEN_FILES = 192;
/** Connections of the client port. So many idle ones take 40 MB. */
export const MAX_CLIENT_CONNECTIONS = 4096;
/** Connections of the peer port: each other node needs one or two. */
export const MAX_PEER_CONNECTIONS = 64;
/** Connections of the HTTP port. Appends, reads and event streams get a fifth each. */
export const MAX_HTTP_CONNECTIONS = 160;
/**
 * Voters and learners: more than a cluster should have. A node's record of their disks has room for
 * them, for founders that were removed, and for the longest names.
 */
export const MAX_MEMBERS = 16;
/** Logs of a cluster, the default log included. Each has its own elections, syncs and files. */
export const MAX_LOGS = 100;
export const MAX_LOG_NAME_LENGTH = 64;
/** Connections of one member that strangers cannot replace. */
export const MAX_CONNECTIONS_PER_MEMBER = 4;
/**
 * TLS handshakes that a port begins within a tenth of a second. Each takes a millisecond or more of
 * the node's time, whoever asks for it.
 */
export const MAX_HANDSHAKES = 32;
/** How long a new connection may take until its first call, in milliseconds. */
export const FIRST_CALL_TIMEOUT_MS = 10_000;
/** Open calls of one port: an idle stream takes about 20 KB. */
export const MAX_PORT_CALLS = 4096;
/** Headers of one call: twice the usual limit of gRPC servers. */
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
/** The same for numbers in this node's own files, which may have been counted up. */
export const MAX_STORED_NUMBER = MAX_RECEIVED_NUMBER + 2 ** 51;
/**
 * How far a message alone may raise the term above the one that this node found on its disk. A
 * higher term must be confirmed by the node at the sender's configured address.
 */
export const MAX_UNCONFIRMED_TERMS = 1_000_000;

/** Which segments a compaction rewrites together (docs/guide/retention.md). */
export const COMPACTION_STRATEGIES = ["key", "merge", "time-window", "tiered"] as const;
export type CompactionStrategy = (typeof COMPACTION_STRATEGIES)[number];

/** Compressions for a node's cold files. */
export const COMPRESSION_TYPES = ["none", "deflate"] as const;
export type CompressionType = (typeof COMPRESSION_TYPES)[number];

/** How long the active member of a group may be silent: longer than a pause of two seconds. */
export const DEFAULT_LEASE_MS = 3000;
