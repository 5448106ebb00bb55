import { LogError } from "../../common/errors.ts";
import type { Clock, Scheduler } from "../../common/platform.ts";
import { Scope, sleep, within } from "../../common/scope.ts";
import { otherInput } from "../../wire/input/same-input.ts";
import type { AppendAck } from "./append-buffer.ts";
import type { DelayOptions } from "./delays.ts";
import type { Log } from "../log.ts";
import { appendEach, LogProducer, type NameOpening, type Producer } from "./producer.ts";
import type { AppendInput } from "../record.ts";
import { isOutage } from "../connection/retries.ts";
import { SkippedInTopic } from "./skipped-in-topic.ts";
import { type Skipped, SkippedRecords } from "./skipped-records.ts";
import { TimeSlice } from "../time-slice.ts";

/**
 * Records that are written together or not at all, unless they belong in several partitions, or the
 * import `fillsSegments`.
 */
export type Batch = readonly AppendInput[];

export interface ImportOptions extends DelayOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The name under which the log remembers the progress of the import. */
  readonly name?: string | undefined;
  /**
   * The sequence of the input's first record, which requires `name`. The import skips records whose
   * sequences the log already has. By default, it continues after the name's last sequence.
   */
  readonly sequence?: number | undefined;
  /** Nothing is written unless the input's first record gets this offset. */
  readonly expectNextOffset?: number | undefined;
  /** Nothing is written unless this is the offset of the newest record of the first key. */
  readonly expectLastKeyOffset?: number | null | undefined;
  readonly recordsPerSecond?: number | undefined;
  /** Whether to cut batches where the segments of a log with `segment.records` end. */
  readonly fillsSegments?: boolean | undefined;
  /** The import stops reading while this many bytes are unacknowledged. Default 16 MiB. */
  readonly maxBufferedBytes?: number | undefined;
  /**
   * The import fails if appends are pending and none is acknowledged for this long. By default,
   * each append has the client's timeout, however many others are acknowledged meanwhile.
   */
  readonly silenceMs?: number | undefined;
  /**
   * If given, the import waits out an outage of any length. This function is called with the cause
   * whenever the import would otherwise have given up. It requires `silenceMs`.
   */
  readonly onOutage?: ((cause: LogError) => void) | undefined;
  /** Stops reading the input. The import waits two more seconds for acknowledgements. */
  readonly signal?: AbortSignal | undefined;
  /** Called for each batch, in the order of the input. */
  readonly onAcknowledged?: (acks: readonly AppendAck[], batch: BatchSize) => void;
}

export interface BatchSize {
  readonly records: number;
  readonly valueBytes: number;
}

/**
 * The progress that an import made. The log has the first `skipped + acknowledged` records of the
 * input, and perhaps some of the next `unknown` records. It will never have any others.
 */
export interface ImportResult {
  /** Why the import ended. It is `failed` if an append failed or reading the input threw. */
  readonly end: "complete" | "interrupted" | "failed";
  /** The error, if the import failed. A failed append takes precedence over bad input after it. */
  readonly error: unknown;
  /** The number of records that an earlier import had already appended. */
  readonly skipped: number;
  readonly acknowledged: number;
  /** The number of records that were passed to the producer but not acknowledged. */
  readonly unacknowledged: number;
  /** The number of unacknowledged records that may be in the log. */
  readonly unknown: number;
  /** The sequence of the input's first record, once it is known. Only named imports have it. */
  readonly firstSequence: number | undefined;
  /**
   * The sequence after the last one that the log had before the import, once it is known. Only
   * named imports have it.
   */
  readonly knownEnd: number | undefined;
}

/** This is enough to keep the pipeline full, and it limits the use of memory. */
const MAX_BUFFERED_BYTES = 16 << 20;
const INTERRUPT_GRACE_MS = 2_000;
const REOPEN_MS = 100;
/** An input for which the import has waited this long has shown what it had at the start. */
const CAUGHT_UP_MS = 5_000;
/** An import waits at most this long to learn where segments end, since it can do without. */
const SEGMENT_ROOM_TIMEOUT_MS = 2_000;
/** A short `silenceMs` shortens that wait to this share of itself. */
const SEGMENT_ROOM_TIME_SHARE = 0.2;

/** Without `read`, an import cannot compare what it skips. */
type ImportLog = Pick<Log, "producer"> & Partial<Pick<Log, "read">>;

/**
 * Appends the batches in order, many at a time. Whatever fails, each partition has a prefix of
 * its share of the input. Failures are reported in the result.
 * @throws LogError CLOSED | INVALID_ARGUMENT before anything is read
 */
export async function importRecords(
  client: ImportLog,
  batches: AsyncIterable<Batch> | Iterable<Batch>,
  options: ImportOptions,
): Promise<ImportResult> {
  await using producer = client.producer({
    name: options.name,
    stopOnFailure: true,
    // The import limits the buffer itself, so the producer need never refuse an append.
    maxBufferedBytes: Number.MAX_SAFE_INTEGER,
  });
  return await new Import(client, producer, options).run(batches);
}

class Import {
  readonly #log: ImportLog;
  readonly #producer: Producer;
  readonly #options: ImportOptions;
  /** Ends when the caller's signal aborts, or when the first append fails. */
  readonly #reading = new Scope();
  /** Ends when the import stops waiting for acknowledgements. */
  readonly #waiting = new Scope();
  /** A promise for each batch without an outcome. It resolves when the outcome has been counted. */
  readonly #pending: Promise<void>[] = [];
  /** Measures the time without an acknowledgement. */
  #silence: Scope | undefined;
  #startedMs = 0;
  #firstSequence: number | undefined;
  #knownEnd: number | undefined;
  #skipped = 0;
  #skippedRecords: Skipped | undefined;
  /** How long the import has waited for the records that it skips. */
  #waitedMs = 0;
  #hasSearched = false;
  #sent = 0;
  #acknowledged = 0;
  #unknown = 0;
  /** The number of records from the first failed batch on that have an outcome. */
  #afterFailure = 0;
  #failure: LogError | undefined;

  constructor(log: ImportLog, producer: Producer, options: ImportOptions) {
    this.#log = log;
    this.#producer = producer;
    this.#options = options;
    this.#firstSequence = options.sequence;
  }

  async run(batches: AsyncIterable<Batch> | Iterable<Batch>): Promise<ImportResult> {
    const { signal } = this.#options;
    using reading = this.#reading.follow(signal);

    let refused: { readonly thrown: unknown } | undefined;
    let isRead = false;
    try {
      await this.#sendAll(batches);
      isRead = true;
    } catch (thrown) {
      if (reading.error === undefined) refused = { thrown };
    }

    // Wait even after bad input, because the records before it are still appended.
    await this.#outcomes();

    const isComplete = isRead && this.#failure === undefined;
    const failure = this.#waiting.error?.code === "ABORTED" ? undefined : this.#failure;
    const error = failure ?? refused?.thrown;
    const hasFailed = failure !== undefined || refused !== undefined;
    return {
      end: isComplete ? "complete" : hasFailed ? "failed" : "interrupted",
      error,
      skipped: this.#skipped,
      acknowledged: this.#acknowledged,
      unacknowledged: this.#sent - this.#acknowledged,
      unknown: this.#unknown,
      firstSequence: this.#firstSequence,
      knownEnd: this.#knownEnd,
    };
  }

  async #sendAll(batches: AsyncIterable<Batch> | Iterable<Batch>): Promise<void> {
    const { signal } = this.#reading;
    const { clock, name, sequence } = this.#options;
    this.#startedMs = clock.nowMs();
    if (sequence !== undefined) await this.#openName();

    const input = each(batches);
    // A pipe or a file may always have more data, so pause regularly to process acknowledgements.
    const slice = new TimeSlice(this.#options);
    try {
      for (;;) {
        if (slice.isOver) await slice.next();
        if (signal.aborted) throw signal.reason;

        const next = input.next();
        if (this.#stillKnown > 0) await this.#checkIfSlow(next);

        // Waiting for input must not delay the report of a failure.
        const { done, value: read } = await within(signal, next);
        if (done === true) {
          if (this.#stillKnown > 0) await this.#refuseOtherInput("differenceAtEnd");
          return;
        }

        if (name !== undefined && this.#knownEnd === undefined) await this.#openName();
        const known = this.#stillKnown > 0 && read.length > 0 ? await this.#skip(read) : 0;
        if (known === read.length) continue;
        if (this.#skipped > 0 && this.#options.expectLastKeyOffset !== undefined) {
          throw partlyKnown();
        }

        await this.#sendInPieces(known === 0 ? read : read.slice(known));
      }
    } finally {
      input.return().catch(() => undefined);
    }
  }

  /**
   * An input such as `tail -F` never ends, and may take days to reach the records that the log
   * knows best. So the records are also compared when the input becomes slow.
   */
  async #checkIfSlow(next: Promise<unknown>): Promise<void> {
    const { clock, onOutage, scheduler } = this.#options;
    const sinceMs = clock.nowMs();
    using pause = new Scope().follow(this.#reading.signal).limit(scheduler, CAUGHT_UP_MS);
    await within(pause.signal, next).catch(() => undefined);
    if (this.#reading.signal.aborted || this.#skipped === 0) return;
    this.#waitedMs += clock.nowMs() - sinceMs;

    // An import that outlasts outages runs unattended, so it needs a proof, as at an end.
    if (pause.signal.aborted && onOutage !== undefined) {
      await this.#refuseOtherInput("differenceAtEnd");
    } else if (!this.#hasSearched && (pause.signal.aborted || this.#waitedMs >= CAUGHT_UP_MS)) {
      this.#hasSearched = true;
      await this.#refuseOtherInput("differenceBySearch");
    }
  }

  async #sendInPieces(batch: Batch): Promise<void> {
    const { signal } = this.#reading;
    const producer = this.#producer;
    const { expectLastKeyOffset, expectNextOffset, fillsSegments } = this.#options;
    // A condition holds back other writers only for its own batch, which therefore stays whole.
    const hasCondition = expectNextOffset !== undefined || expectLastKeyOffset !== undefined;
    const mayCut = fillsSegments === true && !(hasCondition && this.#skipped + this.#sent === 0);
    const cutter =
      mayCut && batch.length > 1 && producer instanceof LogProducer ? producer : undefined;

    for (let at = 0; at < batch.length;) {
      await this.#nextTurn();
      if (cutter !== undefined && this.#pending.length === 0) await this.#learnSegmentRoom(cutter);
      if (signal.aborted) throw signal.reason;

      const room = cutter?.segmentRoom ?? batch.length;
      this.#send(at === 0 && room >= batch.length ? batch : batch.slice(at, at + room));
      at += room;
    }
  }

  async #learnSegmentRoom(producer: LogProducer<unknown>): Promise<void> {
    const { scheduler, silenceMs = Number.POSITIVE_INFINITY } = this.#options;
    const timeoutMs = Math.min(
      SEGMENT_ROOM_TIMEOUT_MS,
      Math.ceil(SEGMENT_ROOM_TIME_SHARE * silenceMs),
    );
    using scope = new Scope().follow(this.#reading.signal).limit(scheduler, timeoutMs);
    await producer.learnSegmentRoom(scope.signal);
  }

  async #openName(): Promise<void> {
    const producer = this.#producer;
    const { signal } = this.#reading;
    const open = async (): Promise<number> =>
      producer instanceof LogProducer
        ? await producer.beginImport()
        : ((await producer.lastSequence) ?? -1) + 1;
    this.#knownEnd = await this.#despiteOutages(open);

    const openings = producer instanceof LogProducer ? producer.openings : undefined;
    if (openings?.partitionOf !== undefined) {
      this.#skippedRecords = new SkippedInTopic(openings, openings.partitionOf, signal);
    } else if (openings?.partitions[0] !== undefined) {
      const { name, partitions } = openings;
      this.#skippedRecords = new SkippedRecords(
        this.#log,
        name,
        partitions[0] as NameOpening,
        signal,
      );
    }
    this.#firstSequence ??= this.#knownEnd;
  }

  /** Compares the records that the log may have, and returns how many at the start it skips. */
  async #skip(read: Batch): Promise<number> {
    const repeated = read.slice(0, this.#stillKnown);
    const stored = this.#skippedRecords?.add(repeated, this.#nextSequence ?? 0) ?? repeated.length;
    // After a record that one partition lacks, the producer leaves out those that others have.
    const skipped = this.#sent === 0 ? stored : 0;
    this.#skipped += skipped;
    await this.#refuseOtherInput("difference");
    return skipped;
  }

  async #despiteOutages<T>(call: () => Promise<T>): Promise<T> {
    const { signal } = this.#reading;
    const { onOutage } = this.#options;
    for (;;) {
      try {
        return await within(signal, call());
      } catch (thrown) {
        const error = LogError.from(thrown);
        if (onOutage === undefined || signal.aborted || !isOutage(error)) throw thrown;
        onOutage(error);
        await sleep(this.#options.scheduler, REOPEN_MS, signal);
      }
    }
  }

  async #refuseOtherInput(
    check: "difference" | "differenceBySearch" | "differenceAtEnd",
  ): Promise<void> {
    const records = this.#skippedRecords;
    const why = records && (await this.#despiteOutages(() => records[check]()));
    if (why === undefined) return;

    // The log has none of this input, whatever was skipped.
    this.#skipped = 0;
    throw otherInput(this.#options.name ?? "", why);
  }

  /** The sequence of the input's next record, if the records have sequences. */
  get #nextSequence(): number | undefined {
    const first = this.#firstSequence;
    return first === undefined ? undefined : first + this.#skipped + this.#sent;
  }

  /** How many of the input's next records the log may already have. */
  get #stillKnown(): number {
    return Math.max(0, (this.#knownEnd ?? 0) - (this.#nextSequence ?? 0));
  }

  /** Waits until the rate and the buffer allow another batch. */
  async #nextTurn(): Promise<void> {
    const { signal } = this.#reading;
    const { clock, scheduler, recordsPerSecond } = this.#options;
    const { maxBufferedBytes = MAX_BUFFERED_BYTES } = this.#options;
    if (recordsPerSecond !== undefined) {
      const earlyMs = this.#startedMs + (this.#sent / recordsPerSecond) * 1000 - clock.nowMs();
      if (earlyMs > 1) await sleep(scheduler, earlyMs, signal);
    }
    while (this.#pending[0] !== undefined && this.#producer.bufferedBytes >= maxBufferedBytes) {
      await within(signal, this.#pending[0]);
    }
  }

  #send(batch: Batch): void {
    const { expectNextOffset: nextOffset, expectLastKeyOffset: lastKeyOffset } = this.#options;
    const { delayMs, runAt, silenceMs } = this.#options;
    const expect = {
      ...(nextOffset !== undefined && { nextOffset }),
      ...(lastKeyOffset !== undefined && { lastKeyOffset }),
    };
    // If the first record was skipped, the condition already held when that record was appended.
    const isFirst = this.#skipped + this.#sent === 0;

    const options = {
      ...(isFirst && Object.keys(expect).length > 0 && { expect }),
      delayMs,
      runAt,
      sequence: this.#nextSequence,
      signal: this.#waiting.signal,
      timeoutMs: silenceMs === undefined ? undefined : Number.POSITIVE_INFINITY,
    };
    const outcome = appendEach(this.#producer, batch, options).catch((thrown: unknown) =>
      LogError.from(thrown),
    );

    this.#sent += batch.length;
    this.#pending.push(this.#count(outcome, sizeOf(batch), this.#pending.at(-1)));
    if (this.#pending.length === 1) this.#restartSilence();
  }

  #restartSilence(): void {
    const { onOutage, scheduler, silenceMs } = this.#options;
    this.#silence?.[Symbol.dispose]();
    if (silenceMs === undefined || this.#pending.length === 0) return;

    // On a slow link, one message may take longer than `silenceMs`.
    const producer = this.#producer instanceof LogProducer ? this.#producer : undefined;
    const congestion = producer && (() => producer.sinceCongested());
    this.#silence = new Scope().limit(scheduler, silenceMs, congestion);

    this.#silence.signal.addEventListener("abort", () => {
      const silence = new LogError("TIMEOUT", "no acknowledgement came in the time allowed");
      if (onOutage === undefined) return this.#waiting.end(silence);
      onOutage(producer?.lastFailure ?? silence);
      this.#restartSilence();
    });
  }

  /** Counts the outcome of a batch, after the outcome of the previous batch has been counted. */
  async #count(
    outcome: Promise<AppendAck[] | LogError>,
    size: BatchSize,
    before: Promise<void> | undefined,
  ): Promise<void> {
    await before;
    const acks = await outcome;
    void this.#pending.shift();
    this.#restartSilence();

    if (this.#failure === undefined && !(acks instanceof LogError)) {
      this.#acknowledged += size.records;
      return this.#options.onAcknowledged?.(acks, size);
    }

    // One partition may have taken a later batch, although another has refused an earlier one.
    this.#afterFailure += size.records;
    const mayBeWritten = !(acks instanceof LogError) || acks.outcome === "unknown";
    if (mayBeWritten) this.#unknown = this.#afterFailure;
    if (acks instanceof LogError) this.#reading.end((this.#failure ??= acks));
  }

  /** Waits until every batch has an outcome. After an interruption, it waits only briefly. */
  async #outcomes(): Promise<void> {
    const all = this.#pending.at(-1) ?? Promise.resolve();
    await within(this.#reading.signal, all).catch(() => undefined);
    const cancel = this.#options.scheduler.after(INTERRUPT_GRACE_MS, () =>
      this.#waiting.end(new LogError("ABORTED", "the import was interrupted")),
    );
    await all.finally(cancel);
  }
}

/** The rest of such an input would be written without its condition. */
function partlyKnown(): LogError {
  return new LogError("INVALID_ARGUMENT", "the producer has appended a part of the input before", {
    hint: "an input with a condition on a key is one batch: give it sequence numbers of its own",
  });
}

async function* each(batches: AsyncIterable<Batch> | Iterable<Batch>): AsyncGenerator<Batch, void> {
  yield* batches;
}

function sizeOf(batch: Batch): BatchSize {
  let valueBytes = 0;
  for (const { value } of batch) {
    valueBytes += typeof value === "string" ? Buffer.byteLength(value) : (value?.length ?? 0);
  }
  return { records: batch.length, valueBytes };
}
