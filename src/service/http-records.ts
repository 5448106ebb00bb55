import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { isIP } from "node:net";
import { foreignSite, hostOf } from "../common/address.ts";
import { type ErrorCode, LogError, type Outcome } from "../common/errors.ts";
import { MAX_RECORD_BYTES } from "../common/limits.ts";
import type { Cancel, Scheduler } from "../common/ports.ts";
import type { Consistency, LogOffsets, NameOpened } from "../runtime/node-api.ts";
import { type ServerCall, visibleError } from "../wire/call-port.ts";
import type { GuardedCall } from "../wire/grpc-port.ts";
import type { LogRecord } from "../wire/log-messages.ts";
import type { Connection } from "../wire/port.ts";
import { logService } from "../wire/protos.ts";
import { type BatchRecord, encodeRecordBatch, recordSize } from "../wire/record-batch.ts";
import {
  LineSplitter,
  parseRecordJson,
  type ReadFrom,
  readFromIn,
  recordJson,
  batchRecordOf,
} from "../wire/record-lines.ts";
import type { Access } from "./access.ts";
import { append, type PendingAppends } from "./append.ts";
import type { ServiceContext } from "./context.ts";
import { tailMessages } from "./tail.ts";

/** What the records over HTTP share with the gRPC service. */
export interface LogHandlers {
  readonly context: ServiceContext;
  readonly pending: PendingAppends;
  readonly access: Access | undefined;
}

interface RecordsOptions extends LogHandlers {
  readonly scheduler: Scheduler;
  /** `http` or `https`: how the other nodes are reached, too. */
  readonly scheme: string;
  /** Requests that are served at the same time. */
  readonly maxRequests: number;
  /** Keeps the connection of a request that is served, until it ends. */
  readonly keep: (connection: Connection) => void;
}

/** A request of at most so many lines and bytes is one batch: all of it is written, or nothing. */
const BATCH_RECORDS = 10_000;
const BATCH_BYTES = 1 << 20;
/** In JSON a byte may need several characters. */
const MAX_JSON_LINE_BYTES = 2 * MAX_RECORD_BYTES;
/** How long a client may send nothing in the middle of a request. */
const MAX_SILENCE_MS = 60_000;
/** How long a client that was refused may take to read the answer. */
const REFUSED_GRACE_MS = 5_000;
/** Bytes of records that are turned into text at once. */
const PAGE_BYTES = 256 << 10;
/** So often a quiet event stream sends a comment, which distinguishes it from a lost node. */
const HEARTBEAT_MS = 10_000;

/**
 * The HTTP status of each code. `curl --retry` sends a request again after 408, 429, 500, 502, 503
 * and 504, so none of them is the answer when something was written, or may have been: see
 * {@link CONFLICT}.
 */
const STATUS_OF_CODE: Readonly<Record<ErrorCode, number>> = {
  NOT_LEADER: 503,
  NO_QUORUM: 503,
  TIMEOUT: 408,
  EXPECTATION_FAILED: 412,
  OFFSET_TRIMMED: 410,
  OFFSET_BEYOND_END: 416,
  PRODUCER_FENCED: 409,
  SEQUENCE_CONFLICT: 409,
  RECORD_TOO_LARGE: 413,
  BACKPRESSURE: 429,
  STORAGE_FULL: 507,
  CORRUPT: 500,
  INVALID_ARGUMENT: 400,
  PERMISSION_DENIED: 403,
  UNAVAILABLE: 503,
  CLOSED: 503,
  ABORTED: 503,
  CLUSTER_MISMATCH: 421,
};

/** The status when the same request could write records twice. */
const CONFLICT = 409;

/** What to do after errors that do not say it themselves. */
const HINTS: Partial<Readonly<Record<ErrorCode, string>>> = {
  PERMISSION_DENIED: "-H 'Authorization: Bearer TOKEN', or --cert and --key, say who you are",
  NOT_LEADER: "`balsa status` shows the leader: send it there",
  NO_QUORUM: "a majority of the nodes must be up: `balsa status`",
};

const LOCAL_TAIL = {
  consistency: "CONSISTENCY_LOCAL",
  rawFrames: false,
  maxBytes: PAGE_BYTES,
} as const;

/** Headers of all answers: no other site may read or embed them. */
const SAFE_HEADERS = {
  "cache-control": "no-store",
  "cross-origin-resource-policy": "same-origin",
  "x-content-type-options": "nosniff",
  connection: "close",
} as const;

/** Serves `/records`: appends with POST, reads and tails with GET. */
export class HttpRecords {
  readonly #options: RecordsOptions;
  /** The requests that are served now. */
  readonly #open = new Map<ServerResponse, GuardedCall>();

  constructor(options: RecordsOptions) {
    this.#options = options;
  }

  /** Ends the requests whose callers have lost their right. */
  endRefused(): void {
    for (const [response, call] of this.#open)
      if (this.#options.access?.refusal(call) !== undefined) response.destroy();
  }

  /** Never rejects. */
  async serve(
    request: IncomingMessage,
    response: ServerResponse,
    connection: Connection,
  ): Promise<void> {
    const { method, headers } = request;
    const upload =
      method === "POST" ? new Upload(this.#options, headers["content-type"]) : undefined;
    try {
      this.#admit(request, response, connection);
      if (upload === undefined) await this.#read(request, response);
      else await this.#append(request, response, upload);
    } catch (thrown) {
      await this.#refuse(request, response, visibleError(thrown), upload);
    }
  }

  /** @throws LogError when the request may not be served */
  #admit(
    { headers, method }: IncomingMessage,
    response: ServerResponse,
    connection: Connection,
  ): void {
    const { access, keep, maxRequests, scheme } = this.#options;
    const foreign = foreignSite(headers, scheme, (name) => this.#isOwnName(name));
    if (foreign !== undefined)
      throw new LogError("PERMISSION_DENIED", foreign.message, {
        hint: "records are not for pages of other sites; ask the node by its address",
      });
    const { Append, Tail } = logService();
    const call = { path: (method === "POST" ? Append : Tail).path, headers, connection };
    const refusal = access?.refusal(call);
    if (refusal !== undefined) throw refusal;
    if (this.#open.size >= maxRequests)
      throw new LogError("BACKPRESSURE", `this node serves ${maxRequests} requests already`, {
        hint: "send again a little later, or to another node",
      });
    if (method !== "GET" && method !== "POST")
      throw invalid(`${method} is not served here`, "GET reads, POST appends");
    this.#open.set(response, call);
    response.once("close", () => this.#open.delete(response));
    connection.socket.setNoDelay(true);
    // Finds clients that vanished.
    connection.socket.setKeepAlive(true, HEARTBEAT_MS);
    keep(connection);
  }

  /** With TLS the caller has checked the name. Another site cannot have an address as its name. */
  #isOwnName(name: string): boolean {
    const { context, scheme } = this.#options;
    if (scheme === "https" || name === "localhost" || isIP(name) > 0) return true;
    const own = context.node.status().clientAddresses.get(context.node.nodeId);
    return own !== undefined && hostOf(own) === name;
  }

  async #append(request: IncomingMessage, response: ServerResponse, upload: Upload): Promise<void> {
    const { context, scheduler } = this.#options;
    const { leaderId } = context.node.status().raft ?? {};
    // Before the client sends megabytes to the wrong node.
    if (leaderId !== undefined && leaderId !== context.node.nodeId)
      throw new LogError("NOT_LEADER", `the leader is ${leaderId}`);
    const name = parametersOf(request, ["producer"]).get("producer");
    if (name !== null) await upload.open(name);
    if (request.headers.expect !== undefined) response.writeContinue();
    const silent = new LogError("TIMEOUT", "the rest of the request did not come");
    const end = () => void this.#refuse(request, response, silent, upload);
    const watch = () => scheduler.after(MAX_SILENCE_MS, end);
    let cancel = watch();
    try {
      for await (const chunk of request.iterator({ destroyOnReturn: false })) {
        cancel();
        // What comes after the answer must not be written.
        if (response.headersSent) return void response.destroy();
        await upload.add(chunk as Buffer);
        cancel = watch();
      }
    } finally {
      cancel();
    }
    if (response.headersSent) return;
    await upload.end();
    this.#answer(request, response, 200, upload.written);
  }

  async #read(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { context, scheduler } = this.#options;
    const { from: wanted, limit, consistency } = queryOf(request);
    const follows = request.headers.accept?.includes("text/event-stream") === true;
    const signal = context.calls.track(cancellable(response), follows ? "tail" : undefined);
    if (follows && consistency === "linearizable") context.calls.needLeader(signal);
    const ends = await context.node.offsets(consistency, { signal });
    const from = await this.#offsetOf(wanted, ends);
    const end = follows ? Number.POSITIVE_INFINITY : ends.highWatermark;
    if (from > end)
      throw new LogError("OFFSET_BEYOND_END", `offset ${from} is past the end ${end}`, {
        hint: "an event stream waits for it: -H 'Accept: text/event-stream'",
      });
    const output = new RecordOutput(response, signal, follows ? scheduler : undefined);
    // What a majority had to confirm, it has confirmed.
    const tail = { ...LOCAL_TAIL, fromOffset: from };
    let left = limit;
    for await (const { message } of tailMessages(context, tail, signal)) {
      // Until the first record is read, an error can still be the answer.
      const hasNone = message.records.length === 0;
      if (hasNone && left > 0 && message.nextOffset < ends.highWatermark) continue;
      if (!response.headersSent) output.begin(from);
      const records = message.records.filter(({ offset }) => offset < end).slice(0, left);
      left -= records.length;
      await output.write(records);
      if (left === 0 || message.nextOffset >= end) break;
    }
    response.end();
  }

  async #offsetOf(from: ReadFrom, { logStartOffset, highWatermark }: LogOffsets): Promise<number> {
    if (from === "start") return logStartOffset;
    if (from === "end") return highWatermark;
    if ("offset" in from) return from.offset;
    if ("last" in from) return Math.max(logStartOffset, highWatermark - from.last);
    return this.#options.context.node.offsetAtTime(from.timestamp);
  }

  /** Answers an error. An append that only the leader can serve is led there. */
  async #refuse(
    request: IncomingMessage,
    response: ServerResponse,
    error: LogError,
    upload?: Upload,
  ): Promise<void> {
    // The client gets the records before the corrupt one, and the cause when it asks for the next.
    if (response.headersSent && error.code === "CORRUPT") return breakOff(response);
    // The answer has begun: the client notices that it is not complete. Or the client is gone.
    if (response.headersSent || response.destroyed) return void response.destroy();
    const { code, message, outcome, retryable, hint = HINTS[code] } = error;
    const answer = { code, message, hint, outcome, ...upload?.written };
    if (upload !== undefined && !upload.mayRepeat(outcome)) {
      const next = outcome === "unknown" ? "the next may be: read the log first" : "send the rest";
      const done = `${upload.written.records} records are appended; ${next}`;
      return this.#answer(request, response, CONFLICT, { ...answer, hint: done });
    }
    const leader = code === "NOT_LEADER" ? await this.#leaderUrl(request) : undefined;
    if (leader !== undefined) {
      response.setHeader("location", leader);
      const follow = `send it to ${leader}; curl -L does so`;
      return this.#answer(request, response, 307, { ...answer, hint: follow });
    }
    if (retryable) response.setHeader("retry-after", "1");
    this.#answer(request, response, STATUS_OF_CODE[code], answer);
  }

  /** The same request at the leader; undefined if this node does not know where that is. */
  async #leaderUrl({ url = "" }: IncomingMessage): Promise<string | undefined> {
    const { context, scheme } = this.#options;
    const { raft, clientAddresses, clusterId } = context.node.status();
    const { leaderId } = raft ?? {};
    if (leaderId === undefined || leaderId === context.node.nodeId) return undefined;
    const address = clientAddresses.get(leaderId);
    const { httpAddress } = await context.members.ask(leaderId, address, clusterId);
    return httpAddress === "" ? undefined : `${scheme}://${httpAddress}${url}`;
  }

  #answer(request: IncomingMessage, response: ServerResponse, status: number, body: object): void {
    const text = `${JSON.stringify(body)}\n`;
    response.writeHead(status, {
      ...SAFE_HEADERS,
      "content-type": "application/json; charset=utf-8",
      "content-length": Buffer.byteLength(text),
    });
    if (request.complete) return void response.end(text);
    // If the connection closed while the client still sends, the answer could get lost.
    response.write(text);
    request.once("end", () => response.end()).resume();
    const cancel = this.#options.scheduler.after(REFUSED_GRACE_MS, () => response.destroy());
    response.once("close", cancel);
  }
}

/** What a request has appended so far. */
interface Written {
  readonly records: number;
  /** Those of them that an earlier request had appended. */
  readonly duplicates?: number;
  /** How many more lines the log knows under the name than the whole request has. */
  readonly beyondInput?: number;
  readonly warning?: string;
  readonly firstOffset?: number;
  readonly lastOffset?: number;
}

/** Appends the lines of a request, one batch after the other. */
class Upload {
  readonly #log: LogHandlers;
  readonly #isJson: boolean;
  readonly #splitter: LineSplitter;
  #lines = 0;
  #batch: BatchRecord[] = [];
  #batchBytes = 0;
  #isNamed = false;
  #producer: NameOpened | undefined;
  written: Written = { records: 0 };

  constructor(log: LogHandlers, contentType = "") {
    this.#log = log;
    this.#isJson = /json/i.test(contentType);
    const maxBytes = this.#isJson ? MAX_JSON_LINE_BYTES : MAX_RECORD_BYTES;
    this.#splitter = new LineSplitter(maxBytes, (lineNumber) => {
      throw new LogError("RECORD_TOO_LARGE", `line ${lineNumber} has more than ${maxBytes} bytes`, {
        hint: "store the large value elsewhere and append its name",
      });
    });
  }

  /** Continues after the lines that earlier requests with this name have appended. */
  async open(name: string): Promise<void> {
    this.#isNamed = true;
    this.#producer = await this.#log.context.node.names.open("producer", name);
  }

  /** Whether the same request can be sent again, and no record is written twice. */
  mayRepeat(outcome: Outcome): boolean {
    return this.#isNamed || (outcome === "failed" && this.written.records === 0);
  }

  async add(chunk: Buffer): Promise<void> {
    for (const line of this.#splitter.split(chunk)) if (this.#take(line)) await this.#send();
  }

  /** The client has sent everything. */
  async end(): Promise<void> {
    const last = this.#splitter.rest();
    if (last !== undefined) this.#take(last);
    if (this.#batch.length > 0) await this.#send();
    const beyondInput = (this.#producer?.next ?? 0) - this.#lines;
    const warning =
      "the log knows more lines under this name, so nothing was appended; " +
      "if this is another input, give it another name";
    if (this.#lines > 0 && beyondInput > 0)
      this.written = { ...this.written, beyondInput, warning };
    if (this.#lines > 0) return;
    throw new LogError("INVALID_ARGUMENT", "the request has no records", {
      hint: "each line of its body is one: curl --data-binary @FILE",
    });
  }

  /** Returns whether the batch is full. */
  #take(line: Buffer): boolean {
    if (this.#lines++ < (this.#producer?.next ?? 0)) {
      const records = this.#lines;
      this.written = { records, duplicates: records };
      return false;
    }
    const record = this.#isJson
      ? batchRecordOf(parseRecordJson(line.toString(), `line ${this.#lines}`))
      : { key: undefined, value: line, headers: [] };
    this.#batch.push(record);
    this.#batchBytes += recordSize(record);
    return this.#batch.length >= BATCH_RECORDS || this.#batchBytes >= BATCH_BYTES;
  }

  async #send(): Promise<void> {
    const { context, pending } = this.#log;
    const recordCount = this.#batch.length;
    const batch = encodeRecordBatch(this.#batch);
    this.#batch = [];
    this.#batchBytes = 0;
    const { offset } = await append(context, pending, {
      batch,
      recordCount,
      producerId: this.#producer?.id ?? 0,
      producerEpoch: this.#producer?.epoch ?? 0,
      producerSequence: this.#producer === undefined ? 0 : this.#lines - recordCount,
    });
    const { firstOffset = offset } = this.written;
    const lastOffset = offset + recordCount - 1;
    this.written = { ...this.written, records: this.#lines, firstOffset, lastOffset };
  }
}

/** What a reader asks for. */
interface Query {
  readonly from: ReadFrom;
  readonly limit: number;
  readonly consistency: Consistency;
}

/** @throws LogError INVALID_ARGUMENT */
function queryOf(request: IncomingMessage): Query {
  const { headers } = request;
  const query = parametersOf(request, ["from", "limit", "consistency"]);
  const last = headers["last-event-id"]?.toString();
  const wanted = query.get("from") ?? "start";
  const from = last === undefined ? readFromIn(wanted) : afterEvent(last);
  if (from === undefined) {
    const hint = "start, end, an offset, -N for the last N, or @time: @2026-01-31T12:00:00Z";
    throw invalid(`"${last ?? wanted}" is no position`, hint);
  }
  const limit = Number(query.get("limit") ?? Number.POSITIVE_INFINITY);
  if (!(limit > 0) || (query.has("limit") && !Number.isSafeInteger(limit)))
    throw invalid(`limit: "${query.get("limit")}" is no number of records`, "limit=100");
  const consistency = query.get("consistency") ?? "linearizable";
  if (consistency !== "linearizable" && consistency !== "local")
    throw invalid(`consistency: "${consistency}" is not known`, "linearizable, or local");
  return { from, limit, consistency };
}

/** @throws LogError INVALID_ARGUMENT when there are others than `known` */
function parametersOf({ url = "" }: IncomingMessage, known: readonly string[]): URLSearchParams {
  const given = new URLSearchParams(url.split("?")[1]);
  for (const name of given.keys())
    if (!known.includes(name))
      throw invalid(`there is no parameter "${name}" here`, known.join(", "));
  return given;
}

/** The id of an event is the offset of its record; -1 stands before the first one. */
function afterEvent(id: string): ReadFrom | undefined {
  return /^(-1|\d{1,15})$/.test(id) ? { offset: Number(id) + 1 } : undefined;
}

function invalid(message: string, hint: string): LogError {
  return new LogError("INVALID_ARGUMENT", message, { hint });
}

/** Writes records as lines of JSON or as events, at the pace of the reader. */
class RecordOutput {
  readonly #response: ServerResponse;
  readonly #signal: AbortSignal;
  /** Present: it writes events. */
  readonly #scheduler: Scheduler | undefined;

  constructor(response: ServerResponse, signal: AbortSignal, scheduler: Scheduler | undefined) {
    this.#response = response;
    this.#signal = signal;
    this.#scheduler = scheduler;
  }

  begin(from: number): void {
    const type = this.#scheduler === undefined ? "application/x-ndjson" : "text/event-stream";
    this.#response.writeHead(200, { ...SAFE_HEADERS, "content-type": `${type}; charset=utf-8` });
    this.#response.flushHeaders();
    if (this.#scheduler === undefined) return;
    // A reader that loses this node before the first record continues here all the same.
    this.#response.write(`id: ${from - 1}\n\n`);
    this.#beat(this.#scheduler);
  }

  /** Resolves when there is room for more. */
  async write(records: readonly LogRecord[]): Promise<void> {
    if (records.length === 0) return;
    const lines = records.map((record) => {
      const json = JSON.stringify(recordJson(printed(record)));
      return this.#scheduler === undefined
        ? `${json}\n`
        : `id: ${record.offset}\ndata: ${json}\n\n`;
    });
    if (this.#response.write(lines.join(""))) return;
    await once(this.#response, "drain", { signal: this.#signal });
  }

  #beat(scheduler: Scheduler): void {
    if (this.#signal.aborted) return;
    let cancel: Cancel;
    const beatLater = (): void => {
      cancel = scheduler.after(HEARTBEAT_MS, () => {
        if (!this.#response.writableNeedDrain) this.#response.write(":\n\n");
        beatLater();
      });
    };
    beatLater();
    this.#signal.addEventListener("abort", () => cancel(), { once: true });
  }
}

/** Node's `fetch` takes the end of the connection for the end of the answer, but no bad chunk. */
function breakOff({ chunkedEncoding, socket }: ServerResponse): void {
  if (chunkedEncoding) socket?.write("!CORRUPT\r\n");
  socket?.destroySoon();
}

function printed(record: LogRecord) {
  const { key, value, headers, producerId: id, producerEpoch, producerSequence } = record;
  return {
    ...record,
    key: key === undefined ? null : key,
    value: value === undefined ? null : value,
    headers: new Map(headers.map((header) => [header.name, Buffer.from(header.value).toString()])),
    producer: id === 0 ? undefined : { id, epoch: producerEpoch, sequence: producerSequence },
  };
}

/** An answer as {@link OpenCalls} follows it. */
function cancellable(response: ServerResponse): ServerCall {
  return {
    cancelled: response.destroyed,
    onClose: (ended) => void response.once("close", ended),
  };
}
