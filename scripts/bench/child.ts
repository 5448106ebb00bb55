import { execFile, spawn } from "node:child_process";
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

export interface CeilingProcess {
  readonly port: number;
  readonly pid: number;
  stop(): Promise<void>;
}

/** Starts one node of the bare pipeline or of the relay; resolves when it listens. */
export function startCeilingNode(script: string, argv: readonly string[]): Promise<CeilingProcess> {
  const command = [scriptPath(script), ...argv];
  const child = spawn(process.execPath, command, { stdio: ["pipe", "pipe", "inherit"] });
  const exited = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("exit", (code) => reject(new Error(`${script} ended with ${code}`)));
    child.stdout.on("data", (chunk: Buffer) => {
      const port = /^ready (\d+)$/m.exec(String(chunk))?.[1];
      if (port === undefined) return;
      const stop = (): Promise<void> => {
        child.kill("SIGTERM");
        return exited;
      };
      resolve({ port: Number(port), pid: child.pid ?? 0, stop });
    });
  });
}

/** A running cluster of either kind. */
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
export async function runLoad(
  script: "balsa-load" | "ceiling-load",
  { endpoints, pids }: Target,
  load: Load,
  nodeFlags: readonly string[] = [],
): Promise<Run> {
  const beforeUs = cpuTimesUs(pids);
  const args = [String(endpoints), JSON.stringify(load)];
  const result = await runScript<LoadResult>(script, args, nodeFlags);
  return { ...result, nodesCpuUs: (cpuTimesUs(pids) - beforeUs) / result.allAppends };
}
