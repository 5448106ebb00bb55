import { CLUSTER_VERSION } from "../../common/cluster-version.ts";
import { exceptLogErrors, LogError } from "../../common/errors.ts";
import type { Features } from "../feature.ts";
import { upgradeProblem } from "../peers/peer-versions.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { ProposalQueue } from "./proposals.ts";
import type { MaintenanceEntry } from "./proposed-entries.ts";

/**
 * Appends the control entries by which a leader keeps three things up to date: the clock that
 * timestamps entries, the encryption key and the cluster version. The features add theirs.
 */
export class LeaderDuties {
  readonly #context: ReplicaContext;
  readonly #proposals: ProposalQueue;
  readonly #features: Features;

  constructor(context: ReplicaContext, proposals: ProposalQueue, features: Features) {
    this.#context = context;
    this.#proposals = proposals;
    this.#features = features;
  }

  /**
   * On the leader, appends the control entries that are needed now. It must be called regularly.
   */
  check(): void {
    this.#context.time.askOthers();
    this.updateTime();
    this.#updateKey();
    this.#updateVersion();
    for (const feature of this.#features.all) feature.orderDueEntries?.();
  }

  /**
   * Whether the leader may soon have to correct its timestamps or raise the cluster version. If so,
   * the next call of `check` must not be postponed.
   */
  get isUrgent(): boolean {
    const { defaultLog, state, time } = this.#context;
    return time.isDisputed || state.clusterVersion < (defaultLog?.clusterVersion() ?? 0);
  }

  /**
   * Raises the cluster version to the newest that this program knows, and returns the resulting
   * version. The upgrade is refused until every member has shown that it knows that version. An
   * upgrade cannot be undone.
   */
  async upgrade(): Promise<number> {
    const { leader, state, validation } = this.#context;
    if (!this.#proposals.open) throw leader.refusal();
    if (state.clusterVersion >= CLUSTER_VERSION) return state.clusterVersion;
    const problem = upgradeProblem(validation.peerIdentities);
    if (problem !== undefined) throw new LogError("INVALID_ARGUMENT", problem);
    await this.#proposals.appendMaintenance([{ control: "version", version: CLUSTER_VERSION }]);
    return state.clusterVersion;
  }

  /**
   * Corrects the clock that timestamps entries, once a majority of the nodes has disagreed with it
   * for long enough. A `time` entry records the correction.
   */
  updateTime(): void {
    const { log, state, time } = this.#context;
    if (!this.#proposals.open || !time.isOutdated(log.tail.timestamp)) return;
    // This no-op gets a timestamp of the old period, so the log shows how long that period lasted.
    this.#append(["noop"]);
    const controls: MaintenanceEntry[] = [{ control: "time" }];
    if (state.queues.all().length > 0) {
      controls.push({ control: "shiftQueues", fromMs: time.nowMs(log.tail.timestamp) });
    }
    this.#append(controls, () => {
      for (const feature of this.#features.all) feature.timeJumped?.();
    });
  }

  /** Switches to a new encryption key once every member has it. */
  #updateKey(): void {
    const key = this.#proposals.open ? this.#features.cipher?.nextKey() : undefined;
    if (key !== undefined && key !== "awaited") this.#append([key]);
  }

  /**
   * Raises a named log to the version of the default log. Every member supports that version,
   * because the members of a named log are also members of the default log.
   */
  #updateVersion(): void {
    const { defaultLog, state } = this.#context;
    const version = defaultLog?.clusterVersion();
    if (this.#proposals.open && version !== undefined && version > state.clusterVersion) {
      this.#append([{ control: "version", version }]);
    }
  }

  /** Appends the entries. If they are refused or lost, the next check appends them again. */
  #append(entries: readonly MaintenanceEntry[], applied?: () => void): void {
    this.#proposals.appendMaintenance(entries).then(applied, exceptLogErrors(this.#context.fail));
  }
}
