import { clusterFlags } from "../connection/cluster-client.ts";
import { defineCommand } from "../command.ts";
import { EXIT } from "../failure.ts";
import { printConclusion, printRows, writeText } from "../output/output.ts";
import { findings } from "../health/checks.ts";
import { isFault, findingText, type NamedFinding } from "../health/finding.ts";
import { asNagiosPlugin } from "../health/nagios.ts";

export const check = defineCommand({
  details:
    "Looks at the leader, the members, their lag, disks, corruption, groups, queues, access\n" +
    "files, certificates and the problems that nodes report, and says what to do, for every\n" +
    "log. Exit code 0 when all is well, 5 when not. A paused queue and a group without a\n" +
    "member may be intended, so their warnings do not change the exit code.\n" +
    "With --stop it answers one question: do the others go on without this node?\n\n" +
    "--format nagios is for Nagios, Icinga and others: one line with performance data, and exit\n" +
    "code 0 (ok), 1 (warning), 2 (critical) or 3 (unknown).",
  flags: {
    stop: { describe: "May this node be stopped? Exit code 0: yes; 5: the log would stop" },
    format: { choices: ["nagios"], describe: "Print and exit as a plugin of Nagios" },
    ...clusterFlags,
  },
  ignores: [
    ["write-out", "with", "format"],
    ["json", "with", "format"],
  ],
  examples: [
    ["check", "is all well?"],
    ["check --stop n2 && ssh n2 systemctl stop balsa", "stop n2 only if the others go on"],
    ["check --format nagios", "as a plugin"],
  ],
  async run({ stop, format, writeOut, ...args }) {
    if (format === "nagios") {
      const { exitCode, text } = await asNagiosPlugin(() => findings(stop, args));
      process.exitCode = exitCode;
      return writeText(text);
    }
    const { found } = await findings(stop, args);
    await printRows(writeOut, found, [
      { header: "CHECK", value: ({ name }) => name },
      { header: "RESULT", value: ({ level }) => level },
      { header: "WHAT", value: findingText },
    ]);
    await printConclusion(writeOut, verdictOf(found, stop));
    if (found.some(isFault)) process.exitCode = EXIT.unhealthy;
  },
});

function verdictOf(found: readonly NamedFinding[], stop: string | undefined): string {
  const failed = new Set(found.filter(isFault).map(({ name }) => name));
  if (stop !== undefined) return failed.size > 0 ? `do NOT stop ${stop}` : `${stop} may be stopped`;
  if (failed.size > 0) return `the cluster did NOT pass these checks: ${[...failed].join(", ")}`;

  const hasWarnings = found.some(({ level }) => level !== "ok");
  return `the cluster is healthy${hasWarnings ? ", if the warnings above are intended" : ""}`;
}
