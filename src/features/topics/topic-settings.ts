import { SINCE_VERSION } from "../../common/cluster-version.ts";
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import { partitionOf, partitionsOf } from "../../common/partition-name.ts";
import { type Problem, problemsOf } from "../../common/problems.ts";
import type { Feature } from "../../replica/feature.ts";
import type { Replica } from "../../replica/replica.ts";
import { settingsInForce } from "../../replica/settings-in-force.ts";
import type { RetentionPolicy } from "../../replica/truncation/retention-policy.ts";
import { areSameSettings, type LogSettings } from "../../statemachine/settings.ts";
import type { FeatureContext } from "../context.ts";
import type { SiblingLog } from "../holds/consumers.ts";
import { remoteStorageProblem } from "../remote-storage/remote-rules.ts";

/**
 * The settings of a topic are those of its partition 0, and the leaders of the other partitions
 * copy them from there. So one entry changes a whole topic, even if a node fails right afterwards.
 */
export class TopicSettings implements Feature {
  /** The settings of the topic may keep records that those of this partition would delete. */
  readonly retention: RetentionPolicy = { postpones: () => this.#differ };
  isCopying = false;
  readonly #context: FeatureContext;
  readonly #replica: Replica;
  #partitionZeroId: LogId | undefined;

  constructor(context: FeatureContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
  }

  check(): boolean {
    return this.#differ;
  }

  problems(): readonly Problem[] {
    return problemsOf({ settingsBlocked: this.#obstacle });
  }

  /** The topic's settings, from this node's replica of partition 0. Undefined on partition 0. */
  get ofTopic(): LogSettings | undefined {
    return this.#partitionZero()?.state.settings;
  }

  get #differ(): boolean {
    const { ofTopic } = this;
    return ofTopic !== undefined && !areSameSettings(ofTopic, settingsInForce(this.#context));
  }

  /** On the leader, a message that says why the settings of the topic cannot be copied. */
  get #obstacle(): string | undefined {
    const { ofTopic } = this;
    if (ofTopic === undefined || !this.#replica.proposals.open || !this.#differ) return undefined;
    const problem = remoteStorageProblem(this.#context, ofTopic);
    return problem && `this partition cannot take the settings of its topic: ${problem}`;
  }

  /**
   * On the leader of a partition, copies the topic's settings from partition 0 if this partition's
   * settings differ from them. If the copy fails, the next call tries again.
   */
  orderDueEntries(): void {
    if (this.isCopying || !this.#replica.proposals.open || !this.#differ) return;
    this.isCopying = true;
    void this.#copy()
      .catch(this.#context.unexpected)
      .finally(() => {
        this.isCopying = false;
      });
  }

  async #copy(): Promise<void> {
    const { leader } = this.#context;
    const { term } = leader;
    const source = this.#partitionZero();
    // Catch up with partition 0 first. This node's replica of it may be stale, and copying from
    // that could undo newer settings that an earlier leader has copied. For the same reason, give
    // up if the term changes meanwhile.
    await source?.catchUp();
    const wanted = source?.state.settings;
    if (wanted === undefined || leader.term !== term || !this.#differ) return;
    if (this.#obstacle !== undefined) return;

    // An upgrade may reach partition 0 first.
    const { keyPartitions, keyRouting, keyVerification } = wanted;
    const isNew = keyRouting !== "auto" || keyVerification !== undefined;
    if (isNew && this.#context.state.clusterVersion < SINCE_VERSION.keyRouting) return;
    await this.#replica.settings.propose({ ...wanted, keyPartitions, keyVerification });
  }

  /**
   * Returns partition 0 of this log's topic. Undefined if this log is partition 0 itself, or if
   * this node is not running partition 0.
   */
  #partitionZero(): SiblingLog | undefined {
    const { logRef, neighbour } = this.#context;
    const { partition, topic } = partitionOf(logRef.name);
    if (partition === 0) return undefined;

    if (this.#partitionZeroId === undefined) {
      const { logs = [] } = neighbour(DEFAULT_LOG.id)?.state.catalogue ?? {};
      // Look up partition 0 by name only if this log is in the cluster's list of logs. If it is
      // not, its topic was deleted or is not known here yet, and the name may belong to another
      // topic.
      if (logs.some(({ id }) => id === logRef.id)) {
        this.#partitionZeroId = partitionsOf(logs, topic)[0]?.id;
      }
    }

    return this.#partitionZeroId === undefined ? undefined : neighbour(this.#partitionZeroId);
  }
}
