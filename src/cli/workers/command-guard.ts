// This process ends the commands that its owner has spawned, if the owner is killed. The owner is
// `balsa queue work` or `balsa chaos run`. The commands have their own process groups, so nothing
// else would end them. The arguments are the owner's name, and the milliseconds that the commands
// get to clean up.
// Each line of stdin is `starting RUN`, `started RUN GROUP` or `ended RUN`, where RUN identifies
// one run of a command, and GROUP is its process group. Stdin closes when the owner exits.
import { readdirSync, readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { endGroup, RUN_VARIABLE } from "../queues/end-group.ts";

/**
 * Finds the group of a command whose worker died before it could report it. This works only on
 * Linux, which shows the variables of each process.
 */
function groupsOf(run: string): readonly number[] {
  const pids = process.platform === "linux" ? readdirSync("/proc").filter(Number) : [];
  return pids.flatMap((pid) => {
    try {
      const variables = readFileSync(`/proc/${pid}/environ`, "latin1").split("\0");
      if (!variables.includes(`${RUN_VARIABLE}=${run}`)) return [];
      const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
      const [, , group] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
      return [Number(group)];
    } catch {
      // The process has ended, or belongs to another user.
      return [];
    }
  });
}

// A service manager signals all processes of a service, and the guard must outlive the worker.
process.on("SIGINT", () => {}).on("SIGTERM", () => {});
process.stderr.on("error", () => {});

const [, , owner, cleanUpMs] = process.argv;
const runs = new Map<string, string | undefined>();
for await (const line of createInterface({ input: process.stdin })) {
  const [event, run = "", group] = line.split(" ");
  if (event === "ended") runs.delete(run);
  else runs.set(run, group);
}
const found = [...runs].flatMap(([run, group]) => (group ? Number(group) : groupsOf(run)));
// To `kill`, the groups 0 and 1 mean the caller's own group and every process.
const groups = [...new Set(found)].filter((group) => group > 1);
const ended = groups.map((group) => endGroup(group, Number(cleanUpMs)));
if (groups.length > 0) {
  process.stderr.write(`balsa: ${owner} is gone; ending its commands: ${groups.join(" ")}\n`);
}
await Promise.all(ended);
