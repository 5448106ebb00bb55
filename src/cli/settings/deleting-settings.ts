import type { LogSettings } from "../../client/index.ts";
import type { SettingName } from "../../common/log-settings.ts";
import { formatDuration, formatSize } from "../../common/text/quantity.ts";
import { effectNotes } from "../../node/config/setting-effects.ts";
import { compacts, deletes } from "../../statemachine/settings.ts";
import { settingKey, valueText } from "./settings-text.ts";

const DAY_MS = 24 * 60 * 60 * 1000;

/** Returns notes on those of the `given` settings that do not do what a user may expect. */
export function notesOn(given: Partial<LogSettings>, settings: LogSettings): readonly string[] {
  const effects = effectNotes(Object.keys(given) as SettingName[], settings);
  return [retentionNote(given, settings) ?? [], effects.map(({ message }) => message)].flat();
}

/** Returns a note for each size limit among the settings. Users take it for the whole topic's. */
export function sizeNotes(settings: Partial<LogSettings>, partitions: number): readonly string[] {
  return (["retentionBytes", "localRetentionBytes"] as const).flatMap((name) => {
    const bytes = settings[name];
    if (typeof bytes !== "number" || partitions <= 1) return [];
    const limit = `${settingKey(name)}=${valueText(name, bytes)}`;
    const total = formatSize(bytes * partitions);
    return `${limit} counts for each of the ${partitions} partitions, which makes ${total} in all`;
  });
}

/** Describes the settings besides the `given` ones that make a log delete records. */
export function unaskedDeletions(
  given: Partial<LogSettings>,
  settings: LogSettings,
): string | undefined {
  const limit = (name: "retentionMs" | "retentionBytes"): string | false =>
    deletes(settings) && settings[name] !== null && valueText(name, settings[name]);
  const [age, size] = [limit("retentionMs"), limit("retentionBytes")];
  const effects: readonly (readonly [SettingName, string | false])[] = [
    ["cleanupPolicy", compacts(settings) && "all records of a key but the newest"],
    ["retentionMs", age && `records that are older than ${age}`],
    ["retentionBytes", size && `the oldest records beyond ${size}`],
  ];

  const unasked = effects.filter(([name, records]) => records !== false && !(name in given));
  if (unasked.length === 0) return undefined;
  const values = unasked.map(([name]) => `${settingKey(name)}=${valueText(name, settings[name])}`);
  const deleted = unasked.map(([, records]) => records);
  return `${values.join(" ")}, so it deletes ${deleted.join(", and ")}`;
}

/**
 * Returns a note on how long records really stay, if the `given` settings affect that. Users expect
 * `retention.ms` to be the longest time that a record stays, but it is the shortest.
 */
export function retentionNote(
  given: Partial<LogSettings>,
  settings: LogSettings,
): string | undefined {
  const { retentionMs } = settings;
  if (!changesAge(given) || !deletes(settings) || retentionMs === null) return undefined;
  const sentences = [`retention deletes a record ${ageAtDeletion(retentionMs, settings)}`];
  if (settings.retentionBytes !== null) sentences.push("retention.bytes may delete it earlier");
  if (settings.retentionKeepUnprocessed) sentences.push("an unprocessed record stays longer");
  return sentences.join("; ");
}

function ageAtDeletion(retentionMs: number, settings: LogSettings): string {
  const { segmentMs } = settings;
  const after = `after ${formatDuration(retentionMs)}`;
  if (compacts(settings)) return `${after} or later, because it deletes whole compacted files`;
  const latest = segmentMs === null ? "or later" : `to ${withDays(retentionMs + segmentMs)}`;
  const span = valueText("segmentMs", segmentMs);
  return `${after} ${latest}, because it deletes whole segments and segment.ms is ${span}`;
}

/** Formats a duration as days and a remainder, because `7d1h` is easier to read than `169h`. */
function withDays(ms: number): string {
  const rest = ms % DAY_MS;
  const parts = [ms - rest, rest].filter((part) => part > 0);
  return parts.map(formatDuration).join("");
}

/** Whether these settings can change the age at which retention deletes a record. */
function changesAge(given: Partial<LogSettings>): boolean {
  return "retentionMs" in given || "segmentMs" in given;
}

/**
 * Returns `wanted`, plus lower limits for the local disk (`local.retention.*`) where needed. The
 * nodes refuse a local limit that exceeds the limit for the whole log (`retention.*`), so the local
 * limit is lowered to match. A local limit that `wanted` sets itself is not changed.
 */
export function withImpliedLimits(
  current: LogSettings,
  wanted: Partial<LogSettings>,
): Partial<LogSettings> {
  const bytes = wanted.retentionBytes ?? Number.POSITIVE_INFINITY;
  const ms = wanted.retentionMs ?? Number.POSITIVE_INFINITY;
  return {
    ...(bytes < (current.localRetentionBytes ?? 0) && { localRetentionBytes: bytes }),
    ...(ms < (current.localRetentionMs ?? 0) && { localRetentionMs: ms }),
    ...wanted,
  };
}
