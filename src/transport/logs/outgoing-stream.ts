import { unreachable } from "../../common/assert.ts";
import type { NodeId } from "../../common/brand.ts";
import { LogError } from "../../common/errors.ts";
import type { LogId } from "../../common/log-id.ts";
import { afterCongestion, type Cancel } from "../../common/platform.ts";
import { type Handshake, isAnswer, type PeerMessage } from "../peer-transport.ts";
import { BatchQueue } from "./batch-queue.ts";
import {
  type LogStream,
  type LogStreamContext,
  type OutgoingListener,
  type Packed,
  pulseAt,
  RECENT_MS,
  type ReceivedLogMessage,
} from "./log-stream.ts";
import type { Link } from "./pulses.ts";

/** A log that this node leads, and whose AppendEntries the stream carries. */
interface Led {
  /** The time of the follower's last answer. Undefined before its first answer. */
  answeredMs: number | undefined;
  /** True if the peer has said that it does not have the log open. */
  isUnknown: boolean;
}

interface PendingHandshake {
  readonly logId: LogId;
  readonly answered: PromiseWithResolvers<Handshake>;
  readonly cancelTimer: Cancel;
}

/**
 * The stream that this node has opened to a peer. It carries the requests of all named logs, and
 * the peer's answers.
 */
export class OutgoingStream<Item extends Packed> implements OutgoingListener {
  readonly #context: LogStreamContext;
  readonly #peer: NodeId;
  readonly #stream: LogStream<Item>;
  readonly #onEnd: () => void;
  readonly #queue: BatchQueue<Item>;
  readonly #led = new Map<LogId, Led>();
  readonly #handshakes = new Map<number, PendingHandshake>();
  readonly #link: Link;
  #lastCallId = 0;
  #state: "opening" | "open" | "ended" = "opening";

  constructor(
    context: LogStreamContext,
    peer: NodeId,
    open: (listener: OutgoingListener) => LogStream<Item>,
    onEnd: () => void,
  ) {
    this.#context = context;
    this.#peer = peer;
    this.#onEnd = onEnd;
    this.#link = context.pulses.link(peer, "to");
    this.#stream = open(this);
    this.#queue = new BatchQueue(context, this.#stream, () => this.abort());
  }

  /** The logs that this node leads and whose follower at the peer answers. */
  get answeredLogs(): readonly LogId[] {
    return [...this.#led].flatMap(([logId, led]) => (led.answeredMs === undefined ? [] : logId));
  }

  send(logId: LogId, message: PeerMessage): void {
    if (message.message.type === "AppendEntries") this.#lead(logId);
    this.#queue.add({ logId, kind: "raft", message });
    const { overfullLog } = this.#queue;
    if (overfullLog !== undefined) this.stopLeading(overfullLog);
  }

  meet(logId: LogId, handshake: Handshake, timeoutMs: number): Promise<Handshake> {
    const callId = ++this.#lastCallId;
    const answered = Promise.withResolvers<Handshake>();
    const { scheduler } = this.#context;
    const cancelTimer = afterCongestion(scheduler, timeoutMs, this.#stream.sinceCongested, () =>
      this.#endHandshake(callId, new LogError("TIMEOUT", `${this.#peer} did not answer`)),
    );
    this.#handshakes.set(callId, { logId, answered, cancelTimer });
    this.#queue.add({ logId, kind: "meet", callId, handshake });
    return answered.promise;
  }

  /** Tells the follower of a log that its leader has quiesced. */
  quiesce(logId: LogId): void {
    this.#queue.add({ logId, kind: "quiesce" });
  }

  pulse(): void {
    this.#queue.add(pulseAt(this.#context.clock.wallMs()));
  }

  /** Ends the AppendEntries of one log, and tells its follower. */
  stopLeading(logId: LogId): void {
    if (this.#release(logId)) this.#queue.add({ logId, kind: "closed" });
  }

  /** Forgets a log that has closed on this node. */
  forget(logId: LogId): void {
    this.stopLeading(logId);
    this.#failHandshakes("the log is closed", logId);
  }

  /** Tells the logs that data is moving, so that their answers may be queued behind it. */
  dataMoves(): void {
    if (this.#state !== "open") return;
    const { clock, handlers, pulses } = this.#context;
    this.#link.heardMs = clock.nowMs();
    const recentMs = this.#link.heardMs - RECENT_MS;
    for (const [logId, { answeredMs = recentMs, isUnknown }] of this.#led) {
      if (!isUnknown && answeredMs <= recentMs && !pulses.isQuiescent(logId)) {
        handlers.get(logId)?.streamBusy?.(this.#peer);
      }
    }
  }

  abort(): void {
    if (this.#state === "ended") return;
    this.ended();
    this.#stream.abort();
  }

  opened(): void {
    if (this.#state !== "opening") return;
    this.#state = "open";
    for (const logId of this.#led.keys()) this.#report(logId, "streamOpened");
    for (const handler of this.#context.handlers.values()) handler.peerReached?.(this.#peer);
    this.#queue.start();
  }

  received(batch: readonly ReceivedLogMessage[]): void {
    if (this.#state === "open") this.#link.heardMs = this.#context.clock.nowMs();
    for (const message of batch) if (this.#state === "open") this.#receive(message);
  }

  ended(): void {
    if (this.#state === "ended") return;
    if (this.#state === "open") {
      for (const logId of this.#led.keys()) this.#report(logId, "streamClosed");
    }
    this.#state = "ended";
    this.#led.clear();
    this.#queue.end();
    this.#failHandshakes(`${this.#peer} cannot be reached`);
    this.#onEnd();
  }

  #receive(received: ReceivedLogMessage): void {
    const { logId } = received;
    switch (received.kind) {
      case "raft":
        this.#context.newestLog = Math.max(this.#context.newestLog, received.newestLog ?? 0);
        return this.#answered(logId, received.message);
      case "meet":
        return this.#handshakeAnswered(received);
      case "closed":
        return void this.#release(logId);
      case "unknown":
        return this.#isUnknown(logId);
      case "pulse":
        return this.#link.pulseAnswered(this.#peer, received.wallMs - this.#context.clock.nowMs());
      case "quiesce":
      case "invalid":
        return this.stopLeading(logId);
      default:
        return unreachable(received);
    }
  }

  #answered(logId: LogId, answer: PeerMessage): void {
    const { message } = answer;
    if (!isAnswer(message)) return this.stopLeading(logId);

    const led = this.#led.get(logId);
    const isResult = message.type === "AppendEntriesResult";
    if (isResult) {
      if (led === undefined) return;
      led.answeredMs = this.#context.clock.nowMs();
      led.isUnknown = false;
    }

    const fault = this.#context.handlers.get(logId)?.received(this.#peer, answer);
    if (fault !== undefined && isResult) this.stopLeading(logId);
  }

  #handshakeAnswered({ logId, callId, handshake }: ReceivedLogMessage & { kind: "meet" }): void {
    const { nodeId } = handshake.identity;
    if (this.#handshakes.get(callId)?.logId !== logId) return;
    if (nodeId === this.#peer) return this.#endHandshake(callId, handshake);
    const wrong = `${this.#peer} answers in the name of another node`;
    this.#endHandshake(callId, new LogError("INVALID_ARGUMENT", wrong));
  }

  #isUnknown(logId: LogId): void {
    const led = this.#led.get(logId);
    if (led !== undefined) led.isUnknown = true;
    this.#failHandshakes(`the log is not open on ${this.#peer}`, logId);
  }

  #lead(logId: LogId): void {
    if (this.#led.has(logId)) return;
    this.#led.set(logId, { answeredMs: undefined, isUnknown: false });
    if (this.#state === "open") this.#report(logId, "streamOpened");
  }

  /** Returns whether the stream carried AppendEntries of the log. */
  #release(logId: LogId): boolean {
    if (!this.#led.delete(logId)) return false;
    this.#queue.dropEntries(logId);
    if (this.#state === "open") this.#report(logId, "streamClosed");
    return true;
  }

  /** Defers the report, because the handler may be in the middle of a call to `send`. */
  #report(logId: LogId, event: "streamOpened" | "streamClosed"): void {
    const { handlers, scheduler } = this.#context;
    const handler = handlers.get(logId);
    scheduler.defer(() => {
      if (handlers.get(logId) === handler) handler?.[event](this.#peer);
    });
  }

  /** Fails the pending handshakes of one log, or of all logs if `of` is omitted. */
  #failHandshakes(reason: string, of?: LogId): void {
    for (const [callId, { logId }] of this.#handshakes) {
      if (of === undefined || logId === of) {
        this.#endHandshake(callId, new LogError("UNAVAILABLE", reason));
      }
    }
  }

  #endHandshake(callId: number, outcome: Handshake | LogError): void {
    const pending = this.#handshakes.get(callId);
    if (pending === undefined) return;
    this.#handshakes.delete(callId);
    pending.cancelTimer();
    if (outcome instanceof LogError) pending.answered.reject(outcome);
    else pending.answered.resolve(outcome);
  }
}
