import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { MOMENT_NAMES } from "../../src/common/failpoints.ts";
import { createTestCluster, type TestCluster } from "../../src/testing/index.ts";
import { LogError } from "../../src/index.ts";
import { appendOnce, MOMENT_PROOFS } from "./support/moments.ts";

async function valuesOf(cluster: TestCluster, log?: string): Promise<unknown[]> {
  return (await cluster.read({ log })).map(({ value }) => value);
}

/** Returns the trace after the first failpoint. */
function traceAfterFailpoint({ trace }: TestCluster): string {
  return trace.slice(trace.findIndex((line) => line.includes(" failpoint "))).join("\n");
}

describe("On a simulated cluster", () => {
  for (const [moment, proof] of Object.entries(MOMENT_PROOFS)) {
    it(`at ${moment}, ${proof.title}`, async () => {
      await using cluster = await createTestCluster(3, { seed: 1 });
      await proof.run(cluster, await cluster.connect());
    });
  }

  it("at vote.saved, no other node has heard of the vote", async () => {
    const cluster = await createTestCluster(3, { seed: 1 });
    const crash = await cluster.failAt("vote.saved", { skip: 1 });
    cluster.kill("leader");
    const { node, votedFor } = await crash.reached;
    await cluster.sleep(1000);
    // With this vote, the candidate would have had a majority.
    expect(votedFor).not.toBe(node);
    expect(traceAfterFailpoint(cluster)).not.toContain("election.won");
  });

  it("at truncation.halfway, one of a segment's two files is left", async () => {
    const cluster = await createTestCluster(1, { seed: 1 });
    const { admin } = await cluster.connect();
    await cluster.append({ value: "a" });
    await admin.roll();
    const crash = await cluster.failAt("truncation.halfway");
    const trim = admin.trim(1);
    await cluster.restart((await crash.reached).node);
    await trim;
    await cluster.leader();
    const removed = traceAfterFailpoint(cluster).match(/removed \S+/g);
    expect(removed).toEqual(["removed data/log/00000000000000000000.index:"]);
  });

  it("the reference lists exactly these moments", () => {
    const page = readFileSync("docs/reference/failpoints.md", "utf8");
    const listed = [...page.matchAll(/^\| `(\w+\.\w+)` \|/gm)].map(([, name]) => name);
    expect(listed).toEqual(MOMENT_NAMES);
  });
});

describe("A failpoint", () => {
  it("changes nothing in a run until it fires", async () => {
    const traceOf = async (isArmed: boolean) => {
      const cluster = await createTestCluster(3, { seed: 1 });
      if (isArmed) await cluster.failAt("append.committed", { skip: 5 });
      await cluster.append({ value: "a" });
      return cluster.trace;
    };
    expect(await traceOf(true)).toEqual(await traceOf(false));
  });

  it("fires once, counts across restarts, and belongs to one cluster", async () => {
    const cluster = await createTestCluster(1, { seed: 1 });
    const other = await createTestCluster(1, { seed: 1 });
    const { reached } = await cluster.failAt("append.committed", { skip: 1 });
    for (const value of ["a", "b"]) await other.append({ value });
    await cluster.append({ value: "a" });
    await cluster.restart(cluster.kill("leader"));
    const second = cluster.append({ value: "b" });
    expect(await reached).toMatchObject({ moment: "append.committed", log: "default", offset: 1 });
    expect(cluster.isRunning("n1")).toBe(false);
    await cluster.restart("n1");
    await second;
    await cluster.append({ value: "c" });
    expect(await valuesOf(cluster)).toEqual(["a", "b", "c"]);
  });

  it("waits for the next occurrence if an older failpoint takes this one", async () => {
    const cluster = await createTestCluster(5, { seed: 1 });
    const first = await cluster.failAt("election.won");
    const second = await cluster.failAt("election.won");
    const old = cluster.kill("leader");
    const [one, two] = await Promise.all([first.reached, second.reached]);
    expect(new Set([old, one.node, two.node]).size).toBe(3);
  });

  it("loses an acknowledgement without an election if it disconnects", async () => {
    const cluster = await createTestCluster(3, { seed: 1 });
    const { term } = await cluster.append({ value: "a" });
    await cluster.failAt("append.committed", { action: "disconnect" });
    expect(await appendOnce(cluster)).toBe("unknown");
    expect(await cluster.append({ value: "b" })).toEqual({ partition: 0, offset: 2, term });
  });

  it("holds back the acknowledgement until the node resumes if it pauses", async () => {
    const cluster = await createTestCluster(3, { seed: 1 });
    const pause = await cluster.failAt("append.committed", { action: "pause" });
    let isAcknowledged = false;
    const append = cluster.append({ value: "a" }).then(() => (isAcknowledged = true));
    const { node } = await pause.reached;
    await cluster.sleep(50);
    expect(isAcknowledged).toBe(false);
    cluster.resume(node);
    await append;
    expect(await cluster.leader()).toBe(node);
  });

  it.each(["kill", "pause"] as const)("lets no entry leave the node after a %s", async (action) => {
    const cluster = await createTestCluster(3, { seed: 1 });
    const fault = await cluster.failAt("append.stamped", { action });
    const append = cluster.append({ value: "a" });
    const { node } = await fault.reached;
    await cluster.sleep(20);
    expect(traceAfterFailpoint(cluster)).not.toMatch(/entry\.appended|disk\.synced/);
    if (action === "pause") cluster.kill(node);
    await append;
    expect(await valuesOf(cluster)).toEqual(["a"]);
  });

  it("covers all partitions of a topic, or the one that it names", async () => {
    const cluster = await createTestCluster(3, { seed: 1 });
    await (await cluster.connect()).logs.create("orders", {}, { partitions: 3 });
    const action = "disconnect";
    const first = await cluster.failAt("append.stamped", { log: "orders@0", action });
    const any = await cluster.failAt("append.stamped", { log: "orders", action });
    for (const log of ["default", "orders@2", "orders@0"]) {
      await cluster.append({ value: "a" }, { log });
    }
    expect([(await any.reached).log, (await first.reached).log]).toEqual(["orders@2", "orders@0"]);
  });

  it("ignores entries without records, and the snapshots of state machines", async () => {
    const stateMachine = () => ({
      apply: () => undefined,
      snapshot: () => new Uint8Array(10),
      restore: () => undefined,
    });
    const cluster = await createTestCluster(3, { seed: 1, stateMachine, snapshotEveryBytes: 100 });
    const crash = await cluster.failAt("append.committed", { skip: 1, timeoutMs: 2000 });
    await cluster.node("leader").append({ value: "x".repeat(200) });
    await (await cluster.connect()).admin.changeSettings({ segmentBytes: 65_536 });
    await expect(crash.reached).rejects.toThrow("it passed once, and skip is 1");
    expect((await cluster.read()).at(-1)?.headers.get("balsa.state")).toBeDefined();
  });

  it("keeps random faults from its node, as a kill and a pause of the test do", async () => {
    const cluster = await createTestCluster(7, { seed: 1 });
    const crash = await cluster.failAt("append.committed");
    await cluster.append({ value: "a" });
    const { node } = await crash.reached;
    const [killed, paused] = cluster.nodes.filter((name) => name !== node) as [string, string];
    cluster.kill(killed);
    cluster.pause(paused);
    const before = cluster.trace.length;
    cluster.startFaults(["kill"]);
    await cluster.sleep(9000);
    await cluster.stopFaults();
    const active = new Set(cluster.trace.slice(before).map((line) => line.split(" ")[1]));
    expect([node, killed, paused].filter((name) => active.has(name))).toEqual([]);
  });

  it("says what it has seen if it is not reached, and is then disarmed", async () => {
    const cluster = await createTestCluster(1, { seed: 1 });
    await (await cluster.connect()).logs.create("orders");
    const crash = await cluster.failAt("append.committed", { log: "orders", timeoutMs: 100 });
    await cluster.append({ value: "a" });
    await cluster.sleep(500);
    const startMs = cluster.nowMs;
    await expect(crash.reached).rejects.toThrow(
      "the moment append.committed in the log orders was not reached within 100 ms: " +
        "it passed only once in the log default",
    );
    expect(cluster.nowMs - startMs).toBeCloseTo(100);
    await cluster.append({ value: "b" }, { log: "orders" });
  });

  it("rejects when it is cancelled or the cluster closes", async () => {
    const cluster = await createTestCluster(1, { seed: 1 });
    const cancelled = await cluster.failAt("append.stamped");
    cancelled.cancel();
    await cluster.append({ value: "a" });
    await expect(cancelled.reached).rejects.toMatchObject({ code: "ABORTED" });
    await cluster.failAt("job.dealt");
    const awaited = (await cluster.failAt("append.followerSynced")).reached.catch(String);
    await cluster.close();
    expect(await awaited).toContain("the cluster needs more than one node");
    await expect(cluster.failAt("job.dealt")).rejects.toMatchObject({ code: "CLOSED" });
  });

  it("refuses mistakes in its arguments", async () => {
    const cluster = await createTestCluster(1, { seed: 1 });
    const mistakes: [string, unknown, string][] = [
      ["append.commited", {}, "there is no moment"],
      ["append.synced", {}, "did you mean append.leaderSynced or append.followerSynced?"],
      ["append.committed", { nodes: "n1" }, 'has no option "nodes"'],
      ["append.committed", "orders", "the options of cluster.failAt() are a string"],
      ["append.committed", { node: "n2" }, 'there is no node "n2"'],
      ["append.committed", { log: "orders" }, 'there is no log "orders"'],
      ["append.committed", { action: "crash" }, "the action is"],
      ["append.committed", { skip: -1 }, "skip is -1"],
    ];
    for (const [moment, options, message] of mistakes) {
      await expect(cluster.failAt(moment as never, options as never)).rejects.toThrow(message);
    }
    expect(() => Reflect.get(cluster.failAt("job.dealt"), "reached")).toThrow("returns a promise");
  });
});

describe("The verbs of a simulated cluster", () => {
  it("stop a leader gracefully, so that it hands over", async () => {
    const cluster = await createTestCluster(3, { seed: 1 });
    const leader = await cluster.leader();
    expect(await cluster.kill("leader", { signal: "SIGTERM" })).toBe(leader);
    expect(cluster.trace.join("\n")).toMatch(/transfer\.started[^]*node\.stopped/);
    await cluster.restart(leader);
    expect((await cluster.append({ value: "a" })).offset).toBe(0);
  });

  it("kill with a bare signal, and as the callback of map", async () => {
    const cluster = await createTestCluster(3, { seed: 1 });
    expect(cluster.kill("n1", "SIGKILL")).toBe("n1");
    expect(["n2", "n3"].map(cluster.kill.bind(cluster))).toEqual(["n2", "n3"]);
    expect(cluster.nodes.filter((node) => cluster.isRunning(node))).toEqual([]);
  });

  it("pause the leader of a named log, which is replaced", async () => {
    const cluster = await createTestCluster(3, { seed: 1 });
    await (await cluster.connect()).logs.create("orders");
    const leader = await cluster.leader({ log: "orders" });
    expect(cluster.pause("leader", { log: "orders" })).toBe(leader);
    expect(() => cluster.kill("leader", { log: "orders" })).toThrow("no node leads");
    expect(await cluster.leader({ log: "orders" })).not.toBe(leader);
    cluster.resume(leader);
    await cluster.append({ value: "a" }, { log: "orders" });
    expect(await cluster.read({ node: leader, log: "orders" })).toHaveLength(1);
  });

  it("cut and delay one direction of a link, also during random faults", async () => {
    const cluster = await createTestCluster(2, { seed: 1 });
    const leader = await cluster.leader();
    const follower = leader === "n1" ? "n2" : "n1";
    const appendMs = async (): Promise<number> => {
      const startMs = cluster.nowMs;
      await cluster.append({ value: "a" });
      return cluster.nowMs - startMs;
    };
    await appendMs();
    cluster.delay("leader", follower, 40);
    expect(Math.floor((await appendMs()) / 40)).toBe(1);
    cluster.heal();
    expect(await appendMs()).toBeLessThan(40);
    cluster.cut(follower, leader);
    cluster.startFaults([]);
    await cluster.sleep(9000);
    await expect(cluster.leader({ timeoutMs: 1000 })).rejects.toThrow(LogError);
    await cluster.stopFaults();
  });

  it.each(["sync-error", "no-space"] as const)("halt a node with %s", async (kind) => {
    const cluster = await createTestCluster(3, { seed: 1 });
    const leader = await cluster.leader();
    cluster.failDisk("leader", kind);
    await cluster.append({ value: "a" });
    await cluster.until(() => !cluster.isRunning(leader));
    await cluster.restart(leader);
    expect(await cluster.read({ node: leader })).toHaveLength(1);
  });

  it("hang, fill and slow a disk until it is healed", async () => {
    const cluster = await createTestCluster(1, { seed: 1 });
    const append = (timeoutMs: number) => cluster.append({ value: "a" }, { timeoutMs });
    for (const kind of ["hang", "low-space", "slow-sync"] as const) {
      cluster.failDisk("n1", kind);
      if (kind === "low-space") await cluster.sleep(3000);
      await expect(append(150)).rejects.toThrow(LogError);
      cluster.healDisk("n1");
      await cluster.sleep(3000);
      await append(150);
    }
    cluster.failDisk("n1", "short-write");
    await append(150);
  });
});
