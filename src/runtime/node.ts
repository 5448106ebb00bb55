import { AssertionError } from "../common/assert.ts";
import { type NodeId, Offset, type Term } from "../common/brand.ts";
import { FatalError, LogError } from "../common/errors.ts";
import { MAX_TAIL_CACHE_BYTES } from "../common/limits.ts";
import type { TraceEvent } from "../common/trace.ts";
import { inlineWorkers } from "../storage/compaction/index.ts";
import { type DataDirectory, openDataDirectory, withNewDisk } from "../storage/data-directory.ts";
import { DEFAULT_SPACE_MARKS } from "../storage/index.ts";
import type { FetchAnswer, FetchRequest, PeerHandler } from "../transport/peer-transport.ts";
import { batchCodec } from "../wire/record-batch.ts";
import { ClusterMembers } from "./cluster-members.ts";
import { type NodeContext, type NodeOptions, type NodePorts, pause } from "./context.ts";
import { DiskSpaceMonitor } from "./disk-space-monitor.ts";
import { type MetricFamily, NodeMetrics } from "./metrics/metrics.ts";
import { addNodeGauges } from "./metrics/node-gauges.ts";
import { RuntimeMetrics } from "./metrics/runtime-metrics.ts";
import type { CatalogueApi, NodeApi, NodeLogApi, NodeStatus } from "./node-api.ts";
import { ClusterBootstrap } from "./peers/cluster-bootstrap.ts";
import { PeerValidation } from "./peers/peer-validation.ts";
import { addReplicaGauges, addStatusGauges } from "./replica/gauges.ts";
import type { LogApi, LogStatus } from "./replica/log-api.ts";
import { addLogGauges } from "./replica/maintenance/log-statistics.ts";
import { Replica } from "./replica/replica.ts";
import { Tracer } from "./tracer.ts";

/** A node that waits to be added says so again after this. */
const REMIND_EVERY_MS = 600_000;

/**
 * One node: a process with its data directory, its identity, its peers, and a replica of the log.
 * It starts in this order: it locks the directory and reads its records; the transport listens; the
 * node founds or joins the cluster (once in the life of a disk); the replica recovers the log and
 * starts. Calls that come earlier fail with the reason why the node is not ready.
 */
export class LogNode implements NodeApi {
  readonly nodeId: NodeId;
  readonly #ports: NodePorts;
  readonly #context: NodeContext;
  readonly #directory: DataDirectory;
  readonly #validation: PeerValidation;
  readonly #bootstrap: ClusterBootstrap;
  readonly #space: DiskSpaceMonitor;
  readonly #metrics: NodeMetrics;
  readonly #listeners = new Set<() => void>();
  readonly #startedAtMs: number;
  /** Resolves when the node has joined its cluster and opened the log, or was stopped before. */
  #joined = Promise.resolve();
  #replica: Replica | undefined;
  #waiting: string | undefined = "starting";
  #waitingSaidMs = 0;
  #halted = false;
  /** The disk is getting another id: the node sends nothing until that is durable. */
  #silent = false;
  #isUnreached = false;
  /** What to do about a log that came from a leader which lost the entry that added this node. */
  #notAdded: string | undefined;
  /** Peers that refuse this node, and why. */
  readonly #refusedBy = new Map<NodeId, string>();
  #closed = false;

  private constructor(options: NodeOptions, ports: NodePorts, directory: DataDirectory) {
    const metrics = ports.metrics ?? new NodeMetrics();
    const context = this.#makeContext(options, ports, new RuntimeMetrics(metrics, ports.clock));
    this.nodeId = options.nodeId;
    this.#ports = ports;
    this.#context = context;
    this.#directory = directory;
    this.#metrics = metrics;
    this.#startedAtMs = ports.clock.nowMs();
    this.#space = new DiskSpaceMonitor(context, directory.space, (low) =>
      this.#replica?.diskSpaceChanged(low),
    );
    const status = () => this.status();
    addNodeGauges(metrics, status, () => this.#space.freeBytes);
    addStatusGauges(metrics, status);
    addLogGauges(metrics, () => this.#replica?.maintenance.statistics());
    addReplicaGauges(metrics, () => this.#replica?.statistics());
    this.#validation = new PeerValidation(context, directory, {
      admissionChanged: (peer, admitted) =>
        this.#replica?.core.post({ type: "peerAdmitted", peer, admitted }),
      diskForgot: (reason) => void this.#diskForgot(reason).catch(context.fail),
      removed: (leader, term) => this.#removed(leader, term),
      unreached: (peer) => this.#unreached(peer),
    });
    context.members.onChange(() => (this.#notAdded = undefined));
    this.#bootstrap = new ClusterBootstrap(context, directory.identity, this.#validation);
  }

  /**
   * Resolves once the node listens to its peers. It then joins and recovers by itself, and reports
   * errors that it cannot survive through `ports.halt`.
   * @throws FatalError when the directory or the address cannot be used
   */
  static async start(options: NodeOptions, ports: NodePorts): Promise<LogNode> {
    const { fileSystem, random, scheduler, transport } = ports;
    const { nodeId, dataDirectory, space = DEFAULT_SPACE_MARKS } = options;
    const directory = await openDataDirectory(fileSystem, dataDirectory, {
      nodeId,
      random,
      space,
      scheduler,
      cacheBytes: Math.min(2 * options.maxAppendEntriesBytes, MAX_TAIL_CACHE_BYTES),
    });
    const node = new LogNode(options, ports, directory);
    try {
      await transport.start(node.#peerHandler());
    } catch (thrown) {
      await directory.close();
      throw thrown;
    }
    const { incarnation } = directory.hardState.current;
    node.#context.tracer.trace("node.started", { incarnation });
    node.#joined = node.#join().catch(node.#context.fail);
    return node;
  }

  readonly named = undefined;
  readonly deleted: AbortSignal = new AbortController().signal;

  get catalogue(): CatalogueApi {
    throw new LogError("UNAVAILABLE", "this node has only the default log");
  }

  of(logId: string | undefined): NodeLogApi {
    if (logId === undefined) return this;
    throw new LogError("UNAVAILABLE", "this node has only the default log");
  }

  logs(): readonly NodeLogApi[] {
    return [this];
  }

  get healthy(): boolean {
    return this.#replica?.healthy ?? false;
  }

  log(): LogApi {
    return this.#ready();
  }

  get recoveredLog(): LogApi | undefined {
    return this.#replica;
  }

  status(): NodeStatus {
    const { clock, members } = this.#context;
    const replica = this.#replica;
    return {
      clusterId: this.#directory.identity.current.cluster?.clusterId,
      waiting: this.#waiting ?? this.#apartBecause(),
      clusterVersion: this.#validation.clusterVersion,
      uptimeMs: clock.nowMs() - this.#startedAtMs,
      clientAddresses: members.addresses((nodeId) => members.clientAddress(nodeId)),
      peerAddresses: members.addresses((nodeId) => members.peerAddress(nodeId)),
      ...(replica?.status() ?? NOT_RECOVERED),
      get segments() {
        return replica?.segments() ?? [];
      },
    };
  }

  metrics(): readonly MetricFamily[] {
    return this.#metrics.collect();
  }

  trace(afterSeq?: number): readonly TraceEvent[] {
    return this.#context.tracer.recorded(afterSeq);
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Prepares the end of the node: if it leads, another node takes over first, so that no client
   * waits for an election. If none can, the others elect a leader when this node has closed.
   */
  async resign(): Promise<void> {
    if (this.#replica?.leader.role !== "leader") return;
    await this.#replica.transfer.request(undefined).catch(() => undefined);
  }

  /**
   * Ends all calls (undecided appends as `unknown`), syncs what was written, and closes the files.
   */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#stop(new LogError("CLOSED", `${this.nodeId} is shutting down`));
    await this.#context.transport.close();
    // Recovery writes files. None may be written when another process has locked the directory.
    await this.#joined;
    await this.#replica?.close();
    await this.#directory.close();
    this.#context.tracer.trace("node.stopped");
  }

  #makeContext(options: NodeOptions, ports: NodePorts, metrics: RuntimeMetrics): NodeContext {
    const { nodeId } = options;
    const { clock, encryption, fileSystem, random, scheduler, traceDetails = false } = ports;
    const trace = (event: TraceEvent) => {
      metrics.trace.traced(event);
      ports.trace(event);
    };
    const runPorts = {
      fileSystem,
      codec: batchCodec,
      encryption: encryption && { cipher: encryption, random },
      pause: (delayMs: number) => pause(scheduler, delayMs),
    };
    return {
      ...ports,
      nodeId,
      options,
      members: new ClusterMembers(options),
      compactionWorkers: ports.compactionWorkers ?? inlineWorkers(runPorts),
      tracer: new Tracer(nodeId, clock, trace, traceDetails),
      metrics,
      fail: (thrown) => this.#halt(thrown),
    };
  }

  async #join(): Promise<void> {
    const { members, tracer } = this.#context;
    const formedBefore = this.#directory.identity.current.cluster?.formed === true;
    const cluster = await this.#bootstrap.join((reason) => this.#wait(reason));
    if (cluster === undefined || this.#closed) return;
    members.joined(cluster);
    if (!formedBefore)
      tracer.trace(this.#validation.marks.ownDiskIsVoter ? "cluster.formed" : "cluster.joined", {
        clusterId: cluster.clusterId,
      });
    this.#validation.handshakes.start();
    this.#wait("recovering the log");
    const replica = await Replica.open(this.#context, this.#directory, this.#validation);
    if (this.#closed) return replica.close();
    this.#replica = replica;
    this.#waiting = undefined;
    replica.leader.onChange(() => this.#changed());
    replica.start();
    this.#space.start();
    this.#changed();
    await this.#bootstrap.introduce(cluster);
    this.#validation.handshakes.start();
  }

  #peerHandler(): PeerHandler {
    const { tracer, clock, members, metrics } = this.#context;
    const validation = this.#validation;
    return {
      identity: () => validation.ours(),
      isMember: (peer) => members.isMember(peer),
      // No log is newer than the leader's.
      addressOf: (peer) =>
        this.#replica?.leader.role === "leader"
          ? members.peerAddress(peer)
          : members.likelyAddress(peer),
      strangerCalled: () => validation.handshakes.askAll(),
      checkPeer: (peer, answered) => {
        if (this.#silent) return `${this.nodeId} is getting another disk id`;
        const refusal = validation.refusal(peer);
        if (refusal !== undefined) {
          if (validation.isNews(peer, refusal))
            tracer.trace("peer.refused", { peer: peer.nodeId, reason: refusal });
          return refusal;
        }
        if (answered) this.#refusedBy.delete(peer.nodeId);
        validation.heard(peer, answered);
        return undefined;
      },
      refusedBy: (peer, reason) => this.#refusedBy.set(peer, reason),
      received: (from, message) => {
        metrics.peers.received(from, message);
        return this.#replica?.messages.received(from, message);
      },
      streamOpened: (peer) => {
        metrics.peers.streamOpened(peer);
        tracer.trace("stream.opened", { peer });
      },
      streamBusy: (peer) => this.#replica?.core.post({ type: "streamBusy", peer }),
      streamClosed: (peer) => {
        metrics.peers.streamClosed(peer);
        tracer.trace("stream.closed", { peer });
        this.#replica?.core.post({ type: "streamClosed", peer });
      },
      meet: (theirs) => {
        const { nodeId } = theirs.identity;
        const wallMs = clock.wallMs();
        validation.called(theirs);
        const isRemoved = this.#replica?.hasRemoved(nodeId) === true;
        const standing = isRemoved ? "removed" : validation.standing(theirs.identity);
        return Promise.resolve({ ...validation.handshake(nodeId), wallMs, standing });
      },
      fetch: (from, request) => this.#fetch(from, request),
      piece: async (from, request) => this.#ready().fileServer.piece(from, request),
      snapshotStaged: async () => this.#ready().snapshotReceiver.staged(),
      snapshotOffered: async (from, offer) => this.#ready().snapshotReceiver.offered(from, offer),
    };
  }

  async #fetch(from: NodeId, request: FetchRequest): Promise<FetchAnswer> {
    const { diskId } = this.#validation.ours();
    const answer = await this.#ready().fetch(from, request);
    // The peer takes the answer as one of the disk that this node had when it was asked.
    if (!this.#silent && this.#validation.ours().diskId === diskId) return answer;
    throw new LogError("UNAVAILABLE", `${this.nodeId} has another disk id now`);
  }

  /** Gives the disk another id before anything else leaves this node (docs/internals/repair.md). */
  async #diskForgot(reason: string): Promise<void> {
    if (this.#silent || this.#closed || this.#halted) return;
    const { random, transport, tracer, metrics } = this.#context;
    this.#silent = true;
    this.#replica?.core.hold();
    const { identity } = this.#directory;
    await identity.save(withNewDisk(identity.current, random, reason));
    if (this.#closed || this.#halted) return;
    metrics.peers.steppedDown();
    transport.introduceAgain();
    this.#silent = false;
    tracer.trace("disk.forgot", { reason });
    this.#replica?.core.release({ type: "disowned" });
    this.#changed();
  }

  /** `leader`, which was elected in `term`, says that this node is no member: it ends or waits. */
  #removed(leader: NodeId, term: Term): void {
    const { lastIndex = 0, lastTerm = 0 } = this.#replica?.core.status() ?? {};
    // One without a log waits anyway. And a later leader than this one may have added it again.
    if (lastIndex === 0 || term < lastTerm) return;
    const { peerAddress = "HOST:PORT" } = this.#context.options;
    const add = `balsa members add ${this.nodeId} ${peerAddress}`;
    if (this.#replica?.wasMember === false) {
      this.#notAdded = `is not added yet: run \`${add}\``;
      return;
    }
    const message =
      `${this.nodeId} was removed from its cluster, says its leader ${leader}, and ends; ` +
      `to use it again, run \`${add}\` before you start it`;
    this.#halt(new FatalError("removed", message));
  }

  /** Says once that this node is not where the others look for it. */
  #unreached(peer: NodeId): void {
    if (this.#isUnreached) return;
    this.#isUnreached = true;
    const { members, options, tracer } = this.#context;
    const { peerAddress } = options;
    const address = members.peerAddress(this.nodeId);
    const isMoved = peerAddress !== undefined && peerAddress !== address;
    const repair = isMoved ? `balsa members update ${this.nodeId} ${peerAddress}` : undefined;
    tracer.trace("node.unreached", { peer, address, repair });
  }

  /** Why this node does not take part, or not fully, although it runs. */
  #apartBecause(): string | undefined {
    const { forgot } = this.#directory.identity.current;
    const { members } = this.#context;
    const { stoppedBy } = this.#replica?.leader ?? {};
    if (stoppedBy !== undefined) return `${stoppedBy.message}; ${stoppedBy.hint}`;
    if (members.voters.includes(this.nodeId) && !this.#validation.marks.ownDiskIsVoter) {
      const reason = forgot ?? "its disk is not the one that the cluster knows";
      return `does not vote: ${reason}; \`balsa members replace ${this.nodeId}\` changes that`;
    }
    if (this.#notAdded !== undefined) return this.#notAdded;
    const [refused] = this.#refusedBy;
    if (refused === undefined) return undefined;
    const [peer, why] = refused;
    return `${peer} refuses this node: ${why}`;
  }

  #wait(reason: string): void {
    const nowMs = this.#context.clock.nowMs();
    if (this.#closed) return;
    if (this.#waiting === reason && nowMs - this.#waitingSaidMs < REMIND_EVERY_MS) return;
    this.#waiting = reason;
    this.#waitingSaidMs = nowMs;
    this.#context.tracer.trace("cluster.waiting", { reason });
    this.#changed();
  }

  #changed(): void {
    for (const listener of this.#listeners) listener();
  }

  /** @throws LogError UNAVAILABLE before the log is recovered */
  #ready(): Replica {
    if (this.#replica !== undefined) return this.#replica;
    throw new LogError("UNAVAILABLE", `${this.nodeId} is not ready: ${this.#waiting}`, {
      hint: "try again, or ask another node",
    });
  }

  #halt(thrown: unknown): void {
    if (this.#halted || this.#closed) return;
    this.#halted = true;
    const error = asFatal(thrown);
    this.#stop(new LogError("UNAVAILABLE", `${this.nodeId} has halted`));
    this.#context.tracer.trace("node.halted", { kind: error.kind, reason: error.message });
    this.#ports.halt(error);
  }

  /** Starts nothing from now on; all calls that wait end with `error`. */
  #stop(error: LogError): void {
    this.#bootstrap.stop();
    this.#validation.handshakes.stop();
    this.#space.stop();
    this.#replica?.stop(error);
  }
}

const NOT_RECOVERED: LogStatus = {
  raft: undefined,
  voter: false,
  logStartOffset: Offset(0),
  highWatermark: Offset(0),
  nextOffset: Offset(0),
};

/** The error that ends the node, with the exit code for its kind. */
function asFatal(thrown: unknown): FatalError {
  if (thrown instanceof FatalError) return thrown;
  if (thrown instanceof LogError && thrown.code === "CORRUPT")
    return new FatalError("corruption", thrown.message, thrown);
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  const kind = thrown instanceof AssertionError ? "a safety invariant does not hold" : "a bug";
  return new FatalError("invariant", `${kind}: ${message}`, thrown);
}
