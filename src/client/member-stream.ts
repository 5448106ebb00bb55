import { LogError } from "../common/errors.ts";
import type { Cancel } from "../common/ports.ts";
import { type Deferred, deferred } from "../common/promises.ts";
import { Scope } from "../common/scope.ts";
import type { Channel, ClientListener, ClientStream } from "../wire/call-network.ts";
import type {
  GroupOpened,
  JoinGroup,
  JoinGroupRequest,
  JoinGroupResponse,
} from "../wire/messages/log-messages.ts";
import type { AppendAck } from "./append-buffer.ts";
import type { ClientContext } from "./calls.ts";
import { type AppendExpectation, wireCondition } from "./conditions.ts";

/** Often, so that nearly all of the lease is left when a pause of the process begins. */
const HEARTBEAT_MS = 250;

/** What a group appends with a commit. */
export interface Results {
  readonly batch: Uint8Array;
  readonly recordCount: number;
  readonly expect: AppendExpectation | undefined;
}

/** One `JoinGroup` call: a member for as long as the call lasts. */
export class MemberStream {
  readonly address: string;
  /** When the last message came, or the call was made. */
  heardMs: number;
  readonly #context: ClientContext;
  readonly #channel: Channel;
  readonly #call: ClientStream<JoinGroupRequest>;
  readonly #ended: Deferred<LogError> = deferred();
  readonly #activated: (opened: GroupOpened) => void;
  #opened: GroupOpened | undefined;
  /** Ends with the stream. */
  readonly #life = new Scope();
  /** Appends without an answer. */
  #appends = 0;
  #commit: (Deferred<void> & { readonly next: number }) | undefined;
  #cancelSign: Cancel | undefined;

  constructor(
    context: ClientContext,
    address: string,
    channel: Channel,
    join: JoinGroup,
    activated: (opened: GroupOpened) => void,
  ) {
    this.address = address;
    this.#activated = activated;
    this.heardMs = context.clock.nowMs();
    this.#context = context;
    this.#channel = channel;
    const listener: ClientListener<JoinGroupResponse> = {
      message: (message) => this.#receive(message),
      end: (error) => this.#end(error ?? new LogError("UNAVAILABLE", "the stream was ended")),
    };
    this.#call = channel.duplex("JoinGroup", listener, false);
    this.#call.write({ join });
    this.#live(Math.min(HEARTBEAT_MS, join.leaseMs / 3));
  }

  /** Resolves with the reason, at the end of every stream. */
  get ended(): Promise<LogError> {
    return this.#ended.promise;
  }

  get owesAnswer(): boolean {
    return this.#commit !== undefined || this.#appends > 0;
  }

  /** Resolves when the position is in the log. Rejects when the stream ends before. */
  async commit(next: number, mayGoBack: boolean): Promise<void> {
    this.#life.signal.throwIfAborted();
    this.#commit = { ...deferred<void>(), next };
    this.#call.write({ join: null, commit: next, mayGoBack });
    await this.#commit.promise;
  }

  /** Appends the batch, and moves the group to `next`, by one entry of the log. */
  async append(
    { batch, recordCount, expect }: Results,
    next: number,
    signal: AbortSignal,
  ): Promise<AppendAck> {
    const { producerEpoch = 0, producerId = 0 } = this.#opened ?? {};
    const stamp = { producerId, producerEpoch, producerSequence: next };
    const request = { batch, recordCount, ...stamp, ...wireCondition(expect) };
    // A lost leader may never answer.
    using scope = new Scope().follow(signal).follow(this.#life.signal);
    this.#appends++;
    try {
      return await this.#channel.unary("Append", request, scope.signal, true);
    } finally {
      this.#appends--;
    }
  }

  /** Another member may take over. */
  leave(): void {
    this.#cancelSign?.();
    if (!this.#life.signal.aborted) this.#call.end();
  }

  cancel(reason: LogError): void {
    if (this.#life.signal.aborted) return;
    this.#end(reason);
    this.#call.cancel();
  }

  /** The leader gives the place to another member when it hears nothing. */
  #live(everyMs: number): void {
    this.#cancelSign = this.#context.scheduler.after(everyMs, () => {
      this.#call.write({ join: null });
      this.#live(everyMs);
    });
  }

  #receive({ active, committed }: JoinGroupResponse): void {
    if (this.#life.signal.aborted) return;
    this.heardMs = this.#context.clock.nowMs();
    if (active !== null) {
      this.#opened = active;
      this.#activated(active);
    }
    if (committed === undefined || committed !== this.#commit?.next) return;
    this.#commit.resolve();
    this.#commit = undefined;
  }

  #end(reason: LogError): void {
    if (this.#life.signal.aborted) return;
    this.#life.end(reason);
    this.#cancelSign?.();
    this.#commit?.reject(reason);
    this.#ended.resolve(reason);
  }
}
