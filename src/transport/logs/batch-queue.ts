import type { LogId } from "../../common/log-id.ts";
import type { LogMessage, LogStream, LogStreamContext, Packed } from "./log-stream.ts";

/** Messages without entries that a peer may leave unread: those of some seconds. */
const MAX_URGENT_MESSAGES = 16_384;

interface Waiting<Item> {
  readonly logId: LogId;
  item: Item;
}

/**
 * The messages that wait for one stream. Those of one turn of the event loop go in one batch.
 * Little is handed to the stream at a time, so that small messages overtake the entries of other
 * logs, and logs take turns with their entries.
 */
export class BatchQueue<Item extends Packed> {
  readonly #context: LogStreamContext;
  readonly #stream: LogStream<Item>;
  readonly #overflowed: () => void;
  #urgent: Waiting<Item>[] = [];
  /** The entries of each log, and heartbeats that follow them. The first log is next. */
  readonly #entries = new Map<LogId, Waiting<Item>[]>();
  /** The newest AppendEntries of each log, if it is a heartbeat that still waits. */
  readonly #heartbeats = new Map<LogId, Waiting<Item>>();
  #bytes = 0;
  #unwrittenBytes = 0;
  #state: "held" | "flowing" | "ended" = "held";
  #isPlanned = false;

  /** `overflowed`: the peer does not read. The stream must end, as it never skips a message. */
  constructor(context: LogStreamContext, stream: LogStream<Item>, overflowed: () => void) {
    this.#context = context;
    this.#stream = stream;
    this.#overflowed = overflowed;
  }

  /** The log with the most entries, if too many of all logs wait. */
  get overfullLog(): LogId | undefined {
    if (this.#bytes <= this.#context.limits.waitingBytes) return undefined;
    const sizes = [...this.#entries].map(([logId, all]) => ({ logId, bytes: bytesOf(all) }));
    return sizes.sort((a, b) => b.bytes - a.bytes)[0]?.logId;
  }

  /** The stream is open. */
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
    this.#bytes += waiting.item.bytes;
    if (message.kind !== "raft" || message.message.message.type !== "AppendEntries")
      this.#urgent.push(waiting);
    else if (message.message.frames.length === 0) this.#addHeartbeat(waiting);
    else this.#addEntries(waiting);
    if (this.#urgent.length <= MAX_URGENT_MESSAGES) return this.#planFlush();
    this.end();
    // Deferred: the handler is in the midst of a call of `send`.
    this.#context.scheduler.defer(this.#overflowed);
  }

  /** Drops the entries of a log that wait. */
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

  /** It takes the place of one that still waits: it says all that the older one did. */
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
      bytes += next.item.bytes;
    }
    this.#bytes -= bytes;
    this.#unwrittenBytes += bytes;
    this.#stream.write(batch, () => {
      this.#unwrittenBytes -= bytes;
      this.#flush();
    });
  }

  /** One message of the log whose turn it is. */
  #takeEntries(): Waiting<Item> | undefined {
    const [first] = this.#entries;
    if (first === undefined) return undefined;
    const [logId, all] = first;
    this.#entries.delete(logId);
    if (all.length > 1) this.#entries.set(logId, all);
    return all.shift();
  }
}

function bytesOf(all: readonly Waiting<Packed>[]): number {
  return all.reduce((sum, { item }) => sum + item.bytes, 0);
}
