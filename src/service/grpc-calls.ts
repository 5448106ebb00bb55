import type {
  Metadata,
  sendUnaryData,
  Server,
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedHandleCall,
} from "@grpc/grpc-js";
import type {
  CallName,
  ServerCall,
  ServerDuplex,
  ServerListener,
  ServerStream,
} from "../wire/call-port.ts";
import { CLUSTER_ID_KEY } from "../wire/grpc-channel.ts";
import { adminService, logService } from "../wire/protos.ts";
import type { Method } from "../wire/method.ts";
import { readOneAhead } from "../wire/grpc-internals.ts";
import { endStream, respond } from "../wire/status.ts";
import type { NodeService } from "./handlers.ts";

/** Serves `balsa.log.v1.Log` and `balsa.admin.v1.Admin` with the handlers of `node`. */
export function addHandlers(server: Server, node: NodeService): void {
  for (const service of [logService(), adminService()]) {
    const methods = Object.entries(service) as [CallName, Method<object, object>][];
    const calls = methods.map(([name, method]) => [name, adapt(node, method, node.handlers[name])]);
    server.addService({ ...service }, Object.fromEntries(calls));
  }
}

/** The schema says which kind of handler a method has. */
function adapt(
  node: NodeService,
  method: Method<object, object>,
  handler: unknown,
): UntypedHandleCall {
  if (method.requestStream) {
    const handle = handler as (call: ServerDuplex<object, object>) => void;
    return (call: ServerDuplexStream<object, object>) => handle(new GrpcDuplex(node, call));
  }
  if (method.responseStream) {
    const handle = handler as (request: object, call: ServerStream<object>) => void;
    return (call: ServerWritableStream<object, object>) =>
      handle(bound(node, call.metadata, call.request), new GrpcStream(call));
  }
  const handle = handler as (request: object, call: ServerCall) => Promise<object>;
  return (call: ServerUnaryCall<object, object>, reply: sendUnaryData<object>) =>
    respond(reply, () => handle(bound(node, call.metadata, call.request), new GrpcCall(call)));
}

/** The request, or the error for a caller that expects another cluster. */
function bound(node: NodeService, metadata: Metadata, request: object): object {
  const [expected] = metadata.get(CLUSTER_ID_KEY);
  return node.admit(request, expected?.toString());
}

interface CancellableCall {
  readonly cancelled: boolean;
  on(event: "cancelled", listener: () => void): unknown;
}

class GrpcCall<Call extends CancellableCall> implements ServerCall {
  protected readonly call: Call;

  constructor(call: Call) {
    this.call = call;
  }

  get cancelled(): boolean {
    return this.call.cancelled;
  }

  onClose(listener: () => void): void {
    // grpc-js emits "cancelled" at the end of every call, however it ended.
    this.call.on("cancelled", listener);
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
  readonly #node: NodeService;

  constructor(node: NodeService, call: ServerDuplexStream<object, object>) {
    super(call);
    this.#node = node;
  }

  listen(listener: ServerListener<object>): void {
    const { call } = this;
    readOneAhead(call);
    // With each message: the node may have got its cluster since the call began.
    call.on("data", (request: object) =>
      listener.message(bound(this.#node, call.metadata, request)),
    );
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
    // Later messages must not block the connection.
    this.call.resume();
  }
}
