import { describe, expect, it, onTestFinished, vi } from "vitest";
import { runAtIn } from "../../../src/client/producer/delays.ts";
import { UsageChecks } from "../../../src/client/usage-checks.ts";
import { RUN_AT_HEADER } from "../../../src/common/run-at.ts";
import type { DelayOptions } from "../../../src/index.ts";
import { Queues } from "../../../src/features/queues/queues.ts";
import { ClientProcess } from "../../../src/testing/sim/calls/client-process.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { numbered, startRig } from "../queues/queue-rig.ts";

const NOW_MS = Date.UTC(2027, 0, 1);
const DAY_MS = 86_400_000;
const clock = { nowMs: () => 0, wallMs: () => NOW_MS };

describe("The options of a delay", () => {
  it.each([
    [{ delayMs: undefined }, undefined],
    [{ delayMs: 0.5 }, NOW_MS + 1],
    [{ delayMs: 366 * DAY_MS }, NOW_MS + 366 * DAY_MS],
    [{ runAt: new Date(NOW_MS + 5) }, NOW_MS + 5],
    [{ runAt: NOW_MS - DAY_MS }, NOW_MS - DAY_MS],
  ])("read %j as the time %s", (options, timeMs) => {
    expect(runAtIn(options, clock)).toBe(timeMs);
  });

  it.each([
    [{ delayMs: "5000" }, "delayMs is a string"],
    [{ delayMs: Number.NaN }, "delayMs is NaN"],
    [{ delayMs: null }, "delayMs is null"],
    [{ delayMs: -NOW_MS - 1 }, "delayMs is -"],
    [{ delayMs: NOW_MS }, `delayMs is ${NOW_MS}`],
    [{ runAt: "2027-01-02" }, "runAt is a string"],
    [{ runAt: new Date("soon") }, "an invalid Date"],
    [{ runAt: NOW_MS / 1000 }, "seems to count seconds"],
    [{ runAt: NOW_MS * 1000 }, "more than a year ahead"],
    [{ runAt: 60_000 }, "a time in 1970"],
    [{ runAt: NOW_MS, delayMs: 1 }, "both"],
    [{ delay: 5000 }, 'no option "delay"'],
    [{ startAfter: 5 }, 'no option "startAfter"'],
  ])("refuse %j with: %s", (options, message) => {
    expect(() => runAtIn(options as DelayOptions, clock)).toThrow(message);
  });
});

describe("A delayed append", () => {
  it("runs at its time, while later jobs run at once", async () => {
    const { cluster, orders, runs, start } = await startRig({ nodes: 1 });
    const producer = orders.producer();
    const dueMs = cluster.nowMs + 5000;
    await producer.append("next month", { delayMs: 30 * DAY_MS });
    await producer.append("soon", { delayMs: 5000 });
    await producer.append("now");
    start(() => undefined);
    await cluster.sleep(8000);
    expect(runs.map(({ job, startMs }) => [job.value, startMs >= dueMs])).toEqual([
      ["now", false],
      ["soon", true],
    ]);
  });

  it("keeps its place and its time through an outage, and shares its check", async () => {
    const { cluster, orders } = await startRig();
    const producer = orders.producer({ name: "shop" });
    for (const node of cluster.nodes) cluster.kill(node);
    const runAt = Math.ceil(cluster.wallMs + DAY_MS);
    const timeOf = (at: number) => (at % 2 === 1 ? runAt : undefined);
    const append = (value: string, at: number) =>
      producer.append(value, { runAt: timeOf(at), timeoutMs: 120_000 });
    const appended = Promise.all(numbered(20).map(append));
    await cluster.sleep(40_000);
    for (const node of cluster.nodes) await cluster.restart(node);
    await appended;
    const records = await cluster.read({ log: "orders" });
    expect(records.map(({ value, headers }) => [value, headers.get(RUN_AT_HEADER)])).toEqual(
      numbered(20).map((value, at) => [value, timeOf(at)?.toString()]),
    );

    const asked = vi.spyOn(Queues.prototype, "logTimeMs");
    onTestFinished(() => asked.mockRestore());
    await cluster.sleep(11_000);
    await Promise.all(numbered(20).map(append));
    await append("one more", 1);
    expect(asked).toHaveBeenCalledTimes(1);
  });

  it("waits in its queue for longer than retention.ms, and then runs", async () => {
    const { bills, cluster, orders, runs, start } = await startRig({ nodes: 1 });
    await orders.admin.changeSettings({ retentionMs: 1000 });
    start(() => undefined);
    await cluster.until(async () => (await bills.admin.queues()).length > 0);

    await orders.producer().append("late", { delayMs: 60_000 });
    await cluster.sleep(65_000);

    expect(runs.map(({ job }) => job.value)).toEqual(["late"]);
  });

  it("works in a batch, a view and a group, and replaces an earlier time", async () => {
    const { client, cluster } = await startRig({ nodes: 1 });
    const log = await client.logs.create("brief", { retentionMs: DAY_MS });
    const runAt = Math.ceil(cluster.wallMs + 60_000);
    const again = { value: "b", headers: { [RUN_AT_HEADER]: "5" } };
    await log.producer().appendBatch(["a", again], { runAt });
    await log.view().put("k", Buffer.from("c"), { runAt });
    const group = log.group("g", { from: "start", autoCommit: true });
    for await (const commit of group) {
      await group.append([{ value: "d" }], { commit, runAt });
      break;
    }
    const records = await cluster.read({ log: "brief" });
    expect(records.map(({ headers }) => Number(headers.get(RUN_AT_HEADER)))).toEqual(
      numbered(4).map(() => runAt),
    );
  });
});

describe("A producer on a laptop that has slept", () => {
  it("is not warned, and its delayed jobs run equally soon each time", async () => {
    const cluster = await SmallCluster.started(1);
    const { simulation } = cluster;
    const program = new ClientProcess(simulation, simulation.fork());
    const warnings: string[] = [];
    const mistakes = new UsageChecks((text) => warnings.push(text));
    const client = await cluster.result(program.connect({ mistakes }));
    const earlierMs = program.clock.wallMs.bind(program.clock);
    const wallMs = vi.spyOn(program.clock, "wallMs");
    const handler = vi.fn<() => undefined>();
    void client.queue("jobs").work(handler);
    for (const days of [1, 2, 3]) {
      wallMs.mockImplementation(() => earlierMs() + days * DAY_MS);
      simulation.shiftClocks(simulation.hosts, DAY_MS);
      await cluster.result(client.producer().append("job", { delayMs: 1000 }));
      await simulation.runFor(12_000);
      expect(handler).toHaveBeenCalledTimes(days);
    }
    expect(warnings).toEqual([]);
  });
});

describe("A producer with a wrong clock", () => {
  it.each([
    ["five minutes behind", -300_000, 180_000, "5m0s behind"],
    ["in 1970", Number.NEGATIVE_INFINITY, 180_000, "behind"],
    ["five minutes ahead", 300_000, 480_000, "5m0s ahead"],
  ])("runs no job early if it is %s, and is warned once", async (_, skewMs, waitMs, words) => {
    const cluster = await SmallCluster.started(1);
    const program = cluster.program();
    const rightMs = program.clock.wallMs.bind(program.clock);
    vi.spyOn(program.clock, "wallMs").mockImplementation(() => Math.max(5, rightMs() + skewMs));

    const warnings: string[] = [];
    const mistakes = new UsageChecks((text) => warnings.push(text));
    const client = await cluster.result(program.connect({ mistakes }));

    const [producer, delayMs, startMs] = [client.producer(), 180_000, rightMs()];
    const runAt = Math.ceil(program.clock.wallMs() + 600_000);
    const group = client.group("g", { from: "start", autoCommit: true });

    const run = async () => {
      await producer.append("asks", { delayMs });
      await producer.append("knows", { delayMs });
      for await (const commit of group) {
        await group.append([{ value: "result" }], { commit, delayMs });
        break;
      }
      await producer.append("at its time", { runAt });
      const times: number[] = [];
      for await (const { headers } of client.tail({ from: "start", to: "end" })) {
        times.push(Number(headers.get(RUN_AT_HEADER)));
      }
      return times;
    };

    const due = expect.closeTo(startMs + waitMs, -3);
    expect(await cluster.result(run())).toEqual([due, due, due, runAt]);
    expect(warnings).toEqual([expect.stringContaining(words)]);
  });
});
