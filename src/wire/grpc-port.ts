import {
  constants,
  type Http2Server,
  type Http2Session,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import { logVerbosity, type Server, ServerCredentials, setLogVerbosity } from "@grpc/grpc-js";
import { assert } from "../common/assert.ts";
import { FatalError, type LogError } from "../common/errors.ts";
import {
  FIRST_CALL_TIMEOUT_MS,
  MAX_CLIENT_CONNECTIONS,
  MAX_HEADER_BYTES,
  MAX_HTTP_CONNECTIONS,
  MAX_PEER_CONNECTIONS,
  MAX_PORT_CALLS,
  MAX_PORT_REQUEST_BYTES,
  MIN_OPEN_FILES,
  RESERVED_FILES,
} from "../common/limits.ts";
import type { Scheduler } from "../common/ports.ts";
import { keepAlive, type KeepaliveTimes } from "./keepalive.ts";
import {
  type Connection,
  type ConnectionLimits,
  Connections,
  Port,
  type PortAddress,
} from "./port.ts";
import { toStatus } from "./status.ts";
import { type Caller, type TlsCredentials, TlsServer } from "./tls.ts";

export interface GrpcPortLimits extends ConnectionLimits, CallLimits {}

/** A call as it begins: no message of it was read. */
export interface GuardedCall {
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly connection: Connection;
}

/** Decides who may use a port. */
export interface PortGuard {
  /** Whether a connection may stay after its TLS handshake; absent: all may. */
  admits?(caller: Caller, address: string): boolean;
  /** Why a call may not begin, or not go on; undefined: it may. */
  refusal(call: GuardedCall): LogError | undefined;
  /** `code`: `OK`, or the code of the error with which the call ended. */
  ended?(call: GuardedCall, code: string): void;
}

interface GrpcPortOptions extends PortAddress {
  readonly limits: GrpcPortLimits;
  readonly scheduler: Scheduler;
  /** Paths of the methods to which a client sends many messages. */
  readonly streaming: readonly string[];
  /** Bytes that a client may send ahead, on each connection and on each of its streams. */
  readonly windowBytes: number;
  /** Whether a connection with an open call is kept when the port is full. */
  readonly callsKeep: boolean;
  /** How connections of clients that vanished are found; absent: they are not. */
  readonly keepalive?: KeepaliveTimes;
  /** With TLS, which every connection then must use. */
  readonly tls?: TlsCredentials | undefined;
  readonly guard?: PortGuard | undefined;
}

/** How long the library may take to tell clients that their connections close. */
const GOAWAY_MS = 100;

type StreamListener = (
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  flags: number,
  rawHeaders: readonly string[],
) => void;

/**
 * The port of a grpc-js server. It accepts the connections itself and hands them to the server,
 * because the library limits neither connections nor the memory that all calls take together.
 */
export class GrpcPort {
  readonly connections: Connections;
  readonly calls: PortCalls;
  readonly #options: GrpcPortOptions;
  readonly #connectionOf = new WeakMap<Http2Session, Connection>();
  readonly #guarded = new Map<ServerHttp2Stream, GuardedCall>();
  #injector: ReturnType<Server["createConnectionInjector"]> | undefined;
  #port: Port | undefined;

  constructor(options: GrpcPortOptions) {
    // grpc-js writes to stderr what its callers get as an error too.
    setLogVerbosity(logVerbosity.NONE);
    this.#options = options;
    const { limits, scheduler, tls } = options;
    this.connections = new Connections(limits, scheduler, tls !== undefined);
    this.calls = new PortCalls(limits);
  }

  /**
   * Listens for `server`.
   * @returns `host:port` that is listened on
   * @throws FatalError "io" when another program has the port, "config" when the address is no use
   */
  async open(server: Server): Promise<string> {
    const injector = (this.#injector = server.createConnectionInjector(
      ServerCredentials.createInsecure(),
    ));
    const http2Server = http2ServerOf(server);
    let accepted: Connection | undefined;
    http2Server.on("session", (session) => {
      if (accepted !== undefined) this.#connectionOf.set(session, accepted);
      this.#widenWindow(session);
      const { keepalive } = this.#options;
      if (accepted && keepalive) keepAlive(accepted.socket, () => session, keepalive);
    });
    this.#guardCalls(http2Server);
    const { listen, purpose } = this.#options;
    const { connections } = this;
    const serve = (connection: Connection, socket: Socket) => {
      accepted = connection;
      // The event "session" comes within this call.
      injector.injectConnection(socket);
      accepted = undefined;
    };
    const secure = this.#secured(serve);
    this.#port = await Port.open({ listen, purpose, connections, serve: secure });
    return this.#port.address;
  }

  /** Ends the calls that the guard would refuse now. */
  endRefused(): void {
    for (const [stream, call] of this.#guarded)
      if (this.#options.guard?.refusal(call) !== undefined)
        stream.close(constants.NGHTTP2_INADEQUATE_SECURITY);
  }

  /** Accepts no more connections and calls. All end within little more than `graceMs`. */
  async drain(graceMs: number): Promise<void> {
    const ended = this.#port?.stopListening();
    this.#injector?.drain(graceMs);
    // The library then waits for the client; one that is paused never answers.
    const closeAll = () => this.connections.closeAll();
    const cancel = this.#options.scheduler.after(graceMs + GOAWAY_MS, closeAll);
    await ended;
    cancel();
  }

  /** Ends every connection. */
  async close(): Promise<void> {
    await this.#port?.close();
  }

  /**
   * Servers of the library ignore its option "grpc-node.flow_control_window" and receive 64 KiB at
   * a time: a message of 1 MiB would wait sixteen times for both event loops.
   */
  #widenWindow(session: Http2Session): void {
    if (session.destroyed) return;
    const { windowBytes } = this.#options;
    session.settings({ initialWindowSize: windowBytes });
    session.setLocalWindowSize(windowBytes);
  }

  /** Puts the TLS handshake, if there is one, before `serve`. */
  #secured(serve: (connection: Connection, socket: Socket) => void) {
    const { tls: credentials, guard } = this.#options;
    if (credentials === undefined)
      return (connection: Connection) => serve(connection, connection.socket);
    const timeoutMs = FIRST_CALL_TIMEOUT_MS;
    const tls = new TlsServer({ credentials, protocol: "h2", timeoutMs });
    return (connection: Connection) =>
      tls.accept(connection.socket, (socket, caller) => {
        connection.caller = caller;
        if (guard?.admits?.(caller, connection.address) !== false) return serve(connection, socket);
        this.connections.closed.stranger++;
        socket.destroy();
      });
  }

  /** Adds the checks of `calls` before and after the library's own listener. */
  #guardCalls(http2Server: Http2Server): void {
    const [serve] = http2Server.listeners("stream") as StreamListener[];
    assert(serve !== undefined, "a grpc-js server listens to its streams");
    const streaming = new Set<unknown>(this.#options.streaming);
    const guarded: StreamListener = (stream, headers, flags, rawHeaders) => {
      if (!this.calls.admit(stream, rawHeaders)) return;
      const connection = stream.session && this.#connectionOf.get(stream.session);
      // Nobody gets past the guard, not even a connection that should not exist.
      if (connection === undefined) return stream.close(constants.NGHTTP2_REFUSED_STREAM);
      if (!this.#guard(stream, headers, connection)) return;
      this.#use(stream, connection);
      serve(stream, headers, flags, rawHeaders);
      this.calls.watch(stream, streaming.has(headers[":path"]));
    };
    http2Server.removeAllListeners("stream").on("stream", guarded);
  }

  /** Returns whether the guard lets the call begin; if not, it was answered. */
  #guard(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, connection: Connection): boolean {
    const { guard } = this.#options;
    if (guard === undefined) return true;
    const call = { path: headers[":path"] ?? "", headers, connection };
    const refusal = guard.refusal(call);
    if (refusal !== undefined) {
      this.calls.refused.rights++;
      refuse(stream, refusal);
      guard.ended?.(call, refusal.code);
      return false;
    }
    this.#guarded.set(stream, call);
    stream.once("close", () => {
      this.#guarded.delete(stream);
      guard.ended?.(call, codeOf(stream));
    });
    return true;
  }

  #use(stream: ServerHttp2Stream, connection: Connection): void {
    const { callsKeep } = this.#options;
    this.connections.use(connection, callsKeep);
    if (callsKeep) stream.once("close", () => this.connections.release(connection));
  }
}

/** Answers a call that no handler gets. What its client still sends is not read. */
function refuse(stream: ServerHttp2Stream, refusal: LogError): void {
  const { code, details, metadata } = toStatus(refusal);
  stream.respond(
    {
      ...metadata.toHttp2Headers(),
      ":status": 200,
      "content-type": "application/grpc+proto",
      "grpc-status": code,
      "grpc-message": encodeURI(details),
    },
    { endStream: true },
  );
  stream.close(constants.NGHTTP2_NO_ERROR);
}

/** With which code a call ended. */
function codeOf({ sentTrailers, sentHeaders }: ServerHttp2Stream): string {
  const end = { ...sentHeaders, ...sentTrailers };
  if (Number(end["grpc-status"]) === 0) return "OK";
  return String(end["balsa-code"] ?? "ABORTED");
}

/** The HTTP/2 server that the library made last. There is no public way to get it. */
function http2ServerOf(server: Server): Http2Server {
  const { http2Servers } = server as unknown as {
    http2Servers?: ReadonlyMap<Http2Server, unknown>;
  };
  const made = [...(http2Servers?.keys() ?? [])].at(-1);
  assert(made !== undefined, "grpc-js keeps its HTTP/2 servers in `http2Servers`");
  return made;
}

export interface CallLimits {
  /** Calls that are open at the same time. */
  readonly calls: number;
  /** Request bytes in memory that no handler has taken yet, of all calls together. */
  readonly requestBytes: number;
}

/** Calls that this node ended, by reason. */
export interface RefusedCalls {
  /** Too many were open. */
  calls: number;
  /** Its headers were too large. */
  headers: number;
  /** Its caller has no right to it. */
  rights: number;
  /** There were too many request bytes, and this call had received nothing for the longest time. */
  memory: number;
}

/** Memory of a piece of a message besides its bytes: a client may send it byte by byte. */
const PIECE_OVERHEAD_BYTES = 512;
/** A piece is a slice of a read of up to 64 KiB. A smaller one is copied, to free the rest. */
const MIN_SLICE_BYTES = 4096;

/**
 * Limits the calls of one port and the request bytes that they keep in memory. grpc-js keeps a
 * message until it is whole, and its flow control looks at each stream alone, so a few clients that
 * never finish could fill the memory. Here all calls share one limit. When it is passed, the calls
 * that have received nothing for the longest time end.
 */
export class PortCalls {
  readonly refused: RefusedCalls = { calls: 0, headers: 0, rights: 0, memory: 0 };
  readonly #limits: CallLimits;
  /** Calls that have received bytes, in the order of their last one. */
  readonly #calls = new Set<Call>();
  /** The last of them: most messages come on the same stream as the one before. */
  #latest: Call | undefined;
  #open = 0;
  #requestBytes = 0;

  constructor(limits: CallLimits) {
    this.#limits = limits;
  }

  get open(): number {
    return this.#open;
  }

  get requestBytes(): number {
    return this.#requestBytes;
  }

  /** Returns whether the call may be served; if not, it was ended. */
  admit(stream: ServerHttp2Stream, rawHeaders: readonly string[]): boolean {
    // An error is followed by `close`, which is what counts.
    stream.on("error", () => undefined);
    if (stream.destroyed || stream.closed) return false;
    const headerBytes = rawHeaders.reduce((sum, { length }) => sum + length, 0);
    const tooMany = this.#open >= this.#limits.calls;
    if (tooMany || headerBytes > MAX_HEADER_BYTES) {
      this.refused[tooMany ? "calls" : "headers"]++;
      stream.close(constants.NGHTTP2_REFUSED_STREAM);
      return false;
    }
    this.#open++;
    stream.once("close", () => this.#open--);
    return true;
  }

  /**
   * Counts the bytes that the call's handler has not taken. grpc-js has attached the handler
   * before. `streaming`: the client sends many messages, and each is taken when the stream is read
   * further. A single request is taken when the client has ended it.
   */
  watch(stream: ServerHttp2Stream, streaming: boolean): void {
    const [decode] = stream.listeners("data") as ((piece: Buffer) => void)[];
    if (decode === undefined) return;
    const call = new Call(stream);
    const push = stream.push.bind(stream);
    stream.push = (piece: Buffer | null, encoding) => {
      if (piece !== null) this.#hold(call, call.held + costOf(piece));
      return push(piece, encoding);
    };
    stream.off("data", decode).on("data", (piece: Buffer) => decode(call.take(piece)));
    if (streaming) stream.on("resume", () => this.#hold(call, Math.min(call.held, call.untaken)));
    stream.once("end", () => this.#hold(call, 0)).once("close", () => this.#forget(call));
    if (stream.readableLength > 0) this.#hold(call, stream.readableLength);
  }

  #hold(call: Call, bytes: number): void {
    this.#requestBytes += bytes - call.held;
    call.held = bytes;
    if (bytes === 0) return;
    if (this.#latest !== call) {
      this.#calls.delete(call);
      this.#calls.add(call);
      this.#latest = call;
    }
    for (const idlest of this.#calls) {
      if (this.#requestBytes <= this.#limits.requestBytes) return;
      if (idlest.held === 0) continue;
      this.refused.memory++;
      this.#hold(idlest, 0);
      idlest.stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    }
  }

  #forget(call: Call): void {
    this.#hold(call, 0);
    this.#calls.delete(call);
    if (this.#latest === call) this.#latest = undefined;
  }
}

/** A slice keeps the whole read in memory, which up to four large slices share. */
function costOf({ length, buffer }: Buffer): number {
  const shared = length < MIN_SLICE_BYTES ? 0 : buffer.byteLength / 4;
  return Math.max(length, shared) + PIECE_OVERHEAD_BYTES;
}

/**
 * Follows the messages of one call, each of which is a flag, four bytes of length, and the content.
 */
class Call {
  readonly stream: ServerHttp2Stream;
  held = 0;
  #headerBytes = 0;
  #length = 0;
  /** Bytes that the current message still lacks. */
  #missing = 0;
  #received = 0;

  constructor(stream: ServerHttp2Stream) {
    this.stream = stream;
  }

  /** Bytes of the unfinished message, and those that wait to be read. */
  get untaken(): number {
    return this.#received + this.stream.readableLength;
  }

  /** Follows the next piece; returns it, or a copy, for the decoder to keep. */
  take(piece: Buffer): Buffer {
    let at = 0;
    while (at < piece.length) {
      if (this.#missing > 0) {
        const bytes = Math.min(this.#missing, piece.length - at);
        at += bytes;
        this.#missing -= bytes;
        this.#received += bytes + PIECE_OVERHEAD_BYTES;
      } else {
        const byte = piece[at++] ?? 0;
        if (this.#headerBytes > 0) this.#length = this.#length * 256 + byte;
        this.#headerBytes++;
        this.#received = PIECE_OVERHEAD_BYTES;
        if (this.#headerBytes === 5) {
          this.#missing = this.#length;
          this.#headerBytes = 0;
          this.#length = 0;
        }
      }
      if (this.#missing === 0 && this.#headerBytes === 0) this.#received = 0;
    }
    const whole = this.#received === 0;
    if (whole || piece.length >= MIN_SLICE_BYTES) return piece;
    const copy = Buffer.allocUnsafeSlow(piece.length);
    piece.copy(copy);
    return copy;
  }
}

export interface PortLimits {
  readonly client: GrpcPortLimits;
  readonly peer: GrpcPortLimits;
  readonly http: ConnectionLimits;
}

/**
 * Divides the files that the process may open (default: any number) among its ports. The log's own
 * files are set aside first.
 * @throws FatalError "config" when they are too few for a node
 */
export function portLimits(openFiles = Number.POSITIVE_INFINITY): PortLimits {
  if (openFiles < MIN_OPEN_FILES) {
    const few = `this process may open ${openFiles} files, and a node needs ${MIN_OPEN_FILES}`;
    throw new FatalError("config", `${few}: raise the limit (ulimit -n)`);
  }
  const connections = openFiles - RESERVED_FILES;
  const http = Math.min(MAX_HTTP_CONNECTIONS, Math.floor(connections / 8));
  const peer = Math.min(MAX_PEER_CONNECTIONS, Math.floor(connections / 4));
  const client = Math.min(MAX_CLIENT_CONNECTIONS, connections - http - peer);
  const calls = { calls: MAX_PORT_CALLS, requestBytes: MAX_PORT_REQUEST_BYTES };
  return {
    client: { ...shared(client), ...calls },
    peer: { ...shared(peer), ...calls },
    http: shared(http),
  };
}

/** One address gets three quarters: it may be a proxy, or have all clients of a small cluster. */
function shared(connections: number): ConnectionLimits {
  return { connections, perAddress: Math.ceil((connections * 3) / 4) };
}
