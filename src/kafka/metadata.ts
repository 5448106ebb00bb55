import type { NodeId } from "../common/brand.ts";
import type { LogRef } from "../common/log-id.ts";
import { partitionOf } from "../common/partition-name.ts";
import { randomInteger } from "../common/platform.ts";
import { grants, type RightKind } from "../common/rights.ts";
import { leaderIn, type NodeApi, type NodeStatus } from "../node/node-api.ts";
import { type Broker, brokerIdOf, NO_BROKER } from "./brokers.ts";
import type { Handler, KafkaCall, KafkaContext } from "./context.ts";
import { keepsUp, servesAllPartitions } from "./partitions.ts";
import type { ResponseOf } from "./protocol/api.ts";
import { type METADATA, OPERATIONS_NOT_ASKED } from "./protocol/connect.ts";
import { NO_TOPIC_ID } from "./protocol/topics.ts";
import { topicIdOf } from "./topic-id.ts";
import { lookUpTopics } from "./topic-lookup.ts";

type Topic = ResponseOf<typeof METADATA>["topics"][number];
type BrokerList = ReadonlyMap<NodeId, Broker>;

/** A client that asks with a later version is told the leader of each partition. */
const LAST_VERSION_WITH_ONE_NODE = 6;

/** Handles Metadata: tells where the brokers are, and which of them leads each partition. */
export const metadata: Handler<typeof METADATA> = async (context, request, call) => {
  const { node } = context;
  const { topics: asked, asksClusterOperations, asksTopicOperations } = request;
  const asksAll = asked === null || (asked.length === 0 && call.version === 0);
  const found = await lookUpTopics(context, asksAll ? null : asked, request.allowsCreation, call);
  if (found === undefined) return undefined;

  const brokers = await context.brokers.list();
  const described = await context.budgets.turns.run(() =>
    [...found].map(
      ([name, logs]): Topic => ({
        name,
        ...("error" in logs
          ? { ...logs, id: NO_TOPIC_ID, partitions: [] }
          : {
              error: "NONE",
              // The topic id lets librdkafka notice that a topic was deleted and created again.
              // Without a new id, librdkafka would not accept that the topic has fewer partitions.
              id: logs[0] === undefined ? NO_TOPIC_ID : topicIdOf(logs[0].id),
              partitions: logs.map((log) => describePartition(node, log, brokers)),
            }),
        operations: asksTopicOperations ? allowed(OF_TOPIC, name, call) : OPERATIONS_NOT_ASKED,
      }),
    ),
  );

  const needsOneNode =
    call.version <= LAST_VERSION_WITH_ONE_NODE && servesAllPartitions(context, call);
  const logs = [...found.values()].flatMap((topic) => ("error" in topic ? [] : topic));
  const topics = needsOneNode ? atOneNode(context, described, logs, brokers) : described;

  // A caller without rights learns only of this node. Without any broker, its client would ignore
  // the answer, and so never report the refusal.
  const isKnown = call.rights.length > 0;
  const controller = isKnown ? leaderOf(node.defaultLog.status(), brokers) : NO_BROKER;
  const leaders = leadersIn(topics);
  // Admin clients ask every listed broker, and would wait for one that is down.
  const isListed = ({ id, isUp }: Broker): boolean =>
    isKnown ? isUp || id === controller || leaders.includes(id) : id === brokerIdOf(node.nodeId);

  return {
    brokers: [...brokers.values()].filter(isListed),
    clusterId: (isKnown ? node.defaultLog.status().clusterId : undefined) ?? null,
    controller,
    topics,
    operations: asksClusterOperations ? allowed(OF_CLUSTER, "", call) : OPERATIONS_NOT_ASKED,
  };
};

/**
 * Names the same node for all partitions. kafkajs loses records if one send goes to several nodes
 * and only some fail, because its retry leaves out every node that has answered.
 */
function atOneNode(
  { node, random }: KafkaContext,
  topics: Topic[],
  logs: readonly LogRef[],
  brokers: BrokerList,
): Topic[] {
  const leaders = leadersIn(topics.toSorted((one, other) => (one.name < other.name ? -1 : 1)));
  if (new Set(leaders).size <= 1) return topics;

  // All nodes must name the same one. A client asks any of them, and while it moves between two
  // nodes that both serve it, it can read records twice and write them out of order.
  const own = brokerIdOf(node.nodeId);
  const others = [...brokers.values()].filter(({ id, isUp }) => isUp && id !== own);
  let leader = leaders.find((one) => one === own || others.some(({ id }) => id === one)) ?? own;

  // Only this node knows whether it could serve the fetches of every partition.
  const hasAll = logs.map(({ id }) => node.find(id)).every((log) => log && keepsUp(log));
  if (leader === own && !hasAll && others.length > 0) {
    leader = (others[randomInteger(random, 0, others.length - 1)] as Broker).id;
  }

  return topics.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((partition) => ({ ...partition, error: "NONE", leader })),
  }));
}

function leadersIn(topics: readonly Topic[]): number[] {
  return topics.flatMap(({ partitions }) => partitions.map(({ leader }) => leader));
}

/** Returns the broker number of the leader of a log, if clients can reach it. */
function leaderOf(status: NodeStatus | undefined, brokers: BrokerList): number {
  const leaderId = status && leaderIn(status);
  return (leaderId === undefined ? undefined : brokers.get(leaderId)?.id) ?? NO_BROKER;
}

function describePartition(
  node: NodeApi,
  { id, name }: LogRef,
  brokers: BrokerList,
): Topic["partitions"][number] {
  const status = node.find(id)?.status();
  const isOpen = status?.raft !== undefined;
  const { raft } = isOpen ? status : node.defaultLog.status();
  const voters = raft?.configuration.membership.voters ?? [];
  const isUp = (nodeId: NodeId): boolean =>
    (isOpen || nodeId !== node.nodeId) && brokers.get(nodeId)?.isUp === true;

  const leader = leaderOf(status, brokers);
  return {
    error: leader === NO_BROKER ? "LEADER_NOT_AVAILABLE" : "NONE",
    index: partitionOf(name).partition,
    leader,
    replicas: voters.map(brokerIdOf),
    inSync: voters.filter(isUp).map(brokerIdOf),
    offline: voters.filter((nodeId) => !isUp(nodeId)).map(brokerIdOf),
  };
}

/** The numbers of Kafka's operations, each with the right that allows it. */
type Operations = Readonly<Record<string, readonly [number, RightKind | "any"]>>;

const OF_TOPIC: Operations = {
  read: [3, "inspect"],
  write: [4, "append"],
  create: [5, "admin"],
  delete: [6, "admin"],
  alter: [7, "admin"],
  describe: [8, "any"],
  describeConfigs: [10, "inspect"],
  alterConfigs: [11, "admin"],
};

const OF_CLUSTER: Operations = {
  create: [5, "admin"],
  alter: [7, "admin"],
  describe: [8, "any"],
  clusterAction: [9, "admin"],
  describeConfigs: [10, "any"],
  alterConfigs: [11, "admin"],
  idempotentWrite: [12, "append"],
};

/** Returns the allowed operations as bits. Only a right to all logs covers the empty name. */
function allowed(operations: Operations, log: string, { rights }: KafkaCall): number {
  const granted = Object.values(operations).filter(([, need]) => grants(rights, need, log));
  return granted.reduce((bits, [operation]) => bits | (1 << operation), 0);
}
