import type { Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { payloadOf } from "../common/frame.ts";
import { partitionName, type TopicName } from "../common/partition-name.ts";
import type { ReadAnswer } from "../replica/reads/read-api.ts";
import { DEFAULT_READ_BYTES, MAX_READ_BYTES, type ServiceContext } from "../service/context.ts";
import { iterateFrames } from "../wire/records/frame-records.ts";
import { formatError } from "./admin-requests.ts";
import type { Handler, KafkaCall, KafkaContext } from "./context.ts";
import { type KafkaCode, KafkaError, kafkaCodeOf } from "./errors.ts";
import { mapPartitions, readablePartition } from "./partitions.ts";
import type { RequestOf, ResponseOf } from "./protocol/api.ts";
import type { FETCH } from "./protocol/data.ts";
import { emptyBatch, firstBatches, type StoredBatch, translateBatches } from "./records/batches.ts";
import { usesCreateTime } from "./times.ts";

type FetchPartition = RequestOf<typeof FETCH>["topics"][number]["partitions"][number];
type Answer = ResponseOf<typeof FETCH>["topics"][number]["partitions"][number];

/** A fetch waits at most this long, so that a lost right or leadership is soon noticed. */
const MAX_WAIT_MS = 5000;
/**
 * The Fetch version that the Go client kafka-go uses. Balsa sends an empty batch to move a client
 * past a gap in the offsets. For this version, such a batch is marked as compressed, because
 * kafka-go jumps back to offset 1 after an uncompressed empty batch.
 */
const KAFKA_GO_VERSION = 10;

/** The size limit and the current size of one fetch response, which all its partitions share. */
interface ResponseSpace {
  readonly maxBytes: number;
  bytes: number;
  isFull: boolean;
}

/** Handles Fetch: returns committed records, and waits a while if there are too few. */
export const fetch: Handler<typeof FETCH> = async (context, request, call) => {
  const { budgets, clock } = context;
  const topics = mapPartitions(
    request.topics,
    (asked, topic) => new PartitionFetch(context, call, topic, asked),
  );
  const all = topics.flatMap(({ partitions }) => partitions);

  // The partitions that were most often left out of a full response are read first, so that none
  // starves. Clients normally prevent that by reordering their partitions after a full response.
  // But this node's size limit is lower than most clients', so a client cannot tell that a response
  // is full.
  all.sort((one, other) => other.timesLeftOut - one.timesLeftOut);

  const room = { maxBytes: Math.min(request.maxBytes, MAX_READ_BYTES), bytes: 0, isFull: false };
  const endMs = clock.nowMs() + Math.min(request.maxWaitMs, MAX_WAIT_MS);
  for (;;) {
    const changed = all.filter(({ mayHaveChanged }) => mayHaveChanged);
    // The partitions are checked for new records in parallel, because each check may have to wait
    // until a majority confirms the leader.
    await Promise.all(changed.map((partition) => budgets.turns.run(() => partition.check())));
    for (const partition of changed) if (partition.isBehind) await partition.read(room);
    if (call.session.signal.aborted) return undefined;

    const isEnough = room.bytes >= request.minBytes || all.some(({ isFinished }) => isFinished);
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
  const news = Promise.withResolvers<boolean>();
  const [found, giveUp] = [() => news.resolve(true), () => news.resolve(false)];
  const stops = partitions.map((partition) => partition.watch(found));
  const cancel = scheduler.after(endMs - clock.nowMs(), giveUp);
  closed.addEventListener("abort", giveUp);
  const mayHaveChanged = await news.promise;
  closed.removeEventListener("abort", giveUp);
  for (const stop of [cancel, ...stops]) stop();
  return mayHaveChanged;
}

/** The reason for which a fetch stops waiting. It is shared, as each new error captures a stack. */
const WAIT_ENDED = new LogError("ABORTED", "the fetch waits no more");

/** Collects the records that one fetch returns for one partition. */
class PartitionFetch {
  /** Whether the log may have changed since the last check. */
  mayHaveChanged = true;
  readonly timesLeftOut: number;
  readonly #context: KafkaContext;
  readonly #call: KafkaCall;
  readonly #topic: TopicName;
  readonly #name: string;
  readonly #asked: FetchPartition;
  readonly #batches: Buffer[] = [];
  #served: ServiceContext | undefined;
  #bytes = 0;
  #next: Offset;
  #ends = { highWatermark: -1, logStartOffset: -1 };
  #error: KafkaCode = "NONE";
  #message: string | undefined;

  constructor(context: KafkaContext, call: KafkaCall, topic: TopicName, asked: FetchPartition) {
    this.#context = context;
    this.#call = call;
    this.#topic = topic;
    this.#name = partitionName(topic, asked.index);
    this.timesLeftOut = call.session.lastReads.get(this.#name)?.timesLeftOut ?? 0;
    this.#asked = asked;
    this.#next = asked.offset as Offset;
  }

  /** Whether waiting would not help, because the read has failed or has left records behind. */
  get isFinished(): boolean {
    return this.#error !== "NONE" || this.isBehind;
  }

  get isBehind(): boolean {
    return this.#error === "NONE" && this.#next !== this.#ends.highWatermark;
  }

  /** Opens the partition's log, and reads its start offset and high watermark. */
  async check(): Promise<void> {
    this.mayHaveChanged = false;
    try {
      const { reader } = (await this.#open()).log.replica();
      // A client resets its position if it hears that its offset is beyond the end. So the end is
      // confirmed first: a deposed leader may lack records that the client has already read.
      const consistency = this.#next > reader.highWatermark ? "linearizable" : "local";
      this.#ends = await reader.offsets(consistency);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  /** Reads new records until the limit of this partition or of the whole response is reached. */
  async read(room: ResponseSpace): Promise<void> {
    const { reads, turns } = this.#context.budgets;
    const [served, from, before] = [this.#served, this.#next, this.#bytes];
    const ownBytes = Math.max(1, Math.min(this.#asked.maxBytes, DEFAULT_READ_BYTES)) - before;
    if (served === undefined || room.isFull || ownBytes <= 0) return;

    const maxBytes = Math.max(1, Math.min(ownBytes, room.maxBytes - room.bytes));
    try {
      await reads.run(async () => {
        this.#call.session.signal.throwIfAborted();
        const found = await served.log.replica().reader.read(from, maxBytes, "local");
        await turns.run(() => this.#add(found, served, room));
      });
    } catch (thrown) {
      this.#fail(thrown);
    }

    // Compaction leaves gaps in the offsets. If this read has found only such a gap, read on. The
    // response would otherwise hold only an empty batch, and the client kafkajs gets stuck on that.
    if (this.#bytes === before && this.#next > from && this.isBehind) await this.read(room);
  }

  #fail(thrown: unknown): void {
    this.#error = kafkaCodeOf(thrown, this.#served?.log ?? this.#context.node.defaultLog);
    this.#message = formatError(thrown);
  }

  /** Calls `listener` when there may be something new to read. Returns a function that stops it. */
  watch(listener: () => void): () => void {
    const log = this.#served?.log;
    const waiting = new AbortController();
    const { signal } = waiting;
    const wake = (): void => {
      if (signal.aborted) return;
      this.mayHaveChanged = true;
      listener();
    };
    log?.recoveredReplica?.reader.waitBeyond(this.#next, { signal }).then(wake, wake);
    const stopWatching = log?.onChange(wake);
    return () => {
      waiting.abort(WAIT_ENDED);
      stopWatching?.();
    };
  }

  /** Returns the answer, and notes in the session what the caller learns from it. */
  answer(): Answer & { readonly message: string | undefined } {
    const { highWatermark, logStartOffset } = this.#ends;
    const { index, offset } = this.#asked;
    // The records that were read before an error are good. The next fetch meets the error.
    const error = this.#bytes > 0 ? "NONE" : this.#error;

    const { lastReads } = this.#call.session;
    const timesLeftOut = this.#bytes === 0 && this.isBehind ? this.timesLeftOut + 1 : 0;
    if (error === "OFFSET_OUT_OF_RANGE") lastReads.delete(this.#name);
    else if (this.#served !== undefined) {
      lastReads.set(this.#name, {
        logId: this.#served.log.id,
        from: offset,
        to: this.#next,
        timesLeftOut,
      });
    }

    const records = error === "NONE" ? this.#records() : new Uint8Array(0);
    return {
      index,
      error,
      message: this.#message,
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
    const codec = this.#call.version === KAFKA_GO_VERSION ? "gzip" : "none";
    return emptyBatch(this.#asked.offset, nextOffset, codec);
  }

  /**
   * Converts the entries that were read to Kafka batches, and adds those that fit to the response.
   */
  #add(found: ReadAnswer, { log, metrics }: ServiceContext, room: ResponseSpace): void {
    const stored = batchesOf(found, this.#next, usesCreateTime(log.replica()));
    // The first batch is sent even if it is too large, because the client would otherwise never get
    // past it.
    const [free, least] = [room.maxBytes - room.bytes, room.bytes === 0 ? 1 : 0];
    const { count, bytes } = firstBatches(translateBatches(stored), free, least);
    const nextOffset = (stored[count]?.baseOffset ?? found.nextOffset ?? this.#next) as Offset;
    metrics.fetched(nextOffset - this.#next, bytes.length);
    this.#call.hold(bytes.length);
    if (count > 0) this.#batches.push(bytes);
    this.#bytes += bytes.length;
    room.bytes += bytes.length;
    room.isFull = count < stored.length || (count > 0 && room.bytes >= room.maxBytes);
    this.#next = nextOffset;
    this.#ends = { highWatermark: found.highWatermark, logStartOffset: found.logStartOffset };
  }

  /** Returns the log, if this node serves it and the caller's offset can be one of its own. */
  async #open(): Promise<ServiceContext> {
    const [call, topic] = [this.#call, this.#topic];
    const { index, offset } = this.#asked;
    const served = await readablePartition(this.#context, topic, index, "inspect", call);
    const { id } = (this.#served ?? served).log;
    const last = call.session.lastReads.get(this.#name);
    const continues = last !== undefined && last.from <= offset && offset <= last.to;
    if (id !== served.log.id || (continues && last.logId !== id && offset !== 0)) {
      throw new KafkaError("OFFSET_OUT_OF_RANGE", "the offset is of a deleted log with this name");
    }
    return (this.#served = served);
  }
}

/** Returns one batch for each frame that was read, without the records before `from`. */
function batchesOf({ run }: ReadAnswer, from: Offset, withCreateTime: boolean): StoredBatch[] {
  const batches: StoredBatch[] = [];
  for (const chunk of run.chunks) {
    for (const frame of iterateFrames(chunk)) {
      const { baseOffset, recordCount, timestamp } = frame.header;
      const skip = Math.max(0, from - baseOffset);
      if (skip >= recordCount) continue;

      batches.push({
        baseOffset: baseOffset + skip,
        nextOffset: baseOffset + recordCount,
        timestamp,
        usesCreateTime: withCreateTime,
        producer: undefined,
        payload: payloadOf(frame),
        recordCount,
        skip,
      });
    }
  }

  return batches;
}
