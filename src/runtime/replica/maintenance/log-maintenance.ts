import { LogIndex, Offset } from "../../../common/brand.ts";
import { CLUSTER_VERSION, SINCE_VERSION } from "../../../common/cluster-version.ts";
import { LogError } from "../../../common/errors.ts";
import { FRAME_HEADER_BYTES } from "../../../common/frame.ts";
import { type Deferred, deferred } from "../../../common/promises.ts";
import { hasHolds } from "../../../statemachine/holds.ts";
import { compacts, type LogSettings, settingsProblem } from "../../../statemachine/settings.ts";
import type { SegmentStatus } from "../../../storage/types.ts";
import { bytesText } from "../../config/quantity.ts";
import { upgradeProblem } from "../../peers/peer-versions.ts";
import type { MaintenanceEntry, ProposalQueue } from "../appends/proposals.ts";
import {
  settingsRefusal,
  snapshotRefusal,
  trimRefusal,
  withoutDeletion,
} from "../embedded-state.ts";
import { keysOf } from "../encryption.ts";
import { requireFeaturesOf } from "../features.ts";
import { ConsumerWatch } from "../holds/consumer-watch.ts";
import type { MaySee } from "../holds/consumers.ts";
import type { StoredConsumers } from "../holds/stored-consumers.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { RestoredState } from "../checkpoints/checkpoints.ts";
import type { Cleaner } from "./cleaner.ts";
import { isWorthCheckpoint, withLongerSegments } from "../checkpoints/large-state.ts";
import { diskBytesOf, type LogStatistics } from "./log-statistics.ts";
import type {
  MaintenanceApi,
  SegmentRetention,
  SegmentSelection,
  SnapshotReport,
  SnapshotStatus,
} from "./maintenance-api.ts";
import type { PartitionSettings } from "./partition-settings.ts";
import { PurgeDeadline } from "./purge-deadline.ts";
import { isPurgeUseful, PurgeSchedule } from "./purge-schedule.ts";
import { remoteStorageProblem, type RemoteTier } from "./remote-tier.ts";
import { type RetentionStatusInput, retentionStatusOf } from "./retention-status.ts";
import {
  bytesOf,
  decideRetention,
  FOLLOWER_LIVE_MS,
  type FollowerPosition,
  hasRecords,
  type RetentionDecision,
} from "./retention.ts";
import { cleanupOf } from "./snapshot-cleanup.ts";

/** A resting log gives the cleaner no new work, so a check starts a pass only this often. */
const PASS_AT_REST_EVERY_MS = 9500;

/** A rule with a time limit of this length or more may be checked some seconds late. */
const LONG_LIMIT_MS = 3_600_000;

/**
 * A check looks at all segments, so a long log is checked less often. For every this many segments
 * in the log, one seal goes without a check.
 */
const SEGMENTS_PER_SKIPPED_CHECK = 500;

/** How often a triggered snapshot looks whether the cleaner has finished. */
const CLEANUP_POLL_MS = 50;

/** A consumer that holds the same segment beyond the limits for this long is a problem. */
const LASTING_HOLD_MS = 10_000;

interface Parts {
  readonly consumers: StoredConsumers;
  readonly partitionSettings: PartitionSettings;
  readonly proposals: ProposalQueue;
}

/** A part of the replica that may be sending or receiving files. */
interface Transferring {
  transfers(): SnapshotStatus["transfers"];
}

/**
 * Decides what happens to the segments of the log. The leader appends its decisions as entries,
 * which follow from the retention rules or from an operator's command. The cleaner then does what
 * the committed entries allow.
 */
export class LogMaintenance implements MaintenanceApi {
  readonly deadline: PurgeDeadline;
  readonly #context: ReplicaContext;
  readonly #proposals: ProposalQueue;
  readonly #consumers: StoredConsumers;
  readonly #watch: ConsumerWatch;
  readonly #cleaner: Cleaner;
  readonly #schedule: PurgeSchedule;
  readonly #partitionSettings: PartitionSettings;
  readonly #tier: RemoteTier;
  readonly #transferring: readonly Transferring[];
  /** Commands that wait until the entry at an index is in a sealed segment. */
  readonly #waiting = new Map<LogIndex, Deferred<void>>();
  /** The purges that this leader is about to order. None of them ends before its entry `from`. */
  readonly #purges = new Set<{ readonly from: number }>();
  /** The values that were last traced. */
  #logStartOffset = Offset(0);
  #snapshotIndex = LogIndex(0);
  #periodIndex: LogIndex | undefined;
  /** True while entries that the retention rules proposed are not applied yet. */
  #proposed = false;
  #checksAgain = false;
  /** The segments that stay for unprocessed records, and since when they begin at this entry. */
  #awaited:
    | { readonly from: LogIndex; readonly sinceMs: number; readonly bytes: number }
    | undefined;
  /** True once this node has begun to measure the segments that it found at its start. */
  #measures = false;
  #sealsWithoutCheck = 0;
  #passAtRestMs = 0;
  #stopped = false;

  constructor(
    context: ReplicaContext,
    { consumers, partitionSettings, proposals }: Parts,
    cleaner: Cleaner,
    tier: RemoteTier,
    transferring: readonly Transferring[],
  ) {
    this.#context = context;
    this.#proposals = proposals;
    this.#consumers = consumers;
    this.#watch = new ConsumerWatch(context);
    this.#cleaner = cleaner;
    this.deadline = new PurgeDeadline(context, cleaner);
    this.#schedule = new PurgeSchedule(context);
    this.#partitionSettings = partitionSettings;
    this.#tier = tier;
    this.#transferring = transferring;
    this.stateReplaced();
  }

  /** Rewrites the checkpoints that were corrupt at the start. */
  start({ captured, corrupt }: Pick<RestoredState, "captured" | "corrupt">): void {
    for (const { file, corruption = "it cannot be used" } of corrupt)
      this.#context.tracer.trace("snapshot.damaged", { file, reason: corruption });
    for (const { index, image } of captured) this.#cleaner.checkpointer.captured(index, image);
    this.#cleaner.wake();
  }

  /** Stops all maintenance, and resolves when all writes have ended. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cleaner.checkpointer.stop();
    this.#tier.stop();
    this.#abandon(new LogError("CLOSED", "the node is shutting down"));
    await this.#cleaner.stop();
  }

  /**
   * Does the work that depends on time. The retention rules are also checked when a segment is
   * sealed. Returns whether the next check is urgent.
   */
  checkPeriodically(): boolean {
    const { clock, leader, rest, time } = this.#context;
    // Work that failed earlier may succeed now.
    if (!rest.isResting || clock.nowMs() >= this.#passAtRestMs) {
      this.#passAtRestMs = clock.nowMs() + PASS_AT_REST_EVERY_MS;
      this.#cleaner.wake();
    }
    this.#tier.wake();
    if (leader.role === "leader") {
      rest.reportContacts();
      time.askOthers();
      this.#keepTime();
      this.#keepKey();
      this.#keepVersion();
      this.#partitionSettings.follow();
      this.#keepLag();
    }
    this.deadline.review();
    this.#check();
    return this.#isUrgent;
  }

  segmentSealed(segment: SegmentStatus): void {
    this.#cleaner.checkpointer.sealed(segment);
    for (const [index, { resolve }] of this.#waiting)
      if (this.#isSealed(index)) {
        this.#waiting.delete(index);
        resolve();
      }
    // Without a check at the seal, disk use would depend on how much is written between two timed
    // checks.
    if (this.#sealsWithoutCheck > 0) this.#sealsWithoutCheck--;
    else this.#check();
    this.#cleaner.wake();
    this.#tier.wake();
  }

  /** Reacts to newly applied entries, which may include a trim, a snapshot or a time period. */
  applied(): void {
    const { state, tracer } = this.#context;
    const { logStartOffset, snapshot, period } = state;
    if (period !== undefined && period.index !== this.#periodIndex) {
      this.#periodIndex = period.index;
      tracer.trace("period.started", { ...period });
    }
    if (logStartOffset === this.#logStartOffset && snapshot.index === this.#snapshotIndex) return;
    if (logStartOffset !== this.#logStartOffset) tracer.trace("log.trimmed", { logStartOffset });
    if (snapshot.index !== this.#snapshotIndex)
      tracer.trace("snapshot.taken", { upTo: snapshot.index });
    this.#logStartOffset = logStartOffset;
    this.#snapshotIndex = snapshot.index;
    this.#cleaner.wake();
    this.#tier.wake();
  }

  /**
   * Notes that a snapshot has replaced the state, so that its changes are not traced one by one.
   */
  stateReplaced(): void {
    const { logStartOffset, snapshot, period } = this.#context.state;
    this.#logStartOffset = logStartOffset;
    this.#snapshotIndex = snapshot.index;
    this.#periodIndex = period?.index;
  }

  /** Fails the waiting commands after this node has lost the leadership. */
  steppedDown(): void {
    this.#awaited = undefined;
    this.#abandon(this.#context.leader.lost());
  }

  /** Checks the rules without waiting for the timer, because a call waits for the result. */
  checkSoon(): void {
    this.#context.scheduler.defer(() => {
      this.#checksAgain = this.#proposed;
      this.#check();
    });
  }

  /** On the leader, says why the log stays beyond its limits. It names no consumer. */
  get lastingHold(): string | undefined {
    if (this.#awaited === undefined) return undefined;
    const { bytes, sinceMs } = this.#awaited;
    const { retentionBytes = 0, retentionKeepUnprocessed } = this.#proposals.settings;
    // It is normal that the entries of consumers make a log somewhat larger.
    if (!retentionKeepUnprocessed && bytes <= retentionBytes) return undefined;
    if (this.#context.clock.nowMs() < sinceMs + LASTING_HOLD_MS) return undefined;
    return `retention keeps ${bytesText(bytes)} beyond its limits for unprocessed records`;
  }

  async changeSettings(changes: Partial<LogSettings>): Promise<LogSettings> {
    this.#checkFeatures(changes);
    const problem = this.#proposals.open && remoteStorageProblem(this.#context, changes);
    if (problem) throw new LogError("INVALID_ARGUMENT", problem);
    return this.#proposals.changeSettings(changes);
  }

  checkSettings(changes: Partial<LogSettings>): void {
    this.#checkFeatures(changes);
    const problem =
      remoteStorageProblem(this.#context, changes) ??
      settingsProblem(
        { ...this.#proposals.settings, ...changes },
        this.#context.state.clusterVersion,
      );
    if (problem !== undefined) throw new LogError("INVALID_ARGUMENT", problem);
  }

  #checkFeatures(changes: Partial<LogSettings>): void {
    const refusal = this.#context.embedded && settingsRefusal(changes);
    if (refusal !== undefined) throw refusal;
    requireFeaturesOf(this.#context, changes);
  }

  settings(): LogSettings | undefined {
    return this.#context.state.settings;
  }

  async trim(beforeOffset: Offset): Promise<Offset> {
    const { embedded, state } = this.#context;
    this.#needLeader();
    const logStartOffset = Offset(Math.min(beforeOffset, state.highWatermark));
    if (logStartOffset > state.logStartOffset) {
      const refusal = embedded && trimRefusal(embedded, logStartOffset);
      if (refusal !== undefined) throw refusal;
      await this.#proposals.appendMaintenance([{ control: "trim", logStartOffset }]);
    }
    this.#check();
    return state.logStartOffset;
  }

  async roll(withoutRecords = false): Promise<LogIndex> {
    this.#needLeader();
    const active = this.#context.log.segments().at(-1);
    const isWorthIt = withoutRecords ? hasChanges : hasRecords;
    if (active === undefined || !isWorthIt(active)) return active?.firstIndex ?? LogIndex(1);
    return this.#endSegment();
  }

  async triggerSnapshot(): Promise<LogIndex> {
    const { embedded, state, log } = this.#context;
    const refusal = embedded && snapshotRefusal(this.#proposals.settings);
    if (refusal !== undefined) throw refusal;
    this.#needLeader();
    if (this.#isPurgeUseful()) return this.#purge();
    const index = LogIndex((await this.roll()) - 1);
    if (index <= Math.max(state.snapshot.index, log.start.last.index)) return state.snapshot.index;
    await this.#sealedAt(index);
    // With remote storage, a snapshot entry would let nodes delete the segments that
    // `local.retention` keeps. The nodes save a checkpoint at this index even without the entry.
    if (state.remote !== undefined && !compacts(this.#proposals.settings)) return index;
    await this.#proposals.appendMaintenance([{ control: "snapshot", index }]);
    return state.snapshot.index;
  }

  async snapshotAndClean(waitMs: number): Promise<SnapshotReport> {
    const { clock, compacted, embedded, log, scheduler, state } = this.#context;
    const untilMs = clock.nowMs() + waitMs;
    const previous = state.snapshot.index;
    const atCall = { segments: log.segments(), compacted: compacted.segments() };
    const index = await this.triggerSnapshot();
    const sealed = log.segments();
    const next = sealed.find(({ firstIndex }) => firstIndex > index);
    const offset = next?.baseOffset ?? log.start.nextOffset;
    const isCovered = index > 0 && index <= state.snapshot.index;
    const snapshot = !isCovered ? "none" : index > previous ? "taken" : "unchanged";
    // Since the call, the active segment has grown, and older ones may have been deleted.
    const gone = atCall.segments.filter(({ firstIndex }) => firstIndex <= log.start.last.index);
    const before = { ...atCall, segments: [...gone, ...sealed] };
    for (;;) {
      const cleanup = cleanupOf(index, before, {
        ...this.#retentionInput(),
        obstacle: this.#cleaner.obstacle,
        isEmbedded: embedded !== undefined,
        isPurged: (state.purge?.index ?? 0) >= index,
      });
      const report: SnapshotReport = { index, offset, snapshot, cleanup };
      const isDeleting = cleanup.deletedSegments > 0 && this.#cleaner.isDeleting;
      const hasEnded = cleanup.reason !== "in progress" && !isDeleting;
      if (hasEnded || clock.nowMs() >= untilMs) return report;
      await new Promise<void>((resolve) => scheduler.after(CLEANUP_POLL_MS, resolve));
      // The snapshot is committed, so the call has succeeded even if the node stops or steps down.
      if (this.#stopped || !this.#proposals.open) return report;
    }
  }

  async upgrade(): Promise<number> {
    const { state, validation } = this.#context;
    this.#needLeader();
    if (state.clusterVersion >= CLUSTER_VERSION) return state.clusterVersion;
    const problem = upgradeProblem(validation.peerIdentities);
    if (problem !== undefined) throw new LogError("INVALID_ARGUMENT", problem);
    await this.#proposals.appendMaintenance([{ control: "version", version: CLUSTER_VERSION }]);
    return state.clusterVersion;
  }

  clusterVersion(): number {
    return this.#context.state.clusterVersion;
  }

  retentionStatus(select?: SegmentSelection, maySee?: MaySee): readonly SegmentRetention[] {
    const { encryptionKeys: keys } = this.#context.state;
    const found = retentionStatusOf(this.#retentionInput(), select, maySee);
    if (keys.length === 0) return found;
    return found.map((one) => ({ ...one, keyIds: keysOf(keys, one.segment) }));
  }

  diskBytes(): number {
    const { compacted, log } = this.#context;
    return diskBytesOf([...compacted.segments(), ...log.segments()]);
  }

  snapshots(): SnapshotStatus {
    const { compacted, directory, state } = this.#context;
    // A snapshot that the leader sent is in the hard state before it is in the log's state.
    const recorded = directory.hardState.current.snapshot?.index ?? LogIndex(0);
    return {
      index: recorded > state.snapshot.index ? recorded : state.snapshot.index,
      checkpoints: directory.checkpoints.list(),
      corrupt: compacted.corruption,
      transfers: this.#transferring.flatMap((one) => one.transfers()),
    };
  }

  /** Returns the values from which the metrics of the log are computed. */
  statistics(): LogStatistics {
    const { compacted } = this.#context;
    return { input: this.#retentionInput(), snapshots: this.snapshots(), compacted };
  }

  #needLeader(): void {
    if (this.#stopped || !this.#proposals.open) throw this.#context.leader.refusal();
  }

  #isPurgeUseful(): boolean {
    const { log, state, time } = this.#context;
    const { settings } = this.#proposals;
    if (!compacts(settings) || state.clusterVersion < SINCE_VERSION.purges) return false;
    return isPurgeUseful(settings, state, time.nowMs(log.tail.timestamp));
  }

  /** Orders a purge of all records. Returns the index of the snapshot. */
  async #purge(): Promise<LogIndex> {
    const { log, state } = this.#context;
    const purge = { from: log.tail.segmentFirstIndex - 1 };
    this.#purges.add(purge);
    try {
      for (;;) {
        let index = LogIndex((await this.roll()) - 1);
        // Nodes compact only once for each snapshot, so a purge needs a new one.
        if (index <= Math.max(state.snapshot.index, log.start.last.index))
          index = LogIndex((await this.#endSegment()) - 1);
        await this.#sealedAt(index);
        const next = log.segments().find(({ firstIndex }) => firstIndex > index);
        const purgeTo = next?.baseOffset ?? log.start.nextOffset;
        await this.#proposals.appendMaintenance([{ control: "snapshot", index, purgeTo }]);
        // The entry has no effect if an ordinary snapshot was already on its way.
        if ((state.purge?.index ?? 0) >= index) return state.snapshot.index;
      }
    } finally {
      this.#purges.delete(purge);
    }
  }

  /** Orders the purge that `max.compaction.lag.ms` requires by now, if any. */
  #keepLag(): void {
    const { embedded, fail } = this.#context;
    const { isChangingSettings, open } = this.#proposals;
    if (!open || isChangingSettings || embedded !== undefined) return;
    if (this.#purges.size > 0 || !this.#schedule.isDue()) return;
    this.#purge().catch((thrown: unknown) => {
      // If an entry is refused or lost, the purge is still due at the next check.
      if (!(thrown instanceof LogError)) fail(thrown);
    });
  }

  /** Starts a new segment, and returns its first index. */
  async #endSegment(): Promise<LogIndex> {
    return (await this.#proposals.appendMaintenance([{ control: "roll" }, "noop"])).index;
  }

  async #sealedAt(index: LogIndex): Promise<void> {
    if (this.#isSealed(index)) return;
    const waiting = this.#waiting.get(index) ?? deferred<void>();
    this.#waiting.set(index, waiting);
    await waiting.promise;
  }

  /** Whether the entry is in a sealed segment. This is also true for deleted entries. */
  #isSealed(index: LogIndex): boolean {
    const unsealed = this.#context.log.segments().find(({ state }) => state !== "sealed");
    return unsealed === undefined || index < unsealed.firstIndex;
  }

  #abandon(error: LogError): void {
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const { reject } of waiting) reject(error);
  }

  /** Whether a check that comes some seconds late would delay something that a user waits for. */
  get #isUrgent(): boolean {
    const { defaultLog, state, time } = this.#context;
    const { settings } = this.#proposals;
    return (
      this.#awaited !== undefined ||
      this.#proposed ||
      this.#partitionSettings.differ ||
      time.isDisputed ||
      hasHolds(state.holds) ||
      settings.remoteStorageEnable ||
      shortestLimitMs(settings) < LONG_LIMIT_MS ||
      state.clusterVersion < (defaultLog?.clusterVersion() ?? 0)
    );
  }

  /**
   * On the leader, appends the entries that the retention rules require, one group at a time. After
   * a failure, the next check proposes them again.
   */
  #check(): void {
    if (this.#proposed || this.#stopped || !this.#proposals.open) return;
    // A trim must not follow settings that forbid it.
    if (this.#context.state.settings === undefined || this.#proposals.isChangingSettings) return;
    if (this.#partitionSettings.differ) return;
    const input = this.#retentionInput();
    this.#sealsWithoutCheck = Math.floor(input.segments.length / SEGMENTS_PER_SKIPPED_CHECK);
    const decision = decideRetention(input);
    this.#noteAwaited(decision);
    const active = input.segments.at(-1);
    const mayRoll = active && isWorthCheckpoint(this.#context.state, active, input.nowMs);
    const roll = mayRoll ? decision.roll : undefined;
    // An ordinary snapshot must not take the index that a purge waits for.
    const isTaken = [...this.#purges].some(({ from }) => from <= (decision.snapshot ?? 0));
    const snapshot = isTaken ? undefined : decision.snapshot;
    const entries = [
      ...this.#consumers.endedHolds(),
      ...this.#watch.review(),
      ...entriesFor({ ...decision, roll, snapshot }),
    ];
    if (entries.length === 0) return;
    this.#proposed = true;
    const settled = (): void => {
      this.#proposed = false;
      if (this.#checksAgain) this.checkSoon();
    };
    this.#proposals.appendMaintenance(entries).then(settled, (thrown: unknown) => {
      settled();
      if (!(thrown instanceof LogError)) throw thrown;
    });
  }

  #noteAwaited({ awaited }: RetentionDecision): void {
    const { clock, fail } = this.#context;
    const from = awaited[0]?.firstIndex;
    const before = this.#awaited?.from === from ? this.#awaited : undefined;
    const sinceMs = before?.sinceMs ?? clock.nowMs();
    this.#awaited = from === undefined ? undefined : { from, sinceMs, bytes: bytesOf(awaited) };
    if (from !== undefined && !this.#measures && !this.#proposals.settings.retentionKeepUnprocessed)
      this.#measureSegments().catch(fail);
  }

  /** Finds out how much of each segment is records. After a failure, the next check retries. */
  async #measureSegments(): Promise<void> {
    const { log, unexpected } = this.#context;
    this.#measures = true;
    for (const { firstIndex } of log.segments())
      await log.measureNonData(firstIndex).catch(unexpected);
    this.#measures = log
      .segments()
      .every(({ firstIndex }) => log.nonDataBytes(firstIndex) !== undefined);
  }

  #recordBytes(segment: SegmentStatus): number | undefined {
    if (!hasRecords(segment)) return 0;
    const { bytes, firstIndex, lastIndex, nonDataBytes = 0, state } = segment;
    const { compacted, log } = this.#context;
    if (state === "remote" || lastIndex <= compacted.upTo.index) return bytes - nonDataBytes;
    const measured = log.nonDataBytes(firstIndex);
    return measured === undefined ? undefined : bytes - measured;
  }

  /**
   * Makes the log follow the majority's time. It appends a `time` entry if every member understands
   * that entry.
   */
  #keepTime(): void {
    const { log, state, time, fail } = this.#context;
    if (!this.#proposals.open || !time.isOutdated(log.tail.timestamp)) return;
    if (state.clusterVersion < SINCE_VERSION.timePeriods) return time.follow();
    const controls: MaintenanceEntry[] = [{ control: "time" }];
    if (state.clusterVersion >= SINCE_VERSION.delayedJobs && state.queues.all().length > 0)
      controls.push({ control: "shiftQueues", fromMs: time.nowMs(log.tail.timestamp) });
    this.#proposals.appendMaintenance(controls).catch((thrown: unknown) => {
      // The entry was refused or lost. The next check shows whether it is still needed.
      if (!(thrown instanceof LogError)) fail(thrown);
    });
  }

  /** Switches to a new encryption key once every member has it. */
  #keepKey(): void {
    const key = this.#proposals.open ? this.#proposals.nextKey() : undefined;
    if (key === undefined || key === "awaited") return;
    this.#proposals.appendMaintenance([key]).catch((thrown: unknown) => {
      if (!(thrown instanceof LogError)) this.#context.fail(thrown);
    });
  }

  /**
   * Raises a named log to the version of the default log. Every member supports that version,
   * because the members of a named log are also members of the default log.
   */
  #keepVersion(): void {
    const { defaultLog, fail, state } = this.#context;
    const version = defaultLog?.clusterVersion();
    if (!this.#proposals.open || version === undefined || version <= state.clusterVersion) return;
    this.#proposals
      .appendMaintenance([{ control: "version", version }])
      .catch((thrown: unknown) => {
        // If the entry is refused or lost, the next check repeats it. A duplicate is harmless.
        if (!(thrown instanceof LogError)) fail(thrown);
      });
  }

  #retentionInput(): RetentionStatusInput {
    const { log, state, compacted, clock, remote, time, leader } = this.#context;
    const leads = leader.role === "leader";
    const settings = withLongerSegments(this.#proposals.settings, state);
    return {
      settings: this.#context.embedded === undefined ? settings : withoutDeletion(settings),
      segments: log.segments(),
      compacted: compacted.segments(),
      compactedTo: compacted.upTo.index,
      remote: remote.segments(),
      snapshot: state.snapshot,
      period: state.period,
      logStartOffset: state.logStartOffset,
      appliedIndex: state.appliedIndex,
      nowMs: leads ? time.confirmedMs(log.tail.timestamp) : clock.wallMs(),
      followers: this.#followers(),
      unprocessed: () => this.#watch.unprocessed(),
      recordBytes: (segment) => this.#recordBytes(segment),
      pinnedFrom: this.#cleaner.pins.pinnedFrom,
    };
  }

  #followers(): readonly FollowerPosition[] {
    const { core, clock } = this.#context;
    const sinceMs = clock.nowMs() - FOLLOWER_LIVE_MS;
    return core.status().peers.map(({ peer, matchIndex, lastContactMs }) => ({
      peer,
      matchIndex,
      live: lastContactMs !== undefined && lastContactMs >= sinceMs,
    }));
  }
}

/** Returns the shortest time after which a rule of retention or compaction acts by itself. */
function shortestLimitMs(settings: LogSettings): number {
  const { deleteRetentionMs, maxCompactionLagMs, minCompactionLagMs, snapshotMaxIntervalMs } =
    settings;
  const ofCompaction = compacts(settings)
    ? [
        deleteRetentionMs,
        maxCompactionLagMs,
        minCompactionLagMs || undefined,
        snapshotMaxIntervalMs,
      ]
    : [];
  const limits = [settings.retentionMs, settings.segmentMs, ...ofCompaction];
  return Math.min(...limits.map((ms) => ms ?? Number.POSITIVE_INFINITY));
}

/** Whether the segment holds more than no-ops, which are the only entries without a payload. */
function hasChanges({ bytes, firstIndex, lastIndex }: SegmentStatus): boolean {
  return bytes > (lastIndex - firstIndex + 1) * FRAME_HEADER_BYTES;
}

function entriesFor({ roll, snapshot, trim }: RetentionDecision): readonly MaintenanceEntry[] {
  const entries: MaintenanceEntry[] = [];
  if (snapshot !== undefined) entries.push({ control: "snapshot", index: snapshot });
  if (trim !== undefined) entries.push({ control: "trim", logStartOffset: trim });
  // The roll comes last. The no-op after it begins the next segment, so that this one ends at once.
  // Once `segment.ms` has passed, any entry does that, so no roll is needed.
  if (roll !== undefined && roll !== "segment.ms") entries.push({ control: "roll" });
  if (roll !== undefined) entries.push("noop");
  return entries;
}
