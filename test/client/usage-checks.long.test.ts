import { describe, expect, it } from "vitest";
import { type Names, rejectUnknownOptions, UsageChecks } from "../../src/client/usage-checks.ts";
import { createNode } from "../../src/embedding/create-node.ts";
import { createTestCluster, type TestCluster } from "../../src/testing/index.ts";
import { type Client, codecs, connect, GiveUp, RetryLater } from "../../src/index.ts";

/** Plain JavaScript has no compiler that would refuse the options. */
const js = (given: unknown) => given as never;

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

const refusal = (message: string, hint: string) =>
  expect.objectContaining({
    code: "INVALID_ARGUMENT",
    message: expect.stringContaining(message),
    hint: expect.stringContaining(hint),
  });

describe("A key without a value", () => {
  it.each([undefined, null])(
    "is refused as a prefix, and as the whole condition: %s",
    async (none) => {
      const { client, cluster } = await start(true);
      const [ofLog, ofView] = [js({ keyPrefix: none }), js({ prefix: none })];
      const refused = (name: string) => refusal(`${name} is`, `leave ${name} out`);

      expect(() => client.tail(ofLog)).toThrow(refused("keyPrefix"));
      expect(() => client.group("g", ofLog)).toThrow(refused("keyPrefix"));
      expect(() => client.view(ofView)).toThrow(refused("prefix"));
      await expect(all(client.view().entries(ofView))).rejects.toThrow(refused("prefix"));

      const claim = client.producer().append({ key: "k", value: "" }, js({ expect: none }));
      await expect(claim).rejects.toThrow(refused("expect"));
      expect(await cluster.read()).toEqual([]);
    },
  );

  it.each([{ key: undefined }, { key: null }, { key: undefined, keyPrefix: "a", prefix: "a" }])(
    "is refused by every reader: %o",
    async (given) => {
      const { client, cluster } = await start(true);
      const { key, prefix, keyPrefix } = given as Record<string, unknown>;
      const [ofLog, ofView] = [js({ key, keyPrefix }), js({ key, prefix })];
      const refused = refusal("key is", "leave key out");

      expect(() => client.tail(ofLog)).toThrow(refused);
      expect(() => client.group("g", ofLog)).toThrow(refused);
      await expect(cluster.read(ofLog)).rejects.toThrow(refused);
      await expect(all(client.view().entries(ofView))).rejects.toThrow(refused);
      expect(() => client.view().watch(ofView)).toThrow(refused);
    },
  );

  it("is refused by the compiler, too", async () => {
    const { client } = await start();
    // @ts-expect-error The key is undefined.
    expect(() => client.tail({ key: undefined })).toThrow("key is undefined");
  });
});

describe("A start time", () => {
  it("is refused in seconds by every call that takes one", async () => {
    const { client } = await start(true);
    const from = { timestamp: 1_769_860_800 };
    const refused = refusal("looks like seconds", "milliseconds since 1970");

    expect(() => client.tail({ from })).toThrow(refused);
    expect(() => client.group("g", { from })).toThrow(refused);
    expect(() => client.queue("q", { from })).toThrow(refused);
    await expect(client.group("g").seek(from)).rejects.toThrow(refused);
    await expect(client.admin.seekGroup("g", from)).rejects.toThrow(refused);
    expect(() => client.view().watch({ from })).toThrow(refused);
  });

  it.each([null, "", "1769860800"])("is refused as %j", async (timestamp) => {
    const { client } = await start();
    expect(() => client.tail(js({ from: { timestamp } }))).toThrow("from.timestamp is");
  });

  it("is refused without its name", async () => {
    const { client } = await start();
    expect(() => client.tail({ from: 1_769_860_800_000 })).toThrow(
      refusal("looks like a time", "from: { timestamp }"),
    );
  });

  it.each([
    { timestamp: 0 },
    { timestamp: 1_769_860_800_000 },
    { timestamp: new Date(1_769_860_800_000) },
    { offset: 1_769_860_800_000 },
    5_000_000_000,
  ])("is not confused with %o", async (from) => {
    const { client } = await start();
    expect(() => client.tail({ from: js(from) })).not.toThrow();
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

  it("is refused if an offset is undefined, by the compiler too", async () => {
    const { client, cluster } = await start(true);
    const [producer, view] = [client.producer(), client.view({ codec: codecs.text })];
    const record = { key: "k", value: "" };
    const offset = (await view.entry("k"))?.offset;

    const attempts = [
      // @ts-expect-error The offset may be undefined.
      view.put("k", "", { ifOffset: offset }),
      // @ts-expect-error The offset may be undefined.
      view.del("k", { ifOffset: offset }),
      // @ts-expect-error The offset may be undefined.
      producer.append(record, { expect: { lastKeyOffset: offset } }),
      // @ts-expect-error The offset may be undefined.
      producer.append(record, { expect: { nextOffset: 0, lastKeyOffset: offset } }),
    ];

    const refused = refusal("is undefined", "entry?.offset ?? null");
    await Promise.all(attempts.map((attempt) => expect(attempt).rejects.toThrow(refused)));
    await expect(producer.append(record, { expect: {} })).rejects.toThrow("has no condition");
    expect(await cluster.read()).toEqual([]);
  });

  it("is refused as a missing key of a batch with several keys", async () => {
    const producer = (await start(true)).client.producer();
    const claim = (...keys: string[]) =>
      producer.appendBatch(
        keys.map((key) => ({ key, value: "" })),
        { ifOffset: null },
      );

    await expect(claim("a", "b")).rejects.toThrow(refusal("several keys", "on their own"));
    expect(await claim("a", "a")).toHaveLength(2);
  });

  it("lets one of ten claims of a missing key win", async () => {
    const view = (await start(true)).client.view({ codec: codecs.text });
    const ifOffset = (await view.entry("name"))?.offset ?? null;
    const claims = Array.from({ length: 10 }, (_, at) => view.put("name", `${at}`, { ifOffset }));
    const outcomes = await Promise.allSettled(claims);
    expect(outcomes.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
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
    expect(await first(client.group("g", { key: "o-2", autoCommit: true }))).toMatchObject({
      offset: 6,
    });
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
    await expect(orders.admin.trim(1, dryRun)).rejects.toMatchObject(refused);
    await expect(client.logs.delete("orders", dryRun)).rejects.toMatchObject(refused);
    expect(await orders.offsets()).toEqual({ logStartOffset: 0, highWatermark: 1 });
  });
});

describe("TLS in the second argument of connect", () => {
  it("is used", async () => {
    const connecting = connect("127.0.0.1:1", js({ tls: { ca: "no-such-authority.crt" } }));
    await expect(connecting).rejects.toThrow("no-such-authority.crt");
  });
});

describe("A field of a record that would not be stored", () => {
  it.each<[string, object, string]>([
    ['"sensor", "unit"', { sensor: "a", unit: "C" }, "{ value: object }"],
    ['"timestamp"', { timestamp: 1 }, "{ value: object }"],
    ['"offset"', { offset: 1 }, "{ value: object }"],
    ['"delayMs"', { delayMs: 60_000 }, "options are the second argument"],
    ['"runAt"', { runAt: 60_000 }, "options are the second argument"],
  ])("is refused: %s", async (names, fields, hint) => {
    const { client, cluster } = await start();
    const append = client.producer().appendBatch(["fine", { value: "21.5", ...fields }]);
    await expect(append).rejects.toThrow(refusal(`a record has no ${names}`, hint));
    expect(await cluster.read()).toEqual([]);
  });

  it("is accepted in a record, an entry or a change that was read", async () => {
    const { client, cluster } = await start(true);
    const view = client.view({ codec: codecs.text });
    await view.put("k", "a");

    const read = [
      await cluster.read(),
      await view.entry("k"),
      await first(view.watch({ from: 0 })),
    ];
    await client.producer().appendBatch(js([...read.flat(), { key: "k", value: "a", id: null }]));

    expect((await cluster.read()).map(({ value }) => value)).toEqual(Array(5).fill("a"));
  });
});

describe("A misspelled option", () => {
  it.each(["autocommit", "auto_commit", "enable.auto.commit", "noAck"])(
    "is refused before a group commits: %s",
    async (name) => {
      const { client } = await start();
      expect(() => client.group("g", { [name]: false })).toThrow(
        refusal(`group() has no option "${name}"`, '"autoCommit"'),
      );
    },
  );

  it.each(["false", 0])("is refused as the value %j of autoCommit", async (autoCommit) => {
    const { client } = await start();
    expect(() => client.group("g", js({ autoCommit }))).toThrow(refusal("autoCommit is", "false"));
  });

  it("rejects the promise of a call, which changes nothing", async () => {
    const { client, cluster } = await start(true);
    const refused = refusal("has no option", "Did you mean");

    await expect(client.logs.create("a", {}, js({ partition: 3 }))).rejects.toThrow(refused);
    await expect(client.view().del("k", js({ ifoffset: 3 }))).rejects.toThrow(refused);

    expect([await client.logs.list(), await cluster.read()]).toMatchObject([{ length: 1 }, []]);
  });
});

describe("An unknown option", () => {
  it("is refused by every call of a client", async () => {
    const { client, cluster } = await start(true);
    await cluster.append({ key: "k", value: "v" });
    const odd = js({ odd: 1 });
    const [producer, view] = [client.producer(), client.view()];
    const group = client.group("g", { autoCommit: true });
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
      "createNode()": () => createNode(odd),
      "connect()": () => connect(odd),
      "new GiveUp()": () => new GiveUp("gone", odd),
      "new RetryLater()": () => new RetryLater(1, odd),
    };

    for (const [name, call] of Object.entries(calls)) {
      await expect(Promise.try(call)).rejects.toThrow(`${name} has no option "odd"`);
    }
  });

  it.each(["jobId", "msgID"])("stores nothing if it was to prevent a repeat: %s", async (name) => {
    const { client, cluster } = await start();

    const append = client.producer().append("payment", { [name]: "p-1" });

    await expect(append).rejects.toThrow(refusal(`no option "${name}"`, "only once"));
    expect(await cluster.read()).toEqual([]);
  });

  it("is refused within a position", async () => {
    const { client } = await start(true);
    const [from, to] = [js({ timestamp: 0, odd: 1 }), js({ offset: 0, odd: 1 })];

    expect(() => client.view().watch({ from })).toThrow('no option "from.odd"');
    expect(() => client.tail({ to })).toThrow('no option "to.odd"');
  });

  it("is refused as a second position, but a record stands for its offset", async () => {
    const { client } = await start();
    await client.producer().appendBatch(["a", "b", "c"]);
    const tail = (from: unknown) => client.tail(js({ from, to: "end" }));

    expect(() => tail({ last: 1, offset: 1 })).toThrow(refusal('"from.last"', "only one"));
    await expect(
      client.admin.seekGroup("g", js({ timestamp: 0, last: 1 }), { create: true }),
    ).rejects.toThrow(refusal('"timestamp"', "only one"));
    expect(await all(tail((await client.read(1))[0]))).toHaveLength(2);
  });

  it("is refused if it would decide what another call reads or writes", async () => {
    const { client, cluster } = await start();
    const put = (options: unknown) => client.view().put("k", "v", js(options));

    expect(() => client.view(js({ topic: "orders" }))).toThrow(refusal('"topic"', "client.log("));
    expect(() => client.producer(js({ delayMs: 9 }))).toThrow(refusal('"delayMs"', "each append"));
    expect(() => client.tail(js(5))).toThrow(refusal("options of tail() are 5", "write { from"));
    await expect(client.read(0, 9, js({ key: "k" }))).rejects.toThrow('no option "key"');
    await expect(put({ headers: {} })).rejects.toThrow(refusal('"headers"', "append({ key, value"));

    expect(await cluster.read()).toEqual([]);
  });

  it("is not found in anything that a program may validly pass", async () => {
    const { client } = await start(true);

    const ack = await client.view({ codec: codecs.text }).put("k", "v", { timeoutMs: 900 });
    await client.producer().append({ key: "k", value: "" }, { timeoutMs: undefined });
    await client.admin.seekGroup("g", ack, { create: true });
    await client.admin.status(Object.create(null) as object);
    const options = js({ from: ack, to: "end", absent: undefined, consistency: null });

    expect(await all(client.tail(options))).toHaveLength(2);
    expect(await client.offsets(js(false))).toMatchObject({ highWatermark: 2 });
  });
});

describe("Warnings", () => {
  it("are limited within a minute, and not in their total", () => {
    const warnings: string[] = [];
    let nowMs = 0;
    const checks = new UsageChecks((text) => warnings.push(text), { nowMs: () => nowMs });
    const fail = (mistake: string) => checks.report("work()", mistake, () => mistake);

    for (let at = 0; at < 99; at++) fail(`error ${at >> 1}`);
    expect(new Set(warnings).size).toBe(20);
    expect(warnings.splice(0).at(19)).toContain("left out for up to a minute");

    nowMs = 60_000;
    for (const mistake of ["no disk", "error 0", "no disk"]) fail(mistake);
    expect(warnings).toEqual(["work() no disk", "work() error 0"]);
  });
});

describe("The check of options", () => {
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

  it.each<[string, string, unknown]>([
    ['no option "form"', '"from"', { form: "start" }],
    ['no option "prefix"', '"keyPrefix"', { prefix: "a" }],
    ['no option "fromBeginning"', '"from"', { fromBeginning: true }],
    ['no option "from.lats"', '"last"', { from: { lats: 1 } }],
    ['consistency is "eventual"', '"linearizable" or "local"', { consistency: "eventual" }],
    ["options of tail() are 5000", "write { from,", 5000],
    ['session is "true"', "true or false", { session: "true" }],
    ['no option "timeout"', '"timeoutMs"', { timeout: 1 }],
    ['no option "prefix"', '"keyPrefix"', { prefix: "a", keyPrefix: "a" }],
    ['no option "tls"', "the first argument of connect()", { tls: {} }],
    ['no option "constructor"', "The names are from, keyPrefix,", { constructor: 2 }],
    ["from is", "write { offset, last }", { from: new Date(0) }],
  ])("refuses: %s", (message, hint, options) => {
    expect(() => rejectUnknownOptions("tail()", options, NAMES)).toThrow(refusal(message, hint));
  });

  it("refuses a number of retries", async () => {
    const { cluster } = await start();

    await expect(cluster.connect(js({ retry: 5 }))).rejects.toThrow(refusal("retry is 5", "false"));
  });

  it("refuses a time limit that is not in an object", async () => {
    const producer = (await start()).client.producer();

    await expect(producer.flush(js(5000))).rejects.toThrow(refusal("are 5000", "timeoutMs"));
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
