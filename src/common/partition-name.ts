import type { Brand } from "./brand.ts";
import { invalid, type LogError } from "./errors.ts";

/** The name of a topic, such as `orders`. It means all partitions. */
export type TopicName = Brand<string, "TopicName">;

/**
 * A name that means one partition: `orders@0` or `orders@2`, and `orders` if that topic has no other
 * partition. So an extension changes the name of partition 0, and only its id stays the same.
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
 * The suffix that selects only partition 0, as in `orders@0`. Without it, `orders` may mean the
 * whole topic.
 */
const PARTITION_0_SUFFIX = `${SEPARATOR}0`;

/**
 * Returns a name that means only this partition, and never its whole topic: `orders@0` for
 * `orders`.
 */
export function exactName(logName: string): PartitionName {
  return (namesOnePartition(logName) ? logName : `${logName}${PARTITION_0_SUFFIX}`) as PartitionName;
}

/** Returns the name under which the cluster stores a log: `orders` for `orders@0`. */
export function storedName(given: string): string {
  const isFirstAlone = given.indexOf(SEPARATOR) + PARTITION_0_SUFFIX.length === given.length;
  return isFirstAlone && given.endsWith(PARTITION_0_SUFFIX)
    ? given.slice(0, -PARTITION_0_SUFFIX.length)
    : given;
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

/** Returns the logs with names that readers accept: `orders@0` if there is an `orders@1`. */
export function withExactNames<Log extends { readonly name: string }>(logs: readonly Log[]): Log[] {
  const names = new Set(logs.map(({ name }) => name));
  return logs.map((log) =>
    names.has(partitionName(log.name, 1)) ? { ...log, name: exactName(log.name) } : log,
  );
}

/** Undoes {@link withExactNames}. */
export function withStoredNames<Log extends { readonly name: string }>(
  logs: readonly Log[],
): Log[] {
  return logs.map((log) => ({ ...log, name: storedName(log.name) }));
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
  const last = partitionName(topic, partitions - 1);
  return invalid(
    `the log ${topic} has ${partitions} partitions, and ${why}`,
    `call each by its own name: ${exactName(topic)} ${partitions === 2 ? "and" : "to"} ${last}`,
  );
}
