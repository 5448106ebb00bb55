import { LogError } from "../../common/errors.ts";
import type { Cancel } from "../../common/ports.ts";
import { type Deferred, deferred } from "../../common/promises.ts";
import { Scope } from "../../common/scope.ts";
import type { ClientStream } from "../../wire/call-network.ts";
import type { GetRequest, GetResponse } from "../../wire/messages/log-messages.ts";
import {
  callCluster,
  type CallOptions,
  type ClientContext,
  openScope,
} from "../connection/calls.ts";

/**
 * A stream ends after a whole period without activity. Either it is idle and would keep the process
 * alive, or its node is slow or gone.
 */
const PERIOD_MS = 250;
/** The time to wait after a stream has failed, before opening another. */
const PAUSE_MS = 5000;

/**
 * Performs the linearizable gets of a view. Gets in quick succession share a stream to the leader,
 * because a message costs much less than a call, and a follower would have to ask the leader. The
 * stream is only an optimization: if it does not answer a get, the get becomes an ordinary call to
 * any member, with the usual retries and errors.
 */
export class LinearizableGets {
  readonly #context: ClientContext;
  #stream: GetStream | undefined;
  #answeredMs = Number.NEGATIVE_INFINITY;
  #failedMs = Number.NEGATIVE_INFINITY;
  #closed = false;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  async get(request: GetRequest, options: CallOptions): Promise<GetResponse> {
    const stream = this.#stream;
    if (stream?.isFree !== true) return this.#call(request, options);
    // A scope costs as much as a message, so a get without options has none. The stream's own
    // period limits how long it takes.
    const hasLimits = (options.signal ?? options.timeoutMs) !== undefined;
    using scope = hasLimits ? openScope(this.#context, options) : undefined;
    const answer = await stream.ask(request, scope?.signal);
    if (answer !== undefined) return answer;
    if (scope?.error !== undefined) throw scope.error;
    return await this.#call(request, { ...options, signal: scope?.signal });
  }

  close(): void {
    this.#closed = true;
    this.#stream?.end();
  }

  async #call(request: GetRequest, options: CallOptions): Promise<GetResponse> {
    const { clock, endpoints } = this.#context;
    const followsClosely = clock.nowMs() - this.#answeredMs < PERIOD_MS;
    const answer = await callCluster(this.#context, "read", "Get", request, options);
    this.#answeredMs = clock.nowMs();
    // An older node does not report the leader, and does not support this stream.
    if (followsClosely && answer.leader !== undefined) {
      this.#open(answer.leader || endpoints.anyMember());
    }
    return answer;
  }

  #open(address: string): void {
    const { clock } = this.#context;
    if (this.#closed || this.#stream !== undefined) return;
    if (clock.nowMs() - this.#failedMs < PAUSE_MS) return;
    this.#stream = new GetStream(this.#context, address, (hasFailed) => {
      this.#stream = undefined;
      if (hasFailed) this.#failedMs = clock.nowMs();
    });
  }
}

/** One `GetStream` call, which carries one get at a time. */
class GetStream {
  readonly #context: ClientContext;
  readonly #onEnd: (hasFailed: boolean) => void;
  readonly #scope: Scope;
  /** Undefined until the node has been reached. */
  #call: ClientStream<GetRequest> | undefined;
  #waiting: Deferred<GetResponse | undefined> | undefined;
  /** True if a get was sent or answered in the current period. */
  #isActive = true;
  #cancelTimer: Cancel;
  #isOver = false;

  constructor(context: ClientContext, address: string, onEnd: (hasFailed: boolean) => void) {
    this.#context = context;
    this.#onEnd = onEnd;
    this.#scope = new Scope().follow(context.closing);
    this.#cancelTimer = this.#nextPeriod();
    this.#scope.signal.addEventListener("abort", () => this.end());
    this.#connect(address).catch(() => this.end(true));
  }

  get isFree(): boolean {
    return this.#call !== undefined && this.#waiting === undefined;
  }

  /**
   * Sends a get, and resolves with undefined if the stream ends first. The signal ends the stream.
   */
  async ask(request: GetRequest, signal?: AbortSignal): Promise<GetResponse | undefined> {
    const waiting = (this.#waiting = deferred<GetResponse | undefined>());
    const giveUp = (): void => this.end();
    signal?.addEventListener("abort", giveUp);
    this.#isActive = true;
    this.#call?.write(request);
    this.#call?.expectAnswer?.(true);
    const answer = await waiting.promise;
    signal?.removeEventListener("abort", giveUp);
    return answer;
  }

  end(hasFailed = false): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#cancelTimer();
    this.#scope.end(new LogError("ABORTED", "the stream is over"));
    this.#scope[Symbol.dispose]();
    this.#call?.cancel();
    this.#onEnd(hasFailed);
    this.#waiting?.resolve(undefined);
  }

  async #connect(address: string): Promise<void> {
    const channel = await this.#context.binding.channel(address, this.#scope.signal);
    if (this.#isOver) return;
    const listener = {
      message: (answer: GetResponse) => this.#receive(answer),
      end: () => this.end(true),
    };
    this.#call = channel.duplex("GetStream", listener, false);
    this.#call.expectAnswer?.(false);
  }

  #receive(answer: GetResponse): void {
    this.#waiting?.resolve(answer);
    this.#waiting = undefined;
    this.#call?.expectAnswer?.(false);
    this.#isActive = true;
    if (answer.leader !== "") this.end();
  }

  #nextPeriod(): Cancel {
    return this.#context.background.after(PERIOD_MS, () => {
      if (!this.#isActive) return this.end(!this.isFree);
      this.#isActive = false;
      this.#cancelTimer = this.#nextPeriod();
    });
  }
}
