import { describe, expect, it, onTestFinished, vi } from "vitest";
import { LogBinding } from "../../../src/client/connection/log-binding.ts";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import {
  type Appendable,
  codecs,
  GiveUp,
  type Job,
  type JobFailure,
  LogError,
  type QueueOptions,
  type WorkOptions,
} from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";
import { breakPartition } from "../../support/broken-partition.ts";
import { type Handler, never, numbered, type Run } from "./queue-rig.ts";

interface Setting {
  readonly partitions?: number;
  readonly nodes?: number;
  /** If given, the queue is stored in `bills`, which has this many partitions. */
  readonly bills?: number;
}

/** Starts a simulated cluster whose queue `send` works off the topic `orders`. */
async function startRig({ bills, nodes = 1, partitions = 3 }: Setting = {}) {
  const cluster = await createTestCluster(nodes, { seed: 1 });
  onTestFinished(() => cluster.close());
  const client = await cluster.connect();
  const orders = await client.logs.create("orders", {}, { partitions });
  const own = bills ? await client.logs.create("bills", {}, { partitions: bills }) : orders;
  const runs: Run[] = [];
  let workers = 0;

  const start = (handler: Handler, work: WorkOptions = {}, queue: QueueOptions<string> = {}) => {
    const worker = `w${++workers}`;
    const noted = async (job: Job<string>) => {
      const run: Run = { worker, job, startMs: cluster.nowMs };
      runs.push(run);
      try {
        return await handler(job, program);
      } finally {
        run.endMs = cluster.nowMs;
      }
    };
    const source = bills ? "orders" : undefined;
    const program = cluster.start(worker, (connection) =>
      connection
        .log(own.name)
        .queue("send", { source, codec: codecs.text, ...queue })
        .work(noted, { onFailure: () => undefined, onNotice: () => undefined, ...work })
        .catch((error: LogError) => error),
    ) as Parameters<Handler>[1];
    return program;
  };

  const fill = async (partition: number, values: readonly Appendable[]) => {
    await using producer = client.log(`orders@${partition}`).producer();
    await producer.appendBatch(values);
  };
  const described = () => own.admin.describeQueue("send");
  // A description asks every partition, which would be slow in each simulated millisecond.
  const until = (isSo: () => boolean | Promise<boolean>) =>
    cluster.until(async () => (await isSo()) || cluster.sleep(250).then(() => false), {
      timeoutMs: 120_000,
    });

  return {
    admin: own.admin,
    client,
    cluster,
    described,
    fill,
    orders,
    runs,
    start,
    until,
    fillByKey: async (records: readonly { key: string; value: string }[]) => {
      const byPartition = Map.groupBy(records, ({ key }) =>
        partitionForKey(Buffer.from(key), partitions),
      );
      for (const [partition, some] of byPartition) await fill(partition, some);
    },
    fillAll: async (count: number) => {
      for (let at = 0; at < partitions; at++) await fill(at, numbered(count));
    },
    finished: (count: number) =>
      until(async () => (await described().catch(() => undefined))?.totals.finished === count),
    joined: (count = partitions) =>
      until(async () => {
        const queue = await described().catch(() => undefined);
        const rows = queue?.partitions ?? [queue];
        return rows.length === count && rows.every((row) => row?.workers?.length);
      }),
  };
}

function mostAtOnce(runs: readonly Run[]): number {
  const runningAt = (ms: number) =>
    runs.filter(({ endMs = Infinity, startMs }) => startMs <= ms && ms < endMs).length;
  return Math.max(...runs.map(({ startMs }) => runningAt(startMs)));
}

const placesOf = (runs: readonly Run[]) =>
  runs.map(({ job }) => `${job.partition}:${job.offset}`).sort();

describe("A worker on a topic", () => {
  it.each([1, 4])("runs all partitions in turn within a concurrency of %i", async (concurrency) => {
    const { cluster, fillAll, finished, runs, start } = await startRig({ nodes: 3 });
    await fillAll(12);
    start(() => cluster.sleep(200), { concurrency, jobTimeoutMs: 300 });
    await finished(36);

    expect(new Set(placesOf(runs)).size).toBe(36);
    expect(runs.map(({ job }) => job.attempt)).toEqual(Array(36).fill(1));
    expect(mostAtOnce(runs)).toBe(concurrency);
    expect(new Set(runs.slice(0, 8).map(({ job }) => job.partition)).size).toBe(3);
  });

  it("uses all its places for one partition, and leaves the rest to an idle worker", async () => {
    const { fill, joined, runs, start, until } = await startRig();
    start(never, { concurrency: 4 });
    await joined();
    await fill(2, numbered(5));
    await until(() => runs.length === 4);
    await fill(0, numbered(2));

    start(never, { concurrency: 4 });
    await until(() => runs.length === 7);
    expect(runs.slice(4).map(({ worker }) => worker)).toEqual(["w2", "w2", "w2"]);
  });

  it("keeps the order of a key, and runs each job once while leaders are killed", async () => {
    const { cluster, fillByKey, finished, runs, start, until } = await startRig({ nodes: 3 });
    await fillByKey(numbered(60).map((value) => ({ key: `k${+value % 6}`, value })));
    start(() => cluster.sleep(200), { concurrency: 3 }, { order: "key" });

    for (const [at, node] of ["n1", "n2", "n3"].entries()) {
      await until(() => runs.length > 10 + 15 * at);
      cluster.kill(node);
      await cluster.sleep(1000);
      await cluster.restart(node);
    }
    await finished(60);

    expect(runs).toHaveLength(60);
    expect(mostAtOnce(runs)).toBe(3);
    for (const ofKey of Map.groupBy(runs, ({ job }) => job.key).values()) {
      const values = ofKey.map(({ job }) => Number(job.value));
      expect(values).toEqual(values.toSorted((a, b) => a - b));
      expect(mostAtOnce(ofKey)).toBe(1);
    }
  });

  it("runs the other partitions while one is unavailable, and then that one too", async () => {
    const { cluster, fill, fillAll, finished, runs, start, until } = await startRig();
    await fillAll(1);
    const channel = Reflect.get(LogBinding.prototype, "channel");
    const outage = vi.spyOn(LogBinding.prototype, "channel");
    onTestFinished(() => outage.mockRestore());
    outage.mockImplementation(function (this: LogBinding, ...args) {
      if (this.name !== "orders@1") return channel.apply(this, args);
      return Promise.reject(new LogError("UNAVAILABLE", "no leader"));
    });

    const notices: string[] = [];
    start(() => undefined, { onNotice: (notice) => notices.push(notice) });
    await until(() => notices.length > 0);
    await fill(2, ["later"]);
    await cluster.sleep(500);
    expect(notices).toEqual([expect.stringContaining("waits for partition 1")]);
    expect(placesOf(runs)).toEqual(["0:0", "2:0", "2:1"]);

    outage.mockRestore();
    await finished(4);
  });

  it.each([0, 1])("runs the others beside the corrupt partition %i", async (corrupt) => {
    const { cluster, fill, runs, start, until } = await startRig();
    using _fault = breakPartition("orders", corrupt, "CORRUPT");
    const notices: string[] = [];
    start(() => undefined, { onNotice: (notice) => notices.push(notice) });

    await cluster.sleep(5000);
    await fill(2, ["later"]);

    await until(() => runs.length > 0);
    expect(notices).toEqual([expect.stringContaining(`waits for partition ${corrupt}`)]);
  });

  it("outlasts an outage of the cluster beside a partition that it has given up", async () => {
    const { cluster, fill, runs, start, until } = await startRig();
    using _fault = breakPartition("orders", 1);
    start(() => undefined);
    await cluster.sleep(1000);

    cluster.kill("n1");
    await cluster.sleep(35_000);
    await cluster.restart("n1");
    await fill(2, ["later"]);

    await until(() => runs.length > 0);
    expect(placesOf(runs)).toEqual(["2:0"]);
  });

  it("begins at the end that it first saw, if it must wait to store a partition", async () => {
    const { cluster, fill, runs, start, until } = await startRig({ bills: 2 });
    using outage = breakPartition("bills", 1);
    const notices: string[] = [];
    start(() => undefined, { onNotice: (notice) => notices.push(notice) }, { from: "end" });
    await cluster.sleep(1000);
    await fill(1, ["after the call"]);
    await until(() => notices.length > 0);

    outage.mockRestore();
    await cluster.sleep(5000);
    expect(placesOf(runs)).toEqual(["1:0"]);
  });

  it("gives up only the job that kills it, and not those of other partitions", async () => {
    const { cluster, described, fill, runs, start, until } = await startRig();
    await fill(0, ["poison"]);
    await fill(1, ["harmless"]);
    const handler: Handler = async ({ value }, worker) => {
      await cluster.sleep(value === "poison" ? 100 : 500);
      if (value !== "poison") return;
      worker.crash();
      start(handler, { concurrency: 2, maxAttempts: 2 });
      await never();
    };
    start(handler, { concurrency: 2, maxAttempts: 2 });
    await until(async () => runs.length > 0 && (await described()).parked > 0);
    await cluster.sleep(5000);

    const { jobs, totals } = await described();
    expect(jobs).toMatchObject([{ partition: 0, state: "parked" }]);
    expect(totals.finished).toBe(1);
  });

  it("keeps a rate limit over all partitions", async () => {
    const { admin, fillAll, finished, joined, runs, start } = await startRig({ nodes: 3 });
    start(() => undefined, { concurrency: 8 });
    await joined();
    await admin.changeQueue("send", { rate: { jobs: 2, perMs: 1000 } });
    await fillAll(8);
    await finished(24);

    const starts = runs.map(({ startMs }) => startMs);
    const spans = starts.slice(2).map((ms, at) => ms - (starts[at] as number));
    // The limit holds at the leaders, and the time to the worker varies a little.
    expect(Math.min(...spans)).toBeGreaterThan(990);
    expect(Math.max(...spans)).toBeLessThan(1200);
  });

  it("gives a partition only its share of the rate, even if the others are idle", async () => {
    const { admin, fill, finished, joined, runs, start } = await startRig();
    start(() => undefined, { concurrency: 8 });
    await joined();
    await admin.changeQueue("send", { rate: { jobs: 30, perMs: 1000 } });
    await fill(1, numbered(12));
    await finished(12);

    const spanMs = (runs[11]?.startMs ?? 0) - (runs[1]?.startMs ?? 0);
    expect(Math.round(spanMs / 250)).toBe(4);
  });

  it("creates no partition of the queue with options that partition 0 refuses", async () => {
    const { client, cluster, described, start, until } = await startRig();
    cluster.start("old", (own) => own.log("orders@0").queue("send").work(never));
    await until(async () => (await client.log("orders@0").admin.queues()).length > 0);

    const error = await start(never, {}, { order: "key" }).done;
    expect(error?.message).toContain("has no order");
    expect((await described()).partitions).toHaveLength(1);
  });
});

describe.each([{ bills: undefined }, { bills: 1 }, { bills: 2 }])(
  "With bills: $bills",
  (setting) => {
    it("a running worker takes up new partitions before their jobs expire", async () => {
      const rig = await startRig({ ...setting, partitions: 1 });
      const { client, cluster, fill, finished, joined, orders, runs, start } = rig;
      await orders.admin.changeSettings({ retentionMs: 1000 }, { confirmDeletion: true });
      await fill(0, ["before the queue"]);
      start(() => cluster.sleep(3000), { concurrency: 2 }, { from: "end" });
      await joined();
      await fill(0, ["running"]);

      await client.logs.extend("orders", 4, { confirmMovedKeys: true });
      for (const partition of [0, 1, 2, 3]) await fill(partition, numbered(3));
      await finished(13);

      expect(runs).toHaveLength(13);
      expect(mostAtOnce(runs)).toBe(2);
    });

    it("`from` concerns a new queue, and a new partition takes its settings", async () => {
      const { admin, client, cluster, described, fill, fillAll, finished, joined, runs, start } =
        await startRig({ ...setting, partitions: 2 });
      await fillAll(2);
      const first = [start(never, {}, { from: "end" }), start(never, {}, { from: "end" })];
      await joined();
      for (const worker of first) worker.crash();
      await admin.pauseQueue("send");
      await admin.changeQueue("send", { window: 50, rate: { jobs: 100, perMs: 1000 } });

      await client.logs.extend("orders", 3, { confirmMovedKeys: true });
      await fill(2, numbered(2));
      expect(await described()).toMatchObject({
        lag: 2,
        unreadPartitions: [{ partition: 2, lag: 2 }],
      });

      start(() => undefined, {}, { from: "end" });
      await joined(3);
      await cluster.sleep(2000);
      expect(runs).toEqual([]);
      expect((await described()).partitions?.[2]).toMatchObject({
        window: 50,
        rate: { jobs: 100 },
      });

      await admin.resumeQueue("send");
      await finished(2);
      expect(placesOf(runs)).toEqual(["2:0", "2:1"]);
    });

    it("an operator changes the whole queue, but an offset needs a partition", async () => {
      const { admin, described, fillAll, finished, runs, start, until } = await startRig(setting);
      const failures: JobFailure[] = [];
      let isBroken = true;
      await fillAll(2);
      const worker = start(() => (isBroken ? new GiveUp() : undefined), {
        onFailure: (failure) => failures.push(failure),
      });
      await until(async () => runs.length === 6 && (await described()).parked === 6);

      expect(
        failures
          .map(({ partition }) => `${partition}`)
          .sort()
          .join(""),
      ).toBe("001122");
      expect(await admin.queues()).toMatchObject([
        {
          name: "send",
          lag: 6,
          workers: [{ places: 1 }],
          partitions: [0, 1, 2].map((partition) => ({ partition, parked: 2 })),
        },
      ]);
      for (const call of [
        () => admin.dropJobs("send", [0]),
        () => admin.retryJobs("send", [0]),
        () => admin.describeQueue("send", { from: 1 }),
      ]) {
        await expect(call()).rejects.toThrow("the offset of a job needs a partition");
      }

      expect(await admin.dropJobs("send", [0], { partition: 2 })).toBe(1);
      expect((await admin.describeQueue("send", { partition: 2 })).jobs).toMatchObject([
        { offset: 1 },
      ]);
      isBroken = false;
      expect(await admin.retryJobs("send", "parked")).toBe(5);
      await finished(5);

      await admin.deleteQueue("send");
      expect((await worker.done)?.message).toContain("was deleted");
      expect(await admin.queues()).toEqual([]);
    });

    it("dead letters go to a topic by key, and back to their partitions once", async () => {
      const { admin, client, cluster, fillByKey, finished, runs, start, until } =
        await startRig(setting);
      await client.logs.create("dead", {}, { partitions: 10 });
      await fillByKey(numbered(40).map((value) => ({ key: value, value })));
      let isBroken = true;
      start(() => (isBroken ? new GiveUp() : undefined), { concurrency: 8, deadLetters: "dead" });
      await until(async () => (await admin.queues())[0]?.totals.deadLetters === 40);

      const letters = await Array.fromAsync(
        client.log("dead@3").tail({ from: "start", to: "end" }),
      );
      expect(letters.length).toBeGreaterThan(0);
      for (const { headers, key } of letters) {
        expect(partitionForKey(Buffer.from(String(key)), 10)).toBe(3);
        expect(headers.get("balsa-partition")).toBe(
          `${partitionForKey(Buffer.from(String(key)), 3)}`,
        );
      }

      isBroken = false;
      expect(await admin.redriveQueue("send")).toMatchObject({ redriven: 40, skipped: 0 });
      expect(await admin.redriveQueue("send")).toMatchObject({ redriven: 0, skipped: 40 });
      await finished(40);
      await cluster.sleep(1000);
      expect(new Set(runs.map(({ job }) => `${job.partition} ${job.value}`)).size).toBe(40);
    });
  },
);

describe("A queue on a topic", () => {
  it("continues the queues that its partitions have", async () => {
    const { client, cluster, fill, fillAll, finished, runs, start, until } = await startRig();
    await fillAll(1);
    const old = cluster.start("old", (own) =>
      own
        .log("orders@1")
        .queue("send")
        .work(() => {}),
    );
    await until(async () => (await client.log("orders@1").admin.queues())[0]?.lag === 0);
    old.crash();
    await fill(1, ["later"]);

    start(() => undefined);
    await finished(4);
    expect(placesOf(runs)).toEqual(["0:0", "1:1", "2:0"]);
  });

  it("cannot begin at an offset, or send dead letters to one of its partitions", async () => {
    const { start } = await startRig();
    const atOffset = await start(never, {}, { from: { offset: 0 } }).done;
    expect(atOffset?.message).toContain("has 3 partitions");
    const intoItself = await start(never, { deadLetters: "orders@2" }).done;
    expect(intoItself?.message).toContain("the log from which the queue takes its jobs");
  });
});
