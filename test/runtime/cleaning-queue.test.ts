import { describe, expect, it } from "vitest";
import { CleaningQueue } from "../../src/runtime/cleaning-queue.ts";
import { encodeRecordBatch } from "../../src/wire/records/record-batch.ts";
import { LogsCluster } from "./logs/logs-cluster.ts";

const urgent = (bytes: number, room = 1e9) => ({ bytes, dueMs: 0, overtakesWithin: () => room });

describe("The queue of compactions", () => {
  it("begins the job that is due first, and forgets an aborted one", async () => {
    const queue = new CleaningQueue();
    const first = { bytes: 1, dueMs: 0 };
    queue.tryBegin(first);
    const order: number[] = [];
    const aborted = new AbortController();
    const jobs = [30, 10, 5, 20].map(async (dueMs) => {
      const job = { bytes: 1, dueMs };
      const { signal } = dueMs === 5 ? aborted : new AbortController();
      if (await queue.begin(job, signal)) order.push(dueMs);
      queue.end(job);
    });
    aborted.abort();
    queue.end(first);
    await Promise.all(jobs);
    expect(order).toEqual([10, 20, 30]);
  });

  it("lets two jobs overtake, if they have a deadline, are much smaller and fit", () => {
    const queue = new CleaningQueue();
    queue.tryBegin(urgent(1000));
    const refused = [{ bytes: 1, dueMs: 0 }, urgent(500), urgent(100, 1099)];
    expect(refused.map((job) => queue.tryBegin(job))).toEqual([false, false, false]);
    const begun = [100, 100, 10, 1].map((bytes) => queue.tryBegin(urgent(bytes)));
    expect(begun).toEqual([true, false, true, false]);
  });

  it.each([undefined, 3_600_000])(
    "erases a tiny log's value in time beside a large log with the deadline %s",
    async (maxCompactionLagMs) => {
      const cluster = await LogsCluster.withLogs(1, { nodes: 1, cleanerBytesPerSecond: 4000 });
      const { simulation } = cluster;
      const cleanupPolicy = "compact";
      const large = await cluster.create("large", { cleanupPolicy, maxCompactionLagMs });
      const tiny = await cluster.create("tiny", { cleanupPolicy, maxCompactionLagMs: 20_000 });
      const put = async (id: string, key: string, value: string) => {
        const record = { key: Buffer.from(key), value: Buffer.from(value), headers: [] };
        const batch = { payload: encodeRecordBatch([record]), recordCount: 1, producer: undefined };
        const { proposals } = (await cluster.leaderOf(id)).replica();
        await cluster.result(new Promise((settle) => proposals.append(batch, settle)));
      };
      const isStored = () =>
        simulation.hosts.some(({ disk }) =>
          disk.files().some((path) => Buffer.from(disk.readFile(path)).includes("secret")),
        );
      const eventsOfLarge = () =>
        simulation.events
          .filter(({ event, log }) => log === "large" && event?.startsWith("compaction."))
          .map(({ event }) => event);
      for (let at = 0; at < 30; at++) await put(large, `${at}`, "x".repeat(2000));
      await cluster.result((await cluster.leaderOf(large)).replica().maintenance.triggerSnapshot());
      await put(tiny, "k", "secret");
      await put(tiny, "k", "new");
      expect(isStored()).toBe(true);

      await simulation.runFor(20_000);
      expect(isStored()).toBe(false);
      expect(eventsOfLarge()).toEqual(["compaction.started"]);
      await simulation.runFor(60_000);
      expect(eventsOfLarge()).toEqual(["compaction.started", "compaction.finished"]);
    },
  );
});
