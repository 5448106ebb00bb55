import type { NodeId, Term } from "../../common/brand.ts";
import { CLUSTER_VERSION } from "../../common/cluster-version.ts";
import { isDefaultLog } from "../../common/log-id.ts";
import type { CatalogueIds } from "../../common/log-id.ts";
import type { Member } from "../../common/membership.ts";
import { randomHex } from "../../common/platform.ts";
import type { LogEnds } from "../../raft/index.ts";
import type { LogDirectory } from "../../storage/log-directory.ts";
import type { Handshake, PeerIdentity, MembershipStatus } from "../../transport/peer-transport.ts";
import { SlowLinkDetector } from "../guards/slow-link-detector.ts";
import type { LogContext } from "../log-context.ts";
import { DiskMarks, type MarkEvents } from "./disk-marks.ts";
import { FirstElection } from "./first-election.ts";
import { Handshakes } from "./handshakes.ts";
import { PeerStarts } from "./peer-starts.ts";
import { versionRefusal } from "./peer-versions.ts";

const BOOT_ID_BYTES = 8;

/**
 * A peer normally calls back at once. If it has not after this time, the cluster has a wrong
 * address for this node.
 */
const UNREACHED_MS = 3000;

export interface ValidationEvents extends MarkEvents {
  /** Called when `leader` of `term`, asked at its address, says that this node was removed. */
  readonly removed: (leader: NodeId, term: Term) => void;
  /**
   * Called when `peer` answers, but has been unable for a while to reach this node at the address
   * recorded in the log.
   */
  readonly unreached: (peer: NodeId) => void;
  /** Called with the catalogue that a member reported when it was asked at its address. */
  readonly catalogueHeard: (catalogue: CatalogueIds) => void;
  /** Returns the index of the newest configuration that this node has applied. */
  readonly committedConfiguration: () => number | undefined;
  /** Returns how far this log reaches, once it is recovered. */
  readonly ends: () => LogEnds | undefined;
  /** Returns whether this node is still recovering any of its logs. */
  readonly isStarting: () => boolean;
}

/**
 * Decides which nodes may talk to this node, and tracks which process answers at the address of
 * each member. {@link DiskMarks} decides whose answers count.
 */
export class PeerValidation {
  readonly handshakes: Handshakes;
  readonly link: SlowLinkDetector;
  readonly marks: DiskMarks;
  readonly starts: PeerStarts;
  readonly firstElection: FirstElection;
  readonly #context: LogContext;
  readonly #identity: LogDirectory["identity"];
  readonly #hardState: LogDirectory["hardState"];
  readonly #disks: LogDirectory["disks"];
  readonly #events: ValidationEvents;
  /** A random id that distinguishes this process from every other process on the same disk. */
  readonly #bootId: string;
  /** The peers at the time of the last call of `#reviewPeers`. */
  #reviewed: readonly NodeId[];
  /** The node that answered last at each voter's address. */
  readonly #answering = new Map<NodeId, PeerIdentity>();
  /** The last handshake answer of each member, with the address at which it was asked. */
  readonly #answers = new Map<NodeId, Handshake & { readonly at: string | undefined }>();
  /** The peers that have not reached this process yet, with the time when that was first seen. */
  readonly #unreachedSinceMs = new Map<NodeId, number>();
  /** The last reason for which each peer was refused, so that it is traced only once. */
  readonly #refused = new Map<NodeId, string>();
  readonly #acceptedBy = new Map<NodeId, string | undefined>();
  readonly #keyIds: PeerIdentity["keyIds"];
  #hasStateMachine: boolean;
  #endsBeforeRecovery: LogEnds | undefined;

  /** @param announced what the features of this node tell its peers */
  constructor(
    context: LogContext,
    directory: Pick<LogDirectory, "identity" | "hardState" | "disks" | "held" | "hasStateMark">,
    events: ValidationEvents,
    announced: Pick<PeerIdentity, "keyIds"> & { readonly hasStateMachine?: boolean } = {},
  ) {
    this.#context = context;
    this.#identity = directory.identity;
    this.#hardState = directory.hardState;
    this.#disks = directory.disks;
    this.#events = events;
    this.#bootId = context.defaultLog?.bootId ?? randomHex(context.random, BOOT_ID_BYTES);
    this.#reviewed = context.members.peers;
    this.#keyIds = announced.keyIds;
    this.#hasStateMachine = announced.hasStateMachine === true || directory.hasStateMark;

    this.marks = new DiskMarks(context, directory, this.#answering, {
      ...events,
      askSoon: (peer) => this.handshakes.soon(peer),
      handshakeNeeded: (peer) => this.handshakes.needed(peer),
    });
    this.handshakes = new Handshakes(context, this, this.marks);
    this.link =
      context.defaultLog?.link ?? new SlowLinkDetector(context, (peer) => this.handshake(peer));
    this.starts = context.defaultLog?.starts ?? new PeerStarts(context.clock, this.handshakes);
    this.firstElection = new FirstElection(context, this);

    context.members.onChange(() => this.#reviewPeers());
  }

  /** Returns the identity that this node sends with every call. */
  ours(): PeerIdentity {
    const { nodeId, diskId, cluster } = this.#identity.current;
    return {
      nodeId,
      diskId,
      clusterId: cluster?.clusterId,
      incarnation: this.#hardState.current.incarnation,
      bootId: this.#bootId,
      supportedVersion: CLUSTER_VERSION,
      keyIds: this.#keyIds,
      hasStateMachine: this.#hasStateMachine || undefined,
    };
  }

  /** Builds the handshake that this node sends to `peer`, as a request or as an answer. */
  handshake(peer: NodeId): Handshake {
    const { cluster } = this.#identity.current;
    const { budgets, members, nodeId: self, policy } = this.#context;
    return {
      identity: this.ours(),
      // The cluster's initial voters are sent only for the default log, because no other log learns
      // its voters from a peer.
      voters: policy.managesCluster ? (cluster?.voters ?? []) : [],
      formed: cluster?.formed ?? false,
      initialVersion: cluster?.initialVersion,
      firstChain: cluster?.firstChain,
      clusterVersion: this.clusterVersion,
      term: this.#hardState.current.currentTerm,
      mark: this.marks.markOf(peer),
      compared: this.marks.hasComparedWith(peer),
      members: members.toIntroduce(),
      committedConfiguration: this.#events.committedConfiguration(),
      ends: this.#events.ends() ?? this.#endsBeforeRecovery,
      isStarting: this.#events.isStarting(),
      clientAddress: members.clientAddress(self),
      isMember: this.marks.ownDiskIsVoter,
      lostPercent: Math.round(100 * budgets.processor.lostShare),
    };
  }

  /** Tells the peers how far the log reaches, although its recovery still waits for them. */
  describe(ends: LogEnds): void {
    this.#endsBeforeRecovery = ends;
    this.handshakes.askAll();
  }

  /** Returns the standing of a process in the cluster, according to the local log. */
  standing({ bootId, nodeId }: PeerIdentity): MembershipStatus {
    if (!this.#context.members.isMember(nodeId)) return "stranger";
    return this.#answers.get(nodeId)?.identity.bootId === bootId ? "member" : "unreached";
  }

  /**
   * Returns the disk id and client address of the node that last answered at the address of
   * `nodeId`.
   */
  details(nodeId: NodeId): Pick<Member, "clientAddress" | "diskId"> {
    return {
      diskId: this.#answering.get(nodeId)?.diskId,
      clientAddress: this.#answers.get(nodeId)?.clientAddress,
    };
  }

  /**
   * Returns why this node refuses to talk to `peer`, or undefined if it does not refuse. A node of
   * the same cluster is accepted even if the local log does not name it, because the peer may have
   * a newer configuration.
   */
  refusal(peer: PeerIdentity): string | undefined {
    const { nodeId, cluster } = this.#identity.current;
    if (peer.nodeId === nodeId) return `two nodes call themselves ${nodeId}`;
    if (cluster === undefined) return `${nodeId} has not joined a cluster yet`;
    if (peer.clusterId === undefined) return `${peer.nodeId} has not joined a cluster yet`;
    if (peer.clusterId !== cluster.clusterId) {
      return (
        `${peer.nodeId} belongs to another cluster ` +
        `(${peer.clusterId}, not ${cluster.clusterId})`
      );
    }
    return versionRefusal(peer, this.clusterVersion, this.#context.oldestVersion);
  }

  /** Records a refusal, and returns whether it differs from the last refusal of this peer. */
  isNews(peer: PeerIdentity, refusal: string): boolean {
    if (this.#refused.get(peer.nodeId) === refusal) return false;
    this.#refused.set(peer.nodeId, refusal);
    return true;
  }

  /**
   * Records that an accepted peer has talked to this node.
   * @param answered true if the peer answered at its configured address; otherwise its identity is
   *   only a hint
   */
  heard(peer: PeerIdentity, answered: boolean): void {
    const { nodeId } = peer;
    const last = this.#answering.get(nodeId);
    const isKnown = last?.diskId === peer.diskId && last.bootId === peer.bootId;
    // A process that has answered only other calls is still waiting for its handshake.
    if (isKnown && (answered || this.#hasAnswered(peer))) return;

    if (answered) {
      this.#answering.set(nodeId, peer);
      if (peer.hasStateMachine && isDefaultLog(this.#context.logRef)) this.#hasStateMachine = true;
      this.marks.processChanged(nodeId);
    }

    // The peer seems to have restarted. Only the default log starts a handshake with it now. For
    // any other log, the peer starts the handshake as soon as it has opened that log.
    if (!this.#context.policy.managesCluster) return;
    // A new process may have another client address, and it waits to hear that it was reached.
    if (!answered || !this.#hasAnswered(peer) || !this.marks.isSettled(nodeId)) {
      this.handshakes.soon(nodeId);
    }
  }

  /**
   * Handles a handshake that the peer started. Its claims about disks are not trusted: they only
   * make this node ask the peer at its address.
   */
  called({ identity, compared, ends, mark }: Handshake): void {
    const { nodeId } = identity;
    const isNew =
      this.#answering.get(nodeId)?.bootId !== identity.bootId || !this.#hasAnswered(identity);
    const mayCount = compared === true && !this.marks.isSettled(nodeId);
    // The peer's last answer came before it had recovered its log.
    const knowsMore = ends !== undefined && this.#answers.get(nodeId)?.ends === undefined;
    if (isNew || mayCount || knowsMore || mark?.forgot !== undefined) this.handshakes.soon(nodeId);
  }

  /**
   * Handles the answer that a peer gave at its address. Resolves after the disks have been
   * compared, if that is possible.
   */
  handshakeAnswered(theirs: Handshake): Promise<void> {
    const { identity: peer, term = 0 as Term } = theirs;
    const { members } = this.#context;
    if (members.isMember(peer.nodeId)) {
      this.#answers.set(peer.nodeId, { ...theirs, at: members.peerAddress(peer.nodeId) });
    }

    if (this.refusal(peer) !== undefined) return Promise.resolve();
    this.heard(peer, true);
    this.#context.budgets.peerDelays.heard(peer.nodeId, theirs.lostPercent);
    members.introduced(peer.nodeId, theirs.members ?? []);
    if (theirs.standing === "member") this.#acceptedBy.set(peer.nodeId, peer.bootId);

    // An old copy of a leader takes the members that were added later for removed ones.
    const ours = this.#events.committedConfiguration() ?? 0;
    const isOlder = (theirs.committedConfiguration ?? ours) < ours;
    if (theirs.standing === "removed" && !isOlder) this.#events.removed(peer.nodeId, term);

    if (this.#context.policy.managesCluster) this.starts.answered(theirs);
    this.firstElection.answered(theirs);
    if (theirs.catalogue !== undefined) this.#events.catalogueHeard(theirs.catalogue);
    this.#noteReach(peer.nodeId, theirs.standing);
    return this.marks.compare(theirs);
  }

  /** Whether the peer has answered a handshake of this log since the peer last started. */
  #hasAnswered({ bootId, nodeId }: PeerIdentity): boolean {
    return this.#answers.get(nodeId)?.identity.bootId === bootId;
  }

  #noteReach(peer: NodeId, standing: MembershipStatus | undefined): void {
    const nowMs = this.#context.clock.nowMs();
    if (standing !== "unreached") return void this.#unreachedSinceMs.delete(peer);
    const sinceMs = this.#unreachedSinceMs.getOrInsert(peer, nowMs);
    if (nowMs - sinceMs >= UNREACHED_MS) this.#events.unreached(peer);
  }

  /** Records that the log has reached this cluster version, which all peers must know. */
  async reachedVersion(clusterVersion: number): Promise<void> {
    if (clusterVersion <= this.#disks.current.clusterVersion) return;
    await this.#disks.update((disks) => ({ ...disks, clusterVersion }));
    this.#reviewPeers();
  }

  /**
   * Checks all peers again after the cluster version or the members have changed. Other disks may
   * count now, once they have been compared.
   */
  #reviewPeers(): void {
    const { members } = this.#context;
    const before = this.#reviewed;
    this.#reviewed = members.peers;

    for (const [peer, { at }] of this.#answers) {
      if (!members.isMember(peer) || members.peerAddress(peer) !== at) this.#answers.delete(peer);
    }

    for (const peer of members.peers) {
      // A node that is added again may be another machine.
      if (!before.includes(peer)) {
        this.#answering.delete(peer);
        this.#answers.delete(peer);
      }
      this.marks.reviewAdmission(peer);
      if (!this.marks.isSettled(peer)) this.handshakes.soon(peer);
    }
  }

  /** Whether this node or a member has known a program that builds its state from this log. */
  get hasStateMachine(): boolean {
    return this.#hasStateMachine;
  }

  /** The identity of each other member's current process, or undefined if it has not answered. */
  get peerIdentities(): ReadonlyMap<NodeId, PeerIdentity | undefined> {
    return new Map(this.#context.members.peers.map((peer) => [peer, this.#answering.get(peer)]));
  }

  /** The boot id with which each peer last said that it reaches this very process as a member. */
  get acceptedBy(): ReadonlyMap<NodeId, string | undefined> {
    return this.#acceptedBy;
  }

  get clusterVersion(): number {
    return this.#disks.current.clusterVersion;
  }
}
