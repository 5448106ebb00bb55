import { type ClientDuplexStream, type Metadata, status, type StatusObject } from "@grpc/grpc-js";
import { unreachable } from "../common/assert.ts";
import { MAX_INFLIGHT_BYTES, MAX_MESSAGE_BYTES } from "../common/limits.ts";
import {
  afterCongestion,
  type Cancel,
  type Clock,
  type Random,
  type Scheduler,
} from "../common/ports.ts";
import type { Method } from "../wire/method.ts";
import { Backoff, type PeerConnection } from "./grpc-connection.ts";

/** A stream that did not open by then is tried again over a new connection. */
export const OPEN_TIMEOUT_MS = 2000;
/** Bytes that a peer may leave unread: a full window and one more message of the largest size. */
const MAX_UNSENT_BYTES = MAX_INFLIGHT_BYTES + MAX_MESSAGE_BYTES;
/** Messages that a peer may leave unread, heartbeats included. */
const MAX_UNSENT_MESSAGES = 1024;
/** After a stream that was open for this long, the next attempt has the shortest wait. */
const GOOD_STREAM_MS = 1000;

type Call = ClientDuplexStream<Buffer, unknown>;

/** Who uses a stream. */
export interface StreamUser<Response> {
  /** The right peer has answered. */
  opened(): void;
  /** Returns why the response cannot be true, if it cannot: the stream ends. */
  received(response: Response): string | undefined;
  /** The stream has ended, or the attempt to open it. This may come within a call of `send`. */
  ended(wasOpen: boolean): void;
}

export interface StreamPorts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
}

type StreamMethod<Response> = Pick<Method<never, Response>, "path" | "responseDeserialize">;

/** There was nothing to send. */
interface Idle {
  readonly tag: "idle";
}

/** The call was made, and the peer has not identified itself yet. Messages wait. */
interface Connecting {
  readonly tag: "connecting";
  readonly call: Call;
  readonly waiting: Buffer[];
  readonly cancelTimeout: Cancel;
}

/** The right peer answered; messages flow both ways. */
interface Open {
  readonly tag: "open";
  readonly call: Call;
  readonly sinceMs: number;
}

/** The last attempt failed or its stream broke. Messages are dropped. */
interface Waiting {
  readonly tag: "backoff";
  readonly cancelTimer: Cancel;
}

interface Closed {
  readonly tag: "closed";
}

type State = Idle | Connecting | Open | Waiting | Closed;

/**
 * A long stream from this node to another one. A message opens it, unless the last attempt failed a
 * short time ago.
 */
export class PeerStream<Response> {
  readonly #connection: PeerConnection;
  readonly #method: StreamMethod<Response>;
  readonly #user: StreamUser<Response>;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #backoff: Backoff;
  #state: State = { tag: "idle" };
  #unsentBytes = 0;
  #unsentMessages = 0;

  constructor(
    connection: PeerConnection,
    method: StreamMethod<Response>,
    user: StreamUser<Response>,
    { clock, scheduler, random }: StreamPorts,
  ) {
    this.#connection = connection;
    this.#method = method;
    this.#user = user;
    this.#clock = clock;
    this.#scheduler = scheduler;
    this.#backoff = new Backoff(random);
  }

  get state(): State["tag"] {
    return this.#state.tag;
  }

  /**
   * Whether heartbeats should be left out. Behind the frames for a slow link they would pile up
   * until the stream ends, and the next one says all that a missing one did.
   */
  get isBacklogged(): boolean {
    return this.#unsentMessages >= MAX_UNSENT_MESSAGES / 4;
  }

  /** Opens the stream without a message, if it is idle. */
  open(): void {
    if (this.#state.tag === "idle") this.#connect();
  }

  /**
   * Sends an encoded request, keeps it while connecting, or drops it.
   * @param written called when a message for an open stream has left
   */
  send(message: Buffer, written?: () => void): void {
    const state = this.#state;
    switch (state.tag) {
      case "idle":
        this.#connect();
        return this.send(message);
      case "connecting":
        if (this.#admit(message)) state.waiting.push(message);
        return;
      case "open":
        // The core learns of the end of a stream, but not of a message that is missing in it.
        if (this.#admit(message)) return this.#write(state.call, message, written);
        return this.#broke(state.call);
      case "backoff":
      case "closed":
        return;
      default:
        return unreachable(state);
    }
  }

  /** Ends the stream; the next message opens another one at once. */
  reset(): void {
    if (this.#state.tag === "closed") return;
    this.#backoff.reset();
    this.#setState({ tag: "idle" });
  }

  close(): void {
    this.#setState({ tag: "closed" });
  }

  /** Leaves the old state and reports streams that open or close. Nothing else writes the state. */
  #setState(next: State): void {
    const last = this.#state;
    this.#state = next;
    if (last.tag === "connecting") last.cancelTimeout();
    if (last.tag === "backoff") last.cancelTimer();
    const sameCall = "call" in last && "call" in next && last.call === next.call;
    if ("call" in last && !sameCall) last.call.cancel();
    if (!sameCall) this.#unsentBytes = this.#unsentMessages = 0;
    if (next.tag === "open") this.#user.opened();
    if ("call" in last && !sameCall) this.#user.ended(last.tag === "open");
  }

  #connect(): void {
    const { path, responseDeserialize } = this.#method;
    const encoded = (message: Buffer): Buffer => message;
    const { client, identity, congestion } = this.#connection;
    const call = client.makeBidiStreamRequest(path, encoded, responseDeserialize, identity);
    call.on("metadata", (metadata: Metadata) => this.#answered(call, metadata));
    call.on("data", (response: Response) => {
      if (this.#state.tag !== "open" || this.#state.call !== call) return;
      if (this.#user.received(response) !== undefined) this.#broke(call);
    });
    call.on("end", () => this.#broke(call));
    call.on("error", (error: Partial<StatusObject>) => this.#failed(call, error));
    // The call may wait behind the data of another stream, which a new connection would end.
    const cancelTimeout = afterCongestion(
      this.#scheduler,
      OPEN_TIMEOUT_MS,
      congestion.sinceMs,
      () => {
        this.#broke(call);
        this.#connection.reconnect();
      },
    );
    this.#setState({ tag: "connecting", call, waiting: [], cancelTimeout });
  }

  #answered(call: Call, metadata: Metadata): void {
    const state = this.#state;
    if (state.tag !== "connecting" || state.call !== call) return;
    if (this.#connection.refusal(metadata) !== undefined) {
      this.#backoff.exhaust();
      return this.#broke(call);
    }
    for (const message of state.waiting) this.#write(call, message);
    this.#setState({ tag: "open", call, sinceMs: this.#clock.nowMs() });
  }

  #failed(call: Call, { code, details = "" }: Partial<StatusObject>): void {
    if (code === status.FAILED_PRECONDITION) {
      // Another attempt at once would be refused too.
      this.#backoff.exhaust();
      this.#connection.refused(details);
    }
    this.#broke(call);
  }

  #broke(call: Call): void {
    const state = this.#state;
    if (!("call" in state) || state.call !== call) return;
    const openMs = state.tag === "open" ? this.#clock.nowMs() - state.sinceMs : 0;
    if (openMs >= GOOD_STREAM_MS) this.#backoff.reset();
    const cancelTimer = this.#scheduler.after(this.#backoff.nextMs(), () => {
      if (this.#state.tag === "backoff") this.#setState({ tag: "idle" });
    });
    this.#setState({ tag: "backoff", cancelTimer });
  }

  /** Counts the message as unsent, unless there are too many. */
  #admit(message: Buffer): boolean {
    const bytes = this.#unsentBytes + message.length;
    if (bytes > MAX_UNSENT_BYTES || this.#unsentMessages >= MAX_UNSENT_MESSAGES) return false;
    this.#unsentBytes = bytes;
    this.#unsentMessages++;
    return true;
  }

  #write(call: Call, message: Buffer, written?: () => void): void {
    call.write(message, () => {
      if (!("call" in this.#state) || this.#state.call !== call) return;
      this.#unsentBytes -= message.length;
      this.#unsentMessages--;
      written?.();
    });
  }
}
