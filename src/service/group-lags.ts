import type { NodeApi } from "../runtime/node-api.ts";

/** Finds the ages that lists and metrics show for the groups of these logs. Never rejects. */
export async function measureLags(node: NodeApi, logs = node.logs()): Promise<void> {
  const measured = logs.map(async (log) => {
    const readerOf = (source = log.id) => node.of(source).replica().reader;
    await log.recoveredReplica?.cursors.measureLags(readerOf);
  });
  await Promise.all(measured);
}
