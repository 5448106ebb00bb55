import { LogError } from "../../common/errors.ts";

/** For a caller that has the id of the log. */
export function deletedLog(name?: string): LogError {
  const log = name === undefined ? "the log" : `the log ${name}`;
  return new LogError("LOG_NOT_FOUND", `${log} was deleted`, {
    hint: "a new log of the same name is another log: ask for it by its name again",
  });
}

/** It names no other log: the caller may have no right to know them. */
export function unknownLog(name: string): LogError {
  return new LogError("LOG_NOT_FOUND", `there is no log ${name}`, {
    hint: `\`balsa log list\` shows the logs, and \`balsa log create ${name}\` makes this one`,
  });
}
