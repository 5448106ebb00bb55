import { LogError } from "../common/errors.ts";
import type { Cancel, Clock, Scheduler } from "../common/ports.ts";
import type { ResolvedSetting } from "../runtime/config/config.ts";
import type { NodeMetrics } from "../runtime/metrics/metrics.ts";
import type { NodeApi } from "../runtime/node-api.ts";
import { KeyReads } from "../runtime/replica/reads/read-newest.ts";
import {
  accept,
  type CallNetwork,
  clusterMismatch,
  type Handlers,
  type ServerCall,
} from "../wire/call-port.ts";
import type { Received } from "../wire/method.ts";
import * as admin from "./admin.ts";
import { append, appendStream, PendingAppends } from "./append.ts";
import {
  LEADERLESS_PATIENCE_MS,
  OpenCalls,
  type ServiceContext,
  ServiceMetrics,
} from "./context.ts";
import { MemberStatusClient } from "./member-status.ts";
import { getKey } from "./keys.ts";
import { changeMember, members, preferLeaders } from "./members.ts";
import { forgetName, joinGroup, names, openName, seekGroup } from "./cursors.ts";
import { entry, findAppends, locate, offsets, read } from "./read.ts";
import { status, trace, watch } from "./status.ts";
import { tail } from "./tail.ts";

export interface NodeServiceOptions {
  readonly node: NodeApi;
  readonly version: string;
  readonly configuration: readonly ResolvedSetting[];
  readonly metrics: NodeMetrics;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Reaches the client ports of the other members. */
  readonly network: CallNetwork;
  readonly continueSpan?: ServiceContext["continueSpan"];
}

/** Serves a call with one answer. It may throw anything; the caller gets a LogError. */
type UnaryHandler<Request, Response> = (
  context: ServiceContext,
  request: Request,
  signal: AbortSignal,
) => Promise<Response>;

/** The calls of clients and operators on one node, whatever carries them. */
export class NodeService {
  readonly context: ServiceContext;
  readonly pending = new PendingAppends();
  readonly handlers: Handlers;
  readonly #network: CallNetwork;
  readonly #endWatch: () => void;
  #clusterId: string | undefined;

  constructor({ metrics, network, ...options }: NodeServiceOptions) {
    const calls = new OpenCalls();
    this.context = {
      ...options,
      calls,
      keyReads: new KeyReads(options.scheduler),
      members: new MemberStatusClient(network, options.scheduler),
      metrics: new ServiceMetrics(metrics, calls),
    };
    this.handlers = handlersOf(this.context, this.pending);
    this.#network = network;
    this.#endWatch = watchLeader(this.context);
  }

  /** What a handler gets of a request whose caller expects the cluster `expected`. */
  admit<Request>(request: Received<Request>, expected: string | undefined): Received<Request> {
    // A process never changes its cluster, and a status costs more than an append.
    this.#clusterId ??= this.context.node.status().clusterId;
    return clusterMismatch(this.#clusterId, expected) ?? request;
  }

  /** Ends open calls with `CLOSED`, and every later one at once. */
  close(): void {
    this.#endWatch();
    this.#network.close();
    this.context.calls.close();
  }
}

function handlersOf(context: ServiceContext, pending: PendingAppends): Handlers {
  const unary =
    <Request, Response>(handler: UnaryHandler<Request, Response>) =>
    async (request: Received<Request>, call: ServerCall): Promise<Response> =>
      handler(context, accept(request), context.calls.track(call));
  return {
    Append: unary((_, request) => append(context, pending, request)),
    AppendStream: (call) => appendStream(context, pending, call),
    OpenName: unary(openName),
    JoinGroup: (call) => joinGroup(context, call),
    Names: unary(names),
    SeekGroup: unary(seekGroup),
    ForgetName: unary(forgetName),
    Read: unary(read),
    Tail: (request, call) => tail(context, request, call),
    Get: unary(getKey),
    FindAppends: unary(findAppends),
    Offsets: unary(offsets),
    Trace: unary(trace),
    Locate: unary(locate),
    Entry: unary(entry),
    Status: unary(status),
    Watch: (request, call) => watch(context, request, call),
    GetSettings: unary(admin.getSettings),
    ChangeSettings: unary(admin.changeSettings),
    Trim: unary(admin.trim),
    TriggerSnapshot: unary(admin.triggerSnapshot),
    Roll: unary(admin.roll),
    Upgrade: unary(admin.upgrade),
    Members: unary(members),
    ChangeMember: unary(changeMember),
    PreferLeaders: unary(preferLeaders),
    TransferLeadership: unary(admin.transferLeadership),
    Segments: unary(admin.segments),
    Snapshots: unary(admin.snapshots),
    ReadFile: unary(admin.readFile),
    Diagnostics: unary(admin.diagnostics),
  };
}

/**
 * Ends calls that need a leader when this node has known none for longer than an election takes. A
 * tail on a node that is cut off would not get the records that the other nodes commit.
 * @returns how to stop
 */
function watchLeader({ node, scheduler, calls }: ServiceContext): () => void {
  let cancel: Cancel | undefined;
  const check = (): void => {
    if (node.healthy) {
      cancel?.();
      cancel = undefined;
      return;
    }
    cancel ??= scheduler.after(LEADERLESS_PATIENCE_MS, () => {
      cancel = undefined;
      calls.leaderLost(
        new LogError("NO_QUORUM", `${node.nodeId} has no contact with a leader`, {
          hint: "tail from another node, or with consistency local",
        }),
      );
      // Later tails get the same time.
      check();
    });
  };
  const unsubscribe = node.onChange(check);
  check();
  return () => {
    unsubscribe();
    cancel?.();
  };
}
