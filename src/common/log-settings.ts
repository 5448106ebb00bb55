/** The table of a log's settings. Their parsers, checks, flags and help all derive from it. */
import {
  COMPACTION_STRATEGIES,
  MAX_RECORD_BYTES,
  MAX_SEGMENT_BYTES,
  MIN_SEGMENT_BYTES,
} from "./limits.ts";

/**
 * Kafka's default for `max.message.bytes`, and the largest value allowed here. A larger Kafka batch
 * could contain a record that exceeds Balsa's limit of 1 MiB.
 */
export const MAX_KAFKA_MESSAGE_BYTES = MAX_RECORD_BYTES + 12;

/** The longest duration of a setting is ten years. An unlimited setting is undefined instead. */
export const MAX_SETTING_MS = 3650 * 86_400_000;

/** The replicated settings of the log. A value of `null` means unlimited. */
export interface LogSettings {
  readonly segmentBytes: number;
  readonly segmentMs: number | null;
  /** The most records in a segment. A larger batch is not split, but gets its own segment. */
  readonly segmentRecords: number | null;
  /**
   * The age after which retention may delete a record. Retention deletes whole segments, so a
   * record can stay for up to `segmentMs` longer.
   */
  readonly retentionMs: number | null;
  /** The size that stays in each partition when retention deletes the oldest segments. */
  readonly retentionBytes: number | null;
  /** Whether retention deletes only records that all queues and groups have processed. */
  readonly retentionKeepUnprocessed: boolean;
  readonly cleanupPolicy: "delete" | "compact" | "compact,delete";
  readonly compactionStrategy: "key" | "merge" | "time-window" | "tiered";
  /** The length of the windows that the strategy `time-window` compacts separately. */
  readonly compactionWindowMs: number;
  /** A ratio from 0 to 1. */
  readonly minCleanableDirtyRatio: number;
  readonly minCompactionLagMs: number;
  /** In a compacted log, a deleted or replaced value is removed from the files within this time. */
  readonly maxCompactionLagMs: number | null;
  readonly deleteRetentionMs: number;
  /** Whether a tombstone at the end of a compacted log stays until another record follows. */
  readonly compactionKeepLastRecord: boolean;
  readonly snapshotMaxRecordBytes: number;
  readonly snapshotMaxIntervalMs: number;
  /** Whether the nodes index all records by key. A compacted log cannot have this. */
  readonly keyIndex: boolean;
  /**
   * Whether a key may be only in the partition of its hash, or in any. Once a topic is compacted or
   * indexed, `auto` becomes `hash` if its stored keys allow that, and otherwise `any`.
   */
  readonly keyRouting: "auto" | "hash" | "any";
  /** Whether sealed segments are copied to the remote store. */
  readonly remoteStorageEnable: boolean;
  /**
   * The age and size above which a node deletes its local copies of segments in the remote store.
   */
  readonly localRetentionMs: number | null;
  readonly localRetentionBytes: number | null;
  /** Whether Kafka clients see the timestamp that the producer gave a record, or the leader's. */
  readonly messageTimestampType: "CreateTime" | "LogAppendTime";
  /** The size in bytes of the largest record batch that the Kafka port accepts. */
  readonly maxMessageBytes: number | null;
}

export type SettingName = keyof LogSettings;

type ValueType<Value> = Value extends number
  ?
      | {
          readonly kind: "size" | "duration" | "count";
          readonly range: readonly [min: number, max: number];
        }
      | { readonly kind: "ratio" }
  : Value extends string
    ? { readonly kind: "choice"; readonly choices: readonly string[] }
    : { readonly kind: "switch" };

type Definition<Value> = ValueType<NonNullable<Value>> & {
  /** The key in a node's configuration. Commands and Kafka's topics omit the prefix `log.`. */
  readonly key: string;
  /** The value if the stored settings omit this one. Without a default, it is unlimited. */
  readonly default?: NonNullable<Value>;
  /** The default of a new log as an operator writes it, if that is not the text of `default`. */
  readonly fallback?: string;
  /** What the help shows as the default in place of "unlimited". */
  readonly fallbackNote?: string;
  /** Entries and checkpoints leave this setting out while it has its default. */
  readonly isSparse?: true;
  /** If Kafka has this setting too, the broker setting that holds its default. */
  readonly kafka?: string;
  /** A value besides -1 with which Kafka sets no limit. */
  readonly kafkaUnlimited?: string;
  /** Whether a change of this setting can delete records. */
  readonly deletes?: true;
  readonly describe: string;
};

/** A setting has a default exactly if it cannot be unlimited. */
type Row<Value> = Definition<Value> &
  (null extends Value ? { default?: never } : { default: Value });

const TABLE = {
  segmentBytes: {
    key: "log.segment.bytes",
    kind: "size",
    range: [MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES],
    default: 64 << 20,
    kafka: "log.segment.bytes",
    describe: "Size at which the leader starts a new segment; proposed by the first leader",
  },
  segmentMs: {
    key: "log.segment.ms",
    kind: "duration",
    range: [1, MAX_SETTING_MS],
    fallback: "7d",
    kafka: "log.roll.ms",
    describe: "Age at which the leader starts a new segment; proposed by the first leader",
  },
  segmentRecords: {
    key: "log.segment.records",
    kind: "count",
    range: [1, Number.MAX_SAFE_INTEGER],
    isSparse: true,
    describe: "Most records in a segment; a batch is never split; proposed by the first leader",
  },
  retentionMs: {
    key: "log.retention.ms",
    kind: "duration",
    range: [1, MAX_SETTING_MS],
    kafka: "log.retention.ms",
    deletes: true,
    describe:
      "Age at which a record may be deleted; it goes with its segment, up to segment.ms later; " +
      "proposed by the first leader",
  },
  retentionBytes: {
    key: "log.retention.bytes",
    kind: "size",
    range: [1, Number.MAX_SAFE_INTEGER],
    kafka: "log.retention.bytes",
    deletes: true,
    describe:
      "Size of each partition that stays when the oldest segments are deleted; proposed by the " +
      "first leader",
  },
  retentionKeepUnprocessed: {
    key: "log.retention.keep.unprocessed",
    kind: "switch",
    default: false,
    isSparse: true,
    deletes: true,
    describe: "Retention deletes only records that all queues and groups have processed",
  },
  cleanupPolicy: {
    key: "log.cleanup.policy",
    kind: "choice",
    choices: ["delete", "compact", "compact,delete"],
    default: "delete",
    kafka: "log.cleanup.policy",
    deletes: true,
    describe: "Delete old segments, keep only the newest record of each key, or both",
  },
  compactionStrategy: {
    key: "log.compaction.strategy",
    kind: "choice",
    choices: COMPACTION_STRATEGIES,
    default: "key",
    describe: "Which segments are rewritten together when the policy compacts",
  },
  compactionWindowMs: {
    key: "log.compaction.window.ms",
    kind: "duration",
    range: [1, MAX_SETTING_MS],
    default: 86_400_000,
    isSparse: true,
    describe: "Length of the windows that the strategy time-window compacts separately",
  },
  minCleanableDirtyRatio: {
    key: "log.min.cleanable.dirty.ratio",
    kind: "ratio",
    default: 0.5,
    kafka: "log.cleaner.min.cleanable.ratio",
    describe: "Fraction of the log, 0 to 1, that must be new before it is compacted again",
  },
  minCompactionLagMs: {
    key: "log.min.compaction.lag.ms",
    kind: "duration",
    range: [0, MAX_SETTING_MS],
    default: 0,
    kafka: "log.cleaner.min.compaction.lag.ms",
    deletes: true,
    describe: "Records younger than this are not compacted away",
  },
  maxCompactionLagMs: {
    key: "log.max.compaction.lag.ms",
    kind: "duration",
    range: [0, MAX_SETTING_MS],
    isSparse: true,
    kafka: "log.cleaner.max.compaction.lag.ms",
    kafkaUnlimited: "9223372036854775807",
    deletes: true,
    describe: "Time within which a deleted or replaced value leaves the files of a compacted log",
  },
  deleteRetentionMs: {
    key: "log.delete.retention.ms",
    kind: "duration",
    range: [0, MAX_SETTING_MS],
    default: 86_400_000,
    fallback: "24h",
    kafka: "log.cleaner.delete.retention.ms",
    deletes: true,
    describe: "How long a compacted log still shows that a key was deleted",
  },
  compactionKeepLastRecord: {
    key: "log.compaction.keep.last.record",
    kind: "switch",
    default: false,
    isSparse: true,
    deletes: true,
    describe: "A tombstone at the end of a compacted log stays until another record follows",
  },
  snapshotMaxRecordBytes: {
    key: "snapshot.max.record.bytes.between",
    kind: "size",
    range: [1024, Number.MAX_SAFE_INTEGER],
    default: 20 << 20,
    describe: "Bytes after which the next snapshot is taken when the policy compacts",
  },
  snapshotMaxIntervalMs: {
    key: "snapshot.max.interval",
    kind: "duration",
    range: [100, MAX_SETTING_MS],
    default: 3_600_000,
    describe: "Time after which a compacted log with a new record gets a snapshot anyway",
  },
  keyIndex: {
    key: "log.key.index",
    kind: "switch",
    default: false,
    isSparse: true,
    describe: "Index all records by key, for a key's history; proposed by the first leader",
  },
  keyRouting: {
    key: "log.key.routing",
    kind: "choice",
    choices: ["auto", "hash", "any"],
    default: "auto",
    isSparse: true,
    describe:
      "Whether a key may be only in the partition of its hash, or in any; " +
      "auto chooses when a topic is compacted or indexed",
  },
  remoteStorageEnable: {
    key: "log.remote.storage.enable",
    kind: "switch",
    default: false,
    isSparse: true,
    describe: "Copy sealed segments to remote.storage.location; proposed by the first leader",
  },
  localRetentionMs: {
    key: "log.local.retention.ms",
    kind: "duration",
    range: [1, MAX_SETTING_MS],
    fallbackNote: "as long as the log has them",
    isSparse: true,
    kafka: "log.local.retention.ms",
    kafkaUnlimited: "-2",
    describe: "Age at which nodes delete their copy of a segment that the remote storage has",
  },
  localRetentionBytes: {
    key: "log.local.retention.bytes",
    kind: "size",
    range: [1, Number.MAX_SAFE_INTEGER],
    fallbackNote: "all that the log has",
    isSparse: true,
    kafka: "log.local.retention.bytes",
    kafkaUnlimited: "-2",
    describe: "Size of each partition that stays on each node when such copies are deleted",
  },
  messageTimestampType: {
    key: "log.message.timestamp.type",
    kind: "choice",
    choices: ["CreateTime", "LogAppendTime"],
    default: "LogAppendTime",
    fallback: "CreateTime",
    isSparse: true,
    kafka: "log.message.timestamp.type",
    describe: "Whether Kafka clients see the producer's time of a record or the leader's",
  },
  maxMessageBytes: {
    key: "log.max.message.bytes",
    kind: "size",
    range: [0, MAX_KAFKA_MESSAGE_BYTES],
    fallbackNote: "only the limits of all records and batches",
    isSparse: true,
    kafka: "message.max.bytes",
    describe: "Size of the largest batch that the Kafka port takes, at most 1048588",
  },
} satisfies { [Name in SettingName]: Row<LogSettings[Name]> };

type Table = typeof TABLE;

export type DeletingSetting = {
  [Name in SettingName]: Table[Name] extends { deletes: true } ? Name : never;
}[SettingName];

export type Setting = Definition<LogSettings[SettingName]> & {
  readonly name: SettingName;
};

/** All settings, in the order in which they are shown. */
export const SETTINGS: readonly Setting[] = (Object.keys(TABLE) as SettingName[]).map(
  settingByName,
);

export function settingByName(name: SettingName): Setting {
  return { name, ...TABLE[name] };
}

/** Shortens `log.segment.bytes` to `segment.bytes`. Keys such as `snapshot.*` stay as they are. */
export function shortKey(key: string): string {
  return key.replace(/^log\./, "");
}
