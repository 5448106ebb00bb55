import type { LogSettings } from "../../statemachine/settings.ts";
import type { ReplicaContext } from "./replica-context.ts";

/**
 * The settings that a topic created by a Kafka client has on top of the node's defaults.
 * Compaction always keeps the last record of such a topic, because Kafka clients that restore
 * their state from a topic read until they get the record at the last offset.
 */
export const KAFKA_TOPIC_CHANGES: Partial<LogSettings> = { compactionKeepLastRecord: true };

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
