import { copyError, invalid, LogError } from "../../common/errors.ts";
import { errorAbout } from "../../common/log-hints.ts";
import { Scope, within } from "../../common/scope.ts";
import { iterateFrames } from "../../wire/records/frame-records.ts";
import { hasGap } from "../../wire/records/gaps.ts";
import type {
  OffsetsRequest,
  OffsetsResponse,
  TailRequest,
  TailResponse,
  WireConsistency,
} from "../../wire/messages/log-messages.ts";
import { endWaitMs, lostBeginning, overtaken } from "../../wire/read-from.ts";
import { EarlyStart, startsAtCall } from "./early-start.ts";
import { firstPage } from "./first-page.ts";
import { inOwnContext } from "../own-context.ts";
import { messageBatches } from "./message-batches.ts";
import {
  findLast,
  hasRecordAt,
  offsetOf,
  refuseTimeAsOffset,
  type SearchOptions,
} from "./positions.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  recordLogEnd,
  shared,
} from "../connection/calls.ts";
import type { ReadBudget } from "./read-budget.ts";
import {
  DEFAULT_MAX_BYTES,
  type From,
  type KeyFilter,
  keyFilter,
  lastRecordsIn,
  refuseHole,
  type PlainTailOptions,
  timeOf,
} from "./read-options.ts";
import type { ReadSlot } from "./read-window.ts";
import type { StreamedCalls } from "./streamed-calls.ts";
import { addRecords, type Codec, codecs, decodeInPlace, type LogRecord } from "../record.ts";
import { Retries } from "../connection/retries.ts";
import { type Tail, TailLoops } from "./tail-loops.ts";

/** The public options of a tail, plus those that only the client library itself uses. */
export interface InnerTailOptions<V> extends PlainTailOptions<V> {
  /** Called when the loop has asked for the next record, and there is none before `position`. */
  readonly onPassed?: ((position: number) => void) | undefined;
  /** Called after each answer of a node, at the latest once the loop has taken its records. */
  readonly onServed?: (() => void) | undefined;
  /** Called with each answer of a node that is about the tail's one key. */
  readonly onKeyAnswer?: ((answer: Pick<TailResponse, "hashPartitions">) => void) | undefined;
  /** Ends the loop if a key may be in any partition of the topic. */
  readonly forTopic?: boolean | undefined;
  /** The partition is newer than the tail's start, so every trimmed record counts as missed. */
  readonly isInNewPartition?: boolean | undefined;
  /** Ends the loop if the name means several partitions, because the caller has given an offset. */
  readonly needsOnePartition?: boolean | undefined;
  /**
   * Called for each message that advances the tail from `position`. If it throws, the loop ends.
   */
  readonly check?: ((message: TailResponse, position: number) => void) | undefined;
  /**
   * Selects only the newest record of each key, and no tombstones. The tail continues past `to` if
   * a key has a newer record there.
   */
  readonly newestOnly?: boolean | undefined;
  /** Refuses a start time after which compaction may have dropped a tombstone. */
  readonly needsDeletions?: boolean | undefined;
  /** Skips records without a key, and cannot decode a key that is not UTF-8. Requires a codec. */
  readonly textKeysOnly?: boolean | undefined;
  /**
   * Joins the messages that arrived while the loop was busy into one array. Without this, a loop
   * that waits for a round trip in each iteration falls behind a producer of small batches.
   */
  readonly joinsMessages?: boolean | undefined;
  /** The budget that the tail shares with those of the reader's other partitions. */
  readonly budget?: ReadBudget | undefined;
  /** Called when other partitions need the room of the latest array. It should end the loop. */
  readonly onEvicted?: (() => void) | undefined;
}

/** The state of one attempt to read the tail from one node. */
interface Attempt {
  /**
   * The tail's permit under the client's limit on concurrent reads. It is released when the first
   * message arrives.
   */
  readonly slot: ReadSlot;
  /** True once the node has advanced the tail, or has reported that it has no more records. */
  isServed: boolean;
  /** The end of the log that the node has reported. */
  highWatermark?: number;
  /**
   * True if the client's own checks have rejected an answer. The error is then thrown to the
   * caller. A retry could hide the problem, because no node knows of it and so none would report
   * it.
   */
  hasBadAnswer: boolean;
  /**
   * True if the node may begin at the start of the log. Otherwise a tail would never reach a start
   * that moves during each round trip.
   */
  readonly skipsTrimmed: boolean;
  /** True while the program may be told of a skip. An error then ends the loop without a retry. */
  isSkipping?: boolean;
  /** True if the tail has closed the stream to save memory. */
  isClosed?: boolean;
}

interface Unpacked {
  readonly records: LogRecord[];
  /** The offset at which to continue. There are no further records before it. */
  readonly next: number;
  /** An error to throw after the loop has received the records. */
  readonly fault?: LogError;
}

/** The client gives up on a node whose first message takes longer than this: it may be paused. */
const BEGIN_TIMEOUT_MS = 5000;

const SKIP_TO_START = 'onTrimmed: "skip-to-start", or the flag --on-trimmed skip-to-start,';

/** Reads the one partition of its context. */
export class TailIterator<V> extends TailLoops<V> {
  readonly #context: ClientContext;
  readonly #options: InnerTailOptions<V>;
  readonly #reads: StreamedCalls<"Read"> | undefined;
  readonly #consistency: WireConsistency;
  readonly #keys: KeyFilter | undefined;
  /** The search for a start that depends on the log's end, until the first loop takes it. */
  #earlyStart: EarlyStart<void> | undefined;
  #position: number | undefined;
  #end: number | undefined;
  /**
   * The start time from the option `from`. It is cleared when a record at or after that time has
   * arrived.
   */
  #startMs: number | undefined;
  readonly #toMs: number | undefined;
  /** From this entry on, timestamps never decrease. */
  #periodIndex = 0;
  #highWatermark = 0;
  /** The end of the log that the tail has first heard of. Later compactions must not pass it. */
  #asOf: number | undefined;
  #skipped = 0;
  /** True once a node has served the position. Records trimmed after that count as missed. */
  #begun = false;

  /** @param reads if given, a loop over single records gets the first ones from here */
  constructor(context: ClientContext, options: InnerTailOptions<V>, reads?: StreamedCalls<"Read">) {
    super(context, options);
    this.#context = context;
    this.#options = options;
    this.#reads = reads;
    this.#keys = keyFilter(options);
    this.#startMs = timeOf(options.from);
    this.#toMs = timeOf(options.to);
    this.#consistency =
      options.consistency === "local" ? "CONSISTENCY_LOCAL" : "CONSISTENCY_LINEARIZABLE";

    if (startsAtCall(options)) {
      const find = (search: SearchOptions) => this.#lookUp(search);
      this.#earlyStart = new EarlyStart(context, find, shared(options.signal), this.closing);
    }
  }

  get position(): number | undefined {
    return this.#position;
  }

  get positions(): Tail["positions"] {
    return this.#position === undefined
      ? {}
      : { [this.#context.binding.partition]: this.#position };
  }

  get lag(): number {
    return Math.max(0, this.#highWatermark - (this.#position ?? 0));
  }

  get skipped(): number {
    return this.#skipped;
  }

  /** Whether a node has answered for the partition. */
  get hasAnswer(): boolean {
    return this.#asOf !== undefined;
  }

  get isDone(): boolean {
    const position = this.#position ?? 0;
    // Only a node's first message tells whether a history may skip deleted records.
    if (this.#isHistory && !this.#begun && position > 0) return false;
    return this.#end !== undefined && position >= this.#end;
  }

  async *arrays(signal: AbortSignal, wantsFew = false): AsyncGenerator<LogRecord<V>[], void, void> {
    const { codec } = this.#options;
    try {
      for await (const records of this.#resuming(signal, wantsFew ? this.#reads : undefined)) {
        if (codec === undefined) yield records as LogRecord<V>[];
        else yield* this.#decoding(records, codec, signal);
      }
    } catch (thrown) {
      throw thrown instanceof LogError ? errorAbout(this.#context.binding.name, thrown) : thrown;
    }
  }

  advancePast({ offset }: Pick<LogRecord, "offset">): void {
    this.#position = offset + 1;
  }

  /** Finds the start, unless that was done. Returns it, and the end that the log had then. */
  async findStart(signal: AbortSignal): Promise<{ readonly start: number; readonly end: number }> {
    const earlyStart = this.#earlyStart;
    this.#earlyStart = undefined;
    await (earlyStart?.take(signal) ?? this.#lookUp({ signal }));
    return { start: this.#position ?? 0, end: this.#end ?? this.#asOf ?? 0 };
  }

  /**
   * Decodes records. An undecodable one is reported after the loop has received all earlier ones.
   */
  async *#decoding(
    records: readonly LogRecord[],
    codec: Codec<V>,
    signal: AbortSignal,
  ): AsyncGenerator<LogRecord<V>[], void, void> {
    const { onUndecodable = refuseUndecodable, textKeysOnly } = this.#options;
    let decoded: LogRecord<V>[] = [];
    for (const record of records) {
      if (record !== records[0] && this.slice.isOver) await this.slice.next();
      signal.throwIfAborted();
      if (textKeysOnly === true && record.key === null) continue;

      try {
        if (textKeysOnly === true && typeof record.key !== "string") throw binaryKey(record);
        decoded.push(decodeInPlace(record, codec));
      } catch (thrown) {
        if (decoded.length > 0) yield decoded;
        decoded = [];
        signal.throwIfAborted();
        await inOwnContext(() => onUndecodable(record, LogError.from(thrown)));
        this.#pass(record.offset + 1);
      }
    }

    if (decoded.length > 0) yield decoded;
    if (this.slice.isOver) await this.slice.next();
  }

  /** Advances the position without delivering a record. */
  #pass(position: number): void {
    this.#position = position;
    this.#options.onPassed?.(position);
  }

  /** Yields the first records of a new tail. One with an end or a filter must ask for `Tail`. */
  async *#firstRecords(
    reads: StreamedCalls<"Read">,
    signal: AbortSignal,
  ): AsyncGenerator<LogRecord[], void, void> {
    const { from = "start", maxBytes = DEFAULT_MAX_BYTES, to } = this.#options;
    if ((this.#position ?? to ?? this.#keys) !== undefined) return;

    const ofTail = { consistency: this.#consistency, maxBytes, minHighWatermark: this.#bound };
    const first = await firstPage(reads, from as From, ofTail, signal);
    if (first === undefined) return;

    // The stream meets a fault of this page again, and reports it.
    this.#position = first.start;
    const { next, records } = this.#unpack([first.page]);
    this.#options.onServed?.();
    if (records.length > 0) yield records;
    if (next > this.#position) this.#pass(next);
  }

  /** Reads from one stream after another. Each begins where the previous one broke off. */
  async *#resuming(
    signal: AbortSignal,
    reads: StreamedCalls<"Read"> | undefined,
  ): AsyncGenerator<LogRecord[], void, void> {
    if (reads !== undefined) yield* this.#firstRecords(reads, signal);

    const { clock, policy, readWindow } = this.#context;
    const retries = new Retries(this.#context, "member", { timeLimitMs: policy.maxElapsedMs });
    const sinceMs = clock.nowMs();
    // Under overload, the client refuses reads that would time out while they wait, and it assumes
    // that an abort signal is a timeout. `hasSignal: false` turns that assumption off, because a
    // tail's signal usually only stops the tail.
    const limit = { timeoutMs: this.#options.timeoutMs ?? Infinity, hasSignal: false };

    await this.findStart(signal);
    this.#checkPartitions();
    let skipsTrimmed = false;
    while (!this.isDone) {
      const isRetry = this.#begun || retries.last !== undefined;
      using slot = await readWindow.enter(signal, sinceMs, limit, isRetry);

      const { address } = retries;
      const from = this.#position;
      const attempt: Attempt = { isServed: false, hasBadAnswer: false, skipsTrimmed, slot };
      skipsTrimmed = false;
      using untilEnd = this.#untilEndTime(signal);

      try {
        for await (const batch of this.#stream(address, untilEnd?.signal ?? signal, attempt)) {
          retries.accepted();
          if (batch.length > 0) yield batch;
          this.#options.onServed?.();
          if (this.isDone) return;
        }
        if (!attempt.isClosed) throw new LogError("UNAVAILABLE", "the node ended the stream");
        retries.reset();
      } catch (thrown) {
        if (attempt.isSkipping === true) throw thrown;
        const error = this.#naming(LogError.from(thrown));
        slot.failed(error);

        if (signal.aborted) {
          // The node has not answered in time. Recording that failure makes the client's next tail
          // avoid the node.
          if (error.code === "TIMEOUT" && !attempt.isServed) retries.failed(address, error);
          throw error;
        }

        if (untilEnd?.error !== undefined && !attempt.hasBadAnswer) {
          if (attempt.isServed) retries.reset();
          await this.#lookUp({ signal });
          continue;
        }

        // If the node answered but then reported CORRUPT before the tail advanced, nothing was
        // gained, so the backoff is not reset.
        const isStuck = error.code === "CORRUPT" && this.#position === from;
        if (attempt.isServed && !isStuck) retries.reset();

        if (this.#hasLostLast(error)) {
          this.#position = this.#end = this.#asOf = undefined;
          await this.#lookUp({ signal });
          continue;
        }

        if (error.code === "OFFSET_TRIMMED" && (await this.#skip(error.logStartOffset))) {
          // Any other tail waits until the start stands still, because the next trim would end it.
          skipsTrimmed = this.#options.onTrimmed === "skip-to-start";
          continue;
        }

        // A node that still reads its keys refuses the tail, so that a ready node can serve it.
        if (typeof error.actualOffset === "number" && attempt.highWatermark !== undefined) {
          retries.lags(address, attempt.highWatermark - error.actualOffset);
        }

        const reason = this.#context.binding.failed(address, error);
        const end = retries.failed(address, reason);
        if (end !== undefined || attempt.hasBadAnswer) throw end ?? reason;
        await retries.pause(reason, signal);
        signal.throwIfAborted();
      }
    }
  }

  /** The end time from the option `to`, until it has been resolved to an offset. */
  get #endMs(): number | undefined {
    return this.#end === undefined ? this.#toMs : undefined;
  }

  /**
   * Returns a scope that is aborted when the end time from the option `to` has passed. Without it,
   * the tail would keep waiting if no further record arrives.
   */
  #untilEndTime(signal: AbortSignal): Scope | undefined {
    const { clock, scheduler } = this.#context;
    if (this.#endMs === undefined) return undefined;
    return new Scope().follow(signal).limit(scheduler, endWaitMs(this.#endMs, clock.wallMs()));
  }

  /**
   * Makes an OFFSET_TRIMMED error name the first offset that the loop is missing. The node names
   * the offset that it was about to send.
   */
  #naming(error: LogError): LogError {
    const { code, logStartOffset } = error;
    if (code !== "OFFSET_TRIMMED" || (logStartOffset ?? 0) <= (this.#position ?? 0)) return error;
    const message = `offset ${this.#position} is gone; the log starts at ${logStartOffset}`;
    return copyError(error, { message });
  }

  /** Whether a trim has deleted the log's newest records between their search and their read. */
  #hasLostLast({ code, logStartOffset = 0 }: LogError): boolean {
    const { from, onTrimmed, to } = this.#options;
    const isTrimmed = code === "OFFSET_TRIMMED" && logStartOffset > (this.#position ?? 0);
    const wantsNewest = to === "end" && lastRecordsIn(from) !== undefined;
    return isTrimmed && wantsNewest && !this.#begun && onTrimmed !== "skip-to-start";
  }

  /** Moves the position past trimmed records if that is allowed, and returns whether it did. */
  async #skip(logStartOffset = 0): Promise<boolean> {
    const { from, isInNewPartition, onSkipped, onTrimmed } = this.#options;
    const position = this.#position ?? 0;
    if (logStartOffset <= position) return false;

    // If the log was trimmed between looking up the start and the first read, nothing is missed,
    // except for records that were appended after the call.
    const isFixed = isInNewPartition === true || (typeof from === "object" && "offset" in from);
    const lacksLater = startsAtCall(this.#options) && logStartOffset > (this.#asOf ?? 0);
    const isNewStart = !this.#begun && !isFixed && !lacksLater;
    if (!isNewStart && onTrimmed !== "skip-to-start") return false;

    if (!isNewStart) {
      const skipped = Math.min(logStartOffset, this.#end ?? logStartOffset) - position;
      this.#skipped += skipped;
      await inOwnContext(() => onSkipped?.(skipped));
    }

    this.#pass(logStartOffset);
    return true;
  }

  /** Whether the tail reads all records of one key. */
  get #isHistory(): boolean {
    return this.#keys?.key !== undefined && (this.#options.from ?? "start") === "start";
  }

  /** Handles the first message that the tail receives, which has no records. */
  async #begin({ highWatermark, keyIndexed }: TailResponse): Promise<void> {
    const { onSkipped, onTrimmed, to } = this.#options;
    if (to === "end") this.#end ??= highWatermark;
    const start = this.#position ?? 0;

    // A node that answers alone may be far behind.
    if (this.#options.consistency !== "local") {
      const nowMs = this.#context.clock.wallMs();
      refuseTimeAsOffset(start, highWatermark, nowMs);
      if (typeof to === "number") refuseTimeAsOffset(to, highWatermark, nowMs);
    }

    if (keyIndexed !== true || !this.#isHistory || start === 0) return;
    if (onTrimmed !== "skip-to-start") throw lostBeginning(start, SKIP_TO_START);
    this.#skipped = Math.min(start, this.#end ?? start);
    await inOwnContext(() => onSkipped?.(this.#skipped));
  }

  /** Reads from one node, and records the progress in `attempt`. */
  async *#stream(
    address: string,
    signal: AbortSignal,
    attempt: Attempt,
  ): AsyncGenerator<LogRecord[], void, void> {
    const { budget, joinsMessages, maxBytes = DEFAULT_MAX_BYTES, onEvicted } = this.#options;
    const from = this.#position ?? 0;
    using stream = new Scope().follow(signal);

    // Only the first message of the first call may skip, because no other skip would be reported.
    let calls = 0;
    let maySkip = attempt.skipsTrimmed;
    const open = (offset: number) =>
      this.#messages(address, offset, calls++ === 0 && maySkip, stream.signal);
    const { background } = this.#context;
    const source = joinsMessages ? messageBatches(open, from, maxBytes, background) : open(from);

    try {
      for await (const arrived of source) {
        attempt.slot[Symbol.dispose]();
        const messages = "frames" in arrived ? [arrived] : arrived;

        // An empty first message does not count, because the node may then fail to read.
        const isServed = ({ highWatermark, nextOffset }: TailResponse): boolean =>
          nextOffset > from || nextOffset >= highWatermark;
        attempt.isServed ||= messages.some(isServed);

        const first = messages[0] as TailResponse;
        attempt.highWatermark = first.highWatermark;
        attempt.isSkipping = true;
        if (maySkip) await this.#skip(first.nextOffset);
        if (!this.#begun) await this.#begin(first);
        attempt.isSkipping = maySkip = false;

        using claim = budget?.claim(messages, onEvicted);
        attempt.isClosed = claim?.closesStream === true;
        if (attempt.isClosed) stream.end(new LogError("CLOSED", "the loop is busy"));
        if (claim?.granted !== undefined) await within(signal, claim.granted);

        const { fault, next, records } = this.#unpack(messages);
        yield records;
        attempt.hasBadAnswer = fault !== undefined;
        if (fault !== undefined) throw fault;

        if (next > (this.#position ?? 0)) {
          // There are no more records before `next`, which may be the end of the tail.
          this.#pass(next);
          yield [];
        }
        if (attempt.isClosed) return;
      }
    } finally {
      if (joinsMessages) stream.end(new LogError("CLOSED", "the loop has ended"));
    }
  }

  /** Yields the messages of one `Tail` call. */
  async *#messages(
    address: string,
    fromOffset: number,
    skipTrimmed: boolean,
    signal: AbortSignal,
  ): AsyncGenerator<TailResponse, void, void> {
    const { maxBytes = DEFAULT_MAX_BYTES, newestOnly, to } = this.#options;
    // Until the end is known, 0 lets the node's first message fix it.
    const asOf = this.#end !== undefined ? this.#asOf : to === "end" ? 0 : undefined;
    const request: TailRequest = {
      fromOffset,
      consistency: this.#consistency,
      rawFrames: true,
      maxBytes,
      // A node that is behind would list keys that were deleted before the end.
      minHighWatermark: this.#bound ?? (newestOnly === true ? this.#end : undefined),
      key: this.#keys?.key,
      keyPrefix: this.#keys?.prefix,
      newestOnly,
      toOffset: this.#end,
      asOf,
      skipTrimmed: skipTrimmed || undefined,
      forTopic: this.#options.forTopic,
    };

    const { binding, scheduler } = this.#context;
    const channel = await binding.channel(address, signal, this.#options.consistency === "local");

    // A paused node does not refuse a connection, and pings begin only once the connection is
    // ready.
    using beginning = new Scope().limit(scheduler, BEGIN_TIMEOUT_MS, binding.congestion(address));
    using call = new Scope().follow(signal).follow(beginning.signal);
    for await (const message of channel.serverStream("Tail", request, call.signal)) {
      beginning[Symbol.dispose]();
      yield message;
    }
  }

  #unpack(messages: readonly TailResponse[]): Unpacked {
    const records: LogRecord[] = [];
    let next = this.#position ?? 0;
    for (const message of messages) {
      if (this.#keys?.key !== undefined) this.#options.onKeyAnswer?.(message);
      this.#context.binding.heardOfPartitions(message.partitions);
      this.#heard(message.highWatermark);
      if (this.#end !== undefined) this.#end = Math.max(this.#end, message.supersededTo ?? 0);
      this.#begun = true;

      try {
        this.#checkPartitions();
        if (message.nextOffset > next) this.#options.check?.(message, next);
        this.#addRecords(records, message, next);
      } catch (thrown) {
        return { records, next, fault: LogError.from(thrown) };
      }

      if (this.#isOvertaken(message, next)) {
        const before = records.filter(({ offset }) => offset < next);
        return { records: before, next, fault: overtaken(next) };
      }
      next = Math.max(next, Math.min(message.nextOffset, this.#end ?? Infinity));
    }

    return { records, next };
  }

  /**
   * Whether a compaction past the end may have removed records of the message. A node checks this
   * only for an end that was in the request, and a time may become an end later. With a filter,
   * only the node can tell such gaps from the records of other keys.
   */
  #isOvertaken({ compactedTo, frames, nextOffset }: TailResponse, from: number): boolean {
    const end = this.#end ?? Infinity;
    if (this.#keys !== undefined || compactedTo <= Math.max(end, this.#asOf ?? 0)) return false;
    return hasGap(frames, from, Math.min(end, nextOffset));
  }

  /** Adds the records of a message, starting at `from`. Throws at the first corrupt record. */
  #addRecords(records: LogRecord[], { frames, compactedTo }: TailResponse, from: number): void {
    const { partition } = this.#context.binding;
    let position = from;
    for (const frame of iterateFrames(frames)) {
      const { type, baseOffset, index, recordCount, timestamp } = frame.header;
      if (type !== "data" || baseOffset + recordCount <= position) continue;

      // This node may still have late records that the node which found the end had compacted.
      const endMs = index >= this.#periodIndex ? this.#toMs : this.#endMs;
      if (timestamp >= (endMs ?? Infinity)) this.#end = Math.min(this.#end ?? Infinity, baseOffset);
      const to = this.#end ?? Infinity;
      if (baseOffset >= to) return;

      refuseHole(position, baseOffset, compactedTo);

      if (timestamp >= (this.#startMs ?? Infinity)) {
        // A later loop must not go back to the records before the start time.
        this.#position = Math.max(position, baseOffset);
        this.#startMs = undefined;
      }
      if (this.#startMs === undefined) {
        addRecords(records, frame, { from: position, to }, codecs.bytes, partition);
      }
      position = baseOffset + recordCount;
    }
  }

  /**
   * Resolves the options `from` and `to` to offsets, unless that was already done. A tail of one
   * key saves a round trip by trying offset 0. The end `"end"` comes with the first message, so
   * that no trim or compaction can pass it before the node reads.
   */
  async #lookUp(options: SearchOptions): Promise<void> {
    const { from = "start", isInNewPartition, needsDeletions, to } = this.#options;
    const ask = (more: Partial<OffsetsRequest>) => this.#offsets(options, more);
    const last = lastRecordsIn(from);
    if (this.#isHistory) this.#position ??= 0;
    if (last === undefined) {
      this.#position ??= await offsetOf(from as From, async (more) => {
        const answer = await ask({ ...more, needsDeletions });
        // Unless a record before the start time is left, the trimmed ones may have been wanted.
        const { logStartOffset, offsetAtTimestamp = 0 } = answer;
        const mayLack = isInNewPartition === true && offsetAtTimestamp <= logStartOffset;
        return mayLack ? { ...answer, logStartOffset: 0, offsetAtTimestamp: 0 } : answer;
      });
    }

    if (typeof to === "number") this.#end ??= to;
    else if (this.#endMs !== undefined) this.#end = await this.#endAt(this.#endMs, options);

    if (last === undefined || this.#position !== undefined) return;
    const { end, start } = await findLast(last, this.#end, ask, this.#keys, options.onEnd);
    this.#position = start;
    if (to === "end") this.#end = end;
  }

  /**
   * Resolves an end time to an offset. Returns undefined if records with an earlier timestamp may
   * still be appended.
   */
  async #endAt(atTimestamp: number, options: CallOptions): Promise<number | undefined> {
    const hasCome = atTimestamp <= this.#context.clock.wallMs();
    const answer = await this.#offsets(options, { atTimestamp });
    this.#periodIndex = answer.periodIndex ?? 0;
    return hasCome || hasRecordAt(answer) ? answer.offsetAtTimestamp : undefined;
  }

  async #offsets(options: CallOptions, more?: Partial<OffsetsRequest>): Promise<OffsetsResponse> {
    const request = { consistency: this.#consistency, minHighWatermark: this.#bound, ...more };
    const answer = await callCluster(this.#context, "read", "Offsets", request, options);
    if (request.lastOfKey) this.#options.onKeyAnswer?.(answer);
    this.#context.binding.heardOfPartitions(answer.partitions);
    this.#heard(answer.highWatermark);
    return answer;
  }

  /** @throws LogError INVALID_ARGUMENT if the caller's offset could be one of several partitions */
  #checkPartitions(): void {
    if (this.#options.needsOnePartition === true) this.#context.binding.requireOnePartition();
  }

  get #bound(): number | undefined {
    return this.#options.session === true ? this.#context.seenEnd : undefined;
  }

  #heard(highWatermark: number): void {
    this.#asOf ??= highWatermark;
    this.#highWatermark = Math.max(this.#highWatermark, highWatermark);
    recordLogEnd(this.#context, highWatermark);
  }
}

function binaryKey({ offset }: LogRecord): LogError {
  return invalid(
    `the key at offset ${offset} is not UTF-8`,
    `\`balsa tail -o ${offset} -n 1 --json\` shows it; give a prefix that leaves it out`,
  );
}

function refuseUndecodable(_record: LogRecord, error: LogError): never {
  const { cause, hint } = error;
  throw copyError(error, { cause, hint: `${hint}; or skip it with onUndecodable` });
}
