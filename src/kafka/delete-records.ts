import { Offset } from "../common/brand.ts";
import type { TopicName } from "../common/partition-name.ts";
import { deletes } from "../node/settings-api.ts";
import { administer, RequestScope } from "./admin-requests.ts";
import type { Handler, KafkaCall, KafkaContext } from "./context.ts";
import { KafkaError } from "./errors.ts";
import { answerPartitions, readablePartition, relayTarget } from "./partitions.ts";
import { type DELETE_RECORDS, UP_TO_END } from "./protocol/space.ts";

/**
 * Handles DeleteRecords, which deletes the records before an offset. Clients send it to the node
 * that Metadata names for the partition.
 */
export const deleteRecords: Handler<typeof DELETE_RECORDS> = async (context, request, call) => {
  using scope = new RequestScope(context, call, request.timeoutMs);
  const topics = await answerPartitions(request.topics, async (partition, topic) => {
    let logStartOffset = -1;
    const { error, message } = await administer(context, topic, "Trim", call, scope, async () => {
      logStartOffset = await trim(context, topic, partition, call, scope);
    });
    const code = error === "NOT_CONTROLLER" ? "NOT_LEADER_OR_FOLLOWER" : error;
    return { index: partition.index, logStartOffset, error: code, message } as const;
  });
  return { topics };
};

async function trim(
  context: KafkaContext,
  topic: TopicName,
  { index, offset }: { readonly index: number; readonly offset: number },
  call: KafkaCall,
  { signal }: RequestScope,
): Promise<number> {
  const { log } = await readablePartition(context, topic, index, "admin", call);
  const { maintenance, reader } = log.replica();
  const { highWatermark } = await reader.offsets("linearizable");

  const settings = log.replica().settings.current();
  if (settings === undefined || !deletes(settings)) {
    throw new KafkaError("POLICY_VIOLATION", "a topic with cleanup.policy=compact keeps every key");
  }
  if (offset < UP_TO_END || offset > highWatermark) {
    throw new KafkaError(
      "OFFSET_OUT_OF_RANGE",
      `partition ${index} ends at ${highWatermark}, and has no offset ${offset}`,
    );
  }

  const beforeOffset = Offset(offset === UP_TO_END ? highWatermark : offset);
  const leader = await relayTarget(context, log, call);
  if (leader === undefined) return maintenance.trim(beforeOffset);

  const { network } = context.service.context;
  const credentials = call.session.credentials(leader);
  const channel = network.channel(leader, log.status().clusterId, log.id, credentials);
  return (await channel.unary("Trim", { beforeOffset }, signal, true)).logStartOffset;
}
