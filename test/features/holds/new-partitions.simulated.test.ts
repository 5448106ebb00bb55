import { describe, expect, it } from "vitest";
import type { LogSettings } from "../../../src/client/index.ts";
import { Offset } from "../../../src/common/brand.ts";
import type { FullReplica } from "../../../src/node/full-replica.ts";
import { createTestCluster } from "../../../src/testing/index.ts";
import { withMutedLogs } from "../../support/named-logs.ts";
import { SmallCluster } from "../../support/small-cluster.ts";

const EXPIRES = { retentionMs: 2000, segmentMs: 1000 };
const RECORDS = 3;

async function started(settings: Partial<LogSettings>, partitions = 1) {
  const cluster = await createTestCluster(1, { seed: 1 });
  const client = await cluster.connect();
  await client.logs.create("orders", settings, { partitions });
  await client.logs.create("results");

  const fill = async (name: string) => {
    const producer = client.log(name).producer();
    for (let at = 0; at < RECORDS; at++) await producer.append({ key: "k", value: "x" });
  };
  /** Runs a worker or a member for a moment, and so creates its queue or group. */
  const runOnce = async (kind: string, log: string, options = {}, name = "send") => {
    const reader = client.log(log)[kind](name, options);
    const stop = new AbortController();
    const working = reader.work(() => undefined, { signal: stop.signal });
    await cluster.sleep(1000);
    stop.abort();
    await working.catch(() => undefined);
    await reader.close?.();
  };
  const settledStart = async (name: string) => {
    await cluster.sleep(25_000);
    return (await client.log(name).offsets()).logStartOffset;
  };
  const unread = async () => {
    const { members } = await client.log("orders@0").admin.status();
    return members[0]?.problems?.find(({ kind }) => kind === "partitionsUnread")?.what;
  };
  return { client, cluster, fill, runOnce, settledStart, unread };
}

describe("a partition that is added while no member or worker runs", () => {
  it.each([
    ["queue", "orders", {}],
    ["queue", "results", { source: "orders" }],
    ["group", "orders", {}],
    ["group", "results", { source: "orders" }],
  ])("keeps its records for a %s of %s, until that has run", async (kind, log, options) => {
    const settings = { ...EXPIRES, retentionKeepUnprocessed: kind === "group" };
    const { client, cluster, fill, runOnce, settledStart, unread } = await started(settings);
    await runOnce(kind, log, options);
    await client.logs.extend("orders", 2, { confirmMovedKeys: true });
    await fill("orders@1");
    await runOnce(kind, "orders@1", {}, "other");

    expect(await settledStart("orders@1")).toBe(0);
    await cluster.sleep(30_000);
    const who = log === "orders" ? `the ${kind} "send"` : `a ${kind} of another log`;
    expect(await unread()).toBe(`${who} does not read orders@1`);

    await runOnce(kind, log, options);
    expect(await settledStart("orders@1")).toBe(RECORDS);
    expect(await unread()).toBeUndefined();
  });

  it("keeps the values that are jobs from compaction", async () => {
    const { client, cluster, fill, runOnce } = await started({
      cleanupPolicy: "compact",
      keyRouting: "any",
      segmentMs: 1000,
      maxCompactionLagMs: null,
    });
    await runOnce("queue", "orders");
    await client.logs.extend("orders", 2, { confirmMovedKeys: true });
    await fill("orders@1");
    await client.log("orders@1").admin.triggerSnapshot();
    await cluster.sleep(10_000);
    expect(await cluster.read({ log: "orders@1" })).toHaveLength(RECORDS);
  });

  it("is not held by a program that has named partition 0, which is reported", async () => {
    const { client, cluster, fill, runOnce, settledStart, unread } = await started(EXPIRES);
    await runOnce("queue", "orders");
    await runOnce("queue", "orders@0");
    await client.logs.extend("orders", 2, { confirmMovedKeys: true });
    await fill("orders@1");
    expect(await settledStart("orders@1")).toBe(RECORDS);

    await client.log("orders").admin.changeSettings({ retentionMs: null });
    await fill("orders@1");
    await cluster.sleep(15_000);
    expect(await unread()).toBeUndefined();
    await cluster.sleep(40_000);
    expect(await unread()).toBe('the queue "send" does not read orders@1');

    await fill("orders@0");
    await runOnce("queue", "orders@1", {}, "second");
    await cluster.sleep(55_000);
    expect(await unread()).toBeUndefined();
  });

  it("is held after an operator or another program has used only partition 0", async () => {
    const settings = { ...EXPIRES, retentionKeepUnprocessed: true };
    const { client, fill, runOnce, settledStart } = await started(settings);
    await runOnce("group", "orders");
    await client.log("orders@0").admin.seekGroup("send", { offset: 0 });
    await client.logs.extend("orders", 2, { confirmMovedKeys: true });
    await fill("orders@1");
    await runOnce("group", "orders@1", {}, "other");
    expect(await settledStart("orders@1")).toBe(0);

    await runOnce("group", "orders");
    await runOnce("group", "orders@0");
    await client.logs.extend("orders", 3, { confirmMovedKeys: true });
    await fill("orders@2");
    await runOnce("group", "orders@2", {}, "other");
    expect(await settledStart("orders@2")).toBe(0);
  });

  it("is held on a node that has yet to read partition 0 again", async () => {
    const muted = new Set<string>();
    const cluster = await SmallCluster.started(1, {}, { deps: (_, d) => withMutedLogs(d, muted) });
    const first = await cluster.create("orders", { ...EXPIRES, retentionKeepUnprocessed: true });
    const replicaOf = async (id: string) => (await cluster.leaderOf(id)).replica() as FullReplica;
    const client = await cluster.result(cluster.program().connect());
    await cluster.result(client.log("orders").admin.seekGroup("send", "start", { create: true }));
    await cluster.result(client.logs.extend("orders", 2, { confirmMovedKeys: true }));
    const added = (await cluster.logs()).at(-1)?.id ?? "";
    await cluster.appendTo(added, "x");

    muted.add(first);
    for (const host of cluster.simulation.hosts) cluster.simulation.kill(host);
    for (const host of cluster.simulation.hosts) await cluster.restarted(host);
    await cluster.result((await replicaOf(added)).positions.seek("own", Offset(1)));
    await cluster.simulation.runFor(15_000);
    expect((await replicaOf(added)).state.logStartOffset).toBe(0);
  });
});
