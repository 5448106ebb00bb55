// When a log opens, these steps cannot wait:
// - The names of a pair of state files are durable before that pair is written.
// - The identity of a new log is durable before the hard state exists.
// - After a restart, the second copy of a state file is rewritten before the first is overwritten.
// - The disk marks record the start before the incarnation rises, which precedes any handshake.
// - `log/` is created or recovered before the node relies on what it found there.
// - The log records that the journal has none of its entries before a new journal starts.
// - The disk marks of a peer are durable before that peer's answers count.
// - The hard state names the first segment before a frame is written.
import { type NodeId, Offset } from "../common/brand.ts";
import { LogError } from "../common/errors.ts";
import { messageAbout } from "../common/log-hints.ts";
import type { LogId, LogRef } from "../common/log-id.ts";
import type { PartitionName } from "../common/partition-name.ts";
import { type Problem, problemsOf } from "../common/problems.ts";
import type { TraceEvent } from "../common/trace.ts";
import type { NodeBudgets } from "../features/budgets.ts";
import type { LocalLogContext } from "../features/context.ts";
import type { NodeOptions } from "../replica/log-context.ts";
import { addClosedGauge, addProblemGauge, addStatusGauges } from "../replica/observers/gauges.ts";
import type { MessageRecorder } from "../replica/observers/message-recorder.ts";
import {
  type LazyFamily,
  mapLazily,
  type NodeMetrics,
} from "../replica/observers/metrics/metrics.ts";
import { PeerValidation, type ValidationEvents } from "../replica/peers/peer-validation.ts";
import type { LogStatus } from "../replica/replica-api.ts";
import type { LogDirectory } from "../storage/log-directory.ts";
import type { FetchAnswer, FetchRequest, LogPeerHandler } from "../transport/peer-transport.ts";
import type { ReadRange } from "../wire/answers/group-position.ts";
import { visibleError } from "../wire/call-network.ts";
import { addGauges, type FullReplica, type MembersCheck, openFullReplica } from "./full-replica.ts";
import { UnexpectedErrors } from "./guards/unexpected-errors.ts";
import { logContext } from "./log-contexts.ts";
import type { LogApi, NodeStatus } from "./node-api.ts";
import type { NodeDependencies } from "./node-dependencies.ts";
import { lostVoteAdvice } from "./observers/lost-vote.ts";

/** The services that a node provides to each of its logs. */
export interface LogHost {
  readonly deps: NodeDependencies;
  readonly budgets: NodeBudgets;
  readonly startedAtMs: number;
  /**
   * Returns true while the disk is getting a new id. Nothing may be sent until that id is durable.
   */
  isSilent(): boolean;
  /** Returns true until the node has recovered all logs that were on its disk. */
  isStarting(): boolean;
  /** Returns why the node as a whole does not take part in the cluster, although it is running. */
  whyNotParticipating(): string | undefined;
  /** Gives the disk a new id, and resolves when the id is durable. */
  diskForgot(reason: string): Promise<void>;
  /** Returns the offsets of a log, or undefined if it is not open on this node. */
  readonly rangeOf: (logId: LogId) => ReadRange | undefined;
  readonly isDeleted: (logId: LogId) => boolean;
  readonly neighbour: LocalLogContext["neighbour"];
  readonly keysOf: LocalLogContext["keysOf"];
  readonly storeOwner: LocalLogContext["storeOwner"];
  readonly whyUnreadable: LocalLogContext["whyUnreadable"];
  fail(thrown: unknown): void;
}

/** The parts that are specific to one log of a node. */
export interface LocalLogParts
  extends Partial<Pick<ValidationEvents, "catalogueHeard" | "removed" | "unreached">> {
  readonly options: NodeOptions;
  readonly directory: LogDirectory;
  readonly registry: NodeMetrics;
  readonly logRef: LogRef;
  readonly defaultLog?: LocalLogContext["defaultLog"];
  /** Returns the problems of the node, which the default log reports with its own. */
  readonly problems?: () => readonly Problem[];
  /** Handles the errors that the log cannot survive. If omitted, they halt the node. */
  readonly fail?: (thrown: unknown) => void;
  /** Connects the log with its replicas on the other nodes. */
  readonly connect: (handler: LogPeerHandler) => LocalLogContext["transport"];
}

/**
 * One log on this node, from the opening of its directory until it is closed or deleted. It holds
 * the log's members, the marks of their disks and, after recovery, the replica. Calls that arrive
 * before then fail with the reason why the log is not ready.
 */
export class LocalLog implements LogApi {
  readonly nodeId: NodeId;
  readonly id: LogId;
  readonly cipherId: LogId | undefined;
  readonly registry: NodeMetrics;
  readonly context: LocalLogContext;
  readonly validation: PeerValidation;
  readonly peerHandler: LogPeerHandler;
  readonly problems: () => readonly Problem[];
  readonly #logRef: LogRef;
  readonly #host: LogHost;
  readonly #directory: LogDirectory;
  readonly #unexpectedErrors: UnexpectedErrors;
  readonly #listeners = new Set<() => void>();
  readonly #stopping = new AbortController();
  readonly #deletion = new AbortController();
  /** Aborts when the files are closed. */
  readonly #closing = new AbortController();
  #replica: FullReplica | undefined;
  #recovered: Promise<unknown> = Promise.resolve();
  #waiting: string | undefined = "starting";

  constructor(host: LogHost, parts: LocalLogParts) {
    const { defaultLog, directory, logRef, options, registry } = parts;
    this.nodeId = options.nodeId;
    this.id = logRef.id;
    this.cipherId = logRef.cipherId;
    this.#logRef = logRef;
    this.registry = registry;
    this.#host = host;
    this.#directory = directory;

    this.peerHandler = this.#makePeerHandler();
    this.context = logContext(host.deps, {
      options,
      registry,
      logRef,
      defaultLog,
      budgets: host.budgets,
      neighbour: host.neighbour,
      keysOf: host.keysOf,
      storeOwner: host.storeOwner,
      whyUnreadable: host.whyUnreadable,
      stopped: this.#stopping.signal,
      closed: this.#closing.signal,
      unexpected: this.unexpected,
      transport: parts.connect(this.peerHandler),
      fail: parts.fail ?? ((thrown) => host.fail(thrown)),
    });

    this.#unexpectedErrors = new UnexpectedErrors(host.deps.clock, this.context.tracer, registry);
    this.problems = () => [
      ...(parts.problems?.() ?? []),
      ...(this.#replica?.reports.problems() ?? []),
      ...problemsOf({ voteWithheld: this.validation.firstElection.problem }),
      ...this.#unexpectedErrors.problems(),
    ];

    addProblemGauge(registry, this.problems);
    addStatusGauges(registry, () => this.status(), this.context.clock);
    addClosedGauge(registry, false);
    addGauges(registry, () => this.#replica, host);

    const events: ValidationEvents = {
      admissionChanged: (peer, admitted) =>
        this.#replica?.core.post({ type: "peerAdmitted", peer, admitted }),
      diskForgot: (reason) =>
        void host.diskForgot(messageAbout(this.name, reason)).catch(this.context.fail),
      removed: (leader, term) => parts.removed?.(leader, term),
      unreached: (peer) => parts.unreached?.(peer),
      catalogueHeard: (catalogue) => parts.catalogueHeard?.(catalogue),
      committedConfiguration: () => this.#replica?.state.configuration?.index,
      ends: () => this.#replica?.claimedEnds,
      isStarting: () => host.isStarting(),
    };
    const { embedded, encryption } = this.context;
    const announced = { keyIds: encryption?.keyIds, hasStateMachine: embedded !== undefined };
    this.validation = new PeerValidation(this.context, directory, events, announced);
  }

  /**
   * Recovers the log and starts its replica. `context.members` must already know the founders.
   * @returns undefined if the log was stopped in the meantime
   */
  start(checkMembers?: MembersCheck): Promise<FullReplica | undefined> {
    const started = this.#start(checkMembers);
    this.#recovered = started.catch(() => undefined);
    return started;
  }

  async #start(checkMembers?: MembersCheck): Promise<FullReplica | undefined> {
    const replica = await openFullReplica(
      this.context,
      this.#directory,
      this.validation,
      checkMembers,
    );
    if (this.context.stopped.aborted) {
      await replica.close();
      return undefined;
    }

    this.#replica = replica;
    this.#waiting = undefined;
    replica.leader.onChange(() => this.changed());
    replica.start();
    this.validation.firstElection.start(replica);
    if (this.#host.isSilent()) replica.core.hold();
    // The handshakes before the recovery could not say how far the log reaches.
    this.validation.handshakes.askAll();
    return replica;
  }

  /** The name is read each time, because an extension of the topic or a rescue changes it. */
  get name(): PartitionName {
    return this.#logRef.name;
  }

  get deleted(): AbortSignal {
    return this.#deletion.signal;
  }

  get healthy(): boolean {
    return this.#replica?.reports.healthy ?? false;
  }

  get behind(): string | undefined {
    return this.#replica?.reports.behind ?? this.#replica?.stateLag?.behind;
  }

  get lagMs(): number | undefined {
    return this.#replica?.messages.lag.ms;
  }

  /** Undefined until the log is recovered. */
  get recoveredReplica(): FullReplica | undefined {
    return this.#replica;
  }

  /** @throws LogError UNAVAILABLE before the log is recovered, LOG_NOT_FOUND once it is deleted */
  replica(): FullReplica {
    this.deleted.throwIfAborted();
    if (this.#replica !== undefined) return this.#replica;
    throw new LogError("UNAVAILABLE", `${this.nodeId} is not ready: ${this.#waiting}`, {
      hint: "try again, or ask another node",
    });
  }

  status(): NodeStatus {
    const { clock, members } = this.context;
    const replica = this.#replica;
    return {
      clusterId: this.#directory.identity.current.cluster?.clusterId,
      waiting: this.#waiting ?? this.#whyNotParticipating(),
      clusterVersion: this.validation.clusterVersion,
      committedConfiguration: replica?.state.configuration?.index,
      uptimeMs: clock.nowMs() - this.#host.startedAtMs,
      clientAddresses: members.addresses((nodeId) => members.clientAddress(nodeId)),
      peerAddresses: members.addresses((nodeId) => members.peerAddress(nodeId)),
      ...(replica?.reports.status() ?? NOT_RECOVERED),
      get segments() {
        return replica?.reports.segments() ?? [];
      },
    };
  }

  /**
   * Returns the metrics of this log. Those of removed members are left out, because their alerts
   * would never end.
   */
  metrics(prefixes?: readonly string[]): readonly LazyFamily[] {
    const peers = new Set<string | undefined>([undefined, ...this.context.members.peers]);
    this.#replica?.core.quiescence.reportContacts();
    return this.registry.collectLazily(prefixes).map((family) => ({
      ...family,
      samples: mapLazily(family.samples, (one) =>
        peers.has(one.labels["peer"]) ? one : undefined,
      ),
    }));
  }

  readonly unexpected = (thrown: unknown): undefined => {
    // Work that was in progress when the log stopped may fail on closed files. That is expected.
    if (!this.context.stopped.aborted) this.#unexpectedErrors.report(thrown);
  };

  trace(afterSeq?: number): readonly TraceEvent[] {
    return this.context.tracer.recorded(afterSeq);
  }

  watchMessages(withHeartbeats: boolean): MessageRecorder {
    return this.context.tracer.watchMessages(withHeartbeats, this.status().raft?.durableIndex ?? 0);
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** The reason why the log is not recovered yet, or undefined once it is. */
  get waiting(): string | undefined {
    return this.#waiting;
  }

  wait(reason: string): void {
    this.#waiting = reason;
    this.changed();
  }

  changed(): void {
    for (const listener of this.#listeners) listener();
  }

  /**
   * Transfers leadership if this node leads. If no other node can take over, it remains the leader.
   */
  async resign(): Promise<void> {
    await this.#replica?.fitness.resign();
  }

  /** Stops starting new work, and fails all waiting calls with `error`. */
  stop(error: LogError): void {
    if (this.context.stopped.aborted) return;
    this.#stopping.abort(error);
    this.validation.handshakes.stop();
    this.validation.firstElection.stop();
    this.#replica?.stop(error);
  }

  /** Stops a log that was deleted or is corrupt. Pending and later requests fail with `error`. */
  delete(error: LogError): void {
    this.stop(error);
    this.#deletion.abort(error);
  }

  /** Syncs what was written, and closes the log's files. Call `stop` first. */
  async close(): Promise<void> {
    // Wait for recovery, which must not write files after another process has locked the directory.
    await this.#recovered;
    await this.#replica?.close();
    await this.#directory.close();
    this.#closing.abort();
  }

  #makePeerHandler(): LogPeerHandler {
    const failCall = (thrown: unknown): never => {
      this.unexpected(thrown);
      throw visibleError(thrown);
    };

    return {
      logName: () => this.name,
      received: (from, message) => {
        this.context.metrics.peers.received(from, message);
        if (message.message.type === "TimeoutNow") {
          this.#replica?.transfer.preference.handedBack(this.context.clock.nowMs());
        }
        return this.#replica?.messages.received(from, message);
      },
      streamOpened: (peer) => {
        this.context.metrics.peers.streamOpened(peer);
        this.context.tracer.trace("stream.opened", { peer });
      },
      streamBusy: (peer) => this.#replica?.core.post({ type: "streamBusy", peer }),
      peerReached: (peer) => this.validation.handshakes.retryNow(peer),
      leaderQuiesced: (peer) => this.#replica?.core.post({ type: "leaderQuiesced", peer }),
      streamClosed: (peer) => {
        this.context.metrics.peers.streamClosed(peer);
        this.context.tracer.trace("stream.closed", { peer });
        this.#replica?.core.post({ type: "streamClosed", peer });
      },
      meet: (theirs) => {
        const { validation } = this;
        const { nodeId } = theirs.identity;
        if (theirs.linkProbe !== undefined) {
          return validation.link
            .report(nodeId, theirs.linkProbe)
            .then((linkReport) => ({ ...validation.handshake(nodeId), linkReport }));
        }

        const wallMs = this.context.clock.wallMs();
        validation.called(theirs);

        const isRemoved = this.#replica?.committedMembers.hasRemoved(nodeId) === true;
        const standing = isRemoved ? "removed" : validation.standing(theirs.identity);
        const { created = 0, logs = [] } = this.#replica?.state.catalogue ?? {};
        const ofLogs = created > 0 && { catalogue: { created, logs } };
        return Promise.resolve({ ...validation.handshake(nodeId), wallMs, standing, ...ofLogs });
      },
      fetch: (from, request) => this.#fetch(from, request).catch(failCall),
      piece: async (from, request) =>
        this.#replicaFor(from).fileServer.piece(from, request).catch(failCall),
      snapshotStaged: async () => this.replica().snapshotReceiver.staged(),
      snapshotOffered: async (from, offer) => this.replica().snapshotReceiver.offered(from, offer),
    };
  }

  /** @throws LogError UNAVAILABLE for a removed member, which must get no further records */
  #replicaFor(peer: NodeId): FullReplica {
    if (!this.context.members.wasRemoved(peer)) return this.replica();
    throw new LogError("UNAVAILABLE", `${peer} is not a member`);
  }

  async #fetch(from: NodeId, request: FetchRequest): Promise<FetchAnswer> {
    const { diskId } = this.validation.ours();
    const answer = await this.#replicaFor(from).fetch(from, request);
    // The peer attributes the answer to the disk id that this node had when it was asked.
    if (!this.#host.isSilent() && this.validation.ours().diskId === diskId) return answer;
    throw new LogError("UNAVAILABLE", `${this.nodeId} has another disk id now`);
  }

  /** Returns why this node does not fully take part in the log, although it is running. */
  #whyNotParticipating(): string | undefined {
    const { forgot } = this.#directory.identity.current;
    const { voters } = this.context.members;
    const { stoppedBy } = this.#replica?.leader ?? {};
    if (stoppedBy !== undefined) return `${stoppedBy.message}; ${stoppedBy.hint}`;

    if (voters.includes(this.nodeId) && !this.validation.marks.ownDiskIsVoter) {
      return lostVoteAdvice(this.nodeId, voters.length, forgot);
    }
    return this.#host.whyNotParticipating();
  }
}

export const NOT_RECOVERED: LogStatus = {
  raft: undefined,
  voter: false,
  logStartOffset: Offset(0),
  highWatermark: Offset(0),
  nextOffset: Offset(0),
};
