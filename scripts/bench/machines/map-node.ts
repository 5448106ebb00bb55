/**
 * This program is one node of a replicated map on `balsa/node`. Each line of its input is a
 * {@link MachineLoad}. The leader runs it and prints the timing, and any other node prints `null`.
 * The program ends with its input.
 * usage: map-node NODE_JSON ALL_NODES_JSON
 */
import { createInterface } from "node:readline";
import { connect } from "balsa";
import { createNode, type StateMachine } from "balsa/node";
import type { PeerNode } from "../peers/systems.ts";
import { perSecondSince, type Timing } from "../slices/timing.ts";
import type { MachineLoad } from "./machine-contestant.ts";

const KEYS = 10_000;
const KEY_BYTES = 8;
const COMMAND_BYTES = 100;

let state = new Map<string, string>();
const stateMachine: StateMachine<number> = {
  apply({ value }) {
    const command = Buffer.from(value ?? []).toString();
    return state.set(command.slice(0, KEY_BYTES), command.slice(KEY_BYTES)).size;
  },
  snapshot: () => Buffer.from(JSON.stringify([...state])),
  restore(bytes) {
    state = new Map(JSON.parse(Buffer.from(bytes).toString()) as [string, string][]);
  },
};

async function measure(load: MachineLoad, call: () => Promise<unknown>): Promise<Timing> {
  const startMs = performance.now();
  const endMs = startMs + 1000 * load.seconds;
  const times: number[] = [];
  const keepOneInFlight = async (): Promise<void> => {
    for (let made = 0, sentMs = performance.now(); made < load.count || sentMs < endMs; made++) {
      await call();
      const nowMs = performance.now();
      times.push(nowMs - sentMs);
      sentMs = nowMs;
    }
  };
  await Promise.all(Array.from({ length: load.inFlight }, keepOneInFlight));
  const perSecond = perSecondSince(startMs, times.length);
  // A typed array sorts fast enough not to delay the leader's heartbeats.
  const sorted = Float64Array.from(times).sort();
  const at = (share: number): number => sorted[Math.floor(share * sorted.length)] ?? NaN;
  return { operations: times.length, perSecond, p50Ms: at(0.5), p99Ms: at(0.99) };
}

const own = JSON.parse(process.argv[2] ?? "") as PeerNode;
const all = JSON.parse(process.argv[3] ?? "") as readonly PeerNode[];
const node = await createNode({
  stateMachine,
  settings: {
    "node-id": `n${own.id}`,
    "data-dir": own.directory,
    voters: all.map(({ id, peer }) => `n${id}=${peer}`).join(),
    clients: all.map(({ id, client }) => `n${id}=${client}`).join(),
    "listen-client": own.client,
    "listen-peer": own.peer,
  },
});
const client = await connect(node.endpoint);
const commands = Array.from({ length: KEYS }, (_, key) =>
  Buffer.from(String(key).padEnd(COMMAND_BYTES)),
);
let sent = 0;
const calls = {
  command: () => node.append({ value: commands[sent++ % KEYS] ?? "" }),
  read: () => node.readable(),
};
for await (const line of createInterface({ input: process.stdin })) {
  const load = JSON.parse(line) as MachineLoad;
  const { leader } = await client.admin.status();
  console.log(
    JSON.stringify(leader === node.nodeId ? await measure(load, calls[load.call]) : null),
  );
}
process.exit(0);
