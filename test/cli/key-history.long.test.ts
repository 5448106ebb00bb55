import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Client, connect } from "../../src/index.ts";
import { SingleNode } from "./single-node.ts";

let node: SingleNode;
let client: Client;
let origin: string;
let logs = 0;

beforeAll(async () => {
  node = await SingleNode.start("--listen-http", "127.0.0.1:0");
  client = await connect(node.address);
  const { stdout } = await node.balsa(["status", "--json"]);
  origin = `http://${/"httpAddress":\s*"([^"]+)"/.exec(stdout.toString())?.[1]}`;
});

afterAll(async () => {
  await client?.close();
  await node?.[Symbol.asyncDispose]();
});

/** Creates a log, by default with a key index, and returns the ways to use it. */
async function newLog(settings: object = { keyIndex: true }) {
  const log = await client.logs.create(`log-${++logs}`, settings);
  const url = `${origin}/logs/${log.name}/records`;
  const post = async (query: string, body: string, headers: Record<string, string> = {}) => {
    const response = await fetch(`${url}?${query}`, { method: "POST", body, headers });
    return { status: response.status, ...((await response.json()) as object) };
  };
  const get = async (query: string) => {
    const response = await fetch(`${url}?${query}`);
    const lines = (await response.text()).split("\n").filter((line) => line !== "");
    return response.ok ? lines.map((line) => JSON.parse(line).value as unknown) : response.status;
  };
  const balsa = async (line: string, input?: string) => {
    const words = [...line.split(" "), "--log", log.name];
    const { code, stdout, stderr } = await node.balsa(words, input === undefined ? {} : { input });
    return { code, stdout: stdout.toString(), stderr };
  };
  const end = async () => (await log.offsets()).highWatermark;
  return { log, url, post, get, balsa, end };
}

const JSON_TYPE = { "content-type": "application/json" };
const TWO_KEYS = '{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n';

describe("A condition over HTTP", () => {
  it("is answered with 412 and the actual offset if it does not hold", async () => {
    const { post, get } = await newLog();
    const failed = (actualOffset: number | null) => ({ status: 412, actualOffset, records: 0 });
    expect(await post("key=a&expect-last-key-offset=0", "x")).toMatchObject(failed(null));
    expect(await post("key=a&expect-last-key-offset=none", "1\n2")).toMatchObject({
      lastOffset: 1,
    });
    expect(await post("key=a&expect-last-key-offset=none", "x")).toMatchObject(failed(1));
    expect(await post("key=b&expect-next-offset=0", "x")).toMatchObject(failed(2));
    expect(await post("key=b&expect-next-offset=2", "3")).toMatchObject({ status: 200 });
    expect(await post("expect-last-key-offset=1", TWO_KEYS, JSON_TYPE)).toMatchObject({
      records: 2,
    });
    expect(await get("")).toEqual(["1", "2", "3", "1", "2"]);
  });

  it("is refused if it is misspelt, empty or ambiguous", async () => {
    const { post, end } = await newLog();
    const refused = [
      post("key=a&expect-last-key-offset=", "x"),
      post("key=a&expect-last-key-offset=undefined", "x"),
      post("key=a&expect-last-key-offset=-1", "x"),
      post("key=a&expect-next-offset=none", "x"),
      post("key=a&expectLastKeyOffset=0", "x"),
      post("key=a&expect-next-offset=0&expect-next-offset=1", "x"),
      post("key=a", "x", { "balsa-expect-next-offset": "0" }),
      post("expect-last-key-offset=none", "no key"),
      post("expect-last-key-offset=none", TWO_KEYS, JSON_TYPE),
      post("key=a", TWO_KEYS, JSON_TYPE),
    ];
    for (const answer of await Promise.all(refused)) expect(answer).toMatchObject({ status: 400 });
    expect(await end()).toBe(0);
  });

  it("makes the request one batch, or nothing is written", async () => {
    const { post, end } = await newLog();
    const query = "key=a&expect-last-key-offset=none";
    for (const body of ["x\n".repeat(10_001), `${"x".repeat(600_000)}\n`.repeat(3)]) {
      expect(await post(query, body)).toMatchObject({ status: 413, records: 0 });
    }
    const named = `${query}&producer=p`;
    expect(await post(named, "x\n".repeat(9999))).toMatchObject({ records: 9999 });
    expect(await post(named, "x\n".repeat(9999))).toMatchObject({ duplicates: 9999 });
    expect(await post(named, "x\n".repeat(10_000))).toMatchObject({ status: 400 });
    expect(await end()).toBe(9999);
    expect(await post("expect-next-offset=9999", "x\n".repeat(10_000))).toMatchObject({
      status: 200,
    });
  });
});

describe("A read of a key over HTTP", () => {
  it("has the key's history, or its newest record", async () => {
    const { post, get } = await newLog();
    for (const [at, key] of ["a", "ab", "a", "b"].entries()) await post(`key=${key}`, `${at}`);
    expect(await get("key=a")).toEqual(["0", "2"]);
    expect(await get("key=a&limit=1")).toEqual(["0"]);
    expect(await get("key=a&from=1")).toEqual(["2"]);
    expect(await get("key=a&from=newest")).toEqual(["2"]);
    expect([await get("key=c"), await get("key=c&from=newest")]).toEqual([[], []]);
    expect(await get("from=newest")).toBe(400);
    expect([await get("key=a&from=-1"), await get("key=a&from=-3")]).toEqual([["2"], ["0", "2"]]);
    expect(await get("key=a&from=newest&to=2")).toEqual(["0"]);
  });

  it("follows the key from its newest record on", async () => {
    const { post, url } = await newLog();
    await post("key=a", "old\nnewest");
    await post("key=b", "other");
    const headers = { accept: "text/event-stream" };
    const { body } = await fetch(`${url}?key=a&from=newest&limit=2`, { headers });
    await post("key=b", "other");
    await post("key=a", "later");
    const text = await new Response(body).text();
    expect(text.match(/^id: \d+|"value":"\w+"/gm)).toEqual([
      ...["id: 0", "id: 1", '"value":"newest"'],
      ...["id: 4", '"value":"later"'],
    ]);
  });
});

describe("A history that may have lost its beginning", () => {
  it("is refused over HTTP and by `balsa tail`, with the way to read the rest", async () => {
    const { log, post, get, balsa } = await newLog();
    await post("key=a", "1");
    await log.admin.roll();
    await post("key=a", "2");
    await log.admin.trim(1);
    expect([await get("key=a"), await get("key=a&from=1")]).toEqual([410, ["2"]]);
    const stderr = expect.stringContaining("--on-trimmed skip-to-start");
    expect(await balsa("tail -k a -e")).toEqual({ code: 3, stdout: "", stderr });
    const inAnHour = Date.now() + 3_600_000;
    expect(await balsa(`tail -k a -u @${inAnHour}`)).toEqual({ code: 3, stdout: "", stderr });
    const rest = await balsa("tail -k a -e --on-trimmed skip-to-start");
    expect(rest).toMatchObject({ code: 0, stdout: "2\n" });
  });
});

describe("balsa tail --last", () => {
  it("prints the key's newest records before the end, and says which time that is", async () => {
    const { balsa, post } = await newLog();
    await post("key=a", "1\n2\n3");
    await post("key=b", "4\n5");
    expect(await balsa("tail -k a --last 2 -e -u @2999-01-01")).toEqual({
      code: 0,
      stdout: "2\n3\n",
      stderr: expect.stringContaining('-u "@2999-01-01" is 2999-01-01T00:00:00.000Z'),
    });
  });
});

describe("balsa tail without a key", () => {
  const lines = (from: number, to: number) =>
    Array.from({ length: to - from }, (_, at) => `${from + at}\n`).join("");

  it("counts the records of a compacted log", async () => {
    const { balsa, log, post } = await newLog({ cleanupPolicy: "compact" });
    await post("", lines(0, 20));
    await post("key=a", lines(20, 100));
    await log.admin.triggerSnapshot();

    expect((await balsa("tail -e")).stdout).toBe(`${lines(11, 20)}99\n`);
    expect((await balsa("tail -e --last 3")).stdout).toBe("18\n19\n99\n");
    expect((await balsa("tail --last 3 -u 50")).stdout).toBe(lines(17, 20));
    expect((await balsa("tail -u 13")).stdout).toBe(lines(11, 13));
    expect((await balsa("tail -n 2")).stdout).toBe(lines(11, 13));
    expect((await balsa("tail -e -o -10")).stdout).toBe(`${lines(11, 20)}99\n`);
    expect((await balsa("tail -e --last 3 --key-prefix a")).stdout).toBe("99\n");
  });

  it("prints any number of the newest records, or all that the log has", async () => {
    const { balsa, post } = await newLog({});
    expect(await balsa("tail -e --last 5")).toMatchObject({ code: 0, stdout: "" });
    await post("", lines(0, 3000));

    for (const last of [1000, 2500, 3000, 9000]) {
      const { stdout } = await balsa(`tail -e --last ${last}`);
      expect(stdout).toBe(lines(Math.max(0, 3000 - last), 3000));
    }
  });
});

describe("balsa tail with a key and a future end time", () => {
  it("prints old and new records once, and ends at that time", async () => {
    const { log, post } = await newLog();
    await post("key=a", "old");
    await post("key=b", "other");
    const endMs = Date.now() + 4000;
    const tail = node.run(["tail", "-k", "a", "-u", `@${endMs}`, "--log", log.name]);
    await post("key=a", "new");
    await sleep(endMs + 10 - Date.now());
    await post("key=b", "late");
    const { code, stdout } = await tail.finished;
    expect([code, stdout.toString()]).toEqual([0, "old\nnew\n"]);
  });
});

describe("balsa append --expect-last-key-offset", () => {
  it("appends the whole input as one batch if the key is unchanged", async () => {
    const { balsa, end } = await newLog();
    const append = "append -k a --json --expect-last-key-offset";
    expect((await balsa(`${append} none`, "x\n".repeat(5000))).code).toBe(0);
    expect((await balsa("get 4999")).stdout).toContain("record 5000 of 5000");
    const late = await balsa(`${append} none late`);
    expect([late.code, JSON.parse(late.stderr).error.actualOffset]).toEqual([4, 4999]);
    expect((await balsa(`${append} 4999`, "x\n".repeat(70_000))).code).toBe(3);
    expect((await balsa("append -K : --expect-last-key-offset none b:1 a:1")).code).toBe(3);
    expect(await end()).toBe(5000);
    expect((await balsa(`${append} 4999 last`)).code).toBe(0);
    expect((await balsa("kv get a")).stdout).toBe("last\n");
  });

  it("refuses an input of which a named producer has appended a part", async () => {
    const { balsa } = await newLog();
    const append = "append -k a --producer p --sequence 0 --expect-last-key-offset none";
    for (const values of ["1", "1"]) expect((await balsa(`${append} ${values}`)).code).toBe(0);
    expect((await balsa(`${append} 1 2`)).code).toBe(3);
    expect((await balsa(`tail -k a -u @${Date.now()}`)).stdout).toBe("1\n");
  });
});
