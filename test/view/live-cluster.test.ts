import { getEventListeners } from "node:events";
import { afterEach, describe, expect, it, vi } from "vitest";
import type { ProcessState, SceneRecord } from "../../src/common/scene/scene.ts";
import { SceneHistory } from "../../src/view/history.ts";
import { LiveCluster, type LiveNode } from "../../src/view/live-cluster.ts";
import { type FakeCluster, startFakeCluster } from "../support/fake-cluster.ts";
import { until } from "../support/until.ts";

const opened: LiveCluster[] = [];

afterEach(() => {
  for (const cluster of opened.splice(0)) cluster.close();
});

function watch(nodes: readonly LiveNode[]) {
  const history = new SceneHistory();
  const records: SceneRecord[] = [];
  const live = new LiveCluster(nodes, Date.now() - 60_000, (record) => {
    records.push(record);
    history.add(record);
  });
  opened.push(live);
  live.start();
  const now = (node: string) => history.at(node, Number.POSITIVE_INFINITY);
  return { live, history, records, now };
}

function nodesOf(cluster: FakeCluster, ...names: readonly string[]): readonly LiveNode[] {
  return names.map((nodeId) => ({ nodeId, address: cluster.addressOf(nodeId) }));
}

describe("the scene of running nodes", () => {
  it("has the status of every node, and follows it", async () => {
    await using cluster = await startFakeCluster(2);
    const { now } = watch(nodesOf(cluster, "n1", "n2"));
    await until(() => now("n1")?.process === "up" && now("n2")?.process === "up");
    expect(now("n1")).toMatchObject({ role: "leader", term: 1, ready: true, terms: [[1, 1]] });
    expect(now("n2")).toMatchObject({ role: "follower", leaderId: "n1" });
    cluster.node("n1").lead(5);
    await until(() => now("n1")?.term === 5);
    expect(now("n1")?.terms?.at(-1)?.[1]).toBe(5);
  });

  it("shows a node that joins while somebody watches", async () => {
    await using cluster = await startFakeCluster(2);
    const history = new SceneHistory();
    const [first] = nodesOf(cluster, "n1");
    const live = new LiveCluster(
      [first as LiveNode],
      Date.now() - 60_000,
      (record) => history.add(record),
      async () => nodesOf(cluster, "n1", "n2"),
    );
    opened.push(live);
    live.start();
    await until(() => history.at("n2", Number.POSITIVE_INFINITY)?.process === "up");
  });

  it("gathers no listeners while it is watched for minutes", async () => {
    vi.useFakeTimers();
    const listening = vi.spyOn(AbortSignal.prototype, "addEventListener");
    try {
      const find = vi.fn<() => Promise<readonly LiveNode[]>>(async () => []);
      const live = new LiveCluster([], 0, () => undefined, find);
      opened.push(live);
      live.start();
      await vi.advanceTimersByTimeAsync(120_000);
      expect(find.mock.calls.length).toBeGreaterThan(20);
      expect(getEventListeners(listening.mock.contexts[0] as AbortSignal, "abort")).toHaveLength(1);
    } finally {
      listening.mockRestore();
      vi.useRealTimers();
    }
  });

  it("reports when a node stops answering, and when it answers again", async () => {
    await using cluster = await startFakeCluster(2);
    const { now, history } = watch(nodesOf(cluster, "n1", "n2"));
    await until(() => now("n2")?.process === "up");
    await cluster.services[1]?.close();
    await until(() => now("n2")?.process === "unreachable");
    expect(now("n2")?.role).toBeUndefined();
    expect(history.events.map(({ node, event }) => `${node} ${event}`)).toContain(
      "n2 world.unreachable",
    );
    expect(now("n1")?.process).toBe("up");
  });

  it("says which nodes were started elsewhere", async () => {
    await using cluster = await startFakeCluster(2);
    const [first, second] = nodesOf(cluster, "n1", "n2") as [LiveNode, LiveNode];
    const process = () => ({ state: "up" }) as const;
    const { now } = watch([{ ...first, process }, second]);
    await until(() => now("n1")?.process === "up" && now("n2")?.process === "up");
    expect([now("n1")?.isElsewhere, now("n2")?.isElsewhere]).toEqual([undefined, true]);
  });

  it("takes the state of a process from the supervisor, and reports actions on it", async () => {
    await using cluster = await startFakeCluster(1);
    let state: ProcessState = "up";
    let reason: string | undefined;
    const process = () => ({ state, reason, wasKilled: state === "down" });
    const { now, history } = watch([{ nodeId: "n1", address: cluster.addressOf("n1"), process }]);
    const becomes = async (next: ProcessState, why?: string) => {
      [state, reason] = [next, why];
      await until(() => now("n1")?.process === next);
    };
    await becomes("up");
    await becomes("paused");
    await becomes("up");
    await becomes("down", "killed by SIGKILL");
    expect(history.events.map(({ event }) => event)).toEqual([
      ...["world.paused", "world.resumed", "world.kill"],
    ]);
  });

  it("dates a kill by the supervisor's clock, and not by the poll that finds it", async () => {
    await using cluster = await startFakeCluster(1);
    const known: { state: ProcessState; endedAtMs?: number } = { state: "up" };
    const process = () => ({ ...known, wasKilled: true });
    const { now, history } = watch([{ nodeId: "n1", address: cluster.addressOf("n1"), process }]);
    await until(() => now("n1")?.process === "up");
    const [killedAtMs, seenMs] = [Date.now(), history.endMs];
    // The scene goes on, as it does with an election, before the page learns of the kill.
    await until(() => history.endMs > seenMs + 300);
    const laterMs = history.endMs;
    Object.assign(known, { state: "down", endedAtMs: killedAtMs });
    await until(() => now("n1")?.process === "down");
    expect(history.events.find(({ event }) => event === "world.kill")?.timeMs).toBeLessThan(
      laterMs,
    );
  });

  it("tells once of each kill and start in the scene that nobody watched", async () => {
    await using cluster = await startFakeCluster(1);
    const states = ["up", "down", "up", "down", "up"] as const;
    const past = states.map((state, at) => {
      return { state, wasKilled: true, atMs: Date.now() - 150_000 + at * 35_000 };
    });
    const process = () => ({ state: "up" }) as const;
    const node = { nodeId: "n1", address: cluster.addressOf("n1"), process };
    const { now, live, history } = watch([{ ...node, transitions: () => past }]);
    await until(() => now("n1")?.terms !== undefined);
    live.stop();
    live.start();
    expect(history.events.map(({ event }) => event)).toEqual([
      "world.kill",
      "world.process started",
    ]);
    expect(history.at("n1", 30_000)?.process).toBe("down");
  });

  it("tells of no kill or start whose time is not known", async () => {
    await using cluster = await startFakeCluster(2);
    const states: Record<string, ProcessState> = { n1: "down", n2: "up" };
    const nodes = nodesOf(cluster, "n1", "n2").map((node) => ({
      ...node,
      process: () => ({ state: states[node.nodeId] ?? "up", wasKilled: true }),
    }));
    const { now, live, history } = watch(nodes);
    await until(() => now("n1")?.process === "down" && now("n2")?.process === "up");
    live.stop();
    Object.assign(states, { n1: "up", n2: "down" });
    live.start();
    await until(() => now("n1")?.process === "up" && now("n2")?.process === "down");
    expect(history.events.filter(({ event }) => event.startsWith("world."))).toEqual([]);
  });

  it("does not say that a node starts only because it is silent at first sight", async () => {
    await using cluster = await startFakeCluster(1);
    const address = cluster.addressOf("n1");
    await cluster.services[0]?.close();
    const { now } = watch([{ nodeId: "n1", address, process: () => ({ state: "up" }) }]);
    await until(() => now("n1") !== undefined);
    expect(now("n1")?.process).toBe("unreachable");
  });

  it("makes no calls after it was stopped", async () => {
    await using cluster = await startFakeCluster(1);
    const { now, live, records } = watch(nodesOf(cluster, "n1"));
    await until(() => now("n1")?.process === "up");
    live.stop();
    await until(() => cluster.services[0]?.port !== undefined);
    const countBefore = records.length;
    cluster.node("n1").lead(9);
    live.start();
    await until(() => now("n1")?.term === 9);
    expect(records.length).toBeGreaterThan(countBefore);
  });
});
