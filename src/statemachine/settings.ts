import { FIRST_CLUSTER_VERSION, SINCE_VERSION } from "../common/cluster-version.ts";
import {
  COMPACTION_STRATEGIES,
  type CompactionStrategy,
  MAX_RECORD_BYTES,
  MAX_SEGMENT_BYTES,
  MIN_SEGMENT_BYTES,
} from "../common/limits.ts";

export const CLEANUP_POLICIES = ["delete", "compact", "compact,delete"] as const;
/** How sealed segments are cleaned: by retention, compaction, or both (docs/guide/retention.md). */
type CleanupPolicy = (typeof CLEANUP_POLICIES)[number];

export const TIMESTAMP_TYPES = ["CreateTime", "LogAppendTime"] as const;

/**
 * Kafka's default for `max.message.bytes`, and the largest value allowed here. A larger Kafka batch
 * could contain a record that exceeds Balsa's limit of 1 MiB.
 */
export const MAX_KAFKA_MESSAGE_BYTES = MAX_RECORD_BYTES + 12;

/** The replicated settings of the log, which a `control: settings` entry contains. */
export interface LogSettings {
  /** `segment.bytes`: an entry that would make a segment larger than this starts a new segment. */
  readonly segmentBytes: number;
  /**
   * `segment.ms`: an entry stamped this long after the first entry of the active segment starts a
   * new segment.
   */
  readonly segmentMs: number | undefined;
  /**
   * `retention.ms`: a segment is deleted when its newest record is older than this. Undefined means
   * no limit.
   */
  readonly retentionMs: number | undefined;
  /**
   * `retention.bytes`: the oldest segments are deleted as long as the remaining ones have at least
   * this size. Undefined means no limit.
   */
  readonly retentionBytes: number | undefined;
  /**
   * `retention.keep.unprocessed`: retention deletes no record that a queue or a consumer group has
   * yet to process.
   */
  readonly retentionKeepUnprocessed: boolean;
  readonly cleanupPolicy: CleanupPolicy;
  /**
   * `snapshot.max.record.bytes.between`: the next snapshot is due after this many bytes of frames.
   */
  readonly snapshotMaxRecordBytes: number;
  /** `snapshot.max.interval`: the next snapshot is due after this time, even with fewer bytes. */
  readonly snapshotMaxIntervalMs: number;
  /** `min.cleanable.dirty.ratio`: this share of the log must be new before the log is compacted. */
  readonly minCleanableDirtyRatio: number;
  /** `delete.retention.ms`: how long a tombstone stays after the first snapshot that covers it. */
  readonly deleteRetentionMs: number;
  /** `min.compaction.lag.ms`: compaction keeps all records that are younger than this. */
  readonly minCompactionLagMs: number;
  /**
   * `max.compaction.lag.ms`: a deleted or replaced value is removed from disk within this time.
   * Undefined means no limit.
   */
  readonly maxCompactionLagMs: number | undefined;
  readonly compactionStrategy: CompactionStrategy;
  /**
   * `compaction.keep.last.record`: compaction keeps the log's last record, even if it is an expired
   * tombstone.
   */
  readonly compactionKeepLastRecord: boolean;
  /** `key.index`: the nodes index all records by key, in a log that is not compacted. */
  readonly keyIndex: boolean;
  /** `remote.storage.enable`: sealed segments are copied to the remote store. */
  readonly remoteStorageEnable: boolean;
  /**
   * `local.retention.ms`: nodes keep a local copy of the segments that are younger than this.
   * Undefined means no limit.
   */
  readonly localRetentionMs: number | undefined;
  /**
   * `local.retention.bytes`: nodes keep a local copy of this many bytes. Undefined means no limit.
   */
  readonly localRetentionBytes: number | undefined;
  /** `message.timestamp.type`: whether Kafka's clients see the producer's time or the leader's. */
  readonly messageTimestampType: (typeof TIMESTAMP_TYPES)[number];
  /**
   * `max.message.bytes`: the Kafka port refuses a batch whose size on the wire is larger than this.
   * If undefined, only the general limits of records and batches apply.
   */
  readonly maxMessageBytes: number | undefined;
}

/**
 * The values of `message.timestamp.type` and `max.message.bytes` in a log that was created before
 * Balsa supported these Kafka settings.
 */
export const WITHOUT_TOPIC_SETTINGS = {
  messageTimestampType: "LogAppendTime",
  maxMessageBytes: undefined,
} as const;

/**
 * The value that each setting has if a `control: settings` entry omits it. A new log gets its
 * defaults from the node's configuration instead. The configuration's defaults differ from these
 * values in `segmentMs` and `messageTimestampType`.
 */
export const DEFAULT_LOG_SETTINGS: LogSettings = {
  segmentBytes: 64 << 20,
  segmentMs: undefined,
  retentionMs: undefined,
  retentionBytes: undefined,
  retentionKeepUnprocessed: false,
  cleanupPolicy: "delete",
  snapshotMaxRecordBytes: 20 << 20,
  snapshotMaxIntervalMs: 3_600_000,
  minCleanableDirtyRatio: 0.5,
  deleteRetentionMs: 86_400_000,
  minCompactionLagMs: 0,
  maxCompactionLagMs: undefined,
  compactionStrategy: "key",
  compactionKeepLastRecord: false,
  keyIndex: false,
  remoteStorageEnable: false,
  localRetentionMs: undefined,
  localRetentionBytes: undefined,
  ...WITHOUT_TOPIC_SETTINGS,
};

export function compacts({ cleanupPolicy }: Pick<LogSettings, "cleanupPolicy">): boolean {
  return cleanupPolicy !== "delete";
}

export function deletes({ cleanupPolicy }: Pick<LogSettings, "cleanupPolicy">): boolean {
  return cleanupPolicy !== "compact";
}

/** Whether the log deletes records because of their age or its size. */
export function hasRetention({ retentionBytes, retentionMs }: LogSettings): boolean {
  return (retentionBytes ?? retentionMs) !== undefined;
}

/**
 * If `retention.bytes` is below the segment size, the segment size is lowered to match, but not
 * below this minimum. Kafka allows no smaller segments either, and an even smaller
 * `retention.bytes` is probably a value whose unit was forgotten.
 */
export const MIN_FITTED_SEGMENT_BYTES = 1 << 20;

/**
 * Returns the size at which a segment ends. Retention deletes only whole segments, so a segment
 * must not be larger than `retention.bytes`.
 */
export function segmentLimit({ retentionBytes, segmentBytes }: LogSettings): number {
  return Math.min(segmentBytes, retentionBytes ?? segmentBytes);
}

/** The longest duration of a setting is ten years. An unlimited setting is undefined instead. */
export const MAX_SETTING_MS = 3650 * 86_400_000;
export const MIN_SNAPSHOT_RECORD_BYTES = 1024;
export const MIN_SNAPSHOT_INTERVAL_MS = 100;
/**
 * Once `min.compaction.lag.ms` allows an old value to be removed, the nodes get at least this long
 * to remove it. So `max.compaction.lag.ms` must exceed `min.compaction.lag.ms` by at least this
 * much.
 */
export const MIN_PURGE_MS = 10_000;

type Key = keyof LogSettings;
type Bound = (value: unknown) => boolean;

/** The valid values of each setting, in the order in which they are written (sorted keys). */
const BOUNDS: Readonly<Record<Key, Bound>> = {
  cleanupPolicy: oneOf(CLEANUP_POLICIES),
  compactionKeepLastRecord: (value) => typeof value === "boolean",
  compactionStrategy: oneOf(COMPACTION_STRATEGIES),
  deleteRetentionMs: integer(0, MAX_SETTING_MS),
  keyIndex: (value) => typeof value === "boolean",
  localRetentionBytes: integer(1, Number.MAX_SAFE_INTEGER),
  localRetentionMs: integer(1, MAX_SETTING_MS),
  maxCompactionLagMs: integer(0, MAX_SETTING_MS),
  maxMessageBytes: integer(0, MAX_KAFKA_MESSAGE_BYTES),
  messageTimestampType: oneOf(TIMESTAMP_TYPES),
  minCleanableDirtyRatio: (value) => typeof value === "number" && value >= 0 && value <= 1,
  minCompactionLagMs: integer(0, MAX_SETTING_MS),
  remoteStorageEnable: (value) => typeof value === "boolean",
  retentionBytes: integer(1, Number.MAX_SAFE_INTEGER),
  retentionKeepUnprocessed: (value) => typeof value === "boolean",
  retentionMs: integer(1, MAX_SETTING_MS),
  segmentBytes: integer(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES),
  segmentMs: integer(1, MAX_SETTING_MS),
  snapshotMaxIntervalMs: integer(MIN_SNAPSHOT_INTERVAL_MS, MAX_SETTING_MS),
  snapshotMaxRecordBytes: integer(MIN_SNAPSHOT_RECORD_BYTES, Number.MAX_SAFE_INTEGER),
};
const KEYS = Object.keys(BOUNDS) as readonly Key[];
/** The settings that may be undefined, which means no limit. */
const OPTIONAL: ReadonlySet<Key> = new Set([
  "segmentMs",
  "retentionMs",
  "retentionBytes",
  "localRetentionMs",
  "localRetentionBytes",
  "maxCompactionLagMs",
  "maxMessageBytes",
]);

/**
 * A setting with one of these values is left out of the JSON, so that checkpoints stay identical to
 * those of older releases, which lack the newer settings.
 */
const UNWRITTEN: ReadonlySet<unknown> = new Set([undefined, false, "LogAppendTime"]);

/** Returns the settings as JSON fields with sorted keys. */
export function settingsFields(settings: LogSettings): Readonly<Record<string, unknown>> {
  const fields: Record<string, unknown> = {};
  for (const key of KEYS) if (!UNWRITTEN.has(settings[key])) fields[key] = settings[key];
  return fields;
}

/**
 * Reads settings from the fields of an entry. Missing settings get their defaults.
 * @returns the settings, or the name of the first field with an invalid value
 */
export function settingsOf(fields: Readonly<Record<string, unknown>>): LogSettings | Key {
  if (fields["segmentBytes"] === undefined) return "segmentBytes";
  const settings: Record<string, unknown> = { ...DEFAULT_LOG_SETTINGS };
  for (const key of KEYS) {
    const value = fields[key];
    if (value === undefined) continue;
    if (!BOUNDS[key](value)) return key;
    settings[key] = value;
  }
  return settings as unknown as LogSettings;
}

export function areSameSettings(a: LogSettings, b: LogSettings): boolean {
  return KEYS.every((key) => a[key] === b[key]);
}

/** Returns one line that says why these settings cannot be proposed, or undefined if they can. */
export function settingsProblem(settings: LogSettings, clusterVersion: number): string | undefined {
  if ((settings.maxMessageBytes ?? 0) > MAX_KAFKA_MESSAGE_BYTES)
    return `a record has at most 1 MiB, so max.message.bytes is at most ${MAX_KAFKA_MESSAGE_BYTES}`;
  for (const key of KEYS) {
    const value = settings[key];
    if (value === undefined && OPTIONAL.has(key)) continue;
    if (!BOUNDS[key](value)) return `${key} cannot be ${JSON.stringify(value)}`;
  }
  return badCombination(settings, clusterVersion)?.message;
}

/**
 * Finds settings whose values are valid alone but not together.
 * @param clusterVersion the version whose rules apply. The default is the oldest, because the
 *   settings in a node's configuration file must be valid in every version.
 */
export function badCombination(
  settings: LogSettings,
  clusterVersion: number = FIRST_CLUSTER_VERSION,
): { readonly key: Key; readonly message: string } | undefined {
  const { cleanupPolicy, segmentBytes, retentionBytes, retentionMs } = settings;
  const { localRetentionBytes, localRetentionMs, remoteStorageEnable } = settings;
  const unused = retentionBytes !== undefined ? "retentionBytes" : "retentionMs";
  if (cleanupPolicy === "compact" && (retentionBytes ?? retentionMs) !== undefined)
    return {
      key: unused,
      message: "cleanup.policy compact keeps every key; use compact,delete to delete old keys too",
    };
  const fitsSegments = clusterVersion >= SINCE_VERSION.fittedSegments;
  const leastBytes = Math.min(segmentBytes, fitsSegments ? MIN_FITTED_SEGMENT_BYTES : segmentBytes);
  if (retentionBytes !== undefined && retentionBytes < leastBytes)
    return {
      key: "retentionBytes",
      message: `retention.bytes ${retentionBytes} is less than one segment.bytes ${segmentBytes}`,
    };
  if (remoteStorageEnable && compacts(settings))
    return {
      key: "remoteStorageEnable",
      message: "a log that is compacted by key stays on the nodes; use cleanup.policy delete",
    };
  if (settings.keyIndex && compacts(settings))
    return {
      key: "keyIndex",
      message:
        "key.index finds the history of a key, which compaction deletes; " +
        "use cleanup.policy delete, or key.index false",
    };
  if ((localRetentionBytes ?? 0) > (retentionBytes ?? Number.POSITIVE_INFINITY))
    return {
      key: "localRetentionBytes",
      message: "local.retention.bytes is more than retention.bytes keeps anywhere",
    };
  if ((localRetentionMs ?? 0) > (retentionMs ?? Number.POSITIVE_INFINITY))
    return {
      key: "localRetentionMs",
      message: "local.retention.ms is more than retention.ms keeps anywhere",
    };
  const message = whyLagIsNotKept(settings);
  return message === undefined ? undefined : { key: "maxCompactionLagMs", message };
}

function whyLagIsNotKept(settings: LogSettings): string | undefined {
  const { maxCompactionLagMs, minCompactionLagMs } = settings;
  if (maxCompactionLagMs === undefined) return undefined;
  if (!compacts(settings))
    return (
      "max.compaction.lag.ms removes nothing from a log that is not compacted; " +
      "leave it unlimited, or use cleanup.policy compact, which deletes the history of each key"
    );
  const leastMs = minCompactionLagMs + MIN_PURGE_MS;
  if (maxCompactionLagMs >= leastMs) return undefined;
  return (
    `max.compaction.lag.ms ${maxCompactionLagMs} is too short: the nodes need ` +
    `${MIN_PURGE_MS / 1000} seconds more than min.compaction.lag.ms; use at least ${leastMs}`
  );
}

function integer(min: number, max: number): Bound {
  return (value) => Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max;
}

function oneOf(known: readonly string[]): Bound {
  return (value) => typeof value === "string" && known.includes(value);
}
