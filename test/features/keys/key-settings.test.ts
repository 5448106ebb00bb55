import { describe, expect, it } from "vitest";
import { widestRetention } from "../../../src/backups/rescue/topic-settings.ts";
import { toWireSettings } from "../../../src/service/settings.ts";
import {
  awaitsKeyRouting,
  DEFAULT_LOG_SETTINGS,
  type LogSettings,
  settingsFields,
  settingsOf,
} from "../../../src/statemachine/settings.ts";

const AUTO: LogSettings = { ...DEFAULT_LOG_SETTINGS, cleanupPolicy: "compact" };
const ANY: LogSettings = { ...AUTO, keyRouting: "any" };
const HASH: LogSettings = { ...AUTO, keyRouting: "hash", keyPartitions: 3 };
const VERIFYING: LogSettings = { ...ANY, keyPartitions: 3, keyVerification: 17 };

const keyFieldsOf = (fields: object) => Object.keys(fields).filter((key) => key.startsWith("key"));

describe("The stored key.routing", () => {
  it("adds nothing to the entries of older releases while it is auto", () => {
    expect(keyFieldsOf(settingsFields(AUTO))).toEqual([]);
  });

  it("keeps a verification, which no client sees", () => {
    expect(settingsOf(settingsFields(VERIFYING))).toEqual(VERIFYING);
    expect(keyFieldsOf(toWireSettings(VERIFYING)).sort()).toEqual(["keyIndex", "keyRouting"]);
    expect(settingsOf({ ...settingsFields(HASH), keyPartitions: "3" })).toBe("keyPartitions");
  });

  it("stays hash in a restore or a rescue only if all partitions have it", () => {
    expect(widestRetention(HASH, { ...HASH, deleteRetentionMs: 1 })).toEqual(HASH);
    expect(awaitsKeyRouting(widestRetention(HASH, AUTO))).toBe(true);
    expect(widestRetention(HASH, VERIFYING)).toEqual(ANY);
  });
});
