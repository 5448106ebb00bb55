import { COMPACTION_STRATEGIES, COMPRESSION_TYPES } from "../../common/limits.ts";
import {
  CLEANUP_POLICIES,
  type LogSettings,
  TIMESTAMP_TYPES,
} from "../../statemachine/settings.ts";

/** One setting of a node. Its parser is in config.ts, because `--help` does not need it. */
export interface ConfigKey {
  /** The key in the configuration file, with dots for nesting, such as `log.segment.bytes`. */
  readonly key: string;
  /**
   * The flag of `balsa start`, without the leading dashes. The name of the environment variable is
   * `BALSA_` followed by the flag in capitals.
   */
  readonly flag: string;
  /** The kind of value, as `--help` shows it. */
  readonly kind:
    | "name"
    | "path"
    | "file"
    | "command"
    | "address"
    | "addresses"
    | "contacts"
    | "duration"
    | "size"
    | "count"
    | "ratio"
    | "choice"
    | "switch";
  /** The values of a `choice`. */
  readonly choices?: readonly string[];
  readonly fallback?: string;
  /** A description of the default, if the default is not a fixed value. */
  readonly fallbackNote?: string;
  readonly describe: string;
}

/** Every setting of a node, by its key. */
const DEFINITIONS: Readonly<Record<string, Omit<ConfigKey, "key">>> = {
  "node.id": {
    flag: "node-id",
    kind: "name",
    fallback: "n1",
    describe: "Name of this node; fixed for its data directory",
  },
  "node.data-dir": {
    flag: "data-dir",
    kind: "path",
    describe: "Directory of the log; made when it does not exist; one process at a time",
  },
  "cluster.voters": {
    flag: "voters",
    kind: "addresses",
    fallbackNote: "this node alone",
    describe: "Founding voters and their peer addresses, equal on all; then the log names members",
  },
  "cluster.join": {
    flag: "join",
    kind: "contacts",
    fallbackNote: "this node is a founding voter",
    describe: "Peer address of any member, or several: `balsa members add` lets this node join",
  },
  "cluster.clients": {
    flag: "clients",
    kind: "addresses",
    fallbackNote: "this node alone",
    describe: "Client addresses of all voters: where a client is sent when another node leads",
  },
  "listen.client": {
    flag: "listen-client",
    kind: "address",
    fallbackNote: "this node's in cluster.clients, else 127.0.0.1:7101, for n4 with --join 7104",
    describe: "Where clients connect; port 0 takes a free one",
  },
  "listen.peer": {
    flag: "listen-peer",
    kind: "address",
    fallbackNote:
      "this node's in cluster.voters, else a free port of 127.0.0.1, for n4 with --join 7204",
    describe: "Where the other nodes connect",
  },
  "listen.http": {
    flag: "listen-http",
    kind: "address",
    fallbackNote: "not served",
    describe: "Where /metrics, /livez, /readyz and /records are served; over HTTPS with tls.cert",
  },
  "listen.kafka": {
    flag: "listen-kafka",
    kind: "address",
    fallbackNote: "not served",
    describe: "Where Kafka's clients connect; give it to all nodes or to none",
  },
  "advertise.client": {
    flag: "advertise-client",
    kind: "address",
    fallbackNote: "this node's in cluster.clients, else listen.client",
    describe: "Where clients reach this node, if that is not where it listens",
  },
  "advertise.peer": {
    flag: "advertise-peer",
    kind: "address",
    fallbackNote: "this node's in cluster.voters, else listen.peer",
    describe: "Where the other nodes reach this one, if that is not where it listens",
  },
  "advertise.kafka": {
    flag: "advertise-kafka",
    kind: "address",
    fallbackNote: "listen.kafka; for 0.0.0.0, its port at the host of advertise.client",
    describe: "Where Kafka's clients reach this node, if that is not where it listens",
  },
  "listen.insecure": {
    flag: "insecure",
    kind: "switch",
    fallback: "false",
    describe: "Allow addresses that other machines can reach, although nothing is encrypted",
  },
  "tls.cert": {
    flag: "tls-cert",
    kind: "file",
    fallbackNote: "no TLS",
    describe: "Certificate of this node; with it, all its ports use TLS",
  },
  "tls.key": {
    flag: "tls-key",
    kind: "file",
    describe: "Private key of that certificate",
  },
  "tls.ca": {
    flag: "tls-ca",
    kind: "file",
    describe: "Authorities of this cluster: only what they signed is accepted",
  },
  "access.file": {
    flag: "access-file",
    kind: "file",
    fallbackNote: "everybody with a certificate may do everything; without TLS, everybody",
    describe: "Who may read, append and administer; read again when it changes",
  },
  "encryption.key.file": {
    flag: "encryption-key-file",
    kind: "file",
    fallbackNote: "records are stored as they are",
    describe: "Keys that encrypt the records on the disks: one per line, the newest last",
  },
  "encryption.key.command": {
    flag: "encryption-key-command",
    kind: "command",
    fallbackNote: "encryption.key.file has the keys",
    describe: "Command that prints the content of such a file; run once, at the start",
  },
  // Heartbeats can be infrequent, because a follower notices a dead leader sooner by its closed
  // stream.
  "raft.heartbeat-interval": {
    flag: "heartbeat-interval",
    kind: "duration",
    fallback: "150ms",
    describe: "Interval between heartbeats of the leader; well below the election timeout",
  },
  "raft.election-timeout": {
    flag: "election-timeout",
    kind: "duration",
    fallback: "500ms-1000ms",
    describe: "Time without a leader after which a follower campaigns; random in this range",
  },
  "raft.max.inflight.messages": {
    flag: "max-inflight-messages",
    kind: "count",
    fallback: "64",
    describe: "Unanswered AppendEntries messages to one follower",
  },
  "raft.max.inflight.bytes": {
    flag: "max-inflight-bytes",
    kind: "size",
    fallback: "16MiB",
    describe: "Unanswered AppendEntries bytes to one follower",
  },
  "raft.max.append-entries.bytes": {
    flag: "max-append-entries-bytes",
    kind: "size",
    fallback: "1MiB",
    describe: "Frame bytes in one AppendEntries message; a larger frame is sent alone",
  },
  "raft.max.uncommitted.bytes": {
    flag: "max-uncommitted-bytes",
    kind: "size",
    fallback: "64MiB",
    describe: "Uncommitted appends of a leader; beyond it, appends fail with BACKPRESSURE",
  },
  "log.segment.bytes": {
    flag: "segment-bytes",
    kind: "size",
    fallback: "64MiB",
    describe: "Size at which the leader starts a new segment; proposed by the first leader",
  },
  "log.segment.ms": {
    flag: "segment-ms",
    kind: "duration",
    fallback: "7d",
    describe: "Age at which the leader starts a new segment; proposed by the first leader",
  },
  "log.retention.ms": {
    flag: "retention-ms",
    kind: "duration",
    fallbackNote: "unlimited",
    describe:
      "Age at which a record may be deleted; it goes with its segment, up to segment.ms later; " +
      "proposed by the first leader",
  },
  "log.retention.bytes": {
    flag: "retention-bytes",
    kind: "size",
    fallbackNote: "unlimited",
    describe: "Size that stays when the oldest segments are deleted; proposed by the first leader",
  },
  "log.retention.keep.unprocessed": {
    flag: "retention-keep-unprocessed",
    kind: "switch",
    fallback: "false",
    describe: "Retention deletes only records that all queues and groups have processed",
  },
  "log.cleanup.policy": {
    flag: "cleanup-policy",
    kind: "choice",
    choices: CLEANUP_POLICIES,
    fallback: "delete",
    describe: "Delete old segments, keep only the newest record of each key, or both",
  },
  "log.compaction.strategy": {
    flag: "compaction-strategy",
    kind: "choice",
    choices: COMPACTION_STRATEGIES,
    fallback: "key",
    describe: "Which segments are rewritten together when the policy compacts",
  },
  "log.min.cleanable.dirty.ratio": {
    flag: "min-cleanable-dirty-ratio",
    kind: "ratio",
    fallback: "0.5",
    describe: "Fraction of the log, 0 to 1, that must be new before it is compacted again",
  },
  "log.min.compaction.lag.ms": {
    flag: "min-compaction-lag-ms",
    kind: "duration",
    fallback: "0ms",
    describe: "Records younger than this are not compacted away",
  },
  "log.max.compaction.lag.ms": {
    flag: "max-compaction-lag-ms",
    kind: "duration",
    fallbackNote: "unlimited",
    describe: "Time within which a deleted or replaced value leaves the files of a compacted log",
  },
  "log.delete.retention.ms": {
    flag: "delete-retention-ms",
    kind: "duration",
    fallback: "24h",
    describe: "How long a compacted log still shows that a key was deleted",
  },
  "log.compaction.keep.last.record": {
    flag: "compaction-keep-last-record",
    kind: "switch",
    fallback: "false",
    describe: "A tombstone at the end of a compacted log stays until another record follows",
  },
  "log.cleaner.threads": {
    flag: "cleaner-threads",
    kind: "count",
    fallback: "1",
    describe: "Worker threads that compact on this node",
  },
  "log.cleaner.io.max.bytes.per.second": {
    flag: "cleaner-io-max-bytes-per-second",
    kind: "size",
    fallback: "64MiB",
    describe: "How fast a compaction on this node reads and writes, both together",
  },
  "log.compression.type": {
    flag: "compression-type",
    kind: "choice",
    choices: COMPRESSION_TYPES,
    fallback: "none",
    describe: "Whether this node's cold segments and compacted files are kept compressed",
  },
  "snapshot.max.record.bytes.between": {
    flag: "snapshot-max-record-bytes-between",
    kind: "size",
    fallback: "20MiB",
    describe: "Bytes after which the next snapshot is taken when the policy compacts",
  },
  "snapshot.max.interval": {
    flag: "snapshot-max-interval",
    kind: "duration",
    fallback: "1h",
    describe: "Time after which a snapshot is taken anyway, if there is a new record",
  },
  "log.key.index": {
    flag: "key-index",
    kind: "switch",
    fallback: "false",
    describe: "Index all records by key, for a key's history; proposed by the first leader",
  },
  "log.remote.storage.enable": {
    flag: "remote-storage-enable",
    kind: "switch",
    fallback: "false",
    describe: "Copy sealed segments to remote.storage.location; proposed by the first leader",
  },
  "log.local.retention.ms": {
    flag: "local-retention-ms",
    kind: "duration",
    fallbackNote: "as long as the log has them",
    describe: "Age at which nodes delete their copy of a segment that the remote storage has",
  },
  "log.local.retention.bytes": {
    flag: "local-retention-bytes",
    kind: "size",
    fallbackNote: "all that the log has",
    describe: "Size that stays on each node when such copies are deleted",
  },
  "log.message.timestamp.type": {
    flag: "message-timestamp-type",
    kind: "choice",
    choices: TIMESTAMP_TYPES,
    fallback: "CreateTime",
    describe: "Whether Kafka's clients see the producer's time of a record or the leader's",
  },
  "log.max.message.bytes": {
    flag: "max-message-bytes",
    kind: "size",
    fallbackNote: "only the limits of all records and batches",
    describe: "Size of the largest batch that the Kafka port takes, at most 1048588",
  },
  "remote.storage.location": {
    flag: "remote-storage-location",
    kind: "path",
    fallbackNote: "none",
    describe: "Where old segments go: a folder that all nodes share, or s3://bucket/prefix",
  },
  "remote.storage.cache.bytes": {
    flag: "remote-storage-cache-bytes",
    kind: "size",
    fallback: "256MiB",
    describe: "Space on this node's disk for what readers fetch from the remote storage",
  },
  "log.scrub.bytes.per.second": {
    flag: "scrub-bytes-per-second",
    kind: "size",
    fallback: "1MiB",
    describe: "How fast sealed segments are read in the background to find corruption early",
  },
  "auto.create.topics.enable": {
    flag: "auto-create-topics-enable",
    kind: "switch",
    fallback: "false",
    describe: "Create a topic when a Kafka client with the right admin first uses it",
  },
  "num.partitions": {
    flag: "num-partitions",
    kind: "count",
    fallback: "1",
    describe: "Partitions of a topic that a Kafka client creates without giving their number",
  },
};

export const CONFIG_KEYS: readonly ConfigKey[] = Object.entries(DEFINITIONS).map(
  ([key, definition]) => ({ key, ...definition }),
);

/** The key under which each replicated setting is configured. */
export const SETTING_KEYS = {
  segmentBytes: "log.segment.bytes",
  segmentMs: "log.segment.ms",
  retentionMs: "log.retention.ms",
  retentionBytes: "log.retention.bytes",
  retentionKeepUnprocessed: "log.retention.keep.unprocessed",
  cleanupPolicy: "log.cleanup.policy",
  compactionStrategy: "log.compaction.strategy",
  minCleanableDirtyRatio: "log.min.cleanable.dirty.ratio",
  minCompactionLagMs: "log.min.compaction.lag.ms",
  maxCompactionLagMs: "log.max.compaction.lag.ms",
  deleteRetentionMs: "log.delete.retention.ms",
  compactionKeepLastRecord: "log.compaction.keep.last.record",
  snapshotMaxRecordBytes: "snapshot.max.record.bytes.between",
  snapshotMaxIntervalMs: "snapshot.max.interval",
  keyIndex: "log.key.index",
  remoteStorageEnable: "log.remote.storage.enable",
  localRetentionMs: "log.local.retention.ms",
  localRetentionBytes: "log.local.retention.bytes",
  messageTimestampType: "log.message.timestamp.type",
  maxMessageBytes: "log.max.message.bytes",
} as const satisfies Record<keyof LogSettings, string>;

/**
 * Returns the environment variable of a flag, such as `BALSA_SEGMENT_BYTES` for `segment-bytes`.
 */
export function environmentName(flag: string): string {
  return `BALSA_${flag.toUpperCase().replaceAll("-", "_")}`;
}
