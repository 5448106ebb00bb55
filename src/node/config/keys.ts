import { COMPRESSION_TYPES } from "../../common/limits.ts";
import { type Setting, SETTINGS, shortKey } from "../../common/log-settings.ts";
import { formatDuration, formatSize } from "../../common/text/quantity.ts";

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
    describe: "Where Kafka clients connect; give it to all nodes or to none",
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
    describe: "Where Kafka clients reach this node, if that is not where it listens",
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
    fallbackNote: "only the client admin; without TLS, everybody",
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
  ...Object.fromEntries(SETTINGS.map((setting) => [setting.key, definitionOf(setting)])),
  "log.index.size.max.bytes": {
    flag: "index-size-max-bytes",
    kind: "size",
    fallbackNote: "unlimited",
    describe: "As the leader, this node ends a segment before its index passes this size",
  },
  "log.retention.check.interval.ms": {
    flag: "retention-check-interval-ms",
    kind: "duration",
    fallbackNote: "segments go within seconds",
    describe: "As the leader, this node keeps the deletions by a log's retention this far apart",
  },
  "log.cleaner.threads": {
    flag: "cleaner-threads",
    kind: "count",
    fallback: "1",
    describe: "How many logs this node compacts at once, if its disk has room for all",
  },
  "log.cleaner.io.max.bytes.per.second": {
    flag: "cleaner-io-max-bytes-per-second",
    kind: "size",
    fallback: "64MiB",
    describe: "How fast each compaction on this node reads and writes, both together",
  },
  "log.compression.type": {
    flag: "compression-type",
    kind: "choice",
    choices: COMPRESSION_TYPES,
    fallback: "none",
    describe: "How this node compresses its cold files; encrypted records do not shrink",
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

/** Returns how a node's configuration sets the default of a log's setting. */
export function definitionOf(setting: Setting): ConfigKey {
  const { describe, fallback = defaultText(setting), key, kind } = setting;
  const { fallbackNote = "unlimited" } = setting;
  return {
    key,
    flag: shortKey(key).replaceAll(".", "-"),
    kind,
    ...(setting.kind === "choice" && { choices: setting.choices }),
    ...(fallback === undefined ? { fallbackNote } : { fallback }),
    describe,
  };
}

function defaultText({ default: value, kind }: Setting): string | undefined {
  if (typeof value !== "number" || kind === "ratio" || kind === "count") return value?.toString();
  return kind === "size" ? formatSize(value) : formatDuration(value);
}

/**
 * Returns the environment variable of a flag, such as `BALSA_SEGMENT_BYTES` for `segment-bytes`.
 */
export function environmentName(flag: string): string {
  return `BALSA_${flag.toUpperCase().replaceAll("-", "_")}`;
}
