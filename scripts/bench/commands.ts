import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { BALSA, ProcessCluster } from "#dist/chaos/process-cluster.js";
import { balsaAt } from "../support/cluster-commands.ts";
import { repositoryPath } from "../support/repository-path.ts";
import { cpuTimeOfEndedChildrenUs, cpuTimesUs } from "./cpu-time.ts";
import type { Figure } from "./figure.ts";

/** The runs of each program in one round. The kernel counts CPU time only in ticks of 10 ms. */
const RUNS = 10;

/** Returns the CPU time of one run in milliseconds. */
type Program = () => number | Promise<number>;

/**
 * Measures the CPU time of commands that do almost nothing, and that of the smallest program that
 * could do the same. `balsa start` counts until the node leads a cluster of one and accepts
 * appends.
 */
export async function measureCommands(
  cluster: ProcessCluster,
  directory: string,
  rounds: number,
): Promise<readonly Figure[]> {
  const nothing = () => cpuMsOf(["-e", "0"]);
  const onlyGrpc = () => cpuMsOf(["-e", 'require("@grpc/grpc-js")']);
  const compare = async (
    command: string,
    ours: Program,
    against: string,
    other: Program,
    goal?: number,
  ): Promise<Figure> => {
    const measured: Figure["rounds"][number][] = [];
    for (let round = 0; round < rounds; round++)
      measured.push({ value: await ours(), against: await other() });
    const what = `${command}, CPU`;
    return {
      name: "commands",
      what,
      unit: "ms",
      better: "lower",
      against,
      rounds: measured,
      ...(goal !== undefined && { goal }),
    };
  };
  const help = () => cpuMsOf([BALSA, "--help"]);
  const status = () => cpuMsOf([BALSA, "status", "--endpoints", cluster.endpoints.join()]);
  return [
    await compare("balsa --help", help, "node -e 0", nothing),
    await compare("balsa status", status, "loading grpc-js", onlyGrpc),
    await compare(
      "start of a node until it serves",
      () => cpuMsOfStart(directory),
      "loading grpc-js",
      onlyGrpc,
      5,
    ),
  ];
}

/** Returns the CPU time of one run of Node.js with these arguments. */
function cpuMsOf(words: readonly string[]): number {
  const beforeUs = cpuTimeOfEndedChildrenUs();
  for (let run = 0; run < RUNS; run++)
    execFileSync(process.execPath, words, { cwd: repositoryPath("."), stdio: "ignore" });
  return (cpuTimeOfEndedChildrenUs() - beforeUs) / RUNS / 1000;
}

/** Returns the CPU time of a node from the start of its process until it accepts appends. */
async function cpuMsOfStart(directory: string): Promise<number> {
  await using cluster = await ProcessCluster.create({ directory: join(directory, "one"), size: 1 });
  cluster.start("n1");
  await balsaAt(cluster, "wait", "--for", "leader");
  return cpuTimesUs(cluster.pids) / 1000;
}
