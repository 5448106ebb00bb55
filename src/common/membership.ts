import type { NodeId } from "./brand.ts";

/** Who takes part in the cluster. */
export interface Membership {
  readonly voters: readonly NodeId[];
  /** While the voters change: those before the change. A majority of them is needed as well. */
  readonly outgoing?: readonly NodeId[] | undefined;
  /** They get all entries, and never count. */
  readonly learners?: readonly NodeId[] | undefined;
  /** What the runner knows of the members. The core passes this and the rest on. */
  readonly nodes?: readonly Member[] | undefined;
  /** Learners that the leader makes voters as soon as they have nearly all of its log. */
  readonly promotions?: readonly Promotion[] | undefined;
  /** Who should lead: the first of them that can. */
  readonly preferred?: readonly NodeId[] | undefined;
  /** Learners that were removed, and stay until they have left the named logs. */
  readonly leaving?: readonly NodeId[] | undefined;
}

export interface Promotion {
  readonly nodeId: NodeId;
  /** The voter whose place it takes; absent: it is one more. */
  readonly replaces?: NodeId | undefined;
}

/** A voter is a node together with its disk: a new disk under an old name is another voter. */
export interface Member {
  readonly nodeId: NodeId;
  /** Absent until it has answered at its peer address. */
  readonly diskId?: string | undefined;
  /** Where the other members reach it: changed by commands only. */
  readonly peerAddress: string;
  /** Where clients reach it, as it says itself. Absent until it has answered. */
  readonly clientAddress?: string | undefined;
}

/** How many of `voters` are a majority. */
export function majorityOf(voters: readonly NodeId[]): number {
  return Math.floor(voters.length / 2) + 1;
}

/** All members in a fixed order, each once. */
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

/** Whether somebody votes, nobody twice, and no voter is a learner as well. */
export function isMembership({ voters, outgoing, learners = [] }: Membership): boolean {
  const isSet = (nodes: readonly NodeId[]) => new Set(nodes).size === nodes.length;
  if (voters.length === 0 || outgoing?.length === 0) return false;
  return isSet([...voters, ...learners]) && isSet(outgoing ?? []);
}

/** The members without one of them. */
export function withoutMember(membership: Membership, nodeId: NodeId): Membership {
  const { learners = [], nodes = [], preferred = [], promotions = [], voters } = membership;
  const isOther = (one: NodeId): boolean => one !== nodeId;
  return {
    voters: voters.filter(isOther),
    learners: learners.filter(isOther),
    nodes: nodes.filter((node) => isOther(node.nodeId)),
    preferred: preferred.filter(isOther),
    // A learner that was to take its place now becomes one more voter.
    promotions: promotions
      .filter((promotion) => isOther(promotion.nodeId))
      .map((one) => (one.replaces === nodeId ? { nodeId: one.nodeId } : one)),
  };
}

/**
 * `wanted`, with those that it removes kept as learners that are leaving. One that is leaving stays
 * so, unless it is to become a voter again.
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

/** The members once a learner has become a voter as it should. */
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

/** What a change does, such as `n4 becomes a voter, n2 is removed`. */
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
