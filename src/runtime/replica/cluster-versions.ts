import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { LogError } from "../../common/errors.ts";
import { featuresOf, type SettingFeature } from "../../common/log-settings.ts";
import { type LogSettings, settingsFrom } from "../../statemachine/settings.ts";
import type { ReplicaContext } from "./replica-context.ts";

/** The features that need a certain cluster version, with their names for error messages. */
const FEATURE_NAMES = {
  members: "changes of the members",
  remoteStorage: "remote storage",
  keepUnprocessed: "retention.keep.unprocessed",
  names: "named producers and groups",
  logs: "named logs",
  partitions:
    "partitions, more than 100 logs, and names that " +
    "have more than 64 characters or begin with . _ -",
  queues: "queues",
  delayedJobs: "delayed jobs",
  largeQueues: "windows of more than 16384 jobs",
  queueSettings: "changes of a queue",
  keyIndex: "key.index",
  purges: "max.compaction.lag.ms",
  keepLastRecord: "compaction.keep.last.record",
  createTime: "message.timestamp.type=CreateTime",
  topicSettings: "max.message.bytes",
  segmentRecords: "segment.records",
  compactionWindow: "compaction.window.ms",
  kafka: "Kafka producers and groups",
} as const;

type FeatureContext = Pick<ReplicaContext, "core" | "defaultLog" | "isGuest" | "leader" | "state">;

/**
 * Refuses a call that needs a newer cluster version than its log has.
 * @throws LogError INVALID_ARGUMENT if the cluster needs an upgrade, or a retryable error if the
 *   cluster may be upgraded already and this replica has not learned of it yet
 */
export function requireFeature(context: FeatureContext, feature: keyof typeof FEATURE_NAMES): void {
  const { core, defaultLog, isGuest, leader, state } = context;
  if (state.clusterVersion >= SINCE_VERSION[feature]) return;
  // The cluster version is stored in the log. Only a leader that has applied its log is sure to
  // know the current one, so any other node refuses with a retryable error.
  if (!core.status().ready) throw leader.refusal();
  refuseDuringUpgrade(defaultLog?.clusterVersion() ?? 0, feature);

  const message = `this cluster does not know ${FEATURE_NAMES[feature]} yet`;
  const hint = isGuest
    ? "open the directory without that, and call admin.upgrade() once; " +
      "after that, the old release cannot open it"
    : "start the new program on all nodes, and then run `balsa upgrade`; " +
      "after that, no node can go back to the old program";
  throw new LogError("INVALID_ARGUMENT", message, { hint });
}

/**
 * Call this when a log's own version lacks `feature`. If the cluster's version has the feature, an
 * upgrade is under way and has not reached that log yet. This function then throws a retryable
 * error.
 * @throws LogError UNAVAILABLE
 */
export function refuseDuringUpgrade(
  clusterVersion: number,
  feature: keyof typeof SINCE_VERSION,
): void {
  if (clusterVersion < SINCE_VERSION[feature]) return;
  throw new LogError("UNAVAILABLE", "the upgrade has not reached this log yet", {
    hint: "try again",
  });
}

/** An older cluster refuses to create a log with these features, rather than drop them. */
const NEVER_DROPPED: ReadonlySet<SettingFeature> = new Set([
  "remoteStorage",
  "keyIndex",
  "keepUnprocessed",
  "purges",
  "segmentRecords",
  "compactionWindow",
]);

/**
 * Returns the configured settings without those that this cluster version does not support.
 * @param kept the features that stay anyway, because the caller will refuse them
 */
export function configuredSettings(
  settings: LogSettings,
  clusterVersion: number,
  kept: ReadonlySet<SettingFeature> = NEVER_DROPPED,
): LogSettings {
  return settingsFrom(({ default: unset, name, since }) => {
    const isKept = since === undefined || kept.has(since) || clusterVersion >= SINCE_VERSION[since];
    return isKept ? settings[name] : unset;
  });
}

/**
 * Returns the settings that a topic created by a Kafka client has on top of the node's defaults.
 * Compaction always keeps the last record of such a topic, because Kafka clients that restore
 * their state from a topic read until they get the record at the last offset.
 */
export function kafkaTopicChanges(clusterVersion: number): Partial<LogSettings> {
  return clusterVersion < SINCE_VERSION.keepLastRecord ? {} : { compactionKeepLastRecord: true };
}

/**
 * Throws if a setting needs a newer cluster version than the log has, because nodes of the older
 * version would drop that setting.
 */
export function requireFeaturesOf(context: FeatureContext, settings: Partial<LogSettings>): void {
  for (const [feature] of featuresOf(settings)) requireFeature(context, feature);
}

/** Returns the applied settings, or those that this node proposes while the log has none. */
export function settingsInForce({
  options,
  state,
}: Pick<ReplicaContext, "options" | "state">): LogSettings {
  return state.settings ?? options.settings;
}

/** Stores and traces each new cluster version that the applied entries reach. */
export class VersionFollower {
  readonly #context: ReplicaContext;
  #followed = 0;

  constructor(context: ReplicaContext) {
    this.#context = context;
  }

  follow(version: number): void {
    const { fail, tracer, validation } = this.#context;
    // More entries may be applied before the disk has stored the version.
    if (version <= Math.max(this.#followed, validation.clusterVersion)) return;
    this.#followed = version;
    tracer.trace("cluster.upgraded", { version });
    validation.reachedVersion(version).catch(fail);
  }
}
