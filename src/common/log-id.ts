import { LogError } from "./errors.ts";
import { MAX_EARLY_LOG_NAME_LENGTH, MAX_LOG_NAME_LENGTH } from "./limits.ts";
import {
  namesOnePartition,
  type PartitionName,
  partitionOf,
  type TopicName,
} from "./partition-name.ts";
import { type Random, randomHex } from "./platform.ts";

/**
 * The id that tells a log from every other log, also from an earlier log with the same name. For a
 * named log it is the number of its creation in the cluster and a random part, as in
 * `3-9f2c4be01a7d3355`. The id of the default log is empty.
 */
export type LogId = string;

/** Identifies a log, which may be the default log. */
export interface LogRef {
  readonly id: LogId;
  readonly name: PartitionName;
  /**
   * Set for a log that began with the encrypted files of another one. Its cipher keys are derived
   * from this id, and not from its own.
   */
  readonly cipherId?: LogId | undefined;
}

/** A log other than the default log. */
export type NamedLog = LogRef;

/** Returns the field `cipherId` if the log has it, so that other logs keep their stored form. */
export function cipherOf({ cipherId }: Pick<LogRef, "cipherId">): { readonly cipherId?: LogId } {
  return cipherId === undefined ? {} : { cipherId };
}

export const DEFAULT_LOG_NAME = "default";

/** The log that every cluster has. A call that names no log goes to it. */
export const DEFAULT_LOG: LogRef = { id: "", name: DEFAULT_LOG_NAME as PartitionName };

const RANDOM_BYTES = 8;
const LOG_ID = /^[1-9]\d{0,14}-[0-9a-f]{16}$/;
const LOG_NAME = /^[\w.-]+(@(0|[1-9]\d{0,2}))?$/;
const EARLY_LOG_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]*$/;

/** @param token the random part, if the caller has drawn it */
export function newLogId(sequence: number, random: Random, token?: string): LogId {
  return `${sequence}-${token ?? newLogToken(random)}`;
}

export function newLogToken(random: Random): string {
  return randomHex(random, RANDOM_BYTES);
}

/** Returns the random part of an id. The partitions that a topic is created with share it. */
export function tokenOf(id: LogId): string {
  return id.slice(id.indexOf("-") + 1);
}

export function isDefaultLog({ id }: Pick<LogRef, "id">): boolean {
  return id === DEFAULT_LOG.id;
}

/** Converts an id for a format that has no id for the default log. */
export function idIfNamed(id: LogId): LogId | undefined {
  return id === DEFAULT_LOG.id ? undefined : id;
}

/** Returns whether `value` is the id of a named log. */
export function isLogId(value: unknown): value is LogId {
  return typeof value === "string" && LOG_ID.test(value);
}

/** Returns 1 for the first log that was created in the cluster, 2 for the second, and so on. */
export function sequenceOf(id: LogId): number {
  return Number.parseInt(id, 10);
}

/** Whether this is a valid name of a topic, such as `orders`, or of a partition: `orders@0`. */
export function isLogName(value: unknown): value is string {
  if (typeof value !== "string" || !LOG_NAME.test(value)) return false;
  const { topic } = partitionOf(value);
  return topic.length <= MAX_LOG_NAME_LENGTH && topic !== "." && topic !== "..";
}

/** Whether a user can create a log with this name. The rules are those of Kafka's topic names. */
export function isTopicName(value: unknown): value is TopicName {
  return isLogName(value) && !namesOnePartition(value);
}

/**
 * Whether this log name is also valid under the stricter rules that apply until a cluster is
 * upgraded to version 9.
 */
export function isEarlyLogName(name: string): boolean {
  return name.length <= MAX_EARLY_LOG_NAME_LENGTH && EARLY_LOG_NAME.test(name);
}

/**
 * Returns the name if it is that of a topic or of a partition.
 * @throws LogError INVALID_ARGUMENT
 */
export function checkLogName(name: unknown): string {
  if (isLogName(name)) return name;
  if (typeof name !== "string") {
    throw new LogError(
      "INVALID_ARGUMENT",
      `a value of type ${typeof name} is not a valid log name`,
      {
        hint: 'give a string, such as "orders" or the `name` of a handle',
      },
    );
  }
  const shown = JSON.stringify(name.slice(0, MAX_LOG_NAME_LENGTH + 1));
  throw new LogError("INVALID_ARGUMENT", `${shown} is not a valid log name`, {
    hint: `a name has up to ${MAX_LOG_NAME_LENGTH} letters, digits and . _ -, and is not . or ..`,
  });
}

/**
 * Returns the name if it is that of a whole topic.
 * @throws LogError INVALID_ARGUMENT if it is invalid, or names a single partition
 */
export function checkTopicName(name: unknown): TopicName {
  const given = checkLogName(name);
  if (namesOnePartition(given)) throw notAlone(given);
  return partitionOf(given).topic;
}

/** Returns the error for the name of a partition in a call that needs a whole topic. */
export function notAlone(name: string): LogError {
  const { partition, topic } = partitionOf(name);
  const message = `partition ${partition} of the log ${topic} cannot be created or deleted alone`;
  return new LogError("INVALID_ARGUMENT", message, {
    hint: `the name ${topic} stands for all its partitions`,
  });
}

/** The part of a catalogue that shows which logs were deleted. */
export interface CatalogueIds {
  /** The highest sequence that a log has had. */
  readonly created: number;
  readonly logs: readonly Pick<NamedLog, "id">[];
}
