import { DEFAULT_LOG, type LogId, sequenceOf } from "../common/log-id.ts";
import { NO_TOPIC_ID } from "./protocol/topics.ts";

/**
 * Derives Kafka's topic id from the log id of partition 0. The topic id has the log id's sequence
 * number, followed by its random part. The default log needs no topic id, because no other topic
 * can ever take its name.
 */
export function topicIdOf(id: LogId): string {
  if (id === DEFAULT_LOG.id) return NO_TOPIC_ID;
  const random = id.slice(id.indexOf("-") + 1);
  return `${sequenceOf(id).toString(16)}${random}`.padStart(NO_TOPIC_ID.length, "0");
}
