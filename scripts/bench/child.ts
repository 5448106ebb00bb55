import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { cpuTimesUs } from "./cpu-time.ts";
import type { Load, LoadResult, Run } from "./load.ts";

const run = promisify(execFile);

/** Returns the path of a compiled script in this folder. */
export function scriptPath(name: string): string {
  return fileURLToPath(new URL(`${name}.js`, import.meta.url));
}

/** A process that a signal ends runs no exit handlers, and the other systems' nodes would stay. */
export function exitOnSignals(): void {
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
}

/** A running cluster. */
interface Target {
  readonly endpoints: string | readonly string[];
  readonly pids: readonly number[];
}

/** Runs a script in its own process, and returns the JSON that it prints. */
export async function runScript<Result>(
  script: string,
  words: readonly string[],
  nodeFlags: readonly string[],
): Promise<Result> {
  const { stdout } = await run(process.execPath, [...nodeFlags, scriptPath(script), ...words]);
  return JSON.parse(stdout) as Result;
}

/** Runs a load generator in a process of its own, so that no run warms up the next one's client. */
export async function runLoad({ endpoints, pids }: Target, load: Load): Promise<Run> {
  const beforeUs = cpuTimesUs(pids);
  const args = [String(endpoints), JSON.stringify(load)];
  const result = await runScript<LoadResult>("balsa-load", args, []);
  return { ...result, nodesCpuUs: (cpuTimesUs(pids) - beforeUs) / result.allAppends };
}
