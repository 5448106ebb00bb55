import { DEFAULT_LOG, type LogId, sequenceOf } from "../common/log-id.ts";
import { NO_TOPIC_ID } from "./protocol/topics.ts";

/**
 * Derives Kafka's topic id from the log id of partition 0, which consists of a sequence number and
 * a random part. Clients use topic ids to notice that a topic was deleted and created again. That
 * cannot happen to the default log, so it gets no topic id. librdkafka accepts a lower number of
 * partitions only together with another id.
 */
export function topicIdOf(id: LogId): string {
  if (id === DEFAULT_LOG.id) return NO_TOPIC_ID;
  const random = id.slice(id.indexOf("-") + 1);
  return `${sequenceOf(id).toString(16)}${random}`.padStart(NO_TOPIC_ID.length, "0");
}
