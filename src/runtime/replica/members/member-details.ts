import type { NodeId } from "../../../common/brand.ts";
import { LogError } from "../../../common/errors.ts";
import { type Member, type Membership, membersOf } from "../../../common/membership.ts";
import { membersFields } from "../../../statemachine/members.ts";
import type { ReplicaContext } from "../replica-context.ts";

/**
 * The disks and addresses of `wanted`, for an entry of the log. Peer addresses come from commands.
 * The rest is what each member said when this leader asked it at that address. The disk of a voter
 * stays as it is: another disk is another voter.
 * @throws LogError INVALID_ARGUMENT when nobody knows where a member is
 */
export function describeMembers(context: ReplicaContext, wanted: Membership): readonly Member[] {
  const { members, validation } = context;
  const { outgoing = [], voters } = members.membership;
  const given = new Map(wanted.nodes?.map((node) => [node.nodeId, node]));
  // Removed voters are needed until the change has ended.
  const all = [...membersOf({ ...wanted, outgoing: voters })].sort();
  return all.map((nodeId) => {
    const known = given.get(nodeId) ?? members.node(nodeId) ?? founder(context, nodeId);
    // A node that is added may run on another disk than when it was a member before.
    const said = members.peers.includes(nodeId) ? validation.details(nodeId) : {};
    const isVoter = voters.includes(nodeId) || outgoing.includes(nodeId);
    return {
      nodeId,
      diskId: isVoter ? diskOf(context, nodeId) : (said.diskId ?? known.diskId),
      peerAddress: known.peerAddress,
      clientAddress: said.clientAddress ?? members.clientAddress(nodeId) ?? known.clientAddress,
    };
  });
}

/** A voter from the founding of the cluster, which the log does not name yet. */
function founder(context: ReplicaContext, nodeId: NodeId): Member {
  const { members, nodeId: self, options } = context;
  // After a rescue the voters in the options are those of the lost cluster.
  const configured = members.peers.length > 0 ? options.voterAddresses?.get(nodeId) : undefined;
  const peerAddress = configured ?? members.peerAddress(nodeId);
  if (peerAddress !== undefined)
    return { nodeId, peerAddress, diskId: foundingDisk(context, nodeId) };
  throw new LogError("INVALID_ARGUMENT", `other nodes would not find ${nodeId}`, {
    hint:
      nodeId === self
        ? "its peer port changes with each start: start it with --listen-peer HOST:PORT"
        : `say where it is: \`balsa members update ${nodeId} HOST:PORT\``,
  });
}

/** The disk with which this log names a member; absent for a learner that has not answered. */
export function diskOf(context: ReplicaContext, nodeId: NodeId): string | undefined {
  return context.members.node(nodeId)?.diskId ?? foundingDisk(context, nodeId);
}

function foundingDisk({ directory }: ReplicaContext, nodeId: NodeId): string | undefined {
  const { voters = [] } = directory.identity.current.cluster ?? {};
  return voters.find((voter) => voter.nodeId === nodeId)?.diskId;
}

/**
 * The present members with details that the log lacks or has wrong; absent if there are none, or
 * while the members change. Before their first change the log names none, and also after a rescue
 * or a restore; a single node may not have an address that others could use.
 */
export function correctedMembers(context: ReplicaContext): Membership | undefined {
  const { membership } = context.core.status().configuration;
  const { nodes = [], outgoing } = membership;
  if (nodes.length === 0 || outgoing !== undefined) return undefined;
  const corrected = { ...membership, nodes: describeMembers(context, membership) };
  const textOf = (one: Membership) => JSON.stringify(membersFields(one));
  return textOf(corrected) === textOf(membership) ? undefined : corrected;
}

/**
 * Why a node of `wanted` cannot become a voter yet; absent if all can. It must have the entry that
 * names its disk: it votes for nobody before, and the next leader may need its vote at once.
 */
export function voterProblem(context: ReplicaContext, wanted: Membership): string | undefined {
  const { core, members } = context;
  const { configuration, peers } = core.status();
  for (const { nodeId, diskId } of wanted.nodes ?? []) {
    if (!wanted.voters.includes(nodeId) || members.voters.includes(nodeId)) continue;
    if (diskId === undefined) return `${nodeId} cannot vote: its disk is not known`;
    const known = members.node(nodeId);
    // Before the log names a founder, the node itself goes by the disk of its founding.
    if (known === undefined && foundingDisk(context, nodeId) === diskId) continue;
    const learner = peers.find(({ peer }) => peer === nodeId);
    // After a restart it may be on another disk, until it answers.
    if (learner?.state !== "replicate") return `${nodeId} cannot vote yet: it has not got the log`;
    const isNamed = known?.diskId === diskId;
    if (!isNamed || learner.matchIndex < configuration.index)
      return `${nodeId} cannot vote yet: its log does not name its disk`;
  }
  return undefined;
}
