import { describe, expect, it } from "vitest";
import type { QueueOptions } from "../../../src/index.ts";
import { bill, never, numbered, startRig } from "./queue-rig.ts";

const HOUR_MS = 3_600_000;

/** Returns a queue that has finished the job 0, and whose worker has gone. */
async function withoutWorker(options: QueueOptions<string> = {}) {
  const rig = await startRig();
  const stop = new AbortController();
  await rig.order(["first"]);
  rig.start(bill, { signal: stop.signal }, options);
  await rig.written(1);
  stop.abort();
  await rig.cluster.sleep(1000);

  const producer = rig.orders.producer();
  const later = (value: string, delayMs: number) =>
    producer.append({ key: "k", value }, { delayMs });
  return { ...rig, admin: rig.bills.admin, later, resume: () => rig.start(bill, {}, options) };
}

describe("A job that no worker has come to", () => {
  it.each([{}, { order: "key" } as const])(
    "is dropped, and the others run, with %j",
    async (options) => {
      const { admin, cluster, later, resume, written } = await withoutWorker(options);
      await later("before", 20_000);
      const { offset } = await later("cancelled", 5000);
      await later("after", 0);

      expect(await admin.dropJobs("billing", [offset])).toBe(1);
      cluster.kill(await cluster.leader({ log: "bills" }));
      resume();

      const rest =
        "order" in options ? ["bill before", "bill after"] : ["bill after", "bill before"];
      expect(await written(3)).toEqual(["bill first", ...rest]);
      expect(await admin.describeQueue("billing")).toMatchObject({
        lag: 0,
        totals: { dropped: 1 },
      });
    },
  );

  it.each([[[2]], ["delayed"]] as const)("loses its delay by a retry of %j", async (jobs) => {
    const { admin, later, order, resume, written } = await withoutWorker();
    await order(["due"]);
    await later("later", HOUR_MS);

    expect(await admin.retryJobs("billing", jobs)).toBe(1);
    resume();

    expect(await written(3)).toEqual(["bill first", "bill due", "bill later"]);
  });

  it("is dropped far behind a busy worker", async () => {
    const { bills, cluster, order, runs, start } = await startRig();
    await order(numbered(12_000));
    start(never);
    await cluster.until(() => runs.length === 1);

    expect(await bills.admin.dropJobs("billing", [5, 11_000])).toBe(2);

    const queue = await bills.admin.describeQueue("billing", { maxJobs: 1 });
    expect(queue).toMatchObject({ lag: 11_998, running: 1, totals: { dropped: 2, compacted: 0 } });
  });

  it("stays if it lies beyond the window, or is named with one that does not exist", async () => {
    const { admin, order } = await withoutWorker({ window: 2 });
    await order(numbered(3));

    await expect(admin.dropJobs("billing", [1, 4])).rejects.toThrow("no open job");
    await expect(admin.dropJobs("billing", [3])).rejects.toThrow("--window 3 --log bills");
    expect(await admin.describeQueue("billing")).toMatchObject({ lag: 3, nextOffset: 1 });

    await admin.changeQueue("billing", { window: 3 });
    expect(await admin.dropJobs("billing", [3])).toBe(1);
  });
});
