import { describe, expect, it } from "vitest";
import { bill, never, startRig } from "./queue-rig.ts";

const BY_KEY = { order: "key" } as const;
const TIMES_OUT = { jobTimeoutMs: 1000, retryDelayMs: 10, maxAttempts: 2 };

describe("A handler that goes on after its time limit", () => {
  it("ends before its worker starts another job of that key", async () => {
    const { cluster, order, start, written } = await startRig();
    await order(["old", "new"].map((value) => ({ key: "a", value })));
    const writes: unknown[] = [];

    start(
      async (job) => {
        if (job.offset === 0 && job.attempt === 1) await cluster.sleep(8000);
        writes.push(job.value);
        return bill(job);
      },
      TIMES_OUT,
      BY_KEY,
    );

    expect(await written(2)).toEqual(["bill old", "bill new"]);
    await cluster.sleep(10_000);
    expect(writes).toEqual(["old", "old", "new"]);
  });

  it("holds back no other key, fails no waiting job, and is reported once", async () => {
    const { bills, cluster, order, start, written } = await startRig();
    await order(["a", "a", "b"].map((key) => ({ key, value: key })));
    const notices: string[] = [];

    const options = { ...TIMES_OUT, onNotice: (text: string) => notices.push(text) };
    start((job) => (job.offset === 0 ? never() : bill(job)), options, BY_KEY);
    await cluster.sleep(30_000);
    await order([{ key: "c", value: "c" }]);

    expect(await written(2)).toEqual(["bill b", "bill c"]);
    expect(await bills.admin.describeQueue("billing")).toMatchObject({
      parked: 0,
      totals: { failedAttempts: 1 },
      jobs: [{ lastError: expect.stringContaining("earlier handler") }, { attempt: 0 }],
    });
    expect(notices).toEqual([expect.stringContaining("still runs the handler of the job 0")]);
  });

  it("holds back nothing in a queue without an order", async () => {
    const { order, start, written } = await startRig();
    await order([{ key: "a", value: "a" }]);

    start((job) => (job.attempt === 1 ? never() : bill(job)), TIMES_OUT);

    expect(await written(1)).toEqual(["bill a"]);
  });
});
