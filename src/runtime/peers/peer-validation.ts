import type { NodeId, Term } from "../../common/brand.ts";
import {
  CLUSTER_VERSION,
  FIRST_CLUSTER_VERSION,
  SINCE_VERSION,
} from "../../common/cluster-version.ts";
import { type DiskMark, type DiskProgress, isBehind } from "../../common/disk-mark.ts";
import { randomHex } from "../../common/ports.ts";
import { type Member, type Membership, membersOf } from "../../common/membership.ts";
import type { DataDirectory } from "../../storage/data-directory.ts";
import type { KnownDisks } from "../../storage/types.ts";
import type { Handshake, PeerIdentity, Standing } from "../../transport/peer-transport.ts";
import type { NodeContext } from "../context.ts";
import { Handshakes } from "./handshakes.ts";

const BOOT_ID_BYTES = 8;

/** Answers of one peer that may wait to be counted. More are lost, as on any network. */
const MAX_WAITING_ANSWERS = 1024;

/** A peer calls back at once. After so long this node is not where the cluster looks for it. */
const UNREACHED_MS = 3000;

interface ValidationEvents {
  /** What `peer` says counts from now on, or does not count any more. */
  readonly admissionChanged: (peer: NodeId, admitted: boolean) => void;
  /** This node's own disk forgot something; `reason` is the proof. */
  readonly diskForgot: (reason: string) => void;
  /** This node is no member any more, as `leader` of `term` says at its address. */
  readonly removed: (leader: NodeId, term: Term) => void;
  /** `peer` answers, and has not reached this node for a while at its address in the log. */
  readonly unreached: (peer: NodeId) => void;
}

interface WaitingAnswer {
  readonly term: Term;
  readonly deliver: () => void;
}

/**
 * Decides which nodes may talk to this one, and whose answers count.
 *
 * A disk that forgot what it had acknowledged must not count: it could vote a second time in a
 * term, or vote for a log that lacks committed entries. Each voter therefore keeps a mark of every
 * other voter's disk, its term and its number of starts, and stores it before it counts an answer
 * that was given under them. A node that starts asks all others for their marks. If one is above
 * what its disk held before the start, the disk forgot something, and gets a new id, which no
 * cluster knows. Until a node has compared its disk with a mark, and has synced that it did, its
 * answers do not count and no new mark of it is stored; otherwise the next start would be accused
 * without a reason. Marks are accepted only from connections that this node opened itself to the
 * address of the member. (docs/internals/repair.md, "A disk that forgot")
 */
export class PeerValidation {
  readonly #context: NodeContext;
  readonly #identity: DataDirectory["identity"];
  readonly #hardState: DataDirectory["hardState"];
  /** The marks that this node keeps of the others' disks. */
  readonly #disks: DataDirectory["disks"];
  readonly #held: DiskProgress;
  readonly #events: ValidationEvents;
  readonly handshakes: Handshakes;
  /** Tells this process from every other one on the same disk. */
  readonly #bootId: string;
  readonly #admitted = new Map<NodeId, boolean>();
  /** The peers when they were last reviewed. */
  #reviewed: readonly NodeId[];
  /** The node that answered last at each voter's address. */
  readonly #answering = new Map<NodeId, PeerIdentity>();
  /** What it said when it was last asked, and the address at which it was asked. */
  readonly #answers = new Map<NodeId, Handshake & { readonly at: string | undefined }>();
  /** The peers with whose marks this node has compared its disk, and has synced that it did. */
  readonly #comparedWith = new Set<NodeId>();
  /** Boot ids of the peers that have compared their disks with this node's marks. */
  readonly #compared = new Map<NodeId, string | undefined>();
  /** Peers that have not reached this process yet, and since when. */
  readonly #unreachedSinceMs = new Map<NodeId, number>();
  /** Answers that may not be counted yet, in order. */
  readonly #waiting = new Map<NodeId, WaitingAnswer[]>();
  /** The last reason for which each peer was refused, so that it is traced only once. */
  readonly #refused = new Map<NodeId, string>();

  constructor(
    context: NodeContext,
    directory: Pick<DataDirectory, "identity" | "hardState" | "disks" | "held">,
    events: ValidationEvents,
  ) {
    this.#context = context;
    this.#identity = directory.identity;
    this.#hardState = directory.hardState;
    this.#disks = directory.disks;
    this.#held = directory.held;
    this.#events = events;
    this.#bootId = randomHex(context.random, BOOT_ID_BYTES);
    this.#reviewed = context.members.peers;
    this.handshakes = new Handshakes(context, this);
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
    const { clusterVersion, marks } = this.#disks.current;
    const { members, nodeId: self } = this.#context;
    return {
      identity: this.ours(),
      voters: cluster?.voters ?? [],
      formed: cluster?.formed ?? false,
      initialVersion: cluster?.initialVersion,
      firstChain: cluster?.firstChain,
      clusterVersion,
      term: this.#hardState.current.currentTerm,
      mark: marks.get(peer),
      compared: this.#comparedWith.has(peer),
      members: [self, ...members.peers].flatMap((nodeId) => {
        const peerAddress = members.peerAddress(nodeId);
        return peerAddress === undefined ? [] : [{ nodeId, peerAddress }];
      }),
      clientAddress: members.clientAddress(self),
      isMember: this.ownDiskIsVoter,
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
    const { supportedVersion = FIRST_CLUSTER_VERSION } = peer;
    const { clusterVersion } = this.#disks.current;
    if (supportedVersion < clusterVersion)
      return (
        `${peer.nodeId} runs a program that knows cluster version ${supportedVersion}, and the ` +
        `cluster has reached ${clusterVersion}: start a newer Balsa there`
      );
    return undefined;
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
    // Answers of its earlier process do not count any more.
    this.#waiting.delete(nodeId);
    this.#admit(nodeId);
    // A new process may serve clients elsewhere, and waits to hear that it was reached.
    const hasAnswered = this.#answers.get(nodeId)?.identity.bootId === peer.bootId;
    if (!hasAnswered || !this.isSettled(nodeId)) this.handshakes.soon(nodeId);
  }

  /** The peer called this node. What it says of disks is only a reason to ask it at its address. */
  called({ identity, compared, mark }: Handshake): void {
    const { nodeId } = identity;
    const isNew = this.#answering.get(nodeId)?.bootId !== identity.bootId;
    const mayCount = compared === true && !this.isSettled(nodeId);
    if (isNew || mayCount || mark?.forgot !== undefined) this.handshakes.soon(nodeId);
  }

  /**
   * The peer answered at its address. Compares this node's disk with the mark that the peer keeps
   * of it, and stores a mark of the peer's disk if the peer has done the same.
   */
  async handshakeAnswered(theirs: Handshake): Promise<void> {
    const { identity: peer, mark, term = 0 as Term } = theirs;
    const ours = this.#identity.current;
    const { members } = this.#context;
    if (members.isMember(peer.nodeId))
      this.#answers.set(peer.nodeId, { ...theirs, at: members.peerAddress(peer.nodeId) });
    if (this.refusal(peer) !== undefined) return;
    this.heard(peer, true);
    members.introduced(peer.nodeId, theirs.members ?? []);
    if (theirs.standing === "removed") this.#events.removed(peer.nodeId, term);
    this.#noteReach(peer.nodeId, theirs.standing);
    const held = this.#heldBefore(peer.nodeId);
    if (mark?.diskId === ours.diskId && this.ownDiskIsVoter) {
      const behind = held !== undefined && isBehind(held, mark);
      if (behind || mark.forgot !== undefined) {
        // Before the whole cluster follows this rule, the numbers are kept for when it does.
        if (!this.#enforced) return;
        const reason = mark.forgot ?? accusation(peer.nodeId, mark, held ?? mark);
        return this.#events.diskForgot(reason);
      }
    }
    // This log may be too old to name the peer's disk. It keeps no mark of that disk then. But the
    // peer may lead, and counts no answer, and sends no entry, before the disks are compared.
    const isKnown = this.#isVotersDisk(peer);
    if (!isKnown && theirs.isMember !== true) return;
    await this.#disks.update((known) => compared(known, theirs, isKnown));
    this.#comparedWith.add(peer.nodeId);
    if (!isKnown) return;
    if (theirs.compared === true) this.#compared.set(peer.nodeId, peer.bootId);
    this.#admit(peer.nodeId);
    this.#deliverWaiting(peer.nodeId);
  }

  #noteReach(peer: NodeId, standing: Standing | undefined): void {
    const nowMs = this.#context.clock.nowMs();
    if (standing !== "unreached") return void this.#unreachedSinceMs.delete(peer);
    const sinceMs = this.#unreachedSinceMs.get(peer) ?? nowMs;
    this.#unreachedSinceMs.set(peer, sinceMs);
    if (nowMs - sinceMs >= UNREACHED_MS) this.#events.unreached(peer);
  }

  /** Whether the peer is on the disk that the cluster knows, as far as this node can tell. */
  isAdmitted(nodeId: NodeId): boolean {
    const peer = this.#answering.get(nodeId);
    if (peer === undefined) return true;
    if (!this.#isVotersDisk(peer)) return false;
    const mark = this.#disks.current.marks.get(nodeId);
    return !this.#enforced || mark?.diskId !== peer.diskId || mark.forgot === undefined;
  }

  /** Whether nothing remains to be compared between this node and the peer. */
  isSettled(nodeId: NodeId): boolean {
    const peer = this.#answering.get(nodeId);
    if (peer === undefined) return false;
    if (!this.#isVotersDisk(peer)) return true;
    // An older program compares nothing.
    const has = peer.bootId === undefined || this.#compared.get(nodeId) === peer.bootId;
    return has && this.#comparedWith.has(nodeId);
  }

  /** What this disk held before it was last compared with the peer's mark; absent once it is. */
  #heldBefore(nodeId: NodeId): DiskProgress | undefined {
    if (this.#comparedWith.has(nodeId)) return undefined;
    return this.#disks.current.before.get(nodeId) ?? this.#held;
  }

  /**
   * Delivers what the peer answered in `term` once it may be counted: both have compared their
   * disks, and the mark of the peer's disk has reached the term. Answers stay in order.
   */
  whenMarked(nodeId: NodeId, term: Term, deliver: () => void): void {
    const waiting = this.#waiting.get(nodeId);
    if (waiting !== undefined) {
      if (waiting.length < MAX_WAITING_ANSWERS) waiting.push({ term, deliver });
    } else if (this.#isMarked(nodeId, term)) deliver();
    else {
      this.#waiting.set(nodeId, [{ term, deliver }]);
      this.#deliverWaiting(nodeId);
    }
  }

  /** The peer lacks the entry at `index`, and this node has its acknowledgement of it. */
  async provenForgetful(nodeId: NodeId, index: number): Promise<void> {
    const ours = this.#context.nodeId;
    const reason = `${ours} has its acknowledgement of entry ${index}, which it lacks`;
    const disk = this.#answering.get(nodeId)?.diskId;
    await this.#disks.update((disks) => {
      const mark = disks.marks.get(nodeId);
      if (mark === undefined || mark.diskId !== disk || mark.forgot !== undefined) return disks;
      return withMark(disks, nodeId, { ...mark, forgot: reason });
    });
    this.#admit(nodeId);
    this.handshakes.soon(nodeId);
  }

  /** The log has reached this cluster version. From 2 on, marks decide whose answers count. */
  async reachedVersion(clusterVersion: number): Promise<void> {
    if (clusterVersion <= this.#disks.current.clusterVersion) return;
    await this.#disks.update((disks) => ({ ...disks, clusterVersion }));
    this.#reviewPeers();
  }

  /** These are the members for good: what is known of others' disks would only fill the record. */
  async membersCommitted(membership: Membership): Promise<void> {
    const founders = this.#identity.current.cluster?.voters ?? [];
    const kept = membersOf(membership);
    for (const { nodeId } of founders) kept.add(nodeId);
    await this.#disks.update((disks) => onlyOf(kept, disks));
    // One that was added again meanwhile has no mark now, and must show its disk once more.
    for (const nodeId of this.#compared.keys())
      if (!kept.has(nodeId)) {
        this.#compared.delete(nodeId);
        this.handshakes.soon(nodeId);
      }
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
      this.#admit(peer);
      if (!this.isSettled(peer)) this.handshakes.soon(peer);
    }
  }

  /** Why the cluster cannot be raised to `version` now; absent when every member supports it. */
  upgradeProblem(version: number): string | undefined {
    if (version > CLUSTER_VERSION)
      return `${this.#context.nodeId} knows versions up to ${CLUSTER_VERSION}, not ${version}`;
    const isOld = (id?: PeerIdentity) => (id?.supportedVersion ?? FIRST_CLUSTER_VERSION) < version;
    const old = [...this.peerIdentities].find(([, identity]) => isOld(identity))?.[0];
    const fault = `${old} has not shown that it knows cluster version ${version}`;
    return old && `${fault}: start a newer Balsa there`;
  }

  /** What the present process of each other member has shown. */
  get peerIdentities(): ReadonlyMap<NodeId, PeerIdentity | undefined> {
    return new Map(this.#context.members.peers.map((peer) => [peer, this.#answering.get(peer)]));
  }

  get clusterVersion(): number {
    return this.#disks.current.clusterVersion;
  }

  /** Whether this node's own disk is the one that the cluster knows under its name. */
  get ownDiskIsVoter(): boolean {
    return this.#isVotersDisk(this.#identity.current);
  }

  get #enforced(): boolean {
    return this.#disks.current.clusterVersion >= SINCE_VERSION.forgetfulDisks;
  }

  #isVotersDisk({ nodeId, diskId }: Pick<PeerIdentity, "diskId" | "nodeId">): boolean {
    const { cluster } = this.#identity.current;
    const known =
      this.#context.members.node(nodeId) ?? cluster?.voters.find((one) => one.nodeId === nodeId);
    return known?.diskId === diskId;
  }

  #admit(nodeId: NodeId): void {
    const admitted = this.isAdmitted(nodeId);
    if ((this.#admitted.get(nodeId) ?? true) === admitted) return;
    this.#admitted.set(nodeId, admitted);
    this.#events.admissionChanged(nodeId, admitted);
  }

  /** The core ignores the answers of a peer that is not admitted: they need no mark. */
  #isMarked(nodeId: NodeId, term: Term): boolean {
    if (!this.#enforced || !this.isAdmitted(nodeId)) return true;
    return this.isSettled(nodeId) && (this.#disks.current.marks.get(nodeId)?.term ?? 0) >= term;
  }

  #deliverWaiting(nodeId: NodeId): void {
    const answers = this.#waiting.get(nodeId);
    while (answers !== undefined) {
      const [next] = answers;
      if (next === undefined) return void this.#waiting.delete(nodeId);
      if (!this.#isMarked(nodeId, next.term)) {
        // If the disks are not compared yet, `handshakeAnswered` continues from here.
        const hasMark = this.#disks.current.marks.has(nodeId);
        if (hasMark && this.isSettled(nodeId)) this.#storeTerm(nodeId, next.term);
        return;
      }
      answers.shift();
      next.deliver();
    }
  }

  #storeTerm(nodeId: NodeId, term: Term): void {
    this.#disks
      .update((disks) => reachedTerm(disks, nodeId, term))
      .then(() => this.#deliverWaiting(nodeId), this.#context.fail);
  }
}

/**
 * This node has compared its disk with the peer's mark. If the peer has done the same, and is on
 * the disk that the cluster knows, its mark becomes that of its present process.
 */
function compared(
  disks: KnownDisks,
  { identity, term, compared: they }: Handshake,
  isKnown: boolean,
): KnownDisks {
  const { nodeId, diskId, incarnation } = identity;
  const old = disks.marks.get(nodeId);
  const mark = old?.diskId === diskId ? old : undefined;
  let marked = disks;
  if (
    isKnown &&
    they === true &&
    term !== undefined &&
    !(mark !== undefined && covers(mark, { term, incarnation }))
  )
    marked = withMark(disks, nodeId, { ...mark, diskId, term, incarnation });
  if (!disks.before.has(nodeId)) return marked;
  const before = new Map(disks.before);
  before.delete(nodeId);
  return { ...marked, before };
}

/** Marks only grow. */
function covers(mark: DiskMark, { term, incarnation }: DiskProgress): boolean {
  return mark.incarnation > incarnation || (mark.incarnation === incarnation && mark.term >= term);
}

function reachedTerm(disks: KnownDisks, nodeId: NodeId, term: Term): KnownDisks {
  const mark = disks.marks.get(nodeId);
  return mark === undefined || mark.term >= term
    ? disks
    : withMark(disks, nodeId, { ...mark, term });
}

function withMark(disks: KnownDisks, nodeId: NodeId, mark: DiskMark): KnownDisks {
  return { ...disks, marks: new Map(disks.marks).set(nodeId, mark) };
}

function onlyOf(nodes: ReadonlySet<NodeId>, disks: KnownDisks): KnownDisks {
  const { before, marks } = disks;
  if ([...marks.keys(), ...before.keys()].every((nodeId) => nodes.has(nodeId))) return disks;
  return {
    ...disks,
    marks: new Map([...marks].filter(([nodeId]) => nodes.has(nodeId))),
    before: new Map([...before].filter(([nodeId]) => nodes.has(nodeId))),
  };
}

function accusation(
  witness: NodeId,
  { term, incarnation }: DiskProgress,
  held: DiskProgress,
): string {
  return (
    `${witness} knows this disk from term ${term}, start ${incarnation}, and it came back with ` +
    `term ${held.term}, start ${held.incarnation}: an older copy was put in its place`
  );
}
