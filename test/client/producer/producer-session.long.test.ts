import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { LogError as Refusal } from "../../../src/common/errors.ts";
import { type Client, codecs, connect, LogError, type Producer } from "../../../src/index.ts";
import { systemClock } from "../../../src/common/system-platform.ts";
import { AccessControl } from "../../../src/service/access.ts";
import { type FakeCluster, startFakeCluster } from "../../support/fake-cluster.ts";
import type { FakeNode } from "../../support/fake-node.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { turns, until } from "../../support/until.ts";

let cluster: FakeCluster;
let client: Client;
let producer: Producer<string>;
let n1: FakeNode;
let n2: FakeNode;

/** The values of a node's log, in order, with the producer's sequence of each entry. */
function logOf(node: FakeNode): readonly string[] {
  return node.frames.flatMap(({ header, bytes }) =>
    header.type === "data"
      ? [`${header.producer?.sequence}:${Buffer.from(bytes.subarray(88 + 4)).toString()}`]
      : [],
  );
}

beforeEach(async () => {
  cluster = await startFakeCluster(3);
  n1 = cluster.node("n1");
  n2 = cluster.node("n2");
  client = await connect({ endpoints: cluster.addresses });
  producer = client.producer<string>({ codec: codecs.text, batchRecords: 1 });
});

afterEach(async () => {
  for (const node of cluster.nodes) node.autoCommit = true;
  await client.close();
  await cluster[Symbol.asyncDispose]();
});

describe("An append whose leader was lost", () => {
  it("is acknowledged and not written again when the next leader has it", async () => {
    await producer.append({ value: "a" });
    n1.autoCommit = false;
    const second = producer.append({ value: "b" });
    await until(() => n1.nextOffset === 2);
    n2.copyLog(n1);
    n2.lead(2);
    n1.follow("n2", 2);
    expect(await second).toEqual({ partition: 0, offset: 1, term: 1, index: 3, duplicate: false });
    expect(await producer.append({ value: "c" })).toMatchObject({ offset: 2, term: 2 });
    expect(logOf(n2)).toEqual(["0:a", "1:b", "2:c"]);
  });

  it("is sent again with the same sequence when the next leader does not have it", async () => {
    await producer.append({ value: "a" });
    n1.autoCommit = false;
    const second = producer.append({ value: "b" });
    await until(() => n1.nextOffset === 2);
    n2.copyLog(n1, 2);
    n2.lead(2);
    n1.follow("n2", 2);
    expect(await second).toMatchObject({ offset: 1, term: 2 });
    expect(logOf(n2)).toEqual(["0:a", "1:b"]);
  });

  it("keeps the order of many appends when only the first reached the next leader", async () => {
    n1.autoCommit = false;
    const appends = ["a", "b", "c", "d"].map((value) => producer.append({ value }));
    await until(() => n1.nextOffset === 4);
    n2.copyLog(n1, 3);
    n2.lead(2);
    n1.follow("n2", 2);
    const acks = await Promise.all(appends);
    expect(acks.map(({ offset, term }) => `${offset} ${term}`)).toEqual([
      "0 1",
      "1 1",
      "2 2",
      "3 2",
    ]);
    expect(logOf(n2)).toEqual(["0:a", "1:b", "2:c", "3:d"]);
  });

  it("is sent again as a whole batch", async () => {
    n1.autoCommit = false;
    const batch = producer.appendBatch([{ value: "a" }, { value: "b" }, { value: "c" }]);
    await until(() => n1.nextOffset === 3);
    n2.copyLog(n1, 1);
    n2.lead(2);
    n1.follow("n2", 2);
    expect((await batch).map(({ offset }) => offset)).toEqual([0, 1, 2]);
    expect(n2.frames.at(-1)?.header).toMatchObject({ recordCount: 3, baseOffset: 0 });
  });

  it("is found among records of other producers", async () => {
    await using other = client.producer<string>({ codec: codecs.text });
    n1.autoCommit = false;
    const mine = producer.append({ value: "mine" });
    await until(() => n1.nextOffset === 1);
    const theirs = other.append({ value: "theirs" });
    await until(() => n1.nextOffset === 2);
    n2.copyLog(n1);
    n2.lead(2);
    n1.follow("n2", 2);
    expect([(await mine).offset, (await theirs).offset]).toEqual([0, 1]);
    expect(n2.nextOffset).toBe(2);
  });

  it("is sent again only when everything below the barrier is committed", async () => {
    await producer.append({ value: "a" });
    n1.autoCommit = false;
    n2.autoCommit = false;
    const second = producer.append({ value: "b" });
    await until(() => n1.nextOffset === 2);
    n2.copyLog(n1, 2);
    n2.lead(2);
    // A record of another producer below the barrier, not committed yet.
    n2.append(
      { payload: Buffer.from([0x0a, 0]), recordCount: 1, producer: undefined },
      () => undefined,
    );
    n1.follow("n2", 2);
    await turns(300);
    expect(n2.nextOffset).toBe(2);
    n2.autoCommit = true;
    n2.commitAll();
    expect(await second).toMatchObject({ offset: 2, term: 2 });
  });

  it("is looked up again when the leader changes during the look-up", async () => {
    await producer.append({ value: "a" });
    n1.autoCommit = false;
    n2.autoCommit = false;
    const second = producer.append({ value: "b" });
    await until(() => n1.nextOffset === 2);

    n2.copyLog(n1, 2);
    n2.lead(2);
    n2.append(
      { payload: Buffer.from([0x0a, 0]), recordCount: 1, producer: undefined },
      () => undefined,
    );
    n1.follow("n2", 2);
    await until(() => n2.waiting === 1);

    const n3 = cluster.node("n3");
    n3.copyLog(n1);
    n3.lead(3);
    n1.follow("n3", 3);
    n2.follow("n3", 3);

    expect(await second).toMatchObject({ offset: 1, term: 1 });
    expect(logOf(n3)).toEqual(["0:a", "1:b"]);
  });

  it("is not looked up at a leader that does not know that it was deposed", async () => {
    // Simulator seed 33850 found this case. The deposed leader's log ended before the record, so
    // its barrier left nothing to search, and it refused the append. The record was written twice.
    await producer.append({ value: "a" });
    const n3 = cluster.node("n3");
    n2.copyLog(n1);
    n2.autoCommit = false;
    n2.lead(2);
    n1.follow("n2", 2);

    const second = producer.append({ value: "b" });
    await until(() => n2.nextOffset === 2);

    n1.term = 1;
    n1.leaderId = "n1";
    n1.refuseAppends = new Refusal("STORAGE_FULL", "the disk is nearly full");
    n2.follow("n1", 2);
    await turns(300);

    n3.copyLog(n2);
    n3.lead(3);
    n1.follow("n3", 3);
    n2.follow("n3", 3);

    expect(await second).toEqual({ partition: 0, offset: 1, term: 2, index: 4, duplicate: false });
    expect(logOf(n3)).toEqual(["0:a", "1:b"]);
  });

  it("is found below the first stream's barrier if that leader's log was truncated", async () => {
    // A search from the first barrier would miss it, and it would be written twice.
    n1.autoCommit = false;
    for (let i = 0; i < 3; i++) {
      n1.append(
        { payload: Buffer.from([0x0a, 0]), recordCount: 1, producer: undefined },
        () => undefined,
      );
    }

    const append = producer.append({ value: "x" });
    await until(() => n1.nextOffset === 4);

    // The next leader has none of these entries: its log ends below the earlier barrier.
    n2.copyLog(n1, 1);
    n2.autoCommit = false;
    n2.lead(2);
    n1.follow("n2", 2);
    await until(() => n2.nextOffset === 1);

    const n3 = cluster.node("n3");
    n3.copyLog(n2);
    n3.lead(3);
    n1.follow("n3", 3);
    n2.follow("n3", 3);

    expect(await append).toMatchObject({ offset: 0, term: 2 });
    expect(logOf(n3)).toEqual(["0:x"]);
  });

  it("has an unknown outcome when the log was trimmed past it", async () => {
    n1.autoCommit = false;
    const append = producer.append({ value: "a" });
    await until(() => n1.nextOffset === 1);
    n2.copyLog(n1);
    n2.logStartOffset = 1;
    n2.lead(2);
    n1.follow("n2", 2);
    await expect(append).rejects.toMatchObject({ code: "OFFSET_TRIMMED", outcome: "unknown" });
  });

  it("does not block later appends that were not sent yet", async () => {
    const one = client.producer<string>({ codec: codecs.text, batchRecords: 1, maxInFlight: 1 });
    n1.autoCommit = false;
    const lost = one.append({ value: "a" });
    await until(() => n1.nextOffset === 1);
    const waiting = one.append({ value: "b" });
    n2.copyLog(n1);
    n2.logStartOffset = 1;
    n2.lead(2);
    n1.follow("n2", 2);
    await expect(lost).rejects.toMatchObject({ code: "OFFSET_TRIMMED", outcome: "unknown" });
    // This guards against a bug in which thousands of unsent appends failed here.
    expect(await waiting).toMatchObject({ offset: 1, term: 2 });
  });

  it("has an unknown outcome when it times out, and may be written later", async () => {
    n1.autoCommit = false;
    const time = new AbortController();
    const append = producer.append({ value: "a" }, { signal: time.signal });
    await until(() => n1.nextOffset === 1);
    time.abort(new DOMException("the time is over", "TimeoutError"));
    await expect(append).rejects.toMatchObject({ code: "TIMEOUT", outcome: "unknown" });
    n1.autoCommit = true;
    n1.commitAll();
    expect(await producer.append({ value: "b" })).toMatchObject({ offset: 1 });
  });

  it("is not sent again after its caller gave up", async () => {
    n1.autoCommit = false;
    const stop = new AbortController();
    const append = producer.append({ value: "a" }, { signal: stop.signal });
    const refusal = append.catch((thrown: unknown) => thrown);
    await until(() => n1.nextOffset === 1);
    stop.abort();
    expect(await refusal).toBeInstanceOf(LogError);
    n2.copyLog(n1, 1);
    n2.lead(2);
    n1.follow("n2", 2);
    expect(await producer.append({ value: "b" })).toMatchObject({ offset: 0 });
    expect(logOf(n2)).toEqual(["1:b"]);
  });
});

describe("An append whose connection broke while the leader stayed", () => {
  let proxy: TcpProxy;
  let alone: Client;

  beforeEach(async () => {
    proxy = await TcpProxy.start(cluster.addressOf("n1"));
    alone = await connect({ endpoints: proxy.address });
    producer = alone.producer<string>({ codec: codecs.text, batchRecords: 1 });
  });

  afterEach(async () => {
    await alone.close();
    await proxy[Symbol.asyncDispose]();
  });

  it("is found in the log", async () => {
    n1.autoCommit = false;
    const append = producer.append({ value: "a" });
    await until(() => n1.nextOffset === 1);
    proxy.cut();
    n1.autoCommit = true;
    n1.commitAll();
    proxy.reopen();
    expect(await append).toMatchObject({ offset: 0, term: 1 });
    expect(logOf(n1)).toEqual(["0:a"]);
  });

  it("is sent again when it did not arrive", async () => {
    await producer.append({ value: "a" });
    proxy.cut();
    const append = producer.append({ value: "b" });
    await turns(50);
    proxy.reopen();
    expect(await append).toMatchObject({ offset: 1 });
    expect(logOf(n1)).toEqual(["0:a", "1:b"]);
  });

  it("is written once and in order through twenty cuts under load", async () => {
    const appends: Promise<unknown>[] = [];
    for (let round = 0; round < 20; round++) {
      for (let i = 0; i < 25; i++) appends.push(producer.append({ value: `${round}.${i}` }));
      await turns(round);
      proxy.cut();
      await turns(3);
      proxy.reopen();
    }
    const acks = (await Promise.all(appends)) as { offset: number }[];
    expect(acks.map(({ offset }) => offset)).toEqual(appends.map((_, i) => i));
    expect(logOf(n1).map((line) => Number(line.split(":")[0]))).toEqual(appends.map((_, i) => i));
  });

  it("fails at once with an unknown outcome when retries are off", async () => {
    await using once = await connect({ endpoints: proxy.address, retry: false });
    const single = once.producer<string>({ codec: codecs.text });
    n1.autoCommit = false;
    const append = single.append({ value: "a" });
    await until(() => n1.nextOffset === 1);
    proxy.cut();
    await expect(append).rejects.toMatchObject({ outcome: "unknown", retryable: false });
  });
});

describe("An append that the leader refuses temporarily", () => {
  it("is tried again, and later appends do not overtake it", async () => {
    await producer.append({ value: "a" });
    n1.refuseAppends = new Refusal("BACKPRESSURE", "too many bytes wait");
    const appends = ["b", "c", "d"].map((value) => producer.append({ value }));
    await turns(100);
    n1.refuseAppends = undefined;
    await Promise.all(appends);
    expect(logOf(n1)).toEqual(["0:a", "1:b", "2:c", "3:d"]);
  });

  it("is not written if it is refused until it times out", async () => {
    n1.refuseAppends = new Refusal("STORAGE_FULL", "the disk is full");
    const append = producer.append({ value: "a" }, { timeoutMs: 200 });
    const error = (await append.catch((thrown: unknown) => thrown)) as LogError;
    n1.refuseAppends = undefined;
    const { offset } = await producer.append({ value: "b" });
    // Between two attempts, the append is certainly not written. During an attempt that is not
    // certain, because the request in flight may reach a leader that has stopped refusing.
    if (error.outcome === "unknown" && offset === 1) {
      return expect(logOf(n1)).toEqual(["0:a", "1:b"]);
    }
    expect(["failed", "unknown"]).toContain(error.outcome);
    // This guards against a bug in which the failed append's batch stayed queued and was sent
    // again.
    expect(offset).toBe(0);
    expect(logOf(n1)).toEqual(["1:b"]);
  });

  it("is taken out of its batch when it fails, and the others are written", async () => {
    await using coalescing = client.producer<string>({ codec: codecs.text });
    n1.refuseAppends = new Refusal("STORAGE_FULL", "the disk is full");
    const patient = coalescing.append({ value: "stays" });
    const hasty = coalescing.append({ value: "goes" }, { timeoutMs: 150 });
    const error = (await hasty.catch((thrown: unknown) => thrown)) as LogError;
    expect(error).toBeInstanceOf(LogError);
    n1.refuseAppends = undefined;
    expect(await patient).toMatchObject({ offset: 0 });
    // During an attempt the outcome is unknown, and the append may still be written with its batch.
    if (error.outcome === "failed") expect(logOf(n1)).toEqual(["0:stays"]);
  });
});

describe("A producer with the right to append but not to read", () => {
  // The search for lost appends must not need the right to read. Otherwise every leader change
  // would leave appends with an unknown outcome.
  it("also learns which of its appends the next leader has", async () => {
    const anonymous = ["append" as const];
    const rules = { clients: new Map(), tokens: [], anonymous, revoked: new Set<string>() };
    const access = new AccessControl(rules, { clock: systemClock, log: () => undefined });
    await using guarded = await startFakeCluster(3, access);
    const [first, second] = [guarded.node("n1"), guarded.node("n2")];
    await using writer = await connect({ endpoints: guarded.addresses });
    const appending = writer.producer({ batchRecords: 1 });
    await appending.append({ value: "a" });
    first.autoCommit = false;
    const appends = ["b", "c"].map((value) => appending.append({ value }));
    await until(() => first.nextOffset === 3);
    second.copyLog(first, 3);
    second.lead(2);
    first.follow("n2", 2);
    const acks = await Promise.all(appends);
    expect(acks.map(({ offset, term }) => `${offset} ${term}`)).toEqual(["1 1", "2 2"]);
    expect(logOf(second)).toEqual(["0:a", "1:b", "2:c"]);
    await expect(writer.offsets()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
  });
});
