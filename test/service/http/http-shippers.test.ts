import { gzipSync } from "node:zlib";
import { describe, expect, it } from "vitest";
import { MAX_RECORD_HEADERS } from "../../../src/common/limits.ts";
import { startHttp } from "../../../src/service/http/server.ts";
import { frameRecords } from "../../../src/wire/records/frame-records.ts";
import { startFakeCluster } from "../../support/fake-cluster.ts";
import { until } from "../../support/until.ts";

const OBJECTS = ['{"host":"a","at":1769860800.0}', '{"value":17,"host":7}'];
const LINES = `${OBJECTS.join("\n")}\n`;
const ARRAY = `[${OBJECTS.join(",\n ")}]`;

/** Starts two nodes with HTTP ports. The first node leads. */
async function serve() {
  const cluster = await startFakeCluster(2);
  const ports = await Promise.all(cluster.services.map(({ log }) => startHttp(log, "127.0.0.1:0")));
  const [leader = "", follower = ""] = ports.map(({ address }) => `http://${address}/records`);
  const n1 = cluster.node("n1");
  const text = (bytes?: Uint8Array | null) => (bytes ? Buffer.from(bytes).toString() : undefined);
  return {
    cluster,
    leader,
    follower,
    n1,
    stored: () =>
      n1.frames
        .filter(({ header }) => header.type === "data")
        .flatMap(frameRecords)
        .map(({ key, value }) => [text(key), text(value)]),
    async [Symbol.asyncDispose]() {
      for (const port of ports) await port.close();
      await cluster[Symbol.asyncDispose]();
    },
  };
}

/** Posts as shippers do, which follow no redirect. */
async function post(url: string, body: string | Buffer, more: Record<string, string> = {}) {
  const headers = { "content-type": "application/json", ...more };
  const response = await fetch(url, { method: "POST", body, headers, redirect: "manual" });
  return { status: response.status, ...((await response.json()) as object) };
}

describe("The objects of a shipper", () => {
  it("are refused without the parameter, which the hint names", async () => {
    await using served = await serve();
    for (const body of [LINES, ARRAY, OBJECTS.join("")]) {
      expect(await post(served.leader, body)).toMatchObject({
        status: 400,
        hint: expect.stringContaining("?format=objects"),
      });
    }
  });

  it("are stored whole from lines and arrays, with any content type, at any node", async () => {
    await using served = await serve();
    const zipped = { "content-encoding": "gzip", "content-type": "text/plain" };
    const written = { status: 200, records: 2 };
    expect(await post(`${served.leader}?format=objects`, LINES)).toMatchObject(written);
    const keyed = `${served.follower}?key-field=host`;
    expect(await post(keyed, gzipSync(ARRAY), zipped)).toMatchObject(written);
    expect(await post(keyed, "[]")).toEqual({ status: 200, records: 0 });
    const [first, second] = OBJECTS;
    expect(served.stored()).toEqual([
      [undefined, first],
      [undefined, second],
      ["a", first],
      ["7", second],
    ]);
  });

  it("may come in an array that is longer than a line may be", async () => {
    await using served = await serve();
    const body = JSON.stringify(Array.from({ length: 30 }, () => ({ log: "x".repeat(100_000) })));
    const url = `${served.follower}?format=objects`;
    expect(await post(url, body)).toMatchObject({ status: 200, records: 30, lastOffset: 29 });
    const asText = await fetch(served.leader, { method: "POST", body });
    expect(await asText.text()).toContain("?format=objects stores each object of an array");
  });

  it.each([
    ["format=object", "?format=objects stores"],
    ["fromat=objects", "did you mean format?"],
    ["format=objects&key_field=host", "did you mean key-field?"],
    ["format=objects&key=host", "key-field=NAME takes"],
    ["key-field=", "name a field"],
  ])("are refused with ?%s", async (query, hint) => {
    await using served = await serve();
    expect(await post(`${served.leader}?${query}`, LINES)).toMatchObject({
      status: 400,
      hint: expect.stringContaining(hint),
    });
  });

  it("get the leader's refusal through a follower, also before their end", async () => {
    await using served = await serve();
    const body = `${LINES}oops${" ".repeat(8 << 20)}`;
    expect(await post(`${served.follower}?format=objects`, body)).toMatchObject({
      status: 400,
      message: 'line 3 has "o" where { or [ must come',
    });
    expect(served.stored()).toEqual([]);
  });

  it.each(["steps down", "is lost"])("get 520 if the leader %s with them", async (fault) => {
    await using served = await serve();
    served.n1.autoCommit = false;
    const answer = post(`${served.follower}?format=objects`, LINES);
    await until(() => served.n1.nextOffset === 2);
    if (fault === "is lost") served.cluster.services[0].port.connections.closeAll();
    else served.n1.follow("n2", 2);
    expect(await answer).toMatchObject({ status: 520, outcome: "unknown" });
    served.n1.commitAll();
  });
});

describe("The lines of a request", () => {
  it("become one batch in their order, although they are encoded in parts", async () => {
    await using served = await serve();
    const values = Array.from({ length: 200 }, (_, at) => String(at));
    await post(served.leader, values.map((value) => JSON.stringify({ value })).join("\n"));
    expect(served.stored()).toEqual(values.map((value) => [undefined, value]));
    expect(served.n1.frames.filter(({ header }) => header.type === "data")).toHaveLength(1);
  });

  it("may reach the limit of headers, and not pass it", async () => {
    await using served = await serve();
    const lineOf = (count: number) =>
      JSON.stringify({ value: "v", headers: { ...Array(count).fill("") } });
    expect(await post(served.leader, lineOf(MAX_RECORD_HEADERS))).toMatchObject({ status: 200 });
    expect(await post(served.leader, lineOf(MAX_RECORD_HEADERS + 1))).toMatchObject({
      status: 413,
      message: "line 1 has more than 1024 headers",
    });
  });
});
