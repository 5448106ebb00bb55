import { LogIndex, Offset } from "../../common/brand.ts";
import { invalid, LogError } from "../../common/errors.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { isDefaultLog } from "../../common/log-id.ts";
import type { ProposalQueue } from "../../replica/appends/proposals.ts";
import type { RunningTransfer } from "../../replica/replica-api.ts";
import type { Replica } from "../../replica/replica.ts";
import { settingsInForce } from "../../replica/settings-in-force.ts";
import type { RetentionLimits } from "../../replica/truncation/retention.ts";
import type { Rolls } from "../../replica/truncation/rolls.ts";
import type { Truncation } from "../../replica/truncation/truncation.ts";
import type { Unprocessed } from "../../replica/truncation/unprocessed.ts";
import { compacts } from "../../statemachine/settings.ts";
import type { Compactor } from "../compaction/compactor.ts";
import type { Purges } from "../compaction/purges.ts";
import type { FeatureContext } from "../context.ts";
import { keysOf } from "../encryption/encryption.ts";
import { stateKeys } from "../encryption/stored-texts.ts";
import type { VisibilityCheck } from "../holds/consumers.ts";
import {
  type SavedState,
  snapshotRefusal,
  STILL_SAVING,
  trimRefusal,
} from "../state-machine/embedded-state.ts";
import type { StoppedState } from "../state-machine/stopped-state.ts";
import { diskBytesOf, type LogStatistics } from "./log-statistics.ts";
import {
  type CleanupReason,
  COMPACTION_RUNS,
  type MaintenanceApi,
  type SegmentRetention,
  type SegmentSelection,
  type SnapshotReport,
  type SnapshotStatus,
} from "./maintenance-api.ts";
import { OldestRecord } from "./oldest-record.ts";
import { dryRunOf, type RetentionStatusInput, retentionStatusOf } from "./retention-status.ts";
import { cleanupOf } from "./snapshot-cleanup.ts";

/** How often `snapshotAndClean` checks whether the compaction and the deletions have finished. */
const CLEANUP_POLL_MS = 50;

interface OtherFeatures {
  readonly compactor: Compactor;
  readonly purges: Purges;
  readonly stoppedState: StoppedState;
}

/** An operator's commands for the segments of a log, and the reports about them. */
export class MaintenanceCommands implements MaintenanceApi {
  readonly #context: FeatureContext;
  readonly #oldestRecord: OldestRecord;
  readonly #proposals: ProposalQueue;
  readonly #purges: Purges;
  readonly #compactor: Compactor;
  readonly #rolls: Rolls;
  readonly #stoppedState: StoppedState;
  readonly #truncation: Truncation;
  readonly #transferring: readonly { transfers(): readonly RunningTransfer[] }[];

  constructor(context: FeatureContext, replica: Replica, features: OtherFeatures) {
    this.#context = context;
    this.#oldestRecord = new OldestRecord(context);
    this.#proposals = replica.proposals;
    this.#rolls = replica.rolls;
    this.#truncation = replica.truncation;
    this.#transferring = [replica.snapshotSender, replica.snapshotReceiver, replica.fileRepair];
    this.#compactor = features.compactor;
    this.#purges = features.purges;
    this.#stoppedState = features.stoppedState;
  }

  async trim(beforeOffset: Offset, refusesBeyondEnd = false): Promise<Offset> {
    const { embedded, state, tracer } = this.#context;
    this.#needLeader();

    if (refusesBeyondEnd && beforeOffset > state.highWatermark) {
      throw invalid(
        `nothing was deleted: the log ends at ${state.highWatermark}, before ${beforeOffset}`,
        "the highWatermark as the offset deletes all records",
      );
    }

    const logStartOffset = Offset(Math.min(beforeOffset, state.highWatermark));
    if (logStartOffset > state.logStartOffset) {
      const refusal = embedded && trimRefusal(embedded, logStartOffset);
      if (refusal !== undefined) throw refusal;
      if (logStartOffset === embedded?.savedTo) {
        tracer.trace("state.saved", { logStartOffset, bytes: embedded.savedBytes ?? 0 });
      }
      await this.#proposals.appendMaintenance([{ control: "trim", logStartOffset }]);
    }

    this.#truncation.checkRetention();
    return state.logStartOffset;
  }

  roll(withoutRecords?: boolean): Promise<LogIndex> {
    return this.#rolls.roll(withoutRecords);
  }

  async triggerSnapshot(): Promise<LogIndex> {
    const { embedded, state, log } = this.#context;
    const refusal = snapshotRefusal(settingsInForce(this.#context));
    if (refusal !== undefined && embedded !== undefined) throw refusal;
    this.#needLeader();
    if (refusal !== undefined && (await this.#stoppedState.find())) throw refusal;
    if (this.#purges.isUseful) return this.#purges.order();

    const index = LogIndex((await this.roll()) - 1);
    if (index <= Math.max(state.snapshotMark.index, log.start.last.index)) {
      return state.snapshotMark.index;
    }
    await this.#rolls.sealedAt(index);

    // With remote storage, a snapshot entry would let nodes delete the segments that
    // `local.retention` keeps. The nodes save a checkpoint at this index even without the entry.
    if (state.remote !== undefined && !compacts(settingsInForce(this.#context))) return index;

    // If compaction were switched on later, it would reach this entry, beyond the saved state.
    if (await this.#stoppedState.find().catch(this.#context.unexpected)) return index;
    await this.#proposals.appendMaintenance([this.#truncation.snapshotEntry(index)]);
    return state.snapshotMark.index;
  }

  async snapshotAndClean(waitMs: number): Promise<SnapshotReport> {
    const { clock, compacted, embedded, log, scheduler, state } = this.#context;
    const untilMs = clock.nowMs() + waitMs;
    const previous = state.snapshotMark.index;
    const atCall = { segments: log.segments(), compacted: compacted.segments() };
    const index = await this.triggerSnapshot();

    const sealed = log.segments();
    const next = sealed.find(({ firstIndex }) => firstIndex > index);
    const offset = next?.baseOffset ?? log.start.nextOffset;
    const isCovered = index > 0 && index <= state.snapshotMark.index;
    const snapshot = !isCovered ? "none" : index > previous ? "taken" : "unchanged";

    // `before` lists the files as they were before the cleanup. It uses the segments' current
    // sizes, because the active segment has grown since this method was called. The segments that
    // were deleted meanwhile come from `atCall`.
    const gone = atCall.segments.filter(({ firstIndex }) => firstIndex <= log.start.last.index);
    const before = { ...atCall, segments: [...gone, ...sealed] };

    // The state is saved after the roll, so that its trim frees all the sealed segments.
    const saved = embedded?.save && (await this.#savedWithin(waitMs, embedded.save()));

    for (;;) {
      const cleanup = cleanupOf(index, before, {
        ...this.#statusInput(),
        obstacle: this.#obstacle(),
        isEmbedded: embedded !== undefined,
        isPurged: (state.purge?.index ?? 0) >= index,
      });
      if (saved === "late") {
        return { index, offset, snapshot, cleanup: { ...cleanup, ...STILL_SAVING } };
      }

      const report: SnapshotReport = {
        index,
        offset,
        snapshot,
        cleanup,
        ...(saved && { state: saved }),
      };
      const isDeleting = cleanup.deletedSegments > 0 && this.#truncation.isDeleting;
      const hasEnded = cleanup.reason !== "in progress" && !isDeleting;
      if (hasEnded || clock.nowMs() >= untilMs) return report;

      await new Promise<void>((resolve) => scheduler.after(CLEANUP_POLL_MS, resolve));
      // The snapshot is committed, so the call has succeeded even if the node stops or steps down.
      if (this.#truncation.isStopped || !this.#proposals.open) return report;
    }
  }

  /** A large state takes longer than a caller waits. A caller without a limit gives 0. */
  #savedWithin(waitMs: number, saving: Promise<SavedState>): Promise<SavedState | "late"> {
    if (waitMs === 0) return saving;
    return new Promise((resolve, reject) => {
      const cancel = this.#context.scheduler.after(waitMs, () => resolve("late"));
      void saving.then(resolve, reject).finally(cancel);
    });
  }

  retentionStatus(
    select?: SegmentSelection,
    maySee?: VisibilityCheck,
  ): readonly SegmentRetention[] {
    const { encryptionKeys: keys } = this.#context.state;
    const input = { ...this.#statusInput(), whyNotCompacted: this.#whyNotCompacted() };
    const found = retentionStatusOf(input, select, maySee);
    if (keys.length === 0) return found;
    return found.map((one) => ({ ...one, keyIds: keysOf(keys, one.segment) }));
  }

  dryRun(
    limits: RetentionLimits,
    select: SegmentSelection,
    maySee: VisibilityCheck,
  ): readonly SegmentRetention[] {
    const input = this.#truncation.retentionInput(limits);
    return dryRunOf(input, this.#context.clock.wallMs(), select, maySee);
  }

  stateKeys(): readonly string[] {
    const { compacted, logRef, nodeId, state } = this.#context;
    // The caller adds the keys of the listed files, and takes all others for unneeded.
    if (compacted.manifest === undefined) {
      throw new LogError(
        "UNAVAILABLE",
        `${nodeId} does not know the keys of the log ${logRef.name}: its manifest is corrupt`,
        { hint: "remove no key until `balsa check` shows that the file is repaired" },
      );
    }
    return stateKeys(state);
  }

  nodeKeys(): readonly string[] {
    return this.#context.encryption?.keyIds ?? [];
  }

  diskBytes(): number {
    const { compacted, log } = this.#context;
    return diskBytesOf([...compacted.segments(), ...log.segments()]);
  }

  snapshots(): SnapshotStatus {
    const { compacted, directory, state } = this.#context;
    // A snapshot that the leader sent is in the hard state before it is in the log's state.
    const recorded = directory.hardState.current.lastIncluded?.index ?? LogIndex(0);
    return {
      index: recorded > state.snapshotMark.index ? recorded : state.snapshotMark.index,
      checkpoints: directory.checkpoints.list(),
      corrupt: compacted.corruption,
      transfers: this.#transferring.flatMap((one) => one.transfers()),
    };
  }

  measureOldestRecord(): Promise<void> {
    return this.#oldestRecord.measure();
  }

  /** Returns the values from which the metrics of the log are computed. */
  statistics(): LogStatistics {
    const { compacted } = this.#context;
    const input = this.#truncation.retentionInput();
    return { input, snapshots: this.snapshots(), compacted, oldestRecord: this.#oldestRecord };
  }

  unprocessed(): Unprocessed | undefined {
    return this.#truncation.retentionInput().unprocessed();
  }

  oldestJob(): Unprocessed | undefined {
    return this.#truncation.retentionInput().oldestJob();
  }

  #needLeader(): void {
    if (this.#truncation.isStopped || !this.#proposals.open) throw this.#context.leader.refusal();
  }

  /** Says why the node has not compacted or deleted all that the newest snapshot allows. */
  #obstacle(): CleanupReason | undefined {
    // A running pass may succeed where the last one has failed.
    if (this.#truncation.task.isRunning) return undefined;
    const [corrupt] = this.#context.compacted.corruption;
    const delay = corrupt ? `${corrupt.file} must be repaired first` : this.#truncation.delay;
    return delay === undefined
      ? this.#compactor.obstacle
      : { reason: "delayed", explanation: delay };
  }

  #whyNotCompacted(): string | undefined {
    if (this.#compactor.isRewriting) return COMPACTION_RUNS;

    // No obstacle is named during a pass, but a pass does not change the dirty ratio.
    const obstacle = this.#obstacle() ?? this.#compactor.obstacle;
    if (obstacle?.reason !== "dirty ratio") return obstacle?.explanation;

    const { logRef } = this.#context;
    const name = isDefaultLog(logRef) ? undefined : logRef.name;
    const command = withLogFlag("`balsa snapshot trigger`", name);
    return `${obstacle.explanation}; ${command} deletes the replaced records now`;
  }

  #statusInput(): RetentionStatusInput {
    return {
      ...this.#truncation.retentionInput(),
      plan: this.#truncation.plan(),
      checkIntervalMs: this.#context.options.retentionCheckIntervalMs,
    };
  }
}
