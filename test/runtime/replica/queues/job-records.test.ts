import { expect, it, vi } from "vitest";
import { LogReader } from "../../../../src/runtime/replica/reads/log-reader.ts";
import { encodeRecordBatch } from "../../../../src/wire/records/record-batch.ts";
import { SmallCluster } from "../../../support/small-cluster.ts";
import { RawWorker } from "./raw-worker.ts";

it("reads a backlog in a few large pieces, and not once for each deal", async () => {
  const [batches, places] = [60, 100];
  const cluster = await SmallCluster.started(1, {}, { nodes: 1, segmentBytes: 1 << 20 });
  const { proposals } = (await cluster.leadingLog()).replica();
  const record = { key: undefined, value: Buffer.alloc(100), headers: [] };
  const payload = encodeRecordBatch(Array.from({ length: places }, () => record));
  const batch = { payload, recordCount: places, producer: undefined };
  for (let done = 0; done < batches; done++)
    await cluster.result(new Promise((settle) => proposals.append(batch, settle)));
  using reads = vi.spyOn(LogReader.prototype, "read");
  const worker = await RawWorker.join(cluster, { places });
  for (let done = 0; done < batches * places; done += places) {
    await cluster.until("all places are full", () => worker.jobs.length === done + places);
    const outcomes = worker.jobs.slice(done).map(({ id }) => ({ id, results: new Uint8Array(0) }));
    worker.stream.write({ join: null, outcomes, stop: false });
  }
  expect(worker.jobs.every(({ record }, at) => record?.offset === at)).toBe(true);
  expect(reads.mock.calls.length).toBeLessThan(10);
});
