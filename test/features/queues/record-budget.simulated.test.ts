import { describe, expect, it, vi } from "vitest";
import { NODE_LIMITS } from "../../../src/common/node-limits.ts";
import { RUN_AT_HEADER } from "../../../src/common/run-at.ts";
import { KeptRecords } from "../../../src/features/queues/kept-records.ts";
import { encodeRecordBatch, type NewRecord } from "../../../src/wire/records/record-batch.ts";
import { SmallCluster } from "../../support/small-cluster.ts";
import { RawWorker } from "./raw-worker.ts";

const BUDGET_BYTES = 200_000;

/** Starts one node whose default log has these jobs, each batch in an entry of its own. */
async function withJobs(batches: readonly (readonly NewRecord[])[]) {
  const limits = {
    ...NODE_LIMITS,
    inflightBytes: 1 << 20,
    remoteCacheBytes: 1 << 20,
    queueRecordBytes: BUDGET_BYTES,
    reads: 2,
  };
  const cluster = await SmallCluster.started(1, {}, { nodes: 1, segmentBytes: 1 << 20, limits });
  const replica = (await cluster.leadingLog()).replica();
  for (const records of batches) {
    const payload = encodeRecordBatch(records);
    const batch = { payload, recordCount: records.length, producer: undefined };
    await cluster.result(new Promise((settle) => replica.proposals.append(batch, settle)));
  }

  const join = async (queues: number, options = {}) => {
    const workers: RawWorker[] = [];
    while (workers.length < queues) {
      workers.push(await RawWorker.join(cluster, { queue: `q${workers.length}`, ...options }));
    }
    return workers;
  };
  return { cluster, join, replica };
}

function job(at: number, bytes: number, key?: string, headers: NewRecord["headers"] = []) {
  return { key: key && Buffer.from(key), value: Buffer.alloc(bytes, at), headers };
}

const times = <T>(length: number, make: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));

/** Returns how much the caches hold that have been filled while `added` was spying. */
function heldBytes(added: { mock: { contexts: unknown[] } }): number {
  const records = [...new Set(added.mock.contexts as KeptRecords[])].flatMap((kept) => [
    ...(kept.records() as Iterable<NewRecord>),
  ]);
  return records.reduce((sum, { value }) => sum + 256 + (value?.length ?? 0), 0);
}

/** Finishes each job that arrives, until the worker has had `count`. */
async function finish(cluster: SmallCluster, worker: RawWorker, count: number): Promise<void> {
  for (let done = 0; done < count; done++) {
    await cluster.until("the next job has come", () => worker.jobs.length > done);
    worker.report(worker.jobs[done]?.id?.offset as number);
  }
}

describe("All queues of a node", () => {
  it.each([
    ["large", times(3, (at) => [job(at, 100_000)])],
    ["small", [times(150, (at) => job(at, 500))]],
  ])("keep their %s jobs within one budget, and each still runs them all", async (_, batches) => {
    const { cluster, join } = await withJobs(batches);
    const jobs = batches.flat();
    using added = vi.spyOn(KeptRecords.prototype, "add");

    const workers = await join(12, { places: 1 });
    expect(heldBytes(added)).toBeLessThanOrEqual(BUDGET_BYTES);

    // The first queue has had to give up records, and the last one has had the least room.
    for (const worker of [workers[0], workers[11]] as RawWorker[]) {
      await finish(cluster, worker, jobs.length);
      const isWhole = ({ record }, at: number) => jobs[at]?.value.equals(record.value);
      expect(worker.seen).toEqual(jobs.map((_, at) => `${at}#1`));
      expect(worker.jobs.every(isWhole)).toBe(true);
    }
  });

  it("keep the order, the delay and the headers of jobs that do not fit", async () => {
    const { cluster, join, replica } = await withJobs([]);
    const later = { name: RUN_AT_HEADER, value: String(replica.queues.logTimeMs() + 20_000) };
    const records = ["a", "a", "b", "c"].map((key, at) =>
      job(at, 250_000, key, [key === "b" ? later : { name: "trace", value: key }]),
    );
    for (const record of records) {
      const batch = { payload: encodeRecordBatch([record]), recordCount: 1, producer: undefined };
      await cluster.result(new Promise((settle) => replica.proposals.append(batch, settle)));
    }

    const [worker] = (await join(1, { byKey: true, places: 4 })) as [RawWorker];
    await cluster.simulation.runFor(2000);
    expect(worker.seen).toEqual(["0#1", "3#1"]);

    await finish(cluster, worker, 4);
    expect(worker.seen).toEqual(["0#1", "3#1", "1#1", "2#1"]);
    expect(worker.jobs[1]?.record?.headers).toMatchObject([{ name: "trace" }]);
  });

  it("take turns to read, and go on beside reads that hang", async () => {
    const { cluster, replica } = await withJobs([[job(0, 10)], [job(1, 10)]]);
    const read = replica.reader.read.bind(replica.reader);
    using reads = vi
      .spyOn(replica.reader, "read")
      .mockImplementation((from, ...rest) =>
        from === 0 ? new Promise(() => {}) : read(from, ...rest),
      );

    const { nodeId } = await cluster.leader();
    for (let at = 0; at < 6; at++) void new RawWorker(cluster, nodeId, { queue: `q${at}` });
    await cluster.until("a read has begun", () => reads.mock.calls.length > 0);
    await cluster.simulation.runFor(150);
    expect(reads).toHaveBeenCalledTimes(2);

    const healthy = await RawWorker.join(cluster, { firstOffset: 1 });
    await cluster.until("its job has come", () => healthy.jobs.length > 0);
    expect(healthy.seen).toEqual(["1#1"]);
  });
});

it("A queue that is alone reads each job of 1 MB once", async () => {
  const cluster = await SmallCluster.started(
    1,
    {},
    { nodes: 1, segmentBytes: 1 << 22, maxUncommittedBytes: 4 << 20 },
  );
  for (const key of "abc") await cluster.append(key, "x".repeat(NODE_LIMITS.jobRecordBytes - 100));
  using reads = vi.spyOn((await cluster.leadingLog()).replica().reader, "read");

  await finish(cluster, await RawWorker.join(cluster, { places: 1 }), 3);

  expect(reads.mock.calls.map(([from]) => from)).toEqual([0, 1, 2]);
});
