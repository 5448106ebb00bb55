import { LogError } from "../common/errors.ts";
import type { Cancel, Clock } from "../common/ports.ts";
import { type Deferred, deferred } from "../common/promises.ts";
import { Scope } from "../common/scope.ts";
import {
  type Channel,
  type ClientListener,
  type ClientStream,
  fromFailure,
} from "../wire/call-network.ts";
import type {
  AppendFailure,
  AppendStreamRequest,
  AppendStreamResponse,
  OpenProducer,
  ProducerOpened,
} from "../wire/messages/log-messages.ts";
import {
  type AppendBuffer,
  markWritten,
  type ProducerLimits,
  type SentBatch,
} from "./append-buffer.ts";
import { type ClientContext, worthRetrying } from "./calls.ts";
import { wireCondition } from "./conditions.ts";

/** Number, tags and lengths of one append in a message; generous. */
const APPEND_ENVELOPE_BYTES = 32;

/**
 * Sends queued appends: at the end of the tick, or after `lingerMs`, while the stream takes more
 * and fewer than `maxInFlight` batches wait for an acknowledgement.
 */
export class BatchSender {
  /** Where new appends go; undefined while older ones have to be resolved first. */
  stream: AppendStream | undefined;
  readonly #context: ClientContext;
  readonly #limits: ProducerLimits;
  readonly #buffer: AppendBuffer;
  #scheduled = false;
  /** Calls of `flush` that are waiting. */
  #flushing = 0;
  #lingered = false;
  #cancelLinger: Cancel | undefined;

  constructor(context: ClientContext, limits: ProducerLimits, buffer: AppendBuffer) {
    this.#context = context;
    this.#limits = limits;
    this.#buffer = buffer;
  }

  /** Sends at the end of the tick, so that appends made in one tick share a batch. */
  schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    const send = () => {
      this.#scheduled = false;
      this.#send();
    };
    // After all promise callbacks that are ready: the appends that they make share the batch.
    this.#context.endOfTick(send);
  }

  /** Sends without lingering until `sent` settles. */
  async flushUntil(sent: Promise<void>): Promise<void> {
    this.#flushing++;
    this.schedule();
    try {
      await sent;
    } finally {
      this.#flushing--;
    }
  }

  stop(): void {
    this.#cancelLinger?.();
  }

  #send(): void {
    const { stream } = this;
    const { maxMessageBytes } = this.#limits;
    if (stream === undefined) return;
    while (stream.writable && this.#mayTake()) {
      const message: SentBatch[] = [];
      let bytes = 0;
      while (this.#mayTake()) {
        const batch = this.#buffer.take();
        if (batch === undefined) break;
        const size = batch.payload.length + APPEND_ENVELOPE_BYTES;
        if (message.length > 0 && bytes + size > maxMessageBytes) {
          stream.send(message.splice(0));
          bytes = 0;
        }
        message.push(batch);
        bytes += size;
        if (bytes >= maxMessageBytes) break;
      }
      if (message.length === 0) break;
      stream.send(message);
    }
    if (this.#buffer.queued === 0) this.#lingered = false;
  }

  #mayTake(): boolean {
    const { lingerMs, maxInFlight } = this.#limits;
    if (this.#buffer.queued === 0 || this.#buffer.sentBatches >= maxInFlight) return false;
    if (this.#buffer.awaitsCondition) return false;
    if (lingerMs === 0 || this.#flushing > 0 || this.#lingered || this.#buffer.batchReady)
      return true;
    this.#cancelLinger ??= this.#context.scheduler.after(lingerMs, () => {
      this.#cancelLinger = undefined;
      this.#lingered = true;
      this.schedule();
    });
    return false;
  }
}

/** One `AppendStream` call: appends go out, acknowledgements and failures reach the buffer. */
export class AppendStream {
  readonly address: string;
  /** When the last message came, or the call was made. */
  heardMs: number;
  readonly #buffer: AppendBuffer;
  readonly #sender: BatchSender;
  readonly #clock: Clock;
  readonly #call: ClientStream<AppendStreamRequest>;
  readonly #opened: Deferred<ProducerOpened> = deferred();
  readonly #ended: Deferred<LogError> = deferred();
  #isOpen = false;
  #over = false;
  #writable = true;
  #acknowledged = false;

  constructor(
    { clock }: ClientContext,
    address: string,
    channel: Channel,
    open: OpenProducer,
    buffer: AppendBuffer,
    sender: BatchSender,
  ) {
    this.address = address;
    this.#clock = clock;
    this.heardMs = clock.nowMs();
    this.#buffer = buffer;
    this.#sender = sender;
    this.#opened.promise.catch(() => undefined);
    const listener: ClientListener<AppendStreamResponse> = {
      message: (message) => this.#receive(message),
      drain: () => {
        this.#writable = true;
        sender.schedule();
      },
      end: (error) => this.#end(error ?? new LogError("UNAVAILABLE", "the stream was ended")),
    };
    this.#call = channel.duplex("AppendStream", listener, true);
    this.#call.write({ open, appends: [] });
  }

  /** Rejects with the reason when the stream ends before it opened. */
  get opened(): Promise<ProducerOpened> {
    return this.#opened.promise;
  }

  /** Resolves with the reason, at the end of every stream. */
  get ended(): Promise<LogError> {
    return this.#ended.promise;
  }

  /** Whether the node has something to answer. */
  get owesAnswer(): boolean {
    return !this.#isOpen || this.#buffer.sentBatches > 0;
  }

  /** Whether any append was acknowledged on it. */
  get acknowledged(): boolean {
    return this.#acknowledged;
  }

  /** False while the connection has more than it can take. */
  get writable(): boolean {
    return this.#writable && !this.#over;
  }

  send(batches: readonly SentBatch[]): void {
    if (this.#over) return;
    const appends = batches.map(({ expect, payload, recordCount, sequence, span }) => ({
      batch: payload,
      recordCount,
      sequence,
      traceparent: span?.traceparent,
      ...wireCondition(expect),
    }));
    this.#writable = this.#call.write({ open: null, appends });
  }

  /** Sends no more appends; the server answers those it has and ends the stream. */
  finish(): void {
    if (!this.#over) this.#call.end();
  }

  /** Ends the stream at once; what still arrives is ignored. */
  cancel(reason: LogError): void {
    if (this.#over) return;
    this.#end(reason);
    this.#call.cancel();
  }

  #receive({ opened, acks, failures }: AppendStreamResponse): void {
    if (this.#over) return;
    this.heardMs = this.#clock.nowMs();
    if (opened !== null) {
      this.#isOpen = true;
      this.#opened.resolve(opened);
    }
    if (acks !== null) {
      const { term, sequences, offsets, indexes } = acks;
      const duplicates = new Set(acks.duplicates);
      this.#acknowledged = true;
      for (let i = 0; i < sequences.length; i++)
        this.#buffer.acknowledge(
          sequences[i] as number,
          offsets[i] as number,
          term,
          indexes[i] as number,
          duplicates.has(sequences[i] as number),
        );
    }
    for (const failure of failures) this.#fail(failure);
    this.#sender.schedule();
  }

  #fail(failure: AppendFailure): void {
    const batch = this.#buffer.batch(failure.sequence);
    const error = fromFailure(failure);
    if (batch === undefined || error.outcome === "unknown") return;
    markWritten(batch, false);
    // An append that may be sent again waits for the end of the stream, which comes next.
    if (isFinal(error)) this.#buffer.reject(batch, error);
  }

  #end(reason: LogError): void {
    if (this.#over) return;
    this.#over = true;
    this.#opened.reject(reason);
    this.#ended.resolve(reason);
  }
}

/**
 * Whether it is pointless to send again. After PRODUCER_FENCED it is not: the leader only knows a
 * newer stream of the same producer.
 */
export function isFinal(error: LogError): boolean {
  const passing = new Set(["TIMEOUT", "ABORTED", "PRODUCER_FENCED"]);
  return !worthRetrying(error) && !passing.has(error.code);
}

/** No follower takes over from its leader sooner. */
const SILENCE_MS = 500;
const TICK_MS = SILENCE_MS / 2;

type WatchedStream = Pick<AppendStream, "address" | "cancel" | "heardMs" | "owesAnswer">;

/**
 * Finds out whether another node leads while a stream's node is silent. A paused leader keeps its
 * connections, and a ping notices it only after seconds. So when the node has owed an answer for
 * half a second, the other nodes are asked, and one that leads a *newer* term ends the stream.
 * Silence alone ends nothing: a slow disk is no reason to leave a leader.
 */
export class LeaderLivenessCheck {
  /** Newest term in which a leader is known to have served the producer. */
  term: number;
  readonly #context: ClientContext;
  readonly #stream: WatchedStream;
  readonly #scope: Scope;
  #cancel: Cancel;
  #owesSinceMs = 0;
  #asking = false;

  constructor(context: ClientContext, stream: WatchedStream, term: number) {
    this.#context = context;
    this.#stream = stream;
    this.term = term;
    this.#scope = new Scope().follow(context.closing);
    this.#cancel = this.#nextTick();
  }

  [Symbol.dispose](): void {
    this.#cancel();
    this.#scope.end(new LogError("ABORTED", "the stream is over"));
    this.#scope[Symbol.dispose]();
  }

  #nextTick(): Cancel {
    return this.#context.scheduler.after(TICK_MS, () => {
      this.#cancel = this.#nextTick();
      const nowMs = this.#context.clock.nowMs();
      if (!this.#stream.owesAnswer) this.#owesSinceMs = nowMs;
      const silentMs = nowMs - Math.max(this.#owesSinceMs, this.#stream.heardMs);
      if (silentMs >= SILENCE_MS && !this.#asking) void this.#askOthers();
    });
  }

  async #askOthers(): Promise<void> {
    this.#asking = true;
    const { addresses } = this.#context.view;
    const others = addresses.filter((address) => address !== this.#stream.address);
    await Promise.all(others.map((address) => this.#ask(address)));
    this.#asking = false;
  }

  /** Never rejects: a node that does not answer leads nobody. */
  async #ask(other: string): Promise<void> {
    const { binding, scheduler } = this.#context;
    using scope = new Scope().follow(this.#scope.signal).limit(scheduler, SILENCE_MS);
    const asked = binding
      .channel(other, scope.signal)
      .then((channel) => channel.unary("Status", { cluster: false, brief: true }, scope.signal));
    const { nodes } = await asked.catch(() => ({ nodes: [] }));
    const leader = nodes.find(({ role, term }) => role === "leader" && term > this.term);
    if (leader === undefined || this.#scope.error !== undefined) return;
    const { nodeId, term } = leader;
    const message = `${this.#stream.address} says nothing, and ${nodeId} leads term ${term}`;
    this.#stream.cancel(new LogError("UNAVAILABLE", message, { leader: other, term }));
  }
}
