import type { Queue } from "../../statemachine/queues.ts";
import type { LogRecord } from "../../wire/messages/log-messages.ts";
import {
  copyOf,
  type KeptRecord,
  KeptRecords,
  memoryOf,
  packed,
  stubOf,
  unpacked,
} from "./kept-records.ts";
import type { RecordBudget, RecordHolder } from "./record-budget.ts";

/** A sent record serves a retry for at most this long, because a compaction may drop it. */
const SENT_KEPT_MS = 1000;
/** New and open jobs each get one part of a queue's share, and sent ones get half a part. */
const PARTS = 2.5;

/**
 * The records that one queue has in memory, within its share of the node's budget. Of a new job
 * that does not fit, it keeps a *stub*. That is enough to deal the job, whose record is then read
 * again. So a queue never waits for memory that another one holds.
 */
export class JobCache implements RecordHolder {
  /** The offset up to which {@link ahead} has all new jobs. */
  readTo: number;
  readonly #queue: Queue;
  readonly #budget: RecordBudget;
  readonly #ahead = new KeptRecords();
  readonly #open = new KeptRecords();
  /** The records that were just read for a worker. They stay until the queue could send them. */
  readonly #due = new KeptRecords();
  /** The records that were sent since `#sentSinceMs`. They spare a quick retry its read. */
  readonly #sent = new KeptRecords();
  #sentSinceMs = Number.NEGATIVE_INFINITY;

  constructor(queue: Queue, budget: RecordBudget) {
    this.readTo = queue.next;
    this.#queue = queue;
    this.#budget = budget;
  }

  get bytes(): number {
    return this.#ahead.bytes + this.#open.bytes + this.#due.bytes + this.#sent.bytes;
  }

  /** Many small refills would read the same batch again and again, so half must be used first. */
  get wantsAhead(): boolean {
    return this.#ahead.wholeBytes < this.#partBytes / 2;
  }

  get hasEnoughDue(): boolean {
    return this.#due.bytes >= this.#partBytes;
  }

  ahead(): Iterator<LogRecord, undefined> {
    return this.#ahead.records();
  }

  /** Adds the next new jobs. Returns false if it has become full. */
  keepAhead(records: Iterable<LogRecord>): boolean {
    for (const record of records) {
      const whole = packed(record);
      this.#addAhead(copyOf(this.#fits(whole) ? whole : this.#stubOf(whole)));
      if (this.#isAheadFull) return false;
    }
    return true;
  }

  /** Catches up with the queue's applied state, in which some new jobs have been opened. */
  follow(): void {
    const { jobs, next } = this.#queue;
    this.readTo = Math.max(this.readTo, next);

    for (const offset of this.#ahead.offsets()) {
      if (offset >= next) break;
      const record = this.#ahead.take(offset) as KeptRecord;
      if (record.omittedBytes !== undefined) continue;

      // Keep the records of running jobs. While the cache is less than half full, also keep those
      // of jobs without a delay.
      const hasRoom = this.#open.bytes < this.#partBytes / 2;
      if (jobs.held.has(offset) || (hasRoom && jobs.get(offset)?.delayMs === 0)) {
        this.#open.add(record);
      }
    }
  }

  /** Keeps a record for which a worker waits, whatever its size. */
  keepDue(record: LogRecord): void {
    this.#due.add(copyOf(record));
  }

  /** Keeps the record of a job that may soon be due, if there is room. */
  keepWaiting(record: LogRecord): void {
    if (this.#due.bytes >= this.#partBytes / 2 || this.#open.has(record.offset)) return;
    const whole = packed(record);
    if (this.#fits(whole)) this.keepDue(whole);
  }

  /** Returns the record of a job in order to send it. Undefined if it is not cached. */
  take(offset: number, nowMs: number): LogRecord | undefined {
    if (nowMs - this.#sentSinceMs >= SENT_KEPT_MS) {
      this.#sent.shrink(0);
      this.#sentSinceMs = nowMs;
    }

    const record = this.#due.take(offset) ?? this.#open.take(offset) ?? this.#sent.take(offset);
    if (record === undefined) return undefined;
    if (this.#queue.totals.failedAttempts > 0) this.#sent.add(record);
    return unpacked(record);
  }

  /** Notes that the queue has sent what it could of the due records, so the rest may be dropped. */
  releaseDue(): void {
    for (const record of this.#due.takeAll()) this.#open.add(record);
  }

  /** Drops the oldest records of open and sent jobs that exceed their parts. */
  trim(): void {
    this.#open.shrink(this.#partBytes);
    this.#sent.shrink(this.#partBytes / 2);
  }

  shrink(): void {
    this.trim();

    // The new jobs that are dropped here are read again when their turn comes.
    for (const record of this.#ahead.takeAll()) {
      if (this.#isAheadFull) {
        this.readTo = record.offset;
        break;
      }
      this.#ahead.add(this.#fits(record) ? record : this.#stubOf(record));
    }
  }

  get #partBytes(): number {
    return Math.min(this.#budget.maxPartBytes, this.#budget.shareOf(this) / PARTS);
  }

  get #isAheadFull(): boolean {
    return this.#ahead.bytes >= this.#partBytes;
  }

  #addAhead(record: KeptRecord): void {
    this.#ahead.add(record);
    this.readTo = record.offset + 1;
  }

  #fits(record: KeptRecord): boolean {
    return this.bytes + memoryOf(record) <= this.#budget.shareOf(this);
  }

  #stubOf(record: KeptRecord): KeptRecord {
    return stubOf(record, this.#queue.definition.byKey);
  }
}
