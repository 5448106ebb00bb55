import { LogError } from "../common/errors.ts";
import { errorAbout } from "../common/log-hints.ts";
import type { Clock, Scheduler } from "../common/platform.ts";
import type { ResolvedSetting } from "../node/config/config.ts";
import type { NodeMetrics } from "../replica/observers/metrics/metrics.ts";
import type { NodeApi } from "../node/node-api.ts";
import { KeyReads } from "../features/keys/read-newest.ts";
import {
  accept,
  type CallNetwork,
  clusterMismatch,
  type Handlers,
  isOwnError,
  type ServerCall,
  type ServerDuplex,
  type ServerStream,
} from "../wire/call-network.ts";
import type { Received } from "../wire/method.ts";
import { CallQueue } from "../wire/ports/call-queue.ts";
import * as admin from "./admin.ts";
import { appendStream } from "./append-stream.ts";
import { append } from "./append.ts";
import type { RelayKafkaCall, ServiceContext } from "./context.ts";
import { MemberStatusClient } from "./member-status.ts";
import { getStream, readStream } from "./answer-streams.ts";
import { publishLog, receiveLog, writeFile } from "./incoming-logs.ts";
import { KeyDispatchers } from "./key-dispatcher.ts";
import { answerBytes, getKey } from "./keys.ts";
import { addPartitions, createLog, deleteLog, listLogs, resolveLog } from "./logs.ts";
import { changeMember, members, preferLeaders } from "./members.ts";
import { forgetName, joinGroup, names, openName, seekGroup, storeProgress } from "./positions.ts";
import { checkRepeat } from "./repeats.ts";
import { PendingAppends } from "./pending-appends.ts";
import { changeQueue, delayLimit, deleteQueue, dropJobs, queues, retryJobs } from "./queues.ts";
import { entry, findAppends, locate, offsets, read } from "./read.ts";
import { ReaderBudget } from "./reader-budget.ts";
import { ServedLogs } from "./served-logs.ts";
import { status, trace, watch } from "./status.ts";
import { tail } from "./tail.ts";
import { upgrade } from "./upgrade.ts";
import { work } from "./work.ts";

export interface NodeServiceOptions {
  readonly node: NodeApi;
  readonly version: string;
  readonly configuration: readonly ResolvedSetting[];
  readonly metrics: NodeMetrics;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The network that reaches the client ports of the other members. */
  readonly network: CallNetwork;
  /**
   * The queue that spreads incoming calls over the turns of the event loop. By default, the service
   * creates its own.
   */
  readonly queue?: CallQueue;
  readonly continueSpan?: ServiceContext["continueSpan"];
}

/** Serves a call with one answer. It may throw anything; the caller gets a LogError. */
type UnaryHandler<Request, Response> = (
  context: ServiceContext,
  request: Request,
  signal: AbortSignal,
  call: ServerCall,
) => Promise<Response>;

type StreamHandler<Request, Response> = (
  context: ServiceContext,
  request: Received<Request>,
  call: ServerStream<Response>,
) => void;

type DuplexHandler<Request, Response> = (
  context: ServiceContext,
  call: ServerDuplex<Request, Response>,
) => void;

/** Serves the calls of clients and operators on one node, independently of the transport. */
export class NodeService {
  /** The context of the default log. */
  readonly context: ServiceContext;
  readonly logs: ServedLogs;
  readonly pending: PendingAppends;
  readonly handlers: Handlers;
  #clusterId: string | undefined;

  constructor({ metrics, network, node, ...options }: NodeServiceOptions) {
    const members = new MemberStatusClient(network, node);
    const keyReads = new KeyReads(options.scheduler, node.limits.keyReads);
    const keyDispatchers = new KeyDispatchers(options.scheduler);
    const shared = {
      ...options,
      node,
      network,
      members,
      queue: options.queue ?? new CallQueue(options.clock, options.scheduler),
      readers: new ReaderBudget(node.limits, options.scheduler),
      keyReads,
      keyDispatchers,
      http: {},
      kafka: {},
    };

    this.logs = new ServedLogs(shared, metrics);
    this.context = this.logs.defaultContext;
    this.pending = new PendingAppends(node.limits, options.scheduler);
    this.handlers = handlersOf(this.logs, this.pending);
  }

  /** Returns the request, or an error if this node is not in the cluster `expected`. */
  admit<Request>(request: Received<Request>, expected: string | undefined): Received<Request> {
    // The id is cached: it never changes within a process, and a status costs more than an append.
    this.#clusterId ??= this.context.log.status().clusterId;
    return clusterMismatch(this.#clusterId, expected) ?? request;
  }

  /** Ends the open calls with `CLOSED`. Every later call is ended as soon as it begins. */
  close(): void {
    this.context.network.close();
    this.logs.close();
  }
}

function contextOf(logs: ServedLogs, call: ServerCall): Received<ServiceContext> {
  try {
    return logs.contextOf(call.logId);
  } catch (thrown) {
    logs.defaultContext.log.unexpected(thrown);
    return LogError.from(thrown);
  }
}

/** Each of these makes a handler of one kind serve the log that its call names. */
function wrappersOf(logs: ServedLogs) {
  const unary =
    <Request, Response>(
      handler: UnaryHandler<Request, Response>,
      bytesOf?: (response: Response) => number,
    ) =>
    async (received: Received<Request>, call: ServerCall): Promise<Response> => {
      const request = accept(received);
      const context = accept(contextOf(logs, call));
      try {
        const response = await handler(context, request, context.calls.track(call), call);
        if (bytesOf !== undefined) context.readers.holdAnswer(call, bytesOf(response));
        return response;
      } catch (thrown) {
        throw failure(context, thrown);
      }
    };

  const stream =
    <Request, Response>(handler: StreamHandler<Request, Response>) =>
    (request: Received<Request>, call: ServerStream<Response>): void => {
      const context = contextOf(logs, call);
      if (context instanceof LogError) refuse(call, request, context);
      else serveStream(context, call, () => handler(context, request, call));
    };

  const duplex =
    <Request, Response>(handler: DuplexHandler<Request, Response>) =>
    (call: ServerDuplex<Request, Response>): void => {
      const context = contextOf(logs, call);
      if (context instanceof LogError) refuseDuplex(call, context);
      else serveStream(context, call, () => handler(context, call));
    };

  return { unary, stream, duplex };
}

function handlersOf(logs: ServedLogs, pending: PendingAppends): Handlers {
  const { duplex, stream, unary } = wrappersOf(logs);
  return {
    Append: unary((context, request, _signal, call) => append(context, pending, request, call)),
    AppendStream: duplex((context, call) => appendStream(context, pending, call)),
    OpenName: unary(openName),
    CheckRepeat: unary(checkRepeat),
    StoreProgress: unary(storeProgress),
    JoinGroup: duplex(joinGroup),
    Names: unary(names),
    SeekGroup: unary(seekGroup),
    ForgetName: unary(forgetName),
    Work: duplex(work),
    Queues: unary(queues),
    RetryJobs: unary(retryJobs),
    DropJobs: unary(dropJobs),
    ChangeQueue: unary(changeQueue),
    DeleteQueue: unary(deleteQueue),
    Read: unary(read),
    ReadStream: duplex(readStream),
    Tail: stream(tail),
    Get: unary(getKey, answerBytes),
    GetStream: duplex(getStream),
    DelayLimit: unary(delayLimit),
    FindAppends: unary(findAppends),
    Offsets: unary(offsets),
    Trace: unary(trace),
    Locate: unary(locate),
    Entry: unary(entry, ({ frame }) => frame.length),
    Status: unary(status),
    Watch: stream(watch),
    ResolveLog: unary(resolveLog),
    ListLogs: unary(listLogs),
    RelayKafka: duplex(relayKafka),
    GetSettings: unary(admin.getSettings),
    ChangeSettings: unary(admin.changeSettings),
    Trim: unary(admin.trim),
    TriggerSnapshot: unary(admin.triggerSnapshot),
    Roll: unary(admin.roll),
    Upgrade: unary(upgrade),
    Members: unary(members),
    ChangeMember: unary(changeMember),
    PreferLeaders: unary(preferLeaders),
    TransferLeadership: unary(admin.transferLeadership),
    Segments: unary(admin.segments),
    Snapshots: unary(admin.snapshots),
    ReadFile: unary(admin.readFile, ({ content }) => content.length),
    Diagnostics: unary(admin.diagnostics, ({ metrics }) => metrics.length),
    CreateLog: unary(createLog),
    AddPartitions: unary(addPartitions),
    DeleteLog: unary(deleteLog),
    ReceiveLog: unary(receiveLog),
    WriteFile: unary(writeFile),
    PublishLog: unary(publishLog),
  };
}

function relayKafka({ kafka, node }: ServiceContext, call: RelayKafkaCall): void {
  if (kafka.serveRelayed !== undefined) kafka.serveRelayed(call);
  else refuseDuplex(call, new LogError("UNAVAILABLE", `${node.nodeId} has no Kafka port`));
}

/**
 * Returns the error with which a call ends, and logs it if it is unexpected. The node adds the
 * log's name to the error, because clients in other languages do not add it themselves.
 */
function failure(context: ServiceContext, thrown: unknown): unknown {
  const { log } = context;
  log.unexpected(thrown);
  if (!isOwnError(thrown)) return thrown;
  return errorAbout(log.name, thrown);
}

/** Starts the handler of a stream. Any error that ends the stream goes through {@link failure}. */
function serveStream(context: ServiceContext, call: ServerStream<never>, start: () => void): void {
  const end = call.end.bind(call);
  call.end = (thrown) => end(thrown === undefined ? undefined : failure(context, thrown));
  try {
    start();
  } catch (thrown) {
    call.end(thrown);
  }
}

/**
 * Ends a call whose log is unavailable. An error in the request takes precedence: if the caller
 * expects another cluster, that cluster may well have the log.
 */
function refuse(call: ServerStream<never>, request: unknown, reason: LogError): void {
  call.end(request instanceof LogError ? request : reason);
}

function refuseDuplex(call: ServerDuplex<unknown, never>, reason: LogError): void {
  let isRefused = false;
  const end = (request?: unknown): void => {
    if (!isRefused) refuse(call, request, reason);
    isRefused = true;
  };
  call.listen({ message: end, end, drain: () => undefined });
}
