import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { Client, Log } from "../../../src/index.ts";
import { type RealCluster, startCluster } from "../../../src/testing/index.ts";
import { eventually } from "../../support/until.ts";

let cluster: RealCluster;
let client: Client;
let logs = 0;

beforeAll(async () => {
  cluster = await startCluster(3);
  client = await cluster.connect();
});

afterAll(() => cluster.close());

const newLog = () => client.logs.create(`log-${logs++}`);
const lengthOf = async (log: Log) => (await log.offsets()).highWatermark;

/** Posts as a careful caller does, which repeats the request after a temporary failure. */
function post(log: Log, node: string, key: string, body: string, query = "") {
  return eventually("a final answer", async () => {
    const url = `http://${cluster.addresses(node).http}/logs/${log.name}/records${query}`;
    const answer = await fetch(url, { method: "POST", body, headers: { "idempotency-key": key } });
    const fields = (await answer.json()) as object;
    return [409, 503].includes(answer.status) ? undefined : { status: answer.status, ...fields };
  });
}

describe("A request with an Idempotency-Key", () => {
  it("is stored once, whichever nodes get its repeats, also at the same time", async () => {
    const log = await newLog();

    const answers = await Promise.all(cluster.nodes.map((node) => post(log, node, "k", "a\nb\n")));

    for (const answer of answers) expect(answer).toMatchObject({ status: 200, records: 2 });
    expect(await post(log, "n1", '"k"', "a\nb\n")).toMatchObject({ duplicates: 2 });
    expect(await lengthOf(log)).toBe(2);
    expect((await log.admin.names()).producers).toEqual([]);
  });

  it("is refused with another body or key, also after its records are deleted", async () => {
    const log = await newLog();
    await post(log, "n1", "k", "a\n");
    await log.admin.trim(1);

    for (const [body, query] of [["b\n"], ["a\nb\n"], ["a\n", "?key=other"]]) {
      expect(await post(log, "n2", "k", body, query)).toMatchObject({ status: 422, records: 0 });
    }
    expect(await lengthOf(log)).toBe(1);
  });

  it("may be corrected if it has stored nothing, and does not fail its own condition", async () => {
    const log = await newLog();
    const conditional = (body: string, offset: number) =>
      post(log, "n3", "k", body, `?expect-next-offset=${offset}`);

    expect(await conditional("a\n", 7)).toMatchObject({ status: 412, actualOffset: 0 });
    expect(await conditional("b\n", 0)).toMatchObject({ status: 200, firstOffset: 0 });
    expect(await conditional("b\n", 0)).toMatchObject({ status: 200, duplicates: 1 });
  });

  it("continues after the batch that a killed leader had committed", async () => {
    const log = await newLog();
    const body = "a line\n".repeat(25_000);
    const crash = await cluster.failAt("append.committed", { log: log.name });

    const url = `http://${cluster.addresses("n1").http}/logs/${log.name}/records`;
    const headers = { "idempotency-key": "k" };
    await fetch(url, { method: "POST", body, headers }).catch(() => undefined);
    const { node: killed } = await crash.reached;
    const other = cluster.nodes.find((node) => node !== killed) ?? "";

    const answer = await post(log, other, "k", body);

    expect(answer).toMatchObject({ status: 200, records: 25_000, duplicates: 10_000 });
    expect(await lengthOf(log)).toBe(25_000);
  });
});
