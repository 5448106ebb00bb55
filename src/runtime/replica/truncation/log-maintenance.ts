import { LogIndex, Offset } from "../../../common/brand.ts";
import { exceptLogErrors, LogError } from "../../../common/errors.ts";
import { hasHolds } from "../../../statemachine/holds.ts";
import { compacts, type LogSettings } from "../../../statemachine/settings.ts";
import type { SegmentStatus } from "../../../storage/types.ts";
import { bytesText } from "../../config/quantity.ts";
import type { MaintenanceEntry, ProposalQueue } from "../appends/proposals.ts";
import type { RestoredState } from "../checkpoints/checkpoints.ts";
import { isWorthCheckpoint, withLongerSegments } from "../checkpoints/large-state.ts";
import {
  deletesRecords,
  trimRefusal,
  withoutDeletion,
} from "../features/state-machine/embedded-state.ts";
import { settingsInForce } from "../cluster-versions.ts";
import { ConsumerMonitor } from "../features/holds/consumer-monitor.ts";
import type { Unprocessed } from "../features/holds/consumers.ts";
import type { StoredConsumers } from "../features/holds/stored-consumers.ts";
import { emptiedTo, usesCompacted } from "../reads/log-parts.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { Settings } from "../settings.ts";
import type { Cleaner } from "./cleaner.ts";
import { CommitAges } from "../guards/commit-ages.ts";
import type { Purges } from "../features/compaction/purges.ts";
import type { RemoteTier } from "../features/remote-storage/remote-tier.ts";
import {
  bytesOf,
  decideRetention,
  FOLLOWER_LIVE_MS,
  type FollowerPosition,
  hasRecords,
  type RetentionDecision,
  type RetentionInput,
} from "./retention.ts";
import type { Rolls } from "./rolls.ts";
import type { StoppedState } from "../features/state-machine/stopped-state.ts";

/**
 * A retention or compaction rule whose time limit is at least this long may be checked a few
 * seconds late.
 */
const LONG_LIMIT_MS = 3_600_000;

/**
 * A check looks at all segments, so a long log is checked less often. For every this many segments
 * in the log, one seal goes without a check.
 */
const SEGMENTS_PER_SKIPPED_CHECK = 500;

/**
 * A problem is reported once a consumer has kept retention from deleting the same segment for this
 * long. Shorter delays are normal.
 */
const LASTING_HOLD_MS = 10_000;

interface Parts {
  readonly consumers: StoredConsumers;
  readonly proposals: ProposalQueue;
  readonly purges: Purges;
  readonly rolls: Rolls;
  readonly settings: Settings;
  readonly stoppedState: StoppedState;
}

/**
 * Decides what happens to the segments of the log. The leader appends its decisions as entries,
 * which follow from the retention rules or from an operator's command. The cleaner then does what
 * the committed entries allow.
 */
export class LogMaintenance {
  readonly #context: ReplicaContext;
  readonly #proposals: ProposalQueue;
  readonly #consumers: StoredConsumers;
  readonly #watch: ConsumerMonitor;
  readonly #cleaner: Cleaner;
  readonly #purges: Purges;
  readonly #rolls: Rolls;
  readonly #settings: Settings;
  readonly #stoppedState: StoppedState;
  readonly #tier: RemoteTier;
  readonly #ages = new CommitAges();
  /** The values that were last traced. */
  #logStartOffset = Offset(0);
  #snapshotIndex = LogIndex(0);
  #periodIndex: LogIndex | undefined;
  /** True while entries that the retention rules proposed are not applied yet. */
  #isProposing = false;
  /** True if retention must be checked again as soon as the proposed entries are applied. */
  #isCheckQueued = false;
  /**
   * Describes the segments that retention keeps only because consumers have not processed their
   * records. `from` is their first index, `sinceMs` the time since which `from` has not changed,
   * and `bytes` their size.
   */
  #held: { readonly from: LogIndex; readonly sinceMs: number; readonly bytes: number } | undefined;
  /** True if the size of the records in each segment is known, or is being measured. */
  #isMeasured = false;
  #sealsWithoutCheck = 0;
  /** True once the program of a guest can no longer be about to raise the retention. */
  #isRetentionFinal = false;
  isStopped = false;

  constructor(
    context: ReplicaContext,
    { consumers, proposals, purges, rolls, settings, stoppedState }: Parts,
    cleaner: Cleaner,
    tier: RemoteTier,
  ) {
    this.#context = context;
    this.#proposals = proposals;
    this.#consumers = consumers;
    this.#watch = new ConsumerMonitor(context);
    this.#cleaner = cleaner;
    this.#purges = purges;
    this.#rolls = rolls;
    this.#settings = settings;
    this.#stoppedState = stoppedState;
    this.#tier = tier;
    this.stateReplaced();
  }

  /**
   * On the leader, appends the entries that the retention rules require. It is called regularly,
   * and when a segment is sealed. If the entries are lost, the next check proposes them again.
   */
  checkRetention(): void {
    if (!this.#mayPropose()) return;
    this.#stoppedState.warnOfSettings();

    const input = { ...this.retentionInput(), keepsOverdue: this.#keepsOverdue() };
    this.#sealsWithoutCheck = Math.floor(input.segments.length / SEGMENTS_PER_SKIPPED_CHECK);
    const decision = decideRetention(input);
    this.#noteHeld(decision);

    const deletes = decision.trim !== undefined || decision.snapshot !== undefined;
    const isUnchecked = deletes && deletesRecords(input.settings);
    const mustWait = isUnchecked && !this.#stoppedState.allowsDeletion();

    const decided = mustWait ? [] : this.#entriesToPropose(input, decision);
    const entries = [...this.#consumers.endedHolds(), ...this.#watch.review(), ...decided];
    if (entries.length > 0) this.#propose(entries);
  }

  /** Whether the retention rules would delete records now. */
  get hasOverdue(): boolean {
    if (!this.#proposals.open || this.#context.state.settings === undefined) return false;
    return decideRetention(this.retentionInput()).trim !== undefined;
  }

  /** Ends the wait of {@link #keepsOverdue}. */
  expireOverdue(): void {
    this.#isRetentionFinal = true;
    if (this.hasOverdue) this.checkRetention();
  }

  /** The program of a guest gets as long as that of any node to raise the retention. */
  #keepsOverdue(): boolean {
    const { isGuest, log, time } = this.#context;
    if (isGuest !== true || this.#isRetentionFinal) return false;
    return time.confirmedMs(log.tail.timestamp) === undefined;
  }

  #mayPropose(): boolean {
    if (this.#isProposing || this.isStopped || !this.#proposals.open) return false;
    // Wait while new settings are being appended, because they may keep records that the current
    // settings would delete.
    if (this.#context.state.settings === undefined || this.#settings.areChanging) return false;
    if (this.#settings.differFromTopic) return false;
    // Until the state knows of a jump of the clocks, the jump would count as age.
    return !this.#proposals.stamper.isStartingPeriod;
  }

  retentionInput(): RetentionInput {
    const { log, state, compacted, clock, remote, time, leader } = this.#context;
    const isCompacted = usesCompacted(this.#context);
    const leads = leader.role === "leader";
    const settings = withLongerSegments(settingsInForce(this.#context), state);
    const hasState = this.#context.embedded !== undefined || this.#stoppedState.isFound;

    return {
      settings: hasState ? withoutDeletion(settings) : settings,
      segments: log.segments(),
      compacted: isCompacted ? compacted.segments() : [],
      compactedTo: isCompacted ? compacted.upTo.index : LogIndex(0),
      remote: remote.segments(),
      snapshotMark: state.snapshotMark,
      periods: state.periods,
      minAgeMs: (offset) => this.#ages.ageMs(offset, clock.nowMs()),
      logStartOffset: state.logStartOffset,
      appliedIndex: state.appliedIndex,
      nowMs: leads ? time.retentionMs(log.tail.timestamp) : clock.wallMs(),
      downtime: leads ? time.unconfirmedDowntime(log.tail.timestamp) : time.downtime,
      followers: this.#followers(),
      unprocessed: () => this.#watch.unprocessed(),
      recordBytes: (segment) => this.#recordBytes(segment),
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

  /** Adapts the decision to large states and purges. */
  #entriesToPropose(
    input: RetentionInput,
    decision: RetentionDecision,
  ): readonly MaintenanceEntry[] {
    const active = input.segments.at(-1);
    const mayRoll = active && isWorthCheckpoint(this.#context.state, active, input.nowMs);
    const roll = mayRoll ? decision.roll : undefined;
    const snapshot = this.#purges.reserves(decision.snapshot ?? 0) ? undefined : decision.snapshot;
    const trim = decision.trim ?? this.#emptyTrim(snapshot ?? input.snapshotMark.index);

    return entriesFor({ ...decision, roll, snapshot, trim });
  }

  /**
   * Returns a trim that deletes no record, but lets the nodes delete uploaded segments. Only the
   * compacted log shows that the offsets before them are empty, and it must reach the segments.
   */
  #emptyTrim(snapshotIndex: LogIndex): Offset | undefined {
    const { compacted, embedded } = this.#context;
    const end = emptiedTo(this.#context);
    if (end === undefined || snapshotIndex <= compacted.upTo.index) return undefined;
    if (embedded && trimRefusal(embedded, end)) return undefined;
    // A consumer would take the trim for a loss, so it may first pass the offsets, if it still can.
    const waiting = usesCompacted(this.#context) ? this.#watch.unprocessed() : undefined;
    return (waiting?.offset ?? end) < end ? undefined : end;
  }

  #propose(entries: readonly MaintenanceEntry[]): void {
    this.#isProposing = true;
    const settled = (): void => {
      this.#isProposing = false;
      if (this.#isCheckQueued) this.checkSoon();
    };
    this.#proposals.appendMaintenance(entries).then(settled, (thrown: unknown) => {
      settled();
      exceptLogErrors(this.#context.fail)(thrown);
    });
  }

  /** Reacts to applied entries that may include a trim, a snapshot or a time period. */
  stateChanged(): void {
    const { state, tracer } = this.#context;
    const { logStartOffset, snapshotMark, period } = state;
    if (period !== undefined && period.index !== this.#periodIndex) {
      this.#periodIndex = period.index;
      tracer.trace("period.started", { ...period });
    }

    if (logStartOffset === this.#logStartOffset && snapshotMark.index === this.#snapshotIndex) {
      return;
    }
    if (logStartOffset !== this.#logStartOffset) tracer.trace("log.trimmed", { logStartOffset });
    if (snapshotMark.index !== this.#snapshotIndex) {
      tracer.trace("snapshot.taken", { upTo: snapshotMark.index });
    }

    this.#logStartOffset = logStartOffset;
    this.#snapshotIndex = snapshotMark.index;
    this.#cleaner.wake();
    this.#tier.wake();
  }

  /** Rewrites the checkpoints (saved copies of the state) that were corrupt when the log opened. */
  start({ captured, corrupt }: Pick<RestoredState, "captured" | "corrupt">): void {
    for (const { file, corruption = "it cannot be used" } of corrupt) {
      this.#context.tracer.trace("snapshot.damaged", { file, reason: corruption });
    }
    for (const { index, image } of captured) this.#cleaner.checkpointer.captured(index, image);
    this.#cleaner.wake();
  }

  /** Stops all maintenance, and resolves when all writes have ended. */
  async stop(): Promise<void> {
    this.isStopped = true;
    this.#cleaner.checkpointer.stop();
    this.#tier.stop();
    this.#rolls.abandon(new LogError("CLOSED", "the node is shutting down"));
    await this.#cleaner.stop();
  }

  /**
   * Whether the next retention check must not be postponed, because a user may be waiting for it.
   */
  get isUrgent(): boolean {
    const { state } = this.#context;
    const settings = settingsInForce(this.#context);
    return (
      this.#held !== undefined ||
      this.#isProposing ||
      hasHolds(state.holds) ||
      settings.remoteStorageEnable ||
      shortestLimitMs(settings) < LONG_LIMIT_MS
    );
  }

  segmentSealed(segment: SegmentStatus): void {
    this.#cleaner.checkpointer.sealed(segment);
    this.#rolls.segmentSealed();
    // Without a check at the seal, disk use would depend on how much is written between two timed
    // checks.
    if (this.#sealsWithoutCheck > 0) this.#sealsWithoutCheck--;
    else this.checkRetention();
    this.#cleaner.wake();
    this.#tier.wake();
  }

  /** Called after any entries were applied. */
  applied(): void {
    const { clock, log, state } = this.#context;
    this.#ages.note(log.tail.segmentFirstIndex, state.highWatermark, clock.nowMs());
    this.#tier.wakeFence();
  }

  /**
   * Notes that a snapshot has replaced the state, so that its changes are not traced one by one.
   */
  stateReplaced(): void {
    const { logStartOffset, snapshotMark, period } = this.#context.state;
    this.#logStartOffset = logStartOffset;
    this.#snapshotIndex = snapshotMark.index;
    this.#periodIndex = period?.index;
  }

  /** Fails the waiting commands after this node has lost the leadership. */
  steppedDown(): void {
    this.#held = undefined;
    this.#rolls.abandon(this.#context.leader.lost());
  }

  /**
   * Checks the retention rules now instead of at the next tick, because a request to create or move
   * a queue or group waits for that check.
   */
  checkSoon(): void {
    this.#context.scheduler.defer(() => {
      this.#isCheckQueued = this.#isProposing;
      this.checkRetention();
    });
  }

  /**
   * A message that reports that retention has been blocked for a long time. Retention is blocked
   * when it must keep segments beyond its size or age limit for slow consumers. Only the leader
   * returns this message.
   */
  get lastingHold(): string | undefined {
    if (this.#held === undefined) return undefined;
    const { bytes, sinceMs } = this.#held;
    const { retentionBytes = 0, retentionKeepUnprocessed } = settingsInForce(this.#context);
    // Tolerate an excess of up to `retention.bytes`. Some excess is normal, because the entries in
    // which queues and groups record their progress make the log larger too.
    if (!retentionKeepUnprocessed && bytes <= retentionBytes) return undefined;
    if (this.#context.clock.nowMs() < sinceMs + LASTING_HOLD_MS) return undefined;
    return `retention keeps ${bytesText(bytes)} beyond its limits for unprocessed records`;
  }

  unprocessed(): Unprocessed | undefined {
    return this.#watch.unprocessed();
  }

  #noteHeld({ awaited }: RetentionDecision): void {
    const { clock, fail } = this.#context;
    const from = awaited[0]?.firstIndex;
    const before = this.#held?.from === from ? this.#held : undefined;
    const sinceMs = before?.sinceMs ?? clock.nowMs();
    this.#held = from === undefined ? undefined : { from, sinceMs, bytes: bytesOf(awaited) };

    if (
      from !== undefined &&
      !this.#isMeasured &&
      !settingsInForce(this.#context).retentionKeepUnprocessed
    ) {
      this.#measureSegments().catch(fail);
    }
  }

  /**
   * Measures how many bytes of each segment are records. If that fails, the next retention check
   * tries again.
   */
  async #measureSegments(): Promise<void> {
    const { log, unexpected } = this.#context;
    this.#isMeasured = true;
    for (const { firstIndex } of log.segments()) {
      await log.measureNonData(firstIndex).catch(unexpected);
    }
    this.#isMeasured = log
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
}

/** Returns the shortest of the log's time limits for retention, segment age and compaction. */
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
