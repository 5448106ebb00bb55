import type { NodeId } from "./brand.ts";

/** The members of the cluster and their roles. */
export interface Membership {
  readonly voters: readonly NodeId[];
  /** During a change of the voters, the voters before it. A majority of them is needed as well. */
  readonly outgoing?: readonly NodeId[] | undefined;
  /** The members that receive all entries, but do not count for any majority. */
  readonly learners?: readonly NodeId[] | undefined;
  /**
   * The disks and addresses of the members. The core only passes on this and the following fields.
   */
  readonly nodes?: readonly Member[] | undefined;
  /** Learners that the leader makes voters as soon as they have nearly all of its log. */
  readonly promotions?: readonly Promotion[] | undefined;
  /** The preferred leaders in order. The first one that is able to lead should lead. */
  readonly preferred?: readonly NodeId[] | undefined;
  /** Learners that were removed, and stay until they have left the named logs. */
  readonly leaving?: readonly NodeId[] | undefined;
}

export interface Promotion {
  readonly nodeId: NodeId;
  /** The voter that the learner replaces. If undefined, the learner becomes an additional voter. */
  readonly replaces?: NodeId | undefined;
}

/** A voter is a node together with its disk: a new disk under an old name is another voter. */
export interface Member {
  readonly nodeId: NodeId;
  /** Undefined until the member has answered at its peer address. */
  readonly diskId?: string | undefined;
  /**
   * The address at which the other members reach this one. Only an operator's command changes it.
   */
  readonly peerAddress: string;
  /** The address that the member advertises to clients. Undefined until the member has answered. */
  readonly clientAddress?: string | undefined;
}

/** Returns the smallest number of `voters` that is a majority. */
export function majorityOf(voters: readonly NodeId[]): number {
  return Math.floor(voters.length / 2) + 1;
}

/** Returns all members in a fixed order, each once. */
export function membersOf({ voters, outgoing = [], learners = [] }: Membership): Set<NodeId> {
  return new Set([...voters, ...outgoing, ...learners]);
}

/**
 * Whether `says` is true for a majority of the voters. While they change, it must be true for a
 * majority of those before the change as well (section 6).
 */
export function hasMajority(
  { outgoing, voters }: Pick<Membership, "outgoing" | "voters">,
  says: (voter: NodeId) => boolean,
): boolean {
  const agree = (among: readonly NodeId[]) => among.filter(says).length >= majorityOf(among);
  return agree(voters) && (outgoing === undefined || agree(outgoing));
}

/**
 * Whether the membership is valid: it has a voter, no duplicates, and no voter that is a learner.
 */
export function isMembership({ voters, outgoing, learners = [] }: Membership): boolean {
  const isSet = (nodes: readonly NodeId[]) => new Set(nodes).size === nodes.length;
  if (voters.length === 0 || outgoing?.length === 0) return false;
  return isSet([...voters, ...learners]) && isSet(outgoing ?? []);
}

/** Returns the membership without one node. */
export function withoutMember(membership: Membership, nodeId: NodeId): Membership {
  const { learners = [], nodes = [], preferred = [], promotions = [], voters } = membership;
  const isOther = (one: NodeId): boolean => one !== nodeId;
  return {
    voters: voters.filter(isOther),
    learners: learners.filter(isOther),
    nodes: nodes.filter((node) => isOther(node.nodeId)),
    preferred: preferred.filter(isOther),
    // A learner that was to replace the removed node becomes an additional voter.
    promotions: promotions
      .filter((promotion) => isOther(promotion.nodeId))
      .map((one) => (one.replaces === nodeId ? { nodeId: one.nodeId } : one)),
  };
}

/**
 * Returns `wanted`, but keeps the nodes that it removes as learners that are leaving. A node that
 * is leaving already stays so, unless it is to become a voter again.
 */
export function withLeaving(present: Membership, wanted: Membership): Membership {
  const { learners = [], nodes = [], promotions = [], voters } = wanted;
  const removed = [...membersOf(present)].filter((nodeId) => !membersOf(wanted).has(nodeId));
  const comesBack = (nodeId: NodeId): boolean =>
    voters.includes(nodeId) || promotions.some((one) => one.nodeId === nodeId);
  const leaving = new Set([...(present.leaving ?? []).filter((id) => !comesBack(id)), ...removed]);
  return {
    ...wanted,
    learners: [...learners, ...removed],
    nodes: [...nodes, ...(present.nodes ?? []).filter(({ nodeId }) => removed.includes(nodeId))],
    leaving: leaving.size === 0 ? undefined : [...leaving],
  };
}

/** Returns the membership after a learner's promotion to voter. */
export function promoted(membership: Membership, { nodeId, replaces }: Promotion): Membership {
  const rest = replaces === undefined ? membership : withoutMember(membership, replaces);
  const { learners = [], promotions = [], voters } = rest;
  return {
    ...rest,
    voters: [...voters, nodeId],
    learners: learners.filter((learner) => learner !== nodeId),
    promotions: promotions.filter((one) => one.nodeId !== nodeId),
  };
}

/** Describes a change, such as `n4 becomes a voter, n2 is removed`. */
export function changeText(before: Membership, after: Membership): string {
  const done = [...membersOf({ ...after, outgoing: [...membersOf(before)] })].flatMap((nodeId) => {
    const role = roleOf(after, nodeId);
    if (role === roleOf(before, nodeId)) return [];
    return role === undefined ? `${nodeId} is removed` : `${nodeId} becomes a ${role}`;
  });
  return done.join(", ");
}

function roleOf({ learners, voters }: Membership, nodeId: NodeId): string | undefined {
  if (voters.includes(nodeId)) return "voter";
  return learners?.includes(nodeId) === true ? "learner" : undefined;
}
