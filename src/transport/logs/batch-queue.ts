import { MAX_INFLIGHT_BYTES, MAX_MESSAGE_BYTES } from "../../common/limits.ts";
import type { LogId } from "../../common/log-id.ts";
import type { LogMessage, LogStream, LogStreamContext, Packed } from "./log-stream.ts";

/** What a peer may leave unread before it loses its stream. Logs that take turns stay far below. */
const MAX_WAITING_BYTES = MAX_INFLIGHT_BYTES + MAX_MESSAGE_BYTES;
const MAX_WAITING_MESSAGES = 16_384;

interface Waiting<Item> {
  readonly logId: LogId;
  item: Item;
}

interface QueueEvents {
  /** Messages have left the queue. */
  readonly drained?: () => void;
  /** The peer does not read: the stream must end, because it never skips a message. */
  readonly overflowed: () => void;
}

/**
 * The messages that wait for one stream. Those of one turn of the event loop go in one batch. Little
 * is handed to the stream at a time, so that small messages can overtake the entries of other logs.
 */
export class BatchQueue<Item extends Packed> {
  readonly #context: LogStreamContext;
  readonly #stream: LogStream<Item>;
  readonly #events: QueueEvents;
  #urgent: Waiting<Item>[] = [];
  /** Entries, and the heartbeats that follow entries of their own log. */
  #entries: Waiting<Item>[] = [];
  /** Bytes of each log in `#entries`. */
  readonly #entryBytes = new Map<LogId, number>();
  /** The newest AppendEntries of each log, if it is a heartbeat that still waits. */
  readonly #heartbeats = new Map<LogId, Waiting<Item>>();
  #bytes = 0;
  #unwrittenBytes = 0;
  #state: "held" | "flowing" | "ended" = "held";
  #isPlanned = false;

  constructor(context: LogStreamContext, stream: LogStream<Item>, events: QueueEvents) {
    this.#context = context;
    this.#stream = stream;
    this.#events = events;
  }

  get bytes(): number {
    return this.#bytes;
  }

  entryBytesOf(logId: LogId): number {
    return this.#entryBytes.get(logId) ?? 0;
  }

  /** The stream is open. */
  start(): void {
    this.#state = "flowing";
    this.#planFlush();
  }

  end(): void {
    this.#state = "ended";
    this.#urgent = [];
    this.#entries = [];
  }

  add(message: LogMessage): void {
    if (this.#state === "ended") return;
    const { logId } = message;
    const waiting = { logId, item: this.#stream.pack(message) };
    const { message: raft, frames = [] } = message.kind === "raft" ? message.message : {};
    if (frames.length > 0) {
      this.#heartbeats.delete(logId);
      this.#addToEntries(waiting);
    } else if (raft?.type === "AppendEntries") this.#addHeartbeat(waiting);
    else this.#addUrgent(waiting);
    const count = this.#urgent.length + this.#entries.length;
    if (this.#bytes <= MAX_WAITING_BYTES && count <= MAX_WAITING_MESSAGES) return this.#planFlush();
    this.end();
    // Deferred: the handler is in the midst of a call of `send`.
    this.#context.scheduler.defer(this.#events.overflowed);
  }

  /** Drops the entries of a log that wait. */
  dropEntries(logId: LogId): void {
    this.#heartbeats.delete(logId);
    if (!this.#entryBytes.has(logId)) return;
    this.#bytes -= this.entryBytesOf(logId);
    this.#entryBytes.delete(logId);
    this.#entries = this.#entries.filter((waiting) => waiting.logId !== logId);
  }

  /** It takes the place of one that still waits: it says all that the older one did. */
  #addHeartbeat(waiting: Waiting<Item>): void {
    const { logId, item } = waiting;
    const older = this.#heartbeats.get(logId);
    const followsEntries = this.#entryBytes.has(logId);
    if (older !== undefined) {
      const grownBytes = item.bytes - older.item.bytes;
      older.item = item;
      this.#bytes += grownBytes;
      if (followsEntries) this.#countEntries(logId, grownBytes);
      return;
    }
    this.#heartbeats.set(logId, waiting);
    if (followsEntries) this.#addToEntries(waiting);
    else this.#addUrgent(waiting);
  }

  #addUrgent(waiting: Waiting<Item>): void {
    this.#urgent.push(waiting);
    this.#bytes += waiting.item.bytes;
  }

  #addToEntries(waiting: Waiting<Item>): void {
    this.#entries.push(waiting);
    this.#bytes += waiting.item.bytes;
    this.#countEntries(waiting.logId, waiting.item.bytes);
  }

  #countEntries(logId: LogId, moreBytes: number): void {
    const bytes = this.entryBytesOf(logId) + moreBytes;
    if (bytes === 0) this.#entryBytes.delete(logId);
    else this.#entryBytes.set(logId, bytes);
  }

  #planFlush(): void {
    if (this.#isPlanned || !this.#canWrite()) return;
    this.#isPlanned = true;
    this.#context.scheduler.defer(() => {
      this.#isPlanned = false;
      this.#flush();
    });
  }

  #canWrite(): boolean {
    const hasRoom = this.#unwrittenBytes < this.#context.limits.batchBytes;
    return this.#state === "flowing" && this.#bytes > 0 && hasRoom;
  }

  #flush(): void {
    if (!this.#canWrite()) return;
    const before = this.#bytes;
    const batch = this.#takeBatch();
    const bytes = before - this.#bytes;
    this.#unwrittenBytes += bytes;
    this.#stream.write(batch, () => {
      this.#unwrittenBytes -= bytes;
      this.#flush();
    });
    this.#events.drained?.();
  }

  #takeBatch(): Item[] {
    const batch: Item[] = [];
    const fullAt = this.#bytes - this.#context.limits.batchBytes;
    for (const queue of [this.#urgent, this.#entries]) {
      let taken = 0;
      for (const waiting of queue) {
        if (this.#bytes <= fullAt) break;
        const { logId, item } = waiting;
        batch.push(item);
        taken++;
        this.#bytes -= item.bytes;
        if (queue === this.#entries) this.#countEntries(logId, -item.bytes);
        if (this.#heartbeats.get(logId) === waiting) this.#heartbeats.delete(logId);
      }
      queue.splice(0, taken);
    }
    return batch;
  }
}
