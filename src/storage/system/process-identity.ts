import { execFile } from "node:child_process";
import fs from "node:fs/promises";
import { promisify } from "node:util";
import { codeOf } from "../disk/file-system.ts";

/** Identifies a process even after its pid is used again. */
export interface ProcessIdentity {
  readonly pid: number;
  /**
   * The start time: clock ticks since boot on Linux, and elsewhere the date that `ps` prints.
   * Undefined if it is unknown.
   */
  readonly startedAt: string | undefined;
  /** The id of the boot from which the ticks count. Undefined on systems without `/proc`. */
  readonly bootId: string | undefined;
}

/**
 * Whether a recorded process still runs. `unknown` means that a process has the pid, but it cannot
 * be determined whether it is the same process.
 */
export type ProcessVerdict = "running" | "gone" | "unknown";

const PS_TIMEOUT_MS = 10_000;

export async function identify(pid: number): Promise<ProcessIdentity> {
  const { startedAt, bootId } = await inspectProcess(pid);
  return { pid, startedAt, bootId };
}

/** Checks whether the recorded process still runs. A paused process does, and a zombie does not. */
export async function verdictOn(recorded: ProcessIdentity): Promise<ProcessVerdict> {
  const { pid } = recorded;
  if (!exists(pid)) return "gone";

  const now = await inspectProcess(pid);
  if (now.isZombie) return "gone";
  if (now.startedAt === undefined) return exists(pid) ? "unknown" : "gone";

  // Ticks cannot be compared with a date, nor with ticks of an unknown boot.
  const sameClock = (recorded.bootId === undefined) === (now.bootId === undefined);
  if (recorded.startedAt === undefined || !sameClock) return "unknown";
  return now.startedAt === recorded.startedAt && now.bootId === recorded.bootId
    ? "running"
    : "gone";
}

function exists(pid: number): boolean {
  // Zero and negative numbers would address process groups.
  if (!Number.isInteger(pid) || pid <= 0) return false;
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return codeOf(error) === "EPERM";
  }
}

async function inspectProcess(
  pid: number,
): Promise<Omit<ProcessIdentity, "pid"> & { isZombie: boolean }> {
  const bootId = (await readText("/proc/sys/kernel/random/boot_id"))?.trim();
  const [state, startedAt] = await (bootId === undefined ? askPs(pid) : askProc(pid));
  return { startedAt, bootId, isZombie: state?.startsWith("Z") ?? false };
}

/** The state and start time of a process. Both are missing if the system does not show it. */
type StateAndStart = readonly (string | undefined)[];

async function askProc(pid: number): Promise<StateAndStart> {
  const stat = await readText(`/proc/${pid}/stat`);
  // The second field is the program's name in brackets, which may hold spaces and brackets.
  const fields = stat?.slice(stat.lastIndexOf(")") + 2).split(" ") ?? [];
  return [fields[0], fields[19]];
}

async function askPs(pid: number): Promise<StateAndStart> {
  const words = ["-o", "stat=", "-o", "lstart=", "-p", String(pid)];
  // The date must not depend on the language and the time zone of a terminal.
  const options = { env: { LC_ALL: "C", TZ: "UTC0" }, timeout: PS_TIMEOUT_MS };
  try {
    const { stdout } = await promisify(execFile)("/bin/ps", words, options);
    const [state, ...date] = stdout.trim().split(/\s+/);
    return date.length === 0 ? [] : [state, date.join("_")];
  } catch {
    return [];
  }
}

/** Reads a file in `/proc`. Returns undefined if it cannot be read. */
export function readText(file: string): Promise<string | undefined> {
  return fs.readFile(file, "utf8").catch(() => undefined);
}
