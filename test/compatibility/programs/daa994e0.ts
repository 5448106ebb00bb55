// This release added named logs, and programs in the simulated cluster.
import type { Client, ErrorCode, GroupConsumer, Log, LogInfo, Logs } from "balsa";
import { connect } from "balsa";
import { createTestCluster, type TestProgram } from "balsa/testing";
import * as before from "./58ebfe4e.ts";
import { closing, codec, type Order, sell, statuses, unused } from "./da35ebd.ts";

export async function ship(fake?: Log): Promise<void> {
  const client = await connect({ endpoints: ["127.0.0.1:7101"], clusterId: "shop" });
  const orders: Log = await client.logs.create("orders", {}, { ifNotExists: true });
  let parcels = client.log("parcels");
  // Refused since 965dfad4, where the variable is a `BalsaLog`.
  if (fake !== undefined) parcels = fake;

  await parcels.producer().append("label");
  const group = parcels.group("shipping", { source: orders.name, codec });
  for await (const commit of group.batches({ maxRecords: 10 })) await group.append([], { commit });
}

export async function simulate(fake?: Client): Promise<number> {
  await using cluster = await createTestCluster(3, { seed: 1, settings: { segmentBytes: 1024 } });
  let client = await cluster.connect();
  // Refused since 965dfad4, where the variable is a `BalsaClient`.
  if (fake !== undefined) client = fake;

  const program: TestProgram<number> = cluster.start("shop", () => sell(client, "start"));
  cluster.startFaults(["kill", "program-crash"]);
  return program.done;
}

({ ...before.group, batches: unused, skipped: 0 }) satisfies GroupConsumer<Order>;

const offsets = { logStartOffset: 0, highWatermark: 0 };
const info: LogInfo = { ...offsets, name: "orders", id: null, leader: "n1", term: 1, bytes: 0 };

export declare const realLog: Log;
export const logs = {
  create: async () => realLog,
  list: async () => [info],
  describe: async (name) => ({ ...info, name }),
  delete: async () => {},
} satisfies Partial<Logs>;
// Refused since 1a9a60fe, which added `extend`.
logs satisfies Logs;

export const log = { ...before.log, name: "orders", id: undefined };
// Refused since 727ea1a4, which added `queue`.
log satisfies Log;

export declare const realLogs: Logs;
export const client = { ...log, ...closing, clusterId: "shop", log: () => realLog, logs: realLogs };
// Refused since 727ea1a4, which added `queue`.
client satisfies Client;

const added = {
  PERMISSION_DENIED: 403,
  CLUSTER_MISMATCH: 500,
  LOG_EXISTS: 409,
  LOG_NOT_FOUND: 404,
};
({ ...statuses, ...added }) satisfies Record<ErrorCode, number>;
