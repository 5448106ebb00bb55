import { noAnswerWithin } from "../../common/connection-failures.ts";
import { copyError, LogError } from "../../common/errors.ts";
import { nameTaken } from "../../common/log-errors.ts";
import { afterCongestion, type Random, randomInteger } from "../../common/platform.ts";
import { partitionsOfName } from "../../common/producer-routing.ts";
import { Scope, sleep, within } from "../../common/scope.ts";
import type { Channel } from "../../wire/call-network.ts";
import type { OpenNameResponse, ProducerOpened } from "../../wire/messages/log-messages.ts";
import {
  type AppendBuffer,
  markWritten,
  type ProducerOptions,
  type SentBatch,
} from "./append-buffer.ts";
import { AppendStream, type BatchSender, LeaderLivenessCheck } from "./append-stream.ts";
import type { ClientContext } from "../connection/calls.ts";
import { committedAppends } from "./find-appends.ts";
import { isFinal, Retries } from "../connection/retries.ts";

/**
 * The client gives up on a node that does not open a name or stream in this time: it may be paused.
 */
const OPEN_TIMEOUT_MS = 3000;

/**
 * A stream is closed after a whole period of this length without an acknowledgement. A search for a
 * lost acknowledgement begins where the stream was opened at the earliest, so it never covers more
 * than two idle periods of the log.
 */
const IDLE_PERIOD_MS = 3000;

/**
 * The address of a producer without an open stream. Any traffic on a link then belongs to other
 * calls, so only its earlier streams and the busy thread of `open` count as congestion.
 */
const NO_LINK = "no link";

export interface SessionOptions extends Pick<ProducerOptions, "name" | "stopOnFailure"> {
  /** Whether the producer writes to all partitions of a topic. */
  readonly coversTopic: boolean;
}

export interface SessionEvents {
  readonly running: (isRunning: boolean) => void;
  /** Called before anything is sent, and whenever a node reports the number of partitions. */
  readonly heardOfPartitions: (partitions: number | undefined) => void;
  /** @param isLast true if the session gives up, and rejects the appends that it still has then */
  readonly attemptFailed: (error: LogError, isLast: boolean) => void;
  /** Called when the producer has lost its name. */
  readonly ended: (reason: LogError) => void;
}

/**
 * Keeps one stream to the leader open while there is something to append. When a stream is lost,
 * the session
 * 1. opens the next stream under a new epoch,
 * 2. asks the leader which of the unacknowledged batches were written,
 * 3. sends the other batches again, in order, except those that a later batch has overtaken,
 * 4. allows new appends.
 *
 * A named producer first registers its name with the leader. It may send appends again even if
 * their outcome cannot be read, because the leader recognizes duplicates. docs/internals/wire.md
 * explains why this writes every record exactly once.
 */
export class ProducerSession {
  /** What the log had under the producer's name when this producer took it. */
  firstOpening: OpenNameResponse | undefined;
  /** A random number with which a named producer identifies itself when it reopens its name. */
  readonly holder: number;
  readonly #context: ClientContext;
  readonly #buffer: AppendBuffer;
  readonly #sender: BatchSender;
  readonly #events: SessionEvents;
  readonly #coversTopic: boolean;
  readonly #name: string | undefined;
  /**
   * Whether later batches may be sent while a batch with a conditional append is unanswered. False
   * if the producer has a `name` or uses `stopOnFailure`. Such a producer must know whether an
   * append has failed before it can send the next one.
   */
  readonly #mayPipelineConditions: boolean;
  /** The producer id. For a named producer, it is 0 until the leader has assigned one. */
  #producerId: number;
  readonly #closing = new Scope();
  #lastFailure: LogError | undefined;
  /** The address of the node that has accepted the current append stream. */
  #uploadsTo: string | undefined;
  /** The last time at which an earlier append stream was still sending data over a slow link. */
  #congestedMs = Number.NEGATIVE_INFINITY;
  /** True if the last stream ended because the leader temporarily accepts no appends. */
  #isRefused = false;
  /** True if the last stream was closed because it was idle. All its appends were answered. */
  #wasIdle = false;
  /**
   * True after an idle time, until the next attempt to open a stream has ended. An open stream
   * would have reported a new leader, so even a producer without retries repeats that attempt.
   */
  #mayHaveMissedLeader = false;
  #epoch = 0;
  #running = false;
  /** Resolves with the next sequence when the name is opened for the first time. */
  #beginning: PromiseWithResolvers<number> | undefined;
  /** Set while a caller waits for a stream, although there is nothing to append yet. */
  #connecting: PromiseWithResolvers<void> | undefined;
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
    { coversTopic, name, stopOnFailure }: SessionOptions,
    events: SessionEvents,
  ) {
    this.#events = events;
    this.#coversTopic = coversTopic;
    this.#context = context;
    this.#buffer = buffer;
    this.#sender = sender;
    this.#name = name;
    this.#mayPipelineConditions = name === undefined && stopOnFailure !== true;
    this.holder = randomProducerId(context.random);
    this.#producerId = name === undefined ? this.holder : 0;
  }

  /** Aborts when the producer has closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** The error of the last attempt. Undefined once a stream is ready. */
  get lastFailure(): LogError | undefined {
    return this.#lastFailure;
  }

  /** Returns the milliseconds since appends were last seen moving over a slow link. */
  sinceCongested(): number {
    const address = this.#uploadsTo ?? NO_LINK;
    // Appends that the leader keeps refusing do not count as progress.
    const isStuck = this.#isRefused && this.#sender.stream?.acknowledged !== true;
    if (isStuck) return Number.POSITIVE_INFINITY;
    const { binding, clock } = this.#context;
    return Math.min(clock.nowMs() - this.#congestedMs, binding.congestion(address)());
  }

  /** Ends the producer because another program has its name, and returns the error. */
  lostName(): LogError {
    this.#end(nameTaken(this.#name ?? ""));
    return this.#ended as LogError;
  }

  /** Opens the name if that is not done yet. Resolves with the sequence after the last record. */
  begin(): Promise<number> {
    this.#beginning ??= Promise.withResolvers<number>();
    this.#beginning.promise.catch(() => undefined);
    this.wake();
    return this.#beginning.promise;
  }

  /** Opens a stream, and waits for it until `signal` aborts. An append would report any failure. */
  async connect(signal: AbortSignal): Promise<void> {
    if (this.#sender.stream !== undefined || this.#ended !== undefined) return;
    this.#connecting = Promise.withResolvers<void>();
    this.wake();
    await within(signal, this.#connecting.promise).catch(() => undefined);
    this.#connecting = undefined;
  }

  #endConnecting(): void {
    this.#connecting?.resolve();
    this.#connecting = undefined;
  }

  /**
   * Connects to the leader if the session is not running. The producer calls it for every append.
   */
  wake(): void {
    if (this.#running || this.#closing.signal.aborted) return;
    this.#running = true;
    this.#events.running(true);
    void this.#run();
  }

  close(error: LogError): void {
    this.#beginning?.reject(error);
    this.#endConnecting();
    this.#closing.end(error);
    this.#sender.stream?.finish();
  }

  /** Opens one stream after another while there is work to do. Never rejects. */
  async #run(): Promise<void> {
    const { binding, closing, policy } = this.#context;
    const { signal } = this.#closing;
    const retries = new Retries(this.#context, "leader");

    while (this.#isNeeded && !signal.aborted) {
      const { address } = retries;
      const served = await this.#serve(address, retries).catch((thrown) => LogError.from(thrown));
      // A stream that the producer itself has closed does not count as a failure of the node.
      if (this.#wasIdle || signal.aborted) continue;

      const reason = binding.failed(address, served);
      const end = retries.failed(address, reason);
      const isRepeated = this.#mayHaveMissedLeader && !policy.enabled && !isFinal(reason);
      this.#mayHaveMissedLeader = false;
      if (isRepeated) continue;

      this.#buffer.dropAbandoned();
      if (!this.#isNeeded) break;

      if (this.#name !== undefined && reason.code === "SEQUENCE_CONFLICT") this.#end(reason);
      if (closing.aborted) this.#end(LogError.from(closing.reason));
      const final = this.#ended ?? end;
      this.#events.attemptFailed(final ?? reason, final !== undefined);
      if (final !== undefined) this.#rejectAll(final);

      this.#lastFailure = retries.last;
      this.#isRefused = reason.code === "BACKPRESSURE" || reason.code === "STORAGE_FULL";
      await retries.pause(reason, signal);
    }

    this.#running = false;
    this.#events.running(false);
  }

  get #isNeeded(): boolean {
    const begins = this.#beginning !== undefined && this.#producerId === 0;
    return begins || this.#connecting !== undefined || !this.#buffer.empty;
  }

  #end(reason: LogError): void {
    this.#ended = copyError(reason, { outcome: "failed" });
    this.#events.ended(this.#ended);
  }

  /** Opens a stream and appends on it. Resolves with the reason when the stream ends. */
  async #serve(address: string, retries: Retries): Promise<LogError> {
    // A new stream normally gets a new producer epoch, so that the leader rejects late appends from
    // the old stream. A stream that was closed for being idle has no late appends. A named producer
    // then keeps its epoch, because for such a producer each new epoch costs a log entry.
    const keepsEpoch = this.#wasIdle && this.#name !== undefined;
    this.#wasIdle = false;

    const channel = await this.#context.binding.channel(address, this.#closing.signal);
    this.#events.heardOfPartitions(undefined);
    if (!keepsEpoch) await this.#nextEpoch(channel, address);

    const forTopic = this.#coversTopic || undefined;
    const open = { producerId: this.#producerId, producerEpoch: this.#epoch, forTopic };
    const stream = new AppendStream(
      this.#context,
      address,
      channel,
      open,
      this.#buffer,
      this.#sender,
      this.#events.heardOfPartitions,
    );

    using liveness = new LeaderLivenessCheck(this.#context, stream, this.#term);
    using scope = new Scope().follow(this.#closing.signal);
    void stream.ended.then((reason) => scope.end(reason));

    try {
      const opened = await this.#opened(stream);
      retries.accepted();
      this.#mayHaveMissedLeader = false;
      liveness.term = opened.term;
      this.#uploadsTo = address;
      this.#context.endpoints.leaderFound(address, { id: opened.leaderId, term: opened.term });

      await this.#resolveUnknown(channel, opened.barrier, scope.signal);
      this.#barrier = opened.barrier;
      this.#term = opened.term;
      this.#lastFailure = undefined;

      this.#sender.pipelinesConditions = this.#mayPipelineConditions;
      if (this.#mayPipelineConditions) this.#buffer.rejectOvertaken();
      this.#resend(stream, this.#unwritten());

      this.#sender.stream = stream;
      this.#sender.schedule();
      this.#endConnecting();

      // Close the stream when it becomes idle. If it stayed open and broke much later, the producer
      // would have to search the log for appends whose acknowledgements were lost. That search
      // would read everything that other producers wrote during the idle time. An open stream would
      // also keep a producer in memory that the program has dropped.
      this.#closeWhenIdle(stream, scope.signal).catch(() => undefined);
      return await stream.ended;
    } catch (thrown) {
      return LogError.from(thrown);
    } finally {
      this.#congestedMs = this.#context.clock.nowMs() - this.sinceCongested();
      this.#uploadsTo = undefined;
      this.#sender.stream = undefined;
      if (stream.acknowledged) retries.reset();
      stream.cancel(new LogError("ABORTED", "the stream is not needed any more"));
    }
  }

  /**
   * Closes the stream once it has been idle for a whole `IDLE_PERIOD_MS`.
   * @throws LogError the reason of the signal, if the stream ends before it is idle
   */
  async #closeWhenIdle(stream: AppendStream, signal: AbortSignal): Promise<void> {
    let acknowledgedEnd: number;
    do {
      acknowledgedEnd = this.#buffer.acknowledgedEnd;
      await sleep(this.#context.background, IDLE_PERIOD_MS, signal);
    } while (!this.#buffer.empty || this.#buffer.acknowledgedEnd > acknowledgedEnd);
    this.#wasIdle = true;
    this.#mayHaveMissedLeader = true;
    stream.close();
  }

  async #nextEpoch(channel: Channel, address: string): Promise<void> {
    if (this.#name === undefined) this.#epoch++;
    else await this.#openName(channel, address, this.#name);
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

    const resumes = this.#producerId !== 0;
    const request = {
      name,
      holder: this.holder,
      resumes,
      forTopic: this.#coversTopic || undefined,
    };
    const opening = channel.unary("OpenName", request, scope.signal, true);
    const opened = await opening.catch((thrown: unknown) => {
      // Opening a name twice is harmless, so an unknown outcome can be reported as a failure.
      const error = copyError(LogError.from(thrown), { outcome: "failed" });
      if (error.code === "PRODUCER_FENCED") this.#end(error);
      throw error;
    });

    if (this.#producerId !== 0 && opened.producerId !== this.#producerId) {
      throw new LogError("SEQUENCE_CONFLICT", `the log has forgotten what "${name}" appended`, {
        hint: "make a new producer, and compare its lastSequence with what was to be written",
      });
    }

    if (this.#producerId === 0) this.#buffer.continueAt(opened.nextSequence);
    this.firstOpening ??= opened;
    this.#producerId = opened.producerId;
    this.#epoch = opened.producerEpoch;
    this.#beginning ??= Promise.withResolvers<number>();
    this.#beginning.resolve(opened.nextSequence);
    this.#events.heardOfPartitions(partitionsOfName(opened.progress));
  }

  async #opened(stream: AppendStream): Promise<ProducerOpened> {
    const { binding, scheduler } = this.#context;
    const congestion = binding.congestion(stream.address);
    const cancel = afterCongestion(scheduler, OPEN_TIMEOUT_MS, congestion, () =>
      stream.cancel(new LogError("UNAVAILABLE", noAnswerWithin(OPEN_TIMEOUT_MS))),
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
   * Finds out which of the unacknowledged batches were written. All records of earlier epochs lie
   * below the offset `barrier`, so a batch that is not found there will never be written. Throws if
   * this node cannot serve the read.
   */
  async #resolveUnknown(channel: Channel, barrier: number, signal: AbortSignal): Promise<void> {
    if (![...this.#buffer.sent()].some(({ maybeWritten }) => maybeWritten)) return;

    const from = Math.max(this.#buffer.acknowledgedEnd, this.#barrier);
    const search = { producerId: this.#producerId, from, barrier };
    try {
      for await (const found of committedAppends(channel, search, signal)) {
        this.#buffer.acknowledge(found.sequence, found.offset, found.term, found.index);
      }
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
      const lost = copyError(error, { message, outcome: "unknown", hint: undefined });
      for (const batch of this.#buffer.sent()) {
        if (batch.maybeWritten) this.#buffer.reject(batch, lost);
      }
    }

    for (const batch of this.#buffer.sent()) markWritten(batch, false);
  }

  /** Returns the batches to send again. Call it only while no batch is in flight. */
  #unwritten(): SentBatch[] {
    this.#buffer.regroup();
    return [...this.#buffer.sent()];
  }

  /** Resends batches that are not in the log, in order and with their original sequence numbers. */
  #resend(stream: AppendStream, batches: readonly SentBatch[]): void {
    for (const batch of batches) {
      markWritten(batch, true);
      stream.send([batch]);
    }
  }

  #rejectAll(reason: LogError): void {
    const failed = copyError(reason, { outcome: "failed" });
    this.#buffer.rejectAll(failed, copyError(reason, { outcome: "unknown" }));
    this.#endConnecting();
    if (this.#producerId !== 0) return;
    this.#beginning?.reject(failed);
    this.#beginning = undefined;
  }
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
