// This file defines the interfaces through which clients call nodes. In production gRPC implements
// them (`grpc/calls.ts`, `service/grpc-calls.ts`), and in a simulation the simulated network does.
import { reasonOf } from "../common/error-reasons.ts";
import { isErrorCode, LogError } from "../common/errors.ts";
import type { LogId } from "../common/log-id.ts";
import type { AppendFailure } from "./messages/log-messages.ts";
import type { AdminService } from "./messages/admin-messages.ts";
import type { LogService } from "./messages/log-messages.ts";
import type { Method, Received } from "./method.ts";

type Calls = LogService & AdminService;

export type CallName = keyof Calls;
/** Calls with one request and many responses. */
export type ServerStreamName = "Tail" | "Watch";
/** Calls with many requests and many responses. */
export type DuplexName =
  "AppendStream" | "GetStream" | "JoinGroup" | "ReadStream" | "RelayKafka" | "Work";
export type UnaryName = Exclude<CallName, ServerStreamName | DuplexName>;

export type RequestOf<Name extends CallName> = Parameters<Calls[Name]["requestSerialize"]>[0];
export type ResponseOf<Name extends CallName> = ReturnType<Calls[Name]["responseDeserialize"]>;
export type MethodOf<Name extends CallName> = Method<RequestOf<Name>, ResponseOf<Name>>;

/** The caller's connections to nodes. Each connection is made when it is first used. */
export interface CallNetwork {
  /**
   * @param clusterId a node of another cluster refuses the calls with `CLUSTER_MISMATCH`
   * @param logId the log that the calls concern. If omitted, they concern the default log.
   * @param metadata what each call carries besides, if the network has metadata
   */
  channel(
    address: string,
    clusterId: string | undefined,
    logId?: LogId,
    metadata?: Readonly<Record<string, string>>,
  ): Channel;
  /**
   * Returns the milliseconds since calls to `address` (if omitted, to any node) last waited behind
   * data on a slow link. Time limits restart at that moment. A network without this method has no
   * slow links.
   */
  sinceCongested?(address?: string): number;
  /** Returns the address of the proxy through which calls to `address` go, if there is one. */
  proxyTo?(address: string): string | undefined;
  /**
   * Calls `listener` when a connected node says that the members have changed. A proxy may not
   * pass that on.
   */
  onMembersChanged?(listener: (address: string) => void): void;
  /** Calls `listener` when no node can ever answer again, so that retries would be in vain. */
  onLost?(listener: (error: LogError) => void): void;
  close(): void;
}

/**
 * Makes calls to one node. The calls fail only with a LogError. If `mayHaveEffect` is true and no
 * answer comes, the outcome of the error is unknown.
 */
export interface Channel {
  unary<Name extends UnaryName>(
    name: Name,
    request: RequestOf<Name>,
    signal: AbortSignal,
    mayHaveEffect?: boolean,
  ): Promise<ResponseOf<Name>>;
  /** Leaving the loop cancels the call. The node's error is thrown after all its messages. */
  serverStream<Name extends ServerStreamName>(
    name: Name,
    request: RequestOf<Name>,
    signal: AbortSignal,
  ): AsyncGenerator<ResponseOf<Name>, void, void>;
  duplex<Name extends DuplexName>(
    name: Name,
    listener: ClientListener<ResponseOf<Name>>,
    mayHaveEffect: boolean,
  ): ClientStream<RequestOf<Name>>;
}

export interface ClientListener<Response> {
  message(response: Response): void;
  /** Called when the connection can take more data, after `write` has returned false. */
  drain?(): void;
  /** Called when the call is over. `error` is undefined if the node ended the call normally. */
  end(error: LogError | undefined): void;
}

export interface ClientStream<Request> {
  /** Returns false while the connection has more than it can take. */
  write(request: Request): boolean;
  /** Tells the node that no more requests follow. The node can still answer. */
  end(): void;
  cancel(): void;
  /** Says whether an answer is due. If none is, the stream need not keep the process alive. */
  expectAnswer?(isDue: boolean): void;
}

/** The node's side of a call. */
export interface ServerCall {
  /** The log that the call is for. A call that concerns the whole node has the default log. */
  readonly logId: LogId;
  /** The caller's rights. Undefined means all rights. */
  readonly rights?: readonly string[] | undefined;
  /** The caller has gone away. */
  readonly cancelled: boolean;
  /** Calls `listener` at the end of the call, however it ended. */
  onClose(listener: () => void): void;
  /**
   * Ends the call at once with `BACKPRESSURE`, and drops its unsent messages. A network that keeps
   * no messages in the node's memory needs no such method.
   */
  reset?(): void;
  /** The same object for all calls of one connection. */
  readonly link?: CallLink | undefined;
}

/** The connection that carries a call. */
export interface CallLink {
  /** Whether a write waits for the operating system. Until it ends, a reset frees no memory. */
  isBlocked(): boolean;
}

export interface ServerStream<Response> extends ServerCall {
  /**
   * Returns false while the connection has more than it can take.
   * @param written is called when the connection has taken the message, unless the call is over
   */
  write(response: Response, written?: () => void): boolean;
  /** Ends the call after all its messages. If `thrown` is given, the call ends with that error. */
  end(thrown?: unknown): void;
}

export interface ServerDuplex<Request, Response> extends ServerStream<Response> {
  /** Begins to read. After `end`, messages are read and dropped. */
  listen(listener: ServerListener<Request>): void;
  pause(): void;
  resume(): void;
}

export interface ServerListener<Request> {
  message(request: Received<Request>): void;
  /** Called when a part of a message has arrived, if the network carries messages in parts. */
  readonly progress?: () => void;
  /** Called when the connection can take more data, after `write` has returned false. */
  drain(): void;
  /** Called when the caller has sent its last request. */
  end(): void;
}

/** What a node does with each call. Only a unary handler may reject. */
export type Handlers = {
  readonly [Name in UnaryName]: (
    request: Received<RequestOf<Name>>,
    call: ServerCall,
  ) => Promise<ResponseOf<Name>>;
} & {
  readonly [Name in ServerStreamName]: (
    request: Received<RequestOf<Name>>,
    call: ServerStream<ResponseOf<Name>>,
  ) => void;
} & {
  readonly [Name in DuplexName]: (call: ServerDuplex<RequestOf<Name>, ResponseOf<Name>>) => void;
};

/** Returns a valid message. @throws LogError INVALID_ARGUMENT | CLUSTER_MISMATCH */
export function accept<T>(received: Received<T>): T {
  if (received instanceof LogError) throw received;
  return received;
}

/** Returns the error that the caller may see. The text of an unexpected exception is hidden. */
export function visibleError(thrown: unknown): LogError {
  if (isOwnError(thrown)) return thrown;
  const message = "the call failed inside the node; its log says why";
  return new LogError("UNAVAILABLE", message, { outcome: "unknown" });
}

/**
 * Whether `thrown` is a LogError that was raised on purpose, and does not wrap an unexpected
 * exception.
 */
export function isOwnError(thrown: unknown): thrown is LogError {
  return thrown instanceof LogError && reasonOf(thrown) !== "unexpected";
}

/**
 * Returns the error with which a node of cluster `own` refuses a caller that expects another
 * cluster. A node that has no cluster yet has no log either, and refuses nobody.
 */
export function clusterMismatch(
  own: string | undefined,
  expected: string | undefined,
): LogError | undefined {
  if (own === undefined || expected === undefined || own === expected) return undefined;
  const message = `the node belongs to cluster ${own}, not to cluster ${expected}`;
  return new LogError("CLUSTER_MISMATCH", message, {
    hint: "another cluster answers at this address, or the cluster was restored or replaced",
  });
}

/** Converts the failure of one append on a stream. An unknown code becomes `UNAVAILABLE`. */
export function fromFailure(failure: AppendFailure): LogError {
  const { actualOffset, code, hint, message, unknown, leader } = failure;
  return new LogError(isErrorCode(code) ? code : "UNAVAILABLE", message, {
    outcome: unknown ? "unknown" : "failed",
    actualOffset: actualOffset ?? noOffset(code),
    leader: leader === "" ? undefined : leader,
    hint,
  });
}

/** After a failed condition, a missing offset means that the log has none, which is `null`. */
export function noOffset(code: string): null | undefined {
  return code === "EXPECTATION_FAILED" ? null : undefined;
}
