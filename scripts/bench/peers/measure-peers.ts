import { spawn } from "node:child_process";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "#dist/chaos/free-ports.js";
import type { BenchmarkName } from "../benchmarks.ts";
import { LocalCluster } from "../../local-cluster/local-cluster.ts";
import { repositoryPath } from "../../local-cluster/repository-path.ts";
import { loadOf } from "../cases.ts";
import { CeilingCluster } from "../ceiling-cluster.ts";
import { runLoad } from "../child.ts";
import { cpuTimesUs } from "../cpu-time.ts";
import { type Load, type Run, WARM_UP_SECONDS } from "../load.ts";
import type { BenchOptions } from "../options.ts";
import { memoryOf } from "../scale/process-figures.ts";
import type { PeerFigures, PeerRound } from "./figures.ts";
import { findSystems, type FoundSystem, type PeerNode, type PeerTarget } from "./systems.ts";

const SETTLE_MS = 5000;
const IDLE_MS = 6000;

/** Three nodes: of Balsa, of the bare pipeline, or of another system. */
interface Running {
  readonly pids: readonly number[];
  readonly append: (load: Load) => Promise<Run>;
  readonly remove: () => Promise<void>;
}

async function startBalsa(directory: string): Promise<Running> {
  const cluster = await LocalCluster.create({ directory });
  cluster.startAll();
  await cluster.waitForLeader();
  return {
    pids: cluster.pids,
    append: (load) => runLoad("balsa-load", cluster, load),
    remove: () => cluster.remove(),
  };
}

async function startCeiling(directory: string): Promise<Running> {
  const cluster = await CeilingCluster.start(directory);
  return {
    pids: cluster.pids,
    append: (load) => runLoad("ceiling-load", cluster, load),
    remove: async () => {
      await cluster.stop();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

async function nodesIn(directory: string): Promise<readonly PeerNode[]> {
  const ports = await freePorts(6);
  return [1, 2, 3].map((id) => ({
    id,
    directory: join(directory, `n${id}`),
    client: `127.0.0.1:${ports[id - 1]}`,
    peer: `127.0.0.1:${ports[id + 2]}`,
  }));
}

/** Resolves at once; the load waits until the nodes take appends. */
async function startPeer(system: FoundSystem, directory: string): Promise<Running> {
  const nodes = await nodesIn(directory);
  const children = nodes.map((node) => {
    mkdirSync(node.directory, { recursive: true, mode: 0o700 });
    const config = `${node.directory}.conf`;
    writeFileSync(config, `${system.config(node, nodes).join("\n")}\n`);
    const [program = "", ...argv] = system.program.command(system.path, config);
    const log = openSync(`${node.directory}.out`, "w");
    const child = spawn(program, argv, { stdio: ["ignore", log, log] });
    closeSync(log);
    return child;
  });
  const ended = children.map((child) => new Promise((resolve) => child.once("exit", resolve)));
  const killAll = (): void => children.forEach((child) => void child.kill("SIGKILL"));
  process.once("exit", killAll);
  const addresses = nodes.map(({ client }) => client);
  const target: PeerTarget = { client: system.program.client, addresses };
  const pids = children.flatMap(({ pid }) => pid ?? []);
  return {
    pids,
    append: (load) =>
      runLoad("peers/peer-load", { endpoints: JSON.stringify(target), pids }, load).catch(
        (cause: unknown) => {
          const said = readFileSync(join(directory, "n1.out"), "utf8").trimEnd().split("\n");
          const lines = [
            `${system.name} takes no appends. Its first node said:`,
            ...said.slice(-5),
          ];
          throw new Error(lines.join("\n"), { cause });
        },
      ),
    remove: async () => {
      killAll();
      await Promise.all(ended);
      process.off("exit", killAll);
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

async function measureRound({ pids, append }: Running, seconds: number): Promise<PeerRound> {
  const run = (benchmark: BenchmarkName, forSeconds = seconds): Promise<Run> =>
    append({ ...loadOf(benchmark), seconds: forSeconds });
  await run("default-producer", WARM_UP_SECONDS);
  const one = await run("single-append");
  const pipelined = await run("default-producer");
  const batches = await run("batches");
  await sleep(SETTLE_MS);
  const idleUs = cpuTimesUs(pids);
  await sleep(IDLE_MS);
  return {
    oneAtATimeMs: one.p50Ms,
    cpuUs: one.nodesCpuUs,
    pipelined: pipelined.recordsPerSecond,
    batches: batches.recordsPerSecond,
    idlePercent: (100 * (cpuTimesUs(pids) - idleUs)) / (1000 * IDLE_MS),
    peakMib: Math.max(...pids.map((pid) => memoryOf(pid).peakMib)),
  };
}

interface Subject extends PeerFigures {
  readonly rounds: PeerRound[];
  readonly start: (directory: string) => Promise<Running>;
}

/** @throws Error that says what to install when there is nothing to measure */
function installedSystems(): readonly Subject[] {
  const { found, missing } = findSystems(process.env);
  if (found.length === 0) throw new Error(["no other system was found", ...missing].join("\n"));
  if (!existsSync(repositoryPath("scripts/bench/peers/clients/node_modules")))
    throw new Error("their clients are missing: npm ci --prefix scripts/bench/peers/clients");
  for (const line of missing) console.error(line);
  return found.map((system) => {
    const { name, syncs, settings } = system;
    const start: Subject["start"] = (directory) => startPeer(system, directory);
    return { name, syncs, settings, rounds: [], start };
  });
}

const BALSA: Subject = {
  name: "Balsa",
  syncs: true,
  settings: "defaults",
  rounds: [],
  start: startBalsa,
};

/** It shows how much of a difference is due to Node and its gRPC library. */
const CEILING: Subject = {
  name: "Bare pipeline",
  syncs: true,
  settings: "gRPC and syncs as in Balsa, but nothing is decided",
  rounds: [],
  start: startCeiling,
};

/**
 * Measures Balsa, the bare pipeline and what is installed of other systems, one after the other:
 * some need much of a core even when they are idle.
 */
export async function measurePeers(
  options: Pick<BenchOptions, "directory" | "seconds" | "rounds">,
): Promise<readonly PeerFigures[]> {
  const subjects: readonly Subject[] = [BALSA, CEILING, ...installedSystems()];
  // A process that a signal ends runs no exit handlers, and the other systems' nodes would stay.
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));
  for (let round = 0; round < options.rounds; round++)
    for (const subject of round % 2 === 0 ? subjects : subjects.toReversed()) {
      const nodes = await subject.start(join(options.directory, "peers"));
      try {
        const figures = await measureRound(nodes, options.seconds);
        console.error(`${subject.name}: ${JSON.stringify(figures)}`);
        subject.rounds.push(figures);
      } finally {
        await nodes.remove();
      }
    }
  return subjects;
}
