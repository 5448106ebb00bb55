import type { Socket } from "node:net";
import {
  type ChannelCredentials,
  Client,
  type ClientOptions,
  type ClientReadableStream,
  credentials,
  InterceptingCall,
  type Interceptor,
  Metadata,
} from "@grpc/grpc-js";
import { isLoopback } from "../common/address.ts";
import { LogError } from "../common/errors.ts";
import { MAX_MESSAGE_BYTES } from "../common/limits.ts";
import { afterCongestion } from "../common/ports.ts";
import { backgroundScheduler } from "../common/system-ports.ts";
import type { CallName, CallNetwork, Channel, MethodOf } from "./call-port.ts";
import { Congestion, keepAlive, type KeepaliveTimes, sessionOf } from "./keepalive.ts";
import { adminService, logService } from "./protos.ts";
import type { Method } from "./method.ts";
import { errorInTrailers, type FailedCall, fromStatus, requestErrorInTrailers } from "./status.ts";
import { secure, TlsCredentials, type TlsFiles } from "./tls.ts";

/** Metadata of a call that only nodes of this cluster may serve. */
export const CLUSTER_ID_KEY = "balsa-cluster-id";

function boundTo(clusterId: string | undefined): Metadata {
  const metadata = new Metadata();
  if (clusterId !== undefined) metadata.set(CLUSTER_ID_KEY, clusterId);
  return metadata;
}

/**
 * Makes a call with one answer. Rejects with LogError only. `mayHaveEffect`: when no answer came,
 * the outcome is unknown.
 */
export function callUnary<Request, Response>(
  client: Client,
  method: Method<Request, Response>,
  request: Request,
  signal: AbortSignal,
  mayHaveEffect = false,
  clusterId?: string,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) return reject(LogError.from(signal.reason));
    const { path, requestSerialize, responseDeserialize } = method;
    const call = client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      boundTo(clusterId),
      (failed, response) => {
        signal.removeEventListener("abort", stop);
        if (signal.aborted) reject(LogError.from(signal.reason));
        else if (failed !== null) reject(fromStatus(failed, mayHaveEffect));
        else if (response === undefined)
          reject(new LogError("UNAVAILABLE", "the node answered without a message"));
        else resolve(response);
      },
    );
    const stop = () => call.cancel();
    signal.addEventListener("abort", stop, { once: true });
  });
}

/**
 * The messages of one server stream. Leaving the loop cancels the call. An error with which the
 * node ends the stream is thrown after all its messages. Throws LogError only.
 */
export async function* callStream<Request, Response>(
  client: Client,
  method: Method<Request, Response>,
  request: Request,
  signal: AbortSignal,
  clusterId?: string,
): AsyncGenerator<Response, void, void> {
  if (signal.aborted) throw LogError.from(signal.reason);
  const { path, requestSerialize, responseDeserialize } = method;
  const call: ClientReadableStream<Response> = client.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    request,
    requestErrorInTrailers(boundTo(clusterId)),
  );
  const stop = () => call.cancel();
  signal.addEventListener("abort", stop, { once: true });
  let error: LogError | undefined;
  call.on("status", (status: FailedCall) => {
    error = errorInTrailers(status);
  });
  // The loop below may not be reading when the call fails or is cancelled.
  call.on("error", () => undefined);
  try {
    for await (const message of call) yield message as Response;
    if (error !== undefined) throw error;
  } catch (failed) {
    if (signal.aborted) throw LogError.from(signal.reason);
    throw failed instanceof LogError ? failed : fromStatus(failed as FailedCall, false);
  } finally {
    signal.removeEventListener("abort", stop);
    call.cancel();
  }
}

/** The operators' schema is parsed only when one of its calls is made. */
function methodOf<Name extends CallName>(name: Name): MethodOf<Name> {
  const service = name in logService() ? logService() : adminService();
  return (service as unknown as Record<Name, MethodOf<Name>>)[name];
}

/** @param forGroups the connection that carries the heartbeats of group members */
function grpcChannel(
  client: Client,
  forGroups: () => Client,
  clusterId: string | undefined,
): Channel {
  return {
    unary: (name, request, signal, mayHaveEffect) =>
      callUnary(client, methodOf(name), request, signal, mayHaveEffect, clusterId),
    serverStream: (name, request, signal) =>
      callStream(client, methodOf(name), request, signal, clusterId),
    duplex(name, listener, mayHaveEffect) {
      const { path, requestSerialize, responseDeserialize } = methodOf(name);
      const metadata = boundTo(clusterId);
      return (name === "JoinGroup" ? forGroups() : client)
        .makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata)
        .on("data", (message) => listener.message(message))
        .on("drain", () => listener.drain?.())
        .on("error", (failed) => listener.end(fromStatus(failed as FailedCall, mayHaveEffect)))
        .on("end", () => listener.end(undefined));
    },
  };
}

const OPTIONS: ClientOptions = {
  "grpc.enable_channelz": 0,
  "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
  "grpc.max_send_message_length": MAX_MESSAGE_BYTES,
  // The library's own retries would send an append again without asking whether it was written.
  "grpc.enable_retries": 0,
  "grpc.service_config_disable_resolution": 1,
  "grpc.initial_reconnect_backoff_ms": 20,
  "grpc.max_reconnect_backoff_ms": 500,
  "grpc.use_local_subchannel_pool": 1,
  "grpc-node.flow_control_window": 4 << 20,
};

/** A paused or vanished node closes no connection; a ping without an answer ends it. */
const KEEPALIVE: KeepaliveTimes = { everyMs: 1000, timeoutMs: 3000, withoutCalls: false };

/** How a caller identifies itself, and what it expects of the nodes. */
export interface Access {
  readonly tls?: TlsCredentials | undefined;
  /** Returns the newest token. It is sent over TLS, and to this machine. */
  readonly token?: (() => string) | undefined;
  /** Accept every certificate of a node, whatever its addresses are. */
  readonly toNodes?: boolean;
  /** The cluster that the nodes must belong to; absent: any. */
  readonly clusterId?: string | undefined;
  /** Gives a failed call to one node a better reason, if it knows one. */
  readonly explain?: (address: string, error: LogError) => LogError;
}

/** What a program gives to identify itself. */
export interface Identity {
  /** Connect with TLS. */
  readonly tls?: TlsFiles | undefined;
  /** A token, or a function that returns the newest one. */
  readonly token?: string | (() => string) | undefined;
}

/** @throws LogError INVALID_ARGUMENT for a file that is no use */
export async function accessOf({ tls, token }: Identity): Promise<Access> {
  if (typeof token === "string") sendable(token);
  const newest = typeof token === "string" ? () => token : token;
  return {
    tls: tls && (await TlsCredentials.load(tls)),
    token: newest && (() => sendable(newest())),
  };
}

/** gRPC would refuse such a token too, but with the token in its message. @throws LogError */
function sendable(token: string): string {
  const trimmed = String(token).trim();
  if (!/[^ -~]/.test(trimmed)) return trimmed;
  throw new LogError("INVALID_ARGUMENT", "a token is one line of printable ASCII characters");
}

/** Connections to nodes, each made when it is first used. */
export class NodeConnections implements CallNetwork {
  readonly #clients = new Map<string, Client>();
  /** Apart from the others: behind records on a slow link, a member would lose its lease. */
  readonly #groupClients = new Map<string, Client>();
  readonly #congestion = new Map<string, Congestion>();
  readonly #access: Access;

  constructor(access: Access = {}) {
    this.#access = access;
  }

  channel(address: string, clusterId = this.#access.clusterId): Channel {
    const forGroups = () => this.#clientIn(this.#groupClients, address);
    return grpcChannel(this.get(address), forGroups, clusterId);
  }

  sinceCongested(address?: string): number {
    const links = [...this.#congestion].filter(([to]) => to === (address ?? to));
    return Math.min(...links.map(([, congestion]) => congestion.sinceMs()));
  }

  /** @throws LogError INVALID_ARGUMENT when a token would be sent in plain text */
  get(address: string): Client {
    return this.#clientIn(this.#clients, address);
  }

  close(): void {
    for (const clients of [this.#clients, this.#groupClients]) {
      for (const client of clients.values()) client.close();
      clients.clear();
    }
  }

  #clientIn(clients: Map<string, Client>, address: string): Client {
    const known = clients.get(address);
    if (known !== undefined) return known;
    const { tls, token, toNodes } = this.#access;
    if (token !== undefined && tls === undefined && !isLoopback(address))
      throw new LogError("INVALID_ARGUMENT", `${address}: a token is sent only over TLS`, {
        hint: "name the authority of the cluster: --tls-ca, or tls.ca in a program",
      });
    const expected = toNodes ? { address, node: undefined } : { address };
    const congestion = this.#congestion.get(address) ?? new Congestion();
    this.#congestion.set(address, congestion);
    const channel = credentialsOf(async (socket) => {
      // While files are being replaced, the earlier ones are used.
      await tls?.refresh().catch(() => undefined);
      keepAlive(socket, () => sessionOf(client, socket), KEEPALIVE, congestion);
      return tls === undefined ? socket : secure(socket, tls, expected);
    });
    const interceptors = token === undefined ? [] : [sendingToken(token)];
    const client = new Client(`dns:${address}`, channel, {
      ...OPTIONS,
      interceptors,
      // A proxy's loopback is another machine, and a token would travel there in plain text.
      "grpc.enable_http_proxy": isLoopback(address) ? 0 : 1,
    });
    clients.set(address, client);
    return client;
  }
}

/**
 * Credentials whose connections go through `open`, which gets each new TCP connection. So each can
 * use the newest certificate files, which the library's own credentials read once.
 */
export function credentialsOf(open: (socket: Socket) => Promise<Socket>): ChannelCredentials {
  const made = credentials.createInsecure();
  const create = made._createSecureConnector.bind(made);
  made._createSecureConnector = (...args) => ({
    ...create(...args),
    connect: async (tcp) => {
      const socket = await open(tcp);
      return { socket, secure: socket !== tcp };
    },
  });
  return made;
}

function sendingToken(token: () => string): Interceptor {
  return (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start(metadata, listener, next) {
        metadata.set("authorization", `Bearer ${token()}`);
        next(metadata, listener);
      },
    });
}

/**
 * Makes one call to the node at `address`, over a connection of its own. Its time does not run out
 * while a slow link moves data.
 * @throws LogError
 */
export async function callNode<Request, Response>(
  address: string,
  method: Method<Request, Response>,
  request: Request,
  timeoutMs: number,
  access?: Access,
): Promise<Response> {
  const connections = new NodeConnections(access);
  const limit = new AbortController();
  const sinceCongested = () => connections.sinceCongested();
  const cancel = afterCongestion(backgroundScheduler, timeoutMs, sinceCongested, () =>
    limit.abort(new LogError("TIMEOUT", `${address}: no answer within ${timeoutMs} ms`)),
  );
  try {
    const client = connections.get(address);
    return await callUnary(client, method, request, limit.signal, false, access?.clusterId);
  } catch (thrown) {
    throw access?.explain?.(address, LogError.from(thrown)) ?? thrown;
  } finally {
    cancel();
    connections.close();
  }
}
