import { LogError } from "../../common/errors.ts";
import { messageAbout, namingLog } from "../../common/log-hints.ts";
import { checkLogName, DEFAULT_LOG_NAME } from "../../common/log-id.ts";
import type { Flags } from "../command.ts";
import { EXIT, type FailureReport, invalidValue } from "../failure.ts";

/** The flag of every command that concerns one log. */
export const logFlag = {
  log: { describe: "Name of the log (default: $BALSA_LOG, else the default log)" },
} as const satisfies Flags;

export interface LogArguments {
  readonly log?: string | undefined;
}

/**
 * The name that the flag gives, else the variable; it may be that of the default log.
 * @throws Failure when no log can have it
 */
export function chosenLog({ log }: LogArguments): string | undefined {
  const name = log ?? (process.env["BALSA_LOG"] || undefined);
  return name === undefined ? name : logNameIn(log === undefined ? "BALSA_LOG" : "--log", name);
}

/** @throws Failure when no log can have this name */
export function logNameIn(source: string, name: string): string {
  try {
    return checkLogName(name);
  } catch (thrown) {
    const { hint, message } = LogError.from(thrown);
    throw invalidValue(source, message, hint);
  }
}

/** For a command in a hint, with a space in front; empty for the default log. */
export function logOption(args: LogArguments): string {
  const name = chosenLog(args) ?? DEFAULT_LOG_NAME;
  return name === DEFAULT_LOG_NAME ? "" : ` --log ${name}`;
}

let logOfCommand: string | undefined;
let isFromVariable = false;

/** Notes the log of the running command. @throws Failure when no log can have its name */
export function useLogOf(args: LogArguments): void {
  logOfCommand = chosenLog(args);
  isFromVariable = logOfCommand !== undefined && args.log === undefined;
}

/** These errors concern the cluster, the command line, or a file that may belong to any log. */
const NOT_ABOUT_THE_LOG: ReadonlySet<number> = new Set([
  EXIT.cannotConnect,
  EXIT.badFlags,
  EXIT.io,
  EXIT.corruption,
]);

/** Names the log of the command in its error, and a variable that names a missing log. */
export function withOriginOfLog(report: FailureReport): FailureReport {
  const { code, exitCode, message } = report;
  if (NOT_ABOUT_THE_LOG.has(exitCode)) return report;
  if (code !== "LOG_NOT_FOUND") return { ...report, message: messageAbout(logOfCommand, message) };
  if (!isFromVariable) return report;
  return { ...report, message: `${message} (BALSA_LOG is ${logOfCommand})` };
}

/** A message of the running command. The commands that it names get `--log`, too. */
export function withLogOption(text: string): string {
  return namingLog(text, logOfCommand);
}
