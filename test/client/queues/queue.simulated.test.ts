import { AsyncLocalStorage } from "node:async_hooks";
import { describe, expect, vi } from "vitest";
import { withoutHint } from "../../../src/common/errors.ts";
import { MAX_RECORD_BYTES } from "../../../src/common/limits.ts";
import { codecs, type Job } from "../../../src/index.ts";
import { alsoOnOpen } from "../../support/also-on-open.ts";
import { bill, type Handler, never, numbered, startRig } from "./queue-rig.ts";

// The exceptions need the simulated clock, or a crash.
const it = alsoOnOpen("repeats a failing job after growing", "warns once about each error");

const billsOf = (count: number) => numbered(count).map((value) => `bill ${value}`);

describe("A queue", () => {
  it("gives a handler the whole record of its own log, and ignores what it returns", async () => {
    const { client, cluster } = await startRig({ nodes: 1 });
    const codec = codecs.json<{ to: string }>();
    const mail = { key: "ann", value: { to: "ann" }, headers: { trace: "7" } };
    await client.producer({ codec }).appendBatch([mail, { key: "bob", value: null }]);
    const jobs: Job<{ to: string }>[] = [];
    const queue = client.queue("send", { codec });
    const working = queue.work((job) => jobs.push(job));
    await cluster.until(() => jobs.length === 2);
    await queue.close();
    await working;
    const records = [];
    for await (const record of client.tail({ to: "end", codec })) records.push(record);
    expect(jobs.map((job) => ({ ...job }))).toEqual(records.map((one) => ({ ...one, attempt: 1 })));
    expect(jobs.map(({ signal }) => signal.aborted)).toEqual([false, false]);
  });

  it("spreads jobs evenly over four workers, and runs each once", async () => {
    const { cluster, order, runs, start, written } = await startRig();
    for (const _ of numbered(4)) start((job) => cluster.sleep(100).then(() => bill(job)));
    await cluster.sleep(500);
    await order(numbered(24));
    expect((await written(24)).toSorted()).toEqual(billsOf(24).toSorted());
    const shares = ["w1", "w2", "w3", "w4"].map((name) => runs.filter((r) => r.worker === name));
    expect(shares.map(({ length }) => length)).toEqual([6, 6, 6, 6]);
  });

  it("runs as many jobs at once as the concurrency allows", async () => {
    const { cluster, order, runs, start } = await startRig({ nodes: 1 });
    await order(numbered(20));
    start(never, { concurrency: 7 });
    await cluster.sleep(2000);
    expect(runs).toHaveLength(7);
  });

  it("begins at `from` only if it is new", async () => {
    const { order, start, written } = await startRig({ nodes: 1 });
    await order(numbered(4));
    const stop = new AbortController();
    const first = start(bill, { signal: stop.signal }, { from: { last: 2 } });
    await written(2);
    stop.abort();
    await first.done;
    await order(["4"]);
    start(bill, {}, { from: "end" });
    expect(await written(3)).toEqual(["bill 2", "bill 3", "bill 4"]);
  });

  it("runs handlers in the asynchronous context of the caller", async () => {
    const { cluster, order, orders } = await startRig({ nodes: 1 });
    await order(numbered(1));
    const [storage, stop] = [new AsyncLocalStorage<string>(), new AbortController()];
    const seen: unknown[] = [];
    const handler = () => seen.push(storage.getStore());
    const working = storage.run("mine", () =>
      orders.queue("q").work(handler, { signal: stop.signal }),
    );
    await cluster.until(() => seen.length > 0);
    stop.abort();
    await working;
    expect(seen).toEqual(["mine"]);
  });

  it("repeats a failing job after growing delays, and reports each failure", async () => {
    const { failures, order, runs, start, written } = await startRig({ nodes: 1 });
    await order([{ key: "k", value: "0" }]);
    const error = new Error("no stamp");
    start((job) => (job.attempt < 4 ? Promise.reject(error) : bill(job)), { retryDelayMs: 200 });
    expect(await written(1)).toEqual(["bill 0"]);
    const delays = runs.slice(1).map(({ startMs }, at) => startMs - (runs[at]?.startMs ?? 0));
    expect(delays.map((ms) => Math.round(ms / 200))).toEqual([1, 2, 4]);
    expect(failures).toEqual(
      [1, 2, 3].map((attempt) => ({ partition: 0, offset: 0, key: "k", attempt, error })),
    );
  });

  it("aborts a job that an operator drops, and refuses its results", async () => {
    const { bills, cluster, order, runs, start, values } = await startRig({ nodes: 1 });
    await order(numbered(2));
    start((job) => cluster.sleep(1000).then(() => bill(job)));
    await cluster.until(() => runs.length === 1);
    await bills.admin.dropJobs("billing", [0]);
    await cluster.sleep(3000);
    expect(runs.map(({ job }) => job.signal.aborted)).toEqual([true, false]);
    expect(await values("bills")).toEqual(["bill 1"]);
  });

  it("does not let a key wait for others, or a record without a key", async () => {
    const { cluster, order, runs, start } = await startRig({ nodes: 1 });
    await order([
      { key: "a", value: "0" },
      { key: "a", value: "1" },
      "2",
      "3",
      { key: "b", value: "4" },
    ]);
    start(never, { concurrency: 5 }, { order: "key" });
    await cluster.sleep(1000);
    expect(runs.map(({ job }) => job.offset)).toEqual([0, 2, 3, 4]);
  });

  it("starts no new job while parked ones fill its window", async () => {
    const { cluster, order, runs, start } = await startRig({ nodes: 1 });
    await order(numbered(9));
    start(() => Promise.reject("no"), { concurrency: 9, maxAttempts: 1 }, { window: 3 });
    await cluster.sleep(3000);
    expect(runs).toHaveLength(3);
  });

  it("warns once about each error if there is no onFailure, or if it throws", async () => {
    using emit = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    const { cluster, order, runs, start } = await startRig({ nodes: 1 });
    await order(numbered(2));
    const fail = () => Promise.reject(new Error("no ink\nat all"));
    const first = start(fail, { onFailure: undefined });
    await cluster.until(() => runs.length === 4);
    first.crash();
    start(fail, { onFailure: () => Promise.reject(new Error("no pager")) });
    await cluster.until(() => runs.length === 6);
    expect(emit.mock.calls.map(([text]) => text)).toEqual([
      "log bills: work() failed at job 0 of the queue billing in attempt 1: no ink at all. " +
        "onFailure receives every failure.",
      "log bills: work() has an onFailure that failed: no pager. Catch errors in onFailure.",
    ]);
  });

  it("warns once about each error, however many jobs are taken from it before", async () => {
    using emit = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    const { cluster, order, runs, start } = await startRig({ nodes: 1 });
    await order(numbered(32));
    const handler: Handler = (job) => (job.attempt === 1 ? never() : Promise.reject("no paper"));

    start(handler, { concurrency: 64, jobTimeoutMs: 1000, onFailure: undefined });
    await cluster.until(() => runs.length > 40, { timeoutMs: 120_000 });

    expect(emit.mock.calls.map(([text]) => text)).toEqual([
      expect.stringContaining("was taken from this worker"),
      expect.stringContaining("no paper"),
    ]);
  });
});

describe("The results of a job", () => {
  it("are none for nothing or an empty array, and otherwise encoded as a group's", async () => {
    const { cluster, order, runs, start, values } = await startRig({ nodes: 1 });
    const returned = [undefined, null, [], [Buffer.from("plain"), { value: { total: 1 } }]];
    await order(numbered(5));
    start((job) => (job.offset < 4 ? returned[job.offset] : [job]), {}, { codec: codecs.json() });
    await cluster.sleep(3000);
    expect(await values("bills")).toEqual(["plain", '{"total":1}', "4"]);
    expect(runs).toHaveLength(5);
  });

  it("make their job dead at once in a queue without a source, unlike other values", async () => {
    const { bills, cluster, failures, runs, start } = await startRig({ nodes: 1 });
    const returned = [
      [{ key: "k", value: "bill" }],
      [{ status: "fulfilled", value: 1 }],
      [{ id: 7, value: "a row" }],
      ["text"],
      { rowCount: 1 },
      [],
    ];
    await bills.producer().appendBatch(numbered(returned.length));
    start((job) => returned[job.offset], {}, { source: undefined });
    await cluster.sleep(10_000);

    expect(runs).toHaveLength(returned.length);
    expect(await bills.admin.describeQueue("billing")).toMatchObject({ lag: 1, parked: 1 });
    expect(failures).toMatchObject([
      { offset: 0, error: { message: expect.stringContaining("{ source: JOBS }") } },
    ]);
  });

  it("arrive when they are together larger than a message", async () => {
    const { bills, cluster, failures, order, start } = await startRig({ nodes: 1 });
    await order(numbered(6));
    start(() => [new Uint8Array(1_000_000)], { concurrency: 6 });
    await cluster.until(async () => (await bills.offsets()).highWatermark === 6);
    expect(failures).toEqual([]);
  });

  it.each([
    [{ value: "one" }, "the handler returned an Object, not an array of records"],
    [[{ total: 1 }], "the results cannot be stored: the record has no value: it has total"],
    [["x".repeat(MAX_RECORD_BYTES)], "the results cannot be stored: the record has 1048580 bytes"],
  ])("fail only their own job if they cannot be stored (%#)", async (returned, message) => {
    const { cluster, order, start, written } = await startRig({ nodes: 1 });
    await order(numbered(2));
    start((job) => (job.offset === 0 ? returned : bill(job)), {
      maxAttempts: 1,
      deadLetters: "dead",
    });
    expect([await written(1), await written(1, "dead")]).toEqual([["bill 1"], ["0"]]);
    const [letter] = await cluster.read({ log: "dead" });
    expect(letter?.headers.get("balsa-error")).toContain(message);
  });

  it("may be promises in an array, and fail their job if one rejects", async () => {
    const { cluster, order, start, written } = await startRig({ nodes: 1 });
    await order(numbered(2));
    const later = async (job: Job<string>) => {
      await cluster.sleep(100);
      if (job.offset === 0) throw new Error("no");
      return bill(job)[0];
    };

    start((job) => [later(job)], { maxAttempts: 1, deadLetters: "dead" });

    expect([await written(1), await written(1, "dead")]).toEqual([["bill 1"], ["0"]]);
  });
});

describe("A dead job", () => {
  it("becomes a dead letter with its raw record, its origin and its last error", async () => {
    const { dead, order, start, written } = await startRig();
    const [key, value] = [Buffer.of(0xff, 0), Buffer.of(0xfe)];
    await order(["0", { key, value, headers: { trace: "7", "balsa-error": "older" } }]);
    const handler = (job: Job<string>) => {
      if (job.offset === 1) throw new Error(`failure ${job.attempt}\nwith details`);
    };

    start(handler, { maxAttempts: 3, retryDelayMs: 10, deadLetters: "dead" });
    await written(1, "dead");

    for await (const letter of dead.tail({ to: "end" })) {
      expect([Buffer.from(letter.key ?? ""), Buffer.from(letter.value ?? "")]).toEqual([
        key,
        value,
      ]);
      expect(Object.fromEntries(letter.headers)).toEqual({
        trace: "7",
        "balsa-log": "orders",
        "balsa-queue": "billing",
        "balsa-offset": "1",
        "balsa-attempts": "3",
        "balsa-error": "failure 3 with details",
      });
    }
  });

  it("has a readable error, whatever the handler throws", async () => {
    const { cluster, order, start, written } = await startRig({ nodes: 1 });
    const thrown = [
      undefined,
      "",
      Object.create(null),
      { message: "m" },
      new TypeError(),
      "\ud800",
      { status: 500, code: "BUSY", token: "secret" },
      { token: "secret" },
    ];

    await order(numbered(thrown.length));
    start(({ offset }) => Promise.reject(thrown[offset]), { maxAttempts: 1, deadLetters: "dead" });
    await written(thrown.length, "dead");

    const letters = await cluster.read({ log: "dead" });
    expect(letters.map(({ headers }) => headers.get("balsa-error"))).toEqual([
      "undefined",
      "the handler threw a string",
      "the handler threw an Object",
      "m",
      "TypeError",
      "\uFFFD",
      "code: BUSY, status: 500",
      "the handler threw an Object",
    ]);
  });

  it("is what a record becomes that the codec cannot decode", async () => {
    const { cluster, order, runs, start, written } = await startRig({ nodes: 1 });
    await order(["{", "1"]);
    const billed: Handler = ({ value }) => [Buffer.from(`bill ${value}`)];
    start(billed, { maxAttempts: 2, deadLetters: "dead" }, { codec: codecs.json() });
    expect([await written(1), await written(1, "dead")]).toEqual([["bill 1"], ["{"]]);
    const [letter] = await cluster.read({ log: "dead" });
    expect(letter?.headers.get("balsa-error")).toMatch(/^the codec cannot decode .* offset 0/);
    expect(runs).toHaveLength(1);
  });

  it("is parked without deadLetters, and then holds back only its own key", async () => {
    const { attemptsOf, cluster, order, start, values } = await startRig({ nodes: 1 });
    await order(["a", "a", "b"].map((key, at) => ({ key, value: String(at) })));
    const handler = (job: Job<string>) => (job.offset === 0 ? Promise.reject("no") : bill(job));
    start(handler, { maxAttempts: 2, retryDelayMs: 10 }, { order: "key" });
    await cluster.sleep(10_000);
    expect([attemptsOf(0), attemptsOf(1)]).toEqual([[1, 2], []]);
    expect(await values("bills")).toEqual(["bill 2"]);
  });

  it("continues in the order of its key after a retry if it was parked", async () => {
    const { attemptsOf, bills, cluster, order, start, written } = await startRig({ nodes: 1 });
    await order(numbered(2).map((value) => ({ key: "k", value })));
    const handler = (job: Job<string>) =>
      job.offset === 0 && job.attempt === 1 ? Promise.reject("no") : bill(job);
    start(handler, { maxAttempts: 1 }, { order: "key" });
    await cluster.sleep(2000);
    await expect(bills.admin.retryJobs("billing", [7])).rejects.toMatchObject({
      hint: expect.stringContaining("`balsa queue describe billing --log bills`"),
    });
    await bills.admin.retryJobs("billing", "parked");
    expect([await written(2), attemptsOf(0)]).toEqual([billsOf(2), [1, 2]]);
  });

  it("waits for the next worker if the last one stops before the dead letter", async () => {
    const { order, start, written } = await startRig({ nodes: 1 });
    await order(numbered(1));
    const stop = new AbortController();
    const options = { maxAttempts: 1, deadLetters: "dead" };
    const fail = () => {
      stop.abort();
      throw new Error("no");
    };
    await start(fail, { ...options, signal: stop.signal }).done;
    start(bill, options);
    expect(await written(1, "dead")).toEqual(["0"]);
  });

  it("is parked if the log of dead letters has been deleted", async () => {
    const { bills, client, cluster, order, start } = await startRig({ nodes: 1 });
    start(() => Promise.reject(new Error("no")), { maxAttempts: 1, deadLetters: "dead" });
    await cluster.sleep(500);
    await client.logs.delete("dead");
    await order(numbered(1));
    await cluster.sleep(2000);
    expect((await bills.admin.describeQueue("billing")).jobs).toMatchObject([
      {
        state: "parked",
        lastError: expect.stringMatching(/^no; the dead .*; create it again/),
      },
    ]);
  });

  it("goes to a log of dead letters that was created again, while other jobs run on", async () => {
    const { attemptsOf, bills, client, cluster, failures, order, start, written } = await startRig({
      nodes: 1,
    });
    const handler = (job: Job<string>) =>
      job.offset === 0 ? cluster.sleep(20_000).then(() => bill(job)) : Promise.reject("no");
    start(handler, { maxAttempts: 1, deadLetters: "dead", concurrency: 3 });
    await order(numbered(2));
    await written(1, "dead");
    await client.logs.delete("dead");
    await client.logs.create("dead");
    await order(["2", "3"]);
    expect((await written(2, "dead")).toSorted()).toEqual(["2", "3"]);
    expect([await written(1), attemptsOf(0)]).toEqual([["bill 0"], [1]]);
    expect(failures.map(({ offset }) => offset)).toEqual([1, 2, 3]);
    const { deadLetterLogIds, jobs } = await bills.admin.describeQueue("billing");
    const { id } = await client.logs.describe("dead");
    expect([deadLetterLogIds.at(-1), jobs]).toEqual([id, []]);
  });

  it("is parked if its dead letter is too large", async () => {
    const { cluster, failures, order, start, values, written } = await startRig({ nodes: 1 });
    await order(["x".repeat(MAX_RECORD_BYTES - 10), "1"]);
    start(() => Promise.reject(new Error("no")), { maxAttempts: 1, deadLetters: "dead" });
    await written(1, "dead");
    await cluster.sleep(5000);
    expect(await values("dead")).toEqual(["1"]);
    expect(failures.filter(({ offset }) => offset === 0).map(({ error }) => String(error))).toEqual(
      [
        "Error: no",
        expect.stringMatching(/the dead letter cannot be written: the record has \d+ bytes/),
      ],
    );
  });

  it("is what a hanging job becomes, whose signal aborts at each time limit", async () => {
    const { failures, order, runs, start, written } = await startRig({ nodes: 1 });
    await order(numbered(2));
    const options = { jobTimeoutMs: 500, maxAttempts: 2, deadLetters: "dead" };
    start((job) => (job.offset === 0 ? never() : bill(job)), options);
    expect([await written(1), await written(1, "dead")]).toEqual([["bill 1"], ["0"]]);
    const hung = runs.filter(({ job }) => job.offset === 0);
    expect(hung.map(({ job }) => job.signal.reason)).toMatchObject([
      { code: "ABORTED", hint: expect.stringContaining("jobTimeoutMs") },
      { code: "ABORTED" },
    ]);
    expect(failures).toMatchObject([{ attempt: 1 }, { attempt: 2 }]);
  });
});

describe("A stopped worker", () => {
  it.each(["signal", "queue", "client"])(
    "finishes its jobs after the end of its %s",
    async (how) => {
      const { cluster, order, runs, start, values, written } = await startRig();
      await order(numbered(6));
      const [client, stop] = [await cluster.connect(), new AbortController()];
      const queue = client.log("bills").queue("billing", { source: "orders", codec: codecs.text });
      let started = 0;

      const handler = async (job: Job<string>) => {
        started++;
        await cluster.sleep(1000);
        await client.producer().append("the client still works");
        return bill(job);
      };

      const working = queue.work(handler, { concurrency: 2, signal: stop.signal });
      await cluster.until(() => started === 2);

      if (how === "signal") stop.abort();
      await (how === "signal" ? working : (how === "queue" ? queue : client).close());
      expect((await values("bills")).toSorted()).toEqual(billsOf(2));
      await working;

      start(bill);
      await written(6);
      expect(runs.map(({ job }) => `${job.offset}/${job.attempt}`).join()).toBe("2/1,3/1,4/1,5/1");
    },
  );

  it("takes no job if it is stopped from the start, and cannot start after close", async () => {
    const { client, order, orders } = await startRig({ nodes: 1 });
    await order(numbered(1));
    const [queue, other, handler] = [orders.queue("q"), orders.queue("q"), vi.fn<() => void>()];
    await queue.work(handler, { signal: AbortSignal.abort(), deadLetters: "dead" });
    await Promise.all([queue.work(handler), queue[Symbol.asyncDispose]()]);
    await expect(queue.work(handler)).rejects.toThrow("the queue is closed");
    await client.close();
    await expect(other.work(handler)).rejects.toThrow("the client is closed");
    expect(handler).not.toHaveBeenCalled();
  });
});

describe("A worker", () => {
  it("ends at its start if a log that it names does not exist", async () => {
    const { start } = await startRig({ nodes: 1 });
    expect(await start(bill, { deadLetters: "daed" }).done).toMatchObject({
      code: "LOG_NOT_FOUND",
      hint: expect.stringContaining("did you mean dead"),
    });
    expect(await start(bill, {}, { source: "ordres" }).done).toMatchObject({
      code: "LOG_NOT_FOUND",
      message: expect.stringContaining("ordres"),
    });
  });

  it("ends at its start if the queue has other options, or its name is too long", async () => {
    const { bills, order, start, written } = await startRig({ nodes: 1 });
    await order(numbered(1));
    start(bill, {}, { window: 16_000 });
    await written(1);
    for (const other of [{ order: "key" }, { source: "dead" }, { window: 5 }] as const) {
      expect(await start(bill, {}, other).done).toMatchObject({ code: "INVALID_ARGUMENT" });
    }
    await expect(bills.queue("n".repeat(201)).work(never)).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
    });
  });

  it("ends when the log of its queue is deleted, and aborts its jobs", async () => {
    const { client, cluster, order, runs, start } = await startRig();
    await order(numbered(1));
    const worker = start(never);
    await cluster.until(() => runs.length === 1);
    await client.logs.delete("bills");
    expect(await worker.done).toMatchObject({ code: "LOG_NOT_FOUND" });
    expect(runs[0]?.job.signal.aborted).toBe(true);
  });

  it("ends when its source is deleted, after it has finished its jobs", async () => {
    const { client, cluster, order, runs, start, values } = await startRig();
    await order(numbered(2));
    const worker = start((job) => cluster.sleep(3000).then(() => bill(job)));
    await cluster.until(() => runs.length === 1);
    await client.logs.delete("orders");
    expect(await worker.done).toMatchObject({
      code: "LOG_NOT_FOUND",
      message: expect.stringContaining("source"),
    });
    expect(await values("bills")).toEqual(["bill 0"]);
  });

  it("ends when its queue is deleted, and a new worker begins again", async () => {
    const { bills, cluster, order, runs, start, written } = await startRig();
    await order(numbered(2));
    const worker = start((job) => (job.offset === 0 ? bill(job) : never()));
    await cluster.until(() => runs.length === 2);
    await bills.admin.deleteQueue("billing");
    expect(await worker.done).toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining('the queue "billing" was deleted'),
    });
    expect(runs[1]?.job.signal.aborted).toBe(true);
    start(bill);
    expect(await written(3)).toEqual(["bill 0", "bill 0", "bill 1"]);
  });

  it("ends when retention has deleted jobs, unless it may skip them", async () => {
    const { bills, order, orders, start, written } = await startRig();
    await order(numbered(1));
    const stop = new AbortController();
    const first = start(bill, { signal: stop.signal });
    await written(1);
    stop.abort();
    await first.done;
    await order(["1", "2"]);
    await orders.admin.roll();
    await order(["3"]);
    await orders.admin.trim(3);
    expect(await start(bill).done).toMatchObject({ code: "OFFSET_TRIMMED" });
    start(bill, { onTrimmed: "skip-to-start" });
    expect(await written(2)).toEqual(["bill 0", "bill 3"]);
    expect(await bills.admin.queues()).toMatchObject([{ totals: { compacted: 0, lost: 2 } }]);
  });

  it("ends if its first job is deleted before the queue exists, unless it may skip", async () => {
    const { order, orders } = await startRig({ nodes: 1 });
    await order(["0", "1"]);
    await orders.admin.roll();
    await order(["2"]);
    await orders.admin.trim(2);
    const queue = orders.queue("late", { from: { offset: 0 } });
    await expect(queue.work(() => {})).rejects.toMatchObject({ code: "OFFSET_TRIMMED" });
    const stop = new AbortController();
    const options = { onTrimmed: "skip-to-start", signal: stop.signal } as const;
    await queue.work(({ offset }) => stop.abort(offset), options);
    expect(stop.signal.reason).toBe(2);
  });
});

describe("A wrong argument", () => {
  const queueMistakes: [unknown, unknown, string][] = [
    [undefined, {}, "the name of the queue is undefined"],
    ["q", "orders", "the options of queue() are a string"],
    ["q", { sorce: "orders" }, 'queue() has no option "sorce": Did you mean "source"?'],
    ["q", { order: "keys" }, 'order is "keys": give "key", or leave it out'],
    ["q", { concurrency: 4 }, '"concurrency": it belongs in queue.work(handler, options)'],
    ["q", { codec: codecs.json }, "give codecs.json() with its parentheses"],
    ["q", { window: 500_001 }, "window is 500001: give a whole number from 1 to 500000"],
    ["q", { from: { ofset: 1 } }, 'queue() has no option "from.ofset"'],
    ["q", { from: new Date() }, "from is a Date: write { offset, last, timestamp }"],
    ["q", { source: 7 }, "source is 7, not a string"],
  ];
  const workMistakes: [unknown, string][] = [
    [16, "the options of work() are 16"],
    [{ concurrency: 0 }, "concurrency is 0: give a whole number from 1 to 16384"],
    [{ concurrency: "16" }, "concurrency is a string"],
    [{ retries: 3 }, 'Did you mean "maxAttempts"?'],
    [{ deadLetter: "dead" }, 'Did you mean "deadLetters"?'],
    [{ timeoutMs: 3 }, 'Did you mean "jobTimeoutMs"?'],
    [{ order: "key" }, "it belongs in log.queue(name, options)"],
    [{ maxAttempts: Infinity }, "maxAttempts is Infinity"],
    [{ retryDelayMs: 86_400_001 }, "from 0 to 86400000"],
    [{ leaseMs: 99 }, "from 100 to 3600000"],
    [{ retryJitter: 20 }, "retryJitter is 20: give a share from 0 to 1"],
    [{ maxOutageMs: "1m" }, "maxOutageMs is a string"],
    [{ onTrimmed: "skip" }, 'give "error" or "skip-to-start"'],
    [{ signal: new AbortController() }, "controller.signal"],
    [{ deadLetters: "orders" }, "each dead letter would be a new job"],
  ];

  it("is refused with its cause and the next step", async () => {
    const { orders } = await startRig({ nodes: 1 });
    const refusal = (call: () => unknown) =>
      Promise.resolve()
        .then(call)
        .catch((error) =>
          `${error.code} ${withoutHint(error)}: ${error.hint}`.replace(/^INV\w+ /, "!"),
        );
    const refusals = [];
    for (const [name, options] of queueMistakes) {
      refusals.push(await refusal(() => orders.queue(name as never, options as never).name));
    }
    for (const [options] of workMistakes) {
      refusals.push(await refusal(() => orders.queue("q").work(never, options as never)));
    }
    const texts = [...queueMistakes, ...workMistakes].map((row) => row.at(-1) as string);
    expect(refusals).toEqual(texts.map((text) => expect.stringContaining(text)));
    expect(refusals).toEqual(texts.map(() => expect.stringMatching(/^!/)));
    await expect(orders.queue("q").work({} as never)).rejects.toThrow("the handler is an Object");
  });
});
