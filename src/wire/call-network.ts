// The port for the calls of clients. gRPC carries them in production (`calls.ts`,
// `service/grpc-calls.ts`), and the simulator's network in a simulation.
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
export type DuplexName = "AppendStream" | "GetStream" | "JoinGroup";
export type UnaryName = Exclude<CallName, ServerStreamName | DuplexName>;

export type RequestOf<Name extends CallName> = Parameters<Calls[Name]["requestSerialize"]>[0];
export type ResponseOf<Name extends CallName> = ReturnType<Calls[Name]["responseDeserialize"]>;
export type MethodOf<Name extends CallName> = Method<RequestOf<Name>, ResponseOf<Name>>;

/** The caller's side: connections to nodes, each made when it is first used. */
export interface CallNetwork {
  /**
   * @param clusterId a node of another cluster refuses the calls with `CLUSTER_MISMATCH`
   * @param logId of the calls that concern a log; absent: the default log
   */
  channel(address: string, clusterId: string | undefined, logId?: LogId): Channel;
  /**
   * Milliseconds since calls to `address` (absent: to any node) last waited behind data on a slow
   * link. Time limits begin again then. A network without it has no slow links.
   */
  sinceCongested?(address?: string): number;
  /**
   * Calls `listener` when a connected node says that the members have changed. Older nodes do not
   * say it, and a proxy may not pass it on.
   */
  onMembersChanged?(listener: (address: string) => void): void;
  close(): void;
}

/**
 * Calls to one node. They fail with LogError only. `mayHaveEffect`: if no answer comes, the outcome
 * is unknown.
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
  /** The connection takes more, after `write` has returned false. */
  drain?(): void;
  /** The call is over. `error` is absent if the node ended it in order. */
  end(error: LogError | undefined): void;
}

export interface ClientStream<Request> {
  /** Returns false while the connection has more than it can take. */
  write(request: Request): boolean;
  /** Sends no more; the node still answers. */
  end(): void;
  cancel(): void;
}

/** The node's side of a call. */
export interface ServerCall {
  /** The log that the call concerns; absent: the default log. */
  readonly logId?: LogId | undefined;
  /** Those of the caller, for calls that name logs in their messages; absent: all. */
  readonly rights?: readonly string[] | undefined;
  /** The caller has gone away. */
  readonly cancelled: boolean;
  /** Calls `listener` at the end of the call, however it ended. */
  onClose(listener: () => void): void;
}

export interface ServerStream<Response> extends ServerCall {
  /**
   * Returns false while the connection has more than it can take.
   * @param written is called when the connection has taken the message, unless the call is over
   */
  write(response: Response, written?: () => void): boolean;
  /** Ends the call after all its messages; with an error, if something was `thrown`. */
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
  /** The connection takes more, after `write` has returned false. */
  drain(): void;
  /** The caller sends no more. */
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

/** The error as its caller may see it: the reason of a foreign exception is for the log only. */
export function visibleError(thrown: unknown): LogError {
  if (isOwnError(thrown)) return thrown;
  const message = "the call failed inside the node; its log says why";
  return new LogError("UNAVAILABLE", message, { outcome: "unknown" });
}

/** Whether it is a LogError, and not one that `LogError.from` made of another exception. */
export function isOwnError(thrown: unknown): thrown is LogError {
  if (!(thrown instanceof LogError)) return false;
  const { cause, message } = thrown;
  return !(cause instanceof Error) || cause instanceof LogError || cause.message !== message;
}

/**
 * Why a node of cluster `own` refuses a caller that expects cluster `expected`. A node without a
 * cluster has no log yet, and refuses nobody for it.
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

/** The error of one append on a stream. A code of a later version is read as `UNAVAILABLE`. */
export function fromFailure(failure: AppendFailure): LogError {
  const { actualOffset, code, message, unknown, leader } = failure;
  return new LogError(isErrorCode(code) ? code : "UNAVAILABLE", message, {
    outcome: unknown ? "unknown" : "failed",
    actualOffset: actualOffset ?? noOffset(code),
    leader: leader === "" ? undefined : leader,
  });
}

/** Where a condition failed, a missing offset says that the log has none. */
export function noOffset(code: string): null | undefined {
  return code === "EXPECTATION_FAILED" ? null : undefined;
}
