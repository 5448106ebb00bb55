// This file holds what the handlers of groups share: the coordinator, topics, rights and errors.
import { DEFAULT_LOG, type LogId } from "../../common/log-id.ts";
import { grants, type RightKind } from "../../runtime/config/rights.ts";
import { isGroupName } from "../../runtime/replica/cursors/kafka-groups-api.ts";
import { isOwnError } from "../../wire/call-network.ts";
import type { KafkaCall, KafkaContext } from "../context.ts";
import { type KafkaCode, kafkaCodeOf, KafkaError } from "../errors.ts";
import { notCoordinator, type RunningCoordinator } from "./coordination.ts";
import type { GroupView, MemberView } from "./events.ts";

/** The id of each log, by its name. */
export type Topics = ReadonlyMap<string, LogId>;

/** Returns the logs that this node knows. The coordinator knows all, unless it was replaced. */
export async function knownTopics({ node }: KafkaContext): Promise<Topics> {
  const logs = [DEFAULT_LOG, ...(await node.catalogue.list("local"))];
  return new Map(logs.map(({ id, name }) => [name, id]));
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
  if (!isGroupName(group))
    throw new KafkaError("INVALID_GROUP_ID", "the name is empty or too long");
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
    id === undefined || id === (topics.get(name) ?? id);
  if ([...own].every(isSame)) return member;
  coordinator.decide({ type: "leave", group, memberId });
  return undefined;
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
