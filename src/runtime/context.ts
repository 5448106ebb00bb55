import type { NodeId } from "../common/brand.ts";
import type { FatalError } from "../common/errors.ts";
import type { CompressionType } from "../common/limits.ts";
import type { LogRef } from "../common/log-id.ts";
import type { Clock, Random, Scheduler } from "../common/ports.ts";
import type { TraceEvent } from "../common/trace.ts";
import type { Effect, RaftEvent, RaftStatus } from "../raft/index.ts";
import type { LogSettings } from "../statemachine/settings.ts";
import type { CompactionWorkers } from "../storage/compaction/index.ts";
import type { FileSystem } from "../storage/disk/file-system.ts";
import type { PayloadCipher } from "../storage/encryption/payload-cipher.ts";
import type { SpaceMarks } from "../storage/index.ts";
import type { RemoteStore } from "../storage/remote/remote-store.ts";
import type { LogTransport, PeerTransport } from "../transport/peer-transport.ts";
import type { BudgetOptions, NodeBudgets } from "./budgets.ts";
import type { ClusterMembers } from "./cluster-members.ts";
import type { NodeMetrics } from "./metrics/metrics.ts";
import type { RuntimeMetrics } from "./metrics/runtime-metrics.ts";
import type { Problem } from "./problems.ts";
import type { EmbeddedState } from "./replica/embedded-state.ts";
import type { Timeouts, TimeoutsContext } from "./replica/timeouts.ts";
import type { SharedTick } from "./shared-tick.ts";
import type { Tracer } from "./tracer.ts";

/** The options of one node; `config.ts` reads them from file, environment and flags. */
export interface NodeOptions extends BudgetOptions {
  readonly nodeId: NodeId;
  readonly dataDirectory: string;
  /** The voters with which the cluster is founded, this node among them. None if it joins. */
  readonly voters: readonly NodeId[];
  /** The voters that the configuration names, and their peer addresses; absent: it names none. */
  readonly voterAddresses?: ReadonlyMap<NodeId, string> | undefined;
  /** Peer addresses of members, any of which lets a new node join their cluster. */
  readonly join?: readonly string[] | undefined;
  /** Where the other members reach this node; absent: its port is another one at each start. */
  readonly peerAddress?: string | undefined;
  /** Client addresses of this node and of founding voters, until the log names them. */
  readonly clientAddresses: ReadonlyMap<NodeId, string>;
  readonly electionTimeoutMsMin: number;
  readonly electionTimeoutMsMax: number;
  readonly maxInflightMessages: number;
  readonly maxAppendEntriesBytes: number;
  /** Worker threads that compact. Absent: one. */
  readonly cleanerThreads?: number | undefined;
  /** How fast a compaction reads and writes, both together. Absent: no limit. */
  readonly cleanerBytesPerSecond?: number | undefined;
  /** How this node compresses its cold files. Absent: `none`. */
  readonly compressionType?: CompressionType | undefined;
  /** Plain bytes in each block of a compressed file. Absent: the default. */
  readonly compressionBlockBytes?: number | undefined;
  /** When the disk counts as low, and the size of `RESERVE`. Absent: the default. */
  readonly space?: SpaceMarks | undefined;
  /** The settings that this node proposes if it is the first leader; then the log's count. */
  readonly settings: LogSettings;
}

export type StepObserver = (
  event: RaftEvent,
  effects: readonly Effect[],
  after: RaftStatus,
) => void;

/** The world around a node: a machine, the simulator, or Maelstrom. */
interface Surroundings {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly fileSystem: FileSystem;
  /** Encrypts and decrypts records. Absent: the node has no keys. */
  readonly encryption?: PayloadCipher | undefined;
  /** Where old segments are kept. Absent: only on the nodes. */
  readonly remoteStore?: RemoteStore | undefined;
  /** The state that this process builds from the log. Absent: it builds none. */
  readonly embedded?: EmbeddedState | undefined;
  /** Where compactions run. Absent: on this thread. */
  readonly compactionWorkers?: CompactionWorkers;
}

/** What starts a node. */
export interface NodePorts extends Surroundings {
  readonly transport: PeerTransport;
  /**
   * Called with the status of the core before its first step. The function that it returns sees
   * every step before its effects are carried out, and may throw to halt the node. For checkers:
   * each step costs a status.
   */
  readonly observe?: ((unstarted: RaftStatus, log: LogRef) => StepObserver) | undefined;
  /** Where the node registers its metrics. Absent: the node makes its own registry. */
  readonly metrics?: NodeMetrics;
  /** The problems of what surrounds the node, such as its access file. */
  readonly problems?: () => readonly Problem[];
  /** Receives every trace event as it happens. Must not throw. */
  readonly trace: (event: TraceEvent) => void;
  /** Also trace what happens for every group of entries (syncs, commits, acknowledgements). */
  readonly traceDetails?: boolean;
  /** The node has halted for good: say why and end the process with `error.exitCode`. */
  readonly halt: (error: FatalError) => void;
}

/**
 * What all parts of a node work with: its options, the world around it, its trace, and the way to
 * end it. Each log has one, with its own directory, members, transport, trace and metrics.
 */
export interface NodeContext extends Surroundings {
  readonly nodeId: NodeId;
  readonly logRef: LogRef;
  readonly policy: LogPolicy;
  /** What a named log takes from the default one. */
  readonly defaultLog?: DefaultLog | undefined;
  readonly transport: LogTransport & Partial<Pick<PeerTransport, "contact">>;
  /** The observer of {@link NodePorts}, bound to this log. */
  readonly observe?: ((unstarted: RaftStatus) => StepObserver) | undefined;
  readonly options: NodeOptions;
  readonly members: ClusterMembers;
  /** The same for all logs of the node. */
  readonly budgets: NodeBudgets;
  readonly compactionWorkers: CompactionWorkers;
  readonly tracer: Tracer;
  readonly metrics: RuntimeMetrics;
  /** Ends the node because of an error that it cannot survive. */
  readonly fail: (thrown: unknown) => void;
}

/**
 * What the replica of the default log does differently from that of a named log. `log-context.ts`
 * chooses it, so that no part of a replica has to ask which kind of log it serves.
 */
export interface LogPolicy {
  /** Whether this log stores the members of the cluster, and its leader reports for the cluster. */
  readonly managesCluster: boolean;
  /** The log's folder within the data directory, as a prefix for the paths in messages. */
  readonly pathPrefix: string;
  /** The timer that the log shares with other logs. Undefined if it has its own timers. */
  readonly tick: SharedTick | undefined;
  /**
   * Creates the object that tells the core when its deadline has come.
   * @param isReady returns whether this node leads the log and accepts appends
   */
  timeouts(context: TimeoutsContext, isReady: () => boolean): Timeouts;
  /** Runs a transfer of the leadership to a preferred leader. It may delay or skip the transfer. */
  handOver(transfer: () => Promise<unknown>): void;
}

interface DefaultLog {
  readonly members: ClusterMembers;
  /** Connections show it for all logs: with one of its own, a log would look like a new process. */
  readonly bootId: string | undefined;
  /** The keys that it has encrypted with, oldest first. Every member has the last one. */
  keyIds(): readonly string[];
  /** The cluster version that the default log has applied. Undefined before its recovery. */
  clusterVersion(): number | undefined;
}

export function pause(scheduler: Scheduler, delayMs: number): Promise<void> {
  return new Promise((resolve) => void scheduler.after(delayMs, resolve));
}
