import { LogError } from "../../common/errors.ts";
import { logSuffix, messageAbout } from "../../common/log-hints.ts";
import { checkLogName, DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import { topicOf } from "../../common/topics.ts";
import type { Flags } from "../command.ts";
import { EXIT, type FailureReport, invalidValue } from "../failure.ts";

/** The flag of every command that concerns one log. */
export const logFlag = {
  log: {
    describe: "Name of the log (default: $BALSA_LOG, else the default log)",
    missing: "--log needs a value; write --log=NAME if the name begins with a dash",
  },
} as const satisfies Flags;

export interface LogArguments {
  readonly log?: string | undefined;
}

/**
 * Returns the log name from `--log`, or else from `BALSA_LOG`. It may name the default log.
 * @throws Failure if the name is not a valid log name
 */
export function givenLog({ log }: LogArguments): string | undefined {
  const name = log ?? (process.env["BALSA_LOG"] || undefined);
  return name === undefined ? name : logNameIn(log === undefined ? "BALSA_LOG" : "--log", name);
}

/** @throws Failure if the name is not a valid log name */
export function logNameIn(source: string, name: string): string {
  try {
    checkLogName(name);
    return name;
  } catch (thrown) {
    const { hint, message } = LogError.from(thrown);
    throw invalidValue(source, message, hint);
  }
}

/**
 * Returns ` --log TOPIC` for a `balsa config set` command that a hint suggests. It names the topic
 * and not one of its partitions, because they share their settings. Returns an empty string for the
 * default log.
 */
export function topicOption(args: LogArguments): string {
  const name = givenLog(args) ?? DEFAULT_LOG_NAME;
  return name === DEFAULT_LOG_NAME ? "" : logSuffix(topicOf(name));
}

/** The log that a command line names, with `--log` or with `BALSA_LOG`. */
export interface CommandLog {
  readonly name: string;
  readonly isFromVariable: boolean;
}

/**
 * Returns the log that the command line names, or undefined if it names none.
 * @throws Failure if the name is not a valid log name
 */
export function commandLogOf(args: LogArguments): CommandLog | undefined {
  const name = givenLog(args);
  return name === undefined ? undefined : { name, isFromVariable: args.log === undefined };
}

/** These errors concern the cluster, the command line, or a file that may belong to any log. */
const NOT_ABOUT_THE_LOG: ReadonlySet<number> = new Set([
  EXIT.cannotConnect,
  EXIT.badFlags,
  EXIT.io,
  EXIT.corruption,
]);

/** Names the log of the command in its error, and a variable that names a missing log. */
export function withOriginOfLog(report: FailureReport, log?: CommandLog): FailureReport {
  const { code, exitCode, message } = report;
  if (log === undefined || NOT_ABOUT_THE_LOG.has(exitCode)) return report;
  if (code !== "LOG_NOT_FOUND") return { ...report, message: messageAbout(log.name, message) };
  if (!log.isFromVariable) return report;
  return { ...report, message: `${message} (BALSA_LOG is ${log.name})` };
}
