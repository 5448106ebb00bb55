// A consumer that commits offsets without joining its group must not commit an offset of a deleted
// topic to a new topic of the same name. So each connection remembers the log id that a topic had
// at the connection's last OffsetFetch or OffsetCommit for it. For group members, `checkedMember`
// makes the same check.
import type { LogId } from "../../common/log-id.ts";
import type { Handler, KafkaCall, KafkaSession } from "../context.ts";
import type { Api } from "../protocol/api.ts";
import { knownTopics, type Topics } from "./shared.ts";

const LAST_SEEN_LOG_IDS = new WeakMap<KafkaSession, Map<string, LogId | undefined>>();

export function rememberTopic({ session }: KafkaCall, topics: Topics, topic: string): void {
  const logs = LAST_SEEN_LOG_IDS.get(session) ?? new Map<string, LogId | undefined>();
  LAST_SEEN_LOG_IDS.set(session, logs.set(topic, topics.get(topic)?.[0]));
}

export function refersToDeletedTopic(
  { session }: KafkaCall,
  topics: Topics,
  topic: string,
): boolean {
  const meant = LAST_SEEN_LOG_IDS.get(session)?.get(topic);
  return meant !== undefined && meant !== topics.get(topic)?.[0];
}

/**
 * Forgets the log ids of deleted topics, so that this connection may commit offsets to new topics
 * with the same names. Admin clients may do that, but consumers must not. An OffsetCommit does not
 * show which kind of client sent it, so this function is called during other requests, which only
 * admin clients send.
 */
export function forgetDeletedTopics({ session }: KafkaCall, topics: Topics): void {
  const logs = LAST_SEEN_LOG_IDS.get(session);
  for (const [topic, meant] of logs ?? []) {
    if (meant !== topics.get(topic)?.[0]) logs?.delete(topic);
  }
}

/**
 * Wraps a handler that creates or deletes topics, so that the calling client may afterwards commit
 * offsets to a topic that was deleted and created again.
 */
export function forgettingDeletedTopics<A extends Api>(handler: Handler<A>): Handler<A> {
  return async (context, request, call) => {
    const answer = await handler(context, request, call);
    if (context.coordination.running !== undefined) {
      forgetDeletedTopics(call, await knownTopics(context));
    }
    return answer;
  };
}
