import { randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, rmdirSync, writeFileSync, existsSync } from "node:fs";
import { dirname, join } from "node:path";

const MOUNT = "/sys/fs/cgroup";

/** The folder in which this process can make memory cgroups. */
interface Parent {
  readonly version: 1 | 2;
  readonly folder: string;
}

/**
 * In version 1, this is the cgroup of the process. In version 2, a cgroup with processes cannot
 * limit its children, so it is the nearest one above that does.
 * @param membership the text of `/proc/self/cgroup`
 */
export function findParent(membership: string, mount = MOUNT): Parent {
  const [, pathV1] = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(membership) ?? [];
  if (pathV1 !== undefined) {
    // A container sees the host's path, but its own cgroup is the root of its mount.
    const own = join(mount, "memory", pathV1);
    return { version: 1, folder: existsSync(own) ? own : join(mount, "memory") };
  }

  const [, pathV2 = "/"] = /^0::(.*)$/m.exec(membership) ?? [];
  for (let folder = join(mount, pathV2); folder.startsWith(mount); folder = dirname(folder)) {
    const controllers = readFileSync(join(folder, "cgroup.subtree_control"), "utf8");
    if (/\bmemory\b/.test(controllers)) return { version: 2, folder };
  }
  throw new Error(
    "no cgroup hands down the memory controller; these tests need root on Linux, and `memory` " +
      "in the file cgroup.subtree_control of a writable cgroup above this process",
  );
}

/** A new cgroup, whose processes the kernel kills when they need more than the limit. */
export class MemoryCgroup implements Disposable {
  readonly #folder: string;
  readonly #version: 1 | 2;

  constructor(limitMiB: number, parent = findParent(readFileSync("/proc/self/cgroup", "utf8"))) {
    this.#folder = join(parent.folder, `balsa-${randomUUID()}`);
    this.#version = parent.version;
    mkdirSync(this.#folder);

    const [limit, swap] =
      parent.version === 1
        ? ["memory.limit_in_bytes", "memory.swappiness"]
        : ["memory.max", "memory.swap.max"];
    writeFileSync(join(this.#folder, limit), String(limitMiB * 2 ** 20));
    // Swap would hide the excess. A kernel without swap lacks the file.
    if (existsSync(join(this.#folder, swap))) writeFileSync(join(this.#folder, swap), "0");
  }

  /** The number of processes that the kernel has killed here. */
  get kills(): number {
    const events = this.#version === 1 ? "memory.oom_control" : "memory.events";
    return Number(/^oom_kill (\d+)$/m.exec(readFileSync(join(this.#folder, events), "utf8"))?.[1]);
  }

  /** Returns a command that enters the cgroup first, because V8 reads the limit at its start. */
  around(command: readonly string[]): string[] {
    return [
      "sh",
      "-c",
      'echo $$ >"$0" && exec "$@"',
      join(this.#folder, "cgroup.procs"),
      ...command,
    ];
  }

  /** All its processes must have ended. */
  [Symbol.dispose](): void {
    rmdirSync(this.#folder);
  }
}
