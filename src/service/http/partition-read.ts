import { LogError } from "../../common/errors.ts";
import { Scope } from "../../common/scope.ts";
import type { Consistency } from "../../replica/reads/read-api.ts";
import type { ServerCall } from "../../wire/call-network.ts";
import type { LogRecord, TailResponse } from "../../wire/messages/log-messages.ts";
import { bytesForRecords, endWaitMs, lostBeginning, startOfLast } from "../../wire/read-from.ts";
import type { ServiceContext } from "../context.ts";
import { getKey } from "../keys.ts";
import { lastOfKey, lastRecords } from "../last-of-key.ts";
import { typedSize } from "../read.ts";
import type { ReaderShare } from "../reader-budget.ts";
import { tailMessages } from "../tail.ts";
import type { Query } from "./query.ts";

/**
 * The options with which an HTTP request tails the log. Local consistency is enough, because the
 * request has already looked up the log's end with the consistency that the client asked for.
 */
const LOCAL_TAIL = {
  consistency: "CONSISTENCY_LOCAL",
  rawFrames: false,
} as const;

interface PartitionReadOptions {
  /** Its `from` is the place in this partition. */
  readonly query: Query;
  /** Whether the read waits for new records. */
  readonly follows: boolean;
  readonly pageBytes: number;
  readonly call: Pick<ServerCall, "cancelled" | "onClose">;
  readonly share: ReaderShare;
}

/** Where a read begins. It sends the record `first`, and then those from `from` on. */
interface ReadStart {
  readonly first?: LogRecord | undefined;
  readonly from: number;
  readonly highWatermark: number;
}

export type Pages = AsyncGenerator<readonly LogRecord[], void>;

/** Reads the records of one partition that the parameters of a request select. */
export class PartitionRead {
  /** Aborts when the caller has left, or this node can no longer serve the partition. */
  readonly signal: AbortSignal;
  /** With `from=newest`, the key's newest record, until it is yielded. */
  newest: LogRecord | undefined;
  /** With `from=-N`, how many of those records the partition has. */
  lastCount = 0;
  readonly #context: ServiceContext;
  readonly #query: Query;
  readonly #follows: boolean;
  readonly #pageBytes: number;
  readonly #share: ReaderShare;
  #start: Omit<ReadStart, "first"> = { from: 0, highWatermark: 0 };
  /** The offset at which the read ends (exclusive). It is infinite while no end is known. */
  #end = Number.POSITIVE_INFINITY;
  /** The time in the query parameter `to`. It is cleared once it has been converted to `#end`. */
  #endMs: number | undefined;
  /**
   * The time in the parameter `from`. It is cleared when the first record at or after it is found.
   */
  #startMs: number | undefined;
  #position = 0;

  constructor(context: ServiceContext, options: PartitionReadOptions) {
    const { call, follows, pageBytes, query, share } = options;
    this.#context = context;
    this.#query = query;
    this.#follows = follows;
    this.#pageBytes = pageBytes;
    this.#startMs = query.startMs;

    this.signal = context.calls.track(call, follows ? "tail" : undefined);
    this.#share = share;
  }

  /** The offset at which the read begins. */
  get from(): number {
    return this.newest?.offset ?? this.#start.from;
  }

  /** The end of the partition when the read began. */
  get highWatermark(): number {
    return this.#start.highWatermark;
  }

  /** The offset up to which the yielded pages cover the partition. */
  get position(): number {
    return Math.min(this.#position, this.#end);
  }

  get isAtEnd(): boolean {
    return this.#position >= this.#end;
  }

  /** Whether further records were already there when the read began. */
  get isBehind(): boolean {
    return this.#position < Math.min(this.highWatermark, this.#end);
  }

  /** Whether the read passes over records. */
  get skips(): boolean {
    const { key, to } = this.#query;
    return key !== undefined || this.#startMs !== undefined || to !== undefined;
  }

  /** Finds where the read begins and ends. */
  async open(): Promise<void> {
    const needsLeader = this.#follows && this.#query.consistency === "linearizable";
    if (needsLeader) this.#context.calls.needLeader(this.signal);
    const { first, ...start } = await this.#findStart();
    if (!this.#follows && start.from > start.highWatermark) {
      throw new LogError(
        "OFFSET_BEYOND_END",
        `offset ${start.from} is past the end ${start.highWatermark}`,
        { hint: "an event stream waits for it: -H 'Accept: text/event-stream'" },
      );
    }

    if (!this.#follows) this.#end = Math.min(this.#end, start.highWatermark);
    this.#start = start;
    this.#position = start.from;
    this.newest = first;
    if (first !== undefined) this.#share.holdRead(typedSize(first));
  }

  /**
   * Yields the records up to the end of the read. The first page may be empty, and each is valid
   * only until the next one is asked for.
   */
  async *pages(): Pages {
    const { clock, scheduler } = this.#context;
    while (this.#follows && this.#endMs !== undefined) {
      // A timer ends the stream at the time `to`, because the log may never get a later record that
      // would end it.
      const waitMs = endWaitMs(this.#endMs, clock.wallMs());
      using untilEnd = new Scope().follow(this.signal).limit(scheduler, waitMs);
      try {
        return yield* this.#tail(untilEnd.signal);
      } catch (thrown) {
        if (this.signal.aborted || untilEnd.error === undefined) throw thrown;
      }
      await this.#findEnd();
    }
    yield* this.#tail(this.signal);
  }

  async *#tail(signal: AbortSignal): Pages {
    const { highWatermark } = this.#start;
    const { key, limit } = this.#query;
    const end = this.#end < Infinity ? { toOffset: this.#end, asOf: highWatermark } : undefined;
    // A search for a key reads many records for each that it returns.
    const count = key === undefined ? Math.max(1, limit) : Infinity;
    const maxBytes = Math.min(this.#pageBytes, bytesForRecords(count));
    const tail = { ...LOCAL_TAIL, ...end, maxBytes, fromOffset: this.#position, key };
    const messages = tailMessages(this.#context, tail, this.#share, signal);

    try {
      for (;;) {
        const hasNewest = this.newest !== undefined;
        const page = await this.#nextPage(messages);
        yield page;

        // A waiting generator keeps its last value, so every idle stream would keep its last read.
        page.length = 0;
        if (hasNewest) this.#share.holdRead(0);
        if (this.isAtEnd) return;
      }
    } finally {
      await messages.return(undefined as never);
      this.#share.holdRead(0);
    }
  }

  async #nextPage(messages: ReturnType<typeof tailMessages>): Promise<LogRecord[]> {
    const { from, highWatermark } = this.#start;
    for (;;) {
      const { message } = (await messages.next()).value;
      if (this.#query.from === "start" && from > 0 && message.keyIndexed === true) {
        throw lostBeginning(from, `from=${from}`);
      }

      // The headers are not sent before the first record, so that an error can still set the
      // status.
      const hasNone = message.records.length === 0;
      if (hasNone && message.nextOffset < Math.min(highWatermark, this.#end)) continue;

      const selected = this.#select(message);
      const records = this.newest === undefined ? selected : [this.newest, ...selected];
      this.newest = undefined;
      this.#position = message.nextOffset;
      return records;
    }
  }

  /** Returns the records of a message that lie between the query parameters `from` and `to`. */
  #select({ records }: TailResponse): LogRecord[] {
    const [startMs = 0, endMs = Number.POSITIVE_INFINITY] = [this.#startMs, this.#endMs];
    const late = records.find(({ timestamp }) => timestamp >= endMs);
    this.#end = Math.min(this.#end, late?.offset ?? this.#end);
    const first = records.findIndex(({ timestamp }) => timestamp >= startMs);
    if (first === -1) return [];
    this.#startMs = undefined;
    return records.slice(first).filter(({ offset }) => offset < this.#end);
  }

  /**
   * Returns the log's start and end offsets. It also sets `#end` from the query parameter `to`, if
   * the offset for `to` can already be determined.
   */
  async #findEnd(): Promise<{ readonly logStartOffset: number; readonly highWatermark: number }> {
    const { consistency, to } = this.#query;
    const { reader } = this.#context.log.replica();
    const nowMs = this.#context.clock.wallMs();
    const ends = await reader.offsets(consistency, { signal: this.signal });
    if (to === undefined) return ends;

    if ("offset" in to) this.#end = to.offset;
    else {
      const offset = await reader.offsetAtTime(to.timestamp);
      const isFinal = to.timestamp <= nowMs || offset < ends.highWatermark;
      if (isFinal) this.#end = offset;
      this.#endMs = isFinal ? undefined : to.timestamp;
    }
    return ends;
  }

  async #findStart(): Promise<ReadStart> {
    const { consistency, from: wanted, key, to } = this.#query;
    const [context, signal] = [this.#context, this.signal];
    if (wanted === "newest" && to === undefined) {
      return startAtNewest(context, key as Buffer, consistency, signal);
    }

    const { reader } = context.log.replica();
    const { logStartOffset, highWatermark } = await this.#findEnd();
    const at = (from: number): ReadStart => ({ from, highWatermark });
    if (wanted === "start") return at(logStartOffset);
    if (wanted === "end") return at(highWatermark);

    const place = wanted === "newest" ? { last: 1 } : wanted;
    if ("offset" in place) return at(place.offset);
    if ("timestamp" in place) {
      // The offset is capped, because the log may have grown since `highWatermark` was read.
      const offset = await reader.offsetAtTime(place.timestamp);
      return at(Math.min(offset, highWatermark));
    }

    const end = Math.max(logStartOffset, Math.min(this.#end, highWatermark));
    const from = await startOfLast(place.last, end, async (count, before) => {
      const found = await (key === undefined
        ? lastRecords(context, undefined, count, before, signal)
        : lastOfKey(context, key, count, before, signal));
      this.lastCount += found.count;
      return { ...found, logStartOffset: reader.logStartOffset };
    });
    return at(from);
  }
}

/**
 * Starts a read with the newest record of a key. The record is returned in `first` and is not read
 * from the log again, because compaction could remove it before a second read.
 */
async function startAtNewest(
  context: ServiceContext,
  key: Uint8Array,
  wanted: Consistency,
  signal: AbortSignal,
): Promise<ReadStart> {
  const consistency = wanted === "local" ? "CONSISTENCY_LOCAL" : "CONSISTENCY_LINEARIZABLE";
  const { record, highWatermark } = await getKey(context, { key, consistency }, signal);
  // The record may have been committed after `highWatermark` was read. The read must continue after
  // the record, or it would send the record twice.
  const from = Math.max(highWatermark, (record?.offset ?? -1) + 1);
  return { first: record ?? undefined, from, highWatermark: from };
}
