import { LogIndex, Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import { timeText } from "../../../common/event-text.ts";
import type { Scheduler } from "../../../common/ports.ts";
import { type Deferred, deferred } from "../../../common/promises.ts";
import type { TimePeriod } from "../../../common/time-period.ts";
import type { CompactedLog } from "../../../storage/compaction/index.ts";
import type { WriteAheadLog } from "../../../storage/log/write-ahead-log.ts";
import { LookupTrail } from "../../../storage/lookup-trail.ts";
import type { RemoteLog } from "../../../storage/remote/remote-log.ts";
import type { FrameRun, RecordLocation } from "../../../storage/types.ts";
import { RunDecrypter } from "../encryption.ts";
import { MAX_SKEW_MS } from "../log-time.ts";
import type { Core, ReplicaContext } from "../replica-context.ts";
import type {
  CallOptions,
  Consistency,
  ExplainedLookup,
  LogOffsets,
  LookupTarget,
  ReadAnswer,
  ReadOptions,
  StoredEntry,
} from "./read-api.ts";
import { segmentAtTime } from "./segment-at-time.ts";

/** Segments are deleted now and then, not again and again. */
const MAX_ATTEMPTS = 3;

/** Reads committed records. Nothing at or above the high watermark ever leaves it. */
export class LogReader {
  /** Linearizable reads that wait. */
  readonly gate: ReadGate;
  readonly #context: ReplicaContext;
  readonly #decrypter: RunDecrypter;
  readonly #source: RecordSource;
  readonly #waiters: HighWatermarkWaiters;
  /** A commit in the current leader's own term is known: nothing here can be truncated any more. */
  #readable = false;

  constructor(context: ReplicaContext) {
    const { core, scheduler, state } = context;
    this.#context = context;
    this.#decrypter = new RunDecrypter(context);
    this.#source = new RecordSource(context);
    this.#waiters = new HighWatermarkWaiters(state.highWatermark);
    this.gate = new ReadGate(core, scheduler);
    this.gate.applied(state.appliedIndex);
  }

  /** More entries are applied. `ownTerm`: the last of them is of the current term. */
  applied(ownTerm: boolean): void {
    this.gate.applied(this.#context.state.appliedIndex);
    this.#readable ||= ownTerm;
    this.#waiters.advance(this.#context.state.highWatermark);
  }

  /** The oldest offset that can be read: the log's own, or that of the oldest record kept here. */
  get logStartOffset(): Offset {
    return Offset(Math.max(this.#context.state.logStartOffset, this.#source.heldFrom));
  }

  async offsets(consistency: Consistency, options: ReadOptions = {}): Promise<LogOffsets> {
    await this.#pass(consistency, options);
    const { logStartOffset } = this;
    return {
      logStartOffset,
      highWatermark: this.#context.state.highWatermark,
      term: this.#context.leader.term,
    };
  }

  async offsetAtTime(timestamp: number, trail?: LookupTrail): Promise<Offset> {
    // A client that asks for what was written just now may have a clock that is a little ahead.
    const nowMs = this.#context.clock.wallMs() + MAX_SKEW_MS;
    const { periods } = this.#context.state;
    const found = await this.#source.offsetAtTime(timestamp, nowMs, periods, trail);
    const { highWatermark } = this.#context.state;
    return Offset(Math.min(Math.max(found ?? highWatermark, this.logStartOffset), highWatermark));
  }

  /** @throws LogError OFFSET_TRIMMED | OFFSET_BEYOND_END | UNAVAILABLE */
  async locate(offset: Offset, trail?: LookupTrail): Promise<RecordLocation> {
    await this.#pass("local", {});
    return this.#retried(() => {
      // No record has the high watermark's offset yet: one past it is refused as `read` would.
      this.#checkRange(Offset(offset < this.#context.state.highWatermark ? offset : offset + 1));
      return this.#source.locate(offset, trail);
    });
  }

  /** As `NodeApi.explain`. */
  async explain(target: LookupTarget): Promise<ExplainedLookup> {
    const trail = new LookupTrail();
    const wanted =
      "offset" in target ? target.offset : await this.#recordAtTime(target.timestamp, trail);
    const location = await this.locate(wanted, trail);
    const { index, baseOffset, recordCount } = location;
    await this.#source.readLocated(index, trail);
    const offset = Offset(Math.max(wanted, baseOffset));
    if (offset > wanted) trail.note("record", `compaction removed offset ${wanted}`);
    trail.note(
      "record",
      `the checksum of entry ${index} is right; offset ${offset} is record ` +
        `${offset - baseOffset + 1} of ${recordCount} in its batch`,
    );
    return { ...location, offset, steps: trail.steps };
  }

  /** @throws LogError OFFSET_BEYOND_END when all records are older */
  async #recordAtTime(timestamp: number, trail: LookupTrail): Promise<Offset> {
    const offset = await this.offsetAtTime(timestamp, trail);
    if (offset < this.#context.state.highWatermark) return offset;
    throw new LogError("OFFSET_BEYOND_END", `no record is of ${timeText(timestamp)} or later`, {
      hint: "give an earlier time",
    });
  }

  /** @throws LogError INVALID_ARGUMENT | UNAVAILABLE */
  async entry(index: LogIndex): Promise<StoredEntry> {
    await this.#pass("local", {});
    const { appliedIndex } = this.#context.state;
    const found = await this.#source.entry(index, appliedIndex, this.logStartOffset);
    if (found !== undefined) return found;
    throw new LogError("INVALID_ARGUMENT", `this node has no committed entry ${index} in its log`);
  }

  /** @throws LogError OFFSET_TRIMMED | OFFSET_BEYOND_END | UNAVAILABLE */
  async read(
    from: Offset,
    maxBytes: number,
    consistency: Consistency,
    options: ReadOptions = {},
  ): Promise<Required<ReadAnswer>> {
    await this.#pass(consistency, options);
    return this.#retried(async () => {
      const { highWatermark, appliedIndex } = this.#context.state;
      this.#checkRange(from);
      const found: SourcedRun =
        from === highWatermark
          ? { run: this.#emptyRun(appliedIndex), nextOffset: from }
          : await this.#readUnlessTrimmed(from, maxBytes, appliedIndex);
      // A trim may meanwhile have deleted records before those that were read.
      this.#checkRange(from);
      const { compactedTo } = this.#source;
      const { logStartOffset } = this;
      const { compacted, encryption, state } = this.#context;
      // A compacted file of another node may have a key that this node has not applied yet.
      const isPlain =
        encryption === undefined &&
        state.encryptionKeys.length === 0 &&
        compacted.segments().every(({ keyId }) => keyId === undefined);
      const run = isPlain ? found.run : await this.#decrypter.decrypt(found.run);
      const { nextOffset, deletionsDroppedTo = Offset(0) } = found;
      return { run, nextOffset, compactedTo, deletionsDroppedTo, logStartOffset, highWatermark };
    });
  }

  /** A trim may delete a remote object while it is read: the object is not lost then. */
  async #readUnlessTrimmed(from: Offset, maxBytes: number, upTo: LogIndex): Promise<SourcedRun> {
    try {
      return await this.#source.read(from, maxBytes, upTo);
    } catch (thrown) {
      this.#checkRange(from);
      throw thrown;
    }
  }

  /** Resolves once the high watermark is above `offset`. Rejects when aborted or closing. */
  waitBeyond(offset: Offset, options: CallOptions = {}): Promise<void> {
    return this.#waiters.wait(offset, options);
  }

  close(): void {
    this.gate.close();
    this.#waiters.close();
  }

  #emptyRun(appliedIndex: LogIndex): FrameRun {
    const last = { index: appliedIndex, term: this.#context.log.tail.last.term };
    const first = LogIndex(appliedIndex + 1);
    return { first, last, prevChain: 0, chunks: [], byteLength: 0 };
  }

  /** Reads again when records moved from the log to the compacted log during the read. */
  async #retried<T>(read: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++)
      try {
        return await read();
      } catch (thrown) {
        const gone = thrown instanceof LogError && thrown.code === "OFFSET_TRIMMED";
        if (!gone || thrown.logStartOffset === this.logStartOffset || attempt === MAX_ATTEMPTS)
          throw thrown;
      }
  }

  #checkRange(from: Offset): void {
    const { logStartOffset } = this;
    const { highWatermark } = this.#context.state;
    if (from < logStartOffset)
      throw new LogError(
        "OFFSET_TRIMMED",
        `offset ${from} is gone; the log starts at ${logStartOffset}`,
        { logStartOffset, hint: `read from ${logStartOffset} on` },
      );
    if (from > highWatermark)
      throw new LogError("OFFSET_BEYOND_END", `offset ${from} is past the end ${highWatermark}`, {
        logStartOffset,
        hint: `the next record will get offset ${highWatermark}`,
      });
  }

  async #pass(consistency: Consistency, options: ReadOptions): Promise<void> {
    const { signal } = options;
    if (signal?.aborted === true) throw LogError.from(signal.reason);
    const { lostEntry } = this.#context.leader;
    if (lostEntry !== undefined) {
      // Only a leader that was at work when it found the entry still knows where the log ends.
      const mayServe = consistency === "local" ? this.#readable : this.#context.core.status().ready;
      if (!mayServe) throw lostEntry;
    }
    if (consistency === "linearizable") await this.gate.pass();
    else if (!this.#readable)
      throw new LogError("UNAVAILABLE", "this node has not learned yet what is committed", {
        hint: "it needs to hear from a leader; try again or ask another node",
      });
    await reachBound(this.#waiters, this.#context.scheduler, options);
  }
}

interface Round {
  readonly requestId: number;
  readonly done: Deferred<void>;
}

/**
 * Lets linearizable reads pass: all that arrive before the next deferral share one read index, and
 * pass once the entries up to it are applied here (thesis 6.4).
 */
export class ReadGate {
  readonly #core: Pick<Core, "post">;
  readonly #scheduler: Pick<Scheduler, "defer">;
  readonly #asked = new Map<number, Round>();
  #gathering: Round | undefined;
  #ready: { index: LogIndex; round: Round }[] = [];
  #applied = LogIndex(0);
  #nextRequestId = 1;

  constructor(core: Pick<Core, "post">, scheduler: Pick<Scheduler, "defer">) {
    this.#core = core;
    this.#scheduler = scheduler;
  }

  /** Resolves when a read served now is linearizable. Rejects with a retryable LogError. */
  pass(): Promise<void> {
    if (this.#gathering === undefined) {
      const round = { requestId: this.#nextRequestId++, done: deferred<void>() };
      this.#gathering = round;
      this.#asked.set(round.requestId, round);
      this.#scheduler.defer(() => {
        this.#gathering = undefined;
        this.#core.post({ type: "readRequested", requestId: round.requestId });
      });
    }
    return this.#gathering.done.promise;
  }

  /** A majority has confirmed the leader: the reads may pass when `index` is applied. */
  ready(requestId: number, index: LogIndex): void {
    const round = this.#asked.get(requestId);
    if (round === undefined) return;
    this.#asked.delete(requestId);
    if (index <= this.#applied) round.done.resolve();
    else this.#ready.push({ index, round });
  }

  rejected(requestId: number, error: LogError): void {
    const round = this.#asked.get(requestId);
    this.#asked.delete(requestId);
    round?.done.reject(error);
  }

  applied(index: LogIndex): void {
    this.#applied = index;
    if (this.#ready.length === 0) return;
    const passed = this.#ready.filter((waiting) => waiting.index <= index);
    this.#ready = this.#ready.filter((waiting) => waiting.index > index);
    for (const { round } of passed) round.done.resolve();
  }

  close(): void {
    this.refuse(new LogError("CLOSED", "the node is shutting down"));
  }

  /** Ends all reads that wait. */
  refuse(error: LogError): void {
    for (const round of this.#asked.values()) round.done.reject(error);
    for (const { round } of this.#ready) round.done.reject(error);
    this.#asked.clear();
    this.#ready = [];
  }
}

/** A reader does not wait longer for this node to catch up: another one may have the records. */
const LONGEST_WAIT_MS = 1000;

/**
 * Resolves once the high watermark has reached what the reader's session has seen.
 * @throws LogError the one that `late` makes when that takes too long, or the reason of the signal
 */
export async function reachBound(
  waiters: HighWatermarkWaiters,
  scheduler: Scheduler,
  { minHighWatermark = Offset(0), signal }: ReadOptions,
  late: (bound: Offset) => LogError = behind,
): Promise<void> {
  if (minHighWatermark === 0) return;
  const ending = new AbortController();
  const follow = () => ending.abort(signal?.reason);
  signal?.addEventListener("abort", follow, { once: true });
  const cancel = scheduler.after(LONGEST_WAIT_MS, () => ending.abort(late(minHighWatermark)));
  try {
    await waiters.wait(Offset(minHighWatermark - 1), { signal: ending.signal });
  } finally {
    cancel();
    signal?.removeEventListener("abort", follow);
  }
}

function behind(bound: Offset): LogError {
  return new LogError("UNAVAILABLE", `this node has not heard of ${bound} committed records yet`, {
    hint: "ask another node, or read with consistency linearizable",
  });
}

interface Waiter {
  readonly beyond: Offset;
  resolve(): void;
  reject(error: LogError): void;
}

/** Tails that have everything, and wait for the high watermark to pass their offset. */
export class HighWatermarkWaiters {
  readonly #waiters = new Set<Waiter>();
  #highWatermark: Offset;
  #closed = false;

  constructor(highWatermark: Offset) {
    this.#highWatermark = highWatermark;
  }

  wait(beyond: Offset, options: CallOptions = {}): Promise<void> {
    if (this.#closed) return Promise.reject(closing());
    if (this.#highWatermark > beyond) return Promise.resolve();
    const { signal } = options;
    if (signal?.aborted === true) return Promise.reject(LogError.from(signal.reason));
    return new Promise((resolve, reject) => {
      const onAbort = () => waiter.reject(LogError.from(signal?.reason));
      const end = () => {
        this.#waiters.delete(waiter);
        signal?.removeEventListener("abort", onAbort);
      };
      const waiter: Waiter = {
        beyond,
        resolve: () => (end(), resolve()),
        reject: (error) => (end(), reject(error)),
      };
      signal?.addEventListener("abort", onAbort);
      this.#waiters.add(waiter);
    });
  }

  advance(highWatermark: Offset): void {
    this.#highWatermark = highWatermark;
    for (const waiter of this.#waiters) if (highWatermark > waiter.beyond) waiter.resolve();
  }

  close(): void {
    this.#closed = true;
    for (const waiter of this.#waiters) waiter.reject(closing());
  }
}

function closing(): LogError {
  return new LogError("CLOSED", "the node is shutting down", { hint: "ask another node" });
}

/** So many ends of recent reads are remembered: a tail continues there without a search. */
const MAX_CONTINUATIONS = 64;

/** Frames, and the offset to continue from: past the last of them where offsets have holes. */
interface SourcedRun {
  readonly run: FrameRun;
  readonly nextOffset: Offset;
  readonly deletionsDroppedTo?: Offset;
}

/** Finds committed records in the log, or before it in the compacted log or the remote store. */
export class RecordSource {
  readonly #log: WriteAheadLog;
  readonly #compacted: CompactedLog;
  readonly #remote: RemoteLog;
  readonly #state: ReplicaContext["state"];
  readonly #unrepaired: ReplicaContext["unrepaired"];
  readonly #continuations = new Map<Offset, LogIndex>();

  constructor({
    log,
    compacted,
    remote,
    state,
    unrepaired,
  }: Pick<ReplicaContext, "log" | "compacted" | "remote" | "state" | "unrepaired">) {
    this.#unrepaired = unrepaired;
    this.#log = log;
    this.#compacted = compacted;
    this.#remote = remote;
    this.#state = state;
  }

  /** Records below it cannot be read on this node. */
  get heldFrom(): Offset {
    if (this.#prefix !== undefined) return this.#prefix.heldFrom;
    return this.#usesRemote ? Offset(0) : this.#log.logStartOffset;
  }

  /** Offsets below it may have holes. */
  get compactedTo(): Offset {
    return this.#prefix?.upTo.nextOffset ?? Offset(0);
  }

  /** Frames from `from` on, which is not below {@link heldFrom}; none past entry `upTo`. */
  async read(from: Offset, maxBytes: number, upTo: LogIndex): Promise<SourcedRun> {
    const prefix = this.#prefix;
    if (prefix !== undefined && from < this.#log.logStartOffset)
      return this.#intactPrefix(() => prefix.read(from, maxBytes));
    const next = this.#remoteContinuation(from);
    if (next !== undefined || this.#isRemote(from)) {
      const found = await this.#remote.read(from, maxBytes, next);
      this.#remember(found.nextOffset, LogIndex(found.run.last.index + 1));
      return found;
    }
    const run = await this.#readLog(from, maxBytes, upTo);
    const nextOffset = await this.#log.offsetAfter(run.last.index);
    // The entry left the log meanwhile: only the compacted log knows now where it ended.
    if (run.last.index < this.#log.start.last.index) return this.read(from, maxBytes, upTo);
    this.#remember(nextOffset, LogIndex(run.last.index + 1));
    return { run, nextOffset };
  }

  async #readLog(from: Offset, maxBytes: number, upTo: LogIndex): Promise<FrameRun> {
    const next = this.#continuation(from);
    try {
      if (next !== undefined) return await this.#log.read(next, maxBytes, upTo);
    } catch (thrown) {
      // The corrupt entry may have no records: then the reader does not need it.
      if (!isCorruption(thrown)) throw thrown;
    }
    const { index } = await this.#log.locate(from);
    return this.#intact(index, () => this.#log.read(index, maxBytes, upTo));
  }

  /** A corrupt entry is never served. The error says whether to come again. */
  async #intact<T>(index: LogIndex, read: () => T | Promise<T>): Promise<T> {
    try {
      return await read();
    } catch (thrown) {
      throw isCorruption(thrown) ? await this.#unrepaired.entryError(index, thrown) : thrown;
    }
  }

  /** The same for a compacted file. */
  async #intactPrefix<T>(read: () => Promise<T>): Promise<T> {
    try {
      return await read();
    } catch (thrown) {
      throw isCorruption(thrown) ? this.#unrepaired.fileError(thrown) : thrown;
    }
  }

  /**
   * The entry at `index`; absent where the log does not hold it, it is after `upTo`, or all its
   * records are trimmed: they are deleted for every reader, before their segment is.
   */
  async entry(
    index: LogIndex,
    upTo: LogIndex,
    logStartOffset: Offset,
  ): Promise<StoredEntry | undefined> {
    const place = index <= upTo ? await this.#log.locateEntry(index) : undefined;
    if (place === undefined) return undefined;
    const { baseOffset, recordCount } = place;
    if (recordCount > 0 && baseOffset + recordCount <= logStartOffset) return undefined;
    const { chunks } = await this.#intact(index, () => this.#log.read(index, 1, index));
    return { file: place.file, position: place.position, frame: Buffer.concat(chunks) };
  }

  /** The entry that holds `offset`, or the next one if compaction dropped it. */
  async locate(offset: Offset, trail?: LookupTrail): Promise<RecordLocation> {
    const prefix = this.#prefix;
    const log = this.#log;
    if (this.#isRemote(offset)) return this.#remote.locate(offset, trail);
    if (prefix === undefined || offset >= log.logStartOffset) return log.locate(offset, trail);
    const found = await this.#intactPrefix(() => prefix.locate(offset, trail));
    return found ?? log.locate(log.logStartOffset, trail);
  }

  /** Reads the frame that `locate` has found. Before the log's start, `locate` has read it. */
  async readLocated(index: LogIndex, trail: LookupTrail): Promise<void> {
    if (index <= this.#log.start.last.index) return;
    await this.#intact(index, () => this.#log.read(index, 1, index, trail));
  }

  /**
   * First offset stamped at or after `timestamp` in the newest time period that covers it (see
   * `segmentAtTime`); absent when there is none.
   */
  async offsetAtTime(
    timestamp: number,
    nowMs: number,
    periods: readonly TimePeriod[],
    trail?: LookupTrail,
  ): Promise<Offset | undefined> {
    const log = this.#log;
    const { start } = log;
    const prefix = this.#prefix;
    const remote = this.#usesRemote && prefix === undefined ? this.#remote : undefined;
    const older = prefix?.segments() ?? remote?.segments() ?? [];
    const inPrefix = older.filter(({ baseOffset }) => baseOffset < log.logStartOffset);
    const inLog = log.segments().filter(({ firstIndex, lastIndex }) => firstIndex <= lastIndex);
    const segment = segmentAtTime([...inPrefix, ...inLog], periods, timestamp, nowMs);
    if (segment === undefined) return undefined;
    trail?.note(
      "segment",
      `each segment's last time is in memory; ${segment.file} is the first that is not older: ` +
        timeText(segment.lastTimestamp),
    );
    // An older record may match better.
    if (remote !== undefined && segment === inLog[0]) this.#needAllBefore(log.logStartOffset);
    if (prefix !== undefined && inPrefix.includes(segment)) {
      const { baseOffset } = segment;
      const found = await this.#intactPrefix(() => prefix.locateTime(timestamp, baseOffset, trail));
      if (found !== undefined && found < log.logStartOffset) return found;
    }
    if (remote !== undefined && inPrefix.includes(segment)) {
      const found = await remote.locateTime(timestamp, segment.firstIndex, trail);
      if (found !== undefined) return found;
    }
    const located = await log.locateTime(timestamp, segment.firstIndex, trail);
    // The record may have moved from the log to the compacted log during the search.
    if (start !== log.start) return this.offsetAtTime(timestamp, nowMs, periods, trail);
    return located?.baseOffset;
  }

  /** @throws LogError UNAVAILABLE where this node has not applied yet what became of the records */
  #needAllBefore(offset: Offset): void {
    const { logStartOffset, remote } = this.#state;
    const known = Math.max(logStartOffset, remote?.segments.at(-1)?.nextOffset ?? 0);
    if (known < offset) throw notKnownYet(Offset(known));
  }

  get #usesRemote(): boolean {
    return this.#state.remote !== undefined;
  }

  /**
   * Whether the remote store has the record, and this node's log does not.
   * @throws LogError UNAVAILABLE where this node has not applied yet what became of the record
   */
  #isRemote(offset: Offset): boolean {
    const isOlder = this.#prefix === undefined && offset < this.#log.logStartOffset;
    if (!isOlder || !this.#usesRemote) return false;
    if (this.#remote.holds(offset)) return true;
    throw notKnownYet(offset);
  }

  /** The compacted log, if it reaches up to the log. */
  get #prefix(): CompactedLog | undefined {
    const { index } = this.#compacted.upTo;
    return index > 0 && index >= this.#log.start.last.index ? this.#compacted : undefined;
  }

  /** Entries without records may follow a record; if they have left the log, it begins there. */
  #continuation(from: Offset): LogIndex | undefined {
    const index = this.#continuations.get(from);
    return index !== undefined && index > this.#log.start.last.index ? index : undefined;
  }

  /** The same where that entry has left the log for the remote store. */
  #remoteContinuation(from: Offset): LogIndex | undefined {
    // At the log start, nodes delete segments without records that the store never gets.
    if (from <= this.#state.logStartOffset) return undefined;
    const index = this.#continuations.get(from);
    const isOlder = index !== undefined && index <= this.#log.start.last.index;
    return isOlder && this.#usesRemote && this.#remote.holdsEntry(index) ? index : undefined;
  }

  #remember(nextOffset: Offset, nextIndex: LogIndex): void {
    this.#continuations.delete(nextOffset);
    this.#continuations.set(nextOffset, nextIndex);
    if (this.#continuations.size <= MAX_CONTINUATIONS) return;
    for (const oldest of this.#continuations.keys()) {
      this.#continuations.delete(oldest);
      break;
    }
  }
}

function isCorruption(thrown: unknown): thrown is LogError {
  return thrown instanceof LogError && thrown.code === "CORRUPT";
}

function notKnownYet(offset: Offset): LogError {
  return new LogError("UNAVAILABLE", `this node does not know yet where offset ${offset} is`, {
    hint: "it is catching up; try again, or read from another node",
  });
}
