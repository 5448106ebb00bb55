import { unreachable } from "../../common/assert.ts";
import type { NodeId } from "../../common/brand.ts";
import type { LogId } from "../../common/log-id.ts";
import type { Message } from "../../raft/index.ts";
import { isAnswer, type LogPeerHandler, type PeerMessage } from "../peer-transport.ts";
import type { ReplicationSpans } from "../replication-spans.ts";
import { BatchQueue } from "./batch-queue.ts";
import {
  type LogStream,
  type LogStreamContext,
  type LogStreamListener,
  type Packed,
  pulseAt,
  RECENT_MS,
  type ReceivedLogMessage,
} from "./log-stream.ts";
import type { Link } from "./pulses.ts";

/** A log whose leader is the peer. */
interface Followed {
  /** The time at which the log's last AppendEntries arrived. */
  heardMs: number;
  readonly spans: ReplicationSpans | undefined;
}

/**
 * The stream that a peer has opened to this node. It carries the requests of all named logs, and
 * this node's answers.
 */
export class IncomingStream<Item extends Packed> implements LogStreamListener {
  readonly #context: LogStreamContext;
  readonly #peer: NodeId;
  readonly #stream: LogStream<Item>;
  readonly #onEnd: () => void;
  readonly #queue: BatchQueue<Item>;
  /** The logs that have received a request on this stream. Only they may answer on it. */
  readonly #asked = new Set<LogId>();
  readonly #followed = new Map<LogId, Followed>();
  readonly #link: Link;
  #isOpen = true;

  constructor(context: LogStreamContext, peer: NodeId, stream: LogStream<Item>, onEnd: () => void) {
    this.#context = context;
    this.#peer = peer;
    this.#stream = stream;
    this.#onEnd = onEnd;
    this.#link = context.pulses.link(peer, "from");
    this.#queue = new BatchQueue(context, stream, () => this.abort());
    this.#queue.start();
  }

  received(batch: readonly ReceivedLogMessage[]): void {
    if (this.#isOpen) this.#link.heardMs = this.#context.clock.nowMs();
    for (const message of batch) if (this.#isOpen) this.#receive(message);
  }

  #receive(received: ReceivedLogMessage): void {
    if (received.kind === "pulse") return this.#queue.add(pulseAt(this.#context.clock.wallMs()));

    const { logId } = received;
    const handler = this.#context.handlers.get(logId);
    if (handler === undefined || handler.isClosed === true) {
      if (received.kind === "raft") handler?.received(this.#peer, received.message);
      return this.#queue.add({ logId, kind: "unknown" });
    }

    switch (received.kind) {
      case "raft":
        return this.#requested(logId, handler, received.message);
      case "meet":
        return this.#meet(handler, received);
      case "closed":
        return void this.#stopFollowing(logId);
      case "quiesce":
        // If the stream does not carry the log, its leader has been told so and will wake.
        return this.#followed.has(logId) ? handler.leaderQuiesced?.(this.#peer) : undefined;
      case "unknown":
      case "invalid":
        return this.#refuse(logId);
      default:
        return unreachable(received);
    }
  }

  #requested(logId: LogId, handler: LogPeerHandler, request: PeerMessage): void {
    const { message } = request;
    // Anybody may have opened this stream, so an answer that arrives on it cannot be trusted.
    if (isAnswer(message) || !speaksFor(this.#peer, message)) return this.#refuse(logId);

    const follows = message.type === "AppendEntries";
    if (follows) {
      const followed = this.#followed.get(logId) ?? this.#follow(logId, handler);
      followed.heardMs = this.#context.clock.nowMs();
      followed.spans?.received(request.traced);
    } else this.#asked.add(logId);

    const fault = handler.received(this.#peer, request);
    if (fault !== undefined && follows) this.#refuse(logId);
  }

  answer(logId: LogId, answer: PeerMessage): void {
    const { message } = answer;
    if (message.type === "AppendEntriesResult") {
      const followed = this.#followed.get(logId);
      if (followed === undefined) return;
      followed.spans?.stored(message.matchIndex);
    } else if (!this.#asked.has(logId)) return;
    this.#queue.add({ logId, kind: "raft", message: answer, newestLog: this.#context.newestLog });
  }

  /** Forgets a log that has closed on this node. */
  forget(logId: LogId): void {
    this.#asked.delete(logId);
    this.#refuse(logId);
  }

  /** Tells the logs that data is arriving, so that their heartbeats may be queued behind it. */
  dataMoves(): void {
    const { clock, handlers, pulses } = this.#context;
    this.#link.heardMs = clock.nowMs();
    const recentMs = this.#link.heardMs - RECENT_MS;
    for (const [logId, { heardMs }] of this.#followed) {
      if (heardMs <= recentMs && !pulses.isQuiescent(logId)) {
        handlers.get(logId)?.streamBusy?.(this.#peer);
      }
    }
  }

  abort(): void {
    if (!this.#isOpen) return;
    this.ended();
    this.#stream.abort();
  }

  ended(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#queue.end();
    this.#onEnd();
    for (const logId of this.#followed.keys()) this.#stopFollowing(logId);
  }

  #follow(logId: LogId, handler: LogPeerHandler): Followed {
    const followed = { heardMs: 0, spans: this.#context.newSpans?.(handler.logName?.()) };
    this.#followed.set(logId, followed);
    handler.streamOpened(this.#peer);
    return followed;
  }

  #meet(handler: LogPeerHandler, request: ReceivedLogMessage & { kind: "meet" }): void {
    if (request.handshake.identity.nodeId !== this.#peer) return;
    void handler
      .meet(request.handshake)
      .then((handshake) => this.#queue.add({ ...request, handshake }));
  }

  /** Ends the AppendEntries of one log, and tells its leader. */
  #refuse(logId: LogId): void {
    if (this.#stopFollowing(logId)) this.#queue.add({ logId, kind: "closed" });
  }

  /** Returns whether the stream carried AppendEntries of the log. */
  #stopFollowing(logId: LogId): boolean {
    this.#followed.get(logId)?.spans?.streamEnded();
    if (!this.#followed.delete(logId)) return false;
    this.#context.handlers.get(logId)?.streamClosed(this.#peer);
    return true;
  }
}

/** Whether the leader or candidate that a request names is its sender. */
function speaksFor(peer: NodeId, message: Message): boolean {
  if (message.type === "AppendEntries") return message.leaderId === peer;
  return message.type !== "RequestVote" || message.candidateId === peer;
}
