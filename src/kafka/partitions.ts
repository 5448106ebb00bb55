import { SINCE_VERSION } from "../common/cluster-version.ts";
import { LogError } from "../common/errors.ts";
import { MAX_LOG_NAME_LENGTH } from "../common/limits.ts";
import { unconfirmedLog, unknownLog } from "../common/log-errors.ts";
import { DEFAULT_LOG, isTopicName } from "../common/log-id.ts";
import { isSamePartition, partitionName, type TopicName } from "../common/partition-name.ts";
import { grants, type RightKind } from "../common/rights.ts";
import { leaderIn, type LogApi } from "../node/node-api.ts";
import type { ServiceContext } from "../service/context.ts";
import { MAX_TAIL_LAG_MS } from "../service/follower-monitor.ts";
import { denied, namedLogs } from "../service/logs.ts";
import type { KafkaCall, KafkaContext } from "./context.ts";
import { KafkaError } from "./errors.ts";

/** How long a batch waits for a leader to be relayed to. Its connection waits with it. */
const ELECTION_WAIT_MS = 2000;

/** @throws unless `topic` is a valid name, and the caller has the permission `need` for it */
export function checkTopic(
  topic: string,
  need: RightKind | "any",
  call: KafkaCall,
): asserts topic is TopicName {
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
 * Whether this node also serves the caller in partitions that others lead. Otherwise the caller is
 * refused there, so that it finds the leader (docs/decisions/0028-one-node-serves-kafkajs.md).
 */
export function servesAllPartitions({ node }: KafkaContext, { session }: KafkaCall): boolean {
  if (session.seeksLeaders) return false;
  return (node.defaultLog.recoveredReplica?.clusterVersion() ?? 0) >= SINCE_VERSION.kafkaRelay;
}

/** Whether this node has the log's new records soon. If not, a reader would wait here in vain. */
export function keepsUp({ healthy, lagMs = 0 }: LogApi): boolean {
  return healthy && lagMs <= MAX_TAIL_LAG_MS;
}

function leads(log: LogApi): boolean {
  return log.recoveredReplica?.proposals.open === true;
}

/** @throws LogError NOT_LEADER unless this node leads the log */
export function ledLog({ service }: KafkaContext, log: LogApi): ServiceContext {
  if (log.replica().proposals.open) return service.logs.contextOf(log.id);
  throw new LogError("NOT_LEADER", `${log.nodeId} does not lead the log ${log.name}`);
}

/** Returns the log of a partition that the caller may read at this node. */
export async function readablePartition(
  context: KafkaContext,
  topic: string,
  index: number,
  need: RightKind,
  call: KafkaCall,
): Promise<ServiceContext> {
  const log = await logOfPartition(context, topic, index, need, call);
  const readsAsFollower = !leads(log) && servesAllPartitions(context, call) && keepsUp(log);
  return readsAsFollower ? context.service.logs.contextOf(log.id) : ledLog(context, log);
}

/**
 * Returns the client address of the log's leader, if this node must relay the caller's change. It
 * waits out an election, because the caller has few retries and repeats its other batches in each.
 */
export async function relayTarget(
  context: KafkaContext,
  log: LogApi,
  call: KafkaCall,
): Promise<string | undefined> {
  if (leads(log) || !servesAllPartitions(context, call)) return undefined;

  const known = otherLeader(log);
  if (known === undefined) await awaitElection(context, log, () => log.healthy);
  return call.session.isRelay ? undefined : (known ?? otherLeader(log));
}

/** Waits a while for a leader other than the one for which {@link relayTarget} gave `former`. */
export function awaitNextLeader(
  context: KafkaContext,
  log: LogApi,
  former: string | undefined,
): Promise<void> {
  return awaitElection(context, log, () => log.healthy && otherLeader(log) !== former);
}

async function awaitElection(
  { scheduler }: KafkaContext,
  log: LogApi,
  isOver: () => boolean,
): Promise<void> {
  if (isOver()) return;
  const elected = Promise.withResolvers<void>();
  const cancel = scheduler.after(ELECTION_WAIT_MS, elected.resolve);
  const stopWatching = log.onChange(() => isOver() && elected.resolve());
  await elected.promise;

  cancel();
  stopWatching();
}

function otherLeader(log: LogApi): string | undefined {
  const status = log.status();
  const leaderId = leaderIn(status) ?? log.nodeId;
  return leaderId === log.nodeId ? undefined : status.clientAddresses.get(leaderId);
}

export interface ByTopic<Partition> {
  readonly name: string;
  readonly partitions: readonly Partition[];
}

/** Kafka's messages name only topics. {@link checkTopic} refuses any other name before its use. */
export function askedTopic(name: string): TopicName {
  return name as TopicName;
}

/** Maps the partitions of a message, and keeps them in their topics. */
export function mapPartitions<From, To>(
  topics: readonly ByTopic<From>[],
  map: (partition: From, topic: TopicName) => To,
): ByTopic<To>[] {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((partition) => map(partition, askedTopic(name))),
  }));
}

/** Answers all partitions of a request at the same time. */
export function answerPartitions<From, To>(
  topics: readonly ByTopic<From>[],
  answer: (partition: From, topic: TopicName) => Promise<To>,
): Promise<ByTopic<To>[]> {
  const answers = mapPartitions(topics, answer).map(async ({ name, partitions }) => ({
    name,
    partitions: await Promise.all(partitions),
  }));
  return Promise.all(answers);
}
