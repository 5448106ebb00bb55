import { describe, expect, it } from "vitest";
import { partitionForKey } from "../../../src/common/partitioner.ts";
import { eventually } from "../../support/until.ts";
import { useTopics } from "./topic-cluster.ts";

const { client, cluster, create, extend, post, read, urlOf } = useTopics();

const JSON_TYPE = { "content-type": "application/x-ndjson" };
const keyed = (count: number, value = "v") =>
  Array.from({ length: count }, (_, at) => `{"key":"k${at % 60}","value":"${value}${at}"}\n`).join(
    "",
  );
const lengthOf = async (topic: string) => (await read(urlOf(topic))).length;

/** Returns a key whose partition changes when a topic grows from 2 to 3 partitions. */
const MOVING_KEY =
  ["a", "b", "c", "d", "e", "f"].find((key) => partitionForKey(key, 3) === 2) ?? "";

describe("An append to a topic", () => {
  it("goes to its key's partition at any node, and is spread without a key", async () => {
    const topic = await create(3);

    for (const node of cluster().nodes) {
      for (const key of ["k0", "k1", "k2", "k3"]) {
        const answer = await post(urlOf(topic, `?key=${key}`, node), "a\nb\n");
        expect(answer).toMatchObject({ records: 2, partition: partitionForKey(key, 3) });
      }
    }
    const used = new Set<unknown>();
    await eventually("all partitions", async () => {
      return used.add((await post(urlOf(topic), "a\nb\n"))["partition"]).size === 3;
    });
    expect(used).toEqual(new Set([0, 1, 2]));
    expect(await post(urlOf(`${topic}@0`, "?key=k1"), "a\n")).toMatchObject({ partition: 0 });
  });

  it("is split only if it is not promised to be all or nothing", async () => {
    const topic = await create(3);

    const refusal = await post(urlOf(topic), keyed(10_000), JSON_TYPE);
    expect(refusal).toMatchObject({ status: 400, hint: expect.stringContaining("atomic=false") });
    expect(await lengthOf(topic)).toBe(0);

    const partitions = [0, 1, 2].map((partition) => ({ partition, firstOffset: 0 }));
    const split = await post(urlOf(topic, "?atomic=false"), keyed(60), JSON_TYPE);
    expect(split).toMatchObject({ status: 200, records: 60, partitions });
    expect(await post(urlOf(topic, "?key-field=key"), keyed(60))).toMatchObject({ records: 60 });
    expect(await post(urlOf(topic), keyed(10_001), JSON_TYPE)).toMatchObject({ records: 10_001 });

    const lines = await read(urlOf(topic));
    expect(lines).toHaveLength(10_121);
    expect(
      lines.filter(({ key, partition }) => partition !== partitionForKey(key ?? "", 3)),
    ).toEqual([]);
  });

  it("checks a condition in the partition of its key", async () => {
    const topic = await create(3, { keyIndex: true });
    const put = (log: string, condition: string) =>
      post(urlOf(log, `?key=${MOVING_KEY}&expect-${condition}`, "n3"), "v\n");
    expect(await put(topic, "last-key-offset=none")).toMatchObject({ partition: 2 });

    const found = { status: 412, partition: 2, actualOffset: 0 };
    expect(await put(topic, "last-key-offset=none")).toMatchObject(found);
    expect(await put(topic, "last-key-offset=0")).toMatchObject({ partition: 2, firstOffset: 1 });
    const needsOne = { status: 400, message: expect.stringContaining("needs a partition") };
    expect(await put(topic, "next-offset=0")).toMatchObject(needsOne);
    expect(await put(`${topic}@2`, "next-offset=2")).toMatchObject({ status: 200 });
  });
});

describe("A repeat on a topic", () => {
  it("stores nothing twice under its Idempotency-Key, also after extensions", async () => {
    const topic = await create(1);
    const send = (id: string, query: string, body: string, node: string, type = {}) =>
      post(urlOf(topic, query, node), body, { ...type, "idempotency-key": id });
    const requests = [
      (node: string) => send("plain", `?key=${MOVING_KEY}`, "a\n", node),
      (node: string) => send("split", "?atomic=false", keyed(60), node, JSON_TYPE),
      (node: string) => send("keyless", "", "a\nb\n", node),
    ];

    await requests[0]("n1");
    await extend(topic, 2);
    for (const request of requests) expect(await request("n2")).toMatchObject({ status: 200 });
    await extend(topic, 3);

    for (const request of requests) {
      const { duplicates, records, status } = await request("n3");
      expect([status, duplicates]).toEqual([200, records]);
    }
    expect(await lengthOf(topic)).toBe(63);
    expect(await send("keyless", "?key=x", "other\n", "n1")).toMatchObject({ status: 422 });
  });

  it("stores nothing twice under its producer's name, while file and topic grow", async () => {
    const topic = await create(1);
    const send = (body: string, node: string, log = topic) =>
      post(urlOf(log, "?producer=file&atomic=false", node), body, JSON_TYPE);

    await send(keyed(50), "n1");
    await extend(topic, 2);
    expect(await send(keyed(100), "n2")).toMatchObject({ records: 100, duplicates: 50 });
    await extend(topic, 3);
    expect(await send(keyed(200), "n3")).toMatchObject({ records: 200, duplicates: 100 });
    expect(await send(keyed(200), "n1")).toEqual({ status: 200, records: 200, duplicates: 200 });

    for (const other of [keyed(150), keyed(300, "w")]) {
      expect(await send(other, "n2")).toMatchObject({ status: 400, records: 0 });
    }
    expect(await send(keyed(300), "n2", `${topic}@0`)).toMatchObject({ status: 400 });
    expect(await lengthOf(topic)).toBe(200);
    await using producer = client().log(topic).producer({ name: "file" });
    expect(await producer.lastSequence).toBe(199);
  });

  it("adds only what is missing after a partition's leader was killed", async () => {
    const topic = await create(3);
    const body = keyed(25_000);
    const headers = { ...JSON_TYPE, "idempotency-key": "k" };
    const crash = await cluster().failAt("append.committed", { log: `${topic}@1` });

    await post(urlOf(topic), body, headers).catch(() => undefined);
    const { node: killed } = await crash.reached;
    const url = urlOf(
      topic,
      "",
      cluster().nodes.find((node) => node !== killed),
    );
    const answer = await eventually("a repeat", async () => {
      const repeat = await post(url, body, headers);
      return repeat.status === 200 ? repeat : undefined;
    });

    expect(answer["duplicates"]).toBeGreaterThan(0);
    const values = (await read(url)).map(({ value }) => value);
    expect([values.length, new Set(values).size]).toEqual([25_000, 25_000]);
  });
});
