// Counts the CPU time of each test file. `scripts/cpu-table.mjs` prints the sums.
import { appendFileSync, existsSync, readFileSync } from "node:fs";

const STAT = "/proc/self/stat";
const TICKS_PER_SECOND = 100;
/** Test files that share a process each load this module again, so the count is kept globally. */
const COUNTED = Symbol.for("balsa.countedCpuSeconds");

/** Returns the CPU time of this process, and on Linux that of its descendants that have ended. */
export function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  const own = (user + system) / 1e6;
  if (!existsSync(STAT)) return own;
  // The fields after the command's name begin with the third. `cutime` is the sixteenth.
  const fields = readFileSync(STAT, "utf8").split(") ").at(-1)?.split(" ") ?? [];
  return own + (Number(fields[13]) + Number(fields[14])) / TICKS_PER_SECOND;
}

/** Adds the time since the previous test file to the file that `CPU_TIMES_FILE` names. */
export function recordCpuTime(project: string, testFile: string): void {
  const file = process.env["CPU_TIMES_FILE"];
  if (file === undefined) return;
  const now = cpuSeconds();
  const seconds = now - (Reflect.get(globalThis, COUNTED) ?? 0);
  Reflect.set(globalThis, COUNTED, now);
  const row = [seconds.toFixed(2), testFile, project, `Node ${process.versions.node}`];
  appendFileSync(file, `${row.join("\t")}\n`);
}
