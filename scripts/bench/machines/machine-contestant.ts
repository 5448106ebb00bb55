import { spawn } from "node:child_process";
import { rmSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { nodesIn } from "../peers/subjects.ts";
import { type Contestant, type ContestantOptions, measureSlice } from "../slices/contestant.ts";
import type { Timing } from "../slices/timing.ts";
import type { Library } from "./libraries.ts";

/** Calls to a state machine, which the leader's own process makes. */
export interface MachineWorkload {
  readonly kind: "machine";
  readonly call: "command" | "read";
  readonly inFlight: number;
}

/** Each caller goes on until it has made `count` calls, and `seconds` have passed. */
export interface MachineLoad extends MachineWorkload {
  readonly count: number;
  readonly seconds: number;
}

/** A lone caller makes this many calls per nominal second, however long that takes. */
export const LONE_CALLS_PER_SECOND = 500;
const LEADER_TIMEOUT_MS = 60_000;

interface MapProcess {
  readonly pid: number;
  /** Resolves with null if the node is not the leader. */
  readonly run: (load: MachineLoad) => Promise<Timing | null>;
  readonly stop: () => Promise<unknown>;
}

/** Starts three nodes of the library. Resolves when they have answered one call. */
export async function startMachineContestant(
  { name, command }: Library,
  workload: MachineWorkload,
  { directory, nodeFlags }: ContestantOptions,
): Promise<Contestant> {
  const members = await nodesIn(directory);
  const nodes = members.map((own) =>
    startProcess(name, [
      ...command(nodeFlags(`n${own.id}`)),
      JSON.stringify(own),
      JSON.stringify(members),
    ]),
  );
  const runOnLeader = async (count: number, seconds: number): Promise<Timing> => {
    const endMs = performance.now() + LEADER_TIMEOUT_MS;
    while (performance.now() < endMs) {
      for (const node of nodes) {
        const timing = await node.run({ ...workload, count, seconds });
        if (timing !== null) return timing;
      }
      await sleep(100);
    }
    throw new Error(`the nodes of ${name} have elected no leader`);
  };
  const load = (seconds: number): Promise<Timing> =>
    workload.inFlight === 1
      ? runOnLeader(seconds * LONE_CALLS_PER_SECOND, 0)
      : runOnLeader(0, seconds);
  const remove = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.stop()));
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    await runOnLeader(1, 0);
  } catch (error) {
    await remove();
    throw error;
  }
  const pids = nodes.map(({ pid }) => pid);
  return { run: (seconds) => measureSlice(pids, () => load(seconds)), remove };
}

function startProcess(name: string, [program = "", ...words]: readonly string[]): MapProcess {
  const child = spawn(program, words, { stdio: ["pipe", "pipe", "inherit"] });
  const exited = new Promise((resolve) => child.once("close", resolve));
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  // A process that has failed is noticed by the end of its output.
  child.stdin.on("error", () => undefined);
  return {
    pid: child.pid ?? 0,
    run: async (load) => {
      child.stdin.write(`${JSON.stringify(load)}\n`);
      const line = await lines.next();
      if (line.done === true) throw new Error(`a node of ${name} failed; see above`);
      return JSON.parse(line.value) as Timing | null;
    },
    stop: () => {
      child.stdin.end();
      return exited;
    },
  };
}
