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

/** A node that does not open the name or the stream within this is given up: it may be paused. */
const OPEN_TIMEOUT_MS = 3000;

/**
 * A cluster that lost its leader has the next one within a few tenths of a second. For this long
 * the pauses between attempts stay short: doubled, they would outlast the election.
 */
const ELECTION_MS = 1000;
const ELECTION_PAUSE_MS = 50;

/**
 * Keeps one stream to the leader while there is something to append. After every loss it
 * 1. opens the next stream under a new epoch,
 * 2. reads in the log which of the unacknowledged batches are written,
 * 3. sends the others again, in order,
 * 4. lets new appends through.
 *
 * A named producer opens its name first. Its appends may be sent again even if their fate cannot be
 * read, because the log recognises repetitions. Why this writes every record once:
 * docs/internals/wire.md.
 */
export class ProducerSession {
  readonly #context: ClientContext;
  readonly #buffer: AppendBuffer;
  readonly #sender: BatchSender;
  readonly #name: string | undefined;
  /** A random number, which a named producer proves itself with when it opens its name again. */
  readonly #holder: number;
  /** Of a named producer: 0 until the log has given it one. */
  #producerId: number;
  readonly #backoff: Backoff;
  readonly #closing = new Scope();
  /** When the attempts began to fail; undefined while appends are acknowledged. */
  #failingSinceMs: number | undefined;
  #lastFailure: LogError | undefined;
  /** The node of the last stream that opened. */
  #uploadsTo: string | undefined;
  /** The last stream ended because the leader takes no appends for now. */
  #isRefused = false;
  #epoch = 0;
  #running = false;
  /** Settled when the name is open for the first time, with the sequence that is next. */
  #beginning: Deferred<number> | undefined;
  #ended: LogError | undefined;
  /**
   * Barrier of the stream on which the unacknowledged batches were sent: no node has them below it.
   * Never that of an earlier stream: its leader's tail may have been rolled back.
   */
  #barrier = 0;
  /** Term of that stream's leader. A leader of an older term cannot know what was sent to it. */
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

  /** Why the last attempt failed; undefined once a stream is ready. */
  get lastFailure(): LogError | undefined {
    return this.#lastFailure;
  }

  /** Milliseconds since appends were last seen on their way over a slow link. */
  sinceCongested(): number {
    const address = this.#uploadsTo;
    // Appends that are sent and refused again and again make no progress.
    const isStuck = this.#isRefused && this.#sender.stream?.acknowledged !== true;
    if (address === undefined || isStuck) return Number.POSITIVE_INFINITY;
    return this.#context.binding.congestion(address)();
  }

  /** Why this named producer can never append again: another program has the name, for instance. */
  get ended(): LogError | undefined {
    return this.#ended;
  }

  /** Opens the name, unless that was done. Resolves with the sequence after the last record. */
  begin(): Promise<number> {
    this.#beginning ??= deferred<number>();
    this.#beginning.promise.catch(() => undefined);
    this.wake();
    return this.#beginning.promise;
  }

  /** Connects, unless it is connected. Called after every append. */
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

  /** Never rejects. */
  async #run(): Promise<void> {
    const { binding, closing, policy, view } = this.#context;
    let hinted = false;
    while (this.#isNeeded && !this.#closing.signal.aborted) {
      const address = view.leaderOrNext();
      const served = await this.#serve(address).catch((thrown: unknown) => LogError.from(thrown));
      const reason = binding.failed(address, served);
      const named = view.leaderFailed(address, reason);
      this.#buffer.dropAbandoned();
      if (!this.#isNeeded) break;
      if (this.#name !== undefined && reason.code === "SEQUENCE_CONFLICT") this.#end(reason);
      if (closing.aborted) this.#end(LogError.from(closing.reason));
      if (!policy.enabled || isFinal(reason) || this.#ended !== undefined)
        this.#rejectAll(this.#ended ?? reason);
      this.#lastFailure = reason;
      this.#isRefused = reason.code === "BACKPRESSURE" || reason.code === "STORAGE_FULL";
      // A named leader is asked at once, but two nodes that name each other are not asked in turn.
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

  /** One stream from its opening to its end; resolves with the reason of the end. */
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
      this.#context.view.leaderFound(address, { id: opened.leaderId, term: opened.term });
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
   * Opens the name at the leader, under a new epoch. A program that had it and lost it to another
   * one never takes it back: both would write.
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
      // A name may be opened twice, so it does not matter whether this opening is in the log.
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
    // A leader that was deposed and does not know it yet still opens streams, and its barrier may
    // lie below what a newer leader has written (docs/decisions/0004).
    if (opened.term >= this.#term) return opened;
    throw new LogError(
      "UNAVAILABLE",
      `${opened.leaderId} still leads term ${opened.term}, but term ${this.#term} has been seen`,
      { hint: "try again: the newer leader is sought" },
    );
  }

  /**
   * Reads which of the unacknowledged batches are in the log. Those that are missing below the
   * barrier never will be. Throws when that cannot be read at this node.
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
      // They are sent again, and the log recognises those that it has.
      if (this.#name !== undefined) {
        for (const batch of this.#buffer.sent()) batch.unproven ||= batch.maybeWritten;
        return;
      }
      // That part of the log is gone. Batches that were certainly not written are sent again.
      const message = "the log was trimmed before the append's fate could be read";
      const { logStartOffset } = error;
      const lost = new LogError(error.code, message, { outcome: "unknown", logStartOffset });
      for (const batch of this.#buffer.sent())
        if (batch.maybeWritten) this.#buffer.reject(batch, lost);
    }
    for (const batch of this.#buffer.sent()) markWritten(batch, false);
  }

  /** This producer's committed appends from `from` up to the barrier. */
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

  /** The same for a client that may append and not read: the node looks for it. */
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
   * The headers of all committed entries from `from` up to the barrier. Waits until the node's high
   * watermark has reached the barrier: an entry is known to be missing only when all are committed.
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

  /** Sends what is certainly not in the log again, under the same sequences and in order. */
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

/** A record that is missing there may have been compacted away. */
function compacted(from: number, logStartOffset: number): LogError {
  const message = `the log from offset ${from} on is compacted`;
  return new LogError("OFFSET_TRIMMED", message, { logStartOffset });
}

/** Random bits, never 0: two producers do not meet. The highest numbers belong to names. */
function randomProducerId(random: Random): number {
  const high = randomInteger(random, 0, 0x1f_fffe);
  const low = randomInteger(random, 1, 0xffff_ffff);
  return high * 0x1_0000_0000 + low;
}
