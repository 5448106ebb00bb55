import { type ErrorCode, LogError } from "../common/errors.ts";
import type { Cancel } from "../common/ports.ts";
import { type Deferred, deferred, Sequencer } from "../common/promises.ts";
import type { Channel, ClientListener, ClientStream } from "../wire/call-port.ts";
import type {
  GroupOpened,
  JoinGroup,
  JoinGroupRequest,
  JoinGroupResponse,
} from "../wire/log-messages.ts";
import type { AppendAck } from "./append-buffer.ts";
import { LeaderLivenessCheck } from "./append-stream.ts";
import { Backoff, type CallOptions, type ClientContext, openScope, sawEnd } from "./calls.ts";
import {
  type AppendInput,
  type Codec,
  encodeInputs,
  type LogRecord,
  plainValues,
} from "./record.ts";
import { Scope, sleep, within } from "./scope.ts";
import { checkFrom, type From, LogTail, startOffset } from "./tail.ts";

export interface GroupOptions<V = Uint8Array> {
  /** Default: values are bytes. */
  readonly codec?: Codec<V> | undefined;
  /** Where a new group begins. Default `start`. One that has a position continues there. */
  readonly from?: From | undefined;
  /**
   * Commits what the loop has finished, every second or as often as given, and on `close`. A record
   * is finished when the loop asks for the next one. Default true.
   */
  readonly autoCommit?: boolean | { readonly everyMs: number } | undefined;
  /** Another member takes over when the leader has heard nothing for so long. Default 800. */
  readonly leaseMs?: number | undefined;
  /**
   * What happens when the position of the group is trimmed: an error (default), or a skip to the
   * log start.
   */
  readonly onTrimmed?: "error" | "skip-to-start" | undefined;
  /** Stops the loop without an error. */
  readonly signal?: AbortSignal | undefined;
}

export interface GroupAppendOptions<W> extends CallOptions {
  /** The last record that the inputs come of: the group continues after it. */
  readonly commit: LogRecord<unknown>;
  /** Of the inputs. Default: strings and bytes. */
  readonly codec?: Codec<W> | undefined;
}

/**
 * Reads the log together with other members of the group: one is active, the others wait in their
 * loops until it is their turn. The log keeps the position of the group.
 */
export interface GroupConsumer<V = Uint8Array>
  extends AsyncIterable<LogRecord<V>>,
    AsyncDisposable {
  /**
   * All records up to this one are processed, or all that the loop has got. Nobody gets them again.
   * @throws LogError PRODUCER_FENCED when another member has taken over since
   */
  commit(upTo?: LogRecord<V>, options?: CallOptions): Promise<void>;
  /**
   * Appends all inputs and commits a record, or does neither: what comes of a record is written
   * exactly once. Errors as {@link commit}; then the records come again, here or at another member.
   */
  append<W = string | Uint8Array>(
    inputs: readonly AppendInput<W>[],
    options: GroupAppendOptions<W>,
  ): Promise<AppendAck[]>;
  /** Sets the position of the group; the loop continues there. */
  seek(from: From, options?: CallOptions): Promise<void>;
  /** Offset after the last committed record; undefined until this member is active. */
  readonly committed: number | undefined;
  /** Records between the committed position and the newest end of the log that the client knows. */
  readonly lag: number;
  /**
   * Changes when the loop begins again at the committed position, because another member was
   * active: drop what is not committed, its records come again. 0 until this member is active.
   */
  readonly generation: number;
  /** Commits as `autoCommit` says, and lets another member take over. */
  close(): Promise<void>;
}

const DEFAULT_LEASE_MS = 800;
const COMMIT_EVERY_MS = 1000;
/** A stream that lasted for so long was accepted: the next failure is a new one. */
const SETTLED_MS = 1000;

/** Errors that stay when the call is made again. */
const FINAL: ReadonlySet<ErrorCode> = new Set([
  "INVALID_ARGUMENT",
  "PERMISSION_DENIED",
  "RECORD_TOO_LARGE",
  "SEQUENCE_CONFLICT",
]);

/** The way through the log while no other member is active. */
interface Turn<V> {
  readonly generation: number;
  readonly tail: LogTail<V>;
  /** Ends with the turn, and all that waits for its commits. */
  readonly scope: Scope;
  /** Offset after the last record that the loop has finished. */
  finished: number;
  /** The position that the last append committed. */
  appended: number;
}

export class LogGroup<V> implements GroupConsumer<V> {
  readonly #context: ClientContext;
  readonly #name: string;
  readonly #options: GroupOptions<V>;
  readonly #onClosed: () => void;
  readonly #closing = new Scope();
  /** Commits and appends, one at a time: none may overtake another. */
  readonly #commits = new Sequencer();
  /** Kept when a leader is lost: the next one fences this member if another one was active. */
  #turn: Turn<V> | undefined;
  #generation = 0;
  #epoch = 0;
  #term = 0;
  #committed: number | undefined;
  /** Where the group begins if it is new. */
  #first: number | undefined;
  #isActive = false;
  #activation = newActivation();
  #running = false;
  #iterating = false;
  #cancelCommit: Cancel | undefined;

  constructor(
    context: ClientContext,
    name: string,
    options: GroupOptions<V>,
    onClosed: () => void,
  ) {
    checkFrom(options.from);
    this.#context = context;
    this.#name = name;
    this.#options = options;
    this.#onClosed = onClosed;
  }

  get committed(): number | undefined {
    return this.#committed;
  }

  get generation(): number {
    return this.#generation;
  }

  get lag(): number {
    return Math.max(0, this.#context.seenEnd - (this.#committed ?? 0));
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<LogRecord<V>, void, void> {
    if (this.#iterating)
      throw new LogError("INVALID_ARGUMENT", "the group is already being read", {
        hint: "call client.group again for a second member",
      });
    this.#iterating = true;
    const { signal } = this.#options;
    using scope = new Scope().follow(this.#closing.signal).follow(signal);
    try {
      while (scope.error === undefined) {
        const turn = this.#unfinishedTurn() ?? (await this.#nextTurn(scope.signal));
        for await (const record of turn.tail) {
          if (turn !== this.#turn) break;
          yield record;
          turn.finished = record.offset + 1;
        }
      }
    } catch (thrown) {
      if (scope.error === undefined) throw thrown;
    } finally {
      this.#iterating = false;
    }
  }

  /** A loop that ended in the middle of a record, with an exception perhaps, gets it again. */
  #unfinishedTurn(): Turn<V> | undefined {
    if (this.#turn === undefined) return undefined;
    const { finished, generation, tail } = this.#turn;
    const done = Math.max(finished, this.#committed ?? 0);
    if ((tail.position ?? 0) > done) this.#beginTurn(generation, done);
    return this.#turn;
  }

  async commit(upTo?: LogRecord<V>, options: CallOptions = {}): Promise<void> {
    const turn = this.#turn;
    if (turn === undefined) throw replaced();
    const next = upTo === undefined ? turn.tail.position : positionAfter(upTo, turn);
    if (next !== undefined) await this.#commitUpTo(turn, next, options);
  }

  async append<W = string | Uint8Array>(
    inputs: readonly AppendInput<W>[],
    { codec, commit: record, ...options }: GroupAppendOptions<W>,
  ): Promise<AppendAck[]> {
    const batch = encodeInputs(inputs, codec ?? (plainValues as unknown as Codec<W>));
    const turn = this.#turn;
    if (turn === undefined) throw replaced();
    const next = positionAfter(record, turn);
    using scope = openScope(this.#context, options).follow(turn.scope.signal);
    const append = () => this.#append(turn, next, batch, inputs.length, scope.signal);
    const { duplicate, index, offset, term } = await this.#commits.run(append);
    return inputs.map((_, at) => ({ offset: offset + at, term, index, duplicate }));
  }

  async seek(from: From, options: CallOptions = {}): Promise<void> {
    checkFrom(from);
    using scope = openScope(this.#context, options);
    const { signal } = scope;
    const next = await startOffset(this.#context, from, { signal });
    await this.#commits.run(async () => {
      const turn = this.#turn ?? (await this.#nextTurn(signal));
      await this.#moveTo(next, scope.follow(turn.scope.signal).signal, true);
      this.#beginTurn(turn.generation, next);
    });
  }

  async close(): Promise<void> {
    this.#cancelCommit?.();
    if (this.#options.autoCommit !== false) await this.#commitFinished();
    await this.#commits.run(() => Promise.resolve());
    this.#closing.end(new LogError("CLOSED", "the group is closed"));
    this.#endTurn();
    this.#onClosed();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Waits until this member is active. */
  async #nextTurn(signal: AbortSignal): Promise<Turn<V>> {
    for (;;) {
      await this.#active(signal);
      if (this.#turn !== undefined) return this.#turn;
    }
  }

  /** The stream on which this member is active: at once, or when it is its turn. */
  #active(signal: AbortSignal): Promise<MemberStream> {
    if (!this.#running) {
      this.#running = true;
      void this.#run();
    }
    return within(signal, this.#activation.promise);
  }

  /** Keeps this consumer a member at the leader until it closes. Never rejects. */
  async #run(): Promise<void> {
    const { binding, clock, closing, policy, random, scheduler, view } = this.#context;
    const backoff = new Backoff(policy, random);
    let lostMs: number | undefined;
    let hinted = false;
    while (this.#closing.error === undefined) {
      const address = view.leaderOrNext();
      const startedMs = clock.nowMs();
      const served = await this.#serve(address).catch((thrown: unknown) => LogError.from(thrown));
      const reason = binding.failed(address, served);
      const nowMs = clock.nowMs();
      if (this.#isActive || nowMs - startedMs > SETTLED_MS) {
        lostMs = undefined;
        backoff.reset();
      }
      if (this.#isActive) this.#activation = newActivation();
      this.#isActive = false;
      const isReplaced = reason.code === "PRODUCER_FENCED";
      if (isReplaced) this.#endTurn();
      lostMs ??= nowMs;
      const isTooLong = nowMs - lostMs >= policy.maxElapsedMs;
      if (
        FINAL.has(reason.code) ||
        isTooLong ||
        closing.aborted ||
        !(policy.enabled || isReplaced)
      ) {
        this.#activation.reject(reason);
        this.#activation = newActivation();
        break;
      }
      // A named leader is asked at once, but two nodes that name each other are not asked in turn.
      hinted = view.leaderFailed(address, reason) && !hinted;
      if (!hinted)
        await sleep(scheduler, backoff.next(), this.#closing.signal).catch(() => undefined);
    }
    this.#running = false;
  }

  /** One stream from the joining to its end; resolves with the reason of the end. */
  async #serve(address: string): Promise<LogError> {
    const { signal } = this.#closing;
    const { from = "start", leaseMs = DEFAULT_LEASE_MS } = this.#options;
    this.#first ??= await startOffset(this.#context, from, { signal });
    const channel = await this.#context.binding.channel(address, signal);
    const join = {
      group: this.#name,
      leaseMs,
      epoch: this.#turn === undefined ? 0 : this.#epoch,
      firstOffset: this.#first,
    };
    const stream = new MemberStream(this.#context, address, channel, join, (opened) => {
      liveness.term = opened.term;
      this.#activated(stream, opened);
    });
    using liveness = new LeaderLivenessCheck(this.#context, stream, this.#term);
    const leave = () => stream.leave();
    signal.addEventListener("abort", leave);
    if (signal.aborted) leave();
    const reason = await stream.ended;
    signal.removeEventListener("abort", leave);
    return reason;
  }

  #activated(stream: MemberStream, opened: GroupOpened): void {
    this.#term = opened.term;
    this.#epoch = opened.producerEpoch;
    this.#committed = opened.nextOffset;
    if (this.#turn === undefined) this.#beginTurn(opened.producerEpoch, opened.nextOffset);
    this.#isActive = true;
    this.#activation.resolve(stream);
    this.#commitLater();
  }

  #beginTurn(generation: number, offset: number): void {
    this.#endTurn();
    const { codec, onTrimmed, signal } = this.#options;
    const tail = new LogTail<V>(this.#context, { from: { offset }, codec, onTrimmed, signal });
    this.#generation = generation;
    this.#turn = { generation, tail, scope: new Scope(), finished: offset, appended: 0 };
  }

  #endTurn(): void {
    const turn = this.#turn;
    this.#turn = undefined;
    void turn?.tail.close();
    turn?.scope.end(replaced());
  }

  #commitLater(): void {
    const { autoCommit = true } = this.#options;
    if (autoCommit === false || this.#cancelCommit !== undefined) return;
    const everyMs = autoCommit === true ? COMMIT_EVERY_MS : autoCommit.everyMs;
    this.#cancelCommit = this.#context.scheduler.after(everyMs, () => {
      void this.#commitFinished().then(() => {
        this.#cancelCommit = undefined;
        if (this.#closing.error === undefined) this.#commitLater();
      });
    });
  }

  /** Never rejects: what cannot be committed comes again. */
  async #commitFinished(): Promise<void> {
    const turn = this.#turn;
    if (turn === undefined) return;
    await this.#commitUpTo(turn, turn.finished, {}).catch(() => undefined);
  }

  async #commitUpTo(turn: Turn<V>, next: number, options: CallOptions): Promise<void> {
    using scope = openScope(this.#context, options).follow(turn.scope.signal);
    await this.#commits.run(async () => {
      if (next > (this.#committed ?? 0)) await this.#moveTo(next, scope.signal);
    });
  }

  /** Commits until the log says so: a leader that is lost may take the answer with it. */
  async #moveTo(next: number, signal: AbortSignal, mayGoBack = false): Promise<void> {
    while (this.#committed !== next) {
      const stream = await this.#active(signal);
      try {
        await within(signal, stream.commit(next, mayGoBack));
        this.#committed = next;
      } catch (thrown) {
        throwIfFinal(thrown, signal);
      }
    }
  }

  /** Repeats the append until it is answered: the log recognises a repetition by its position. */
  async #append(
    turn: Turn<V>,
    next: number,
    batch: Uint8Array,
    recordCount: number,
    signal: AbortSignal,
  ): Promise<AppendAck> {
    if (next <= turn.appended) throw committedTwice(next - 1);
    const backoff = new Backoff(this.#context.policy, this.#context.random);
    let maybeWritten = false;
    try {
      for (;;) {
        const stream = await this.#active(signal);
        try {
          const ack = await stream.append(batch, recordCount, next, signal);
          turn.appended = next;
          this.#committed = next;
          sawEnd(this.#context, ack.offset + recordCount);
          return ack;
        } catch (thrown) {
          maybeWritten ||= signal.aborted || LogError.from(thrown).outcome === "unknown";
          throwIfFinal(thrown, signal);
        }
        await sleep(this.#context.scheduler, backoff.next(), signal);
      }
    } catch (thrown) {
      const { code, hint, message, outcome } = LogError.from(thrown);
      const details = { hint, outcome: maybeWritten ? "unknown" : outcome, cause: thrown } as const;
      throw new LogError(code, message, details);
    }
  }
}

/** Anything else may pass: a leader that was lost, for instance. */
function throwIfFinal(thrown: unknown, signal: AbortSignal): void {
  const error = LogError.from(thrown);
  if (signal.aborted || FINAL.has(error.code)) throw error;
}

function newActivation(): Deferred<MemberStream> {
  const activation = deferred<MemberStream>();
  activation.promise.catch(() => undefined);
  return activation;
}

/** The position of the group when `record` is processed. */
function positionAfter(record: LogRecord<unknown>, { tail }: Turn<unknown>): number {
  const next = record.offset + 1;
  if (next > (tail.position ?? 0)) throw replaced();
  return next;
}

function replaced(): LogError {
  return new LogError("PRODUCER_FENCED", "this member is not the active one, or not any more", {
    hint: "records that are not committed come again, at the member that is active",
  });
}

function committedTwice(offset: number): LogError {
  return new LogError("INVALID_ARGUMENT", `an append has already committed offset ${offset}`, {
    hint: "put all that comes of a record into one append",
  });
}

/** One `JoinGroup` call: a member for as long as the call lasts. */
class MemberStream {
  readonly address: string;
  /** When the last message came, or the call was made. */
  heardMs: number;
  readonly #context: ClientContext;
  readonly #channel: Channel;
  readonly #call: ClientStream<JoinGroupRequest>;
  readonly #ended: Deferred<LogError> = deferred();
  readonly #activated: (opened: GroupOpened) => void;
  #opened: GroupOpened | undefined;
  #over: LogError | undefined;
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
    this.#live(join.leaseMs / 3);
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
    if (this.#over !== undefined) throw this.#over;
    this.#commit = { ...deferred<void>(), next };
    this.#call.write({ join: null, commit: next, mayGoBack });
    await this.#commit.promise;
  }

  /** Appends the batch, and moves the group to `next`, by one entry of the log. */
  async append(
    batch: Uint8Array,
    recordCount: number,
    next: number,
    signal: AbortSignal,
  ): Promise<AppendAck> {
    const { producerEpoch = 0, producerId = 0 } = this.#opened ?? {};
    const request = { batch, recordCount, producerId, producerEpoch, producerSequence: next };
    // A lost leader may never answer.
    using scope = new Scope().follow(signal);
    void this.#ended.promise.then((reason) => scope.end(reason));
    this.#appends++;
    try {
      return await this.#channel.unary("Append", request, scope.signal, true);
    } finally {
      this.#appends--;
    }
  }

  /** Another member may take over. */
  leave(): void {
    if (this.#over === undefined) this.#call.end();
  }

  cancel(reason: LogError): void {
    if (this.#over !== undefined) return;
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
    if (this.#over !== undefined) return;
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
    if (this.#over !== undefined) return;
    this.#over = reason;
    this.#cancelSign?.();
    this.#commit?.reject(reason);
    this.#ended.resolve(reason);
  }
}
