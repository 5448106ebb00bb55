import { assert } from "../../common/assert.ts";
import type { NodeId } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import {
  isAnswer,
  type LogChannel,
  type LogPeerHandler,
  type LogTransport,
  type PeerMessage,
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

/** What does not use the shared streams: it is rare and large. */
export type LogCalls = Pick<LogTransport, "fetch" | "fetchPiece" | "installSnapshot">;

export type OpenStream<Item extends Packed> = (listener: OutgoingListener) => LogStream<Item>;

interface MultiplexerPorts<Item extends Packed> extends Omit<LogStreamContext, "handlers"> {
  /** What opens a stream to `peer`; absent while there can be none, and messages are dropped. */
  openerOf(peer: NodeId): OpenStream<Item> | undefined;
  callsOf(logId: LogId): LogCalls;
}

/**
 * Carries the messages of all named logs over one stream for each ordered pair of nodes. To each
 * log it looks as if the log had streams of its own (docs/internals/wire.md).
 */
export class LogMultiplexer<Item extends Packed> {
  readonly #ports: MultiplexerPorts<Item>;
  readonly #handlers = new Map<LogId, LogPeerHandler>();
  readonly #context: LogStreamContext;
  readonly #outgoing = new Map<NodeId, OutgoingStream<Item>>();
  readonly #incoming = new Map<NodeId, IncomingStream<Item>>();
  #closed = false;

  constructor(ports: MultiplexerPorts<Item>) {
    const { clock, scheduler, limits, newSpans } = ports;
    this.#ports = ports;
    this.#context = { clock, scheduler, limits, newSpans, handlers: this.#handlers };
  }

  open(logId: LogId, handler: LogPeerHandler): LogChannel {
    assert(!this.#handlers.has(logId), "a log has one channel at a time");
    if (!this.#closed) this.#handlers.set(logId, handler);
    let isClosed = false;
    const isOpen = (): boolean => !this.#closed && !isClosed;
    return {
      ...this.#ports.callsOf(logId),
      send: (to, message) => {
        if (isOpen()) this.#send(logId, to, message);
      },
      closeStreams: (to) => {
        for (const [peer, stream] of this.#outgoing)
          if (isOpen() && (to === undefined || peer === to)) stream.stopLeading(logId);
      },
      meet: async (peer, ours, timeoutMs) => {
        const stream = isOpen() ? this.#streamTo(peer) : undefined;
        if (stream === undefined) throw new LogError("UNAVAILABLE", `${peer} cannot be reached`);
        return stream.meet(logId, ours, timeoutMs);
      },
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

  /** An admitted peer has opened a stream. It replaces the one before. */
  accept(peer: NodeId, stream: LogStream<Item>): LogStreamListener {
    this.#incoming.get(peer)?.abort();
    const incoming = new IncomingStream(this.#context, peer, stream, () =>
      this.#incoming.delete(peer),
    );
    this.#incoming.set(peer, incoming);
    return incoming;
  }

  /** Data moves on the connection that has the stream to `peer`, or from it. */
  dataMoves(peer: NodeId, stream: "to" | "from"): void {
    (stream === "to" ? this.#outgoing : this.#incoming).get(peer)?.dataMoves();
  }

  /** The logs that this node leads and whose follower at `peer` answers. */
  answeredLogs(peer: NodeId): readonly LogId[] {
    return this.#outgoing.get(peer)?.answeredLogs ?? [];
  }

  /** What waits for a stream is dropped with it. */
  endStreams(): void {
    for (const stream of [...this.#outgoing.values(), ...this.#incoming.values()]) stream.abort();
  }

  /** Afterwards no handler is called any more. */
  close(): void {
    this.#closed = true;
    this.#handlers.clear();
    this.endStreams();
  }

  #send(logId: LogId, to: NodeId, message: PeerMessage): void {
    if (isAnswer(message.message)) this.#incoming.get(to)?.answer(logId, message);
    else this.#streamTo(to)?.send(logId, message);
  }

  #forget(logId: LogId): void {
    this.#handlers.delete(logId);
    for (const stream of [...this.#outgoing.values(), ...this.#incoming.values()])
      stream.forget(logId);
  }

  #streamTo(peer: NodeId): OutgoingStream<Item> | undefined {
    const known = this.#outgoing.get(peer);
    if (known !== undefined) return known;
    const open = this.#ports.openerOf(peer);
    if (open === undefined) return undefined;
    const stream = new OutgoingStream(this.#context, peer, open, () => this.#outgoing.delete(peer));
    this.#outgoing.set(peer, stream);
    return stream;
  }
}
