import type { NodeId } from "../common/brand.ts";
import { DEFAULT_LOG_NAME } from "../common/log-id.ts";
import { grants, type RightKind } from "../runtime/config/rights.ts";
import { leaderIn, type LogApi } from "../runtime/node-api.ts";
import { confirmedLogs } from "../service/confirmation.ts";
import { namedLogs } from "../service/logs.ts";
import { type Broker, brokerIdOf, NO_BROKER } from "./brokers.ts";
import type { Handler, KafkaCall, KafkaContext } from "./context.ts";
import { kafkaCodeOf } from "./errors.ts";
import { logOfTopic, PARTITION } from "./partitions.ts";
import type { ResponseOf } from "./protocol/api.ts";
import { type METADATA, OPERATIONS_NOT_ASKED } from "./protocol/connect.ts";

type Topic = ResponseOf<typeof METADATA>["topics"][number];
type BrokerList = ReadonlyMap<NodeId, Broker>;

/** Handles Metadata: tells where the brokers are, and which of them leads each topic. */
export const metadata: Handler<typeof METADATA> = async (context, request, call) => {
  const { node } = context;
  const { topics: asked, asksClusterOperations, asksTopicOperations } = request;
  const asksAll = asked === null || (asked.length === 0 && call.version === 0);
  const names = asksAll ? await visibleTopics(context, call) : [...new Set(asked)];
  const brokers = await context.brokers.list();
  const topics = await Promise.all(
    names.map(async (name) => ({
      name,
      ...(await describeTopic(context, name, brokers, call)),
      operations: asksTopicOperations ? operationsOn(name, call) : OPERATIONS_NOT_ASKED,
    })),
  );
  // A caller without rights learns only of this node. Without any broker, its client would ignore
  // the answer, and so never report the refusal.
  const isKnown = call.rights.length > 0;
  const controller = isKnown ? leaderOf(node.defaultLog, brokers) : NO_BROKER;
  const leaders = topics.flatMap(({ partitions }) => partitions.map(({ leader }) => leader));
  // Admin clients ask every listed broker, and would wait for one that is down.
  const isListed = ({ id, isUp }: Broker): boolean =>
    isKnown ? isUp || id === controller || leaders.includes(id) : id === brokerIdOf(node.nodeId);
  return {
    brokers: [...brokers.values()].filter(isListed),
    clusterId: (isKnown ? node.defaultLog.status().clusterId : undefined) ?? null,
    controller,
    topics,
    operations: asksClusterOperations ? operationsOn("", call) : OPERATIONS_NOT_ASKED,
  };
};

/** Lists the logs to which the caller has a right. Without a majority, it lists the known ones. */
async function visibleTopics(
  { node, scheduler }: KafkaContext,
  call: KafkaCall,
): Promise<string[]> {
  const isConfirmed = (await confirmedLogs([node.defaultLog], scheduler)).size > 0;
  // The known logs include those that are deleted and not closed yet.
  const logs = await (isConfirmed ? node.catalogue.list("local") : namedLogs(node, "local"));
  const names = logs.map(({ name }) => name);
  return [DEFAULT_LOG_NAME, ...names].filter((name) => grants(call.rights, "any", name));
}

/** Returns the broker number of the leader of a log, if clients can reach it. */
function leaderOf(log: LogApi, brokers: BrokerList): number {
  const leaderId = leaderIn(log.status());
  return (leaderId === undefined ? undefined : brokers.get(leaderId)?.id) ?? NO_BROKER;
}

async function describeTopic(
  context: KafkaContext,
  name: string,
  brokers: BrokerList,
  call: KafkaCall,
): Promise<Pick<Topic, "error" | "partitions">> {
  let log: LogApi;
  try {
    log = await logOfTopic(context, name, "any", call);
  } catch (thrown) {
    const code = kafkaCodeOf(thrown, context.node.defaultLog);
    const isTemporary = code === "NOT_LEADER_OR_FOLLOWER" || code === "REQUEST_TIMED_OUT";
    return { error: isTemporary ? "LEADER_NOT_AVAILABLE" : code, partitions: [] };
  }
  const isClosed = log.status().closed !== undefined;
  const { raft } = (isClosed ? context.node.defaultLog : log).status();
  const voters = raft?.configuration.membership.voters ?? [];
  const isUp = (nodeId: NodeId): boolean =>
    !(isClosed && nodeId === log.nodeId) && brokers.get(nodeId)?.isUp === true;
  const leader = leaderOf(log, brokers);
  const partition = {
    error: leader === NO_BROKER ? "LEADER_NOT_AVAILABLE" : "NONE",
    index: PARTITION,
    leader,
    replicas: voters.map(brokerIdOf),
    inSync: voters.filter(isUp).map(brokerIdOf),
    offline: voters.filter((nodeId) => !isUp(nodeId)).map(brokerIdOf),
  } as const;
  return { error: "NONE", partitions: [partition] };
}

/** The numbers of Kafka's operations, each with the right that allows it. */
const OPERATIONS = {
  read: [3, "inspect"],
  write: [4, "append"],
  create: [5, "admin"],
  delete: [6, "admin"],
  describe: [8, "any"],
  describeConfigs: [10, "inspect"],
} as const satisfies Record<string, readonly [number, RightKind | "any"]>;

/** Returns the allowed operations as bits. Only a right to all logs covers the empty name. */
function operationsOn(log: string, { rights }: KafkaCall): number {
  const allowed = Object.values(OPERATIONS).filter(([, need]) => grants(rights, need, log));
  return allowed.reduce((bits, [operation]) => bits | (1 << operation), 0);
}
