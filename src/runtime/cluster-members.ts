import type { NodeId } from "../common/brand.ts";
import { changeText, type Member, type Membership, membersOf } from "../common/membership.ts";
import type { Configuration } from "../raft/types.ts";
import type { ClusterIdentity } from "../storage/types.ts";
import type { MemberAddress } from "../transport/peer-transport.ts";

/** What a node's options say of the cluster (`NodeOptions`). */
interface MemberOptions {
  readonly nodeId: NodeId;
  readonly voters: readonly NodeId[];
  readonly voterAddresses?: ReadonlyMap<NodeId, string> | undefined;
  readonly peerAddress?: string | undefined;
  readonly clientAddresses: ReadonlyMap<NodeId, string>;
}

/**
 * Who the members of the cluster are, and where: the voters in this node's options at its first
 * start, then those with which the cluster was founded, then those that the log names. Everything
 * in the runtime that concerns other nodes asks here, each time. A named log has members of its
 * own, and takes from the default log where they are and who else may be one.
 */
export class ClusterMembers {
  readonly #options: MemberOptions;
  readonly #cluster: ClusterMembers | undefined;
  readonly #listeners: (() => void)[] = [];
  #membership: Membership;
  /** What the latest change did, in words. */
  #latestChange = "";
  #peers: readonly NodeId[] = [];
  #nodes: ReadonlyMap<NodeId, Member> = new Map();
  /** Those whom other members name, by the member that does. */
  readonly #introduced = new Map<NodeId, readonly MemberAddress[]>();
  /** Where to call a member instead, as long as this log has the address `logged`. */
  readonly #alternatives = new Map<NodeId, { readonly logged: string; readonly address: string }>();

  /** @param cluster the members of the default log, if these are a named log's */
  constructor(options: MemberOptions, cluster?: ClusterMembers) {
    this.#cluster = cluster;
    this.#options = options;
    this.#membership = { voters: options.voters };
    this.#follow(this.#membership);
  }

  get membership(): Membership {
    return this.#membership;
  }

  get latestChange(): string {
    return this.#latestChange;
  }

  get voters(): readonly NodeId[] {
    return this.#membership.voters;
  }

  /** All other members, voters and learners. */
  get peers(): readonly NodeId[] {
    return this.#peers;
  }

  /** Whom to ask about the cluster: also those that this log does not name yet, but others do. */
  get contacts(): readonly NodeId[] {
    const named = [...this.#introduced.values()].flat().map(({ nodeId }) => nodeId);
    const all = new Set([...this.#peers, ...named, ...(this.#cluster?.contacts ?? [])]);
    all.delete(this.#options.nodeId);
    return [...all];
  }

  /** Disk and addresses, if the log names them. */
  node(nodeId: NodeId): Member | undefined {
    return this.#nodes.get(nodeId);
  }

  /** Whether `nodeId` is another member by this log, or by the newer one of a member. */
  isMember(nodeId: NodeId): boolean {
    if (nodeId === this.#options.nodeId) return false;
    if (this.#cluster?.isMember(nodeId) === true) return true;
    return this.#peers.includes(nodeId) || this.#introducedAt(nodeId).length > 0;
  }

  /** Where the other members reach one: by the log, else by the options, else by a member. */
  peerAddress(nodeId: NodeId): string | undefined {
    const { nodeId: self, peerAddress, voterAddresses } = this.#options;
    const known = this.#cluster?.peerAddress(nodeId) ?? this.#nodes.get(nodeId)?.peerAddress;
    if (known !== undefined) return known;
    if (nodeId === self) return peerAddress;
    const configured = this.#peers.includes(nodeId) ? voterAddresses?.get(nodeId) : undefined;
    return configured ?? this.#introducedAt(nodeId)[0];
  }

  /** Where a node whose log may be out of date calls a member: see {@link missed}. */
  likelyAddress(nodeId: NodeId): string | undefined {
    return this.#alternatives.get(nodeId)?.address ?? this.peerAddress(nodeId);
  }

  /**
   * The member was not at its likely address: the next one is that which another member or the
   * options give, in turn. It may have moved by an entry that this log lacks, and if it leads, it
   * sends no entries before this node has called it.
   */
  missed(nodeId: NodeId): void {
    const logged = this.#nodes.get(nodeId)?.peerAddress;
    if (logged === undefined) return;
    const configured = this.#options.voterAddresses?.get(nodeId) ?? logged;
    const all = [...new Set([logged, ...this.#introducedAt(nodeId), configured])];
    const address = all[all.indexOf(this.likelyAddress(nodeId) ?? logged) + 1] ?? logged;
    this.#alternatives.set(nodeId, { logged, address });
  }

  /** Of this node: by its options, which the log follows. */
  clientAddress(nodeId: NodeId): string | undefined {
    if (this.#cluster !== undefined) return this.#cluster.clientAddress(nodeId);
    const configured = this.#options.clientAddresses.get(nodeId);
    if (nodeId === this.#options.nodeId) return configured;
    return this.#nodes.get(nodeId)?.clientAddress ?? configured;
  }

  /** The addresses of all members, this node always among them. */
  addresses(
    addressOf: (nodeId: NodeId) => string | undefined,
  ): ReadonlyMap<NodeId, string | undefined> {
    const all = membersOf(this.#membership).add(this.#options.nodeId);
    return new Map([...all].map((nodeId) => [nodeId, addressOf(nodeId)]));
  }

  /** What the configuration says of the voters, where it contradicts the cluster; both as text. */
  get ignoredVoters(): { readonly configured: string; readonly members: string } | undefined {
    const { voterAddresses } = this.#options;
    if (voterAddresses === undefined) return undefined;
    const isMoved = (nodeId: NodeId) => {
      const known = this.#nodes.get(nodeId);
      return known !== undefined && known.peerAddress !== voterAddresses.get(nodeId);
    };
    const { voters } = this.#membership;
    const isSame =
      voters.length === voterAddresses.size && voters.every((v) => voterAddresses.has(v));
    if (isSame && !voters.some(isMoved)) return undefined;
    const listed = (names: readonly NodeId[], addressOf: (nodeId: NodeId) => string | undefined) =>
      names.map((nodeId) => `${nodeId}=${addressOf(nodeId) ?? "?"}`).join(", ");
    return {
      configured: listed([...voterAddresses.keys()], (nodeId) => voterAddresses.get(nodeId)),
      members: listed(voters, (nodeId) => this.peerAddress(nodeId)),
    };
  }

  /** The members that this node names in a handshake. Those of the default log are enough. */
  toIntroduce(): readonly MemberAddress[] {
    if (this.#cluster !== undefined) return [];
    return [this.#options.nodeId, ...this.#peers].flatMap((nodeId) => {
      const peerAddress = this.peerAddress(nodeId);
      return peerAddress === undefined ? [] : [{ nodeId, peerAddress }];
    });
  }

  /** The members of the default log, or their addresses, have changed. */
  clusterChanged(): void {
    this.#notify();
  }

  /** `contact` answered at its address, which the log or the options name, and named these. */
  introduced(contact: NodeId, members: readonly MemberAddress[], isConfigured = false): void {
    if (!isConfigured && this.#peers.length > 0 && !this.#peers.includes(contact)) return;
    const before = this.contacts.join();
    this.#introduced.set(contact, members);
    if (this.contacts.join() !== before) this.#notify();
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }

  /** Listeners are called in the order in which they were added. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /**
   * This node belongs to `cluster`. If it did not found it, only the log can say who the members
   * are.
   */
  joined({ voters }: ClusterIdentity, preferred: readonly NodeId[] = []): void {
    const founders = voters.map(({ nodeId }) => nodeId);
    if (!founders.includes(this.#options.nodeId)) return this.#follow({ voters: [] });
    this.#follow({ voters: founders, ...(preferred.length > 0 && { preferred }) });
  }

  /** Another configuration of the log is in effect. */
  changed({ membership }: Configuration): void {
    // The entry that ends a change of voters does what the one before it says.
    const before = { ...this.#membership, voters: membership.outgoing ?? this.#membership.voters };
    if (this.#membership.outgoing === undefined)
      this.#latestChange = changeText(before, membership);
    this.#follow(membership);
    this.#notify();
  }

  #introducedAt(nodeId: NodeId): readonly string[] {
    const introduced = [...this.#introduced.values()].flat();
    return introduced.filter((one) => one.nodeId === nodeId).map((one) => one.peerAddress);
  }

  #follow(membership: Membership): void {
    const members = membersOf(membership);
    members.delete(this.#options.nodeId);
    this.#membership = membership;
    this.#peers = [...members];
    this.#nodes = new Map(membership.nodes?.map((node) => [node.nodeId, node]));
    for (const [nodeId, { logged }] of this.#alternatives)
      if (this.#nodes.get(nodeId)?.peerAddress !== logged) this.#alternatives.delete(nodeId);
    if (this.#peers.length === 0) return;
    for (const contact of this.#introduced.keys())
      if (!this.#peers.includes(contact)) this.#introduced.delete(contact);
  }
}
