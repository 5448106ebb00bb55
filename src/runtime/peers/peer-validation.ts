import type { NodeId, Term } from "../../common/brand.ts";
import { CLUSTER_VERSION } from "../../common/cluster-version.ts";
import type { CatalogueIds } from "../../common/log-id.ts";
import type { Member } from "../../common/membership.ts";
import { randomHex } from "../../common/ports.ts";
import type { LogDirectory } from "../../storage/log-directory.ts";
import type { Handshake, PeerIdentity, Standing } from "../../transport/peer-transport.ts";
import type { NodeContext } from "../context.ts";
import { DiskMarks, type MarkEvents } from "./disk-marks.ts";
import { Handshakes } from "./handshakes.ts";
import { versionRefusal } from "./peer-versions.ts";

const BOOT_ID_BYTES = 8;

/** A peer calls back at once. After so long this node is not where the cluster looks for it. */
const UNREACHED_MS = 3000;

export interface ValidationEvents extends MarkEvents {
  /** This node is no member any more, as `leader` of `term` says at its address. */
  readonly removed: (leader: NodeId, term: Term) => void;
  /** `peer` answers, and has not reached this node for a while at its address in the log. */
  readonly unreached: (peer: NodeId) => void;
  /** A member has this catalogue, as it says at its address. */
  readonly catalogueHeard: (catalogue: CatalogueIds) => void;
}

/**
 * Decides which nodes may talk to this one, and knows which process answers at the address of each
 * member. Whose answers count is the rule of {@link DiskMarks}.
 */
export class PeerValidation {
  readonly handshakes: Handshakes;
  readonly marks: DiskMarks;
  readonly #context: NodeContext;
  readonly #identity: LogDirectory["identity"];
  readonly #hardState: LogDirectory["hardState"];
  readonly #disks: LogDirectory["disks"];
  readonly #events: ValidationEvents;
  /** Tells this process from every other one on the same disk. */
  readonly #bootId: string;
  /** The peers when they were last reviewed. */
  #reviewed: readonly NodeId[];
  /** The node that answered last at each voter's address. */
  readonly #answering = new Map<NodeId, PeerIdentity>();
  /** What it said when it was last asked, and the address at which it was asked. */
  readonly #answers = new Map<NodeId, Handshake & { readonly at: string | undefined }>();
  /** Peers that have not reached this process yet, and since when. */
  readonly #unreachedSinceMs = new Map<NodeId, number>();
  /** The last reason for which each peer was refused, so that it is traced only once. */
  readonly #refused = new Map<NodeId, string>();

  constructor(
    context: NodeContext,
    directory: Pick<LogDirectory, "identity" | "hardState" | "disks" | "held">,
    events: ValidationEvents,
  ) {
    this.#context = context;
    this.#identity = directory.identity;
    this.#hardState = directory.hardState;
    this.#disks = directory.disks;
    this.#events = events;
    this.#bootId = context.defaultLog?.bootId ?? randomHex(context.random, BOOT_ID_BYTES);
    this.#reviewed = context.members.peers;
    this.marks = new DiskMarks(context, directory, this.#answering, {
      ...events,
      askSoon: (peer) => this.handshakes.soon(peer),
    });
    this.handshakes = new Handshakes(context, this, this.marks);
    context.members.onChange(() => this.#reviewPeers());
  }

  /** The identity that this node sends with everything. */
  ours(): PeerIdentity {
    const { nodeId, diskId, cluster } = this.#identity.current;
    return {
      nodeId,
      diskId,
      clusterId: cluster?.clusterId,
      incarnation: this.#hardState.current.incarnation,
      bootId: this.#bootId,
      supportedVersion: CLUSTER_VERSION,
      keyIds: this.#context.encryption?.keyIds,
    };
  }

  /** What this node says to `peer` when one of them asks the other. */
  handshake(peer: NodeId): Handshake {
    const { cluster } = this.#identity.current;
    const { members, nodeId: self } = this.#context;
    return {
      identity: this.ours(),
      voters: cluster?.voters ?? [],
      formed: cluster?.formed ?? false,
      initialVersion: cluster?.initialVersion,
      firstChain: cluster?.firstChain,
      clusterVersion: this.clusterVersion,
      term: this.#hardState.current.currentTerm,
      mark: this.marks.of(peer),
      compared: this.marks.hasComparedWith(peer),
      members: members.toIntroduce(),
      clientAddress: members.clientAddress(self),
      isMember: this.marks.ownDiskIsVoter,
    };
  }

  /** What the process with this identity is in the cluster, as far as this log says. */
  standing({ bootId, nodeId }: PeerIdentity): Standing {
    if (!this.#context.members.isMember(nodeId)) return "stranger";
    return this.#answers.get(nodeId)?.identity.bootId === bootId ? "member" : "unreached";
  }

  /** What the node says of itself that answered last at the address of `nodeId`. */
  details(nodeId: NodeId): Pick<Member, "clientAddress" | "diskId"> {
    return {
      diskId: this.#answering.get(nodeId)?.diskId,
      clientAddress: this.#answers.get(nodeId)?.clientAddress,
    };
  }

  /**
   * Why this node refuses to talk to `peer`; undefined if it may. A node of the same cluster may,
   * even if this log does not name it: the peer may have a newer configuration.
   */
  refusal(peer: PeerIdentity): string | undefined {
    const { nodeId, cluster } = this.#identity.current;
    if (peer.nodeId === nodeId) return `two nodes call themselves ${nodeId}`;
    if (cluster === undefined) return `${nodeId} has not joined a cluster yet`;
    if (peer.clusterId === undefined) return `${peer.nodeId} has not joined a cluster yet`;
    if (peer.clusterId !== cluster.clusterId)
      return (
        `${peer.nodeId} belongs to another cluster ` +
        `(${peer.clusterId}, not ${cluster.clusterId})`
      );
    return versionRefusal(peer, this.clusterVersion);
  }

  /** Whether the peer was last refused for another reason, or never. */
  isNews(peer: PeerIdentity, refusal: string): boolean {
    if (this.#refused.get(peer.nodeId) === refusal) return false;
    this.#refused.set(peer.nodeId, refusal);
    return true;
  }

  /**
   * A node that may talk to this one did.
   * @param answered it answered at its configured address; otherwise its word is only a hint
   */
  heard(peer: PeerIdentity, answered: boolean): void {
    const { nodeId } = peer;
    const last = this.#answering.get(nodeId);
    if (last?.diskId === peer.diskId && last.bootId === peer.bootId) return;
    if (!answered) return this.handshakes.soon(nodeId);
    this.#answering.set(nodeId, peer);
    this.marks.processChanged(nodeId);
    // A new process may serve clients elsewhere, and waits to hear that it was reached.
    const hasAnswered = this.#answers.get(nodeId)?.identity.bootId === peer.bootId;
    if (!hasAnswered || !this.marks.isSettled(nodeId)) this.handshakes.soon(nodeId);
  }

  /** The peer called this node. What it says of disks is only a reason to ask it at its address. */
  called({ identity, compared, mark }: Handshake): void {
    const { nodeId } = identity;
    const isNew = this.#answering.get(nodeId)?.bootId !== identity.bootId;
    const mayCount = compared === true && !this.marks.isSettled(nodeId);
    if (isNew || mayCount || mark?.forgot !== undefined) this.handshakes.soon(nodeId);
  }

  /** The peer answered at its address. Resolves when the disks are compared, if they can be. */
  handshakeAnswered(theirs: Handshake): Promise<void> {
    const { identity: peer, term = 0 as Term } = theirs;
    const { members } = this.#context;
    if (members.isMember(peer.nodeId))
      this.#answers.set(peer.nodeId, { ...theirs, at: members.peerAddress(peer.nodeId) });
    if (this.refusal(peer) !== undefined) return Promise.resolve();
    this.heard(peer, true);
    members.introduced(peer.nodeId, theirs.members ?? []);
    if (theirs.standing === "removed") this.#events.removed(peer.nodeId, term);
    if (theirs.catalogue !== undefined) this.#events.catalogueHeard(theirs.catalogue);
    this.#noteReach(peer.nodeId, theirs.standing);
    return this.marks.compare(theirs);
  }

  #noteReach(peer: NodeId, standing: Standing | undefined): void {
    const nowMs = this.#context.clock.nowMs();
    if (standing !== "unreached") return void this.#unreachedSinceMs.delete(peer);
    const sinceMs = this.#unreachedSinceMs.get(peer) ?? nowMs;
    this.#unreachedSinceMs.set(peer, sinceMs);
    if (nowMs - sinceMs >= UNREACHED_MS) this.#events.unreached(peer);
  }

  /** The log has reached this cluster version. From 2 on, marks decide whose answers count. */
  async reachedVersion(clusterVersion: number): Promise<void> {
    if (clusterVersion <= this.#disks.current.clusterVersion) return;
    await this.#disks.update((disks) => ({ ...disks, clusterVersion }));
    this.#reviewPeers();
  }

  /** A rule or the members changed: other disks may count, once they are compared. */
  #reviewPeers(): void {
    const { members } = this.#context;
    const before = this.#reviewed;
    this.#reviewed = members.peers;
    for (const [peer, { at }] of this.#answers)
      if (!members.isMember(peer) || members.peerAddress(peer) !== at) this.#answers.delete(peer);
    for (const peer of members.peers) {
      // One that is added again may be another machine.
      if (!before.includes(peer)) {
        this.#answering.delete(peer);
        this.#answers.delete(peer);
      }
      this.marks.reviewAdmission(peer);
      if (!this.marks.isSettled(peer)) this.handshakes.soon(peer);
    }
  }

  /** What the present process of each other member has shown. */
  get peerIdentities(): ReadonlyMap<NodeId, PeerIdentity | undefined> {
    return new Map(this.#context.members.peers.map((peer) => [peer, this.#answering.get(peer)]));
  }

  get clusterVersion(): number {
    return this.#disks.current.clusterVersion;
  }
}
