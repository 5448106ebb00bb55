import type { LogIndex } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { LogReader } from "../../replica/reads/log-reader.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Cleaner } from "../../replica/truncation/retention-policy.ts";
import { bytesOf, MAX_HELD_BACK_SEGMENTS, reaches } from "../../replica/truncation/retention.ts";
import type { Truncation } from "../../replica/truncation/truncation.ts";
import type { Unprocessed } from "../../replica/truncation/unprocessed.ts";
import type { LogState } from "../../statemachine/log-state.ts";
import { compacts, type LogSettings, segmentLimit } from "../../statemachine/settings.ts";
import type { CompactionRequest } from "../../storage/compaction/index.ts";
import type { CompactionCounters, CompactionOutcome } from "../../storage/compaction/types.ts";
import type { SegmentStatus } from "../../storage/types.ts";
import type { CleaningJob } from "../cleaning-queue.ts";
import type { FeatureContext } from "../context.ts";
import type { CompactedKeys } from "../keys/compacted/compacted-keys.ts";

/** A compaction that did not fit is tried again when the free space has grown by this factor. */
const MORE_ROOM = 1.1;
/** A compaction without a deadline lets others go first for this long, so it does not starve. */
const DUE_AFTER_MS = 600_000;
/** A compaction waits at most this long for the reads that it would pass. A purge does not wait. */
const READS_WAIT_MS = 600_000;
/** It waits only while the disk has room for this many copies of the log. */
const ROOM_TO_WAIT = 2;

/** A compaction that the newest snapshot orders. */
interface DueCompaction {
  readonly order: CompactionRequest;
  readonly segments: readonly SegmentStatus[];
  /** The last of `segments`, which ends at the snapshot. */
  readonly last: SegmentStatus;
}

/** Why a compaction that a snapshot allows has not happened. */
export interface CompactionObstacle {
  readonly reason: "delayed" | "dirty ratio" | "in progress";
  readonly explanation: string;
}

/** Compacts a log whose cleanup policy asks for it. Other logs never need this file. */
export class Compactor implements Cleaner {
  readonly #context: FeatureContext;
  readonly #compactedKeys: Pick<CompactedKeys, "covers">;
  readonly #reader: Pick<LogReader, "wholeReads">;
  readonly #truncation: Truncation;
  #compaction: AbortController | undefined;
  /**
   * The number of deletable segments that may wait for a running compaction. It doubles each time a
   * compaction is aborted, so that one eventually finishes.
   */
  #maxWaitingSegments = MAX_HELD_BACK_SEGMENTS;
  /**
   * The last compaction that was not worthwhile. It is tried again after the next snapshot or a
   * change of the ratio.
   */
  #skipped:
    | { readonly upTo: LogIndex; readonly ratio: number; readonly dirtyRatio: number }
    | undefined;
  /**
   * The last compaction that did not fit on the disk. It is tried again after the next snapshot or
   * when more space is free.
   */
  #tooLarge: { readonly upTo: LogIndex; readonly spareBytes: number } | undefined;
  #isRewriting = false;
  /** When the compaction that is due first had to wait for a read. */
  #waitsSinceMs: number | undefined;
  #isHeldByRead = false;

  constructor(
    context: FeatureContext,
    { reader, truncation }: Pick<Replica, "reader" | "truncation">,
    compactedKeys: Pick<CompactedKeys, "covers">,
  ) {
    this.#context = context;
    this.#compactedKeys = compactedKeys;
    this.#reader = reader;
    this.#truncation = truncation;
  }

  /** Aborts a running compaction that is unwanted, or holds back too much. */
  review(): void {
    if (!this.isOn) this.#compaction?.abort();
    // Deletions wait for a running compaction, because it reads those segments. The compaction is
    // aborted if too many are waiting.
    if (this.#compaction?.signal.aborted === false && this.#isHeldTooMuch()) {
      this.#compaction.abort();
      this.#maxWaitingSegments *= 2;
    }
  }

  abort(): void {
    this.#compaction?.abort();
  }

  /** Decides whether a compaction is due, and of which segments. It changes nothing. */
  #dueCompaction(): DueCompaction | undefined {
    const { compacted, log, logRef, state } = this.#context;
    const { settings, snapshotMark } = state;
    if (settings === undefined || !compacts(settings)) return undefined;
    if (snapshotMark.index <= compacted.upTo.index) return undefined;
    if (this.#wasSkipped(settings) || this.#stillLacksRoom()) return undefined;
    if (snapshotMark.index <= log.start.last.index) return undefined;
    // A compaction would stop at the corrupt file each time.
    if (compacted.corruption.length > 0) return undefined;

    const segments = this.#segmentsToCompact();
    const last = segments.at(-1);
    if (last === undefined) return undefined;

    // The order is fixed now, because entries that are applied later may move the snapshot.
    const logId = logRef.cipherId ?? logRef.id;
    const order = { ...orderOf(state, settings, compacted.upTo.index), logId };
    return { order, segments, last };
  }

  #wasSkipped({ minCleanableDirtyRatio }: LogSettings): boolean {
    const { index } = this.#context.state.snapshotMark;
    return this.#skipped?.upTo === index && this.#skipped.ratio === minCleanableDirtyRatio;
  }

  #stillLacksRoom(): boolean {
    const { directory, state } = this.#context;
    return (
      this.#tooLarge?.upTo === state.snapshotMark.index &&
      directory.space.spareBytes <= MORE_ROOM * this.#tooLarge.spareBytes
    );
  }

  /**
   * Returns the segments between the compacted log and the snapshot. Returns none if one of them is
   * missing or not sealed.
   */
  #segmentsToCompact(): readonly SegmentStatus[] {
    const { compacted, log, state } = this.#context;
    const { index } = state.snapshotMark;
    const segments = log
      .segments()
      .filter((one) => one.firstIndex > compacted.upTo.index && one.lastIndex <= index);

    const [first, last] = [segments[0], segments.at(-1)];
    const sealed = segments.every((segment) => segment.state === "sealed");
    if (!sealed || first === undefined || last?.lastIndex !== index) return [];

    // Records may be missing between the compacted log and the log only below the log start.
    const follows = first.firstIndex === compacted.upTo.index + 1;
    return !follows && first.baseOffset > state.logStartOffset ? [] : segments;
  }

  clean(): Promise<void> | undefined {
    const { budgets, replay } = this.#context;
    // A replay may pass through a policy or a key that no longer applies. But on a full disk it may
    // not end before a compaction has made room.
    return replay.isOver || budgets.lowDisk.isLow ? this.#compact() : undefined;
  }

  /** Carries out the compaction that is due, if any. The next pass deletes its segments. */
  async #compact(): Promise<void> {
    const { compacted, directory, replay, tracer } = this.#context;
    if (compacted.hasReplacedFiles) await compacted.limitReplacedFiles(directory.space.roomBytes);

    const due = this.#dueCompaction();
    this.#isHeldByRead = false;
    if (due === undefined) return;
    const { order, segments, last } = due;

    // This check comes first, because the steps below may read the whole log, after every start.
    // During a replay it would report a decision by settings that later entries may replace.
    const skipped = replay.isOver ? compacted.trySkip(order, segments) : undefined;
    if (skipped !== undefined) {
      tracer.trace("compaction.started", { upTo: order.index });
      this.#noteOutcome(order, skipped);
      return this.#traceFinished(order, skipped, compacted.counters);
    }

    // The truncation's next tick tries again.
    this.#isHeldByRead = order.isPurge !== true && this.#waitsForReads(last.nextOffset);
    if (this.#isHeldByRead || this.#awaitedJob(due) !== undefined) return;

    // The key index would miss the keys that the compaction drops. It wakes the truncation when it
    // has caught up.
    if (!this.#compactedKeys.covers(last.nextOffset)) return;
    await this.#truncation.saveCheckpoint(last);
    if (this.#truncation.isPaused || !this.isOn) return;

    // The logs of a node take turns.
    this.#compaction = new AbortController();
    const { signal } = this.#compaction;
    const { cleaning } = this.#context.budgets;
    const job = this.#jobOf(order, segments);
    const isPermitted = cleaning.tryBegin(job) || (await cleaning.begin(job, signal));

    const before = compacted.counters;
    let spareBytes = 0;
    try {
      if (!isPermitted) return;
      // The free space is measured again, because another log's compaction may have just used some.
      await directory.space.check();
      if (!cleaning.fits(job)) return this.#truncation.task.wake();
      spareBytes = directory.space.spareBytes;

      tracer.trace("compaction.started", { upTo: order.index });
      this.#isRewriting = true;
      const outcome = await compacted.compact(order, segments, { signal, maxBytes: spareBytes });
      this.#noteOutcome(order, outcome);
      this.#traceFinished(order, outcome, before);
    } catch (thrown) {
      if (thrown instanceof LogError && thrown.code === "STORAGE_FULL") {
        this.#tooLarge = { upTo: order.index, spareBytes };
      }
      throw thrown;
    } finally {
      if (isPermitted) cleaning.end(job);
      this.#compaction = undefined;
      this.#isRewriting = false;
    }
  }

  /**
   * Returns the job that the compaction waits for. The leader ends its own snapshots before the
   * oldest job. But a snapshot may be an operator's, or older than a queue or the policy `compact`.
   */
  #awaitedJob({ last, order }: DueCompaction): Unprocessed | undefined {
    const { budgets, state } = this.#context;
    if (order.isPurge === true && state.settings?.maxCompactionLagMs !== undefined) {
      return undefined;
    }

    const job = this.#truncation.retentionInput().oldestJob();
    // On a low disk, the log of a queue may not catch up before a compaction has made room.
    const trustsLeader = budgets.lowDisk.isLow && state.snapshotMark.passesNoJob === true;
    if (job?.by === "unknown" && trustsLeader) return undefined;
    return reaches(last, job) ? job : undefined;
  }

  #waitsForReads(upTo: number): boolean {
    const { clock, compacted, directory, log } = this.#context;
    const { wholeReads } = this.#reader;
    // A read that an earlier compaction has overtaken gains nothing from another wait.
    const from = compacted.upTo.nextOffset;
    if (![...wholeReads].some(({ asOf }) => from <= asOf && asOf < upTo)) return false;

    // The compaction may write as much as the log holds, and appends go on meanwhile.
    const logBytes = bytesOf([...compacted.segments(), ...log.segments()]);
    if (ROOM_TO_WAIT * logBytes > directory.space.roomBytes) return false;

    this.#waitsSinceMs ??= clock.nowMs();
    return clock.nowMs() < this.#waitsSinceMs + READS_WAIT_MS;
  }

  /** A purge has a deadline: the leader orders it when half of the log's maximum lag is left. */
  #jobOf({ isPurge }: CompactionRequest, segments: readonly SegmentStatus[]): CleaningJob {
    const { clock, compacted, directory, state } = this.#context;
    const bytes = bytesOf([...compacted.segments(), ...segments]);
    const room = (): number => directory.space.spareBytes;
    if (isPurge !== true) return { bytes, room, dueMs: clock.nowMs() + DUE_AFTER_MS };
    const lagMs = Math.min(state.settings?.maxCompactionLagMs ?? DUE_AFTER_MS, DUE_AFTER_MS);
    return { bytes, room, dueMs: clock.nowMs() + lagMs / 2, hasDeadline: true };
  }

  #noteOutcome({ index, rules }: CompactionRequest, outcome: CompactionOutcome): void {
    this.#maxWaitingSegments = MAX_HELD_BACK_SEGMENTS;
    this.#tooLarge = undefined;
    this.#waitsSinceMs = undefined;
    if (outcome.kind === "skipped") {
      const ratio = rules.minCleanableDirtyRatio;
      this.#skipped = { upTo: index, ratio, dirtyRatio: outcome.dirtyRatio };
    } else this.#truncation.task.wake();
  }

  #traceFinished(
    { index }: CompactionRequest,
    outcome: CompactionOutcome,
    before: CompactionCounters,
  ): void {
    const { compacted, tracer } = this.#context;
    const { bytesWritten, recordsDropped } = compacted.counters;
    tracer.trace("compaction.finished", {
      upTo: index,
      outcome: outcome.kind,
      bytesWritten: bytesWritten - before.bytesWritten,
      recordsDropped: recordsDropped - before.recordsDropped,
    });
  }

  /** Whether a compaction is at work. One that waits for its turn is not. */
  get isRewriting(): boolean {
    return this.#isRewriting;
  }

  get isOn(): boolean {
    const { settings } = this.#context.state;
    return settings !== undefined && compacts(settings);
  }

  get delay(): string | undefined {
    const { log } = this.#context;
    const isDue = (this.#tooLarge?.upTo ?? 0) > log.start.last.index;
    return isDue && this.isOn ? "its disk has no room for a compaction" : undefined;
  }

  get obstacle(): CompactionObstacle | undefined {
    if (this.#isHeldByRead) {
      const explanation = "the compaction waits up to ten minutes for a read that has an end";
      return { reason: "in progress", explanation };
    }

    const due = this.#dueCompaction();
    const job = due && this.#awaitedJob(due);
    if (job?.by === "unknown") {
      const explanation = "the compaction waits until this node has read the queues of another log";
      return { reason: "in progress", explanation };
    }
    if (job !== undefined) {
      const explanation = "the compaction waits for a job; `balsa queue list` shows the queues";
      return { reason: "delayed", explanation };
    }

    const { settings } = this.#context.state;
    if (this.#skipped === undefined || !settings || !this.#wasSkipped(settings)) return undefined;
    const { dirtyRatio, ratio } = this.#skipped;
    const percent = Math.floor(dirtyRatio * 1000) / 10;
    const explanation =
      `a compaction is not worth it yet: ${percent} % of the log is new, ` +
      `and min.cleanable.dirty.ratio is ${ratio}`;
    return { reason: "dirty ratio", explanation };
  }

  #isHeldTooMuch(): boolean {
    const { settings } = this.#context.state;
    const limit = this.#maxWaitingSegments * (settings ? segmentLimit(settings) : 0);
    // Segments that are pinned for a follower could not be deleted anyway.
    const { pinnedFrom = Number.POSITIVE_INFINITY } = this.#truncation.pins;
    const waiting = this.#truncation.plan().going.filter(({ lastIndex }) => lastIndex < pinnedFrom);
    return bytesOf(waiting) > limit;
  }
}

function orderOf(state: LogState, settings: LogSettings, compactedTo: LogIndex): CompactionRequest {
  const { snapshotMark, logStartOffset, purge } = state;
  const { deleteRetentionMs, minCompactionLagMs, minCleanableDirtyRatio } = settings;
  const { compactionStrategy: strategy } = settings;
  const segmentBytes = segmentLimit(settings);

  // A purge is a compaction that the leader has made mandatory. If this node has not carried out
  // the latest purge yet, this compaction serves as that purge, even if a later snapshot has
  // ordered this compaction.
  const isPurge = (purge?.index ?? 0) > compactedTo;
  const hasDeadline = isPurge && settings.maxCompactionLagMs !== undefined;

  return {
    index: snapshotMark.index,
    snapshotTimestamp: snapshotMark.timestamp,
    period: snapshotMark.period,
    keyId: state.encryptionKeys.at(-1)?.keyId,
    periodStarts: state.periods.map(({ index }) => index),
    logStartOffset,
    isPurge,
    keepsTombstonesFrom: hasDeadline ? undefined : snapshotMark.keepsTombstonesFrom,
    cover: purge && {
      nextOffset: purge.nextOffset,
      timestamp: purge.coveredMs,
      period: purge.period,
    },
    rules: {
      strategy,
      deleteRetentionMs,
      keepsLastRecord: settings.compactionKeepLastRecord,
      minCompactionLagMs,
      minCleanableDirtyRatio,
      segmentBytes,
      windowMs: settings.compactionWindowMs,
    },
  };
}
