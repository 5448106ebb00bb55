import type { Brand } from "./brand.ts";
import { invalid, type LogError } from "./errors.ts";

/**
 * The name of a topic, such as `orders`. It means all partitions. `checkTopicName` makes one from
 * a user's input, and `topicOf` from the name of a partition.
 */
export type TopicName = Brand<string, "TopicName">;

/**
 * A name that means one partition: `orders@0` or `orders@2`, and `orders` if that topic has no
 * other partition. So an extension changes the name of partition 0.
 */
export type PartitionName = Brand<string, "PartitionName">;

/** Identifies one partition of a topic. For example, `orders@2` is partition 2 of `orders`. */
export interface PartitionRef {
  readonly topic: TopicName;
  readonly partition: number;
}

/** Separates the topic from the partition number. It cannot occur in the name of a topic. */
const SEPARATOR = "@";

/** @param partitions how many the topic has. Without it, the name has a number in any case. */
export function partitionName(
  topic: TopicName,
  partition: number,
  partitions?: number,
): PartitionName {
  const isOnly = partition === 0 && partitions === 1;
  return (isOnly ? topic : `${topic}${SEPARATOR}${partition}`) as PartitionName;
}

/**
 * Returns the name with its number in any case, such as `orders@0` for `orders`. Unlike the bare
 * name of a topic's only partition, it still means that partition after an extension.
 */
export function exactName(name: string): PartitionName {
  return (namesOnePartition(name) ? name : `${name}${SEPARATOR}0`) as PartitionName;
}

/** Whether a name that a user has given means one partition, as `orders@0` and `orders@2` do. */
export function namesOnePartition(given: string): boolean {
  return given.includes(SEPARATOR);
}

/** Splits a valid log name into its topic and its partition number. */
export function partitionOf(logName: string): PartitionRef {
  const at = logName.indexOf(SEPARATOR);
  if (at < 0) return { topic: logName as TopicName, partition: 0 };
  return { topic: logName.slice(0, at) as TopicName, partition: Number(logName.slice(at + 1)) };
}

/** Compares the names of partitions, which may be from before and after an extension. */
export function isSamePartition(one: string, other: string): boolean {
  return one === other || exactName(one) === exactName(other);
}

/** Whether a name that a user has given selects this partition. A topic's name selects all. */
export function coversLog(given: string, log: string): boolean {
  return namesOnePartition(given) ? isSamePartition(given, log) : partitionOf(log).topic === given;
}

/** Returns the logs of a topic, in the order of their partitions. */
export function partitionsOf<Log extends { readonly name: string }>(
  logs: readonly Log[],
  topic: TopicName,
): Log[] {
  const prefix = `${topic}${SEPARATOR}`;
  return logs
    .filter(({ name }) => name === topic || name.startsWith(prefix))
    .sort((one, other) => partitionOf(one.name).partition - partitionOf(other.name).partition);
}

/** Adds the ids of the other partitions of the logs with these ids. */
export function withSiblings(
  ids: readonly string[],
  logs: readonly { readonly id: string; readonly name: string }[],
): readonly string[] {
  const known = logs.filter(({ id }) => ids.includes(id));
  const topics = new Set(known.map(({ name }) => partitionOf(name).topic));
  const siblings = logs.filter(({ name }) => topics.has(partitionOf(name).topic));
  return [...new Set([...ids, ...siblings.map(({ id }) => id)])];
}

/** Returns the error for a call that names a topic, although it concerns one partition. */
export function needsPartition(
  topic: TopicName,
  partitions: number,
  why = "an offset belongs to one",
): LogError {
  const [first, last] = [partitionName(topic, 0), partitionName(topic, partitions - 1)];
  return invalid(
    `the log ${topic} has ${partitions} partitions, and ${why}`,
    `call each by its own name: ${first} ${partitions === 2 ? "and" : "to"} ${last}`,
  );
}
