import { Offset } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import { type Problem, problemsOf } from "../../../common/problems.ts";
import type { Feature } from "../../../replica/feature.ts";
import { readersOf } from "../../../replica/observers/metrics/computed-metrics.ts";
import type { NodeMetrics } from "../../../replica/observers/metrics/metrics.ts";
import {
  HighWatermarkWaiters,
  awaitHighWatermark,
} from "../../../replica/reads/high-watermark-waiters.ts";
import type { CallOptions, NewestRecord } from "../../../replica/reads/read-api.ts";
import { join, KEYS_DIRECTORY } from "../../../storage/disk/layout.ts";
import type { KeyFile } from "../../../storage/keys/key-file.ts";
import { KeyFolder } from "../../../storage/keys/key-folder.ts";
import { KeySearch, ON_DISK } from "../../../storage/keys/key-search.ts";
import type { FeatureContext } from "../../context.ts";
import { compactionId, type IndexContext, isFault } from "./index-context.ts";
import { IndexTasks } from "./index-tasks.ts";
import { IndexedKeys } from "./indexed-keys.ts";
import { KeyHashers } from "./key-hashers.ts";
import type { KeyHistory, KeyOffsets } from "../keys-api.ts";

/** A failure that lasts this long needs an operator. */
const LASTING_MS = 10_000;

/** An index with the tasks that keep it up to date. */
interface RunningIndex extends IndexContext {
  readonly tasks: IndexTasks;
  readonly abort: AbortController;
  /** The manifest of the compacted log when `compaction` was last compared with it. */
  manifest: unknown;
}

/** The values from which the metrics of the key index are computed. */
export interface KeyIndexStatistics {
  readonly files: number;
  readonly bytes: number;
  /** The committed records that the index has not reached yet. */
  readonly lag: number;
}

/**
 * Finds the records of a key in a log with `key.index` (docs/internals/key-index.md). It covers
 * only committed records, so a truncation never concerns it. When it cannot trust a file any more,
 * it begins again with the other files, and refuses to answer until it has closed the gap.
 */
export class KeyIndex implements Feature, KeyHistory {
  readonly #context: FeatureContext;
  readonly #reader: IndexContext["reader"];
  readonly #folder: KeyFolder;
  readonly #waiters = new HighWatermarkWaiters(Offset(0));
  /** The last entry at the start. Until it is applied, the settings and the log's end are old. */
  readonly #recoveredIndex: number;
  #index: RunningIndex | undefined;
  /** Set while the previous index ends, or its files are deleted. */
  #ending: Promise<void> | undefined;
  #mayHaveFiles = false;
  /** The reason why the previous index ended, until the next one has reached the same `end`. */
  #rebuilding:
    | { readonly error: Error; readonly sinceMs: number; readonly end: Offset }
    | undefined;
  #isStopped = false;

  constructor(context: FeatureContext, reader: IndexContext["reader"]) {
    const { budgets, fileSystem, log, options } = context;
    const path = join(options.dataDirectory, KEYS_DIRECTORY);
    this.#context = context;
    this.#reader = reader;
    this.#folder = new KeyFolder(fileSystem, budgets.storage.compactedFiles, path);
    this.#recoveredIndex = log.tail.last.index;
  }

  get isOn(): boolean {
    return this.#context.state.settings?.keyIndex === true;
  }

  get position(): Offset {
    const end = this.#index?.keys.end;
    // Records below the log start count as absent, so the index need not know them.
    return Offset(Math.max(end ?? 0, end === undefined ? 0 : this.#reader.logStartOffset));
  }

  /** Whether `applied` must follow every entry: the index is on, or has files left to delete. */
  get waitsForRecords(): boolean {
    return this.#mayHaveFiles;
  }

  stateLoaded(): void {
    this.applied();
  }

  applied(): void {
    const { log, state } = this.#context;
    this.#mayHaveFiles ||= this.isOn;
    if (!this.#mayHaveFiles || this.#isStopped) return;

    if (this.#index !== undefined && !this.#isValid(this.#index)) this.#end();
    this.#index?.tasks.wake();
    if (this.#index !== undefined || this.#ending !== undefined) return;

    const isRecovered = state.appliedIndex >= Math.min(this.#recoveredIndex, log.tail.last.index);
    if (!isRecovered || !this.#reader.isReadable) return;
    if (this.isOn) return this.#begin();

    this.#mayHaveFiles = false;
    this.#rebuilding = undefined;
    this.#end(() => this.#folder.removeAll());
  }

  async reached(offset: Offset, options: CallOptions = {}): Promise<void> {
    const lost = this.position < offset ? this.#index?.tasks.lost : undefined;
    if (lost !== undefined) throw lost;
    const bound = { ...options, minHighWatermark: offset };
    await awaitHighWatermark(this.#waiters, this.#context.scheduler, bound, notIndexed);
  }

  /** Returns an error if the index does not know all records below `offset`. */
  problem(offset: Offset): LogError | undefined {
    const index = this.#index;
    if (this.#isStopped) return ENDED;
    if (index !== undefined && this.position >= offset && this.#isValid(index)) return undefined;
    return this.#index?.tasks.lost ?? notIndexed(offset);
  }

  /** Begins a search, which may be used for several keys. */
  search(earlier?: KeySearch): KeySearch {
    return new KeySearch(this.#context.budgets.storage.keyBlocks, earlier);
  }

  /** Returns the newest record of a key below `position`, without waiting for the disk. */
  newestNow(key: Uint8Array, search: KeySearch): NewestRecord | undefined | typeof ON_DISK {
    const found = this.#index?.keys.newest(key, search);
    const isTrimmed = typeof found === "object" && found.offset < this.#reader.logStartOffset;
    return isTrimmed ? undefined : found;
  }

  /**
   * Reads the blocks that a search has missed. If that fails, the file has left the index, so the
   * caller asks for {@link problem} before it searches again.
   */
  async load(search: KeySearch): Promise<void> {
    const index = this.#index;
    if (index === undefined) return;
    await search.load(index.readBlocks).catch((thrown: unknown) => {
      if (!isFault(thrown)) throw thrown;
    });
  }

  newest(key: Uint8Array, end: Offset, options: CallOptions): Promise<NewestRecord | undefined> {
    return this.#find(end, options, (search) => this.newestNow(key, search));
  }

  offsets(key: Uint8Array, from: Offset, limit: number, options: CallOptions): Promise<KeyOffsets> {
    return this.#find(Offset(from + 1), options, (search, { keys }) =>
      keys.offsets(key, from, limit, search),
    );
  }

  offsetsBefore(
    key: Uint8Array,
    before: Offset,
    limit: number,
    options: CallOptions,
  ): Promise<readonly Offset[]> {
    return this.#find(before, options, (search, { keys }) =>
      keys.offsetsBefore(key, before, limit, search),
    );
  }

  /** Says why the index has been failing for a while, or was refused. */
  problems(): readonly Problem[] {
    const { clock } = this.#context;
    const isLasting = (one: { readonly sinceMs: number } | undefined) =>
      one && clock.nowMs() >= one.sinceMs + LASTING_MS;
    const failure = [this.#index?.tasks.failure, this.#rebuilding].find(isLasting);
    const keyIndex = failure && `the key index is not up to date: ${failure.error.message}`;
    return problemsOf({ keyIndex });
  }

  /** Undefined if the log has no index. */
  statistics(): KeyIndexStatistics | undefined {
    if (!this.isOn) return undefined;
    const { files = [] } = this.#index?.keys ?? {};
    const position = Math.max(this.position, this.#reader.logStartOffset);
    return {
      files: files.length,
      bytes: files.reduce((sum, { bytes }) => sum + bytes, 0),
      lag: Math.max(0, this.#context.state.highWatermark - position),
    };
  }

  stop(): void {
    this.#isStopped = true;
    this.#index?.abort.abort(ENDED);
    this.#waiters.close();
  }

  /** Waits for disk work to end, and closes the files. Must be called after `stop`. */
  async close(): Promise<void> {
    await this.#ending;
    await this.#index?.tasks.ended();
    await this.#index?.tasks.saveRest();
    await this.#folder.close();
  }

  /** Repeats `find` until it has all its blocks, on an index that has reached `end`. */
  async #find<T>(
    end: Offset,
    options: CallOptions,
    find: (search: KeySearch, index: RunningIndex) => T | typeof ON_DISK,
  ): Promise<T> {
    const search = this.search();
    for (;;) {
      await this.reached(end, options);
      options.signal?.throwIfAborted();
      const problem = this.problem(end);
      if (problem !== undefined) throw problem;

      const found = find(search, this.#index as RunningIndex);
      if (found !== ON_DISK) return found;
      await this.load(search);
    }
  }

  #isValid(index: RunningIndex): boolean {
    const { manifest } = this.#context.compacted;
    if (!this.isOn || index.keys.from > this.#reader.logStartOffset) return false;
    if (manifest !== index.manifest && compactionId(this.#context) !== index.compaction) {
      return false;
    }
    index.manifest = manifest;
    return true;
  }

  #begin(): void {
    const replica = this.#context;
    const hashers = new KeyHashers(replica);
    // A node that lacks the newest encryption key is still in its replay, or about to halt.
    if (hashers.current === undefined) return;

    const abort = new AbortController();
    const context: IndexContext = {
      replica,
      hashers,
      reader: this.#reader,
      folder: this.#folder,
      keys: new IndexedKeys(hashers, hashers.current, this.#reader.logStartOffset),
      compaction: compactionId(replica),
      signal: abort.signal,
      readBlocks: (file, first, count) => this.#readBlocks(file, first, count),
    };

    const tasks = new IndexTasks(context, () => this.#advanced());
    this.#index = { ...context, tasks, abort, manifest: replica.compacted.manifest };
    tasks.wake();
  }

  #advanced(): void {
    if (this.#index !== undefined && !this.#isValid(this.#index)) return this.#end();
    this.#waiters.advance(this.position);
    if (this.position >= (this.#rebuilding?.end ?? 0)) this.#rebuilding = undefined;
  }

  async #readBlocks(file: KeyFile, first: number, count?: number): Promise<DataView> {
    const { clock, tracer } = this.#context;
    try {
      if (this.#isStopped) throw ENDED;
      return await this.#folder.read(file, first, count);
    } catch (thrown) {
      // A merge or retention may have deleted the file during the read.
      if (isFault(thrown) && !this.#isStopped && this.#index?.keys.files.includes(file) === true) {
        tracer.trace("keys.rebuilding", { reason: thrown.message });
        const { sinceMs = clock.nowMs() } = this.#rebuilding ?? {};
        this.#rebuilding = { error: thrown, sinceMs, end: this.position };
        this.#end(() => this.#folder.remove(file));
      }
      throw thrown;
    }
  }

  /** Gives up the index, runs `cleanUp` when its tasks have ended, and then begins again. */
  #end(cleanUp?: () => Promise<void>): void {
    const index = this.#index;
    this.#index = undefined;
    this.#waiters.advance(Offset(0));
    index?.abort.abort(ENDED);

    const end = async () => {
      await index?.tasks.ended();
      // A file that cannot be deleted is checked again by the next index.
      await cleanUp?.().catch((thrown: unknown) => {
        if (!isFault(thrown)) throw thrown;
      });
      this.#ending = undefined;
      this.applied();
    };
    this.#ending = end().catch(this.#context.fail);
  }
}

const ENDED = new LogError("UNAVAILABLE", "this node has closed its key index");

function notIndexed(bound: Offset): LogError {
  return new LogError(
    "UNAVAILABLE",
    `this node has not indexed all keys below offset ${bound} yet`,
    {
      hint: "it is building the key index; ask another node, or try again",
    },
  );
}

export function addKeyIndexGauges(
  metrics: NodeMetrics,
  statistics: () => KeyIndexStatistics | undefined,
): void {
  const { gauge } = readersOf(metrics, statistics);
  gauge("key_index_lag_records", "Committed records that are not indexed yet.", ({ lag }) => lag);
  gauge("key_index_files", "Files of the key index.", ({ files }) => files);
  gauge("key_index_bytes", "Size of the key index on the disk.", ({ bytes }) => bytes);
}
