import { expect, it } from "vitest";
import { SmallCluster } from "../../support/small-cluster.ts";

it.each([
  ["compaction", { cleanupPolicy: "compact" }],
  ["retention", { retentionBytes: 2048 }],
] as const)("A segment without records is deleted by %s like the others", async (why, settings) => {
  const cluster = await SmallCluster.started(1, settings);
  const leader = await cluster.leadingLog();
  await cluster.append("key", "x".repeat(4000));
  expect(leader.status().segments[0]?.nextOffset).toBe(0);
  await cluster.fill(20);
  await cluster.result(leader.replica().maintenance.triggerSnapshot());
  const deleted = () => leader.trace().filter(({ event }) => event === "segment.deleted");
  await cluster.until("two segments are deleted", () => deleted().length > 1);
  expect(new Set(deleted().map(({ facts }) => facts["why"]))).toEqual(new Set([why]));
});
