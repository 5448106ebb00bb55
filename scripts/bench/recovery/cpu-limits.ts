import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * The period of a CPU quota, as `docker run --cpus` sets it. The kernel's smallest quota is 1 ms.
 */
const PERIOD_US = 100_000;
const MIN_QUOTA_US = 1000;

/** Where this process can make cgroups that limit CPU time. */
export interface CgroupPlace {
  /** The cgroup of this process, to which the limited processes return. */
  readonly home: string;
  readonly parent: string;
  /** Returns the files that set a quota, each with its text. */
  readonly filesOf: (quotaUs: number) => Readonly<Record<string, string>>;
}

/**
 * Finds the cgroup under which CPU limits can be set. `membership` is `/proc/self/cgroup`'s text.
 */
export function cgroupPlace(membership: string, root = "/sys/fs/cgroup"): CgroupPlace {
  const inVersion1 = /^\d+:(?:[^:]*,)?cpu(?:,[^:]*)?:(.*)$/m.exec(membership)?.[1];
  if (inVersion1 !== undefined) {
    // A container sees its own cgroup at the top, under whatever name the host has for it.
    const named = join(root, "cpu", inVersion1);
    const home = existsSync(named) ? named : join(root, "cpu");
    const filesOf = (quotaUs: number) => ({
      "cpu.cfs_period_us": `${PERIOD_US}`,
      "cpu.cfs_quota_us": `${quotaUs}`,
    });
    return { home, parent: home, filesOf };
  }
  const path = /^0::(.*)$/m.exec(membership)?.[1] ?? "/";
  const home = join(root, path);
  // In version 2, only the top cgroup may have both processes and limited children.
  const parent = join(root, dirname(path));
  const controllers = readFileSync(join(parent, "cgroup.subtree_control"), "utf8");
  if (!controllers.split(/\s/).includes("cpu")) {
    throw new Error(`${parent} does not give its children the controller cpu`);
  }
  return { home, parent, filesOf: (quotaUs) => ({ "cpu.max": `${quotaUs} ${PERIOD_US}` }) };
}

/**
 * Gives each process a cgroup of its own with a quota of `cores`. The returned function removes the
 * cgroups, and so does the exit of this process.
 * @throws Error that says what the machine must allow
 */
export function limitCpu(pids: readonly number[], cores: number): () => void {
  const quotaUs = Math.max(MIN_QUOTA_US, Math.round(cores * PERIOD_US));
  const undo: (() => void)[] = [];
  const lift = (): void => {
    process.off("exit", lift);
    for (const step of undo.splice(0)) step();
  };
  process.once("exit", lift);
  try {
    const { home, parent, filesOf } = cgroupPlace(readFileSync("/proc/self/cgroup", "utf8"));
    for (const pid of pids) {
      const cgroup = join(parent, `balsa-bench-${pid}`);
      mkdirSync(cgroup);
      undo.push(() => remove(cgroup, home));
      for (const [file, text] of Object.entries({
        ...filesOf(quotaUs),
        "cgroup.procs": `${pid}`,
      })) {
        writeFileSync(join(cgroup, file), text);
      }
    }
    return lift;
  } catch (cause) {
    lift();
    throw new Error(
      `recovery cannot be measured without a CPU limit: ${(cause as Error).message}. ` +
        "It needs Linux, and the right to make cgroups with the controller cpu, as root has.",
      { cause },
    );
  }
}

function remove(cgroup: string, home: string): void {
  for (const pid of readFileSync(join(cgroup, "cgroup.procs"), "utf8").match(/\d+/g) ?? []) {
    try {
      writeFileSync(join(home, "cgroup.procs"), pid);
    } catch {
      // The process has ended meanwhile. If the move failed otherwise, `rmdirSync` reports it.
    }
  }
  rmdirSync(cgroup);
}
