// Release 0.3.0 added partitions, jobs for later, real test clusters and the transport for pino.
import type { Admin, Job, Logs, QueueInfo } from "balsa";
import { GiveUp, RetryLater, requireKey, requireValue } from "balsa";
import transport, { type TransportOptions } from "balsa/pino";
import { type RealCluster, type RealFault, startCluster } from "balsa/testing";
import * as before from "./727ea1a4.ts";
import type { Order } from "./da35ebd.ts";
import { logs } from "./daa994e0.ts";

export function handle(job: Job<Order>): string {
  if (requireValue(job).total < 0) throw new GiveUp("the total is negative");
  if (job.attempt === 1) throw new RetryLater(1000);
  return requireKey(job);
}

export async function remind(faults: readonly RealFault[]): Promise<void> {
  await using cluster: RealCluster = await startCluster(3, { seed: 1 });
  const client = await cluster.connect();
  await client.logs.create("reminders", {}, { partitions: 2 });
  await client.producer().append("remind", { delayMs: 1000 });
  cluster.startFaults(faults);
  // Refused since 50c5a4a1, where `kill` resolves to the name of the node.
  const killed: Promise<void> = cluster.kill("n1");
  await killed;

  const options: TransportOptions = { endpoints: cluster.endpoints, log: "lines" };
  (await transport(options)).end();
}

// Refused since 50c5a4a1, which added the fault `throttle`.
({ disk: 1, kill: 1, network: 1, pause: 1 }) satisfies Record<RealFault, number>;

({ ...logs, extend: async () => {} }) satisfies Logs;
({ ...before.queueInfo, paused: false, overBudget: false }) satisfies QueueInfo;

export const admin: Admin = {
  ...before.admin,
  triggerSnapshot: async () => ({ index: 1, offset: 0, cleanup: null }),
  redriveQueue: async () => ({ redriven: 0, skipped: 0, missingLogs: 0 }),
  pauseQueue: async () => {},
  resumeQueue: async () => {},
  changeQueue: async (_name, { window }) => void window?.toFixed(),
};

export const settings = {
  ...before.settings,
  retentionKeepUnprocessed: false,
  maxCompactionLagMs: null,
  messageTimestampType: "CreateTime",
  maxMessageBytes: null,
} as const;
