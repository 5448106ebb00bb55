import { expect, it } from "vitest";
import { LiveQueues } from "../../../src/cli/page/live-queues.ts";
import type { QueueChange } from "../../../src/common/scene/queue-page.ts";
import { createTestCluster } from "../../../src/testing/index.ts";
import { breakPartition } from "../../support/broken-partition.ts";

it("lists the jobs that were appended while no worker ran, after the open ones", async () => {
  await using cluster = await createTestCluster(3, { seed: 1 });
  const client = await cluster.connect();
  const producer = client.producer();
  const append = (count: number) =>
    producer.appendBatch(Array.from({ length: count }, (_, at) => ({ key: `k${at}`, value: "" })));

  await append(1);
  const queue = client.queue("send", { order: "key" });
  const options = { maxAttempts: 1, onFailure: () => undefined };
  const working = queue.work(() => Promise.reject(new Error("refused")), options);
  while ((await client.admin.queues())[0]?.parked !== 1);
  await queue.close();
  await working;
  await append(55);

  const queues = new LiveQueues(async () => client, false);
  const { shown: first } = await queues.page("default", {});
  expect(first).toMatchObject({ lag: 56, unread: 55, moreJobsFrom: 50 });
  expect(first?.jobs.slice(0, 2)).toMatchObject([
    { offset: 0, state: "parked" },
    { offset: 1, state: "unread", key: "k0" },
  ]);

  const { shown: second } = await queues.page("default", { from: 50 });
  expect(second?.jobs.map(({ offset }) => offset)).toEqual([50, 51, 52, 53, 54, 55]);
  expect(second?.moreJobsFrom).toBeUndefined();
  expect((await queues.page("default", { filter: "parked" })).shown?.jobs).toHaveLength(1);
});

it("changes the whole queue of a topic, and lists the jobs of one partition", async () => {
  await using cluster = await createTestCluster(3, { seed: 1 });
  const client = await cluster.connect();
  const topic = await client.logs.create("rides", {}, { partitions: 2 });
  const append = (log: string, count: number) =>
    client
      .log(log)
      .producer()
      .appendBatch(Array.from({ length: count }, () => ({ value: "" })));

  await append("rides@0", 2);
  await append("rides@1", 2);
  const queue = topic.queue("send");
  const options = { maxAttempts: 1, onFailure: () => undefined };
  const working = queue.work(() => Promise.reject(new Error("refused")), options);
  while ((await topic.admin.queues())[0]?.parked !== 4);
  await queue.close();
  await working;
  await append("rides@0", 1);
  await append("rides@1", 2);

  const queues = new LiveQueues(async () => client, true);
  const shownIn = async (log: string) => (await queues.page(log, {})).shown;
  const act = async (log: string, change: QueueChange) =>
    queues.act(log, { ...change, queue: (await shownIn(log))?.id ?? 0 });
  const offsetsIn = async (log: string) => (await shownIn(log))?.jobs.map(({ offset }) => offset);

  await act("rides@0", { verb: "pause" });
  expect((await topic.admin.queues())[0]?.paused).toBe(true);
  expect(await shownIn("rides@1")).toMatchObject({
    isPaused: true,
    lag: 7,
    parked: 4,
    partitions: [
      { log: "rides@0", lag: 3 },
      { log: "rides@1", lag: 4 },
    ],
  });

  await act("rides@1", { verb: "drop", jobs: 0 });
  expect(await offsetsIn("rides@0")).toEqual([0, 1, 2]);
  expect(await offsetsIn("rides@1")).toEqual([1, 2, 3]);
  await act("rides@1", { verb: "drop", jobs: "parked" });
  expect(await offsetsIn("rides@0")).toEqual([2]);

  using _broken = breakPartition("rides", 1, "CORRUPT");
  expect(await queues.page("rides@0", {})).toMatchObject({
    gap: expect.stringContaining("rides@1"),
    shown: { lag: 1, jobs: [{ offset: 2 }] },
  });
});
