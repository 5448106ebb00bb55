import type { Offset } from "../common/brand.ts";
import { HistoryReader } from "../features/keys/history/read-history.ts";
import { startsWith } from "../features/keys/compacted/ordered-keys.ts";
import type { ReadAnswer } from "../replica/reads/read-api.ts";
import { readNewest } from "../features/keys/read-newest.ts";
import { frameRecords, selectRecords } from "../wire/records/frame-records.ts";
import { headerMemoryOf } from "../wire/records/header-limit.ts";
import type { GetRequest, GetResponse, TailRequest } from "../wire/messages/log-messages.ts";
import type { ServiceContext } from "./context.ts";
import { learnPartitions, mayMissPartitions, partitionsOfTopic } from "./partitions-beside.ts";
import {
  frameBytes,
  offsetAfterFrames,
  leaderOf,
  readConsistency,
  type SelectedAnswer,
  typedSize,
} from "./read.ts";
import { requireHashedKeys } from "./topic-keys.ts";
import type { ReplicaApi } from "../features/replica-api.ts";
import type { KeyList } from "../features/keys/keys-api.ts";

/** Handles `Get`: returns the newest record of a key. */
export async function getKey(
  context: ServiceContext,
  { key, consistency, forTopic, minHighWatermark: bound }: GetRequest,
  signal: AbortSignal,
): Promise<GetResponse> {
  const { log, keyReads, metrics } = context;
  const minHighWatermark = bound as Offset | undefined;
  const options = { signal, minHighWatermark };
  const found = await readNewest(
    log.replica(),
    keyReads,
    key,
    readConsistency(consistency),
    options,
  );
  if (mayMissPartitions(context, readConsistency(consistency), key)) await learnPartitions(context);
  if (forTopic === true) requireHashedKeys(context);

  const { frame, highWatermark } = found;
  const [record = null] = frame === undefined ? [] : frameRecords(frame);
  metrics.fetched(1, record?.value?.length ?? 0);
  const leader = consistency === "CONSISTENCY_LOCAL" ? undefined : leaderOf(log);
  return { record, highWatermark, leader, partitions: partitionsOfTopic(context) };
}

/** Returns the size of the record in an answer to `Get`. */
export function answerBytes({ record }: GetResponse): number {
  return record === null ? 0 : typedSize(record) + headerMemoryOf(record);
}

/**
 * Filters a tail by key. The reader receives what it would receive from a log in which compaction
 * had removed the other records.
 */
export class KeySelection {
  readonly #keys: KeyList;
  readonly #key: Uint8Array | undefined;
  readonly #prefix: Uint8Array;
  readonly #newestOnly: boolean;
  /** The end of the log when the tail began. */
  readonly #highWatermark: Offset;
  /** The keys are listed from the key index once, when it has reached `#highWatermark`. */
  #mustList: boolean;
  /** The only offsets below `#listedTo` that can hold a selected record, highest first. */
  #listed: Offset[] = [];
  #listedTo = 0;

  /**
   * Returns the selection of a tail, or undefined if the tail wants all records.
   * @param highWatermark the end of the log when the tail began
   */
  static of(keys: KeyList, request: TailRequest, highWatermark: Offset): KeySelection | undefined {
    const { key, keyPrefix, newestOnly } = request;
    if (key === undefined && keyPrefix === undefined && newestOnly !== true) return undefined;
    return new KeySelection(keys, request, highWatermark);
  }

  private constructor(keys: KeyList, request: TailRequest, highWatermark: Offset) {
    const { keyPrefix = new Uint8Array(0), newestOnly = false } = request;
    this.#keys = keys;
    this.#key = request.key;
    this.#prefix = keyPrefix;
    this.#newestOnly = newestOnly;
    this.#highWatermark = highWatermark;
    this.#mustList = newestOnly;
  }

  /** Returns the offset at which to read next. No record from `position` up to it is selected. */
  skip(position: Offset): Offset {
    if (this.#mustList && this.#keys.position >= this.#highWatermark) this.#list();
    while ((this.#listed.at(-1) ?? position) < position) this.#listed.pop();
    return this.#listed.at(-1) ?? (Math.max(position, this.#listedTo) as Offset);
  }

  #list(): void {
    this.#mustList = false;
    const offsets = this.#keys.offsetsOf(this.#prefix);
    if (offsets === undefined) return;
    this.#listed = offsets.toReversed();
    this.#listedTo = this.#keys.position;
  }

  /** Removes from an answer the records that the tail does not want. */
  async select(answer: ReadAnswer, signal: AbortSignal): Promise<SelectedAnswer> {
    const bytes = frameBytes(answer);
    const nextOffset = answer.nextOffset ?? offsetAfterFrames(bytes);
    const keys = this.#keys;
    const newestOnly = this.#newestOnly;

    // The key index must include these records, and the later ones that replace or delete them.
    const neededTo = Math.max(nextOffset, this.#highWatermark) as Offset;
    if (newestOnly) await keys.reached(neededTo, { signal });

    let supersededTo: number | undefined;
    const supersededBelow = (end: number) => (supersededTo = Math.max(supersededTo ?? 0, end));
    // The records that compaction removed here have newer records below `compactedTo`.
    const { compactedTo = 0 } = answer;
    if (newestOnly && nextOffset <= compactedTo) supersededBelow(compactedTo);
    // The skipped offsets may hold older records of the listed keys.
    const [lastListed] = this.#listed;
    if (lastListed !== undefined) supersededBelow(lastListed + 1);

    const selected = selectRecords(bytes, ({ key }, offset) => {
      if (key === undefined || !startsWith(key, this.#prefix)) return false;
      if (this.#key !== undefined && Buffer.compare(key, this.#key) !== 0) return false;
      if (!newestOnly) return true;

      const newest = keys.newestNow(key);
      if (newest === undefined || newest.isTombstone) return false;
      if (newest.offset > offset) supersededBelow(newest.offset + 1);
      return newest.offset === offset;
    });

    const chunk = Buffer.concat(selected.map((frame) => frame.bytes));
    const run = { ...answer.run, chunks: [chunk], byteLength: chunk.length };
    return { ...answer, run, nextOffset, compactedTo: nextOffset, supersededTo };
  }
}

/** Reads for a tail of one key through the index of `key.index`. */
export class KeyHistoryTail {
  readonly #reader: ReplicaApi["reader"];
  readonly #history: HistoryReader;
  readonly #signal: AbortSignal;

  /** Returns undefined if the request is not for all records of one key. */
  static of(
    { keyReads }: ServiceContext,
    replica: ReplicaApi,
    { key, keyPrefix = new Uint8Array(0), newestOnly }: TailRequest,
    signal: AbortSignal,
  ): KeyHistoryTail | undefined {
    if (key === undefined || newestOnly === true || !startsWith(key, keyPrefix)) return undefined;
    const history = new HistoryReader(replica, keyReads, key, { signal });
    return new KeyHistoryTail(replica.reader, history, signal);
  }

  private constructor(reader: ReplicaApi["reader"], history: HistoryReader, signal: AbortSignal) {
    this.#reader = reader;
    this.#history = history;
    this.#signal = signal;
  }

  /** Returns the next records from `from` on, or undefined if the tail must search the log. */
  async read(from: Offset, maxBytes: number): Promise<SelectedAnswer | undefined> {
    const page = await this.#history.page(from, maxBytes);
    if (page === undefined) return undefined;
    const readAt = (at: Offset) => this.#reader.read(at, 1, "local", { signal: this.#signal });
    // A read at the log's end costs nothing. Only a read at `from` tells whether a trim has
    // overtaken the tail, and whether a compaction has dropped tombstones there.
    let ends = await readAt((await this.#reader.offsets("local")).highWatermark);
    if (from < Math.max(ends.logStartOffset, ends.compactedTo ?? 0)) ends = await readAt(from);
    const chunk = Buffer.concat(page.frames.map((frame) => frame.bytes));
    const run = { ...ends.run, chunks: [chunk], byteLength: chunk.length };
    return { ...ends, run, nextOffset: page.end, compactedTo: page.end };
  }
}
