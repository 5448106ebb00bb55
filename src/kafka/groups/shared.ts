// This file holds what the handlers of groups share: the coordinator, topics, rights and errors.
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import { partitionOf } from "../../common/partition-name.ts";
import { messageOf } from "../../common/realms.ts";
import { grants, type RightKind } from "../../common/rights.ts";
import { isGroupName } from "../../features/groups/kafka-groups-api.ts";
import { isOwnError } from "../../wire/call-network.ts";
import type { KafkaCall, KafkaContext } from "../context.ts";
import { type KafkaCode, kafkaCodeOf, KafkaError } from "../errors.ts";
import { CONSUMER } from "../protocol/groups.ts";
import { notCoordinator, type RunningCoordinator } from "./coordination.ts";
import type { GroupView, MemberView, Verdict } from "./events.ts";

/** An error code for the client, and a message that explains it in the node's diagnostic output. */
export interface GroupResult {
  readonly error: KafkaCode;
  readonly message?: string;
}

const CAUSES: Readonly<Record<Exclude<Verdict, "NONE">, string>> = {
  FENCED_INSTANCE_ID: "another consumer has joined with the same group.instance.id",
  GROUP_MAX_SIZE_REACHED: "there are too many members, or their assignments are too large",
  ILLEGAL_GENERATION: "the member has missed a rebalance",
  INCONSISTENT_GROUP_PROTOCOL: "the caller's protocol or assignors do not fit the other members",
  INVALID_SESSION_TIMEOUT: "session.timeout.ms is too short or too long",
  REBALANCE_IN_PROGRESS: "the members have to join again",
  UNKNOWN_MEMBER_ID: "the caller is not a member, or has been removed",
};

/** The error codes that make a consumer give up its partitions or shut down. */
const DISMISSALS: ReadonlySet<KafkaCode> = new Set([
  "FENCED_INSTANCE_ID",
  "ILLEGAL_GENERATION",
  "UNKNOWN_MEMBER_ID",
] as const);

/** The log ids of each topic's partitions, in order. The first one identifies the topic. */
export type Topics = ReadonlyMap<string, readonly LogId[]>;

/** Returns the logs that this node knows. The coordinator knows all, unless it was replaced. */
export async function knownTopics({ node }: KafkaContext): Promise<Topics> {
  const logs = [DEFAULT_LOG, ...(await node.catalogue.list("local"))];

  const topics = new Map<string, LogId[]>();
  for (const { id, name } of logs) {
    const { partition, topic } = partitionOf(name);
    topics.getOrInsert(topic, [])[partition] = id;
  }
  return topics;
}

/**
 * Returns the coordinator for a request about a group. It must be used before the next `await`.
 * @throws KafkaError
 */
export function coordinatorOf(
  { coordination }: KafkaContext,
  group: string,
  call: KafkaCall,
): RunningCoordinator {
  if (call.rights.length === 0) throw deniedGroup();
  if (!isGroupName(group)) {
    throw new KafkaError("INVALID_GROUP_ID", "the name is empty or too long");
  }
  const { running } = coordination;
  if (running === undefined) throw notCoordinator();
  return running;
}

/**
 * Returns the member that a request names, if it exists. If one of its topics has become another
 * log, the member is removed instead: its position would skip records of the new log.
 * @throws KafkaError unless the caller may read the member's topics
 */
export function checkedMember(
  coordinator: RunningCoordinator,
  { group, memberId }: { readonly group: string; readonly memberId: string },
  topics: Topics,
  call: KafkaCall,
): MemberView | undefined {
  const member = coordinator.groups.get(group)?.members.get(memberId);
  if (member === undefined) return undefined;
  const own = member.profile.topics;
  if (!mayUse(call, "read", [...own.keys()])) throw deniedGroup();
  const isSame = ([name, id]: [string, LogId | undefined]): boolean =>
    id === undefined || id === (topics.get(name)?.[0] ?? id);
  if ([...own].every(isSame)) return member;
  coordinator.decide({ type: "leave", group, memberId });
  return undefined;
}

/** @throws KafkaError unless the verdict is `NONE` */
export function requireAccepted(verdict: Verdict): void {
  if (verdict !== "NONE") throw new KafkaError(verdict, CAUSES[verdict]);
}

export function protocolTypeOf(group: GroupView | undefined): string {
  const [member] = group?.members.values() ?? [];
  return member?.profile.protocolType ?? CONSUMER;
}

export function subscribedTopics(group: GroupView | undefined): string[] {
  const members = [...(group?.members.values() ?? [])];
  return [...new Set(members.flatMap(({ profile }) => [...profile.topics.keys()]))];
}

/**
 * Returns whether the caller has a right to a group with these topics. Groups have no rights of
 * their own. A pattern may match no topic yet, and then the right to any log is enough.
 */
export function mayUse({ rights }: KafkaCall, need: RightKind, topics: readonly string[]): boolean {
  if (topics.length === 0) return grants(rights.map(kindOf), need, DEFAULT_LOG.name);
  return topics.every((topic) => grants(rights, need, topic));
}

function kindOf(right: string): string {
  return right.replace(/:.*/, "");
}

export function deniedGroup(): KafkaError {
  return new KafkaError("GROUP_AUTHORIZATION_FAILED", "the caller lacks a right to the topics");
}

export function unknownGroup(): KafkaError {
  return new KafkaError("GROUP_ID_NOT_FOUND", "there is no such group");
}

/** Converts an exception from a group request into an error code and a message. */
export function failureOf(thrown: unknown, context: KafkaContext, group: string): GroupResult {
  const cause = messageOf(thrown);
  return { error: groupCodeOf(thrown, context), message: `the group ${group}: ${cause}` };
}

/**
 * Converts an exception from a group member's request into an error code and a message. Before it
 * returns a code that expels the member, it confirms that this node is still the group coordinator.
 * A deposed coordinator would wrongly expel members that have joined through its successor.
 */
export async function confirmedFailure(
  thrown: unknown,
  context: KafkaContext,
  group: string,
): Promise<GroupResult> {
  const failure = failureOf(thrown, context, group);
  if (!DISMISSALS.has(failure.error)) return failure;
  const stored = context.coordination.running?.store(group) ?? Promise.reject(notCoordinator());
  return stored.then(
    () => failure,
    (why: unknown) => failureOf(why, context, group),
  );
}

/** Returns Kafka's code for what a call about a group has thrown. */
export function groupCodeOf(thrown: unknown, { node }: KafkaContext): KafkaCode {
  if (!isOwnError(thrown)) return kafkaCodeOf(thrown, node.defaultLog);
  const { code } = thrown;
  // Names are checked before, so this says that the cluster has not been upgraded.
  if (code === "INVALID_ARGUMENT") return "UNSUPPORTED_VERSION";
  // Every client repeats its call after these codes, and repeating a commit does no harm.
  const isFull = code === "STORAGE_FULL" || code === "BACKPRESSURE";
  return isFull ? "COORDINATOR_NOT_AVAILABLE" : "NOT_COORDINATOR";
}
