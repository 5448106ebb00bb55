import { exceptLogErrors } from "../../common/errors.ts";
import type { MaintenanceEntry } from "../../replica/appends/proposed-entries.ts";
import type { Feature } from "../../replica/feature.ts";
import type { Downtime } from "../../replica/guards/log-time.ts";
import type { Replica } from "../../replica/replica.ts";
import type { RetentionPolicy } from "../../replica/truncation/retention-policy.ts";
import { decideRetention } from "../../replica/truncation/retention.ts";
import { deletes } from "../../statemachine/settings.ts";
import type { CompactedKeys } from "../keys/compacted/compacted-keys.ts";
import type { KeyVerifier } from "../keys/key-verifier.ts";
import type { Purges } from "../compaction/purges.ts";
import type { FeatureContext } from "../context.ts";
import type { Queues } from "../queues/queues.ts";
import type { RemoteTier } from "../remote-storage/remote-tier.ts";
import type { StoppedState } from "../state-machine/stopped-state.ts";
import type { TopicSettings } from "../topics/topic-settings.ts";

interface OtherFeatures {
  readonly compactedKeys: CompactedKeys;
  readonly keyVerifier: Pick<KeyVerifier, "isRunning">;
  readonly purges: Purges;
  readonly queues: Queues;
  readonly stoppedState: StoppedState;
  readonly tier: RemoteTier;
  readonly topic: TopicSettings;
}

/**
 * A program that uses `open` may end before any timer fires. This lets it do the periodic work of a
 * log at once, and learn when that work is done. `src/embedding/due-work.ts` has the steps.
 */
export class DueWork implements Feature, RetentionPolicy {
  readonly retention: RetentionPolicy = this;
  readonly #context: FeatureContext;
  readonly #replica: Replica;
  readonly #features: OtherFeatures;
  #skipped: Downtime | undefined;
  /** True once the program can no longer be about to raise the retention. */
  #isRetentionFinal = false;

  constructor(context: FeatureContext, replica: Replica, features: OtherFeatures) {
    this.#context = context;
    this.#replica = replica;
    this.#features = features;
  }

  /** `open` skips the downtime itself, unless the log was not ready in time. */
  check(): boolean {
    if (!this.#replica.settings.areChanging && !this.postpones()) this.skipDowntime();
    return false;
  }

  postpones(): boolean {
    return this.#context.bringsSettings?.() === true;
  }

  /**
   * Keeps the records that expired while a short-lived node (the node of `open`) was not running.
   * Its program gets as long as that of any node to raise the retention, unless it ends sooner.
   */
  get keepsOverdue(): boolean {
    const { isShortLived, log, time } = this.#context;
    if (isShortLived !== true || this.#isRetentionFinal) return false;
    return time.confirmedMs(log.tail.timestamp) === undefined;
  }

  /** Appends the entries that are due. Once they are applied, more may be due. */
  order(): void {
    this.#replica.orderDueWork();
  }

  /** Whether the log takes no orders yet, or has not applied them and sealed their segments. */
  isOrdering(): boolean {
    const { leader, log } = this.#context;
    const { proposals } = this.#replica;
    const { keyVerifier, purges, stoppedState, topic } = this.#features;
    return (
      (leader.role === "leader" && !proposals.open && !leader.stoppedBy) ||
      proposals.pending > 0 ||
      purges.isOrdering ||
      stoppedState.isSearching ||
      topic.isCopying ||
      keyVerifier.isRunning ||
      log.segments().at(-2)?.state === "closed"
    );
  }

  /**
   * Moves the log time of a short-lived node to the present, and leaves an entry that tells the
   * next run.
   */
  skipDowntime(): void {
    const { clock, log, state, time } = this.#context;
    // A client's call may have skipped the downtime already, without the steps below.
    const isDone = !time.isBeforeDowntime && time.downtime === this.#skipped;
    if (isDone || !this.#replica.proposals.open) return;

    // Each run adds entries to the active segment, so it would never become old enough to end.
    const { segmentFirstTimestamp, segmentRecords } = log.tail;
    const limitMs = state.settings && deletes(state.settings) && state.settings.retentionMs;
    if (segmentRecords > 0 && limitMs && segmentFirstTimestamp + limitMs <= clock.wallMs()) {
      this.#append({ control: "roll" });
    }

    time.skipDowntime();
    this.#skipped = time.downtime;
    this.#append("noop");
    this.#features.queues.timeJumped();
  }

  /** Whether the retention rules would delete records now. */
  hasOverdue(): boolean {
    const { proposals, truncation } = this.#replica;
    if (!proposals.open || this.#context.state.settings === undefined) return false;
    return decideRetention(truncation.retentionInput()).trim !== undefined;
  }

  /** Appends the entries that let those records expire, because the program ends. */
  expireOverdue(): void {
    this.#isRetentionFinal = true;
    if (this.hasOverdue()) this.#replica.truncation.checkRetention();
  }

  /** Whether the node deletes, compacts or compresses files. */
  isCleaning(): boolean {
    return this.#replica.truncation.task.isRunning || this.#features.compactedKeys.delaysCompaction;
  }

  /** Whether the node waits for the remote store. */
  isMoving(): boolean {
    return this.#features.tier.isMoving;
  }

  #append(entry: MaintenanceEntry): void {
    this.#replica.proposals.appendMaintenance([entry]).catch(exceptLogErrors(this.#context.fail));
  }
}
