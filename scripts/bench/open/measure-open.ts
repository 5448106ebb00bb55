import { runScript } from "../child.ts";
import { cpuMsOfStart } from "../commands.ts";
import { DISKS } from "../emulated-disks.ts";
import type { Figure } from "../figure.ts";
import type { BenchOptions } from "../options.ts";
import { withRunFolder } from "../run-folder.ts";
import type { Slice, Turn } from "./appends.ts";
import type { Memory } from "./reopen.ts";

/** Measures a log that `open()` runs inside the program. */
export async function measureOpen(options: BenchOptions): Promise<readonly Figure[]> {
  const { names } = options;
  return [
    ...(names.has("open-appends") ? await besideSqlite(options) : []),
    ...(names.has("open-start") ? [await besideStartOfNode(options)] : []),
    ...(names.has("open-memory") ? await memoryOfRounds(options) : []),
  ];
}

async function besideSqlite({ directory, disk, slices }: BenchOptions): Promise<Figure[]> {
  if (process.getBuiltinModule("node:sqlite") === undefined) {
    throw new Error(`open-appends: Node ${process.version} has no SQLite; use 22.13 or later`);
  }

  const turns = await withRunFolder(DISKS[0] ?? directory, (folder) =>
    runScript<Turn[]>("open/appends", [folder, String(slices)], []),
  );
  const compare = (
    what: string,
    key: keyof Slice,
    ours: keyof Turn,
    other: keyof Turn,
  ): Figure => ({
    name: "open-appends",
    what,
    ...(key === "p50Ms" ? { unit: "ms", better: "lower" } : { unit: "/s", better: "higher" }),
    against: "SQLite",
    rounds: turns.map((turn) => ({ value: turn[ours][key], against: turn[other][key] })),
  });

  const single = compare("one append at a time", "p50Ms", "oneCaller", "oneRow");
  return [
    disk === "slow" ? { ...single, goal: 1.3 } : single,
    { ...compare("1024 callers; 1 row a commit", "perSecond", "manyCallers", "oneRow"), goal: 10 },
    compare("1024 callers; 1024 rows a commit", "perSecond", "manyCallers", "manyRows"),
  ];
}

async function besideStartOfNode({ directory, slices }: BenchOptions): Promise<Figure> {
  const firstAppend = (folder: string) => runScript<number>("open/first-append", [folder], []);
  const rounds: Figure["rounds"][number][] = [];
  while (rounds.length <= slices) {
    const value = await withRunFolder(directory, firstAppend);
    rounds.push({ value, against: await withRunFolder(directory, cpuMsOfStart) });
  }

  return {
    name: "open-start",
    what: "a process until its first acknowledgement, CPU",
    unit: "ms",
    better: "lower",
    goal: 1,
    against: "balsa start",
    // The first round fills the caches.
    rounds: rounds.slice(1),
  };
}

async function memoryOfRounds({ directory }: BenchOptions): Promise<Figure[]> {
  const [early, late] = await withRunFolder(directory, (folder) =>
    runScript<[Memory, Memory]>("open/reopen", [folder], ["--expose-gc"]),
  );

  return (["heap", "resident"] as const).map((kind) => ({
    name: "open-memory",
    what: `${kind} memory after 1000 rounds`,
    unit: "MiB",
    better: "lower",
    against: "after 100",
    rounds: [{ value: late[kind], against: early[kind] }],
  }));
}
