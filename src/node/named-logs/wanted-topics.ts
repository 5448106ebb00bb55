// This file creates topics on first use. A Kafka client may ask any node for a new topic, but only
// the leader of the default log creates logs. So the node forwards the request to that leader. It
// uses the port for Raft traffic, because the client port would require a permission that nodes do
// not have.
import { LogError } from "../../common/errors.ts";
import { kafkaTopicChanges } from "../../statemachine/settings.ts";
import type { Handshake, WantedTopic } from "../../transport/peer-transport.ts";
import type { LocalLog } from "../local-log.ts";
import type { CatalogueApi } from "../node-api.ts";

const ASK_TIMEOUT_MS = 2000;

/** Asks the leader of the default log to create a topic. Implements {@link CatalogueApi.want}. */
export async function askForTopic(
  defaultLog: LocalLog,
  catalogue: CatalogueApi,
  wantedTopic: WantedTopic,
): Promise<string | undefined> {
  const { context, nodeId, validation } = defaultLog;
  const { leaderId = nodeId } = defaultLog.replica().leader;
  if (leaderId === nodeId) return tryToCreate(defaultLog, catalogue, wantedTopic);

  const request = { ...validation.handshake(leaderId), wantedTopic };
  const answer = await context.transport
    .meet(leaderId, request, ASK_TIMEOUT_MS)
    .catch(() => undefined);
  return answer?.topicRefusal;
}

/** Answers a peer's request to create a topic. Only requests from members are carried out. */
export async function answerWantedTopic(
  defaultLog: LocalLog,
  catalogue: CatalogueApi,
  { identity }: Handshake,
  topic: WantedTopic,
): Promise<Handshake> {
  const { validation } = defaultLog;
  const isMember =
    validation.refusal(identity) === undefined && validation.standing(identity) === "member";
  const topicRefusal = isMember ? await tryToCreate(defaultLog, catalogue, topic) : undefined;
  return { ...validation.handshake(identity.nodeId), topicRefusal };
}

/** Creates the topic. Returns the reason if the creation is refused permanently. */
async function tryToCreate(
  defaultLog: LocalLog,
  catalogue: CatalogueApi,
  { name, partitions }: WantedTopic,
): Promise<string | undefined> {
  try {
    const changes = kafkaTopicChanges(defaultLog.replica().clusterVersion());
    await catalogue.create(name, changes, { partitions });
    return undefined;
  } catch (thrown) {
    defaultLog.unexpected(thrown);
    const error = LogError.from(thrown);
    return error.code === "INVALID_ARGUMENT" ? error.message : undefined;
  }
}
