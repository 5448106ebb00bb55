import { LogError } from "../common/errors.ts";
import { type Deferred, deferred } from "../common/promises.ts";
import type { FrameHeader } from "../common/frame.ts";
import { afterCongestion, type Random, randomInteger } from "../common/ports.ts";
import { Scope, sleep } from "../common/scope.ts";
import type { Channel } from "../wire/call-network.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import type { FoundAppend, OpenProducer, ProducerOpened } from "../wire/messages/log-messages.ts";
import { type AppendBuffer, markWritten } from "./append-buffer.ts";
import { AppendStream, type BatchSender, isFinal, LeaderLivenessCheck } from "./append-stream.ts";
import { Backoff, type ClientContext } from "./calls.ts";

/**
 * The client gives up on a node that does not open a name or stream in this time: it may be paused.
 */
const OPEN_TIMEOUT_MS = 3000;

/**
 * A cluster elects a new leader within a few tenths of a second. For this long, the pauses between
 * attempts stay short, because doubling pauses would outlast the election.
 */
const ELECTION_MS = 1000;
const ELECTION_PAUSE_MS = 50;

/**
 * Keeps one stream to the leader open while there is something to append. When a stream is lost,
 * the session
 * 1. opens the next stream under a new epoch,
 * 2. reads the log to find out which of the unacknowledged batches were written,
 * 3. sends the other batches again, in order,
 * 4. allows new appends.
 *
 * A named producer opens its name first. It may send appends again even if their outcome cannot be
 * read, because the leader recognizes duplicates. docs/internals/wire.md explains why this writes
 * every record exactly once.
 */
export class ProducerSession {
  readonly #context: ClientContext;
  readonly #buffer: AppendBuffer;
  readonly #sender: BatchSender;
  readonly #name: string | undefined;
  /** A random number with which a named producer identifies itself when it reopens its name. */
  readonly #holder: number;
  /** The producer id. For a named producer, it is 0 until the leader has assigned one. */
  #producerId: number;
  readonly #backoff: Backoff;
  readonly #closing = new Scope();
  /** The time at which attempts began to fail. Undefined while appends are acknowledged. */
  #failingSinceMs: number | undefined;
  #lastFailure: LogError | undefined;
  /** The address of the node that opened the latest stream. */
  #uploadsTo: string | undefined;
  /** True if the last stream ended because the leader temporarily accepts no appends. */
  #isRefused = false;
  #epoch = 0;
  #running = false;
  /** Resolves with the next sequence when the name is opened for the first time. */
  #beginning: Deferred<number> | undefined;
  #ended: LogError | undefined;
  /**
   * The barrier of the stream on which the unacknowledged batches were sent. No node has them below
   * this offset. The barrier of an earlier stream would be unsafe, because the end of its leader's
   * log may have been rolled back.
   */
  #barrier = 0;
  /**
   * The term of that stream's leader. A leader of an older term cannot know about those batches.
   */
  #term = 0;

  constructor(
    context: ClientContext,
    buffer: AppendBuffer,
    sender: BatchSender,
    name: string | undefined,
  ) {
    this.#context = context;
    this.#buffer = buffer;
    this.#sender = sender;
    this.#name = name;
    this.#holder = randomProducerId(context.random);
    this.#producerId = name === undefined ? this.#holder : 0;
    this.#backoff = new Backoff(context.policy, context.random);
  }

  /** The error of the last attempt. Undefined once a stream is ready. */
  get lastFailure(): LogError | undefined {
    return this.#lastFailure;
  }

  /** Returns the milliseconds since appends were last seen moving over a slow link. */
  sinceCongested(): number {
    const address = this.#uploadsTo;
    // Appends that the leader keeps refusing do not count as progress.
    const isStuck = this.#isRefused && this.#sender.stream?.acknowledged !== true;
    if (address === undefined || isStuck) return Number.POSITIVE_INFINITY;
    return this.#context.binding.congestion(address)();
  }

  /**
   * The reason why this producer can never append again, such as another program having its name.
   */
  get ended(): LogError | undefined {
    return this.#ended;
  }

  /** Opens the name if that is not done yet. Resolves with the sequence after the last record. */
  begin(): Promise<number> {
    this.#beginning ??= deferred<number>();
    this.#beginning.promise.catch(() => undefined);
    this.wake();
    return this.#beginning.promise;
  }

  /**
   * Connects to the leader if the session is not running. The producer calls it for every append.
   */
  wake(): void {
    if (this.#running || this.#closing.signal.aborted) return;
    this.#running = true;
    void this.#run();
  }

  close(error: LogError): void {
    this.#beginning?.reject(error);
    this.#closing.end(error);
    this.#sender.stream?.finish();
  }

  /** Opens one stream after another while there is work to do. Never rejects. */
  async #run(): Promise<void> {
    const { binding, closing, policy, endpoints } = this.#context;
    let hinted = false;
    while (this.#isNeeded && !this.#closing.signal.aborted) {
      const address = endpoints.leaderOrNext();
      const served = await this.#serve(address).catch((thrown: unknown) => LogError.from(thrown));
      const reason = binding.failed(address, served);
      const named = endpoints.leaderFailed(address, reason);
      this.#buffer.dropAbandoned();
      if (!this.#isNeeded) break;
      if (this.#name !== undefined && reason.code === "SEQUENCE_CONFLICT") this.#end(reason);
      if (closing.aborted) this.#end(LogError.from(closing.reason));
      if (!policy.enabled || isFinal(reason) || this.#ended !== undefined)
        this.#rejectAll(this.#ended ?? reason);
      this.#lastFailure = reason;
      this.#isRefused = reason.code === "BACKPRESSURE" || reason.code === "STORAGE_FULL";
      // Skip the pause if the error names the leader, but not twice in a row: two nodes may name
      // each other.
      hinted = named && !hinted;
      if (!hinted) await this.#pause(reason);
    }
    this.#running = false;
  }

  get #isNeeded(): boolean {
    const begins = this.#beginning !== undefined && this.#producerId === 0;
    return begins || !this.#buffer.empty;
  }

  #end({ code, message, hint }: LogError): void {
    this.#ended = new LogError(code, message, { hint });
  }

  async #pause({ retryAfterMs = 0 }: LogError): Promise<void> {
    const { clock, scheduler } = this.#context;
    this.#failingSinceMs ??= clock.nowMs();
    const electing = clock.nowMs() - this.#failingSinceMs < ELECTION_MS;
    const pauseMs = this.#backoff.next(electing ? ELECTION_PAUSE_MS : undefined);
    await sleep(scheduler, Math.max(pauseMs, retryAfterMs), this.#closing.signal).catch(
      () => undefined,
    );
  }

  /** Opens a stream and appends on it. Resolves with the reason when the stream ends. */
  async #serve(address: string): Promise<LogError> {
    const channel = await this.#context.binding.channel(address, this.#closing.signal);
    const open = await this.#nextEpoch(channel, address);
    const stream = new AppendStream(
      this.#context,
      address,
      channel,
      open,
      this.#buffer,
      this.#sender,
    );
    using liveness = new LeaderLivenessCheck(this.#context, stream, this.#term);
    using scope = new Scope().follow(this.#closing.signal);
    void stream.ended.then((reason) => scope.end(reason));
    try {
      const opened = await this.#opened(stream);
      liveness.term = opened.term;
      this.#uploadsTo = address;
      this.#context.endpoints.leaderFound(address, { id: opened.leaderId, term: opened.term });
      await this.#resolveUnknown(channel, opened.barrier, scope.signal);
      this.#barrier = opened.barrier;
      this.#term = opened.term;
      this.#resend(stream);
      this.#lastFailure = undefined;
      this.#sender.stream = stream;
      this.#sender.schedule();
      return await stream.ended;
    } catch (thrown) {
      return LogError.from(thrown);
    } finally {
      this.#sender.stream = undefined;
      if (stream.acknowledged) {
        this.#backoff.reset();
        this.#failingSinceMs = undefined;
      }
      stream.cancel(new LogError("ABORTED", "the stream is not needed any more"));
    }
  }

  async #nextEpoch(channel: Channel, address: string): Promise<OpenProducer> {
    if (this.#name === undefined) this.#epoch++;
    else await this.#openName(channel, address, this.#name);
    return { producerId: this.#producerId, producerEpoch: this.#epoch };
  }

  /**
   * Opens the name at the leader, under a new epoch. A producer that has lost its name to another
   * program never takes it back, because then both would write.
   */
  async #openName(channel: Channel, address: string, name: string): Promise<void> {
    const { binding, scheduler } = this.#context;
    using scope = new Scope()
      .follow(this.#closing.signal)
      .limit(scheduler, OPEN_TIMEOUT_MS, binding.congestion(address));
    const request = { name, holder: this.#holder, resumes: this.#producerId !== 0 };
    const opening = channel.unary("OpenName", request, scope.signal, true);
    const opened = await opening.catch((thrown: unknown) => {
      const { code, hint, leader, message, term } = LogError.from(thrown);
      // Opening a name twice is harmless, so an unknown outcome can be reported as a failure.
      const error = new LogError(code, message, { hint, leader, term });
      if (code === "PRODUCER_FENCED") this.#end(error);
      throw error;
    });
    if (this.#producerId !== 0 && opened.producerId !== this.#producerId)
      throw new LogError("SEQUENCE_CONFLICT", `the log has forgotten what "${name}" appended`, {
        hint: "make a new producer, and compare its lastSequence with what was to be written",
      });
    if (this.#producerId === 0) this.#buffer.continueAt(opened.nextSequence);
    this.#producerId = opened.producerId;
    this.#epoch = opened.producerEpoch;
    this.#beginning ??= deferred<number>();
    this.#beginning.resolve(opened.nextSequence);
  }

  async #opened(stream: AppendStream): Promise<ProducerOpened> {
    const { binding, scheduler } = this.#context;
    const congestion = binding.congestion(stream.address);
    const cancel = afterCongestion(scheduler, OPEN_TIMEOUT_MS, congestion, () =>
      stream.cancel(new LogError("UNAVAILABLE", `no answer within ${OPEN_TIMEOUT_MS} ms`)),
    );
    const opened = await stream.opened.finally(cancel);
    // A deposed leader that does not know it yet still opens streams, and its barrier may be below
    // what a newer leader has written (docs/decisions/0004).
    if (opened.term >= this.#term) return opened;
    throw new LogError(
      "UNAVAILABLE",
      `${opened.leaderId} still leads term ${opened.term}, but term ${this.#term} has been seen`,
      { hint: "try again: the client is looking for the newer leader" },
    );
  }

  /**
   * Reads the log to find out which of the unacknowledged batches were written. A batch that is not
   * found below the barrier will never be written. Throws if this node cannot serve the read.
   */
  async #resolveUnknown(channel: Channel, barrier: number, signal: AbortSignal): Promise<void> {
    if (![...this.#buffer.sent()].some(({ maybeWritten }) => maybeWritten)) return;
    const from = Math.max(this.#buffer.acknowledgedEnd, this.#barrier);
    try {
      for await (const found of this.#committedAppends(channel, from, barrier, signal))
        this.#buffer.acknowledge(found.sequence, found.offset, found.term, found.index);
    } catch (thrown) {
      const error = LogError.from(thrown);
      if (error.code !== "OFFSET_TRIMMED") throw error;
      // A named producer sends all batches again, and the leader recognizes the duplicates.
      if (this.#name !== undefined) {
        for (const batch of this.#buffer.sent()) batch.unproven ||= batch.maybeWritten;
        return;
      }
      // That part of the log is gone. Only batches that were certainly not written are sent again.
      const message = "the log was trimmed before the append's outcome could be read";
      const { logStartOffset } = error;
      const lost = new LogError(error.code, message, { outcome: "unknown", logStartOffset });
      for (const batch of this.#buffer.sent())
        if (batch.maybeWritten) this.#buffer.reject(batch, lost);
    }
    for (const batch of this.#buffer.sent()) markWritten(batch, false);
  }

  /** Yields this producer's committed appends from the offset `from` up to the barrier. */
  async *#committedAppends(
    channel: Channel,
    from: number,
    barrier: number,
    signal: AbortSignal,
  ): AsyncGenerator<FoundAppend, void, void> {
    try {
      for await (const header of this.#committedHeaders(channel, from, barrier, signal)) {
        const { producer, baseOffset: offset, term, index } = header;
        if (producer?.id === this.#producerId)
          yield { sequence: producer.sequence, offset, term, index };
      }
    } catch (thrown) {
      if (LogError.from(thrown).code !== "PERMISSION_DENIED") throw thrown;
      yield* this.#foundAppends(channel, from, barrier, signal);
    }
  }

  /** Asks the node to find the committed appends, for a client that may append but not read. */
  async *#foundAppends(
    channel: Channel,
    from: number,
    barrier: number,
    signal: AbortSignal,
  ): AsyncGenerator<FoundAppend, void, void> {
    for (let fromOffset = from; fromOffset < barrier; ) {
      const request = { producerId: this.#producerId, fromOffset };
      const found = await channel.unary("FindAppends", request, signal);
      if (found.compactedTo > from) throw compacted(from, found.compactedTo);
      yield* found.appends;
      fromOffset = found.nextOffset;
    }
  }

  /**
   * Yields the headers of all committed entries from `from` up to the barrier. It waits until the
   * node's high watermark reaches the barrier, because only then is a missing entry known to be
   * missing.
   */
  async *#committedHeaders(
    channel: Channel,
    from: number,
    barrier: number,
    signal: AbortSignal,
  ): AsyncGenerator<FrameHeader, void, void> {
    if (from >= barrier) return;
    const request = {
      fromOffset: from,
      consistency: "CONSISTENCY_LINEARIZABLE",
      rawFrames: true,
      maxBytes: 0,
    } as const;
    for await (const message of channel.serverStream("Tail", request, signal)) {
      const { frames, compactedTo } = message;
      if (compactedTo > from) throw compacted(from, compactedTo);
      for (const { header } of iterateFrames(frames)) {
        if (header.baseOffset >= barrier) return;
        yield header;
        if (header.baseOffset + header.recordCount >= barrier) return;
      }
    }
  }

  /** Resends the batches that are not in the log, in order and with the same sequences. */
  #resend(stream: AppendStream): void {
    this.#buffer.regroup();
    for (const batch of this.#buffer.sent()) {
      markWritten(batch, true);
      stream.send([batch]);
    }
  }

  #rejectAll({ code, message, leader, term, hint }: LogError): void {
    const details = { leader, term, hint };
    const unknown = new LogError(code, message, { ...details, outcome: "unknown" });
    const failed = new LogError(code, message, details);
    this.#buffer.rejectAll(failed, unknown);
    if (this.#producerId !== 0) return;
    this.#beginning?.reject(failed);
    this.#beginning = undefined;
  }
}

/** The error for a compacted range, in which a missing record may have been written and removed. */
function compacted(from: number, logStartOffset: number): LogError {
  const message = `the log from offset ${from} on is compacted`;
  return new LogError("OFFSET_TRIMMED", message, { logStartOffset });
}

/**
 * Draws a random nonzero id, so that producers do not collide. The highest ids are reserved for
 * named producers.
 */
function randomProducerId(random: Random): number {
  const high = randomInteger(random, 0, 0x1f_fffe);
  const low = randomInteger(random, 1, 0xffff_ffff);
  return high * 0x1_0000_0000 + low;
}
