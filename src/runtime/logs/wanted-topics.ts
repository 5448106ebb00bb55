// A Kafka client may use a new topic at any node, but only the leader of the default log creates
// logs. A node asks it on the peer port, because it has no right to that on the client port.
import { LogError } from "../../common/errors.ts";
import type { Handshake, WantedTopic } from "../../transport/peer-transport.ts";
import type { LocalLog } from "../local-log.ts";
import type { CatalogueApi } from "../node-api.ts";
import { kafkaTopicChanges } from "../replica/features.ts";

const ASK_TIMEOUT_MS = 2000;

/** Does the work of {@link CatalogueApi.want}. */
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

/** Answers a request for a topic. Anybody may send a handshake, but only a member is obeyed. */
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

/** Returns the reason for a refusal that would be repeated. */
async function tryToCreate(
  defaultLog: LocalLog,
  catalogue: CatalogueApi,
  { name, partitions }: WantedTopic,
): Promise<string | undefined> {
  try {
    const changes = kafkaTopicChanges(defaultLog.replica().state.clusterVersion);
    await catalogue.create(name, changes, { partitions });
    return undefined;
  } catch (thrown) {
    defaultLog.unexpected(thrown);
    const { code, hint, message } = LogError.from(thrown);
    if (code !== "INVALID_ARGUMENT") return undefined;
    return hint === undefined ? message : `${message}; ${hint}`;
  }
}
