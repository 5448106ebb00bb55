// This file groups logs, and table rows about logs, by their topic.
import { SINCE_VERSION } from "./cluster-version.ts";
import { MAX_EARLY_LOGS } from "./limits.ts";
import { isEarlyLogName, type NamedLog, sequenceOf } from "./log-id.ts";
import { partitionOf, partitionsOf, type TopicName } from "./partition-name.ts";

export type NonEmptyArray<T> = readonly [T, ...T[]];

export function topicOf(logName: string): TopicName {
  return partitionOf(logName).topic;
}

/** Gathers the items that have the same key, and keeps their order. */
export function groupByKey<T>(
  items: readonly T[],
  keyOf: (item: T) => unknown,
): readonly NonEmptyArray<T>[] {
  return [...Map.groupBy(items, (item) => keyOf(item)).values()] as [T, ...T[]][];
}

/** Returns the logs of the topic to which `logName` belongs, in the order of the partitions. */
export function logsOfTopic<Log extends { readonly name: string }>(
  logs: readonly Log[],
  logName: string,
): readonly Log[] {
  return partitionsOf(logs, topicOf(logName));
}

/**
 * Returns the lowest version to which a cluster must be upgraded to hold logs with these names.
 * Older versions allow fewer logs, and have stricter rules for names.
 */
export function versionForLogs(names: readonly string[]): number {
  const isEarly = names.length < MAX_EARLY_LOGS && names.every(isEarlyLogName);
  return isEarly ? SINCE_VERSION.logs : SINCE_VERSION.partitions;
}

/** Lists the names of logs for people, as in `bills, orders@0 to orders@24`. */
export function namesText(names: readonly string[]): string {
  const short = groupByKey(names, topicOf).map((all) =>
    all.length > 3 ? `${all[0]} to ${all.at(-1)}` : all.join(", "),
  );
  return short.join(", ");
}

export function byCreation(one: Pick<NamedLog, "id">, other: Pick<NamedLog, "id">): number {
  return sequenceOf(one.id) - sequenceOf(other.id);
}

/**
 * Groups logs into topics, oldest first. If a topic was deleted and created again, the old and the
 * new topic are separate groups. A topic's partition 0 is created first, so in the order of
 * creation, each partition 0 begins a new group.
 */
export function topicsOverTime<Log extends NamedLog>(
  logs: readonly Log[],
): readonly NonEmptyArray<Log>[] {
  const topics: [Log, ...Log[]][] = [];
  for (const log of logs.toSorted(byCreation)) {
    const { topic, partition } = partitionOf(log.name);
    const last = topics.findLast(([{ name }]) => topicOf(name) === topic);
    if (partition > 0 && last?.every(({ name }) => name !== log.name) === true) last.push(log);
    else topics.push([log]);
  }
  return topics;
}

/** Says what an extension does to the keys of a topic. */
export function movedKeysText(topic: TopicName): string {
  return (
    `most keys of ${topic} would get another partition, but their records stay where they are; ` +
    "so a key's new records can overtake its old ones, and compaction can keep an old value"
  );
}
