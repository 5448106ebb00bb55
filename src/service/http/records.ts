import { once } from "node:events";
import type { Agent, IncomingMessage, ServerResponse } from "node:http";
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
import { exactName } from "../../common/partition-name.ts";
import { partitionsBeside } from "../partitions-beside.ts";
import {
  checkLogName,
  DEFAULT_LOG,
  DEFAULT_LOG_NAME,
  idIfNamed,
  isLogName,
} from "../../common/log-id.ts";
import type { Scheduler } from "../../common/ports.ts";
import { Scope, within } from "../../common/scope.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import { leaderIn } from "../../runtime/node-api.ts";
import { clusterMismatch, visibleError } from "../../wire/call-network.ts";
import { CLUSTER_ID_KEY } from "../../wire/grpc/grpc-channel.ts";
import type { GuardedCall } from "../../wire/grpc/grpc-port.ts";
import { LOG_ID_KEY } from "../../wire/log-routing.ts";
import { logService } from "../../wire/protos.ts";
import type { TlsCredentials } from "../../wire/tls/tls.ts";
import type { AccessControl } from "../access.ts";
import type { ServiceContext } from "../context.ts";
import { bodyDecoder } from "./body.ts";
import type { Capacity, Place } from "./capacity.ts";
import { challengeOf, IDENTITY_HINT } from "./challenge.ts";
import { leaderRoutes } from "./leader-routes.ts";
import {
  ALLOW,
  awaitsContinue,
  checkMethod,
  hasBody,
  HttpError,
  kindOf,
  meetsConditions,
} from "./headers.ts";
import { abortResponse, HEARTBEAT_MS, postponeEvents, SAFE_HEADERS } from "./output.ts";
import { closeAfter, type PersistentConnection } from "./persistence.ts";
import { appendQueryOf, queryOf } from "./query.ts";
import { serveRead } from "./read.ts";
import { Relay, relayAgent, RELAYED } from "./relay.ts";
import { type AppendHandlers, Upload } from "./upload.ts";
import { otherPartitions, refuseWholeTopic } from "./url.ts";
import { idOfLog } from "../logs.ts";
import type { ServedLogs } from "../served-logs.ts";

/** The handlers that the HTTP records endpoint shares with the gRPC service. */
export interface LogHandlers extends AppendHandlers {
  readonly logs: ServedLogs;
  readonly access: AccessControl | undefined;
}

interface RecordsOptions extends LogHandlers {
  readonly scheduler: Scheduler;
  readonly tls: TlsCredentials | undefined;
  /** `http` or `https`. Redirects to other nodes use the same scheme. */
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
  context?: ServiceContext;
  upload?: Upload | undefined;
  routes?: ReturnType<typeof leaderRoutes>;
  /** Whether a follower can pass the append on to the leader with the caller's rights. */
  isRelayable?: boolean;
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
  NOT_LEADER: "`balsa status` shows the leader: send it there",
  NO_QUORUM: "a majority of the nodes must be up: `balsa status`",
};

function stopping(outcome: Outcome): LogError {
  const hint = "send the request to another node, or again after the restart";
  return new LogError("UNAVAILABLE", "this node is stopping", { outcome, hint });
}

/** Serves `/records` and `/logs/NAME/records`: appends with POST, reads and tails with GET. */
export class HttpRecords {
  readonly #options: RecordsOptions;
  /** The requests that are being served. */
  readonly #open = new Map<Exchange, HttpCall>();
  readonly #agent: Agent;
  #state: "serving" | "stopping" | "stopped" = "serving";

  constructor(options: RecordsOptions) {
    this.#options = options;
    this.#agent = relayAgent(options.tls);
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
      void this.#refuse(exchange, stopping(exchange.upload === undefined ? "failed" : "unknown"));
    }
    await this.#untilAppendsEnd(LAST_ANSWERS_MS);
    this.#agent.destroy();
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
    const { method, headers } = request;
    const { pending } = this.#options;
    const exchange: Exchange = { request, response, log };
    try {
      checkMethod(request);
      if (method === "OPTIONS") {
        return void response.writeHead(204, { ...SAFE_HEADERS, ...ALLOW }).end();
      }

      const { call, place } = this.#admit(exchange, persistent);
      if (persistent.isNew) await this.#options.takeTurn();
      const context = await this.#contextOf(exchange, call);

      const query = method === "POST" ? appendQueryOf(request) : undefined;
      const rights = this.#options.access?.rightsOf(call);
      const upload = query && new Upload({ context, pending, rights }, headers, query);
      // A follower can pass a token on, but not a certificate.
      const isByCertificate = call.connection.caller?.name !== undefined && !headers.authorization;
      Object.assign(exchange, { context, upload, isRelayable: !isByCertificate });

      if (upload === undefined) {
        if (hasBody(headers)) await this.#refuseBody(exchange);
        await serveRead({ ...context, scheduler: this.#options.scheduler }, request, response);
      } else await this.#append(exchange, context, upload, place);
    } catch (thrown) {
      // `close` has answered already.
      if (this.#state === "stopped" && response.headersSent) return;
      (exchange.context ?? this.#options.context).log.unexpected(LogError.from(thrown));
      await this.#refuse(exchange, visibleError(thrown));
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

  async #append(
    exchange: Exchange,
    context: ServiceContext,
    upload: Upload,
    place: Place,
  ): Promise<void> {
    const { request, response } = exchange;
    if (upload.hasCondition) await refuseWholeTopic(context, request.url);
    const warning = await otherPartitions(context, request.url, "writes to");
    if (warning !== undefined) response.setHeader("balsa-warning", warning);

    const leaderId = leaderIn(context.log.status());
    if (leaderId !== undefined && leaderId !== context.log.nodeId) {
      using relay = await this.#connectToLeader(exchange, context, leaderId);
      if (relay !== undefined) return await this.#relay(exchange, relay);
      // A follower refuses early, before the client sends megabytes to the wrong node.
      throw new LogError("NOT_LEADER", `the leader is ${leaderId}`);
    }

    const decode = bodyDecoder(request.headers["content-encoding"]);
    // For an append, this throws if the conditions are not met.
    meetsConditions(request);
    place.grow(Number(request.headers["content-length"] ?? 0), true);
    await upload.open();

    if (awaitsContinue(request)) response.writeContinue();
    // A refusal after the first batch would leave the request half written. So a request with a
    // full batch reserves all that it may need later.
    const grow = (bytes: number) => place.grow(bytes, upload.isUnwritten);
    await upload.append(decode(this.#chunksOf(exchange), grow), () => grow(Infinity));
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

  /** Returns undefined if the append is not to be passed on. */
  async #connectToLeader(
    exchange: Exchange,
    context: ServiceContext,
    leaderId: string,
  ): Promise<Relay | undefined> {
    const { isRelayable, request, upload } = exchange;
    if (isRelayable !== true || RELAYED in request.headers) return undefined;

    const { log } = context;
    const headers = { ...request.headers, [CLUSTER_ID_KEY]: log.status().clusterId ?? "" };
    if (log.id !== DEFAULT_LOG.id) Object.assign(headers, { [LOG_ID_KEY]: log.id });

    const routes = await (exchange.routes ??= leaderRoutes(context, request));
    let failure: LogError | undefined;
    for (const address of routes?.[upload?.isOfShipper ? "forShippers" : "forOthers"] ?? []) {
      let relay: Relay | undefined;
      try {
        const url = this.#urlAt(address, request);
        const options = { ...this.#options, agent: this.#agent };
        relay = new Relay(url, leaderId, headers, options);
        await relay.connect();
        return relay;
      } catch (thrown) {
        relay?.[Symbol.dispose]();
        failure ??= LogError.from(thrown);
      }
    }

    // Any other caller can still try a redirect.
    if (failure !== undefined && upload?.isOfShipper) throw failure;
    return undefined;
  }

  /** Passes the request on to the leader, and the leader's answer back. */
  async #relay(exchange: Exchange, relay: Relay): Promise<void> {
    const { request, response } = exchange;
    // The leader must learn that the caller has left, or it could write the records much later.
    response.once("close", () => relay[Symbol.dispose]());
    if (awaitsContinue(request)) response.writeContinue();
    const { status, retryAfter, body } = await relay.send(this.#chunksOf(exchange, "unknown"));
    if (retryAfter !== undefined) response.setHeader("retry-after", retryAfter);
    this.#answer(request, response, status, body);
  }

  /**
   * Yields the body as it arrives. If the client stops sending, it answers with a timeout.
   * @param outcome the outcome of that timeout for the records that are not counted as written
   */
  async *#chunksOf(exchange: Exchange, outcome: Outcome = "failed"): AsyncGenerator<Buffer> {
    const { request, response } = exchange;
    const { scheduler } = this.#options;
    // An error costs a tenth of a small append, so it is made only when it is needed.
    const silent = () =>
      new LogError("TIMEOUT", "the rest of the request did not come", { outcome });
    const end = () => void this.#refuse(exchange, silent());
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
    await this.#options.takeTurn();
    if (request.socket.destroyed) throw new LogError("ABORTED", "the caller has left", { outcome });

    // Data that arrives after the response was sent must not be appended.
    if (response.headersSent) throw silent();
  }

  /**
   * Answers with an error. An append that only the leader can serve is redirected to the leader,
   * and so is a read of a log that this node has closed.
   */
  async #refuse(exchange: Exchange, error: LogError): Promise<void> {
    const { log, request, response, upload } = exchange;
    // The client receives the records before the corrupt one, and the cause on its next request.
    if (response.headersSent && error.code === "CORRUPT") return abortResponse(response);
    // If the response has begun, destroying it shows the client that it is incomplete.
    if (response.headersSent || response.destroyed) return void response.destroy();

    const isFirstOfSeveral = exchange.context && partitionsBeside(exchange.context);
    const name = isFirstOfSeveral ? exactName(log) : log;
    const named = log !== DEFAULT_LOG_NAME && isLogName(log) ? name : undefined;
    const shown = errorAbout(named, error);
    const { code, outcome, retryable, hint = HINTS[code] } = shown;
    const message = withoutHint(shown);
    const written = upload?.written ?? (request.method === "POST" ? { records: 0 } : {});
    const facts = { outcome, actualOffset: error.actualOffset, ...written };
    const answer = { code, message, hint: hint && withLogFlag(hint, named), ...facts };

    if (upload !== undefined && !upload.mayRepeat(outcome)) {
      const next = outcome === "unknown" ? "the next may be: read the log first" : "send the rest";
      const done = `${upload.written.records} records are appended; ${next}`;
      const isTemporary = retryable || TEMPORARY.has(STATUS_OF_CODE[code]);
      const status = upload.isOfShipper && isTemporary ? INTERRUPTED : CONFLICT;
      return this.#answer(request, response, status, { ...answer, hint: done });
    }

    const isClosed =
      code === "UNAVAILABLE" &&
      exchange.request.method !== "POST" &&
      exchange.context?.log.status().closed !== undefined;
    const { context, isRelayable } = exchange;
    const redirects = (code === "NOT_LEADER" || isClosed) && !(isRelayable && upload?.isOfShipper);
    const routes =
      redirects && context && (await (exchange.routes ?? leaderRoutes(context, request)));
    if (routes && !(RELAYED in request.headers)) {
      const location = this.#urlAt(routes.redirect, request);
      response.setHeader("location", location);
      const follow = `send it to ${location}; curl -L does so`;
      return this.#answer(request, response, 307, { ...answer, hint: follow });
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

  /** Returns the URL of the same request at another node. */
  #urlAt(address: string, { url }: IncomingMessage): string {
    return `${this.#options.scheme}://${address}${url}`;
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
