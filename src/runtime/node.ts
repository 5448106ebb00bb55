import type { NodeId, Term } from "../common/brand.ts";
import { FatalError, LogError } from "../common/errors.ts";
import { RECOVERING } from "../common/event-text.ts";
import { MAX_TAIL_CACHE_BYTES } from "../common/limits.ts";
import { DEFAULT_LOG, type LogId } from "../common/log-id.ts";
import { Pace } from "../common/pace.ts";
import type { NodeLimits } from "../common/node-limits.ts";
import { hasDeleted } from "../statemachine/catalogue.ts";
import { type DataDirectory, openDataDirectory, withNewDisk } from "../storage/data-directory.ts";
import { CorruptionError } from "../storage/disk/corruption.ts";
import { DEFAULT_SPACE_MARKS, type DirectorySpace } from "../storage/disk/reserve.ts";
import type { LogOptions } from "../storage/log-directory.ts";
import { NamedDirectories } from "../storage/named-directories.ts";
import type { PeerHandler } from "../transport/peer-transport.ts";
import { replaceOldCopy } from "../wire/answers/superseded.ts";
import { NodeBudgets } from "./budgets/budgets.ts";
import type { LogContext, NodeOptions, NodePorts } from "./context.ts";
import { DiskSpaceMonitor } from "./guards/disk-space-monitor.ts";
import { LocalLog, type LogHost } from "./local-log.ts";
import { asFatal } from "./log-context.ts";
import { CatalogueChanges } from "./features/named-logs/catalogue-changes.ts";
import { type ClosedLog, canBecomeNonVoter } from "./features/named-logs/closed-log.ts";
import { LogMembers } from "./features/named-logs/log-members.ts";
import { NamedLogs } from "./features/named-logs/named-logs.ts";
import { RemoteEraser } from "./features/named-logs/remote-eraser.ts";
import { answerWantedTopic } from "./features/named-logs/wanted-topics.ts";
import {
  type LogMetrics,
  MergedMetrics,
  type MetricFamily,
  NodeMetrics,
  wholeFamily,
} from "./observers/metrics/metrics.ts";
import { addNodeGauges, addReadinessGauges } from "./observers/metrics/node-gauges.ts";
import type { CatalogueApi, NodeApi, LogApi } from "./node-api.ts";
import { ClusterBootstrap } from "./peers/cluster-bootstrap.ts";
import { CopyDetector } from "./guards/copy-detector.ts";
import { OldCopyDetector } from "./guards/old-copy.ts";
import { isEventLoopBusy } from "./guards/peer-delays.ts";
import { type Problem, problemsOf } from "./observers/problems.ts";
import type { Leadership } from "./replica/leadership.ts";
import type { ProcessorLoad } from "./guards/event-loop-monitor.ts";
import { whyNotReady } from "./observers/readiness.ts";
import type { Replica } from "./replica/replica.ts";

/** The interval at which a waiting node repeats why it is waiting. */
const REMIND_EVERY_MS = 600_000;

/**
 * One node: a process with its data directory, its identity, its peers and its logs.
 *
 * At startup the node locks the directory and reads its state files, starts listening for peers,
 * and founds or joins the cluster (once for each disk). It then recovers and starts the default
 * log, followed by the named logs. Calls that arrive earlier fail with the reason why the node is
 * not ready.
 */
export class LogNode implements NodeApi {
  readonly nodeId: NodeId;
  readonly catalogue: CatalogueApi;
  readonly #ports: NodePorts;
  readonly #directory: DataDirectory;
  readonly #default: LocalLog;
  /** The context of the default log, whose trace and metrics are also those of the node. */
  readonly #context: LogContext;
  readonly #named: NamedLogs;
  readonly #members: LogMembers;
  readonly #eraser: RemoteEraser;
  readonly #bootstrap: ClusterBootstrap;
  readonly #copy: CopyDetector;
  readonly #space: DiskSpaceMonitor;
  /** Resolves when the node has joined its cluster and opened the log, or was stopped before. */
  #joined = Promise.resolve();
  #waitingSaidMs = 0;
  #halted = false;
  /** Set while the disk is getting a new id. The node sends nothing until that id is durable. */
  #diskIdReplacement: Promise<void> | undefined;
  #isUnreached = false;
  /**
   * Advice for the operator if this node received its log from a leader whose entry that added the
   * node was lost.
   */
  #notAdded: string | undefined;
  /** The peers that refuse this node, with their reasons. */
  readonly #refusedBy = new Map<NodeId, string>();
  #reportPace: Pace | undefined;
  #closed = false;

  private constructor(
    options: NodeOptions,
    ports: NodePorts,
    budgets: NodeBudgets,
    directory: DataDirectory,
  ) {
    const { clock, transport } = ports;
    const host: LogHost = {
      ports,
      budgets,
      startedAtMs: clock.nowMs(),
      isSilent: () => this.#diskIdReplacement !== undefined,
      whyNotParticipating: () => this.#whyNotParticipating(),
      diskForgot: (reason) => this.#diskForgot(reason),
      rangeOf: (id) => this.find(id)?.recoveredReplica?.state,
      isDeleted: (id) => {
        const { catalogue } = this.#default.recoveredReplica?.state ?? {};
        return id !== DEFAULT_LOG.id && catalogue !== undefined && hasDeleted(catalogue, id);
      },
      neighbour: (id) => this.find(id)?.recoveredReplica?.consumers,
      whyUnreadable: (id) => this.#whyUnreadable(id),
      fail: (thrown) => this.#halt(thrown),
    };

    this.nodeId = options.nodeId;
    const registry = ports.metrics ?? new NodeMetrics();
    this.#ports = ports;
    this.#directory = directory;

    this.#default = new LocalLog(host, {
      logRef: DEFAULT_LOG,
      options,
      directory,
      registry,
      problems: () => this.#ownProblems(),
      connect: () => transport,
      removed: (leader, term) => this.#removed(leader, term),
      unreached: (peer) => this.#unreached(peer),
      catalogueHeard: (catalogue) => this.#named.catalogueHeard(catalogue),
    });
    const { context, validation } = this.#default;
    this.#context = context;

    const directories = new NamedDirectories(budgets.sharedDisk, options.dataDirectory, directory, {
      ...logOptions(options, budgets),
      diskForgot: (reason) => this.#diskForgot(reason),
      canBecomeNonVoter: () => canBecomeNonVoter(this.#default),
    });
    this.#named = new NamedLogs(host, this.#default, directories);
    this.#members = new LogMembers(this.#default, this.#named);
    this.#eraser = new RemoteEraser(this.#default);
    this.catalogue = new CatalogueChanges(this.#default);
    this.#space = this.#monitorSpace(context, directory.space);

    registry.gauge("balsa_node_info", "Always 1; the label has the name of the node.", () => [
      { labels: { node_id: this.nodeId }, value: 1 },
    ]);
    addNodeGauges(
      registry,
      () => this.#default.status(),
      () => this.#space.free,
    );
    registry.counted(
      "balsa_wal_journal_full_total",
      "Times that appends found the journal full, and had to wait for the disk.",
      () => directory.journal.writer?.timesFull ?? 0,
    );
    registry.counted(
      "balsa_event_loop_delay_seconds_total",
      "Time for which events were overdue, because the node was busy, throttled or paused.",
      () => budgets.processor.lostMs / 1000,
    );
    addReadinessGauges(registry, this, validation.handshakes);

    context.members.onChange(() => {
      this.#notAdded = undefined;
      for (const log of this.#named.all()) log.context.members.clusterChanged();
    });

    this.#bootstrap = new ClusterBootstrap(
      { ...context, transport },
      directory.identity,
      validation,
    );
    this.#copy = new CopyDetector({ ...context, transport }, validation);
  }

  #monitorSpace(context: LogContext, space: DirectorySpace): DiskSpaceMonitor {
    space.claimedBytes = () => {
      const logs = [this.#default, ...this.#named.all()];
      return logs.reduce((sum, log) => sum + (log.recoveredReplica?.checkpointRoom ?? 0), 0);
    };
    return new DiskSpaceMonitor(context, space, (low) => {
      this.#default.recoveredReplica?.diskSpaceChanged(low);
      this.#named.diskSpaceChanged(low);
    });
  }

  /**
   * Starts a node, and resolves once it listens for peers. The node then joins and recovers in the
   * background, and reports fatal errors through `ports.halt`.
   * @throws FatalError when the directory or the address cannot be used
   */
  static async start(options: NodeOptions, ports: NodePorts): Promise<LogNode> {
    const { fileSystem, random, transport } = ports;
    const { nodeId, dataDirectory, space = DEFAULT_SPACE_MARKS } = options;
    const budgets = new NodeBudgets(options, ports);
    const directory = await openDataDirectory(fileSystem, dataDirectory, {
      nodeId,
      random,
      space,
      ...logOptions(options, budgets),
    });

    const node = new LogNode(options, ports, budgets, directory);
    try {
      await transport.start(node.#peerHandler());
    } catch (thrown) {
      await directory.close();
      throw thrown;
    }

    budgets.processor.start(() => node.#context.tracer.trace("processor.short"));
    const { incarnation } = directory.hardState.current;
    node.#context.tracer.trace("node.started", { incarnation });
    node.#joined = node.#join().catch(node.#context.fail);
    return node;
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

  named(name: string): LogApi | undefined {
    return name === this.#default.name ? this.#default : this.#named.named(name);
  }

  logs(): readonly LogApi[] {
    return [this.#default, ...this.#named.withClosed()];
  }

  /** Whether a leader has told this node that it has not been added to the cluster yet. */
  get waitsToBeAdded(): boolean {
    return this.#notAdded !== undefined;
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

  get limits(): NodeLimits {
    return this.#context.budgets.limits;
  }

  /** Calls `listener` when many logs are waiting for their first leader, and when that ends. */
  onManyStarting(listener: (areMany: boolean) => void): void {
    const { starting } = this.#context.budgets;
    starting.onChange(listener);
    if (starting.areMany) listener(true);
  }

  get processor(): ProcessorLoad {
    return this.#context.budgets.processor;
  }

  problemsOfPeer(nodeId: NodeId): readonly Problem[] {
    const lostShare = this.#context.budgets.peerDelays.lostShare(nodeId) ?? 0;
    return problemsOf({
      processorShort: isEventLoopBusy(lostShare) ? lateText(lostShare) : undefined,
    });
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
    return (this.#reportPace ??= new Pace(this.#ports.scheduler, this.#ports.clock));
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
    await Promise.all(this.#all().map((log) => log.resign()));
  }

  /**
   * Ends all calls, syncs what was written, and closes the files. Appends that are still undecided
   * fail with the outcome `unknown`.
   */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#stop(new LogError("CLOSED", `${this.nodeId} is shutting down`));
    await this.#ports.transport.close();
    await this.#joined;
    await this.#named.close();
    // The default log closes last, because its directory holds the lock.
    await this.#default.close();
    this.#context.tracer.trace("node.stopped");
  }

  #all(): readonly LocalLog[] {
    return [this.#default, ...this.#named.all()];
  }

  #whyUnreadable(id: LogId): string | undefined {
    const replica = this.find(id)?.recoveredReplica;
    const why = replica === undefined ? "it is not open here" : this.#whyStuck(replica.leader);
    if (why === undefined) return undefined;
    const { logs = [] } = this.#default.recoveredReplica?.state.catalogue ?? {};
    const log = [DEFAULT_LOG, ...logs].find((one) => one.id === id);
    // The message names the log by its id, because whoever reads it may have no permission to see
    // the log's name.
    return log && `it needs the log with the id ${id}, but ${why}`;
  }

  #whyStuck({ leaderId, stoppedBy }: Leadership): string | undefined {
    if (stoppedBy !== undefined || leaderId !== undefined) return stoppedBy?.message;
    // This node knows no leader of the log. If it cannot reach some voter, the other nodes may have
    // a leader and be able to read the log. Only in that case is a problem of this node reported.
    const unreached = this.#context.members.voters.find((one) => this.#isCutOffFrom(one));
    return unreached && `this node knows no leader of it, and does not reach ${unreached}`;
  }

  /**
   * Whether this node cannot reach the member `nodeId`. If this node leads the default log, it also
   * checks for unanswered heartbeats, which reveal an outage much sooner than a failed handshake
   * does.
   */
  #isCutOffFrom(nodeId: NodeId): boolean {
    if (nodeId === this.nodeId) return false;
    const { clock, options } = this.#context;
    const progress = this.#default.status().raft?.peers.find(({ peer }) => peer === nodeId);
    const silentMs = clock.nowMs() - (progress?.lastContactMs ?? Number.POSITIVE_INFINITY);
    if (silentMs > 2 * options.electionTimeoutMsMax) return true;
    return !this.#default.validation.handshakes.isReachable(nodeId);
  }

  #ownProblems(): readonly Problem[] {
    const unknown = this.#named.unknownPaths.join(", ");
    const slow = "its link was much slower than those between the other nodes when it last led";
    const { isShort, lostShare } = this.#context.budgets.processor;
    const own = problemsOf({
      addressOutdated: this.#copy.problem,
      conflict: this.#named.conflict,
      processorShort: isShort ? lateText(lostShare) : undefined,
      syncsSlow: this.#context.budgets.syncs.problem,
      linkSlow: this.#default.validation.link.isSlow ? slow : undefined,
      remoteDelayed: this.#eraser.delay,
      unknownDirectory: unknown === "" ? undefined : `no list of its logs has ${unknown}`,
    });
    return [...(this.#ports.problems?.() ?? []), ...own];
  }

  async #join(): Promise<void> {
    const { members, tracer } = this.#context;
    const { handshakes, marks } = this.#default.validation;
    const formedBefore = this.#directory.identity.current.cluster?.formed === true;
    const cluster = await this.#bootstrap.join((reason) => this.#wait(reason));
    if (cluster === undefined || this.#closed) return;

    members.joined(cluster);
    if (!formedBefore) {
      tracer.trace(marks.ownDiskIsVoter ? "cluster.formed" : "cluster.joined", {
        clusterId: cluster.clusterId,
      });
    }

    handshakes.start();
    // The recovery may need a file from a member that only the log names.
    const introduced = this.#bootstrap.introduce(cluster).catch(this.#context.fail);

    this.#wait(RECOVERING);
    // A node that is alone leads and writes at once, before the first regular check of the space.
    if (!this.hasPeers) await this.#directory.space.releaseIfLow();
    if (this.#closed) return;
    const replica = await this.#default.start((configuration) =>
      this.#copy.check(configuration, (reason) => this.#wait(reason)),
    );
    if (replica === undefined) return;

    this.#space.start();
    this.#followCluster(replica);
    this.#default.changed();

    await introduced;
    handshakes.start();
  }

  /** Keeps the named logs and their members in line with what the default log says. */
  #followCluster(replica: Replica): void {
    const { state } = replica;
    let { catalogue, clusterVersion, configuration, encryptionKeys } = state;
    replica.onStateChange(() => {
      const isSame =
        clusterVersion === state.clusterVersion && encryptionKeys === state.encryptionKeys;
      if (!isSame || configuration !== state.configuration) this.#context.budgets.checks.alert();
      ({ clusterVersion, encryptionKeys } = state);

      if (catalogue === state.catalogue && configuration === state.configuration) return;
      ({ catalogue, configuration } = state);
      this.#named.catalogueChanged();
      this.#members.wake();
      this.#eraser.wake();
    });

    this.#named.start();
    this.#eraser.wake();
    this.#members.wake();
  }

  #peerHandler(): PeerHandler {
    const { tracer, members } = this.#context;
    const { peerHandler, validation } = this.#default;
    const { authenticates = false } = this.#ports.transport;
    const oldCopy = new OldCopyDetector(this.#default, authenticates, (evidence) =>
      this.#retire(evidence),
    );

    return {
      ...peerHandler,
      meet: async (theirs) => {
        this.#copy.called(theirs);
        const answer =
          theirs.wantedTopic === undefined
            ? peerHandler.meet(theirs)
            : answerWantedTopic(this.#default, this.catalogue, theirs, theirs.wantedTopic);
        return oldCopy.called(theirs, await answer);
      },
      identity: () => validation.ours(),
      isMember: (peer) => members.isMember(peer),
      // A leader trusts the addresses in its own log, because no log is newer.
      addressOf: (peer) =>
        this.#default.recoveredReplica?.leader.role === "leader"
          ? members.peerAddress(peer)
          : members.likelyAddress(peer),
      unexpected: this.#default.unexpected,
      strangerCalled: () => validation.handshakes.askAll(),
      checkPeer: (peer, answered) => {
        if (this.#diskIdReplacement !== undefined) {
          return `${this.nodeId} is getting another disk id`;
        }

        const refusal = validation.refusal(peer);
        if (refusal !== undefined) {
          if (validation.isNews(peer, refusal)) {
            tracer.trace("peer.refused", { peer: peer.nodeId, reason: refusal });
          }
          return refusal;
        }

        if (answered) this.#refusedBy.delete(peer.nodeId);
        for (const log of this.#all()) log.validation.heard(peer, answered);
        return undefined;
      },
      refusedBy: (peer, reason) => {
        if (this.#refusedBy.get(peer) === reason) return;
        this.#refusedBy.set(peer, reason);
        // If the peer runs on an old copy of its directory, a handshake tells it so.
        validation.handshakes.soon(peer);
      },
    };
  }

  #diskForgot(reason: string): Promise<void> {
    if (this.#closed || this.#halted) return this.#saveNewDisk(reason);
    this.#diskIdReplacement ??= this.#replaceDiskId(reason);
    return this.#diskIdReplacement;
  }

  /** Gives the disk a new id before this node sends anything else (docs/internals/repair.md). */
  async #replaceDiskId(reason: string): Promise<void> {
    const { tracer, metrics } = this.#context;
    for (const log of this.#all()) log.recoveredReplica?.core.hold();
    await this.#saveNewDisk(reason);
    if (this.#closed || this.#halted) return;

    metrics.peers.steppedDown();
    this.#ports.transport.introduceAgain();
    this.#diskIdReplacement = undefined;
    tracer.trace("disk.forgot", { reason });

    for (const log of this.#all()) {
      log.recoveredReplica?.core.release({ type: "votingRevoked" });
      log.changed();
    }
  }

  #saveNewDisk(reason: string): Promise<void> {
    const { random } = this.#context;
    return this.#directory.identity.update((current) => withNewDisk(current, random, reason));
  }

  /**
   * Ends a node that has led on an old copy of its directory, and keeps it from starting again. A
   * new disk id would not do, because its log may have entries that contradict the cluster's.
   */
  async #retire(evidence: string): Promise<void> {
    const retired =
      `the data directory of ${this.nodeId} is an old copy: ${evidence}; ` +
      replaceOldCopy(this.nodeId);
    await this.#directory.identity.update((current) => ({ ...current, retired }));
    this.#halt(new FatalError("config", retired));
  }

  /**
   * Handles the report of `leader`, elected in `term`, that this node is not a member. The node
   * halts, or waits to be added if it never was a member.
   */
  #removed(leader: NodeId, term: Term): void {
    const { lastIndex = 0, lastTerm = 0 } = this.#default.recoveredReplica?.core.status() ?? {};
    // A node without a log waits anyway, and a leader of a later term may have added the node
    // again.
    if (lastIndex === 0 || term < lastTerm) return;

    const { peerAddress = "HOST:PORT" } = this.#context.options;
    const add = `balsa members add ${this.nodeId} ${peerAddress}`;
    if (this.#default.recoveredReplica?.wasMember === false) {
      this.#notAdded = `is not added yet: run \`${add}\``;
      return;
    }

    const message =
      `${this.nodeId} was removed from its cluster, says its leader ${leader}, and ends; ` +
      `to use it again, run \`${add}\` before you start it`;
    this.#halt(new FatalError("removed", message));
  }

  /** Traces, only once, that the other members cannot reach this node at its recorded address. */
  #unreached(peer: NodeId): void {
    if (this.#isUnreached) return;
    this.#isUnreached = true;
    const { members, options, tracer } = this.#context;
    const { peerAddress } = options;
    const address = members.node(this.nodeId)?.peerAddress ?? members.peerAddress(this.nodeId);
    const isMoved = peerAddress !== undefined && peerAddress !== address;
    const repair = isMoved ? `balsa members update ${this.nodeId} ${peerAddress}` : undefined;
    tracer.trace("node.unreached", { peer, address, repair });
  }

  #whyNotParticipating(): string | undefined {
    if (this.#notAdded !== undefined) return this.#notAdded;
    const [refused] = this.#refusedBy;
    if (refused === undefined) return undefined;
    const [peer, why] = refused;
    return `${peer} refuses this node: ${why}`;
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
    this.#ports.halt(error);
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

function lateText(lostShare: number): string {
  const percent = Math.round(100 * lostShare);
  return `it is short of CPU time, and runs late for ${percent} % of the time`;
}
