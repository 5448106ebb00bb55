// The copies of a topic's partitions may be from different times, and nothing shows whose settings
// are the newest. An outdated limit would spread from partition 0, and delete rescued records.
import { withLogFlag } from "../../common/log-hints.ts";
import { logsOfTopic, namesText, topicOf } from "../../common/topics.ts";
import type { DeletingSetting } from "../../common/log-settings.ts";
import { partitionOf, type TopicName } from "../../common/partition-name.ts";
import type { Control } from "../../statemachine/control.ts";
import {
  areSameSettings,
  compacts,
  deletes,
  hasRetention,
  hasSameKeyRouting,
  type LogSettings,
  withKeyRouting,
} from "../../statemachine/settings.ts";
import type { LogRescue } from "./log-rescue.ts";

interface Partition {
  readonly name: string;
  readonly rescue: LogRescue;
}

/** Returns the entries that keep a partition from deleting what the topic's settings may keep. */
export function settingsControls(log: Partition, kept: readonly Partition[]): readonly Control[] {
  const { clusterVersion: version, settings } = safeState(log, kept);
  const { state } = log.rescue;
  if (settings === undefined || areSameSettings(settings, state.settings ?? settings)) return [];
  const change = { control: "settings", settings } as const;
  return version > state.clusterVersion ? [{ control: "version", version }, change] : [change];
}

/** Returns the settings with which a partition goes on, and a cluster version that has them. */
export function safeState(
  log: Partition,
  kept: readonly Partition[],
): { readonly clusterVersion: number; readonly settings: LogSettings | undefined } {
  const states = [log, ...candidates(log.name, kept)].map(({ rescue }) => rescue.state);
  const all = states.flatMap(({ settings }) => settings ?? []);
  return {
    clusterVersion: Math.max(...states.map(({ clusterVersion }) => clusterVersion)),
    settings: all.length === 0 ? undefined : all.reduce(widestRetention),
  };
}

/** Warns of each topic whose newest settings are not known. */
export function settingsWarnings(kept: readonly Partition[]): readonly string[] {
  return [...new Set(kept.map(({ name }) => topicOf(name)))].flatMap((topic) => {
    const all = candidates(topic, kept).flatMap(({ rescue }) => rescue.state.settings ?? []);
    if (all.every((one) => areSameSettings(one, all[0] ?? one))) return [];
    return differentSettingsWarning(topic);
  });
}

export function differentSettingsWarning(topic: TopicName): string {
  return (
    `the partitions of ${topic} differ in their settings, so the topic keeps every record that ` +
    withLogFlag("one of them would keep; check them with `balsa config get`", topic)
  );
}

/** Warns that retention may delete rescued records as soon as the node starts. */
export function retentionWarnings(logs: readonly Partition[]): readonly string[] {
  const limited = logs.filter(
    ({ rescue: { state } }) => state.settings && hasRetention(state.settings),
  );
  if (limited.length === 0) return [];
  const names = namesText(limited.map(({ name }) => name));
  return [
    `once the node starts, it deletes the old records of ${names} ` +
      "by the rescued settings, which may be outdated; copy the directory first to keep them",
  ];
}

/** Returns the partitions that may have the newest settings of this log's topic. */
function candidates(logName: string, kept: readonly Partition[]): readonly Partition[] {
  const all = logsOfTopic(kept, logName);
  const current = all.find(
    ({ name, rescue: { choice } }) =>
      partitionOf(name).partition === 0 &&
      choice.majority !== undefined &&
      choice.log.cutAt === undefined,
  );
  return current === undefined ? all : [current];
}

/** Returns `own`, changed so that it deletes no record that `other` keeps. */
export function widestRetention(own: LogSettings, other: LogSettings): LogSettings {
  const compacting = deletes(own) && deletes(other) ? "compact,delete" : "compact";
  const keeping: Pick<LogSettings, DeletingSetting> = {
    cleanupPolicy: compacts(own) && compacts(other) ? compacting : "delete",
    retentionMs: largerLimit(own.retentionMs, other.retentionMs),
    retentionBytes: largerLimit(own.retentionBytes, other.retentionBytes),
    retentionKeepUnprocessed: own.retentionKeepUnprocessed || other.retentionKeepUnprocessed,
    deleteRetentionMs: Math.max(own.deleteRetentionMs, other.deleteRetentionMs),
    minCompactionLagMs: Math.max(own.minCompactionLagMs, other.minCompactionLagMs),
    maxCompactionLagMs: largerLimit(own.maxCompactionLagMs, other.maxCompactionLagMs),
    compactionKeepLastRecord: own.compactionKeepLastRecord || other.compactionKeepLastRecord,
  };
  return { ...own, ...keeping, ...(!hasSameKeyRouting(own, other) && unverified(own, other)) };
}

/** A partition from before a switch to `hash` may have stray keys, so they are verified again. */
function unverified(own: LogSettings, other: LogSettings): Partial<LogSettings> {
  const isAny = own.keyRouting === "any" || other.keyRouting === "any";
  return withKeyRouting(isAny ? "any" : "auto");
}

function largerLimit(one: number | undefined, other: number | undefined): number | undefined {
  return one === undefined || other === undefined ? undefined : Math.max(one, other);
}
