import { MAX_MESSAGE_BYTES } from "../../common/limits.ts";
import type { LogId } from "../../common/log-id.ts";
import type { LogMessage, LogStream, LogStreamContext, Packed } from "./log-stream.ts";

/** How many messages without entries a peer may leave unread. This is a few seconds' worth. */
const MAX_URGENT_MESSAGES = 16_384;

interface Waiting<Item> {
  readonly logId: LogId;
  item: Item;
}

/**
 * Queues the messages for one stream, and sends those of one turn of the event loop as one batch.
 * The queue hands the stream only a little data at a time, so that small messages can overtake the
 * entries of other logs, and the logs take turns sending entries.
 */
export class BatchQueue<Item extends Packed> {
  readonly #context: LogStreamContext;
  readonly #stream: LogStream<Item>;
  readonly #overflowed: () => void;
  #urgent: Waiting<Item>[] = [];
  /** The waiting entries of each log, and the heartbeats behind them. The first log sends next. */
  readonly #entries = new Map<LogId, Waiting<Item>[]>();
  /** The newest AppendEntries of each log, if it is a heartbeat that still waits. */
  readonly #heartbeats = new Map<LogId, Waiting<Item>>();
  #bytes = 0;
  #unwrittenBytes = 0;
  #state: "held" | "flowing" | "ended" = "held";
  #isPlanned = false;

  /**
   * `overflowed` is called if the peer does not read. The stream must then end, because it may
   * never skip a message.
   */
  constructor(context: LogStreamContext, stream: LogStream<Item>, overflowed: () => void) {
    this.#context = context;
    this.#stream = stream;
    this.#overflowed = overflowed;
  }

  /** The log with the most waiting bytes, if all logs together exceed the limit. */
  get overfullLog(): LogId | undefined {
    if (this.#bytes <= this.#context.limits.waitingBytes) return undefined;
    const sizes = [...this.#entries].map(([logId, all]) => ({ logId, bytes: bytesOf(all) }));
    return sizes.sort((a, b) => b.bytes - a.bytes)[0]?.logId;
  }

  /** Begins to send, once the stream is open. */
  start(): void {
    this.#state = "flowing";
    this.#planFlush();
  }

  end(): void {
    this.#state = "ended";
    this.#urgent = [];
    this.#entries.clear();
    this.#heartbeats.clear();
  }

  add(message: LogMessage): void {
    if (this.#state === "ended") return;

    const waiting = { logId: message.logId, item: this.#stream.pack(message) };
    this.#bytes += countedBytes(waiting.item.bytes);
    if (message.kind !== "raft" || message.message.message.type !== "AppendEntries") {
      this.#urgent.push(waiting);
    } else if (message.message.frames.length === 0) this.#addHeartbeat(waiting);
    else this.#addEntries(waiting);

    if (this.#urgent.length <= MAX_URGENT_MESSAGES) return this.#planFlush();
    this.end();
    // The call is deferred because the handler is in the middle of a call to `send`.
    this.#context.scheduler.defer(this.#overflowed);
  }

  /** Drops the waiting entries of one log. */
  dropEntries(logId: LogId): void {
    this.#bytes -= bytesOf(this.#entries.get(logId) ?? []);
    this.#entries.delete(logId);
    this.#heartbeats.delete(logId);
  }

  #addEntries(waiting: Waiting<Item>): void {
    const { logId } = waiting;
    const before = this.#entries.get(logId);
    if (before === undefined) this.#entries.set(logId, [waiting]);
    else before.push(waiting);
    this.#heartbeats.delete(logId);
  }

  /** Queues a heartbeat. It replaces one that is still waiting, which it makes redundant. */
  #addHeartbeat(waiting: Waiting<Item>): void {
    const { logId, item } = waiting;
    const older = this.#heartbeats.get(logId);
    if (older === undefined) {
      this.#heartbeats.set(logId, waiting);
      (this.#entries.get(logId) ?? this.#urgent).push(waiting);
    } else {
      this.#bytes -= older.item.bytes;
      older.item = item;
    }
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

    const batch: Item[] = [];
    let bytes = 0;
    while (bytes < this.#context.limits.batchBytes) {
      const next = this.#urgent.shift() ?? this.#takeEntries();
      if (next === undefined) break;
      if (this.#heartbeats.get(next.logId) === next) this.#heartbeats.delete(next.logId);
      batch.push(next.item);
      bytes += countedBytes(next.item.bytes);
    }

    this.#bytes -= bytes;
    this.#unwrittenBytes += bytes;
    this.#stream.write(batch, () => {
      this.#unwrittenBytes -= bytes;
      this.#flush();
    });
  }

  /** Takes one message from the log whose turn it is. */
  #takeEntries(): Waiting<Item> | undefined {
    const [first] = this.#entries;
    if (first === undefined) return undefined;
    const [logId, all] = first;
    this.#entries.delete(logId);
    if (all.length > 1) this.#entries.set(logId, all);
    return all.shift();
  }
}

/**
 * Returns the size with which a message counts against the limits on unsent bytes. One stored
 * control entry can exceed those limits by itself, and would then end every stream that carries it.
 */
export function countedBytes(messageBytes: number): number {
  return Math.min(messageBytes, MAX_MESSAGE_BYTES);
}

function bytesOf(all: readonly Waiting<Packed>[]): number {
  return all.reduce((sum, { item }) => sum + countedBytes(item.bytes), 0);
}
