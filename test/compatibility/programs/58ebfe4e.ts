// This release added groups, views, embedded nodes and the simulated cluster.
import type { Admin, Client, GroupConsumer, Names, Producer, Tail, View } from "balsa";
import { createNode, type EmbeddedNode, type StateMachine, type StateNode } from "balsa/node";
import { createTestCluster, type TestCluster } from "balsa/testing";
import * as before from "./da35ebd.ts";
import { ack, closing, codec, type Order, unused } from "./da35ebd.ts";

export async function bill(client: Client, fake?: GroupConsumer<Order>): Promise<void> {
  let group = client.group("billing", { codec, from: "start", autoCommit: false });
  if (fake !== undefined) group = fake;

  const totals: View<Order> = client.view({ codec, prefix: "total/" });
  for await (const record of group) {
    await totals.put("total/tea", record.value ?? { total: 0 }, { ifOffset: null });
    await group.append([{ value: "bill" }], { commit: record });
  }
}

export class Counter implements StateMachine<number> {
  count = 0;
  apply = () => ++this.count;
  snapshot = () => Uint8Array.of(this.count);
  restore = (bytes: Uint8Array) => void (this.count = bytes[0] ?? 0);
}

export async function count(fake?: StateNode<number>): Promise<number> {
  const real: EmbeddedNode<number> = await createNode({ stateMachine: new Counter(), log: "json" });
  return (fake ?? real).append({ value: "one" }, { timeoutMs: 1000 });
}

export async function simulate(): Promise<number> {
  const options = { seed: 1, stateMachine: () => new Counter() };
  const cluster: TestCluster<Counter> = await createTestCluster(3, options);
  cluster.kill(await cluster.leader());
  await count(cluster.node("n2"));
  return cluster.node("n2").stateMachine.count;
}
// Refused since 50c5a4a1, where `kill` returns the name of the node.
(() => {}) satisfies TestCluster<Counter>["kill"];

({ ...before.producer, lastSequence: Promise.resolve(0) }) satisfies Producer<Order>;
({ ...before.tail, skipped: 0 }) satisfies Tail<Order>;

export const view: View<Order> = {
  ...closing,
  get: async (key) => ({ total: key.length }),
  entry: async (key) => ({ key, value: { total: 1 }, offset: 0 }),
  put: async (_key, { total }) => ({ ...ack, offset: total }),
  del: async () => ack,
  entries: unused,
  async *watch() {
    yield { type: "del", key: "tea", value: null, offset: 0 };
  },
  ready: async (options) => options?.signal?.throwIfAborted(),
  position: 0,
};

export const group = {
  ...closing,
  [Symbol.asyncIterator]: before.tail[Symbol.asyncIterator],
  commit: async () => {},
  append: async (inputs) => inputs.map(({ value }) => ({ ...ack, duplicate: value === null })),
  seek: async () => {},
  committed: 0,
  lag: 0,
  generation: 1,
} satisfies Partial<GroupConsumer<Order>>;
// Refused since daa994e0, which added `batches` and `skipped`.
group satisfies GroupConsumer<Order>;

export const node = {
  nodeId: "n1",
  append: async (input) => input.value?.length ?? 0,
  readable: async () => {},
} satisfies Partial<StateNode<number>>;
// Refused since 9aa2f0c4, which added `snapshot` and `leadership`.
node satisfies StateNode<number>;

export const log = { ...before.log, view: unused, group: unused };
// Refused since daa994e0, which added the named logs.
({ ...log, ...closing }) satisfies Client;

export const admin = {
  ...before.admin,
  upgrade: async () => ({ clusterVersion: 5 }),
  members: async () => [],
  addMember: unused,
  updateMember: unused,
  promoteMember: unused,
  removeMember: unused,
  replaceMember: unused,
  preferLeaders: async () => {},
  transferLeadership: async (to = "n1") => ({ leaderId: to, term: 2 }),
  names: unused,
  seekGroup: async (name) => name.length,
  forgetName: async () => {},
} satisfies Partial<Admin>;
// Refused since 727ea1a4, which added the calls about queues.
admin satisfies Admin;
// Refused since 727ea1a4, which added `kafkaGroups`.
({ producers: [], groups: [] }) satisfies Names;

export const settings = {
  ...before.settings,
  remoteStorageEnable: false,
  localRetentionMs: null,
  localRetentionBytes: null,
};
