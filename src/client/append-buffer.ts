import { LogError } from "../common/errors.ts";
import { MAX_BATCH_BYTES, MAX_BATCH_RECORDS } from "../common/limits.ts";
import { type Deferred, deferred } from "../common/promises.ts";
import type { AppendSpan } from "../wire/tracing.ts";
import type { AppendExpectation } from "./conditions.ts";
import type { Names } from "./mistakes.ts";
import type { Codec } from "./record.ts";

/** On disk, synced, on a majority. */
export interface AppendAck {
  readonly offset: number;
  readonly term: number;
  /** Raft index of the entry that holds the record. */
  readonly index: number;
  /**
   * True when the named producer had appended it before; the other fields are those of the first
   * copy. If that is older than the latest five appends, the log does not know its place any more:
   * `offset` is -1, and `term` and `index` are 0.
   */
  readonly duplicate: boolean;
}

export interface ProducerOptions<V = string | Uint8Array> {
  /**
   * The log remembers what was appended under this name, so that a program that crashed can
   * continue. One producer at a time has the name: the newest one.
   */
  readonly name?: string | undefined;
  /**
   * After an append has failed, all later ones fail too, so what is written has no gap. Default
   * false.
   */
  readonly stopOnFailure?: boolean | undefined;
  /** Default: values are strings, stored as UTF-8, or bytes. */
  readonly codec?: Codec<V> | undefined;
  /**
   * How long an append waits for others to share its batch. Default 0: appends share a batch when
   * they are made in the same tick, or while `maxInFlight` batches are under way; none waits.
   */
  readonly lingerMs?: number | undefined;
  /** Largest batch made by coalescing, in encoded bytes. Default 256 KiB. */
  readonly batchBytes?: number | undefined;
  /** Most records in a coalesced batch. Default 4096; 1: every append is its own entry. */
  readonly batchRecords?: number | undefined;
  /**
   * Bytes of batches that share one gRPC message; a larger batch travels alone. Default 1 MiB;
   * 1: every batch travels alone.
   */
  readonly maxMessageBytes?: number | undefined;
  /** Batches sent and not yet acknowledged. Default 64. */
  readonly maxInFlight?: number | undefined;
  /** An append that would take the buffer past this is refused. Default 32 MiB. */
  readonly maxBufferedBytes?: number | undefined;
}

export const PRODUCER_OPTIONS: Names<ProducerOptions> = {
  name: true,
  stopOnFailure: "boolean",
  codec: "opaque",
  lingerMs: true,
  batchBytes: true,
  batchRecords: true,
  maxMessageBytes: true,
  maxInFlight: true,
  maxBufferedBytes: true,
};

type LimitOptions = Omit<ProducerOptions, "codec" | "name" | "stopOnFailure">;

/** The options with their defaults. */
export type ProducerLimits = {
  readonly [Name in keyof LimitOptions]-?: number;
};

/** One `append` or `appendBatch` until its promise is settled. */
export interface PendingAppend {
  /** Encoded records. */
  readonly payload: Uint8Array;
  readonly recordCount: number;
  /** What it counts for in `bufferedBytes`. */
  readonly bytes: number;
  /** Time of the monotonic clock. */
  readonly deadlineMs: number;
  /** The caller gave no time of its own: the deadline moves while a slow link carries appends. */
  readonly isPatient?: boolean;
  /** Sequence of its first record, if the program numbers them. */
  readonly sequence: number | undefined;
  /** An append with a condition is a batch of its own. */
  readonly expect: AppendExpectation | undefined;
  /** Its caller gets an array of acknowledgements. */
  readonly isBatch: boolean;
  /** Those of the caller's promise. */
  readonly resolve: (acks: AppendAck | AppendAck[]) => void;
  readonly reject: (error: LogError) => void;
  /** Absent unless it is traced. */
  readonly span: AppendSpan | undefined;
  /** Number of the append among all of its producer. */
  serial: number;
  /**
   * `unsent`: its batch has a sequence, but is certainly not in the log. `sent`: its batch may be
   * in the log. `settled`: its caller knows the outcome.
   */
  state: "queued" | "unsent" | "sent" | "settled";
  /** Called once when it is settled. */
  onSettled: (() => void) | undefined;
}

/**
 * Learns the outcome of each append, once. Functions of each append's own would double what the
 * garbage collector copies while it waits.
 */
export interface AppendOutcomes {
  /** @param first of the first record; its offset is -1 if the log does not know where it is */
  readonly written: (append: PendingAppend, first: AppendAck) => void;
  readonly failed: (append: PendingAppend, error: LogError) => void;
}

/** Appends that share one entry of the log. */
export interface SentBatch {
  /** Sequence of the first record; counts records. */
  readonly sequence: number;
  readonly recordCount: number;
  readonly payload: Uint8Array;
  readonly appends: readonly PendingAppend[];
  readonly expect: AppendExpectation | undefined;
  /** Of the first append that is traced: the nodes continue its trace. */
  readonly span: AppendSpan | undefined;
  /** False once it is certain that it was not written. */
  maybeWritten: boolean;
  /** It was sent again although nobody knows whether the first copy is in the log. */
  unproven?: boolean;
}

/** Notes whether the batch may be in the log; a caller that gives up now learns it. */
export function markWritten(batch: SentBatch, maybe: boolean): void {
  if (!maybe && batch.unproven === true) return;
  batch.maybeWritten = maybe;
  for (const append of batch.appends)
    if (append.state !== "settled") append.state = maybe ? "sent" : "unsent";
}

interface Waiter extends Deferred<void> {
  readonly condition: () => boolean;
}

/**
 * Appends from the call to the acknowledgement: first queued, then sent in batches, in order of
 * sequence. Every append is settled exactly once.
 */
export class AppendBuffer {
  readonly #limits: ProducerLimits;
  readonly #outcomes: AppendOutcomes;
  #queue: PendingAppend[] = [];
  /** Position of the first queued append: shifting the array would cost by its length. */
  #head = 0;
  readonly #sent = new Map<number, SentBatch>();
  readonly #waiters = new Set<Waiter>();
  #nextSequence = 0;
  /** Lower sequences were in the log when this producer began: they are repetitions. */
  #firstNew = 0;
  /** Lower sequences may be in the log: they were sent, and their outcome is unknown. */
  #unknownEnd = 0;
  /** Sequence of the last batch that the leader may refuse while it accepts the next one. */
  #conditional: number | undefined;
  #nextSerial = 0;
  #bytes = 0;
  #queuedBytes = 0;
  #queuedRecords = 0;
  #acknowledgedEnd = 0;

  constructor(limits: ProducerLimits, outcomes: AppendOutcomes) {
    this.#limits = limits;
    this.#outcomes = outcomes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get sentBatches(): number {
    return this.#sent.size;
  }

  get queued(): number {
    return this.#queue.length - this.#head;
  }

  get empty(): boolean {
    return this.queued === 0 && this.#sent.size === 0;
  }

  /** Offset after the last record known to be acknowledged. */
  get acknowledgedEnd(): number {
    return this.#acknowledgedEnd;
  }

  /** Whether a full batch is queued: lingering gains nothing. */
  get batchReady(): boolean {
    const { batchBytes, batchRecords } = this.#limits;
    return this.#queuedBytes >= batchBytes || this.#queuedRecords >= batchRecords;
  }

  /** Whether a batch with a condition has no answer: nothing may follow it before. */
  get awaitsCondition(): boolean {
    return this.#conditional !== undefined && this.#sent.has(this.#conditional);
  }

  /** The log has the records of this producer up to here. Called before anything is sent. */
  continueAt(sequence: number): void {
    this.#firstNew = sequence;
    this.#nextSequence = sequence;
  }

  /** Numbered records below `end` may be in the log, although their appends have failed. */
  mayBeWritten(end: number): void {
    this.#unknownEnd = Math.max(this.#unknownEnd, end);
  }

  /** Batches without an answer, in order of sequence. */
  sent(): IterableIterator<SentBatch> {
    return this.#sent.values();
  }

  batch(sequence: number): SentBatch | undefined {
    return this.#sent.get(sequence);
  }

  push(append: PendingAppend): void {
    append.serial = this.#nextSerial++;
    this.#queue.push(append);
    this.#bytes += append.bytes;
    this.#queuedBytes += append.payload.length;
    this.#queuedRecords += append.recordCount;
  }

  /**
   * Takes the next batch out of the queue; it counts as sent. Undefined when nothing is queued. Its
   * appends have consecutive sequences. A repetition is alone: the first copies may be anywhere.
   */
  take(): SentBatch | undefined {
    const { batchBytes, batchRecords } = this.#limits;
    let start = this.#head;
    let first: PendingAppend | undefined;
    let bytes = 0;
    let recordCount = 0;
    let sequence = this.#nextSequence;
    let span: AppendSpan | undefined;
    const firstNew = Math.max(this.#firstNew, this.#unknownEnd);
    for (; this.#head < this.#queue.length; this.#head++) {
      const append = this.#queue[this.#head] as PendingAppend;
      if (append.state === "settled") continue;
      if (first === undefined) {
        start = this.#head;
        sequence = append.sequence ?? sequence;
        // The answer to a shorter first copy would be taken for the answer to this repetition.
        if ((this.#sent.get(sequence)?.recordCount ?? Infinity) < append.recordCount) break;
      } else {
        const full =
          bytes + append.payload.length > batchBytes ||
          recordCount + append.recordCount > batchRecords;
        const next = sequence + recordCount;
        const isNext = sequence >= firstNew && (append.sequence ?? next) === next;
        if (full || !isNext || first.expect !== undefined || append.expect !== undefined) break;
      }
      append.state = "sent";
      bytes += append.payload.length;
      recordCount += append.recordCount;
      first ??= append;
      if (span === undefined) span = append.span;
      else append.span?.sharesBatchOf(span);
    }
    this.#queuedBytes -= bytes;
    this.#queuedRecords -= recordCount;
    const appends = withoutSettled(this.#queue.slice(start, this.#head));
    this.#shrinkQueue();
    if (first === undefined) return undefined;
    this.#nextSequence = sequence + recordCount;
    const { expect } = first;
    // The log refuses a batch of which it has a part.
    const mayOverlap =
      recordCount > 1 && sequence < firstNew && this.#nextSequence > this.#firstNew;
    if (expect !== undefined || mayOverlap) this.#conditional = sequence;
    // Its callers gave up, and the program repeats it.
    const repeated = this.#sent.get(sequence);
    if (repeated !== undefined) this.reject(repeated, new LogError("ABORTED", "it is repeated"));
    const payload = joined(appends);
    const batch = { sequence, recordCount, payload, appends, expect, span, maybeWritten: true };
    this.#sent.set(sequence, batch);
    return batch;
  }

  /**
   * The batch that begins with `sequence` is written. Does nothing when it is not known.
   * @param index 0: the log does not know any more where the batch is
   */
  acknowledge(
    sequence: number,
    offset: number,
    term: number,
    index: number,
    duplicate = false,
  ): void {
    const batch = this.#sent.get(sequence);
    if (batch === undefined) return;
    this.#sent.delete(sequence);
    const isPlaced = index > 0;
    if (isPlaced)
      this.#acknowledgedEnd = Math.max(this.#acknowledgedEnd, offset + batch.recordCount);
    let next = offset;
    for (const append of batch.appends) {
      this.#bytes -= append.bytes;
      if (append.state !== "settled") {
        settle(append);
        this.#outcomes.written(append, { offset: isPlaced ? next : -1, term, index, duplicate });
      }
      next += append.recordCount;
    }
    this.#wakeWaiters();
  }

  /** Forgets a sent batch: it is not sent again. */
  reject(batch: SentBatch, error: LogError): void {
    this.#sent.delete(batch.sequence);
    for (const append of batch.appends) {
      this.#bytes -= append.bytes;
      if (append.state === "settled") continue;
      settle(append);
      this.#outcomes.failed(append, error);
    }
    this.#wakeWaiters();
  }

  /** Rejects all appends: with `unsent` those that are certainly not in the log. */
  rejectAll(unsent: LogError, sent: LogError): void {
    for (const batch of this.#sent.values()) this.reject(batch, batch.maybeWritten ? sent : unsent);
    for (const append of this.#queue.slice(this.#head)) this.giveUp(append, unsent);
    this.#head = this.#queue.length;
    this.#shrinkQueue();
  }

  /** Rejects one append before its outcome is known; if it was sent, it may still be written. */
  giveUp(append: PendingAppend, error: LogError): void {
    if (append.state === "settled") return;
    if (append.state === "queued") {
      this.#bytes -= append.bytes;
      this.#queuedBytes -= append.payload.length;
      this.#queuedRecords -= append.recordCount;
    }
    settle(append);
    this.#outcomes.failed(append, error);
    this.#wakeWaiters();
  }

  /** Forgets sent batches whose callers have all given up. */
  dropAbandoned(): void {
    for (const batch of this.#sent.values())
      if (batch.appends.every(({ state }) => state === "settled"))
        this.reject(batch, new LogError("ABORTED", "its callers gave up"));
  }

  /**
   * Takes appends whose callers gave up out of the sent batches: what was reported as failed must
   * never be written later.
   */
  regroup(): void {
    const batches = [...this.#sent.values()];
    this.#sent.clear();
    for (const batch of batches) {
      for (const { state, bytes } of batch.appends) if (state === "settled") this.#bytes -= bytes;
      for (const left of remaining(batch)) this.#sent.set(left.sequence, left);
    }
    this.#wakeWaiters();
  }

  /** Every append that is not settled, oldest first. */
  *unsettled(): Generator<PendingAppend> {
    for (const { appends } of this.#sent.values())
      for (const append of appends) if (append.state !== "settled") yield append;
    for (let i = this.#head; i < this.#queue.length; i++) {
      const append = this.#queue[i] as PendingAppend;
      if (append.state !== "settled") yield append;
    }
  }

  /** A condition that holds when everything appended until now is settled. */
  allSettled(): () => boolean {
    const end = this.#nextSerial;
    return () => {
      for (const append of this.unsettled()) return append.serial >= end;
      return true;
    };
  }

  /** Resolves when `condition` holds; it is checked whenever appends are settled. */
  async when(condition: () => boolean, signal: AbortSignal): Promise<void> {
    const waiter: Waiter = { ...deferred<void>(), condition };
    signal.addEventListener("abort", () => waiter.reject(signal.reason));
    this.#waiters.add(waiter);
    this.#wakeWaiters();
    try {
      await waiter.promise;
    } finally {
      this.#waiters.delete(waiter);
    }
  }

  #wakeWaiters(): void {
    if (this.#waiters.size === 0) return;
    for (const { condition, resolve } of this.#waiters) if (condition()) resolve();
  }

  #shrinkQueue(): void {
    if (this.#head === this.#queue.length) {
      this.#queue = [];
      this.#head = 0;
    } else if (this.#head > 4096 && this.#head * 2 > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
  }
}

/** The appends of a batch that still wait, without gaps: each record keeps its sequence. */
function remaining(batch: SentBatch): readonly SentBatch[] {
  if (batch.appends.every(({ state }) => state !== "settled")) return [batch];
  const runs: { readonly sequence: number; readonly appends: PendingAppend[] }[] = [];
  let { sequence } = batch;
  let isGap = true;
  for (const append of batch.appends) {
    const isSettled = append.state === "settled";
    if (isGap && !isSettled) runs.push({ sequence, appends: [] });
    if (!isSettled) runs.at(-1)?.appends.push(append);
    isGap = isSettled;
    sequence += append.recordCount;
  }
  return runs.map((run) => ({
    ...batch,
    ...run,
    payload: joined(run.appends),
    recordCount: run.appends.reduce((sum, { recordCount }) => sum + recordCount, 0),
  }));
}

/** An array that grows by `push` takes room for 17, and most batches of their own have one. */
function withoutSettled(appends: PendingAppend[]): PendingAppend[] {
  return appends.length === 1 ? appends : appends.filter(({ state }) => state !== "settled");
}

function joined(appends: readonly PendingAppend[]): Uint8Array {
  const [first] = appends;
  if (first !== undefined && appends.length === 1) return first.payload;
  return Buffer.concat(appends.map(({ payload }) => payload));
}

function settle(append: PendingAppend): void {
  append.state = "settled";
  append.onSettled?.();
}

/** @throws LogError INVALID_ARGUMENT naming the option */
export function producerLimits(options: LimitOptions): ProducerLimits {
  const maxBytes = Number.MAX_SAFE_INTEGER;
  return {
    lingerMs: between("lingerMs", options.lingerMs ?? 0, 0, 60_000),
    batchBytes: between("batchBytes", options.batchBytes ?? 256 * 1024, 1, MAX_BATCH_BYTES),
    batchRecords: between("batchRecords", options.batchRecords ?? 4096, 1, MAX_BATCH_RECORDS),
    maxMessageBytes: between("maxMessageBytes", options.maxMessageBytes ?? 1 << 20, 1, 1 << 20),
    maxInFlight: between("maxInFlight", options.maxInFlight ?? 64, 1, 1 << 20),
    maxBufferedBytes: between(
      "maxBufferedBytes",
      options.maxBufferedBytes ?? 32 << 20,
      1,
      maxBytes,
    ),
  };
}

function between(name: string, value: number, min: number, max: number): number {
  if (value >= min && value <= max) return Number(value);
  throw new LogError("INVALID_ARGUMENT", `${name} is ${value}`, {
    hint: `give a number from ${min} to ${max}`,
  });
}
