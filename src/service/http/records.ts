import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { isIP } from "node:net";
import { crossSiteRefusal, hostOf, isTestNetworkAlias } from "../../common/address.ts";
import {
  type ErrorCode,
  invalid,
  LogError,
  type Outcome,
  withoutHint,
} from "../../common/errors.ts";
import { deletedLog } from "../../common/log-errors.ts";
import { errorAbout, withLogFlag } from "../../common/log-hints.ts";
import {
  checkLogName,
  DEFAULT_LOG,
  DEFAULT_LOG_NAME,
  idIfNamed,
  isLogName,
} from "../../common/log-id.ts";
import type { Scheduler } from "../../common/platform.ts";
import { Scope, within } from "../../common/scope.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import { clusterMismatch, visibleError } from "../../wire/call-network.ts";
import { CLUSTER_ID_KEY } from "../../wire/grpc/grpc-channel.ts";
import type { GuardedCall } from "../../wire/grpc/grpc-port.ts";
import { LOG_ID_KEY } from "../../wire/log-routing.ts";
import { logService } from "../../wire/protos.ts";
import type { AccessControl } from "../access.ts";
import type { ServiceContext } from "../context.ts";
import { bodyDecoder } from "./body.ts";
import { BodyTurns } from "./body-turns.ts";
import type { Capacity, Place } from "./capacity.ts";
import { challengeOf, IDENTITY_HINT } from "./challenge.ts";
import { announcesDigest, checkDigests, withoutDigest } from "./digests.ts";
import {
  ALLOW,
  awaitsContinue,
  checkMethod,
  hasBody,
  HttpError,
  kindOf,
  meetsConditions,
  refuseRange,
} from "./headers.ts";
import { abortResponse, HEARTBEAT_MS, postponeEvents, SAFE_HEADERS } from "./output.ts";
import { closeAfter, type PersistentConnection } from "./persistence.ts";
import { appendQueryOf, queryOf } from "./query.ts";
import { serveRead } from "./read.ts";
import { Relay } from "./relay.ts";
import { HttpTopic } from "./topic.ts";
import { Upload } from "./upload.ts";
import { UploadRouter } from "./upload-router.ts";
import { meansTopic } from "./url.ts";
import { WholeBody } from "./whole-body.ts";
import { idOfLog } from "../logs.ts";
import type { PendingAppends } from "../pending-appends.ts";
import type { ServedLogs } from "../served-logs.ts";

/** The handlers that the HTTP records endpoint shares with the gRPC service. */
export interface LogHandlers {
  readonly context: ServiceContext;
  readonly pending: PendingAppends;
  readonly logs: ServedLogs;
  readonly access: AccessControl | undefined;
}

interface RecordsOptions extends LogHandlers {
  readonly scheduler: Scheduler;
  /** `http` or `https`. */
  readonly scheme: string;
  readonly capacity: Capacity;
  /**
   * Resolves when the server has accepted the waiting connections, and has seen which callers have
   * left.
   */
  readonly takeTurn: () => Promise<void>;
}

/** A request, its response, and the state that serving it has built so far. */
interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The name of the log in the URL. */
  readonly log: string;
  topic?: HttpTopic;
  upload?: Upload | undefined;
}

interface HttpCall extends GuardedCall {
  readonly log: string;
}

/** How long a client may send nothing in the middle of a request. */
const MAX_SILENCE_MS = 60_000;
/** How long a refused client may take to read the response. */
const REFUSED_GRACE_MS = 5_000;
/** How long a stopping node waits for the results of its open appends. */
const STOP_GRACE_MS = 3_000;
/** How long it then waits for the callers of the remaining appends to take their errors. */
const LAST_ANSWERS_MS = 1_000;

/**
 * The HTTP status of each error code. `curl --retry` repeats a request after 408, 429, 500, 502,
 * 503 and 504. So if a repeat could write records twice, the node answers with {@link CONFLICT}
 * instead.
 */
const STATUS_OF_CODE: Readonly<Record<ErrorCode, number>> = {
  NOT_LEADER: 503,
  NO_QUORUM: 503,
  TIMEOUT: 408,
  EXPECTATION_FAILED: 412,
  OFFSET_TRIMMED: 410,
  // wget takes 416 to mean that it has the whole file already.
  OFFSET_BEYOND_END: 400,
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
  LOG_NOT_FOUND: 404,
  LOG_EXISTS: 409,
};

/** The statuses after which a repeated read can succeed. */
const TEMPORARY: ReadonlySet<number> = new Set([408, 429, 503]);

/** The status of a failed append whose repetition could write records twice. */
const CONFLICT = 409;
/**
 * The status that replaces {@link CONFLICT} for a shipper if the cause is temporary. Shippers drop
 * their records after a 4xx status and repeat them after a 5xx, and `curl --retry` does not repeat
 * this one.
 */
const INTERRUPTED = 520;

/** The default hints for errors that carry none. */
const HINTS: Partial<Readonly<Record<ErrorCode, string>>> = {
  PERMISSION_DENIED: IDENTITY_HINT,
  NOT_LEADER: "the leader is changing: try again",
  NO_QUORUM: "a majority of the nodes must be up: `balsa status`",
};

const CALLER_LEFT = new LogError("ABORTED", "the caller has left", { outcome: "unknown" });

function stopping(outcome: Outcome): LogError {
  const hint = "send the request to another node, or again after the restart";
  return new LogError("UNAVAILABLE", "this node is stopping", { outcome, hint });
}

/** Advises the caller of an append that has failed halfway. */
function nextStep({ isSplit }: Upload, outcome: Outcome): string {
  if (isSplit) return "they need not be the first ones: read the partitions to see what is missing";
  return outcome === "unknown" ? "the next may be: read the log first" : "send the rest";
}

/**
 * Returns a function that gives a signal which is aborted when the response ends. The signal is
 * made on first use, because the leader's own appends need none.
 */
function signalOf(response: ServerResponse): () => AbortSignal {
  let ended: AbortController | undefined;
  return () => {
    if (ended === undefined) response.once("close", () => ended?.abort(CALLER_LEFT));
    ended ??= new AbortController();
    if (response.destroyed) ended.abort(CALLER_LEFT);
    return ended.signal;
  };
}

/** Serves `/records` and `/logs/NAME/records`: appends with POST, reads and tails with GET. */
export class HttpRecords {
  readonly #options: RecordsOptions;
  /** The requests that are being served. */
  readonly #open = new Map<Exchange, HttpCall>();
  #state: "serving" | "stopping" | "stopped" = "serving";

  constructor(options: RecordsOptions) {
    this.#options = options;
  }

  /**
   * Answers the open appends, and meanwhile serves one last request on each connection. If a kept
   * connection ended without an answer, curl would repeat the append, and it would be stored twice.
   */
  async close(): Promise<void> {
    this.#state = "stopping";
    for (const { response } of this.#openAppends()) if (!response.headersSent) closeAfter(response);
    await this.#untilAppendsEnd(STOP_GRACE_MS);

    this.#state = "stopped";
    for (const exchange of this.#openAppends()) {
      if (exchange.response.headersSent) continue;
      this.#refuse(exchange, stopping(exchange.upload === undefined ? "failed" : "unknown"));
    }
    await this.#untilAppendsEnd(LAST_ANSWERS_MS);
  }

  #openAppends(): Exchange[] {
    return [...this.#open.keys()].filter(({ request }) => request.method === "POST");
  }

  async #untilAppendsEnd(limitMs: number): Promise<void> {
    using scope = new Scope().limit(this.#options.scheduler, limitMs);
    while (!scope.signal.aborted) {
      const ends = this.#openAppends().map(({ response }) => once(response, "close"));
      if (ends.length === 0) return;
      await within(scope.signal, Promise.allSettled(ends)).catch(() => undefined);
    }
  }

  /** Ends the requests whose callers have lost their right. */
  endRefused(): void {
    for (const [{ response }, call] of this.#open) {
      if (this.#options.access?.refusal(call, call.log) !== undefined) response.destroy();
    }
  }

  /** Serves one request. It never rejects. */
  async serve(
    request: IncomingMessage,
    response: ServerResponse,
    persistent: PersistentConnection,
    log: string,
  ): Promise<void> {
    const { method } = request;
    const exchange: Exchange = { request, response, log };
    try {
      checkMethod(request);
      if (method === "OPTIONS") {
        return void response.writeHead(204, { ...SAFE_HEADERS, ...ALLOW }).end();
      }

      const { call, place } = this.#admit(exchange, persistent);
      if (persistent.isNew) await this.#options.takeTurn();
      const context = await this.#contextOf(exchange, call);
      const topic = new HttpTopic(context, this.#options.logs, meansTopic(request.url));
      exchange.topic = topic;
      // This node's list of logs is now as fresh as the request demands.
      if (topic.isWhole) await topic.lookUp("local");

      if (method === "POST") await this.#append(exchange, topic, call, place);
      else await this.#read(exchange, topic);
    } catch (thrown) {
      // `close` has answered already.
      if (this.#state === "stopped" && response.headersSent) return;
      (exchange.topic ?? this.#options).context.log.unexpected(LogError.from(thrown));
      this.#refuse(exchange, visibleError(thrown));
    }
  }

  /**
   * Finds the log of a request. The name is resolved again for each request, with the consistency
   * that the request asks for.
   */
  async #contextOf(
    { log, request, response }: Exchange,
    call: GuardedCall,
  ): Promise<ServiceContext> {
    const { access, context, logs } = this.#options;
    const query = request.method === "POST" ? undefined : queryOf(request);
    const cluster = request.headers[CLUSTER_ID_KEY]?.toString();
    const mismatch = cluster && clusterMismatch(context.log.status().clusterId, cluster);
    if (mismatch) throw mismatch;

    const rights = access?.rightsOf(call);
    const consistency = query?.consistency ?? "linearizable";
    const expected = [query?.logId, request.headers[LOG_ID_KEY]];
    let id = await idOfLog(context.node, log, consistency, { rights });
    const isOther = () => expected.some((given) => given !== undefined && given !== idIfNamed(id));
    // A node that is behind may still have an earlier log of this name.
    if (isOther() && consistency === "local") {
      id = await idOfLog(context.node, log, "linearizable", { rights });
    }

    if (isOther() && id === DEFAULT_LOG.id) {
      throw new LogError("LOG_NOT_FOUND", "the request has the id of a named log", {
        hint: "/records is the default log; a named one is at /logs/NAME/records",
      });
    }
    if (isOther()) {
      const { hint, message } = deletedLog(log);
      throw new LogError("LOG_NOT_FOUND", `${message}, or the id is another log's`, { hint });
    }

    if (id !== DEFAULT_LOG.id) response.setHeader(LOG_ID_KEY, id);
    return logs.contextOf(id);
  }

  /** @throws LogError if the request may not be served */
  #admit(exchange: Exchange, persistent: PersistentConnection): { call: HttpCall; place: Place } {
    if (this.#state !== "serving") closeAfter(exchange.response);
    if (this.#state === "stopped") throw stopping("failed");

    const { log, request, response } = exchange;
    const { connection } = persistent;
    const { headers, method } = request;
    const { access, capacity, scheme } = this.#options;
    const foreign = crossSiteRefusal(headers, scheme, (name) => this.#isOwnName(name));
    if (foreign !== undefined) {
      throw new LogError("PERMISSION_DENIED", foreign.message, {
        hint: "records are not for pages of other sites; ask the node by its address",
      });
    }

    const { Append, Tail } = logService();
    const call = {
      path: (method === "POST" ? Append : Tail).path,
      headers,
      connection,
      log: checkLogName(log),
    };
    const refusal = access?.refusal(call, log);
    if (refusal !== undefined) {
      const challenge = challengeOf(access, call);
      throw challenge === undefined ? refusal : new HttpError(401, refusal, challenge);
    }

    const place = capacity.take(kindOf(request));
    this.#open.set(exchange, call);
    response.once("close", () => {
      this.#open.delete(exchange);
      place.release();
    });

    // TCP keepalive detects clients that have disappeared.
    connection.socket.setKeepAlive(true, HEARTBEAT_MS);
    persistent.keep();
    return { call, place };
  }

  /**
   * Returns whether a host name means this node. With TLS, the caller has already verified the
   * name. An IP address is accepted because it cannot be the name of another site.
   */
  #isOwnName(name: string): boolean {
    const { context, scheme } = this.#options;
    if (scheme === "https" || name === "localhost" || isIP(name) > 0) return true;
    // Nobody can register a name below `internal`.
    if (isTestNetworkAlias(name)) return true;
    const { clientAddresses, peerAddresses } = context.log.status();
    return [clientAddresses, peerAddresses]
      .map((addresses) => addresses.get(context.log.nodeId))
      .some((own) => own !== undefined && hostOf(own).toLowerCase() === name);
  }

  async #read(exchange: Exchange, topic: HttpTopic): Promise<void> {
    const { request, response } = exchange;
    refuseRange(request.headers);
    if (hasBody(request.headers)) await this.#refuseBody(exchange);

    const read = () => serveRead(topic, this.#options.scheduler, request, response);
    try {
      await read();
    } catch (thrown) {
      // The leader has changed or was slow to answer. This node knows a leader, so it asks again.
      if (response.headersSent || LogError.from(thrown).code !== "NOT_LEADER") throw thrown;
      topic.failed = undefined;
      await read();
    }
  }

  async #append(exchange: Exchange, topic: HttpTopic, call: HttpCall, place: Place): Promise<void> {
    const { request, response } = exchange;
    const { access, pending } = this.#options;
    const rights = access?.rightsOf(call);
    const credentials = (leader: string) => access?.credentialsOf(call, leader) ?? {};
    using turns = new BodyTurns(pending);
    const signal = signalOf(response);
    const relayTo = (context: ServiceContext) =>
      new Relay({ context, pending: turns, rights, credentials, signal });
    const router = new UploadRouter(topic, relayTo);
    const upload = new Upload(topic, router, request.headers, appendQueryOf(request));
    exchange.upload = upload;

    const decode = bodyDecoder(request.headers["content-encoding"]);
    // For an append, this throws if the conditions are not met.
    meetsConditions(request);
    const announcedBytes = Number(request.headers["content-length"] ?? 0);
    const nextTurn = () => this.#nextTurn(exchange);
    const mustWait = announcesDigest(request) || upload.hasRequestKey;
    const whole = mustWait ? new WholeBody(place, announcedBytes, nextTurn) : undefined;
    place.grow(announcedBytes, true);
    await upload.open();
    if (awaitsContinue(request)) response.writeContinue();

    // A refusal after the first batch would leave the request half written. So a request with a
    // full batch reserves all that it may need later.
    const grow = (bytes: number) => place.grow(bytes, upload.isUnwritten);
    const sent = () => whole?.chunks() ?? withoutDigest(request, this.#chunksOf(exchange));
    const decoded = () => decode(sent(), turns.pace(grow));
    if (whole !== undefined) {
      await whole.receive(this.#chunksOf(exchange));
      await checkDigests(request, sent, decoded);
      await upload.openRequestKey(access?.identityOf(call) ?? "", decoded());
    }

    await upload.append(decoded(), () => grow(Infinity));
    this.#answer(request, response, 200, upload.written);
  }

  /**
   * Refuses a read with a body, as `curl -X GET -d from=3` sends. Some proxies announce chunks and
   * then send none.
   * @throws LogError INVALID_ARGUMENT
   */
  async #refuseBody(exchange: Exchange): Promise<void> {
    if (awaitsContinue(exchange.request)) exchange.response.writeContinue();
    for await (const _ of this.#chunksOf(exchange)) {
      throw invalid("a read has no body", "give its parameters in the URL: ?from=3");
    }
  }

  /** Yields the body as it arrives. If the client stops sending, it answers with a timeout. */
  async *#chunksOf(exchange: Exchange): AsyncGenerator<Buffer> {
    const { request, response } = exchange;
    const { scheduler } = this.#options;
    // An error costs a tenth of a small append, so it is made only when it is needed.
    const end = () =>
      this.#refuse(exchange, new LogError("TIMEOUT", "the rest of the request did not come"));
    const watch = () => scheduler.after(MAX_SILENCE_MS, end);

    let cancel = watch();
    try {
      for await (const chunk of request.iterator({ destroyOnReturn: false })) {
        cancel();
        if (response.headersSent) break;
        yield chunk as Buffer;
        cancel = watch();
      }
    } catch (cause) {
      throw new LogError("ABORTED", "the request broke off", { outcome: "unknown", cause });
    } finally {
      cancel();
    }

    // After a stall of this node, the end of the connection may wait right behind the body.
    await this.#nextTurn(exchange);
  }

  /**
   * Lets other requests be served.
   * @throws LogError if nothing more may be appended, because the request is answered or has ended
   */
  async #nextTurn({ request, response }: Exchange): Promise<void> {
    await this.#options.takeTurn();
    if (request.socket.destroyed || response.headersSent) throw CALLER_LEFT;
  }

  /** Answers with an error. */
  #refuse(exchange: Exchange, error: LogError): void {
    const { log, request, response, topic, upload } = exchange;
    // The client receives the records before the corrupt one, and the cause on its next request.
    if (response.headersSent && error.code === "CORRUPT") return abortResponse(response);
    // If the response has begun, destroying it shows the client that it is incomplete.
    if (response.headersSent || response.destroyed) return void response.destroy();

    const partition = topic?.culprit;
    const name = partition?.name ?? log;
    const named = log !== DEFAULT_LOG_NAME && isLogName(log) ? name : undefined;
    const shown = errorAbout(named, error);
    const { code, outcome, retryable, hint = HINTS[code] } = shown;
    const message = withoutHint(shown);
    const written = upload?.written ?? (request.method === "POST" ? { records: 0 } : {});
    const facts = {
      outcome,
      partition: partition?.number,
      actualOffset: error.actualOffset,
      ...written,
    };
    const answer = { code, message, hint: hint && withLogFlag(hint, named), ...facts };

    if (upload !== undefined && !upload.mayRepeat(outcome)) {
      const done = `${upload.written.records} records are appended; ${nextStep(upload, outcome)}`;
      const isTemporary = retryable || TEMPORARY.has(STATUS_OF_CODE[code]);
      const status = upload.isOfShipper && isTemporary ? INTERRUPTED : CONFLICT;
      return this.#answer(request, response, status, { ...answer, hint: done });
    }

    const { status, headers } =
      error instanceof HttpError ? error : { status: STATUS_OF_CODE[code], headers: {} };
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
    if (retryable || TEMPORARY.has(status)) response.setHeader("retry-after", "1");
    if (kindOf(request) === "event streams" && TEMPORARY.has(status)) {
      return postponeEvents(response, answer);
    }
    this.#answer(request, response, status, answer);
  }

  #answer(request: IncomingMessage, response: ServerResponse, status: number, body: object): void {
    const text = `${jsonLine(body)}\n`;
    // The client may stop sending when it sees the answer, and then the body has no known end.
    const isSending = !request.complete && hasBody(request.headers);
    if (isSending) closeAfter(response);
    response.writeHead(status, {
      ...SAFE_HEADERS,
      "content-type": "application/json; charset=utf-8",
      "content-length": Buffer.byteLength(text),
    });
    if (!isSending) return void response.end(text);

    // The client is still sending. Closing the connection now could lose the response.
    response.write(text);
    request.once("end", () => response.end()).resume();
    const cancel = this.#options.scheduler.after(REFUSED_GRACE_MS, () => response.destroy());
    response.once("close", cancel);
  }
}
