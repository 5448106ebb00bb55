/** Creates, extends and deletes topics. */
import { brokerIdOf } from "../common/broker-id.ts";
import { LogError } from "../common/errors.ts";
import { MAX_LOGS } from "../common/limits.ts";
import { unknownLog } from "../common/log-errors.ts";
import { checkTopicName, DEFAULT_LOG, type LogId, type LogRef } from "../common/log-id.ts";
import { partitionOf, partitionsOf, type TopicName } from "../common/partition-name.ts";
import { grants } from "../common/rights.ts";
import { logsOfTopic, topicOf } from "../common/topics.ts";
import type { LogSettings } from "../node/settings-api.ts";
import { createNamedLog, deleteLog, extendLog } from "../service/logs.ts";
import { requestOf } from "../service/settings.ts";
import {
  administer,
  outcomeOf,
  RequestScope,
  formatError,
  refusalIfTooMany,
  votersOf,
} from "./admin-requests.ts";
import type { Handler, KafkaCall, KafkaContext } from "./context.ts";
import {
  collectTopicResults,
  askController,
  notController,
  forwardsToController,
} from "./controller.ts";
import { describeLog } from "./described-settings.ts";
import { type KafkaCode, kafkaCodeOf, KafkaError } from "./errors.ts";
import type { RequestOf, ResponseOf } from "./protocol/api.ts";
import {
  type CREATE_PARTITIONS,
  type CREATE_TOPICS,
  type DELETE_TOPICS,
  NO_TOPIC_ID,
} from "./protocol/topics.ts";
import { topicIdOf } from "./topic-id.ts";
import { logSettingsOf } from "./topic-settings.ts";

/** The number with which a client leaves a choice to the broker. */
const ANY = -1;

type NewTopic = RequestOf<typeof CREATE_TOPICS>["topics"][number];
type LargerTopic = RequestOf<typeof CREATE_PARTITIONS>["topics"][number];
type DeletedTopic = RequestOf<typeof DELETE_TOPICS>["topics"][number];
type Created = Omit<
  ResponseOf<typeof CREATE_TOPICS>["topics"][number],
  "name" | "error" | "message"
>;

const NOT_CREATED: Created = {
  id: NO_TOPIC_ID,
  partitions: -1,
  replicationFactor: -1,
  settings: null,
};

/** Handles CreateTopics. It answers when the new logs have leaders. */
export const createTopics: Handler<typeof CREATE_TOPICS> = async (context, request, call) => {
  const { topics, timeoutMs, validateOnly } = request;
  using scope = new RequestScope(context, call, timeoutMs);
  const answers = topics.map(async (topic) => {
    let created = NOT_CREATED;
    const change = async () => {
      created = await create(context, topic, validateOnly, scope, call);
    };
    const logged = validateOnly ? undefined : "CreateLog";
    const outcome =
      refusalIfTooMany(topics) ??
      (await administer(context, topic.name, logged, call, scope, change));
    return { name: topic.name, ...outcome, ...created };
  });
  return await collectTopicResults(call, answers);
};

async function create(
  context: KafkaContext,
  topic: NewTopic,
  validateOnly: boolean,
  scope: RequestScope,
  call: KafkaCall,
): Promise<Created> {
  const { node } = context;
  const { name } = topic;
  const isForwarded = !validateOnly && forwardsToController(context);
  const voters = await currentVoters(context, isForwarded);

  const shape = { partitions: partitionsAskedFor(topic, voters) ?? context.topics.partitions };
  const changes = logSettingsOf(topic.settings, node);
  const wanted = { name, changes, ...shape };

  const { id, settings } = isForwarded
    ? await createAtController(context, wanted, scope)
    : await createHere(context, wanted, validateOnly, scope);
  return {
    id,
    ...shape,
    replicationFactor: voters.length,
    settings: grants(call.rights, "inspect", name) ? describeLog(context, settings) : null,
  };
}

interface WantedLog {
  readonly name: string;
  readonly changes: Partial<LogSettings>;
  readonly partitions: number;
}

interface NewLog {
  readonly id: string;
  readonly settings: LogSettings;
}

async function createHere(
  context: KafkaContext,
  { changes, name, ...shape }: WantedLog,
  validateOnly: boolean,
  { signal }: RequestScope,
): Promise<NewLog> {
  const { node, service } = context;
  const noRoom = refusedAs(context, "POLICY_VIOLATION");

  // Both checks fail with the same kind of error. The first check omits the settings, so that its
  // failure means "too many logs", which has a different Kafka code than "invalid settings".
  const [, settings] = await Promise.all([
    node.catalogue.check(name, {}, shape).catch(noRoom),
    node.catalogue.check(name, changes, shape).catch(refusedAs(context, "INVALID_CONFIG")),
  ]);

  const id = validateOnly
    ? NO_TOPIC_ID
    : await createNamedLog(service.context, name, changes, signal, shape).then(topicIdOf, noRoom);
  return { id, settings };
}

async function createAtController(
  context: KafkaContext,
  { changes, name, partitions }: WantedLog,
  scope: RequestScope,
): Promise<NewLog> {
  const { catalogue } = context.node;
  const hasRoom = (await catalogue.list("local")).length + partitions < MAX_LOGS;
  const { changes: given, unlimited } = requestOf(changes);
  const request = { name, partitions, settings: given, token: "", unlimited };
  const { id } = await askController(context, scope, (channel, signal) =>
    channel.unary("CreateLog", request, signal, true),
  ).catch(refusedAs(context, hasRoom ? "INVALID_CONFIG" : "POLICY_VIOLATION"));
  return { id: topicIdOf(id), settings: { ...catalogue.defaultSettings(), ...changes } };
}

/**
 * Returns the current voters of the default log. The leader of that log acts as Kafka's controller.
 * @throws LogError NOT_LEADER if this node is not that leader, unless `isForwarded` is true
 */
async function currentVoters(
  context: KafkaContext,
  isForwarded: boolean,
): Promise<readonly string[]> {
  const { catalogue, defaultLog } = context.node;
  if (isForwarded) await catalogue.list("linearizable");
  else if (!defaultLog.replica().proposals.open) throw notController(context);
  return votersOf(defaultLog);
}

/**
 * Returns a catch handler that rethrows an INVALID_ARGUMENT error with the Kafka code `code`, and
 * rethrows other errors unchanged.
 */
function refusedAs({ node }: KafkaContext, code: KafkaCode): (thrown: unknown) => never {
  return (thrown) => {
    if (kafkaCodeOf(thrown, node.defaultLog) !== "INVALID_REQUEST") throw thrown;
    throw new KafkaError(code, formatError(thrown));
  };
}

/**
 * Validates a new topic's partitions and replicas, and returns the number of partitions. Returns
 * undefined if the client asks for the default number.
 */
function partitionsAskedFor(
  { assignments, partitions, replicationFactor }: NewTopic,
  voters: readonly string[],
): number | undefined {
  if (assignments.length > 0) {
    if (partitions !== ANY || replicationFactor !== ANY) {
      throw new KafkaError(
        "INVALID_REQUEST",
        "with an assignment, give -1 as the number of partitions and as the replication factor",
      );
    }
    const indexes = new Set(assignments.map(({ partition }) => partition));
    if (!assignments.every((_, at) => indexes.has(at))) {
      throw badAssignment("number the partitions from 0, without gaps");
    }
    checkBrokers(assignments, voters);
    return assignments.length;
  }

  if (partitions !== ANY && partitions < 1) {
    throw new KafkaError(
      "INVALID_PARTITIONS",
      `a topic has at least 1 partition, not ${partitions}`,
    );
  }

  const { length } = voters;
  if (replicationFactor !== ANY && (replicationFactor < 1 || replicationFactor > length)) {
    throw new KafkaError(
      "INVALID_REPLICATION_FACTOR",
      `a topic is on all voters, and this cluster has ${length}; ask for ${length} or -1`,
    );
  }
  return partitions === ANY ? undefined : partitions;
}

/**
 * Validates the brokers that a client assigns to each partition. The assignments are otherwise
 * ignored, because every voter stores every log.
 */
function checkBrokers(
  assignments: NonNullable<LargerTopic["assignments"]>,
  voters: readonly string[],
): void {
  const known = voters.map(brokerIdOf);
  for (const { brokers } of assignments) {
    const named = known.filter((id) => brokers.includes(id));
    if (named.length === 0 || named.length < brokers.length) {
      throw badAssignment(
        `give each partition some of the brokers ${known.join(", ")}, none twice`,
      );
    }
    if (brokers.length !== assignments[0]?.brokers.length) {
      throw badAssignment("give each partition the same number of brokers");
    }
  }
}

function badAssignment(advice: string): KafkaError {
  const message = `${advice}; or leave the assignment out, because a topic is on all nodes`;
  return new KafkaError("INVALID_REPLICA_ASSIGNMENT", message);
}

/** Handles CreatePartitions. It answers when the new logs have leaders. */
export const createPartitions: Handler<typeof CREATE_PARTITIONS> = async (
  context,
  request,
  call,
) => {
  const { topics, timeoutMs, validateOnly } = request;
  using scope = new RequestScope(context, call, timeoutMs);
  const answers = topics.map(async (topic) => {
    const change = () => extend(context, topic, validateOnly, scope, call);
    const logged = validateOnly ? undefined : "AddPartitions";
    const outcome =
      refusalIfTooMany(topics) ??
      (await administer(context, topic.name, logged, call, scope, change));
    return { name: topic.name, ...outcome };
  });
  return await collectTopicResults(call, answers);
};

async function extend(
  context: KafkaContext,
  { assignments, name, partitions }: LargerTopic,
  onlyChecks: boolean,
  scope: RequestScope,
  call: KafkaCall,
): Promise<void> {
  const isForwarded = !onlyChecks && forwardsToController(context);
  const voters = await currentVoters(context, isForwarded);
  const logs = await confirmedPartitions(context, checkTopicName(name));

  const added = partitions - logs.length;
  // Some clients send an empty list where they mean null.
  if (added > 0 && assignments?.length && assignments.length !== added) {
    throw badAssignment(`give ${added} lists of brokers, one for each new partition`);
  }
  checkBrokers(assignments ?? [], voters);

  const { id } = logs[0];
  // Kafka's request has no field in which the caller could confirm that keys may move.
  const wanted = { partitions, refuseMovedKeys: true };
  try {
    if (isForwarded) {
      await askController(context, scope, (channel, signal) =>
        channel.unary("AddPartitions", { id, ...wanted, token: "" }, signal, true),
      );
    } else {
      await extendLog(context.service.context, id, { ...wanted, onlyChecks }, scope.signal, call);
    }
  } catch (thrown) {
    // The error code depends on whether another request has meanwhile added the partitions. If this
    // request was forwarded and the leader refused it, this node may not have applied that addition
    // yet. So in that case the list of logs is read linearizably.
    const isRefused = isForwarded && LogError.from(thrown).code === "INVALID_ARGUMENT";
    const { catalogue } = context.node;
    const listed = await (isRefused
      ? catalogue.list("linearizable")
      : catalogue.list("local").catch(() => []));
    const now = logsOfTopic([DEFAULT_LOG, ...listed], logs[0].name);
    refusedAs(context, partitions > now.length ? "POLICY_VIOLATION" : "INVALID_PARTITIONS")(thrown);
  }
}

async function confirmedPartitions(
  { node }: KafkaContext,
  topic: TopicName,
): Promise<readonly [LogRef, ...LogRef[]]> {
  const logs = [DEFAULT_LOG, ...(await node.catalogue.list("linearizable"))];
  const [first, ...further] = partitionsOf(logs, topic);
  if (first === undefined) throw unknownLog(topic);
  return [first, ...further];
}

/** Handles DeleteTopics. */
export const deleteTopics: Handler<typeof DELETE_TOPICS> = async (context, request, call) => {
  const topics = [...request.topics, ...request.names.map((name) => ({ name, id: NO_TOPIC_ID }))];
  using scope = new RequestScope(context, call, request.timeoutMs);

  const remove = async (name: string, known?: LogId) => {
    const change = async () => {
      const id = known ?? (await confirmedPartitions(context, checkTopicName(name)))[0].id;
      if (forwardsToController(context)) {
        await askController(context, scope, (channel, signal) =>
          channel.unary("DeleteLog", { id }, signal, true),
        );
      } else await deleteLog(context.service.context, { id }, scope.signal, call);
    };
    return { name, ...(await administer(context, name, "DeleteLog", call, scope, change)) };
  };

  const answer = (topic: DeletedTopic) =>
    topic.name !== null && topic.id === NO_TOPIC_ID
      ? remove(topic.name)
      : scope.wait(logWithTopicId(context, topic, call)).then(
          ({ id, name }) => remove(topicOf(name), id),
          (thrown: unknown) => outcomeOf(context, thrown, "NOT_CONTROLLER"),
        );

  const answers = topics.map(async (topic) => ({
    ...topic,
    ...(refusalIfTooMany(topics) ?? (await answer(topic))),
  }));
  return await collectTopicResults(call, answers);
};

/**
 * Finds a topic's log by the topic id. If the caller has no right to the topic, the topic is
 * reported as unknown.
 */
async function logWithTopicId(
  { node }: KafkaContext,
  { id, name }: DeletedTopic,
  { rights }: KafkaCall,
): Promise<LogRef> {
  if (name !== null || id === NO_TOPIC_ID) {
    throw new KafkaError("INVALID_REQUEST", "give either the name of a topic or its id");
  }
  const log = (await node.catalogue.list("linearizable")).find((one) => topicIdOf(one.id) === id);
  const isTopic = log !== undefined && partitionOf(log.name).partition === 0;
  if (isTopic && grants(rights, "any", log.name)) return log;
  throw new KafkaError("UNKNOWN_TOPIC_ID", "no topic has this id");
}
