// Release 0.5.0 added saved states in pieces, and one type for both kinds of test cluster.
import { createNode, NotAppliedError, type StateMachine, type StateNode } from "balsa/node";
import type { Cluster, RealCluster, TestCluster } from "balsa/testing";
import * as before from "./58ebfe4e.ts";
import { client } from "./727ea1a4.ts";
import { closing, unused } from "./da35ebd.ts";

const stateMachine: StateMachine<number, Iterable<Uint8Array>> = {
  stateVersion: 2,
  apply: ({ offset }, position) => offset + (position?.length ?? 0),
  snapshot: () => [Uint8Array.of(1)],
  restore: () => {},
};

export async function save(): Promise<number> {
  await using node = await createNode({ stateMachine });
  try {
    await node.append({ value: "one" }, { needsState: 2 });
  } catch (error) {
    if (error instanceof NotAppliedError) return error.offset;
  }
  return (await node.snapshot()).offset;
}

export const node: StateNode<number> = {
  ...before.node,
  snapshot: async () => ({ offset: 0, bytes: 0 }),
  leadership: async () => ({ term: 1, signal: AbortSignal.abort() }),
};

export const either = (real: RealCluster, simulated: TestCluster): Cluster[] => [real, simulated];

export const cluster: Cluster = {
  ...closing,
  nodes: ["n1"],
  seed: 1,
  explain: () => "",
  connect: async () => client,
  leader: async () => "n1",
  sleep: async () => {},
  until: async (condition) => void condition(),
  failAt: unused,
  kill: (name) => name,
  stop: async (name) => name,
  restart: async () => {},
  wipe: () => {},
  pause: (name) => name,
  resume: () => {},
  isRunning: () => true,
  throttle: () => {},
  partition: () => {},
  cut: () => {},
  delay: () => {},
  heal: () => {},
  failDisk: () => {},
  healDisk: () => {},
  startFaults: (kinds) => void kinds?.length,
  stopFaults: async () => {},
};
