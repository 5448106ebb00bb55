import { reasonOf, withReason } from "./error-reasons.ts";
import { copyError, type LogError, withoutHint } from "./errors.ts";
import { DEFAULT_LOG_NAME } from "./log-id.ts";
import { coversLog, isSamePartition, partitionOf } from "./partition-name.ts";

/** Commands that mean the default log unless they have `--log`. */
export const COMMANDS_OF_A_LOG: readonly string[] = [
  "append",
  "tail",
  "get",
  "kv",
  "group",
  "queue",
  "producer",
  "status",
  "wait",
  "leader",
  ...["list", "info", "retention", "trim", "roll"].map((name) => `segments ${name}`),
  "snapshot trigger",
  "snapshot list",
  "trace",
  "why",
  "config get",
  "config set",
];

const COMMAND = new RegExp(`\`(balsa (?:${COMMANDS_OF_A_LOG.join("|")})(?: [^\`]*)?)\``, "g");

/**
 * Returns a name for use in a suggested command. People paste such commands into a shell, so a name
 * with special characters is replaced by the placeholder `NAME`.
 */
export function nameInCommand(name: string | undefined): string {
  return name !== undefined && /^\w[\w.:/@-]*$/.test(name) ? name : "NAME";
}

/**
 * Returns ` --log NAME` for a suggested command. A name such as `-x` is joined with `=`, because it
 * would otherwise be read as a flag.
 */
export function logSuffix(log: string): string {
  return log.startsWith("-") ? ` --log=${log}` : ` --log ${log}`;
}

/** Formats a log name as a command's last argument. A name such as `-x` gets `--` before it. */
export function logAsLastWord(log: string): string {
  return log.startsWith("-") ? `-- ${log}` : log;
}

/** Adds `--log` to the commands that a text advises, which would otherwise act on another log. */
export function withLogFlag(text: string, log: string | undefined): string {
  if (log === undefined) return text;
  return text.replaceAll(COMMAND, (whole, command: string) => {
    if (/ --(log|help)\b/.test(command)) return whole;
    // Settings belong to the whole topic, so `config set` must name the topic and not a partition.
    const target = command.startsWith("balsa config set") ? partitionOf(log).topic : log;
    return `\`${command}${logSuffix(target)}\``;
  });
}

/**
 * Makes a message, and the commands in it, name the log. The name is added only once, however many
 * layers pass the message on.
 */
export function messageAbout(log: string | undefined, message: string): string {
  if (log === undefined || isSamePartition(log, DEFAULT_LOG_NAME)) return message;

  // A message about a topic may name one of its partitions, and the other way round.
  const names = message.match(/(?<=(?<!-)\blog )[\w.@-]+/g) ?? [];
  const isNamed = names.some((name) => coversLog(log, name) || isSamePartition(log, name));
  return withLogFlag(isNamed ? message : `log ${log}: ${message}`, log);
}

/** Returns a copy of the error that names its log in the message and in every advised command. */
export function errorAbout(log: string | undefined, error: LogError): LogError {
  if (log === undefined || log === DEFAULT_LOG_NAME) return error;
  const { cause, code } = error;
  const plain = withoutHint(error);
  // This message already names the missing log, which may be the source of a group.
  const message = code === "LOG_NOT_FOUND" ? plain : messageAbout(log, plain);
  const hint = error.hint && withLogFlag(error.hint, log);
  if (message === plain && hint === error.hint) return error;
  return withReason(reasonOf(error), copyError(error, { message, hint, cause }));
}

/**
 * If the log has the setting `key.index`, returns a warning to add to advice about deleting old
 * records. Such a log can return all records of one key (the key's history), and these reads fail
 * by default once old records were deleted. For any other log, returns an empty string.
 */
export function keyHistoryWarning(settings: { readonly keyIndex: boolean } | undefined): string {
  if (settings?.keyIndex !== true) return "";
  return (
    "; after that, reading the history of any key, even a new one, fails without " +
    '--on-trimmed skip-to-start (onTrimmed: "skip-to-start" in a program)'
  );
}
