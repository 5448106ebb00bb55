import { LogError } from "../common/errors.ts";
import { errorAbout } from "../common/log-hints.ts";
import { Scope, sleep } from "../common/scope.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import type {
  OffsetsResponse,
  TailRequest,
  TailResponse,
  WireConsistency,
} from "../wire/messages/log-messages.ts";
import { arrivals } from "./arrivals.ts";
import {
  Backoff,
  callCluster,
  type CallOptions,
  checkCallOptions,
  type ClientContext,
  gaveUp,
  sawEnd,
  worthRetrying,
} from "./calls.ts";
import {
  type BatchesOptions,
  checkBatchesOptions,
  checkTailOptions,
  type KeyFilter,
  keyFilter,
  offsetOf,
  type TailOptions,
} from "./read-options.ts";
import { addRecords, type Codec, codecs, decode, type LogRecord } from "./record.ts";
import { TimeSlice } from "./time-slice.ts";

/** The options that only views and groups give their tails. */
export interface InnerTailOptions<V> extends TailOptions<V> {
  /** The loop has asked for the next record, and there is none for it before this offset. */
  readonly onPassed?: ((position: number) => void) | undefined;
  /** Sees each message that moves the tail on from `position`; what it throws ends the loop. */
  readonly check?: ((message: TailResponse, position: number) => void) | undefined;
  /**
   * Only the newest record of each key, and no tombstones. The tail ends later than `to` where a
   * key has a newer record after it.
   */
  readonly newestOnly?: boolean | undefined;
  /** Records whose key is no text are not decoded: the loop does not get them. Needs a codec. */
  readonly textKeysOnly?: boolean | undefined;
  /**
   * Messages that arrived while the loop was busy become one array. Without it, a loop that waits
   * for a round trip in each turn falls behind a producer of small batches.
   */
  readonly joinsMessages?: boolean | undefined;
}

/**
 * Reads records in order, without gap or repetition. When its node is lost, it goes on at another
 * one. One loop may run at a time; a later loop goes on where the last one was left.
 */
export interface Tail<V = Uint8Array> extends AsyncIterable<LogRecord<V>>, AsyncDisposable {
  /** The same records in arrays, which is faster: there is one `await` for many records. */
  batches(options?: BatchesOptions): AsyncIterable<LogRecord<V>[]>;
  /** Offset of the next record; `undefined` until the start is known. */
  readonly position: number | undefined;
  /** Records between the position and the newest known high watermark. */
  readonly lag: number;
  /**
   * Offsets that `onTrimmed: "skip-to-start"` skipped. On a compacted log some of them may have had
   * no record any more.
   */
  readonly skipped: number;
  /** Ends the running loop. */
  close(): Promise<void>;
}

interface Unpacked {
  readonly records: LogRecord[];
  /** There are no other records before it. */
  readonly next: number;
  /** Thrown when the loop has got the records. */
  readonly fault?: LogError;
}

/** Twice the largest batch that a producer makes by default, so that one read is enough. */
const DEFAULT_MAX_BYTES = 512 * 1024;
/** A node whose first message takes longer is given up: it may be paused. */
const BEGIN_TIMEOUT_MS = 5000;

export class TailIterator<V> implements Tail<V> {
  readonly #context: ClientContext;
  readonly #options: InnerTailOptions<V>;
  readonly #slice: TimeSlice;
  readonly #consistency: WireConsistency;
  readonly #keys: KeyFilter | undefined;
  readonly #closing = new AbortController();
  #position: number | undefined;
  #end: number | undefined;
  #highWatermark = 0;
  #skipped = 0;
  /** A node has served the position: records that are trimmed from now on were missed. */
  #begun = false;
  #iterating = false;

  constructor(context: ClientContext, options: InnerTailOptions<V>) {
    checkTailOptions(options);
    checkCallOptions({ timeoutMs: options.timeoutMs });
    this.#context = context;
    this.#options = options;
    this.#keys = keyFilter(options);
    this.#slice = new TimeSlice(context);
    this.#consistency =
      options.consistency === "local" ? "CONSISTENCY_LOCAL" : "CONSISTENCY_LINEARIZABLE";
  }

  get position(): number | undefined {
    return this.#position;
  }

  get lag(): number {
    return Math.max(0, this.#highWatermark - (this.#position ?? 0));
  }

  get skipped(): number {
    return this.#skipped;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<LogRecord<V>, void, void> {
    using scope = this.#openScope();
    const { signal } = scope;
    for await (const batch of this.#iterate(signal)) {
      for (const record of batch) {
        if (this.#slice.isOver) await this.#slice.next();
        if (signal.aborted) return this.#throwUnlessStopped(signal.reason);
        this.#position = record.offset + 1;
        yield record;
      }
    }
  }

  async *batches(options: BatchesOptions = {}): AsyncGenerator<LogRecord<V>[], void, void> {
    checkBatchesOptions(this.#context, options);
    using scope = this.#openScope();
    const { signal } = scope;
    for await (const records of this.#iterate(signal)) {
      for (const batch of inParts(records, options.maxRecords ?? Infinity)) {
        if (this.#slice.isOver) await this.#slice.next();
        if (signal.aborted) return this.#throwUnlessStopped(signal.reason);
        this.#position = (batch.at(-1)?.offset ?? 0) + 1;
        yield batch;
      }
    }
  }

  async close(): Promise<void> {
    this.#closing.abort();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** The scope of one loop. */
  #openScope(): Scope {
    const { signal, timeoutMs } = this.#options;
    const { closing, scheduler } = this.#context;
    const scope = new Scope().follow(closing).follow(this.#closing.signal).follow(signal);
    return timeoutMs === undefined ? scope : scope.limit(scheduler, timeoutMs);
  }

  /** A loop that was stopped ends without an error; one whose time is over, or client, does not. */
  #throwUnlessStopped(thrown: unknown): void {
    if (this.#closing.signal.aborted || this.#options.signal?.aborted === true) return;
    throw thrown instanceof LogError ? errorAbout(this.#context.binding.name, thrown) : thrown;
  }

  async *#iterate(signal: AbortSignal): AsyncGenerator<LogRecord<V>[], void, void> {
    if (this.#iterating)
      throw new LogError("INVALID_ARGUMENT", "the tail is already being read", {
        hint: "make another tail for a second loop",
      });
    this.#iterating = true;
    const { codec } = this.#options;
    try {
      for await (const records of this.#resuming(signal)) {
        if (codec === undefined) yield records as LogRecord<V>[];
        else yield* this.#decoding(records, codec, signal);
      }
    } catch (thrown) {
      this.#throwUnlessStopped(thrown);
    } finally {
      this.#iterating = false;
    }
  }

  /** Reports a record that cannot be decoded only when the loop has got all earlier ones. */
  async *#decoding(
    records: readonly LogRecord[],
    codec: Codec<V>,
    signal: AbortSignal,
  ): AsyncGenerator<LogRecord<V>[], void, void> {
    const { onUndecodable = refuseUndecodable, textKeysOnly } = this.#options;
    let decoded: LogRecord<V>[] = [];
    for (const record of records) {
      if (this.#slice.isOver) await this.#slice.next();
      signal.throwIfAborted();
      if (textKeysOnly === true && typeof record.key !== "string") continue;
      try {
        decoded.push(decodeInPlace(record, codec));
      } catch (thrown) {
        if (decoded.length > 0) yield decoded;
        decoded = [];
        signal.throwIfAborted();
        await onUndecodable(record, LogError.from(thrown));
        this.#pass(record.offset + 1);
      }
    }
    if (decoded.length > 0) yield decoded;
  }

  /** Moves on without a record for the loop. */
  #pass(position: number): void {
    this.#position = position;
    this.#options.onPassed?.(position);
  }

  /** Reads one stream after the other; each begins where the last one broke. */
  async *#resuming(signal: AbortSignal): AsyncGenerator<LogRecord[], void, void> {
    const { binding, clock, policy, random, scheduler, view } = this.#context;
    const backoff = new Backoff(policy, random);
    let lostMs: number | undefined;
    const served = (): void => {
      lostMs = undefined;
      backoff.reset();
    };
    await this.#lookUp({ signal });
    while (!this.#done) {
      const address = view.anyMember();
      try {
        for await (const batch of this.#stream(address, signal, served)) {
          if (batch.length > 0) yield batch;
          if (this.#done) return;
        }
        throw new LogError("UNAVAILABLE", "the node ended the stream");
      } catch (thrown) {
        const error = this.#naming(LogError.from(thrown));
        if (signal.aborted) throw error;
        if (await this.#skip(error)) continue;
        const nowMs = clock.nowMs();
        lostMs ??= nowMs;
        this.#checkPatience(binding.failed(address, error), nowMs - lostMs);
        view.avoid(address);
      }
      await sleep(scheduler, backoff.next(), signal);
    }
  }

  /** @throws the error when it will not pass, or no node has served the tail for too long */
  #checkPatience(error: LogError, lostForMs: number): void {
    const { policy } = this.#context;
    const passing = worthRetrying(error) || error.code === "TIMEOUT" || error.code === "ABORTED";
    if (!policy.enabled || !passing) throw error;
    if (lostForMs < policy.maxElapsedMs) return;
    throw gaveUp(new LogError("TIMEOUT", "no node serves the tail"), error, lostForMs);
  }

  get #done(): boolean {
    return this.#end !== undefined && (this.#position ?? 0) >= this.#end;
  }

  /** Names the first missing offset. (The node names the one that it wanted to send next.) */
  #naming(error: LogError): LogError {
    const { code, logStartOffset, hint } = error;
    if (code !== "OFFSET_TRIMMED" || logStartOffset === undefined) return error;
    const message = `offset ${this.#position} is gone; the log starts at ${logStartOffset}`;
    return new LogError(code, message, { logStartOffset, hint, cause: error });
  }

  /** Moves the position over trimmed records, if that is allowed; returns whether it did. */
  async #skip({ code, logStartOffset }: LogError): Promise<boolean> {
    const { from, onSkipped, onTrimmed } = this.#options;
    const position = this.#position ?? 0;
    if (code !== "OFFSET_TRIMMED" || logStartOffset === undefined || logStartOffset <= position)
      return false;
    // The log was trimmed between the look-up of the start and the first read: nothing is missed.
    const isNewStart = !this.#begun && !(typeof from === "object" && "offset" in from);
    if (!isNewStart && onTrimmed !== "skip-to-start") return false;
    if (!isNewStart) {
      const skipped = Math.min(logStartOffset, this.#end ?? logStartOffset) - position;
      this.#skipped += skipped;
      await onSkipped?.(skipped);
    }
    this.#pass(logStartOffset);
    return true;
  }

  /** Calls `served` when the node moves the tail on, or has nothing more for it. */
  async *#stream(
    address: string,
    signal: AbortSignal,
    served: () => void,
  ): AsyncGenerator<LogRecord[], void, void> {
    const { joinsMessages = false, maxBytes = DEFAULT_MAX_BYTES, newestOnly } = this.#options;
    const request: TailRequest = {
      fromOffset: this.#position ?? 0,
      consistency: this.#consistency,
      rawFrames: true,
      maxBytes,
      minHighWatermark: this.#bound,
      keyPrefix: this.#keys?.prefix,
      newestOnly,
    };
    const { binding, scheduler } = this.#context;
    const channel = await binding.channel(address, signal, this.#options.consistency === "local");
    // A connection to a paused node is not refused, and no ping tests it before it is ready.
    using beginning = new Scope().limit(scheduler, BEGIN_TIMEOUT_MS, binding.congestion(address));
    using stream = new Scope().follow(signal).follow(beginning.signal);
    const source = channel.serverStream("Tail", request, stream.signal);
    try {
      for await (const arrived of joinsMessages ? arrivals(source, weightOf, maxBytes) : source) {
        beginning[Symbol.dispose]();
        const messages = "frames" in arrived ? [arrived] : arrived;
        // Not the empty first message of a node that then fails to read.
        const isServed = ({ highWatermark, nextOffset }: TailResponse): boolean =>
          nextOffset > request.fromOffset || nextOffset >= highWatermark;
        if (messages.some(isServed)) served();
        const { fault, next, records } = this.#unpack(messages);
        // A node selects by prefix only, and an older one not at all.
        yield this.#keys === undefined ? records : records.filter(this.#keys.has);
        if (fault !== undefined) throw fault;
        if (next <= (this.#position ?? 0)) continue;
        // There are no more records before `next`, which may be the end of the tail.
        this.#pass(next);
        yield [];
      }
    } finally {
      if (joinsMessages) stream.end(new LogError("CLOSED", "the loop has ended"));
    }
  }

  #unpack(messages: readonly TailResponse[]): Unpacked {
    const records: LogRecord[] = [];
    let next = this.#position ?? 0;
    for (const message of messages) {
      this.#heard(message.highWatermark);
      if (this.#end !== undefined) this.#end = Math.max(this.#end, message.supersededTo ?? 0);
      this.#begun = true;
      try {
        if (message.nextOffset > next) this.#options.check?.(message, next);
        this.#addRecords(records, message, next);
      } catch (thrown) {
        return { records, next, fault: LogError.from(thrown) };
      }
      next = Math.max(next, Math.min(message.nextOffset, this.#end ?? Infinity));
    }
    return { records, next };
  }

  /** Adds the records of a message from `from` to the end; throws at the first corrupt one. */
  #addRecords(records: LogRecord[], { frames, compactedTo }: TailResponse, from: number): void {
    const to = this.#end ?? Infinity;
    let position = from;
    for (const frame of iterateFrames(frames)) {
      const { type, baseOffset, recordCount } = frame.header;
      if (type !== "data" || baseOffset + recordCount <= position) continue;
      if (baseOffset >= to) return;
      if (baseOffset > position && baseOffset > compactedTo)
        throw new LogError("CORRUPT", `after offset ${position - 1} came ${baseOffset}`, {
          hint: "a node served a log with a hole: run `balsa verify` on it",
        });
      addRecords(records, frame, { from: position, to }, codecs.bytes);
      position = baseOffset + recordCount;
    }
  }

  /** Turns `from` and `to` into offsets, once. */
  async #lookUp(options: CallOptions): Promise<void> {
    const { from = "start", to } = this.#options;
    this.#position ??= await offsetOf(from, (atTimestamp) => this.#offsets(options, atTimestamp));
    if (to === undefined || this.#end !== undefined) return;
    this.#end = to === "end" ? (await this.#offsets(options)).highWatermark : to;
  }

  async #offsets(options: CallOptions, atTimestamp?: number): Promise<OffsetsResponse> {
    const minHighWatermark = this.#bound;
    const request = { consistency: this.#consistency, atTimestamp, minHighWatermark };
    const answer = await callCluster(this.#context, "read", "Offsets", request, options);
    this.#heard(answer.highWatermark);
    return answer;
  }

  get #bound(): number | undefined {
    return this.#options.session === true ? this.#context.seenEnd : undefined;
  }

  #heard(highWatermark: number): void {
    this.#highWatermark = Math.max(this.#highWatermark, highWatermark);
    sawEnd(this.#context, highWatermark);
  }
}

/** A message without records takes memory, too. */
function weightOf({ frames }: TailResponse): number {
  return frames.length + 256;
}

function* inParts<T>(items: T[], maxLength: number): Generator<T[]> {
  if (items.length <= maxLength) yield items;
  else for (let at = 0; at < items.length; at += maxLength) yield items.slice(at, at + maxLength);
}

/** A copy of each record would cost more than most codecs. */
function decodeInPlace<V>(record: LogRecord, codec: Codec<V>): LogRecord<V> {
  const changed: { value: unknown } = record;
  if (record.value !== null) changed.value = decode(record.value, codec, record.offset);
  return changed as LogRecord<V>;
}

function refuseUndecodable(_record: LogRecord, { cause, code, hint, message }: LogError): never {
  throw new LogError(code, message, { cause, hint: `${hint}; or skip it with onUndecodable` });
}
