import { type ErrorCode, LogError } from "../common/errors.ts";
import { DEFAULT_LEASE_MS } from "../common/limits.ts";
import { type Deferred, deferred } from "../common/promises.ts";
import { Scope, sleep, within } from "../common/scope.ts";
import type { GroupOpened } from "../wire/messages/log-messages.ts";
import { LeaderLivenessCheck } from "./append-stream.ts";
import { Backoff, type ClientContext, logIdOf } from "./calls.ts";
import { MemberStream } from "./member-stream.ts";
import { type From, startOffset } from "./read-options.ts";

/** A stream that lasted for so long was accepted: the next failure is a new one. */
const SETTLED_MS = 1000;

/** Errors that stay when the call is made again. */
export const FINAL: ReadonlySet<ErrorCode> = new Set([
  "EXPECTATION_FAILED",
  "INVALID_ARGUMENT",
  "LOG_NOT_FOUND",
  "OFFSET_BEYOND_END",
  "PERMISSION_DENIED",
  "RECORD_TOO_LARGE",
  "SEQUENCE_CONFLICT",
]);

export interface MemberSettings {
  readonly name: string;
  /** The log that is read: that of the group, or another one. */
  readonly source: ClientContext;
  readonly from: From | undefined;
  readonly leaseMs: number | undefined;
  /** This member is active: for the first time, or again after a lost connection. */
  readonly activated: (opened: GroupOpened) => void;
  /** Another member has been active since this one was, or a log of the group is deleted. */
  readonly lostTurn: (deleted?: LogError) => void;
}

/** Keeps a place in a group: one stream after the other, at whichever node leads. */
export class GroupMember {
  readonly #context: ClientContext;
  readonly #settings: MemberSettings;
  /** Kept when a stream ends: the leader fences this member if another one was active since. */
  #epoch = 0;
  #term = 0;
  /** Where the group begins if it is new. */
  #first: number | undefined;
  /** Lasts from joining to leaving. */
  #joined: Scope | undefined;
  #isActive = false;
  #activation = newActivation();

  constructor(context: ClientContext, settings: MemberSettings) {
    this.#context = context;
    this.#settings = settings;
  }

  /** The stream on which this member is active: at once, or when it is its turn. Joins for that. */
  active(signal: AbortSignal): Promise<MemberStream> {
    if (this.#joined === undefined && !signal.aborted) {
      this.#joined = new Scope();
      void this.#run(this.#joined.signal);
    }
    return within(signal, this.#activation.promise);
  }

  /** Lets another member take over. Those who wait in {@link active} get the reason. */
  leave(reason: LogError): void {
    this.#joined?.end(reason);
    this.#joined = undefined;
    this.#isActive = false;
    this.#activation.reject(reason);
    this.#activation = newActivation();
  }

  /** Never rejects. */
  async #run(left: AbortSignal): Promise<void> {
    const { binding, clock, closing, policy, random, scheduler, view } = this.#context;
    const backoff = new Backoff(policy, random);
    let lostMs: number | undefined;
    let hinted = false;
    while (!left.aborted) {
      const address = view.leaderOrNext();
      const startedMs = clock.nowMs();
      const served = await this.#serve(address, left).catch((thrown) => LogError.from(thrown));
      if (left.aborted) return;
      const reason = binding.failed(address, served);
      const nowMs = clock.nowMs();
      if (this.#isActive || nowMs - startedMs > SETTLED_MS) {
        lostMs = undefined;
        backoff.reset();
      }
      if (this.#isActive) this.#activation = newActivation();
      this.#isActive = false;
      const isReplaced = reason.code === "PRODUCER_FENCED";
      if (isReplaced) {
        this.#epoch = 0;
        this.#settings.lostTurn();
      }
      if (reason.code === "LOG_NOT_FOUND") this.#settings.lostTurn(reason);
      lostMs ??= nowMs;
      const isTooLong = nowMs - lostMs >= policy.maxElapsedMs;
      if (closing.aborted) return this.leave(LogError.from(closing.reason));
      if (FINAL.has(reason.code) || isTooLong || !(policy.enabled || isReplaced))
        return this.leave(reason);
      // A named leader is asked at once, but two nodes that name each other are not asked in turn.
      hinted = view.leaderFailed(address, reason) && !hinted;
      if (!hinted) await sleep(scheduler, backoff.next(), left).catch(() => undefined);
    }
  }

  /** One stream from the joining to its end; resolves with the reason of the end. */
  async #serve(address: string, left: AbortSignal): Promise<LogError> {
    const { from = "start", leaseMs = DEFAULT_LEASE_MS, name, source } = this.#settings;
    const sourceId = source === this.#context ? undefined : await logIdOf(source, { signal: left });
    this.#first ??= await startOffset(source, from, { signal: left });
    const channel = await this.#context.binding.channel(address, left);
    left.throwIfAborted();
    const join = { group: name, leaseMs, epoch: this.#epoch, firstOffset: this.#first, sourceId };
    const stream = new MemberStream(this.#context, address, channel, join, (opened) => {
      liveness.term = opened.term;
      if (!left.aborted) this.#activated(stream, opened);
    });
    using liveness = new LeaderLivenessCheck(this.#context, stream, this.#term);
    const leave = () => stream.leave();
    left.addEventListener("abort", leave);
    const reason = await stream.ended;
    left.removeEventListener("abort", leave);
    return reason;
  }

  #activated(stream: MemberStream, opened: GroupOpened): void {
    this.#term = opened.term;
    this.#epoch = opened.producerEpoch;
    this.#isActive = true;
    this.#settings.activated(opened);
    this.#activation.resolve(stream);
  }
}

function newActivation(): Deferred<MemberStream> {
  const activation = deferred<MemberStream>();
  activation.promise.catch(() => undefined);
  return activation;
}
