import type { ServerResponse } from "node:http";
import { DEFAULT_LOG } from "../../common/log-id.ts";
import type { Cancel, Scheduler } from "../../common/platform.ts";
import { within } from "../../common/scope.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import type { LogRecord } from "../../wire/messages/log-messages.ts";
import { EVENTS_TYPE, LINES_TYPE } from "./headers.ts";
import { closeAfter } from "./persistence.ts";
import { recordText } from "./record-text.ts";

/**
 * How often an event stream sends a comment, so that a reader can tell a quiet log from a lost
 * node.
 */
export const HEARTBEAT_MS = 10_000;
/** How long an `EventSource` waits before it reconnects. */
const RECONNECT_MS = 1_000;

/** Text is sent when it has this many characters. */
const GATHERED_LENGTH = 32 << 10;
/** The most that a connection gets at once. It keeps that much after its reader was ended. */
const PIECE_BYTES = 64 << 10;

/** The headers of every response. They stop other sites from reading or embedding it. */
export const SAFE_HEADERS = {
  "cache-control": "no-store",
  "cross-origin-resource-policy": "same-origin",
  "x-content-type-options": "nosniff",
} as const;

/** Records that follow each other in one partition. */
export interface Run {
  /** The place of the partition among those that the request reads. */
  readonly index: number;
  readonly partition: number;
  readonly records: readonly LogRecord[];
}

/** The reader to which an output writes. */
export interface OutputReader {
  /** Aborts when the read has ended. */
  readonly signal: AbortSignal;
  /** Receives the bytes of text that wait in memory, each time that the reader has taken some. */
  holdText(bytes: number): void;
}

/** Writes records as lines of JSON or as events, at the pace of the reader. */
export class RecordOutput {
  readonly #response: ServerResponse;
  readonly #reader: OutputReader;
  /** The scheduler for heartbeats. If it is set, the output is events, and otherwise JSON lines. */
  readonly #scheduler: Scheduler | undefined;
  /**
   * The suffix of each event id. It names the log, so that a reader cannot resume in a later log of
   * the same name.
   */
  readonly #ofLog: string;
  /** The last offset that the reader of an event stream has passed in each partition. */
  #offsets: number[] = [];
  /** Whether the reader has passed records of other keys since its last event. */
  #hasSkipped = false;
  /** How many more records `limit` allows. Event ids carry it across a reconnection. */
  #left: number;
  /** The text that is gathered for the next write. */
  #text = "";
  /** While this is true, the response may be in the middle of a record. */
  #isWriting = false;

  constructor(
    response: ServerResponse,
    reader: OutputReader,
    scheduler: Scheduler | undefined,
    logId = DEFAULT_LOG.id,
    limit = Number.POSITIVE_INFINITY,
  ) {
    this.#left = limit;
    this.#ofLog = logId === DEFAULT_LOG.id ? "" : `@${logId}`;
    this.#response = response;
    this.#reader = reader;
    this.#scheduler = scheduler;
  }

  get left(): number {
    return this.#left;
  }

  /** @param from the offset at which the read begins in each partition */
  begin(from: readonly number[]): void {
    const type = this.#scheduler === undefined ? LINES_TYPE : EVENTS_TYPE;
    writeHead(this.#response, type);
    this.#response.flushHeaders();
    if (this.#scheduler === undefined) return;

    this.#offsets = from.map((offset) => offset - 1);
    // This id lets a reader resume here even if it loses the node before the first record.
    this.#response.write(this.#positionEvent());
    this.#beat(this.#scheduler);
  }

  /** Adds a partition to the ids of the events. The reader begins at its offset 0. */
  addPartition(): void {
    this.#offsets.push(-1);
  }

  /**
   * Writes the records, and resolves when the connection has taken them.
   * @param showsPartition whether each record says which partition it is from
   */
  async write(runs: readonly Run[], showsPartition: boolean): Promise<void> {
    this.#isWriting = true;
    for (const { index, partition, records } of runs) {
      for (const record of records) {
        this.#text += this.#beginRecord(record, index);
        for (const part of recordText(record, showsPartition ? partition : undefined)) {
          this.#text += part;
          if (this.#text.length >= GATHERED_LENGTH) await this.#flush();
        }
        this.#text += this.#scheduler === undefined ? "\n" : "\n\n";
      }
    }

    if (this.#text.length > 0) await this.#flush();
    this.#isWriting = false;
  }

  async #flush(): Promise<void> {
    const [bytes, reader] = [Buffer.from(this.#text), this.#reader];
    this.#text = "";

    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      reader.holdText(bytes.length);
      reader.signal.throwIfAborted();

      // A view would keep all the bytes in the connection.
      const view = bytes.subarray(at, at + PIECE_BYTES);
      const piece = view.length === bytes.length ? bytes : Buffer.from(view);
      const taken = Promise.withResolvers<void>();
      // After an error the response closes, which aborts the signal.
      this.#response.write(piece, (error) => error || taken.resolve());
      await within(reader.signal, taken.promise);
    }
    reader.holdText(0);
  }

  /** Notes that the reader needs no further record of a partition before the offset `next`. */
  skipTo(index: number, next: number): void {
    if (next - 1 <= (this.#offsets[index] ?? Infinity)) return;
    this.#offsets[index] = next - 1;
    this.#hasSkipped = true;
  }

  /** Moves the reader's position past a record, and returns what comes before the record's JSON. */
  #beginRecord({ offset }: LogRecord, index: number): string {
    this.#left--;
    if (this.#scheduler === undefined) return "";

    this.#offsets[index] = offset;
    return `id: ${this.#nextId()}\ndata: `;
  }

  #nextId(): string {
    this.#hasSkipped = false;
    const left = Number.isFinite(this.#left) ? `;${this.#left}` : "";
    return `${this.#offsets.join(",")}${this.#ofLog}${left}`;
  }

  /**
   * Returns an event that only moves the reader's position. It needs a data field, or npm's
   * `eventsource` ignores its id. Its type hides it from `onmessage`, and the field has no colon,
   * which hides it from scripts that look for `data:`.
   */
  #positionEvent(): string {
    return `event: position\nid: ${this.#nextId()}\ndata\n\n`;
  }

  /**
   * If the event stream has skipped records since its last event, sends the offset of the last
   * skipped record as an event id. A client that reconnects then resumes after that offset.
   */
  writePosition(): void {
    if (this.#hasSkipped) this.#response.write(this.#positionEvent());
  }

  /** An id moves the reader of a quiet key on, so that retention does not overtake its position. */
  #heartbeat(): string {
    return this.#hasSkipped ? this.#positionEvent() : ":\n\n";
  }

  #beat(scheduler: Scheduler): void {
    if (this.#reader.signal.aborted) return;

    let cancel: Cancel;
    const beatLater = (): void => {
      cancel = scheduler.after(HEARTBEAT_MS, () => {
        // A response that has ended stays open until a slow reader has received all of it.
        const { writableEnded, writableNeedDrain } = this.#response;
        const isFree = !writableEnded && !writableNeedDrain && !this.#isWriting;
        if (isFree) this.#response.write(this.#heartbeat());
        beatLater();
      });
    };

    beatLater();
    this.#reader.signal.addEventListener("abort", () => cancel(), { once: true });
  }
}

/**
 * Answers with an event stream that closes at once, with `cause` as a comment. An `EventSource`
 * then reconnects, whereas any status other than 200 stops it permanently. The text has no empty
 * line, because that would end an event without an id, which may reset the reader's position.
 */
export function postponeEvents(response: ServerResponse, cause: object): void {
  writeHead(response, EVENTS_TYPE);
  const text = `retry: ${RECONNECT_MS}\n: ${jsonLine(cause)}\n`;
  response.write(text, () => response.socket?.destroySoon());
}

function writeHead(response: ServerResponse, type: string): void {
  if (type === EVENTS_TYPE) closeAfter(response);
  // Without chunks, the death of this node would look like the end of the records. HTTP/1.0 does
  // not define them, but nginx, which sends that version by default, understands them.
  if (response.req.httpVersion === "1.0") response.setHeader("transfer-encoding", "chunked");
  response.writeHead(200, {
    ...SAFE_HEADERS,
    "content-type": `${type}; charset=utf-8`,
    "accept-ranges": "none",
    // Without this header, nginx holds records back until its buffer is full.
    "x-accel-buffering": "no",
  });
}

/**
 * Aborts a response so that the reader sees an error. It sends an invalid chunk, because Node's
 * `fetch` would take a closed connection for the normal end of the response.
 */
export function abortResponse(response: ServerResponse): void {
  const { chunkedEncoding, req, socket } = response;
  // Node keeps the chunks of this tick in the response, not in the socket.
  if (response.writableCorked > 0) response.uncork();
  // nginx would drop the records that arrive together with the invalid chunk.
  if (chunkedEncoding && req.httpVersion !== "1.0") socket?.write("!CORRUPT\r\n");
  socket?.destroySoon();
}
