import { withReason } from "./error-reasons.ts";
import { LogError } from "./errors.ts";
import { logAsLastWord, nameInCommand } from "./log-hints.ts";
import { partitionOf } from "./partition-name.ts";

/** Returns the error for a caller that knew the log by its id before the log was deleted. */
export function deletedLog(name?: string): LogError {
  const hint = "a new log of the same name is another log: ask for it by its name again";
  if (name !== undefined) {
    return new LogError("LOG_NOT_FOUND", `the log ${name} was deleted`, { hint });
  }
  return withReason("deletedLogId", new LogError("LOG_NOT_FOUND", DELETED_LOG_ID, { hint }));
}

/** A node's answer to the id of a deleted log. Clients of all releases recognize this text. */
export const DELETED_LOG_ID = "the log was deleted";

/**
 * Returns the error for a group or a queue whose source was deleted. Its position is void in any
 * later log.
 */
export function deletedSource(name: string, kind: "group" | "queue" = "group"): LogError {
  return new LogError("LOG_NOT_FOUND", `the source of the ${kind} ${name} was deleted`, {
    hint:
      `a new log of that name is another log: to read it, first delete the ${kind} and its ` +
      `position with \`balsa ${kind} delete ${nameInCommand(name)}\``,
  });
}

/**
 * Returns the error for a lookup that no majority has answered. It leaves out the leader of the
 * default log, which is of no use to a caller of another log.
 */
export function unconfirmedLog(name: string, cause: LogError): LogError {
  const code = cause.code === "NOT_LEADER" ? "NO_QUORUM" : cause.code;
  const why = cause.code === "NOT_LEADER" ? "no majority has answered" : cause.message;
  return new LogError(code, `cannot look up the log ${name}: ${why}`, { hint: cause.hint, cause });
}

/** @param guess a similar name, which the caller has the right to know */
export function unknownLog(name: string, guess?: string): LogError {
  const meant = guess === undefined ? "" : `did you mean ${guess}? `;
  const { partition, topic } = partitionOf(name);
  const creation =
    partition === 0 ? `, \`balsa log create ${logAsLastWord(topic)}\` makes one` : "";
  return new LogError("LOG_NOT_FOUND", `there is no log ${name}`, {
    hint: `${meant}\`balsa log list\` shows the logs${creation}`,
  });
}

/** @param guess the name of a similar queue */
export function unknownQueue(name: string, guess?: string): LogError {
  const meant = guess === undefined ? "" : `did you mean ${JSON.stringify(guess)}? `;
  return new LogError("INVALID_ARGUMENT", `there is no queue ${JSON.stringify(name)}`, {
    hint: `${meant}\`balsa queue list\` shows the queues`,
  });
}

export function needsPartitionOfJob(queue: string, partitions: number): LogError {
  const which = `the queue ${JSON.stringify(queue)} has ${partitions} partitions`;
  return new LogError("INVALID_ARGUMENT", `${which}, so the offset of a job needs a partition`, {
    hint: "add --partition to a command, or the option `partition` in a program",
  });
}

export function noOwnSettings(partition: string): LogError {
  const { topic } = partitionOf(partition);
  return new LogError("INVALID_ARGUMENT", `the partition ${partition} has no settings of its own`, {
    hint: `change those of the log ${topic}, which all its partitions follow`,
  });
}

export function unknownGroup(name: string, isKafka: boolean): LogError {
  const what = isKafka ? "the cluster knows no Kafka group" : "the log knows no group";
  return new LogError("INVALID_ARGUMENT", `${what} ${JSON.stringify(name)}`, {
    hint:
      `\`balsa group list\` shows the groups${isKafka ? "" : ", and Kafka's need --kafka"}; ` +
      "to create one, give --create or create: true",
  });
}

export function otherSource(group: string): LogError {
  return new LogError("INVALID_ARGUMENT", `the group ${group} has another source`, {
    hint: "`balsa group list` shows it: give that source, or choose another name for the group",
  });
}

/** Returns the error for a producer whose name a later program has opened. */
export function nameTaken(name: string): LogError {
  return new LogError("PRODUCER_FENCED", `another program appends as "${name}" now`, {
    hint: "give each program a name of its own, or stop this one",
  });
}
