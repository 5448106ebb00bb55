/**
 * Kafka's controller is the leader of the default log. librdkafka keeps sending its changes of
 * topics to a former controller for minutes, and repeats none. So other nodes pass them on.
 */
import { SINCE_VERSION } from "../common/cluster-version.ts";
import { LogError } from "../common/errors.ts";
import { leaderIn } from "../runtime/node-api.ts";
import { askLeader, type LeaderCall, type Outcome, type RequestScope } from "./admin-requests.ts";
import { knownClusterVersion } from "./cluster-version.ts";
import type { KafkaCall, KafkaContext } from "./context.ts";

/** Whether another node is the controller, and knows all that this node could pass on. */
export function passesOn({ node }: KafkaContext): boolean {
  const leaderId = leaderIn(node.defaultLog.status()) ?? node.nodeId;
  return leaderId !== node.nodeId && knownClusterVersion(node) >= SINCE_VERSION.keepLastRecord;
}

/** @throws LogError NOT_LEADER if the controller's rights do not let this node make the change */
export async function askController<T>(
  context: KafkaContext,
  scope: RequestScope,
  call: LeaderCall<T>,
): Promise<T> {
  try {
    return await askLeader(context, context.node.defaultLog, scope, call);
  } catch (thrown) {
    throw LogError.from(thrown).code === "PERMISSION_DENIED" ? notController(context) : thrown;
  }
}

export function notController({ node }: KafkaContext): LogError {
  return new LogError("NOT_LEADER", `${node.nodeId} does not lead the default log`);
}

/** Closes the connection after `NOT_CONTROLLER`, so that librdkafka asks who the controller is. */
export async function answerTopics<T extends Outcome>(
  { session }: KafkaCall,
  answers: readonly Promise<T>[],
): Promise<{ topics: T[] }> {
  const topics = await Promise.all(answers);
  if (topics.some(({ error }) => error === "NOT_CONTROLLER")) session.end();
  return { topics };
}
