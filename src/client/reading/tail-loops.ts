import { copyError, LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { Scope } from "../../common/scope.ts";
import { checkCallOptions, type ClientContext, shared } from "../connection/calls.ts";
import type { LogRecord } from "../record.ts";
import { TimeSlice } from "../time-slice.ts";
import { interruptible } from "./interruptible.ts";
import {
  type BatchesOptions,
  checkBatchesOptions,
  checkTailOptions,
  type PlainTailOptions,
} from "./read-options.ts";

/**
 * Reads the records of each partition in order, without gaps or duplicates. When its node is lost,
 * the tail continues at another node. Only one loop may run at a time, and a later loop continues
 * where the previous one stopped.
 */
export interface Tail<V = Uint8Array> extends AsyncIterable<LogRecord<V>>, AsyncDisposable {
  /**
   * Yields the records in arrays, which is faster because many records share one `await`. An array
   * has the records of one partition.
   */
  batches(options?: BatchesOptions): AsyncIterable<LogRecord<V>[]>;
  /** The next offset. It is undefined until the start is known, and with several partitions. */
  readonly position: number | undefined;
  /** The offset of the next record in each partition whose start is known. */
  readonly positions: { readonly [partition: number]: number };
  /** The number of records between the positions and the latest known high watermarks. */
  readonly lag: number;
  /**
   * The number of offsets that `onTrimmed: "skip-to-start"` skipped. In a compacted log, compaction
   * may already have removed the records at some of them.
   */
  readonly skipped: number;
  /** Ends the running loop. */
  close(): Promise<void>;
}

const NOT_AT_END =
  "the loop has not received all records: give it more time, or stop it on purpose with break";

/** Runs a program's loops over the arrays of records that a subclass reads. */
export abstract class TailLoops<V> implements Tail<V> {
  protected readonly slice: TimeSlice;
  readonly #context: ClientContext;
  readonly #options: PlainTailOptions<V>;
  readonly #closing = new AbortController();
  #iterating = false;

  constructor(context: ClientContext, options: PlainTailOptions<V>) {
    checkTailOptions(options);
    checkCallOptions({ timeoutMs: options.timeoutMs });
    this.#context = context;
    this.#options = options;
    this.slice = new TimeSlice(context);
  }

  abstract get position(): number | undefined;
  abstract get positions(): Tail["positions"];
  abstract get lag(): number;
  abstract get skipped(): number;
  /** Whether the tail has delivered all records before its `to`. */
  abstract get isDone(): boolean;

  /**
   * Yields the records from the position on, in arrays that are not empty. The caller must advance
   * the tail past the last record of an array before it asks for the next one.
   * @param wantsFew true if the loop may well end after a few records
   */
  abstract arrays(
    signal: AbortSignal,
    wantsFew?: boolean,
  ): AsyncGenerator<LogRecord<V>[], void, void>;

  abstract advancePast(record: LogRecord<V>): void;

  /** Aborts when the tail is closed. */
  protected get closing(): AbortSignal {
    return this.#closing.signal;
  }

  [Symbol.asyncIterator](): AsyncGenerator<LogRecord<V>, void, void> {
    return interruptible((ended) => this.recordsUntil(ended));
  }

  batches(options: BatchesOptions = {}): AsyncGenerator<LogRecord<V>[], void, void> {
    return interruptible((ended) => this.batchesUntil(ended, options));
  }

  /** Runs one loop. `ended` stops it without an error, and a later loop may continue. */
  async *recordsUntil(ended: AbortSignal): AsyncGenerator<LogRecord<V>, void, void> {
    using scope = this.#openScope().follow(ended);
    const { signal } = scope;
    for await (const batch of this.#iterate(signal, ended, true)) {
      for (const record of batch) {
        if (signal.aborted) return this.#throwUnlessStopped(this.#named(signal), ended);
        this.advancePast(record);
        yield record;
        if (this.slice.isOver) await this.slice.next();
      }
    }
  }

  async *batchesUntil(
    ended: AbortSignal,
    options: BatchesOptions,
  ): AsyncGenerator<LogRecord<V>[], void, void> {
    checkBatchesOptions(this.#context, options);
    using scope = this.#openScope().follow(ended);
    const { signal } = scope;

    for await (const records of this.#iterate(signal, ended, false)) {
      for (const batch of inParts(records, options.maxRecords ?? Infinity)) {
        if (signal.aborted) return this.#throwUnlessStopped(this.#named(signal), ended);
        this.advancePast(batch.at(-1) as LogRecord<V>);
        yield batch;
        if (this.slice.isOver) await this.slice.next();
      }
    }
  }

  async close(): Promise<void> {
    this.#closing.abort();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Opens the scope of one loop. */
  #openScope(): Scope {
    const { signal, timeoutMs } = this.#options;
    const { closing, scheduler } = this.#context;
    const scope = new Scope().follow(closing).follow(this.#closing.signal).follow(shared(signal));
    return timeoutMs === undefined ? scope : scope.limit(scheduler, timeoutMs);
  }

  #named({ reason }: AbortSignal): LogError {
    const { meansTopic, name, topic } = this.#context.binding;
    return errorAbout(meansTopic ? topic : name, LogError.from(reason));
  }

  /**
   * Rethrows the error, unless the program stopped the loop. A timeout or a closed client is an
   * error. So is a signal before `to`, because the program would take a part for the whole.
   */
  #throwUnlessStopped(thrown: unknown, ended: AbortSignal): void {
    const { signal, to } = this.#options;
    if (ended.aborted || this.#closing.signal.aborted) return;
    if (signal?.aborted === true && (to === undefined || this.isDone)) return;
    if (!(thrown instanceof LogError)) throw thrown;

    const isOfSignal = signal?.aborted === true && thrown.code !== "CLOSED";
    throw isOfSignal ? copyError(thrown, { hint: NOT_AT_END }) : thrown;
  }

  async *#iterate(
    signal: AbortSignal,
    ended: AbortSignal,
    wantsFew: boolean,
  ): AsyncGenerator<LogRecord<V>[], void, void> {
    if (this.#iterating) {
      throw new LogError("INVALID_ARGUMENT", "the tail is already being read", {
        hint: "make another tail for a second loop",
      });
    }

    this.#iterating = true;
    try {
      yield* this.arrays(signal, wantsFew);
    } catch (thrown) {
      this.#throwUnlessStopped(thrown === signal.reason ? this.#named(signal) : thrown, ended);
    } finally {
      this.#iterating = false;
    }
  }
}

function* inParts<T>(items: T[], maxLength: number): Generator<T[]> {
  if (items.length <= maxLength) yield items;
  else for (let at = 0; at < items.length; at += maxLength) yield items.slice(at, at + maxLength);
}
