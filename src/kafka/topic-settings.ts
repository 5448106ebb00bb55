/**
 * Translates the topic settings of Kafka clients into the settings of a log. Kafka and Balsa use
 * the same names for the settings that they share, but Kafka allows more values and combinations.
 * These are fitted and not refused, because after a refusal MirrorMaker lets its producer create
 * the topic without any settings.
 */
import { nearest } from "../common/text/nearest.ts";
import { SETTING_NAMES, settingValueOf } from "../node/config/log-setting-text.ts";
import { type SettingName, settingByName, SETTINGS } from "../common/log-settings.ts";
import { InvalidValue } from "../common/text/quantity.ts";
import type { NodeApi } from "../node/node-api.ts";
import {
  compacts,
  deletes,
  kafkaTopicChanges,
  type LogSettings,
  MIN_FITTED_SEGMENT_BYTES,
  MIN_PURGE_MS,
} from "../node/settings-api.ts";
import { votersOf } from "./admin-requests.ts";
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

/** Kafka allowed segments from this size on before its version 4. */
const MIN_KAFKA_3_SEGMENT_BYTES = 14;

/**
 * The key index and remote storage conflict with compaction. The node may enable them by default,
 * and a Kafka client would not know to disable them.
 */
const COMPACTED_DEFAULTS: Changes = { keyIndex: false, remoteStorageEnable: false };

/** An empty `cleanup.policy` makes Kafka keep all records, whatever the topic's retention says. */
const KEEP_ALL: Changes = {
  cleanupPolicy: "delete",
  retentionMs: undefined,
  retentionBytes: undefined,
};

/**
 * Returns the settings of the log for a new topic.
 * @throws KafkaError INVALID_CONFIG for a setting that Balsa would not honour
 */
export function logSettingsOf(given: readonly TopicSetting[], node: NodeApi): Partial<LogSettings> {
  const defaults = topicDefaults(node);
  const changes: Changes = { ...topicChanges(node), ...changesOf(given, defaults, node) };
  // Without a remote store, the copy of a tiered topic keeps all its records on the nodes.
  if (changes.remoteStorageEnable === true && !node.catalogue.hasRemoteStore()) {
    changes.remoteStorageEnable = false;
  }
  return { ...(compacts({ ...defaults, ...changes }) && COMPACTED_DEFAULTS), ...changes };
}

function topicDefaults(node: NodeApi): LogSettings {
  return { ...node.catalogue.defaultSettings(), ...topicChanges(node) };
}

function topicChanges(node: NodeApi): Changes {
  return kafkaTopicChanges(node.defaultLog.status().clusterVersion);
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
  const defaults = { ...topicDefaults(node), ...(compacts(current) && COMPACTED_DEFAULTS) };

  const changes: Record<string, unknown> = {};
  for (const setting of given) {
    const { name: key, operation } = setting;
    const name = SETTING_NAMES.get(key);
    const isReset = operation === OPERATION.delete;
    // MirrorMaker resets every setting that its source leaves at the default, also unknown ones.
    if (isReset && name === undefined) continue;
    // The default depends on who has created the topic, and the other one would break its programs.
    if (isReset && name === "keyRouting") continue;

    try {
      if (name !== undefined) {
        changes[name] = isReset ? defaults[name] : valueOf(name, textAfter(setting, current));
      } else if (fixed.has(key)) fixed.get(key)?.check(textAfter(setting, current));
      else throw unknownSetting(key, [...fixed.keys()]);
    } catch (thrown) {
      if (!(thrown instanceof InvalidValue)) throw thrown;
      throw new KafkaError("INVALID_CONFIG", `${key.slice(0, MAX_SHOWN_KEY)}: ${thrown.message}`);
    }
  }

  if (changes["cleanupPolicy"] === "") Object.assign(changes, KEEP_ALL);
  return { ...changes, ...impliedBy({ ...current, ...changes }) };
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

function valueOf(name: SettingName, text: string): LogSettings[SettingName] | "" {
  const setting = settingByName(name);
  if (setting.kafka !== undefined && "range" in setting && /^\d+$/.test(text.trim())) {
    const [min, max] = setting.range;
    const value = Number(text);
    if (value > max) return setting.default === undefined ? undefined : max;
    const isInvalidInKafka = name === "segmentBytes" && value < MIN_KAFKA_3_SEGMENT_BYTES;
    return isInvalidInKafka ? value : Math.max(value, min);
  }
  if (name === "retentionBytes" && Number(text) < 0) return undefined;
  // Java writes a small ratio as 1.0E-4.
  if (name === "minCleanableDirtyRatio" && /^\d(\.\d+)?e-\d+$/i.test(text)) return Number(text);
  if (name === "cleanupPolicy" && text.trim() === "") return "";
  return settingValueOf(name, text);
}

/**
 * Returns the extra changes that turn a combination of settings that only Kafka allows into one
 * that Balsa allows. These changes never make a limit stricter.
 */
function impliedBy(settings: LogSettings): Changes {
  const { maxCompactionLagMs, minCompactionLagMs, retentionBytes = Infinity } = settings;
  const implied: Changes = {};

  // Kafka ignores the limits that do not apply to the topic's cleanup policy.
  if (!deletes(settings)) {
    implied.retentionMs = undefined;
    implied.retentionBytes = undefined;
  } else if (retentionBytes < settings.segmentBytes) {
    const bytes = Math.max(retentionBytes, MIN_FITTED_SEGMENT_BYTES);
    implied.retentionBytes = Math.min(bytes, settings.segmentBytes);
  }

  // Kafka compares the local limits with the others only if the topic has remote storage.
  if (!settings.remoteStorageEnable) {
    const { localRetentionBytes = 0, localRetentionMs = 0, retentionMs = Infinity } = settings;
    if (localRetentionBytes > retentionBytes) implied.localRetentionBytes = undefined;
    if (localRetentionMs > retentionMs) implied.localRetentionMs = undefined;
  }

  if (maxCompactionLagMs === undefined) return implied;
  const leastLagMs = minCompactionLagMs + MIN_PURGE_MS;
  if (!compacts(settings)) implied.maxCompactionLagMs = undefined;
  else if (maxCompactionLagMs >= minCompactionLagMs && maxCompactionLagMs < leastLagMs) {
    implied.maxCompactionLagMs = leastLagMs;
  }
  return implied;
}
