/** Creates, deletes and describes topics. Kafka's controller is the leader of the default log. */
import { brokerIdOf } from "../common/broker-id.ts";
import { LogError } from "../common/errors.ts";
import { MAX_LOGS, MAX_MEMBERS } from "../common/limits.ts";
import { checkLogName } from "../common/log-id.ts";
import { deferred } from "../common/promises.ts";
import { Scope, sleep, within } from "../common/scope.ts";
import { grants } from "../runtime/config/rights.ts";
import type { LogApi } from "../runtime/node-api.ts";
import { createNamedLog, deleteLog, denied, idOfLog } from "../service/logs.ts";
import { visibleError } from "../wire/call-network.ts";
import type { AdminCall, Handler, KafkaCall, KafkaContext } from "./context.ts";
import { type KafkaCode, kafkaCodeOf, KafkaError } from "./errors.ts";
import { logOfTopic } from "./partitions.ts";
import type { RequestOf } from "./protocol/api.ts";
import {
  type CREATE_TOPICS,
  type DELETE_TOPICS,
  type DESCRIBE_CONFIGS,
  RESOURCE,
} from "./protocol/topics.ts";
import {
  describeBroker,
  type DescribedSetting,
  describeLog,
  logSettingsOf,
} from "./topic-settings.ts";

/** The longest wait for changes. It also applies to a client that asks not to wait at all. */
const LONGEST_CHANGE_MS = 30_000;
/** How long a description waits for a log that was just created to be opened on this node. */
const LONGEST_OPENING_MS = 5000;
const OPENING_PAUSE_MS = 50;
/** A request with more names than this cannot be meant, and would keep the node busy. */
const MAX_TOPICS_IN_REQUEST = MAX_LOGS + MAX_MEMBERS;
/** The number with which a client leaves a choice to the broker. */
const ANY = -1;

type NewTopic = RequestOf<typeof CREATE_TOPICS>["topics"][number];

interface Outcome {
  readonly error: KafkaCode;
  readonly message: string | null;
}

const DONE: Outcome = { error: "NONE", message: null };

/** Ends with the timeout of a request, or when its caller goes away. */
class RequestScope extends Scope {
  /** All names of the request share this promise, because Node warns of many listeners. */
  readonly #ended: Promise<never>;

  constructor({ scheduler }: KafkaContext, { session }: KafkaCall, timeoutMs: number) {
    super();
    const limitMs = timeoutMs > 0 ? Math.min(timeoutMs, LONGEST_CHANGE_MS) : LONGEST_CHANGE_MS;
    this.follow(session.signal).limit(scheduler, limitMs);
    this.#ended = within(this.signal, deferred<never>().promise);
    this.#ended.catch(() => undefined);
  }

  wait<T>(promise: Promise<T>): Promise<T> {
    return Promise.race([promise, this.#ended]);
  }
}

/** Handles CreateTopics. It answers when the new logs take appends. */
export const createTopics: Handler<typeof CREATE_TOPICS> = async (context, request, call) => {
  const { topics, timeoutMs, validateOnly } = request;
  using scope = new RequestScope(context, call, timeoutMs);
  const answers = topics.map(async (topic) => {
    const change = () => create(context, topic, validateOnly, scope.signal);
    const logged = validateOnly ? undefined : "CreateLog";
    const outcome =
      tooMany(topics) ?? (await administer(context, topic.name, logged, call, scope, change));
    return { name: topic.name, ...outcome };
  });
  return { topics: await Promise.all(answers) };
};

async function create(
  { node, service }: KafkaContext,
  topic: NewTopic,
  validateOnly: boolean,
  signal: AbortSignal,
): Promise<void> {
  // Another node may not know the present voters.
  if (!node.defaultLog.replica().proposals.open)
    throw new LogError("NOT_LEADER", `${node.nodeId} does not lead the default log`);
  const voters = votersOf(node.defaultLog);
  checkShape(topic, voters.length);
  const settings = logSettingsOf(topic.settings, voters);
  try {
    if (validateOnly) await node.catalogue.check(topic.name, settings);
    else await createNamedLog(service.context, topic.name, settings, signal);
  } catch (thrown) {
    if (kafkaCodeOf(thrown, node.defaultLog) !== "INVALID_REQUEST") throw thrown;
    // The name is valid, so either the settings do not fit, or the cluster takes no more logs.
    const code = topic.settings.length > 0 ? "INVALID_CONFIG" : "POLICY_VIOLATION";
    throw new KafkaError(code, textOf(thrown));
  }
}

/** A log is on all voters, so it has at least as many replicas as an accepted topic asks for. */
function checkShape(
  { assignments, partitions, replicationFactor }: NewTopic,
  voters: number,
): void {
  if (partitions !== 1 && partitions !== ANY)
    throw new KafkaError(
      "INVALID_PARTITIONS",
      `a topic of Balsa has one partition, not ${partitions}; ask for 1, or use several topics`,
    );
  if (assignments.length > 0)
    throw new KafkaError(
      "INVALID_REPLICA_ASSIGNMENT",
      "a topic of Balsa is on all nodes; leave the assignment out",
    );
  if (replicationFactor !== ANY && (replicationFactor < 1 || replicationFactor > voters))
    throw new KafkaError(
      "INVALID_REPLICATION_FACTOR",
      `a topic is on all voters, and this cluster has ${voters}; ask for ${voters} or -1`,
    );
}

/** Handles DeleteTopics. */
export const deleteTopics: Handler<typeof DELETE_TOPICS> = async (context, request, call) => {
  const { topics, timeoutMs } = request;
  using scope = new RequestScope(context, call, timeoutMs);
  const answers = topics.map(async (name) => {
    const change = async () => {
      const id = await idOfLog(context.node, name, "linearizable", call);
      await deleteLog(context.service.context, { id }, scope.signal, call);
    };
    const { error } =
      tooMany(topics) ?? (await administer(context, name, "DeleteLog", call, scope, change));
    return { name, error };
  });
  return { topics: await Promise.all(answers) };
};

/**
 * Makes a change to a topic if the caller has the right, and logs it as on the client port.
 * @param logged the call of the client port that does the same; undefined if nothing is changed
 */
async function administer(
  context: KafkaContext,
  name: string,
  logged: AdminCall | undefined,
  call: KafkaCall,
  scope: RequestScope,
  change: () => Promise<void>,
): Promise<Outcome> {
  let result = "OK";
  try {
    if (!grants(call.rights, "admin", name)) throw denied("admin", name);
    checkTopicName(name);
    await scope.wait(change());
    return DONE;
  } catch (thrown) {
    result = thrown instanceof KafkaError ? "INVALID_ARGUMENT" : LogError.from(thrown).code;
    return outcomeOf(context, thrown, "NOT_CONTROLLER");
  } finally {
    if (logged !== undefined) call.session.administered(logged, result);
  }
}

function checkTopicName(name: string): void {
  try {
    checkLogName(name);
  } catch (thrown) {
    throw new KafkaError("INVALID_TOPIC_EXCEPTION", textOf(thrown));
  }
}

/** Handles DescribeConfigs. Like `GetSettings`, it answers with what this node has applied. */
export const describeConfigs: Handler<typeof DESCRIBE_CONFIGS> = async (context, request, call) => {
  using scope = new RequestScope(context, call, LONGEST_OPENING_MS);
  const answers = request.resources.map(async ({ keys, name, type }) => {
    const refusal = tooMany(request.resources);
    if (refusal !== undefined) return { type, name, ...refusal, settings: [] };
    try {
      const all = await scope.wait(describe(context, type, name, scope.signal, call));
      // Some clients send an empty list where they mean null.
      const settings = all.filter((one) => !keys?.length || keys.includes(one.name));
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
  if (type !== RESOURCE.topic)
    throw new KafkaError("INVALID_REQUEST", "only topics and brokers have settings in Balsa");
  // Clients do not try this call again, and often make it right after they have created the topic.
  for (;;) {
    const log = await logOfTopic(context, name, "inspect", call).catch((thrown: unknown) => {
      if (kafkaCodeOf(thrown, context.node.defaultLog) !== "NOT_LEADER_OR_FOLLOWER") throw thrown;
    });
    const settings = log?.recoveredReplica?.maintenance.settings();
    if (log !== undefined && settings !== undefined) return describeLog(settings, votersOf(log));
    await sleep(context.scheduler, OPENING_PAUSE_MS);
    signal.throwIfAborted();
  }
}

function brokerSettings({ node }: KafkaContext, name: string, call: KafkaCall): DescribedSetting[] {
  if (call.rights.length === 0)
    throw new KafkaError("CLUSTER_AUTHORIZATION_FAILED", "this call needs a right");
  // The empty name asks for what was changed for all brokers at run time.
  if (name === "") return [];
  const members = [node.nodeId, ...node.defaultLog.status().clientAddresses.keys()];
  const id = members.map(brokerIdOf).find((one) => String(one) === name);
  if (id === undefined) throw new KafkaError("INVALID_REQUEST", `there is no broker ${name}`);
  return describeBroker(id, votersOf(node.defaultLog));
}

function votersOf(log: LogApi): readonly string[] {
  return log.status().raft?.configuration.membership.voters ?? [];
}

function tooMany(names: readonly unknown[]): Outcome | undefined {
  if (names.length <= MAX_TOPICS_IN_REQUEST) return undefined;
  return { error: "POLICY_VIOLATION", message: `a cluster has at most ${MAX_LOGS} topics` };
}

/** @param elsewhere the code that makes the client ask again, perhaps at another node */
function outcomeOf({ node }: KafkaContext, thrown: unknown, elsewhere: KafkaCode): Outcome {
  const code = kafkaCodeOf(thrown, node.defaultLog);
  return { error: code === "NOT_LEADER_OR_FOLLOWER" ? elsewhere : code, message: textOf(thrown) };
}

function textOf(thrown: unknown): string {
  if (thrown instanceof KafkaError) return thrown.message;
  const { hint, message } = visibleError(thrown);
  return hint === undefined ? message : `${message}; ${hint}`;
}
