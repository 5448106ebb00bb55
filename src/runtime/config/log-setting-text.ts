/** The replicated settings of a log, by the keys and in the text that operators give. */
import type { LogSettings } from "../../statemachine/settings.ts";
import { CONFIG_KEYS, type ConfigKey, SETTING_KEYS } from "./keys.ts";
import {
  InvalidValue,
  parseChoice,
  parseDurationMs,
  parseRatio,
  parseSizeBytes,
  parseSwitch,
} from "./quantity.ts";
import { isUnlimited } from "./spellings.ts";

export type SettingName = keyof LogSettings;

export const UNLIMITED = "unlimited";

/** The replicated settings, by the key that operators use, in the order of the file. */
export const SETTING_NAMES: ReadonlyMap<string, SettingName> = new Map(
  Object.entries(SETTING_KEYS).map(([name, key]) => [shortKey(key), name as SettingName]),
);

/** Shortens `log.segment.bytes` to `segment.bytes`. Keys such as `snapshot.*` stay as they are. */
export function shortKey(key: string): string {
  return key.replace(/^log\./, "");
}

/**
 * Parses the value of a setting. Undefined means unlimited. The leader checks the bounds.
 * @throws InvalidValue
 */
export function settingValueOf(name: SettingName, text: string): LogSettings[SettingName] {
  if (isUnlimited(SETTING_KEYS[name], text)) return undefined;
  if (text === UNLIMITED) throw new InvalidValue("cannot be unlimited");
  const { kind, choices = [] } = definitionOf(name);
  if (kind === "size") return parseSizeBytes(text);
  if (kind === "duration") return parseDurationMs(text, "ms");
  if (kind === "ratio") return parseRatio(text);
  if (kind === "switch") return parseSwitch(text);
  return parseChoice(choices, text) as LogSettings[SettingName];
}

/** Whether a setting has its default value. */
export function isDefaultSetting(settings: LogSettings, name: SettingName): boolean {
  const { fallback = UNLIMITED } = definitionOf(name);
  return settings[name] === settingValueOf(name, fallback);
}

export function definitionOf(name: SettingName): ConfigKey {
  const found = CONFIG_KEYS.find(({ key }) => key === SETTING_KEYS[name]);
  if (found === undefined) throw new Error(`no key for ${name}`);
  return found;
}
