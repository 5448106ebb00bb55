import type { Holder } from "../common/budget.ts";
import { LogError } from "../common/errors.ts";
import type { PendingAppends } from "../service/pending-appends.ts";
import { type Arrival, LARGE_APPEND_BYTES } from "../wire/ports/arrivals.ts";
import type { KafkaBudgets } from "./budgets.ts";
import type { AdminCall, KafkaCaller, KafkaSession, LastRead, RequestControl } from "./context.ts";
import { MessageSplitter } from "./message-splitter.ts";
import { PRODUCE, wantsNoAnswer } from "./protocol/data.ts";
import { RequestWindow } from "./request-window.ts";

/** The largest request. It holds the largest batch, or default-sized batches of many topics. */
export const MAX_REQUEST_BYTES = 16 << 20;
/** The largest request of a caller without rights. It holds the longest token. */
export const MAX_UNAUTHORIZED_REQUEST_BYTES = 16 << 10;
/** Up to this much of a connection is not counted, because closing it would free too little. */
const FREE_CONNECTION_BYTES = 8 << 10;

const CONNECTION_CLOSED = new LogError("ABORTED", "the caller went away");

/** The other end of a connection: a TCP socket, or a pipe of the simulator. */
export interface KafkaSocket {
  /** The caller's `host:port`. */
  readonly remote: string;
  /** Returns false if the caller reads too slowly. `drained` tells when it has caught up. */
  write(bytes: Uint8Array): boolean;
  pause(): void;
  resume(): void;
  /** Closes the connection after what was written. */
  end(): void;
  destroy(): void;
  /** Closes the connection with a TCP reset. If this method is absent, only `destroy` is called. */
  reset?(): void;
  /** Called for each request. */
  used(): void;
  /** Returns the rights that the caller has now, with its certificate or with this token. */
  identify(token: string | undefined): KafkaCaller;
  /** Returns the metadata that tells another node who the caller is. If omitted, there is none. */
  credentials?(token: string | undefined, leader: string): Readonly<Record<string, string>>;
  /** Logs an administrative call. If omitted, nothing is logged. */
  administered?(token: string | undefined, call: AdminCall, result: string, log?: string): void;
  /** Logs a request that the Kafka listener has refused. If omitted, nothing is logged. */
  refused?(clientId: string, what: string): void;
}

/**
 * Answers one request. It resolves with undefined if the request wants no answer, and rejects if
 * the request cannot be understood.
 */
export type Serve = (
  message: Buffer,
  session: KafkaSession,
  control: RequestControl,
) => Promise<Uint8Array | undefined>;

interface OpenRequest {
  /** The memory of the request, and then that of its answer. */
  bytes: number;
  isAnswered: boolean;
  answer: Uint8Array | undefined;
}

/**
 * One connection of a Kafka client. Requests begin in their order and are answered in it. One
 * request has the turn at a time, and an append passes it on early, so that appends share syncs.
 */
export class KafkaConnection implements KafkaSession, Holder {
  readonly lastReads = new Map<string, LastRead>();
  readonly refusedPartitions = new Set<string>();
  seeksLeaders = false;
  isRelay = false;
  clientId = "";
  token: string | undefined;
  sasl: KafkaSession["sasl"] = "handshake";
  readonly #socket: KafkaSocket;
  readonly #serve: Serve;
  readonly #pending: PendingAppends;
  readonly #budgets: KafkaBudgets;
  readonly #closing = new AbortController();
  readonly #input = new MessageSplitter();
  readonly #open: OpenRequest[] = [];
  readonly #window: RequestWindow;
  #openBytes = 0;
  #turn: OpenRequest | undefined;
  /** The place of the next request among the node's large appends, if it is one. */
  #arrival: Arrival | undefined;
  #isEnding = false;
  #isPaused = false;
  /** The bytes of the answers that were written since the caller began to read too slowly. */
  #unreadBytes = 0;
  #isCounted = false;
  #hasShownRights = false;

  constructor(socket: KafkaSocket, serve: Serve, pending: PendingAppends, budgets: KafkaBudgets) {
    this.#budgets = budgets;
    this.#window = new RequestWindow(budgets.clock, budgets.limits.kafkaOpenRequests);
    this.#socket = socket;
    this.#serve = serve;
    this.#pending = pending;
  }

  get remote(): string {
    return this.#socket.remote;
  }

  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  identify(token: string | undefined): KafkaCaller {
    return this.#socket.identify(token);
  }

  credentials(leader: string): Readonly<Record<string, string>> {
    return this.#socket.credentials?.(this.token, leader) ?? {};
  }

  administered(call: AdminCall, result: string, log?: string): void {
    this.#socket.administered?.(this.token, call, result, log);
  }

  refused(what: string): void {
    this.#socket.refused?.(this.clientId, what);
  }

  end(): void {
    this.#isEnding = true;
    this.#input.clear();
    this.#arrival?.end();
  }

  reset(): void {
    this.#socket.reset?.();
    this.#destroy();
  }

  /** Takes bytes that have arrived. */
  receive(bytes: Uint8Array): void {
    if (this.#isEnding) return;
    this.#input.push(bytes);
    this.#arrival?.received(bytes.length);
    this.#proceed();
  }

  /** Called when the caller has read what was written. */
  drained(): void {
    this.#unreadBytes = 0;
    this.#proceed();
  }

  /** Called when the connection has closed, for whatever reason. */
  closed(): void {
    this.#closing.abort(CONNECTION_CLOSED);
    this.drained();
  }

  /** Called when the port needs the memory of this connection. */
  release(): void {
    this.refused("a connection: the port needs the memory that it holds");
    this.#destroy();
  }

  /** Begins the next request if it may, and reads from the socket unless a request waits. */
  readonly #proceed = (): void => {
    const input = this.#input;
    if (this.signal.aborted) this.#dropAbandoned();
    if (this.#isEnding) {
      this.#pending.forget(this.#proceed);
      return this.#countMemory();
    }

    if (!this.#allowsSize(input.nextSize ?? 0)) {
      // The request that has the turn may be the one that logs in.
      if (this.#turn !== undefined) return this.#pauseIf(true);
      this.refused(`a request of ${input.nextSize} bytes: it is too large, or of another protocol`);
      return this.#destroy();
    }

    // Heartbeats and fetches must go on while appends wait for room.
    const lacksRoom = input.nextKey === PRODUCE.key && !this.#hasRoom(input.nextSize ?? 0);
    if (!lacksRoom && input.hasMessage && this.#mayBegin()) {
      this.#begin(input.take());
      return this.#proceed();
    }

    const isAhead = input.bytes > this.#budgets.limits.kafkaReadAheadBytes;
    this.#pauseIf(isAhead && (lacksRoom || input.hasMessage || !this.#hasTime()));
    this.#countMemory();
  };

  /** Returns whether the node has room for the next append. If not, it proceeds when it has. */
  #hasRoom(bytes: number): boolean {
    const pending = this.#pending;
    // A relayed append holds a turn at its first node. With a second, two nodes could wait for each
    // other.
    if (bytes >= LARGE_APPEND_BYTES && !this.isRelay) {
      this.#arrival ??= pending.arrivals.announce(bytes, this.#proceed);
      if (!this.#arrival.isAdmitted) return false;
    }

    if (pending.full) pending.whenRoom(this.#proceed);
    return !pending.full;
  }

  /**
   * Discards the queued requests of a client that has disconnected, but stops at the first Produce
   * with `acks=0`. Such a request must still run: its producer expects no answer, and so may
   * disconnect right after sending it.
   */
  #dropAbandoned(): void {
    const input = this.#input;
    while (input.hasMessage && this.#allowsSize(input.nextSize ?? 0)) {
      if (wantsNoAnswer(input.peek())) return;
      input.take();
    }
    this.end();
  }

  #allowsSize(size: number): boolean {
    if (size < 0 || size > MAX_REQUEST_BYTES) return false;
    if (size <= MAX_UNAUTHORIZED_REQUEST_BYTES) return true;
    this.#hasShownRights ||= this.identify(this.token).rights.length > 0;
    return this.#hasShownRights;
  }

  #mayBegin(): boolean {
    if (this.#turn !== undefined || this.#unreadBytes > 0) return false;
    if (this.#open.length >= this.#window.size) return false;
    return this.#openBytes < this.#budgets.limits.streamPendingBytes && this.#hasTime();
  }

  /** Returns whether this turn of the event loop has time. If not, it proceeds in a later one. */
  #hasTime(): boolean {
    if (this.#budgets.turns.hasTime()) return true;
    this.#budgets.turns.later(this.#proceed);
    return false;
  }

  #pauseIf(mustPause: boolean): void {
    if (mustPause === this.#isPaused) return;
    this.#isPaused = mustPause;
    if (mustPause) this.#socket.pause();
    else this.#socket.resume();
  }

  #countMemory(): void {
    const bytes = this.#input.bytes + this.#openBytes + this.#unreadBytes;
    const isCounted = bytes > FREE_CONNECTION_BYTES && !(this.#isEnding && this.signal.aborted);
    if (!isCounted && !this.#isCounted) return;
    this.#isCounted = isCounted;
    this.#budgets.memory.report(this, isCounted ? bytes : 0);
  }

  #begin(message: Buffer): void {
    const request: OpenRequest = { bytes: 0, isAnswered: false, answer: undefined };
    this.#open.push(request);
    this.#turn = request;
    this.#socket.used();
    const ended = this.#window.begin();
    const arrival = this.#arrival;
    this.#arrival = undefined;

    const hold = (bytes: number): void => {
      request.bytes += bytes;
      this.#openBytes += bytes;
      this.#countMemory();
    };

    const passTurn = (): void => {
      if (this.#turn === request) this.#turn = undefined;
      this.#proceed();
    };

    const answered = (answer: Uint8Array | undefined): void => {
      ended();
      // The request is kept until now, beside the batch that was made of it.
      arrival?.end();
      request.isAnswered = true;
      request.answer = answer;
      hold((answer?.length ?? 0) - request.bytes);
      this.#sendAnswers();
      passTurn();
    };

    hold(message.length);
    this.#serve(message, this, { passTurn, hold }).then(answered, () => this.#destroy());
  }

  #sendAnswers(): void {
    while (this.#open[0]?.isAnswered === true) {
      const { answer, bytes } = this.#open[0];
      this.#open.shift();
      this.#openBytes -= bytes;
      if (answer === undefined || this.signal.aborted) continue;
      if (!this.#socket.write(answer)) this.#unreadBytes += bytes;
    }
    if (!this.#isEnding || this.#open.length > 0 || this.signal.aborted) return;
    // The close would become a reset, which may discard the answers, if requests were left unread.
    this.#socket.resume();
    this.#socket.end();
  }

  /** Kafka's protocol has no answer to a request that cannot be read or kept. */
  #destroy(): void {
    this.end();
    this.closed();
    this.#socket.destroy();
  }
}
