import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { SingleNode } from "../single-node.ts";

let node: SingleNode;
const run = (line: string) => node.balsa(line.split(" "));

beforeAll(async () => {
  node = await SingleNode.start();
  await run("log create full segment.bytes=1KiB");
  for (const value of ["a", "b", "c"]) await run(`append --log full ${value.repeat(1500)}`);
});
afterAll(() => node[Symbol.asyncDispose]());

describe("`config set` in a script", () => {
  it.each([
    ["retention.ms=7", "older than 7ms"],
    ["retention.ms=30s", "older than 30s"],
    ["retention.ms=60001", "older than"],
    ["retention.bytes=2KiB", "the oldest records"],
    ["cleanup.policy=compact", "all records of a key but the newest"],
  ])("refuses %s on a log with records, and changes nothing", async (setting, records) => {
    const before = (await run("config get --log full")).stdout.toString();

    const { code, stderr } = await run(`config set --log full ${setting}`);

    expect({ code, stderr }).toEqual({ code: 3, stderr: expect.stringContaining(records) });
    expect(stderr).toContain("--yes");
    expect((await run("config get --log full")).stdout.toString()).toBe(before);
  });

  it.each([
    "retention.ms=7d",
    "retention.bytes=1GiB",
    "cleanup.policy=compact,delete min.compaction.lag.ms=1d",
  ])("takes %s, which deletes nothing now", async (settings) => {
    expect(await run(`config set --log full ${settings}`)).toMatchObject({ code: 0 });
  });

  it("takes any limit while all partitions are empty, and otherwise needs --yes", async () => {
    await run("log create clicks --partitions 2");
    expect(await run("config set --log clicks retention.ms=7")).toMatchObject({ code: 0 });
    await run("config set --log clicks retention.ms=unlimited");

    await run("append --log clicks@1 click");
    expect(await run("config set --log clicks retention.ms=7")).toMatchObject({ code: 3 });
    expect(await run("config set --log clicks retention.ms=7 --yes")).toMatchObject({ code: 0 });
  });
});
