/** Describes the settings of topics and brokers. Each value is the one that is in force. */
import {
  definitionOf,
  isDefaultSetting,
  SETTING_NAMES,
  type SettingName,
} from "../runtime/config/log-setting-text.ts";
import { type LogSettings, MAX_KAFKA_MESSAGE_BYTES } from "../runtime/settings-api.ts";
import { votersOf } from "./admin-requests.ts";
import type { KafkaContext } from "./context.ts";
import { fixedSettings, LONG_MAX } from "./fixed-settings.ts";
import { SOURCE, VALUE_TYPE } from "./protocol/configs.ts";
import { BROKER_KEYS } from "./topic-settings.ts";

interface SourcedValue {
  readonly name: string;
  readonly value: string;
  readonly source: number;
}

export interface DescribedSetting extends SourcedValue {
  readonly synonyms: readonly SourcedValue[];
  readonly valueType: number;
  readonly documentation: string | null;
}

/** How Kafka writes that a setting is not set, if it does not write -1. */
const UNSET: Partial<Record<SettingName, string>> = {
  segmentMs: LONG_MAX,
  maxCompactionLagMs: LONG_MAX,
  // A producer can rely on this size. A larger batch is taken only if its records are small.
  maxMessageBytes: String(MAX_KAFKA_MESSAGE_BYTES),
};

/** The fixed settings of a topic that have the same name at a broker. */
const ALSO_OF_BROKER: ReadonlySet<string> = new Set([
  "compression.type",
  "min.insync.replicas",
  "unclean.leader.election.enable",
]);

/**
 * Describes the settings of a log in text that a new topic takes again. A log does not store which
 * settings were given, so those that differ from this node's configuration count as its own.
 */
export function describeLog({ node }: KafkaContext, settings: LogSettings): DescribedSetting[] {
  const defaults = node.catalogue.defaultSettings();
  const stored = [...SETTING_NAMES].map(([key, name]) => {
    // Tools copy a topic's own settings to Kafka, which would refuse this one.
    if (name === "compactionKeepLastRecord")
      return {
        ...described(key, textOf(settings, name)),
        documentation: definitionOf(name).describe,
      };
    const inherited = describeDefault(defaults, name, BROKER_KEYS.get(name) ?? key);
    if (settings[name] === defaults[name]) return { ...inherited, name: key };
    const own = { name: key, value: textOf(settings, name), source: SOURCE.topic };
    return { ...inherited, ...own, synonyms: [own, ...inherited.synonyms] };
  });
  return [...stored, ...describeFixed(votersOf(node.defaultLog))];
}

/** Describes the settings of a broker by which programs learn what a new topic gets. */
export function describeBroker(context: KafkaContext, id: number): DescribedSetting[] {
  const { catalogue, defaultLog } = context.node;
  const defaults = catalogue.defaultSettings();
  const voters = votersOf(defaultLog);
  return [
    described("auto.create.topics.enable", String(context.topics.autoCreate)),
    described("broker.id", String(id), SOURCE.brokerFile),
    described("node.id", String(id), SOURCE.brokerFile),
    described("default.replication.factor", String(voters.length)),
    described("delete.topic.enable", "true"),
    described("num.partitions", String(context.topics.partitions)),
    ...[...BROKER_KEYS].map(([name, key]) => describeDefault(defaults, name, key)),
    ...describeFixed(voters).filter(({ name }) => ALSO_OF_BROKER.has(name)),
  ];
}

function describeDefault(defaults: LogSettings, name: SettingName, key: string): DescribedSetting {
  const source = isDefaultSetting(defaults, name) ? SOURCE.default : SOURCE.brokerFile;
  const { describe, kind } = definitionOf(name);
  return {
    ...described(key, textOf(defaults, name), source),
    ...(kind === "ratio" && { valueType: VALUE_TYPE.double }),
    ...(name === "cleanupPolicy" && { valueType: VALUE_TYPE.list }),
    documentation: describe,
  };
}

function describeFixed(voters: readonly string[]): DescribedSetting[] {
  return [...fixedSettings(voters)].flatMap(([name, { value }]) =>
    value === undefined ? [] : described(name, value),
  );
}

function described(name: string, value: string, source: number = SOURCE.default): DescribedSetting {
  const own = { name, value, source };
  return { ...own, synonyms: [own], valueType: typeOf(value), documentation: null };
}

function typeOf(value: string): number {
  if (value === "true" || value === "false") return VALUE_TYPE.boolean;
  return /^-?\d+$/.test(value) ? VALUE_TYPE.long : VALUE_TYPE.string;
}

function textOf(settings: LogSettings, name: SettingName): string {
  return String(settings[name] ?? UNSET[name] ?? -1);
}
