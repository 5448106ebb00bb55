/** This file handles Kafka's DescribeConfigs, which returns the settings of topics and brokers. */
import { brokerIdOf } from "../common/broker-id.ts";
import { sleep } from "../common/scope.ts";
import { confirmedLogs } from "../service/confirmation.ts";
import { DONE, outcomeOf, RequestScope, refusalIfTooMany } from "./admin-requests.ts";
import type { Handler, KafkaCall, KafkaContext } from "./context.ts";
import { kafkaCodeOf, KafkaError } from "./errors.ts";
import { logOfTopic } from "./partitions.ts";
import { type DESCRIBE_CONFIGS, RESOURCE, SOURCE } from "./protocol/configs.ts";
import { describeBroker, type DescribedSetting, describeLog } from "./described-settings.ts";

/** How long DescribeConfigs waits for this node to open a log that was just created. */
const LONGEST_OPENING_MS = 5000;
const OPENING_PAUSE_MS = 50;

/**
 * Handles DescribeConfigs. If no majority is reachable, it answers with the settings that this node
 * knows, which may be out of date.
 */
export const describeConfigs: Handler<typeof DESCRIBE_CONFIGS> = async (context, request, call) => {
  using scope = new RequestScope(context, call, LONGEST_OPENING_MS);
  const answers = request.resources.map(async ({ keys, name, type }) => {
    const refusal = refusalIfTooMany(request.resources);
    if (refusal !== undefined) return { type, name, ...refusal, settings: [] };

    try {
      const all = await scope.wait(describe(context, type, name, scope.signal, call));
      // Some clients send an empty list of keys instead of null, so both select all settings.
      const asked = all.filter((one) => !keys?.length || keys.includes(one.name));
      const settings = asked.map((one) => ({
        ...one,
        isDefault:
          type === RESOURCE.topic ? one.source !== SOURCE.topic : one.source === SOURCE.default,
        synonyms: request.asksSynonyms ? one.synonyms : [],
        documentation: request.asksDocumentation ? one.documentation : null,
      }));
      return { type, name, ...DONE, settings };
    } catch (thrown) {
      return { type, name, ...outcomeOf(context, thrown, "LEADER_NOT_AVAILABLE"), settings: [] };
    }
  });

  return { resources: await Promise.all(answers) };
};

async function describe(
  context: KafkaContext,
  type: number,
  name: string,
  signal: AbortSignal,
  call: KafkaCall,
): Promise<readonly DescribedSetting[]> {
  if (type === RESOURCE.broker) return brokerSettings(context, name, call);
  if (type !== RESOURCE.topic) {
    throw new KafkaError("INVALID_REQUEST", "only topics and brokers have settings in Balsa");
  }

  // This loop waits for a new log to open. Clients often describe a topic right after creating it,
  // and do not retry after an error.
  for (;;) {
    const log = await logOfTopic(context, name, "inspect", call).catch((thrown: unknown) => {
      if (kafkaCodeOf(thrown, context.node.defaultLog) !== "NOT_LEADER_OR_FOLLOWER") throw thrown;
    });

    // This linearizable read makes the node catch up first, in case another node has just
    // acknowledged a change of the settings.
    if (log !== undefined) await confirmedLogs([log], context.scheduler);
    const settings = log?.recoveredReplica?.settings.current();
    if (settings !== undefined) return describeLog(context, settings);

    await sleep(context.scheduler, OPENING_PAUSE_MS);
    signal.throwIfAborted();
  }
}

function brokerSettings(context: KafkaContext, name: string, call: KafkaCall): DescribedSetting[] {
  const { node } = context;
  if (call.rights.length === 0) {
    throw new KafkaError("CLUSTER_AUTHORIZATION_FAILED", "this call needs a right");
  }
  // An empty name asks for the cluster-wide settings that were changed at run time. Balsa has none.
  if (name === "") return [];
  const members = [node.nodeId, ...node.defaultLog.status().clientAddresses.keys()];
  const id = members.map(brokerIdOf).find((one) => String(one) === name);
  if (id === undefined) throw new KafkaError("INVALID_REQUEST", `there is no broker ${name}`);
  return describeBroker(context, id);
}
