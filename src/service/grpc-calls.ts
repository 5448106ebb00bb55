import type {
  Metadata,
  sendUnaryData,
  Server,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedHandleCall,
} from "@grpc/grpc-js";
import { LogError } from "../common/errors.ts";
import { DEFAULT_LOG, type LogId } from "../common/log-id.ts";
import type {
  CallLink,
  CallName,
  ServerCall,
  ServerDuplex,
  ServerListener,
  ServerStream,
} from "../wire/call-network.ts";
import { linkOf } from "../wire/grpc/call-links.ts";
import { CLUSTER_ID_KEY } from "../wire/grpc/grpc-channel.ts";
import { adminService, logService } from "../wire/protos.ts";
import { LOG_ID_KEY, logIdIn, namedPath } from "../wire/log-routing.ts";
import type { Method, Received } from "../wire/method.ts";
import {
  isStreamClosed,
  onRequestPiece,
  readOneAhead,
  resetStream,
} from "../wire/grpc/grpc-internals.ts";
import { endStream, respond } from "../wire/status.ts";
import type { NodeService } from "./handlers.ts";
import { RIGHTS_KEY } from "./logs.ts";

/**
 * Serves `balsa.log.v1.Log`, `balsa.admin.v1.Admin` and the matching services for named logs with
 * the handlers of `node`.
 */
export function addHandlers(server: Server, node: NodeService): void {
  const services = { ...logService(), ...adminService() };
  for (const [name, method] of Object.entries(services) as [CallName, Method<object, object>][]) {
    const serve = (path: string, logOf: LogOfCall): void => {
      const read = (metadata: Metadata): CallHeaders => headersOf(node, metadata, logOf);
      const call = adapt(read, method, node.handlers[name]);
      server.addService({ call: { ...method, path } }, { call });
    };

    const twin = namedPath(method.path);
    serve(method.path, twin === undefined ? () => DEFAULT_LOG.id : defaultLog);
    if (twin !== undefined) serve(twin, logIdIn);
  }
}

/** A function that finds the log of a call from its `balsa-log-id` metadata. */
type LogOfCall = (metadata: string | undefined) => Received<LogId>;

/** Refuses a log id on the services of the default log, so that no call reaches the wrong log. */
function defaultLog(metadata: string | undefined): Received<LogId> {
  if (metadata === undefined) return DEFAULT_LOG.id;
  return new LogError("INVALID_ARGUMENT", `this service takes no ${LOG_ID_KEY}`, {
    hint: "call balsa.log.v1.NamedLog or balsa.admin.v1.NamedLogAdmin",
  });
}

/** The information in the metadata of a call, which arrives before the first message. */
interface CallHeaders extends Pick<ServerCall, "logId" | "rights"> {
  /**
   * Returns the request, or an error if the caller expects another cluster or gives a bad log id.
   */
  readonly admit: (request: object) => object;
}

function headersOf(node: NodeService, metadata: Metadata, logOf: LogOfCall): CallHeaders {
  const text = (key: string): string | undefined => metadata.get(key)[0]?.toString();
  const logId = logOf(text(LOG_ID_KEY));
  if (logId instanceof LogError) return { logId: DEFAULT_LOG.id, admit: () => logId };
  const clusterId = text(CLUSTER_ID_KEY);
  const rights = text(RIGHTS_KEY)?.split(" ");
  return { logId, rights, admit: (request) => node.admit(request, clusterId) };
}

/** Adapts a handler to grpc-js. The method's schema says which kind of handler it is. */
function adapt(
  read: (metadata: Metadata) => CallHeaders,
  method: Method<object, object>,
  handler: unknown,
): UntypedHandleCall {
  if (method.requestStream) {
    const handle = handler as (call: ServerDuplex<object, object>) => void;
    return (call: ServerDuplexStream<object, object>) =>
      handle(new GrpcDuplex(call, read(call.metadata)));
  }

  if (method.responseStream) {
    const handle = handler as (request: object, call: ServerStream<object>) => void;
    return (call: ServerWritableStream<object, object>) => {
      const headers = read(call.metadata);
      handle(headers.admit(call.request), new GrpcStream(call, headers));
    };
  }

  const handle = handler as (request: object, call: ServerCall) => Promise<object>;
  return (call: ServerUnaryCall<object, object>, reply: sendUnaryData<object>) => {
    const headers = read(call.metadata);
    respond(
      reply,
      () => handle(headers.admit(call.request), new GrpcCall(call, headers)),
      call.getHost(),
    );
  };
}

interface CancellableCall {
  readonly cancelled: boolean;
  on(event: "cancelled", listener: () => void): unknown;
}

class GrpcCall<Call extends CancellableCall> implements ServerCall {
  protected readonly call: Call;
  protected readonly headers: CallHeaders;

  constructor(call: Call, headers: CallHeaders) {
    this.call = call;
    this.headers = headers;
  }

  get logId(): LogId {
    return this.headers.logId;
  }

  get rights(): readonly string[] | undefined {
    return this.headers.rights;
  }

  get cancelled(): boolean {
    return this.call.cancelled;
  }

  get link(): CallLink | undefined {
    return linkOf(this.call);
  }

  onClose(listener: () => void): void {
    // grpc-js emits "cancelled" at the end of every call, however it ended.
    this.call.on("cancelled", listener);
  }

  reset(): void {
    resetStream(this.call);
  }
}

type WritableCall = ServerWritableStream<object, object> | ServerDuplexStream<object, object>;

class GrpcStream<Call extends WritableCall> extends GrpcCall<Call> implements ServerStream<object> {
  write(response: object, written?: () => void): boolean {
    return this.call.write(response, written);
  }

  end(thrown?: unknown): void {
    if (thrown === undefined) this.call.end();
    else endStream(this.call, thrown);
  }
}

class GrpcDuplex
  extends GrpcStream<ServerDuplexStream<object, object>>
  implements ServerDuplex<object, object>
{
  override get cancelled(): boolean {
    return super.cancelled || isStreamClosed(this.call);
  }

  listen(listener: ServerListener<object>): void {
    const { call } = this;
    readOneAhead(call);
    // Each message is checked, because the node may have learned its cluster id since the call
    // began.
    call.on("data", (request: object) => listener.message(this.headers.admit(request)));
    if (listener.progress !== undefined) onRequestPiece(call, listener.progress);
    call.on("end", () => listener.end());
    call.on("drain", () => listener.drain());
  }

  pause(): void {
    this.call.pause();
  }

  resume(): void {
    if (this.call.isPaused()) this.call.resume();
  }

  override end(thrown?: unknown): void {
    super.end(thrown);
    // Later messages are read and dropped, so that they do not block the connection.
    this.call.resume();
  }
}
