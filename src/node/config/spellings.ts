import { COMPACTION_STRATEGIES } from "../../common/limits.ts";
import { SETTINGS } from "../../common/log-settings.ts";
import { CONFIG_KEYS } from "./keys.ts";

/** The meaning of a key that a user wrote in the configuration. */
export type ResolvedKey =
  /** The name stands for Balsa's setting `key`. */
  | { readonly type: "setting"; readonly key: string }
  /** The name is a setting of another log system and has no effect in Balsa. */
  | { readonly type: "noEffect"; readonly reason: string }
  /** The name is not accepted, and `advice` says what to write instead. */
  | { readonly type: "foreign"; readonly advice: string };

/** A switch of other log systems, which Balsa translates into a `log.cleanup.policy`. */
export const COMPACTION_SWITCH = "log.compaction.enabled";

/** Names from Kafka's brokers and from the literature that each match one setting of Balsa. */
export const SYNONYMS: Readonly<Record<string, string>> = {
  [COMPACTION_SWITCH]: COMPACTION_SWITCH,
  "log.compaction.min.cleanable.ratio": "log.min.cleanable.dirty.ratio",
  "log.retention.check.interval": "log.retention.check.interval.ms",
  "log.compaction.threads": "log.cleaner.threads",
  ...Object.fromEntries(SETTINGS.map(({ key, kafka }) => [kafka ?? key, key])),
};

const DENSE_INDEX =
  "the index of a segment has an entry for every batch, and only compacted files have a sparse " +
  "one; `balsa lesson lookup --sandbox` draws both";
const ALWAYS_SYNCED = "every append is synced before it is acknowledged";

const NO_EFFECT: Readonly<Record<string, string>> = {
  "log.index.interval.bytes": DENSE_INDEX,
  "log.segment.index.interval": DENSE_INDEX,
  "log.flush.interval.messages": ALWAYS_SYNCED,
  "log.flush.interval.ms": ALWAYS_SYNCED,
  "log.performance.mmap.indices": "indexes are read through a cache, not mapped into memory",
  "log.performance.zero.copy":
    "a node copies what it sends, and decodes the records unless the reader asks for raw frames",
};

const FOREIGN: Readonly<Record<string, string>> = {
  "log.segment.size.bytes": '"log.segment.bytes"',
  "log.segment.time.ms": '"log.segment.ms"',
  "log.roll.hours": '"log.segment.ms", with a unit: 168h',
  "log.retention.size.bytes": '"log.retention.bytes"',
  "log.retention.time.ms": '"log.retention.ms"',
  "log.retention.hours": '"log.retention.ms", with a unit: 168h',
  "log.retention.minutes": '"log.retention.ms", with a unit: 30m',
  "log.compaction.min.ratio": '"log.min.cleanable.dirty.ratio"',
  "log.cleaner.enable": '"log.cleanup.policy": compact or compact,delete turns compaction on',
  "log.performance.compression": '"log.compression.type": none, deflate or lz4',
  "log.dir": '"node.data-dir"',
  "log.dirs": '"node.data-dir", one directory',
  "broker.id": '"node.id", a name such as n1',
};

/** With `delete` or `compact`, this key is a second switch for compaction. */
export const LAYOUT_STRATEGY = "segmented_log.compaction.strategy";

/** A widely copied layout of a file, with the name that each of its keys stands for. */
export const LAYOUT: Readonly<Record<string, string>> = {
  "segmented_log.segments.size_bytes": "log.segment.bytes",
  "segmented_log.segments.time_ms": "log.segment.ms",
  "segmented_log.segments.index_interval": "log.segment.index.interval",
  "segmented_log.retention.time_ms": "log.retention.ms",
  "segmented_log.retention.size_bytes": "log.retention.bytes",
  "segmented_log.retention.check_interval": "log.retention.check.interval.ms",
  "segmented_log.compaction.enabled": COMPACTION_SWITCH,
  [LAYOUT_STRATEGY]: "log.compaction.strategy",
  "segmented_log.compaction.min_ratio": "log.min.cleanable.dirty.ratio",
  "segmented_log.compaction.threads": "log.cleaner.threads",
  "segmented_log.performance.mmap_indices": "log.performance.mmap.indices",
  "segmented_log.performance.zero_copy": "log.performance.zero.copy",
  "segmented_log.performance.compression": "log.compression.type",
};
const LAYOUT_BY_WORDS = new Map(Object.entries(LAYOUT).map(([name, key]) => [wordsOf(name), key]));

const MEANINGS: ReadonlyMap<string, ResolvedKey> = new Map<string, ResolvedKey>([
  ...CONFIG_KEYS.map(({ key }) => [wordsOf(key), { type: "setting", key }] as const),
  ...Object.entries(SYNONYMS).map(([name, key]) => [name, { type: "setting", key }] as const),
  ...Object.entries(NO_EFFECT).map(([name, why]) => [name, noEffect(why)] as const),
  ...Object.entries(FOREIGN).map(([name, key]) => [name, foreign(key)] as const),
]);

function noEffect(reason: string): ResolvedKey {
  return { type: "noEffect", reason };
}

function foreign(key: string): ResolvedKey {
  return { type: "foreign", advice: `Balsa's key is ${key}` };
}

/**
 * Normalizes a name: `node.data-dir`, `node.dataDir` and `NODE_DATA_DIR` all become
 * `node.data.dir`.
 */
function wordsOf(name: string): string {
  return name
    .replaceAll(/(?<=[a-z])(?=[A-Z])/g, ".")
    .replaceAll(/[-_]/g, ".")
    .toLowerCase();
}

/** Looks up a full key. Dots, dashes, underscores and capitals are equivalent as separators. */
export function meaningOf(name: string): ResolvedKey | undefined {
  return MEANINGS.get(wordsOf(name));
}

/** Looks up a key of a file, which may also have the {@link LAYOUT}. */
export function meaningInFile(name: string, value: string): ResolvedKey | undefined {
  const key = LAYOUT_BY_WORDS.get(wordsOf(name));
  const isStrategy = COMPACTION_STRATEGIES.some((one) => one === value.toLowerCase());
  const isSwitch = key === LAYOUT[LAYOUT_STRATEGY] && !isStrategy;
  return isSwitch ? { type: "setting", key: LAYOUT_STRATEGY } : meaningOf(key ?? name);
}

/** Returns whether the name is a section that contains settings of Balsa or another log system. */
export function isSection(name: string): boolean {
  const prefix = `${wordsOf(name)}.`;
  return [...MEANINGS.keys(), ...LAYOUT_BY_WORDS.keys()].some((known) => known.startsWith(prefix));
}

/**
 * Suggests a replacement for a key that is not accepted. It also recognizes keys in sections such
 * as `commit_log`.
 */
export function adviceFor(name: string, value: string): string | undefined {
  const words = wordsOf(name)
    .replace(/^(segmented|commit)\.log\./, "log.")
    .replace(".segments.", ".segment.");
  const meaning = MEANINGS.get(words) ?? MEANINGS.get(`log.${words}`);
  if (meaning === undefined) return undefined;
  if (meaning.type === "foreign") return meaning.advice;
  if (meaning.type === "noEffect") return `leave it out: ${meaning.reason}`;
  if (meaning.key === COMPACTION_SWITCH) return adviceFor("log.cleaner.enable", value);
  const isPolicy = meaning.key === "log.compaction.strategy" && /^(delete|compact)/.test(value);
  return `Balsa's key is "${isPolicy ? "log.cleanup.policy" : meaning.key}"`;
}

/** Returns whether the text means "unlimited" for the setting `key`. */
export function isUnlimited(key: string, text: string): boolean {
  const setting = SETTINGS.find((one) => one.key === key);
  const mayBeUnlimited = setting
    ? setting.default === undefined
    : key === "log.index.size.max.bytes";
  return (
    mayBeUnlimited &&
    ["unlimited", "-1", setting?.kafkaUnlimited].includes(text.trim().toLowerCase())
  );
}
