import type { LogError } from "../../common/errors.ts";
import { type Problem, problemsOf } from "../../common/problems.ts";
import type { UnfitCause } from "../../raft/index.ts";
import type { CheckedBatch } from "../../replica/appends/append-api.ts";
import type { Feature } from "../../replica/feature.ts";
import type { Replica } from "../../replica/replica.ts";
import type { DeletionInput } from "../../replica/truncation/deletion-plan.ts";
import type { RetentionPolicy } from "../../replica/truncation/retention-policy.ts";
import type { RetentionDecision, RetentionInput } from "../../replica/truncation/retention.ts";
import type { LogSettings } from "../../statemachine/settings.ts";
import type { FeatureContext } from "../context.ts";
import {
  batchRefusal,
  deletesRecords,
  settingsRefusal,
  withoutDeletion,
} from "./embedded-state.ts";
import { StateMonitor } from "./state-monitor.ts";
import { pinnedByState } from "./state-pin.ts";
import { StoppedState } from "./stopped-state.ts";

/**
 * Keeps the records from which a program builds its state (docs/guide/state-machine.md), whether or
 * not that program runs in this node.
 */
export class StateMachine implements Feature, RetentionPolicy {
  readonly retention: RetentionPolicy = this;
  readonly stopped: StoppedState;
  /** Undefined unless the program runs in this node. */
  readonly monitor: StateMonitor | undefined;
  readonly #context: FeatureContext;

  constructor(context: FeatureContext, { reader, truncation }: Replica) {
    this.#context = context;
    this.stopped = new StoppedState(context, reader, () => truncation.checkSoon());
    this.monitor = context.embedded && new StateMonitor(context.embedded);
  }

  wake(): void {
    this.stopped.learnFromPeers();
  }

  check(): boolean {
    const { clock, leader, state } = this.#context;
    const isLeader = leader.role === "leader";
    this.monitor?.observe({ nowMs: clock.nowMs(), highWatermark: state.highWatermark, isLeader });
    return (this.monitor?.lagRecords ?? 0) > 0;
  }

  problems(): readonly Problem[] {
    const ignored = problemsOf({ settingsIgnored: this.stopped.problem });
    return [...ignored, ...(this.monitor?.problems ?? [])];
  }

  unfitCauses(): readonly UnfitCause[] {
    const { fitness = "fit" } = this.monitor ?? {};
    // A stopped state must rank below a slow one. The protocol has no free bit at that rank, so a
    // stopped state sets the next lower bit too.
    if (fitness === "stopped") return ["source", "staleState"];
    return fitness === "slow" ? ["staleState"] : [];
  }

  /** Saving a state needs the CPU, and the next leader would have to begin again. */
  get keepsLeader(): boolean {
    return this.#context.embedded?.isSaving === true;
  }

  checkSettings(changes: Partial<LogSettings>): void {
    const refusal = this.#context.embedded && settingsRefusal(changes);
    if (refusal !== undefined) throw refusal;
  }

  checkAppend({ payload, rights }: CheckedBatch): LogError | undefined {
    const { embedded } = this.#context;
    return embedded && rights && batchRefusal(embedded, payload, rights);
  }

  facts({ settings }: RetentionInput): Partial<RetentionInput> {
    const hasState = this.#context.embedded !== undefined || this.stopped.isFound;
    return hasState ? { settings: withoutDeletion(settings) } : {};
  }

  /** Deletes nothing until the log is known to have no state of a stopped program. */
  adapt(input: RetentionInput, decision: RetentionDecision): RetentionDecision | undefined {
    this.stopped.warnOfSettings();
    const deletes = decision.trim !== undefined || decision.snapshot !== undefined;
    const isUnchecked = deletes && deletesRecords(input.settings);
    return isUnchecked && !this.stopped.allowsDeletion() ? undefined : decision;
  }

  deletionFacts(): Partial<DeletionInput> {
    return { pinnedByState: pinnedByState(this.#context) };
  }
}
