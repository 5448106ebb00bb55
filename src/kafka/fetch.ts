import type { Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { payloadOf } from "../common/frame.ts";
import { deferred } from "../common/promises.ts";
import type { ReadAnswer } from "../runtime/replica/reads/read-api.ts";
import { DEFAULT_READ_BYTES, MAX_READ_BYTES, type ServiceContext } from "../service/context.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import type { Handler, KafkaCall, KafkaContext } from "./context.ts";
import { type KafkaCode, KafkaError, kafkaCodeOf } from "./errors.ts";
import { ledPartition, mapPartitions } from "./partitions.ts";
import type { RequestOf, ResponseOf } from "./protocol/api.ts";
import type { FETCH } from "./protocol/data.ts";
import { type StoredBatch, translateBatches, writeBatches } from "./records/batches.ts";

type Asked = RequestOf<typeof FETCH>["topics"][number]["partitions"][number];
type Answer = ResponseOf<typeof FETCH>["topics"][number]["partitions"][number];

/** A fetch waits at most this long, so that a lost right or leadership is soon noticed. */
const MAX_WAIT_MS = 5000;
/** The most offsets that one batch can span. */
const MAX_SPAN = 2 ** 31 - 1;

/** Handles Fetch: returns committed records, and waits a while if there are too few. */
export const fetch: Handler<typeof FETCH> = async (context, request, call) => {
  const { budgets, clock } = context;
  const topics = mapPartitions(
    request.topics,
    (asked, topic) => new PartitionFetch(context, call, topic, asked),
  );
  const all = topics.flatMap(({ partitions }) => partitions);
  const maxBytes = Math.min(request.maxBytes, MAX_READ_BYTES);
  const endMs = clock.nowMs() + Math.min(request.maxWaitMs, MAX_WAIT_MS);
  let bytes = 0;
  for (;;) {
    for (const partition of all) {
      // The first batch is sent even if it is too large, or its reader would never get past it.
      const room = bytes === 0 ? Math.max(1, maxBytes) : maxBytes - bytes;
      bytes += await budgets.turns.run(() => partition.read(room));
      if (call.session.signal.aborted) return undefined;
    }
    const isEnough = bytes >= request.minBytes || all.some(({ isFinished }) => isFinished);
    if (isEnough || clock.nowMs() >= endMs) break;
    if (!(await untilNews(context, all, endMs, call.session.signal))) break;
  }
  return { topics: mapPartitions(topics, (partition) => partition.answer()) };
};

/** Waits until a partition has new records or has failed. Returns false if the time is up first. */
async function untilNews(
  { clock, scheduler }: KafkaContext,
  partitions: readonly PartitionFetch[],
  endMs: number,
  closed: AbortSignal,
): Promise<boolean> {
  if (closed.aborted) return false;
  const news = deferred<boolean>();
  const [found, giveUp] = [() => news.resolve(true), () => news.resolve(false)];
  const stops = partitions.map((partition) => partition.watch(found));
  const cancel = scheduler.after(endMs - clock.nowMs(), giveUp);
  closed.addEventListener("abort", giveUp);
  const hasNews = await news.promise;
  closed.removeEventListener("abort", giveUp);
  for (const stop of [cancel, ...stops]) stop();
  return hasNews;
}

/** The reason for which a fetch stops waiting. It is shared, as each new error captures a stack. */
const WAIT_ENDED = new LogError("ABORTED", "the fetch waits no more");

/** Collects the records that one fetch returns for one partition. */
class PartitionFetch {
  readonly #context: KafkaContext;
  readonly #call: KafkaCall;
  readonly #topic: string;
  readonly #asked: Asked;
  readonly #batches: Buffer[] = [];
  #served: ServiceContext | undefined;
  #bytes = 0;
  #next: Offset;
  #ends = { highWatermark: -1, logStartOffset: -1 };
  #error: KafkaCode = "NONE";

  constructor(context: KafkaContext, call: KafkaCall, topic: string, asked: Asked) {
    this.#context = context;
    this.#call = call;
    this.#topic = topic;
    this.#asked = asked;
    this.#next = asked.offset as Offset;
  }

  /** Whether waiting would not help, because the read has failed or has left records behind. */
  get isFinished(): boolean {
    return this.#error !== "NONE" || this.#next < this.#ends.highWatermark;
  }

  /** Reads what is new, up to about `maxBytes`. Returns the number of bytes that it has added. */
  async read(maxBytes: number): Promise<number> {
    try {
      const { log, metrics } = await this.#open();
      const { reader } = log.replica();
      const ownBytes = Math.max(1, Math.min(this.#asked.maxBytes, DEFAULT_READ_BYTES));
      const room = Math.min(maxBytes, ownBytes - this.#bytes);
      this.#ends = await reader.offsets("local");
      if (room <= 0 || this.#next === this.#ends.highWatermark) return 0;
      // The client would jump if it heard that its offset is beyond the end. A leader that was
      // replaced without noticing it may lack records that the client has read.
      const consistency = this.#next > this.#ends.highWatermark ? "linearizable" : "local";
      const { reads, turns } = this.#context.budgets;
      const from = this.#next;
      const added = await reads.run(async () => {
        this.#call.session.signal.throwIfAborted();
        const found = await reader.read(this.#next, room, consistency);
        return turns.run(() => this.#add(found, metrics));
      });
      // The read goes on after a gap, because kafkajs never gets past an empty batch.
      return added === 0 && this.#next > from ? await this.read(maxBytes) : added;
    } catch (thrown) {
      this.#error = kafkaCodeOf(thrown, this.#served?.log ?? this.#context.node.defaultLog);
      return 0;
    }
  }

  /** Calls `listener` when there may be something new to read. Returns a function that stops it. */
  watch(listener: () => void): () => void {
    const log = this.#served?.log;
    const waiting = new AbortController();
    const { signal } = waiting;
    log?.recoveredReplica?.reader.waitBeyond(this.#next, { signal }).then(listener, listener);
    const stopWatching = log?.onChange(listener);
    return () => {
      waiting.abort(WAIT_ENDED);
      stopWatching?.();
    };
  }

  /** Returns the answer, and notes in the session what the caller learns from it. */
  answer(): Answer {
    const { highWatermark, logStartOffset } = this.#ends;
    const { index, offset } = this.#asked;
    // The records that were read before an error are good. The next fetch meets the error.
    const error = this.#bytes > 0 ? "NONE" : this.#error;
    const { lastReads } = this.#call.session;
    if (error === "OFFSET_OUT_OF_RANGE") lastReads.delete(this.#topic);
    else if (this.#served !== undefined)
      lastReads.set(this.#topic, { logId: this.#served.log.id, from: offset, to: this.#next });
    const records = error === "NONE" ? this.#records() : new Uint8Array(0);
    return {
      index,
      error,
      highWatermark,
      lastStableOffset: highWatermark,
      logStartOffset,
      records,
    };
  }

  #records(): Uint8Array {
    const [only] = this.#batches;
    if (this.#bytes > 0) return only?.length === this.#bytes ? only : Buffer.concat(this.#batches);
    const nextOffset = this.#next;
    if (nextOffset === this.#asked.offset) return new Uint8Array(0);
    // Compaction has removed the last records, and an empty batch moves the client past them.
    const baseOffset = Math.max(this.#asked.offset, nextOffset - MAX_SPAN);
    return writeBatches([
      { baseOffset, nextOffset, timestamp: -1, producer: undefined, records: [] },
    ]);
  }

  /** Translates what was read, and returns the number of its bytes. */
  #add(found: ReadAnswer, metrics: ServiceContext["metrics"]): number {
    const nextOffset = found.nextOffset ?? this.#next;
    const batches = translateBatches(batchesOf(found, this.#next));
    metrics.fetched(nextOffset - this.#next, batches.length);
    this.#call.hold(batches.length);
    if (batches.length > 0) this.#batches.push(batches);
    this.#bytes += batches.length;
    this.#next = nextOffset;
    this.#ends = { highWatermark: found.highWatermark, logStartOffset: found.logStartOffset };
    return batches.length;
  }

  /** Returns the log, if this node leads it and the caller's offset can be one of its own. */
  async #open(): Promise<ServiceContext> {
    const [call, topic] = [this.#call, this.#topic];
    const { index, offset } = this.#asked;
    const served = await ledPartition(this.#context, topic, index, "inspect", call);
    const { id } = (this.#served ?? served).log;
    const last = call.session.lastReads.get(topic);
    const continues = last !== undefined && last.from <= offset && offset <= last.to;
    if (id !== served.log.id || (continues && last.logId !== id && offset !== 0))
      throw new KafkaError("OFFSET_OUT_OF_RANGE", "the offset is of a deleted log with this name");
    return (this.#served = served);
  }
}

/** Returns one batch for each frame that was read, without the records before `from`. */
function batchesOf({ run }: ReadAnswer, from: Offset): StoredBatch[] {
  const batches: StoredBatch[] = [];
  for (const chunk of run.chunks)
    for (const frame of iterateFrames(chunk)) {
      const { baseOffset, recordCount, timestamp } = frame.header;
      const skip = Math.max(0, from - baseOffset);
      if (skip >= recordCount) continue;
      batches.push({
        baseOffset: baseOffset + skip,
        nextOffset: baseOffset + recordCount,
        timestamp,
        producer: undefined,
        payload: payloadOf(frame),
        recordCount,
        skip,
      });
    }
  return batches;
}
