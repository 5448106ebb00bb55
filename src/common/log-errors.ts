import { LogError } from "./errors.ts";

/** For a caller that has the id of the log. */
export function deletedLog(name?: string): LogError {
  const log = name === undefined ? "the log" : `the log ${name}`;
  return new LogError("LOG_NOT_FOUND", `${log} was deleted`, {
    hint: "a new log of the same name is another log: ask for it by its name again",
  });
}

/** The position of the group means nothing in a later log of the same name. */
export function deletedSource(group: string): LogError {
  return new LogError("LOG_NOT_FOUND", `the source of the group ${group} was deleted`, {
    hint:
      "a new log of that name is another log: to read it, first delete the group and its " +
      `position with \`balsa group delete ${group}\``,
  });
}

/** The logs are listed in the default log, so its leader means nothing to this caller. */
export function unconfirmedLog(name: string, cause: LogError): LogError {
  const code = cause.code === "NOT_LEADER" ? "NO_QUORUM" : cause.code;
  const why = cause.code === "NOT_LEADER" ? "no majority has answered" : cause.message;
  return new LogError(code, `cannot look up the log ${name}: ${why}`, { hint: cause.hint, cause });
}

/** @param guess a similar name, which the caller has the right to know */
export function unknownLog(name: string, guess?: string): LogError {
  const meant = guess === undefined ? "" : `did you mean ${guess}? `;
  return new LogError("LOG_NOT_FOUND", `there is no log ${name}`, {
    hint: `${meant}\`balsa log list\` shows the logs, \`balsa log create ${name}\` makes one`,
  });
}
