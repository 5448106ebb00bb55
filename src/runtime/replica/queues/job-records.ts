import { createHash } from "node:crypto";
import { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import type { Frame } from "../../../common/frame.ts";
import type { Scheduler } from "../../../common/ports.ts";
import { Scope, within } from "../../../common/scope.ts";
import type { Queue } from "../../../statemachine/queues.ts";
import type { LogRecord } from "../../../wire/messages/log-messages.ts";
import { frameRecords, iterateFrames } from "../../../wire/records/frame-records.ts";
import { recordSize } from "../../../wire/records/record-batch.ts";
import { ReadLoop, type ReadLoopPorts } from "./read-loop.ts";
import type { SourceReader } from "./queues-api.ts";

/** The size of one read of new records, and of one read for an open job. */
const AHEAD_READ_BYTES = 256 << 10;
const OPEN_READ_BYTES = 32 << 10;
/** The memory counted for a record besides its bytes. */
const RECORD_OVERHEAD_BYTES = 256;
/** A longer key is remembered by its beginning and its hash. */
const KEY_BYTES = 100;
/** After this long without a record, the node checks that it has all that are committed. */
const QUIET_MS = 5000;

/** What the leader knows about the records of a queue's jobs. */
export interface KnownRecords {
  /** The oldest offset of the source. */
  readonly logStartOffset: number;
  /** Returns the ascending offsets of all records from the queue's `next` up to `readTo`. */
  ahead(): Iterable<number>;
  readonly readTo: number;
  /**
   * Returns a text that stands for the job's key. It is null if the job waits for no other job, and
   * undefined if its record has not been read.
   */
  keyOf(offset: number): string | null | undefined;
  /** Whether a read has shown that compaction has removed the record of an open job. */
  isCompacted(offset: number): boolean;
  /** Whether compaction or retention has removed it. */
  isGone(offset: number): boolean;
}

/**
 * Reads the records of a queue's jobs from this node's replica of the source. It reads new records
 * ahead, and reads those of open jobs again when they are needed, so that its memory is bounded.
 */
export class JobRecords implements KnownRecords {
  logStartOffset = 0;
  readTo: number;
  readonly #queue: Queue;
  readonly #reader: SourceReader;
  readonly #scheduler: Scheduler;
  readonly #life = new Scope();
  readonly #ahead: KeptRecords;
  readonly #open: KeptRecords;
  readonly #keys = new Map<number, string | null>();
  readonly #compacted = new Set<number>();
  readonly #aheadLoop: ReadLoop;
  readonly #openLoop: ReadLoop;
  /** The offset of the last read that failed. */
  #failedAt: Offset | undefined;

  constructor(queue: Queue, reader: SourceReader, maxBytes: number, ports: ReadLoopPorts) {
    this.#ahead = new KeptRecords(maxBytes);
    this.#open = new KeptRecords(maxBytes);
    this.readTo = queue.next;
    this.#queue = queue;
    this.#reader = reader;
    this.#scheduler = ports.scheduler;
    this.#aheadLoop = new ReadLoop(ports, this.#life.signal);
    this.#openLoop = new ReadLoop(ports, this.#life.signal);
  }

  ahead(): Iterable<number> {
    return this.#ahead.offsets();
  }

  keyOf(offset: number): string | null | undefined {
    return this.#queue.definition.byKey ? this.#keys.get(offset) : null;
  }

  /** Returns the beginning of a job's key, if it is known. */
  keyBytes(offset: number): Uint8Array | undefined {
    const key = this.#keys.get(offset);
    return typeof key === "string" ? Buffer.from(key.slice(0, KEY_BYTES), "latin1") : undefined;
  }

  isCompacted(offset: number): boolean {
    return this.#compacted.has(offset);
  }

  isGone(offset: number): boolean {
    return offset < this.logStartOffset || this.#compacted.has(offset);
  }

  /**
   * Follows the entries that were applied since the last call.
   * @throws LogError if the source is deleted or not open
   */
  follow(): void {
    const { jobs, next } = this.#queue;
    this.logStartOffset = this.#reader().logStartOffset;
    this.readTo = Math.max(this.readTo, next);
    for (const offset of this.#ahead.offsets()) {
      if (offset >= next) break;
      this.#open.add(this.#ahead.take(offset) as LogRecord);
    }
    const isClosed = (offset: number): boolean => offset < next && !jobs.has(offset);
    for (const offset of this.#open.offsets()) if (isClosed(offset)) this.#open.take(offset);
    for (const offset of this.#keys.keys()) if (isClosed(offset)) this.#keys.delete(offset);
    for (const offset of this.#compacted) if (isClosed(offset)) this.#compacted.delete(offset);
  }

  /** Returns the record of an open job and forgets it, or returns undefined if it must be read. */
  take(offset: number): LogRecord | undefined {
    return this.#open.take(offset);
  }

  /**
   * Starts the reads that are needed.
   * @param wanted the open jobs whose records should be sent
   */
  read(wanted: readonly number[]): void {
    this.#open.shrink();
    // Reading whenever there is any room would read the same bytes many times.
    if (this.#aheadLoop.isIdle && !this.#ahead.isHalfFull && this.readTo >= this.logStartOffset)
      this.#aheadLoop.run(this.#readAhead());
    if (!this.#openLoop.isIdle) return;
    const { definition, jobs } = this.#queue;
    const keyless = definition.byKey ? [...jobs.keys()].filter((at) => !this.#keys.has(at)) : [];
    const missing = [...new Set([...wanted, ...keyless])].filter((at) => !this.isGone(at));
    if (missing.length === 0) return;
    missing.sort((one, other) => one - other);
    this.#openLoop.run(this.#readOpen(missing, new Set(wanted)));
  }

  /** Repeats what has failed, even after `close`. Rejects if it fails again. */
  async retry(): Promise<void> {
    using scope = new Scope().limit(this.#scheduler, QUIET_MS);
    const reader = this.#reader();
    await within(scope.signal, reader.offsets("linearizable"));
    if (this.#failedAt !== undefined)
      await within(scope.signal, reader.read(this.#failedAt, OPEN_READ_BYTES, "local"));
  }

  close(): void {
    this.#life.end(new LogError("CLOSED", "the queue has no worker here"));
  }

  async #readAhead(): Promise<void> {
    const from = this.readTo;
    if (!(await this.#waitFor(Offset(from)))) return;
    const { end, frames } = await this.#framesFrom(from, AHEAD_READ_BYTES);
    // The queue has skipped lost jobs meanwhile.
    if (this.readTo !== from) return;
    for (const record of recordsOf(frames, from)) {
      this.#ahead.add(copyOf(record));
      this.#noteKey(record);
      this.readTo = record.offset + 1;
      if (this.#ahead.isFull) return;
    }
    this.readTo = end;
  }

  /** Reads the keys of the `missing` jobs, and keeps the `wanted` records as far as they fit. */
  async #readOpen(missing: readonly number[], wanted: ReadonlySet<number>): Promise<void> {
    const found = new KeptRecords(this.#open.maxBytes);
    let end = 0;
    let byOffset = new Map<number, LogRecord>();
    for (const offset of missing) {
      if (found.isFull) break;
      if (offset >= end) {
        await this.#waitFor(Offset(offset));
        const read = await this.#framesFrom(offset, OPEN_READ_BYTES);
        byOffset = new Map([...recordsOf(read.frames, offset)].map((one) => [one.offset, one]));
        end = read.end;
      }
      const record = byOffset.get(offset);
      if (record === undefined) this.#compacted.add(offset);
      else this.#noteKey(record);
      if (record !== undefined && wanted.has(offset)) found.add(copyOf(record));
    }
    for (const offset of found.offsets()) this.#open.add(found.take(offset) as LogRecord);
  }

  /**
   * Returns the frames with all records from `from` up to `end`, which is higher.
   * @param passedIndex the last entry that earlier reads from this offset have returned
   */
  async #framesFrom(from: number, maxBytes: number, passedIndex = 0): Promise<Page> {
    const { signal } = this.#life;
    const reading = this.#reader().read(Offset(from), maxBytes, "local", { signal });
    const { nextOffset = 0, run } = await reading.catch((thrown: unknown) => {
      if (!signal.aborted) this.#failedAt = Offset(from);
      throw thrown;
    });
    const frames = [...iterateFrames(Buffer.concat(run.chunks))];
    const { baseOffset = 0, recordCount = 0 } = frames.at(-1)?.header ?? {};
    const end = Math.max(nextOffset, baseOffset + recordCount);
    if (end > from) return { frames, end };
    // A read may return only entries without records. The next one continues after them.
    if (run.last.index > passedIndex) return this.#framesFrom(from, maxBytes, run.last.index);
    throw new LogError("UNAVAILABLE", `offset ${from} cannot be read yet`);
  }

  /**
   * Waits a while for the record at `offset`, and returns whether it has come. A replica that has
   * fallen behind looks like a log without new records, so a wait in vain asks the source's leader.
   * @throws LogError if that leader does not confirm that this node has all committed records
   */
  async #waitFor(offset: Offset): Promise<boolean> {
    try {
      using waiting = this.#limited();
      await this.#reader().waitBeyond(offset, { signal: waiting.signal });
      return true;
    } catch (thrown) {
      if (LogError.from(thrown).code !== "TIMEOUT") throw thrown;
    }
    using asking = this.#limited();
    await within(asking.signal, this.#reader().offsets("linearizable"));
    return false;
  }

  #limited(): Scope {
    return new Scope().follow(this.#life.signal).limit(this.#scheduler, QUIET_MS);
  }

  #noteKey({ key, offset }: LogRecord): void {
    if (this.#queue.definition.byKey)
      this.#keys.set(offset, key === undefined ? null : textOf(key));
  }
}

interface Page {
  readonly frames: readonly Frame[];
  readonly end: number;
}

/** Decodes one frame at a time, because the caller may not have room for all records. */
function* recordsOf(frames: readonly Frame[], from: number): Iterable<LogRecord> {
  for (const frame of frames)
    for (const record of frameRecords(frame)) if (record.offset >= from) yield record;
}

/** Records by their offsets, in the order in which they were added. */
class KeptRecords {
  readonly #records = new Map<number, LogRecord>();
  readonly maxBytes: number;
  #bytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  get isFull(): boolean {
    return this.#bytes >= this.maxBytes;
  }

  get isHalfFull(): boolean {
    return this.#bytes >= this.maxBytes / 2;
  }

  offsets(): Iterable<number> {
    return this.#records.keys();
  }

  add(record: LogRecord): void {
    this.take(record.offset);
    this.#records.set(record.offset, record);
    this.#bytes += bytesOf(record);
  }

  take(offset: number): LogRecord | undefined {
    const record = this.#records.get(offset);
    if (record === undefined) return undefined;
    this.#records.delete(offset);
    this.#bytes -= bytesOf(record);
    return record;
  }

  /** Forgets the oldest records until the rest is within the limit. */
  shrink(): void {
    for (const offset of this.#records.keys()) {
      if (!this.isFull) return;
      this.take(offset);
    }
  }
}

export function bytesOf({ headers, key, value }: LogRecord): number {
  return RECORD_OVERHEAD_BYTES + recordSize({ headers, key, value });
}

/** Copies the bytes of a record, because a view would keep the whole read in memory. */
function copyOf(record: LogRecord): LogRecord {
  const { headers, key, value } = record;
  return {
    ...record,
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    headers: headers.map((header) => ({ ...header, value: Buffer.from(header.value) })),
  };
}

function textOf(key: Uint8Array): string {
  const beginning = Buffer.from(key.subarray(0, KEY_BYTES)).toString("latin1");
  if (key.length <= KEY_BYTES) return beginning;
  return beginning + createHash("sha256").update(key).digest("base64");
}
