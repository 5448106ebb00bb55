import { describe, expect, it } from "vitest";
import { bill, numbered, startRig } from "./queue-rig.ts";

const LIMITS = { segmentBytes: 2048, retentionBytes: 2048 };
const KEEP = { ...LIMITS, retentionKeepUnprocessed: true };
const LARGE = "x".repeat(1000);

describe("Retention beside a queue", () => {
  it("does not let deals push jobs out, and deletes both when the jobs are done", async () => {
    const { cluster, order, orders } = await startRig({ nodes: 1 });
    await orders.admin.changeSettings({ ...LIMITS, retentionBytes: 8192 });
    await order(numbered(200));
    const queue = orders.queue("send");
    let done = 0;
    const working = queue.work(() => void done++, { concurrency: 1 });
    await Promise.race([working, cluster.until(() => done === 200)]);
    await queue.close();
    await cluster.sleep(3000);
    const { logStartOffset, segments } = await orders.admin.segments();
    expect(logStartOffset).toBe(200);
    expect(segments.reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(2 * 8192);
  });

  it("waits for a first queue and for its parked job, but a trim does not", async () => {
    const { cluster, order, orders, start, written } = await startRig();
    await orders.admin.changeSettings({ ...KEEP, retentionMs: 1000 });
    const oldest = async () => {
      await cluster.sleep(15_000);
      return (await orders.admin.segments()).segments.find(
        (one) => one.nextOffset > one.baseOffset,
      );
    };

    for (const _ of numbered(10)) await order([LARGE]);
    expect(await oldest()).toMatchObject({
      baseOffset: 0,
      reason: "unprocessed",
      explanation: "no queue or group reads the log yet",
    });

    start((job) => (job.offset === 4 ? Promise.reject(new Error("no")) : bill(job)), {
      maxAttempts: 1,
    });
    await written(9);
    expect(await oldest()).toMatchObject({
      baseOffset: 4,
      explanation: 'the queue "billing" of the log bills has not processed offset 4',
    });

    await orders.admin.trim(5);
    expect(await oldest()).toBeUndefined();
  });

  it("lets new queues and groups begin at a start that keeps moving", async () => {
    const { bills, cluster, order, orders, start } = await startRig();
    await orders.admin.changeSettings(KEEP);
    start(() => undefined);
    const stop = new AbortController();
    const appending = (async () => {
      while (!stop.signal.aborted) await order([LARGE]);
    })();

    for (const name of numbered(4)) {
      const before = (await orders.offsets()).highWatermark;
      await cluster.until(async () => (await orders.offsets()).logStartOffset > before);

      if (Number(name) % 2 === 0) {
        const queue = bills.queue(name, { source: "orders" });
        await queue.work(() => void queue.close());
        expect(await bills.admin.describeQueue(name)).toMatchObject({ trimmed: 0 });
        await bills.admin.deleteQueue(name);
      } else {
        const group = bills.group(name, { source: "orders" });
        for await (const { offset } of group) {
          expect((await orders.offsets()).logStartOffset).toBeLessThanOrEqual(offset);
          break;
        }
        await group.close();
        await bills.admin.forgetName("group", name);
      }
    }

    stop.abort();
    await appending;
  });
});
