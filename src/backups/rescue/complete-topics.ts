// A rescue builds a new cluster from surviving data directories. This file makes sure that each
// rescued topic keeps all its partitions.
import { MAX_EARLY_LOG_NAME_LENGTH } from "../../common/limits.ts";
import { type LogId, type NamedLog, sequenceOf } from "../../common/log-id.ts";
import { partitionName, partitionOf, type TopicName } from "../../common/partition-name.ts";
import { byCreation, topicOf, topicsOverTime } from "../../common/topics.ts";
import type { EmptiedLog, KeptLog, LeftOutLog, NamedPlan } from "./named-copies.ts";

/**
 * Adds the missing partitions of every topic that has a surviving log, and makes the topics' names
 * unique. A lost partition is recreated empty, because a different partition count would send keys
 * to different partitions.
 * @param created the highest log number that the rescued default log has given out. Each log id
 * begins with such a number.
 */
export function completeTopics(
  found: readonly (KeptLog | LeftOutLog)[],
  created: number,
): Omit<NamedPlan, "deleted"> {
  const topics = topicsOverTime(found).filter((logs) => logs.some(isKept));
  const taken = new Set(topics.flat().map(({ id }) => sequenceOf(id)));

  const kept: KeptLog[] = [];
  const emptied: EmptiedLog[] = [];
  for (const logs of topics) {
    const [first] = logs;
    const sibling = logs.find(isKept) as KeptLog;
    const isNewest =
      topics.findLast(([{ name }]) => topicOf(name) === topicOf(first.name)) === logs;
    const topic = isNewest ? topicOf(first.name) : nameOfOlder(first);

    const byNumber = new Map(logs.map((log) => [partitionOf(log.name).partition, log]));
    let id = first.id;
    const count = Math.max(...byNumber.keys()) + 1;
    for (let partition = count - 1; partition >= 0; partition--) {
      const log = byNumber.get(partition);
      const name = partitionName(topic, partition, count);
      id = log?.id ?? takeIdBefore(id, taken, created);
      if (log !== undefined && isKept(log)) {
        kept.push({ ...log, name, formerName: isNewest ? undefined : log.name });
      } else emptied.push({ id, name, why: log?.why ?? "no directory has it", sibling });
    }
  }

  const isLost = (log: KeptLog | LeftOutLog): log is LeftOutLog =>
    !isKept(log) && !emptied.some(({ id }) => id === log.id);
  return {
    kept: kept.sort(byCreation),
    emptied: emptied.sort(byCreation),
    lost: found.filter(isLost),
  };
}

function isKept(log: KeptLog | LeftOutLog): log is KeptLog {
  return "rescue" in log;
}

/**
 * Returns a new name for the older of two topics with the same name, by appending its id. Two such
 * topics exist if the entry that deleted the older one was lost. The newer topic keeps the name,
 * because clients expect it there.
 */
function nameOfOlder({ id, name }: NamedLog): TopicName {
  return topicOf(`${topicOf(name).slice(0, MAX_EARLY_LOG_NAME_LENGTH - id.length - 1)}.${id}`);
}

/**
 * Makes up an id for a lost partition. A log id begins with a sequence number, and this function
 * picks an unused one, if possible below that of `next`. It must be above `created`, the highest
 * number that the rescued default log has given out. Otherwise the nodes would treat the partition
 * as deleted while it is missing from the cluster's list of logs.
 */
function takeIdBefore(next: LogId, taken: Set<number>, created: number): LogId {
  let sequence = sequenceOf(next);
  while (taken.has(sequence)) sequence--;
  if (sequence <= created) sequence = Math.max(created, ...taken) + 1;
  taken.add(sequence);
  return next.replace(/^\d+/, String(sequence));
}
