// A group or a queue whose source is a topic has one position for each partition of the source.
// This file says what these positions are called, and where they are stored.
import { type LogId, sequenceOf, tokenOf } from "./log-id.ts";

/** Returns the name of the position for a partition of the source, such as `model@2`. */
export function positionName(name: string, sourcePartition: number): string {
  return sourcePartition === 0 ? name : `${name}@${sourcePartition}`;
}

/**
 * Undoes {@link positionName}. A name may contain `@` for other reasons, so the suffix only counts
 * if it is the number of the partition that the position reads.
 */
export function nameOfPosition(position: string, sourcePartition: number): string {
  const suffix = positionName("", sourcePartition);
  const hasSuffix = position.length > suffix.length && position.endsWith(suffix);
  return hasSuffix ? position.slice(0, position.length - suffix.length) : position;
}

/**
 * Returns the partition of the group's own log that stores a new position, and its results. Only
 * the partitions count that the log was created with, and those that are older than the source's
 * partition. An extension changes neither, so all members choose the same place at any time.
 * @param own the ids of the partitions of the group's own log
 */
export function homeOfPosition(
  source: { readonly partition: number; readonly id: LogId },
  own: readonly LogId[],
): number {
  const isOriginal = (id: LogId): boolean => tokenOf(id) === tokenOf(own[0] as LogId);
  const counted = own.filter((id) => isOriginal(id) || sequenceOf(id) < sequenceOf(source.id));
  return source.partition % counted.length;
}

/**
 * Returns all partitions that may store the position, in ascending order. A log that is restored
 * under new ids keeps its positions where they were.
 */
export function possibleHomes(sourcePartition: number, partitions: number): number[] {
  const homes = Array.from({ length: partitions }, (_, index) => sourcePartition % (index + 1));
  return [...new Set(homes)].sort((one, other) => one - other);
}
