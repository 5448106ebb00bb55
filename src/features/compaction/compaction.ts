import { type Problem, problemsOf } from "../../common/problems.ts";
import type { Feature } from "../../replica/feature.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Cleaner, RetentionPolicy } from "../../replica/truncation/retention-policy.ts";
import type { FeatureContext } from "../context.ts";
import type { StoppedState } from "../state-machine/stopped-state.ts";
import type { CompactedKeys } from "../keys/compacted/compacted-keys.ts";
import { Compactor } from "./compactor.ts";
import { PurgeDeadline } from "./purge-deadline.ts";
import { Purges } from "./purges.ts";

/**
 * Compacts a log by key. Every node rewrites its own files, and the leader orders the purges that
 * `max.compaction.lag.ms` requires.
 */
export class Compaction implements Feature {
  readonly compactor: Compactor;
  readonly purges: Purges;
  readonly retention: RetentionPolicy = {
    adapt: (_input, decision) =>
      this.purges.reserves(decision.snapshot ?? 0)
        ? { ...decision, snapshot: undefined }
        : decision,
  };
  readonly #context: FeatureContext;
  readonly #replica: Replica;
  readonly #stoppedState: StoppedState;
  readonly #deadline: PurgeDeadline;

  constructor(
    context: FeatureContext,
    replica: Replica,
    keys: Pick<CompactedKeys, "covers">,
    stoppedState: StoppedState,
  ) {
    this.#context = context;
    this.#replica = replica;
    this.#stoppedState = stoppedState;
    this.compactor = new Compactor(context, replica, keys);
    this.purges = new Purges(context, replica);
    this.#deadline = new PurgeDeadline(context, replica.truncation);
  }

  get cleaner(): Cleaner {
    return this.compactor;
  }

  wake(): void {
    this.#deadline.review();
  }

  orderDueEntries(): void {
    const areChanging = this.#replica.settings.areChanging || this.#context.bringsSettings?.();
    if (!areChanging) this.purges.orderIfDue(this.#stoppedState);
  }

  problems(): readonly Problem[] {
    return problemsOf({ compactionOverdue: this.#deadline.missed });
  }
}
