import type { NodeId } from "../../common/brand.ts";
import { majorityOf, type Member, type Membership, membersOf } from "../../common/membership.ts";
import type { LogDescriptor } from "../../statemachine/catalogue.ts";
import { nextPreferred } from "./preferred-leaders.ts";

/** What the leader of a named log knows of its members. */
export interface LeaderView {
  readonly log: Pick<LogDescriptor, "id" | "preferred">;
  readonly leader: NodeId;
  /** The disk with which this log names a member. */
  readonly diskOf: (nodeId: NodeId) => string | undefined;
  /** Learners that have nearly all of the log. */
  readonly close: ReadonlySet<NodeId>;
  /** Members that do not answer, or whose disk does not count. */
  readonly unavailable: ReadonlySet<NodeId>;
}

/**
 * The next step of a named log towards the members of the cluster; absent if there is none now. A
 * disk votes in a log only after it has that log: it is a learner first, also under an old name.
 */
export function nextMembers(
  present: Membership,
  cluster: Membership,
  view: LeaderView,
): Membership | undefined {
  const wanted = stayingOf(cluster);
  const voters = nextVoters(present, cluster, view);
  const learners = [...wanted].filter((nodeId) => !voters.includes(nodeId));
  if (isSame(voters, present.voters) && isSame(learners, present.learners ?? [])) return undefined;
  const nodes = (cluster.nodes ?? []).map(
    ({ nodeId, peerAddress }): Member => ({ nodeId, peerAddress, diskId: view.diskOf(nodeId) }),
  );
  const next = { voters, learners, nodes };
  return { ...next, preferred: nextPreferred(view.log, present, next) };
}

/** Whether a log has the voters, disks and learners of the cluster. */
export function hasMembersOf(
  present: Membership,
  cluster: Membership,
  diskOf: LeaderView["diskOf"],
): boolean {
  return (
    present.outgoing === undefined &&
    isSame([...membersOf(present)], [...stayingOf(cluster)]) &&
    isSame(present.voters, cluster.voters) &&
    !present.voters.some((nodeId) => isReplaced(nodeId, cluster, diskOf))
  );
}

/** Whether the cluster knows this member on another disk than the log does. */
export function isReplaced(
  nodeId: NodeId,
  cluster: Membership,
  diskOf: LeaderView["diskOf"],
): boolean {
  const diskId = cluster.nodes?.find((node) => node.nodeId === nodeId)?.diskId;
  return diskId !== undefined && diskId !== diskOf(nodeId);
}

function nextVoters(present: Membership, cluster: Membership, view: LeaderView): readonly NodeId[] {
  const hasItsDisk = (nodeId: NodeId): boolean =>
    nodeId === view.leader || !isReplaced(nodeId, cluster, view.diskOf);
  const kept = present.voters.filter(hasItsDisk);
  const ready = cluster.voters.filter((nodeId) => view.close.has(nodeId) && hasItsDisk(nodeId));
  const able = [...new Set([...kept, ...ready])];
  // A voter that goes keeps its vote until all that come have the log.
  const next = cluster.voters.every((nodeId) => able.includes(nodeId)) ? cluster.voters : able;
  const answering = next.filter((nodeId) => !view.unavailable.has(nodeId));
  return answering.length >= majorityOf(next) ? next : present.voters;
}

function stayingOf(cluster: Membership): ReadonlySet<NodeId> {
  const staying = membersOf(cluster);
  for (const nodeId of cluster.leaving ?? []) staying.delete(nodeId);
  return staying;
}

function isSame(some: readonly NodeId[], others: readonly NodeId[]): boolean {
  return some.length === others.length && some.every((nodeId) => others.includes(nodeId));
}
