/** Commands that mean the default log unless they have `--log`. */
export const COMMANDS_OF_A_LOG: readonly string[] = [
  "append",
  "tail",
  "get",
  "kv",
  "group",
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

/** Adds `--log` to the commands that a text names: as they stand, they would hit another log. */
export function namingLog(text: string, log: string | undefined): string {
  if (log === undefined) return text;
  return text.replaceAll(COMMAND, (whole, command: string) =>
    / --(log|help)\b/.test(command) ? whole : `\`${command} --log ${log}\``,
  );
}
