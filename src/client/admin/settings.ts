import { LogError } from "../../common/errors.ts";
import { noOwnSettings } from "../../common/log-errors.ts";
import { nearest } from "../../common/text/nearest.ts";
import { partitionName } from "../../common/partition-name.ts";
import { type Setting, SETTINGS, type LogSettings } from "../../common/log-settings.ts";
import type { ChangeSettingsRequest, WireLogSettings } from "../../wire/messages/admin-messages.ts";
import { MILLION, UNLIMITED_RECORDS, UNLIMITED_SETTINGS } from "../../wire/settings-fields.ts";
import { checkIsGiven } from "../producer/append-arguments.ts";
import { shownOption } from "../shown-values.ts";
import { callCluster, type CallOptions, type ClientContext } from "../connection/calls.ts";
import { atConfirmedLeader } from "./member-calls.ts";

export interface ChangeSettingsOptions extends CallOptions {
  /** Allows a change that deletes records at once. Without it, such a change is refused. */
  readonly confirmDeletion?: boolean | undefined;
}

export function confirmedSettings(
  context: ClientContext,
  options: CallOptions,
): Promise<LogSettings> {
  return atConfirmedLeader(context, options, async (channel, signal) => {
    const { settings } = await channel.unary("GetSettings", {}, signal);
    if (settings !== null) return fromWireSettings(settings);
    // A new log has no settings until its first leader stores them. UNAVAILABLE causes a retry.
    throw new LogError("UNAVAILABLE", "no leader has stored the settings of the log yet");
  });
}

function fromWireSettings(wire: WireLogSettings): LogSettings {
  const { minCleanableDirtyRatioMillionths: ratio = 0, ...same } = wire;
  // Protobuf omits undefined fields, but the simulated network of a test cluster delivers them.
  const given = Object.entries(same).filter(([, value]) => value !== undefined);
  return {
    ...Object.fromEntries(SETTINGS.map((setting) => [setting.name, setting.default ?? null])),
    ...Object.fromEntries(given),
    minCleanableDirtyRatio: ratio / MILLION,
  } as LogSettings;
}

/**
 * Converts changes of settings to a request. The nodes check the ranges of the values.
 * @throws LogError INVALID_ARGUMENT if a name or value cannot be encoded
 */
export function toWireChanges(changes: Partial<LogSettings>): ChangeSettingsRequest {
  const wire: Record<string, number | string | boolean> = {};
  const unlimited: string[] = [];
  for (const [key, value] of Object.entries(changes)) {
    const setting = SETTINGS.find(({ name }) => name === key);
    if (setting === undefined) throw unknownSetting(key);
    if (key === "segmentRecords" && value !== null && Number(value) === UNLIMITED_RECORDS) {
      const hint = "give 1 or more; null, or unlimited in a command, removes the limit";
      throw invalid(`${key} cannot be ${shownOption(value)}`, hint);
    }

    if (key === "segmentRecords" && value === null) wire[key] = UNLIMITED_RECORDS;
    else if (value === null) {
      const name = UNLIMITED_SETTINGS.get(key);
      if (name === undefined) throw invalid(`${key} cannot be unlimited`);
      unlimited.push(name);
    } else if (key === "minCleanableDirtyRatio") {
      wire["minCleanableDirtyRatioMillionths"] = checked(
        key,
        Math.round(Number(value) * MILLION),
        value,
      );
    } else if (typeof value === "number") wire[key] = checked(key, value);
    else if (value !== undefined) wire[key] = checkedType(setting, value);
  }
  return { changes: wire, unlimited };
}

function unknownSetting(key: string): LogError {
  const names = SETTINGS.map(({ name }) => name);
  // The command line writes `retention.ms` for `retentionMs`.
  const guess = nearest(key.replaceAll(".", ""), names);
  const meant = guess === undefined ? "" : `did you mean ${guess}? `;
  return invalid(`there is no setting ${key}`, `${meant}settings: ${names.join(", ")}`);
}

function checked(key: string, value: number, given: unknown = value): number {
  if (Number.isSafeInteger(value) && value >= 0) return value;
  throw invalid(`${key} cannot be ${shownOption(given)}`);
}

const UNITS: Partial<Record<Setting["kind"], string>> = {
  duration: "milliseconds",
  size: "bytes",
  count: "records",
};

/** Rejects strings that Protobuf would misread: "1h" as 1, and "false" as true. */
function checkedType({ kind, name: key }: Setting, value: string | boolean): string | boolean {
  const refusal = (hint: string) => invalid(`${key} cannot be ${JSON.stringify(value)}`, hint);
  const unit = UNITS[kind];
  if (unit !== undefined && !/^\d+$/.test(String(value))) throw refusal(`give a number of ${unit}`);
  if (kind === "switch" && String(value) !== String(Boolean(value))) {
    throw refusal("give true or false");
  }
  return value;
}

export async function changeSettings(
  context: ClientContext,
  changes: Partial<LogSettings>,
  options?: ChangeSettingsOptions,
): Promise<LogSettings> {
  checkIsGiven("the change", changes, "give the new settings, such as { keyIndex: true }");
  const { givenName, topic } = context.binding;

  // All partitions share their settings. The node cannot tell a call to partition 0 from one to its
  // topic, so the client refuses it.
  if (givenName === partitionName(topic, 0)) throw noOwnSettings(givenName);

  const request = { ...toWireChanges(changes), refuseDeletion: options?.confirmDeletion !== true };
  const { settings } = await callCluster(context, "change", "ChangeSettings", request, options);
  if (settings === null) throw new LogError("UNAVAILABLE", "the node answered without settings");
  return fromWireSettings(settings);
}

function invalid(message: string, hint?: string): LogError {
  return new LogError("INVALID_ARGUMENT", message, { hint });
}
