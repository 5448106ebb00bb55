import type { NodeId } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { MAX_TAIL_CACHE_BYTES } from "../common/limits.ts";
import { DEFAULT_LOG, type LogId } from "../common/log-id.ts";
import type { NodeLimits } from "../common/node-limits.ts";
import { Pace } from "../common/pace.ts";
import { isSamePartition, type PartitionName } from "../common/partition-name.ts";
import type { Problem } from "../common/problems.ts";
import { RECOVERING } from "../common/text/event-text.ts";
import { NodeBudgets } from "../features/budgets.ts";
import type { LocalLogContext } from "../features/context.ts";
import type { ProcessorLoad } from "../replica/guards/event-loop-monitor.ts";
import type { NodeOptions } from "../replica/log-context.ts";
import {
  type LogMetrics,
  MergedMetrics,
  type MetricFamily,
  NodeMetrics,
  wholeFamily,
} from "../replica/observers/metrics/metrics.ts";
import { hasDeleted } from "../statemachine/catalogue.ts";
import { type DataDirectory, openDataDirectory } from "../storage/data-directory.ts";
import { CorruptionError } from "../storage/disk/corruption.ts";
import { DEFAULT_SPACE_MARKS } from "../storage/disk/reserve.ts";
import type { LogOptions } from "../storage/log-directory.ts";
import { NamedDirectories } from "../storage/named-directories.ts";
import type { PeerHandler } from "../transport/peer-transport.ts";
import { CopyDetector } from "./guards/copy-detector.ts";
import { DiskIdReplacement } from "./guards/disk-id-replacement.ts";
import { type DiskSpaceMonitor, monitorSpace } from "./guards/disk-space-monitor.ts";
import { Exclusion } from "./guards/exclusion.ts";
import { OldCopyDetector, retireOldCopy } from "./guards/old-copy.ts";
import { StoreOwner } from "./guards/store-owner.ts";
import { LocalLog, type LogHost } from "./local-log.ts";
import { asFatal } from "./log-contexts.ts";
import { CatalogueChanges } from "./named-logs/catalogue-changes.ts";
import { type ClosedLog, canBecomeNonVoter } from "./named-logs/closed-log.ts";
import { followCluster } from "./named-logs/follow-cluster.ts";
import { IncomingLogs } from "./named-logs/incoming-logs.ts";
import { LogMembers } from "./named-logs/log-members.ts";
import { NamedLogs } from "./named-logs/named-logs.ts";
import { RemoteEraser } from "./named-logs/remote-eraser.ts";
import { whyUnreadable } from "./named-logs/why-unreadable.ts";
import type { CatalogueApi, NodeApi, LogApi } from "./node-api.ts";
import type { NodeDependencies } from "./node-dependencies.ts";
import { addNodeMetrics } from "./observers/node-gauges.ts";
import { problemsOfNode, problemsOfPeer } from "./observers/node-problems.ts";
import { whyNotReady } from "./observers/readiness.ts";
import { ClusterBootstrap } from "./peers/cluster-bootstrap.ts";
import { nodePeerHandler } from "./peers/node-peer-handler.ts";

/** The interval at which a waiting node repeats why it is waiting. */
const REMIND_EVERY_MS = 600_000;

/**
 * One node: a process with its data directory, its identity, its peers and its logs.
 * Calls that arrive before its start is over fail with the reason why the node is not ready.
 */
export class LogNode implements NodeApi {
  readonly nodeId: NodeId;
  readonly incoming: IncomingLogs;
  readonly catalogue: CatalogueApi;
  readonly #deps: NodeDependencies;
  readonly #directory: DataDirectory;
  readonly #default: LocalLog;
  /** The context of the default log, whose trace and metrics are also those of the node. */
  readonly #context: LocalLogContext;
  readonly #named: NamedLogs;
  readonly #members: LogMembers;
  readonly #eraser: RemoteEraser;
  readonly #storeOwner: StoreOwner;
  readonly #bootstrap: ClusterBootstrap;
  readonly #copy: CopyDetector;
  readonly #diskId: DiskIdReplacement;
  readonly #exclusion: Exclusion;
  readonly #space: DiskSpaceMonitor;
  /** Resolves when the node has joined its cluster and opened the log, or was stopped before. */
  #joined = Promise.resolve();
  #waitingSaidMs = 0;
  #halted = false;
  #reportPace: Pace | undefined;
  #closed = false;

  /**
   * Starts a node, and resolves once it listens for peers. The node then joins and recovers in the
   * background, and reports fatal errors through `deps.halt`. The numbers are those of "A start"
   * in docs/internals/architecture.md.
   * @throws FatalError when the directory or the address cannot be used
   */
  static async start(options: NodeOptions, deps: NodeDependencies): Promise<LogNode> {
    const { fileSystem, random, transport } = deps;
    const { nodeId, dataDirectory, space = DEFAULT_SPACE_MARKS } = options;
    const budgets = new NodeBudgets(options, deps);

    // 1. Lock the directory, read the identity, the term and the vote, and count this start.
    const directory = await openDataDirectory(fileSystem, dataDirectory, {
      nodeId,
      random,
      space,
      ...logOptions(options, budgets),
    });
    const node = new LogNode(options, deps, budgets, directory);
    const log = node.#default;
    const { fail, members, tracer } = log.context;
    const { handshakes, marks } = log.validation;

    // 2. Listen for the other nodes.
    try {
      await transport.start(node.#peerHandler());
    } catch (thrown) {
      await directory.close();
      throw thrown;
    }
    budgets.processor.start(() => tracer.trace("processor.short"));
    tracer.trace("node.started", { incarnation: directory.hardState.current.incarnation });

    // The other steps may wait for other nodes, so the caller does not wait for them.
    const inBackground = async (): Promise<void> => {
      // 3. Found or join the cluster, unless this disk has done so before.
      const wait = (reason: string) => node.#wait(reason);
      const formedBefore = directory.identity.current.cluster?.formed === true;
      const cluster = await node.#bootstrap.join(wait);
      if (cluster === undefined || node.#closed) return;
      members.joined(cluster);
      if (!formedBefore) {
        const { clusterId } = cluster;
        tracer.trace(marks.ownDiskIsVoter ? "cluster.formed" : "cluster.joined", { clusterId });
      }

      // 4. Greet the other members, who say what they remember of this disk. This comes before the
      // recovery, which may need a file from a member that only the log names.
      handshakes.start();
      const introduced = node.#bootstrap.introduce(cluster).catch(fail);

      // 5. Recover the default log, and start its Raft core. A node that is alone leads and writes
      // at once, before the first regular check of the space.
      wait(RECOVERING);
      if (!node.hasPeers) await directory.space.releaseIfLow();
      if (node.#closed) return;
      const replica = await log.start((configuration) => node.#copy.check(configuration, wait));
      if (replica === undefined) return;
      node.#space.start();

      // 6. Open the named logs in the same way, and then start a new journal.
      followCluster(replica, budgets, node.#named, node.#members, node.#eraser);
      log.changed();

      // 7. Greet the members that were not known in step 4.
      await introduced;
      handshakes.start();
    };

    node.#joined = inBackground().catch(fail);
    return node;
  }

  private constructor(
    options: NodeOptions,
    deps: NodeDependencies,
    budgets: NodeBudgets,
    directory: DataDirectory,
  ) {
    const { clock, transport } = deps;
    const host: LogHost = {
      deps,
      budgets,
      startedAtMs: clock.nowMs(),
      isSilent: () => this.#diskId.isRunning,
      isStarting: () => this.#named.isStarting,
      whyNotParticipating: () => this.#exclusion.reason,
      diskForgot: (reason) => this.#diskId.diskForgot(reason),
      rangeOf: (id) => this.find(id)?.recoveredReplica?.state,
      isDeleted: (id) => {
        const { catalogue } = this.#default.recoveredReplica?.state ?? {};
        return id !== DEFAULT_LOG.id && catalogue !== undefined && hasDeleted(catalogue, id);
      },
      neighbour: (id) => this.find(id)?.recoveredReplica?.consumers,
      keysOf: (id) => this.find(id)?.recoveredReplica,
      storeOwner: () => this.#storeOwner,
      whyUnreadable: (id) => whyUnreadable(this.#default, id, this.find(id)?.recoveredReplica),
      fail: (thrown) => this.#halt(thrown),
    };

    this.nodeId = options.nodeId;
    this.#deps = deps;
    this.#directory = directory;

    this.#default = new LocalLog(host, {
      logRef: DEFAULT_LOG,
      options,
      directory,
      registry: deps.metrics ?? new NodeMetrics(),
      problems: () => {
        const own = problemsOfNode(
          this.#default,
          this.#named,
          this.#eraser,
          this.#copy,
          this.incoming,
        );
        return [...(deps.problems?.() ?? []), ...own];
      },
      connect: () => transport,
      removed: (leader, term) => this.#exclusion.removed(leader, term),
      unreached: (peer) => this.#exclusion.unreached(peer),
      catalogueHeard: (catalogue) => this.#named.catalogueHeard(catalogue),
    });
    const { context, validation } = this.#default;
    this.#context = context;
    this.#storeOwner = new StoreOwner(this.#default);

    const directories = new NamedDirectories(budgets.sharedDisk, options.dataDirectory, directory, {
      ...logOptions(options, budgets),
      diskForgot: (reason) => this.#diskId.diskForgot(reason),
      canBecomeNonVoter: () => canBecomeNonVoter(this.#default),
    });
    const incoming = new IncomingLogs(this.#default, directories, directory.space, () =>
      this.#named.all(),
    );
    this.incoming = incoming;
    this.#named = new NamedLogs(host, this.#default, directories, incoming);
    this.#members = new LogMembers(this.#default, this.#named);
    this.#eraser = new RemoteEraser(this.#default);
    this.catalogue = new CatalogueChanges(this.#default, incoming);

    this.#diskId = new DiskIdReplacement(this.#default, this.#named, directory, transport);
    this.#exclusion = new Exclusion(this.#default);
    this.#space = monitorSpace(this.#default, this.#named, directory.space);

    addNodeMetrics(this, this.#default, directory.journal, this.#space);

    context.members.onChange(() => {
      this.#exclusion.membersChanged();
      for (const log of this.#named.all()) log.context.members.clusterChanged();
    });

    this.#bootstrap = new ClusterBootstrap(
      { ...context, transport },
      directory.identity,
      validation,
    );
    this.#copy = new CopyDetector({ ...context, transport }, validation);
  }

  get defaultLog(): LogApi {
    return this.#default;
  }

  find(id: LogId): LocalLog | ClosedLog | undefined {
    return id === DEFAULT_LOG.id ? this.#default : this.#named.find(id);
  }

  logById(id: LogId): LogApi {
    return this.find(id) ?? this.#named.get(id);
  }

  waitForLeader(id: LogId, signal: AbortSignal): Promise<void> {
    return this.#named.waitForLeader(id, signal);
  }

  named(name: PartitionName): LogApi | undefined {
    return isSamePartition(name, this.#default.name) ? this.#default : this.#named.named(name);
  }

  knowsLog(name: PartitionName): boolean {
    return this.#named.knows(name);
  }

  get lacksLogs(): boolean {
    return !this.#named.knowsAllUpTo(this.#deps.transport.newestLog?.() ?? 0);
  }

  logs(): readonly LogApi[] {
    return [this.#default, ...this.#named.withClosed()];
  }

  /** Whether a leader has told this node that it has not been added to the cluster yet. */
  get waitsToBeAdded(): boolean {
    return this.#exclusion.waitsToBeAdded;
  }

  /** Whether the cluster has other members. A node that knows no voter is about to join some. */
  get hasPeers(): boolean {
    const { peers, voters } = this.#context.members;
    return peers.length > 0 || voters.length === 0;
  }

  logsAwaiting(nodeId: NodeId): readonly string[] {
    return this.#members.awaitedBy(nodeId);
  }

  onMembersChange(listener: () => void): void {
    this.#context.members.onChange(listener);
  }

  get hasStateMachine(): boolean {
    return this.#default.validation.hasStateMachine;
  }

  get limits(): NodeLimits {
    return this.#context.budgets.limits;
  }

  get processor(): ProcessorLoad {
    return this.#context.budgets.processor;
  }

  problemsOfPeer(nodeId: NodeId): readonly Problem[] {
    return problemsOfPeer(this.#context.budgets, nodeId);
  }

  whyNotReady(): string | undefined {
    const { logs = [] } = this.#default.recoveredReplica?.state.catalogue ?? {};
    return whyNotReady(this.#default, logs, ({ id }) => this.#named.find(id));
  }

  metrics(prefixes?: readonly string[]): readonly MetricFamily[] {
    const merged = new MergedMetrics();
    for (const ofLog of this.metricsByLog(prefixes)) merged.add(ofLog);
    return merged.families().map(wholeFamily);
  }

  get reportPace(): Pace {
    return (this.#reportPace ??= new Pace(this.#deps.scheduler, this.#deps.clock));
  }

  *metricsByLog(prefixes?: readonly string[]): Iterable<LogMetrics> {
    yield { log: undefined, families: this.#default.metrics(prefixes) };
    for (const { id } of this.#named.withClosed()) {
      // The log may have been closed or deleted while the caller paused.
      const log = this.#named.withClosed().find((one) => one.id === id);
      if (log !== undefined) yield { log: log.name, families: log.metrics(prefixes) };
    }
  }

  /**
   * Prepares a shutdown by transferring the leadership of every log that this node leads, so that
   * no client waits for an election. If a transfer fails, the others elect a leader after this node
   * has closed. This node accepts no leadership afterwards.
   */
  async resign(): Promise<void> {
    await Promise.all([this.#default, ...this.#named.all()].map((log) => log.resign()));
  }

  /**
   * Ends all calls, syncs what was written, and closes the files. Appends that are still undecided
   * fail with the outcome `unknown`.
   */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#stop(new LogError("CLOSED", `${this.nodeId} is shutting down`));
    await this.#deps.transport.close();
    await this.#joined;
    await this.#named.close();
    // The default log closes last, because its directory holds the lock.
    await this.#default.close();
    this.#context.tracer.trace("node.stopped");
  }

  #peerHandler(): PeerHandler {
    const { authenticates = false } = this.#deps.transport;
    const oldCopy = new OldCopyDetector(this.#default, authenticates, (evidence) =>
      retireOldCopy(this.#context, this.#directory, evidence),
    );
    const guards = { copy: this.#copy, oldCopy, diskId: this.#diskId, exclusion: this.#exclusion };
    return nodePeerHandler(this.#default, this.#named, this.catalogue, guards);
  }

  #wait(reason: string): void {
    const nowMs = this.#context.clock.nowMs();
    if (this.#closed) return;
    if (this.#default.waiting === reason && nowMs - this.#waitingSaidMs < REMIND_EVERY_MS) return;
    this.#waitingSaidMs = nowMs;
    this.#context.tracer.trace("cluster.waiting", { reason });
    this.#default.wait(reason);
  }

  #halt(thrown: unknown): void {
    if (this.#halted || this.#closed) return;
    this.#halted = true;
    const { isAlone } = this.#default.validation.marks;
    const error =
      thrown instanceof CorruptionError && isAlone ? thrown.withoutPeers() : asFatal(thrown);
    this.#stop(new LogError("UNAVAILABLE", `${this.nodeId} has halted`));
    this.#context.tracer.trace("node.halted", { kind: error.kind, reason: error.message });
    this.#deps.halt(error);
  }

  /** Stops starting new work, and fails all waiting calls with `error`. */
  #stop(error: LogError): void {
    this.#bootstrap.stop();
    this.#space.stop();
    this.#context.budgets.processor.stop();
    this.#directory.journal.writer?.stop();
    this.#members.stop();
    this.#eraser.stop();
    this.#default.stop(error);
    this.#named.stop(error);
  }
}

function logOptions(options: NodeOptions, { storage }: NodeBudgets): LogOptions {
  return {
    budgets: storage,
    cacheBytes: Math.min(2 * options.maxAppendEntriesBytes, MAX_TAIL_CACHE_BYTES),
  };
}
