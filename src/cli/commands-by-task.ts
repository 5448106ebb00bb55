/** The headings of `balsa --help`, each with its commands. */
export const TASKS: Readonly<Record<string, readonly string[]>> = {
  "The first five minutes": ["cluster", "append", "tail", "status", "view"],
  "Learn Raft, and test under faults": ["lesson", "why", "trace", "chaos", "sim", "maelstrom"],
  "Build applications": ["log", "queue", "group", "kv", "get", "producer"],
  "Manage the log": ["segments", "snapshot", "config"],
  "Run a cluster": ["start", "check", "wait", "leader", "members", "certs", "upgrade"],
  "Back up and repair": ["backup", "restore", "verify", "dump", "repair", "rescue", "debug"],
  "Set up this command": ["context", "completion", "version"],
};

/** Groups the commands in `balsa --help` under headings, because yargs can group only flags. */
export function groupedByTask(help: string): string {
  return help.replace(/^.*\n( {2}balsa cluster [^]*?)\n\n/m, (whole, list: string) => {
    const rows = list.split(/\n(?= {2}balsa\b)/);
    const byName = new Map(rows.map((row) => [/^ {2}balsa (\S+)/.exec(row)?.[1], row]));

    // A very narrow terminal wraps the command names. The help is then left ungrouped.
    if (
      !Object.values(TASKS)
        .flat()
        .every((name) => byName.has(name))
    ) {
      return whole;
    }

    const sections = Object.entries(TASKS).map(([task, names]) =>
      [`${task}:`, ...names.map((name) => byName.get(name))].join("\n"),
    );
    return `${sections.join("\n\n")}\n\n`;
  });
}
