/**
 * Translates the topic settings of Kafka clients into the settings of a log. Kafka and Balsa use
 * the same names for the settings that they share, but Kafka allows more values and combinations.
 */
import { SINCE_VERSION } from "../common/cluster-version.ts";
import { nearest } from "../common/nearest.ts";
import { SETTING_NAMES, settingValueOf } from "../runtime/config/log-setting-text.ts";
import {
  MAX_KAFKA_MESSAGE_BYTES,
  type SettingName,
  settingByName,
  SETTINGS,
} from "../common/log-settings.ts";
import { InvalidValue } from "../runtime/config/quantity.ts";
import type { NodeApi } from "../runtime/node-api.ts";
import {
  compacts,
  deletes,
  kafkaTopicChanges,
  type LogSettings,
  MIN_FITTED_SEGMENT_BYTES,
  MIN_PURGE_MS,
} from "../runtime/settings-api.ts";
import { votersOf } from "./admin-requests.ts";
import { knownClusterVersion } from "./cluster-version.ts";
import { KafkaError } from "./errors.ts";
import { fixedSettings } from "./fixed-settings.ts";
import { OPERATION } from "./protocol/configs.ts";

export interface TopicSetting {
  readonly name: string;
  readonly value: string | null;
  /** One of `OPERATION`. The default is `set`. */
  readonly operation?: number;
}

type Changes = { -readonly [Name in SettingName]?: LogSettings[Name] };

/** Maps each log setting that Kafka also has to the broker setting that holds its default. */
export const BROKER_KEYS: ReadonlyMap<SettingName, string> = new Map(
  SETTINGS.flatMap(({ kafka, name }) => (kafka === undefined ? [] : [[name, kafka]])),
);

/** An error message quotes at most this many characters of a setting's name. */
const MAX_SHOWN_KEY = 100;

/**
 * This value of `max.message.bytes` means "no limit beyond Balsa's own", because release 0.2.0
 * accepted only this value, with that meaning.
 */
const LEGACY_NO_LIMIT_BYTES = 4_194_304;

/**
 * Returns the settings of the log for a new topic.
 * @throws KafkaError INVALID_CONFIG for a setting that Balsa would not honour
 */
export function logSettingsOf(given: readonly TopicSetting[], node: NodeApi): Partial<LogSettings> {
  const defaults = topicDefaults(node);
  const version = knownClusterVersion(node);
  const changes: Changes = { ...kafkaTopicChanges(version), ...changesOf(given, defaults, node) };
  // A cluster of an older version cannot store `max.message.bytes`. If the client gives that
  // setting its default value, the setting is dropped and causes no error, because clients that
  // copy another topic's settings send the defaults too.
  const isOld = version < SINCE_VERSION.topicSettings;
  if (isOld && changes.maxMessageBytes === MAX_KAFKA_MESSAGE_BYTES)
    changes.maxMessageBytes = undefined;
  // The key index and remote storage conflict with compaction. The node may enable them by default,
  // and a Kafka program would not know to disable them. So a compacted topic starts with both off.
  const isCompacted = compacts({ ...defaults, ...changes });
  return { ...(isCompacted && { keyIndex: false, remoteStorageEnable: false }), ...changes };
}

function topicDefaults(node: NodeApi): LogSettings {
  return { ...node.catalogue.defaultSettings(), ...kafkaTopicChanges(knownClusterVersion(node)) };
}

/**
 * Returns `given`, plus an operation that restores the default for each setting that is not in
 * `given`. Settings that only Balsa has are left unchanged.
 */
export function withOthersReset(given: readonly TopicSetting[]): readonly TopicSetting[] {
  const others = [...SETTING_NAMES].filter(
    ([key, name]) => BROKER_KEYS.has(name) && !given.some((one) => one.name === key),
  );
  return [
    ...others.map(([name]) => ({ name, value: null, operation: OPERATION.delete })),
    ...given,
  ];
}

/**
 * Returns how the given settings change a log that has the settings `current`.
 * @throws KafkaError INVALID_CONFIG for a setting that Balsa would not honour
 */
export function changesOf(
  given: readonly TopicSetting[],
  current: LogSettings,
  node: NodeApi,
): Partial<LogSettings> {
  const fixed = fixedSettings(votersOf(node.defaultLog));
  const defaults = topicDefaults(node);
  const changes: Record<string, unknown> = {};
  for (const setting of given) {
    const { name: key, operation } = setting;
    const name = SETTING_NAMES.get(key);
    const isReset = operation === OPERATION.delete;
    try {
      if (name !== undefined)
        changes[name] = isReset ? defaults[name] : valueOf(name, textAfter(setting, current));
      else if (!fixed.has(key)) throw unknownSetting(key, [...fixed.keys()]);
      else if (!isReset) fixed.get(key)?.check(textAfter(setting, current));
    } catch (thrown) {
      if (!(thrown instanceof InvalidValue)) throw thrown;
      throw new KafkaError("INVALID_CONFIG", `${key.slice(0, MAX_SHOWN_KEY)}: ${thrown.message}`);
    }
  }
  return { ...changes, ...impliedBy({ ...current, ...changes }, knownClusterVersion(node)) };
}

function unknownSetting(key: string, fixedKeys: readonly string[]): InvalidValue {
  const keys = [...SETTING_NAMES.keys()];
  const guess = nearest(key.slice(0, MAX_SHOWN_KEY), [...keys, ...fixedKeys]);
  const advice =
    guess === undefined ? `leave it out (settings: ${keys.join(", ")})` : `did you mean ${guess}?`;
  return new InvalidValue(`Balsa has no such setting; ${advice}`);
}

/** Returns a setting's new value, as text, after a set, append or subtract operation. */
function textAfter(
  { name, operation = OPERATION.set, value }: TopicSetting,
  current: LogSettings,
): string {
  if (value === null) throw new InvalidValue("it has no value");
  if (operation === OPERATION.set || name.endsWith(".throttled.replicas")) return value;
  if (name !== "cleanup.policy") throw new InvalidValue("it is not a list; set its whole value");
  const named = value.split(",").map((word) => word.trim());
  const others = current.cleanupPolicy.split(",").filter((word) => !named.includes(word));
  return (operation === OPERATION.append ? [...others, ...named] : others).join(",");
}

function valueOf(name: SettingName, text: string): LogSettings[SettingName] {
  if (name === "maxMessageBytes" && Number(text) === LEGACY_NO_LIMIT_BYTES) return undefined;
  const setting = settingByName(name);
  // Kafka allows wider ranges, so a number is fitted to Balsa's. A batch size that is too large is
  // refused instead, because the client would rely on it.
  const isFitted = setting.kafka !== undefined && name !== "maxMessageBytes";
  if (isFitted && "range" in setting && /^\d+$/.test(text.trim())) {
    const [, max] = setting.range;
    if (setting.default !== undefined) return Math.min(Number(text), max);
    return Number(text) > max ? undefined : Math.max(Number(text), 1);
  }
  // Java writes a small ratio as 1.0E-4.
  if (name === "minCleanableDirtyRatio" && /^\d(\.\d+)?e-\d+$/i.test(text)) return Number(text);
  if (name === "cleanupPolicy" && text.trim() === "")
    throw new InvalidValue(
      "it cannot be empty; a topic keeps all records with cleanup.policy=delete, retention.ms=-1 " +
        "and retention.bytes=-1 together",
    );
  return settingValueOf(name, text);
}

/**
 * Returns the extra changes that turn a combination of settings that only Kafka allows into one
 * that Balsa allows. These changes never make a limit stricter.
 */
function impliedBy(settings: LogSettings, clusterVersion: number): Changes {
  const { maxCompactionLagMs, minCompactionLagMs, retentionBytes = Infinity } = settings;
  const implied: Changes = {};
  // Kafka ignores the limits that do not apply to the topic's cleanup policy.
  if (!deletes(settings)) {
    implied.retentionMs = undefined;
    implied.retentionBytes = undefined;
  } else if (retentionBytes < settings.segmentBytes) {
    const bytes = Math.max(retentionBytes, MIN_FITTED_SEGMENT_BYTES);
    implied.retentionBytes = Math.min(bytes, settings.segmentBytes);
    if (clusterVersion < SINCE_VERSION.fittedSegments)
      implied.segmentBytes = implied.retentionBytes;
  }
  if (maxCompactionLagMs === undefined) return implied;
  const leastLagMs = minCompactionLagMs + MIN_PURGE_MS;
  if (!compacts(settings)) implied.maxCompactionLagMs = undefined;
  else if (maxCompactionLagMs >= minCompactionLagMs && maxCompactionLagMs < leastLagMs)
    implied.maxCompactionLagMs = leastLagMs;
  return implied;
}
