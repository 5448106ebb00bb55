import { describe, expect, it, vi } from "vitest";
import { usageWarnings } from "../../src/client/client-warnings.ts";
import { UsageWarnings, type Names } from "../../src/client/usage-warnings.ts";
import { createNode } from "../../src/embedding/create-node.ts";
import { createTestCluster, type TestCluster } from "../../src/testing/index.ts";
import { type Client, codecs, connect } from "../../src/index.ts";

/** Plain JavaScript has no compiler that would refuse the options. */
const js = (given: unknown) => given as never;

/**
 * Returns the process warnings during `action`. Each is emitted only once, so tests use new names.
 * A mistake without a name may have been made by another test file, so those are counted afresh.
 */
async function warningsOf(action: () => unknown): Promise<string[]> {
  using emit = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  const fresh = new UsageWarnings((text) => process.emitWarning(text, "BalsaWarning"));
  using _ = vi.spyOn(usageWarnings, "report").mockImplementation(fresh.report.bind(fresh));
  await action();
  return emit.mock.calls
    .filter(([, type]) => type === js("BalsaWarning"))
    .map(([text]) => `${text}`);
}

async function start(compacts = false): Promise<{ cluster: TestCluster; client: Client }> {
  const settings = compacts ? ({ cleanupPolicy: "compact" } as const) : undefined;
  const cluster = await createTestCluster(1, { seed: 1, settings });
  return { cluster, client: await cluster.connect() };
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

async function first<T>(items: AsyncIterable<T>): Promise<T> {
  for await (const item of items) return item;
  throw new Error("the loop got nothing");
}

const FAILED = { code: "EXPECTATION_FAILED" };
const counter = () => ({ apply: () => 1, snapshot: () => new Uint8Array(), restore: () => {} });

describe("A tail whose key has no value", () => {
  it("warns that it reads all keys, unless it has a prefix", async () => {
    const { client } = await start();
    expect(await warningsOf(() => client.tail({ key: undefined, keyPrefix: "a" }))).toEqual([]);
    expect(await warningsOf(() => client.tail({ key: js(null) }))).toEqual([
      expect.stringContaining('tail() reads the records of all keys, because "key" has no value'),
    ]);
  });
});

describe("A start time in seconds", () => {
  it("warns that it is in 1970, unlike a time of 0 or one in milliseconds", async () => {
    const { client } = await start();
    const warningsAt = (timestamp: number) =>
      warningsOf(() => client.tail({ from: { timestamp } }));
    expect([await warningsAt(0), await warningsAt(1_769_860_800_000)]).toEqual([[], []]);
    expect(await warningsAt(1_769_860_800)).toEqual([
      'tail() reads "from.timestamp" as a time in 1970. Give milliseconds, not seconds.',
    ]);
  });
});

describe("A start time without its name", () => {
  it("warns that it is read as an offset, unlike a large offset", async () => {
    const { client } = await start();
    const warningsAt = (from: unknown) => warningsOf(() => client.tail({ from: js(from) }));
    expect(await warningsAt(5_000_000_000)).toEqual([]);
    expect(await warningsAt({ offset: 1_769_860_800_000 })).toEqual([]);
    expect(await warningsAt(1_769_860_800_000)).toEqual([
      'tail() reads the number in "from" as an offset. For a time, write from: { timestamp }.',
    ]);
  });
});

describe("A setting that is spelt as on the command line", () => {
  it("is refused with its name in a program", async () => {
    const { client } = await start();
    await expect(client.logs.create("bank", js({ "key.index": true }))).rejects.toMatchObject({
      hint: expect.stringContaining("did you mean keyIndex?"),
    });
  });
});

describe("A condition", () => {
  it("is enforced when given as ifOffset of an append with a key", async () => {
    const { client, cluster } = await start(true);
    const producer = client.producer();
    const { offset } = await producer.append({ key: "k", value: "1" }, { ifOffset: null });
    await producer.append({ key: "other", value: "x" });
    for (const ifOffset of [null, 2]) {
      await expect(producer.append({ key: "k", value: "no" }, { ifOffset })).rejects.toMatchObject({
        ...FAILED,
        actualOffset: offset,
      });
    }
    await producer.appendBatch([{ key: "k", value: "2" }], { ifOffset: offset });
    expect((await cluster.read({ key: "k" })).map(({ value }) => value)).toEqual(["1", "2"]);
  });

  it("means the next offset when given as ifOffset of an append without a key", async () => {
    const producer = (await start()).client.producer();
    await producer.append("a", { ifOffset: 0 });
    await expect(producer.append("b", { ifOffset: 0 })).rejects.toMatchObject(FAILED);
  });

  it("is refused where the log cannot check it, or where it contradicts another", async () => {
    const { client, cluster } = await start();
    const append = (options: object) => client.producer().append({ key: "k", value: "" }, options);
    await expect(append({ ifOffset: 0 })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      hint: expect.stringContaining("nextOffset"),
    });
    await expect(append({ ifOffset: "0" })).rejects.toThrow("ifOffset is a string");
    await expect(append({ ifOffset: 0, expect: { lastKeyOffset: 1 } })).rejects.toThrow("differ");
    expect(await cluster.read()).toEqual([]);
  });

  it("is enforced when given as expect of put and del", async () => {
    const view = (await start(true)).client.view({ codec: codecs.text });
    const { offset } = await view.put("k", "1", { expect: { lastKeyOffset: null } });
    const stale = { expect: { lastKeyOffset: offset + 1 } };
    await expect(view.put("k", "no", stale)).rejects.toMatchObject(FAILED);
    await expect(view.del("k", stale)).rejects.toMatchObject(FAILED);
    const both = { ifOffset: offset, expect: { nextOffset: 9 } };
    await expect(view.put("k", "no", both)).rejects.toMatchObject(FAILED);
    expect(await view.get("k")).toBe("1");
  });

  it("is enforced for the results of a group, which commits nothing when it fails", async () => {
    const { client, cluster } = await start();
    await cluster.append({ value: "order" });
    const group = client.group("billing", { autoCommit: false });
    const commit = await first(group);
    const append = (nextOffset: number) =>
      group.append([{ value: "bill" }], { commit, expect: { nextOffset } });
    await expect(append(0)).rejects.toMatchObject({
      ...FAILED,
      actualOffset: 1,
      outcome: "failed",
    });
    expect(group.committed).toBe(0);
    expect(await append(1)).toMatchObject([{ offset: 1 }]);
  });

  it("is enforced for appends of an embedded node and of the test cluster", async () => {
    const cluster = await createTestCluster(1, { seed: 1, stateMachine: counter });
    const stale = { expect: { nextOffset: 7 } };
    await expect(cluster.node("n1").append({ value: "a" }, stale)).rejects.toMatchObject(FAILED);
    await expect(cluster.append({ value: "a" }, stale)).rejects.toMatchObject(FAILED);
  });

  it("gives one warning if it is undefined, and the record is written", async () => {
    const { client, cluster } = await start(true);
    const [producer, view] = [client.producer(), client.view({ codec: codecs.text })];
    const warnings = await warningsOf(async () => {
      for (const value of ["1", "2"]) {
        await producer.append({ key: "k", value }, { expect: { lastKeyOffset: undefined } });
        await view.put("k", value, { ifOffset: undefined });
      }
    });
    expect(warnings).toEqual([
      expect.stringMatching(/^append\(\) writes without a condition.*lastKeyOffset: null/),
      expect.stringMatching(/^put\(\) or del\(\) writes without a condition.*ifOffset: null/),
    ]);
    expect(await cluster.read()).toHaveLength(4);
  });
});

describe("The option key", () => {
  const binary = Uint8Array.of(0xff, 1);
  const keys = ["o-1", "o-10", null, binary, "", "o-1", "o-2"];

  async function filled(): Promise<Client> {
    const { client } = await start();
    await client.producer().appendBatch(keys.map((key, at) => ({ key, value: `${at}` })));
    return client;
  }

  it.each<[string, object, number[]]>([
    ["a text", { key: "o-1" }, [0, 5]],
    ["the bytes of a text", { key: Buffer.from("o-1") }, [0, 5]],
    ["other bytes", { key: binary }, [3]],
    ["the empty text", { key: "" }, [4]],
    ["a key outside keyPrefix", { key: "o-1", keyPrefix: "x" }, []],
  ])("makes a tail deliver only the records of %s", async (_, options, offsets) => {
    const tail = (await filled()).tail({ ...options, to: "end" });
    expect((await all(tail)).map(({ offset }) => offset)).toEqual(offsets);
    expect(tail.position).toBe(keys.length);
  });

  it("makes a group deliver only that key, and a view watch only that key", async () => {
    const client = await filled();
    expect(await first(client.group("g", { key: "o-2" }))).toMatchObject({ offset: 6 });
    expect(await first(client.view().watch({ key: "o-10", from: 0 }))).toMatchObject({ offset: 1 });
  });

  it("is refused as a number", async () => {
    const { client } = await start();
    expect(() => client.tail(js({ key: 42 }))).toThrow("key is 42");
  });
});

describe("A codec without its parentheses", () => {
  it("is refused before a reader can skip every record", async () => {
    const { client } = await start();
    const options = js({ codec: codecs.json, onUndecodable() {} });
    expect(() => client.tail(options)).toThrow("without a decode function");
    expect(() => client.group("g", options)).toThrow("without a decode function");
  });
});

describe("A dry run option passed instead of a member", () => {
  it("changes nothing", async () => {
    const { admin } = (await start()).client;
    await admin.addMember(js({ nodeId: "n2", peerAddress: "n2:7202", dryRun: true }));
    expect(await admin.members()).toHaveLength(1);
  });
});

describe("A dry run of a call that does not support one", () => {
  it("is refused, and deletes nothing", async () => {
    const { client } = await start();
    const orders = await client.logs.create("orders");
    await orders.producer().append({ value: "kept" });
    const [dryRun, refused] = [js({ dryRun: true }), { code: "INVALID_ARGUMENT" }];
    await warningsOf(async () => {
      await expect(orders.admin.trim(1, dryRun)).rejects.toMatchObject(refused);
      await expect(client.logs.delete("orders", dryRun)).rejects.toMatchObject(refused);
    });
    expect(await orders.offsets()).toEqual({ logStartOffset: 0, highWatermark: 1 });
  });
});

describe("TLS in the second argument of connect", () => {
  it("is used", async () => {
    const connecting = connect("127.0.0.1:1", js({ tls: { ca: "no-such-authority.crt" } }));
    await expect(connecting).rejects.toThrow("no-such-authority.crt");
  });
});

describe("A field of a record that is not stored", () => {
  it("gives one warning for all appends, which store the value", async () => {
    const { client, cluster } = await start();
    const producer = client.producer({ codec: codecs.json() });
    const deposit = { kind: "deposit", account: 7, value: 3 };
    const warnings = await warningsOf(async () => {
      await producer.append(deposit);
      await producer.appendBatch([deposit, deposit]);
    });
    expect(warnings).toEqual([expect.stringMatching(/"kind", "account" are not.*value: object/)]);
    expect((await cluster.read()).map(({ value }) => value)).toEqual(["3", "3", "3"]);
  });

  it.each(["delayMs", "runAt"])("says where %s belongs", async (name) => {
    const { client } = await start();
    const append = () => client.producer().append(js({ value: "a", [name]: 60_000 }));
    expect(await warningsOf(append)).toEqual([
      expect.stringContaining(`at once; to delay it, write append(record, { ${name} })`),
    ]);
  });

  it("is accepted in a record that was read, but the program's own timestamp is not", async () => {
    const { client, cluster } = await start();
    await cluster.append({ value: "a" });
    const producer = client.producer();
    const copy = async () => producer.appendBatch(await cluster.read());
    expect(await warningsOf(copy)).toEqual([]);
    const stamped = () => producer.append(js({ value: "b", timestamp: 1 }));
    expect(await warningsOf(stamped)).toEqual([expect.stringContaining('"timestamp" is not')]);
  });
});

describe("An unknown option", () => {
  it("gives one warning in every call of a client", async () => {
    const { client, cluster } = await start(true);
    await cluster.append({ key: "k", value: "v" });
    const odd = js({ odd: 1 });
    const [producer, view, group] = [client.producer(), client.view(), client.group("g")];
    const commit = await first(group);

    const calls: Record<string, () => unknown> = {
      "producer()": () => client.producer(odd),
      "append()": () => producer.append({ key: "k", value: "" }, odd),
      "drain()": () => producer.drain(odd),
      "flush()": () => producer.flush(odd),
      "tail()": () => client.tail(odd),
      "batches()": () => first(client.tail().batches(odd)),
      "offsets()": () => client.offsets(odd),
      "view()": () => client.view(odd),
      "get() or entry()": () => view.get("k", odd),
      "put() or del()": () => view.del("gone", odd),
      "entries()": () => all(view.entries(odd)),
      "watch()": () => first(view.watch(js({ odd: 1, from: 0 }))),
      "ready()": () => view.ready(odd),
      "group()": () => client.group("h", odd),
      "group.append()": () => group.append([], js({ odd: 1, commit })),
      "group.commit()": () => group.commit(commit, odd),
      "group.seek()": () => group.seek("start", odd),
      "log()": () => client.log("orders", odd),
      "logs.create()": () => client.logs.create("orders", {}, odd),
      "admin.trim()": () => client.admin.trim(0, odd),
      "cluster.connect()": () => cluster.connect(odd),
      "cluster.read()": () => cluster.read(odd),
      "cluster.leader()": () => cluster.leader(odd),
      "cluster.until()": () => cluster.until(() => true, odd),
      "createTestCluster()": () => createTestCluster(1, js({ odd: 1, seed: 1 })),
      "createNode()": () => expect(createNode(odd)).rejects.toThrow("data-dir"),
      "connect()": () => expect(connect(odd)).rejects.toThrow("no endpoint"),
    };

    for (const [name, call] of Object.entries(calls)) {
      expect(await warningsOf(call)).toEqual([
        expect.stringContaining(`${name} ignores the option "odd"`),
      ]);
    }
  });

  it("gives a warning for a second position in from, which is ignored", async () => {
    const { client } = await start();
    await client.producer().appendBatch(["a", "b", "c"]);
    const read = (from: unknown) => all(client.tail(js({ from, to: "end" })));
    const warnings = await warningsOf(async () => {
      const records = await read({ last: 1, offset: 1 });
      expect(records).toHaveLength(2);
      await read({ last: 1, offset: 1 });
      // A record has an offset and a timestamp, and stands for its offset.
      await read(records[0]);
      expect(await client.admin.seekGroup("g", js({ timestamp: 0, last: 1 }))).toBe(2);
    });
    expect(warnings).toEqual([
      'tail() ignores "from.last", because "from.offset" is given. Give only one.',
      'admin.seekGroup() ignores "timestamp", because "last" is given. Give only one.',
    ]);
  });

  it("gives no warning for anything that a program may validly pass", async () => {
    const { client } = await start(true);
    const warnings = await warningsOf(async () => {
      const ack = await client.view({ codec: codecs.text }).put("k", "v", { timeoutMs: 900 });
      await client.producer().append({ key: "k", value: "" }, { expect: undefined });
      await all(client.tail(js({ from: ack, to: "end", absent: undefined })));
      await client.admin.seekGroup("g", "end");
      await client.admin.status(Object.create(null) as object);
    });
    expect(warnings).toEqual([]);
  });
});

describe("The warning about an option", () => {
  interface Options {
    readonly from?: "start" | { readonly offset: number } | { readonly last: number };
    readonly keyPrefix?: string;
    readonly consistency?: "linearizable" | "local";
    readonly session?: boolean;
    readonly timeoutMs?: number;
  }
  const NAMES: Names<Options> = {
    from: { offset: true, last: true },
    keyPrefix: true,
    consistency: { oneOf: { linearizable: true, local: true } },
    session: "boolean",
    timeoutMs: true,
  };

  function warningsFor(...options: unknown[]): string[] {
    const warnings: string[] = [];
    const mistakes = new UsageWarnings((text) => warnings.push(text));
    for (const given of options) mistakes.checkOptions("tail()", given, NAMES);
    return warnings;
  }

  it.each<[string, unknown]>([
    ['ignores the option "form". Did you mean "from"?', { form: "start" }],
    ['Did you mean "timeoutMs"?', { timeout: 1 }],
    ['Did you mean "keyPrefix"?', { prefix: "a" }],
    ['Did you mean "from"?', { fromBeginning: true }],
    ['"from.lats". Did you mean "last"?', { from: { lats: 1 } }],
    ["the first argument of connect()", { tls: {} }],
    ['options "a", "constructor". The names are from, keyPrefix,', { a: 1, constructor: 2 }],
    ['"eventual" as "consistency". Give "linearizable" or "local"', { consistency: "eventual" }],
    ['"true" as "session". Give true or false', { session: "true" }],
    ["ignores 5000 as its options", 5000],
    ["ignores an AbortSignal as its options", new AbortController().signal],
  ])("says once: %s", (text, options) => {
    expect(warningsFor(options, options)).toEqual([expect.stringContaining(text)]);
  });

  it("ends after twenty mistakes of one call, and says so", () => {
    const warnings = warningsFor(...Array.from({ length: 99 }, (_, at) => ({ [`o${at}`]: 1 })));
    expect(warnings).toHaveLength(20);
    expect(warnings.at(-1)).toContain("Further mistakes");
  });

  it("uses lists of names that the compiler keeps complete", () => {
    // @ts-expect-error A name is missing.
    const flat: Names<Pick<Options, "keyPrefix" | "session">> = { keyPrefix: true };
    // @ts-expect-error A nested name is missing.
    const nested: Names<Pick<Options, "from">> = { from: { offset: true } };
    // @ts-expect-error The nested names are missing.
    const unlisted: Names<Pick<Options, "from">> = { from: true };
    expect([flat, nested, unlisted]).toHaveLength(3);
  });
});
