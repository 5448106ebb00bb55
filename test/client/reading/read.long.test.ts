import { getMaxListeners, setMaxListeners } from "node:events";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import {
  type Log,
  type Client,
  codecs,
  type LogSettings,
  type ReadCallOptions,
} from "../../../src/index.ts";
import { createTestCluster } from "../../../src/testing/index.ts";

const codec = codecs.text;

/** Starts a simulated cluster whose default log has the batches "abc", "d" and "ef". */
async function start(settings: Partial<LogSettings> = {}) {
  const cluster = await createTestCluster(3, { seed: 1, settings });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const client = await cluster.connect();
  const producer = client.producer();
  for (const batch of ["abc", "d", "ef"]) {
    await producer.appendBatch(batch.split("").map((value) => ({ key: value, value })));
  }
  return { client, cluster, producer };
}

async function readText(
  log: Log,
  offset: number | "start" | "end",
  count?: number,
  options?: ReadCallOptions<string>,
): Promise<string> {
  const records = await log.read(offset, count, { codec, ...options });
  return records.map(({ value }) => value).join("");
}

describe("read", () => {
  it("returns the record that a tail delivers", async () => {
    const { client } = await start();
    const tailed = [];
    for await (const record of client.tail({ from: { offset: 1 }, to: 2 })) tailed.push(record);

    expect(tailed).toHaveLength(1);
    expect(await client.read(1)).toEqual(tailed);
  });

  it("returns every range, with fewer records only at the end of the log", async () => {
    const { client } = await start();
    for (let offset = 0; offset <= 8; offset++) {
      for (const count of [0, 1, 2, 4, 7, Infinity]) {
        expect(await readText(client, offset, count)).toBe("abcdef".slice(offset, offset + count));
      }
    }
  });

  it("reads on over segments, entries without records and large records", async () => {
    const { client, producer } = await start();
    for (const letter of "ghi") {
      await client.admin.roll();
      await client.admin.seekGroup("reader", "end", { create: true });
      await producer.append(letter.repeat(300_000));
    }

    const records = await client.read(5, 4);
    expect(records.map(({ value }) => value?.length)).toEqual([1, 300_000, 300_000, 300_000]);
  });

  it("returns the next records that compaction has left", async () => {
    const { client, cluster, producer } = await start({ cleanupPolicy: "compact" });
    await producer.appendBatch(["b", "c", "e"].map((key) => ({ key, value: key.toUpperCase() })));
    await client.admin.triggerSnapshot();
    await cluster.until(async () => (await readText(client, 1)) === "d");

    expect(await readText(client, 0, 4)).toBe("adfB");
  });

  it("names the start of the log if the offset is trimmed", async () => {
    const { client } = await start();
    await client.admin.trim(2);

    const error = { code: "OFFSET_TRIMMED", logStartOffset: 2 };
    await expect(client.read(1)).rejects.toMatchObject(error);
    expect(await readText(client, 2)).toBe("c");
  });

  it("begins at the start or the end, and finds nothing at the largest offset", async () => {
    const { client } = await start();
    await client.admin.trim(2);

    expect(await readText(client, "start", 3)).toBe("cde");
    expect(await readText(client, "end", 3)).toBe("");
    expect(await readText(client, Number.MAX_SAFE_INTEGER)).toBe("");
  });

  it("decodes only the records that it returns, and names one that the codec refuses", async () => {
    const { client, producer } = await start();
    await producer.appendBatch(["{", "1", "}"]);
    const json = { codec: codecs.json() };

    expect(await client.read(7, 1, json)).toMatchObject([{ value: 1 }]);
    await expect(client.read(7, 2, json)).rejects.toThrow("offset 8");
  });

  it("needs a majority unless it is local", async () => {
    const { client, cluster } = await start();
    await cluster.caughtUp();
    cluster.kill("n1");
    cluster.kill("n2");
    await cluster.sleep(2000);

    await expect(client.read(0, 1, { timeoutMs: 2000 })).rejects.toMatchObject({ retryable: true });
    expect(await readText(client, 5, 1, { consistency: "local", session: true })).toBe("f");
  });

  it("reads one partition, and refuses the name of a whole topic", async () => {
    const { client } = await start();
    const topic = await client.logs.create("topic", {}, { partitions: 2 });
    await client.log("topic@0").producer().append("first");
    await client.log("topic@1").producer().append("second");

    expect(await readText(client.log("topic@1"), 0, 2)).toBe("second");
    expect(await readText(client.log("topic@0"), 0, 2)).toBe("first");
    await expect(topic.read(0)).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      hint: "call each by its own name: topic@0 and topic@1",
    });
  });

  it("fails for a missing log, an aborted signal and a closed client", async () => {
    const { client } = await start();
    await expect(client.log("none").read(0)).rejects.toMatchObject({ code: "LOG_NOT_FOUND" });
    const signal = AbortSignal.abort();
    await expect(client.read(0, 1, { signal })).rejects.toMatchObject({ code: "ABORTED" });

    await client.close();
    await expect(client.read(0)).rejects.toMatchObject({ code: "CLOSED" });
  });

  it("says what is wrong with careless arguments", async () => {
    const { client } = await start();
    const read = (args: unknown[]) => client.read(...(args as [number]));
    const mistakes: [args: unknown[], message: string, hint: string][] = [
      [[], "offset of read() is undefined", "give a number"],
      [["1"], 'the string "1"', "give a number"],
      [[1n], "the bigint 1n", "give a number"],
      [[-1], "is -1", "give a number"],
      [[1.5], "is 1.5", "give a number"],
      [[Infinity], "is Infinity", "give a number"],
      [[{ offset: 1 }], "is an Object", "read(record.offset)"],
      [["End"], 'the string "End"', '"start" or "end"'],
      [[0, 1, { backwards: true }], 'no option "backwards"', 'Did you mean "backward"?'],
      [[0, 1, { reverse: true }], 'no option "reverse"', "backward"],
      [[0, 1, { backward: "yes" }], "backward", "true or false"],
      [[0, -1], "count of read() is -1", "give a number"],
      [[0, "2"], 'the string "2"', "give a number"],
      [[0, NaN], "is NaN", "give a number"],
      [[0, { codec }], "is an Object", "read(offset, 1, options)"],
      [[0, 1, codec], "has no option", "codec"],
      [[0, 1, { codek: codec }], 'no option "codek"', 'Did you mean "codec"?'],
      [[0, 1, { codec: "json" }], "codec", "codecs."],
      [[0, 1, { consistency: "Local" }], '"Local"', '"linearizable" or "local"'],
      [[0, 1, { session: "yes" }], "session", "true or false"],
      [[0, 1, { timeoutMs: -1 }], "timeoutMs", "milliseconds"],
      [[0, 1, { signal: new AbortController() }], "not an AbortSignal", "controller.signal"],
    ];

    for (const [args, message, hint] of mistakes) {
      await expect(read(args)).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        message: expect.stringContaining(message),
        hint: expect.stringContaining(hint),
      });
    }
    expect(await read([1, null, null])).toMatchObject([{ offset: 1 }]);
  });

  it("lets a hundred reads, gets and tails share a signal without a warning", async () => {
    const { client } = await start({ cleanupPolicy: "compact" });
    const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const view = client.view();

    for (const call of [
      (signal: AbortSignal) => client.read(0, 1, { signal }),
      (signal: AbortSignal) => client.read("end", 1, { backward: true, signal, timeoutMs: 9000 }),
      (signal: AbortSignal) => view.get("a", { signal }),
      (signal: AbortSignal) => client.tail({ to: 0, signal })[Symbol.asyncIterator]().next(),
    ]) {
      const { signal } = new AbortController();
      await Promise.all(Array.from({ length: 100 }, () => call(signal)));
    }

    expect(warn).not.toHaveBeenCalled();
  });

  it("keeps the limit of listeners that a program has set for its signal", async () => {
    const { client } = await start();
    const { signal } = new AbortController();
    setMaxListeners(50, signal);

    await client.read(0, 1, { signal });

    expect(getMaxListeners(signal)).toBe(50);
  });

  it("is not demanded of a program's own Log or Client", async () => {
    const { client } = await start();
    const log: Log = {
      name: "own",
      id: undefined,
      admin: client.admin,
      producer: (options) => client.producer(options),
      tail: (options) => client.tail(options),
      view: (options) => client.view(options),
      group: (name, options) => client.group(name, { ...options, autoCommit: true }),
      queue: (name, options) => client.queue(name, options),
      offsets: () => client.offsets(),
      on: () => log,
    };
    const own: Client = {
      ...log,
      clusterId: undefined,
      log: () => log,
      logs: { ...client.logs, create: async () => log },
      on: () => own,
      close: () => client.close(),
      [Symbol.asyncDispose]: () => client.close(),
    };

    expect(await own.log("own").offsets()).toMatchObject({ highWatermark: 6 });
  });
});

describe("read, backwards", () => {
  const backward = { backward: true };

  it("returns every page newest first, with fewer records only at the start", async () => {
    const { client } = await start();
    await client.admin.trim(1);

    for (const offset of [0, 1, 2, 3, 4, 5, 6, 7, 1000, Number.MAX_SAFE_INTEGER]) {
      for (const count of [0, 1, 2, 4, 7, Infinity]) {
        const before = "abcdef".split("").slice(1, offset).toReversed();
        expect(await readText(client, offset, count, backward)).toBe(
          before.slice(0, count).join(""),
        );
      }
    }
    expect(await readText(client, "end", 2, backward)).toBe("fe");
    expect(await readText(client, "start", 2, backward)).toBe("");
  });

  it("is only shorter if the log was trimmed after the previous page", async () => {
    const { client } = await start();
    expect(await readText(client, "end", 2, backward)).toBe("fe");

    await client.admin.trim(3);

    expect(await readText(client, 4, 2, backward)).toBe("d");
    expect(await readText(client, 2, 2, backward)).toBe("");
  });

  it("fills a page of a compacted log, and decodes no other record", async () => {
    const { client, producer } = await start({ cleanupPolicy: "compact" });
    const replaced = Array.from({ length: 100 }, (_, at) => ({ key: "n", value: `${at}` }));
    await producer.appendBatch([{ key: "m", value: "-1" }, ...replaced]);
    await client.admin.triggerSnapshot();

    // The older values are letters, which this codec refuses.
    const page = await client.read("end", 2, { ...backward, codec: codecs.json() });

    expect(page.map(({ offset, value }) => [offset, value])).toEqual([
      [106, 99],
      [6, -1],
    ]);
  });

  it("needs no majority if it is local", async () => {
    const { client, cluster } = await start();
    await cluster.caughtUp();
    cluster.kill("n1");
    cluster.kill("n2");

    expect(await readText(client, "end", 3, { ...backward, consistency: "local" })).toBe("fed");
  });
});

it("A tail takes an offset as a number or as an object, at both its ends", async () => {
  const { client } = await start();
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const tail = (options: object) => client.tail({ ...options, codec });

  let text = "";
  for await (const { value } of tail({ from: 1, to: { offset: 4 } })) text += value;
  expect(text).toBe("bcd");
  expect(warn).not.toHaveBeenCalled();

  expect(() => tail({ from: -1 })).toThrow("from is -1");
  expect(() => tail({ to: { offset: "4" } })).toThrow("to.offset is");
  expect(() => tail({ to: { offset: 4, last: 1 } })).toThrow("both last and offset");
  await client.admin.trim(2);
  const trimmed = tail({ from: 1 })[Symbol.asyncIterator]().next();
  await expect(trimmed).rejects.toMatchObject({ code: "OFFSET_TRIMMED" });
});
