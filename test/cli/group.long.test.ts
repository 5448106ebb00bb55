import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { SingleNode } from "./single-node.ts";

let node: SingleNode;

beforeAll(async () => {
  node = await SingleNode.start();
});

afterAll(async () => {
  await node?.[Symbol.asyncDispose]();
});

async function stdoutOf(...words: readonly string[]): Promise<string> {
  const { code, stderr, stdout } = await node.balsa(words);
  expect(code, stderr).toBe(0);
  return stdout.toString();
}

describe("balsa append --producer", () => {
  it("appends only the missing lines when it is repeated with the same input", async () => {
    const words = ["append", "--producer", "import", "--sequence", "0", "--json"];
    const first = JSON.parse(await stdoutOf(...words, "a", "b")) as object;
    expect(first).toMatchObject({ records: 2, firstOffset: 0 });
    const again = JSON.parse(await stdoutOf(...words, "a", "b", "c")) as object;
    expect(again).toMatchObject({ records: 1, firstOffset: 2, skipped: 2 });
    expect(await stdoutOf("tail", "-o", "start", "-e")).toBe("a\nb\nc\n");
  });

  it("needs a producer name to use sequence numbers", async () => {
    const { code, stderr } = await node.balsa(["append", "--sequence", "0", "a"]);
    expect([code, stderr]).toEqual([3, expect.stringContaining("--producer")]);
  });
});

describe("balsa append --expect-next-offset", () => {
  it("appends nothing, and exits with 4, when somebody else was faster", async () => {
    await stdoutOf("append", "--expect-next-offset", "3", "d");
    const input = "late\n".repeat(100_000);
    const { code, stderr } = await node.balsa(["append", "--expect-next-offset", "3"], { input });
    expect([code, stderr]).toEqual([4, expect.stringContaining("the next offset is 4, not 3")]);
    expect(await stdoutOf("tail", "-o", "3", "-e")).toBe("d\n");
  });
});

describe("a group", () => {
  it("reads, shows its position, and can be moved and deleted", async () => {
    expect(await stdoutOf("tail", "--group", "billing", "-n", "2")).toBe("a\nb\n");
    expect(await stdoutOf("tail", "--group", "billing", "-n", "1")).toBe("c\n");
    expect(await stdoutOf("group", "list", "-w", "simple")).toMatch(/^billing\t3\t1\t/);
    const described = JSON.parse(
      await stdoutOf("group", "describe", "billing", "--json"),
    ) as object;
    expect(described).toMatchObject({ name: "billing", nextOffset: 3, lag: 1 });
    await stdoutOf("group", "seek", "billing", "--to", "-3");
    expect(await stdoutOf("tail", "-g", "billing", "-n", "1")).toBe("b\n");
    const misspelled = await node.balsa(["group", "seek", "biling", "--to", "start"]);
    expect(misspelled).toMatchObject({ code: 3, stderr: expect.stringContaining("--create") });
    expect(await stdoutOf("group", "list")).not.toContain("biling");
    await stdoutOf("group", "delete", "billing");
    const gone = await node.balsa(["group", "describe", "billing"]);
    expect([gone.code, gone.stderr]).toEqual([3, expect.stringContaining('no group "billing"')]);
  });

  it("is moved up to the end of the log, but not beyond it", async () => {
    const seek = (to: string) => node.balsa(["group", "seek", "audit", "--create", "--to", to]);
    const seconds = Math.floor(Date.now() / 1000);
    for (const [to, cause] of [
      ["5", "the next record gets offset 4"],
      [`${seconds}`, "looks like a Unix time"],
      [`${seconds}000000`, "looks like a Unix time"],
      [`@${seconds}000000`, `looks like microseconds: write @${seconds}000`],
    ] as const) {
      expect(await seek(to)).toMatchObject({ code: 3, stderr: expect.stringContaining(cause) });
    }

    for (const to of ["4", "end"]) expect(await seek(to)).toMatchObject({ code: 0 });
  });
});

describe("a group that reads one log and is stored in another", () => {
  const seek = (...words: string[]) => node.balsa(["group", "seek", "p", "--log=bills", ...words]);
  const listed = async (...words: string[]): Promise<unknown> =>
    JSON.parse(await stdoutOf("group", "list", "--json", ...words));

  it("is listed for both logs, and without a log", async () => {
    for (const log of ["orders", "bills"]) await stdoutOf("log", "create", log);
    await stdoutOf("append", "--log", "orders", "a", "b", "c");
    await seek("--create", "--source", "orders", "--to", "1");

    const group = { name: "p", log: "bills", source: "orders", lag: 2 };
    for (const log of ["orders", "bills"]) {
      expect(await listed("--log", log)).toMatchObject([group]);
    }
    expect(await listed()).toMatchObject([{ name: "audit", log: "default" }, group]);
  });

  it("is not moved by a dry run, and each seek says what it changes", async () => {
    expect((await seek("--to", "end", "--dry-run")).stderr).toBe(
      "p would continue at offset 3 instead of 1, and skip 2 records\n",
    );
    const { stderr, stdout } = await seek("--to", "start", "--json");
    expect(stderr).toBe("p continues at offset 0 instead of 1, and repeats 1 record\n");
    expect(JSON.parse(stdout.toString())).toMatchObject([{ previousOffset: 1, repeated: 1 }]);
    expect(await seek("--to", "0", "--source", "default", "--dry-run")).toMatchObject({ code: 3 });
    const misspelled = await node.balsa(["group", "seek", "q", "--to", "0", "--dry-run"]);
    expect(misspelled).toMatchObject({ code: 3, stderr: expect.stringContaining("--create") });
  });
});

it("says that the records of an export get new times, but not of other JSON", async () => {
  const input = await stdoutOf("tail", "--log", "orders", "-e", "-w", "ndjson");
  const append = ["append", "-J", "--log", "bills"];
  expect((await node.balsa(append, { input })).stderr).toMatch(/new times.*`balsa log copy/);
  expect((await node.balsa(append, { input: '{"value":"a"}' })).stderr).not.toContain("warning");
});

describe("records that a trim deleted before a group read them", () => {
  it.each([
    ["its own log", "events", []],
    ["its source", "clicks", ["--source", "clicks"]],
  ])("count as lost, not as lag, in %s until a seek accepts that", async (_, read, source) => {
    const log = ["--log", "events"];
    await stdoutOf("log", "create", read);
    await stdoutOf("append", "--log", read, "a", "b", "c", "d", "e");
    await stdoutOf("group", "seek", read, "--create", "--to", "1", ...source, ...log);
    await stdoutOf("segments", "trim", "--before-offset", "4", "--yes", "--log", read);
    const groups = JSON.parse(await stdoutOf("group", "list", "--json", ...log)) as unknown;
    expect(groups).toContainEqual(expect.objectContaining({ name: read, lag: 1, lost: 3 }));
    const { code, stdout } = await node.balsa(["check"]);
    expect(code).toBe(5);
    expect(stdout.toString()).toContain(`deleted 3 records before the group ${read} read them`);
    await stdoutOf("group", "seek", read, "--to", "start", ...log);
    await stdoutOf("check");
  });
});
