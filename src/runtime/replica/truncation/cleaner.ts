import type { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import { compacts, segmentLimit } from "../../../statemachine/settings.ts";
import { isIntact } from "../../../storage/snapshots/checkpoints.ts";
import type { SegmentStatus } from "../../../storage/types.ts";
import { BackgroundTask } from "../../background-task.ts";
import type { CompactedKeys } from "../features/compaction/compacted-keys.ts";
import type { ReplicaContext } from "../replica-context.ts";
import { Checkpointer } from "../checkpoints/checkpointer.ts";
import { deriveImage, firstCheckpoint, originOf, termAt } from "../checkpoints/checkpoints.ts";
import { partsOf } from "../reads/log-parts.ts";
import { Compactor } from "../features/compaction/compactor.ts";
import { Compressor } from "../features/compression/compressor.ts";
import { type DeletionPlan, planDeletion } from "./deletion-plan.ts";
import type { CleanupReason } from "./maintenance-api.ts";
import { type RemoteTier, trimAdvice } from "../features/remote-storage/remote-tier.ts";
import { gapText } from "./retention-status.ts";
import { bytesOf } from "./retention.ts";
import { pinnedByState } from "../features/state-machine/state-pin.ts";
import type { ReleasablePin, TransferPins } from "./transfer-pins.ts";

/** How long the cleaner pauses after corruption or a full disk has interrupted its work. */
const RETRY_MS = 1000;
/** While the log is idle, `tick` runs the cleaner only this often, since there is no new work. */
const PASS_AT_REST_EVERY_MS = 9500;

/**
 * Deletes and compacts this node's files as far as the committed log allows. It compacts up to the
 * snapshot, deletes the segments that are compacted or lie below the log start, and deletes
 * checkpoints that are not needed. Each pass derives its work from `LogState`, so the work
 * continues after a crash.
 */
export class Cleaner {
  readonly checkpointer: Checkpointer;
  readonly #pins: TransferPins;
  readonly #context: ReplicaContext;
  readonly #tier: Pick<RemoteTier, "covers">;
  /** Undefined if this node does not compress files. */
  readonly #compressor: Compressor | undefined;
  readonly #compactor: Compactor;
  readonly #task: BackgroundTask;
  #compression: AbortController | undefined;
  #passAtRestMs = 0;
  #isDeleting = false;
  #suspended = false;
  #stopped = false;

  constructor(
    context: ReplicaContext,
    pins: TransferPins,
    tier: Pick<RemoteTier, "covers">,
    compactedKeys: Pick<CompactedKeys, "covers">,
  ) {
    this.#context = context;
    this.#tier = tier;
    this.#pins = pins;

    this.#task = new BackgroundTask(context, { step: () => this.#step(), retryMs: RETRY_MS });
    this.checkpointer = new Checkpointer(context, (durationMs) => {
      context.metrics.trace.checkpointed(durationMs);
      this.wake();
    });
    this.#compactor = new Compactor(context, compactedKeys, {
      saveCheckpoint: (segment) => this.#saveCheckpoint(segment),
      isPaused: () => this.#stopped || this.#suspended,
      passAgain: () => this.#task.wake(),
      waitingBytes: () => this.#waitingBytes(),
    });
    this.#compressor =
      context.options.compressionType === "deflate" ? new Compressor(context) : undefined;
  }

  /**
   * Starts a pass. It is called when a control entry was applied, a segment was sealed, a transfer
   * ended or time passed.
   */
  wake(): void {
    if (this.#stopped) return;
    this.#compactor.review();
    if (!this.#suspended) this.#task.wake();
  }

  /** Does all the work that the state allows. Only one pass runs at a time. */
  async #pass(): Promise<void> {
    const { budgets, compacted, replay, state } = this.#context;
    if (this.#hasTrimmedCompactedFiles()) await compacted.trim(state.logStartOffset);

    this.#isDeleting = true;
    try {
      await this.#deleteSegments();
    } finally {
      this.#isDeleting = false;
    }
    await this.#pruneCheckpoints();

    // A replay may pass through a policy or a key that no longer applies. But on a full disk it may
    // not end before a compaction has made room.
    if (replay.isOver || budgets.lowDisk.isLow) await this.#compactor.compact();
    if (this.#compressor !== undefined) await this.#compress(this.#compressor);
  }

  #hasTrimmedCompactedFiles(): boolean {
    const { compacted, state } = this.#context;
    return compacted.segments().some(({ nextOffset }) => nextOffset <= state.logStartOffset);
  }

  /**
   * Truncates the log: chooses the segments, saves the checkpoint at which the log will begin,
   * deletes the files, and tells the core.
   */
  async #deleteSegments(): Promise<void> {
    const { core, log, failpoint, state, unrepaired } = this.#context;
    const { going, released } = this.plan();
    for (const pin of released) pin.release();
    const last = going.at(-1);
    if (last === undefined) return;

    await this.#saveCheckpoint(last);
    if (this.#stopped) return;
    const term = termAt(log.terms(), last.lastIndex);
    // A snapshot was installed meanwhile.
    if (term === undefined || last.lastIndex <= log.start.last.index) return;

    const { lastIndex } = last;
    failpoint?.("snapshot.saved", { lastIndex });
    const halfway = failpoint && (() => failpoint("truncation.halfway", { lastIndex }));
    const lastIncluded = { index: lastIndex, term };
    const gone = await log.truncatePrefix(lastIndex, { lastIncluded }, halfway);
    if (gone.length === 0 || this.#stopped) return;

    core.post({ type: "prefixTruncated", last: lastIncluded });
    core.post({ type: "faultyChanged", first: unrepaired.firstFaulty?.index });
    this.#traceDeleted(gone, state.logStartOffset);
  }

  /** Returns what the next pass would delete. It changes nothing. */
  plan(): DeletionPlan<ReleasablePin> {
    const { log, state } = this.#context;
    return planDeletion({
      parts: partsOf(this.#context),
      segments: log.segments(state.snapshotMark.index),
      snapshotIndex: state.snapshotMark.index,
      appliedIndex: state.appliedIndex,
      remoteSince: state.remote?.since ?? 0,
      uploadedTo: state.remote?.segments.at(-1)?.lastIndex ?? 0,
      isVerified: (segment) => this.#tier.covers(segment),
      transferPins: this.#pins.limits(),
      pinnedByState: pinnedByState(this.#context),
    });
  }

  /**
   * Ensures that there is a checkpoint (a saved copy of the replicated state) for the end of
   * `segment`. One is saved when a segment is sealed. If it has been deleted since, it is computed
   * again from the log.
   */
  async #saveCheckpoint(segment: SegmentStatus): Promise<void> {
    const { log, directory } = this.#context;
    const { checkpoints, identity } = directory;
    if (isIntact(checkpoints, segment.lastIndex)) return;
    const origin = originOf(identity.current);
    const image = await deriveImage(log, checkpoints, origin, segment.lastIndex);
    await this.checkpointer.save(segment, image);
  }

  #traceDeleted(gone: readonly SegmentStatus[], logStartOffset: Offset): void {
    const together = { segments: gone.length, totalBytes: bytesOf(gone) };
    for (const [at, segment] of gone.entries()) {
      const { file, lastIndex, bytes } = segment;
      const why = this.#whyDeleted(segment, logStartOffset);
      const facts = { file, lastIndex, bytes, why, ordinal: at + 1, ...together };
      this.#context.tracer.trace("segment.deleted", facts);
    }
  }

  #whyDeleted({ baseOffset, lastIndex, nextOffset }: SegmentStatus, logStart: Offset): string {
    if (baseOffset < logStart && nextOffset <= logStart) return "retention";
    if (lastIndex <= this.#context.compacted.upTo.index) return "compaction";
    if (nextOffset > logStart) return "local retention";
    // An empty segment at the log's start waits for neither a trim nor a compaction.
    return this.#compactor.isOn ? "compaction" : "retention";
  }

  /**
   * Deletes old checkpoints. It keeps the first of the log, the one at the end of the compacted
   * log, and the two newest. It also keeps the first after each corrupt entry, because that state
   * might be impossible to compute again.
   */
  async #pruneCheckpoints(): Promise<void> {
    const { log, directory, compacted } = this.#context;
    const store = directory.checkpoints;
    const intact = store.list().filter(({ corruption }) => corruption === undefined);
    const kept = new Set(intact.slice(-2).map(({ index }) => index));
    kept.add(firstCheckpoint(log, store) ?? log.start.last.index);
    kept.add(compacted.upTo.index);
    for (const entry of log.corrupt) {
      kept.add(intact.find(({ index }) => index >= entry.index)?.index ?? entry.index);
    }

    const going = new Set(intact.flatMap(({ index }) => (kept.has(index) ? [] : [index])));
    const start = log.start.last.index;
    const hasPassed = store.list().some((one) => one.corruption !== undefined && one.index < start);
    // A checkpoint that is being saved now is not on the list, and stays.
    if (going.size > 0 || hasPassed) await store.prune((at) => !going.has(at), start);
  }

  /** Compresses only a few files per pass, so that deletions need not wait long. */
  async #compress(compressor: Compressor): Promise<void> {
    const { settings, snapshotMark } = this.#context.state;
    if (settings === undefined || this.#stopped || this.#suspended) return;

    const { cleaning } = this.#context.budgets;
    const job = { bytes: segmentLimit(settings), dueMs: Number.POSITIVE_INFINITY };
    // Another log is compacting or compressing. The next wake tries again.
    if (!cleaning.tryBegin(job)) return;

    const leaving = { upTo: snapshotMark.index, all: compacts(settings) };
    this.#compression = new AbortController();
    try {
      if (await compressor.run(leaving, this.#compression.signal)) this.#task.wake();
    } finally {
      cleaning.end(job);
      this.#compression = undefined;
    }
  }

  /**
   * Runs the cleaner periodically, because a follower may no longer need the segments that were
   * kept for it, or disk space may be free again.
   */
  tick(): void {
    const { clock, rest } = this.#context;
    if (rest.isResting && clock.nowMs() < this.#passAtRestMs) return;
    this.#passAtRestMs = clock.nowMs() + PASS_AT_REST_EVERY_MS;
    this.wake();
  }

  /** A message that says why the node cannot delete or compact segments. */
  get delay(): string | undefined {
    const { failure } = this.#task;
    if (failure !== undefined) return `cannot delete or compact segments: ${failure.error.message}`;
    const { state } = this.#context;
    const obstacle = state.remote && this.plan().obstacle;
    if (obstacle?.kind === "gap") {
      return `${gapText(obstacle.range)}; ${trimAdvice(this.#context, obstacle.range.nextOffset)}`;
    }
    return this.#compactor.delay;
  }

  get isRunning(): boolean {
    return this.#task.isRunning;
  }

  /** True while the files of segments that were removed from the log may still be on the disk. */
  get isDeleting(): boolean {
    return this.#isDeleting;
  }

  /** Why the cleaner has not compacted or deleted all that the newest snapshot allows. */
  get obstacle(): CleanupReason | undefined {
    // Report nothing while the cleaner runs, because it may succeed where it failed last time.
    if (this.#task.isRunning) return undefined;
    const { compacted } = this.#context;
    const [corrupt] = compacted.corruption;
    const delay = corrupt === undefined ? this.delay : `${corrupt.file} must be repaired first`;
    if (delay !== undefined) return { reason: "delayed", explanation: delay };
    return this.#compactor.obstacle;
  }

  /** Pauses the cleaner before a snapshot replaces the log. Resolves when all writes have ended. */
  async suspend(): Promise<void> {
    this.#suspended = true;
    this.#abort();
    await this.#task.idle();
  }

  /** Resumes the cleaner after the snapshot is installed. */
  resume(): void {
    this.#suspended = false;
    this.wake();
  }

  /** Stops the cleaner, and resolves when all writes have ended. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#abort();
    await this.#task.stop();
  }

  #abort(): void {
    this.#compactor.abort();
    this.#compression?.abort();
  }

  /** Runs a pass for the background task, and traces each new reason for a delay. */
  async #step(): Promise<void> {
    try {
      if (!this.#suspended) await this.#pass();
    } catch (thrown) {
      if (thrown instanceof LogError && thrown.code === "ABORTED") return;
      if (thrown instanceof LogError && thrown.message !== this.#task.failure?.error.message) {
        this.#context.tracer.trace("upkeep.delayed", { reason: thrown.message });
      }
      throw thrown;
    }
  }

  #waitingBytes(): number {
    // Count only the segments that could be deleted now if no compaction were running. Segments
    // that are pinned for a follower do not count.
    const { pinnedFrom = Number.POSITIVE_INFINITY } = this.#pins;
    const waiting = this.plan().going.filter(({ lastIndex }) => lastIndex < pinnedFrom);
    return bytesOf(waiting);
  }
}
