import { isError } from "../../common/realms.ts";
import { type FailureReport, reportOf } from "../failure.ts";
import { type CommandLog, withOriginOfLog } from "../arguments/log-flag.ts";
import { withLogFlag } from "../../common/log-hints.ts";
import { printableLines } from "../../common/text/printable.ts";
import { jsonLine } from "../../common/text/json-line.ts";
import { paint, say, wantsColor } from "./terminal.ts";

/**
 * Prints an error in the output format of the command, and returns the exit code.
 * @param log the log that the command line names. The commands in the text get its `--log`.
 */
export function printFailure(thrown: unknown, words: readonly string[], log?: CommandLog): number {
  const report = withOriginOfLog(reportOf(thrown), log);
  if (wantsJson(words)) say(withLogFlag(asJson(report, log), log?.name));
  else for (const line of asText(report, log)) process.stderr.write(`${line}\n`);
  const isNodeBug = words[0] === "start" && report.code === "INTERNAL" && !wantsJson(words);
  if ((isNodeBug || wantsStack(words)) && isError(thrown)) {
    say(withLogFlag(stackOf(thrown), log?.name));
  }
  return report.exitCode;
}

function asJson(
  { code, message, hint, retryable, outcome, details }: FailureReport,
  log?: CommandLog,
): string {
  const texts = {
    message: withLogFlag(message, log?.name),
    hint: hint && withLogFlag(hint, log?.name),
  };
  return jsonLine({ error: { code, ...texts, retryable, outcome, ...details } });
}

function asText({ message, hint }: FailureReport, log?: CommandLog): readonly string[] {
  // A supervisor quotes these lines, and a test runner may have set `FORCE_COLOR`.
  const color = wantsColor(process.stderr) && process.env["BALSA_SUPERVISED"] === undefined;
  const linesOf = (text: string) => printableLines(withLogFlag(text, log?.name)).split("\n");
  const lines = linesOf(message).map((line) => `${paint(color, "red", "balsa:")} ${line}`);
  if (hint === undefined) return lines;
  return [...lines, ...linesOf(hint).map((line) => `  ${paint(color, "dim", line)}`)];
}

/** This reads the raw words, because a command line that cannot be parsed has no parsed flags. */
function wantsJson(words: readonly string[]): boolean {
  return words.some((word, at) => {
    if (word === "--json") return true;
    const value = /^(?:-w=?|--write-out=)(.+)$/.exec(word)?.[1];
    const format = value ?? (word === "-w" || word === "--write-out" ? words[at + 1] : undefined);
    return format === "json" || format === "ndjson";
  });
}

function wantsStack(words: readonly string[]): boolean {
  return words.includes("--verbose") || (process.env["BALSA_DEBUG"] ?? "") !== "";
}

function stackOf(error: Error): string {
  const cause = isError(error.cause) ? `\ncaused by ${stackOf(error.cause)}` : "";
  return `${error.stack ?? error.message}${cause}`;
}
