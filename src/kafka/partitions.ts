import { LogError } from "../common/errors.ts";
import { MAX_LOG_NAME_LENGTH } from "../common/limits.ts";
import { unconfirmedLog, unknownLog } from "../common/log-errors.ts";
import { DEFAULT_LOG, isTopicName } from "../common/log-id.ts";
import { isSamePartition, partitionName } from "../common/partition-name.ts";
import { grants, type RightKind } from "../common/rights.ts";
import type { LogApi } from "../node/node-api.ts";
import type { ServiceContext } from "../service/context.ts";
import { denied, namedLogs } from "../service/logs.ts";
import type { KafkaCall, KafkaContext } from "./context.ts";
import { KafkaError } from "./errors.ts";

/** @throws unless `topic` is a valid name, and the caller has the permission `need` for it */
export function checkTopic(topic: string, need: RightKind | "any", call: KafkaCall): void {
  if (!isTopicName(topic)) {
    throw new KafkaError(
      "INVALID_TOPIC_EXCEPTION",
      `the name of a topic has up to ${MAX_LOG_NAME_LENGTH} letters, digits and . _ -`,
    );
  }
  if (!grants(call.rights, need, topic)) throw denied(need, topic);
}

/**
 * Returns the log of a partition, if the caller has the right.
 * @throws LogError LOG_NOT_FOUND only if a majority confirms it
 */
export async function logOfPartition(
  { budgets, node }: KafkaContext,
  topic: string,
  index: number,
  need: RightKind | "any",
  call: KafkaCall,
): Promise<LogApi> {
  checkTopic(topic, need, call);
  const name = partitionName(topic, index);
  const open = node.named(name);
  if (open !== undefined && !open.deleted.aborted) return open;

  const lookUp = async (): Promise<LogApi> => {
    call.session.signal.throwIfAborted();
    // `idOfLog` would search for a similar name, which is slow, and no Kafka client sees hints.
    const logs = await namedLogs(node, "linearizable").catch((thrown: unknown) => {
      throw unconfirmedLog(topic, LogError.from(thrown));
    });
    const found = [DEFAULT_LOG, ...logs].find((log) => isSamePartition(log.name, name));
    if (found === undefined) throw unknownLog(index === 0 ? topic : name);
    return node.logById(found.id);
  };

  return budgets.lookups.run(() => budgets.turns.run(lookUp));
}

/**
 * Returns the log of a topic's partition 0, after checking the name and the caller's permission.
 */
export function logOfTopic(
  context: KafkaContext,
  topic: string,
  need: RightKind | "any",
  call: KafkaCall,
): Promise<LogApi> {
  return logOfPartition(context, topic, 0, need, call);
}

/**
 * Returns the log of a partition that this node leads. A follower could serve reads, but a client
 * would stay with it when it is cut off from the others.
 */
export async function ledPartition(
  context: KafkaContext,
  topic: string,
  index: number,
  need: RightKind,
  call: KafkaCall,
): Promise<ServiceContext> {
  const log = await logOfPartition(context, topic, index, need, call);
  if (!log.replica().proposals.open) {
    throw new LogError("NOT_LEADER", `${log.nodeId} does not lead the log ${log.name}`);
  }
  return context.service.logs.contextOf(log.id);
}

export interface ByTopic<Partition> {
  readonly name: string;
  readonly partitions: readonly Partition[];
}

/** Maps the partitions of a message, and keeps them in their topics. */
export function mapPartitions<From, To>(
  topics: readonly ByTopic<From>[],
  map: (partition: From, topic: string) => To,
): ByTopic<To>[] {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((partition) => map(partition, name)),
  }));
}

/** Answers all partitions of a request at the same time. */
export function answerPartitions<From, To>(
  topics: readonly ByTopic<From>[],
  answer: (partition: From, topic: string) => Promise<To>,
): Promise<ByTopic<To>[]> {
  const answers = mapPartitions(topics, answer).map(async ({ name, partitions }) => ({
    name,
    partitions: await Promise.all(partitions),
  }));
  return Promise.all(answers);
}
