// This file handles the calls with which a consumer finds the coordinator and stays in its group.
import { hostOf } from "../../common/address.ts";
import { NO_BROKER } from "../brokers.ts";
import type { Handler, KafkaCall, KafkaContext } from "../context.ts";
import { type KafkaCode, KafkaError } from "../errors.ts";
import type { RequestOf, ResponseOf } from "../protocol/api.ts";
import { Reader } from "../protocol/fields.ts";
import {
  CONSUMER,
  type FIND_COORDINATOR,
  GROUP_KEY,
  type HEARTBEAT,
  type JOIN_GROUP,
  type LEAVE_GROUP,
  MANY_MEMBERS_VERSION,
  SKIP_ASSIGNMENT_VERSION,
  subscription,
  type SYNC_GROUP,
} from "../protocol/groups.ts";
import { asRoutine } from "../refusals.ts";
import { knowsLeader, closeIfCutOff } from "../topic-lookup.ts";
import type { RunningCoordinator } from "./coordination.ts";
import type { MemberIdentity, MemberView, MemberMetadata } from "./events.ts";
import { NO_BYTES, staticMember } from "./group.ts";
import {
  checkedMember,
  confirmedFailure,
  coordinatorOf,
  deniedGroup,
  failureOf,
  knownTopics,
  mayUse,
  type GroupResult,
  protocolTypeOf,
  requireAccepted,
  subscribedTopics,
  type Topics,
} from "./shared.ts";

/** Every request of a member checks the rights to its topics, so their number is limited. */
const MAX_MEMBER_TOPICS = 256;

type JoinRequest = RequestOf<typeof JOIN_GROUP>;
type Found = Omit<ResponseOf<typeof FIND_COORDINATOR>, "coordinators">;

/** Handles FindCoordinator. The leader of the default log coordinates all groups. */
export const findCoordinator: Handler<typeof FIND_COORDINATOR> = async (context, request, call) => {
  if (!knowsLeader(context) && (await closeIfCutOff(context, call))) return undefined;
  const found = await coordinatorFor(context, request.keyType, call);
  return { ...found, coordinators: request.keys.map((key) => ({ ...found, key })) };
};

async function coordinatorFor(
  context: KafkaContext,
  keyType: number,
  call: KafkaCall,
): Promise<Found> {
  const refusal = (error: KafkaCode, message: string) => {
    return { error, message, id: NO_BROKER, host: "", port: -1 };
  };

  // Clients retry for ever after most other codes.
  if (keyType !== GROUP_KEY) {
    return refusal("TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "Balsa has no transactions");
  }
  if (call.rights.length === 0) {
    return refusal("GROUP_AUTHORIZATION_FAILED", call.fault ?? "the caller has no rights");
  }

  const brokers = await context.brokers.list();
  const leaderId = context.node.defaultLog.status().raft?.leaderId;
  if (leaderId === undefined) {
    // This happens in every election.
    return asRoutine(refusal("COORDINATOR_NOT_AVAILABLE", "the default log has no leader"));
  }
  const broker = brokers.get(leaderId);
  if (broker === undefined) {
    return refusal("COORDINATOR_NOT_AVAILABLE", "the default log has no leader with a Kafka port");
  }
  return { error: "NONE", message: null, ...broker };
}

/** Handles JoinGroup. It answers when all members have joined the next generation. */
export const joinGroup: Handler<typeof JOIN_GROUP> = async (context, request, call) => {
  const { group, memberId, protocolType } = request;
  const none = { generation: -1, protocol: "", leader: "", memberId, members: [] };
  const usual = { error: "NONE", protocolType, skipsAssignment: false } as const;

  try {
    const topics = await knownTopics(context);
    const coordinator = coordinatorOf(context, group, call);
    const known = checkedMember(coordinator, request, topics, call);
    const profile = profileOf(request, known, topics, call);
    // Any member may become the leader, and then assigns the topics of all.
    const others = known === undefined ? subscribedTopics(coordinator.groups.get(group)) : [];
    if (!mayUse(call, "read", [...profile.topics.keys(), ...others])) throw deniedGroup();

    const join = { type: "join", group, memberId, profile } as const;
    const { verdict, joined } = await coordinator.ask(join, call.session.signal);
    requireAccepted(verdict);
    const answer = { ...usual, ...none, ...joined };

    // A member with a `group.instance.id` gets a new member id when it restarts. The new id is
    // stored before it is sent. Otherwise the next coordinator would know only the old id, and
    // would reject the member.
    if (profile.instanceId !== null) await coordinator.storeBeforeAnswer(group, answer.memberId);

    if (joined?.formerId === undefined || joined.leader !== joined.memberId) return answer;
    // The member that leads the group has restarted without a rebalance, so it must not compute new
    // assignments. Old JoinGroup versions have no field for that, so the answer to an old client
    // names another member as the leader.
    if (call.version >= SKIP_ASSIGNMENT_VERSION) return { ...answer, skipsAssignment: true };
    return { ...answer, leader: joined.formerId, members: [] };
  } catch (thrown) {
    return { ...usual, ...none, ...(await confirmedFailure(thrown, context, group)) };
  }
};

function profileOf(
  request: JoinRequest,
  known: MemberView | undefined,
  topics: Topics,
  { clientId, session }: KafkaCall,
): MemberMetadata {
  const { protocols, protocolType, rebalanceMs, sessionMs } = request;
  // A member may keep its position in a deleted log, so that log is not forgotten.
  const logOf = (name: string) => topics.get(name)?.[0] ?? known?.profile.topics.get(name);
  const own = new Map(topicsOf(request).map((name) => [name, logOf(name)]));

  return {
    instanceId: request.instanceId || null,
    clientId,
    clientHost: hostOf(session.remote),
    sessionMs,
    rebalanceMs: rebalanceMs > 0 ? rebalanceMs : sessionMs,
    protocolType,
    // A view would keep the whole request in memory.
    protocols: protocols.map(({ name, metadata }) => ({
      name,
      metadata: new Uint8Array(metadata),
    })),
    topics: own,
    partitions: [...own.keys()].flatMap((name) => topics.get(name) ?? []).length,
  };
}

/** Returns the topics to which a consumer subscribes. All its protocols name the same ones. */
function topicsOf({ protocols: [first], protocolType }: JoinRequest): readonly string[] {
  if (protocolType !== CONSUMER || first === undefined) return [];
  const { topics } = subscription.read(new Reader(first.metadata), 0);
  if (topics.length <= MAX_MEMBER_TOPICS) return topics;
  throw new KafkaError("GROUP_MAX_SIZE_REACHED", "the member subscribes to too many topics");
}

/**
 * Handles SyncGroup. It answers once the member that leads the group has sent the partition
 * assignments, and they have been stored.
 */
export const syncGroup: Handler<typeof SYNC_GROUP> = (context, request, call) =>
  asMember(context, request, call, async (coordinator, topics) => {
    const view = coordinator.groups.get(request.group);
    const own = { protocolType: protocolTypeOf(view), protocol: view?.protocol ?? null };
    const isCurrent = view?.generation === request.generation && view.members.has(request.memberId);
    const differs = (field: keyof typeof own) => (request[field] || own[field]) !== own[field];
    if (isCurrent && (differs("protocolType") || differs("protocol"))) {
      requireAccepted("INCONSISTENT_GROUP_PROTOCOL");
    }

    const assignments = request.assignments.map(({ memberId, assignment }) => {
      return { memberId, assignment: new Uint8Array(assignment) };
    });
    const logs = new Map([...topics].map(([name, [id]]) => [name, id]));
    const sync = { type: "sync", ...request, assignments, logs } as const;
    const { verdict, assignment = NO_BYTES } = await coordinator.ask(sync, call.session.signal);
    requireAccepted(verdict);

    // The assignments are stored before the member learns them. Otherwise, after a failover, the
    // next coordinator could accept offset commits from a partition's former owner.
    await coordinator.storeBeforeAnswer(request.group, request.memberId);
    return { error: verdict, ...own, assignment };
  }).then((answer) => ({ protocolType: null, protocol: null, assignment: NO_BYTES, ...answer }));

/** Handles Heartbeat. Its answer tells a member that it must join again. */
export const heartbeat: Handler<typeof HEARTBEAT> = (context, request, call) =>
  asMember(context, request, call, (coordinator): GroupResult => {
    requireAccepted(coordinator.decide({ type: "heartbeat", ...request }));
    return { error: "NONE" };
  });

/** Handles LeaveGroup, after which the other members need not wait for the session to end. */
export const leaveGroup: Handler<typeof LEAVE_GROUP> = async (context, request, call) => {
  const { group } = request;
  const hasList = call.version >= MANY_MEMBERS_VERSION;
  const named = hasList ? request.members : [{ memberId: request.memberId, instanceId: null }];

  try {
    const topics = await knownTopics(context);
    const coordinator = coordinatorOf(context, group, call);
    const view = coordinator.groups.get(group);

    // An admin tool may identify a static member by its instance id alone.
    const idOf = ({ instanceId, memberId }: (typeof named)[number]): string =>
      memberId || (staticMember(view, instanceId)?.id ?? "");
    for (const memberId of new Set(named.map(idOf))) {
      checkedMember(coordinator, { group, memberId }, topics, call);
    }

    const members = named.map((one) => ({
      ...one,
      error: coordinator.decide({ type: "leave", group, ...one, memberId: idOf(one) }),
    }));
    await coordinator.store(group);
    return { error: hasList ? "NONE" : (members[0]?.error ?? "NONE"), members };
  } catch (thrown) {
    return { ...failureOf(thrown, context, group), members: [] };
  }
};

async function asMember<Response>(
  context: KafkaContext,
  request: MemberIdentity,
  call: KafkaCall,
  answer: (coordinator: RunningCoordinator, topics: Topics) => Response | Promise<Response>,
): Promise<Response | GroupResult> {
  try {
    const topics = await knownTopics(context);
    const coordinator = coordinatorOf(context, request.group, call);
    checkedMember(coordinator, request, topics, call);
    return await answer(coordinator, topics);
  } catch (thrown) {
    return confirmedFailure(thrown, context, request.group);
  }
}
