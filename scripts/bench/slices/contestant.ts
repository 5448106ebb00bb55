import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { runBalsa } from "../../support/cluster-commands.ts";
import { scriptPath } from "../child.ts";
import { cpuTimesUs } from "../cpu-time.ts";
import { flushCount } from "../emulated-disks.ts";
import type { Access, Subject } from "../peers/subjects.ts";
import { memoryOf } from "../process-figures.ts";
import type { Timing } from "./timing.ts";
import type { SliceSteps, Workload } from "./workloads.ts";

/** The figures of one slice, which is a short measurement of one system. */
export interface Slice extends Timing {
  /** The CPU time of the three nodes for each operation. */
  readonly cpuUs: number;
  /** The highest memory of a node so far. */
  readonly peakMib: number;
  /** The flushes of one emulated disk for each operation. */
  readonly flushes: number;
}

/** One of the compared systems: a cluster and its client. Both keep running between their turns. */
export interface Contestant {
  readonly run: (seconds: number) => Promise<Slice>;
  readonly remove: () => Promise<void>;
}

export interface ContestantOptions {
  readonly directory: string;
  /** Flags for Node in Balsa's processes: the nodes, and "client". */
  readonly nodeFlags: (name: string) => readonly string[];
}

/** Runs a load, and adds what it has cost the nodes with these process ids. */
export async function measureSlice(
  pids: readonly number[],
  load: () => Promise<Timing>,
): Promise<Slice> {
  const [beforeUs, flushesBefore] = [cpuTimesUs(pids), flushCount()];
  const timing = await load();
  const cpuUs = (cpuTimesUs(pids) - beforeUs) / timing.operations;
  const flushes = (flushCount() - flushesBefore) / timing.operations;
  return {
    ...timing,
    cpuUs,
    flushes,
    peakMib: Math.max(...pids.map((pid) => memoryOf(pid).peakMib)),
  };
}

async function accessFor(workload: Workload, directory: string): Promise<Access> {
  if (workload.kind !== "http") return {};
  if (!workload.tls) return { http: true };

  const certificates = mkdtempSync(`${directory}-certs-`);
  await runBalsa("certs", "create", "n1", "n2", "n3", "--client", "admin", "--dir", certificates);
  return { http: true, certificates };
}

/** Starts a cluster and a client in its own process. Resolves when a slice can begin. */
export async function startContestant(
  subject: Subject,
  workload: Workload,
  { directory, nodeFlags }: ContestantOptions,
): Promise<Contestant> {
  const nodes = await subject.start(directory, nodeFlags, await accessFor(workload, directory));
  const { target, pids } = nodes;
  const words = [JSON.stringify(target), JSON.stringify(workload)];
  const execArgv = target.client === "balsa" ? [...nodeFlags("client")] : [];
  const client = fork(scriptPath("slices/slice-load"), words, { execArgv });
  const exited = once(client, "exit");
  const nextMessage = async (): Promise<unknown> => {
    const [message] = await Promise.race([once(client, "message"), exited.then(() => [])]);
    if (message === undefined) throw new Error(`the client of ${subject.name} failed; see above`);
    return message;
  };
  const ask = (step: keyof SliceSteps, seconds: number): Promise<unknown> => {
    if (client.connected) client.send([step, seconds]);
    return nextMessage();
  };
  const run = async (seconds: number): Promise<Slice> => {
    await ask("setUp", seconds);
    return measureSlice(pids, () => ask("run", seconds) as Promise<Timing>);
  };
  const remove = async (): Promise<void> => {
    if (client.connected) client.disconnect();
    await exited;
    await nodes.remove();
  };
  try {
    await nextMessage();
  } catch (error) {
    await remove();
    throw error;
  }
  return { run, remove };
}
