import { Server } from "@grpc/grpc-js";
import { MAX_DIAGNOSTICS_BYTES, MAX_MESSAGE_BYTES } from "../common/limits.ts";
import { memoryShare } from "../common/node-limits.ts";
import { systemScheduler } from "../common/system-platform.ts";
import type { NodeApi } from "../node/node-api.ts";
import { NodeConnections } from "../wire/grpc/calls.ts";
import { GrpcPort } from "../wire/grpc/grpc-port.ts";
import { namedPath } from "../wire/log-routing.ts";
import { MEMBERS_PING } from "../wire/grpc/members-ping.ts";
import { portLimits } from "../wire/ports/port-limits.ts";
import { logService } from "../wire/protos.ts";
import { CLOSE_GRACE_MS, FLOW_CONTROL_WINDOW_BYTES, MAX_CONCURRENT_STREAMS } from "./context.ts";
import { createHandlers, type Service, type ServiceOptions } from "./create-handlers.ts";
import { addHandlers } from "./grpc-calls.ts";
import { serveHealth, serveReflection } from "./standard-services.ts";

const SERVER_OPTIONS = {
  // Channelz is off because it keeps a record of every call.
  "grpc.enable_channelz": 0,
  "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
  "grpc.max_send_message_length": MAX_DIAGNOSTICS_BYTES,
  "grpc.max_concurrent_streams": MAX_CONCURRENT_STREAMS,
};

/**
 * Serves one node to clients. One port carries `balsa.log.v1.Log`, `balsa.admin.v1.Admin`, health
 * and reflection.
 * @throws FatalError "io" if another program has the port, "config" if the address is unusable
 */
export async function startService(options: ServiceOptions): Promise<Service> {
  const { node, scheduler = systemScheduler } = options;
  const { Append, AppendStream, GetStream, JoinGroup, ReadStream, RelayKafka, Status, Work } =
    logService();
  const network = new NodeConnections({ tls: options.tls, toNodes: true });
  const { log, nodeService: service } = createHandlers(options, network);
  const { queue } = service.context;
  const { limits = portLimits().client } = options;
  const share = memoryShare(options.memoryBytes);
  const port = new GrpcPort({
    listen: options.listen,
    purpose: "clients",
    // Half of the limit holds the appends that have their turn, and the windows of many that wait.
    limits: { ...limits, requestBytes: Math.max(share, 1 / 2) * limits.requestBytes },
    scheduler,
    streaming: pathsOf(AppendStream, GetStream, JoinGroup, ReadStream, RelayKafka, Work),
    appends: { paths: pathsOf(Append, AppendStream), arrivals: service.pending.arrivals },
    windowBytes: Math.ceil(share * FLOW_CONTROL_WINDOW_BYTES),
    callsKeep: true,
    keepalive: { everyMs: 10_000, timeoutMs: 10_000, withoutCalls: true },
    tls: options.tls,
    guard: options.access,
    queue,
    // Status calls take turns by connection, so that an operator gets an answer even while other
    // clients flood the node with status calls.
    queuedPerConnection: pathsOf(Status),
  });

  const server = new Server(SERVER_OPTIONS);
  const endHealth = serveHealth(server, node);
  addHandlers(server, service);
  announceMembers(node, port);
  serveReflection(server);

  const stop = () => {
    endHealth();
    service.close();
  };
  const address = await port.open(server).catch((thrown: unknown) => {
    stop();
    throw thrown;
  });

  return {
    address,
    port,
    log,
    nodeService: service,
    async close() {
      stop();
      await port.drain(CLOSE_GRACE_MS);
      await new Promise<void>((resolve) => server.tryShutdown(() => resolve()));
    },
  };
}

/** Returns the paths of the methods, for the default log and for named logs. */
function pathsOf(...methods: readonly { readonly path: string }[]): string[] {
  return methods.flatMap(({ path }) => [path, namedPath(path) ?? path]);
}

/** Notifies clients at once when member addresses change, as the node they know may soon leave. */
function announceMembers(node: NodeApi, port: GrpcPort): void {
  let announced: string | undefined;
  node.onMembersChange(() => {
    const addresses = [...node.defaultLog.status().clientAddresses.values()].flatMap(
      (one) => one ?? [],
    );
    const text = addresses.toSorted().join();
    if (text !== announced) port.pingAll(MEMBERS_PING);
    announced = text;
  });
}
