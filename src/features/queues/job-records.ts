import { Offset } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { ENCRYPTED_FLAG, type Frame, type FrameBlock } from "../../common/frame.ts";
import type { Scheduler } from "../../common/platform.ts";
import { Scope, within } from "../../common/scope.ts";
import type { ReadApi } from "../../replica/reads/read-api.ts";
import { bytesOfRun } from "../../replica/reads/record-source.ts";
import { type Queue, stateOf } from "../../statemachine/queues.ts";
import type { LogRecord } from "../../wire/messages/log-messages.ts";
import { iterateFrames, recordsFrom, selectOffset } from "../../wire/records/frame-records.ts";
import { JobCache } from "./job-cache.ts";
import type { JobKeys } from "./job-keys.ts";
import type { JobSchedule } from "./job-schedule.ts";
import type { SourceReader } from "./queues-api.ts";
import { ReadLoop, type ReadLoopDependencies } from "./read-loop.ts";
import type { RecordBudget } from "./record-budget.ts";

/**
 * The sizes in bytes of two kinds of reads: one prefetches the records of new jobs, and the other
 * reads the record of an unfinished job again, for example for a retry.
 */
const AHEAD_READ_BYTES = 256 << 10;
const OPEN_READ_BYTES = 32 << 10;
/**
 * To read one job's record, the node normally decodes and caches the record's whole batch. If the
 * batch has more than `SMALL_BATCH_RECORDS` records, it does so only when the previous read was at
 * a nearby offset. Nearby means within `NEAR_SHARE` times the batch's record count.
 */
const SMALL_BATCH_RECORDS = 64;
const NEAR_SHARE = 1 / 8;
/** The keys of at most this many jobs are read from the log at a time. */
const KEYS_AT_ONCE = 256;
/**
 * If no new job arrives for this long, the node checks whether the log with the jobs is really
 * idle, or whether its own replica of that log is lagging.
 */
const QUIET_MS = 5000;
/**
 * While reading new jobs keeps failing, this shorter time replaces `QUIET_MS`. The node then
 * repeats its check for a lagging replica sooner, because workers may be waiting for jobs.
 */
const ASK_AGAIN_MS = 100;

/** What the leader knows about the records of a queue's jobs. */
export interface KnownRecords {
  /** The offset of the oldest record in the source log, from which the queue reads its jobs. */
  readonly logStartOffset: number;
  /**
   * Returns the records that were read ahead: from the queue's `next` offset up to `readTo`. They
   * may lack all that is not needed to open them.
   */
  ahead(): Iterator<LogRecord, undefined>;
  readonly readTo: number;
  /** The offsets of the unfinished jobs whose records turned out to be removed by compaction. */
  readonly compacted: ReadonlySet<number>;
  /** Whether compaction or retention has removed the record of a job. */
  isGone(offset: number): boolean;
}

/**
 * Reads the records of a queue's jobs from this node's replica of the source. It reads new records
 * ahead, and reads those of open jobs again when they are needed, so that its memory is bounded.
 */
export class JobRecords implements KnownRecords {
  logStartOffset = 0;
  readonly compacted = new Set<number>();
  readonly #queue: Queue;
  readonly #reader: SourceReader;
  readonly #scheduler: Scheduler;
  readonly #life = new Scope();
  readonly #budget: RecordBudget;
  readonly #cache: JobCache;
  readonly #aheadLoop: ReadLoop;
  readonly #openLoop: ReadLoop;
  /** The offset of the last read that failed. */
  #failedAt: Offset | undefined;
  /** The offset of the job whose record was most recently read again, for example for a retry. */
  #lastReadAt = Number.NEGATIVE_INFINITY;
  /** The offset of the open job whose record is being read, or could not be read. */
  #stuckAt = Number.NEGATIVE_INFINITY;
  /** The turn of a read that has filled the cache. It lasts until the records could be sent. */
  #turn: Disposable | undefined;

  constructor(
    queue: Queue,
    reader: SourceReader,
    budget: RecordBudget,
    deps: ReadLoopDependencies,
  ) {
    this.#budget = budget;
    this.#cache = new JobCache(queue, budget);
    this.#queue = queue;
    this.#reader = reader;
    this.#scheduler = deps.scheduler;
    this.#aheadLoop = new ReadLoop(deps, this.#life.signal);
    this.#openLoop = new ReadLoop(deps, this.#life.signal);
  }

  get readTo(): number {
    return this.#cache.readTo;
  }

  ahead(): Iterator<LogRecord, undefined> {
    return this.#cache.ahead();
  }

  isGone(offset: number): boolean {
    return offset < this.logStartOffset || this.compacted.has(offset);
  }

  /**
   * Catches up with the queue's applied state: the records of newly opened jobs leave the
   * read-ahead buffer.
   * @throws LogError if the log with the jobs is deleted or not open
   */
  follow(): void {
    const { jobs } = this.#queue;
    this.#cache.follow();
    for (const offset of this.compacted) if (!jobs.has(offset)) this.compacted.delete(offset);

    // This comes last, because it may throw. A record left in the buffer would become a job again.
    this.logStartOffset = this.#reader().logStartOffset;
  }

  /**
   * Caches the records of entries that the leader has just appended, which saves reading them back.
   * Returns false unless the entries begin with the queue's next job, are small and are
   * unencrypted.
   */
  offer(block: FrameBlock): boolean {
    const isAwaited =
      this.readTo === this.#queue.next && this.readTo === block.header(0).baseOffset;
    if (!isAwaited || block.bytes.length > OPEN_READ_BYTES) return false;
    if (block.starts.some((_, at) => (block.header(at).flags & ENCRYPTED_FLAG) !== 0)) return false;
    this.#keepAhead([...iterateFrames(block.bytes)]);
    return this.readTo > this.#queue.next;
  }

  /** Returns the record of a job in order to send it. Undefined if it is not cached. */
  take(offset: number, nowMs: number): LogRecord | undefined {
    return this.#cache.take(offset, nowMs);
  }

  /**
   * Starts reading ahead, and reading the records and keys of open jobs, where that is needed.
   * @param wanted the offsets of the jobs whose records must be sent to workers
   */
  read(wanted: readonly number[], schedule: JobSchedule): void {
    const cache = this.#cache;
    if (this.#openLoop.isIdle) {
      cache.releaseDue();
      this.#turn?.[Symbol.dispose]();
    }
    cache.trim();
    this.#report();

    if (this.#aheadLoop.isIdle && cache.wantsAhead && this.readTo >= this.logStartOffset) {
      this.#aheadLoop.run(this.#readAhead());
    }

    if (!this.#openLoop.isIdle) return;
    const needed = [...new Set([...wanted, ...schedule.unknownKeys(KEYS_AT_ONCE)])];
    const offsets = needed.length > 0 ? needed : schedule.keys.takeKeysToRead(KEYS_AT_ONCE);
    const missing = offsets.filter((offset) => !this.isGone(offset));
    if (missing.length === 0) return;

    // The jobs after an unreadable one come first, so that it cannot hold them back.
    const turnOf = (offset: number): number => Number(offset <= this.#stuckAt);
    missing.sort((one, other) => turnOf(one) - turnOf(other) || one - other);
    this.#openLoop.run(this.#readOpen(new Set(missing), new Set(wanted), schedule.keys));
  }

  /** Repeats the failed read, even after `close`. Rejects if it fails again. */
  async retry(): Promise<void> {
    using scope = new Scope().limit(this.#scheduler, QUIET_MS);
    const reader = this.#reader();
    await within(scope.signal, reader.offsets("linearizable"));
    if (this.#failedAt !== undefined) {
      await within(scope.signal, reader.read(this.#failedAt, OPEN_READ_BYTES, "local"));
    }
  }

  close(): void {
    this.#life.end(new LogError("CLOSED", "the queue has no worker here"));
    this.#turn?.[Symbol.dispose]();
    this.#budget.leave(this.#cache);
  }

  #report(): void {
    // A read may end after `close`.
    if (!this.#life.signal.aborted) this.#budget.report(this.#cache);
  }

  async #readAhead(): Promise<void> {
    const from = this.readTo;
    // `readTo` may change during the wait, because `offer` caches newly appended records, or
    // because the queue skips jobs whose records were deleted.
    if (!(await this.#waitFor(Offset(from))) || this.readTo !== from) return;

    using _ = await this.#budget.takeTurn(this.#life.signal);
    const { end, frames } = await this.#framesFrom(from, AHEAD_READ_BYTES);
    if (this.readTo === from) this.#keepAhead(frames, end);
  }

  /**
   * Adds the records from `readTo` on to the read-ahead buffer, until it is full.
   * @param end the offset up to which the frames cover the log, if that may be beyond their records
   */
  #keepAhead(frames: readonly Frame[], end?: number): void {
    const cache = this.#cache;
    const hasAll = cache.keepAhead(recordsOf(frames, cache.readTo));
    if (hasAll && end !== undefined) cache.readTo = end;
    this.#report();
  }

  /**
   * Reads the records of the jobs at the `missing` offsets, in that order, and passes their keys to
   * `keys`. Caches those records whose offsets are in `wanted`.
   */
  async #readOpen(missing: Set<number>, wanted: ReadonlySet<number>, keys: JobKeys): Promise<void> {
    for (const offset of missing) {
      this.#stuckAt = offset;
      await this.#waitFor(Offset(offset));

      this.#turn = await this.#budget.takeTurn(this.#life.signal);
      try {
        await this.#readOpenPage(offset, missing, wanted, keys);
        if (this.#cache.hasEnoughDue) break;
      } finally {
        if (!this.#cache.hasEnoughDue) this.#turn[Symbol.dispose]();
      }
    }

    this.#stuckAt = Number.NEGATIVE_INFINITY;
  }

  /** Makes one read for `#readOpen`, and removes the offsets that it covers from `missing`. */
  async #readOpenPage(
    from: number,
    missing: Set<number>,
    wanted: ReadonlySet<number>,
    keys: JobKeys,
  ): Promise<void> {
    const [cache, { jobs }] = [this.#cache, this.#queue];
    const { end, frames } = this.#usefulPart(await this.#framesFrom(from, OPEN_READ_BYTES), from);

    for (const record of recordsOf(frames, from)) {
      const { offset } = record;
      const job = jobs.get(offset);
      const isMissing = missing.delete(offset);
      if (isMissing && job !== undefined) keys.note(record);

      if (isMissing && wanted.has(offset)) {
        if (offset === from || !cache.hasEnoughDue) cache.keepDue(record);
      } else if (wanted.has(from) && job !== undefined && stateOf(job) === "waiting") {
        // Neighbouring jobs often become ready to run at the same time.
        cache.keepWaiting(record);
      }
    }

    for (const offset of missing) {
      if (offset < from || offset >= end) break;
      missing.delete(offset);
      this.compacted.add(offset);
    }
    this.#report();
  }

  /**
   * Cuts a large batch down to the record at `offset`, unless the previous read was nearby. Delayed
   * jobs become due in random order, and each would otherwise decode its whole batch.
   */
  #usefulPart(page: Page, offset: number): Page {
    const distance = Math.abs(offset - this.#lastReadAt);
    this.#lastReadAt = offset;
    for (const { bytes, header } of page.frames) {
      const { recordCount } = header;
      if (recordCount <= SMALL_BATCH_RECORDS || distance <= NEAR_SHARE * recordCount) continue;
      const single = selectOffset(bytes, Offset(offset));
      if (single !== undefined) return { frames: [single], end: offset + 1 };
    }
    return page;
  }

  async #framesFrom(from: number, maxBytes: number): Promise<Page> {
    const { signal } = this.#life;
    return await readPage(this.#reader(), from, maxBytes, signal).catch((thrown: unknown) => {
      if (!signal.aborted) this.#failedAt = Offset(from);
      throw thrown;
    });
  }

  /**
   * Waits a limited time for the record at `offset`, and returns whether it has arrived. A lagging
   * replica looks like an idle log, so a timeout is followed by a linearizable read of the offsets.
   * @throws LogError if this node cannot confirm that it has all committed records
   */
  async #waitFor(offset: Offset): Promise<boolean> {
    try {
      using waiting = this.#limited(this.#aheadLoop.isFailing ? ASK_AGAIN_MS : QUIET_MS);
      await this.#reader().waitBeyond(offset, { signal: waiting.signal });
      return true;
    } catch (thrown) {
      if (LogError.from(thrown).code !== "TIMEOUT") throw thrown;
    }
    using asking = this.#limited(QUIET_MS);
    await within(asking.signal, this.#reader().offsets("linearizable"));
    return false;
  }

  #limited(ms: number): Scope {
    return new Scope().follow(this.#life.signal).limit(this.#scheduler, ms);
  }
}

interface Page {
  readonly frames: readonly Frame[];
  readonly end: number;
}

/** Decodes one record at a time, because the caller may not have room for all of them. */
export function* recordsOf(frames: readonly Frame[], from: number): Iterable<LogRecord> {
  for (const frame of frames) yield* recordsFrom(frame, from);
}

/**
 * Reads the frames that contain all records from offset `from` up to the returned `end`, which is
 * always greater than `from`.
 */
export async function readPage(
  reader: ReadApi,
  from: number,
  maxBytes: number,
  signal: AbortSignal,
): Promise<Page> {
  for (let passedIndex = 0; ;) {
    const { nextOffset = 0, run } = await reader.read(Offset(from), maxBytes, "local", { signal });
    const frames = [...iterateFrames(bytesOfRun(run))];
    const { baseOffset = 0, recordCount = 0 } = frames.at(-1)?.header ?? {};
    const end = Math.max(nextOffset, baseOffset + recordCount);
    if (end > from) return { frames, end };

    // A read may return only entries without records. The next read continues after those entries.
    if (run.last.index <= passedIndex) {
      throw new LogError("UNAVAILABLE", `offset ${from} cannot be read yet`);
    }
    passedIndex = run.last.index;
  }
}
