import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { SingleNode } from "./single-node.ts";

let single: SingleNode;

beforeAll(async () => {
  single = await SingleNode.start("--cleanup-policy", "compact");
});

afterAll(() => single[Symbol.asyncDispose]());

async function kv(...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await single.balsa(["kv", ...words]);
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  return stdout.toString();
}

describe("kv", () => {
  it("gets what was put, with its offset if it is asked for JSON", async () => {
    expect(await kv("put", "a", "1")).toBe("offset 0\n");
    expect(await kv("put", "a", "2", "-w", "simple")).toBe("1\n");
    expect(await kv("get", "a")).toBe("2\n");
    expect(JSON.parse(await kv("get", "a", "--json"))).toEqual({ key: "a", value: "2", offset: 1 });
  });

  it("says that the history of a deleted key stays in a log with a key index", async () => {
    await single.balsa(["log", "create", "events", "cleanup.policy=delete", "key.index=true"]);
    const { code, stderr } = await single.balsa(["kv", "del", "u7", "--log", "events"]);
    expect([code, stderr]).toEqual([0, expect.stringContaining("the history of this key stays")]);
  });

  it("stores stdin byte for byte", async () => {
    const input = Buffer.from([255, 254, 0, 255, 10, 13, 10]);
    expect((await single.balsa(["kv", "put", "binary"], { input })).code).toBe(0);
    const { stdout } = await single.balsa(["kv", "get", "binary", "-w", "simple"]);
    expect(stdout).toEqual(input);
    await kv("del", "binary");
  });

  it("exits with 1 if the key does not exist", async () => {
    await kv("put", "gone", "1");
    await kv("del", "gone");
    const { code, stderr } = await single.balsa(["kv", "get", "gone", "--json"]);
    expect(code).toBe(1);
    expect(JSON.parse(stderr)).toMatchObject({
      error: { code: "NOT_FOUND", message: 'there is no key "gone"' },
    });
  });

  it("lists keys by prefix, alone, with values, and as JSON", async () => {
    for (const words of ["svc/a 1", "svc/b 2", "svc/a 3"]) await kv("put", ...words.split(" "));
    expect(await kv("ls", "svc/")).toBe("svc/b\nsvc/a\n");
    expect(await kv("ls", "svc/", "-v")).toBe("svc/b\t2\nsvc/a\t3\n");
    const listed = JSON.parse(await kv("ls", "svc/", "--json")) as object[];
    expect(listed).toMatchObject([
      { key: "svc/b", value: "2" },
      { key: "svc/a", value: "3" },
    ]);
    expect(await kv("ls", "nothing", "--json")).toBe("[]\n");
  });

  it("changes a key only if nobody else has changed it, when asked to", async () => {
    const first = (await kv("put", "lock", "mine", "-i", "none", "-w", "simple")).trim();
    const { code, stderr } = await single.balsa(["kv", "put", "lock", "yours", "-i", "none"]);
    expect(code).toBe(4);
    expect(stderr).toContain(`the newest record of the key has offset ${first}`);
    await kv("del", "lock", "-i", first);
    await kv("put", "lock", "yours", "-i", "none");
  });

  it("watches changes from an offset on", async () => {
    const from = (await kv("put", "w/a", "1", "-w", "simple")).trim();
    await kv("del", "w/a");
    expect(await kv("watch", "w/", "-o", from, "-n", "2")).toBe("put\tw/a\t1\ndel\tw/a\n");
  });

  it("fails at a key that is not UTF-8, unless the prefix leaves it out", async () => {
    await single.balsa(["log", "create", "raw", "cleanup.policy=compact"]);
    const input = Buffer.from("a=1\nb\xff=2\nc=3\n", "latin1");
    await single.balsa(["append", "--log", "raw", "-K", "="], { input });

    for (const words of [["ls"], ["watch", "-o", "0", "-n", "2"]]) {
      const { code, stderr } = await single.balsa(["kv", ...words, "--log", "raw"]);
      expect([code, stderr]).toEqual([3, expect.stringContaining("offset 1 is not UTF-8")]);
      expect(stderr).toContain("`balsa tail -o 1 -n 1 --json --log raw`");
      expect(stderr).not.toContain("onUndecodable");
    }
    expect(await kv("ls", "c", "--log", "raw")).toBe("c\n");
  });

  it("explains how to use it if the log is not compacted by key", async () => {
    await single.balsa(["config", "set", "cleanup.policy=delete"]);
    const { code, stderr } = await single.balsa(["kv", "get", "a"]);
    expect(code).toBe(3);
    expect(stderr).toContain("the log is not compacted by key");
    expect(stderr).toContain("balsa config set cleanup.policy=compact");
    await single.balsa(["config", "set", "cleanup.policy=compact", "--yes"]);
    expect(await kv("get", "a")).toBe("2\n");
  });
});
