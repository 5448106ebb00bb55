import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { QUEUE_ID_BASE } from "../../src/common/frame.ts";
import { MAX_RECORD_BYTES } from "../../src/common/limits.ts";
import { type Client, connect } from "../../src/index.ts";
import { SingleNode } from "../cli/single-node.ts";
import { answerOf, appendRequest, batchOf, RawLogClient } from "../support/raw-log-client.ts";
import { StockWorker } from "../support/stock-worker.ts";
import { eventually } from "../support/until.ts";

const INVALID = { code: "INVALID_ARGUMENT" };
const BILL = { records: [{ value: Buffer.from("bill") }] };
const [U32_MAX, U64_MAX] = [2 ** 32 - 1, "18446744073709551615"];

let node: SingleNode;
let client: Client;
let raw: RawLogClient;
let sourceId: string;
let deadLettersId: string;
/** Each test has a queue of its own in the default log. */
let queue = "queue";
let workers: StockWorker[] = [];

async function idOf(name: string): Promise<string> {
  return answerOf(await raw.call("ResolveLog", { name, consistency: "CONSISTENCY_LINEARIZABLE" }))
    .id;
}

beforeAll(async () => {
  node = await SingleNode.start();
  client = await connect(node.address);
  raw = new RawLogClient(node.address);
  await (await client.logs.create("orders")).producer().appendBatch(["a", "b", "c"]);
  await client.logs.create("bad");
  await client.producer().append("the job of a queue without a source");
  [sourceId, deadLettersId] = [await idOf("orders"), await idOf("bad")];
});

afterEach(async () => {
  for (const worker of workers) worker[Symbol.dispose]();
  workers = [];
  for (const { name } of await client.admin.queues()) await client.admin.deleteQueue(name ?? "");
  queue += "+";
});

afterAll(async () => {
  raw[Symbol.dispose]();
  await client.close();
  await node[Symbol.asyncDispose]();
});

function stream(): StockWorker {
  const worker = new StockWorker(node.address);
  workers.push(worker);
  return worker;
}

function join(options: object = {}): StockWorker {
  return stream().send({ join: { queue, sourceId, retryDelayMs: 0, ...options } });
}

async function recordCount(): Promise<number> {
  return (await client.offsets()).highWatermark;
}

/** Checks that the first job is not lost, and that a careful worker can finish it. */
async function finishFirstJob(): Promise<void> {
  const worker = join({ places: 3 });
  let job = await worker.nextJob();
  while (job.id.offset !== 0) job = await worker.nextJob();
  worker.send({ outcomes: [{ id: job.id }] });
  await worker.until(() => worker.closed.length === 1);
}

describe("A stock worker that joins", () => {
  it.each([
    ["an empty first message", [{}]],
    ["an outcome before the join", [{ outcomes: [{ id: { offset: 0, attempt: 1 } }] }]],
    ["two joins", [{ join: { queue: "twice" } }, { join: { queue: "twice" } }]],
    ["a join without a name", [{ join: {} }]],
    ["bytes that are not a message", [Buffer.from([0x0a, 0xff, 0xff])]],
  ])("is refused for %s", async (_, messages) => {
    expect(await stream().send(...messages).ended).toMatchObject(INVALID);
  });

  it.each([
    { queue: "x".repeat(100_000) },
    { places: U32_MAX },
    { window: U32_MAX },
    { leaseMs: 1 },
    { leaseMs: U32_MAX },
    { maxAttempts: U32_MAX },
    { retryDelayMs: U32_MAX },
    { jobTimeoutMs: U32_MAX },
    { firstOffset: U64_MAX },
    { queueId: U64_MAX },
    { queueId: 9999 },
    { workerId: U64_MAX },
    { workerId: Number.MAX_SAFE_INTEGER },
    { workerId: 7 },
    { newWorkerId: U64_MAX },
    { held: [{ offset: 0, attempt: 1 }] },
    { sourceId: "orders" },
    { deadLettersId: "bad" },
  ])("creates no queue with the mistake number %#", async (options) => {
    expect(await join(options).ended).toMatchObject(INVALID);
    expect(await client.admin.queues()).toEqual([]);
  });

  it("learns that its source or its first offset does not exist", async () => {
    const unknown = join({ sourceId: `1-${"0".repeat(16)}` });
    expect(await unknown.ended).toMatchObject({ code: "LOG_NOT_FOUND" });
    expect(await join({ firstOffset: 4 }).ended).toMatchObject({ code: "OFFSET_BEYOND_END" });
  });
});

describe("A stock worker that reports", () => {
  it("changes nothing with the outcome of a job that it does not hold", async () => {
    const before = await recordCount();
    const [holder, other] = [join(), stream()];
    const { id } = await holder.nextJob();
    const wrong = [id, { ...id, attempt: U32_MAX }, { offset: 2 ** 50, attempt: 1 }];
    other.send({ join: { queue, sourceId } });
    other.send({ outcomes: wrong.map((one) => ({ id: one, results: BILL })) });
    await other.until(() => other.closed.length + other.taken.length === wrong.length);
    expect(await recordCount()).toBe(before);
    expect(await client.admin.describeQueue(queue)).toMatchObject({ totals: { finished: 0 } });
  });

  it("writes the results once if it repeats an outcome", async () => {
    const before = await recordCount();
    const worker = join();
    const outcome = { id: (await worker.nextJob()).id, results: BILL };
    worker.send({ outcomes: [outcome, outcome] }, { outcomes: [outcome] });
    await worker.until(() => worker.closed.length === 3);
    worker.send({ outcomes: [outcome, { id: outcome.id, error: "too late" }] });
    await worker.until(() => worker.closed.length === 5);
    expect(await recordCount()).toBe(before + 1);
    const { totals } = await client.admin.describeQueue(queue);
    expect(totals).toMatchObject({ finished: 1, failedAttempts: 0 });
  });

  it("is refused for results on a queue without a source", async () => {
    const worker = join({ sourceId: undefined });
    worker.send({ outcomes: [{ id: (await worker.nextJob()).id, results: BILL }] });
    expect((await worker.ended)?.message).toContain("without a source");
  });

  const large = (bytes: number) => ({ value: Buffer.alloc(bytes) });
  it.each([
    ["no id", { id: null }, "INVALID_ARGUMENT"],
    ["an absurd offset", { id: { offset: U64_MAX, attempt: 1 } }, "INVALID_ARGUMENT"],
    ["an error and results", { error: "no", results: BILL }, "INVALID_ARGUMENT"],
    ["a large result", { results: { records: [large(MAX_RECORD_BYTES + 1)] } }, "RECORD_TOO_LARGE"],
    ["a large batch", { results: { records: Array(9).fill(large(500_000)) } }, "RECORD_TOO_LARGE"],
    [
      "a large message",
      { results: { records: Array(9).fill(large(900_000)) } },
      "RECORD_TOO_LARGE",
    ],
  ])("is refused for an outcome with %s, and the job runs again", async (_, outcome, code) => {
    const before = await recordCount();
    const worker = join();
    worker.send({ outcomes: [{ id: (await worker.nextJob()).id, ...outcome }] });
    expect(await worker.ended).toMatchObject({ code });
    await finishFirstJob();
    expect(await recordCount()).toBe(before);
  });

  it("is refused for results that are not records", async () => {
    const worker = join();
    await worker.nextJob();
    // This is an outcome with the id {attempt: 1}, and with results that end within a record.
    worker.send(Buffer.from("1208" + "0a021001" + "1a020a7f", "hex"));
    expect(await worker.ended).toMatchObject(INVALID);
    await finishFirstJob();
  });

  it("fails a job with an empty error, and keeps only both ends of a long one", async () => {
    const worker = join({ window: 1 });
    worker.send({ outcomes: [{ id: (await worker.nextJob()).id, error: "" }] });
    const second = await worker.nextJob();
    expect(second.id).toMatchObject({ offset: 0, attempt: 2 });
    worker.send({ outcomes: [{ id: second.id, error: `\n${"€".repeat(500_000)}\ncause` }] });
    expect((await worker.nextJob()).lastError).toBe(
      `${"€".repeat(32)} ... ${"€".repeat(30)} cause`,
    );
  });

  it("cannot close a dead job without the offset of its letter", async () => {
    const worker = join({ window: 1, maxAttempts: 1, deadLettersId });
    worker.send({ outcomes: [{ id: (await worker.nextJob()).id, error: "no" }] });
    const { id } = await worker.nextJob();
    expect(id.dead).toBe(true);
    worker.send({ outcomes: [{ id }] });
    expect((await worker.ended)?.message).toContain("letter_offset");
    expect(await client.admin.describeQueue(queue)).toMatchObject({ totals: { deadLetters: 0 } });
  });

  it("cannot finish a job with an append that has the queue's producer id", async () => {
    const worker = join();
    const { id } = await worker.nextJob();
    const producerId = QUEUE_ID_BASE + (worker.joined?.queueId ?? 0);
    const producer = { producerId, producerEpoch: id.attempt, producerSequence: id.offset };
    const answer = await raw.call("Append", appendRequest(batchOf("bill"), 1, producer));
    expect(answer).toMatchObject({ code: "SEQUENCE_CONFLICT" });
    expect(await client.admin.describeQueue(queue)).toMatchObject({ running: 1 });
  });
});

describe("A stock worker that leaves", () => {
  it("loses its job when it closes its side of the stream", async () => {
    const worker = join();
    await worker.nextJob();
    worker.call.end();
    expect(await worker.ended).toBeUndefined();
    await finishFirstJob();
  });

  it("has finished the job whose outcome it sends just before it closes its side", async () => {
    const worker = join({ window: 1 });
    worker.send({ outcomes: [{ id: (await worker.nextJob()).id }] }).call.end();
    await worker.ended;
    expect((await join().nextJob()).id.offset).toBe(1);
  });

  it("can close its side before the join is answered", async () => {
    const worker = join();
    worker.call.end();
    expect(await worker.ended).toBeUndefined();
    await finishFirstJob();
  });

  it("loses its job if it is silent, and gets none until it speaks again", async () => {
    const worker = join({ leaseMs: 100 });
    const { id } = await worker.nextJob();
    await worker.until(() => worker.taken.length > 0);
    expect(worker.taken).toEqual([id]);
    await finishFirstJob();
  });

  it("does not stop other workers if it never reads its stream", async () => {
    const large = (await client.logs.create("large")).producer();
    // Several jobs are dealt at once, so the stream fills up while some are not sent yet.
    const batch = Array(10).fill(Buffer.alloc(90_000));
    for (let count = 0; count < 40; count++) await large.appendBatch(batch);

    const options = { sourceId: await idOf("large"), places: 1000, leaseMs: 3_600_000 };
    const deaf = join({ ...options, jobTimeoutMs: 1000, maxAttempts: 1000 });
    deaf.call.pause();
    // It keeps its lease, so only the time limit can free its jobs.
    const heartbeats = setInterval(() => deaf.send({}), 100);
    onTestFinished(() => clearInterval(heartbeats));
    await eventually("its first jobs have run out of time", async () =>
      (await client.admin.queues()).some(({ totals }) => totals.failedAttempts > 0),
    );

    const stop = new AbortController();
    const done = new Set<number>();
    await client
      .queue(queue, { source: "large" })
      .work(({ offset }) => void (done.add(offset).size === 400 && stop.abort()), {
        concurrency: 4,
        signal: stop.signal,
      });

    expect(await client.admin.describeQueue(queue)).toMatchObject({ totals: { finished: 400 } });
  });
});
