// What the nodes must survive. Each load throws if an answer is wrong.
import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../src/index.ts";
import { encodeRecordBatch, NULL_HEADER_VALUE } from "../../src/wire/records/record-batch.ts";
import { answerOf, appendRequest, RawLogClient } from "../support/raw-log-client.ts";
import { StockWorker } from "../support/stock-worker.ts";
import { type Door, DOORS } from "./doors.ts";
import type { LimitedCluster } from "./limited-cluster.ts";

export interface Load {
  readonly name: string;
  readonly nodes: 1 | 3;
  readonly run: (cluster: LimitedCluster) => Promise<unknown>;
}

type DoorName = keyof typeof DOORS;
const STREAMING = ["library", "grpc", "http", "kafka"] as const;
const BATCH_RECORDS = 30_000;

const values = (count: number, bytes: number): string[] =>
  Array.from({ length: count }, (_, at) => String(at).padEnd(bytes, "."));
const times = <T>(count: number, work: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, at) => work(at)));

/** Appends large batches of short records, and resolves with the end of the log. */
async function fill(client: Client, batches: number): Promise<number> {
  const [producer, batch] = [client.producer(), values(BATCH_RECORDS, 30)];
  for (let i = 0; i < batches; i++) await producer.appendBatch(batch);
  return batches * BATCH_RECORDS;
}

/** Runs `work` on several connections at once, and closes them when all have finished. */
async function through(
  cluster: LimitedCluster,
  name: DoorName,
  connections: number,
  work: (door: Door) => Promise<unknown>,
): Promise<void> {
  const leader = await cluster.leader();
  // A busy node refuses some of many clients that connect at once.
  const doors: Door[] = [];
  while (doors.length < connections) doors.push(await DOORS[name](leader));

  await Promise.all(doors.map(work));
  await Promise.all(doors.map(async (door) => door[Symbol.asyncDispose]()));
}

const paging = (name: DoorName): Load => ({
  name: `pages of 20 from a large batch, by ${name}`,
  nodes: 1,
  async run(cluster) {
    // The later batches push the first one out of the node's cache.
    const end = await fill(cluster.client, 4);
    await through(cluster, name, 1, async (door) => {
      for (let offset = 0; offset < end; offset += offset < 5000 ? 20 : 1000) {
        assert.equal(await door.page(offset, 20), offset);
      }
    });
  },
});

const exporting = (name: DoorName): Load => ({
  name: `16 readers of all records, by ${name}`,
  nodes: 1,
  async run(cluster) {
    const end = await fill(cluster.client, 2);
    await through(cluster, name, 16, async (door) => assert.equal(await door.readAll?.(end), end));
  },
});

const stalling = (name: DoorName): Load => ({
  name: `100 readers that stall, by ${name}`,
  nodes: 1,
  async run(cluster) {
    await fill(cluster.client, 12);
    await through(cluster, name, 100, async (door) => {
      await door.stall?.();
      // The node goes on until the buffers on the way are full, and nothing tells when they are.
      await sleep(3000);
    });
  },
});

/** A healthy reader must get all records meanwhile. */
const stallingAtLargeRecords = (callers: number, perBatch: number): Load => ({
  name: `${callers} readers that stall at batches of ${perBatch} records of 1 MB, by http`,
  nodes: 1,
  async run(cluster) {
    const [producer, batch, end] = [cluster.client.producer(), values(perBatch, 1e6), 12];
    for (let offset = 0; offset < end; offset += perBatch) await producer.appendBatch(batch);

    await through(cluster, "http", 1, async (healthy) => {
      await times(callers, async () => healthy.stall?.());
      assert.equal(await healthy.readAll?.(end), end);
    });
  },
});

const appending = (
  name: DoorName,
  writers: number,
  count: number,
  bytes: number,
  rounds: number,
): Load => ({
  name: `${writers} writers of batches of ${count} records of ${bytes} bytes, by ${name}`,
  nodes: 3,
  async run(cluster) {
    const batch = values(count, bytes);
    await through(cluster, name, writers, async (door) => {
      for (let i = 0; i < rounds; i++) await door.append?.(batch);
    });
    assert.equal((await cluster.client.offsets()).highWatermark, writers * rounds * count);
  },
});

const emptyOutcomes: Load = {
  name: "a message of a worker with 2.5 million empty outcomes",
  nodes: 1,
  async run(cluster) {
    using worker = new StockWorker((await cluster.leader()).client);
    await worker.send({ join: { queue: "jobs" } }).until(() => worker.joined !== null);
    worker.send(Buffer.alloc(5_000_000, Buffer.of(0x12, 0)));
    assert.equal((await worker.ended)?.code, "INVALID_ARGUMENT");
  },
};

/** Runs the jobs of a log until `count` are done. */
async function work(
  log: Pick<Client, "queue">,
  count: number,
  name = "jobs",
  concurrency = 64,
): Promise<void> {
  const done = new AbortController();
  let left = count;
  const handle = (): void => void (--left === 0 && done.abort());
  await log.queue(name).work(handle, { concurrency, signal: done.signal });
}

/** Reads all `count` records through each door that decodes them, and runs them as jobs. */
export async function readAndWork(cluster: LimitedCluster, count: number): Promise<void> {
  for (const name of ["grpc", "http", "kafka"] as const) {
    await through(cluster, name, 1, async (door) =>
      assert.equal(await door.readAll?.(count), count),
    );
  }
  await work(cluster.client, count);
}

/** Appends records that consist of empty headers. */
export async function appendHeaderJobs(
  cluster: LimitedCluster,
  count: number,
  headers: number,
): Promise<void> {
  using raw = new RawLogClient((await cluster.leader()).client);
  const header = { name: "", value: NULL_HEADER_VALUE };
  const record = { key: undefined, value: undefined, headers: Array(headers).fill(header) };
  const request = appendRequest(encodeRecordBatch([record]), 1);
  for (let i = 0; i < count; i++) answerOf(await raw.call("Append", request));
}

const manyJobs: Load = {
  name: "60 000 jobs",
  nodes: 3,
  run: async ({ client }) => work(client, await fill(client, 2)),
};

/** These hold for the first row of the manual's table: one log with few keys. */
export const LOADS: readonly Load[] = [
  ...[...STREAMING, "page" as const].map(paging),
  ...STREAMING.map(exporting),
  ...STREAMING.map(stalling),
  stallingAtLargeRecords(100, 1),
  stallingAtLargeRecords(60, 4),
  ...STREAMING.map((name) => appending(name, 8, 64, 16 << 10, 20)),
  ...STREAMING.map((name) => appending(name, 8, BATCH_RECORDS, 30, 2)),
  ...STREAMING.map((name) => appending(name, 20, 40, 100_000, 5)),
  emptyOutcomes,
  manyJobs,
];

/** Appends to `count` logs, reads them, and does so again after a restart. */
export async function useLogs(cluster: LimitedCluster, count: number): Promise<void> {
  const names = Array.from({ length: count }, (_, at) => `log-${at}`);
  for (const name of names) await cluster.client.logs.create(name);

  const batch = values(2000, 100);
  const use = (round: number): Promise<unknown> =>
    times(count, async (at) => {
      const log = cluster.client.log(names[at] as string);
      await log.producer().appendBatch(batch);
      assert.equal((await log.read("start", Infinity)).length, round * batch.length);
    });
  await cluster.survives(use(1));
  await cluster.restart();
  await cluster.survives(use(2));
}

/** Creates a topic in which each partition has jobs of these sizes. */
async function topicOfJobs(client: Client, partitions: number, sizes: readonly number[]) {
  await client.logs.create("jobs", {}, { partitions });
  for (let at = 0; at < partitions; at++) {
    const producer = client.log(`jobs@${at}`).producer();
    for (const bytes of sizes) await producer.append({ value: Buffer.alloc(bytes, "x") });
  }
  return client.log("jobs");
}

const largeJobs = (perPartition: number, concurrency: number): Load => ({
  name: `3 queues on 64 partitions, with ${64 * perPartition} jobs of 1 MB, ${concurrency} at once`,
  nodes: 1,
  async run({ client }) {
    const topic = await topicOfJobs(client, 64, Array(perPartition).fill(1e6));
    await times(3, (at) => work(topic, 64 * perPartition, `queue-${at}`, concurrency));
  },
});

/** Each partition deals its small job, and reads the large one ahead while the workers are busy. */
const busyWorkers: Load = {
  name: "24 queues on 16 partitions, whose jobs of 1 MB wait for busy workers",
  nodes: 1,
  async run({ client }) {
    const [queues, concurrency] = [24, 16];
    const topic = await topicOfJobs(client, concurrency, [1, 1e6]);

    const done = new AbortController();
    const allBusy = once(done.signal, "abort");
    let free = queues * concurrency;
    const handle = async (): Promise<void> => {
      // Nothing tells when the last partition has read ahead.
      if (--free === 0) await sleep(1000).then(() => done.abort());
      await allBusy;
    };
    const options = { concurrency, signal: done.signal };
    await times(queues, (at) => topic.queue(`queue-${at}`).work(handle, options));
  },
};

/** These hold for the row of the manual's table that has 100 logs. */
export const QUEUE_LOADS: readonly Load[] = [largeJobs(3, 1), largeJobs(1, 64), busyWorkers];

/** Writes `count` keys, compacts them, and reads them all after a restart. */
export async function useKeys(cluster: LimitedCluster, count: number): Promise<void> {
  await cluster.client.admin.changeSettings({ cleanupPolicy: "compact" });
  const [producer, value] = [cluster.client.producer(), Buffer.alloc(100)];
  for (let first = 0; first < count; first += 4096) {
    const length = Math.min(4096, count - first);
    const keys = Array.from({ length }, (_, at) => String(first + at).padStart(12, "0"));
    await cluster.survives(producer.appendBatch(keys.map((key) => ({ key, value }))));
  }
  await cluster.survives(cluster.client.admin.triggerSnapshot());

  await cluster.restart();
  await cluster.survives(
    through(cluster, "library", 1, async (door) =>
      assert.equal(await door.readAll?.(count), count),
    ),
  );
}
