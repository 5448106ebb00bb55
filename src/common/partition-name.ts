/** One log of a topic. Every log that is not a further partition is partition 0 of its own name. */
export interface PartitionRef {
  readonly topic: string;
  readonly partition: number;
}

/** No topic has this character in its name. */
const SEPARATOR = "@";

/** Returns the name of a partition's log: `orders` for partition 0, and `orders@2` for 2. */
export function partitionName(topic: string, partition: number): string {
  return partition === 0 ? topic : `${topic}${SEPARATOR}${partition}`;
}

/** The name `orders` may stand for a whole topic. With this end, it means partition 0 alone. */
const FIRST_ALONE = `${SEPARATOR}0`;

/** Returns the name that means only this log, and never its whole topic. */
export function exactName(logName: string): string {
  return logName.includes(SEPARATOR) ? logName : `${logName}${FIRST_ALONE}`;
}

/** Returns the name under which the cluster stores a log: `orders` for `orders@0`. */
export function storedName(given: string): string {
  const isFirstAlone = given.indexOf(SEPARATOR) + FIRST_ALONE.length === given.length;
  return isFirstAlone && given.endsWith(FIRST_ALONE) ? given.slice(0, -FIRST_ALONE.length) : given;
}

/** Whether a name that a user has given means one partition, as `orders@0` and `orders@2` do. */
export function namesOnePartition(given: string): boolean {
  return given.includes(SEPARATOR);
}

/** Splits a valid log name. */
export function partitionOf(logName: string): PartitionRef {
  const at = logName.indexOf(SEPARATOR);
  if (at < 0) return { topic: logName, partition: 0 };
  return { topic: logName.slice(0, at), partition: Number(logName.slice(at + 1)) };
}

/** Returns the logs of a topic, in the order of their partitions. */
export function partitionsOf<Log extends { readonly name: string }>(
  logs: readonly Log[],
  topic: string,
): Log[] {
  const prefix = `${topic}${SEPARATOR}`;
  return logs
    .filter(({ name }) => name === topic || name.startsWith(prefix))
    .sort((one, other) => partitionOf(one.name).partition - partitionOf(other.name).partition);
}

/** What a call does with a partition. */
export type PartitionUse = "reads" | "writes to" | "concerns";

/** Returns the warning for a call that uses only partition 0. It follows the name of the log. */
export function usesOnlyFirst(topic: string, partitions: number, use: PartitionUse): string {
  const last = partitionName(topic, partitions - 1);
  const others = partitions === 2 ? `log ${last}` : `logs ${partitionName(topic, 1)} to ${last}`;
  return (
    `has ${partitions} partitions, and this ${use} only the first (${exactName(topic)}). ` +
    `The other records are in the ${others}.`
  );
}
