import { copyError, LogError } from "../../common/errors.ts";
import type { Cancel } from "../../common/platform.ts";
import { Scope } from "../../common/scope.ts";
import type { Channel, ClientListener, ClientStream } from "../../wire/call-network.ts";
import type {
  GroupOpened,
  JoinGroup,
  JoinGroupRequest,
  JoinGroupResponse,
  WireGroupShare,
} from "../../wire/messages/log-messages.ts";
import type { ClientContext } from "../connection/calls.ts";
import { type AppendExpectation, wireCondition } from "../producer/conditions.ts";
import { type ResultAck, ResultStream } from "./result-stream.ts";

/** Heartbeats are frequent, so that nearly all of the lease is left if the process is paused. */
const HEARTBEAT_MS = 250;

/** The batch that a group appends together with a commit. */
export interface Results {
  readonly batch: Uint8Array;
  readonly recordCount: number;
  readonly expect: AppendExpectation | undefined;
  /** Set if the program has named the whole topic for its results. */
  readonly forTopic: true | undefined;
}

export type CommitDetails = Pick<JoinGroupRequest, "mayGoBack" | "passedFrom">;

/** What a stream needs of its member. */
export interface StreamOwner {
  /** Returns what the member tells the leader if it reads several partitions. */
  readonly share: () => WireGroupShare | undefined;
  readonly activated: (opened: GroupOpened) => void;
  /** Called when the lease is known to have begun anew, at this time or later. */
  readonly renewed: (sinceMs: number) => void;
  /** Called when the leader asks the member to hand the partition over. */
  readonly revoked: () => void;
}

/** One `JoinGroup` call. The client is a member of the group for as long as the call lasts. */
export class MemberStream {
  readonly address: string;
  /** The time of the last message from the node, or of the start of the call. */
  heardMs: number;
  readonly #context: ClientContext;
  readonly #channel: Channel;
  readonly #call: ClientStream<JoinGroupRequest>;
  readonly #ended: PromiseWithResolvers<LogError> = Promise.withResolvers();
  readonly #owner: StreamOwner;
  #hasSentShare = false;
  #hasLeft = false;
  /** Nodes of release 0.13 answer no heartbeat, so one that is sent counts there. */
  #isAnswered = true;
  #opened: GroupOpened | undefined;
  /** The scope that ends when the stream ends. */
  readonly #life = new Scope();
  /** The number of unanswered appends. */
  #appends = 0;
  /** True if an append has succeeded since the last heartbeat. */
  #isBusy = false;
  #results: ResultStream | undefined;
  #commit: (PromiseWithResolvers<void> & { readonly next: number }) | undefined;
  #cancelSign: Cancel | undefined;

  constructor(
    context: ClientContext,
    address: string,
    channel: Channel,
    join: JoinGroup,
    owner: StreamOwner,
  ) {
    this.address = address;
    this.#owner = owner;
    this.heardMs = context.clock.nowMs();
    this.#context = context;
    this.#channel = channel;

    const listener: ClientListener<JoinGroupResponse> = {
      message: (message) => this.#receive(message, join.group),
      end: (error) => this.#end(error ?? new LogError("UNAVAILABLE", "the stream was ended")),
    };
    this.#call = channel.duplex("JoinGroup", listener, false);
    this.#call.write({ join, ...this.#heartbeat() });
    this.#live(Math.min(HEARTBEAT_MS, join.leaseMs / 3));
  }

  /** Resolves with the reason when the stream ends, however it ends. */
  get ended(): Promise<LogError> {
    return this.#ended.promise;
  }

  get owesAnswer(): boolean {
    return this.#commit !== undefined || this.#appends > 0;
  }

  /**
   * Commits the position `next`. Resolves when the log has it, and rejects if the stream ends
   * first.
   */
  async commit(next: number, details: CommitDetails): Promise<void> {
    this.#life.signal.throwIfAborted();
    this.#commit = { ...Promise.withResolvers<void>(), next };
    this.#call.write({ join: null, commit: next, ...details });
    await this.#commit.promise;
  }

  /** Appends the batch and moves the group to `next`, both in one entry of the log. */
  async append(results: Results, next: number, signal: AbortSignal): Promise<ResultAck> {
    const { batch, expect, forTopic, recordCount } = results;
    let streamed: ResultAck | LogError | undefined;
    this.#appends++;
    try {
      // A false condition is an ordinary outcome, which must not cost two attempts.
      const mayStream = expect === undefined && !signal.aborted;
      const stream = mayStream ? this.#resultStream(forTopic) : undefined;
      if (stream) streamed = await stream.append({ batch, recordCount, sequence: next }, signal);

      // A failed append is repeated as a call, because only a call has the complete error. The
      // leader recognizes a duplicate.
      const ack =
        streamed === undefined || streamed instanceof LogError
          ? await this.#callAppend(results, next, signal)
          : streamed;
      this.#isBusy = true;
      return ack;
    } catch (thrown) {
      if (!(streamed instanceof LogError) || streamed.outcome !== "unknown") throw thrown;
      throw copyError(LogError.from(thrown), { outcome: "unknown" });
    } finally {
      this.#appends--;
    }
  }

  /** Returns the stream for appends. It is opened when one append closely follows another. */
  #resultStream(forTopic: Results["forTopic"]): ResultStream | undefined {
    if (this.#results?.isOver === false) return this.#results;
    if (!this.#isBusy || this.#life.signal.aborted) return undefined;
    const { producerEpoch = 0, producerId = 0 } = this.#opened ?? {};
    const open = { producerId, producerEpoch, forTopic };
    this.#results = ResultStream.open(this.#context, this.#channel, open);
    return this.#results;
  }

  async #callAppend(
    { batch, recordCount, expect, forTopic }: Results,
    next: number,
    signal: AbortSignal,
  ): Promise<ResultAck> {
    const { producerEpoch = 0, producerId = 0 } = this.#opened ?? {};
    const stamp = { producerId, producerEpoch, producerSequence: next };
    const request = { batch, recordCount, forTopic, ...stamp, ...wireCondition(expect) };

    // A lost leader may never answer, so the call ends with the stream.
    using scope = new Scope().follow(signal).follow(this.#life.signal);
    scope.signal.throwIfAborted();

    try {
      return await this.#channel.unary("Append", request, scope.signal, true);
    } catch (thrown) {
      // After a timeout or an abort, the append may still be written, so its outcome is unknown.
      throw scope.error === undefined ? thrown : copyError(scope.error, { outcome: "unknown" });
    }
  }

  /** Leaves the group, so that another member can take over. */
  leave(): void {
    this.#hasLeft = true;
    this.#cancelSign?.();
    if (!this.#life.signal.aborted) this.#call.end();
  }

  cancel(reason: LogError): void {
    if (this.#life.signal.aborted) return;
    this.#end(reason);
    this.#call.cancel();
  }

  /** Sends heartbeats. If the leader hears nothing, it activates another member. */
  #live(everyMs: number): void {
    this.#cancelSign = this.#context.scheduler.after(everyMs, () => {
      this.#call.write({ join: null, ...this.#heartbeat() });
      // On a slow link, the answers wait behind the records that are on their way.
      const { binding, clock } = this.#context;
      const silentMs = this.#isAnswered ? binding.congestion(this.address)() : 0;
      if (this.#opened !== undefined) this.#owner.renewed(clock.nowMs() - silentMs);

      if (!this.#isBusy && this.#appends === 0) this.#results?.close();
      this.#isBusy = false;
      this.#live(everyMs);
    });
  }

  /** The share is sent once: with the join, or later if the topic is extended. */
  #heartbeat(): Pick<JoinGroupRequest, "sentMs" | "share"> {
    const share = this.#hasSentShare ? undefined : this.#owner.share();
    this.#hasSentShare ||= share !== undefined;
    return { sentMs: Math.floor(this.#context.clock.nowMs()), ...(share && { share }) };
  }

  #receive(message: JoinGroupResponse, group: string): void {
    const { active, committed, renewedMs, revoked, warning } = message;
    if (this.#life.signal.aborted) return;
    // A leader that was replaced answers heartbeats too, so only the other answers prove it alive.
    if (active !== null || renewedMs === undefined) this.heardMs = this.#context.clock.nowMs();
    if (warning !== undefined) {
      this.#context.mistakes?.report(`the group ${JSON.stringify(group)}`, warning, () => warning);
    }

    if (committed !== undefined && committed === this.#commit?.next) {
      this.#commit.resolve();
      this.#commit = undefined;
    }
    if (this.#hasLeft) return;

    if (active !== null) {
      this.#opened = active;
      this.#isAnswered = renewedMs !== undefined;
      this.#owner.activated(active);
    }
    if (active !== null || renewedMs !== undefined) this.#owner.renewed(renewedMs ?? this.heardMs);
    if (revoked === true) this.#owner.revoked();
  }

  #end(reason: LogError): void {
    if (this.#life.signal.aborted) return;
    this.#life.end(reason);
    this.#cancelSign?.();
    this.#results?.close();
    this.#commit?.reject(reason);
    this.#ended.resolve(reason);
  }
}
