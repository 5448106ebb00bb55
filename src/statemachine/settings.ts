import { SINCE_VERSION } from "../common/cluster-version.ts";
import { isCount } from "../common/json-fields.ts";
import {
  type LogSettings as PublicSettings,
  MAX_KAFKA_MESSAGE_BYTES,
  type Setting,
  type SettingName,
  settingByName,
  SETTINGS,
} from "../common/log-settings.ts";

type Stored<Value> = Value extends null ? undefined : Value;

/** The settings that a `control: settings` entry contains. Here, undefined means unlimited. */
export type LogSettings = {
  readonly [Name in SettingName]: Stored<PublicSettings[Name]>;
} & KeyState;

/** What the nodes store beside `keyRouting`, and copy with it. No caller sees or sets it. */
type KeyState = {
  /** The number of partitions for which the keys are verified, or are being verified. */
  readonly keyPartitions?: number | undefined;
  /** Identifies the verification that is running. Meanwhile no partition takes a stray key. */
  readonly keyVerification?: number | undefined;
};

const KEY_STATE = ["keyPartitions", "keyVerification"] as const;

/** The trace event `settings.applied` begins with these. The others follow as in the table. */
const TRACED_FIRST: readonly SettingName[] = [
  "segmentBytes",
  "segmentMs",
  "retentionMs",
  "retentionBytes",
  "retentionKeepUnprocessed",
  "cleanupPolicy",
  "snapshotMaxRecordBytes",
  "snapshotMaxIntervalMs",
  "minCleanableDirtyRatio",
  "deleteRetentionMs",
  "minCompactionLagMs",
  "maxCompactionLagMs",
];
const TRACE_ORDER: readonly Setting[] = [
  ...TRACED_FIRST.map(settingByName),
  ...SETTINGS.filter(({ name }) => !TRACED_FIRST.includes(name)),
];

/** Builds the settings of a log from the value of each. */
export function settingsFrom(valueOf: (setting: Setting) => unknown): LogSettings {
  return Object.fromEntries(TRACE_ORDER.map((one) => [one.name, valueOf(one)])) as LogSettings;
}

/**
 * The value that each setting has if a `control: settings` entry omits it. A new log gets its
 * defaults from the node's configuration instead. The configuration's defaults differ from these
 * values in `segmentMs` and `messageTimestampType`.
 */
export const DEFAULT_LOG_SETTINGS: LogSettings = settingsFrom((setting) => setting.default);

/**
 * Returns the settings that a topic created by a Kafka client has on top of the node's defaults.
 * Compaction always keeps the last record of such a topic, because Kafka clients that restore
 * their state from a topic read until they get the record at the last offset. Its keys may be in
 * any partition, because Kafka Streams places them itself.
 */
export function kafkaTopicChanges(clusterVersion: number): Partial<LogSettings> {
  const keyRouting = clusterVersion >= SINCE_VERSION.keyRouting ? "any" : "auto";
  return { compactionKeepLastRecord: true, keyRouting };
}

export function compacts({ cleanupPolicy }: Pick<LogSettings, "cleanupPolicy">): boolean {
  return cleanupPolicy !== "delete";
}

/** Whether the nodes know the newest record of each key, because of compaction or `key.index`. */
export function looksUpKeys(settings: Pick<LogSettings, "cleanupPolicy" | "keyIndex">): boolean {
  return compacts(settings) || settings.keyIndex;
}

/** Whether the stored keys must be verified before it is known which `key.routing` a topic has. */
export function awaitsKeyRouting(settings: LogSettings): boolean {
  const isUndecided = settings.keyRouting === "auto" && looksUpKeys(settings);
  return isUndecided || settings.keyVerification !== undefined;
}

/**
 * Returns the changes that set `key.routing`, and end a verification.
 * @param keyPartitions for `hash`, the number of partitions in which no key is stray
 */
export function withKeyRouting(
  keyRouting: LogSettings["keyRouting"],
  keyPartitions?: number,
): Partial<LogSettings> {
  return { keyRouting, keyPartitions, keyVerification: undefined };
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

/**
 * Once `min.compaction.lag.ms` allows an old value to be removed, the nodes get at least this long
 * to remove it. So `max.compaction.lag.ms` must exceed `min.compaction.lag.ms` by at least this
 * much.
 */
export const MIN_PURGE_MS = 10_000;

/** The settings in the order in which they are written. */
const SORTED: readonly Setting[] = SETTINGS.toSorted((a, b) => (a.name < b.name ? -1 : 1));

/**
 * Returns the settings as JSON fields with sorted keys. A newer setting is left out while it has
 * its default, so that checkpoints stay identical to those of older releases, which lack it.
 */
export function settingsFields(settings: LogSettings): Readonly<Record<string, unknown>> {
  const fields: Record<string, unknown> = {};
  for (const { name, isSparse } of SORTED) {
    const isUnused = isSparse === true && settings[name] === DEFAULT_LOG_SETTINGS[name];
    if (!isUnused && settings[name] !== undefined) fields[name] = settings[name];
  }

  for (const name of KEY_STATE) if (settings[name] !== undefined) fields[name] = settings[name];
  return Object.fromEntries(Object.entries(fields).sort(([a], [b]) => (a < b ? -1 : 1)));
}

/**
 * Reads settings from the fields of an entry. Missing settings get their defaults.
 * @returns the settings, or the name of the first field with an invalid value
 */
export function settingsOf(
  fields: Readonly<Record<string, unknown>>,
): LogSettings | keyof LogSettings {
  if (fields["segmentBytes"] === undefined) return "segmentBytes";
  const invalid = SORTED.find(
    (one) => fields[one.name] !== undefined && !isValid(one, fields[one.name]),
  );
  if (invalid !== undefined) return invalid.name;

  const stored = KEY_STATE.filter((name) => fields[name] !== undefined);
  return (
    stored.find((name) => !isCount(fields[name])) ?? {
      ...settingsFrom((one) => fields[one.name] ?? one.default),
      ...Object.fromEntries(stored.map((name) => [name, fields[name]])),
    }
  );
}

export function areSameSettings(a: LogSettings, b: LogSettings): boolean {
  return hasSameKeyRouting(a, b) && SETTINGS.every(({ name }) => a[name] === b[name]);
}

export function hasSameKeyRouting(a: LogSettings, b: LogSettings): boolean {
  return a.keyRouting === b.keyRouting && KEY_STATE.every((name) => a[name] === b[name]);
}

/** Returns one line that says why these settings cannot be proposed, or undefined if they can. */
export function settingsProblem(settings: LogSettings): string | undefined {
  if ((settings.maxMessageBytes ?? 0) > MAX_KAFKA_MESSAGE_BYTES) {
    return `a record has at most 1 MiB, so max.message.bytes is at most ${MAX_KAFKA_MESSAGE_BYTES}`;
  }
  const invalid = SORTED.find((one) => !isValid(one, settings[one.name]))?.name;
  if (invalid !== undefined) return `${invalid} cannot be ${JSON.stringify(settings[invalid])}`;
  return badCombination(settings)?.message;
}

/**
 * Finds settings whose values are valid alone but not together.
 */
export function badCombination(
  settings: LogSettings,
): { readonly key: SettingName; readonly message: string } | undefined {
  const { cleanupPolicy, segmentBytes, retentionBytes, retentionMs } = settings;
  const { localRetentionBytes, localRetentionMs, remoteStorageEnable } = settings;

  const unused = retentionBytes !== undefined ? "retentionBytes" : "retentionMs";
  if (cleanupPolicy === "compact" && (retentionBytes ?? retentionMs) !== undefined) {
    return {
      key: unused,
      message: "cleanup.policy compact keeps every key; use compact,delete to delete old keys too",
    };
  }

  const leastBytes = Math.min(segmentBytes, MIN_FITTED_SEGMENT_BYTES);
  if (retentionBytes !== undefined && retentionBytes < leastBytes) {
    return {
      key: "retentionBytes",
      message: `retention.bytes ${retentionBytes} is less than one segment.bytes ${segmentBytes}`,
    };
  }

  if (remoteStorageEnable && compacts(settings)) {
    return {
      key: "remoteStorageEnable",
      message: "a log that is compacted by key stays on the nodes; use cleanup.policy delete",
    };
  }
  if (settings.keyIndex && compacts(settings)) {
    return {
      key: "keyIndex",
      message:
        "key.index finds the history of a key, which compaction deletes; " +
        "use cleanup.policy delete, or key.index false",
    };
  }

  if ((localRetentionBytes ?? 0) > (retentionBytes ?? Number.POSITIVE_INFINITY)) {
    return {
      key: "localRetentionBytes",
      message: "local.retention.bytes is more than retention.bytes keeps anywhere",
    };
  }
  if ((localRetentionMs ?? 0) > (retentionMs ?? Number.POSITIVE_INFINITY)) {
    return {
      key: "localRetentionMs",
      message: "local.retention.ms is more than retention.ms keeps anywhere",
    };
  }

  const message = whyLagIsNotKept(settings);
  return message === undefined ? undefined : { key: "maxCompactionLagMs", message };
}

function whyLagIsNotKept(settings: LogSettings): string | undefined {
  const { maxCompactionLagMs, minCompactionLagMs } = settings;
  if (maxCompactionLagMs === undefined) return undefined;
  if (!compacts(settings)) {
    return (
      "max.compaction.lag.ms removes nothing from a log that is not compacted; " +
      "leave it unlimited, or use cleanup.policy compact, which deletes the history of each key"
    );
  }
  const leastMs = minCompactionLagMs + MIN_PURGE_MS;
  if (maxCompactionLagMs >= leastMs) return undefined;
  return (
    `max.compaction.lag.ms ${maxCompactionLagMs} is too short: the nodes need ` +
    `${MIN_PURGE_MS / 1000} seconds more than min.compaction.lag.ms; use at least ${leastMs}`
  );
}

function isValid(setting: Setting, value: unknown): boolean {
  if (value === undefined) return setting.default === undefined;
  if (setting.kind === "switch") return typeof value === "boolean";
  if (setting.kind === "choice") return setting.choices.some((choice) => choice === value);
  if (typeof value !== "number") return false;
  if (setting.kind === "ratio") return value >= 0 && value <= 1;
  const [min, max] = setting.range;
  return Number.isSafeInteger(value) && value >= min && value <= max;
}
