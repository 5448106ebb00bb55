import { copyError, LogError } from "../../common/errors.ts";
import type { Cancel } from "../../common/platform.ts";
import {
  partitionForSequence,
  progressAtOpening,
  progressOver,
  type TopicProgress,
} from "../../common/producer-routing.ts";
import { sleep } from "../../common/scope.ts";
import { callCluster, type CallOptions, type ClientContext } from "../connection/calls.ts";
import { isOutage } from "../connection/retries.ts";
import type { PendingAppend } from "./append-buffer.ts";
import type { PartitionWriter, PartitionWriters } from "./partition-writers.ts";

/** How soon after an append the progress is stored. A name without `inOrder` depends on it. */
const STORE_AFTER_MS = 1000;
/** `close` waits this long to store the progress. A later program can do without it. */
const LAST_STORE_TIMEOUT_MS = 3000;

/**
 * The sequences of a named producer on a topic with several partitions. It opens the name in all of
 * them, says where each sequence belongs, and stores up to which sequence everything is written.
 */
export class TopicSequences {
  readonly #context: ClientContext;
  readonly #name: string;
  readonly #writers: PartitionWriters;
  readonly #lowestFailed: () => number;
  /** What partition 0 has confirmed. Undefined until the name is open in all partitions. */
  #progress: TopicProgress | undefined;
  /** The sequence for the next append that the program has not numbered. */
  #nextSequence = 0;
  /** Lower sequences are repeats in every partition, also where the program has left them out. */
  #repeatsBelow = 0;
  /** The sequence after the last one that a partition had, and that was therefore not sent. */
  #skippedEnd = 0;
  #cancelTimer: Cancel | undefined;

  /** @param lowestFailed returns the lowest sequence that the program still has to repeat */
  constructor(name: string, writers: PartitionWriters, lowestFailed: () => number) {
    this.#context = writers.first.context;
    this.#name = name;
    this.#writers = writers;
    this.#lowestFailed = lowestFailed;
  }

  /** Whether the name is open in several partitions. */
  get isOpen(): boolean {
    return this.#progress !== undefined;
  }

  /** The sequence after the highest one that any partition had when the name was opened. */
  get openedEnd(): number {
    return Math.max(...this.#writers.all.map(endAtOpening));
  }

  /** @throws LogError SEQUENCE_CONFLICT if records may be missing below {@link openedEnd} */
  requireNoGaps(): void {
    const { storedBelow } = this.#progressAtOpening;
    if (storedBelow < this.openedEnd) throw hasGaps(this.#name, storedBelow, this.openedEnd);
  }

  get #progressAtOpening(): TopicProgress {
    const { all, first } = this.#writers;
    return progressAtOpening(first.session.firstOpening?.progress, all.map(endAtOpening));
  }

  /**
   * Opens the name in all known partitions, and resolves with their number. Nothing may be sent
   * meanwhile. Partition 0 is opened first and checked last, which fails if another program has
   * opened the name in between.
   */
  async open(): Promise<number> {
    const { binding } = this.#context;
    const { first } = this.#writers;
    await first.session.begin();
    // A producer that has lost its name must not take it in the new partitions.
    await this.#storeDespiteOutages(null);

    const all = Array.from({ length: binding.partitions }, (_, at) => this.#writers.at(at));
    await Promise.all(all.map(({ session }) => session.begin()));
    if (first.session.firstOpening?.progress?.inOrder === true) this.#repeatsBelow = this.openedEnd;

    const ends = all.map(({ buffer }) => buffer.takenEnd);
    // A numbered share cannot be routed again, so its sequences keep the old partitions.
    for (const { isNumberedShare, position, recordCount, sequence } of this.#writers.unsettled()) {
      if (isNumberedShare !== true) continue;
      ends[position] = Math.max(ends[position] ?? 0, (sequence as number) + recordCount);
    }
    const before = this.#progress ?? this.#progressAtOpening;
    const progress = progressOver(binding.topic, this.#name, before, ends);
    await this.#storeDespiteOutages(progress);

    this.#progress = progress;
    this.#nextSequence = Math.max(this.#nextSequence, progress.storedBelow, ...ends);
    this.written();
    return all.length;
  }

  /** Gives an append the next sequence, unless it has one. */
  number(append: PendingAppend): void {
    if (append.sequence !== undefined) return;
    append.sequence = this.#nextSequence;
    this.#nextSequence += append.recordCount;
  }

  partitionOf(sequence: number, key: string | Uint8Array | null | undefined): number {
    return partitionForSequence(this.#name, this.#progress as TopicProgress, sequence, key);
  }

  /** Whether an earlier program has stored the record at this position of the append. */
  has(partition: number, { sequence = 0 }: PendingAppend, at: number): boolean {
    return sequence + at < Math.max(this.#repeatsBelow, endAtOpening(this.#writers.at(partition)));
  }

  /** Records that a batch was divided, which leaves out the records that are stored. */
  divided({ recordCount, sequence = 0 }: PendingAppend): void {
    this.#skippedEnd = Math.max(this.#skippedEnd, sequence + recordCount);
    this.written();
  }

  /** Stores the progress soon. */
  written(): void {
    if (this.#progress === undefined) return;
    this.#cancelTimer ??= this.#context.background.after(STORE_AFTER_MS, () => {
      this.#cancelTimer = undefined;
      void this.#advance({});
    });
  }

  async close(): Promise<void> {
    this.#cancelTimer?.();
    await this.#advance({ timeoutMs: LAST_STORE_TIMEOUT_MS });
  }

  /** Never rejects, because a number that is too low only makes a later program repeat more. */
  async #advance(options: CallOptions): Promise<void> {
    const before = this.#progress;
    if (before === undefined) return;

    const writtenEnds = this.#writers.all.map(({ buffer }) => buffer.writtenEnd);
    let storedBelow = Math.min(Math.max(this.#skippedEnd, ...writtenEnds), this.#lowestFailed());
    for (const { sequence = 0, sequenceOfWhole = sequence } of this.#writers.unsettled()) {
      storedBelow = Math.min(storedBelow, sequenceOfWhole);
    }
    if (storedBelow <= before.storedBelow) return;

    try {
      await this.#store({ steps: before.steps, storedBelow }, options);
      this.#progress = { ...(this.#progress as TopicProgress), storedBelow };
    } catch {
      // The next append reports a lasting fault.
    }
  }

  /**
   * Goes on for as long as an append waits, which may have no time limit.
   * @param progress null only checks that the producer still has its name
   */
  async #storeDespiteOutages(progress: TopicProgress | null): Promise<void> {
    const { policy, scheduler } = this.#context;
    for (;;) {
      try {
        return await this.#store(progress, {});
      } catch (thrown) {
        const error = copyError(LogError.from(thrown), { outcome: "failed" });
        const isAwaited = this.#writers.all.some(({ buffer }) => buffer.bytes > 0);
        if (!policy.enabled || !isOutage(error) || !isAwaited) throw error;
        await sleep(scheduler, policy.maxMs, this.#writers.first.session.closing);
      }
    }
  }

  async #store(progress: TopicProgress | null, options: CallOptions): Promise<void> {
    const { session } = this.#writers.first;
    const isGapless = progress !== null && progress.storedBelow >= this.openedEnd;
    const inOrder = isGapless && this.#writers.keepsOrder;
    const request = {
      name: this.#name,
      holder: session.holder,
      progress: progress && { ...progress, inOrder },
    };
    const limits = { ...options, signal: session.closing };
    const { isFenced } = await callCluster(
      this.#context,
      "change",
      "StoreProgress",
      request,
      limits,
    );
    if (isFenced) throw session.lostName();
  }
}

function endAtOpening({ session }: PartitionWriter): number {
  return session.firstOpening?.nextSequence ?? 0;
}

function hasGaps(name: string, storedBelow: number, end: number): LogError {
  const message =
    `"${name}" has no last sequence: its last run has not ended, ` +
    `and of the records ${storedBelow} to ${end - 1}, some may be missing`;
  return new LogError("SEQUENCE_CONFLICT", message, {
    hint:
      "repeat that import; or append the same records once more, with their numbers " +
      `from ${storedBelow} on and without reading lastSequence; for other records, take a new name`,
  });
}
