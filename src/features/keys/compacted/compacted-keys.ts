import { Offset } from "../../../common/brand.ts";
import type { Holder } from "../../../common/budget.ts";
import { LogError, withoutHint } from "../../../common/errors.ts";
import {
  FRAME_HEADER_BYTES,
  frameLengthAt,
  headerBaseOffsetAt,
  isDataAt,
  viewOf,
} from "../../../common/frame.ts";
import { type Problem, problemsOf } from "../../../common/problems.ts";
import { BackgroundTask } from "../../../replica/background-task.ts";
import type { Feature } from "../../../replica/feature.ts";
import { readersOf } from "../../../replica/observers/metrics/computed-metrics.ts";
import type { NodeMetrics } from "../../../replica/observers/metrics/metrics.ts";
import {
  HighWatermarkWaiters,
  awaitHighWatermark,
} from "../../../replica/reads/high-watermark-waiters.ts";
import type { LogReader } from "../../../replica/reads/log-reader.ts";
import type { CallOptions, NewestRecord } from "../../../replica/reads/read-api.ts";
import { bytesOfRun } from "../../../replica/reads/record-source.ts";
import { compacts } from "../../../statemachine/settings.ts";
import type { FrameRun } from "../../../storage/types.ts";
import { splitBatch } from "../../../wire/records/record-batch.ts";
import type { FeatureContext } from "../../context.ts";
import type { KeyBudgets } from "../key-budgets.ts";
import { NewestRecords } from "./newest-records.ts";
import { OrderedKeys } from "./ordered-keys.ts";
import type { KeyList } from "../keys-api.ts";

/**
 * The maximum number of keys of one prefix that are looked up in the index. More keys would take
 * too long to look up at once, and would occur in most batches anyway.
 */
const MAX_LISTED_KEYS = 10_000;

/**
 * The number of bytes that are read at once. Indexing their keys takes a few milliseconds at most.
 */
const READ_BYTES = 512 << 10;
/** How soon a failed read is tried again. The entry may have been repaired by then. */
const RETRY_MS = 200;

/** The share of the node's limit of keys from which the operator is warned. */
const WARNING_SHARE = 0.9;

type Reader = Pick<LogReader, "isReadable" | "logStartOffset" | "read">;

/**
 * Finds the newest record of each key in a log that is compacted by key. The index reads the
 * committed log in the background, so it never delays an append. It holds no values, so the caller
 * reads the record itself.
 *
 * A compaction drops deleted keys permanently. Therefore no compaction starts before the index has
 * read everything that the compaction covers. The index is rebuilt if files from another node
 * replace records that it had not read yet.
 */
export class CompactedKeys implements Feature, KeyList {
  readonly #context: FeatureContext;
  readonly #reader: Reader;
  readonly #caughtUp: () => void;
  readonly #budgets: KeyBudgets;
  readonly #task: BackgroundTask;
  readonly #ofKeys: Holder = { release: () => this.#giveUp("shared") };
  readonly #ofOrder: Holder = { release: () => (this.#ordered = undefined) };
  readonly #waiters = new HighWatermarkWaiters(Offset(0));
  /** Undefined while the log is not compacted by key, or has too many keys. */
  #records: NewestRecords | undefined;
  /** The keys of `#records` in order. Also undefined if they take too much memory. */
  #ordered: OrderedKeys | undefined;
  /** All records below this offset are in the index. */
  #position = Offset(0);
  /** Identifies the state of the compacted log at the index's last read. */
  #compaction = "";
  /** Set if there were too many keys, in this log alone or in all logs of the node together. */
  #full: { readonly limit: "own" | "shared"; readonly departures: number } | undefined;
  /** True if a compaction waits for the index. */
  #isAwaited = false;
  /** The error for the record at `#position`, if no node has an intact copy of it. */
  #lost: LogError | undefined;
  #isStopped = false;

  /** @param caughtUp called when a compaction that {@link covers} has delayed may start */
  constructor(context: FeatureContext, reader: Reader, caughtUp: () => void) {
    this.#context = context;
    this.#reader = reader;
    this.#caughtUp = caughtUp;
    this.#budgets = context.budgets.keys;
    this.#task = new BackgroundTask(context, { step: () => this.#readAll(), retryMs: RETRY_MS });
  }

  get isOn(): boolean {
    return this.#records !== undefined;
  }

  get position(): Offset {
    return this.#position;
  }

  /** The number of keys in the index, or undefined if there is no index. */
  get size(): number | undefined {
    return this.#records?.size;
  }

  /** A warning if the node is near its limit of keys, and this log would lose its index first. */
  get nearOverflow(): string | undefined {
    const { keys } = this.#budgets;
    if (keys.used < WARNING_SHARE * keys.limit || keys.largest !== this.#ofKeys) return undefined;
    return (
      `the compacted logs have ${keys.used} of at most ${keys.limit} keys, ` +
      "and this one has the most"
    );
  }

  /** An error message if the log has too many keys for reads by key, and otherwise undefined. */
  get overflow(): string | undefined {
    return this.#full && withoutHint(tooManyKeys(this.#full.limit, this.#budgets.keys.limit));
  }

  /** Whether the log is compacted by key, so that `applied` must follow every entry. */
  get waitsForRecords(): boolean {
    const { settings } = this.#context.state;
    return settings !== undefined && compacts(settings);
  }

  problems(): readonly Problem[] {
    return problemsOf({ keysNearLimit: this.nearOverflow, tooManyKeys: this.overflow });
  }

  stateLoaded(): void {
    this.applied();
  }

  /** Updates the index after more entries were applied, which may hold records or new settings. */
  applied(): void {
    const { state } = this.#context;
    if (!this.waitsForRecords) {
      if (this.#records !== undefined) this.#release();
      this.#full = undefined;
      return;
    }
    if (this.#isStopped || this.#isStillFull) return;
    if (this.#records === undefined) this.#begin();
    // A read would fail now, and the pause after that may outlast the run of a short-lived node.
    if (this.#context.isShortLived === true && !this.#reader.isReadable) return;
    if (this.#position < state.highWatermark) this.#task.wake();
  }

  async newest(
    key: Uint8Array,
    end: Offset,
    options: CallOptions,
  ): Promise<NewestRecord | undefined> {
    await this.reached(end, options);
    return this.newestNow(key);
  }

  newestNow(key: Uint8Array): NewestRecord | undefined {
    return this.unlessTrimmed(this.#records?.get(key));
  }

  offsetsOf(prefix: Uint8Array): readonly Offset[] | undefined {
    const keys = this.#ordered?.withPrefix(prefix, MAX_LISTED_KEYS);
    if (keys === undefined) return undefined;
    const offsets = new Set<Offset>();
    for (const key of keys) {
      const newest = this.newestNow(key);
      if (newest?.isTombstone === false) offsets.add(newest.offset);
    }
    return [...offsets].sort((a, b) => a - b);
  }

  unlessTrimmed(record: NewestRecord | undefined): NewestRecord | undefined {
    return record && record.offset >= this.#reader.logStartOffset ? record : undefined;
  }

  async reached(offset: Offset, options: CallOptions = {}): Promise<void> {
    if (this.#full?.limit === "shared") this.applied();
    const problem = this.problem(Offset(0));
    if (problem !== undefined) throw problem;
    const bound = { ...options, minHighWatermark: offset };
    if (this.#lost !== undefined && this.#position < offset) throw this.#lost;
    const late = () => notRead(offset, this.#position);
    await awaitHighWatermark(this.#waiters, this.#context.scheduler, bound, late);
    // The index may have been released meanwhile.
    const later = this.problem(offset);
    if (later !== undefined) throw later;
  }

  /** Returns an error if the index does not know all records below `offset`. */
  problem(offset: Offset): LogError | undefined {
    if (this.#records !== undefined) {
      return this.#position < offset ? (this.#lost ?? notRead(offset)) : undefined;
    }
    if (this.#full !== undefined) return tooManyKeys(this.#full.limit, this.#budgets.keys.limit);
    if (this.#context.state.settings === undefined) {
      return new LogError("UNAVAILABLE", "this node does not know the settings of the log yet");
    }
    return notCompacted(this.#context.state.settings.keyIndex);
  }

  /** Whether the index has read everything below `offset`, or never will. */
  covers(offset: Offset): boolean {
    const isRead = this.#records === undefined || this.#position >= offset;
    this.#isAwaited ||= !isRead;
    return isRead;
  }

  /** Whether a compaction waits for the index, and the index is still reading. */
  get delaysCompaction(): boolean {
    return this.#isAwaited && this.#task.isRunning;
  }

  stop(): void {
    this.#isStopped = true;
    void this.#task.stop();
    this.#waiters.close();
    this.#leaveBudgets();
  }

  /**
   * Whether there are still too many keys. A compaction may have dropped enough keys, or another
   * log may have released its index.
   */
  get #isStillFull(): boolean {
    if (this.#full === undefined) return false;
    const { departures, limit } = this.#full;
    if (limit === "shared" && departures !== this.#budgets.keys.departures) return false;
    return compactionOf(this.#context.compacted) === this.#compaction;
  }

  #begin(): void {
    const { compacted, random } = this.#context;
    const isNeeded = ({ offset, isTombstone }: NewestRecord) =>
      offset >= (isTombstone ? compacted.upTo.nextOffset : this.#reader.logStartOffset);
    this.#records = new NewestRecords(random, this.#budgets.keys.limit, isNeeded);
    this.#ordered = new OrderedKeys(this.#records);
    this.#full = undefined;
    this.#position = Offset(0);
    this.#waiters.advance(this.#position);
    this.#compaction = compactionOf(compacted);
  }

  async #readAll(): Promise<void> {
    const { scheduler, state } = this.#context;
    while (!this.#isStopped && this.#records !== undefined) {
      if (this.#position >= state.highWatermark) break;
      try {
        await this.#readNext(this.#records);
        this.#lost = undefined;
        // This lets other events run between reads.
        await new Promise<void>((resolve) => scheduler.defer(resolve));
      } catch (thrown) {
        this.#lost = thrown instanceof LogError && thrown.code === "CORRUPT" ? thrown : undefined;
        throw thrown;
      }
    }

    if (!this.#isAwaited) return;
    this.#isAwaited = false;
    this.#caughtUp();
  }

  async #readNext(records: NewestRecords): Promise<void> {
    const { compacted } = this.#context;
    const from = Offset(Math.max(this.#position, this.#reader.logStartOffset));
    const { run, nextOffset } = await this.#reader.read(from, READ_BYTES, "local");
    // The index was released or rebuilt during the read, because the settings changed.
    if (records !== this.#records || this.#isStopped) return;

    const compaction = compactionOf(compacted);
    if (compaction !== this.#compaction && from < compacted.upTo.nextOffset) return this.#begin();
    this.#compaction = compaction;

    if (!addRecords(records, this.#ordered, run)) return this.#giveUp("own");
    this.#position = nextOffset;
    this.#waiters.advance(nextOffset);

    this.#budgets.orderedBytes.report(this.#ofOrder, this.#ordered?.bytes ?? 0);
    this.#budgets.keys.report(this.#ofKeys, records.size);
  }

  #giveUp(limit: "own" | "shared"): void {
    this.#release();
    this.#full = { limit, departures: this.#budgets.keys.departures };
  }

  #leaveBudgets(): void {
    this.#budgets.keys.leave(this.#ofKeys);
    this.#budgets.orderedBytes.leave(this.#ofOrder);
  }

  /** Frees the index. Waiting readers are refused, and compactions stop waiting for the index. */
  #release(): void {
    this.#records = undefined;
    this.#ordered = undefined;
    this.#leaveBudgets();
    this.#waiters.advance(Offset(Number.MAX_SAFE_INTEGER));
  }
}

/**
 * Returns a string that changes whenever compaction drops records. The index alone is not enough,
 * because another node may have dropped more records of the same entries.
 */
export function compactionOf({ manifest, upTo }: FeatureContext["compacted"]): string {
  return `${upTo.index} ${manifest?.cleanTo}`;
}

function notCompacted(hasKeyIndex: boolean): LogError {
  const hint = hasKeyIndex
    ? "key.index finds the records of one key, but cannot list keys: read the log with a tail"
    : "`balsa config set key.index=true` finds the records of one key and deletes nothing; " +
      "`balsa config set cleanup.policy=compact` makes the log a map that can also be listed, " +
      "but deletes all records of a key except the newest, for good";
  const message = `the log is not compacted by key${hasKeyIndex ? "" : ", and has no key.index"}`;
  return new LogError("INVALID_ARGUMENT", message, { hint });
}

function tooManyKeys(limit: "own" | "shared", maxKeys: number): LogError {
  const message =
    limit === "own"
      ? `the log has more than ${maxKeys} keys`
      : `the logs have more than ${maxKeys} keys together, and this one has the most`;
  return new LogError("INVALID_ARGUMENT", message, {
    hint: "so many cannot be read by key: read the log with a tail",
  });
}

/** @param actualOffset the position of the index, from which a client sees whether it advances */
function notRead(bound: Offset, actualOffset?: Offset): LogError {
  return new LogError("UNAVAILABLE", `this node has not read all keys below offset ${bound} yet`, {
    actualOffset,
    hint: "it reads the log after a start; ask another node, or try again",
  });
}

/** Adds the keys of `run` to the index. Returns false if there are too many keys. */
function addRecords(
  records: NewestRecords,
  ordered: OrderedKeys | undefined,
  run: FrameRun,
): boolean {
  const bytes = bytesOfRun(run);
  const view = viewOf(bytes);
  for (let at = 0; at < bytes.length;) {
    const end = at + frameLengthAt(view, at);
    if (isDataAt(view, at)) {
      let offset: number = headerBaseOffsetAt(view, at);
      for (const { key, tombstone } of splitBatch(bytes.subarray(at + FRAME_HEADER_BYTES, end))) {
        if (key !== undefined) {
          const change = records.set(key, offset, tombstone);
          if (change === "refused") return false;
          if (change === "added") ordered?.add(key);
        }
        offset++;
      }
    }
    at = end;
  }

  return true;
}

export function addCompactedKeysGauge(
  metrics: NodeMetrics,
  keys: () => CompactedKeys | undefined,
): void {
  readersOf(metrics, keys).gauge(
    "compacted_keys",
    "Keys of a compacted log that this node holds in memory; deleted ones may still count.",
    ({ size }) => size,
  );
}
