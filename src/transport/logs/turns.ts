import type { LogId } from "../../common/log-id.ts";
import type { AppendEntriesResult } from "../../raft/messages.ts";
import type { EntrySender } from "../peer-transport.ts";
import type { BatchQueue } from "./batch-queue.ts";
import type { LogStreamLimits, Packed } from "./log-stream.ts";

type Backlog = Pick<BatchQueue<Packed>, "bytes" | "entryBytesOf">;

interface Turn {
  readonly logId: LogId;
  readonly send: EntrySender;
}

interface Inflight {
  readonly prevLogIndex: number;
  readonly bytes: number;
}

/**
 * Lets the logs send entries to one peer in turn. A log reads its entries only when there is room,
 * so the memory of both nodes does not grow with the window of each log.
 */
export class Turns {
  readonly #limits: LogStreamLimits;
  readonly #backlog: Backlog;
  readonly #waiting = new Set<Turn>();
  /** What each log has sent and the peer has not stored, oldest first. */
  readonly #inflight = new Map<LogId, Inflight[]>();
  #inflightBytes = 0;
  #reading = 0;

  constructor(limits: LogStreamLimits, backlog: Backlog) {
    this.#limits = limits;
    this.#backlog = backlog;
  }

  take(logId: LogId, send: EntrySender): void {
    if (this.#hasRoom(logId)) this.#run(send);
    else this.#waiting.add({ logId, send });
  }

  /** Runs those that have room now, the longest waiting first. */
  next(): void {
    for (const turn of this.#waiting) {
      if (!this.#hasRoom(turn.logId)) continue;
      this.#waiting.delete(turn);
      this.#run(turn.send);
    }
  }

  /** The stream has ended. Returns those that wait: the core of each expects an outcome. */
  end(): readonly Turn[] {
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    return waiting;
  }

  sent(logId: LogId, prevLogIndex: number, bytes: number): void {
    const inflight = this.#inflight.get(logId) ?? [];
    inflight.push({ prevLogIndex, bytes });
    this.#inflight.set(logId, inflight);
    this.#inflightBytes += bytes;
  }

  answered(logId: LogId, { matchIndex, conflict }: AppendEntriesResult): void {
    this.release(logId, conflict === undefined ? matchIndex : Number.POSITIVE_INFINITY);
  }

  /** Entries of the log up to `index` are stored or lost; default: all. */
  release(logId: LogId, index = Number.POSITIVE_INFINITY): void {
    const inflight = this.#inflight.get(logId);
    if (inflight === undefined) return;
    while (inflight[0] !== undefined && inflight[0].prevLogIndex < index)
      this.#inflightBytes -= inflight.shift()?.bytes ?? 0;
    if (inflight.length === 0) this.#inflight.delete(logId);
  }

  /** The log has closed here. */
  forget(logId: LogId): void {
    for (const turn of this.#waiting) if (turn.logId === logId) this.#waiting.delete(turn);
  }

  #hasRoom(logId: LogId): boolean {
    const { batchBytes, waitingBytes, readBytes, inflightBytes } = this.#limits;
    if (this.#backlog.bytes + this.#reading * readBytes >= waitingBytes) return false;
    if (this.#backlog.entryBytesOf(logId) >= batchBytes) return false;
    // A log whose follower stores nothing must not stop the others.
    return this.#inflightBytes < inflightBytes || !this.#inflight.has(logId);
  }

  #run(send: EntrySender): void {
    const reading = send();
    if (reading === undefined) return;
    this.#reading++;
    void reading.finally(() => {
      this.#reading--;
      this.next();
    });
  }
}
