// On disk and on the wire, partition 0 has the bare name of its topic, however many partitions
// there are. Only the code that reads or writes these formats needs this file.
import type { Brand } from "./brand.ts";
import { isLogName } from "./log-id.ts";
import { exactName, namesOnePartition, type PartitionName, partitionOf } from "./partition-name.ts";

/** The name of a partition in files and messages: `orders` for `orders@0`. */
export type StoredName = Brand<string, "StoredName">;

export function storedName(name: string): StoredName {
  return name.replace(/^([^@]*)@0$/, "$1") as StoredName;
}

export function isStoredLogName(value: unknown): value is StoredName {
  return isLogName(value) && storedName(value) === value;
}

/** A log with the name by which the rest of Balsa knows it. */
export type WithPartitionName<Log> = Omit<Log, "name"> & { readonly name: PartitionName };

/**
 * Decodes the names of logs: `orders` becomes `orders@0` if the topic has other partitions. A name
 * that is already decoded stays as it is.
 * @param others more logs that may be such partitions
 */
export function withPartitionNames<Log extends { readonly name: string }>(
  logs: readonly Log[],
  others: readonly { readonly name: string }[] = [],
): WithPartitionName<Log>[] {
  const decode = nameDecoder([...logs, ...others]);
  return logs.map((log) => {
    const name = decode(log.name);
    return name === log.name ? (log as Log & { name: PartitionName }) : { ...log, name };
  });
}

/** Returns the function that decodes the name of any of these logs. */
export function nameDecoder(
  logs: readonly { readonly name: string }[],
): (name: string) => PartitionName {
  const numbered = logs.filter(({ name }) => namesOnePartition(name));
  const split = new Set<string>(numbered.map(({ name }) => partitionOf(name).topic));
  return (name) => (split.has(name) ? exactName(name) : (name as PartitionName));
}
