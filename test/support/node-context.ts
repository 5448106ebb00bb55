import { LogIndex } from "../../src/common/brand.ts";
import { DEFAULT_LOG } from "../../src/common/log-id.ts";
import type { TraceEvent } from "../../src/common/trace.ts";
import type { RaftEvent, RaftStatus } from "../../src/raft/index.ts";
import { ClusterMembers } from "../../src/replica/members/cluster-members.ts";
import type { NodeOptions } from "../../src/replica/log-context.ts";
import type { FeatureContext, LocalLogContext } from "../../src/features/context.ts";
import { Tracer } from "../../src/replica/observers/tracer.ts";
import { EntryProgress } from "../../src/replica/observers/entry-progress.ts";
import { Leadership } from "../../src/replica/leadership.ts";
import { DEFAULT_LOG_POLICY } from "../../src/node/log-contexts.ts";
import { NodeMetrics } from "../../src/replica/observers/metrics/metrics.ts";
import { RuntimeMetrics } from "../../src/replica/observers/metrics/runtime-metrics.ts";
import type { ReplicaContext } from "../../src/replica/replica-context.ts";
import { UnrepairedCorruption } from "../../src/replica/repair/unrepaired.ts";
import { LogState } from "../../src/statemachine/log-state.ts";
import { DEFAULT_LOG_SETTINGS } from "../../src/statemachine/settings.ts";
import { RemoteLog } from "../../src/storage/remote/remote-log.ts";
import type { PeerTransport } from "../../src/transport/peer-transport.ts";
import { NodeBudgets } from "../../src/features/budgets.ts";

interface Given extends Partial<Omit<LocalLogContext, "options" | "transport" | "tracer">> {
  readonly options?: Partial<NodeOptions>;
  readonly transport?: Partial<PeerTransport>;
  /** Receives the trace. */
  readonly trace?: (event: TraceEvent) => void;
  readonly traceDetails?: boolean;
}

/**
 * Returns the context of node `n1` of three, for a test of one component. By default time stands
 * still, timers never fire, nothing can be sent or stored, and a fatal error is thrown.
 */
export function testContext(given: Given = {}): LocalLogContext {
  const { options, transport, trace = () => undefined, traceDetails = false, ...rest } = given;
  const clock = given.clock ?? { nowMs: () => 0, wallMs: () => 0 };
  const { clientAddresses = new Map(), nodeId = "n1", voters = ["n1", "n2", "n3"] } = options ?? {};
  const allOptions = { nodeId, voters, settings: DEFAULT_LOG_SETTINGS, ...options } as NodeOptions;
  const {
    scheduler = { after: () => () => undefined, defer: (run) => run() },
    fileSystem = {} as LocalLogContext["fileSystem"],
  } = given;
  return {
    nodeId,
    logRef: DEFAULT_LOG,
    policy: DEFAULT_LOG_POLICY,
    options: allOptions,
    budgets: new NodeBudgets(allOptions, { clock, fileSystem, scheduler }),
    members: new ClusterMembers({ clientAddresses, nodeId, voters }),
    clock,
    scheduler,
    random: { next: () => 0 },
    fileSystem,
    transport: transport as PeerTransport,
    compactionWorkers: {} as LocalLogContext["compactionWorkers"],
    tracer: new Tracer(nodeId, clock, trace, traceDetails),
    metrics: new RuntimeMetrics(new NodeMetrics(), clock),
    stopped: new AbortController().signal,
    neighbour: () => undefined,
    keysOf: () => undefined,
    whyUnreadable: () => undefined,
    fail: (thrown) => {
      throw thrown;
    },
    unexpected: () => undefined,
    ...rest,
  };
}

/** The members of `T` that the tested component uses. */
type Fake<T> = { readonly [Member in keyof T]?: unknown };

interface ReplicaGiven extends Given {
  readonly directory?: Fake<ReplicaContext["directory"]>;
  readonly log?: Fake<ReplicaContext["log"]>;
  readonly compacted?: Fake<ReplicaContext["compacted"]>;
  readonly state?: Fake<LogState>;
  readonly validation?: Fake<ReplicaContext["validation"]>;
  readonly time?: Fake<ReplicaContext["time"]>;
  /** Receives the events for the core. */
  readonly post?: (event: RaftEvent) => void;
  /** The core's status. */
  readonly raft?: Partial<RaftStatus>;
}

/** Returns the context of a replica with an empty log, on the node of {@link testContext}. */
export function testReplicaContext(given: ReplicaGiven = {}): FeatureContext {
  const { directory = {}, log, compacted, state, validation = {}, time = {}, ...others } = given;
  const { post = () => undefined, raft = {}, ...rest } = others;
  const node = testContext(rest);

  const nothing = { corrupt: [], segments: () => [], start: { last: { index: LogIndex(0) } } };
  const nothingCompacted = { corruption: [], segments: () => [], upTo: { index: LogIndex(0) } };
  const marks = { isAlone: node.members.peers.length === 0 };
  const context = {
    ...node,
    replay: { isOver: true },
    progress: new EntryProgress(node),
    core: { post, status: () => raft as RaftStatus, quiescence: { isLateAnswer: () => false } },
    leader: new Leadership(node.members),
    validation: { marks, ...validation } as ReplicaContext["validation"],
    time: time as ReplicaContext["time"],
    directory: {
      disks: { current: {} },
      space: { roomBytes: Infinity },
      ...directory,
    } as ReplicaContext["directory"],
    log: (log ?? nothing) as ReplicaContext["log"],
    compacted: (compacted ?? nothingCompacted) as ReplicaContext["compacted"],
    remote: new RemoteLog(() => []),
    state: (state ?? new LogState()) as LogState,
  };

  const core = { mayDiscard: () => false, neededToCampaign: [] };
  return {
    ...context,
    unrepaired: new UnrepairedCorruption({ ...context, core, marks, unread: [] }),
  };
}
