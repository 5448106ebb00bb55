import { assert } from "../../common/assert.ts";
import type { NodeId } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import { type LogId, sequenceOf } from "../../common/log-id.ts";
import {
  isAnswer,
  type LogChannel,
  type LogPeerHandler,
  type LogTransport,
  type PeerMessage,
  type QuiescencePlan,
  type QuiescenceWatch,
} from "../peer-transport.ts";
import { IncomingStream } from "./incoming-stream.ts";
import type {
  LogStream,
  LogStreamContext,
  LogStreamListener,
  OutgoingListener,
  Packed,
} from "./log-stream.ts";
import { OutgoingStream } from "./outgoing-stream.ts";
import { Pulses } from "./pulses.ts";

/** The calls that do not use the shared streams, because they are rare and large. */
export type LogCalls = Pick<LogTransport, "fetch" | "fetchPiece" | "installSnapshot">;

export type OpenStream<Item extends Packed> = (listener: OutgoingListener) => LogStream<Item>;

interface MultiplexerDependencies<Item extends Packed>
  extends Omit<LogStreamContext, "handlers" | "newestLog" | "pulses"> {
  /**
   * Returns a function that opens a stream to `peer`. While no stream can be opened, it returns
   * undefined, and messages are dropped.
   */
  openerOf(peer: NodeId): OpenStream<Item> | undefined;
  callsOf(logId: LogId): LogCalls;
}

/** A closed channel hears nothing. */
const NO_WATCH: QuiescenceWatch = {
  heard: () => ({ atMs: 0, wallMs: undefined }),
  end: () => undefined,
};

/**
 * Carries the messages of all named logs over one stream for each ordered pair of nodes. To each
 * log it looks as if the log had streams of its own (docs/internals/wire.md).
 */
export class LogMultiplexer<Item extends Packed> {
  readonly #deps: MultiplexerDependencies<Item>;
  readonly #handlers = new Map<LogId, LogPeerHandler>();
  readonly #context: LogStreamContext;
  readonly #outgoing = new Map<NodeId, OutgoingStream<Item>>();
  readonly #incoming = new Map<NodeId, IncomingStream<Item>>();
  #closed = false;

  constructor(deps: MultiplexerDependencies<Item>) {
    const { clock, scheduler, limits, newSpans } = deps;
    this.#deps = deps;
    const pulses = new Pulses(clock, scheduler, (peer) => this.#streamTo(peer)?.pulse());
    const handlers = this.#handlers;
    this.#context = { clock, scheduler, limits, newSpans, handlers, pulses, newestLog: 0 };
  }

  /** See {@link LogStreamContext.newestLog}. */
  get newestLog(): number {
    return this.#context.newestLog;
  }

  open(logId: LogId, handler: LogPeerHandler): LogChannel {
    assert(!this.#handlers.has(logId), "a log has one channel at a time");
    if (!this.#closed) this.#handlers.set(logId, handler);
    if (sequenceOf(logId) > this.newestLog) this.#context.newestLog = sequenceOf(logId);

    let isClosed = false;
    const isOpen = (): boolean => !this.#closed && !isClosed;
    return {
      ...this.#deps.callsOf(logId),
      send: (to, message) => {
        if (isOpen()) this.#send(logId, to, message);
      },
      closeStreams: (to) => {
        for (const [peer, stream] of this.#outgoing) {
          if (isOpen() && (to === undefined || peer === to)) stream.stopLeading(logId);
        }
      },
      meet: async (peer, ours, timeoutMs) => {
        const stream = isOpen() ? this.#streamTo(peer) : undefined;
        if (stream === undefined) throw new LogError("UNAVAILABLE", `${peer} cannot be reached`);
        return stream.meet(logId, ours, timeoutMs);
      },
      quiesce: (plan) => (isOpen() ? this.#quiesce(logId, plan) : NO_WATCH),
      isQuiescent: () => this.#context.pulses.isQuiescent(logId),
      close: () => {
        if (isOpen()) this.#forget(logId);
        isClosed = true;
      },
    };
  }

  /** @throws LogError UNAVAILABLE when the log is not open here */
  handlerOf(logId: LogId): LogPeerHandler {
    const handler = this.#handlers.get(logId);
    if (handler !== undefined) return handler;
    throw new LogError("UNAVAILABLE", `the log ${logId} is not open on this node`);
  }

  /** Accepts a stream that a validated peer has opened. It replaces that peer's previous stream. */
  accept(peer: NodeId, stream: LogStream<Item>): LogStreamListener {
    this.#incoming.get(peer)?.abort();
    const incoming = new IncomingStream(this.#context, peer, stream, () =>
      this.#incoming.delete(peer),
    );
    this.#incoming.set(peer, incoming);
    return incoming;
  }

  /** Reports that data is moving on the connection that carries the stream to or from `peer`. */
  dataMoves(peer: NodeId, stream: "to" | "from"): void {
    (stream === "to" ? this.#outgoing : this.#incoming).get(peer)?.dataMoves();
  }

  /** The logs that this node leads and whose follower at `peer` answers. */
  answeredLogs(peer: NodeId): readonly LogId[] {
    return this.#outgoing.get(peer)?.answeredLogs ?? [];
  }

  /** Ends all streams, and drops the messages that wait for them. */
  endStreams(): void {
    for (const stream of [...this.#outgoing.values(), ...this.#incoming.values()]) stream.abort();
  }

  /** Ends all streams. No handler is called afterwards. */
  close(): void {
    this.#closed = true;
    this.#handlers.clear();
    this.#context.pulses.close();
    this.endStreams();
  }

  #send(logId: LogId, to: NodeId, message: PeerMessage): void {
    if (isAnswer(message.message)) this.#incoming.get(to)?.answer(logId, message);
    else this.#streamTo(to)?.send(logId, message);
  }

  #quiesce(logId: LogId, plan: QuiescencePlan): QuiescenceWatch {
    if (plan.leads) for (const peer of plan.peers) this.#outgoing.get(peer)?.quiesce(logId);
    return this.#context.pulses.watch(logId, plan);
  }

  #forget(logId: LogId): void {
    this.#context.pulses.forget(logId);
    this.#handlers.delete(logId);
    for (const stream of [...this.#outgoing.values(), ...this.#incoming.values()]) {
      stream.forget(logId);
    }
  }

  #streamTo(peer: NodeId): OutgoingStream<Item> | undefined {
    const known = this.#outgoing.get(peer);
    if (known !== undefined) return known;
    const open = this.#deps.openerOf(peer);
    if (open === undefined) return undefined;
    const stream = new OutgoingStream(this.#context, peer, open, () => this.#outgoing.delete(peer));
    this.#outgoing.set(peer, stream);
    return stream;
  }
}
