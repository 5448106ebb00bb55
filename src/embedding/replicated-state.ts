import { setMaxListeners } from "node:events";
import { usageWarnings } from "../client/client-warnings.ts";
import {
  CONDITION_OPTIONS,
  conditionIn,
  type ConditionOptions,
} from "../client/producer/conditions.ts";
import { refuseOtherLog } from "../client/log-option.ts";
import type { Names } from "../client/usage-warnings.ts";
import { addRecords, type AppendInput, codecs, type LogRecord } from "../client/record.ts";
import { TimeSlice } from "../client/time-slice.ts";
import { type NodeId, Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { type Clock, type Random, randomHex, type Scheduler } from "../common/ports.ts";
import { sleep } from "../common/scope.ts";
import type { NodeApi } from "../runtime/node-api.ts";
import type { AppendAck } from "../runtime/replica/appends/append-api.ts";
import type { EmbeddedState } from "../runtime/replica/embedded-state.ts";
import { HighWatermarkWaiters } from "../runtime/replica/reads/high-watermark-waiters.ts";
import type { ReadAnswer } from "../runtime/replica/reads/read-api.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import { encodeRecordBatch } from "../wire/records/record-batch.ts";
import { stateSnapshotHeader, StateSnapshotReader, type StateSnapshot } from "./state-snapshots.ts";

/**
 * A state that is computed from the records of the log. Each node has its own copy, and all copies
 * must be equal, so `apply` may depend only on the state and the record, never on a clock or a
 * random number. If a method throws, the node stops.
 */
export interface StateMachine<Result = unknown> {
  /** Receives every committed record, in order. Its result becomes the result of `append`. */
  apply(record: LogRecord): Result | Promise<Result>;
  /** Returns the state as bytes, which the node copies. No other method is called meanwhile. */
  snapshot(): Uint8Array | Promise<Uint8Array>;
  /** Replaces the state with a snapshot. The state machine may keep and change the bytes. */
  restore(snapshot: Uint8Array): void | Promise<void>;
}

export interface StateCallOptions {
  /** The call fails with `TIMEOUT` after this time. Default 30 000. */
  readonly timeoutMs?: number | undefined;
}

export interface StateAppendOptions extends StateCallOptions, ConditionOptions {}

export const STATE_CALL_OPTIONS: Names<StateCallOptions> = { timeoutMs: true };
const APPEND_OPTIONS: Names<StateAppendOptions> = { ...CONDITION_OPTIONS, ...STATE_CALL_OPTIONS };

/** The interface of a node for the program that provides its state machine. */
export interface StateNode<Result = unknown> {
  readonly nodeId: NodeId;
  /**
   * Appends a record, even if another node is the leader. Resolves with what `apply` returned for
   * the record on this node. The record is written at most once, whatever happens to the leader.
   * @throws LogError whose `outcome` says whether the record may have been written
   */
  append(input: AppendInput, options?: StateAppendOptions): Promise<Result>;
  /**
   * Resolves when this node's state includes everything that was appended on any node before the
   * call. A read of the state is then linearizable.
   */
  readable(options?: StateCallOptions): Promise<void>;
}

interface Appender {
  append(
    input: AppendInput,
    options: ConditionOptions & { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<{ readonly offset: number }>;
}

export interface ReplicatedStateOptions<Result> {
  readonly node: NodeApi;
  /**
   * The object through which the node learns about the state, so that it can protect the state. If
   * omitted, the node does not protect it.
   */
  readonly embedded?: EmbeddedState | undefined;
  readonly machine: StateMachine<Result>;
  /** Appends each record at most once, whichever node is the leader. */
  readonly producer: Appender;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** The leader saves the state in the log after this many bytes of records. */
  readonly snapshotEveryBytes: number;
  /** The most bytes of a snapshot that go into one record. */
  readonly pieceBytes: number;
  /** Called when the state machine has thrown, so that the node cannot continue. */
  readonly fail: (error: Error) => void;
}

const DEFAULT_TIMEOUT_MS = 30_000;
const READ_BYTES = 512 << 10;
const PAUSE_MS = 20;
/** The pause after a snapshot could not be written, for example because the disk is full. */
const SAVE_AGAIN_MS = 2000;

/**
 * Runs the state machine of one node. It reads the node's log, and stores nothing else.
 *
 * From time to time the leader appends a snapshot of the state to the log, as records, and then
 * trims the records that the snapshot covers. A state that is older than the start of the log is
 * restored from the first complete snapshot in the log. docs/guide/embedding.md explains why this
 * is always correct.
 */
export class ReplicatedState<Result> implements StateNode<Result> {
  readonly #options: ReplicatedStateOptions<Result>;
  readonly #stopping = newController();
  /** Aborts the calls that wait for the state, when the node stops or the state is lost. */
  #serving = newController();
  /**
   * Aborts the wait for records when the leader changes, because a new leader may have to save the
   * state.
   */
  #leadership = new AbortController();
  readonly #stopWatching: () => void;
  readonly #embedded: EmbeddedState;
  readonly #slice: TimeSlice;
  /** The reason why the log currently cannot be read. */
  #readError: LogError | undefined;
  /** The range to search for a snapshot. If one covers `logStart`, it ends before `end`. */
  #search: { readonly logStart: number; readonly end: number } | undefined;
  /** The offset of the next record to apply. */
  #next = Offset(0);
  /**
   * The offset of the next record to read. It is ahead of `#next` during the search for a snapshot.
   */
  #position = Offset(0);
  readonly #applied = new HighWatermarkWaiters(Offset(0));
  #snapshots = new StateSnapshotReader();
  /** The start of the log, as far as this node knows. */
  #logStart = 0;
  /**
   * The offset up to which the newest complete snapshot covers the log, and the snapshot's size.
   */
  #newest: Pick<StateSnapshot, "covered" | "bytes"> = { covered: 0, bytes: 0 };
  #bytesSinceSnapshot = 0;
  /** The end of the leader's log at the time when a snapshot became due. */
  #dueAt: number | undefined;
  /** True while a snapshot is being written or the log is being trimmed. */
  #isSaving = false;
  /** For each pending append, the lowest offset that its record can have. */
  readonly #appends = new Set<{ readonly from: number }>();
  /** The results of `apply`, by offset, for records that may belong to pending appends. */
  readonly #results = new Map<number, Result>();

  constructor(options: ReplicatedStateOptions<Result>) {
    this.#options = options;
    this.#slice = new TimeSlice(options);
    this.#embedded = options.embedded ?? { savedTo: 0, isLost: false };
    this.#stopWatching = options.node.defaultLog.onChange(() => {
      this.#dueAt = undefined;
      this.#leadership.abort();
      this.#leadership = new AbortController();
    });
    void this.#follow();
  }

  get nodeId(): NodeId {
    return this.#options.node.nodeId;
  }

  async append(input: AppendInput, options: StateAppendOptions = {}): Promise<Result> {
    refuseOtherLog(options);
    usageWarnings.checkOptions("node.append()", options, APPEND_OPTIONS);
    const expect = conditionIn("node.append()", { ...options }, [input], usageWarnings);
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const { clock, producer } = this.#options;
    const { signal } = this.#stopping;
    if (this.#embedded.isLost) throw this.#serving.signal.reason;
    const endMs = clock.nowMs() + timeoutMs;
    const append = { from: this.#next };
    this.#appends.add(append);
    try {
      const { offset } = await producer.append(input, { expect, timeoutMs, signal });
      if (this.#next <= offset)
        await this.#within(endMs - clock.nowMs(), (ending) =>
          this.#applied.wait(Offset(offset), { signal: ending }),
        ).catch((thrown: unknown) => {
          throw notApplied(offset, "this node has not applied it yet", LogError.from(thrown));
        });
      if (this.#results.has(offset)) return this.#results.get(offset) as Result;
      throw notApplied(offset, "this node has its effect from a snapshot, without the result");
    } finally {
      this.#appends.delete(append);
      this.#forgetResults();
    }
  }

  async readable(options: StateCallOptions = {}): Promise<void> {
    usageWarnings.checkOptions("node.readable()", options, STATE_CALL_OPTIONS);
    const { timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const { node, scheduler } = this.#options;
    await this.#within(timeoutMs, async (signal) => {
      while (!signal.aborted)
        try {
          const { highWatermark } = await node.defaultLog.replica().reader.offsets("linearizable");
          if (highWatermark === 0) return;
          return await this.#applied.wait(Offset(highWatermark - 1), { signal });
        } catch (thrown) {
          // Retry while there is briefly no leader.
          if (!LogError.from(thrown).retryable) throw thrown;
          await sleep(scheduler, PAUSE_MS);
        }
    });
  }

  /** Stops applying records, and ends all waiting calls. */
  stop(): void {
    const closed = new LogError("CLOSED", `${this.nodeId} is closed`);
    this.#stopping.abort(closed);
    this.#serving.abort(closed);
    this.#stopWatching();
    this.#applied.close();
  }

  /** Reads and applies records until the node stops. */
  async #follow(): Promise<void> {
    const { fail, node, scheduler } = this.#options;
    while (!this.#isStopped)
      try {
        const { signal } = this.#leadership;
        const answer = await node.defaultLog
          .replica()
          .reader.read(this.#position, READ_BYTES, "local");
        this.#readError = undefined;
        this.#logStart = Math.max(answer.logStartOffset, answer.compactedTo ?? 0);
        if (this.#position < this.#logStart) {
          this.#seekSnapshotFrom(this.#logStart);
          continue;
        }
        await this.#take(answer);
        this.#applied.advance(this.#next);
        this.#forgetResults();
        await this.#save();
        if (this.#position < answer.highWatermark) continue;
        if (this.#isOlder) await this.#checkLost();
        await node.defaultLog.replica().reader.waitBeyond(this.#position, { signal });
      } catch (thrown) {
        if (thrown instanceof MachineError) {
          this.stop();
          return fail(thrown);
        }
        const error = LogError.from(thrown);
        const { code, logStartOffset } = error;
        if (code === "CORRUPT") this.#readError = error;
        if (code === "OFFSET_TRIMMED" && logStartOffset !== undefined)
          this.#seekSnapshotFrom(logStartOffset);
        else await sleep(scheduler, PAUSE_MS);
      }
  }

  get #isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  /** Whether the state is older than the start of the log, so that it needs a snapshot. */
  get #isOlder(): boolean {
    return this.#next < this.#position;
  }

  /** Begins to search for a snapshot at the new start of the log. */
  #seekSnapshotFrom(logStart: number): void {
    this.#logStart = logStart;
    this.#position = Offset(logStart);
    this.#snapshots = new StateSnapshotReader();
  }

  /** Ends all calls if the committed log has no snapshot from which to restore the state. */
  async #checkLost(): Promise<void> {
    const logStart = this.#logStart;
    // A snapshot is committed before the trim that needs it, but this node may not have it yet.
    if (this.#search?.logStart !== logStart) {
      const { highWatermark } = await this.#options.node.defaultLog
        .replica()
        .reader.offsets("linearizable");
      this.#search = { logStart, end: highWatermark };
    }
    if (this.#position < this.#search.end) return;
    this.#embedded.isLost = true;
    this.#serving.abort(stateLost(this.nodeId, logStart));
  }

  /** Applies the records that were read, or searches them for a snapshot. */
  async #take({ run }: ReadAnswer): Promise<void> {
    this.#bytesSinceSnapshot += run.byteLength;
    const records: LogRecord[] = [];
    for (const frame of run.chunks.flatMap((chunk) => [...iterateFrames(chunk)])) {
      const range = { from: this.#position, to: Number.POSITIVE_INFINITY };
      if (frame.header.type === "data") addRecords(records, frame, range, codecs.bytes);
    }
    for (const record of records.map(withOwnBytes)) {
      if (this.#slice.isOver) await this.#giveTurn();
      if (this.#isStopped) return;
      const isOlder = this.#isOlder;
      const found = this.#snapshots.read(record, isOlder);
      if (found === undefined && !isOlder) await this.#apply(record);
      if (found?.isComplete === true) {
        this.#noteSnapshot(found);
        // A snapshot that covers less than the trimmed part is useless: it needs trimmed records.
        if (isOlder && found.covered >= this.#logStart) return this.#restore(found);
      }
      this.#position = Offset(record.offset + 1);
      if (!isOlder) this.#next = this.#position;
    }
  }

  /** Wakes the readers of the records applied so far, and lets the node answer its peers. */
  async #giveTurn(): Promise<void> {
    this.#applied.advance(this.#next);
    await this.#slice.next();
  }

  #noteSnapshot({ bytes, covered }: StateSnapshot): void {
    if (covered < this.#newest.covered) return;
    this.#newest = { bytes, covered };
    this.#embedded.savedTo = covered;
    this.#bytesSinceSnapshot = 0;
    this.#dueAt = undefined;
  }

  async #apply(record: LogRecord): Promise<void> {
    const { machine } = this.#options;
    const what = `apply the record at offset ${record.offset}`;
    const result = await called(what, () => machine.apply(record));
    if (this.#appends.size > 0) this.#results.set(record.offset, result);
  }

  /** Restores a snapshot, and continues reading after the records that it covers. */
  async #restore({ bytes, content, covered }: StateSnapshot): Promise<void> {
    const { machine } = this.#options;
    const what = `restore the snapshot up to offset ${covered}`;
    // Avoid the shared pool of small buffers: the state machine may use all of `snapshot.buffer`.
    const snapshot = Buffer.alloc(bytes);
    let at = 0;
    for (const piece of content) {
      snapshot.set(piece, at);
      at += piece.length;
    }
    this.#snapshots = new StateSnapshotReader();
    await called(what, () => machine.restore(snapshot));
    this.#next = this.#position = Offset(covered);
    if (!this.#embedded.isLost || this.#isStopped) return;
    this.#embedded.isLost = false;
    this.#serving = newController();
  }

  /**
   * If this node is the leader, appends a snapshot when one is due, and trims the records that the
   * newest snapshot covers.
   */
  async #save(): Promise<void> {
    const { machine, node, snapshotEveryBytes } = this.#options;
    const { bytes, covered } = this.#newest;
    // A leader without a state machine may have deleted records that no snapshot covers.
    const isMissing = covered < this.#logStart;
    const isDue = this.#bytesSinceSnapshot >= Math.max(snapshotEveryBytes, bytes);
    if (this.#isSaving || this.#isOlder || this.#isStopped) return;
    if (!isMissing && !isDue && covered === this.#logStart) return;
    const { nextOffset, raft } = node.defaultLog.status();
    if (raft?.role !== "leader") return;
    const next = this.#next;
    let content: Uint8Array | undefined;
    if (isMissing || isDue) {
      // Catch up first: the unread part of the log may have a snapshot, for example after a start.
      this.#dueAt ??= nextOffset;
      if (next < this.#dueAt) return;
      content = await called("make a snapshot", async () => copyOf(await machine.snapshot()));
    }
    this.#isSaving = true;
    void this.#write(next, content).finally(() => (this.#isSaving = false));
  }

  /**
   * Writes the snapshot, if any, and trims the log. Never rejects, because a leader retries later.
   */
  async #write(covered: number, content: Uint8Array | undefined): Promise<void> {
    const { node, scheduler } = this.#options;
    try {
      // Trim only after reading the snapshot back, which proves that it is complete for all nodes.
      if (content !== undefined) await this.#applied.wait(await this.#append(covered, content));
      await node.defaultLog.replica().maintenance.trim(Offset(this.#newest.covered));
    } catch {
      if (!this.#isStopped) await sleep(scheduler, SAVE_AGAIN_MS);
    }
  }

  /** Appends a snapshot piece by piece, and returns the offset of the last piece. */
  async #append(covered: number, content: Uint8Array): Promise<Offset> {
    const { node, pieceBytes, random } = this.#options;
    const id = randomHex(random, 8);
    const pieces = Math.max(1, Math.ceil(content.length / pieceBytes));
    for (let piece = 0; ; piece++) {
      const value = content.subarray(piece * pieceBytes, (piece + 1) * pieceBytes);
      const headers = [stateSnapshotHeader(covered, id, piece, pieces)];
      const payload = encodeRecordBatch([{ key: undefined, value, headers }]);
      const ack = await new Promise<AppendAck | LogError>((settle) =>
        node.defaultLog
          .replica()
          .proposals.append({ payload, recordCount: 1, producer: undefined }, settle),
      );
      if (ack instanceof LogError) throw ack;
      if (piece + 1 === pieces) return ack.offset;
    }
  }

  /** Forgets the results that no pending append can need. */
  #forgetResults(): void {
    const [oldest] = this.#appends;
    for (const offset of this.#results.keys()) {
      if (oldest !== undefined && offset >= oldest.from) return;
      this.#results.delete(offset);
    }
  }

  /** Waits for `call`. Fails after `timeoutMs`, or when the node stops or the state is lost. */
  async #within<T>(timeoutMs: number, call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { scheduler } = this.#options;
    const ending = new AbortController();
    const { signal } = ending;
    const serving = this.#serving.signal;
    const stop = () => ending.abort(serving.reason);
    const expire = () => ending.abort(new LogError("TIMEOUT", this.#whyLate(timeoutMs)));
    const cancel = scheduler.after(timeoutMs, expire);
    serving.addEventListener("abort", stop);
    if (serving.aborted) stop();
    try {
      const ended = new Promise<never>((_, reject) => {
        if (signal.aborted) reject(signal.reason as LogError);
        signal.addEventListener("abort", () => reject(signal.reason as LogError));
      });
      return await Promise.race([ended, call(signal)]);
    } finally {
      cancel();
      serving.removeEventListener("abort", stop);
    }
  }

  #whyLate(timeoutMs: number): string {
    const late = `the state is not up to date after ${Math.round(timeoutMs)} ms`;
    if (this.#readError !== undefined) return `${late}: ${this.#readError.message}`;
    if (!this.#isOlder) return late;
    return `${late}: the log begins at offset ${this.#logStart}, and has no snapshot of it yet`;
  }
}

function newController(): AbortController {
  const controller = new AbortController();
  // Every waiting call adds a listener, so a large number of them is not a leak.
  setMaxListeners(0, controller.signal);
  return controller;
}

/**
 * Copies a record's bytes, which are views of frames that the node also sends to peers and readers.
 */
function withOwnBytes(record: LogRecord): LogRecord {
  const { key, value } = record;
  const ownKey = key instanceof Uint8Array ? Buffer.from(key) : key;
  return { ...record, key: ownKey, value: value && Buffer.from(value) };
}

/**
 * Copies a snapshot, because its bytes may be the live state, which changes while it is written.
 */
function copyOf(snapshot: unknown): Uint8Array {
  if (!ArrayBuffer.isView(snapshot))
    throw new Error("it returned no bytes: return a Uint8Array, for a text Buffer.from(text)");
  return new Uint8Array(snapshot.buffer, snapshot.byteOffset, snapshot.byteLength).slice();
}

function stateLost(nodeId: NodeId, logStart: number): LogError {
  return new LogError(
    "OFFSET_TRIMMED",
    `${nodeId} cannot rebuild its state: records before offset ${logStart} were deleted or ` +
      "compacted, and no snapshot in the log covers them",
    { hint: "let a node lead that still has the state, or restore a backup" },
  );
}

/** An error that the user's state machine threw. */
class MachineError extends Error {}

async function called<T>(what: string, call: () => T | Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new MachineError(`the state machine failed to ${what}: ${reason}`, { cause });
  }
}

function notApplied(offset: number, why: string, cause?: LogError): LogError {
  return new LogError(
    cause?.code ?? "UNAVAILABLE",
    `the record is written at offset ${offset}, but ${why}`,
    { outcome: "unknown", hint: "do not append it again", cause },
  );
}
