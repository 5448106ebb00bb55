import type { LogSettings } from "../../client/index.ts";
import { CONFIG_KEYS, type ConfigKey, SETTING_KEYS } from "../../runtime/config/keys.ts";
import { nearest } from "../../common/nearest.ts";
import {
  formatDuration,
  formatSize,
  InvalidValue,
  parseChoice,
  parseDurationMs,
  parseRatio,
  parseSizeBytes,
  parseSwitch,
} from "../../runtime/config/quantity.ts";
import {
  adviceFor,
  COMPACTION_SWITCH,
  isUnlimited,
  meaningOf,
} from "../../runtime/config/spellings.ts";
import { invalidValue } from "../failure.ts";

export type SettingName = keyof LogSettings;

/** The replicated settings, by the key that operators use, in the order of the file. */
export const SETTING_NAMES: ReadonlyMap<string, SettingName> = new Map(
  Object.entries(SETTING_KEYS).map(([name, key]) => [shortKey(key), name as SettingName]),
);

/** Shortens `log.segment.bytes` to `segment.bytes`. Keys such as `snapshot.*` stay as they are. */
function shortKey(key: string): string {
  return key.replace(/^log\./, "");
}

export function settingKey(name: SettingName): string {
  return shortKey(SETTING_KEYS[name]);
}

/** @throws Failure with a suggestion if `key` is not a replicated setting */
export function settingNamed(key: string): SettingName {
  const meaning = meaningOf(key) ?? meaningOf(`log.${key}`);
  if (meaning?.type === "noEffect") throw invalidValue(key, `has no effect: ${meaning.reason}`);
  if (meaning?.type !== "setting" || meaning.key === COMPACTION_SWITCH) throw unknownSetting(key);
  const known = SETTING_NAMES.get(shortKey(meaning.key));
  if (known !== undefined) return known;
  throw invalidValue(
    key,
    "each node has its own; it is not a setting of the log",
    "change it in the node's file and start the node again",
  );
}

function unknownSetting(key: string): Error {
  const keys = [...SETTING_NAMES.keys()];
  const guess = nearest(shortKey(key), keys);
  const advice = adviceFor(key, "") ?? (guess && `did you mean ${guess}?`);
  const meant = advice === undefined ? "" : `, ${advice}`;
  return invalidValue(key, `there is no such setting${meant}`, `settings: ${keys.join(", ")}`);
}

const UNLIMITED = "unlimited";

/** @throws Failure if the text is not a valid value of that setting */
export function parseSetting(name: SettingName, text: string): LogSettings[SettingName] {
  if (isUnlimited(SETTING_KEYS[name], text)) return null;
  if (text === UNLIMITED) throw invalidValue(settingKey(name), "cannot be unlimited");
  try {
    const { kind, choices = [] } = definitionOf(name);
    if (kind === "size") return parseSizeBytes(text);
    if (kind === "duration") return parseDurationMs(text, "ms");
    if (kind === "ratio") return parseRatio(text);
    if (kind === "switch") return parseSwitch(text);
    return parseChoice(choices, text) as LogSettings[SettingName];
  } catch (error) {
    if (error instanceof InvalidValue) throw invalidValue(settingKey(name), error.message);
    throw error;
  }
}

/** Formats a value as `config set` would take it. */
export function valueText(name: SettingName, value: LogSettings[SettingName]): string {
  if (value === null) return UNLIMITED;
  const { kind } = definitionOf(name);
  if (kind === "size") return formatSize(Number(value));
  return kind === "duration" ? formatDuration(Number(value)) : String(value);
}

function definitionOf(name: SettingName): ConfigKey {
  const found = CONFIG_KEYS.find(({ key }) => key === SETTING_KEYS[name]);
  if (found === undefined) throw new Error(`no key for ${name}`);
  return found;
}

/** @throws Failure if the text is not `key=value` for a setting */
export function assignment(text: string): readonly [SettingName, LogSettings[SettingName]] {
  const at = text.indexOf("=");
  if (at <= 0)
    throw invalidValue(
      "<setting>",
      `"${text}" is not key=value`,
      "such as retention.bytes=1GiB, or retention.ms=unlimited",
    );
  const name = settingNamed(text.slice(0, at).trim());
  return [name, parseSetting(name, text.slice(at + 1).trim())];
}
